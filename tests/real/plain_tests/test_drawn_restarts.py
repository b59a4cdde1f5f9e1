"""Drawn outages of a whole shard or group. When all its nodes are back, each must have the newest data that any had kept."""

import abc
import contextlib
import enum
import os
import random
import shutil
import signal
import time

from cluster_nodes import DARTER, PATIENCE, TARGET, until
from common import Client, PlainTest, await_figure
from plain_nodes import PlainNode, Servers, ask_sentinel
from resp_link import Link, tag_of

RUNS, FIRST_SEED = int(os.environ.get("RESTART_RUNS", 1)), int(os.environ.get("SEED", 1))
OUTAGES = 3
NODE_TIMEOUT = 2000
TAG = tag_of(0)


class Storage(enum.Enum):
    """The values of `save` and `appendonly`."""

    ON_REQUEST = ("", "no")
    SAVE_POINTS = ("3600 1000000", "no")
    AOF = ("", "yes")


class Run(contextlib.ExitStack, abc.ABC):
    """A primary and its replicas. Each write makes a new version of their data."""

    def __init__(self, seed: int):
        super().__init__()
        self.dice, self.steps, self.version = random.Random(seed), [], 0
        self.servers = self.enter_context(Servers(TARGET / f"real/plain/{type(self).__name__}/{seed}", NODE_TIMEOUT))
        # Has the primary and its replicas.
        self.storage: dict[PlainNode, Storage] = {}
        self.voters: list[PlainNode] = []
        # For each node, the version that its files or its memory have at least.
        self.kept: dict[PlainNode, int] = {}
        self.stopped: list[PlainNode] = []

    @abc.abstractmethod
    def form(self, *options: str) -> list[PlainNode]:
        """Returns the primary and its replicas."""

    @abc.abstractmethod
    def settled_primary(self) -> PlainNode:
        """Waits until all nodes agree on the primary, and have stored that."""

    def play(self) -> None:
        dice = self.dice
        usual = dice.choice(list(Storage))
        nodes = self.form("--repl-ping-replica-period", dice.choice(["1", "10"]))
        self.primary = self.settled_primary()
        for node in nodes:
            storage = self.storage[node] = dice.choice([usual, dice.choice(list(Storage))])
            self.note(storage.name, node)
            for name, value in zip(("save", "appendonly"), storage.value):
                node.set(name, value)
                node.options += [f"--{name}", value]
        for _ in range(OUTAGES):
            self.cause_outage()
            self.end_outage()
            self.check()

    def note(self, step: str, node: PlainNode | None = None) -> None:
        self.steps.append(f"{step} {node.port}" if node else step)

    def running(self) -> list[PlainNode]:
        return [node for node in self.storage if node not in self.stopped]

    def write(self) -> None:
        """Returns when all running nodes have the new version, and their AOFs, too."""
        self.version += 1
        self.note(f"write {self.version}")
        replicas = [node for node in self.running() if node is not self.primary]
        logging = [node for node in self.running() if self.storage[node] is Storage.AOF]
        for node in logging:
            await_rewrite(node)
        with contextlib.closing(Link(self.primary.port, PATIENCE)) as link:
            # Their deletions raise the offsets of nodes with older data.
            for number in range(self.dice.choice([0, 0, 30])):
                link.ask("SET", f"{TAG}{number}", "brief", "PX", 1000)
            link.ask("SET", TAG, self.version)
            link.ask("WAIT", len(replicas), 0)
            link.ask("WAITAOF", int(self.primary in logging), len(set(logging) & set(replicas)), 0)
        self.kept |= dict.fromkeys(logging, self.version)

    def save(self, node: PlainNode) -> None:
        self.note("save", node)
        await_rewrite(node)
        node.ask("BGREWRITEAOF" if self.storage[node] is Storage.AOF else "SAVE")
        await_rewrite(node)
        self.kept[node] = self.version

    def stop(self, node: PlainNode) -> None:
        how = self.dice.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM])
        self.note(how.name, node)
        node.stop(how)
        self.stopped.append(node)
        if how == signal.SIGTERM and self.storage.get(node) is Storage.SAVE_POINTS:
            self.kept[node] = self.version

    def lose_files(self, node: PlainNode) -> None:
        self.note("lose the data of", node)
        shutil.rmtree(node.folder / "appendonlydir", ignore_errors=True)
        (node.folder / "dump.rdb").unlink(missing_ok=True)
        self.kept.pop(node, None)

    def cause_outage(self) -> None:
        dice = self.dice
        self.kept = {}
        self.write()
        for node in dice.sample(self.running(), len(self.storage)):
            if dice.random() < 0.5:
                self.save(node)
        replicas = [node for node in self.storage if node is not self.primary]
        for node in dice.sample(replicas, dice.choice([len(replicas), dice.randint(0, len(replicas))])):
            if dice.random() < 0.6:
                self.write()
            if dice.random() < 0.5:
                self.save(node)
            self.stop(node)
        if dice.random() < 0.3:
            self.write()
        if dice.random() < 0.2:
            self.save(self.primary)
        for node in [*self.voters * (dice.random() < 0.3), self.primary]:
            self.stop(node)
        for node in self.storage:
            if node in self.stopped and dice.random() < (0.3 if node is self.primary else 0.1):
                self.lose_files(node)
        self.kept |= dict.fromkeys(self.running(), self.version)

    def end_outage(self) -> None:
        self.dice.shuffle(self.stopped)
        while self.stopped:
            pause = self.dice.choice([0, 0, 0.3, 1.2, 2 * NODE_TIMEOUT / 1000])
            time.sleep(pause)
            self.note(f"after {pause} s start", node := self.stopped.pop())
            node.start()

    def check(self) -> None:
        kept = max(self.kept.values(), default=0)
        # A node that returns after a promotion may cause another one.
        until(f"all nodes to have version {kept}", lambda: all(version_of(node) >= kept for node in self.storage))
        self.primary = self.settled_primary()
        self.note("the primary is", self.primary)
        digest = ("DEBUG", "DIGEST")
        until("equal data", lambda: len({node.ask(*digest) for node in self.storage}) == 1)
        self.version = int(self.primary.ask("GET", TAG) or 0)
        assert self.version >= kept, f"the primary has version {self.version}, although a node had kept {kept}"


class ClusterRun(Run):
    """The first of three shards has one or two replicas."""

    def form(self, *options: str) -> list[PlainNode]:
        servers = self.servers
        servers.options += [*options, "--cluster-allow-replica-migration", "no"]
        servers.form([DARTER] * 3)
        primary, *self.voters = servers.nodes
        return [primary, *(servers.add_replica(DARTER, primary) for _ in range(self.dice.choice([1, 2])))]

    def settled_primary(self) -> PlainNode:
        self.servers.settle()
        for node in self.servers.nodes:
            node.ask("CLUSTER", "SAVECONFIG")
        return self.servers.owner(0)


class GroupRun(Run):
    """Three servers, whose Sentinels stop and start with them."""

    def form(self, *options: str) -> list[PlainNode]:
        self.servers.watch(*options)
        for node in self.servers.nodes:
            # Longer than an outage, so that no stale replica is promoted for lack of patience.
            ask_sentinel(node, "SET", "group", "failover-timeout", 15000)
        return self.servers.nodes

    def settled_primary(self) -> PlainNode:
        primary = self.servers.agreed_primary()
        until("the replicas", lambda: all(map(self.servers.is_online, self.servers.nodes)))
        return primary


def version_of(node: PlainNode) -> int:
    """The version in a node's own memory, or -1 while it serves no reads."""
    with contextlib.closing(Client(node.port, PATIENCE)) as client:
        reply = client("READONLY", f"GET {TAG}") or "0"
    return int(reply) if reply.isdigit() else -1


def await_rewrite(node: PlainNode) -> None:
    await_figure(node, "aof_rewrite_scheduled", 0)
    await_figure(node, "aof_rewrite_in_progress", 0)


class DrawnRestarts(PlainTest):
    def play(self, kind: type[Run]) -> None:
        for seed in range(FIRST_SEED, FIRST_SEED + RUNS):
            with self.subTest(seed=seed), kind(seed) as run:
                try:
                    run.play()
                except Exception as error:
                    error.add_note("\n".join(run.steps))
                    raise
                # The journals of many runs would fill the disk.
                run.close()
                shutil.rmtree(run.servers.folder)

    def test_the_newest_data_of_a_shard_survives(self) -> None:
        self.play(ClusterRun)

    def test_the_newest_data_of_a_group_survives(self) -> None:
        self.play(GroupRun)

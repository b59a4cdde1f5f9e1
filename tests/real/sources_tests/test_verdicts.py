"""The verdicts of `darter import` under drawn sources, denied commands, writes and faults. `IMPORT_RUNS` and `SEED` choose the runs."""

import collections
import contextlib
import os
import random
import re
import signal
import threading
import time
from collections.abc import Iterable, Iterator
from typing import Any

from all_writes import AMONG_SERVERS, TAGS, Client, KeyState, Writes, libraries, state
from cluster_nodes import DARTER, FIRST_PORT, PATIENCE, Cluster, Node, until
from common import REDIS8, VALKEY, BinaryLink, NewerTest, tool
from importing import Import, encoded
from resp_link import ReplyError, slot_of
from server_process import free_port

FIRST_SEED, RUNS = int(os.environ.get("SEED", "0")), int(os.environ.get("IMPORT_RUNS", "6"))
# Commands that a service may deny to the tool, with the starts of the names in `state` that may then be lacking.
DENIABLE = dict.fromkeys(
    "psync config client hello psubscribe memory randomkey object command role dbsize info pexpiretime cluster|countkeysinslot cluster|nodes".split(), ()
) | {"function": ("function",), "dump": ("db",), "xinfo": ("db",)}
DENIABLE_BY_DARTER = {"ts.info": ("db",), "ft._list": ("index",), "_ft.definitions": ("index",)}


class Side:
    """A primary with a replica, or a cluster of two primaries of which one has a replica."""

    def __init__(self, servers: Cluster, program: str, is_cluster: bool, denied: Iterable[str] = ()):
        options = ["--user", "mover", "on", ">secret", "~*", "&*", "+@all", *(f"-{command}" for command in denied), "--save", ""]
        options += ["--stream-idmp-duration", "86400"] * (program != VALKEY)
        self.program, self.cluster = program, servers if is_cluster else None
        if is_cluster:
            servers.options += options
            servers.form([program] * 2, [program])
            self.nodes = servers.nodes
        else:
            primary = servers.server(program, options)
            self.nodes = [primary, servers.server(program, options)]
            self.nodes[1].ask("REPLICAOF", "127.0.0.1", primary.port)
        self.settle()

    def primaries(self) -> list[Node]:
        return [node for node in self.nodes if node.primary_port() is None]

    def replica(self) -> Node:
        return next(node for node in self.nodes if node.primary_port())

    def settle(self) -> None:
        if self.cluster:
            return self.cluster.settle()
        until("the replica", lambda: len(self.primaries()) == 1 and "state=online" in self.primaries()[0].ask("INFO", "replication"))
        until("its link", lambda: self.replica().fields("INFO", "replication")["master_link_status"] == "up")

    def fail_over(self) -> None:
        replica = self.replica()
        if self.cluster:
            # Redis gives up after five seconds.
            until("the failover", lambda: replica.primary_port() is None or not replica.ask("CLUSTER", "FAILOVER") or time.sleep(0.5))
        else:
            self.primaries()[0].ask("FAILOVER")
            until("the failover", lambda: replica.primary_port() is None)
        self.settle()

    def restart(self, node: Node, write: "Writer") -> None:
        """Kills a primary, which comes back with older data."""
        node.ask("SAVE")
        write.await_writes(50)
        node.stop()
        node.start()
        self.settle()

    def move_slot(self, slot: int) -> None:
        owner = self.cluster.owner(slot)
        other = next(node for node in self.primaries() if node is not owner)

        def has_moved() -> bool:
            # FLUSHALL cancels a move, and a second one is refused while the first runs.
            with contextlib.suppress(ReplyError):
                if self.program != REDIS8:
                    owner.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", other.id)
                else:
                    other.ask("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
            time.sleep(0.2)
            return self.cluster.owner(slot) is other

        until("the move", has_moved)
        self.settle()

    def limit_memory(self, room: int | None) -> None:
        for node in self.primaries():
            limit = 0 if room is None else int(node.fields("INFO", "memory")["used_memory"]) + room
            node.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", limit)


class Writer(threading.Thread):
    """Writes until its `with` block ends."""

    def __init__(self, side: Side, writes: Writes):
        super().__init__()
        self.side, self.writes, self.count, self.stop = side, writes, 0, threading.Event()

    def run(self) -> None:
        with Client(self.side.nodes) as client:
            while not self.stop.wait(0.001):
                client.send(self.writes.any())
                self.count += 1

    def await_writes(self, count: int) -> None:
        goal = self.count + count
        until("further writes", lambda: self.count >= goal)

    def __enter__(self) -> "Writer":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop.set()
        self.join()


class Run(contextlib.ExitStack):
    """One import. `story` tells what has happened."""

    def __init__(self, test: "Verdicts", seed: int):
        super().__init__()
        self.test, self.seed, self.dice, self.story = test, seed, random.Random(seed), []
        self.workers = self.enter_context(contextlib.ExitStack())

    def start_servers(self) -> None:
        dice, folder = self.dice, self.test.cluster.folder
        program, is_cluster, is_target_cluster = [REDIS8, VALKEY, DARTER][self.seed % 3], self.seed % 2 == 1, dice.random() < 0.4
        deniable = DENIABLE | (DENIABLE_BY_DARTER if program == DARTER else {})
        self.denied = {command: deniable[command] for command in dice.sample(sorted(deniable), dice.choice([0, 0, 1, 2, 3, 5]))}
        self.denied |= dict.fromkeys(dice.choice([[], [], ["client"], ["client", "psubscribe"]]), ())
        self.story.append(f"{program}, cluster {is_cluster}, into cluster {is_target_cluster}, denied {[*self.denied]}")
        self.source, self.target = (
            Side(self.enter_context(Cluster(folder / name, first_port=port)), *kind)
            for name, port, *kind in (("source", FIRST_PORT + 100, program, is_cluster, self.denied), ("target", FIRST_PORT + 200, DARTER, is_target_cluster))
        )
        for node in self.source.nodes:
            node.options += ["--notify-keyspace-events", "KA"]
            node.ask("CONFIG", "SET", "notify-keyspace-events", "KA")
        self.has_databases = not is_cluster and not is_target_cluster
        self.log = folder / "import.log"

    def writes(self) -> Writes:
        return Writes(random.Random(self.dice.random()), self.test.sink, self.has_databases)

    def url(self, side: Side) -> str:
        return f"redis://mover:secret@{side.primaries()[0].address}"

    def start_tool(self, *options: str) -> None:
        self.words = [self.url(self.source), self.url(self.target), "--watch", 1, *options]
        self.tool = self.enter_context(Import(self.log, *self.words))

    def kill_tool(self) -> None:
        self.tool.kill()
        self.tool.wait()
        self.tool = self.enter_context(Import(self.log, *self.words))

    def write_to(self, side: Side, writes: Iterable) -> None:
        with Client(side.nodes) as client:
            for write in writes:
                client.send(write)

    def cause_fault(self, writer: Writer) -> None:
        dice = self.dice
        side, name = dice.choice([(self.source, "source"), (self.target, "target")])
        fault = dice.choice(["kill of the tool", "restart", "failover", "cut", "move", "full source", "write to the target", "write to the target"])
        self.story.append(f"{fault} ({name})")
        match fault:
            case "kill of the tool":
                self.kill_tool()
            case "restart":
                side.restart(dice.choice(side.primaries()), writer)
            case "failover":
                side.fail_over()
            case "cut":
                dice.choice(side.primaries()).ask("CLIENT", "KILL", "USER", "mover")
            case "move" if side.cluster:
                side.move_slot(slot_of(dice.choice(TAGS)))
            case "full source":
                self.source.limit_memory(0)
                writer.await_writes(200)
                self.source.limit_memory(2 << 20)
            case "write to the target":
                writes = self.writes()
                self.write_to(self.target, [dice.choice([writes.ordinary, writes.drastic])() for _ in range(dice.choice([1, 5, 50]))])

    def block_workers(self) -> None:
        """Clients wait on the target for some lists and sorted sets of the source."""
        self.story.append("blocked workers on the target")
        with contextlib.closing(BinaryLink(self.source.primaries()[0].port, PATIENCE)) as source:
            for kind, command in (("list", "BLPOP"), ("zset", "BZPOPMIN")):
                for key in sorted(source.ask("SCAN", 0, "COUNT", 10000, "TYPE", kind)[1])[:3]:
                    for node in self.target.primaries():
                        self.workers.enter_context(contextlib.closing(BinaryLink(node.port, PATIENCE))).socket.sendall(encoded([command, key, "0"]))

    def await_readiness(self) -> None:
        until("the tool", lambda: self.tool.poll() is not None or "Ready to switch" in self.log.read_text())

    def import_with_faults(self) -> int:
        """Returns the status of a tool that has not seen writes after its switch."""
        dice, writes = self.dice, self.writes()
        self.write_to(self.source, (writes.ordinary() if number < 1500 else writes.any() for number in range(2000)))
        if self.seed % 4 == 0:
            self.block_workers()
        is_early = dice.random() < 0.3
        with Writer(self.source, writes) as writer:
            self.start_tool(*dice.choice([[], ["--no-survey"], ["--rate", "5000"]]))
            if dice.random() < 0.7:
                self.await_readiness()
            for _ in range(dice.randrange(4)):
                writer.await_writes(dice.randrange(200))
                self.cause_fault(writer)
            self.await_readiness()
            writer.await_writes(dice.randrange(200))
            if is_early:
                self.story.append("a switch while the writer runs")
                self.tool.send_signal(signal.SIGUSR1)
                writer.await_writes(dice.randrange(300))
        # The tool watches the source for a second after its verdict, so a verdict that is yet to come covers all writes.
        is_overtaken = is_early and ("Watching" in self.log.read_text() or self.tool.poll() is not None)
        status = self.tool.switch()
        self.story.append(f"status {status}: {self.log.read_text()}")
        self.test.assertIn(status, (0, 1, 3, 4) if is_early else (0, 1, 3), self)
        if status == 1 and not self.denied:
            reasons = ["--replace", "import-mode was turned off", "evict", "can't connect"]
            # A tool that starts after a failover may have the address of a replica.
            reasons += ["name its primary"] * any(event.startswith("failover") for event in self.story)
            self.test.assertRegex(self.log.read_text(), "|".join(reasons), self)
        if status in (1, 4) or is_overtaken or is_early and "only if the writers were stopped" in self.log.read_text():
            self.start_tool("--replace", "--once")
            status = self.tool.wait(PATIENCE)
            self.story.append(f"status {status}: {self.log.read_text()}")
        self.source.limit_memory(None)
        self.workers.close()
        return status

    def differences(self) -> dict:
        expected, found = state(self.source.primaries()), state(self.target.primaries())

        def is_equal(one: Any, other: Any) -> bool:
            # From PTTL an expiry is only known to within the delay of the reply.
            if "pexpiretime" in self.denied and isinstance(one, KeyState) and isinstance(other, KeyState) and abs(one.expiry - other.expiry) < 2000:
                return one._replace(expiry=other.expiry) == other
            return one == other

        return {name: (expected.get(name), found.get(name)) for name in expected | found if not is_equal(expected.get(name), found.get(name))}

    def assert_none(self, differences: dict, when: str) -> None:
        shown = re.sub("[0-9a-f]{40,}", "..", str(differences))[:2000]
        self.test.assertFalse(bool(differences), f"{when}: {shown}\n{self}")

    def verify(self) -> tuple[int, str]:
        return tool("import", self.url(self.source), "--to", self.url(self.target), "--verify")

    def judge(self, status: int) -> None:
        test, verdict = self.test, self.log.read_text()
        test.assertEqual("Both sides are equal" in verdict, status == 0, self)
        if status != 0:
            test.assertIn(status, (1, 3), self)
            # A node that has restarted with older data may have another version of a library than the others.
            has_split_library = len({*map(str, map(libraries, self.source.primaries()))}) > 1
            is_full = any(line.startswith("full source") for line in self.story)
            too_large = re.findall(r'"(.*?)"', "".join(re.findall("below the source's maxmemory: .*", verdict))) if is_full else []
            test.assertTrue(self.denied or (has_split_library or too_large) and status == 3, self)
            if status == 3:
                excused = (*(start for starts in self.denied.values() for start in starts), *["function"] * has_split_library)
                others = {name: both for name, both in self.differences().items() if not name[0].startswith(excused) and name[-1] not in too_large}
                self.assert_none(others, "not named")
            return
        self.assert_none(self.differences(), "called equal")
        status, text = self.verify()
        test.assertIn(status, (0, 3) if self.denied else (0,), f"{text}\n{self}")
        writes = self.writes()
        with Client(self.source.nodes) as source, Client(self.target.nodes) as target:
            for write in (writes.for_both_sides() for _ in range(1000)):
                if source.send(write):
                    test.assertTrue(target.send(write), f"{write}\n{self}")
        self.assert_none(self.differences(), "after further writes")
        write = writes.for_both_sides()
        self.write_to(self.dice.choice([self.source, self.target]), [write])
        if self.verify()[0] == 0:
            self.assert_none(self.differences(), f"verified after {write}")

    def __str__(self) -> str:
        return "\n".join([f"SEED={self.seed} IMPORT_RUNS=1", *self.story])


class Verdicts(NewerTest):
    def setUp(self) -> None:
        super().setUp()
        self.sink = self.cluster.server(DARTER)

    def test_the_writer_runs_each_write_command(self) -> None:
        single = self.cluster.server(DARTER, ["--memcached-port", str(free_port(FIRST_PORT + 500))])
        self.cluster.form([DARTER])
        writes = Writes(random.Random(1), self.sink, has_databases=True)
        missing = {row[0] for top in single.ask("COMMAND") for row in [top, *top[9]] if "write" in row[2]} - AMONG_SERVERS

        def successes(node: Node) -> Iterator[str]:
            for name, text in node.fields("INFO", "commandstats").items():
                counts = dict(part.split("=") for part in text.split(","))
                if counts["calls"] != counts["failed_calls"]:
                    yield name.removeprefix("cmdstat_")

        for node, count in ((single, 20000), (self.cluster.nodes[0], 0)):
            with Client([node]) as client:
                for write in [writes.any() for _ in range(count)] + [writes.drastic() for _ in range(1500)]:
                    client.send(write)
            missing -= {*successes(node)}
        self.assertEqual(missing, set())

    def test_digests_with_the_same_centroids_differ_in_what_they_have_joined(self) -> None:
        source, target = self.cluster.server(DARTER), self.cluster.server(DARTER)
        for node, values, merged in ((source, (7, 9), "digest"), (target, (7, 9, 7, 9), "other")):
            node.ask("TDIGEST.CREATE", merged)
            node.ask("TDIGEST.ADD", merged, *values)
            node.ask("TDIGEST.MERGE", "digest", 1, merged)
            node.ask("DEL", "other")
        self.assertEqual(source.ask("DEBUG", "DIGEST"), target.ask("DEBUG", "DIGEST"))
        words = ("import", source.address, "--to", target.address)
        self.assertNotEqual(tool(*words, "--verify")[0], 0)
        self.assertEqual(tool(*words, "--replace", "--once")[0], 0)
        self.assertEqual(tool(*words, "--verify")[0], 0)

    def test_hidden_libraries_excuse_no_dictionary_on_the_target(self) -> None:
        source, target = self.cluster.server(VALKEY), self.cluster.server(DARTER)
        source.ask("FUNCTION", "LOAD", "#!lua name=library\nredis.register_function('one', function() return 1 end)")
        source.ask("ACL", "SETUSER", "default", "-function")
        target.ask("FT.DICTADD", "dictionary", "word")
        status, text = tool("import", source.address, "--to", target.address, "--replace", "--once")
        self.assertEqual(status, 3, text)
        self.assertEqual(target.ask("FT.DICTDUMP", "dictionary"), [])

    def test_a_dictionary_without_an_index_is_named_if_the_source_hides_it(self) -> None:
        source, target = self.cluster.server(DARTER), self.cluster.server(DARTER)
        words = ("import", source.address, "--to", target.address, "--replace", "--once")
        for further_denial in ("-_ft.definitions", "-ft._list", "-info"):
            with self.subTest(further_denial=further_denial):
                source.ask("ACL", "SETUSER", "default", further_denial)
                source.ask("FT.DICTADD", "dictionary", "word")
                status, text = tool(*words)
                self.assertEqual((status, "search" in text), (3, True), text)
                source.ask("FT.DICTDEL", "dictionary", "word")
                self.assertEqual(tool(*words)[0], 3 if further_denial == "-info" else 0)

    def test_hyperloglogs_are_compared_by_their_registers(self) -> None:
        source, target = self.cluster.server(VALKEY), self.cluster.server(DARTER)
        words = ("import", source.address, "--to", target.address, "--verify")
        for node in (source, target):
            node.ask("PFADD", "visitors", "one", "two")
        source.ask("PFDEBUG", "TODENSE", "visitors")
        source.ask("PFCOUNT", "visitors")
        self.assertEqual(tool(*words)[0], 0)
        target.ask("PFADD", "visitors", "three")
        self.assertEqual(tool(*words)[0], 3)

    def test_no_verdict_is_false(self) -> None:
        statuses = collections.Counter()
        for seed in range(FIRST_SEED, FIRST_SEED + RUNS):
            with self.subTest(seed=seed), Run(self, seed) as run:
                run.start_servers()
                status = run.import_with_faults()
                run.judge(status)
                statuses[status] += 1
        print(f"runs by their status: {dict(statuses)}")

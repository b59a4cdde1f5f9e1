"""The life of a cluster that is managed with `redis-cli --cluster`."""

import contextlib
import itertools
import json
import re

from cluster_nodes import DARTER, Cluster, Node, manage, open_slot, reshard, until
from common import PEER, THIRDS, Client, ClusterTest, writing
from resp_link import tag_of

LIBRARY = "#!lua name=tested\nredis.register_function('answer', function() return 42 end)"
# Number of slots that move. They are the lowest ones.
MOVED = 12
# Commands that create a value, with those that read it and their replies.
VALUES = {
    "string": (("SET", "text", "EX", 100000), ("GET",), "text"),
    "list": (("RPUSH", "a", "b"), ("LRANGE", 0, -1), ["a", "b"]),
    "hash": (("HSET", "field", "value"), ("HGETALL",), ["field", "value"]),
    "sorted": (("ZADD", 2, "b", 1, "a"), ("ZRANGE", 0, -1), ["a", "b"]),
    "stream": (("XADD", "1-1", "field", "value"), ("XRANGE", "-", "+"), [["1-1", ["field", "value"]]]),
}
KEYS = {f"{tag_of(slot)}:{kind}": kind for slot in (*range(MOVED), *THIRDS) for kind in VALUES}


class RedisCli(ClusterTest):
    """Each step builds on the cluster that the earlier ones have left."""

    cluster: Cluster
    client: Client

    def test_darters(self) -> None:
        self.run_steps([DARTER])

    def test_mixed(self) -> None:
        self.run_steps([PEER, DARTER])

    def test_rebalance_may_follow_add_node_at_once(self) -> None:
        cluster = self.new_cluster("--cluster-node-timeout", "5000")
        cluster.form([DARTER] * 3, [])
        entry, key = cluster.owner(0), tag_of(0)
        entry.ask("SET", key, "moves")
        added = cluster.add(DARTER)
        weight = f"{added.id}=0.002"
        manage("add-node", added.address, entry.address)
        manage("rebalance", entry.address, "--cluster-use-empty-masters", "--cluster-weight", weight)
        self.assertEqual(added.ask("GET", key), "moves")

    def test_an_early_claim_of_the_target_loses_no_key(self) -> None:
        cluster = self.new_cluster("--cluster-node-timeout", "5000")
        cluster.form([DARTER] * 3, [])
        slot, source, target = THIRDS[1], cluster.owner(THIRDS[1]), cluster.owner(THIRDS[2])
        keys = [f"{tag_of(slot)}:{number}" for number in range(6)]
        for key in keys:
            source.ask("SET", key, key)
        open_slot(slot, source, target, keys[:4])
        target.ask("CLUSTER", "SETSLOT", slot, "NODE", target.id)
        until("the claim", lambda: str(slot) in source.view()[target.id][3:])
        self.assertIn(f"slots are open: {slot}", manage("check", source.address, must_succeed=False))
        manage("fix", source.address)
        cluster.settle()
        self.assertEqual(target.ask("MGET", *keys), keys)
        self.assertEqual(source.ask("DBSIZE"), 0)

    def run_steps(self, programs: list[str]) -> None:
        """Runs all commands on nodes that use these programs in turn."""
        self.create(list(itertools.islice(itertools.cycle(programs), 6)))
        self.fill()
        with writing(self.cluster, (1, MOVED - 1, *THIRDS)) as writers:
            added = self.add_primary()
            self.move_slots_to(added)
            self.drain(added)
            self.delete(added)
        self.assertEqual([writer.errors for writer in writers], [[]] * len(writers))
        self.assertEqual(self.key_count(), len(KEYS) + len(writers))
        self.fix()
        self.add_replica()
        self.import_keys()
        self.assert_sound()
        self.assert_replicas_equal(self.cluster)
        self.back_up()

    @property
    def entry(self) -> str:
        """Address of a node for redis-cli."""
        return self.cluster.nodes[0].address

    def key_count(self) -> int:
        """Number of keys on all primaries."""
        return sum(node.ask("DBSIZE") for node in self.cluster.primaries())

    def assert_sound(self) -> None:
        """Runs `check` and `info`, and reads all values."""
        self.cluster.settle()
        self.assertIn("[OK] All 16384 slots covered", manage("check", self.entry))
        self.assertIn(f"[OK] {self.key_count()} keys in {len(self.cluster.primaries())} masters", manage("info", self.entry))
        for key, kind in KEYS.items():
            _, (command, *words), expected = VALUES[kind]
            self.assertEqual(self.client.ask(command, key, *words), expected, key)
            self.assertEqual(self.client.ask("TTL", key) > 0, kind == "string", key)

    def create(self, programs: list[str]) -> None:
        self.cluster = self.new_cluster("--cluster-node-timeout", "5000", "--cluster-allow-replica-migration", "no")
        manage("create", *(self.cluster.add(program).address for program in programs), "--cluster-replicas", 1)
        self.cluster.settle()
        self.assertEqual(len(self.cluster.primaries()), 3)

    def fill(self) -> None:
        self.client = self.enterContext(contextlib.closing(Client(self.cluster)))
        for key, kind in KEYS.items():
            command, *words = VALUES[kind][0]
            self.client.ask(command, key, *words)
        replies = manage("call", self.entry, "FUNCTION", "LOAD", LIBRARY, "--cluster-only-masters")
        self.assertEqual(len(re.findall(r":\d+: tested$", replies, re.M)), 3, replies)
        self.assertEqual(self.key_count(), len(KEYS))

    def add_primary(self) -> Node:
        added = self.cluster.add(DARTER)
        manage("add-node", added.address, self.entry)
        self.cluster.settle()
        self.assertEqual(added.ask("FCALL", "answer", 0), 42)
        return added

    def move_slots_to(self, added: Node) -> None:
        reshard(self.cluster.owner(0), added, MOVED)
        self.cluster.settle()
        self.assertEqual(added.view()[added.id][3:], (f"0-{MOVED - 1}",))

    def drain(self, added: Node) -> None:
        manage("rebalance", self.entry, "--cluster-weight", f"{added.id}=0")
        self.cluster.settle()
        self.assertEqual(added.view()[added.id][3:], ())

    def delete(self, added: Node) -> None:
        manage("del-node", self.entry, added.id)
        self.cluster.nodes.remove(added)
        self.cluster.settle()

    def fix(self) -> None:
        """Leaves a slot open, as a killed redis-cli does. `fix` undoes a move of few keys, and completes the others."""
        slot, first, second = THIRDS[1], self.cluster.owner(THIRDS[1]), self.cluster.owner(THIRDS[2])
        cases = [(1, first, second, first), (0, first, second, second)]
        # If the target has most keys, it claims the slot before redis-cli informs the source. Redis deletes the rest if the claim
        # reaches it first.
        if second.program == DARTER:
            cases.append((len(VALUES) - 1, second, first, first))
        for moved, source, target, owner in cases:
            keys, other = source.ask("CLUSTER", "GETKEYSINSLOT", slot, 100), target if owner is source else source
            open_slot(slot, source, target, keys[:moved])
            self.assertIn(f"slots are open: {slot}", manage("check", self.entry, must_succeed=False))
            manage("fix", self.entry)
            self.cluster.settle()
            self.assertIs(self.cluster.owner(slot), owner)
            self.assertEqual([node.ask("CLUSTER", "COUNTKEYSINSLOT", slot) for node in (owner, other)], [len(keys), 0])

    def add_replica(self) -> None:
        primary, added = self.cluster.owner(0), self.cluster.add(DARTER)
        manage("add-node", added.address, self.entry, "--cluster-slave", "--cluster-master-id", primary.id)
        until("the new replica", lambda: added.primary_port() == primary.port)

    def import_keys(self) -> None:
        source, before = self.cluster.server(DARTER), self.key_count()
        source.ask("DEBUG", "POPULATE", 200, "imported")
        manage("import", self.entry, "--cluster-from", source.address)
        self.assertEqual((source.ask("DBSIZE"), self.key_count()), (0, before + 200))
        self.assertEqual(self.client.ask("GET", "imported:7"), "value:7")

    def back_up(self) -> None:
        """Loads the file of each primary into a new server, and compares the data."""
        folder = self.cluster.folder / "backup"
        folder.mkdir()
        manage("backup", self.entry, folder)
        self.assertEqual(len(json.loads((folder / "nodes.json").read_text())), len(self.cluster.nodes))
        for primary in self.cluster.primaries():
            (file,) = folder.glob(f"*{primary.id}.rdb")
            restored = self.cluster.server(DARTER, ["--dir", str(folder), "--dbfilename", file.name])
            self.assertEqual(restored.ask("DEBUG", "DIGEST"), primary.ask("DEBUG", "DIGEST"))

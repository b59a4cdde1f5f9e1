"""Clusters of Darter with Valkey 9.1 or Redis 8.8."""

import contextlib
from typing import Any

from cluster_nodes import DARTER, Node, open_slot, until
from common import REDIS8, VALKEY, NewerTest, by_name, run
from resp_link import ReplyError, tag_of


def error_of(server: Node, *words: object) -> str:
    try:
        return f"no error, but {server.ask(*words)}"
    except ReplyError as error:
        return str(error)


class Mixed(NewerTest):
    def routed(self, *words: object) -> Any:
        try:
            return self.cluster.nodes[0].ask(*words)
        except ReplyError as error:
            return self.cluster.at(int(str(error).rsplit(":", 1)[1])).ask(*words)

    def scan(self, *options: object) -> list[str]:
        cursor, keys = self.routed("CLUSTERSCAN", 0, *options)
        while cursor != "0":
            cursor, more = self.routed("CLUSTERSCAN", cursor, *options)
            keys += more
        return sorted(keys)

    def test_commands_and_addresses(self) -> None:
        self.cluster.form([DARTER, VALKEY, DARTER])
        darter, valkey, _ = self.cluster.nodes
        darter.ask("CONFIG", "SET", "cluster-slot-stats-enabled", "yes")
        tagged = sorted(f"{{b}}{number}" for number in range(100, 200))
        keys = sorted([f"k{number}" for number in range(300)] + tagged)
        for key in keys:
            self.routed("SET", key, "v")
        ((slot, figures),) = darter.ask("CLUSTER", "SLOT-STATS", "ORDERBY", "network-bytes-in", "LIMIT", 1)
        counted = [by_name(figures)[name] for name in ("key-count", "network-bytes-in", "network-bytes-out")]
        self.assertEqual((slot, counted), (3300, [100, 3200, 500]))
        self.assertEqual((self.scan(), self.scan("SLOT", 3300), self.scan("TYPE", "list")), (keys, tagged, []))
        self.assertIn("is served by this node", error_of(darter, "TRIMSLOTS", "RANGES", 1, 3300, 3300))
        darter.ask("CLUSTER", "FLUSHSLOT", 3300)
        self.assertEqual(len(self.scan("COUNT", 1000)), 300)
        for node, other, key in ((darter, valkey, "b"), (valkey, darter, "c")):
            node.ask("CONFIG", "SET", "cluster-announce-client-ipv4", "127.0.0.9", "cluster-announce-client-port", 1234)
            until("the new address", lambda: error_of(other, "GET", key).endswith(" 127.0.0.9:1234"))
        self.assertEqual(darter.ask("CLUSTER", "NODES").count(" 127.0.0.9:1234@"), 2)

    def test_an_address_for_clients_does_not_replace_the_internal_password_of_redis(self) -> None:
        self.cluster.options += ["--cluster-ping-interval", "50"]
        self.cluster.form([DARTER, REDIS8, DARTER])
        darter, redis, other = self.cluster.nodes
        secret = redis.ask("DEBUG", "INTERNAL_SECRET")
        # Redis keeps the lowest password that it hears of.
        darter.ask("CONFIG", "SET", "cluster-announce-client-ipv4", "0.0.0.1")
        until("the new address", lambda: " 0.0.0.1:" in other.ask("CLUSTER", "NODES"))

        def pongs() -> int:
            return int(redis.fields("CLUSTER", "INFO")["cluster_stats_messages_pong_received"])

        enough = pongs() + 10
        until("further messages", lambda: pongs() >= enough)
        self.assertEqual(redis.ask("DEBUG", "INTERNAL_SECRET"), secret)

    def test_a_replica_takes_over_at_a_shutdown_in_the_middle_of_a_move(self) -> None:
        # No node is taken for failed during the test.
        self.cluster.options += ["--cluster-node-timeout", "600000", "--cluster-ping-interval", "100"]
        self.cluster.form([VALKEY] * 3, [DARTER] * 2)
        source, target, _, successor, leaver = self.cluster.nodes
        moved, kept = (tag_of(7) + name for name in ("moved", "kept"))
        link = self.connect(source)
        run(link, f"MSET {moved} 1 {kept} 2; WAIT 1 0")
        open_slot(7, source, target, [moved])
        with contextlib.suppress(ConnectionError):
            link.ask("SHUTDOWN", "FAILOVER")
        until("the promotion", lambda: error_of(successor, "GET", kept) == "no error, but 2")
        self.assertEqual(error_of(successor, "GET", moved), f"ASK 7 127.0.0.1:{target.port}")
        until("the moved key", lambda: leaver.ask("DBSIZE") == 1)
        leaver.ask("CLUSTER", "REPLICATE", "NO", "ONE")
        until("an empty primary", lambda: (leaver.primary_port(), leaver.ask("DBSIZE"), target.view()[leaver.id][0]) == (None, 0, "master"))

    def test_a_replica_synchronises_during_an_atomic_import(self) -> None:
        self.cluster.form([VALKEY] * 2)
        source, target = self.cluster.nodes
        run(source, f"SET b 1; DEBUG SLOTMIGRATION PREVENT-PAUSE 1; CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3301 NODE {target.id}")
        until("the import", lambda: "waiting-for-paused" in str(target.ask("CLUSTER", "GETSLOTMIGRATIONS")))
        replica = self.cluster.add(DARTER)
        replica.ask("CLUSTER", "MEET", "127.0.0.1", target.port)
        until("the meeting", lambda: target.id in replica.view())
        replica.ask("CLUSTER", "REPLICATE", target.id)
        until("the copy", lambda: replica.ask("DBSIZE") == 1)
        self.assertIn("a running import of slots, which this server drops", replica.log.read_text())
        source.ask("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
        until("the new owner", lambda: error_of(replica, "GET", "b").endswith(f":{target.port}"))
        self.assertEqual(replica.ask("CLUSTER", "GETKEYSINSLOT", 3300, 9), ["b"])

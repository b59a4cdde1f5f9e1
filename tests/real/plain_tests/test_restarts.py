"""A primary that restarts with all its data stays, although a replica with older data is there at once."""

import signal

from cluster_nodes import DARTER, until
from common import A, PlainTest, await_figure


class StaleReplica(PlainTest):
    def lose_replica(self, *options: str) -> None:
        self.cluster = self.new_servers()
        self.cluster.options += options
        self.cluster.form([DARTER], [DARTER])
        self.primary, self.replica = self.cluster.nodes
        self.assertEqual(self.connect(self.primary)(f"SET {A} old", "WAIT 1 0"), 1)
        until("the replica's files", lambda: self.replica.figure("aof_rewrite_scheduled") + self.replica.figure("aof_rewrite_in_progress") == 0)
        self.replica.stop(signal.SIGTERM)

    def assert_restart_keeps(self, value: str | None) -> None:
        self.primary.stop(signal.SIGTERM)
        self.replica.start()
        self.primary.start()
        self.cluster.settle()
        self.assertEqual(self.connect(self.primary)(f"GET {A}"), value)

    def test_a_snapshot_from_the_time_without_a_backlog(self) -> None:
        self.lose_replica("--save", "3600 1", "--repl-backlog-ttl", "1")
        await_figure(self.primary, "repl_backlog_active", 0)
        self.primary.ask("SET", A, "new")
        self.assert_restart_keeps("new")

    def test_an_aof_that_ends_without_keys(self) -> None:
        self.lose_replica("--appendonly", "yes")
        self.primary.ask("DEL", A)
        self.assert_restart_keeps(None)

    def test_an_aof_that_was_rewritten_without_keys(self) -> None:
        self.lose_replica("--appendonly", "yes")
        self.primary.ask("DEL", A)
        self.primary.ask("BGREWRITEAOF")
        await_figure(self.primary, "aof_rewrite_scheduled", 0)
        await_figure(self.primary, "aof_rewrite_in_progress", 0)
        self.assert_restart_keeps(None)

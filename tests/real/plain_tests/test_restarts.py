"""After a restart of a primary and its replica, the newer data survives."""

import itertools
import shutil
import signal

from cluster_nodes import DARTER, until
from common import A, PlainTest, await_figure
from plain_nodes import PlainNode


class StaleReplica(PlainTest):
    """A primary that restarts with all its data stays, although a replica with older data is there at once."""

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


class NewerReplica(PlainTest):
    """A primary that restarts from a snapshot gives way to a replica that has restarted with later writes, and only to such a one."""

    def form(self, replica_has_aof: bool) -> None:
        self.cluster = self.new_servers()
        self.cluster.form([DARTER], [DARTER])
        self.primary, self.replica = self.cluster.nodes
        self.replica_has_aof = replica_has_aof
        if replica_has_aof:
            self.restart_with(self.replica, "--appendonly", "yes")
        self.write("old")
        self.primary.ask("SAVE")

    def restart_with(self, node: PlainNode, *options: str) -> None:
        node.stop(signal.SIGTERM)
        node.options = [*node.options, *options]
        node.start()
        self.cluster.settle()

    def write(self, value: str) -> None:
        """Returns when the replica's files have the value."""
        link = self.connect(self.primary)
        self.assertEqual(link(f"SET {A} {value}", "WAIT 1 0"), 1)
        if self.replica_has_aof:
            until("the replica's AOF", lambda: self.replica.figure("aof_rewrite_scheduled") + self.replica.figure("aof_rewrite_in_progress") == 0)
            self.assertEqual(link("WAITAOF 0 1 0")[1], 1)
        else:
            self.replica.ask("SAVE")

    def assert_both_have(self, value: str) -> None:
        self.cluster.settle()
        for node in self.cluster.nodes:
            self.assertEqual(self.connect(node)(f"GET {A}"), value)

    def await_service(self) -> None:
        until("the primary to serve", lambda: self.primary.fields("CLUSTER", "INFO")["cluster_state"] == "ok")

    def restart(self, is_replica_late: bool) -> None:
        self.replica.stop(signal.SIGKILL)
        self.primary.stop(signal.SIGKILL)
        if not is_replica_late:
            self.replica.start()
        self.primary.start()
        if is_replica_late:
            self.await_service()
            self.replica.start()

    def try_all_orders(self, replica_has_aof: bool) -> None:
        for is_replica_late, has_restarted_before in itertools.product([False, True], repeat=2):
            with self.subTest(is_replica_late=is_replica_late, has_restarted_before=has_restarted_before):
                self.form(replica_has_aof)
                if has_restarted_before:
                    # The next write then belongs to a later history than the snapshot.
                    self.primary.set("save", "3600 1")
                    self.restart_with(self.primary)
                self.write("new")
                self.restart(is_replica_late)
                self.assert_both_have("new")
                self.cluster.close()

    def test_a_replica_with_a_newer_aof_takes_over(self) -> None:
        self.try_all_orders(replica_has_aof=True)

    def test_a_replica_with_a_newer_snapshot_takes_over(self) -> None:
        self.try_all_orders(replica_has_aof=False)

    def test_a_higher_offset_of_an_unrelated_history_does_not_count(self) -> None:
        self.form(replica_has_aof=True)
        self.write("stale" * 1000)
        self.replica.stop(signal.SIGKILL)
        self.primary.set("appendonly", "yes")
        await_figure(self.primary, "aof_rewrite_scheduled", 0)
        await_figure(self.primary, "aof_rewrite_in_progress", 0)
        # After a start from its AOF, the primary counts from 0.
        self.primary.stop(signal.SIGTERM)
        self.primary.options = [*self.primary.options, "--appendonly", "yes"]
        self.primary.start()
        self.await_service()
        self.primary.ask("SET", A, "new")
        self.primary.ask("SAVE")
        self.primary.stop(signal.SIGKILL)
        shutil.rmtree(self.primary.folder / "appendonlydir")
        self.replica.start()
        self.primary.start()
        self.assert_both_have("new")

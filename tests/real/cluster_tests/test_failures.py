"""Killed primaries, a primary in the minority, and the exchange of all servers of a cluster, while clients write."""

import contextlib
import os
import pathlib
import re
import signal
import time
import unittest

from cluster_nodes import DARTER, PATIENCE, Cluster, Node, until
from common import PEER, THIRDS, ClusterTest, Writer, writing
from resp_link import Link, ReplyError, tag_of

# cluster-node-timeout, in seconds.
TIMEOUT = 2
ROUNDS = int(os.environ.get("CLUSTER_ROUNDS", "1"))
# Nodes check their timers ten times a second.
TICK = 0.1


def longest_pause(writer: Writer, since: float) -> float:
    """Longest time without an acknowledged write, in seconds."""
    times = [since, *(write.time for write in writer.writes if write.time > since)]
    return max(later - earlier for earlier, later in zip(times, times[1:]))


def election_delay(replica: Node) -> float:
    """Seconds that a redis-server has waited before its last election, by its log. No other node can shorten this wait."""
    if replica.program == DARTER:
        return 0
    delays = re.findall(r"Start of election delayed for (\d+) milliseconds", replica.log.read_text())
    return int(delays[-1]) / 1000


def freeze(node: Node) -> None:
    """Stops a process, and waits until none of its threads runs."""
    node.process.send_signal(signal.SIGSTOP)
    os.waitpid(node.process.pid, os.WUNTRACED)


class Failures(ClusterTest):
    def form(self, primaries: list[str], replicas: list[str], *options: str) -> Cluster:
        """A running cluster with a short node timeout."""
        cluster = self.new_cluster("--cluster-node-timeout", str(TIMEOUT * 1000), *options)
        cluster.form(primaries, replicas)
        return cluster

    def kill_primary(self, cluster: Cluster, slot: int) -> tuple[float, float]:
        """Kills the owner of a slot, and starts it again after the failover. Returns the pause and the election delay in it."""
        primary = cluster.owner(slot)
        replica = cluster.replica_of(primary)
        with writing(cluster, THIRDS, waits=True) as writers:
            primary.stop()
            killed = time.monotonic()
            until(f"the promotion of {replica}", lambda: replica.primary_port() is None)
            primary.start()
            cluster.settle()
        self.assertEqual(primary.primary_port(), replica.port)
        pause, delay = max(longest_pause(writer, killed) for writer in writers), election_delay(replica)
        names = (pathlib.Path(node.program).name for node in (primary, replica))
        print(f"\n    {' to '.join(names)}: no writes for {pause:.2f} s, election delay {delay:.2f} s", end=" ", flush=True)
        return pause, delay

    def test_writes_continue_after_the_loss_of_any_primary(self) -> None:
        cluster = self.form([DARTER] * 3, [DARTER, DARTER, PEER])
        for slot in THIRDS * ROUNDS:
            # A redis-server that has become a primary is replaced again, so that only Darters have to agree.
            for _ in range(2 if cluster.replica_of(cluster.owner(slot)).program == PEER else 1):
                pause, delay = self.kill_primary(cluster, slot)
                # The random part of Redis's delay leaves too little margin for a machine that runs other tests, too.
                self.assertLess(pause - (delay if ROUNDS == 1 else 0), TIMEOUT + 1)
        self.assert_replicas_equal(cluster)

    def test_writes_continue_if_redis_has_to_agree(self) -> None:
        cluster = self.form([DARTER, PEER, DARTER], [DARTER, DARTER, PEER])
        for slot in THIRDS[:1] * ROUNDS:
            pause, delay = self.kill_primary(cluster, slot)
            # Redis counts from its first unanswered PING, which it sends up to half a timeout after the last reply.
            self.assertLess(pause - delay, 1.5 * TIMEOUT + 1)
        self.assert_replicas_equal(cluster)

    def test_a_minority_refuses_writes(self) -> None:
        cluster = self.form([DARTER, DARTER, PEER], [])
        alone, *majority = cluster.nodes
        with writing(cluster, THIRDS[:1]), contextlib.closing(Link(alone.port, PATIENCE)) as link:
            for node in majority:
                freeze(node)
            cut = accepted = time.monotonic()
            with self.assertRaisesRegex(ReplyError, "^CLUSTERDOWN"):
                while (sent := time.monotonic()) < cut + PATIENCE:
                    link.ask("INCR", tag_of(0))
                    accepted = sent
                    time.sleep(0.01)
            print(f"\n    last write {accepted - cut:.2f} s after the cut", end=" ", flush=True)
            # One tick for the timer, and one for the way from the bus thread to the cores.
            self.assertLess(accepted - cut, TIMEOUT + 2 * TICK)
            for node in majority:
                node.process.send_signal(signal.SIGCONT)
            cluster.settle()

    def exchange(self, cluster: Cluster, node: Node, program: str) -> None:
        """Replaces a node's program as docs/reference/cluster.md describes: as a replica, with the same folder."""
        if node.primary_port() is None:
            replica = cluster.replica_of(node)
            replica.ask("CLUSTER", "FAILOVER")
            until(f"the promotion of {replica}", lambda: node.primary_port() == replica.port)
            cluster.settle()
        identity = node.id
        node.stop(signal.SIGTERM)
        node.program = program
        node.start()
        self.assertEqual(node.id, identity)
        cluster.settle()

    @unittest.skipIf(ROUNDS == 1, "takes long: runs with CLUSTER_ROUNDS above 1")
    def test_darter_replaces_redis_node_by_node_and_back(self) -> None:
        cluster = self.form([PEER] * 3, [PEER] * 3, "--appendonly", "yes")
        with writing(cluster, THIRDS):
            for program in (DARTER, PEER):
                for node in sorted(cluster.nodes, key=lambda node: node.primary_port() is None):
                    self.exchange(cluster, node, program)
        self.assert_replicas_equal(cluster)

"""`shutdown-on-sigterm failover`, in a cluster and with Sentinels. No failure is detected here in less than ten minutes."""

import contextlib
import signal
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Cluster, Node, until
from common import PEER, ClusterTest, writing
from resp_link import Link
from server_process import ServerProcess, free_port

FAILOVER = ["--shutdown-on-sigterm", "failover", "--shutdown-timeout", str(PATIENCE)]


def await_log(node: Node, text: str) -> None:
    """Waits until a server has logged this text."""
    until(f"'{text}' in {node.log}", lambda: text in node.log.read_text())


def ask_sentinel(port: int, *words: object) -> Any:
    """Reply to a subcommand of SENTINEL."""
    with contextlib.closing(Link(port, PATIENCE)) as link:
        return link.ask("SENTINEL", *words)


def write_sentinel_file(group: Cluster) -> tuple[str, int]:
    """Configures a Sentinel for the group's first server. Returns the file and the port."""
    file, port = group.folder / "sentinel.conf", free_port(group.next_port + 50)
    lines = [f"port {port}", "bind 127.0.0.1", f"sentinel monitor main {group.nodes[0].address.replace(':', ' ')} 1"]
    file.write_text("\n".join([*lines, "sentinel down-after-milliseconds main 600000\n"]))
    return str(file), port


class Shutdown(ClusterTest):
    def terminate(self, node: Node, logged: str) -> None:
        """Sends SIGTERM, and checks the end."""
        node.stop(signal.SIGTERM)
        self.assertEqual(node.process.returncode, 0)
        self.assertIn(logged, node.log.read_text())

    def new_group(self) -> tuple[Cluster, Node]:
        """A group of servers without a cluster, and its primary."""
        group = self.new_cluster()
        group.options = FAILOVER
        return group, group.add(DARTER)

    def restart_with_replicas(self, group: Cluster, replicas: int, *options: str) -> None:
        """Restarts the primary with further options, and gives it replicas."""
        primary = group.nodes[0]
        primary.stop()
        primary.options += options
        primary.start()
        for _ in range(replicas):
            group.add(DARTER).ask("REPLICAOF", "127.0.0.1", primary.port)
        until("the replicas", lambda: all(map(group.is_online, group.nodes)))

    def test_a_node_hands_over_to_a_replica_that_may_be_elected(self) -> None:
        cluster = self.new_cluster(*FAILOVER, "--cluster-node-timeout", "600000", "--cluster-ping-interval", "100")
        cluster.form([DARTER] * 3, [DARTER])
        primary, replica = cluster.nodes[0], cluster.nodes[3]
        replica.ask("CONFIG", "SET", "cluster-replica-no-failover", "yes")
        with writing(cluster, (0, 1)):
            primary.process.terminate()
            await_log(primary, "it has cluster-replica-no-failover")
            replica.ask("CONFIG", "SET", "cluster-replica-no-failover", "no")
            self.terminate(primary, "A replica has taken over")
            cluster.nodes = [replica]
        self.terminate(replica, "without a failover: no replica is online")

    def test_a_server_hands_over_before_its_sentinel_ends(self) -> None:
        group, primary = self.new_group()
        file, port = write_sentinel_file(group)
        self.restart_with_replicas(group, 2, "--with-sentinel", file)
        until("the Sentinel", lambda: ask_sentinel(port, "DEBUG", "INFO-PERIOD", 500))
        until("the Sentinel to know the replicas", lambda: len(ask_sentinel(port, "REPLICAS", "main")) == 2)
        with writing(group, (0, 1)):
            self.terminate(primary, "A replica has taken over")
            group.nodes.remove(primary)
            successor, other = group.nodes = sorted(group.nodes, key=lambda node: node.primary_port() or 0)
        self.assertEqual(other.primary_port(), successor.port)
        self.terminate(other, "User requested shutdown")
        self.assertNotIn("Requesting a failover", other.log.read_text())
        self.terminate(successor, "without a failover: it needs")

    def test_the_wait_can_be_cancelled_and_has_a_limit(self) -> None:
        group, primary = self.new_group()
        file, port = write_sentinel_file(group)
        group.enter_context(ServerProcess(PEER, group.folder, port, [file, "--sentinel"])).await_ready()
        self.restart_with_replicas(group, 1, "--sentinels", "main", f"127.0.0.1:{port}")
        primary.process.terminate()
        await_log(primary, "it is no Darter")
        self.assertEqual(primary.ask("SHUTDOWN", "ABORT"), "OK")
        primary.ask("CONFIG", "SET", "shutdown-timeout", 1)
        self.terminate(primary, "without a failover: no replica has taken over in time")
        self.assertEqual(primary.log.read_text().count("Requesting a failover"), 2)

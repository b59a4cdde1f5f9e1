"""`plain-tls-port`, and forwarding between servers that have only TLS."""

from cluster_nodes import DARTER, until
from resp_link import tag_of
from tls_nodes import TlsTest, flags


class PlainPort(TlsTest):
    def test_a_replica_forwards(self) -> None:
        primary = self.start()
        self.start("plain-tls-port", self.spare).ask("REPLICAOF", "127.0.0.1", primary.port)
        link, value = self.connect(self.spare), "x" * 100_000
        link.ask("RPUSH", "jobs", value, value)
        self.assertEqual((link.ask("BLPOP", "jobs", 0), primary.ask("LLEN", "jobs")), (["jobs", value], 1))

    def test_a_node_forwards(self) -> None:
        self.cluster.form([DARTER] * 2)
        front, owner = self.cluster.nodes
        front.set("plain-port", self.spare)
        self.connect(self.spare, by=None).ask("SET", tag_of(16000), 1)
        self.assertEqual(owner.ask("GET", tag_of(16000)), "1")

    def test_tls_cluster_alone_encrypts_links(self) -> None:
        self.cluster.options += flags("tls-replication", "no")
        self.cluster.form([DARTER] * 2)
        front, owner = self.cluster.nodes
        front.set("plain-port", self.spare)
        link = self.connect(self.spare, by=None)
        for count, port in enumerate((0, self.spare + 1), 1):
            owner.set("port", port)
            until("the owner's ports", lambda: not port or f"'port', {port}" in str(front.ask("CLUSTER", "SHARDS")))
            self.assertEqual(link.ask("INCR", tag_of(16000)), count)
            self.assertNotIn(f"laddr=127.0.0.1:{self.spare + 1} ", owner.ask("CLIENT", "LIST"))

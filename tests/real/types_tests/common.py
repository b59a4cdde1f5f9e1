"""Servers for the tests of this directory."""

import itertools
import unittest
from typing import Any

import plain_nodes
from cluster_nodes import DARTER, TARGET, Node, until

plain_nodes.FIRST_PORTS = itertools.count(13300, 10)
SPREAD = "--cores 16 --holding-cores 16 --serving-cores 16"
TIER = "--cores 4 --holding-cores 4 --tier-dir . --tier-always yes"


def restart(node: Node) -> None:
    node.stop()
    node.start()
    until("the load", lambda: node.fields("INFO")["loading"] == "0")


def catch_up(replica: Node, primary: Node) -> None:
    """Waits until the replica has run all writes of its primary."""
    until("the full sync", lambda: "state=online" in primary.ask("INFO", "replication") and replica.fields("INFO")["master_link_status"] == "up")
    mark = str(primary.ask("INCR", "catch-up"))
    until("the last write", lambda: replica.ask("GET", "catch-up") == mark)


class WithServers(unittest.TestCase):
    def setUp(self) -> None:
        self.servers = self.enterContext(plain_nodes.Servers(TARGET / "real/types" / self.id()))

    def server(self, options: str = "", program: str = DARTER) -> Any:
        return self.servers.server(program, options.split())

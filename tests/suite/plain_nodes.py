"""Clusters and Sentinel groups whose servers have a `plain-port`, and the events that its clients have to survive."""

import contextlib
import itertools
import pathlib
import shlex
from collections.abc import Iterable

from cluster_nodes import DARTER, PATIENCE, Cluster, Node, open_slot, until
from resp_link import Link, ReplyError

# The ports of a killed server are in use a moment longer, so each set of servers has new ones.
FIRST_PORTS = itertools.count(15000, 10)
PLAIN_OFFSET, SENTINEL_OFFSET = 1000, 2000


class PlainNode(Node):
    """A server with a `plain-port`."""

    @property
    def plain(self) -> int:
        """Its `plain-port`."""
        return self.port + PLAIN_OFFSET

    def ports(self) -> list[str]:
        return super().ports() + ["--plain-port", str(self.plain)] * (not self.program.endswith("redis-server"))

    def figure(self, name: str) -> int:
        """A field of INFO."""
        return int(self.fields("INFO")[name])

    def set(self, *pairs: object) -> None:
        """Sets parameters."""
        self.ask("CONFIG", "SET", *pairs)


class Servers(Cluster):
    """A cluster after `form`, or a group after `replicate` or `watch`."""

    node_type = PlainNode

    def __init__(self, folder: pathlib.Path, node_timeout: int = 60_000):
        super().__init__(folder, ["--cluster-node-timeout", str(node_timeout)], next(FIRST_PORTS))

    def replicate(self, primary: Node | None = None) -> PlainNode:
        """Starts a server outside of any cluster, as a replica of `primary`."""
        node = self.server(DARTER, ["--replicaof", "127.0.0.1", str(primary.port)] if primary else [])
        self.nodes.append(node)
        until(f"{node} to be online", lambda: self.is_online(node))
        return node

    def watch(self, *options: str) -> None:
        """Starts three servers with their Sentinels. The first is the primary."""
        first = self.next_port
        for port in range(first, first + 3):
            lines = ["bind 127.0.0.1", f"port {port + SENTINEL_OFFSET}", f"sentinel monitor group 127.0.0.1 {first} 2"]
            (self.folder / str(port)).mkdir(parents=True)
            (self.folder / f"{port}/sentinel.conf").write_text("\n".join([*lines, "sentinel down-after-milliseconds group 3000"]))
            self.nodes.append(self.server(DARTER, ["--with-sentinel", "sentinel.conf", *options]))
        self.agreed_primary()

    def agreed_primary(self, instead_of: Node | None = None) -> PlainNode:
        """Waits until all Sentinels know the whole group and name the same primary, which has all replicas."""

        def agreed() -> Node | None:
            replies = [ask_sentinel(node, "MASTER", "group") for node in self.nodes]
            names = ("port", "flags", "num-slaves", "num-other-sentinels")
            (port, *state), *others = {tuple(reply[reply.index(name) + 1] for name in names) for reply in replies}
            if others or state != ["master", "2", "2"] or instead_of and int(port) == instead_of.port:
                return None
            primary = self.at(int(port))
            return primary if primary.ask("INFO", "replication").count("state=online") == len(self.nodes) - 1 else None

        return until("an agreed primary", agreed)

    def switch(self) -> PlainNode:
        """Lets the Sentinels replace a primary that works. Returns the new one."""
        former = self.agreed_primary()
        ask_sentinel(former, "FAILOVER", "group")
        return self.agreed_primary(instead_of=former)

    def promote(self, replica: Node) -> None:
        """Lets a replica in a cluster replace its primary that works."""
        replica.ask("CLUSTER", "FAILOVER")
        until(f"{replica} to take over", lambda: replica.primary_port() is None)
        self.settle()

    def kill(self, node: Node) -> None:
        """Kills a member for good."""
        node.stop()
        self.nodes.remove(node)

    def move_by_keys(self, slot: int, source: Node, target: Node) -> None:
        """Moves a slot as redis-cli does, in small steps."""
        open_slot(slot, source, target, [])
        while keys := source.ask("CLUSTER", "GETKEYSINSLOT", slot, 2):
            source.ask("MIGRATE", "127.0.0.1", target.port, "", 0, 60_000, "KEYS", *keys)
        for node in (target, source):
            node.ask("CLUSTER", "SETSLOT", slot, "NODE", target.id)
        self.settle()

    def move_at_once(self, slot: int, source: Node, target: Node) -> None:
        """Moves a slot atomically."""
        source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id)
        until(f"slot {slot} to move", lambda: self.is_settled() and self.owner(slot) is target)

    def moves(self) -> tuple:
        """The ways to move a slot."""
        return self.move_by_keys, self.move_at_once


def ask_sentinel(node: Node, *words: object) -> list:
    """Reply of a server's Sentinel to a subcommand of SENTINEL."""
    with contextlib.closing(Link(node.port + SENTINEL_OFFSET, PATIENCE)) as link:
        return link.ask("SENTINEL", *words)


def run(port: int, lines: Iterable[str]) -> list:
    """The replies to commands on one connection. Errors are texts that begin with `-`."""
    replies = []
    with contextlib.closing(Link(port, PATIENCE)) as link:
        for line in lines:
            try:
                replies.append(link.ask(*shlex.split(line)))
            except ReplyError as error:
                replies.append(f"-{error}")
    return replies

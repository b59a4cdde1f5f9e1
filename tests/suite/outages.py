"""Faults of servers and of their network that last for a `with` block."""

import contextlib
import os
import signal
import subprocess
import unittest
from collections.abc import Iterator

from cluster_nodes import Node
from server_process import BUS_OFFSET

needs_firewall = unittest.skipUnless(os.environ.get("DARTER_OWN_NETWORK") == "yes", "needs a network namespace for its firewall rules")


class SeparableNode(Node):
    """Connects from an address of its own, so that a packet filter can tell it from clients and other nodes."""

    @property
    def source(self) -> str:
        return f"127.0.1.{1 + self.port % 250}"

    def arguments(self) -> list[str]:
        return [*super().arguments(), "--bind-source-addr", self.source, "--cluster-announce-ip", "127.0.0.1"]


@contextlib.contextmanager
def killed(node: Node) -> Iterator[None]:
    node.stop()
    yield
    node.start()


@contextlib.contextmanager
def frozen(node: Node) -> Iterator[None]:
    node.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def dropping(port: int, *packets: str) -> Iterator[None]:
    """Drops the packets that match one of these expressions of nft. The port gives the rules their name."""
    rules = " ".join(f"{match} drop;" for match in packets)
    subprocess.run(["nft", f"table ip cut{port} {{ chain arriving {{ type filter hook input priority 0; {rules} }}; }}"], check=True)
    try:
        yield
    finally:
        subprocess.run(["nft", f"delete table ip cut{port}"], check=True)


def unreachable(port: int, peer: int) -> contextlib.AbstractContextManager[None]:
    """Keeps the connection at `port` from noticing the end of `peer`. Connections to other servers may get the same local port."""
    return dropping(port, f"tcp sport {peer} tcp dport {port}")


def cut_off(node: SeparableNode) -> contextlib.AbstractContextManager[None]:
    """Separates it from the other nodes. Its clients still reach it."""
    ports = f"{{{node.port}, {node.port + BUS_OFFSET}}}"
    own = [f"ip {end}addr {node.source}" for end in "sd"]
    of_others = [f"ip {end}addr 127.0.1.0/24 tcp {other}port {ports}" for end, other in ("sd", "ds")]
    return dropping(node.port, *own, *of_others)

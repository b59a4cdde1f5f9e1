"""The base of all tests, and writers that remember which of their writes were acknowledged."""

import contextlib
import os
import shutil
import threading
import time
import unittest
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from cluster_nodes import PATIENCE, TARGET, Cluster, until
from resp_link import Link, ReplyError, slot_of, tag_of

PEER = shutil.which(os.environ.get("CLUSTER_PEER", "redis-server"))
# A slot of each of three primaries with equal ranges.
THIRDS = (0, 8000, 16000)


class ClusterTest(unittest.TestCase):
    """A test with a folder for its nodes."""

    def new_cluster(self, *options: str) -> Cluster:
        """An empty cluster that ends with the test."""
        return self.enterContext(Cluster(TARGET / "real/cluster" / self.id(), options))

    def assert_replicas_equal(self, cluster: Cluster) -> None:
        """Waits until each replica has the same data as its primary."""
        for node in cluster.nodes:
            if port := node.primary_port():
                until(f"equal data on {node}", lambda: node.ask("DEBUG", "DIGEST") == cluster.at(port).ask("DEBUG", "DIGEST"))


class Client:
    """Sends commands with one key, and follows MOVED and ASK. `link` is the connection of the last command."""

    def __init__(self, cluster: Cluster):
        self.ports = [node.port for node in cluster.nodes]
        self.links: dict[int, Link] = {}
        self.owners: dict[int, int] = {}

    def close(self) -> None:
        """Closes all connections, and begins with another node next time."""
        for link in self.links.values():
            link.close()
        self.links, self.owners, self.ports = {}, {}, self.ports[1:] + self.ports[:1]

    def ask(self, command: str, key: str, *words: object) -> Any:
        """Reply of the node that serves the key."""
        slot = slot_of(key)
        port, kind, end = self.owners.get(slot, self.ports[0]), "", time.monotonic() + PATIENCE
        while True:
            self.link = self.links[port] = self.links.get(port) or Link(port, PATIENCE)
            try:
                if kind == "ASK":
                    self.link.ask("ASKING")
                return self.link.ask(command, key, *words)
            except ReplyError as error:
                kind = str(error).split()[0]
                if kind not in ("MOVED", "ASK") or time.monotonic() > end:
                    raise
                port = int(str(error).rpartition(":")[2])
                if kind == "MOVED":
                    self.owners[slot] = port


@dataclass
class Write:
    """An acknowledged write. `is_confirmed`: WAIT reported it on a replica."""

    number: int
    time: float
    is_confirmed: bool


class Writer(threading.Thread):
    """Adds the numbers from 0 on to a set in a slot, each once. With `waits` it sends WAIT after each."""

    def __init__(self, cluster: Cluster, slot: int, waits: bool):
        super().__init__(daemon=True)
        self.client, self.key, self.waits = Client(cluster), f"{tag_of(slot)}:written:{time.monotonic_ns()}", waits
        self.writes: list[Write] = []
        self.errors: list[str] = []
        self.is_stopping = threading.Event()

    def run(self) -> None:
        while not self.is_stopping.wait(0.005):
            try:
                self.write(len(self.writes) + len(self.errors))
            except (OSError, ReplyError) as error:
                self.errors.append(str(error))
                self.client.close()
        self.client.close()

    def write(self, number: int) -> None:
        """Sends one write."""
        self.client.ask("SADD", self.key, number)
        self.writes.append(write := Write(number, time.monotonic(), False))
        write.is_confirmed = self.waits and self.client.link.ask("WAIT", 1, 50) > 0

    def await_more(self) -> None:
        """Waits for 20 further acknowledged writes, which must be confirmed if the writer waits."""
        before = len(self.writes)
        until(f"writes to {self.key}", lambda: sum(write.is_confirmed == self.waits for write in self.writes[before:]) >= 20)

    def lost(self, cluster: Cluster) -> set[int]:
        """Acknowledged writes that the cluster does not have. If the writer waits, only confirmed ones count."""
        with contextlib.closing(Client(cluster)) as client:
            stored = set(map(int, client.ask("SMEMBERS", self.key)))
        return {write.number for write in self.writes if write.is_confirmed == self.waits} - stored


@contextlib.contextmanager
def writing(cluster: Cluster, slots: tuple[int, ...], waits: bool = False) -> Iterator[list[Writer]]:
    """Runs a writer for each slot, from before the block until after it. Then checks that no write is lost."""
    writers = [Writer(cluster, slot, waits) for slot in slots]
    try:
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.await_more()
        yield writers
        for writer in writers:
            writer.await_more()
    finally:
        for writer in writers:
            writer.is_stopping.set()
    for writer in writers:
        writer.join()
        assert not (lost := writer.lost(cluster)), f"{writer.key} has lost the writes {sorted(lost)}"

"""Groups of real servers and Sentinels on 127.0.0.1, each with a configuration file of its own."""

import contextlib
import pathlib
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from cluster_nodes import Cluster, Node, until
from resp_link import Link, ReplyError
from server_process import PATIENCE

GROUP = "mymaster"
FILE = "server.conf"


class FileNode(Node):
    """A server or Sentinel that has all its settings in a file. `password` is that of its default user."""

    password = ""

    def arguments(self) -> list[str]:
        return [FILE, *self.options]

    def link(self) -> Link:
        link = Link(self.port, PATIENCE)
        try:
            if self.password:
                link.ask("AUTH", self.password)
        except (OSError, ReplyError):
            link.close()
            raise
        return link

    def ask(self, *words: object) -> Any:
        with contextlib.closing(self.link()) as link:
            return link.ask(*words)

    def is_linked(self) -> bool:
        return self.fields("INFO", "replication").get("master_link_status") == "up"

    def restart(self) -> None:
        self.stop()
        self.start()


class Group(Cluster):
    """Processes that are killed at the end of a `with` block."""

    def __init__(self, folder: pathlib.Path, password: str = ""):
        super().__init__(folder)
        self.password = password
        self.sentinels: list[FileNode] = []

    def start(self, program: str, lines: list[str], *options: str) -> FileNode:
        port = self.free_port()
        self.next_port = port + 1
        (folder := self.folder / str(port)).mkdir(parents=True)
        (folder / FILE).write_text("\n".join([*lines, f'requirepass "{self.password}"', ""]))
        node = FileNode(program, folder, port, options)
        node.password = self.password
        self.callback(node.stop)
        node.await_ready()
        return node

    def add_server(self, program: str, *lines: str) -> FileNode:
        node = self.start(program, ['save ""', "repl-diskless-sync-delay 0", f'masterauth "{self.password}"', *lines])
        if any(line.startswith("replicaof") for line in lines):
            until(f"the link of {node}", node.is_linked)
        self.nodes.append(node)
        return node

    def add(self, program: str) -> FileNode:
        return self.add_server(program, "cluster-enabled yes")

    def add_sentinels(self, program: str, primary_port: int) -> None:
        lines = [f"sentinel monitor {GROUP} 127.0.0.1 {primary_port} 2", f"sentinel down-after-milliseconds {GROUP} 20000"]
        lines += [f"sentinel auth-pass {GROUP} {self.password}"] if self.password else []
        self.sentinels += [self.start(program, lines, "--sentinel") for _ in range(3)]
        self.await_sentinels()

    def await_sentinels(self) -> None:
        """Waits until each Sentinel has a working link to each other process."""

        def is_complete(sentinel: FileNode) -> bool:
            lists = (sentinel.ask("SENTINEL", kind, GROUP) for kind in ("REPLICAS", "SENTINELS"))
            entries = [entry for entries in lists for entry in entries] + [sentinel.ask("SENTINEL", "MASTER", GROUP)]
            flags = [entry[entry.index("flags") + 1] for entry in entries]
            return len(flags) == len(self.nodes) + len(self.sentinels) - 1 and set(flags) <= {"master", "slave", "sentinel"}

        until("the Sentinels to know the group", lambda: all(map(is_complete, self.sentinels)))

    def named_primary(self) -> FileNode:
        return self.at(int(self.sentinels[0].ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP)[1]))


@dataclass
class Traffic:
    """What a program has seen that increments a counter."""

    acknowledged: list[int] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    longest_pause: float = 0


@contextlib.contextmanager
def incrementing(connect: Callable[[], Link]) -> Iterator[Traffic]:
    """Increments the key `counter` during the block, and connects anew after each error."""
    traffic, ended = Traffic(), threading.Event()

    def work() -> None:
        last = time.monotonic()
        while not ended.wait(0.01):
            try:
                with contextlib.closing(connect()) as link:
                    while not ended.wait(0.002):
                        traffic.acknowledged.append(link.ask("INCR", "counter"))
                        traffic.longest_pause = max(traffic.longest_pause, time.monotonic() - last)
                        last = time.monotonic()
            except (OSError, ReplyError) as error:
                traffic.errors.append(repr(error))

    thread = threading.Thread(target=work)
    thread.start()
    try:
        until("the first write", lambda: traffic.acknowledged)
        yield traffic
        count = len(traffic.acknowledged)
        until("a last write", lambda: len(traffic.acknowledged) > count)
    finally:
        ended.set()
        thread.join()

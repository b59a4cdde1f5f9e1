"""The base of all tests, a client that never retries, and writers that check order and uniqueness."""

import contextlib
import shlex
import socket
import threading
import unittest
from collections.abc import Callable, Iterator
from typing import Any

from cluster_nodes import PATIENCE, TARGET, until
from plain_nodes import PlainNode, Servers
from resp_link import Link, tag_of

# A slot of each of three primaries, and their hash tags.
THIRDS = (0, 8000, 16000)
A, B, C = map(tag_of, THIRDS)


def encode(line: str) -> bytes:
    """A request with the words of a line, which may have quotes."""
    words = [word.encode() for word in (shlex.split(line) if '"' in line else line.split())]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Client(Link):
    """Sends lines. Errors are texts that begin with `-`; the types of RESP3 are pairs of their first byte and their content."""

    def send(self, *lines: str) -> None:
        self.socket.sendall(b"".join(map(encode, lines)))

    def all(self, *lines: str) -> list:
        """The replies to a pipeline."""
        self.send(*lines)
        return [self.read() for _ in lines]

    def __call__(self, *lines: str) -> Any:
        """The last reply to a pipeline."""
        return self.all(*lines)[-1]

    def read(self) -> Any:
        kind = self.replies.peek(1)[:1].decode()
        if kind in "+:$*":
            return super().read()
        text = self.replies.readline().decode()[1:-2]
        if kind in "%~>":
            return kind, [self.read() for _ in range(int(text) * (1 + (kind == "%")))]
        return f"-{text}" if kind == "-" else (kind, text)


class Balancer(contextlib.AbstractContextManager):
    """Passes each connection on to the local port that `choose` returns at that time."""

    def __init__(self, choose: Callable[[], int]):
        self.listener, self.choose = socket.create_server(("127.0.0.1", 0)), choose
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def serve(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                server = socket.create_connection(("127.0.0.1", self.choose()))
                for ends in (client, server), (server, client):
                    threading.Thread(target=self.pump, args=ends, daemon=True).start()

    @staticmethod
    def pump(source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)


class PlainTest(unittest.TestCase):
    """A test with a folder for its servers."""

    def new_servers(self, **options: int) -> Servers:
        return self.enterContext(Servers(TARGET / "real/plain" / self.id(), **options))

    def connect(self, node: PlainNode) -> Client:
        return self.enterContext(contextlib.closing(Client(node.plain, PATIENCE)))


def await_figure(node: PlainNode, name: str, value: int) -> None:
    until(f"{name} of {node} to be {value}", lambda: node.figure(name) == value)


@contextlib.contextmanager
def forwarding(node: PlainNode, commands: int) -> Iterator[None]:
    """Waits after the block until the node has accepted this number of commands for forwarding."""
    before = node.figure("total_forwarded_commands")
    yield
    until("forwarded commands", lambda: node.figure("total_forwarded_commands") >= before + commands)


class Writer(threading.Thread):
    """Appends rising numbers to lists, by pipelines of commands, scripts and transactions, on one connection."""

    def __init__(self, node: PlainNode, tags: tuple[str, ...]):
        super().__init__(daemon=True)
        self.client, self.keys = Client(node.plain, PATIENCE), [f"{tag}:{self.name}" for tag in tags]
        self.script = self.client("SCRIPT LOAD \"return redis.call('rpush', KEYS[1], ARGV[1])\"")
        self.acknowledged: dict[str, set[int]] = {key: set() for key in self.keys}
        self.rounds, self.errors, self.is_stopping = 0, [], threading.Event()

    def lines(self, key: str, number: int) -> list[str]:
        push = f"RPUSH {key} {number}"
        ways = [[push], [push], [f"EVALSHA {self.script} 1 {key} {number}"], [push], ["MULTI", push, f"INCR {key}:count", "EXEC"]]
        return ways[number % len(ways)]

    def run(self) -> None:
        while not self.is_stopping.wait(0.002):
            writes = [(self.keys[number // 4 % len(self.keys)], number) for number in range(12 * self.rounds, 12 * self.rounds + 12)]
            self.client.send(*(line for write in writes for line in self.lines(*write)))
            for key, number in writes:
                *_, reply = [self.client.read() for _ in self.lines(key, number)]
                self.errors.append(reply) if isinstance(reply, str) else self.acknowledged[key].add(number)
            self.rounds += 1


def await_writes(writers: list[Writer]) -> None:
    for writer, before in [(writer, writer.rounds) for writer in writers]:
        until(f"writes of {writer.name}", lambda: writer.rounds >= before + 3 or not writer.is_alive())
        assert writer.is_alive(), "a writer has lost its connection"


@contextlib.contextmanager
def writing(nodes: list[PlainNode], tags: tuple[str, ...], kills: bool = False, loses: bool = False) -> Iterator[list[Writer]]:
    """Writes through each node. Only with `kills` may a reply be UNCERTAIN, and only with `loses` may a write be lost."""
    writers = [Writer(node, tags) for node in nodes * 2]
    try:
        for writer in writers:
            writer.start()
        await_writes(writers)
        yield writers
        await_writes(writers)
    finally:
        for writer in writers:
            writer.is_stopping.set()
    for writer in writers:
        writer.join()
        assert all(kills and error.startswith("-UNCERTAIN") for error in writer.errors), writer.errors
        for key, acknowledged in writer.acknowledged.items():
            stored = list(map(int, writer.client(f"LRANGE {key} 0 -1")))
            assert stored == sorted(set(stored)), f"a write has run twice or out of order: {stored}"
            assert loses or acknowledged <= set(stored), f"lost: {acknowledged - set(stored)}"
            assert int(writer.client(f"GET {key}:count") or 0) == sum(number % 5 == 4 for number in stored), "half a transaction"
        writer.client.close()

"""Sources that behave like managed services, their writers, and a running `darter import`."""

import base64
import contextlib
import itertools
import pathlib
import random
import signal
import socketserver
import subprocess
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Cluster, Node, until
from common import LATE, REDIS8, BinaryLink, NewerTest, run, tool, value
from resp_link import ReplyError, slot_of


def without(*commands: str) -> list[str]:
    return [word for command in commands for word in ("--rename-command", command, "")]


MANAGED = without("psync", "sync", "replconf", "config", "debug")
# The options of a source, by the way in which the tool then follows it.
WAYS = {
    "client tracking": MANAGED,
    "keyspace events": [*MANAGED, *without("client"), "--notify-keyspace-events", "KA"],
    "further passes": [*MANAGED, *without("client", "memory")],
}
CREATIONS = [
    "SET string{key} {number}", "RPUSH list{key} {number} b", "SADD set{key} {number} b", "ZADD zset{key} 0.{number} {number} inf b",
    "HSET hash{key} a {number} f{number} b", "XADD stream{key} MAXLEN 5 {number}-1 a b",
]
CHANGES = [
    *CREATIONS, "DEL string{key}", "UNLINK set{key}", "LPOP list{key}", "ZINCRBY zset{key} 1.5 a", "PERSIST string{key}",
    "PEXPIREAT string{key} {late}", "HPEXPIREAT hash{key} {late} FIELDS 1 a", "SET brief{key} a PX 1", "XGROUP CREATE stream{group} g 0",
    "XREADGROUP GROUP g me COUNT 1 STREAMS stream{group} >", "XAUTOCLAIM stream{group} g you 0 0", "XACK stream{group} g 1-1",
]


def encoded(reply: Any) -> bytes:
    match reply:
        case None:
            return b"$-1\r\n"
        case int():
            return b":%d\r\n" % reply
        case list():
            return b"*%d\r\n" % len(reply) + b"".join(map(encoded, reply))
        case ReplyError():
            return f"-{reply}\r\n".encode()
    return f"${len(reply)}\r\n{reply}\r\n".encode("latin-1")


def send_all(nodes: list[Node], commands: Iterable[str]) -> None:
    """Runs commands in pipelines, on nodes with equal ranges of slots. Those on a stream or group that is missing may fail."""
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(contextlib.closing(BinaryLink(node.port, PATIENCE))) for node in nodes]
        commands = iter(commands)
        while batch := [command.split() for command in itertools.islice(commands, 100)]:
            keys = (words[{"XGROUP": 2, "XREADGROUP": -2}.get(words[0], 1)] for words in batch)
            owners = [links[((slot_of(key) + 1) * len(links) - 1) // 16384] for key in keys]
            for link in links:
                link.socket.sendall(b"".join(encoded(words) for words, owner in zip(batch, owners) if owner is link))
            for words, owner in zip(batch, owners):
                with contextlib.suppress(*[ReplyError] * words[0].startswith("X")):
                    owner.read()


def fill(nodes: list[Node], keys: int) -> None:
    """Creates this many keys of each type."""
    send_all(nodes, (command.format(key=key, number=1) for key in range(keys) for command in CREATIONS))


@contextlib.contextmanager
def writing(nodes: list[Node], keys: int) -> Iterator[None]:
    """Changes the keys of `fill` at random meanwhile, up to 10,000 a second."""
    stop, ended, dice = threading.Event(), threading.Event(), random.Random(66)

    def commands() -> Iterator[str]:
        for number in itertools.takewhile(lambda number: number % 100 or not stop.wait(0.01), itertools.count(2)):
            yield dice.choice(CHANGES).format(key=dice.randrange(keys), group=dice.randrange(100), number=number, late=LATE + number)
        ended.set()

    thread = threading.Thread(target=send_all, args=(nodes, commands()))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert ended.is_set(), "the writer has failed"


def figure(server: Node, name: str) -> int:
    return int(server.fields("INFO")[name])


@contextlib.contextmanager
def repeating(server: Node, command: str) -> Iterator[None]:
    """Another client sends this command about a thousand times a second meanwhile."""
    stop = threading.Event()
    with contextlib.closing(BinaryLink(server.port, PATIENCE)) as link:

        def repeat() -> None:
            while not stop.wait(0.001):
                run(link, command)

        run(link, command)
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()


def fill_cache(server: Node, scale: int) -> int:
    """Writes `scale` times 60 MB, in values of 20 bytes to 1 MB that don't compress. Returns the number of keys."""
    dice = random.Random(1)

    def text(size: int) -> str:
        return dice.randbytes(size).decode("latin-1")

    commands = [["SET", f"small{number}", text(dice.choice([20, 20, 100, 2000]))] for number in range(20000 * scale)]
    commands += [["SET", f"page{number}", text(dice.choice([20_000, 100_000]))] for number in range(400 * scale)]
    commands += [["SET", f"file{number}", text(1_000_000)] for number in range(10 * scale)]
    commands += [["HSET", f"hash{number}", *map(text, [9, 1] * 50 + [9, 90_000])] for number in range(50 * scale)]
    commands += [[name, name, *map(text, [1000] * 1000)] for name in ("RPUSH", "SADD", "HSET")]
    commands += [["ZADD", "ZADD", *(word for number in range(1000) for word in (f"0.{number}", text(1000)))]]
    with contextlib.closing(BinaryLink(server.port, PATIENCE)) as link:
        for batch in (commands[start : start + 100] for start in range(0, len(commands), 100)):
            link.socket.sendall(b"".join(map(encoded, batch)))
            for _ in batch:
                link.read()
    return len(commands)


def content(nodes: list[Node]) -> dict[tuple[str, str], Any]:
    found = {}
    for node in nodes:
        with contextlib.closing(BinaryLink(node.port, PATIENCE)) as link:
            for db in node.fields("INFO", "keyspace"):
                link.ask("SELECT", db[2:])
                found |= {(db, key): (link.ask("PEXPIRETIME", key), value(link, key)) for key in link.ask("KEYS", "*")}
    return found


class Import(subprocess.Popen):
    """The tool, with its output in a file."""

    def __init__(self, log: pathlib.Path, source: str, target: str, *options: object):
        self.log = log
        # An earlier tool may still write to its file.
        log.unlink(missing_ok=True)
        with log.open("w") as file:
            command = [DARTER, "import", source, "--to", target, *["--watch", "0"] * ("--watch" not in options), *map(str, options)]
            super().__init__(command, stdin=subprocess.PIPE, stdout=file, stderr=file)

    def __exit__(self, *error: Any) -> None:
        self.kill()
        super().__exit__(*error)

    def expect(self, text: str, times: int = 1) -> None:
        until(f"'{text}' in {self.log}", lambda: self.poll() is not None or self.log.read_text().count(text) >= times)
        assert self.log.read_text().count(text) >= times, f"no '{text}' in: {self.log.read_text()}"

    def request_switch(self) -> None:
        self.send_signal(signal.SIGUSR1)

    def switch(self) -> int:
        self.request_switch()
        return self.wait(PATIENCE)

    def peak_mib(self) -> int:
        return int(pathlib.Path(f"/proc/{self.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10


class ImportTest(NewerTest):
    def pair(self, options: Iterable[str] = MANAGED, program: str = REDIS8) -> tuple[Node, Node]:
        return self.cluster.server(program, options), self.cluster.server(DARTER)

    def nodes(self, program: str, count: int, options: Iterable[str] = ()) -> list[Node]:
        """A single server, or the primaries of a cluster."""
        if count == 1:
            return [self.cluster.server(program, options)]
        cluster = self.enterContext(Cluster(self.cluster.folder / f"cluster{self.cluster.next_port}", options, self.cluster.next_port))
        cluster.form([program] * count)
        self.cluster.next_port = cluster.next_port
        return cluster.nodes

    def start(self, source: Node, target: Node, *options: object, wait_for: str = "Ready to switch") -> Import:
        running = self.enterContext(Import(target.folder / "import.log", source.address, target.address, *options))
        running.expect(wait_for)
        return running

    def assert_tool(self, status: int, *words: object) -> str:
        found, text = tool(*words)
        self.assertEqual(found, status, text)
        return text

    def assert_import(self, status: int, source: Node, target: Node, *options: object) -> str:
        return self.assert_tool(status, "import", source.address, "--to", target.address, *options)

    def assert_same(self, sources: list[Node], targets: list[Node]) -> None:
        expected, found = content(sources), content(targets)
        self.assertEqual([key for key in expected | found if expected.get(key) != found.get(key)][:10], [])
        self.assert_import(0, sources[0], targets[0], "--verify")

    def with_unknown_module(self, server: Node) -> str:
        """The address of a server like this one, where the key `odd` has the type of an unknown module, and missing commands have run."""

        def answer(link: BinaryLink, words: list[str]) -> Any:
            match words:
                case ["TYPE", "odd"]:
                    return "graphdata"
                case ["DUMP", "odd"]:
                    # The id of the type, no fields, version 10 and no checksum.
                    return (b"\x07\x81" + base64.b64decode("graphdataAA=") + b"\0\x0a" + bytes(9)).decode("latin-1")
                case ["INFO", "commandstats"]:
                    return link.ask(*words) + "cmdstat_graph.query:calls=1,usec=1\r\ncmdstat_ft.mget:calls=1,usec=1\r\n"
                case ["HELLO" | "PSUBSCRIBE", *_]:
                    raise ReplyError("ERR unknown command")
            return link.ask(*words)

        return self.proxy(server, answer)

    def proxy(self, server: Node, answer: Callable[[BinaryLink, list[str]], Any]) -> str:
        """The address of a server whose replies come from `answer`, which gets a link to the real one."""

        class Handler(socketserver.StreamRequestHandler):
            disable_nagle_algorithm = True

            def handle(self) -> None:
                with contextlib.closing(BinaryLink(server.port, PATIENCE)) as link, contextlib.suppress(OSError):
                    while head := self.rfile.readline():
                        words = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2].decode("latin-1") for _ in range(int(head[1:]))]
                        try:
                            self.wfile.write(encoded(answer(link, words)))
                        except ReplyError as error:
                            self.wfile.write(encoded(error))

        listener = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=listener.serve_forever).start()
        self.addCleanup(listener.shutdown)
        return f"127.0.0.1:{listener.server_address[1]}"

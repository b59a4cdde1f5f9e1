"""Starts servers, exchanges batches of commands with them, and reads their CPU time."""

import collections
import contextlib
import functools
import os
import re
import select
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from interfaces import Tcp

PATIENCE = 120  # seconds for any one step


class Refused(Exception):
    """A server has replied with an error."""


def bulk(word: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(word), word)


def encode(*words: object) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(bulk(w if isinstance(w, bytes) else str(w).encode()) for w in words)


class Connection:
    """Sends batches without parsing their replies. A PING ends each batch."""

    MARK = b"~~end~of~batch~~"
    END = encode("PING", MARK)
    ERROR = re.compile(rb"\r\n-([A-Z]{3}[ -~]*)")
    KEPT = 24  # bytes of the previous read, as the mark or an error may span two
    buffer = bytearray(1 << 18)
    room = memoryview(buffer)[KEPT:]

    def __init__(self, server: "Server"):
        self.socket = server.interface.connect(server.port, server.is_darter)
        self.tail, self.received, self.error = b"\r\n".rjust(self.KEPT), 0, None

    def read(self) -> bool:
        """Reads once, and returns whether the batch has ended."""
        buffer, size = self.buffer, self.socket.recv_into(self.room)
        if not size:
            raise ConnectionError("the server has closed a connection")
        buffer[: self.KEPT], end = self.tail, self.KEPT + size
        self.received += size
        if error := self.ERROR.search(buffer, 0, end):
            self.error = self.error or error[1].decode()
        tail = buffer[size:end]
        self.tail = tail.replace(self.MARK, b" " * len(self.MARK))
        return buffer.rfind(self.MARK, 0, end) >= 0


def exchange(work: dict[Connection, list[bytes]], listeners: Sequence[Connection] = ()) -> None:
    """Sends each connection its batches, one at a time, and reads from the listeners meanwhile."""
    poll, by_number = select.poll(), {c.socket.fileno(): c for c in [*work, *listeners]}
    for number in by_number:
        poll.register(number, select.POLLIN)
    busy = {connection: iter(its_batches) for connection, its_batches in work.items()}

    def send_next(connection: Connection) -> None:
        if (batch := next(busy[connection], None)) is None:
            del busy[connection]
        else:
            connection.socket.sendall(batch + Connection.END)

    for connection in work:
        send_next(connection)
    while busy:
        if not (events := poll.poll(PATIENCE * 1000)):
            raise TimeoutError("no reply")
        for number, _ in events:
            if by_number[number].read() and by_number[number] in busy:
                send_next(by_number[number])


def check(connections: Iterable[Connection]) -> None:
    for connection in connections:
        if error := connection.error:
            connection.error = None
            raise Refused(error)


def wait_until(condition: Callable[[], bool], pause: float = 0.02) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError("the server has not finished")
        time.sleep(pause)


@functools.cache
def is_darter(command: str) -> bool:
    return b"darter" in subprocess.check_output([shlex.split(command)[0], "--version"]).lower()


class Server:
    """A process with a new directory, which begins with links to `files`."""

    ports = collections.deque()
    interface = Tcp()
    FLAGS = "--bind 127.0.0.1 --save '' --enable-debug-command yes --repl-diskless-sync-delay 0 --auto-aof-rewrite-percentage 0"

    def __init__(self, name: str, command: str, flags: str = "", files: dict[str, Path] | None = None):
        self.name, self.command, self.port = name, command, self.ports.popleft()
        self.dir, self.filled, self.socket = Path(tempfile.mkdtemp(prefix="wide-")), {}, None
        for path, source in (files or {}).items():
            (self.dir / path).parent.mkdir(exist_ok=True)
            os.link(source, self.dir / path)
        self.is_darter = is_darter(command)
        flags += " " + self.interface.flags(self.port, self.dir, self.is_darter)
        words = shlex.split(f"{command} {self.FLAGS} {flags} --port {self.port}") + ["--dir", self.dir]
        with open(self.dir / "log", "w") as log:
            self.process = subprocess.Popen(words, stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        try:
            wait_until(self.is_ready, 0.005)
            if self.interface.setup:
                self.call(*self.interface.setup)
                wait_until(lambda: b"cluster_state:ok" in self.call("CLUSTER", "INFO"))
        except BaseException:
            self.stop()
            raise

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has ended: {(self.dir / 'log').read_text()[-500:]}")
        try:
            if not self.socket:
                self.socket = socket.create_connection(("127.0.0.1", self.port), PATIENCE)
                self.replies = self.socket.makefile("rb")
            return self.call("DBSIZE") >= 0
        except (ConnectionRefusedError, Refused):
            return False

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)
        self.ports.append(self.port)

    def __enter__(self) -> "Server":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def another(self, flags: str = "", files: dict[str, Path] | None = None) -> "Server":
        return Server(self.name, self.command, flags, files)

    def call(self, *words: object) -> Any:
        self.socket.sendall(encode(*words))
        return self.reply()

    def reply(self) -> Any:
        if not (line := self.replies.readline()):
            raise ConnectionError(f"{self.name} has closed a connection")
        kind, rest = line[:1], line[1:-2]
        if kind == b"-":
            raise Refused(rest.decode())
        if kind == b"$":
            return None if rest == b"-1" else self.replies.read(int(rest) + 2)[:-2]
        if kind == b"*":
            return [self.reply() for _ in range(int(rest))]
        return int(rest) if kind == b":" else rest

    def info(self, section: str) -> dict[str, str]:
        return dict(line.split(":", 1) for line in self.call("INFO", section).decode().splitlines() if ":" in line)

    def send(self, its_batches: list[bytes]) -> None:
        connection = Connection(self)
        with connection.socket:
            exchange({connection: its_batches})
        check([connection])

    def of_threads(self, file: str) -> Iterator[bytes]:
        for thread in os.listdir(f"/proc/{self.process.pid}/task"):
            with contextlib.suppress(OSError), open(f"/proc/{self.process.pid}/task/{thread}/{file}", "rb", 0) as text:
                yield text.read(1024)

    def cpu(self) -> int:
        """Nanoseconds of the present threads."""
        return sum(int(text.split()[0]) for text in self.of_threads("schedstat"))

    def cpu_when_idle(self, pause: float = 0.001) -> int:
        now, end = self.cpu(), time.monotonic() + 5
        while True:
            time.sleep(pause)
            is_running = any(b") R " in text for text in self.of_threads("stat"))
            last, now = now, self.cpu()
            if (not is_running and now - last < 0.03 * pause * 1e9) or time.monotonic() > end:
                return now

    def whole_cpu(self) -> float:
        """Nanoseconds with those of ended threads and children, which schedstat lacks. Waits until the server is idle."""
        self.cpu_when_idle(0.03)
        own = time.clock_gettime_ns(~self.process.pid << 3 | 2)  # the id that clock_getcpuclockid returns
        info = self.info("cpu")
        return own + 1e9 * sum(float(info.get(f"used_cpu_{kind}_children", 0)) for kind in ("sys", "user"))

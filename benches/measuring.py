"""Measures the CPU that a server takes for pipelines of commands, and the latency of other clients meanwhile."""

import concurrent.futures
import contextlib
import multiprocessing
import os
import socket
import statistics
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from resp_link import Link


def encode(commands: Sequence[Sequence[object]]) -> bytes:
    requests = ([word if isinstance(word, bytes) else str(word).encode() for word in words] for words in commands)
    return b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in words) for words in requests)


class Measured:
    """A running server on this machine."""

    def __init__(self, port: int):
        self.port, self.ask, self.clients = port, Link(port, 600).ask, 1

    def figure(self, name: str) -> float:
        return float(self.ask("INFO", "everything").partition(f"\n{name}:")[2].split()[0])

    def seconds(self) -> float:
        return self.figure("used_cpu_sys") + self.figure("used_cpu_user")

    def stream(self, requests: bytes) -> None:
        """Sends one pipeline, and reads all replies."""
        with socket.create_connection(("127.0.0.1", self.port)) as link:
            threading.Thread(target=link.sendall, args=[requests + b"QUIT\r\n"]).start()
            while link.recv(1 << 20):
                pass

    def cost(self, commands: Sequence[Sequence[object]], then: Callable[[], None] = lambda: None) -> float:
        shares, before = [encode(commands[n :: self.clients]) for n in range(min(self.clients, len(commands)))], self.seconds()
        with concurrent.futures.ThreadPoolExecutor(self.clients) as pool:
            list(pool.map(self.stream, shares))
        then()
        assert "errorstat" not in (errors := self.ask("INFO", "errorstats")).replace("errorstat_LOADING", ""), errors
        return (self.seconds() - before) / len(commands) * 1e6

    @contextlib.contextmanager
    def beside_gets(self, what: str) -> Iterator[None]:
        near, far = multiprocessing.Pipe()
        multiprocessing.Process(target=probe, args=[self.port, far], daemon=True).start()
        near.recv()
        yield
        near.send(None)
        show(f"GET beside {what}: p50, p99 in us", *near.recv())


def probe(port: int, pipe: "multiprocessing.connection.Connection") -> None:
    # Like a client on another machine, it should not have to wait for the server's processors.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    link, times = Link(port, 600), []
    pipe.send(None)
    while not times or not pipe.poll():
        began = time.perf_counter()
        link.ask("GET", f"missing{len(times)}")
        times.append((time.perf_counter() - began) * 1e6)
        time.sleep(0.0002)
    pipe.send([sorted(times)[len(times) * percent // 100] for percent in (50, 99)])


def show(what: str, *figures: float) -> None:
    print(what, *(f"{it:.0f}" if it >= 100 else f"{it:.3g}" for it in figures), sep="\t", flush=True)


def compare(what: str, own: Callable[[], float], peer: Callable[[], float]) -> None:
    rounds = [(own(), peer()) for _ in range(5)]
    show(f"{what}, ratio", *map(statistics.median, zip(*rounds)), statistics.median(one / other for one, other in rounds))

"""Measures a case of commands on all servers, in turns."""

import argparse
import contextlib
import re
import signal
import socket
import statistics
import subprocess
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from data import DATA, TEXTS, Case
from servers import Connection, Refused, Server, bulk, check, exchange, wait_until
from templates import BATCH_BYTES, Numbers, Template, batches, data_in, filling, large_batches

TURN_BYTES = 24 << 20
TURN_COMMANDS = 40_000

Profile = Callable[[Server], contextlib.AbstractContextManager[None]]


def fill(servers: list[Server], name: str) -> None:
    """Gives the servers the data of this name, unless they have it. `Server.filled` gets None or the error."""
    if name in servers[0].filled:
        return
    count, text = DATA[name]
    for needed in data_in(text):
        fill(servers, needed)
    its_batches, connections = filling(text, count), [Connection(server) for server in servers]
    exchange({connection: its_batches for connection in connections})
    for server, connection in zip(servers, connections):
        server.filled[name] = connection.error
        connection.socket.close()
    for server in servers:
        server.cpu_when_idle(0.02)


class Trial:
    """One case on one server, with its connections."""

    def __init__(self, case: Case, server: Server, stack: contextlib.ExitStack):
        self.case, self.server, self.stack, self.reply_bytes = case, server, stack, 0
        for name in re.findall(r"#(\w+)", case.text()):
            server.call("SCRIPT", "LOAD", TEXTS[name])
        for name, value in case.config.items():
            stack.callback(server.call, "CONFIG", "SET", name, server.call("CONFIG", "GET", name)[1])
            server.call("CONFIG", "SET", name, value)
        if case.setup:
            server.send(filling(case.setup, 1))
        self.templates = {phase: Template(getattr(case, phase), server) for phase in ("before", "timed", "after", "waits")}
        self.connections = self.connect(case.connections, case.hello)
        self.listeners = self.connect(*case.listeners)
        self.connect(*case.idle)
        self.waiters = self.connect(case.depth if case.waits else 0, "")

    def connect(self, count: int, hello: str) -> list[Connection]:
        connections = [Connection(self.server) for _ in range(count)]
        for connection in connections:
            self.stack.enter_context(connection.socket)
        exchange({c: [first] for c, first in zip(connections, Template(hello).render(Numbers(0, count)))})
        check(connections)
        return connections

    def untimed(self, repetitions: list[bytes]) -> None:
        if repetitions[0]:
            self.server.send(large_batches(repetitions))

    def turn(self, repetitions: list[bytes], waits: list[bytes], size: int, profile: Profile) -> float:
        """Returns the nanoseconds of one repetition."""
        everyone = self.connections + self.listeners + self.waiters
        all_batches, step = batches(repetitions, size), len(self.connections)
        received, began = sum(c.received for c in everyone), self.server.cpu_when_idle()
        with profile(self.server):
            if self.case.kind == "connect":
                self.connect_for_each(repetitions)
            elif self.case.kind == "scan":
                self.scan(repetitions)
            elif self.waiters:
                self.wake(repetitions, waits)
            else:
                exchange({c: all_batches[at::step] for at, c in enumerate(self.connections)}, self.listeners)
            exchange({listener: [b""] for listener in self.listeners})
            spent = self.server.cpu_when_idle() - began
        check(everyone)
        self.reply_bytes = (sum(c.received for c in everyone) - received) / len(repetitions)
        return spent / len(repetitions)

    def connect_for_each(self, repetitions: list[bytes]) -> None:
        for at in range(0, len(repetitions), 16):
            work = {Connection(self.server): [it] for it in repetitions[at : at + 16]}
            exchange(work)
            for connection in work:
                connection.socket.close()
            check(work)

    def scan(self, repetitions: list[bytes]) -> None:
        connection = self.connections[0]
        for request in repetitions:
            cursor = b"0"
            while True:
                connection.socket.sendall(request.replace(bulk(b"CURSOR"), bulk(cursor)) + Connection.END)
                wait_until(lambda: connection.socket.recv(64, socket.MSG_PEEK).count(b"\n") >= 3, 0)
                cursor = connection.socket.recv(64, socket.MSG_PEEK).split(b"\r\n")[2]
                while not connection.read():
                    pass
                if cursor == b"0" or connection.error:
                    break

    def wake(self, repetitions: list[bytes], waits: list[bytes]) -> None:
        step = len(self.waiters)
        for at in range(0, len(repetitions), step):
            work = {waiter: [wait] for waiter, wait in zip(self.waiters, waits[at : at + step])}
            exchange(work | {self.connections[0]: [b"".join(repetitions[at : at + step])]})


def no_profile(_: Server) -> contextlib.AbstractContextManager[None]:
    return contextlib.nullcontext()


class Profiles(dict):
    """A `perf record` for each server, which runs only during timed work."""

    def __init__(self, prefix: str, stack: contextlib.ExitStack):
        self.prefix, self.stack = prefix, stack

    def __missing__(self, server: Server) -> subprocess.Popen[bytes]:
        command = f"perf record -q -B -N -F 10000 -D -1 --control fd:0,1 -p {server.process.pid} -o".split()
        self[server] = subprocess.Popen([*command, f"{self.prefix}.{server.name}.data"], 0, None, subprocess.PIPE, subprocess.PIPE)
        self.stack.callback(self[server].wait)
        self.stack.callback(self[server].send_signal, signal.SIGINT)
        return self[server]

    @contextlib.contextmanager
    def __call__(self, server: Server) -> Iterator[None]:
        def tell(word: bytes) -> None:
            self[server].stdin.write(word)
            self[server].stdout.read(5)

        tell(b"enable\n")
        yield
        tell(b"disable\n")


def rotated(items: Iterable[Any], steps: int) -> list[Any]:
    items = list(items)
    return items[steps % len(items) :] + items[: steps % len(items)] if items else []


class Measurement:
    """One case on all servers."""

    next_number = 0  # of the family; ids of streams rely on its growth

    def __init__(self, case: Case, servers: list[Server], stack: contextlib.ExitStack):
        self.case, self.trials, self.errors = case, {}, {}
        needs = data_in(case.text())
        for name in needs:
            fill(servers, name)
        for server in servers:
            with self.noting_errors(server.name):
                if errors := [server.filled[name] for name in needs if server.filled[name]]:
                    raise Refused(errors[0])
                self.trials[server.name] = Trial(case, server, stack)

    @contextlib.contextmanager
    def noting_errors(self, name: str) -> Iterator[None]:
        try:
            yield
        except Refused as error:
            self.errors[name] = str(error)
            self.trials.pop(name, None)

    def bytes_of_one(self) -> float:
        return max([1] + [max(len(t.templates["timed"].format), t.reply_bytes) for t in self.trials.values()])

    def commands_of_one(self) -> int:
        return max([1] + [t.templates["timed"].commands for t in self.trials.values()])

    def round(self, number: int, count: int, profile: Profile = no_profile) -> dict[str, float]:
        numbers, built, costs = Numbers(1_000_000 + Measurement.next_number % 8_000_000, count), {}, {}
        Measurement.next_number += count
        size = int(max(1, min(self.case.depth // self.commands_of_one(), BATCH_BYTES // self.bytes_of_one())))

        def build(trial: Trial, phase: str) -> list[bytes]:
            template = trial.templates[phase]
            if (phase, template.format) not in built:
                built[phase, template.format] = template.render(numbers)
            return built[phase, template.format]

        for phase in ("before", "timed", "after"):
            for name, trial in rotated(self.trials.items(), number):
                with self.noting_errors(name):
                    if phase == "timed":
                        costs[name] = trial.turn(build(trial, phase), build(trial, "waits"), size, profile)
                    else:
                        trial.untimed(build(trial, phase))
        return costs

    def find_count(self, turn_ns: float) -> int:
        """Warms up, and returns the repetitions with which a turn takes about `turn_ns`."""
        count, least = 1, {}
        while costs := self.round(0, count):
            is_first, least = not least, {name: min(cost, least.get(name, cost)) for name, cost in costs.items()}
            most = min(self.case.most, TURN_COMMANDS // self.commands_of_one(), TURN_BYTES // self.bytes_of_one())
            wanted = int(max(1, min(most, turn_ns / max(1, statistics.mean(least.values())))))
            if wanted <= 8 * count and not is_first:
                return wanted
            count = max(1, min(wanted // 2, 64 * count))
        return 1


def measure_commands(case: Case, servers: list[Server], options: argparse.Namespace) -> dict[str, Any]:
    with contextlib.ExitStack() as stack:
        measurement = Measurement(case, servers, stack)
        count = measurement.find_count(options.turn_ms * 1e6)
        profile = Profiles(f"{options.profile}/{case.name.replace('/', '-')}", stack) if options.profile else no_profile
        rounds = [measurement.round(number, count, profile) for number in range(options.rounds)]
        return {
            "us": {name: statistics.median(costs[name] for costs in rounds) / 1e3 for name in measurement.trials},
            "reply_bytes": {name: round(trial.reply_bytes, 1) for name, trial in measurement.trials.items()},
            "repetitions": count,
            "errors": measurement.errors,
        }

"""Measures whole jobs. Each gets an empty server, and the batches of its data. It yields the nanoseconds of one run after the other."""

import argparse
import collections
import contextlib
import statistics
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from commands import rotated
from data import DATA, Case
from servers import Refused, Server, wait_until
from templates import data_in, filling


def expect(what: str, got: object, expected: object) -> None:
    if got != expected:
        raise Refused(f"{what} is {got} instead of {expected}")


def job_start(server: Server, _: list[bytes]) -> Iterator[float]:
    while True:
        with server.another() as new:
            yield new.whole_cpu()


def job_bgsave(server: Server, data: list[bytes]) -> Iterator[float]:
    server.send(data)
    while True:
        began = server.whole_cpu()
        server.call("BGSAVE")
        wait_until(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0")
        expect("the status", server.info("persistence")["rdb_last_bgsave_status"], "ok")
        yield server.whole_cpu() - began


def loads(server: Server, flags: str, files: dict[str, Path]) -> Iterator[float]:
    while True:
        with server.another(flags, files) as new:
            expect("DBSIZE", new.call("DBSIZE"), server.call("DBSIZE"))
            spent = new.whole_cpu()
        yield spent


def job_load_rdb(server: Server, data: list[bytes]) -> Iterator[float]:
    server.send(data)
    server.call("SAVE")
    return loads(server, "", {"dump.rdb": server.dir / "dump.rdb"})


def job_load_aof(server: Server, data: list[bytes]) -> Iterator[float]:
    server.send(data)
    (server.dir / "commands").write_bytes(b"".join(data))
    (server.dir / "manifest").write_text("file appendonly.aof.1.base.aof seq 1 type b\n")
    files = {"appendonly.aof.1.base.aof": "commands", "appendonly.aof.manifest": "manifest"}
    return loads(server, "--appendonly yes", {f"appendonlydir/{name}": server.dir / source for name, source in files.items()})


def follow(replica: Server, primary: Server) -> None:
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up")


def job_full_sync(server: Server, data: list[bytes]) -> Iterator[float]:
    """The primary, its child and the replica together."""
    server.send(data)
    while True:
        with server.another() as replica:
            began = server.whole_cpu() + replica.whole_cpu()
            follow(replica, server)
            wait_until(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0")
            expect("DBSIZE", replica.call("DBSIZE"), server.call("DBSIZE"))
            spent = server.whole_cpu() + replica.whole_cpu() - began
        yield spent


def job_replica(server: Server, data: list[bytes]) -> Iterator[float]:
    """The replica alone, while the data is written to its primary."""
    with server.another() as replica:

        def catch_up() -> None:
            server.call("INCR", "rounds")
            wait_until(lambda: server.call("WAIT", 1, 1000) == 1)

        follow(replica, server)
        while True:
            server.call("FLUSHALL")
            catch_up()
            began = replica.whole_cpu()
            server.send(data)
            catch_up()
            expect("DBSIZE", replica.call("DBSIZE"), server.call("DBSIZE"))
            yield replica.whole_cpu() - began


def job_expire(server: Server, data: list[bytes]) -> Iterator[float]:
    """All of the data has a short lifetime, and is removed in the background."""
    while True:
        server.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        server.send(data)
        began = server.whole_cpu()
        server.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        wait_until(lambda: server.call("DBSIZE") == 0)
        yield server.whole_cpu() - began


def job_flush(server: Server, data: list[bytes], mode: str = "SYNC") -> Iterator[float]:
    while True:
        server.send(data)
        began = server.whole_cpu()
        server.call("FLUSHALL", mode)
        yield server.whole_cpu() - began


def job_flush_async(server: Server, data: list[bytes]) -> Iterator[float]:
    return job_flush(server, data, "ASYNC")


def measure_job(case: Case, commands: dict[str, str], options: argparse.Namespace) -> dict[str, Any]:
    data = [batch for name in data_in(case.timed) for batch in filling(DATA[name][1], DATA[name][0])]
    costs, errors, runs = collections.defaultdict(list), {}, {}
    with contextlib.ExitStack() as stack:
        for number in range(options.job_rounds):
            for name, command in rotated(commands.items(), number):
                try:
                    if number == 0:
                        job = globals()[f"job_{case.job}"](stack.enter_context(Server(name, command, case.flags)), data)
                        runs[name] = stack.enter_context(contextlib.closing(job))
                    if name not in errors:
                        costs[name].append(next(runs[name]))
                except Refused as error:
                    errors[name] = str(error)
    return {"us": {name: statistics.median(costs[name]) / 1e3 for name in commands if name not in errors}, "errors": errors}

"""Runs Redis's Sentinel suite: five Sentinels monitor five servers, which all units use one after the other.

    mode       servers        Sentinels
    servers    under test     redis-sentinel
    sentinels  redis-server   under test
    both       under test     under test
    quorum     under test     under test on odd ports, redis-sentinel on even ports
"""

import os
import re
import shlex
import shutil
import subprocess
import time

import lists
import tree
from harness_log import OUTSIDE, Failure
from sentinel_log import SentinelLog, UnitLog
from unit_run import Outcome, end_group, tclsh

GROUP = "sentinel/"

# Offsets of the first ports within those of a job. No server listens on the last two.
SENTINELS, SERVERS, SILENT = 0, 200, 400

# Addresses in the suite to which its programs would connect, by file. One may belong to a real host, the other to another
# program on this machine.
ADDRESSES = {
    "includes/sentinel.conf": "10.0.0.1 30000",
    "07-down-conditions.tcl": "127.0.0.1 34567",
}

# A foreign address: four numbers that do not start with 127.
FOREIGN = re.compile(r"(?<![\d.])(?!127\.)\d{1,3}\.\d{1,3}\.\d{1,3}\.\d{1,3}(?![\d.])")

# Each unit begins by giving the servers their first roles again, although the previous unit may still be at work: Sentinels that
# have just been removed may still disconnect the harness, and a demoted server may load its new primary's data.
NEW_ROLES = "create_redis_master_slave_cluster [expr {$redis_slaves+1}]"
AWAITED_ROLES = """foreach_redis_id id {
        wait_for_condition 1000 50 {
            ![catch {R $id client list} clients] && ![string match *name=sentinel-* $clients]
        } else {
            fail "A Sentinel stays connected to server $id: $clients"
        }
    }
    while {[catch {%s} why]} {
        if {![string match LOADING* $why]} {error $why}
        after 50
    }""" % NEW_ROLES


def build_tests(folder, suite, port, newer):
    """Copies the units, with local addresses instead of foreign ones, and with the texts of `newer` replaced."""
    shutil.copytree(suite / "tests/sentinel/tests", folder)
    for number, (name, address) in enumerate(ADDRESSES.items()):
        replace(folder / name, [(address, f"127.0.0.1 {port + SILENT + number}")])
    replace(folder / "includes/init-tests.tcl", [(NEW_ROLES, AWAITED_ROLES)])
    for unit, pairs in newer.items():
        replace(folder / f"{unit}.tcl", pairs)
    for file in folder.rglob("*"):
        if file.is_file() and (found := FOREIGN.search(file.read_text(encoding="utf-8"))):
            raise lists.ListError(f"{file.name} names the foreign address {found[0]}: replace it in sentinel_run.py")


def replace(file, pairs):
    """Replaces texts in a file."""
    file.write_text(tree.replaced(file, pairs), encoding="utf-8")


def sentinel_program(root, mode, server, theirs):
    """Creates src/redis-sentinel. The program determines its mode from this name."""
    program = root / "src/redis-sentinel"
    ours, other = root / "src/ours/redis-sentinel", root / "src/theirs/redis-sentinel"
    for link, to in ((ours, server), (other, theirs)):
        link.parent.mkdir()
        link.symlink_to(to)
    if mode != "quorum":
        program.symlink_to(other if mode == "servers" else ours)
        return
    lines = [line.replace("{reference}", shlex.quote(str(other))) for line in tree.REFERENCE_AT_EVEN_PORTS]
    program.write_text("\n".join(["#!/bin/sh", *lines, f'exec {shlex.quote(str(ours))} "$@"', ""]))
    program.chmod(0o755)


class SentinelRun:
    """A run of the suite in one mode. `slot` is the number of the job, which determines its ports."""

    def __init__(self, setup, slot, mode, units):
        self.setup, self.mode, self.units = setup, mode, units
        self.root = setup.work / mode
        self.port = setup.first_port + slot * 1000

    def run(self):
        """Runs the units. Returns an outcome for each."""
        started = time.monotonic()
        self.build()
        text, in_time = self.harness()
        log = SentinelLog(text)
        deaths = list(self.deaths())
        outcomes = []
        for unit in self.units:
            result = log.units.get(unit.removeprefix(GROUP)) or UnitLog()
            failures = result.failures
            if not result.passed and not failures:
                what = text[-1000:] if in_time else f"not done after {self.setup.wall} s"
                failures = [Failure(OUTSIDE, "exception", f"the unit did not run\n{what}")]
            outcomes.append(Outcome(self.mode, unit, result.passed, [], failures, [], result.seconds))
        outcomes[-1].failures += deaths
        if not log.is_complete and in_time and not any(outcome.failures for outcome in outcomes):
            outcomes[-1].failures.append(Failure(OUTSIDE, "exception", text[-1000:]))
        outcomes[0].seconds += time.monotonic() - started - sum(outcome.seconds for outcome in outcomes)
        return outcomes

    def build(self):
        """Creates the directory in which the harness runs."""
        setup, root = self.setup, self.root
        shutil.rmtree(root, ignore_errors=True)
        (root / "tests/sentinel/tmp").mkdir(parents=True)
        (root / "src").mkdir()
        tests = setup.suite / "tests"
        for name in ("support", "helpers", "sentinel/run.tcl"):
            (root / "tests" / name).symlink_to(tests / name)
        ports = {
            "sentinel_base_port": self.port + SENTINELS,
            "redis_base_port": self.port + SERVERS,
            "redis_port_count": SILENT - SERVERS,
        }
        lines = "".join(f"set ::{name} {value}\n" for name, value in ports.items())
        instances = (tests / "instances.tcl").read_text(encoding="utf-8")
        (root / "tests/instances.tcl").write_text(instances + lines, encoding="utf-8")
        newer = tree.inside(lists.read_newer(), "sentinel") if setup.server.name.startswith("darter") else {}
        build_tests(root / "tests/sentinel/tests", setup.suite, self.port, newer)
        theirs = shutil.which("redis-server")
        sentinel_program(root, self.mode, setup.server, theirs)
        server = root / "src/redis-server"
        if self.mode == "sentinels":
            server.symlink_to(theirs)
        else:
            server.write_text(tree.wrapper(setup.server, setup.shards))
            server.chmod(0o755)

    def harness(self):
        """Runs the harness. Returns its output, and True if it ended in time."""
        path = self.setup.work / "logs" / f"{self.mode}-sentinel.log"
        path.parent.mkdir(parents=True, exist_ok=True)
        command = [tclsh(), "tests/sentinel/run.tcl", "--dont-clean"]
        for unit in self.units:
            command += ["--single", unit.removeprefix(GROUP)]
        environment = dict(os.environ, TERM="dumb", LC_ALL="C.UTF-8")
        with open(path, "wb") as out:
            process = subprocess.Popen(
                command, cwd=self.root, env=environment, stdin=subprocess.DEVNULL,
                stdout=out, stderr=subprocess.STDOUT, start_new_session=True,
            )  # fmt: skip
            try:
                process.wait(self.setup.wall)
                in_time = True
            except subprocess.TimeoutExpired:
                in_time = False
            finally:
                end_group(process)
        return path.read_text(errors="replace"), in_time

    def deaths(self):
        """Yields a failure for each log with a crash report."""
        for log in sorted((self.root / "tests/sentinel/tmp").glob("*/log.txt")):
            text = log.read_text(errors="replace")
            if (at := text.find("BUG REPORT START")) >= 0:
                yield Failure(OUTSIDE, "died", f"{log.parent.name} crashed\n{text[at : at + 4000]}")

"""Runs a unit of the suite in one mode with a new server.

A test that hangs ends the harness. Then the unit runs again from its start without this test and with a new server,
so that the tests after it run, too.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass, field

import harness_log
import lists
import tree
from harness_log import OUTSIDE, Failure
from server_process import BUS_OFFSET, StartError, SuiteServer


# Tag of tests that never run: those of active defragmentation need DEBUG MALLCTL, and expect the sizes of Redis's
# allocations. tests/tests/process/defrag.rs replaces them.
DENIED = "-defrag"

# Units that run although they are tagged slow. They take only a few seconds.
QUICK_ALL_THE_SAME = {"unit/querybuf"}


@dataclass
class Setup:
    """Settings for all units of a run. Times are in seconds."""

    suite: pathlib.Path
    server: pathlib.Path
    shards: int
    work: pathlib.Path
    idle: int
    wall: int
    attempts: int
    first_port: int
    # Folder with the certificates of the suite, if it runs with TLS.
    certificates: pathlib.Path | None


@dataclass
class Outcome:
    """Results of a unit. `stale` has the entries of skips.tsv for which the unit has no test."""

    mode: str
    unit: str
    passed: list = field(default_factory=list)
    skipped: list = field(default_factory=list)
    failures: list = field(default_factory=list)
    stale: list = field(default_factory=list)
    seconds: float = 0.0


class UnitRun:
    """Runs of a unit. `slot` is the number of the job, which determines its ports and its directory. `skips` has
    the skipped tests of all units."""

    def __init__(self, setup, slot, mode, unit, skips):
        self.setup, self.slot, self.mode, self.unit = setup, slot, mode, unit
        self.skips = skips.get((mode, unit), {})
        # The reasons to skip a test with a plain server also hold for a node. The harness may leave out such a test by itself.
        self.inherited = skips.get(("ext", unit), {}) if mode == "one-node" else {}
        self.folder = setup.work / f"job{slot}"
        self.port = setup.first_port + slot * 1000 - (BUS_OFFSET if unit.startswith("unit/cluster") else 0)

    def run(self):
        """Runs the unit until no further test hangs, or until the attempts or the time are used up."""
        if self.unit in lists.FROM_PATCHES and not (self.setup.suite / f"tests/{self.unit}.tcl").exists():
            return Outcome(self.mode, self.unit, skipped=["(this revision of the suite lacks the unit)"])
        started = time.monotonic()
        aside, earlier = [], []
        for number in range(1, self.setup.attempts + 1):
            left = self.setup.wall - (time.monotonic() - started)
            log = self.attempt(aside, left)
            if log.failures:
                self.keep_logs(number)
            new = [test for test in log.hung if test not in aside and test != OUTSIDE]
            if not new or left < self.setup.idle * 2:
                break
            # A hang often follows from another failure, which has left a server stopped.
            earlier += log.failures
            aside += new
        outcome = Outcome(self.mode, self.unit, log.passed)
        outcome.skipped = [test for test in log.skipped if test not in aside]
        first = {}
        for failure in earlier + log.failures:
            first.setdefault((failure.test, failure.kind), failure)
        outcome.failures = list(first.values())
        if log.whole:
            outcome.stale = [test for test in self.skips if test not in log.skipped and test not in lists.FROM_PATCHES]
        outcome.seconds = time.monotonic() - started
        return outcome

    def attempt(self, aside, seconds):
        """Runs the harness once. Other problems, such as the end of the server, become failures in its log."""
        setup, is_mixed = self.setup, self.mode == "mix"
        root = tree.build(self.folder / "tree", setup.suite, setup.server, setup.shards, is_mixed)
        if setup.certificates:
            (root / "tests/tls").symlink_to(setup.certificates)
        server = None
        try:
            if self.mode in ("ext", "one-node"):
                is_node = self.mode == "one-node"
                server = SuiteServer(setup.server, setup.shards, self.folder / "server", self.port, is_node, setup.certificates)
                server.await_ready()
            text, in_time = self.harness(root, aside, seconds, server)
            death = server.death() if server else None
        except StartError as error:
            return harness_log.HarnessLog(failures=[Failure(OUTSIDE, "start", str(error))])
        finally:
            if server:
                server.stop()
        log = harness_log.parse(text)
        if death:
            # First, because it has probably caused the other failures.
            log.failures.insert(0, Failure(harness_log.place(log), "died", death))
        if not in_time:
            log.failures.append(Failure(harness_log.place(log), "hang", f"not done after {self.setup.wall} s"))
        elif not log.ended and not log.failures:
            log.failures.append(Failure(harness_log.place(log), "exception", text[-1000:]))
        return log

    def log_path(self):
        """File for the output of the harness."""
        return self.setup.work / "logs" / f"{self.mode}-{self.unit.replace('/', '_')}.log"

    def keep_logs(self, attempt):
        """Copies the logs of the harness and its servers, as the next attempt or unit deletes them."""
        kept = self.log_path().with_suffix(f".attempt-{attempt}")
        kept.mkdir(parents=True, exist_ok=True)
        of_servers = [*self.folder.glob("tree/tests/tmp/*/std*"), *self.folder.glob("server/log")]
        for path in filter(pathlib.Path.is_file, [self.log_path(), *of_servers]):
            shutil.copy(path, kept / f"{path.parent.name}.{path.name}")

    def command(self, aside, server):
        """Command line of the harness."""
        skipfile = self.folder / "skipfile"
        skipfile.write_text("\n".join([*self.skips, *self.inherited, *aside]) + "\n")
        # The harness uses the upper half of the job's ports, and skips those in use.
        command = [tclsh(), "tests/test_helper.tcl", "--single", self.unit, "--durable"]
        command += ["--tags", DENIED if self.unit in QUICK_ALL_THE_SAME else f"-slow {DENIED}"]
        command += ["--clients", "1", "--timeout", str(self.setup.idle), "--skipfile", str(skipfile)]
        command += ["--baseport", str(self.port + 500), "--portcount", "400", "--dont-clean"]
        if server:
            command += ["--host", "127.0.0.1", "--port", str(server.tls_port or server.port)]
        if self.setup.certificates:
            command += ["--tls"]
        if self.mode == "one-node":
            command += ["--cluster-mode"]
        return command

    def harness(self, root, aside, seconds, server):
        """Runs the harness. Returns its output, and True if it ended in time."""
        return run_harness(self.command(aside, server), root, self.log_path(), max(seconds, self.setup.idle))


def run_harness(command, root, path, seconds):
    """Runs a harness in `root` with its output in the file `path`. Returns the output, and True if it ended in time."""
    path.parent.mkdir(parents=True, exist_ok=True)
    environment = dict(os.environ, TERM="dumb", LC_ALL="C.UTF-8")
    with open(path, "wb") as out:
        process = subprocess.Popen(
            command, cwd=root, env=environment, stdin=subprocess.DEVNULL,
            stdout=out, stderr=subprocess.STDOUT, start_new_session=True,
        )  # fmt: skip
        try:
            process.wait(seconds)
            in_time = True
        except subprocess.TimeoutExpired:
            in_time = False
        finally:
            end_group(process)
    return path.read_text(errors="replace"), in_time


def tclsh():
    """Name of the Tcl interpreter."""
    for name in ("tclsh8.6", "tclsh"):
        if shutil.which(name):
            return name
    raise SystemExit("no tclsh: install the package tcl")


def end_group(process):
    """Kills the remaining processes of the harness: its clients and their servers, which share its process group."""
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass
    process.wait()

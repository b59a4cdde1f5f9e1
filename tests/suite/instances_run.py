"""The part that Redis's Sentinel and cluster suites share: a harness starts all servers, then runs units one after the other."""

import abc
import pathlib
import re
import shutil
import time

import lists
import tree
from harness_log import OUTSIDE, Failure
from instances_log import InstancesLog, UnitLog
from unit_run import Outcome, Setup, run_harness, tclsh

# A foreign address: four numbers that do not start with 127, or a name in a public domain.
FOREIGN = re.compile(r"(?<![\d.])(?!127\.)\d{1,3}\.\d{1,3}\.\d{1,3}\.\d{1,3}(?![\d.])|\"[^\"\s]*\.(com|org|net|io)\b")


def replace(file: pathlib.Path, pairs: list[tuple[str, str]]) -> None:
    """Replaces texts in a file."""
    file.write_text(tree.replaced(file, pairs), encoding="utf-8")


class InstancesRun(abc.ABC):
    """A run of the harness in one mode. `slot` is the number of the job, which determines its ports."""

    # Name of the suite's folder below tests/, and the prefix of its units.
    SUITE: str
    # Further options of the harness.
    OPTIONS: tuple[str, ...] = ()

    def __init__(self, setup: Setup, slot: int, mode: str, units: list[str]):
        self.setup, self.mode, self.units = setup, mode, units
        self.root = setup.work / f"{mode}-{units[0].replace('/', '_') if len(units) == 1 else self.SUITE}"
        self.folder = self.root / "tests" / self.SUITE
        self.port = setup.first_port + slot * 1000

    @abc.abstractmethod
    def ports(self) -> dict[str, int]:
        """Values for the variables of the harness that choose ports."""

    @abc.abstractmethod
    def adapt(self, units: pathlib.Path) -> None:
        """Changes the copy of the units, and creates the programs in src/."""

    def file_of(self, unit: str) -> str:
        """Name of a unit in the harness."""
        return unit.removeprefix(f"{self.SUITE}/")

    def run(self):
        """Runs the units. Returns an outcome for each."""
        started = time.monotonic()
        self.build()
        text, in_time = self.harness()
        log = InstancesLog(text)
        deaths = list(self.deaths())
        outcomes = []
        for unit in self.units:
            result = log.units.get(self.file_of(unit)) or UnitLog()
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

    def build(self) -> None:
        """Creates the directory in which the harness runs."""
        tests, units = self.setup.suite / "tests", self.folder / "tests"
        shutil.rmtree(self.root, ignore_errors=True)
        (self.folder / "tmp").mkdir(parents=True)
        (self.root / "src").mkdir()
        for entry in (tests / "support", tests / "helpers", *(tests / self.SUITE).glob("*.tcl")):
            (self.root / "tests" / entry.relative_to(tests)).symlink_to(entry)
        if self.setup.certificates:
            (self.root / "tests/tls").symlink_to(self.setup.certificates)
        lines = "".join(f"set ::{name} {value}\n" for name, value in self.ports().items())
        instances = (tests / "instances.tcl").read_text(encoding="utf-8")
        (self.root / "tests/instances.tcl").write_text(instances + lines, encoding="utf-8")
        shutil.copytree(tests / self.SUITE / "tests", units)
        self.adapt(units)
        if self.setup.server.name.startswith("darter"):
            for unit, pairs in tree.inside(lists.read_newer(), self.SUITE).items():
                replace(units / f"{unit}.tcl", pairs)
        for file in units.rglob("*"):
            if file.is_file() and (found := FOREIGN.search(file.read_text(encoding="utf-8"))):
                raise lists.ListError(f"{file.name} names the foreign address {found[0]}: replace it in {self.SUITE}_run.py")

    def harness(self):
        """Runs the harness. Returns its output, and True if it ended in time."""
        path = self.setup.work / "logs" / f"{self.root.name}.log"
        command = [tclsh(), f"tests/{self.SUITE}/run.tcl", "--dont-clean", *self.OPTIONS, *(["--tls"] if self.setup.certificates else [])]
        for unit in self.units:
            command += ["--single", self.file_of(unit)]
        return run_harness(command, self.root, path, self.setup.wall)

    def deaths(self):
        """Yields a failure for each log with a crash report."""
        for log in sorted((self.folder / "tmp").glob("*/log.txt")):
            text = log.read_text(errors="replace")
            if (at := text.find("BUG REPORT START")) >= 0:
                yield Failure(OUTSIDE, "died", f"{log.parent.name} crashed\n{text[at : at + 4000]}")

"""Parses the output of the harness of Redis's Sentinel and cluster suites.

    Testing unit: 05-manual.tcl
    07:10:50> (init) Restart killed instances: redis/0 OK      restarted servers are named before the result
    07:10:52> Manual failover works: FAILED: why               the harness continues with the next unit
    FAILED: caught an error in the test ..                     an error outside assertions, which also ends the unit
    >>>>>>>> Problems starting redis #1                        the harness gives up
    Cleaning up...                                             after the last unit

Procedures print messages while a test runs, so its result can follow other text, and be on a later line than its name.
"""

import re
from dataclasses import dataclass, field

from harness_log import COLOUR, OUTSIDE, Failure

UNIT = re.compile(r"^Testing unit: (\S+)\.tcl$")
TEST = re.compile(r"^(\d\d):(\d\d):(\d\d)> (.*)$")
RESULT = re.compile(r"^(?:((?:(?!FAILED).)*?):)?[^:]*?(OK|FAILED: .*)$")
ERROR = "FAILED: caught an error in the test "
END = re.compile(r"^>>>>>>>> (.*)$|^(ERROR: Sentinel has leaked fds to scripts:)$")


@dataclass
class UnitLog:
    """Results of a unit. The times are in seconds since midnight."""

    passed: list = field(default_factory=list)
    failures: list = field(default_factory=list)
    began: int = 0
    ended: int = 0

    @property
    def seconds(self):
        """Duration, also across midnight."""
        return (self.ended - self.began) % 86400


class InstancesLog:
    """Results of a run: `units` by name, and `is_complete` if the harness came to its end."""

    def __init__(self, text):
        self.units, self.is_complete = {}, False
        self.unit, self.test, self.failure = UnitLog(), None, None
        for line in COLOUR.sub("", text).splitlines():
            self.read(line)
        if self.test:
            self.fail(self.test, "hang", "no result")

    def read(self, line):
        """Parses a line."""
        if opening := UNIT.match(line):
            self.unit = self.units[opening[1]] = UnitLog(began=self.unit.ended, ended=self.unit.ended)
            self.test = self.failure = None
        elif opening := TEST.match(line):
            hours, minutes, seconds, rest = opening.groups()
            self.unit.ended = int(hours) * 3600 + int(minutes) * 60 + int(seconds)
            self.unit.began = self.unit.began or self.unit.ended
            self.begin(rest)
        elif end := END.match(line):
            self.fail(self.test or OUTSIDE, "exception", end[1] or end[2])
        elif line in ("Cleaning up...", "(Jumping to next unit after error)"):
            self.is_complete |= line.startswith("Cleaning")
            self.failure = None
        elif (self.test or line.startswith(ERROR)) and (result := RESULT.match(line)):
            self.end(self.test or OUTSIDE, result[2])
        elif self.failure:
            self.failure.message += "\n" + line

    def begin(self, rest):
        """Parses the name of a test, and its result if that is on the same line."""
        self.failure = None
        if result := RESULT.match(rest):
            self.end(result[1], result[2])
        else:
            self.test = rest.rpartition(": ")[0] or rest

    def end(self, test, result):
        """Notes the result of a test."""
        self.test = None
        if result == "OK":
            self.unit.passed.append(test)
        elif result.startswith(ERROR):
            self.fail(test, "exception", result.removeprefix(ERROR))
        else:
            self.fail(test, "err", result.removeprefix("FAILED: "))

    def fail(self, test, kind, message):
        """Adds a failure, which the next lines continue."""
        self.test, self.failure = None, Failure(test, kind, message)
        self.unit.failures.append(self.failure)

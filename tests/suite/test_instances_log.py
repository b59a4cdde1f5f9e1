"""Tests of the parser with output of the harness of the Sentinel and cluster suites."""

import unittest

from harness_log import OUTSIDE
from instances_log import InstancesLog

GOOD = """Starting sentinel #0 at port 20000
Testing unit: 00-base.tcl
23:59:50> (init) Restart killed instances: redis/0 sentinel/1 OK
00:00:05> New master 127.0.0.1:30001 role matches: OK
00:00:08> Kill a slave instance: Waiting for process 77 to exit...
OK
Testing unit: 13-info.tcl
00:00:09> last: \x1b[0;32;49mOK\x1b[0m
Cleaning up...
killing stale instance 77
GOOD! No errors.
"""

BAD = """Testing unit: 01-first.tcl
07:10:50> one: FAILED: Sentinel 1 did not
receive failover info
(Jumping to next unit after error)
Testing unit: 02-second.tcl
07:10:52> two: FAILED: caught an error in the test ERR unknown command
    while executing
Testing unit: 03-third.tcl
FAILED: caught an error in the test no such file
Testing unit: 04-fourth.tcl
07:10:59> four: 
>>>>>>>> Problems starting redis #1: ping timeout
Cleaning up...
"""


class InstancesLogTest(unittest.TestCase):
    """Results by unit."""

    def test_results_can_follow_messages(self):
        log = InstancesLog(GOOD)
        self.assertTrue(log.is_complete)
        base = log.units["00-base"]
        names = ["(init) Restart killed instances", "New master 127.0.0.1:30001 role matches", "Kill a slave instance"]
        self.assertEqual(base.passed, names)
        self.assertEqual(base.seconds, 18)
        self.assertEqual(log.units["13-info"].passed, ["last"])
        self.assertEqual([unit.failures for unit in log.units.values()], [[], []])

    def test_each_kind_of_failure_belongs_to_its_unit(self):
        units = InstancesLog(BAD).units
        found = {name: [(f.test, f.kind, f.message) for f in unit.failures] for name, unit in units.items()}
        self.assertEqual(found["01-first"], [("one", "err", "Sentinel 1 did not\nreceive failover info")])
        self.assertEqual(found["02-second"], [("two", "exception", "ERR unknown command\n    while executing")])
        self.assertEqual(found["03-third"], [(OUTSIDE, "exception", "no such file")])
        self.assertEqual(found["04-fourth"], [("four", "exception", "Problems starting redis #1: ping timeout")])
        self.assertEqual(sum(len(unit.passed) for unit in units.values()), 0)

    def test_progress_may_precede_a_result_and_a_failure_may_end_with_ok(self):
        text = "Testing unit: 01-x.tcl\n07:10:50> slow: WWW..OK\n07:10:51> bad: \nFAILED: expected OK\n"
        unit = InstancesLog(text).units["01-x"]
        self.assertEqual((unit.passed, [(f.test, f.message) for f in unit.failures]), (["slow"], [("bad", "expected OK")]))

    def test_a_run_without_an_end_hangs(self):
        log = InstancesLog("Testing unit: 01-x.tcl\n07:10:50> waits for ever: ")
        self.assertFalse(log.is_complete)
        self.assertEqual([f.kind for f in log.units["01-x"].failures], ["hang"])


if __name__ == "__main__":
    unittest.main()

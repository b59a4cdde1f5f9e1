"""Tests how tests/run counts, schedules and interrupts its steps, and which packages it refuses."""

import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PRELUDE = "set -uo pipefail; source tests/runner/steps.sh; source tests/runner/packages.sh\n"
PATIENCE_SECONDS = 120


class RunnerTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, script):
        environment = dict(os.environ, WORK=str(self.folder), CARGO_TARGET_DIR=str(self.folder))
        command = ["env", "--default-signal=INT", "bash", "-c", PRELUDE + script]
        process = subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.enterContext(process)
        self.addCleanup(process.terminate)
        return process

    def output(self, script, status=0):
        process = self.start(script)
        text, _ = process.communicate(timeout=PATIENCE_SECONDS)
        self.assertEqual(process.returncode, status, text)
        return text

    def assert_counts(self, script, passed, failed, skipped):
        text = self.output(f"{script}\nfinish", 1 if failed else 0)
        self.assertEqual(text.splitlines()[-1], f"{passed} passed, {failed} failed, {skipped} skipped")
        return text


class Counts(RunnerTest):
    def test_each_framework_is_counted(self):
        for text, *counts in [
            ("test result: ok. 3 passed; 0 failed; 2 ignored", 3, 0, 0),
            ("   Summary [ 1.0s] 5 tests run: 4 passed, 1 failed, 9 skipped", 4, 1, 0),
            ("ok\nRan 5 tests in 1s\n\nOK (skipped=2)", 3, 0, 2),
            ("Ran 5 tests in 1s\n\nFAILED (failures=1, errors=2)", 2, 3, 0),
            ("ℹ pass 4\nℹ fail 0\nℹ skipped 1", 4, 0, 1),
            ("ok first\nok second", 2, 0, 0),
            ("7 passed, 0 failed, 2 skipped", 7, 0, 2),
        ]:
            self.assert_counts(f"step name echo '{text}'", *counts)

    def test_a_step_without_tests_fails(self):
        for text in "", "Ran 0 tests in 0s\n\nOK", "test result: ok. 0 passed; 0 failed; 9 filtered out":
            self.assertIn("failed: name (ran no test)", self.assert_counts(f"step name echo '{text}'", 0, 1, 0))

    def test_failures_and_skips_do_not_stop_later_steps(self):
        steps = "all() { task a true; task b false; step c skip why; step d sh -c 'echo ok 1; kill $$'; step e echo ok 2; }"
        for jobs in 1, 3:
            self.assertIn("skipped: c: why", self.assert_counts(f"{steps}; side_by_side {jobs} all", 2, 2, 1))


class Shifts(RunnerTest):
    def test_a_run_takes_one_shift_or_all(self):
        steps = "source tests/runner/rotation.sh; choose_shift; for n in $(seq $SHIFTS); do in_shift $n step $n echo ok $n; done"
        self.assert_counts(f"SHIFT=; {steps}", 1, 0, 0)
        self.assert_counts(f"SHIFT=all; {steps}", 4, 0, 0)
        self.output(f"SHIFT=5; {steps}", 2)

    def test_each_step_that_the_usual_run_omits_has_a_shift(self):
        source = (ROOT / "tests/run").read_text()
        modules = re.search(r"shift_modules=\((.*)\)", source)[1].split()
        scripts = set(re.search(r"tests/real/!\((.*)\)", source)[1].split("|"))
        scripts -= set(re.search(r"\n +script_steps tests/real/\{(.*)\}", source)[1].split(","))
        scripts -= set(re.findall(r"\n +script_steps tests/real/(\w+)", re.search(r"\ncomputing_steps\(\).*?\n}", source, re.S)[0]))
        omitted = {f"process: {name}" for name in modules} | {f"tests/real/{name}" for name in scripts}
        self.assertLessEqual(omitted, set(re.findall(r"shift \d: (.*)", self.output("DARTER_OPTIONS= tests/run long --list"))))


class Jobs(RunnerTest):
    def test_a_step_in_idle_time_holds_up_no_other_and_is_counted(self):
        late = "late() { until [ -e $WORK/go ]; do sleep 0.1; done; false; }"
        self.assert_counts(f"{late}; in_idle_time task a late; side_by_side 2 step b echo ok 1; touch $WORK/go; await_idle_time_steps", 1, 1, 0)

    def test_steps_run_together_and_print_apart(self):
        script = """mkfifo "$WORK/pipe"
            writer() { echo ok w1; echo >"$WORK/pipe"; echo ok w2; }
            reader() { echo ok r1; read <"$WORK/pipe"; echo ok r2; }
            all() { step writer writer; step reader reader; task third true; echo "running ${#running[@]}"; }
            side_by_side 2 all"""
        text = self.assert_counts(script, 4, 0, 0)
        self.assertIn("==== writer\nok w1\nok w2\n---- writer: ok", text)
        self.assertIn("==== reader\nok r1\nok r2\n---- reader: ok", text)
        self.assertRegex(text, "running [12]\n")

    def test_an_interrupt_ends_all_processes_after_their_cleanup(self):
        (self.folder / "step").write_text("""trap 'echo >>"$WORK/cleaned"' EXIT
            setsid sh -c 'echo pid $$ >&3; exec sleep 600' & wait""")
        for jobs in 1, 2:
            process = self.start(f"""exec 3>&1
                all() {{ for name in a b c; do step $name timeout 600 bash "$WORK/step"; done; }}; side_by_side {jobs} all""")
            started = (line for line in process.stdout if line.startswith("pid "))
            for _ in range(jobs):
                next(started)
            os.killpg(process.pid, signal.SIGINT)
            # Each process holds the pipe open until it ends.
            self.assertNotIn("pid ", process.communicate(timeout=PATIENCE_SECONDS)[0])
            self.assertEqual(process.returncode, 130)
            self.assertEqual((self.folder / "cleaned").read_text(), "\n" * jobs)
            (self.folder / "cleaned").unlink()


class Packages(RunnerTest):
    def test_only_new_packages_without_services_are_harmless(self):
        for change, file, status in [
            ("Inst a (2 Debian:13/stable [amd64])", "usr/bin/a", 0),
            ("Inst b [1] (2 Debian:13/stable [amd64])", "usr/bin/a", 1),
            ("Remv darter-redis [1]", "usr/bin/a", 1),
            ("", "usr/lib/systemd/system/a.timer", 1),
            ("", "etc/init.d/a", 1),
        ]:
            apt = f"with_apt() {{ echo 'Inst c (1)\n{change}'; }}; dpkg-deb() {{ echo '-rw-r--r-- ./{file}'; }}"
            self.output(f"{apt}; is_harmless a", status)

    def test_redis_comes_from_an_older_release_on_the_same_mirror(self):
        known = "Debian file:/d trixie-security\nDebian file:/d trixie-backports\nUbuntu file:/u resolute\nOther file:/o stable"
        lines = self.output(f"redis_sources <<<'{known}' | grep ^deb-src | cut -d' ' -f3-").splitlines()
        self.assertEqual(lines, ["file:/d bookworm-security main", "file:/u noble universe"])

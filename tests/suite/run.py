#!/usr/bin/env python3
"""Runs Redis's own test suite against a server, except for the tests in skips.tsv.

Modes: `ext`: the harness connects to a new server for each unit. `own`: the harness starts the servers itself, through
a wrapper in place of redis-server. `mix`: as `own`, but every second server is the installed redis-server.

`one-node`: as `ext`, but the server is a cluster node with all slots. It runs only if --mode selects it. The other modes run
Redis's Sentinel and cluster suites; see sentinel_run.py and cluster_run.py. They run only if --units or --mode selects them.

The status is 1 if a test fails, or if skips.tsv names a test that does not exist. The last line is
`N passed, N failed, N skipped`. Everything runs in a network namespace of its own.
"""

import argparse
import os
import pathlib
import queue
import shutil
import signal
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from itertools import chain

import lists
from cluster_run import ClusterRun
from harness_log import OUTSIDE, Failure
from sentinel_run import SentinelRun
from server_process import StartError, SuiteServer, enter_own_network
from unit_run import Outcome, Setup, UnitRun

HERE = pathlib.Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
# Each job uses 1000 ports. All are below the range from which the kernel takes ports for outgoing connections.
FIRST_PORT = 20111


def target():
    """Output directory of cargo."""
    return pathlib.Path(os.environ.get("CARGO_TARGET_DIR") or REPOSITORY / "target")


def options():
    """Parses the command line."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", type=pathlib.Path, help="server to test (default: the release build of darter)")
    parser.add_argument("--cores", type=int, help="number of cores; 0 omits --cores (default for darter: 3)")
    parser.add_argument("--suite", type=pathlib.Path, help="sources of Redis (default: those cached by tests/suite/fetch)")
    parser.add_argument("--units", help="units or folders to run, separated by commas; units that are not in units.tsv need --mode")
    parser.add_argument("--mode", choices=lists.MODES, help="mode to run (default: ext, own and mix)")
    parser.add_argument("--quick", action="store_true", help="omit the slow units, and most repeats in the mode mix")
    parser.add_argument("--tls", action="store_true", help="encrypt all connections; needs the package tcl-tls")
    parser.add_argument("--jobs", type=int, default=2, help="number of units that run at the same time (default: 2)")
    parser.add_argument("--timeout", type=int, default=120, help="seconds without progress that count as a hang (default: 120)")
    parser.add_argument("--wall", type=int, default=480, help="seconds for all attempts of a unit (default: 480)")
    parser.add_argument("--attempts", type=int, default=3, help="runs of a unit if tests hang; each omits those (default: 3)")
    parser.add_argument("--no-skips", action="store_true", help="also run the tests in skips.tsv, and name those that pass")
    parser.add_argument("--list-skips", action="store_true", help="print the skipped tests by reason, and exit")
    parser.add_argument("--list-tests", action="store_true", help="print the result of every test")
    parser.add_argument("--lines", type=int, default=8, help="number of lines to print of each failure (default: 8)")
    return parser.parse_args()


# Units that run only if --units names them: they take four minutes each, and need an idle machine.
BY_HAND = ("integration/replication", "integration/replication-psync")
# Units that --quick omits. Most repeat random commands, or write for a fixed time.
SLOW = ["unit/type/list-3", "unit/geo", "unit/hyperloglog", "unit/dump", "unit/aofrw"]
SLOW += [f"integration/{name}" for name in ("block-repl", "psync2", "psync2-reg", "psync2-pingoff", "replication-3", "replication-4")]
# The only units that --quick repeats with redis-server.
QUICK_MIX = ("integration/failover", "integration/replication-2", "unit/cluster/misc")


def selected(chosen, listed):
    """Pairs (mode, unit) to run. A unit that is not in units.tsv runs in the requested mode."""
    pairs = [(mode, unit) for mode, unit in listed if mode == chosen.mode or not (chosen.mode or mode == "one-node")]
    pairs = [(mode, unit) for mode, unit in pairs if chosen.tls or unit != "unit/tls"]
    if not chosen.units:
        by_default = [chosen.mode] if chosen.mode else lists.DEFAULT_MODES
        if chosen.quick:
            pairs = [(mode, unit) for mode, unit in pairs if unit not in SLOW and (mode != "mix" or unit in QUICK_MIX)]
        return [(mode, unit) for mode, unit in pairs if mode in by_default and unit not in BY_HAND]
    wanted = chosen.units.replace(",", " ").split()
    result = []
    for unit in wanted:
        known = [pair for pair in pairs if pair[1] == unit or pair[1].startswith(f"{unit}/")]
        if not known and not chosen.mode:
            raise SystemExit(f"{unit} is not in units.tsv: --mode is required")
        result += known or [(chosen.mode, unit)]
    return result


def list_skips(skips):
    """Prints the number of skipped tests for each reason, then the tests."""
    entries = [(mode, unit, test, why) for (mode, unit), tests in skips.items() for test, why in tests.items()]
    for reason, count in Counter(entry[3] for entry in entries).most_common():
        print(f"{count:5}  {reason}")
    for mode, unit, test, reason in sorted(entries, key=lambda entry: (entry[3], entry[0], entry[1])):
        print(f"{reason:32} {mode} {unit}: {test}")
    print(f"{len(entries)} tests are skipped")


def cached_suite():
    """Directory of the newest sources that tests/suite/fetch has cached."""
    cache = os.environ.get("XDG_CACHE_HOME")
    folder = pathlib.Path(cache) / "darter" if cache else target()
    found = sorted((folder / "suite").glob("redis-7.0.*/tests/test_helper.tcl"))
    if not found:
        raise SystemExit(f"no Redis suite below {folder / 'suite'}: run tests/suite/fetch")
    return found[-1].parent.parent


def setup(chosen):
    """Checks the options, and returns the settings for all units."""
    server = (chosen.server or target() / "release/darter").absolute()
    if not os.access(server, os.X_OK) or not server.is_file():
        raise SystemExit(f"no server at {server}: cargo build --release, or give --server")
    shards = chosen.cores if chosen.cores is not None else (3 if server.name.startswith("darter") else 0)
    suite = (chosen.suite or cached_suite()).absolute()
    if not (suite / "tests/test_helper.tcl").is_file():
        raise SystemExit(f"no Redis test suite in {suite}")
    work = (target() / "suite" / f"run.{os.getpid()}").absolute()
    forget_old_runs(work.parent)
    certificates = new_certificates(suite, work) if chosen.tls else None
    return Setup(suite, server, shards, work, chosen.timeout, chosen.wall, chosen.attempts, FIRST_PORT, certificates)


def new_certificates(suite, work):
    """Runs the suite's script for its certificates. Returns their folder."""
    folder = work / "tests/tls"
    folder.mkdir(parents=True)
    # The script would search for new parameters, which can take a minute.
    known = ["openssl", "genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:ffdhe2048", "-out", folder / "redis.dh"]
    for command in (known, ["bash", suite / "utils/gen-test-certs.sh"]):
        subprocess.run(command, cwd=work, check=True, capture_output=True)
    return folder


def forget_old_runs(folder):
    """Deletes the directories of runs whose process has ended."""
    for old in folder.glob("run.*"):
        if not pathlib.Path("/proc", old.suffix[1:]).exists():
            shutil.rmtree(old, ignore_errors=True)


def trial_start(shared, mode):
    """Starts the server once. Returns the reason if it is unsuitable for this mode, otherwise None.

    The harness recognises a started server by its log. Without the expected lines it would wait two minutes for each.
    """
    try:
        server = SuiteServer(shared.server, shared.shards, shared.work / "trial", shared.first_port)
        server.await_ready()
    except StartError as error:
        return str(error)
    # A regular end, so that the log is complete.
    server.stop(signal.SIGTERM)
    log = server.log.read_text(errors="replace")
    expected = [f" PID: {server.process.pid}", "Ready to accept"] if mode not in ("ext", "one-node") else []
    missing = [text for text in expected if text not in log]
    return f"the harness looks in the log for {missing}\n{server.last_words()}" if missing else None


def unable(pairs, reasons):
    """Yields an outcome for each unit that cannot run."""
    for mode, unit in pairs:
        if reasons[mode]:
            yield Outcome(mode, unit, failures=[Failure(OUTSIDE, "start", reasons[mode])])


def run_all(chosen, pairs, skips, shared):
    """Runs the units, `jobs` at a time. Yields the outcomes in the order in which they end."""
    slots = queue.SimpleQueue()
    for slot in range(chosen.jobs):
        slots.put(slot)

    def one(mode, units):
        slot = slots.get()
        try:
            if mode in lists.SENTINEL_MODES:
                return SentinelRun(shared, slot, mode, units).run()
            if mode in lists.CLUSTER_MODES:
                return ClusterRun(shared, slot, mode, units).run()
            return [UnitRun(shared, slot, mode, unit, skips).run() for unit in units]
        finally:
            slots.put(slot)

    with ThreadPoolExecutor(chosen.jobs) as pool:
        for future in as_completed([pool.submit(one, *job) for job in jobs(pairs)]):
            yield from future.result()


def jobs(pairs):
    """Yields (mode, units) for each run of a harness. All units of a Sentinel mode share their servers, and so a run."""
    for mode in lists.SENTINEL_MODES:
        if units := [unit for its_mode, unit in pairs if its_mode == mode]:
            yield mode, units
    yield from ((mode, [unit]) for mode, unit in pairs if mode not in lists.SENTINEL_MODES)


def show_unit(outcome):
    """Prints a line of the table."""
    counts = (len(outcome.passed), len(outcome.failures) + len(outcome.stale), len(outcome.skipped))
    print("{:9} {:36}".format(outcome.mode, outcome.unit) + "{:7}{:8}{:9}".format(*counts), end="")
    print(f"{outcome.seconds:9.1f}", flush=True)


def show_failures(outcome, lines):
    """Prints the failures. Long messages are shortened; the unit's log has the whole text."""
    for failure in outcome.failures:
        print(f"\nFAIL: {outcome.mode} {outcome.unit}: {failure.test} [{failure.kind}]")
        message = [line for line in failure.message.splitlines() if line.strip()]
        # The important part of a harness message is at its start, that of a server log at its end.
        left_out = max(0, len(message) - lines)
        start = 1 if failure.kind in ("died", "start") else lines
        shown = message if not left_out else [*message[:start], f".. {left_out} more lines", *message[start + left_out :]]
        print("\n".join("    " + line[:300] for line in shown))
    for test in outcome.stale:
        print(f"\nFAIL: {outcome.mode} {outcome.unit}: {test} [stale]\n    skips.tsv names it, the unit has no such test")


def write_results(outcomes, path):
    """Writes a line for each test: mode, unit, status, name."""
    with open(path, "w", encoding="utf-8") as out:
        for o in outcomes:
            named = [("ok", test) for test in o.passed] + [("skip", test) for test in o.skipped]
            named += [(f.kind, f.test) for f in o.failures] + [("stale", test) for test in o.stale]
            out.writelines(f"{o.mode}\t{o.unit}\t{status}\t{test}\n" for status, test in named)


def show_freed(outcome, listed):
    """Prints entries of skips.tsv whose tests pass."""
    failed = {failure.test for failure in outcome.failures}
    for test in dict.fromkeys(outcome.passed):
        if test in listed and test not in failed:
            print(f"passes, and is on the skip list: {outcome.mode} {outcome.unit}: {test} ({listed[test]})")


def main():
    """Runs the program. Returns the exit status."""
    chosen = options()
    try:
        listed = lists.read_units()
        skips = lists.read_skips(listed)
        if "--tier-always yes" in os.environ.get("DARTER_OPTIONS", ""):
            for unit, tests in lists.read_skips(listed, lists.HERE / "cold_skips.tsv").items():
                skips[unit].update(tests)
    except lists.ListError as error:
        raise SystemExit(str(error)) from None
    if chosen.list_skips:
        list_skips(skips)
        return 0
    enter_own_network()
    shared = setup(chosen)
    pairs = selected(chosen, listed)
    print(f"server {shared.server}, shards {shared.shards or 'not given'}, suite {shared.suite}")
    print(f"{'mode':9} {'unit':36}{'ok':>7}{'failed':>8}{'skipped':>9}{'seconds':>9}")
    outcomes = []
    reasons = {mode: trial_start(shared, mode) for mode in dict.fromkeys(mode for mode, _ in pairs)}
    able = [pair for pair in pairs if not reasons[pair[0]]]
    for outcome in chain(unable(pairs, reasons), run_all(chosen, able, {} if chosen.no_skips else skips, shared)):
        show_unit(outcome)
        outcomes.append(outcome)
    for tree in shared.work.glob("job*"):
        shutil.rmtree(tree)
    outcomes.sort(key=lambda outcome: pairs.index((outcome.mode, outcome.unit)))
    results = shared.work / "results.tsv"
    write_results(outcomes, results)
    for outcome in outcomes:
        show_failures(outcome, chosen.lines)
        if chosen.no_skips:
            show_freed(outcome, skips.get((outcome.mode, outcome.unit), {}))
    if chosen.list_tests:
        print(results.read_text(encoding="utf-8"), end="")
    passed = sum(len(outcome.passed) for outcome in outcomes)
    failed = sum(len(outcome.failures) + len(outcome.stale) for outcome in outcomes)
    print(f"\nresults: {results}, harness output: {shared.work / 'logs'}")
    print(f"{passed} passed, {failed} failed, {sum(len(outcome.skipped) for outcome in outcomes)} skipped")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())

"""Reads the lists of units to run, tests to skip, and texts to replace in tests.

All are tab-separated, with one entry per line. Empty lines and lines that start with # are ignored.

    units.tsv   mode  unit
    skips.tsv   mode  unit  test name  reason
    newer.tsv   mode  unit  text of the test for Redis 7.0  text for 7.2

Invariant: every skipped test belongs to a listed unit, is listed once, and has a reason. The harness reports each
test that it skips. So after the run `Outcome.stale` names the entries without a test.
"""

import pathlib
from collections import defaultdict

HERE = pathlib.Path(__file__).resolve().parent
# Modes of Redis's Sentinel suite; see sentinel_run.py.
SENTINEL_MODES = ("servers", "sentinels", "both", "quorum")
# Modes of Redis's cluster suite; see cluster_run.py.
CLUSTER_MODES = ("nodes", "nodes-mix")
DEFAULT_MODES = ("ext", "own", "mix")
MODES = (*DEFAULT_MODES, "one-node", *SENTINEL_MODES, *CLUSTER_MODES)

# Units, tests and texts that updates of the source package have added. Another revision of the package may lack them.
FROM_PATCHES = {
    "unit/cluster/packet",
    "RESTORE fail with invalid payload size",
    "this user has no permissions to access one of the keys used as arguments",
    "config set repl-diskless-load yes",
    "populate 5 bigkey",
}


class ListError(Exception):
    """An invalid entry."""


def rows(path, columns):
    """Yields (line number, fields) of a list, each with exactly `columns` fields."""
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        fields = line.split("\t")
        if len(fields) != columns or not all(field.strip() for field in fields):
            raise ListError(f"{path.name}:{number}: {columns} filled columns expected: {line!r}")
        if fields[0] not in MODES:
            raise ListError(f"{path.name}:{number}: the mode is one of {', '.join(MODES)}")
        yield number, fields


def read_units(path=HERE / "units.tsv"):
    """Pairs (mode, unit), in the order of the file."""
    return list(dict.fromkeys((mode, unit) for _, (mode, unit) in rows(path, 2)))


def read_skips(units, path=HERE / "skips.tsv"):
    """Returns {(mode, unit): {test name: reason}}."""
    skips = defaultdict(dict)
    for number, (mode, unit, test, reason) in rows(path, 4):
        if (mode, unit) not in units:
            raise ListError(f"{path.name}:{number}: {mode} {unit} is not in units.tsv")
        if mode in SENTINEL_MODES + CLUSTER_MODES:
            raise ListError(f"{path.name}:{number}: the Sentinel and cluster suites can't skip tests")
        if test in skips[mode, unit]:
            raise ListError(f"{path.name}:{number}: {test!r} is listed twice")
        skips[mode, unit][test] = reason
    return skips


def read_newer(path=HERE / "newer.tsv"):
    """Returns {unit: [(text for 7.0, text for 7.2)]}, to be replaced in this order. The mode is ignored."""
    newer = defaultdict(list)
    for _, (_, unit, old, new) in rows(path, 4):
        newer[unit].append((old, new))
    return newer

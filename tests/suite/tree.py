"""Creates the directory in which a harness runs, with Redis's tests and the programs that they start.

    tests/*            links to the cached suite. tmp/ is new, support/ has additional procedures, and for darter the
                       texts of newer.tsv are replaced in unit/ and integration/
    src/redis-server   a wrapper that executes the server under test, which so gets the expected process ID
    src/redis-*        links to the distribution's client programs

Each job has its own directory, because the harness deletes tests/tmp at its start and end.
"""

import os
import pathlib
import shlex
import shutil

import lists
from server_process import own_options

# Programs by the name of their link. redis-server also contains redis-sentinel, and chooses by the name it was started with.
PROGRAMS = {
    "redis-cli": "redis-cli",
    "redis-benchmark": "redis-benchmark",
    "redis-check-aof": "redis-check-aof",
    "redis-check-rdb": "redis-check-rdb",
    "redis-sentinel": "redis-server",
}


# Starts the reference if the port is even. The harness increments the port for each server, so a test with two servers gets one
# of each kind.
REFERENCE_AT_EVEN_PORTS = [
    '''port=$(awk '{ set[$1] = $2 + 0 } END { print set["tls-port"] ? set["tls-port"] : set["port"] }' "$1" 2>/dev/null)''',
    'if [ "${port:-0}" -gt 0 ] && [ $((port % 2)) = 0 ]; then',
    '    exec {reference} "$@"',
    "fi",
]


def wrapper(server, shards, reference=None):
    """Text of src/redis-server. If there is a `reference`, it is started instead for even ports.

    The server expects the configuration file as its first argument. --cores comes before the flags of a test, because
    some tests expect an error about a last flag without a value. --version and the like allow no other argument.
    """
    lines = ["#!/bin/sh"]
    if reference:
        lines += [line.replace("{reference}", shlex.quote(reference)) for line in REFERENCE_AT_EVEN_PORTS]
    program = shlex.quote(str(server))
    options = shlex.join(own_options(server, shards))
    if options:
        lines += [
            'case "$1" in',
            f'    -v|--version|-h|--help|--test-memory|--check-system) exec {program} "$@" ;;',
            f'    -*|"") exec {program} {options} "$@" ;;',
            "esac",
            "conf=$1; shift",
            # Words without a flag must stay directly after the file, so the options come last.
            f'case "$1" in --*|"") exec {program} "$conf" {options} "$@" ;; esac',
            f'exec {program} "$conf" "$@" {options}',
        ]
    else:
        lines.append(f'exec {program} "$@"')
    return "\n".join(lines) + "\n"


# Accepts the encoding "listpack" for small lists and sets, which 7.2 has introduced.
NEWER_ENCODINGS = """
rename assert_encoding assert_older_encoding
proc assert_encoding {enc key} {
    if {!$::ignoreencoding && [r object encoding $key] eq "listpack"} {
        set pair [list [r type $key] $enc]
        if {$pair in {{list quicklist} {set hashtable}}} return
    }
    assert_older_encoding $enc $key
}
"""


# Redis handles the end of a connection before commands that other clients send later. With several cores this order is certain
# only after a client has received its last reply. So consume_subscribe_messages waits for the effect of an unsubscribe, and
# leave_and_close replaces the closing of subscribers (see newer.tsv).
AWAITED_LEAVES = """
proc read_until {client answer} {
    while {![string match -nocase "$answer*" [$client read]]} {}
}
rename consume_subscribe_messages consume_named_messages
proc consume_subscribe_messages {client type channels} {
    if {[llength $channels] == 0 && [string match "*unsubscribe" $type]} {
        $client ping
        read_until $client pong
        return {}
    }
    consume_named_messages $client $type $channels
}
proc leave_and_close {client} {
    $client reset
    read_until $client reset
    $client close
}
"""

# Tests make a snapshot fail by killing the process that writes it. If there is no such process, DEBUG FAIL-SNAPSHOT is sent
# instead.
FAILING_SNAPSHOTS = """
rename get_child_pid find_child_pid
proc get_child_pid {idx} {
    set ::childless $idx
    if {[catch {find_child_pid $idx} pid]} {return {}}
    return $pid
}
rename exec exec_program
proc exec {args} {
    if {$args eq {kill -9 {}}} {
        return [[srv $::childless client] debug fail-snapshot]
    }
    uplevel 1 [list exec_program {*}$args]
}
"""

# SIGSTOP takes effect when the signalled thread runs; until then other threads still answer clients. Tests expect a stopped
# server to be silent, so `kill -SIGSTOP` waits until no thread runs.
STOPPED_WHOLE = """
proc runs_on {pid} {
    foreach file [glob -nocomplain /proc/$pid/task/*/stat] {
        if {[catch {open $file} stat]} continue
        catch {read $stat} line
        close $stat
        if {[regexp {.*\\) ([^TtZX])} $line]} {return 1}
    }
    return 0
}
rename exec exec_at_once
proc exec {args} {
    set result [uplevel 1 [list exec_at_once {*}$args]]
    if {[lrange $args 0 1] eq {kill -SIGSTOP}} {
        while {[runs_on [lindex $args 2]]} {after 1}
    }
    return $result
}
"""

ADDED = {"test.tcl": NEWER_ENCODINGS, "util.tcl": AWAITED_LEAVES + FAILING_SNAPSHOTS + STOPPED_WHOLE}


def build_support(folder, original):
    """Creates support/, with the additional procedures."""
    folder.mkdir()
    for entry in original.iterdir():
        if entry.name in ADDED:
            (folder / entry.name).write_text(entry.read_text(encoding="utf-8") + ADDED[entry.name])
        else:
            (folder / entry.name).symlink_to(entry)


def inside(newer, folder):
    """Entries of `newer` for the units below `folder`, by their names relative to it."""
    return {unit.removeprefix(f"{folder}/"): pairs for unit, pairs in newer.items() if unit.startswith(f"{folder}/")}


def build_units(folder, original, newer):
    """Creates a directory of units, in which the texts of `newer` are replaced."""
    folder.mkdir()
    for entry in original.iterdir():
        if below := inside(newer, entry.name):
            build_units(folder / entry.name, entry, below)
        elif entry.stem in newer and entry.suffix == ".tcl":
            (folder / entry.name).write_text(replaced(entry, newer[entry.stem]), encoding="utf-8")
        else:
            (folder / entry.name).symlink_to(entry)


def replaced(unit, pairs):
    """Text of a unit after all replacements."""
    text = unit.read_text(encoding="utf-8")
    for old, new in pairs:
        if old not in text and old not in lists.FROM_PATCHES:
            raise lists.ListError(f"newer.tsv: {unit} does not contain {old!r}")
        text = text.replace(old, new)
    return text


def build(root, suite, server, shards, is_mixed=False):
    """Creates the directory `root` again, and returns it. With `is_mixed` every second server is redis-server."""
    root = pathlib.Path(root)
    shutil.rmtree(root, ignore_errors=True)
    (root / "tests/tmp").mkdir(parents=True)
    (root / "src").mkdir()
    for entry in sorted((suite / "tests").iterdir()):
        if entry.name == "support":
            build_support(root / "tests/support", entry)
        elif entry.name in ("unit", "integration") and pathlib.Path(server).name.startswith("darter"):
            build_units(root / "tests" / entry.name, entry, inside(lists.read_newer(), entry.name))
        elif entry.name != "tmp":
            (root / "tests" / entry.name).symlink_to(entry)
    for extra in ("utils", "runtest", "redis.conf", "sentinel.conf"):
        if (suite / extra).exists():
            (root / extra).symlink_to(suite / extra)
    for name, program in PROGRAMS.items():
        found = shutil.which(program)
        if found:
            (root / "src" / name).symlink_to(found)
    start = root / "src/redis-server"
    start.write_text(wrapper(server, shards, shutil.which("redis-server") if is_mixed else None))
    os.chmod(start, 0o755)
    return root

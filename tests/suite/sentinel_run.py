"""Runs Redis's Sentinel suite: five Sentinels monitor five servers, which all units use one after the other.

    mode       servers        Sentinels
    servers    under test     redis-sentinel
    sentinels  redis-server   under test
    both       under test     under test
    quorum     under test     under test on odd ports, redis-sentinel on even ports
"""

import pathlib
import shlex
import shutil

import tree
from instances_run import InstancesRun, replace

# Offsets of the first ports within those of a job. No server listens on the last two.
SENTINELS, SERVERS, SILENT = 0, 200, 400

# Addresses in the suite to which its programs would connect, by file. One may belong to a real host, the other to another
# program on this machine.
ADDRESSES = {
    "includes/sentinel.conf": "10.0.0.1 30000",
    "07-down-conditions.tcl": "127.0.0.1 34567",
}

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

# Each Sentinel that corrects a server's role also disconnects its clients, but the harness connects again only once.
INFO_AMONG_SENTINELS = """proc RI {server field} {
        set disconnections_left [llength $::sentinel_instances]
        while {[catch {R $server info} reply]} {
            if {![string match {I/O error*} $reply] || [incr disconnections_left -2] < 0} {error $reply}
        }
        get_info_field $reply $field
    }
    """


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


class SentinelRun(InstancesRun):
    """A run of the suite in one mode."""

    SUITE = "sentinel"

    def ports(self) -> dict[str, int]:
        return {
            "sentinel_base_port": self.port + SENTINELS,
            "redis_base_port": self.port + SERVERS,
            "redis_port_count": SILENT - SERVERS,
        }

    def adapt(self, units: pathlib.Path) -> None:
        for number, (name, address) in enumerate(ADDRESSES.items()):
            replace(units / name, [(address, f"127.0.0.1 {self.port + SILENT + number}")])
        replace(units / "includes/init-tests.tcl", [(NEW_ROLES, INFO_AMONG_SENTINELS + AWAITED_ROLES)])
        theirs = shutil.which("redis-server")
        sentinel_program(self.root, self.mode, self.setup.server, theirs)
        server = self.root / "src/redis-server"
        if self.mode == "sentinels":
            server.symlink_to(theirs)
        else:
            server.write_text(tree.wrapper(self.setup.server, self.setup.shards))
            server.chmod(0o755)

"""Runs Redis's cluster suite. Each unit gets 20 new nodes, so that a failure does not spoil the next units.

    mode        nodes
    nodes       under test
    nodes-mix   under test on odd ports, redis-server on even ports
"""

import pathlib
import shutil

import tree
from instances_run import InstancesRun, replace
from server_process import BUS_OFFSET

# Units whose nodes announce host names of a public domain. A node may resolve such a name and connect to it, so the names are
# moved to a domain that never resolves.
PUBLIC_NAMES = ("27-endpoints.tcl", "28-cluster-shards.tcl")

# The harness sends CLUSTER NODES to a new replica at once, and ends if it gets LOADING. So it must wait for the end of the copy.
NEW_REPLICA = "R $slave_id cluster replicate [dict get $master_myself id]"
AWAITED_REPLICA = """%s
        wait_for_condition 1000 50 {
            [RI $slave_id master_link_status] eq {up} && [RI $slave_id loading] == 0
        } else {
            fail "Node $slave_id does not synchronize with its primary"
        }""" % NEW_REPLICA

# A test lets a replica sleep and then close its link, so that it misses writes and must lose the election. Darter still applies what
# has arrived meanwhile. So the link is closed before the writes, and a wrong login keeps it closed.
LAGGING_REPLICA = [
    ("R 10 debug sleep 10", "R 10 config set masteruser nobody masterauth wrong"),
    ("R 10 exec", "R 10 exec; set closed [R 10 read]"),
    ("assert {[R 10 read] eq", "assert {$closed eq"),
    ("kill_instance redis 0", "kill_instance redis 0; R 10 config set masteruser {} masterauth {}"),
]

# A test waits for new host names by comparing CLUSTER SLOTS, which omits replicas at offset 0. It then expects their names, too.
NAMES_SET = "# Wait for everyone to agree about the state"
NAMES_AWAITED = """for {set j 0} {$j < 8} {incr j} {
        wait_for_condition 50 100 {
            [regexp -all {host-[0-7]} [R $j cluster nodes]] == 8
        } else {
            fail "Node $j lacks a host name"
        }
    }"""


class ClusterRun(InstancesRun):
    """A run of units in one mode."""

    SUITE = "cluster"
    OPTIONS = ("--config", "bind", "127.0.0.1")

    def ports(self) -> dict[str, int]:
        return {"redis_base_port": self.port - BUS_OFFSET, "redis_port_count": 400}

    def adapt(self, units: pathlib.Path) -> None:
        for name in PUBLIC_NAMES:
            replace(units / name, [(".com", ".invalid")])
        replace(units / "05-slave-selection.tcl", LAGGING_REPLICA)
        replace(units / "28-cluster-shards.tcl", [(NAMES_SET, NAMES_AWAITED)])
        procedures = self.folder / "cluster.tcl"
        text = tree.replaced(procedures, [(NEW_REPLICA, AWAITED_REPLICA)])
        # It is a link into the cache.
        procedures.unlink()
        procedures.write_text(text, encoding="utf-8")
        (self.root / "src/redis-cli").symlink_to(shutil.which("redis-cli"))
        reference = shutil.which("redis-server") if self.mode == "nodes-mix" else None
        server = self.root / "src/redis-server"
        server.write_text(tree.wrapper(self.setup.server, self.setup.shards, reference))
        server.chmod(0o755)

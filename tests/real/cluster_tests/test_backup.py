"""`darter backup --cluster` and `darter restore --server`."""

import contextlib
import functools
import operator
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from cluster_nodes import DARTER, Cluster, Node, open_slot, until
from common import PEER, Client, ClusterTest
from resp_link import tag_of

LIBRARY = "#!lua name=kept\nredis.register_function('one', function() return 1 end)"
WRITES = ["SET {} " + "x" * 3000, "RPUSH {} a b", "HSET {} f v", "ZADD {} 1 m", "XADD {} 1-1 f v", "SET {} v PXAT 9000000000000"]
NEWER_WRITES = ["HSETEX {} PXAT 9000000000000 FIELDS 1 f v", "JSON.SET {} $ [1]", "BF.ADD {} item"]


def tool(*words: object, status: int = 0) -> str:
    done = subprocess.run([DARTER, *map(str, words)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=400)
    assert done.returncode == status, f"{words}: status {done.returncode}\n{done.stdout}"
    return done.stdout


def content(nodes: list[Node]) -> dict:
    """The digest of each key's value and expiry."""
    listed = ((node, node.ask("KEYS", "*")) for node in nodes)
    return functools.reduce(operator.or_, (dict(zip(keys, node.ask("DEBUG", "DIGEST-VALUE", *keys))) for node, keys in listed))


@contextlib.contextmanager
def moving(cluster: Cluster) -> Iterator[None]:
    """Drains one primary and fills it again, all the time."""
    is_over = threading.Event()

    def move() -> None:
        while not is_over.is_set():
            for action in "drain", "rebalance":
                tool("cluster", action, cluster.nodes[1].address, "--slots-per-move", 500)

    with ThreadPoolExecutor() as pool:
        moves = pool.submit(move)
        try:
            until("the first move", lambda: cluster.nodes[1].ask("CLUSTER", "GETSLOTMIGRATIONS"))
            yield
        finally:
            is_over.set()
        moves.result()


class Backups(ClusterTest):
    def filled(self, programs: list[str], writes: list[str], *options: str) -> Cluster:
        cluster = self.new_cluster("--cluster-allow-replica-migration", "no", *options)
        cluster.form(programs)
        with contextlib.closing(Client(cluster)) as client:
            for number in range(3000):
                client.ask(*writes[number % len(writes)].format(f"key{number}").split())
        for node in cluster.nodes:
            node.ask("FUNCTION", "LOAD", LIBRARY)
        return cluster

    def test_moving_slots_on_a_tier_are_restored_to_any_number_of_nodes(self) -> None:
        cluster = self.filled([DARTER] * 3, WRITES + NEWER_WRITES, "--tier-dir", ".", "--tier-always", "yes", "--maxmemory", "50mb")
        expected, backups = content(cluster.nodes), cluster.folder / "backups"
        with moving(cluster):
            tool("backup", backups, "--cluster", "--from", cluster.nodes[0].address)
        tool("restore", backups, "--into", cluster.folder / "single")
        self.assertEqual(content([cluster.server(DARTER, ["--dir", str(cluster.folder / "single")])]), expected)

        smaller = self.enterContext(Cluster(cluster.folder / "smaller", cluster.options, cluster.next_port))
        smaller.form([DARTER] * 2)
        with moving(smaller):
            self.assertIn("3000 keys", tool("restore", backups, "--server", smaller.nodes[0].address))
        self.assertEqual(content(smaller.nodes), expected)
        self.assertEqual([node.ask("FCALL", "one", 0) for node in smaller.nodes], [1, 1])
        self.assertIn("--replace", tool("restore", backups, "--server", smaller.nodes[0].address, status=1))
        tool("restore", backups, "--server", smaller.nodes[0].address, "--replace")

    def test_a_backup_waits_for_an_open_slot_and_then_deletes_old_ones(self) -> None:
        cluster, key = self.filled([DARTER, PEER], WRITES), f"{tag_of(0)}moved"
        (source, target), backups = cluster.nodes, cluster.folder / "backups"
        for name in "2001-01-01T00-00-00Z", "2002-01-01T00-00-00Z", "1-by-hand":
            tool("backup", cluster.folder / "new", "--cluster", "--from", source.address)
            backups.mkdir(exist_ok=True)
            next((cluster.folder / "new").iterdir()).rename(backups / name)
        source.ask("SET", key, "value")
        open_slot(0, source, target, source.ask("CLUSTER", "GETKEYSINSLOT", 0, 100))
        command = [DARTER, "backup", backups, "--cluster", "--keep", "2", "--from", source.address]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as backup:
            self.assertIn("they are moving", backup.stderr.readline())
            for node in target, source:
                node.ask("CLUSTER", "SETSLOT", 0, "NODE", target.id)
            self.assertEqual(backup.wait(), 0)
        self.assertEqual(sorted(path.name[:4] for path in backups.iterdir())[:-1], ["1-by", "2002"])
        single = cluster.server(DARTER, ["--maxmemory", "500kb", "--maxmemory-policy", "allkeys-lru"])
        self.assertRegex(tool("restore", backups, "--server", single.address, status=1), "maxmemory.*Only a part")
        single.ask("CONFIG", "SET", "maxmemory", 0)
        tool("restore", backups, "--server", single.address, "--replace")
        self.assertEqual((single.ask("GET", key), single.ask("DBSIZE")), ("value", 3001))

    def test_the_backup_of_one_node_displaces_no_complete_one(self) -> None:
        cluster = self.filled([DARTER] * 2, WRITES)
        backups, single, node = cluster.folder / "backups", cluster.server(DARTER), cluster.nodes[0].address
        for year, options, status in (2001, ["--cluster"], 0), (2002, [], 3):
            tool("backup", backups, "--from", node, *options, status=status)
            max(backups.iterdir()).rename(backups / f"{year}-01-01T00-00-00Z")
        self.assertIn("only a part", tool("restore", backups, "--server", single.address, status=1))
        tool("restore", max(backups.iterdir()), "--server", single.address)
        tool("backup", backups, "--from", node, "--cluster", "--keep", 2)
        self.assertIn("2001-01-01", tool("check", backups))

    def test_a_restore_names_the_library_or_key_that_it_cannot_write(self) -> None:
        cluster = self.new_cluster()
        source, target = cluster.server(DARTER, ["--rdbcompression", "no"]), cluster.server(DARTER, ["--proto-max-bulk-len", "1mb"])
        source.ask("SET", "large", "x" * 5_000_000)
        source.ask("FUNCTION", "LOAD", LIBRARY)
        target.ask("FUNCTION", "LOAD", LIBRARY.replace("return 1", "return 2"))
        tool("backup", backups := cluster.folder / "backups", "--from", source.address)
        self.assertIn("kept", tool("restore", backups, "--server", target.address, status=1))
        self.assertEqual(target.ask("FCALL", "one", 0), 2)
        self.assertRegex(tool("restore", backups, "--server", target.address, "--replace", status=1), '"large".*bulk')

    def test_a_log_with_other_databases_fits_only_a_single_server(self) -> None:
        cluster = self.new_cluster()
        cluster.form([DARTER])
        source, target, backups = cluster.server(DARTER, ["--appendonly", "yes"]), cluster.server(DARTER), cluster.folder / "backups"
        source.ask("MSET", "a", 1, "b", 2)
        source.ask("MOVE", "b", 5)
        tool("backup", backups, "--files", "--from", source.address)
        self.assertIn("database 5", tool("restore", backups, "--server", cluster.nodes[0].address, status=1))
        self.assertEqual(cluster.nodes[0].ask("DBSIZE"), 0)
        tool("restore", backups, "--server", target.address)
        self.assertEqual(target.ask("DEBUG", "DIGEST"), source.ask("DEBUG", "DIGEST"))

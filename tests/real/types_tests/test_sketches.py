"""Cuckoo filters, count-min sketches, top-k lists and t-digests in whole servers, compared with exact counts."""

import bisect
import contextlib
import random
from collections import Counter

from cluster_nodes import DARTER, PATIENCE, Node, until
from common import SPREAD, WithServers, catch_up, restart
from resp_link import Link, ReplyError, slot_of

# Each type has a sketch that overflows, a small one, and one that is saved in parts.
SIZES = (16, 500, 200_000)


class Model:
    """Sends random writes, and knows the exact contents."""

    def __init__(self, link: Link, seed: int, tag: str = ""):
        self.link = link
        self.random = random.Random(seed)
        self.tag = tag
        self.counts = {f"{tag}{kind}{size}": Counter() for kind in ("cf", "cms", "top", "td") for size in SIZES}
        for size in SIZES:
            link.ask("CF.RESERVE", f"{tag}cf{size}", size, "BUCKETSIZE", 3, "EXPANSION", 2)
            link.ask("CMS.INITBYDIM", f"{tag}cms{size}", size, 3)
            link.ask("CMS.INITBYDIM", f"{tag}part{size}", size, 3)
            link.ask("CMS.INCRBY", f"{tag}part{size}", "merged", 1)
            link.ask("TOPK.RESERVE", f"{tag}top{size}", min(size, 300), size, 2, 0.9)
            link.ask("TDIGEST.CREATE", f"{tag}td{size}", "COMPRESSION", min(size, 2000))
        link.ask("TDIGEST.CREATE", f"{tag}part")
        link.ask("TDIGEST.ADD", f"{tag}part", 0, 5000)

    def next_write(self) -> list:
        kind = self.random.choice(("cf", "cms", "top", "td"))
        size = self.random.choice(SIZES)
        key = f"{self.tag}{kind}{size}"
        counts = self.counts[key]
        is_rare = counts.total() > 0 and self.random.random() < 0.2
        items = [self.random.randrange(5000) for _ in range(8)]
        match kind, is_rare:
            case "cf", True:
                item = self.random.choice(list(+counts))
                counts[item] -= 1
                return ["CF.DEL", key, item]
            case "cms", True:
                counts["merged"] += 3
                return ["CMS.MERGE", key, 2, key, f"{self.tag}part{size}", "WEIGHTS", 1, 3]
            case "top", True:
                counts["frequent"] += 100
                return ["TOPK.INCRBY", key, "frequent", 100]
            case "td", True:
                counts.update((0, 5000))
                return ["TDIGEST.MERGE", key, 1, f"{self.tag}part"]
        counts.update(items)
        return {
            "cf": ["CF.INSERT", key, "ITEMS", *items],
            "cms": ["CMS.INCRBY", key, *(word for item in items for word in (item, 1))],
            "top": ["TOPK.ADD", key, *items],
            "td": ["TDIGEST.ADD", key, *items],
        }[kind]

    def write(self, count: int) -> None:
        for _ in range(count):
            match self.random.randrange(6):
                case 0:
                    for words in (["MULTI"], self.next_write(), self.next_write(), ["EXEC"]):
                        self.link.ask(*words)
                case 1:
                    # The script is undone when it reaches a key of another shard that it has not declared.
                    words = self.next_write()
                    self.link.ask("EVAL", f"redis.call(unpack(ARGV)) redis.call('EXISTS', '{self.tag}other')", 1, words[1], *words)
                case _:
                    self.link.ask(*self.next_write())

    def check(self, link: Link) -> None:
        for size in SIZES:
            counts = +self.counts[key := f"{self.tag}cf{size}"]
            assert all(link.ask("CF.MEXISTS", key, *counts)), key
            assert link.ask("CF.INFO", key)[7] == counts.total(), key
            counts = self.counts[key := f"{self.tag}cms{size}"]
            assert link.ask("CMS.INFO", key)[5] == counts.total(), key
            for estimate, count in zip(link.ask("CMS.QUERY", key, *counts), counts.values()):
                assert count <= estimate <= count + 9 * counts.total() / size, key
            counts = self.counts[key := f"{self.tag}top{size}"]
            leader, estimate = link.ask("TOPK.LIST", key, "WITHCOUNT")[:2]
            assert 0.9 * max(counts.values()) <= estimate <= counts[leader], key
            values = sorted(self.counts[key := f"{self.tag}td{size}"].elements())
            assert link.ask("TDIGEST.INFO", key)[13] == len(values), key
            least, median, greatest = map(float, link.ask("TDIGEST.QUANTILE", key, 0, 0.5, 1))
            assert (least, greatest) == (values[0], values[-1]), key
            assert abs(bisect.bisect(values, median) / len(values) - 0.5) < 0.08, key

    def state(self, link: Link) -> dict[str, int]:
        return {key: hash(link.ask("DUMP", key)) for key in self.counts}


class Sketches(WithServers):
    def connect(self, node: Node) -> Link:
        link = self.enterContext(contextlib.closing(Link(node.port, PATIENCE)))
        link.encoding = "latin-1"
        return link

    def test_replica_and_files_equal_the_primary(self) -> None:
        for shards in (1, 16):
            primary = self.server(f"--cores {shards} --holding-cores {shards} --appendonly yes")
            model = Model(self.connect(primary), shards)
            model.write(300)
            replica = self.server(f"--replicaof 127.0.0.1 {primary.port} --cf-max-expansions 1")
            primary.ask("BGREWRITEAOF")
            model.write(200)
            catch_up(replica, primary)
            model.check(self.connect(replica))
            model.write(200)
            catch_up(replica, primary)
            state = model.state(model.link)
            self.assertEqual(model.state(self.connect(replica)), state)
            model.link.ask("SET", "last", 1)
            model.link.ask("WAITAOF", 1, 0, 0)
            restart(primary)
            self.assertEqual(model.state(self.connect(primary)), state)
            model.check(self.connect(primary))

    def test_a_snapshot_holds_the_state_of_its_start(self) -> None:
        node = self.server(SPREAD)
        model = Model(self.connect(node), 2)
        model.write(200)
        state = model.state(model.link)
        node.set("rdb-key-save-delay", 50_000)
        model.link.ask("BGSAVE")
        model.write(200)
        until("the snapshot", lambda: node.figure("rdb_bgsave_in_progress") == 0)
        restart(node)
        self.assertEqual(model.state(self.connect(node)), state)

    def test_the_tier_and_copies_change_no_result(self) -> None:
        tiered = self.server("--tier-dir . --tier-always yes --maxmemory 500mb")
        plain = Model(self.connect(self.server()), 3)
        moved = Model(self.connect(tiered), 3)
        for key in plain.counts:
            plain.write(20)
            moved.write(20)
            moved.link.ask("RESTORE", "copy", 0, moved.link.ask("DUMP", key).encode("latin-1"), "REPLACE")
            moved.link.ask("COPY", "copy", key, "REPLACE")
            until("cold values", lambda: tiered.figure("tier_keys") >= len(plain.counts))
        self.assertEqual(moved.state(moved.link), plain.state(plain.link))

    def test_slots_move_and_merges_stay_in_one(self) -> None:
        self.servers.form([DARTER, DARTER])
        slot = slot_of("{a}")
        source = self.servers.owner(slot)
        target = next(node for node in self.servers.nodes if node is not source)
        model = Model(self.connect(source), 4, "{a}")
        model.write(200)
        state = model.state(model.link)
        # In the other order, the source would refuse the slot until it has deleted the keys of the atomic move.
        self.servers.move_by_keys(slot, source, target)
        self.servers.move_at_once(slot, target, source)
        self.assertEqual(model.state(model.link), state)
        for command in ("CMS.MERGE", "TDIGEST.MERGE"):
            self.assertRaisesRegex(ReplyError, "CROSSSLOT", source.ask, command, "{a}x", 1, "{b}x")

    def test_a_replica_follows_defaults_and_partial_writes(self) -> None:
        primary = self.server("--maxmemory 20mb --cf-bucket-size 1 --cf-initial-size 2 --cf-expansion-factor 8192")
        replica = self.server(f"--replicaof 127.0.0.1 {primary.port}")
        catch_up(replica, primary)
        primary.ask("CF.INSERT", "small", "CAPACITY", 2, "ITEMS", "a")
        self.assertRaisesRegex(ReplyError, "memory to expand", primary.ask, "CF.INSERT", "filter", "ITEMS", *"aaaaab")
        primary.ask("TOPK.RESERVE", "top", 3)
        self.assertRaisesRegex(ReplyError, "increment", primary.ask, "TOPK.INCRBY", "top", "a", 1, "b", -1, "c", 1)
        catch_up(replica, primary)
        self.assertEqual(replica.ask("TOPK.LIST", "top"), ["a"])
        self.assertEqual(replica.ask("CF.MEXISTS", "filter", "a", "b"), [1, 0])
        self.assertEqual(replica.ask("DEBUG", "DIGEST"), primary.ask("DEBUG", "DIGEST"))

    def test_reserved_memory_counts_and_is_evicted(self) -> None:
        node = self.server("--maxmemory 20mb --maxmemory-policy allkeys-lru")
        for number in range(30):
            node.ask("CF.RESERVE", f"cf{number}", 1 << 20)
            node.ask("CMS.INITBYDIM", f"cms{number}", 1 << 18, 1)
            node.ask("TOPK.RESERVE", f"top{number}", 5, 1 << 17, 1, 0.9)
        until("evictions", lambda: 10 <= node.ask("DBSIZE") <= 21)
        self.assertRaisesRegex(ReplyError, "Insufficient memory", node.ask, "CF.RESERVE", "huge", 1 << 25)

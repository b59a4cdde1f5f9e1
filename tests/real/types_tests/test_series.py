"""Time series: a plain model, and rules and queries among shards, nodes, users, files and the tier."""

import concurrent.futures
import contextlib
import math
import os
import random
import statistics
import subprocess
from collections.abc import Iterable
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Node, until
from common import SPREAD, TIER, WithServers, catch_up, restart
from plain_nodes import open_slot, run
from resp_link import Link, ReplyError, slot_of

SEED = os.environ.get("SEED", "1")
AGGREGATORS = {"min": min, "max": max, "sum": sum, "avg": statistics.fmean, "count": len, "var.p": statistics.pvariance}
AGGREGATORS |= {"first": lambda values: values[0], "last": lambda values: values[-1], "range": lambda values: max(values) - min(values)}
POLICIES = {"first": lambda old, _: old, "last": lambda _, new: new, "min": min, "max": max, "sum": lambda old, new: old + new}
RULE = ["TS.CREATE {a}raw CHUNK_SIZE 48 LABELS kind raw", "TS.CREATE {a}sums LABELS kind sums", "TS.CREATERULE {a}raw {a}sums AGGREGATION sum 10"]
RULE += ["TS.MADD {a}raw 1 1 {a}raw 11 2 {a}raw 12 3"]


def is_close(reply: Any, expected: Any) -> bool:
    if isinstance(expected, float):
        return math.isclose(float(reply), expected, abs_tol=1e-6)
    if isinstance(expected, list):
        return isinstance(reply, list) and len(reply) == len(expected) and all(map(is_close, reply, expected))
    return reply == expected


def buckets(samples: Iterable, aggregator: str, duration: int) -> list:
    grouped = {}
    for time, value in samples:
        grouped.setdefault(time - time % duration, []).append(value)
    return [[start, float(AGGREGATORS[aggregator](values))] for start, values in sorted(grouped.items())]


class Series:
    """Raw samples, or the target of a rule. That always holds all but the last bucket of its source."""

    def __init__(self, room: str):
        self.room, self.values, self.source, self.rule = room, {}, None, ()

    def samples(self, is_latest: bool = False) -> list:
        if self.source:
            return buckets(self.source.samples(), *self.rule)[: None if is_latest else -1]
        return [[time, value] for time, value in sorted(self.values.items())]


class Model:
    """Each method without parameters returns random commands with their replies."""

    def __init__(self) -> None:
        self.dice, self.keys, self.now, self.names = random.Random(SEED), {}, 0, 0

    def name(self) -> str:
        self.names += 1
        return f"k{self.names}"

    def raw_key(self) -> str:
        return self.dice.choice([key for key, series in self.keys.items() if not series.source])

    def create(self) -> list:
        source, *targets = keys = [self.name() for _ in range(self.dice.randint(1, 3))]
        self.keys |= {key: Series(self.dice.choice("xyz")) for key in keys}
        form = self.dice.choice(["compressed", "uncompressed"])
        steps = [(f"TS.CREATE {key} CHUNK_SIZE 48 ENCODING {form} LABELS all 1 room {self.keys[key].room}", "OK") for key in keys]
        for key in targets:
            aggregator, duration = self.keys[key].rule = self.dice.choice(list(AGGREGATORS)), self.dice.choice([7, 200])
            self.keys[key].source = self.keys[source]
            steps.append((f"TS.CREATERULE {source} {key} AGGREGATION {aggregator} {duration}", "OK"))
        return steps

    def add(self) -> list:
        words, times = [], []
        for _ in range(self.dice.randint(1, 6)):
            key, value = self.raw_key(), self.dice.randrange(-999, 999) / 8
            self.now += self.dice.randint(1, 3)
            self.keys[key].values[self.now] = value
            words.append(f"{key} {self.now} {value}")
            times.append(self.now)
        return [("TS.MADD " + " ".join(words), times)]

    def add_late(self) -> list:
        key, policy, value = self.raw_key(), self.dice.choice(list(POLICIES)), self.dice.randrange(99) / 4
        values = self.keys[key].values
        time = self.dice.choice([self.dice.randint(0, self.now), self.dice.choice([0, *values])])
        values[time] = POLICIES[policy](values[time], value) if time in values else value
        return [(f"TS.ADD {key} {time} {value} ON_DUPLICATE {policy}", time)]

    def increase(self) -> list:
        values = self.keys[key := self.raw_key()].values
        values[self.now] = values.get(max(values, default=0), 0) + 1.5
        return [(f"TS.INCRBY {key} 1.5 TIMESTAMP {self.now}", self.now)]

    def delete(self) -> list:
        key, start = self.raw_key(), max(0, self.now - self.dice.randrange(600))
        deleted = [self.keys[key].values.pop(time) for time in range(start, start + 91) if time in self.keys[key].values]
        return [(f"TS.DEL {key} {start} {start + 90}", len(deleted))]

    def change_key(self) -> list:
        key, new = self.dice.choice(list(self.keys)), self.name()
        series = self.keys[key]
        if len(self.keys) > 9:
            for target in self.keys.values():
                if target.source is series:
                    target.values, target.source = dict(target.samples()), None
            del self.keys[key]
            return [self.dice.choice([(f"DEL {key}", 1), (f"SET {key} text", "OK"), (f"MOVE {key} 1", 1)])]
        match self.dice.randrange(6):
            case 0:
                return self.create()
            case 1:
                self.keys[new] = Series(series.room)
                self.keys[new].values = dict(series.samples())
                return [(f"COPY {key} {new}", 1)]
            case 2:
                series.room = self.dice.choice("xyz")
                return [(f"TS.ALTER {key} LABELS all 1 room {series.room}", "OK")]
        self.keys[new] = self.keys.pop(key)
        return [(f"RENAME {key} {new}", "OK")]

    def query(self) -> list:
        start, latest, order = self.dice.randint(0, self.now), self.dice.choice(["", "LATEST"]), self.dice.choice(["", "REV"])
        aggregation = self.dice.choice([(), (self.dice.choice(list(AGGREGATORS)), self.dice.choice([5, 300]))])
        options = f"{start} {start + 700} {latest} COUNT 20" + (" AGGREGATION {} {}".format(*aggregation) if aggregation else "")

        def shown(samples: list) -> list:
            return samples[:: -1 if order else 1][:20]

        def result(key: str) -> list:
            samples = [sample for sample in self.keys[key].samples(bool(latest)) if start <= sample[0] <= start + 700]
            return buckets(samples, *aggregation) if aggregation else samples

        key, found = self.dice.choice(list(self.keys)), sorted(key for key, series in self.keys.items() if series.room != "z")
        sums = buckets((sample for key in found for sample in result(key)), "sum", 1)
        steps = [(f"TS.{order}RANGE {key} {options}", shown(result(key))), ("TS.QUERYINDEX all=1 room!=z", found)]
        steps += [(f"TS.M{order}RANGE {options} FILTER room=(x,y)", [[key, [], shown(result(key))] for key in found])]
        steps += [(f"TS.M{order}RANGE {options} FILTER room=(x,y) GROUPBY all REDUCE sum", [["all=1", [], shown(sums)]] * bool(found))]
        steps += [(f"TS.MGET {latest} FILTER all=1 room=(x,y)", [[key, [], [[], *self.keys[key].samples(bool(latest))][-1]] for key in found])]
        return [self.dice.choice(steps)]

    def steps(self) -> list:
        kinds = [self.add, self.query] * 4 + [self.add_late, self.add_late, self.increase, self.delete, self.change_key]
        return [step for kind in [self.create] * (len(self.keys) < 5) + self.dice.choices(kinds, k=4) for step in kind()]


def pipeline(link: Link, lines: list[str]) -> list:
    link.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())
    return [link.read() for _ in lines]


def fill(node: Node, key: str, count: int) -> None:
    for first in range(0, count, 20_000):
        node.ask("EVAL", f"for time = {first}, {min(count, first + 20_000) - 1} do redis.call('ts.add', KEYS[1], time, time % 1000 / 7) end", 1, key)


class TimeSeries(WithServers):
    def connect(self, node: Node) -> Link:
        return self.enterContext(contextlib.closing(Link(node.port, PATIENCE)))

    def play(self, model: Model, node: Node) -> None:
        link = self.connect(node)
        for number in range(100):
            lines, expected = map(list, zip(*model.steps()))
            if number % 4 == 0:
                replies = pipeline(link, ["MULTI", *lines, "EXEC"])[-1]
            elif number % 4 == 1:
                # A key of another shard that the script does not declare makes the server undo its writes, and run it again.
                calls = ", ".join(f"redis.call{tuple(line.split())}" for line in lines)
                keys = [word for line in lines for word in line.split() if word[0] == "k"][: model.dice.choice([1, 99])]
                replies = link.ask("EVAL", f"local replies = {{{calls}}} redis.call('get', 'far{number}') return replies", len(keys), *keys)
            else:
                replies = pipeline(link, lines)
            for line, reply, wanted in zip(lines, replies, expected, strict=True):
                self.assertTrue(is_close(reply, wanted), f"round {number}: {line}: {reply} instead of {wanted}")

    def compare(self, options: str) -> Node:
        model, primary = Model(), self.server(f"{options} --appendonly yes")
        self.play(model, primary)
        replica = self.server(f"{options} --replicaof 127.0.0.1 {primary.port}")
        for preamble in ("", "yes", "no"):
            if preamble:
                primary.set("aof-use-rdb-preamble", preamble)
                primary.ask("BGREWRITEAOF")
            self.play(model, primary)
            until("the rewrite", lambda: primary.figure("aof_rewrite_in_progress") + primary.figure("aof_rewrite_scheduled") == 0)
            catch_up(replica, primary)
            self.assertEqual(replica.ask("DEBUG", "DIGEST"), primary.ask("DEBUG", "DIGEST"))
            restart(primary)
            catch_up(replica, primary)
            expected = [[key, [], series.samples(True)] for key, series in sorted(model.keys.items())]
            for node in (primary, replica):
                self.assertTrue(is_close(node.ask("TS.MRANGE", "-", "+", "LATEST", "FILTER", "all=1"), expected))
        return primary

    def test_one_shard(self) -> None:
        self.compare("--cores 1")

    def test_sixteen_shards(self) -> None:
        self.assertEqual(self.compare(SPREAD).figure("darter_holding_cores"), 16)

    def test_moving_partitions(self) -> None:
        self.compare("--cores 5 --shuffle-cores-us 2000")

    def test_cold_values(self) -> None:
        self.assertGreater(self.compare(TIER).figure("tier_reads"), 0)

    def assert_rule_goes_on(self, port: int, time: int = 20) -> None:
        self.assertEqual(run(port, [f"TS.ADD {{a}}raw {time} 5", "TS.GET {a}sums", "TS.QUERYINDEX kind=sums"]), [time, [time - 10, "5"], ["{a}sums"]])

    def test_rules_change_while_others_write(self) -> None:
        primary = self.server(SPREAD)
        replica = self.server(f"--cores 3 --holding-cores 3 --replicaof 127.0.0.1 {primary.port}")
        catch_up(replica, primary)
        run(primary.port, [f"TS.CREATE raw{number} CHUNK_SIZE 48" for number in range(4)])

        def change_rules() -> None:
            link = self.connect(primary)
            for number in range(60):
                lines = [f"TS.CREATE new{number}", f"TS.CREATERULE raw{number % 4} new{number} AGGREGATION sum 2", f"RENAME new{number} sums{number}"]
                pipeline(link, ["MULTI", *lines, "EXEC"] if number % 3 == 0 else lines)
                if number >= 4:
                    link.ask("TS.DELETERULE", f"raw{number % 4}", f"sums{number - 4}")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            changes = pool.submit(change_rules)

            def write(number: int) -> None:
                link, start = self.connect(primary), 0
                while not changes.done():
                    start = pipeline(link, [f"TS.ADD raw{number} {start + step} 1" for step in range(1, 20)])[-1]

            list(pool.map(write, range(4)))
        changes.result()
        catch_up(replica, primary)
        self.assertEqual(replica.ask("DEBUG", "DIGEST"), primary.ask("DEBUG", "DIGEST"))
        self.assertTrue(any(run(replica.port, [f"TS.GET sums{number}" for number in range(60)])))

    def test_a_replica_gets_the_times_and_defaults_of_its_primary(self) -> None:
        primary = self.server("--ts-retention-policy 99999 --ts-duplicate-policy SUM --ts-encoding uncompressed --ts-chunk-size-bytes 64")
        replica = self.server(f"--replicaof 127.0.0.1 {primary.port}")
        catch_up(replica, primary)
        run(primary.port, ["TS.ADD a * 1 LABELS x y", "TS.MADD a * 1 missing * 1 a * 2", "TS.INCRBY b 1", "TS.DECRBY b 3 TIMESTAMP *"] * 30)
        catch_up(replica, primary)
        self.assertEqual(replica.ask("DEBUG", "DIGEST"), primary.ask("DEBUG", "DIGEST"))
        self.assertEqual([replica.ask("TS.INFO", "b")[at] for at in (9, 13, 15, 17)], [99999, 64, "uncompressed", "sum"])
        self.assertRaisesRegex(ReplyError, "TS.CREATERULE", primary.set, "ts-compaction-policy", "avg:1m:1h")

    def test_old_chunks_go_to_the_tier(self) -> None:
        node = self.server("--tier-dir . --tier-always yes")
        node.ask("TS.CREATE", "long", "LABELS", "a", "b")
        fill(node, "long", 200_000)
        until("cold chunks", lambda: node.ask("MEMORY", "USAGE", "long") < 300_000)
        node.set("tier-max-load", "400kb")
        self.assertRaisesRegex(ReplyError, "tier-max-load", node.ask, "TS.RANGE", "long", "-", "+")
        reads = ["TS.RANGE long - + AGGREGATION count 150000", "TS.MRANGE 70007 + COUNT 1 FILTER a=b", "TS.RANGE long 5 5"]
        expected = [[[0, "149990"], [150000, "50000"]], [["long", [], [[70007, "1"]]]], [[5, "9"]]]
        reads += ["TS.RANGE long - + AGGREGATION count 10 COUNT 1", "TS.REVRANGE long - + FILTER_BY_TS 7 190014 AGGREGATION sum 999999"]
        expected += [[[0, "10"]], [[0, "3"]]]
        self.assertEqual(run(node.port, ["TS.ADD long 5 9 ON_DUPLICATE last", "TS.DEL long 99000 99009", *reads]), [5, 10, *expected])
        self.assertEqual(node.figure("tier_blocking_reads"), 0)
        node.ask("SAVE")
        restart(node)
        self.assertEqual(run(node.port, reads), expected)

    def test_a_snapshot_has_the_series_of_its_start(self) -> None:
        node = self.server("--cores 2")
        node.ask("TS.CREATE", "long", "CHUNK_SIZE", 48)
        fill(node, "long", 40_000)
        digest = node.ask("DEBUG", "DIGEST")
        pipeline(self.connect(node), ["BGSAVE", *(f"TS.DEL long {time} {time + 9}" for time in range(39_990, 0, -100))])
        until("the snapshot", lambda: node.figure("rdb_bgsave_in_progress") == 0)
        restart(node)
        self.assertEqual(node.ask("DEBUG", "DIGEST"), digest)

    def test_long_queries_let_other_clients_go_on(self) -> None:
        node = self.server("--cores 1")
        run(node.port, ["TS.ADD long 0 1 LABELS a b", "TS.ADD long 3000000 1"])
        other = self.connect(node)
        for query in ("TS.RANGE long - + AGGREGATION sum 1 EMPTY", "TS.MRANGE - + AGGREGATION sum 1 EMPTY FILTER a=b"):
            self.connect(node).socket.sendall(f"SET state running\r\n{query}\r\nSET state ended\r\n".encode())
            while not (state := other.ask("GETDEL", "state")):
                pass
            self.assertEqual(state, "running")
            other.ask("CLIENT", "KILL", "TYPE", "normal")
            other.ask("DEL", "state")

    def test_retention_frees_chunks_in_any_order_of_samples(self) -> None:
        node = self.server("")
        link = self.connect(node)
        for form in ["compressed", "uncompressed"]:
            for batch in [1, 2, 4, 16]:
                key = f"{form}{batch}"
                node.ask("TS.CREATE", key, "RETENTION", 20, "CHUNK_SIZE", 128, "ENCODING", form)
                pipeline(link, [f"TS.ADD {key} {time ^ (batch - 1)} {time / 7}" for time in range(1600)])
                info = node.ask("TS.INFO", key)
                self.assertLess(info[info.index("chunkCount") + 1], 16, key)

    def test_rules_skip_nan_as_ranges_do(self) -> None:
        link, dice = self.connect(self.server("")), random.Random(SEED)
        for name in [*AGGREGATORS, "twa"]:
            lines = [f"TS.CREATE {name} CHUNK_SIZE 48", f"TS.CREATE to{name}", f"TS.CREATERULE {name} to{name} AGGREGATION {name} 10"]
            lines += [f"TS.ADD {name} {time} {dice.choice(['nan', dice.randrange(99)])}" for time in sorted(dice.sample(range(900), 250))]
            lines += [f"TS.ADD {name} 1000 1", f"TS.RANGE {name} 0 999 AGGREGATION {name} 10", f"TS.RANGE to{name} - +"]
            *_, computed, stored = pipeline(link, lines)
            self.assertTrue(is_close(stored, [[time, float(value)] for time, value in computed]), (name, stored, computed))

    def test_memory_follows_retention_and_eviction(self) -> None:
        node = self.server("--maxmemory 2mb --maxmemory-policy allkeys-lru")
        node.ask("TS.CREATE", "recent", "RETENTION", 1000)
        fill(node, "recent", 40_000)
        self.assertLess(node.ask("MEMORY", "USAGE", "recent"), 20_000)
        node.ask("DEL", "recent")
        pipeline(self.connect(node), [f"TS.ADD s{number} 1 1 LABELS all 1 id {number}" for number in range(6000)])
        node.set("maxmemory", 0)
        kept = sorted(node.ask("KEYS", "*"))
        self.assertTrue(1000 < len(kept) < 5000, len(kept))
        self.assertEqual(node.ask("TS.QUERYINDEX", "all=1"), kept)
        node.ask("DEL", *kept[1:])
        self.assertLess(node.figure("used_memory_data"), 200_000)

    def test_any_node_answers_for_the_cluster_while_slots_move(self) -> None:
        self.servers.form([DARTER] * 3, [DARTER])
        nodes = self.servers.nodes
        run(nodes[0].plain, [*RULE, *(f"TS.ADD s{number} 1 1 LABELS all 1" for number in range(60)), "ACL SETUSER few on nopass +@all ~s1?"])
        query = "TS.MRANGE - + FILTER all=1 GROUPBY all REDUCE sum"
        self.assertEqual(run(nodes[0].port, ["AUTH few x", "TS.QUERYINDEX all=1"])[1], [f"s1{digit}" for digit in range(10)])
        self.assertRegex(run(nodes[0].port, ["AUTH few x", query])[1], "^-NOPERM")
        self.assertRegex(run(nodes[0].port, ["MULTI", query, "EXEC"])[2], "^-CROSSSLOT")
        self.assertRegex(run(nodes[0].port, ["TS.CREATERULE s1 s2 AGGREGATION sum 1"])[0], "^-CROSSSLOT")
        slots = [slot for slot in (slot_of(f"s{number}") for number in range(24)) if self.servers.owner(slot) is nodes[0]]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            moves = pool.submit(lambda: [self.servers.moves()[number % 2](slot, nodes[0], nodes[1]) for number, slot in enumerate(slots)])
            while not moves.done():
                self.assertEqual([run(node.port, [query]) for node in nodes], [[[["all=1", [], [[1, "60"]]]]]] * 4)
        moves.result()
        for move, target, time in zip(self.servers.moves(), nodes, [20, 30]):
            move(slot_of("a"), self.servers.owner(slot_of("a")), target)
            self.assert_rule_goes_on(target.port, time)

    def test_no_bucket_is_lost_between_two_nodes(self) -> None:
        self.servers.form([DARTER] * 2)
        slot = slot_of("a")
        source = self.servers.owner(slot)
        target = next(node for node in self.servers.nodes if node is not source)
        near = next(key for key in "bcdefgh" if self.servers.owner(slot_of(key)) is source)
        run(source.port, [*RULE, f"TS.CREATE {near}"])
        for line in (f"TS.CREATERULE {{a}}raw {near} AGGREGATION sum 1", f"RENAME {{a}}sums {near}"):
            self.assertRegex(run(source.plain, [line])[0], "same slot")
        for first, time in [("{a}sums", 20), ("{a}raw", 30)]:
            open_slot(slot, source, target, [first])
            holder = target if first == "{a}raw" else source
            for line in (f"TS.ADD {{a}}raw {time} 5", "TS.DEL {a}raw 1 1"):
                self.assertRegex(run(holder.port, ["ASKING", line])[1], "^-TRYAGAIN")
            self.servers.move_by_keys(slot, source, target)
            self.assert_rule_goes_on(target.port, time)
            source, target = target, source

    def test_an_import_refuses_a_rule_that_a_cluster_would_end(self) -> None:
        self.servers.form([DARTER] * 2)
        target, source = self.servers.nodes[0], self.server()
        run(source.port, [line.replace("{a}", "") for line in RULE])
        words = [DARTER, "import", f"127.0.0.1:{source.port}", "--to", f"127.0.0.1:{target.port}", "--once", "--watch", "0"]
        ended = subprocess.run(words, check=False, capture_output=True, text=True, timeout=PATIENCE)
        self.assertNotEqual(ended.returncode, 0)
        self.assertIn("same slot", ended.stdout + ended.stderr)

    def test_an_import_keeps_the_rules_that_dump_leaves_out(self) -> None:
        source, target = self.server(), self.server(SPREAD)
        run(source.port, [*RULE, "SET other 1", "ACL SETUSER default -psync -sync"])
        for options in (["--once", "--watch", "0"], ["--verify"]):
            subprocess.run([DARTER, "import", f"127.0.0.1:{source.port}", "--to", f"127.0.0.1:{target.port}", *options], check=True, capture_output=True, timeout=PATIENCE)
        self.assert_rule_goes_on(target.port)
        link = self.connect(target)
        link.encoding = "latin-1"
        link.ask("RESTORE", "{a}raw", 0, link.ask("DUMP", "{a}raw").encode("latin-1"), "REPLACE")
        self.assertEqual(link.ask("TS.INFO", "{a}raw")[22:24], ["rules", []])

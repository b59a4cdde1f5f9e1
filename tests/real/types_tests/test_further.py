"""LMOVEM, BLMOVEM, SUNIONCARD, SDIFFCARD, the caps of XREAD and XREADGROUP, and CL.THROTTLE, compared with plain models."""

import contextlib
import os
import random
from collections import defaultdict
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Node, until
from common import SPREAD, TIER, WithServers, catch_up, restart
from resp_link import Link, ReplyError, slot_of

SEED = os.environ.get("SEED", "1")
# The first two keys of each type share a slot.
LISTS, SETS, STREAMS, BUCKETS = ([f"{{{tag}}}{kind}{number}" for number, tag in enumerate("aabc")] for kind in "lsxt")
ENDS = ["LEFT", "RIGHT"]
SMALL_NODES = "--list-max-listpack-size 3 --stream-node-max-entries 2 --set-max-listpack-entries 8 --set-max-intset-entries 8"
# Seconds in which a bucket regains a token: none returns during a test.
PERIOD = 100_000


def size_of(reply: Any) -> int:
    """Bytes of a reply in RESP2."""
    if isinstance(reply, list):
        return len(f"*{len(reply)}\r\n") + sum(map(size_of, reply))
    return len("*-1\r\n" if reply is None else f"${len(reply)}\r\n{reply}\r\n")


class Model:
    """Each method without parameters returns a random command and its reply."""

    def __init__(self) -> None:
        self.dice = random.Random(SEED)
        self.lists, self.sets, self.streams = defaultdict(list), defaultdict(set), defaultdict(dict)
        # For each stream: the last delivered id, and the number of deliveries of each pending id.
        self.delivered, self.pending = defaultdict(int), defaultdict(dict)
        self.taken_tokens = defaultdict(int)
        self.last_id = 0

    def words(self, count: int) -> list[str]:
        return [self.dice.choice(["", "", "w", "_\r\n", "long" * 20]) + str(self.dice.randrange(30)) for _ in range(count)]

    def push(self) -> tuple:
        key, elements = self.dice.choice(LISTS), self.words(self.dice.randint(1, 4))
        self.lists[key] += elements
        return ["RPUSH", key, *elements], len(self.lists[key])

    def move_arguments(self, counts: list[int]) -> list:
        options = [self.dice.choice(["COUNT", "EXACTLY"]), self.dice.choice(counts), self.dice.choice(["OBO", "BULK"])]
        return [*self.dice.choices(LISTS, k=2), *self.dice.choices(ENDS, k=2), *(options if self.dice.randrange(8) else [])]

    def moved(self, source: str, target: str, pop_end: str, push_end: str, selector="COUNT", count=1, order="OBO") -> list | None:
        elements = self.lists[source]
        if len(elements) < (count if selector == "EXACTLY" else 1):
            return None
        in_source_order = elements[:count] if pop_end == "LEFT" else elements[-count:]
        one_by_one = []
        for _ in in_source_order:
            one_by_one.insert(0 if push_end == "LEFT" else len(one_by_one), elements.pop(0 if pop_end == "LEFT" else -1))
        block = one_by_one if order == "OBO" else in_source_order
        self.lists[target] = block + self.lists[target] if push_end == "LEFT" else self.lists[target] + block
        return block

    def move(self) -> tuple:
        arguments = self.move_arguments([1, 2, 3, 7, 20, 50, 2**63 - 1])
        return ["LMOVEM", *arguments], self.moved(*arguments)

    def expire(self) -> tuple:
        key = self.dice.choice(LISTS)
        return ["EXPIRE", key, PERIOD], int(bool(self.lists[key]))

    def add_members(self) -> tuple:
        key, members = self.dice.choice(SETS), self.words(3)
        added = set(members) - self.sets[key]
        self.sets[key] |= added
        return ["SADD", key, *members], len(added)

    def count_members(self) -> tuple:
        keys = self.dice.choices([*SETS, "missing"], k=self.dice.choice([1, 2, 2, 3, 14]))
        name, options, combine = self.dice.choice([("SUNIONCARD", [], set.union), ("SUNIONCARD", ["APPROX"], set.union), ("SDIFFCARD", [], set.difference)])
        count, limit = len(combine(*(self.sets[key] for key in keys))), self.dice.choice([0, 0, 2, 9, 60])
        return [name, len(keys), *keys, *options, "LIMIT", limit], min(count, limit or count)

    def add_entry(self) -> tuple:
        key = self.dice.choice(STREAMS)
        self.last_id += 1
        self.streams[key][self.last_id] = self.words(2)
        return ["XADD", key, self.last_id, *self.streams[key][self.last_id]], f"{self.last_id}-0"

    def delete_entry(self) -> tuple:
        key = self.dice.choice(STREAMS)
        number = self.dice.choice([1, *self.pending[key]])
        return ["XDEL", key, number], int(self.streams[key].pop(number, None) is not None)

    def read(self) -> tuple:
        keys, is_member = self.dice.choices(STREAMS, k=self.dice.randint(1, 4)), self.dice.random() < 0.5
        is_new = is_member and self.dice.random() < 0.4
        positions = [">" if is_new else self.dice.randint(0, self.last_id) for _ in keys]
        choices = [("COUNT", self.dice.randint(1, 3)), ("MAXCOUNT", self.dice.randint(3, 14)), ("MAXSIZE", self.dice.randint(1, 1200))]
        options = dict(self.dice.sample(choices, self.dice.randint(1, 3)))
        name = ["XREADGROUP", "GROUP", "g", "c"] if is_member else ["XREAD"]
        command = [*name, *(word for option in options.items() for word in option), "STREAMS", *keys, *positions]
        return command, self.entries(keys, positions, options, is_member) or None

    def entries(self, keys: list[str], positions: list, options: dict[str, int], is_member: bool) -> list:
        """Adds one entry after the other to the reply, until it would exceed a cap."""
        reply, total = [], 0

        def is_too_much(longer: list, entries: int) -> bool:
            return total > 0 and (entries > options.get("MAXCOUNT", entries) or size_of(longer) > options.get("MAXSIZE", 2**63))

        for key, position in zip(keys, positions):
            is_history = is_member and position != ">"
            after = self.delivered[key] if position == ">" else position
            numbers = [number for number in (self.pending if is_history else self.streams)[key] if number > after]
            earlier, found = reply, []
            if is_history and not numbers:
                if is_too_much([*reply, [key, []]], total + 1):
                    return reply
                reply = [*reply, [key, []]]
            for number in numbers[: options.get("COUNT")]:
                found = [*found, [f"{number}-0", self.streams[key].get(number)]]
                if is_too_much([*earlier, [key, found]], total + 1):
                    return reply
                reply, total = [*earlier, [key, found]], total + 1
                if is_member and number in self.streams[key]:
                    self.delivered[key] = max(number, self.delivered[key])
                    self.pending[key][number] = self.pending[key].get(number, 0) + 1
        return reply

    def throttle(self) -> tuple:
        """The reply lacks the two durations."""
        key, quantity = self.dice.choice(BUCKETS), self.dice.randrange(6)
        is_limited = self.taken_tokens[key] + quantity > 30
        if not is_limited:
            self.taken_tokens[key] += quantity
        return ["CL.THROTTLE", key, 29, 1, PERIOD, quantity], [int(is_limited), 30, 30 - self.taken_tokens[key]]

    def step(self) -> tuple:
        rare = [self.push, self.expire, self.add_members, self.count_members, self.delete_entry, self.throttle]
        return self.dice.choice(rare + [self.move, self.read, self.add_entry, self.add_entry] * 3)()


class Further(WithServers):
    def connect(self, port: int) -> Link:
        return self.enterContext(contextlib.closing(Link(port, PATIENCE)))

    def primary(self, options: str) -> Node:
        node = self.server(f"--appendonly yes --appendfsync always {SMALL_NODES} {options}")
        if options == SPREAD:
            until("16 holders", lambda: node.figure("darter_holding_cores") == 16)
        return node

    def replicas(self, primary: Node) -> list[Node]:
        """A Darter, and a Redis that knows none of these commands."""
        replicas = [self.server(f"--replicaof 127.0.0.1 {primary.port}", program) for program in (DARTER, "redis-server")]
        for replica in replicas:
            catch_up(replica, primary)
        return replicas

    def state(self, node: Node) -> list:
        ask = self.connect(node.port).ask
        pending = [[entry[0] for entry in ask("XPENDING", key, "g", "-", "+", 9999)] for key in STREAMS if ask("EXISTS", key)]
        return [[ask("LRANGE", key, 0, -1) for key in LISTS], pending, ask("MGET", *BUCKETS), [ask("PEXPIRETIME", key) for key in LISTS + BUCKETS]]

    def assert_copies(self, model: Model, primary: Node, replicas: list[Node]) -> None:
        state = self.state(primary)
        self.assertEqual(state[0], [model.lists[key] for key in LISTS])
        for replica in replicas:
            catch_up(replica, primary)
            self.assertEqual(self.state(replica), state)
        self.assertEqual(primary.figure("sync_full"), len(replicas))
        restart(primary)
        self.assertEqual(self.state(primary), state)

    def compare(self, options: str) -> None:
        model, primary = Model(), self.primary(options)
        replicas, link = self.replicas(primary), self.connect(primary.port)
        for key in STREAMS:
            link.ask("XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
        for number in range(1500):
            command, expected = model.step()
            if number % 4 == 0:
                link.ask("MULTI")
                link.ask(*command)
                (reply,) = link.ask("EXEC")
            elif number % 4 == 1:
                # A key of another shard that the script does not declare makes the server undo the command, and run it again.
                keys = [word for word in command if word in LISTS + SETS + STREAMS + BUCKETS]
                script = f"local reply = redis.call(unpack(ARGV)) redis.call('get', 'far{number}') return reply"
                reply = link.ask("EVAL", script, len(keys), *keys, *command)
            else:
                reply = link.ask(*command)
            self.assertEqual(reply[:3] if command[0] == "CL.THROTTLE" else reply, expected, f"step {number}: {command}")
        for key in STREAMS:
            deliveries = {int(entry[0].removesuffix("-0")): entry[3] for entry in link.ask("XPENDING", key, "g", "-", "+", 9999)}
            self.assertEqual(deliveries, model.pending[key])
        if options == TIER:
            self.assertGreater(primary.figure("tier_reads"), 0)
        self.assert_copies(model, primary, replicas)

    def test_one_shard(self) -> None:
        self.compare("--cores 1")

    def test_sixteen_shards(self) -> None:
        self.compare(SPREAD)

    def test_cold_values(self) -> None:
        self.compare(TIER)

    def serve(self, model: Model, waiters: dict[Link, list], changed: str) -> None:
        """Keys serve in the order of their changes, each its clients in order of arrival."""
        keys = [changed]
        while keys:
            for link, arguments in list(waiters.items()):
                if arguments[0] == keys[0] and (block := model.moved(*arguments)):
                    self.assertEqual(link.read(), block, waiters.pop(link))
                    if arguments[1] not in keys:
                        keys.append(arguments[1])
            keys.pop(0)

    def test_blocked_moves(self) -> None:
        for options in ("--cores 1", SPREAD, TIER):
            model, primary, waiters = Model(), self.primary(options), {}
            replicas, links = self.replicas(primary), [self.connect(primary.port) for _ in range(9)]
            for _ in range(300):
                link, *idle = (link for link in links if link not in waiters)
                if idle and model.dice.random() < 0.5:
                    arguments = model.move_arguments([1, 2, 4, 7])
                    link.socket.sendall(" ".join(map(str, ["BLMOVEM", *arguments[:4], 0, *arguments[4:], "\r\n"])).encode())
                    waiters[link] = arguments
                    self.serve(model, waiters, arguments[0])
                    until("the clients to block", lambda: primary.figure("blocked_clients") == len(waiters))
                elif model.dice.random() < 0.5 and model.lists[key := model.dice.choice(LISTS)]:
                    self.assertEqual(link.ask("BLMPOP", 0, 1, key, "LEFT", "COUNT", 9), [key, model.lists[key][:9]])
                    del model.lists[key][:9]
                else:
                    command, expected = model.push()
                    self.assertEqual(link.ask(*command), expected)
                    self.serve(model, waiters, command[1])
            self.assert_copies(model, primary, replicas)

    def test_a_large_move_is_logged_in_parts(self) -> None:
        model, primary = Model(), self.primary(SPREAD)
        replicas = self.replicas(primary)
        model.lists[LISTS[0]] = [str(number) * 20_000 for number in range(100)]
        primary.ask("RPUSH", LISTS[0], *model.lists[LISTS[0]])
        arguments = [LISTS[0], LISTS[2], "LEFT", "LEFT", "COUNT", 99, "BULK"]
        self.assertEqual(primary.ask("LMOVEM", *arguments), model.moved(*arguments))
        self.assert_copies(model, primary, replicas)
        self.assertRegex(replicas[1].fields("INFO", "commandstats")["cmdstat_lpush"], "^calls=4,")

    def test_moves_that_another_server_has_logged_are_replayed(self) -> None:
        node = self.primary(SPREAD)
        node.stop()
        lines = ["RPUSH a 1 2 3 4 5 6", "LMOVEM a b LEFT LEFT", "LMOVEM a b LEFT LEFT EXACTLY 2 OBO", "BLMOVEM a b RIGHT RIGHT 0 COUNT 2 BULK"]
        with next(node.folder.glob("**/*.incr.aof")).open("a") as file:
            for words in map(str.split, lines):
                file.write(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words))
        restart(node)
        self.assertEqual(node.ask("LRANGE", "b", 0, -1), list("32156"))

    def test_maxsize_reads_little_of_a_cold_stream(self) -> None:
        node = self.server("--tier-dir . --tier-always yes")
        node.ask("EVAL", "for id = 1, 4000 do redis.call('xadd', KEYS[1], id, 'f', string.rep('v', 1000)) end", 1, "x")
        node.ask("XGROUP", "CREATE", "x", "g", 2000)
        node.set("tier-max-load", "400kb")
        until("the stream to go cold", lambda: node.figure("tier_live_bytes") > 3_900_000)
        self.assertRaisesRegex(ReplyError, "tier-max-load", node.ask, "XREAD", "STREAMS", "x", 1000)
        member = "XREADGROUP GROUP g c"
        for head, position in [("XREAD", 1000), (member, ">"), (member, 0), (f"{member} CLAIM 0", ">"), (f"{member} CLAIM 999999", ">")]:
            ((_, entries),) = node.ask(*head.split(), "MAXSIZE", 42_200, "STREAMS", "x", position)
            self.assertEqual(len(entries), 40, head)

    def test_a_large_union_is_estimated(self) -> None:
        node = self.server()
        for number, key in enumerate(SETS):
            node.ask("SADD", key, *range(number * 15_000, number * 15_000 + 20_000))
        self.assertEqual(node.ask("SUNIONCARD", 4, *SETS), 65_000)
        self.assertAlmostEqual(node.ask("SUNIONCARD", 4, *SETS, "APPROX"), 65_000, delta=1300)
        self.assertEqual(node.ask("SUNIONCARD", 4, *SETS, "LIMIT", 25_000, "APPROX"), 25_000)

    def test_random_arguments_get_a_reply_and_errors_change_nothing(self) -> None:
        dice, link = random.Random(SEED), self.connect(self.server().port)
        lines = ["RPUSH l 1 2", "SADD s 1", "XADD x * f v", "XGROUP CREATE x g 0", "LMOVEM l m LEFT RIGHT EXACTLY 2 OBO", "CL.THROTTLE t 9 1 99999 1"]
        lines += ["BLMOVEM m l RIGHT LEFT 0 COUNT 2 BULK", "SUNIONCARD 2 s s APPROX LIMIT 1", "SDIFFCARD 2 s s LIMIT 1"]
        lines += ["XREAD MAXSIZE 99 MAXCOUNT 2 STREAMS x x 0 +", "XREADGROUP GROUP g c MAXSIZE 99 CLAIM 0 MAXCOUNT 2 STREAMS x x > 0"]
        strange = [[], [""], [0], [-1], [2**63 - 1], [-(2**63)], [2**64], [10**10], ["COUNT"], ["MAXSIZE"], ["STREAMS"], [1, 1], ["s"]]
        # Within one script nothing blocks or expires.
        script = """local function dump() local all = '' for _, key in ipairs(KEYS) do all = all .. (redis.call('dump', key) or '-') end return all end
            local before, reply = dump(), redis.pcall(unpack(ARGV)) return type(reply) ~= 'table' or not reply.err or dump() == before"""
        for line in lines:
            link.ask(*line.split())
        for _ in range(1500):
            words = dice.choice(lines).split()
            for _ in range(dice.randrange(3)):
                at = dice.randint(1, len(words))
                words[at : at + 1] = dice.choice(strange)
            self.assertEqual(link.ask("EVAL", script, 5, *"lmsxt", *words), 1, words)

    def test_a_cluster_and_its_plain_port(self) -> None:
        self.servers.form([DARTER] * 2)
        owner = self.servers.owner(slot_of("a"))
        (other,) = (node for node in self.servers.nodes if node is not owner)
        waiter, plain = self.connect(other.plain), self.connect(other.plain)
        waiter.socket.sendall(b"BLMOVEM {a}l {a}m LEFT LEFT 0 EXACTLY 2 OBO\r\n")
        until("the client to block", lambda: owner.figure("blocked_clients") == 1)
        for line in ("RPUSH {a}l 1", "RPUSH {a}l 2 3", "SADD {a}s 1 2", "XADD a 1 f v", "XADD a 2 f v"):
            plain.ask(*line.split())
        self.assertEqual(waiter.read(), ["2", "1"])
        replies = {"LMOVEM {a}l {a}m LEFT LEFT": ["3"], "SUNIONCARD 2 {a}s {a}m2": 2, "SDIFFCARD 2 {a}s {a}m2": 2}
        replies |= {"XREAD MAXSIZE 1 STREAMS a {a}m2 0 0": [["a", [["1-0", ["f", "v"]]]]], "CL.THROTTLE {a}t 0 1 10": [0, 1, 0, -1, 10]}
        for line, expected in replies.items():
            self.assertEqual(plain.ask(*line.split()), expected)
            self.assertRaisesRegex(ReplyError, "^MOVED", other.ask, *line.split())
            if "{a}m" in line:
                self.assertRaisesRegex(ReplyError, "^CROSSSLOT", owner.ask, *line.replace("{a}m", "b").split())

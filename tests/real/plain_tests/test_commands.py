"""Commands through every server of a cluster and of a group, while nothing fails."""

import contextlib
import hashlib
import itertools
import random
import re
import socket
import subprocess

from cluster_nodes import DARTER, PATIENCE, TARGET, until
from common import A, B, C, Client, PlainTest, await_figure, encode, forwarding
from outages import frozen
from plain_nodes import Servers
from resp_link import tag_of

# `@` stands for a hash tag, and `#` for a number.
STEPS = [
    "SET @s #", "GET @s", "INCR @s", "MGET @s @t", "MSET @s # @t #", "DEL @s @l", "RENAME @s @t", "LPUSH @s x", "RPUSH @l #", "LRANGE @l 0 -1",
    "RPUSH @l #;BLPOP @l 0", "BLMOVE @none @l LEFT LEFT 0.001", "BLPOP @l soon", "HSET @h f #", "HGETALL @h", "ZADD @z #.5 m", "ZSCORE @z m",
    "SADD @set #", "SMEMBERS @set", "XREAD STREAMS @x 0", "XADD @x 1-* f #", "PING", "ECHO #", "GET", "UNKNOWN", "EXEC", "DBSIZE",
    "SETRANGE @big 100000 #;GET @big", "SET @t " + "x" * 50_000, "MULTI;INCR @s;PING;GET @t;BLPOP @none 0;EXEC", "MULTI;INCR @s;DISCARD",
    "MULTI;INCR @s;GET;EXEC", "MULTI;EXEC", "MULTI;WATCH @s;MULTI;EXEC", "WATCH @s;WATCH @t;MULTI;INCR @s;EXEC",
    "WATCH @s;SET @s #;MULTI;INCR @s;EXEC", "WATCH @s;SET @s #;UNWATCH;MULTI;INCR @s;EXEC", "WATCH @s;SET @s #;MULTI;EXEC",
    "WATCH @s;MULTI;GET;EXEC", "EVAL \"return redis.call('incr', KEYS[1])\" 1 @n", "EVAL \"return #\" 0", f"EVALSHA {'f' * 40} 1 @s",
    "EVAL \"redis.call('incr', KEYS[1]) return {err='MOVED 1 127.0.0.1:1'}\" 1 @n", "EVAL \"return {ok='a\\r\\n?LATER'}\" 1 @n",
    "EVAL \"return {err='a\\r\\n?LATER'}\" 1 @n", "EVAL \"return {big_number='1\\r\\n?LATER'}\" 1 @n", "PUBLISH channel #", "OBJECT ENCODING @h",
]  # fmt: skip


class Anywhere:
    """Tests for both. `owner` has the keys with the tag A, `replica` copies them, and `front` is neither."""

    def setUp(self) -> None:
        for node in self.servers.primaries():
            node.ask("FLUSHALL")
        self.client = self.connect(self.front)

    def log_in(self, at_front: str, at_owner: str) -> Client:
        """A client of `front` whose user has these rules on the two servers."""
        for node, rules in (self.front, at_front), (self.owner, at_owner):
            node.ask("ACL", "SETUSER", "limited", "reset", "on", ">word", "+@all", *rules.split())
            self.addCleanup(node.ask, "ACL", "DELUSER", "limited")
        client = self.connect(self.front)
        self.assertEqual(client("AUTH limited word"), "OK")
        return client

    def test_a_forwarded_wait_ends_with_its_permission(self) -> None:
        waits = [f"BLPOP {A}q 0", f"BLMOVE {A}q {A}r LEFT LEFT 0", f"BZPOPMIN {A}q 0", f"XREAD BLOCK 0 STREAMS {A}q $"]
        for line, change in zip(waits, itertools.cycle(["resetkeys", "-@blocking"])):
            client = self.log_in("~*", "~*")
            client.send(line)
            await_figure(self.owner, "blocked_clients", 1)
            self.front.ask("ACL", "SETUSER", "limited", "-@admin")
            self.assertIn("user=limited", self.front.ask("CLIENT", "LIST"))
            self.front.ask("ACL", "SETUSER", "limited", change)
            with contextlib.suppress(ConnectionResetError):
                self.assertEqual(client.replies.read(), b"")
            await_figure(self.owner, "blocked_clients", 0)

    def configure(self, node, name: str, value: str) -> None:
        self.addCleanup(node.set, *node.ask("CONFIG", "GET", name))
        node.set(name, value)

    def test_random_pipelines_get_the_replies_of_a_single_server(self) -> None:
        dice, single = random.Random(1), self.servers.server(DARTER)
        self.configure(self.replica, "plain-local-reads", "yes")
        self.configure(self.owner, "plain-ordered", "no")
        for node, protocol in ((node, protocol) for node in self.servers.nodes for protocol in (2, 3)):
            client, model = self.connect(node), self.enterContext(contextlib.closing(Client(single.port, PATIENCE)))
            self.assertEqual(client(f"HELLO {protocol}", "PING"), model(f"HELLO {protocol}", "PING"))
            for _ in range(15):
                steps = [step.replace("@", dice.choice((A, B, C))) for step in dice.choices(STEPS, k=dice.randint(1, 30))]
                lines = ";".join(steps).replace("#", str(dice.randrange(100))).split(";")
                for line, reply, expected in zip(lines, client.all(*lines), model.all(*lines)):
                    self.assertEqual(reply, expected, f"{line[:80]} through {node}")

    def test_it_looks_like_a_single_primary(self) -> None:
        client = self.connect(self.replica)
        self.assertLessEqual({"redis_mode:standalone", "cluster_enabled:0", "role:master"}, set(client("INFO").split()))
        self.assertEqual(client("HELLO")[8:12], ["mode", "standalone", "role", "master"])
        self.assertEqual(client("ROLE")[0], "master")
        self.assertIn("cluster support disabled", client("CLUSTER SLOTS"))
        for line in ("MONITOR", "SYNC", "FORWARD RESUME", "REPLICAOF NO ONE"):
            self.assertIn("Use the main port", client(line))
        self.assertRegex(client("MULTI", f"SET {A} 1", "CLIENT REPLY OFF", "EXEC"), "EXECABORT.*main port")
        client.send("CLIENT REPLY SKIP", f"INCR {A}")
        self.assertEqual(client(f"INCR {A}"), 2)

    def test_a_blocked_client_delays_no_other_and_leaves_nothing_behind(self) -> None:
        number = self.client("CLIENT ID")
        ends = {f"RPUSH {A} job": [A, "job"], f"CLIENT UNBLOCK {number}": None}
        ends[f"CLIENT UNBLOCK {number} ERROR"] = "-UNBLOCKED client unblocked via CLIENT UNBLOCK"
        for line, reply in ends.items():
            self.client.send(f"BLPOP {A} 0", "PING")
            await_figure(self.owner, "blocked_clients", 1)
            self.assertEqual(self.connect(self.front)(line), 1)
            self.assertEqual((self.client.read(), self.client.read()), (reply, "PONG"))
        clients = [self.connect(self.front) for _ in range(100)]
        for client in clients:
            client.send(f"WATCH {A}w", f"BLPOP {A} 0")
        await_figure(self.owner, "blocked_clients", len(clients))
        for client in clients:
            client.close()
        await_figure(self.owner, "blocked_clients", 0)
        await_figure(self.owner, "watching_clients", 0)

    def test_a_watch_fails_with_its_link(self) -> None:
        self.client(f"WATCH {A}")
        self.owner.ask("CLIENT", "KILL", "NAME", "plain-port")
        until("the link's end", lambda: self.client(f"GET {A}") is None)
        self.assertEqual(self.client.all(f"WATCH {A}2", "MULTI", f"INCR {A}", "EXEC", f"GET {A}"), ["OK", "OK", "QUEUED", None, None])

    def test_messages_reach_subscribers_of_all_servers(self) -> None:
        for prefix in ("", "s"):
            clients = [self.connect(node) for node in self.servers.nodes]
            for client in clients:
                self.assertEqual(client("HELLO 3", f"{prefix}subscribe {A}"), (">", [f"{prefix}subscribe", A, 1]))
            for node in self.servers.nodes:
                self.connect(node)(f"{prefix}publish {A} {node.port}")
                for client in clients:
                    self.assertEqual(client.read(), (">", [f"{prefix}message", A, str(node.port)]))
            for client in clients:
                self.assertEqual(client(f"{prefix}unsubscribe"), (">", [f"{prefix}unsubscribe", A, 0]))
        await_figure(self.owner, "pubsubshard_channels", 0)

    def test_scripts_and_functions_are_loaded_once_for_all_servers(self) -> None:
        name = self.client('SCRIPT LOAD "return 1"')
        self.client("FUNCTION LOAD REPLACE \"#!lua name=l\nredis.register_function('f', function() return 2 end)\"")
        for tag in (A, B, C):
            self.assertEqual(self.connect(self.replica).all(f"EVALSHA {name} 1 {tag}", f"FCALL f 1 {tag}"), [1, 2])
        self.client(f'EVAL "return 3" 1 {C}')
        run = f"EVALSHA {hashlib.sha1(b'return 3').hexdigest()} 1 {A}"
        for lines, reply in (([run], 3), (["MULTI", run, "EXEC"], [3]), ([f"WATCH {A}", "MULTI", run, "EXEC"], [3])):
            self.owner.ask("SCRIPT", "FLUSH")
            self.assertEqual(self.client(*lines), reply)
        self.assertRegex(self.client("SCRIPT FLUSH", run), "^-NOSCRIPT")

    def test_a_script_is_killed_through_any_server(self) -> None:
        self.configure(self.owner, "busy-reply-threshold", "10")
        for node in (self.front, self.owner):
            self.client.send(f'EVAL "while true do end" 1 {A}')
            other = self.connect(node)
            until("the kill", lambda: other("SCRIPT KILL") == "OK")
            self.assertIn("killed", self.client.read())

    def test_a_paused_write_delays_no_read(self) -> None:
        self.owner.ask("CLIENT", "PAUSE", 2000 * PATIENCE, "WRITE")
        self.addCleanup(self.owner.ask, "CLIENT", "UNPAUSE")
        with forwarding(self.front, 1):
            self.client.send(f"INCR {A}")
        self.assertEqual({self.connect(self.front)(f"GET {A}") for _ in range(20)}, {None})
        self.owner.ask("CLIENT", "UNPAUSE")
        self.assertEqual(self.client.read(), 1)

    def test_all_keys_are_found(self) -> None:
        self.assertIsNone(self.client("RANDOMKEY"))
        keys = sorted(f"{tag}{number}" for number in range(300) for tag in ("", A))
        self.client(*(f"SET {key} 1" for key in keys))
        self.assertEqual((self.client("DBSIZE"), sorted(self.client("KEYS *"))), (len(keys), keys))
        self.assertIn(self.client("RANDOMKEY"), keys)
        clients = [self.connect(node) for node in self.servers.nodes]
        for count in (1, 100):
            cursor, found = None, []
            while cursor != "0":
                cursor, more = clients[len(found) % len(clients)](f"SCAN {cursor or 0} COUNT {count}")
                found += more
            self.assertEqual(sorted(found), keys)
        self.assertRegex(self.client(f"SCAN {2**63}"), "^-ERR invalid cursor")

    def test_wait_counts_the_replicas_of_the_owner(self) -> None:
        for client in (self.client, self.connect(self.owner)):
            self.assertEqual(client(f"INCR {A}", f"WAIT {self.copies} 0"), self.copies)
            with frozen(self.replica):
                self.assertLess(client(f"INCR {A}", f"WAIT {self.copies} 50"), self.copies)
            self.assertEqual(client("WAITAOF 0 0 1"), [0, 0])

    def test_local_reads_see_the_own_writes(self) -> None:
        client = self.connect(self.replica)

        def is_local() -> bool:
            before = self.replica.figure("total_forwarded_commands")
            client(f"GET {A}")
            return self.replica.figure("total_forwarded_commands") == before

        self.assertFalse(any(is_local() for _ in range(20)))
        self.configure(self.replica, "plain-local-reads", "yes")
        for number in range(1, 301):
            self.assertEqual((client(f"INCR {A}"), client(f"GET {A}")), (number, str(number)))
            if number % 30 == 0:
                until("a local read", is_local)

    def test_users_keep_their_permissions(self) -> None:
        for node in self.servers.nodes:
            node.ask("ACL", "SETUSER", "app", "on", ">secret", f"~{A}app*", "+set", "+eval")
            self.addCleanup(node.ask, "ACL", "DELUSER", "app", "local")
        self.assertEqual(self.client("AUTH app secret", f"SET {A}app 1"), "OK")
        self.assertRegex(self.client(f"GET {A}app"), "^-NOPERM")
        self.assertRegex(self.client(f"EVAL \"redis.call('set', '{A}other', 1)\" 1 {A}app"), "^-.*ACL failure")
        self.assertEqual(self.client("RESET", f"EXISTS {A}other"), 0)
        self.front.ask("ACL", "SETUSER", "local", "on", ">one", "~*", "+@all")
        self.owner.ask("ACL", "SETUSER", "local", "on", ">other", "~*", "+@all")
        self.assertRegex(self.client("AUTH local one", f"GET {A}"), "^-ERR Can't forward.*other passwords")

    def test_the_owner_locks_users_out_although_links_are_open(self) -> None:
        for node in self.servers.nodes:
            self.addCleanup(node.ask, "ACL", "DELUSER", "shop0", "shop1", "shop2")
        for number, (before, change) in enumerate(((">old", "off"), (">old", "<old"), ("nopass", ">new"))):
            user = f"shop{number}"
            for node in self.servers.nodes:
                node.ask("ACL", "SETUSER", user, "on", ">new", before, "~*", "+@all")
            self.assertEqual(self.client(f"HELLO 2 AUTH {user} old", f"BLPOP {A}none 0.001", f"SET {A} before"), "OK")
            self.owner.ask("ACL", "SETUSER", user, change)
            for client in (self.client, self.connect(self.front)):
                for reply in client.all(f"AUTH {user} old", f"SET {A} after", f"DEL {A}", f"BLPOP {A}none 0")[1:]:
                    self.assertRegex(reply, "^-ERR Can't forward.*WRONGPASS", change)
        self.assertEqual(self.client("AUTH shop1 new", f"GET {A}"), "before")

    def test_a_password_is_in_no_log(self) -> None:
        nodes = (self.front, self.owner)
        for node in nodes:
            node.ask("ACL", "SETUSER", "quiet", "on", ">unseen1", "~*", "+@all")
            self.addCleanup(node.ask, "ACL", "DELUSER", "quiet")
            for name, value in (("loglevel", "debug"), ("slowlog-log-slower-than", "0"), ("commandlog-request-larger-than", "0")):
                self.configure(node, name, value)
        self.front.ask("ACL", "SETUSER", "quiet", ">unseen2")
        (monitor := self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE))))("MONITOR")
        self.assertRegex(self.client("AUTH quiet unseen2", f"GET {A}"), "WRONGPASS")
        self.assertEqual(self.client("AUTH quiet unseen1", f"SET {A} last"), "OK")
        while '"last"' not in (line := monitor.read()):
            self.assertNotIn("unseen", line)
        for node in nodes:
            logs = [node.ask(*line.split()) for line in ("SLOWLOG GET -1", "COMMANDLOG GET -1 large-request", "ACL LOG", "CLIENT LIST")]
            self.assertNotIn("unseen", str(logs) + node.log.read_text())

    def test_a_long_pipeline_is_answered_after_a_half_close(self) -> None:
        self.client.socket.sendall(b"".join(encode(f"APPEND {tag} {'x' * 500}") for tag in (A, B, C)) * 400)
        self.assertEqual([self.client.read() for _ in range(1200)][-3:], [200_000] * 3)
        self.client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        self.client.send(f"STRLEN {A}", f"DEL {C}")
        self.client.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(self.client.replies.read(), b":200000\r\n:1\r\n")

    def test_redis_benchmark(self) -> None:
        self.configure(self.front, "plain-split", "yes")
        command = f"redis-benchmark -h 127.0.0.1 -p {self.front.plain} -q -n 320 -c 5 -P 16 -r 1000"
        subprocess.run(command.split(), check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE)


class InCluster(Anywhere, PlainTest):
    copies = 1

    @classmethod
    def setUpClass(cls) -> None:
        cls.servers = cls.enterClassContext(Servers(TARGET / "real/plain/cluster"))
        cls.servers.form([DARTER] * 3, [DARTER])
        cls.owner, cls.front, _, cls.replica = cls.servers.nodes

    def test_what_cannot_be_atomic_is_refused(self) -> None:
        lines = [f"MSETNX {A} 1 {B} 2", f"RENAME {A} {C}", f"BLPOP {A} {B} 0", f"WATCH {A} {C}", f"EVAL return 2 {A} {B}", f"MULTI;MSET {A} 1 {B};EXEC"]
        lines += [f"MULTI;SET {A} 1;RENAME {A} {B};EXEC", f"WATCH {A};MULTI;SET {B} 1;EXEC"]
        for split, more in (("no", [f"MSET {A} 1 {B} 2", f"MGET {A} {B}", f"DEL {A} {B}", f"MULTI;DEL {A};DEL {B};EXEC", "FLUSHALL"]), ("yes", [])):
            self.configure(self.front, "plain-split", split)
            for line in lines + more:
                self.assertRegex(self.client(*line.split(";")), "^-CROSSSLOT", line)
        self.assertEqual(self.client("DBSIZE"), 0)
        self.assertRegex(self.client("SELECT 1"), "not allowed in cluster mode")

    def test_slots_of_one_node_go_together(self) -> None:
        for node in self.servers.nodes:
            self.assertEqual(self.connect(node)(f"MSET {A} 1 {tag_of(100)} 2", f"MGET {tag_of(100)} {A}"), ["2", "1"])

    def test_scripts_use_all_slots_of_one_node(self) -> None:
        body = "redis.call('incr', ARGV[1]) redis.call('incr', ARGV[2]) return redis.call('mget', ARGV[1], ARGV[2])"
        self.client(f"FUNCTION LOAD REPLACE \"#!lua name=two\nredis.register_function('two', function(_, ARGV) {body} end)\"")
        calls = ("FCALL two", f'EVAL "{body}"', f'EVAL "#!lua\n{body}"', f'EVAL "#!lua flags=allow-cross-slot-keys\n{body}"')
        for node, call, other in itertools.product((self.owner, self.front), calls, map(tag_of, (1, 100, 1000))):
            client = self.connect(node)
            for declared in (f"2 {A} {other}", f"1 {A}"):
                line = f"{call} {declared} {A} {other}"
                self.assertEqual(client(f"DEL {A} {other}", line), ["1", "1"], line)
                self.assertEqual(client("MULTI", f"INCR {other}", line, "EXEC"), [2, ["2", "3"]], line)
        with contextlib.closing(Client(self.owner.port, PATIENCE)) as main:
            self.assertRegex(main(f"FCALL two 1 {A} {A} {other}"), "same slot")

    def test_commands_are_split_on_request(self) -> None:
        self.configure(self.front, "plain-split", "yes")
        lines = [f"MSET {A} 0 {B} 2 {C} 3 {A} 1", f"MGET {C} {A} none {B} {C}", f"EXISTS {A} {B} {A}", f"DEL {A} {B}", "FLUSHALL", "DBSIZE"]
        self.assertEqual(self.client.all(*lines), ["OK", ["3", "1", None, "2", "3"], 3, 2, "OK", 0])
        self.configure(self.owner, "maxmemory", "1")
        self.assertRegex(self.client(f"MSET {A} 1 {B} 2"), "^-UNCERTAIN Only some parts.*OOM")

    def test_writes_keep_their_order_over_nodes_unless_that_is_turned_off(self) -> None:
        other = self.connect(self.front)
        for ordered, seen in (("yes", None), ("no", "no")):
            self.configure(self.front, "plain-ordered", ordered)
            self.client(f"GET {A}")
            with frozen(self.owner):
                with forwarding(self.front, 1):
                    self.client.send(f"SET {A} 1", f"SET {B} {ordered}")
                self.assertEqual(other(f"GET {B}"), seen)
            self.assertEqual([self.client.read(), self.client.read()], ["OK", "OK"])

    def test_a_hanging_node_delays_only_its_keys_and_takes_bounded_memory(self) -> None:
        clients, requests = [self.connect(self.front) for _ in range(3)], encode(f"SET {A} {'x' * 1000}") * 100_000
        for client in clients:
            client(f"GET {A}")
            client.socket.settimeout(0.5)
        before = self.front.figure("used_memory")
        with frozen(self.owner):
            for client in clients:
                self.assertRaises(TimeoutError, client.socket.sendall, requests)
            self.assertEqual(self.client.all(f"INCR {B}", f"INCR {C}"), [1, 1])
            # One turn delivers all that a socket has buffered, which the kernel decides. Then no more is read.
            received = sum(map(int, re.findall(r"qbuf(?:-free)?=(\d+)", self.front.ask("CLIENT", "LIST"))))
            self.assertLess(self.front.figure("used_memory") - before - received, 16 << 20)
            # Clients that give up leave their requests on the link.
            for _ in range(200):
                with forwarding(self.front, 1):
                    (client := self.connect(self.front)).send(f"SET {A} {'x' * 500_000}")
                self.front.ask("CLIENT", "KILL", "LADDR", f"127.0.0.1:{self.front.plain}")
            self.assertLess(self.front.figure("used_memory") - before, 50 << 20)
        self.owner.ask("CLIENT", "KILL", "NAME", "plain-port")


class InGroup(Anywhere, PlainTest):
    copies = 2

    @classmethod
    def setUpClass(cls) -> None:
        cls.servers = cls.enterClassContext(Servers(TARGET / "real/plain/group"))
        cls.owner = cls.servers.replicate()
        cls.front, cls.replica = cls.servers.replicate(cls.owner), cls.servers.replicate(cls.owner)
        cls.servers.replicate(cls.front)

    def searches(self, at_front: str, at_owner: str, *lines: str) -> list[str]:
        """The replies for a user with these rules, while there are documents and series with two prefixes."""
        self.client("FLUSHALL")
        for name in "ab":
            self.client(f"FT.CREATE {name} PREFIX 1 {name}: SCHEMA t TEXT", f"HSET {name}:1 t x", f"TS.ADD {name}:s 1 1 LABELS l {name}")
        client = self.log_in(at_front, at_owner)
        return [str(client(*line.split(";"))) for line in lines]

    def test_searches_obey_the_key_rules_of_the_forwarding_server(self) -> None:
        for reply in self.searches("~a:*", "~*", "FT.SEARCH b *", "TS.MGET FILTER l=b", "FT._LIST", "FT.DROPINDEX b DD"):
            self.assertIn("NOPERM", reply)
        self.assertEqual(self.client("EXISTS b:1"), 1)
        for rules in ("~a:*", "~a:*"), ("~a*", "~a:*"), ("%R~*", "~*"):
            self.assertIn("a:1", self.searches(*rules, "FT.SEARCH a *")[0])

    def test_no_rules_of_the_owner_reveal_or_delete_a_denied_key(self) -> None:
        rules = ["", "~a:*", "~b:", "~[a]*", "%W~*", "~a:* (~* +get)", "~a:* (~* +@all db=1)"]
        lines = ["FT.SEARCH b *", "FT.AGGREGATE b * LOAD 1 @__key", "TS.MRANGE - + FILTER l=b", "TS.QUERYINDEX l=b", "FT.DROPINDEX b DD"]
        calls = [form.format(line) for line in lines for form in ("{}", "MULTI;PING;{};EXEC")]
        for at_front, at_owner in itertools.product(rules, ["~*", "~b:*", "%R~*", "~a:* (~b* +@all)"]):
            with self.subTest(at_front=at_front, at_owner=at_owner):
                self.assertNotRegex(" ".join(self.searches(at_front, at_owner, *calls)), "b:[1s]")
                self.assertEqual(self.client("EXISTS b:1"), 1)

    def test_databases_stay_apart(self) -> None:
        replies = self.client.all("SET k 0", "SELECT 1", "GET k", "SET k 1", "SWAPDB 0 1", "GET k")
        self.assertEqual((replies, self.connect(self.front)("GET k")), (["OK", "OK", None, "OK", "OK", "0"], "1"))

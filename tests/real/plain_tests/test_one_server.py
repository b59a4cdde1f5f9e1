"""All servers together must look like one Redis: in replies, scans, counts of subscribers, notifications and invalidations.

`SEED` and `PLAIN_ROUNDS` vary the random commands.
"""

import collections
import contextlib
import itertools
import os
import random
import resource
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from cluster_nodes import DARTER, PATIENCE, open_slot, until
from common import THIRDS, A, B, C, Client, PlainTest, await_figure, forwarding
from outages import frozen

# `@` stands for a hash tag, and `#` for a number.
STEPS = """
SET @s# v; SET @s# v EX 1000; GET @s#; DEL @s#; RENAME @s# @t; APPEND @t #; INCR @n; PERSIST @s#; COPY @n @s#; RPUSH @l #; LPOP @l
LMOVE @l @m LEFT RIGHT; HSET @h f# #; HDEL @h f#; ZADD @z # m#; ZPOPMIN @z; SADD @e #; SMOVE @e @f #; SORT @l STORE @m; XADD @x 1-* f #
MULTI,INCR @n,LPUSH @n x,EXEC; EVAL "return redis.call('ping')" 1 @n; PFADD @p #; SETBIT @b # 1
MSET ALL; MULTI,MSET ALL,EXPIRE @all 1000,PING,GET @all,EXEC; KEYS *s#; DBSIZE; SCAN; HSCAN @large; SSCAN @members
PUBLISH @c #; SPUBLISH @c #; PUBSUB NUMSUB @c none; PUBSUB SHARDNUMSUB @c; PUBSUB NUMPAT; PUBSUB CHANNELS; PUBSUB SHARDCHANNELS
"""
CHANGES = ("SUBSCRIBE @c", "UNSUBSCRIBE @c", "PSUBSCRIBE @*", "PUNSUBSCRIBE @*", "SSUBSCRIBE @c", "SUNSUBSCRIBE @c")
INVALIDATE_ALL = (">", ["invalidate", ("_", "")])


def scan(clients: Iterator[Client], command: str) -> set[str]:
    """A whole iteration, with a cursor that is printed as Lua does."""
    cursor, found = None, set()
    while cursor != 0:
        text, more = next(clients)(f"{command} {cursor or 0:.14g} COUNT 150")
        cursor = float(text)
        found.update(more)
    return found


def by_channel(messages: list) -> dict:
    """The payloads of each channel. Messages of different servers have no order."""
    sorted_out = collections.defaultdict(list)
    for *channel, payload in messages:
        sorted_out[tuple(channel)].append(payload)
    return {channel: sorted(payloads) for channel, payloads in sorted_out.items()}


def invalidation(key: str) -> tuple:
    return ">", ["invalidate", [key]]


class OneServer:
    """Tests for both. `owner` has the keys with the tag A, `replica` copies them, and `front` is neither."""

    def compare_with_redis(self, disturbance: contextlib.AbstractContextManager, left_out: str = "") -> None:
        dice = random.Random(os.environ.get("SEED", "1"))
        redis = self.servers.server(os.environ.get("REDIS8_SERVER") or "redis-server")
        model, *models = (self.enterContext(contextlib.closing(Client(redis.port, PATIENCE))) for _ in range(1 + len(self.servers.nodes)))
        clients, subscribers = ([self.connect(node) for node in self.servers.nodes] for _ in range(2))
        any_client = (dice.choice(clients) for _ in itertools.count())
        for client in (model, self.connect(self.front)):
            for tag in (A, B, C):
                words = " ".join(f"w{number}" for number in range(1200))
                client(f"HSET {tag}large {words}", f"SADD {tag}members {words}", *(f"SET {tag}{n} 1" for n in range(200)))
            self.assertEqual(client("CONFIG SET notify-keyspace-events KEA"), "OK")
        for subscriber in subscribers + models:
            subscriber("PSUBSCRIBE __key*")
        steps = [step for step in STEPS.strip().replace("\n", "; ").split("; ") if step != left_out]
        with disturbance:
            for _ in range(100 * int(os.environ.get("PLAIN_ROUNDS", 3))):
                tag, at = dice.choice((A, B, C)), dice.randrange(len(models))
                change = dice.choice(CHANGES).replace("@", tag)
                self.assertEqual(subscribers[at](change), models[at](change))
                step = dice.choice(steps).replace("ALL", f"{A}all # {B}all # {C}all #").replace("@", tag).replace("#", str(dice.randrange(4)))
                if "SCAN" in step:
                    self.assertEqual(scan(any_client, step), scan(itertools.repeat(model), step), step)
                elif "KEYS" in step or "CHANNELS" in step:
                    self.assertCountEqual(next(any_client)(step), model(step), step)
                else:
                    self.assertEqual(next(any_client).all(*step.split(",")), model.all(*step.split(",")), step)
                for ours, theirs in zip(subscribers, models):
                    theirs.send("PING")
                    expected = list(iter(theirs.read, ["pong", ""]))
                    self.assertEqual(by_channel([ours.read() for _ in expected]), by_channel(expected), step)

    def test_expiries_reach_all_subscribers_also_after_a_switch(self) -> None:
        subscribers = [self.connect(node) for node in self.servers.nodes]
        for node, subscriber in zip(self.servers.nodes, subscribers):
            node.set("notify-keyspace-events", "Egx")
            subscriber("PSUBSCRIBE __keyevent@0__:*")
        client = self.connect(self.replica)
        for change in (lambda: None, self.switch):
            change()
            for subscriber in subscribers:
                subscriber("UNSUBSCRIBE c", "SUBSCRIBE c")
            until("all subscribers", lambda: client("PUBSUB NUMSUB c") == ["c", len(subscribers)])
            client(f"SET {A} 1 PX 1")
            for subscriber in subscribers:
                self.assertEqual([subscriber.read()[2][15:] for _ in range(2)], ["expire", "expired"])
        subscribers.pop().close()
        until("one subscriber less", lambda: client("PUBLISH c x") == len(subscribers))

    def test_a_subscriber_learns_that_the_owner_denies_its_channel(self) -> None:
        for node in self.servers.nodes:
            node.ask("ACL", "SETUSER", "app", "on", ">word", "allchannels", "+@all")
        early, late = self.connect(self.front), self.connect(self.front)
        self.assertEqual(early("AUTH app word", "SUBSCRIBE __keyevent@0__:del")[2], 1)
        self.owner.ask("ACL", "SETUSER", "app", "resetchannels")
        self.assertRegex(early.read(), "^-NOPERM")
        self.assertRegex(late("AUTH app word", "SUBSCRIBE __keyevent@0__:set"), "^-NOPERM")

    def test_a_subscriber_that_may_have_missed_messages_is_closed(self) -> None:
        lines = ("SUBSCRIBE c", "SUBSCRIBE __keyevent@0__:del", "PSUBSCRIBE *")
        unaffected, *dependent = clients = [self.connect(self.front) for _ in lines]
        for client, line in zip(clients, lines):
            client(line)
        asker = self.connect(self.owner)
        until("the subscribers", lambda: asker.all("PUBSUB NUMPAT", "PUBSUB CHANNELS __*") == [1, ["__keyevent@0__:del"]])
        self.owner.ask("CLIENT", "KILL", "NAME", "plain-port")
        for client in dependent:
            self.assertRegex(client.read(), "^-ERR Messages from .* lost")
            self.assertRaises(ConnectionResetError, client.read)
        self.assertEqual(unaffected("PING"), ["pong", ""])

    def test_a_subscriber_that_was_confirmed_without_its_owner_is_closed(self) -> None:
        operator, unaffected, dependent = map(self.connect, (self.owner, self.front, self.front))
        self.assertEqual(operator("CONFIG SET maxclients 1"), "OK")
        self.assertEqual([unaffected("SUBSCRIBE c")[2], dependent("SUBSCRIBE __keyevent@0__:del")[2]], [1, 1])
        operator("CONFIG SET maxclients 100")
        self.assertRegex(dependent.read(), "^-ERR Messages from .* lost")
        self.assertEqual(unaffected("PING"), ["pong", ""])

    def test_the_messages_of_a_client_keep_their_order(self) -> None:
        self.check_order_of_messages("WATCH @;MULTI;PUBLISH c #;EXEC", "EVAL \"redis.call('publish', 'c', ARGV[1])\" 1 @ #")

    def check_order_of_messages(self, *further_ways: str) -> None:
        dice = random.Random(os.environ.get("SEED", "1"))
        client, subscribers = self.connect(self.front), [self.connect(node) for node in self.servers.nodes]
        for subscriber in subscribers:
            subscriber("SUBSCRIBE c")
        ways = ("PUBLISH c #", "MULTI;INCR @;PUBLISH c #;EXEC", *further_ways)
        numbers = list(map(str, range(80)))
        steps = [dice.choice(ways).replace("@", dice.choice((A, B, C))).replace("#", number) for number in numbers]
        client(*";".join(steps).split(";"))
        for subscriber in subscribers:
            self.assertEqual([subscriber.read()[2] for _ in numbers], numbers)

    def test_a_frozen_server_keeps_no_client_from_subscribing(self) -> None:
        with frozen(self.owner):
            self.assertEqual(self.connect(self.front)("SUBSCRIBE c"), ["subscribe", "c", 1])
        client = self.connect(self.owner)
        until("the subscriber", lambda: client("PUBSUB NUMSUB c") == ["c", 1])

    def test_cached_keys_are_invalidated_in_all_modes(self) -> None:
        writer = self.connect(self.owner)
        modes = {
            "": [f"GET {A}in"],
            "NOLOOP": [f"GET {A}out", f"SET {A}out 1", f"MGET {A}in {C}in"],
            "OPTIN": ["CLIENT CACHING YES", "MULTI", f"GET {A}in", "EXEC", f"GET {A}out"],
            "OPTOUT": ["CLIENT CACHING NO", f"GET {A}out", f"EVAL \"return redis.call('get', KEYS[1])\" 1 {A}in"],
            f"BCAST PREFIX {A}i": [],
        }
        for node, (mode, reads) in itertools.product(self.servers.nodes, modes.items()):
            client, older, target = (self.connect(node) for _ in range(3))
            client("HELLO 3", f"CLIENT TRACKING ON {mode}")
            older(f"CLIENT TRACKING ON {mode} REDIRECT {target('CLIENT ID')}")
            target("SUBSCRIBE __redis__:invalidate")
            for reader, receiver, message in (client, client, invalidation(f"{A}in")), (older, target, ["message", "__redis__:invalidate", [f"{A}in"]]):
                reader("PING", *reads)
                writer(f"SET {A}out 1", f"SET {A}in 1")
                self.assertEqual(receiver.read(), message, f"{mode} through {node}")
                reader.close()
        await_figure(self.owner, "tracking_clients", 0)

    def test_a_cache_is_emptied_if_invalidations_may_be_missing(self) -> None:
        client = self.connect(self.front)
        client("HELLO 3", "CLIENT TRACKING ON", f"GET {A}")
        self.owner.ask("CLIENT", "KILL", "NAME", "plain-port")
        self.assertEqual(client.read(), INVALIDATE_ALL)
        client = self.connect(self.front)
        client("HELLO 3", "CLIENT TRACKING ON", f"GET {A}")
        self.switch()
        # Behind a former primary, each core learns of the new one only from the commands of its own clients.
        self.assertIn(INVALIDATE_ALL, [client(f"GET {A}"), client.read()])

    def test_a_subscription_within_a_transaction_is_counted_at_once(self) -> None:
        publisher = self.connect(self.owner)
        for number in range(10):
            self.connect(self.front)("MULTI", f"SUBSCRIBE c{number}", "EXEC")
            self.assertEqual(publisher(f"PUBLISH c{number} x"), 1)

    def test_a_transaction_names_the_error_of_its_owner(self) -> None:
        self.owner.ask("SET", f"{A}k", "v")
        self.owner.ask("CONFIG", "SET", "maxmemory", 1)
        self.assertRegex(self.connect(self.front)("MULTI", f"SET {A}k w", "EXEC"), "^-EXECABORT .* because of: OOM")

    def test_a_script_waits_for_replicas(self) -> None:
        client = self.connect(self.front)
        self.owner.set("min-replicas-to-write", 9)
        client.send(f"EVAL \"return redis.call('incr', KEYS[1])\" 1 {A}")
        until("a refusal", lambda: self.front.figure("total_forwarding_retries") > 0)
        self.owner.set("min-replicas-to-write", 0)
        self.assertEqual(client.read(), 1)


class InCluster(OneServer, PlainTest):
    def setUp(self) -> None:
        self.servers = self.new_servers()
        self.servers.form([DARTER] * 3, [DARTER])
        self.owner, self.front, self.third, self.replica = self.servers.nodes
        for node in self.servers.nodes:
            node.set("plain-split", "yes", "cluster-allow-replica-migration", "no")

    def switch(self) -> None:
        self.servers.promote(self.replica)

    def empty_the_third(self) -> None:
        self.third.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *next(it[:2] for it in self.third.ask("CLUSTER", "SLOTS") if it[2][1] == self.third.port), "NODE", self.front.id)
        until("the move", lambda: self.servers.is_settled() and self.servers.owner(THIRDS[2]) is self.front)

    @contextlib.contextmanager
    def moving(self, move) -> Iterator[None]:
        """Moves the slot of A back and forth."""
        is_over = threading.Event()

        def run() -> None:
            while not is_over.wait(0.05):
                move(THIRDS[0], self.owner, self.third)
                time.sleep(0.05)
                move(THIRDS[0], self.third, self.owner)

        with ThreadPoolExecutor(1) as pool:
            mover = pool.submit(run)
            try:
                yield
            finally:
                is_over.set()
            mover.result()

    def test_random_commands_while_a_slot_moves_to_an_empty_node(self) -> None:
        self.empty_the_third()
        self.compare_with_redis(self.moving(self.servers.move_at_once))

    def test_random_commands_while_keys_move(self) -> None:
        # MIGRATE has a key on both nodes for a moment.
        self.compare_with_redis(self.moving(self.servers.move_by_keys), left_out="DBSIZE")

    def test_a_frozen_node_delays_the_later_messages_of_its_publishers_only_briefly(self) -> None:
        subscriber, client = self.connect(self.front), self.connect(self.front)
        subscriber("SUBSCRIBE c")
        client("MULTI", f"INCR {C}", "PUBLISH c 1", "EXEC")
        with frozen(self.third):
            self.assertEqual(client("PUBLISH c 2"), 1)
            self.assertEqual(self.front.figure("total_forwarding_timeouts"), 0)
        self.assertEqual(client(f"GET {C}"), "1")

    def test_messages_keep_their_order_in_open_slots(self) -> None:
        self.connect(self.front)(*(f"SET {tag}stays 0" for tag in (A, B, C)))
        for slot, source, target in zip(THIRDS, (self.owner, self.front, self.third), (self.front, self.third, self.owner)):
            open_slot(slot, source, target, [])
        self.check_order_of_messages("MULTI;INCR @stays;PUBLISH c #;EXEC")

    def test_a_weaker_wait_does_not_confirm_a_write(self) -> None:
        self.assertEqual(self.connect(self.front)(f"SET {C} 1", "WAIT 0 0", f"SET {A} 1", "WAIT 1 200"), 0)

    def test_functions_and_flushes_reach_a_primary_without_slots(self) -> None:
        self.empty_the_third()
        client = self.connect(self.front)
        client("FUNCTION LOAD \"#!lua name=l\nredis.register_function('f', function() return 2 end)\"")
        self.assertEqual(self.third.ask("FCALL", "f", 0), 2)
        client(f"SET {A} 1")
        self.third.ask("CLUSTER", "SETSLOT", THIRDS[0], "IMPORTING", self.owner.id)
        self.owner.ask("CLUSTER", "SETSLOT", THIRDS[0], "MIGRATING", self.third.id)
        self.owner.ask("MIGRATE", "127.0.0.1", self.third.port, A, 0, 60_000)
        self.assertEqual(client.all("KEYS *", "DBSIZE", "FLUSHALL", f"GET {A}"), [[A], 1, "OK", None])


class InGroup(OneServer, PlainTest):
    def setUp(self) -> None:
        self.servers = self.new_servers()
        self.owner = self.servers.replicate()
        self.front, self.replica = self.servers.replicate(self.owner), self.servers.replicate(self.owner)

    def switch(self) -> None:
        self.owner.ask("FAILOVER", "TO", "127.0.0.1", self.replica.port)
        until("the switch", lambda: self.replica.primary_port() is None)
        until("one history", lambda: len({node.fields("INFO", "replication")["master_replid"] for node in self.servers.nodes}) == 1)

    def test_random_commands(self) -> None:
        self.servers.replicate(self.front)
        self.compare_with_redis(contextlib.nullcontext())

    def test_a_replica_of_a_replica_finds_the_primary_by_a_transaction(self) -> None:
        client = self.connect(self.servers.replicate(self.front))
        self.assertEqual(client("MULTI", f"SET {A} 1", "EXEC"), ["OK"])

    def test_a_former_primary_invalidates_the_keys_of_a_silent_client(self) -> None:
        clients = [self.connect(self.front) for _ in range(2)]
        for client, mode in zip(clients, ("", "BCAST"), strict=True):
            client("HELLO 3", f"CLIENT TRACKING ON {mode}", f"GET {A}")
        self.switch()
        self.replica.ask("SET", A, 1)
        self.assertEqual([client.read() for client in clients], [invalidation(A)] * 2)

    def test_each_client_has_its_own_limit_of_replies(self) -> None:
        for node in self.servers.nodes:
            node.set("client-output-buffer-limit", "normal 1mb 0 0")
        clients = [self.connect(self.front) for _ in range(40)]
        clients[0]("SETRANGE page 499999 x", "SETRANGE book 20000000 x")
        with frozen(self.owner), forwarding(self.front, len(clients)):
            for client in clients:
                client.send("GET book" if client is clients[0] else "GET page")
        self.assertEqual({len(client.read()) for client in clients[1:]}, {500_000})
        await_figure(self.front, "client_output_buffer_limit_disconnections", 1)
        self.assertEqual(self.front.figure("total_forwarding_retries"), 0)

    def test_a_read_does_not_wait_for_the_confirmation_of_another_client(self) -> None:
        for node in self.servers.nodes:
            node.set("replicas-before-reply", 2, "replicas-before-reply-timeout", 2000 * PATIENCE)
        writer, reader = self.connect(self.front), self.connect(self.front)
        self.assertEqual(writer.all("GET n", "INCR n", "GET n"), [None, 1, "1"])
        with frozen(self.replica):
            writer.send("INCR n")
            until("the write", lambda: reader("GET n") == "2")
        self.assertEqual(writer.read(), 2)

    def test_links_leave_descriptors_for_files_and_clients(self) -> None:
        self.front.set("maxclients", 80)
        resource.prlimit(self.front.process.pid, resource.RLIMIT_NOFILE, (180, 180))
        workers = [self.connect(self.front) for _ in range(78)]
        with forwarding(self.front, len(workers)):
            for worker in workers:
                worker.send("BLPOP jobs 0")
        until("many links", lambda: self.owner.figure("blocked_clients") >= 32)
        self.assertEqual(self.front.ask("SAVE"), "OK")
        self.assertLess(self.owner.figure("blocked_clients"), len(workers))
        self.owner.ask("RPUSH", "jobs", *range(len(workers)))
        self.assertEqual(len({worker.read()[1] for worker in workers}), len(workers))

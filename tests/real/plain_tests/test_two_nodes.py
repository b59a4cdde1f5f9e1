"""State that spans commands, such as watches, waits and subscriptions, at the owner of a slot and at another node."""

import contextlib
import random
import socket
import time

from cluster_nodes import DARTER, PATIENCE, open_slot, until
from common import THIRDS, A, Client, PlainTest, await_figure, forwarding
from outages import frozen
from resp_link import ReplyError, tag_of


class TwoNodes(PlainTest):
    """`owner` has the keys with the tag A. `clients` has a client of each node."""

    def setUp(self) -> None:
        self.cluster = self.new_servers()
        self.cluster.form([DARTER] * 2)
        self.owner, self.other = self.cluster.nodes
        self.clients = [self.connect(node) for node in self.cluster.nodes]

    def test_a_watch_fails_when_its_slot_opens(self) -> None:
        stays = tag_of(1)
        unaffected = [self.connect(node) for node in self.cluster.nodes]
        for client, bystander in zip(self.clients, unaffected):
            client(f"WATCH {A}lock")
            bystander(f"WATCH {A}lock", "UNWATCH", f"WATCH {stays}lock")
        open_slot(THIRDS[0], self.owner, self.other, [])
        self.connect(self.owner)(f"SET {A}lock taken")
        replies = [client("MULTI", f"INCR {stays}", "EXEC") for client in self.clients + unaffected]
        self.assertEqual(replies, [None, None, [1], [2]])

    def test_trimslots_spares_a_slot_that_is_being_imported(self) -> None:
        self.clients[0](f"SET {A} 1")
        open_slot(THIRDS[0], self.owner, self.other, [A])
        with self.assertRaisesRegex(ReplyError, "is served by this node"):
            self.other.ask("TRIMSLOTS", "RANGES", 1, THIRDS[0], THIRDS[0])
        self.assertEqual(self.clients[0](f"GET {A}"), "1")

    def test_a_save_neither_counts_as_a_write_nor_hides_one(self) -> None:
        for writes in range(2):
            self.owner.ask("SAVE")
            self.assertEqual(self.owner.figure("rdb_changes_since_start"), writes)
            self.clients[0](f"SET {A} 1")

    def begin_slow_move(self) -> None:
        self.clients[0](*(f"SET {A}{number} 1" for number in range(200)))
        self.owner.set("rdb-key-save-delay", 100_000)
        self.owner.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", THIRDS[0], THIRDS[0], "NODE", self.other.id)
        until("the copy", lambda: self.owner.figure("current_save_keys_total") > 0)

    def test_a_move_fails_rather_than_lose_the_samples_of_a_rule(self) -> None:
        self.clients[0](f"TS.CREATE {A}raw", f"TS.CREATE {tag_of(1)}")
        self.begin_slow_move()
        self.clients[0](f"RENAME {tag_of(1)} {A}sum", f"TS.CREATERULE {A}raw {A}sum AGGREGATION sum 10")
        until("the failure", lambda: "has got a rule" in str(self.owner.ask("CLUSTER", "GETSLOTMIGRATIONS")))
        self.owner.set("rdb-key-save-delay", 0)

    def test_random_commands_across_slots_survive_an_atomic_move(self) -> None:
        client, dice = self.clients[0], random.Random(1)
        client(f"RPUSH {A}list 0 1 2", f"TS.CREATE {A}raw", f"TS.CREATE {A}sum", f"TS.CREATERULE {A}raw {A}sum AGGREGATION sum 10")
        self.begin_slow_move()
        for number in range(20):
            weight, stays = f"{A}w{dice.randrange(3)}", tag_of(1)
            change = dice.choice((f"RENAME {stays} {weight}", f"COPY {stays} {weight} REPLACE", f"INCR {weight}"))
            sort = f"SORT {A}list {dice.choice(('BY', 'GET'))} {A}w* STORE {A}out{number}"
            self.assertEqual(client(f"SET {stays} {dice.randrange(100)}", change, sort), 3)
        client(f"SET {stays} 1", f"RENAME {stays} {A}new", f"RENAME {A}raw {A}new", f"TS.ADD {A}new 1 1", f"TS.ADD {A}new 11 1")
        reads = [f"LRANGE {A}out{number} 0 -1" for number in range(20)] + [f"TS.RANGE {A}sum - +"]
        before = client.all(*reads)
        self.owner.set("rdb-key-save-delay", 0)
        until("the move", lambda: self.cluster.is_settled() and self.cluster.owner(THIRDS[0]) is self.other)
        self.assertEqual(client.all(*reads), before)

    def test_a_pipeline_on_an_open_slot_is_not_sent_again_and_again(self) -> None:
        open_slot(THIRDS[0], self.owner, self.other, [])
        before = self.owner.figure("total_net_input_bytes")
        self.assertEqual(self.clients[1].all(f"GET {A}"), [None])
        self.assertEqual(self.clients[1].all(*(f"SET {A}{number} {'x' * 100}" for number in range(100))), ["OK"] * 100)
        self.assertLess(self.owner.figure("total_net_input_bytes") - before, 100 * 1000)

    def test_waits_follow_their_keys_while_the_slot_is_open(self) -> None:
        writer, workers = self.connect(self.owner), [self.connect(node) for node in self.cluster.nodes]
        writer(f"XADD {A} 1 f v")
        for reader, worker in zip(self.clients, workers):
            reader.send(f"XREAD BLOCK 0 STREAMS {A} $")
            worker.send(f"BLPOP {A}jobs 0")
        await_figure(self.owner, "blocked_clients", 4)
        open_slot(THIRDS[0], self.owner, self.other, [A])
        writer(f"XADD {A} 2 f v", f"RPUSH {A}jobs job job")
        for reader, worker in zip(self.clients, workers):
            self.assertEqual(reader.read(), [[A, [["2-0", ["f", "v"]]]]])
            self.assertEqual(worker.read(), [f"{A}jobs", "job"])

    def test_a_reader_of_streams_gets_the_entries_from_the_time_of_a_move(self) -> None:
        writer = self.connect(self.owner)
        writer(f"XADD {A} 1 f v", f"XADD {A}quiet 5 f v")
        for reader in self.clients:
            reader.send(f"XREAD BLOCK 0 STREAMS {A} {A}quiet {A}missing $ $ 7")
        await_figure(self.owner, "blocked_clients", 2)
        open_slot(THIRDS[0], self.owner, self.other, [A])
        writer(f"XADD {A} 2 f v")
        self.cluster.move_by_keys(THIRDS[0], self.owner, self.other)
        for reader in self.clients:
            self.assertEqual(reader.read(), [[A, [["2-0", ["f", "v"]]]]])

    def test_a_reader_of_streams_that_is_put_off_by_a_move_skips_no_entry(self) -> None:
        writer = self.connect(self.owner)
        writer(f"XADD {A} 1 f v", f"XADD {A}quiet 5 f v", f"XADD {A}quiet 6 f v", f"XDEL {A}quiet 6")
        open_slot(THIRDS[0], self.owner, self.other, [A])
        self.clients[1]("HELLO 3")
        for reader in self.clients:
            reader.send(f"XREAD BLOCK 0 STREAMS {A} {A}quiet {A}missing $ $ $")
        # Each reader asks the target for the stream that has moved, and for the missing one.
        until("the last IDs", lambda: "calls=4," in self.other.fields("INFO", "commandstats").get("cmdstat_xread", ""))
        writer(f"XADD {A} 2 f v")
        self.cluster.move_by_keys(THIRDS[0], self.owner, self.other)
        entries = [["2-0", ["f", "v"]]]
        self.assertEqual([reader.read() for reader in self.clients], [[[A, entries]], ("%", [A, entries])])

    def test_invalid_commands_do_not_reveal_the_cluster(self) -> None:
        at_owner, elsewhere = (client("MULTI", f"SSUBSCRIBE {A}", "EXEC") for client in self.clients)
        self.assertEqual(elsewhere, at_owner)
        client = self.connect(self.owner)
        script = client('SCRIPT LOAD "return 1"')
        self.assertRegex(client("SCRIPT FLUSH bogus"), "^-ERR")
        self.assertEqual(client(f"EVALSHA {script} 1 {A}"), 1)

    def test_a_slot_is_either_given_away_or_written(self) -> None:
        operator, writer = (self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE))) for _ in range(2))
        successor = self.other.id
        for slot in range(40):
            key = tag_of(slot)
            operator.send(f"CLUSTER SETSLOT {slot} NODE {successor}")
            time.sleep(slot % 10 / 20_000)
            self.assertCountEqual([writer(f"SET {key} 1") == "OK", operator.read() == "OK"], [True, False])

    def test_a_waiting_command_does_not_write_to_an_open_slot(self) -> None:
        writer, queue = self.connect(self.owner), tag_of(1)
        writer(f"RPUSH {A} old")
        self.clients[0].send(f"BLMOVE {queue} {A} LEFT RIGHT 0")
        self.clients[1].send(f"BRPOPLPUSH {queue} {A} 0")
        await_figure(self.owner, "blocked_clients", 2)
        open_slot(THIRDS[0], self.owner, self.other, [A])
        self.assertEqual(writer(f"RPUSH {queue} job job", f"LRANGE {A} 0 -1"), ["old"])
        self.cluster.move_by_keys(THIRDS[0], self.owner, self.other)
        for client in self.clients:
            self.assertRegex(client.read(), "^-CROSSSLOT")
        self.assertEqual(writer(f"LLEN {queue}"), 2)

    def test_an_atomic_move_keeps_the_element_of_a_waiting_command(self) -> None:
        writer, queue = self.connect(self.owner), tag_of(1)
        operator = self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE)))
        self.clients[0].send(f"BLMOVE {queue} {A} LEFT RIGHT 0")
        await_figure(self.owner, "blocked_clients", 1)
        self.assertEqual(operator(f"CLUSTER MIGRATESLOTS SLOTSRANGE {THIRDS[0]} {THIRDS[0]} NODE {self.other.id}"), "OK")
        while {"failover-granted", "success", "failed"}.isdisjoint(map(str, operator("CLUSTER GETSLOTMIGRATIONS")[0])):
            pass
        writer(f"RPUSH {queue} job")
        self.assertRegex(self.clients[0].read(), "^-CROSSSLOT")
        self.assertEqual(writer(f"LLEN {queue}"), 1)

    def test_a_script_does_not_consume_an_undeclared_key_that_is_being_sent(self) -> None:
        mover, worker = (self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE))) for _ in range(2))
        worker(f"SET {A} 1", f"RPUSH {A}jobs job")
        open_slot(THIRDS[0], self.owner, self.other, [])
        self.other.ask("CLIENT", "PAUSE", 1000 * PATIENCE, "WRITE")
        mover.send(f"MIGRATE 127.0.0.1 {self.other.port} {A}jobs 0 {1000 * PATIENCE}")
        await_figure(self.other, "blocked_clients", 1)
        worker.send(f"EVAL \"return redis.call('lpop', '{A}jobs')\" 1 {A}")
        self.clients[0](f"GET {A}")
        self.other.ask("CLIENT", "UNPAUSE")
        self.assertEqual(mover.read(), "OK")
        self.assertRegex(worker.read(), "non local key")
        self.assertEqual(self.clients[0](f"LPOP {A}jobs"), "job")

    def test_a_held_script_does_not_wait_for_a_later_migrate(self) -> None:
        # A client that moves to another core just after its release waits for one more MIGRATE.
        self.owner.set("shuffle-cores-us", 0)
        first, second, worker = (self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE))) for _ in range(3))
        number = worker(f"SET {A}1 1", f"SET {A}2 2", "CLIENT ID")

        def received() -> str:
            return str(self.owner.ask("CLIENT", "LIST", "ID", number)).split("tot-net-in=")[1].split()[0]

        before = received()
        with socket.create_server(("127.0.0.1", 0)) as target:
            target.settimeout(PATIENCE)
            migrate = f'MIGRATE 127.0.0.1 {target.getsockname()[1]} "" 0 {2000 * PATIENCE} KEYS'
            first.send(f"{migrate} {A}1")
            with target.accept()[0]:
                worker.send(f"EVAL \"return redis.call('incr', KEYS[1])\" 1 {A}")
                until("the script is held", lambda: received() != before)
                second.send(f"{migrate} {A}2")
                until("both have arrived", lambda: str(self.owner.ask("CLIENT", "LIST")).count("cmd=migrate") == 2)
            self.assertEqual(worker.read(), 1)

    def test_a_large_forwarded_reply_evicts_no_client_of_the_owner(self) -> None:
        bystander, reader = self.clients
        bystander(f"EVAL \"for i = 1, 8000 do redis.call('rpush', KEYS[1], string.rep('x', 1000)) end\" 1 {A}")
        self.owner.set("maxmemory-clients", "2mb")
        self.assertEqual(len(reader(f"LRANGE {A} 0 -1")), 8000)
        self.assertEqual((self.owner.figure("evicted_clients"), bystander("PING")), (0, "PONG"))

    def test_the_pipeline_of_a_client_that_has_left_outlasts_a_slow_owner(self) -> None:
        client = self.clients[1]
        self.other.set("shuffle-cores-us", 0)
        client(f"GET {A}")
        with frozen(self.owner):
            with forwarding(self.other, 1):
                client.send(*[f"INCR {A}", f"INCR {tag_of(THIRDS[2])}"] * 3)
            time.sleep(0.2)
            client.socket.shutdown(socket.SHUT_WR)
            self.other.ask("PING")
        self.assertEqual([client.read() for _ in range(6)], [1, 1, 2, 2, 3, 3])

    def test_an_uncertain_write_does_not_follow_a_later_one(self) -> None:
        client = self.clients[1]
        self.other.set("shuffle-cores-us", 0)
        client(f"GET {A}")
        self.clients[0](f"SET {A}moving 1")
        migrator = self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE)))
        with socket.create_server(("127.0.0.1", 0)) as target:
            # Writes to the key wait at the owner for as long as this target is silent.
            migrator.send(f"MIGRATE 127.0.0.1 {target.getsockname()[1]} {A}moving 0 600000")
            with target.accept()[0] as silent:
                silent.recv(1)
                with forwarding(self.other, 1):
                    client.send(f"MSET {A}moving 2 {A} old")
                self.other.set("plain-timeout", 100)
                self.assertRegex(client.read(), "^-UNCERTAIN")
                self.other.set("plain-timeout", 60_000)
                self.assertEqual(client(f"SET {A} new"), "OK")
                target.close()
        self.assertRegex(migrator.read(), "^-IOERR")
        self.clients[0](f"DEL {A}moving")
        self.assertEqual(client(f"GET {A}"), "new")

    def test_a_script_does_not_take_one_node_for_all(self) -> None:
        call = f'EVAL "return redis.call(unpack(ARGV))" 1 {A}'
        for client in self.clients:
            client(f"SET {A} 1")
            for line in ("KEYS *", f"KEYS {tag_of(THIRDS[2])}*", "SCAN 0", f"SCAN 0 MATCH {A}* MATCH *", "DBSIZE", "RANDOMKEY", "FLUSHALL", "FLUSHDB"):
                self.assertRegex(str(client(f"{call} {line}")), "only one node", line)
            self.assertEqual(client(f"{call} KEYS {A}*"), [A])
            self.assertIsInstance(client(f"{call} SCAN 0 COUNT 5 MATCH {A}*"), list)
        self.assertEqual(self.owner.ask("EVAL", "return redis.call('dbsize')", 0), 1)

    def test_trimslots_does_not_overtake_the_start_of_an_import(self) -> None:
        trimmer, importer = (self.enterContext(contextlib.closing(Client(self.other.port, PATIENCE))) for _ in range(2))
        source = self.owner.id
        for slot in range(10):
            importer.send(f"CLUSTER SETSLOT {slot} IMPORTING {source}", "ASKING", f"SET {tag_of(slot)} 1")
            for reply in trimmer.all(*[f"TRIMSLOTS RANGES 1 {slot} {slot}"] * 10):
                self.assertRegex(reply, "^OK|is served by this node")
            self.assertEqual([importer.read() for _ in range(3)], ["OK"] * 3)
        self.assertEqual(self.other.ask("DBSIZE"), 10)

    def test_no_write_stays_in_a_slot_that_a_transaction_gives_away(self) -> None:
        operator, *writers = (self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE))) for _ in range(4))
        # The loop lets the writes arrive under the locks. Either order has to keep the slot and its keys together.
        delay = "for _ = 1, 50 do redis.call('cluster', 'myid') end"
        slow_set = f"EVAL \"{delay} return redis.call('set', KEYS[1], ARGV[1])\" 1"
        node = self.other.id
        for slot in range(20):
            operator.send("MULTI", f'EVAL "{delay}" 0', f"CLUSTER SETSLOT {slot} NODE {node}", "EXEC")
            for writer in writers:
                writer("PING")
                writer.send(f"{slow_set if slot % 2 else 'SET'} {tag_of(slot)} 1")
            *_, reply = [operator.read() for _ in range(4)]
            is_written = "OK" in [writer.read() for writer in writers]
            self.assertRegex(str(reply), "still hold keys" if is_written else "OK")

    def race_with_script(self, code: str, *lines: str) -> tuple[str, str]:
        """Runs `code` in a script while `lines` wait for its locks. Returns its reply, and the reply to the last line."""
        operator, writer = (self.enterContext(contextlib.closing(Client(self.owner.port, PATIENCE))) for _ in range(2))
        self.owner.set("busy-reply-threshold", 600_000)
        number = writer("CLIENT ID")
        writer.all(*lines[:-1])
        # The script opens a slot as a signal, and goes on when the test has closed it.
        signal = f"redis.call('cluster', 'setslot', 999, 'migrating', '{self.other.id}')"
        wait = "while redis.call('cluster', 'nodes'):find('[999-', 1, true) do end"
        operator.send(f'EVAL "{signal} {wait} {code}" 0')
        until("the script's start", lambda: "[999-" in self.owner.ask("CLUSTER", "NODES"))
        writer.send(lines[-1])
        name = lines[-1].split()[0].lower()
        until("the command's arrival", lambda: f"cmd={name} " in self.owner.ask("CLIENT", "LIST", "ID", number))
        self.owner.ask("CLUSTER", "SETSLOT", 999, "STABLE")
        return str(operator.read()), str(writer.read())

    def test_a_script_keeps_a_slot_for_which_a_write_waits(self) -> None:
        ways = [
            ["SET @ 1"],
            ["MSET @ 1 @2 2"],
            ["TS.ADD @ 1 1"],
            ["EVAL \"return redis.call('set', KEYS[1], 1)\" 1 @"],
            ["MULTI", "SET @ 1", "EXEC"],
            ["MULTI", "SET @ 1", "EXPIRE @ 1000", "DBSIZE", "EXEC"],
            ["MULTI", 'EVAL "return 1" 0', "SET @ 1", "EXEC"],
            ["MULTI", "INFO cluster", "SET @ 1", "EXEC"],
        ]
        for slot, way in enumerate(ways * 2):
            with self.subTest(slot=slot, way=way):
                change = f"redis.call('cluster', 'setslot', {slot}, '%s', '{self.other.id}')"
                opening = change % "migrating" if slot >= len(ways) else ""
                replies = self.race_with_script(f"{opening} return {change % 'node'}", *(line.replace("@", tag_of(slot)) for line in way))
                self.assertRegex(replies[0], "still hold keys")
                self.assertEqual(self.owner.ask("CLUSTER", "COUNTKEYSINSLOT", slot), 2 if "MSET" in way[0] else 1)

    def test_a_script_gives_a_slot_away_while_other_commands_wait(self) -> None:
        for slot, line in enumerate([f"GET {tag_of(0)}", f"SET {tag_of(100)} 1", "DBSIZE"]):
            replies = self.race_with_script(f"return redis.call('cluster', 'setslot', {slot}, 'node', '{self.other.id}')", line)
            self.assertEqual(replies[0], "OK", line)
        self.assertEqual(self.owner.ask("INCR", tag_of(100)), 2)

    def test_a_script_does_not_write_to_a_slot_that_it_has_given_away(self) -> None:
        code = "redis.call('cluster', 'setslot', 0, 'node', ARGV[1]) return redis.call('set', KEYS[1], 1)"
        with self.assertRaisesRegex(ReplyError, "non local key"):
            self.owner.ask("EVAL", code, 1, tag_of(0), self.other.id)

    def test_a_script_flushes_no_slots_while_a_write_waits(self) -> None:
        replies = self.race_with_script("return redis.call('cluster', 'flushslots')", f"SET {A} 1")
        self.assertRegex(replies[0], "DB must be empty")
        self.assertEqual(replies[1], "OK")

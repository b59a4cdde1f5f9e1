"""Clients keep their connections while slots move and primaries change, hang or die."""

import contextlib
import os
import re
import select
import signal
import socket
import time

from cluster_nodes import DARTER, PATIENCE, Node, open_slot, until
from common import THIRDS, A, B, Balancer, C, Client, PlainTest, await_figure, await_writes, forwarding, writing
from outages import frozen
from resp_link import tag_of

ROUNDS = int(os.environ.get("PLAIN_ROUNDS", 1))


def list_each_other(nodes: list) -> bool:
    """True if each server lists exactly these as the members of its group."""
    reports = [node.fields("INFO")["member_report"] for node in nodes]
    members = {f"+{report.split()[0]}" for report in reports}
    return all(set(re.findall(r"(\S+)@", report)) == members for report in reports)


class Changes(PlainTest):
    @contextlib.contextmanager
    def waiting(self, nodes: list):
        """A client of each node is blocked, one reads a stream, one watches and one is subscribed while the owner of the tag A changes."""
        blocked, watchers, subscribers = ([self.connect(node) for node in nodes] for _ in range(3))
        for client, watcher, subscriber in zip(blocked, watchers, subscribers):
            client.send(f"BLPOP {A}jobs 0")
            watcher(f"WATCH {A}watched")
            subscriber(f"SSUBSCRIBE {A}")
        readers = [self.connect(node) for node in nodes]
        for reader in readers:
            reader.send(f"XREAD BLOCK 0 STREAMS {A}log $")
        until("blocked clients", lambda: sum(node.figure("blocked_clients") for node in nodes) >= 2 * (2 * len(nodes) - 1))
        yield
        other = self.connect(nodes[0])
        entry = other(f"XADD {A}log * f v")
        for reader in readers:
            self.assertEqual(reader.read(), [[f"{A}log", [[entry, ["f", "v"]]]]])
        other(f"INCR {A}watched", f"RPUSH {A}jobs" + " job" * len(nodes))
        for client, watcher, subscriber in zip(blocked, watchers, subscribers):
            self.assertEqual(client.read(), [f"{A}jobs", "job"])
            self.assertIsNone(watcher("MULTI", f"INCR {A}watched", "EXEC"))
            until("a message", lambda: other(f"SPUBLISH {A} news") >= 0 and select.select([subscriber.socket], [], [], 0)[0])
            self.assertEqual(subscriber.read(), ["smessage", A, "news"])
        for client in blocked + readers + watchers + subscribers:
            client.close()

    def test_a_short_message_does_not_overtake_a_long_one_of_the_former_owner(self) -> None:
        cluster = self.new_servers(node_timeout=15000)
        cluster.form([DARTER] * 3)
        source, target, other = cluster.nodes
        publisher, subscriber = self.connect(source), self.connect(other)
        subscriber(f"SSUBSCRIBE {A}")
        owner = target.ask("CLUSTER", "MYID")
        target.ask("CLUSTER", "SETSLOT", THIRDS[0], "IMPORTING", source.ask("CLUSTER", "MYID"))
        with frozen(other):
            publisher(f"SPUBLISH {A} {'1' * 6_000_000}")
            for node in target, source:
                node.ask("CLUSTER", "SETSLOT", THIRDS[0], "NODE", owner)
            publisher(f"SPUBLISH {A} 2")
        self.assertEqual([subscriber.read()[2][0] for _ in range(2)], ["1", "2"])

    def test_the_new_owner_does_not_overtake_the_former_one_for_its_own_subscribers(self) -> None:
        cluster = self.new_servers(node_timeout=15000)
        cluster.form([DARTER] * 3)
        source, target, _ = cluster.nodes
        publisher, subscriber = self.connect(source), self.connect(target)
        subscriber(f"SSUBSCRIBE {A}")
        owner = target.ask("CLUSTER", "MYID")
        operator = self.enterContext(contextlib.closing(Client(target.port, PATIENCE)))
        operator(f"CLUSTER SETSLOT {THIRDS[0]} IMPORTING {source.ask('CLUSTER', 'MYID')}")
        with frozen(target):
            publisher(f"SPUBLISH {A} {'1' * 20_000_000}")
            source.ask("CLUSTER", "SETSLOT", THIRDS[0], "NODE", owner)
            operator.send(f"CLUSTER SETSLOT {THIRDS[0]} NODE {owner}")
            publisher.send(f"SPUBLISH {A} 2")
        self.assertEqual([subscriber.read()[2][0] for _ in range(2)], ["1", "2"])

    def test_a_cluster(self) -> None:
        cluster = self.new_servers(node_timeout=3000)
        cluster.form([DARTER] * 3, [DARTER])
        owner, other, _, replica = nodes = cluster.nodes
        with writing(nodes, (A, tag_of(1), B)) as writers:
            for _ in range(ROUNDS):
                for move in cluster.moves():
                    for source, target in ((owner, other), (other, owner)):
                        with self.waiting(nodes):
                            move(THIRDS[0], source, target)
                        await_writes(writers)
                with self.waiting(nodes):
                    cluster.promote(replica)
                owner, replica = replica, owner
        owner.set("shutdown-on-sigterm", "failover")
        with writing([node for node in nodes if node is not owner], (A,)):
            owner.stop(signal.SIGTERM)
        owner.start()
        cluster.settle()
        owner, replica = replica, owner
        survivors = [node for node in nodes if node is not owner]
        with writing(survivors, (A, B, C), kills=True, loses=True) as writers, frozen(owner):
            await_writes(writers)
        cluster.settle()
        survivors = [node for node in nodes if node is not replica]
        with writing(survivors, (A, B, C), kills=True, loses=True):
            cluster.kill(replica)

    def test_a_waiting_command_is_split_when_a_move_separates_its_keys(self) -> None:
        cluster = self.new_servers()
        cluster.form([DARTER] * 2, [])
        owner, other = cluster.nodes
        other.set("plain-split", "yes")
        owner.set("min-replicas-to-write", 9)
        plain, in_multi, stays = self.connect(other), self.connect(other), tag_of(1)
        # Without an open link, the second command would not be forwarded before the first is answered.
        plain(f"GET {A}a")
        plain.send(f"MSET {A}a 1 {stays}a 2", f"INCR {stays}a")
        await_figure(other, "total_forwarded_commands", 3)
        in_multi.send("MULTI", f"MSET {A}b 3 {stays}b 4", f"INCR {A}b", "EXEC")
        await_figure(other, "total_forwarded_commands", 4)
        cluster.move_by_keys(THIRDS[0], owner, other)
        owner.set("min-replicas-to-write", 0)
        self.assertEqual([plain.read(), plain.read()], ["OK", 3])
        self.assertEqual([in_multi.read() for _ in range(4)][-1], ["OK", 4])

    def test_a_replica_forwards_reads_of_a_slot_that_leaves(self) -> None:
        cluster = self.new_servers()
        cluster.form([DARTER] * 2, [DARTER])
        owner, other, replica = cluster.nodes
        replica.set("plain-local-reads", "yes")
        client = self.connect(replica)
        client(f"SET {A} 1")

        def is_local() -> bool:
            before = replica.figure("total_forwarded_commands")
            self.assertEqual(client(f"GET {A}"), "1")
            return replica.figure("total_forwarded_commands") == before

        until("a local read", is_local)
        open_slot(THIRDS[0], owner, other, [])
        until("a forwarded read", lambda: not is_local())
        owner.ask("MIGRATE", "127.0.0.1", other.port, A, 0, 60_000)
        until("the key to leave the replica", lambda: replica.ask("DBSIZE") == 0)
        self.assertFalse(is_local())

    def test_a_group_with_sentinels(self) -> None:
        group = self.new_servers()
        group.watch("--replicas-before-reply", "1", "--appendonly", "yes")
        with writing(group.nodes, (A,)):
            for _ in range(ROUNDS):
                with self.waiting(group.nodes):
                    primary = group.switch()
        for _ in range(ROUNDS):
            primary.set("shutdown-on-sigterm", "failover")
            with writing([node for node in group.nodes if node is not primary], (A,)):
                primary.stop(signal.SIGTERM)
            primary.start()
            primary = group.agreed_primary(instead_of=primary)
            # The restarted server is a new member. Until it has replaced its former self, the group can't lose another one.
            until("the list of members", lambda: list_each_other(group.nodes))
        with writing([node for node in group.nodes if node is not primary], (A,), kills=True):
            group.kill(primary)

    def test_waits_that_have_changed_their_core_go_on_after_a_switch(self) -> None:
        servers = self.new_servers()
        primary = servers.server(DARTER, ["--cores", "3", "--shuffle-cores-us", "2000"])
        servers.nodes.append(primary)
        replica = servers.replicate(primary)
        workers, readers = ([self.connect(primary) for _ in range(4)] for _ in range(2))
        for worker, reader in zip(workers, readers):
            worker.send("BLPOP jobs 0")
            reader.send("XREAD BLOCK 0 STREAMS log $")
        await_figure(primary, "blocked_clients", 8)
        before = primary.figure("total_client_handovers")
        until("the clients to move", lambda: primary.figure("total_client_handovers") >= before + 16)
        primary.ask("FAILOVER")
        await_figure(replica, "blocked_clients", 8)
        self.connect(replica)("RPUSH jobs job job job job", "XADD log 1 f v")
        for worker, reader in zip(workers, readers):
            self.assertEqual(worker.read(), ["jobs", "job"])
            self.assertEqual(reader.read(), [["log", [["1-0", ["f", "v"]]]]])

    def test_a_dead_node_delays_only_its_keys(self) -> None:
        cluster = self.new_servers(node_timeout=2000)
        cluster.options += ["--cluster-require-full-coverage", "no"]
        cluster.form([DARTER] * 3)
        owner, front, _ = cluster.nodes
        name, client = owner.id, self.connect(front)
        with writing([front], (B, C)):
            owner.stop()
            until("the failure", lambda: front.view()[name][0] == "master,fail")
            client.send(f"INCR {A}")
        owner.start()
        self.assertEqual(client.read(), 1)

    def test_a_half_moved_slot(self) -> None:
        cluster = self.new_servers()
        cluster.form([DARTER] * 2)
        source, target = cluster.nodes
        clients = [self.connect(node) for node in cluster.nodes]
        clients[0](f"MSET {A}moved 1 {A}left 2")
        open_slot(THIRDS[0], source, target, [f"{A}moved"])
        script = f"EVAL \"redis.call('incr', KEYS[1]) return redis.call('get', '{A}moved')\" 1 {A}left"
        for node, client in zip(cluster.nodes, clients):
            self.assertEqual(client.all(f"GET {A}moved", f"GET {A}left", "MULTI", f"GET {A}moved", "EXEC"), ["1", "2", "OK", "QUEUED", ["1"]])
            self.assertIsNone(client(f"BLPOP {A}moved {A}left 0.05"))
            node.set("plain-timeout", 500)
            self.assertRegex(client(script), "^-UNAVAILABLE.*being moved")
            node.set("plain-timeout", 60_000)
            client.send(f"MGET {A}moved {A}left")
        cluster.move_by_keys(THIRDS[0], source, target)
        self.assertEqual([client.read() for client in clients], [["1", "2"]] * 2)


class Pair(PlainTest):
    """A primary and a replica, whose roles the test changes."""

    def setUp(self) -> None:
        self.servers = self.new_servers()
        self.primary = self.servers.replicate()
        self.replica = self.servers.replicate(self.primary)
        self.client = self.connect(self.replica)

    def kill_primary(self) -> None:
        self.primary.stop()
        until("the end of the link", lambda: self.replica.fields("INFO")["master_link_status"] == "down")

    def test_a_write_without_a_reply_is_not_repeated(self) -> None:
        reader, worker = self.connect(self.replica), self.connect(self.replica)
        worker.send("BLPOP jobs 0")
        await_figure(self.primary, "blocked_clients", 1)
        self.assertEqual((self.client("INCR n", "WAIT 1 0"), reader("GET n")), (1, "1"))
        with frozen(self.primary):
            with forwarding(self.replica, 2):
                self.client.send("INCR n")
                reader.send("GET n")
            self.kill_primary()
        self.assertRegex(self.client.read(), "^-UNCERTAIN")
        self.assertRaises(ConnectionResetError, worker.read)
        self.replica.ask("REPLICAOF", "NO", "ONE")
        self.assertEqual((reader.read(), self.client("GET n")), ("1", "1"))
        self.assertEqual(self.replica.figure("total_forwarding_uncertain"), 2)

    def test_a_reader_of_streams_goes_on_only_from_a_known_entry(self) -> None:
        by_id = self.connect(self.replica)
        by_id.send("XREAD BLOCK 0 STREAMS log 0")
        self.client.send("XREAD BLOCK 0 STREAMS log $")
        await_figure(self.primary, "blocked_clients", 2)
        self.kill_primary()
        self.assertRaises(ConnectionResetError, self.client.read)
        self.replica.ask("REPLICAOF", "NO", "ONE")
        self.replica.ask("XADD", "log", 1, "f", "v")
        self.assertEqual(by_id.read(), [["log", [["1-0", ["f", "v"]]]]])

    def test_later_writes_are_kept_from_a_silent_primary(self) -> None:
        # The replica moves both clients to one core, where they share a link.
        self.replica.set("serving-cores", 1)
        later = self.connect(self.replica)
        for client in (self.client, later) * 50:
            client("GET n")
        with frozen(self.primary):
            for client in (self.client, later):
                with forwarding(self.replica, 1):
                    client.send("INCR n")
                time.sleep(0.3)
            self.replica.ask("REPLICAOF", "NO", "ONE")
            self.assertEqual(later.read(), 1)
            self.assertRegex(self.client.read(), "^-UNCERTAIN.*replaced")

    def test_a_silent_primary_ends_commands_at_the_timeout(self) -> None:
        writer = self.connect(self.replica)
        self.assertEqual(writer("GET n"), self.client("GET n"))
        self.replica.set("plain-timeout", 300, "plain-disconnect-uncertain", "yes")
        with frozen(self.primary):
            self.assertRaises(ConnectionResetError, writer, "INCR n")
            self.assertRegex(self.client("GET n"), "^-UNAVAILABLE")

    def test_a_joined_reply_stops_at_the_output_limit(self) -> None:
        def peak_kib() -> int:
            with open(f"/proc/{self.primary.process.pid}/status") as status:
                return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1])

        self.primary.set("client-output-buffer-limit", "normal 1mb 0 0")
        self.primary.ask("SET", "k", "x" * 500_000)
        before = peak_kib()
        for closed, others in enumerate(("", " a b c d e f"), 1):
            self.connect(self.primary).send("MGET" + " k" * 400 + others)
            await_figure(self.primary, "client_output_buffer_limit_disconnections", closed)
        self.assertLess(peak_kib() - before, 100_000)

    def test_a_full_sync_with_the_same_primary_closes_subscribers(self) -> None:
        self.primary.set("repl-backlog-size", "16kb")
        self.client("SUBSCRIBE c")
        with frozen(self.replica):
            self.primary.ask("CLIENT", "KILL", "TYPE", "replica")
            self.primary.ask("PUBLISH", "c", "skipped")
            offset = self.primary.figure("master_repl_offset")
            until("an overflow", lambda: self.primary.ask("SET", "k", "x" * 1_000_000) and self.primary.figure("repl_backlog_first_byte_offset") > offset + 1)
        self.assertRegex(self.client.read(), "^-ERR Messages from .* lost")

    def test_commands_wait_for_a_primary_unless_their_client_gives_up(self) -> None:
        self.kill_primary()
        self.assertEqual(self.client.all("PING", "BLPOP jobs 0.05"), ["PONG", None])
        with forwarding(self.replica, 2):
            self.client.send("INCR n", "INCR n")
            (impatient := self.connect(self.replica)).send("INCRBY n 100")
        time.sleep(0.2)
        impatient.socket.shutdown(socket.SHUT_WR)
        self.assertRaises(ConnectionResetError, impatient.read)
        self.replica.ask("REPLICAOF", "NO", "ONE")
        self.assertEqual([self.client.read(), self.client.read(), self.client("GET n")], [1, 2, "2"])

    def test_wait_does_not_confirm_a_write_that_a_restart_has_lost(self) -> None:
        self.client("INCR n")
        self.kill_primary()
        self.primary.options += ["--dbfilename", "other.rdb"]
        self.primary.start()
        until("the replica", lambda: self.servers.is_online(self.replica))
        self.assertEqual(self.client.all("WAIT 1 0", "WAIT 1 0", "INCR n", "WAIT 1 0"), [0, 0, 1, 1])

    def test_a_confirmed_write_does_not_spoil_waits_after_a_switch(self) -> None:
        self.assertEqual(self.client("INCR n", "WAIT 1 0"), 1)
        self.primary.ask("FAILOVER")
        until("the switch", lambda: self.replica.primary_port() is None)
        self.assertEqual(self.client("INCR n", "WAIT 1 0"), 1)

    def test_a_scan_and_a_timeout_go_on_after_a_switch(self) -> None:
        keys = {f"{A}{number}" for number in range(500)}
        cursor, found = self.client(*(f"SET {key} 1" for key in keys), "SCAN 0 COUNT 200")
        (blocked := self.connect(self.primary)).send("BLPOP jobs 1")
        self.primary.ask("FAILOVER")
        until("the switch", lambda: self.replica.primary_port() is None)
        self.assertEqual(set(found + self.client(f"SCAN {cursor} COUNT 1000")[1]), keys)
        self.assertIsNone(blocked.read())

    def test_the_end_of_a_chain_follows_a_middle_that_is_pointed_elsewhere(self) -> None:
        last, other = self.servers.replicate(self.servers.replicate(self.replica)), self.servers.replicate()
        client = self.connect(last)
        client("SET n 0")
        # The full sync would tell the replicas below.
        other.set("repl-diskless-sync", "yes", "repl-diskless-sync-delay", 1000)
        self.replica.ask("REPLICAOF", "127.0.0.1", other.port)
        last.set("plain-timeout", 200)
        until("a write that waits", lambda: str(client("INCR n")).startswith("-UNAVAILABLE"))
        self.assertEqual(self.replica.fields("INFO")["master_link_status"], "down")
        other.set("repl-diskless-sync-delay", 0)
        until("a write to the new top", lambda: client("INCR n") == 1)

    def test_a_replica_that_lags_forwards_the_reads_of_writers(self) -> None:
        self.replica.set("plain-local-reads", "yes")
        # The last of a chain forwards to its top, but gets its data from the middle.
        last = self.servers.replicate(self.replica)
        # A core that the client reached only later would have to ask the frozen middle for the top.
        last.set("plain-local-reads", "yes", "serving-cores", 3, "shuffle-cores-us", 0)
        client = self.connect(last)
        client("SET n 0")
        with frozen(self.replica):
            client("SET n 1")
            for _ in range(20):
                time.sleep(0.005)
                self.assertEqual(client("GET n"), "1")

    def test_links_log_in_as_the_replica_does(self) -> None:
        self.primary.ask("ACL", "SETUSER", "replica", "on", ">secret", "+psync", "+replconf", "+ping")
        self.replica.set("masteruser", "replica", "masterauth", "secret")
        self.assertRegex(self.client("INCR n"), "^-ERR Can't forward.*NOPERM")
        self.primary.ask("ACL", "SETUSER", "replica", "+forward")
        for node in self.servers.nodes:
            node.set("requirepass", "word")
        client = self.connect(self.replica)
        self.assertRegex(client("INCR n"), "^-NOAUTH")
        until("a link", lambda: client("AUTH word", "INCR n") == 1)
        with contextlib.closing(Client(self.primary.port, PATIENCE)) as link:
            self.assertRegex(link("AUTH replica secret", "FORWARD OPEN default 2 0 0"), "^-WRONGPASS")

    def test_a_client_outlasts_a_new_requirepass(self) -> None:
        nodes = [self.enterContext(contextlib.closing(Client(node.port, PATIENCE))) for node in (self.primary, self.replica)]
        for count, word in enumerate(("one", "two"), 1):
            for node in nodes:
                self.assertEqual(node(f"CONFIG SET requirepass {word} masterauth {word}"), "OK")
            if count == 1:
                self.client("AUTH one")
            self.assertEqual(self.client("INCR n"), count)

    def test_no_write_goes_to_a_stranger_behind_the_address_of_the_primary(self) -> None:
        stranger = self.servers.replicate()
        balancer = self.enterContext(Balancer(lambda: receiver.port))
        receiver = self.primary
        self.replica.ask("REPLICAOF", "127.0.0.1", balancer.port)
        until("the link", lambda: self.replica.fields("INFO")["master_link_status"] == "up")
        receiver = stranger
        self.replica.set("plain-timeout", 500)
        self.assertRegex(self.client("INCR n"), "^-UNAVAILABLE .*another server has this address")
        receiver = self.primary
        self.replica.set("plain-timeout", 60_000)
        self.assertEqual((self.client("INCR n"), stranger.ask("DBSIZE")), (1, 0))

    def test_redis_as_the_primary_is_reported(self) -> None:
        redis = self.enterContext(Node("redis-server", self.servers.folder / "redis", self.servers.next_port))
        redis.await_ready()
        self.replica.ask("REPLICAOF", "127.0.0.1", redis.port)
        self.assertRegex(self.client("INCR n"), "^-ERR Can't forward.*no Darter")

"""The tools harm no source, and find it in each form in which people run one."""

import random
import re
import signal
import subprocess

from cluster_nodes import DARTER, PATIENCE, Node, until
from common import LATE, REDIS8, VALKEY, by_name, run, tool
from importing import Import, ImportTest, figure, fill, fill_cache, repeating
from resp_link import ReplyError, slot_of
from server_process import reply

LIBRARY = "#!lua name=mine\nredis.register_function('one', function() return 1 end)"


class Harm(ImportTest):
    def test_a_full_cache_keeps_its_keys(self) -> None:
        # The histograms of commands that are new to a server take 0.6 MB, which is 1 % of so small a cache.
        for program, room, allowed, histograms in ((REDIS8, 0, 0.01, "no"), (VALKEY, 0.05, 0, "yes")):
            source, target = self.pair(["--maxmemory-policy", "allkeys-lru", "--latency-tracking", histograms], program)
            keys, backups = fill_cache(source, 1), source.folder / "backups"
            both = ["import", source.address, "--to", target.address]
            for words in ([*both, "--once"], [*both, "--verify"], ["backup", backups, "--from", source.address]):
                with self.subTest(program=program, tool=words), repeating(source, "GET small0"):
                    source.ask("CONFIG", "SET", "maxmemory", int(figure(source, "used_memory") * (1 + room)))
                    before = figure(source, "evicted_keys")
                    # The target keeps what the source evicts later.
                    status, text = tool(*words)
                    self.assertIn(status, (0, 3) if allowed and "--verify" in words else (0,), text)
                    self.assertLessEqual(figure(source, "evicted_keys") - before, keys * allowed, text)
            source.ask("CONFIG", "SET", "maxmemory", 0)
            copy = self.cluster.server(DARTER, ["--dir", str(next(backups.iterdir()))])
            self.assertLessEqual({*self.connect(source).ask("KEYS", "*")}, {*copy.ask("KEYS", "*")})
            copy.ask("DEL", "", *{*copy.ask("KEYS", "*")} - {*source.ask("KEYS", "*")})
            self.assert_import(0, source, copy, "--verify")

    def test_no_full_node_of_a_cluster_gets_a_backlog(self) -> None:
        nodes = self.nodes(REDIS8, 2, ["--repl-backlog-size", "20mb", "--maxmemory-policy", "allkeys-lru"])
        nodes[1].ask("CONFIG", "SET", "maxmemory", figure(nodes[1], "used_memory") + 3_000_000)
        for named in nodes:
            self.assert_tool(0, "backup", named.folder / "backups", "--cluster", "--from", named.address)
            self.assertEqual(figure(nodes[1], "repl_backlog_active"), 0)

    def nearly_full_cache(self, creation: str, *options: str) -> Node:
        """Has 1.5 MB of room, and the key `large`. The script `creation` makes it, and may use `long`, which has 100 KB."""
        source = self.cluster.server(REDIS8, ["--maxmemory-policy", "volatile-lru", "--latency-tracking", "no", "--rdbcompression", "no", *options])
        source.ask("EVAL", "for i = 1, 500 do redis.call('SETEX', i, 9999, string.rep('c', 10000)) end", 0)
        source.ask("EVAL", f"local long = string.rep('l', 100000) {creation}", 0)
        # The garbage of these scripts would become further room.
        source.ask("SCRIPT", "FLUSH", "SYNC")
        source.ask("CONFIG", "SET", "maxmemory", figure(source, "used_memory") + 1_500_000)
        return source

    def assert_harmless(self, source: Node, status: int, *words: object) -> str:
        with repeating(source, "GET 1"):
            text = self.assert_tool(status, *words)
        self.assertEqual(figure(source, "evicted_keys"), 0, text)
        return text

    def test_no_value_is_read_whole_without_room(self) -> None:
        for words, import_status in (
            ("'XADD', 'large', '*', 'f'", 0),
            ("'XADD', 'large', 'IDMP', 'p', i, '*', 'f'", 3),
            ("'ARSET', 'large', i", 0),
            ("'HSETEX', 'large', 'EX', 9999, 'FIELDS', 1, i", 0),
        ):
            with self.subTest(words=words):
                source, target = self.nearly_full_cache(f"for i = 1, 80 do redis.call({words}, long) end"), self.cluster.server(DARTER)
                for option in ("--once", "--verify"):
                    self.assert_harmless(source, import_status, "import", source.address, "--to", target.address, option)
                source.ask("ACL", "SETUSER", "scanner", "on", ">p", "~*", "+@all", "-psync")
                backup = ["backup", source.folder / "backups", "--from"]
                self.assertIn('maxmemory: 1 key, "large"', self.assert_harmless(source, 3, *backup, f"redis://scanner:p@{source.address}"))
                source.ask("CONFIG", "SET", "repl-backlog-size", "4mb")
                self.assertIn("a snapshot after all", self.assert_harmless(source, 0, *backup, source.address))

    def test_the_fields_of_the_target_are_looked_up_without_their_values(self) -> None:
        source = self.nearly_full_cache("for i = 1, 400 do redis.call('HSETEX', 'large', 'EX', 9999, 'FIELDS', 1, i, string.rep('v', 5000)) end")
        source.ask("CONFIG", "SET", "maxmemory", figure(source, "used_memory") + 400_000)
        target = self.cluster.server(DARTER)
        both = ["import", source.address, "--to", target.address]
        for option in ("--once", "--verify"):
            self.assert_harmless(source, 0, *both, option)
        target.ask("HSET", "large", "further", 1)
        self.assertIn('"large"', self.assert_harmless(source, 3, *both, "--verify"))

    def test_no_element_is_read_without_room(self) -> None:
        for words in ("'HSET', 'large', i", "'RPUSH', 'large'", "'ZADD', 'large', i"):
            for length in (1, 20):
                with self.subTest(words=words, length=length):
                    source = self.nearly_full_cache(f"for i = 1, {length} do redis.call({words}, i == {length} and string.rep(long, 60) or i) end")
                    text = self.assert_harmless(source, 3, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")
                    self.assertIn('maxmemory: 1 key, "large"', text)
                    source.ask("CONFIG", "SET", "repl-backlog-size", "4mb")
                    self.assertIn("a snapshot after all", self.assert_harmless(source, 0, "backup", source.folder / "backups", "--from", source.address))

    def test_a_huge_element_among_small_ones_is_not_read(self) -> None:
        for words in ("'RPUSH', 'large'", "'SADD', 'large'", "'ZADD', 'large', i", "'XADD', 'large', '*', 'f'", "'ARSET', 'large', i"):
            for position in (1, 300):
                with self.subTest(words=words, position=position):
                    source = self.nearly_full_cache(f"for i = 1, 600 do redis.call({words}, i == {position} and string.rep(long, 60) or i) end")
                    text = self.assert_harmless(source, 3, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")
                    self.assertIn('maxmemory: 1 key, "large"', text)

    def test_a_user_without_scripts_needs_a_flag_for_a_value_that_exceeds_the_room(self) -> None:
        source = self.nearly_full_cache("for i = 1, 60 do redis.call('RPUSH', 'large', long) end")
        source.ask("ACL", "SETUSER", "default", "-@scripting")
        self.assert_harmless(source, 0, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once", "--risk-evictions")

    def test_a_user_without_scripts_reads_no_huge_element(self) -> None:
        for words in ("'RPUSH', 'large'", "'XADD', 'large', '*', 'f'"):
            source = self.nearly_full_cache(f"for i = 1, 600 do redis.call({words}, i == 300 and string.rep(long, 60) or i) end")
            source.ask("ACL", "SETUSER", "default", "-@scripting")
            text = self.assert_harmless(source, 3, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")
            self.assertIn('maxmemory: 1 key, "large"', text)
            self.assertEqual(text.count("--risk-evictions"), 1, text)

    def test_a_source_that_lacks_eval_ro_is_measured(self) -> None:
        """Redis 6 has no EVAL_RO. A newer Redis stands in for it, with that command removed."""
        creation = "for i = 1, 600 do redis.call('RPUSH', 'large', i == 300 and string.rep(long, 60) or i) end"
        source = self.nearly_full_cache(creation, "--rename-command", "EVAL_RO", "")
        text = self.assert_harmless(source, 3, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")
        self.assertIn('maxmemory: 1 key, "large"', text)

    def test_a_paused_source_that_lacks_eval_ro_is_read(self) -> None:
        source = self.nearly_full_cache("for i = 1, 60 do redis.call('RPUSH', 'large', long) end", "--rename-command", "EVAL_RO", "")
        source.ask("CLIENT", "PAUSE", 600_000, "WRITE")
        text = self.assert_harmless(source, 0, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once", "--risk-evictions")
        self.assertNotIn("does not answer", text)

    def with_large_lua_heap(self, creation: str) -> Node:
        source = self.nearly_full_cache(creation)
        source.ask("CONFIG", "SET", "maxmemory", 0)
        source.ask("SCRIPT", "LOAD", f"return '{'s' * 3_000_000}'")
        source.ask("EVAL", "collectgarbage()", 0)
        source.ask("CONFIG", "SET", "maxmemory", figure(source, "used_memory") + 1_500_000)
        return source

    def test_a_large_lua_heap_is_collected_in_steps(self) -> None:
        source = self.with_large_lua_heap("for i = 1, 60 do redis.call('RPUSH', 'large', i .. long) end")
        before = figure(source, "number_of_cached_scripts")
        self.assert_harmless(source, 0, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")
        # One script measures, and the other takes the steps.
        self.assertEqual(figure(source, "number_of_cached_scripts"), before + 2)

    def test_a_huge_element_is_not_read_beside_a_large_lua_heap(self) -> None:
        source = self.with_large_lua_heap("for i = 1, 600 do redis.call('RPUSH', 'large', i == 300 and string.rep(long, 60) or i) end")
        text = self.assert_harmless(source, 3, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")
        self.assertIn('maxmemory: 1 key, "large"', text)

    def test_pending_entries_are_not_taken_for_a_large_element(self) -> None:
        source = self.nearly_full_cache(
            "for i = 1, 60000 do redis.call('XADD', 'large', i, 'f', 'v') end redis.call('XGROUP', 'CREATE', 'large', 'g', 0) "
            "redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'large', '>') redis.call('XTRIM', 'large', 'MAXLEN', 1)"
        )
        target = self.cluster.server(DARTER)
        self.assert_tool(0, "import", source.address, "--to", target.address, "--once")
        self.assertEqual(target.ask("XPENDING", "large", "g"), source.ask("XPENDING", "large", "g"))

    def test_large_elements_after_small_ones_are_read_in_small_pieces(self) -> None:
        for words in ("'RPUSH', 'large'", "'ZADD', 'large', i", "'XADD', 'large', '*', 'f'", "'ARSET', 'large', i"):
            with self.subTest(words=words):
                source = self.nearly_full_cache(f"for i = 1, 620 do redis.call({words}, i > 600 and i .. long .. long or i) end")
                # An eviction needs a command at the right moment. This limit shows each large reply.
                source.ask("CONFIG", "SET", "client-output-buffer-limit", "normal 1500000 0 0")
                target = self.cluster.server(DARTER)
                self.assert_harmless(source, 0, "import", source.address, "--to", target.address, "--once")

    def test_elements_of_several_megabytes_are_read_one_by_one(self) -> None:
        source = self.nearly_full_cache("for i = 1, 606 do redis.call('RPUSH', 'large', i > 600 and string.rep(long, 30) or i) end")
        source.ask("CONFIG", "SET", "maxmemory", figure(source, "used_memory") + 7_000_000, "client-output-buffer-limit", "normal 8000000 0 0")
        self.assert_harmless(source, 0, "import", source.address, "--to", self.cluster.server(DARTER).address, "--once")

    def test_busy_values_are_not_sent_for_each_write(self) -> None:
        source, target = self.pair()
        link = self.connect(source)
        link.ask("ZADD", "board", *(word for number in range(7000) for word in (number, random.Random(number).randbytes(12).hex())))
        running, before = self.start(source, target), figure(source, "total_net_output_bytes")
        for number in range(20):
            run(link, f"ZINCRBY board 1 player; SET mark {number}")
            until("the small key", lambda: target.ask("GET", "mark") == str(number))
        self.assertLess(figure(source, "total_net_output_bytes") - before, 10 * len(link.ask("DUMP", "board")))
        self.assertEqual(running.switch(), 0)
        self.assert_same([source], [target])

    def test_an_import_is_no_replica_and_cannot_be_suspended(self) -> None:
        source, target = self.pair([])
        running = self.start(source, target)
        self.assertEqual((figure(source, "connected_slaves"), figure(source, "total_forks")), (0, 0))
        self.assertIn("flags=Pt", source.ask("CLIENT", "LIST", "TYPE", "pubsub"))
        running.send_signal(signal.SIGTSTP)
        running.expect("A suspended import")
        self.assertEqual(running.switch(), 0)

    def test_only_a_subscriber_tracks_changes(self) -> None:
        for rights, trackers in (("", 0), ("+subscribe", 0), ("+subscribe &__redis__:invalidate", 1)):
            source, target = self.pair([])
            run(source, f"ACL SETUSER least on >p ~* +@read +@connection +info +function|list {rights}")
            with Import(target.folder / "import.log", f"redis://least:p@{source.address}", target.address) as running:
                running.expect("Ready to switch")
                self.assertEqual((figure(source, "tracking_clients"), running.switch()), (trackers, 0))

    def record(self, source: Node) -> subprocess.Popen:
        command = [DARTER, "backup", source.folder / "backups", "--from", source.address, "--for", str(10 * PATIENCE)]
        recording = self.enterContext(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(recording.kill)
        until("the recording", lambda: any((source.folder / "backups").glob("*/appendonlydir/*.incr.aof")))
        return recording

    def test_a_recording_is_no_copy_for_wait_failover_or_shutdown(self) -> None:
        for program in (REDIS8, VALKEY, DARTER):
            with self.subTest(program=program):
                source = self.cluster.server(program, ["--shutdown-timeout", str(2 * PATIENCE)])
                self.record(source)
                self.assertEqual(run(self.connect(source), "SET a 1; WAIT 1 1500"), ["OK", 0])
                replica = self.follow(program, source)
                source.ask("FAILOVER")
                until("the failover", lambda: replica.primary_port() is None)
                source.stop()
                self.record(replica)
                replica.ask("SET", "a", 2)
                replica.process.terminate()
                replica.process.wait(PATIENCE)

    def test_a_recording_does_not_stand_in_for_a_lost_replica(self) -> None:
        for program in (REDIS8, DARTER):
            source = self.cluster.server(program, ["--min-replicas-to-write", "1"])
            replica = self.follow(program, source)
            until("a good replica", lambda: figure(source, "min_slaves_good_slaves"))
            self.record(source)
            # Redis ends a transfer after the tool has its snapshot. Until then it has no good replica, and is yet to count the link.
            until("the end of the transfer", lambda: not re.search("state=(?!online)", source.ask("INFO", "replication")))
            replica.stop()
            until("no good replica", lambda: figure(source, "min_slaves_good_slaves") == 0)
            self.assertRaisesRegex(ReplyError, "NOREPLICAS", source.ask, "SET", "a", 1)


class Reaching(ImportTest):
    def test_an_idle_timeout_and_a_failed_disk_stop_nothing(self) -> None:
        source, target = self.pair(["--timeout", "1", "--repl-diskless-sync-delay", "3", "--save", "3600 1"])
        source.ask("DEBUG", "POPULATE", 100000)
        (source.folder / "dump.rdb").mkdir()
        source.ask("BGSAVE")
        until("the failure", lambda: b"MISCONF" in reply(source.port, b"PING"))
        self.assertNotIn("Connecting again", self.assert_import(0, source, target, "--once"))
        self.assertEqual((target.ask("DBSIZE"), figure(source, "sync_full")), (100000, 1))

    def test_no_output_has_a_password(self) -> None:
        source = self.cluster.server(REDIS8, ["--requirepass", "secret"])
        backups = source.folder / "backups"
        self.assertNotIn("secret", self.assert_tool(0, "backup", backups, "--from", f"redis://:secret@{source.address}"))
        self.assertNotIn("secret", next(backups.glob("*/backup.toml")).read_text())
        for address in (f"redis://me:secret@{source.address}", f"{source.address},password=secret", "redis://:secret"):
            for words in (["backup", backups, "--from", address], ["restore", backups, "--server", address], ["check", address], ["import", address]):
                status, text = tool(*words, *["--to", source.address] * (words[0] == "import"))
                self.assertTrue(status != 0 and "secret" not in text, text)

    def test_what_is_denied_is_not_absent(self) -> None:
        source, target = self.pair(["--rename-command", "function", "renamed"])
        source.ask("renamed", "LOAD", LIBRARY)
        self.assertIn("lacks\n  the function libraries", self.assert_import(3, source, target, "--once"))
        for node in (nodes := self.nodes(REDIS8, 2)):
            node.ask("ACL", "SETUSER", "reader", "on", ">p", "~*", "+@read", "+@connection")
        self.assertIn("cluster|slots", self.assert_tool(1, "import", f"redis://reader:p@{nodes[0].address}", "--to", target.address, "--once"))
        target.ask("ACL", "SETUSER", "blind", "on", ">p", "~*", "+@all", "-info")
        for host in ("127.0.0.1", "localhost"):
            self.assertIn("same server", self.assert_tool(1, "import", f"redis://blind:p@{host}:{target.port}", "--to", target.address, "--replace"))
        self.assertEqual(target.ask("CONFIG", "GET", "import-mode")[1], "no")

    def test_a_new_replica_is_not_taken_for_a_primary(self) -> None:
        self.cluster.form([VALKEY])
        source, replica = self.cluster.nodes[0], self.cluster.add(VALKEY)
        source.ask("SET", "key", "value")
        source.ask("CLUSTER", "MEET", "127.0.0.1", replica.port)
        self.cluster.settle()
        # The source hears nothing on the bus from now on, and has to keep its last view.
        run(source, "CONFIG SET cluster-node-timeout 600000; DEBUG DROP-CLUSTER-PACKET-FILTER -2")
        replica.ask("CLUSTER", "REPLICATE", source.id)
        self.assertIn("Both sides are equal", self.assert_import(0, source, self.cluster.server(DARTER), "--once"))

    def test_import_mode_outlasts_neither_a_failover_nor_a_rewrite(self) -> None:
        source, target = self.pair()
        (file := target.folder / "darter.conf").touch()
        target.stop()
        target.arguments = lambda: [str(file)]
        target.start()
        replica = self.follow(DARTER, target)
        # The mode would end with the tool.
        self.start(source, target).send_signal(signal.SIGSTOP)
        run(target, "CONFIG REWRITE; FAILOVER")
        until("the failover", lambda: replica.primary_port() is None and target.ask("CONFIG", "GET", "import-mode")[1] == "no")
        self.assertNotIn("import-", file.read_text())


class UnnamedState(ImportTest):
    def test_the_pops_of_clients_that_waited_on_the_target_are_undone(self) -> None:
        source, target = self.pair([])
        run(source, "DEBUG POPULATE 20000; RPUSH jobs a b c; ZADD ranks 1 a 2 b")
        for command in (b"BLPOP jobs 0", b"BZPOPMIN ranks 0", b"BLPOP idle 0"):
            self.connect(target).socket.sendall(command + b"\r\n")
        until("the workers", lambda: figure(target, "blocked_clients") == 3)
        self.assert_import(0, source, target, "--once")
        self.assertEqual(run(target, "LLEN jobs; ZCARD ranks"), [3, 2])

    def test_rules_arrive_with_their_targets_and_open_buckets(self) -> None:
        source, target = self.pair([], DARTER)
        link = self.connect(source)
        run(link, "TS.CREATE sales RETENTION 10; TS.CREATE sums; TS.CREATERULE sales sums AGGREGATION sum 100")
        running = self.start(source, target)
        run(link, ";".join(f"TS.ADD sales {time} 1" for time in range(290)))
        self.assertEqual(running.switch(), 0)
        bucket = by_name(by_name(target.ask("TS.INFO", "sales", "BUCKETS"))["openBuckets"][0])
        self.assertEqual((bucket["startTimestamp"], bucket["sum"]), (200, "90"))
        self.assertEqual(run(target, "TS.ADD sales 300 1; TS.RANGE sums - +")[1], [[0, "100"], [100, "100"], [200, "90"]])

    def test_a_last_id_below_a_deleted_entry_arrives(self) -> None:
        source, target = self.pair([], "redis-server")
        run(source, f"XADD large 1 a {'b' * 1_200_000}; XADD large 5 a b; XDEL large 5; XSETID large 2")
        self.assert_import(0, source, target, "--once")
        self.assertEqual(by_name(target.ask("XINFO", "STREAM", "large"))["last-generated-id"], "2-0")

    def test_the_settings_of_small_and_large_streams_arrive(self) -> None:
        options = ["--stream-idmp-maxsize", "7"]
        source, target = (self.cluster.server(program, options) for program in (REDIS8, DARTER))
        run(source, "XADD small 1-1 a b" + f"; XADD large * a {'b' * 50000}" * 30 + "; XCFGSET large IDMP-DURATION 86400")
        self.assert_import(0, source, target, "--once")
        self.assertEqual(by_name(target.ask("XINFO", "STREAM", "large"))["idmp-duration"], 86400)
        self.assert_same([source], [target])

    def test_a_renewed_claim_arrives_in_small_and_large_streams(self) -> None:
        for entries in (1, 30):
            source, target = self.pair()
            run(source, f"XADD jobs 1-* a {'b' * 50000};" * entries + "XGROUP CREATE jobs g 0; XREADGROUP GROUP g me COUNT 1 STREAMS jobs >")
            ageing = "XCLAIM jobs g me 0 1-0 IDLE 9000000 JUSTID"
            run(source, ageing)
            running = self.start(source, target)
            run(source, "XCLAIM jobs g me 0 1-0 JUSTID")
            self.assertEqual((running.switch(), run(target, "XPENDING jobs g IDLE 8000000 - + 1")), (0, [[]]))
            run(target, ageing)
            self.assertIn('differs: "jobs"', self.assert_import(3, source, target, "--verify"))

    def test_a_flushed_slot_and_a_dropped_index_are_seen(self) -> None:
        self.cluster.form([VALKEY])
        source, target = self.cluster.nodes[0], self.cluster.server(DARTER)
        run(source, "SET gone 1; HSET kept a b")
        running = self.start(source, target)
        source.ask("CLUSTER", "FLUSHSLOT", slot_of("gone"))
        run(target, "FT.CREATE i SCHEMA a TEXT; FT.DROPINDEX i DD; FT.DICTADD words a")
        self.assertEqual((running.switch(), run(target, "KEYS *; FT.DICTDUMP words")), (0, [["kept"], []]))

    def test_fields_that_have_expired_make_no_difference(self) -> None:
        source, target = self.pair([])
        run(source, "DEBUG SET-ACTIVE-EXPIRE 0; HSET some a 1 b 2; HSET all a 1; HPEXPIRE some 1 FIELDS 1 a; HPEXPIRE all 1 FIELDS 1 a")
        run(target, "HSET some b 2")
        self.assert_import(0, source, target, "--verify")


class Parts(ImportTest):
    def test_a_pool_becomes_one_target(self) -> None:
        pool, target = [self.cluster.server(REDIS8) for _ in range(3)], self.cluster.server(DARTER)
        fill(pool, 50)
        addresses = [server.address for server in pool]
        running = self.enterContext(Import(target.folder / "import.log", addresses[0], target.address, *addresses[1:]))
        running.expect("Ready to switch")
        run(pool[2], "SET twice last")
        run(pool[1], "SET twice first")
        self.assertEqual((running.switch(), run(target, "DBSIZE; GET twice")), (3, [301, "first"]))
        running.expect('several sources have, of which the first counts: 1 key, "twice"')
        running = self.enterContext(Import(target.folder / "import.log", addresses[0], target.address, *addresses[1:], "--replace"))
        running.expect("Ready to switch")
        pool[2].stop()
        pool[2].start()
        running.expect("has lost most keys")
        self.assertEqual((running.wait(PATIENCE), target.ask("DBSIZE")), (1, 301))

    def test_a_small_server_that_restarts_empty_stops_the_import(self) -> None:
        for is_pool in (True, False):
            large, small = [self.cluster.server(REDIS8) for _ in range(2)] if is_pool else self.nodes(REDIS8, 2)
            target = self.cluster.server(DARTER)
            run(large, "DEBUG POPULATE 100 {b}")
            run(small, "SET a 1")
            others = [small.address] * is_pool

            def restart(node: Node) -> None:
                node.stop()
                node.start()
                until("the cluster", lambda: is_pool or all("state:ok" in server.ask("CLUSTER", "INFO") for server in (large, small)))

            self.start(large, target, *others).kill()
            # The small server is not blamed for these keys.
            run(large, "DEL {b}:1 {b}:2; SAVE")
            restart(large)
            self.start(large, target, *others).kill()
            restart(small)
            self.assertIn("has lost most keys", self.assert_import(1, large, target, *others, "--once"))
            self.assertEqual(target.ask("DBSIZE"), 99)

    def test_a_pool_of_mixed_versions_keeps_the_expiries_of_fields(self) -> None:
        old, new = (self.cluster.server(program) for program in ("redis-server", REDIS8))
        for server, key in ((old, "plain"), (new, "expiring")):
            server.ask("HSET", key, "a", "x" * 1_200_000, "b", 1)
        run(new, f"HPEXPIREAT expiring {LATE} FIELDS 1 b")
        for first, second in ((old, new), (new, old)):
            target = self.cluster.server(DARTER)
            self.assert_import(0, first, target, second.address, "--once")
            self.assertEqual(run(target, "HLEN plain; HPEXPIRETIME expiring FIELDS 2 a b"), [2, [-1, LATE]])

    def test_a_database_becomes_the_first_of_a_cluster(self) -> None:
        for size in (1, 2):
            sources, targets = self.nodes(VALKEY, size, ["--cluster-databases", "4"]), self.nodes(DARTER, 2)
            run(self.connect(sources[0]), "SET {b}other 1; SELECT 3; SET b 3")
            for node in sources:
                node.ask("ACL", "SETUSER", "mover", "on", ">p", "~*", "&*", "+@all", "db=3")
            self.assert_tool(0, "import", f"redis://mover:p@{sources[0].address}", "--to", targets[0].address, "--db", "3:0", "--once")
            self.assertEqual(run(targets[0], "KEYS *; GET b"), [["b"], "3"])

    def test_parts_come_one_after_the_other(self) -> None:
        source, target = self.pair([], DARTER)
        source.ask("FUNCTION", "LOAD", LIBRARY)
        run(source, "MSET a:1 1 b:1 2 c 3; MOVE c 1; FT.CREATE i SCHEMA a TEXT")
        for options in (["--match", "a:*"], ["--match", "b:*"], ["--db", 1]):
            self.assert_import(0, source, target, "--once", *options)
        self.assert_same([source], [target])
        self.assertIn("--replace", self.assert_import(1, source, target, "--once", "--match", "a:*"))
        self.assertIn("the search indexes", self.assert_import(3, source, target, "--once", "--db", "0:5"))
        first = self.start(source, target, "--db", 6)
        self.assertIn("another import", self.assert_import(1, source, target, "--once", "--db", 7))
        self.assertEqual(first.switch(), 0)

    def test_a_part_replaces_no_index_unasked(self) -> None:
        source = self.cluster.server(DARTER)
        run(source, "FT.CREATE i PREFIX 1 old: SCHEMA a TEXT; MSET a 1 b 2; SAVE")
        for origin in ([source.address, "--once"], [source.folder / "dump.rdb"]):
            target = self.cluster.server(DARTER)
            run(target, "FT.CREATE i SCHEMA name TEXT; HSET own name shoe")
            words = ["import", *origin, "--to", target.address, "--match"]
            self.assertIn("--replace", self.assert_tool(1, *words, "a"))
            self.assertEqual(run(target, "FT.SEARCH i shoe NOCONTENT; DBSIZE"), [[1, "own"], 1])
            self.assert_tool(0, *words, "a", "--replace")
            self.assert_tool(0, *words, "b")

    def test_the_writers_of_other_keys_go_on(self) -> None:
        source, target = self.pair()
        run(source, f"SET app:1 1 PXAT {LATE}; SET app:2 2")
        with repeating(source, "INCR other"):
            running = self.start(source, target, "--match", "app:*", "--watch", PATIENCE)
            with repeating(source, "INCR app:count"):
                running.send_signal(signal.SIGUSR1)
                running.expect("The switch waits")
            running.expect("Both sides are equal")
            self.assertEqual(run(target, "DBSIZE; GET app:count"), [3, source.ask("GET", "app:count")])
            source.ask("DEL", "app:2")
            running.expect('after the switch: 1 key, "app:2"')
        self.assertEqual(running.log.read_text().count("NOT COPIED"), 1)

    def test_the_targets_own_writes_are_not_late(self) -> None:
        source, target = self.pair()
        selected = self.connect(source)
        streams = "XADD small * a b;" + f"XADD large * a {'b' * 50000};" * 30 + "XGROUP CREATE small g 0; XGROUP CREATE large g 0"
        run(selected, f"SELECT 3; SET count 1; {streams}")
        run(source, "XADD other * a b; XGROUP CREATE other g 0")
        running = self.start(source, target, "--db", "3:0", "--once", "--watch", PATIENCE, wait_for="Watching")
        run(target, "INCR count; SET new 1; XADD small * a b; XADD large * a b")
        run(source, "INCR count; SET new 1; XREADGROUP GROUP g me STREAMS other >")
        run(selected, "SET late 1")
        running.expect('after the switch: 1 key, "late"')
        self.assertEqual(running.log.read_text().count("NOT COPIED"), 1)
        run(selected, "XREADGROUP GROUP g me COUNT 1 STREAMS small large > >")
        running.expect("\nNOT COPIED: the source ran XREADGROUP after the switch: 2 keys")

    def test_a_late_write_is_named_although_the_target_got_the_same(self) -> None:
        source, target = self.pair()
        run(source, "SET app:count 1; RPUSH app:jobs a; XADD app:log 1 a b; XGROUP CREATE app:log g 0")
        running = self.start(source, target, "--match", "app:*", "--once", "--watch", PATIENCE, wait_for="Watching")
        for server in (target, source):
            run(self.connect(server), "MULTI; INCR app:count; LPOP app:jobs; XREADGROUP GROUP g me STREAMS app:log >; EXEC")
        for key in ("count", "jobs", "log"):
            running.expect(f'"app:{key}"')
        source.ask("FUNCTION", "LOAD", LIBRARY)
        running.expect("NOT COPIED: the source ran FUNCTION|LOAD")

"""`darter import` and `darter backup` with running sources."""

import contextlib
import signal
import time
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Node, reshard, until
from common import LATE, REDIS8, VALKEY, BinaryLink, by_name, run
from importing import MANAGED, WAYS, ImportTest, fill, send_all, without, writing

LIBRARY = "#!lua name=mine\nredis.register_function('one', function() return 1 end)"
GROUP = "XGROUP CREATE {0} g 0; XREADGROUP GROUP g me COUNT 3 STREAMS {0} >"


def calls(server: Node, command: str) -> int:
    return int(server.fields("INFO", "commandstats").get(f"cmdstat_{command}", "calls=0").split(",")[0][6:])


def fill_large(source: Node) -> None:
    commands = ["APPEND string {1}", "RPUSH list {1}", "SADD set {1}", "ZADD zset 0.{0} {1}", "HSET hash {0} {1}", "XADD stream {0}-1 a {1}"]
    send_all([source], (command.format(number, f"{number:0400}") for number in range(5000) for command in commands))
    run(source, f"{GROUP.format('stream')}; XDEL stream 1-1 4999-1; HPEXPIREAT hash {LATE} FIELDS 1 7; PEXPIREAT list {LATE}")


class Following(ImportTest):
    def test_random_writes_arrive_by_each_way_in_spite_of_a_kill(self) -> None:
        for way, program, sizes in zip([*WAYS] * 2, [REDIS8, VALKEY] * 3, [(1, 1), (1, 1), (1, 2), (2, 3), (3, 2), (2, 1)]):
            with self.subTest(way=way, sizes=sizes):
                sources, targets = self.nodes(program, sizes[0], WAYS[way]), self.nodes(DARTER, sizes[1])
                fill(sources, 300)
                with writing(sources, 300):
                    first = self.start(sources[0], targets[0], "--rate", 500, "--no-survey", wait_for=way)
                    until("the first keys", lambda: targets[0].ask("DBSIZE"))
                    first.kill()
                    second = self.start(sources[0], targets[0])
                    second.send_signal(signal.SIGUSR1)
                    second.expect("The switch waits")
                self.assertEqual(second.wait(PATIENCE), 0)
                self.assertNotIn("Another client", second.log.read_text().partition("Ready")[2])
                self.assert_same(sources, targets)
                self.assertEqual({node.ask("CONFIG", "GET", "import-mode")[1] for node in targets}, {"no"})

    def test_changes_without_an_announcement_arrive(self) -> None:
        for way, options in WAYS.items():
            for change in ("XACK stream0 g 1-1; XGROUP CREATE stream1 new 0; MOVE set0 5; COPY set1 copy DB 6", "SWAPDB 0 3", "FLUSHDB"):
                with self.subTest(way=way, change=change):
                    source, target = self.pair(options)
                    fill([source], 2)
                    run(source, GROUP.format("stream0"))
                    running = self.start(source, target)
                    run(source, f"SET announced 1; {change}")
                    source.ask("FUNCTION", "LOAD", LIBRARY)
                    self.assertEqual((running.switch(), target.ask("FCALL", "one", 0)), (0, 1))
                    self.assert_same([source], [target])

    def test_a_snapshot_brings_many_keys_unless_a_value_is_huge(self) -> None:
        for program, size in ((REDIS8, 1), (DARTER, 1), (VALKEY, 40 << 20)):
            source, target = self.pair(["--rdbcompression", "no"], program)
            fill([source], 300)
            run(self.connect(source), f"SETRANGE long {size} a; SELECT 2; DEBUG POPULATE 100000")
            with writing([source], 300):
                running = self.start(source, target)
            self.assertEqual(running.switch(), 0)
            running.expect("from a snapshot")
            self.assertEqual("Going on with SCAN" in running.log.read_text(), size > 1)
            self.assert_import(0, source, target, "--verify")

    def test_commands_across_slots_reach_a_cluster(self) -> None:
        sources, targets = self.nodes(REDIS8, 1), self.nodes(DARTER, 2)
        run(sources[0], "MSET a 1 b 2 c 3 d 4")
        running = self.start(sources[0], targets[0])
        run(self.connect(sources[0]), "DEL a b; MULTI; INCR c; RENAME d b; EXEC")
        self.assertEqual(running.switch(), 0)
        self.assert_same(sources, targets)

    def test_slots_may_move_on_both_sides(self) -> None:
        sources, targets = self.nodes(REDIS8, 2, MANAGED), self.nodes(DARTER, 2)
        fill(sources, 300)
        running = self.start(sources[0], targets[0], "--rate", 2000, "--no-survey", wait_for="Copying")
        for nodes in (sources, targets):
            reshard(nodes[0], nodes[1], 100)
        self.assertEqual(running.switch(), 0)
        self.assert_same(sources, targets)

    def test_expiry_waits_for_a_late_renewal_and_for_the_switch(self) -> None:
        source, target = self.pair()
        running = self.start(source, target)
        source.ask("SET", "session", "a", "PX", 2000)
        until("the copy", lambda: target.ask("DBSIZE"))
        running.send_signal(signal.SIGSTOP)
        source.ask("PEXPIREAT", "session", LATE)
        target.ask("SET", "other", "a", "PX", 1)
        time.sleep(2.2)
        self.assertEqual(run(self.connect(target), "CLIENT IMPORT-SOURCE ON; MGET session other")[1], ["a", "a"])
        running.send_signal(signal.SIGCONT)
        self.assertEqual(running.switch(), 0)
        until("expiry to go on", lambda: target.ask("DBSIZE") == 1)
        self.assert_same([source], [target])

    def test_a_cut_is_followed_by_a_login_with_the_new_token_and_a_pass(self) -> None:
        source, target = self.pair()
        token = source.folder / "token"
        token.write_text("old\r\n")
        run(source, "MSET a 1 b 2; ACL SETUSER mover on >old ~* +@all")
        running = self.start(source, target, "--user", "mover", "--password-file", token)
        run(source, "ACL SETUSER mover resetpass >new; CLIENT KILL USER mover; DEL a; SET b 3")
        token.write_text("new")
        running.expect("Ready to switch", times=2)
        self.assertEqual(running.switch(), 0)
        self.assert_same([source], [target])

    def test_events_are_trusted_only_while_all_arrive(self) -> None:
        source, target = self.pair([*without("psync", "client"), "--notify-keyspace-events", "EA"])
        running = self.start(source, target)
        running.expect("by keyspace events")
        run(source, "CONFIG SET notify-keyspace-events E; SET a 0; CONFIG SET notify-keyspace-events EA")
        until("a pass", lambda: target.ask("DBSIZE"))
        run(source, "SET a 1; CONFIG SET notify-keyspace-events Eg$; HSET unheard a 1")
        self.assertEqual(running.switch(), 0)
        running.expect("by further passes")
        self.assertEqual(sorted(source.ask("KEYS", "*")), ["a", "unheard"])
        self.assert_same([source], [target])

    def test_enter_switches_and_later_writes_are_reported(self) -> None:
        source, target = self.pair()
        running = self.start(source, target, "--watch", PATIENCE)
        running.stdin.write(b"\n")
        running.stdin.flush()
        running.expect("Both sides are equal")
        source.ask("SET", "late", 1)
        running.expect('NOT COPIED: the source ran SET after the switch: 1 key, "late"')
        source.stop()
        self.assertEqual((running.wait(PATIENCE), target.ask("DBSIZE")), (4, 0))


class Values(ImportTest):
    def test_large_values_come_in_pieces_and_busy_ones_are_put_off(self) -> None:
        source, target = self.pair()
        fill_large(source)
        run(target, "RPUSH list old; SET stale 1")
        running = self.start(source, target, "--replace")
        pieces = calls(source, "lrange")
        for number in range(10):
            run(source, f"RPUSH list {number}; SET mark {number}")
            until("the small key", lambda: target.ask("GET", "mark") == str(number))
        self.assertLess(calls(source, "lrange"), 4 * pieces)
        source.ask("XACK", "stream", "g", "0-1")
        self.assertEqual(running.switch(), 0)
        # The ten marks. The samples read `mark` once more, and look twice for `stale`.
        self.assertEqual(calls(source, "dump"), 13)
        self.assert_same([source], [target])

    def test_memory_does_not_grow_with_the_data(self) -> None:
        source, target = self.pair([*without("psync"), "--rdbcompression", "no"])
        run(source, "DEBUG POPULATE 300 key 500000; SETRANGE huge 150000000 a")
        self.assertLess(self.start(source, target).peak_mib(), 100)
        self.assertEqual(run(target, "DBSIZE; STRLEN huge"), [301, 150000001])

    def test_each_type_is_read_without_dump(self) -> None:
        source, target = self.pair([*MANAGED, *without("dump")], DARTER)
        fill([source], 1)
        run(source, f"{GROUP.format('stream0')}; XGROUP CREATE empty g 0 MKSTREAM; JSON.SET json $ [1.5]; PEXPIREAT set0 {LATE}")
        source.ask("SET", "", "")
        self.assert_import(0, source, target, "--once")
        self.assert_same([source], [target])

    def test_indexes_and_the_types_of_modules_arrive(self) -> None:
        source, target = self.pair([], DARTER)
        running = self.start(source, target)
        running.expect("by client tracking")
        schema = "t TEXT WEIGHT 2 NOSTEM SORTABLE g AS tag TAG SEPARATOR | CASESENSITIVE v VECTOR HNSW 8 M 5 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP"
        run(source, f"FT.CREATE i PREFIX 2 a: b: LANGUAGE german STOPWORDS 1 und SCHEMA {schema}; FT.SYNUPDATE i 1 haus heim")
        run(source, "FT.ALIASADD other i; FT.DICTADD words a b")
        run(source, "HSET a:1 t haus; JSON.SET j $ [1]; BF.ADD f a; VADD v VALUES 2 1 2 a; FT.SUGADD s word 1")
        self.assertEqual(running.switch(), 0)
        one, other = (by_name(server.ask("FT.INFO", "i")) for server in (source, target))
        for part in ("index_definition", "attributes", "stopwords_list"):
            self.assertEqual(one[part], other[part])
        self.assertEqual(run(target, "FT.SEARCH other heim NOCONTENT; FT.DICTDUMP words"), [[1, "a:1"], ["a", "b"]])
        self.assert_same([source], [target])

    def test_unknown_types_are_named_first_and_stop_nothing(self) -> None:
        source, target = self.pair()
        run(source, "SET odd x; ARSET a 0 x; VADD v VALUES 2 1 2 a")
        words = ["import", self.with_unknown_module(source), "--to", target.address]
        self.assertRegex(self.assert_tool(3, *words, "--once"), 'Can\'t bring values of the type graphdata: 1 key, "odd"\n(.*\n)*Copying')
        self.assertEqual(self.assert_tool(3, *words, "--verify"), 'only on the source: "odd"\nDifferences: 1\n')

    def test_verify_lists_each_difference(self) -> None:
        source, target = self.pair()
        fill_large(source)
        fill([source], 2)
        run(source, f"{GROUP.format('stream0')}; PEXPIREAT list1 {LATE}; SADD set 1; HSET hash0 a 1 f1 2; PFADD log a")
        self.assert_import(0, source, target, "--once")
        changes = (
            f"SETRANGE string 1999999 x;LSET list -1 x;SREM set 1;SADD set 2;ZADD zset 0.9991 {999:0400};HPERSIST hash FIELDS 1 7;"
            f"XACK stream g 0-1;HSET hash0 a 2 f1 1;HPEXPIREAT hash1 {LATE} FIELDS 1 a;PEXPIREAT list1 {LATE + 1};XACK stream0 g 1-1;SET set0 1"
        )
        run(target, f"{changes}; RENAME string0 new; PFCOUNT log")
        expected = {f'differs: "{change.split()[1]}"' for change in changes.split(";")} | {'only on the source: "string0"', 'only on the target: "new"'}
        self.assertEqual(set(self.assert_import(3, source, target, "--verify").splitlines()[:-1]), expected)

    def test_a_service_with_huge_cursors_repeated_keys_and_no_statistics(self) -> None:
        def answer(link: BinaryLink, words: list[str]) -> Any:
            if words[0] == "SCAN":
                cursor, keys = link.ask("SCAN", int(words[1]) % 2**63)
                return [cursor if cursor == "0" else str(int(cursor) + 2**63), keys * 2]
            return "" if words[0] == "INFO" else link.ask(*(["unknown"] if words[0] in ("HELLO", "PSUBSCRIBE") else words))

        source, target = self.pair()
        fill([source], 20)
        run(source, "MOVE set0 9")
        address = self.proxy(source, answer)
        self.assertRegex(self.assert_tool(3, "import", address, "--to", target.address, "--once"), "NOT CHECKED:\n.*only if the writers were stopped")
        self.assertIn("renamed or moved", self.assert_tool(3, "backup", source.folder / "backups", "--from", address))
        for copy in (target, self.cluster.server(DARTER, ["--dir", str(next((source.folder / "backups").iterdir()))])):
            self.assert_same([source], [copy])

    def test_a_cluster_without_replication_is_backed_up(self) -> None:
        for program in (REDIS8, VALKEY):
            sources, target = self.nodes(program, 2), self.cluster.server(DARTER)
            fill(sources, 50)
            send_all(sources, [f"HPEXPIREAT hash1 {LATE} FIELDS 1 a", *GROUP.format("stream1").split(";")])
            for node in sources:
                node.ask("FUNCTION", "LOAD", LIBRARY)
                node.ask("ACL", "SETUSER", "default", "-psync")
            self.assert_tool(0, "backup", target.folder / "backups", "--cluster", "--from", sources[0].address)
            self.assert_tool(0, "restore", target.folder / "backups", "--server", target.address)
            self.assert_same(sources, [target])


class Guards(ImportTest):
    def test_mistakes_are_refused_before_any_write(self) -> None:
        source, target = self.pair()
        run(source, "MSET a 1 b 2; MOVE b 3; ACL SETUSER me on >se/cr@t ~* +@all")
        run(target, "SET own 1")
        self.assertIn("--replace", self.assert_import(1, source, target))
        self.assertIn("same server", self.assert_import(1, target, target, "--replace"))
        self.assertIn("must be a Darter", self.assert_import(1, target, source, "--replace"))
        self.assertNotIn("se/cr", self.assert_tool(1, "import", f"redis://me:se/cr@t@{source.address}", "--to", target.address))
        nodes = self.nodes(DARTER, 2)
        self.assertIn("database 3", self.assert_tool(1, "import", f"redis://me:se%2Fcr@t@{source.address}", "--to", nodes[0].address))
        self.assertEqual([node.ask("KEYS", "*") for node in (source, target, *nodes)], [["a"], ["own"], [], []])

    def test_a_user_who_cannot_see_the_databases_is_refused(self) -> None:
        source, target = self.pair()
        run(source, "SET a 1; ACL SETUSER blind on >p ~* +@read +ping; ACL SETUSER least on >p ~* +@read +@connection +info +function|list")
        for status, user in ((1, "blind"), (0, "least")):
            self.assert_tool(status, "import", f"redis://{user}:p@{source.address}", "--to", target.address, "--once")
        self.assert_same([source], [target])

    def test_a_second_tool_takes_over_and_writes_to_the_target_are_undone(self) -> None:
        source, target = self.pair()
        fill([source], 1)
        first, second = self.start(source, target), self.start(source, target)
        self.assertEqual(first.wait(PATIENCE), 1)
        run(target, "SET string0 other; RENAME set0 extra")
        self.assertEqual(second.switch(), 0)
        self.assert_same([source], [target])

    def test_a_source_that_restarts_empty_does_not_empty_the_target(self) -> None:
        source, target = self.pair()
        fill([source], 1)
        running = self.start(source, target)
        source.stop()
        source.start()
        running.expect("has lost most keys")
        self.assertEqual((running.wait(PATIENCE), target.ask("DBSIZE")), (1, 6))
        run(source, "SET a 1; ACL SETUSER default -info")
        self.start(source, target, "--replace").kill()
        source.ask("FLUSHALL")
        self.assertIn("has lost most keys", self.assert_import(1, source, target))

    def test_a_full_target_evicts_only_after_the_import_which_can_go_on(self) -> None:
        source, target = self.pair([])
        run(target, "CONFIG SET maxmemory 4mb maxmemory-policy allkeys-lru")
        with contextlib.closing(BinaryLink(target.port, PATIENCE)) as link:
            running = self.start(source, target)
            # This connection keeps the target in import mode after the tool's end.
            link.ask("CLIENT", "IMPORT-SOURCE", "ON")
            source.ask("EVAL", "for n = 1, 2000 do redis.call('SET', n, string.rep('v', 5000)) end", 0)
            running.expect("OOM")
            self.assertEqual((running.wait(PATIENCE), target.fields("INFO", "stats")["evicted_keys"]), (1, "0"))
        until("the end of import mode", lambda: target.ask("CONFIG", "GET", "import-mode")[1] == "no")
        run(target, "CONFIG SET maxmemory 40mb")
        self.assert_import(0, source, target, "--once")
        self.assert_same([source], [target])

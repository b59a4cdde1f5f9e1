"""A backup is called whole only if it has all writes from before the command, by whichever method it is made."""

import os
import random
import resource
import subprocess
import time
import unittest.mock
from typing import Any

from all_writes import Client, Writes, state
from cluster_nodes import DARTER, PATIENCE, Node, until
from common import LATE, REDIS8, VALKEY, BinaryLink, by_name, run
from importing import MANAGED, ImportTest, encoded, figure, without


class Verdicts(ImportTest):
    def restored(self, address: str, *options: object, status: int = 0, program: str = DARTER, settings: str = "") -> Node:
        """A server that has started on a restored backup of this address."""
        folder = self.cluster.folder / f"copy{self.cluster.next_port}"
        self.assert_tool(status, "backup", folder / "backups", "--from", address, *options)
        self.assert_tool(0, "restore", folder / "backups", "--into", folder / "data")
        return self.cluster.server(program, ["--dir", str(folder / "data"), *settings.split()])

    def test_no_method_calls_a_detached_replica_whole(self) -> None:
        for program in (REDIS8, DARTER):
            primary = self.cluster.server(program)
            replica = self.follow(program, primary)
            run(replica, "ACL SETUSER reader on >p ~* +@read +@connection +info +function|list")
            backup = ["backup", replica.folder / "backups", "--keep", 1, "--from"]
            reader = f"redis://reader:p@{replica.address}"
            self.assert_tool(0, *backup, reader)
            [good] = (replica.folder / "backups").iterdir()
            primary.stop()
            until("the lost link", lambda: replica.fields("INFO")["master_link_status"] == "down")
            self.assert_tool(1, *backup, replica.address)
            for method in ([reader], [replica.address, "--files"]):
                self.assertIn("lost the link", self.assert_tool(3, *backup, *method))
            self.assertTrue(good.exists())

    def test_a_backup_does_not_join_an_earlier_snapshot(self) -> None:
        for program, size in ((REDIS8, 1), (DARTER, 1), (DARTER, 2)):
            with self.subTest(program=program, size=size):
                source, target = self.nodes(program, size)[0], self.cluster.server(DARTER)
                run(source, "DEBUG POPULATE 10 {b}; CONFIG SET repl-diskless-sync no rdb-key-save-delay 100000")
                origin = ["--from", source.address, *["--cluster"] * (size > 1)]
                with subprocess.Popen([DARTER, "backup", source.folder / "first", *origin], stdout=subprocess.DEVNULL) as first:
                    until("the first snapshot", lambda: first.poll() is not None or figure(source, "rdb_bgsave_in_progress"))
                    source.ask("SET", "b", "acknowledged")
                    self.assert_tool(0, "backup", source.folder / "second", *origin)
                    self.assertEqual(first.wait(PATIENCE), 0)
                self.assert_tool(0, "restore", source.folder / "second", "--server", target.address)
                self.assertEqual(target.ask("GET", "b"), "acknowledged")

    def test_a_user_without_info_gets_no_earlier_snapshot(self) -> None:
        source = self.cluster.server(REDIS8, ["--user", "blind", "on", ">p", "~*", "+@all", "-info"])
        run(source, "SET a 1; CONFIG SET repl-diskless-sync no rdb-key-save-delay 2000000")
        with subprocess.Popen([DARTER, "backup", source.folder / "first", "--from", source.address], stdout=subprocess.DEVNULL) as first:
            until("the first snapshot", lambda: first.poll() is not None or any(source.folder.glob("temp-*.rdb")))
            run(source, "SET b acknowledged; CONFIG SET rdb-key-save-delay 0")
            # The header of a snapshot has whole seconds.
            time.sleep(1.5)
            self.assertEqual(self.restored(f"redis://blind:p@{source.address}").ask("GET", "b"), "acknowledged")

    def test_the_files_of_a_failing_aof_are_not_whole(self) -> None:
        source = self.cluster.server(DARTER, ["--appendonly", "yes"])
        run(self.connect(source), "SET a 1; WAITAOF 1 0 0")
        resource.prlimit(source.process.pid, resource.RLIMIT_FSIZE, (20000, 20000))
        source.ask("SET", "acknowledged", "a" * 30000)
        self.assertIn("could not append", self.assert_tool(3, "backup", source.folder / "backups", "--files", "--from", source.address))

    def test_a_restore_ignores_the_defaults_of_the_real_server(self) -> None:
        source = self.cluster.server(DARTER, ["--appendonly", "yes"])
        backups, real, defaults = (source.folder / name for name in ("backups", "real", "defaults"))
        self.assert_tool(0, "backup", backups, "--files", "--from", source.address)
        real.mkdir()
        defaults.write_text(f"dir {real}\nrequirepass secret\n")
        with unittest.mock.patch.dict(os.environ, DARTER_DEFAULTS=str(defaults)):
            self.assert_tool(0, "restore", backups, "--into", source.folder / "restored")
        self.assertEqual([*real.iterdir()], [])

    def test_a_scan_reads_all_parts_of_a_key_at_one_moment(self) -> None:
        for denied in ([], ["multi"], ["multi", "pexpiretime"]):
            with self.subTest(denied=denied):
                source = self.cluster.server(DARTER, MANAGED + without(*denied))
                run(source, f"MSET a old b old; MSET c old d old; PEXPIREAT c {LATE}; PEXPIREAT d {LATE}")
                run(source, "TS.CREATE raw; TS.CREATE sums; TS.CREATERULE raw sums AGGREGATION sum 100; TS.ADD raw 1 1")
                writes = {("DUMP", key): f"SET {key} new" + f" PXAT {LATE}" * (key in "ab") for key in "abcd"} | {("TS.INFO", "raw"): "TS.ADD raw 2 1"}

                def answer(link: BinaryLink, words: list[str]) -> Any:
                    if write := writes.pop(tuple(words[:2]), None):
                        run(source, write)
                    return link.ask(*words)

                copy = self.restored(self.proxy(source, answer), "--accept-scan")
                self.assertEqual([(copy.ask("GET", key), copy.ask("TTL", key) > 0) for key in "abcd"], [("new", key in "ab") for key in "abcd"])
                self.assertEqual(run(copy, "TS.GET raw; TS.GET sums LATEST"), [[2, "1"], [0, "2"]])

    def test_libraries_that_no_server_holds_together_are_listed(self) -> None:
        nodes = self.nodes(DARTER, 2, ["--user", "scanner", "on", ">p", "~*", "+@all", "-psync"])
        library = "#!lua {}\nredis.register_function({}, function() return 1 end)".format
        nodes[0].ask("FUNCTION", "LOAD", library("name=old", "'fn'"))
        for head, function, status in (("name=new", "'F' .. 'n'", 3), (" name=old", "'other'", 3), ("name=new", "'other'", 0)):
            nodes[1].ask("FUNCTION", "FLUSH")
            nodes[1].ask("FUNCTION", "LOAD", library(head, function))
            for login in ("", "redis://scanner:p@"):
                copy = self.restored(login + nodes[0].address, "--cluster", status=status)
                self.assertEqual(len(copy.ask("FUNCTION", "LIST")), 1 if status else 2)

    def test_a_restore_has_the_settings_and_file_names_of_its_source(self) -> None:
        settings = "--stream-idmp-maxsize 7 --stream-idmp-duration 900 --hll-sparse-max-bytes 0 --dbfilename a.db --appenddirname b --appendfilename c"
        source = self.cluster.server(DARTER, [*settings.split(), "--appendonly", "yes"])
        run(source, "XADD s IDMP p 1 * f v; PFADD log a")
        copies = [self.restored(source.address, "--files", settings=settings), self.restored(source.address, settings=f"{settings} --appendonly yes")]
        copies.append(self.cluster.server(DARTER))
        self.assert_tool(0, "backup", source.folder / "backups", "--files", "--from", source.address)
        self.assert_tool(0, "restore", source.folder / "backups", "--server", copies[-1].address)
        self.assertIn("--stream-idmp-maxsize 7", self.assert_tool(0, "restore", source.folder / "backups", "--into", source.folder / "restored"))
        for copy in copies:
            info = by_name(copy.ask("XINFO", "STREAM", "s"))
            self.assertEqual((info["idmp-maxsize"], info["idmp-duration"], copy.ask("STRLEN", "log")), (7, 900, source.ask("STRLEN", "log")))

    def test_a_restore_reads_json_writes_as_its_source_did(self) -> None:
        (folder := self.cluster.folder / "json").mkdir(parents=True)
        (folder / "appendonly.aof").write_bytes(encoded(["JSON.SET", "j", "$", '{"a":1}']) + encoded(["JSON.DEL", "j", "$.a"]))
        source = self.cluster.server(DARTER, ["--dir", str(folder), "--appendonly", "yes", "--json-source", "valkey-json"])
        self.assertEqual(self.restored(source.address, "--files").ask("JSON.GET", "j"), "{}")

    def test_a_source_needs_no_name_for_its_snapshot(self) -> None:
        source = self.cluster.server(REDIS8, ["--dbfilename", ""])
        source.ask("SET", "a", 1)
        self.assertEqual(self.restored(source.address).ask("GET", "a"), "1")

    def test_a_library_runs_on_redis_or_is_listed(self) -> None:
        source = self.cluster.server(DARTER)
        for start, caller, status in (("redis", "server", 3), ("local api = server api", "redis", 3), ("local server = redis server", "redis", 0)):
            source.ask("FUNCTION", "LOAD", "REPLACE", f"#!lua name=l\n{start}.register_function('f', function() return {caller}.call('dbsize') end)")
            copy = self.restored(source.address, "--for-version", "8.8", status=status, program=REDIS8)
            self.assertEqual(run(copy, "FUNCTION LIST" if status else "FCALL f 0"), [[] if status else 0])

    def test_a_scan_keeps_the_state_of_streams_for_redis(self) -> None:
        source = self.cluster.server(REDIS8, ["--stream-idmp-duration", "9000", "--user", "reader", "on", ">p", "~*", "+@read", "+@connection", "+info"])
        first, *_ = run(source, "XADD s IDMP p 1 * f v; XGROUP CREATE s g 0; XREADGROUP GROUP g me STREAMS s >")
        run(source, f"XNACK s g FAIL IDS 1 {first}")
        copy = self.restored(f"redis://reader:p@{source.address}", program=REDIS8)
        self.assertEqual(*(run(server, "XADD s IDMP p 1 * f v; XPENDING s g") for server in (source, copy)))

    def test_each_method_restores_drawn_writes_into_the_sources_kind_of_server(self) -> None:
        sink, seed = self.cluster.server(DARTER), int(os.environ.get("SEED", "0"))
        for program in (REDIS8, VALKEY, DARTER):
            settings = "--hll-sparse-max-bytes 0" + " --stream-idmp-duration 86400 --stream-idmp-maxsize 3" * (program != VALKEY)
            source = self.cluster.server(program, [*settings.split(), "--appendonly", "yes"])
            run(source, "ACL SETUSER scanner on >p ~* +@all -psync; ACL SETUSER reader on >p ~* +@all -psync -@transaction")
            writes = Writes(random.Random(seed), sink, has_databases=True)
            with Client([source]) as client:
                for _ in range(1500):
                    client.send(writes.ordinary())
            methods = [[login + source.address] for login in ("", "redis://scanner:p@", "redis://reader:p@")]
            for method in methods + [[source.address, "--files"]] * (program == DARTER):
                with self.subTest(seed=seed, program=program, method=method):
                    # Valkey does not read the version that a scan writes.
                    options = ["--for-version", "valkey-9.1"] * (program == VALKEY)
                    found, expected = state([self.restored(*method, *options, program=program, settings=settings)]), state([source])
                    self.assertEqual({name: (expected.get(name), found.get(name)) for name in expected | found if expected.get(name) != found.get(name)}, {})

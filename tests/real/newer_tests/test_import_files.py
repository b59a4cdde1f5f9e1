"""Files and settings of other servers. Those of Dragonfly and Valkey 9.2 are put together here, from their formats."""

import contextlib
import grp
import gzip
import os
import struct
from typing import Any

from cluster_nodes import DARTER
from common import LATE, REDIS8, VALKEY, BinaryLink, run
from importing import ImportTest, fill
from resp_link import ReplyError, slot_of


def strings(*texts: object) -> bytes:
    return b"".join(bytes([len(str(text))]) + str(text).encode() for text in texts)


# Each has its type in the first byte. Expiries count the seconds since 2023-02-01.
DRAGONFLY = {
    "json": b"\x1e" + strings('{"a":1}'),
    "hash": b"\x1f\x02" + strings("a", 1, LATE // 1000 - 1675209600, "b", 2) + b"\xc0\xff",
    "set": b"\x20\x01" + strings("a", 2000000000),
}
READS = "JSON.GET json; HMGET hash a b; HPEXPIRETIME hash FIELDS 2 a b; EXISTS set"
REPLIES = ['{"a":1}', ["1", "2"], [LATE, -1], 0]


class Files(ImportTest):
    def test_the_files_of_a_cluster_go_to_one_server(self) -> None:
        sources, target = self.nodes(REDIS8, 2), self.cluster.server(DARTER)
        fill(sources, 20)
        for node in sources:
            node.ask("FUNCTION", "LOAD", "#!lua name=mine\nredis.register_function('one', function() return 1 end)")
            node.ask("SAVE")
        files, cut = [node.folder / "dump.rdb" for node in sources], target.folder / "cut.rdb"
        cut.write_bytes(files[1].read_bytes()[:-20])
        self.assertIn("cut.rdb", self.assert_tool(1, "import", files[0], cut, "--to", target.address))
        self.assert_tool(0, "import", *files, "--to", target.address)
        self.assert_same(sources, [target])
        target.ask("FLUSHALL")
        self.assert_tool(0, "restore", files[0], "--server", target.address, "--replace")
        self.assertEqual(target.ask("DBSIZE"), sources[0].ask("DBSIZE"))

    def test_gzip_is_read_and_nothing_is_lost_in_silence(self) -> None:
        source, target = self.pair([])
        fill([source], 20)
        source.ask("SAVE")
        plain, packed, to = (source.folder / "dump.rdb").read_bytes(), source.folder / "dump.rdb.gz", ["--to", target.address]
        packed.write_bytes(gzip.compress(plain))
        self.assert_tool(0, "import", packed, *to)
        self.assert_same([source], [target])
        self.assertIn("earlier files have for the same keys: 120 keys", self.assert_tool(3, "import", packed, packed, *to, "--replace"))
        for more in (plain, b"*2\r\n$3\r\nDEL\r\n$1\r\na\r\n"):
            packed.write_bytes(gzip.compress(plain + more))
            self.assertIn("unpack it", self.assert_tool(1, "import", packed, *to, "--replace"))
        self.assertIn("unpack it", self.assert_tool(2, "check", source.folder))
        (aof := source.folder / "with.aof").write_bytes(plain + more)
        self.assertIn("further bytes", self.assert_tool(1, "restore", aof, "--server", target.address, "--replace"))

    def test_only_selected_keys_of_the_target_are_in_the_way(self) -> None:
        source, target = self.pair([])
        run(source, "MSET a 1 b 2; SAVE")
        run(target, "SET other 1")
        file = source.folder / "dump.rdb"
        for status in (0, 1):
            self.assert_tool(status, "import", file, "--to", target.address, "--match", "a*")
            self.assert_tool(status, "restore", file, "--server", target.address, "--slots", slot_of("b"))
        self.assertEqual(target.ask("DBSIZE"), 3)

    def test_the_remedy_for_a_moved_function_is_named(self) -> None:
        source, target = self.pair([])
        for server, name in ((source, "old"), (target, "new")):
            server.ask("FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('one', function() return 1 end)")
        source.ask("SAVE")
        restore = ["restore", source.folder / "dump.rdb", "--server", target.address, "--replace"]
        self.assertIn("FUNCTION DELETE", self.assert_tool(1, *restore))
        run(target, "FUNCTION DELETE new")
        self.assert_tool(0, *restore)

    def test_a_piped_file_of_redis_cli_ends_with_a_mark(self) -> None:
        source, target = self.pair([])
        run(source, "SET a 1; SAVE")
        file = source.folder / "dump.rdb"
        piped = file.read_bytes() + b"0123456789abcdef0123" * 2
        for content in (piped, gzip.compress(piped)):
            file.write_bytes(content)
            self.assert_tool(0, "check", file)
            self.assert_tool(0, "import", file, "--to", target.address, "--replace")
            self.assert_tool(0, "restore", file, "--server", target.address, "--replace")
        file.write_bytes(piped + b"0")
        self.assert_tool(1, "check", file)

    def test_a_compressed_file_of_valkey_loads(self) -> None:
        source, target = self.pair([], VALKEY)
        fill([source], 20)
        source.ask("SAVE")
        file = source.folder / "dump.rdb"
        plain = file.read_bytes()
        more = len(plain) - 15
        block = b"\xf0" + b"\xff" * (more // 255) + bytes([more % 255]) + plain
        packed = b"VCS\x01\x01\x00\x01" + bytes.fromhex("04224d18604082") + struct.pack("<I", len(block)) + block + bytes(4)
        file.write_bytes(packed)
        self.assert_tool(0, "check", file)
        self.assert_tool(0, "import", file, "--to", target.address)
        for copy in (target, self.cluster.server(DARTER, ["--dir", str(source.folder)])):
            self.assert_same([source], [copy])
        for damaged in (packed[:-40], packed.replace(b"VCS\x01\x01", b"VCS\x01\x09")):
            file.write_bytes(damaged)
            self.assert_tool(1, "import", file, "--to", target.address, "--replace")

    def test_an_empty_collection_is_skipped(self) -> None:
        target = self.cluster.server(DARTER)
        (file := target.folder / "old.rdb").write_bytes(b"REDIS0009\xfe\0\x02\x01e\0\0\x01a\x01b\xff" + bytes(8))
        self.assert_tool(0, "import", file, "--to", target.address)
        self.assertEqual(target.ask("KEYS", "*"), ["a"])

    def test_dragonflys_types_are_read_or_named(self) -> None:
        target = self.cluster.server(DARTER)
        values = {"sketch": b"\x23\x02\x01\x00" + bytes(16), **DRAGONFLY}
        records = b"".join(value[:1] + strings(key) + value[1:] for key, value in values.items())
        file = target.folder / "export.rdb"
        file.write_bytes(b"REDIS0009\xdc\x02\0\0\0\x07\0\0\0" + records + b"\xff" + bytes(8))
        self.assertRegex(self.assert_tool(3, "import", file, "--to", target.address), 'flags\n.*"sketch"\n.*members expire: 1 key, "set"')
        self.assertEqual(run(target, READS), REPLIES)

    def test_dragonflys_payloads_are_read_or_named(self) -> None:
        def answer(link: BinaryLink, words: list[str]) -> Any:
            if words[0] == "DUMP":
                return (DRAGONFLY[words[1]] + b"\x09" + bytes(9)).decode("latin-1")
            return "dragonfly_version:df-v1.40.0" if words == ["INFO", "server"] else link.ask(*words)

        source, target = self.pair([], DARTER)
        run(source, "JSON.SET json $ 1; HSET hash a 1; SADD set a")
        text = self.assert_tool(3, "import", self.proxy(source, answer), "--to", target.address, "--once")
        self.assertRegex(text, 'members expire: 1 key, "set"\nCopying .* by further passes')
        self.assertEqual(run(target, READS), REPLIES)

    def test_no_server_starts_empty_on_dragonflys_snapshot(self) -> None:
        self.cluster.folder.mkdir(parents=True)
        (self.cluster.folder / "dump-summary.dfs").touch()
        for logs in ("yes", "no"):
            options = ["--bind", "127.0.0.1", "--port", self.cluster.next_port, "--dir", self.cluster.folder, "--appendonly", logs]
            self.assertIn("SAVE RDB", self.assert_tool(1, *options))


class Settings(ImportTest):
    def test_entries_of_the_slow_log_are_cut_as_by_redis(self) -> None:
        servers = self.pair([])
        for words, length in ((2, 1), (3, 200), (100, 1000)):
            for server in servers:
                run(server, f"CONFIG SET slowlog-log-slower-than 0 slowlog-entry-max-argc {words} slowlog-entry-max-string-len {length}")
                server.ask("DEL", *(f"{number:0300}" for number in range(50)))
            self.assertEqual(*(server.ask("SLOWLOG", "GET", 1)[0][3] for server in servers))

    def test_flags_with_equals_signs_lines_with_cr_and_the_sockets_group(self) -> None:
        self.cluster.folder.mkdir(parents=True)
        group = grp.getgrgid(1 if os.getuid() == 0 else os.getgid())
        file = self.cluster.folder / "old.conf"
        file.write_bytes(f"# comment\runixsocket socket\runixsocketgroup {group.gr_name}\r".encode())
        server = self.cluster.server(DARTER, [f"--include={file}", "--masterauth=a =b", "--save=5 6"])
        self.assertEqual(run(server, "CONFIG GET masterauth; CONFIG GET save"), [["masterauth", "a =b"], ["save", "5 6"]])
        self.assertEqual((server.folder / "socket").stat().st_gid, group.gr_gid)

    def test_a_local_command_of_plain_port_waits_for_a_load(self) -> None:
        primary = self.cluster.server(DARTER)
        primary.ask("DEBUG", "POPULATE", 3000)
        port = primary.port + 100
        replica = self.cluster.server(DARTER, ["--plain-port", str(port), "--key-load-delay", "1000"])
        replica.ask("REPLICAOF", "127.0.0.1", primary.port)
        with self.assertRaisesRegex(ReplyError, "LOADING"):
            while replica.ask("DBSIZE") == 0:
                pass
        with contextlib.closing(BinaryLink(port, 60)) as link:
            self.assertEqual(link.ask("SCRIPT", "EXISTS", "0" * 40), [0])

"""A tool deletes, overwrites and weakens nothing that it was not told to."""

import contextlib
import pathlib
import re
import signal
import tempfile
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Node, until
from common import REDIS8, BinaryLink, run
from importing import MANAGED, ImportTest, figure

LIBRARY = "#!lua name=mine\nredis.register_function('one', function() return {} end)"


class Backups(ImportTest):
    def setUp(self) -> None:
        super().setUp()
        self.backups = self.cluster.folder / "backups"

    def backup(self, address: str, *options: object, status: int = 0) -> pathlib.Path:
        before = self.present()
        self.assert_tool(status, "backup", self.backups, "--from", address, *options)
        (made,) = self.present() - before
        return made

    def present(self) -> set[pathlib.Path]:
        return {*self.backups.glob("*")}

    def restore(self, status: int) -> str:
        return self.assert_tool(status, "restore", self.backups, "--server", self.cluster.server(DARTER).address)

    def as_of_earlier_release(self, backup: pathlib.Path) -> pathlib.Path:
        inventory = backup / "backup.toml"
        inventory.write_text(re.sub(r"source-ids = \[[^]]*]\n|(source-name|source-place|keys) = .*\n", "", inventory.read_text()))
        return backup

    def test_another_server_needs_a_name_and_deletes_only_its_own(self) -> None:
        orders, pages = self.pair([], DARTER)
        only = self.backup(orders.address, "--keep", 1)
        self.assertIn("backups of another server", self.assert_tool(1, "backup", self.backups, "--from", pages.address, "--keep", 1))
        newest = [self.backup(pages.address, "--keep", 1, "--source-name", "pages") for _ in range(2)][-1]
        self.assertEqual(self.present(), {only, newest})
        self.assertRegex(self.restore(1), f"several servers(.*\n)+.*{only.name} of {orders.address}")

    def test_a_source_is_recognized_after_a_restart_and_a_failover(self) -> None:
        primary = self.cluster.server(DARTER)
        self.backup(primary.address)
        primary.stop()
        primary.start()
        replica = self.follow(DARTER, primary)
        self.backup(primary.address, "--keep", 1)
        primary.stop()
        replica.ask("REPLICAOF", "NO", "ONE")
        self.assertEqual({self.backup(replica.address, "--keep", 1)}, self.present())

    def test_a_detached_replica_does_not_succeed_a_running_primary(self) -> None:
        primary = self.cluster.server(DARTER)
        replica = self.follow(DARTER, primary)
        self.backup(primary.address)
        replica.ask("REPLICAOF", "NO", "ONE")
        self.assertIn("another server", self.assert_tool(1, "backup", self.backups, "--from", replica.address, "--keep", 1))
        primary.ask("REPLICAOF", "127.0.0.1", replica.port)
        until("the link", lambda: figure(replica, "connected_slaves") == 1)
        self.assertEqual({self.backup(replica.address, "--keep", 1)}, self.present())

    def test_a_tunnel_to_another_running_server_is_another_source(self) -> None:
        # The path of a socket has to be short.
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        sockets = [folder / name for name in ("orders", "pages")]
        servers = [self.cluster.server(DARTER, ["--unixsocket", str(path)]) for path in sockets]
        until("some uptime", lambda: figure(servers[1], "uptime_in_seconds") >= 3)
        tunnel = folder / "tunnel"
        tunnel.symlink_to(sockets[0])
        self.backup(str(tunnel))
        tunnel.unlink()
        tunnel.symlink_to(sockets[1])
        self.assertIn("another server", self.assert_tool(1, "backup", self.backups, "--from", tunnel, "--keep", 1))

    def test_the_last_backup_of_a_large_key_stays(self) -> None:
        server = self.cluster.server(DARTER)
        server.ask("RPUSH", "jobs", *range(10_000))
        full = self.backup(server.address)
        run(server, "FLUSHALL; SET heartbeat 1")
        self.assertEqual({self.backup(server.address, "--keep", 1), full}, self.present())

    def test_a_cluster_is_recognized_at_any_node(self) -> None:
        for node in self.nodes(DARTER, 2):
            self.assertEqual({self.backup(node.address, "--cluster", "--keep", 1)}, self.present())

    def test_a_local_address_of_another_machine_is_another_source(self) -> None:
        server = self.cluster.server(DARTER)
        foreign = self.backup(server.address)
        inventory = foreign / "backup.toml"
        inventory.write_text(inventory.read_text().replace(f"{server.address} on ", f"{server.address} on other"))
        server.stop()
        server.start()
        self.assertEqual({self.backup(server.address, "--keep", 1), foreign}, self.present())
        self.restore(1)

    def test_backups_of_an_earlier_release_belong_to_their_address(self) -> None:
        orders, pages = self.pair([], DARTER)
        orders.ask("SET", "order", 1)
        with_data = self.as_of_earlier_release(self.backup(orders.address))
        foreign = self.as_of_earlier_release(self.backup(pages.address))
        self.restore(1)
        orders.ask("FLUSHALL")
        self.assertEqual({self.backup(orders.address, "--keep", 1), with_data, foreign}, self.present())
        orders.ask("SET", "order", 2)
        self.assertEqual({self.backup(orders.address, "--keep", 1), foreign}, self.present())

    def test_the_last_backup_before_a_flush_stays(self) -> None:
        server = self.cluster.server(DARTER, ["--appendonly", "yes"])
        run(server, "MSET a 1 b 2 c 3")
        full = self.backup(server.address, "--files")
        for command, options in (("FLUSHALL", ["--files"]), ("SET a 1", [])):
            run(server, command)
            self.assertEqual({self.backup(server.address, "--keep", 1, *options), full}, self.present())
        run(server, "SET b 2")
        self.assertEqual({self.backup(server.address, "--keep", 1)}, self.present())

    def test_a_scan_beside_a_writer_is_not_whole(self) -> None:
        source, writes = self.cluster.server(REDIS8, MANAGED), []

        def answer(link: BinaryLink, words: list[str]) -> Any:
            if words[0] == "DUMP" and writes:
                run(source, writes.pop())
            return link.ask(*words)

        run(source, "MSET a 1 b 2")
        address = self.proxy(source, answer)
        whole = self.backup(address)
        writes.append("RENAME a c")
        weak = self.backup(address, "--keep", 1, status=3)
        self.assertIn("renamed or moved", self.assert_tool(0, "check", weak))
        self.assertIn("only a part", self.restore(1))
        writes.append("RENAME c a")
        self.assertEqual({self.backup(address, "--keep", 1, "--accept-scan"), whole}, self.present())
        self.assertIn("renamed or moved", self.restore(0))


class Restores(ImportTest):
    def snapshot(self) -> pathlib.Path:
        source = self.cluster.server(DARTER)
        source.ask("FUNCTION", "LOAD", LIBRARY.format(1))
        run(source, "FT.CREATE books SCHEMA title TEXT; FT.ALIASADD shop books; FT.DICTADD words a; HSET book title rust; SAVE")
        return source.folder / "dump.rdb"

    def test_no_definition_is_replaced_unasked(self) -> None:
        file = self.snapshot()
        for own in (
            "FT.CREATE books SCHEMA price NUMERIC",
            "FT.CREATE books SCHEMA title TEXT; FT.ALIASADD shop books; FT.SYNUPDATE books 1 a b",
            "FT.CREATE toys SCHEMA title TEXT; FT.ALIASADD shop toys",
            "FT.CREATE toys SCHEMA title TEXT; FT.ALIASADD books toys",
            "FT.DICTADD words b",
        ):
            with self.subTest(own=own):
                target = self.cluster.server(DARTER)
                run(target, own)
                before = target.ask("_FT.DEFINITIONS", "DUMP")
                self.assertIn("without --replace", self.assert_tool(1, "restore", file, "--server", target.address))
                self.assertIn("without --replace", self.assert_tool(1, "import", file, "--to", target.address))
                self.assertEqual(run(target, "_FT.DEFINITIONS DUMP; FUNCTION LIST; DBSIZE"), [before, [], 0])
                self.assert_tool(0, "restore", file, "--server", target.address, "--replace")
                self.assertEqual(run(target, "FT.SEARCH shop rust NOCONTENT"), [[1, "book"]])
                self.assertEqual("toys" in target.ask("FT._LIST"), "toys" in own)

    def test_equal_definitions_are_not_in_the_way(self) -> None:
        target = self.cluster.server(DARTER)
        target.ask("FUNCTION", "LOAD", LIBRARY.format(1))
        run(target, "FT.CREATE books SCHEMA title TEXT; FT.ALIASADD shop books; FT.DICTADD words a")
        self.assert_tool(0, "restore", self.snapshot(), "--server", target.address)

    def test_a_key_that_a_client_writes_meanwhile_stays(self) -> None:
        source, target = self.pair([], DARTER)
        run(source, "SET a old; SAVE")

        def answer(link: BinaryLink, words: list[str]) -> Any:
            if words[0] == "RESTORE":
                target.ask("SET", "a", "new")
            return link.ask(*words)

        self.assertIn("BUSYKEY", self.assert_tool(1, "restore", source.folder / "dump.rdb", "--server", self.proxy(target, answer)))
        self.assertEqual(target.ask("GET", "a"), "new")


class Moves(ImportTest):
    def test_a_drain_evicts_only_on_request(self) -> None:
        nodes = self.nodes(DARTER, 2, ["--maxmemory", "40mb", "--maxmemory-policy", "allkeys-lru"])
        for node, tag in zip(nodes, "ba"):
            node.ask("EVAL", "for i = 1, 24000 do redis.call('set', KEYS[1] .. i, string.rep('v', 1000)) end", 1, f"{{{tag}}}")
        self.assertIn("would evict keys", self.assert_tool(1, "cluster", "drain", nodes[1].address))
        self.assertEqual([node.ask("DBSIZE") for node in nodes], [24000] * 2)
        self.assert_tool(0, "cluster", "drain", nodes[1].address, "--risk-evictions")


class Imports(ImportTest):
    def await_end_of_mode(self, target: Node) -> None:
        until("the end of import mode", lambda: target.ask("CONFIG", "GET", "import-mode")[1] == "no")

    def test_each_database_is_found_without_info(self) -> None:
        source, target = (self.cluster.server(program, ["--databases", "512"]) for program in (REDIS8, DARTER))
        run(source, "SET a 1; MOVE a 300; ACL SETUSER app on >p ~* &* +@all -@dangerous")
        self.assert_tool(3, "import", f"redis://app:p@{source.address}", "--to", target.address, "--once")
        self.assertIn("db300", target.fields("INFO", "keyspace"))

    def test_import_mode_ends_with_its_tool_and_the_import_can_go_on(self) -> None:
        source, target = self.pair()
        source.ask("SET", "a", 1)
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGKILL):
            running = self.start(source, target)
            running.send_signal(number)
            self.await_end_of_mode(target)
        self.assert_import(0, source, target, "--once")

    def test_expired_keys_do_not_count_as_writes_of_clients(self) -> None:
        source, target = self.pair()
        source.ask("SET", "a", 1)
        running = self.start(source, target)
        source.ask("SET", "brief", 1, "PX", 1000)
        until("the copy", lambda: target.ask("DBSIZE") == 2 or not source.ask("EXISTS", "brief"))
        running.kill()
        until("the expiry", lambda: target.ask("DBSIZE") == 1)
        self.assert_import(0, source, target, "--once")

    def test_a_silent_tool_loses_import_mode_and_takes_it_again(self) -> None:
        source, target = self.pair()
        running = self.start(source, target)
        running.send_signal(signal.SIGSTOP)
        self.await_end_of_mode(target)
        source.ask("SET", "a", 1)
        running.send_signal(signal.SIGCONT)
        self.assertEqual((running.switch(), target.ask("GET", "a")), (0, "1"))

    def test_only_a_part_goes_on_after_clients_have_moved_in(self) -> None:
        for options, status in (([], 1), (["--match", "a*"], 0)):
            source, target = self.pair()
            source.ask("SET", "a", 1)
            self.start(source, target, *options).kill()
            self.await_end_of_mode(target)
            target.ask("SET", "own", 1)
            self.assert_import(status, source, target, "--once", *options)
            self.assertEqual(target.ask("GET", "own"), "1")

    def test_a_part_does_not_go_on_over_the_writes_of_clients(self) -> None:
        for key in ("a", "another"):
            source, target = self.pair()
            source.ask("SET", "a", 1)
            self.start(source, target, "--match", "a*").kill()
            self.await_end_of_mode(target)
            target.ask("SET", key, "own")
            self.assertIn("--replace", self.assert_import(1, source, target, "--once", "--match", "a*"))
            self.assertEqual(target.ask("GET", key), "own")

    def test_an_operators_import_mode_outlasts_its_connections(self) -> None:
        target = self.cluster.server(DARTER, ["--import-mode", "yes"])
        with contextlib.closing(BinaryLink(target.port, PATIENCE)) as link:
            link.ask("CLIENT", "IMPORT-SOURCE", "ON")
        until("the disconnection", lambda: figure(target, "connected_clients") == 1)
        self.assertEqual(target.ask("CONFIG", "GET", "import-mode")[1], "yes")

    def test_a_part_takes_neither_an_alias_nor_a_later_name_from_the_target(self) -> None:
        source, target = self.pair([], DARTER)
        run(source, "FT.CREATE old SCHEMA a TEXT; FT.ALIASADD shop old")
        run(target, "FT.CREATE own SCHEMA name TEXT; FT.ALIASADD shop own; HSET shoe name shoe")
        self.assertIn("--replace", self.assert_import(1, source, target, "--once", "--match", "a*"))
        run(source, "FT.ALIASDEL shop")
        running = self.start(source, target, "--match", "a*")
        run(source, "FT.CREATE own SCHEMA a TEXT")
        running.expect("another version of the index own")
        self.assertEqual(run(target, "FT.SEARCH shop shoe NOCONTENT"), [[1, "shoe"]])

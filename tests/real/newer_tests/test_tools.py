"""Files and tools of a move."""

from cluster_nodes import DARTER, Node
from common import LATE, REDIS8, VALKEY, NewerTest, add_boundary_elements, by_name, data, run, tool
from importing import ImportTest

DATA = f"SET s v PXAT {LATE}; HSET h a 1 b 2; HPEXPIREAT h {LATE} FIELDS 1 a; XADD x 1-1 a b; SELECT 1; SADD t a"
LIBRARY = "#!lua name=mine\nserver.register_function('read', function(keys) return server.call('get', keys[1]) end)"


class Backups(NewerTest):
    def move(self, source: Node, program: str, *options: str) -> tuple[int, str, Node]:
        folder = self.cluster.folder / f"backup{self.cluster.next_port}"
        status, text = tool("backup", folder, "--from", f"127.0.0.1:{source.port}", *options)
        self.assertIn("verified", text)
        return status, text, self.cluster.server(program, ["--dir", str(next(folder.iterdir()))])

    def test_data_goes_round_all_servers(self) -> None:
        server = self.cluster.server(DARTER)
        run(self.connect(server), DATA)
        expected = data(server)
        for program, version in ((VALKEY, "valkey-9.1"), (REDIS8, "redis-8.8"), (VALKEY, "valkey-9"), (DARTER, "8.6")):
            status, text, server = self.move(server, program, "--for-version", version)
            self.assertEqual((status, data(server)), (0, expected), text)

    def test_elements_of_all_encodings_go_round_all_servers(self) -> None:
        server = self.cluster.server(DARTER)
        add_boundary_elements(self.connect(server))
        expected = data(server)
        for program, version in ((VALKEY, "valkey-9.1"), (DARTER, "8.8"), (REDIS8, "8.8"), ("redis-server", "7.0")):
            status, text, server = self.move(server, program, "--for-version", version)
            self.assertEqual((status, data(server)), (0, expected), text)

    def test_types_that_valkey_lacks_are_listed(self) -> None:
        source = self.cluster.server(REDIS8)
        run(source, "VADD v VALUES 1 1 a; ARSET a 0 x 1.5 -3 a-longer-text; ARINSERT a y; EXPIRE a 99; EXPIRE v 99; MSET k 1 l 2 m 3")
        status, text, valkey = self.move(source, VALKEY, "--for-version", "valkey-9.1")
        self.assertRegex(text, 'arrays.*"a"\n.*vector sets.*"v"')
        self.assertEqual((status, data(valkey)), (3, {(0, "k"): (-1, "1"), (0, "l"): (-1, "2"), (0, "m"): (-1, "3")}))

    def test_what_a_server_cannot_hold_is_listed(self) -> None:
        source = self.cluster.server(DARTER)
        run(self.connect(source), f"JSON.SET j $ [1]; BF.ADD f a; XADD i IDMP p 1 * a b; {DATA}")
        source.ask("FUNCTION", "LOAD", LIBRARY)
        status, text, old = self.move(source, "redis-server", "--for-version", "7.0")
        for line in ('JSON documents: 1 key, "j"', 'filters: 1 key, "f"', 'fields: 1 key, "h"', 'streams: 1 key, "i"', "name=mine"):
            self.assertIn(line, text)
        self.assertEqual((status, sorted(old.ask("KEYS", "*")), old.ask("HLEN", "h")), (3, ["h", "i", "s", "x"], 2))
        _, text, redis = self.move(source, REDIS8, "--for-version", "8.8", "--modules", "none")
        self.assertNotRegex(text, "fields|streams")
        self.assertEqual(run(redis, "XADD i IDMP p 1 * a b; XLEN i")[1], 1)
        _, _, darter = self.move(source, DARTER, "--for-version", "8.8")
        self.assertEqual(run(darter, "JSON.GET j; BF.EXISTS f a"), ["[1]", 1])


class Checks(ImportTest):
    def check(self, server: Node) -> tuple[int, str]:
        return tool("check", "--from", f"127.0.0.1:{server.port}")

    def test_ordinary_servers_lack_nothing(self) -> None:
        for program in (REDIS8, VALKEY):
            server = self.cluster.server(program)
            run(self.connect(server), DATA)
            status, text = self.check(server)
            self.assertEqual((status, text.count(": OK"), "unknown" in text), (0, 5, False), text)

    def test_types_commands_and_settings_are_named(self) -> None:
        server = self.cluster.server(REDIS8)
        run(self.connect(server), "DEBUG POPULATE 5000; VADD v VALUES 1 1 a; SELECT 3; ARSET a 0 x; SET odd x")
        status, text = tool("check", "--from", self.with_unknown_module(server))
        for line in ('graphdata: 1 key, "odd" in database 3', "GRAPH.QUERY", "FT.MGET (some commands of RediSearch 1)"):
            self.assertIn(f"LACKING {line}", text)
        self.assertNotRegex(text, "LACKING (vectorset|VADD|array|ARSET)")
        self.assertEqual(status, 1)
        self.assertIn("LACKING cluster-databases", self.check(self.cluster.server(VALKEY, ["--cluster-databases", "2"]))[1])

    def test_a_forbidden_part_is_not_taken_for_good(self) -> None:
        server = self.cluster.server(VALKEY)
        server.ask("ACL", "SETUSER", "default", "-config")
        status, text = self.check(server)
        self.assertEqual((status, "settings: NOT CHECKED" in text, "types: OK" in text), (2, True, True), text)


class Files(NewerTest):
    def test_all_their_parameters_and_commands_are_known_by_name(self) -> None:
        darter = self.cluster.server(DARTER)
        for program in (REDIS8, VALKEY):
            server = self.cluster.server(program)
            names = by_name(server.ask("CONFIG", "GET", "*")).keys()
            self.assertEqual(names - by_name(darter.ask("CONFIG", "GET", *names)).keys(), set())
            rules = [f"+{name}" for name in server.ask("COMMAND", "LIST")] + [f"-@{name}" for name in server.ask("ACL", "CAT")]
            self.assertEqual(darter.ask("ACL", "SETUSER", "all", *rules), "OK")

    def test_a_library_of_valkey_runs(self) -> None:
        valkey = self.cluster.server(VALKEY)
        valkey.ask("FUNCTION", "LOAD", LIBRARY)
        run(valkey, "SET k v; SAVE")
        self.assertEqual(self.cluster.server(DARTER, ["--dir", str(valkey.folder)]).ask("FCALL", "read", 1, "k"), "v")

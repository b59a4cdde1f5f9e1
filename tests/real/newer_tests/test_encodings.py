"""Values with lengths at each boundary of the encodings, on their ways from Darter to Redis and Valkey and back."""

import os
import random
import shutil
from typing import Any

from cluster_nodes import DARTER, Node, until
from common import REDIS8, VALKEY, NewerTest, data, run
from resp_link import Link, ReplyError
from server_process import StartError

REDIS7 = "redis-server"
PEERS = (REDIS7, REDIS8, VALKEY)
# No encoding of a stream with a text of such a length suits all peers.
AMBIGUOUS = (16378, 2097146)
# The last lengths for an encoding of the text, of its backward length, or of a string in a snapshot.
LIMITS = (20, 44, 63, 125, 4095, 8192, 16383, *AMBIGUOUS)
LENGTHS = [0, *(limit + step for limit in LIMITS for step in (-1, 0, 1))]
NUMBERS = [sign * (1 << bits) + step for bits in (7, 12, 15, 23, 31, 63) for sign in (1, -1) for step in (-1, 0)]
# With these, long texts are in listpacks, too.
WIDE = [
    *("--list-max-listpack-size", "-5"),
    *(word for kind in ("hash", "zset") for word in (f"--{kind}-max-listpack-value", "3000000")),
]
WIDE_SETS = ["--set-max-listpack-value", "3000000"]


def wide(program: str) -> list[str]:
    return WIDE if program == REDIS7 else WIDE + WIDE_SETS


def fill(link: Link, has_ambiguous_streams: bool) -> None:
    """Stores each text in each classic type, at a drawn place among short texts."""
    dice = random.Random(int(os.environ.get("SEED", 1)))
    texts = [dice.randbytes(length).hex()[:length].encode() if dice.random() < 0.5 else b"x" * length for length in LENGTHS]
    for number, text in enumerate([*texts, *(b"%d" % number for number in NUMBERS)]):
        link.ask("SET", f"string{number}", text)
        for place, element in enumerate(dice.sample([text, b"first", b"7"], 3)):
            link.ask(dice.choice(["LPUSH", "RPUSH"]), f"list{number}", element)
            link.ask("HSET", f"hash{number}", *dice.sample([element, f"other{place}"], 2))
            link.ask("SADD", f"set{number}", element)
            link.ask("ZADD", f"sorted{number}", dice.random(), element)
            if has_ambiguous_streams or len(text) not in AMBIGUOUS:
                link.ask("XADD", f"stream{number}", f"{place + 1}-0", *dice.sample([element, "field"], 2))


class Encodings(NewerTest):
    def both_ways(self, server: Node) -> dict[str, Any]:
        """All data, read forward and backward, as only a backward walk uses the lengths behind the elements."""
        link = self.connect(server)
        backward = {key: link.ask("XREVRANGE", key, "+", "-") for key in link.ask("KEYS", "stream*")}
        backward |= {key: link.ask("ZREVRANGE", key, 0, -1) for key in link.ask("KEYS", "sorted*")}
        backward |= {key: [link.ask("LINDEX", key, -at) for at in (1, 2, 3)] for key in link.ask("KEYS", "list*")}
        return {key: (value, backward.get(key)) for (_, key), value in data(server).items()}

    def assert_has(self, server: Node, expected: dict[str, Any]) -> None:
        # The difference of such long texts would take minutes to print.
        found = self.both_ways(server)
        self.assertEqual([key for key in expected | found if expected.get(key) != found.get(key)], [], str(server))

    def filled(self, program: str, has_ambiguous_streams: bool, *options: str) -> tuple[Node, Any]:
        server = self.cluster.server(program, [*wide(program), *options])
        fill(self.connect(server), has_ambiguous_streams)
        return server, self.both_ways(server)

    def load(self, program: str, source: Node) -> Node:
        source.ask("SAVE")
        directory = source.folder.with_name(f"copy-{self.cluster.next_port}")
        directory.mkdir()
        shutil.copy(source.folder / "dump.rdb", directory)
        return self.cluster.server(program, [*wide(program), "--dir", str(directory)])

    def restore(self, source: Node, target: Node) -> set[str]:
        """Copies all keys by DUMP. Returns those that the target refuses."""
        reader, writer, refused = self.connect(source), self.connect(target), set()
        for key in reader.ask("KEYS", "*"):
            try:
                writer.ask("RESTORE", key, 0, reader.ask("DUMP", key).encode("latin-1"))
            except ReplyError as error:
                self.assertIn("payload version", str(error))
                refused.add(key)
        return refused

    def test_all_peers_read_the_same_snapshot_and_payloads(self) -> None:
        for options in ([], ["--tier-dir", ".", "--tier-always", "yes"]):
            darter, expected = self.filled(DARTER, False, *options)
            for program in PEERS:
                self.assert_has(self.load(program, darter), expected)
                peer = self.cluster.server(program, wide(program))
                self.assertEqual(self.restore(darter, peer), set())
                self.assert_has(peer, expected)

    def test_a_peer_that_would_misread_a_stream_refuses_it(self) -> None:
        darter, expected = self.filled(DARTER, True)
        ambiguous = {f"stream{LENGTHS.index(length)}" for length in AMBIGUOUS}
        self.assert_has(self.load(REDIS8, darter), expected)
        for program in PEERS:
            peer = self.cluster.server(program, wide(program))
            self.assertEqual(self.restore(darter, peer), set() if program == REDIS8 else ambiguous)
            self.both_ways(peer)
        for program in (REDIS7, VALKEY):
            self.assertRaisesRegex(StartError, "handle RDB format version 14", self.load, program, darter)
        for key in ambiguous:
            darter.ask("XTRIM", key, "MAXLEN", 0)
        self.assert_has(self.load(REDIS7, darter), self.both_ways(darter))

    def test_replicas_and_targets_of_migrate_get_the_form_that_they_read(self) -> None:
        for options in ([], ["--repl-diskless-sync", "no", "--tier-dir", ".", "--tier-always", "yes"]):
            darter, expected = self.filled(DARTER, True, *options)
            self.assert_has(self.follow(REDIS8, darter, *wide(REDIS8), "--repl-rdb-channel", "no"), expected)
            for program in (*PEERS, DARTER):
                self.assert_has(self.follow(program, darter, *wide(program)), expected)
                peer = self.cluster.server(program, wide(program))
                darter.ask("MIGRATE", "127.0.0.1", peer.port, "", 0, 60000, "COPY", "KEYS", *darter.ask("KEYS", "*"))
                self.assert_has(peer, expected)

    def test_darter_reads_each_peer_and_passes_its_values_to_the_others(self) -> None:
        darter = self.cluster.server(DARTER, wide(DARTER))
        replicas = [self.follow(program, darter, *wide(program)) for program in PEERS]
        for program in PEERS:
            peer, expected = self.filled(program, True)
            self.assert_has(self.load(DARTER, peer), expected)
            self.assert_has(self.follow(DARTER, peer, *wide(DARTER)), expected)
            darter.ask("FLUSHALL")
            self.assertEqual(self.restore(peer, darter), set())
            until("the replicas", lambda: run(self.connect(darter), "SET mark 1; DEL mark; WAIT 3 1000")[2] == 3)
            for server in (darter, *replicas):
                self.assert_has(server, expected)

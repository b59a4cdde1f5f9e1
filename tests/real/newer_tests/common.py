"""The newer servers, and a description of data that does not depend on the server."""

import contextlib
import json
import os
import subprocess
import unittest
from typing import Any

from cluster_nodes import DARTER, PATIENCE, TARGET, Cluster, Node, until
from resp_link import Link

REDIS8, VALKEY = os.environ["REDIS8_SERVER"], os.environ["VALKEY_SERVER"]
# A time in 2100, in milliseconds.
LATE = 4102444800000


class BinaryLink(Link):
    """Returns any bytes, as the characters of Latin-1."""

    encoding = "latin-1"


class NewerTest(unittest.TestCase):
    """A test with a folder for its servers."""

    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(TARGET / "real/newer" / self.id()))

    def connect(self, server: Node) -> Link:
        return self.enterContext(contextlib.closing(BinaryLink(server.port, PATIENCE)))

    def follow(self, program: str, primary: Node, *options: str) -> Node:
        replica = self.cluster.server(program, ["--replicaof", "127.0.0.1", str(primary.port), *options])
        until(f"{replica} to follow {primary}", lambda: replica.fields("INFO", "replication")["master_link_status"] == "up")
        return replica

    def assert_equal_data(self, primary: Node, *replicas: Node) -> None:
        """If the first replica is of the primary's own kind, its data counts: Redis 8.8 does not replicate all effects of DELREF."""
        reference = replicas[0] if replicas[0].program == primary.program else primary
        mark = str(primary.ask("INCR", "mark"))
        for replica in replicas:
            until(f"{replica} to have all writes", lambda: replica.ask("GET", "mark") == mark)
            self.assertEqual(replica.fields("INFO", "stats")["unexpected_error_replies"], "0", replica.last_words())
            expected, found = data(reference), data(replica)
            for key in expected | found:
                self.assertEqual(expected.get(key), found.get(key), f"{key} on {reference} and {replica}")


def run(server: Node | Link, commands: str) -> list[Any]:
    """Replies to commands that are separated by semicolons."""
    return [server.ask(*command.split()) for command in commands.split(";")]


def add_boundary_elements(link: Link) -> None:
    """Adds elements around each length at which a listpack changes its encoding, to all types that have listpacks."""
    link.ask("CONFIG", "SET", "list-max-listpack-size", -5)
    for kind in ("hash", "set", "zset"):
        link.ask("CONFIG", "SET", f"{kind}-max-listpack-value", 20000)
    for length in (limit + step for limit in (63, 125, 4095, 16378) for step in (-1, 0, 1)):
        text = "x" * length
        run(link, f"XADD x * f {text}; RPUSH l {text}; HSET h {length} {text}; SADD t {text}; ZADD z 1 {text}")
    link.ask("XADD", "long", "*", "f", "x" * 2097146)


def tool(*words: object) -> tuple[int, str]:
    """Status and output of one of Darter's tools."""
    result = subprocess.run([DARTER, *map(str, words)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
    return result.returncode, result.stdout


def by_name(words: list[Any]) -> dict[str, Any]:
    return dict(zip(words[::2], words[1::2]))


def data(server: Node) -> dict[tuple[int, str], Any]:
    """All keys of the first two databases. DEBUG DIGEST differs between the servers, and leaves out consumer groups."""
    found = {}
    with contextlib.closing(BinaryLink(server.port, PATIENCE)) as link:
        for db in (0, 1):
            link.ask("SELECT", db)
            found |= {(db, key): (link.ask("PEXPIRETIME", key), value(link, key)) for key in link.ask("KEYS", "*")}
    return found


def value(link: Link, key: str) -> Any:
    match link.ask("TYPE", key):
        case "string":
            # The bytes of a HyperLogLog include a cache.
            return link.ask("PFCOUNT", key) if key.startswith("log") else link.ask("GET", key)
        case "list":
            return link.ask("LRANGE", key, 0, -1)
        case "set":
            return set(link.ask("SMEMBERS", key))
        case "zset":
            return {member: float(score) for member, score in by_name(link.ask("ZRANGE", key, 0, -1, "WITHSCORES")).items()}
        case "hash":
            fields = by_name(link.ask("HGETALL", key))
            if link.ask("COMMAND", "INFO", "HPEXPIRETIME") == [None]:
                return dict.fromkeys(fields.items(), -1)
            return dict(zip(fields.items(), link.ask("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)))
        case "stream":
            groups = {group["name"]: group["last-delivered-id"] for group in map(by_name, link.ask("XINFO", "GROUPS", key))}
            pending = [(id, owner) for group in groups for id, owner, *_ in link.ask("XPENDING", key, group, "-", "+", 1 << 20)]
            return link.ask("XRANGE", key, "-", "+"), groups, pending
        case "ReJSON-RL":
            return json.loads(link.ask("JSON.GET", key))
        case "MBbloom--" | "MBbloomCF" | "CMSk-TYPE" | "TopK-TYPE" | "TDIS-TYPE" | "TSDB-TYPE" | "trietype0":
            return link.ask("DUMP", key)
        case "array":
            return link.ask("ARSCAN", key, 0, 2**64 - 2), link.ask("ARNEXT", key)
        case "vectorset":
            return link.ask("VDIM", key), {name: link.ask("VGETATTR", key, name) for name in link.ask("VRANGE", key, "-", "+")}
        case other:
            raise AssertionError(f"{key} has the type {other}")

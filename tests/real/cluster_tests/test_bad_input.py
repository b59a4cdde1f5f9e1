"""Bad frames on the bus port, and damaged node files."""

import signal
import socket
import struct
from collections.abc import Iterator

from cluster_nodes import DARTER, PATIENCE, Node
from common import THIRDS, ClusterTest, writing
from server_process import BUS_OFFSET

HEADER = 2256
PING, PONG, FAIL, PUBLISH, VOTE_REQUEST, VOTE, UPDATE, MANUAL_FAILOVER = 0, 1, 3, 4, 5, 6, 7, 8
STRANGER = "5" * 40
ALL_SLOTS = b"\xff" * 2048


def frame(kind: int, sender: str, body: bytes = b"", *, gossip: int = 0, extensions: int = 0, version: int = 1) -> bytes:
    """A message of a primary that claims all slots with a high epoch, so that any effect shows. It names no address."""
    start = struct.pack(">4sIHHHHQQQ", b"RCmb", HEADER + len(body), version, 0, kind, gossip, 1000, 1000, 0)
    end = struct.pack(">86xH30xHHHBB2x", extensions, 0, 0, 1, 0, 4 if extensions else 0)
    return start + sender.encode() + ALL_SLOTS + end + body


def with_length(length: int) -> bytes:
    """A PING whose header states this length."""
    return b"RCmb" + struct.pack(">I", length) + frame(PING, STRANGER)[8:]


def malformed(sender: str) -> Iterator[tuple[str, bytes]]:
    """Yields messages that are invalid whichever node sends them, with their names."""
    for length in (1, 4, 8, 15, 80, HEADER - 1):
        yield f"first {length} bytes", frame(PING, sender)[:length]
    yield "other version", frame(PING, sender, version=2)
    yield "unknown type", frame(999, sender)
    yield "missing gossip", frame(PING, sender, gossip=65535)
    yield "bytes after the end", frame(PING, sender, bytes(8))
    yield "missing extensions", frame(PING, sender, extensions=65535)
    for length in (0, 9, 0xFFFF_FFF8):
        yield f"extension of {length} bytes", frame(PING, sender, struct.pack(">IH10x", length, 0), extensions=1)
    yield "short FAIL", frame(FAIL, sender, bytes(39))
    yield "short UPDATE", frame(UPDATE, sender, bytes(48))
    yield "PUBLISH with missing bytes", frame(PUBLISH, sender, struct.pack(">II8x", 1 << 30, 1 << 30))


def foreign(member: str) -> Iterator[tuple[str, bytes]]:
    """Yields other protocols, impossible lengths, and valid messages of a node that is no member, with their names."""
    yield "HTTP", b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
    yield "RESP", b"*1\r\n$8\r\nFLUSHALL\r\n"
    yield "TLS", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(506)
    yield "a megabyte of zeros", bytes(1 << 20)
    for length in (0, 8, HEADER - 1, 1 << 29, 1 << 31, 0xFFFF_FFFF):
        yield f"length {length}", with_length(length)
    for kind in (PING, PONG, VOTE_REQUEST, VOTE, MANUAL_FAILOVER):
        yield f"type {kind} of a stranger", frame(kind, STRANGER)
    yield "FAIL of a stranger", frame(FAIL, STRANGER, member.encode())
    yield "UPDATE of a stranger", frame(UPDATE, STRANGER, struct.pack(">Q", 1000) + member.encode() + ALL_SLOTS)


def bus_link(node: Node) -> socket.socket:
    """A new connection to the bus port."""
    return socket.create_connection(("127.0.0.1", node.port + BUS_OFFSET), PATIENCE)


def deliver(node: Node, data: bytes) -> bytes:
    """Sends the bytes and the end of the stream. Returns the node's replies once it has closed the link."""
    with bus_link(node) as link, link.makefile("rb") as replies:
        try:
            link.sendall(data)
            link.shutdown(socket.SHUT_WR)
            return replies.read()
        except TimeoutError:
            raise
        except OSError:
            return b""


def answers_ping(node: Node) -> bool:
    """True if a valid PING gets a PONG. This also shows that `frame` builds valid messages."""
    with bus_link(node) as link, link.makefile("rb") as replies:
        link.sendall(frame(PING, STRANGER))
        return struct.unpack(">4s8xH", replies.read(14)) == (b"RCmb", PONG)


def state(node: Node) -> tuple[object, ...]:
    """Everything that a bad frame could change."""
    info = node.fields("CLUSTER", "INFO")
    return node.view(), info["cluster_state"], info["cluster_current_epoch"], info["cluster_my_epoch"]


def memory(node: Node) -> int:
    """Bytes that the server has allocated or touched, whichever is more."""
    info = node.fields("INFO", "memory")
    return max(int(info["used_memory"]), int(info["used_memory_rss"]))


class BadFrames(ClusterTest):
    def test_they_change_nothing(self) -> None:
        cluster = self.new_cluster()
        cluster.form([DARTER] * 3)
        node, other, _ = cluster.nodes
        before = state(node)
        with writing(cluster, THIRDS) as writers:
            for name, data in (*malformed(STRANGER), *malformed(other.id), *foreign(other.id)):
                deliver(node, data)
                self.assertTrue(answers_ping(node), name)
                self.assertEqual(state(node), before, name)
        self.assertEqual([writer.errors for writer in writers], [[]] * len(writers))

    def test_unfinished_ones_take_no_memory_and_block_no_link(self) -> None:
        cluster = self.new_cluster()
        node = cluster.add(DARTER)
        before = memory(node)
        for _ in range(50):
            self.enterContext(bus_link(node)).sendall(with_length(1 << 29))
        self.assertTrue(answers_ping(node))
        self.assertLess(memory(node) - before, 1 << 27)


class DamagedFile(ClusterTest):
    def setUp(self) -> None:
        cluster = self.new_cluster("--cluster-node-timeout", "2000")
        cluster.form([DARTER] * 2)
        self.cluster, self.node = cluster, cluster.nodes[0]
        self.file = self.node.folder / "nodes.conf"

    def damage(self, word: str) -> bytes:
        """Stops the node, and adds a word that is no slot to the second line of its file. Returns the new content."""
        # Twice, so that the earlier generation has the current state, too.
        self.node.ask("CLUSTER", "SAVECONFIG")
        self.node.ask("CLUSTER", "SAVECONFIG")
        self.node.stop(signal.SIGTERM)
        self.node.log.unlink()
        lines = self.file.read_text().splitlines()
        lines[1] += f" {word}"
        self.file.write_text("\n".join(lines) + "\n")
        return self.file.read_bytes()

    def assert_reported(self) -> None:
        self.assertRegex(self.node.log.read_text(), r"nodes\.conf.*line 2\b")

    def test_the_earlier_generation_is_used_and_each_damaged_file_is_kept(self) -> None:
        identity, damaged = self.node.id, []
        for word in ("first", "second"):
            damaged.append(self.damage(word))
            self.node.start()
            self.assert_reported()
            self.assertEqual(self.node.id, identity)
            self.cluster.settle()
        self.node.ask("CLUSTER", "SAVECONFIG")
        self.node.stop()
        self.assertLessEqual(set(damaged), {file.read_bytes() for file in self.node.folder.glob("nodes.conf*")})

    def test_without_an_earlier_generation_the_node_does_not_start(self) -> None:
        damaged = self.damage("first")
        self.file.with_name("nodes.conf.before").unlink(missing_ok=True)
        # The second start must not take the node for a new one.
        for _ in range(2):
            self.node.spawn()
            self.assertEqual(self.node.process.wait(PATIENCE), 1)
            self.assert_reported()
            self.assertEqual(self.file.read_bytes(), damaged)

"""Records and handshakes of clients: cut, long, damaged, early, or never sent."""

import contextlib
import itertools
import random
import resource
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from typing import Any

from cluster_nodes import PATIENCE, until
from resp_link import ReplyError
from server_process import BUS_OFFSET
from tls_nodes import FILES, VERSIONS, TlsTest, ask, client


class Records:
    """A client that decides when its records are sent. In TLS 1.3 the end of its handshake leaves with its first records."""

    def __init__(self, connection: socket.socket, version: ssl.TLSVersion, piece: int = 1 << 16):
        self.socket, self.piece, self.input, self.output = connection, piece, ssl.MemoryBIO(), ssl.MemoryBIO()
        self.session = client("app", version).wrap_bio(self.input, self.output)
        self.drive(self.session.do_handshake)

    def drive(self, step: Callable[[], Any]) -> Any:
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                return step()
            while piece := self.output.read(self.piece):
                self.send(piece)
            if not self.input.write(self.socket.recv(1 << 16)):
                raise ConnectionResetError("the end came without close_notify")

    def send(self, wire: bytes) -> None:
        self.socket.sendall(wire)
        # Lets the server read each piece by itself.
        time.sleep(0.0002)

    def seal(self, plain: bytes) -> bytes:
        self.session.write(plain)
        return self.output.read()

    def read(self, length: int = 1 << 30) -> bytes:
        """Reads this many bytes, or up to close_notify."""
        plain = b""
        with contextlib.suppress(ssl.SSLZeroReturnError):
            while len(plain) < length and (more := self.drive(lambda: self.session.read(1 << 16))):
                plain += more
        return plain


class Clients(TlsTest):
    DRIVER = "auto"

    def setUp(self) -> None:
        super().setUp()
        self.server = self.start("io-backend", self.DRIVER)

    def records(self, version: ssl.TLSVersion, **options: int) -> Records:
        connection = self.connect(self.server.port, None).socket
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return Records(connection, version, **options)

    def test_records_are_cut_at_every_byte_while_clients_move(self) -> None:
        control, count = self.connect(self.server.port), 0
        for version in VERSIONS * 2:
            link = self.records(version, piece=1)
            for cut in range(1, 72):
                control.ask("CONFIG", "SET", "serving-cores", 1 + cut % 3)
                wire = link.seal(b"INCR a\r\nIN") + link.seal(b"CR b\r\n")
                link.send(wire[:cut])
                link.send(wire[cut:])
                expected = b":%d\r\n" % (count := count + 1) * 2
                self.assertEqual(link.read(len(expected)), expected)
        self.assertGreater(self.server.figure("total_client_handovers"), 20)

    def test_commands_run_if_the_client_ends_together_with_its_handshake(self) -> None:
        for version in VERSIONS:
            for with_notice in (True, False):
                link = self.records(version)
                wire = link.seal(b"SET a 1\r\nMGET a b\r\n")
                if with_notice:
                    self.assertRaises(ssl.SSLWantReadError, link.session.unwrap)
                link.socket.sendall(wire + link.output.read())
                if not with_notice:
                    link.socket.shutdown(socket.SHUT_WR)
                self.assertEqual(link.read(), b"+OK\r\n*2\r\n$1\r\n1\r\n$-1\r\n")

    def test_long_values_reach_a_client_that_reads_late(self) -> None:
        link = self.connect(self.server.port)
        for length in (16_370, 16_384, 100_000, 1 << 18, 6_000_000):
            value = random.Random(length).randbytes(length // 2).hex()
            link.ask("SET", "long", value)
            link.socket.sendall(b"GET long\r\nPING\r\n" * 7)
            self.assertEqual(self.server.ask("STRLEN", "long"), length)
            self.assertTrue([link.read() for _ in range(14)] == [value, "PONG"] * 7, length)
        link.socket.sendall(b"GET long\r\nQUIT\r\n")
        self.assertTrue([link.read(), link.read(), link.replies.read()] == [value, "OK", b""])

    def test_long_arguments_arrive_whole_however_they_are_cut(self) -> None:
        chance, control = random.Random(1), self.connect(self.server.port)
        for version in VERSIONS:
            link, values = self.records(version), [chance.randbytes(chance.randrange(150_000)).hex() for _ in range(30)]
            plain = "".join(f"*3\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n${len(it)}\r\n{it}\r\n" for it in values)
            # The client ends within the last argument.
            wire = link.seal((plain + "*1\r\n$200000\r\n" + "x" * 100_000).encode())
            self.assertRaises(ssl.SSLWantReadError, link.session.unwrap)
            wire += link.output.read()
            for start, end in itertools.pairwise([0, *sorted(chance.sample(range(len(wire)), 60)), len(wire)]):
                link.send(wire[start:end])
            self.assertEqual(link.read().count(b":"), len(values))
            self.assertTrue(control.ask("LPOP", "l", 99) == values)

    def test_a_damaged_record_does_not_run_and_ends_its_connection(self) -> None:
        for version in VERSIONS:
            link = self.records(version)
            link.send(link.seal(b"PING\r\n"))
            self.assertEqual(link.read(7), b"+PONG\r\n")
            wire = link.seal(b"SET damaged 1\r\n")
            link.send(wire[:-1] + bytes([wire[-1] ^ 1]))
            self.assertRaisesRegex(ssl.SSLError, "BAD_RECORD_MAC", link.read)
        self.assertEqual(self.server.ask("DBSIZE"), 0)
        until("the clients to be gone", lambda: self.server.figure("connected_clients") == 1)

    def test_keys_can_be_updated(self) -> None:
        command = ["openssl", "s_client", "-brief", "-connect", self.server.address, "-cert", "app.crt", "-key", "app.key"]
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        with subprocess.Popen(["timeout", str(PATIENCE), *command], cwd=FILES, bufsize=0, **pipes) as process:
            for count in range(1, 4):
                process.stdin.write(b"K\n")
                self.assertIn(b"KEYUPDATE\n", process.stderr)
                process.stdin.write(b"incr n\n")
                self.assertEqual(process.stdout.readline(), b":%d\r\n" % count)


class ClientsOnEpoll(Clients):
    DRIVER = "epoll"


class Ports(TlsTest):
    def test_a_plain_client_gets_nothing_and_is_logged_once(self) -> None:
        server = self.start()
        self.assertFalse(any(server.serves(None) for _ in range(5)))
        until("all to be counted", lambda: server.figure("tls_handshakes_failed") == 5)
        server.await_line("does not speak TLS")
        self.assertEqual(server.log.read_text().count("does not speak TLS"), 1)

    def test_both_ports_change_while_the_server_runs(self) -> None:
        server = self.start()
        link = self.connect(server.port)
        link.ask("CONFIG", "SET", "tls-port", self.spare, "port", self.spare + 1)
        self.assertEqual([ask(self.spare, "INCR", 0), ask(self.spare + 1, "INCR", 0, by=None), link.ask("INCR", 0)], [1, 2, 3])
        self.assertFalse(server.is_ready())
        self.assertRaisesRegex(ReplyError, "Unable to listen", link.ask, "CONFIG", "SET", "tls-port", self.spare + 1)
        link.ask("CONFIG", "SET", "maxclients", 1)
        self.assertRaisesRegex(ReplyError, "max number of clients", self.connect(self.spare).read)
        link.ask("CONFIG", "SET", "maxclients", 9, "maxclients-reserved", 9, "priority-subnets", "unix")
        self.assertRaisesRegex(ReplyError, "max number of clients", self.connect(self.spare).read)
        link.ask("CONFIG", "SET", "priority-subnets", "127.0.0.1 ::1")
        self.assertEqual(ask(self.spare, "INCR", 0), 4)

    def test_silent_and_slow_handshakes_keep_no_one_waiting_and_end(self) -> None:
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        server = self.start("cluster-enabled", "yes", "tcp-backlog", 4096, "loglevel", "warning")
        silent = []
        for number in range(min(10_000, most // 2)):
            silent.append(self.enterContext(socket.create_connection(("127.0.0.1", server.port + number % 2 * BUS_OFFSET), PATIENCE)))
            silent[-1].sendall(b"\x16\x03\x01\x02\x00\x01"[: number % 7])
        # Behind a queue this client would be served only when the others have ended.
        self.assertGreater(server.figure("tls_handshakes_waiting"), 0)
        for connection in silent:
            self.assertEqual(connection.recv(1), b"")
        self.assertEqual(server.figure("tls_handshakes_failed"), len(silent))
        server.await_line("has not ended within 10 seconds")
        self.assertNotIn("too many", server.log.read_text())

    def test_handshakes_leave_descriptors_for_clients_and_files(self) -> None:
        server = self.start()
        resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, (200, 200))
        for _ in range(400):
            self.connect(server.port, None)
        server.await_line("too many TLS handshakes")
        until("the oldest to end", lambda: server.figure("tls_handshakes_failed") > 270)
        self.assertEqual(server.ask("SAVE"), "OK")

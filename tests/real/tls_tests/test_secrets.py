"""Plants a secret in passwords, keys, values and client names, and searches for it where strangers can look."""

import base64
import contextlib
import http.client
import pathlib
import socket
import subprocess
import threading

from cluster_nodes import DARTER, PATIENCE, until
from resp_link import Link, ReplyError
from server_process import ServerProcess, StartError
from tls_nodes import CERTIFICATES, TlsTest, flags

SECRET = "planted"
PASSWORD = f"{SECRET}-password"
USER, KEY, VALUE = f"{SECRET}-user", f"{SECRET}:key", f"{SECRET}-value"
# Each server has this many ports: its main port, and those at these offsets.
PORTS, TLS, PLAIN_TLS, HTTP = 5, 1, 2, 3
USUAL_UMASK = 0o022


class Wiretap(contextlib.AbstractContextManager["Wiretap"]):
    """Passes connections on to another port, and records their bytes."""

    def __init__(self, port: int, target: int) -> None:
        self.listener, self.target = socket.create_server(("127.0.0.1", port)), target
        self.directions: list[bytearray] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                ends = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.target))
                for source, target in ends, ends[::-1]:
                    threading.Thread(target=self.relay, args=(source, target), daemon=True).start()

    def relay(self, source: socket.socket, target: socket.socket) -> None:
        self.directions.append(recorded := bytearray())
        with source, contextlib.suppress(OSError):
            while received := source.recv(1 << 16):
                recorded += received
                target.sendall(received)


class Secrets(TlsTest):
    def launch(self, name: str, port: int, *options: str) -> ServerProcess:
        """A server with passwords in flags, and with a configuration file that everyone can read."""
        folder = self.folder / name
        folder.mkdir()
        files = {"server.conf": "", "users.acl": f"user default on >{PASSWORD} ~* &* +@all\n" if "--aclfile" in options else ""}
        for file, text in files.items():
            (folder / file).write_text(text)
            (folder / file).chmod(0o644)
        common = flags("requirepass", PASSWORD, "masterauth", PASSWORD, "logfile", "server.log", "repl-diskless-sync-delay", 0)
        server = self.enterContext(ServerProcess(DARTER, folder, port, ["server.conf", *common, *options], umask=USUAL_UMASK))
        server.await_ready()
        return server

    def log_in(self, port: int) -> Link:
        link = self.connect(port, by=None)
        link.ask("AUTH", PASSWORD)
        until("the end of loading", lambda: link.ask("PING"))
        return link

    def plant(self, link: Link) -> None:
        link.ask("AUTH", USER, PASSWORD)
        link.ask("CLIENT", "SETNAME", f"{SECRET}-name")
        link.ask("SET", KEY, VALUE)
        self.assertRaisesRegex(ReplyError, KEY, link.ask, "EVAL", "return redis.error_reply(KEYS[1] .. ' exists')", 1, KEY)

    def start_planted(self, *options: str) -> tuple[ServerProcess, Link]:
        server = self.launch("server", self.spare, *options)
        admin = self.log_in(server.port)
        admin.ask("ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~*", "+@all")
        self.plant(self.connect(server.port, by=None))
        return server, admin

    def get(self, path: str, login: str = "") -> str:
        headers = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"} if login else {}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.spare + HTTP, timeout=PATIENCE)) as link:
            link.request("GET", path, headers=headers)
            return link.getresponse().read().decode()

    def assert_private(self, folder: pathlib.Path) -> None:
        """Compression can hide the secret from a search, so others must not be able to read any file."""
        paths = [path for path in folder.rglob("*") if path.name != "log"]
        self.assertTrue(paths)
        self.assertEqual([path for path in paths if path.stat().st_mode & 0o077 and path.stat().st_size], [])

    def assert_unlisted(self, process: int) -> None:
        self.assertNotIn(SECRET, pathlib.Path(f"/proc/{process}/cmdline").read_text())

    def test_no_answer_without_a_login_has_it(self) -> None:
        _, admin = self.start_planted(*flags("http-port", self.spare + HTTP, "client-stats", "yes", "slowlog-log-slower-than", 0))
        until("the name in the metrics", lambda: f"{SECRET}-name" in self.get("/metrics", f":{PASSWORD}"))
        for login in "", ":wrong":
            until("the figures", lambda: 'redis_errors_total{err="OTHER"} 1' in self.get("/metrics", login))
            for path in "/", "/metrics", "/status.json", "/analysis.json", "/healthz", "/readyz", "/other":
                self.assertNotIn(SECRET, self.get(path, login), path)
        for command in "INFO everything", "CLIENT LIST", "HELLO 3", "AUTH wrong", "ACL USERS", "SLOWLOG GET", "KEYS *":
            with self.assertRaises(ReplyError) as refusal:
                self.connect(self.spare, by=None).ask(*command.split())
            self.assertNotIn(SECRET, str(refusal.exception))

        admin.ask("ACL", "SETUSER", "viewer", "on", ">viewer", "+info", "+slowlog|get")
        admin.ask("CONFIG", "SET", "slowlog-max-len", 0, "slowlog-log-slower-than", -1)
        admin.ask("SLOWLOG", "RESET")
        viewer = self.connect(self.spare, by=None)
        viewer.ask("AUTH", "viewer", "viewer")
        views = [lambda: viewer.ask("INFO", "everything"), *(lambda path=path: self.get(path, "viewer:viewer") for path in ("/metrics", "/status.json"))]
        for view in views:
            self.assertNotIn(USER, view())
        admin.ask("ACL", "SETUSER", "viewer", "+client|list")
        for view in views:
            until("the user's name", lambda: USER in view())

    def test_the_files_and_the_title_of_a_server_hide_it(self) -> None:
        options = flags("appendonly", "yes", "audit-log", "yes", "aclfile", "users.acl", "tier-dir", ".", "maxmemory", "64mb")
        server, admin = self.start_planted(*options)
        for command in "SAVE", "ACL SAVE", "CONFIG REWRITE":
            admin.ask(*command.split())
        self.assert_unlisted(server.process.pid)
        self.assertIn(SECRET, (server.folder / "server.conf").read_text())
        self.assert_private(server.folder)

    def test_the_files_of_a_node_and_a_sentinel_are_private(self) -> None:
        node = self.launch("node", self.spare, *flags("cluster-enabled", "yes"))
        self.log_in(node.port).ask("CLUSTER", "SAVECONFIG")
        sentinel = self.launch("sentinel", self.spare + 1, "--sentinel")
        self.log_in(sentinel.port).ask("SENTINEL", "FLUSHCONFIG")
        for server in node, sentinel:
            self.assert_unlisted(server.process.pid)
            self.assert_private(server.folder)

    def test_a_backup_is_private(self) -> None:
        server, _ = self.start_planted()
        backups = self.folder / "backups"
        command = [DARTER, "backup", str(backups), "--from", f"redis://:{PASSWORD}@{server.address}"]
        done = subprocess.run(command, umask=USUAL_UMASK, capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotIn(SECRET, done.stdout + done.stderr)
        self.assert_private(backups)

    def test_a_running_import_does_not_show_it(self) -> None:
        source, _ = self.start_planted()
        target = self.launch("target", self.spare + PORTS)
        command = [DARTER, "import", f"redis://:{PASSWORD}@{source.address}", "--to", f"redis://:{PASSWORD}@{target.address}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as tool:
            try:
                link = self.log_in(target.port)
                until("the copy", lambda: link.ask("GET", KEY) == VALUE)
                self.assertIsNone(tool.poll())
                self.assert_unlisted(tool.pid)
            finally:
                tool.kill()

    def test_the_traffic_between_servers_hides_it(self) -> None:
        def options(port: int) -> list[str]:
            return flags(*CERTIFICATES, "tls-port", port + TLS, "plain-tls-port", port + PLAIN_TLS)

        with self.assertRaisesRegex(StartError, "tls-replication yes"):
            self.launch("careless", self.spare, *options(self.spare))
        primary, replica, tap = self.spare, self.spare + PORTS, self.spare + 2 * PORTS
        wire = self.enterContext(Wiretap(tap, primary + TLS))
        for port, role in (primary, []), (replica, ["--replicaof", "127.0.0.1", str(tap)]):
            self.launch(str(port), port, *options(port), "--tls-replication", "yes", *role)
            admin = self.log_in(port)
            admin.ask("ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~*", "+@all")
            self.assertRaisesRegex(ReplyError, "plain-tls-port", admin.ask, "CONFIG", "SET", "tls-replication", "no")
        self.plant(self.connect(replica + PLAIN_TLS))
        until("the replicated value", lambda: admin.ask("GET", KEY) == VALUE)
        # The replication has one connection, and the forwarded commands have another.
        self.assertGreaterEqual(len(wire.directions), 4)
        self.assertEqual([recorded for recorded in wire.directions if SECRET.encode() in recorded], [])

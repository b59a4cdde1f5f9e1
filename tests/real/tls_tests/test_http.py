"""`http-port` on servers with TLS."""

import base64
import contextlib
import http.client
import shutil
import socket
import ssl

from cluster_nodes import DARTER, PATIENCE, until
from manual_pages import blocks
from server_process import ServerProcess
from tls_nodes import FILES, VERSIONS, TlsTest, client, identity


class Http(TlsTest):
    def get(self, path: str, login: str = "", version: ssl.TLSVersion = VERSIONS[1]) -> tuple[int, str]:
        """Status and body for a client without a certificate. Repeats what times out on a stalled machine."""
        headers = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"} if login else {}

        def attempt() -> tuple[int, str] | None:
            link = http.client.HTTPSConnection("127.0.0.1", self.spare, timeout=PATIENCE, context=client(None, version))
            with contextlib.closing(link):
                link.request("GET", path, headers=headers)
                self.certificate = link.sock.getpeercert(binary_form=True)
                with link.getresponse() as response:
                    return None if response.status == 503 else (response.status, response.read().decode())

        return until(path, attempt)

    def warns(self, name: str) -> bool:
        return any(line.startswith(f'darter_problem{{name="{name}"') and line.endswith(" 1") for line in self.get("/metrics")[1].splitlines())

    def test_the_command_of_the_manual(self) -> None:
        line = blocks("reference/monitoring.md", "HTTPS")[0].replace("9121", str(self.spare))
        options = [str(FILES / word) if word.startswith("server.") else word for word in line.split()[1:]]
        server = self.enterContext(ServerProcess(DARTER, self.folder / "server", self.spare + 1, options))
        server.await_ready()
        for version in VERSIONS:
            self.assertEqual(self.get("/readyz", version=version), (200, "ok\n"))
            self.assertTrue(self.get("/", version=version)[1].endswith("</script>\n"))

        def plain_request_is_logged() -> bool:
            with socket.create_connection(("127.0.0.1", self.spare), PATIENCE) as link, contextlib.suppress(ConnectionError):
                link.sendall(b"GET /healthz HTTP/1.1\r\n\r\n")
                self.assertNotIn(b"HTTP", link.recv(100))
            return "on http-port from 127.0.0.1: the peer does not speak TLS" in server.log.read_text()

        until("the refusal", plain_request_is_logged)

    def test_the_page_is_no_way_around_client_certificates(self) -> None:
        server = self.start("http-port", self.spare, "http-tls", "yes", "protected-mode", "no")
        server.ask("ACL", "SETUSER", "viewer", "on", ">secret", "+info", "+slowlog|get")
        for login, status in (("", 401), ("default:any", 401), ("viewer:secret", 200)):
            self.assertEqual(self.get("/status.json", login)[0], status, login)
        self.assertFalse(self.warns("no_password"))
        server.set("tls-auth-clients", "optional")
        self.assertEqual(self.get("/status.json")[0], 200)
        self.assertTrue(self.warns("no_password"))

    def test_an_open_memcached_port_is_noticed(self) -> None:
        self.start("http-port", self.spare, "http-tls", "yes", "protected-mode", "no", "memcached-port", self.spare + 1)
        self.assertTrue(self.warns("no_password"))

    def test_certificates_are_renewed_and_watched(self) -> None:
        server = self.start("http-port", self.spare, "http-tls", "yes", *identity("expired"), "tls-auto-reload-interval", 1)
        self.assertTrue(self.warns("certificate_expires"))
        self.assertRegex(self.get("/metrics")[1], r"(?s)darter_tls_handshakes_completed_total [1-9].*server_cert_expires_in_seconds -")
        first, file = self.certificate, shutil.copy(FILES / "server.crt", self.folder)
        server.set("tls-cert-file", file, "tls-key-file", FILES / "server.key")
        self.assertFalse(self.warns("renewal_failed") or self.warns("certificate_expires"))
        self.assertNotEqual(self.certificate, first)
        shutil.copy(FILES / "app.crt", file)
        until("the warning", lambda: self.warns("renewal_failed"))

"""The names that a client sends: that of the server, and its own in its certificate."""

import socket
import subprocess

from cluster_nodes import PATIENCE
from tls_nodes import FILES, VERSIONS, TlsTest, client


class Names(TlsTest):
    def test_any_server_name_is_ignored(self) -> None:
        server = self.start()
        for version in VERSIONS:
            context, session = client(version=version), None
            for resumes in (False, True):
                plain = socket.create_connection(("127.0.0.1", server.port), PATIENCE)
                with context.wrap_socket(plain, server_hostname="cache.test:6380", session=session) as link:
                    link.sendall(b"PING\r\n")
                    self.assertEqual((link.recv(9), link.session_reused), (b"+PONG\r\n", resumes))
                    session = link.session

    def test_a_certificate_names_the_user(self) -> None:
        server, uri = self.start(), "spiffe://shop.test/cart"
        pem = server.folder / "named.pem"
        command = f"openssl req -x509 -nodes -newkey ed25519 -subj /O=shop/CN=cart -addext subjectAltName=DNS:other,URI:none:,URI:{uri}"
        issuer = ["-CA", f"{FILES}/ca.crt", "-CAkey", f"{FILES}/ca.key"]
        subprocess.run([*command.split(), *issuer, "-keyout", pem, "-out", pem], check=True, capture_output=True)
        # Other tests share the cached context.
        (context := client.__wrapped__(None)).load_cert_chain(pem)
        for field, name in (("CN", "cart"), ("URI", uri)):
            for setting, state, user in (("off", "on", "default"), (field, "on", name), (field, "off", "default")):
                server.set("tls-auth-clients-user", setting)
                server.ask("ACL", "SETUSER", name, state, "+@all")
                first = self.connect(server.port, context)
                self.assertEqual(first.ask("ACL", "WHOAMI"), user)
                self.assertEqual(self.connect(server.port, context, first.socket.session).ask("ACL", "WHOAMI"), user)
        self.assertIn("'tls-cert', 'context', 'toplevel', 'object', 'cart'", str(server.ask("ACL", "LOG")))

    def test_memcached_has_a_port_with_tls(self) -> None:
        self.start("memcached-tls-port", self.spare).ask("SET", "k", "v")
        link = self.connect(self.spare)
        link.socket.sendall(b"mg k s\r\n")
        self.assertEqual(link.replies.readline(), b"HD s1\r\n")

"""The certificates and files that a server accepts, those that it refuses, and their renewal."""

import itertools
import re
import shutil
import ssl
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from cluster_nodes import DARTER, PATIENCE, until
from resp_link import ReplyError
from server_process import StartError
from tls_nodes import CLI, FILES, VERSIONS, TlsNode, TlsTest, client, flags, identity

VALID = ("server", "rsa", "ed25519", "p384", "version1", "chained", "middle", "ca")
INVALID = {
    "stranger": "is not signed by a trusted CA",
    "of-twin": "is not signed by a trusted CA",
    "version1-of-twin": "has a wrong signature",
    "of-app": "certificate is",
    "version1-of-app": "certificate is",
    "of-expired-ca": "/CN=expired-ca: certificate has expired",
    "expired": "has expired",
    "future": "is not valid yet",
}


class Trust(TlsTest):
    def test_clients_need_a_valid_certificate_of_a_trusted_ca(self) -> None:
        server = self.start("tls-ca-cert-file", FILES / "bundle.crt", "loglevel", "verbose")
        for name, version in itertools.product(VALID, VERSIONS):
            self.assertTrue(server.serves(client(name, version)), name)
        refused = INVALID | {None: "has sent no certificate", "server-only": "extendedKeyUsage=serverAuth,clientAuth"}
        for count, (name, version) in enumerate(itertools.product(refused, VERSIONS), 1):
            self.assertFalse(server.serves(client(name, version)), name)
            lines = until("the reason", lambda: re.findall("Error accepting a client.*", server.log.read_text())[count - 1 :])
            self.assertIn(refused[name], lines[0], name)

    def test_optional_certificates_must_be_valid(self) -> None:
        server = self.start()
        for setting, expected in {"optional": [True, True, False], "no": [True, True, True], "yes": [True, False, False]}.items():
            server.set("tls-auth-clients", setting)
            self.assertEqual([server.serves(client(name)) for name in ("app", None, "stranger")], expected, setting)

    def test_other_servers_need_a_valid_certificate_too(self) -> None:
        # Darter refuses to show most invalid certificates, and OpenSSL one that is only for signing others.
        darter, redis = self.start(), self.start(program="redis-server")
        for name, version in itertools.product((*VALID, *INVALID, "app"), ("TLSv1.2", "TLSv1.3")):
            server = darter if name == "ca" else redis
            control = self.connect(server.port)
            control.ask("CONFIG", "SET", *identity(name), *identity("app", "tls-client"), "tls-protocols", version)
            # The wrong password ends the tool after its handshake.
            command = [DARTER, "backup", self.folder / "backups", "--from", server.address, "--tls", *flags("cacert", FILES / "bundle.crt"), *CLI[3:]]
            done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, env={"DARTER_PASSWORD": "x"})
            self.assertIn("ERR AUTH" if name in VALID else INVALID.get(name, "extendedKeyUsage"), done.stderr, name)
            control.ask("CONFIG", "SET", "tls-protocols", "")

    def test_a_folder_is_trusted_as_openssl_trusts_it(self) -> None:
        server = self.start("tls-ca-cert-file", "", "tls-ca-cert-dir", FILES / "hashed")
        self.assertFalse(server.serves(client("stranger")))


class Files(TlsTest):
    def test_usual_forms_of_files_work(self) -> None:
        server, both = self.start(*identity("rsa"), "tls-key-file-pass", "secret"), self.folder / "both.pem"
        lines = ((FILES / "rsa.key").read_text() + "subject=rsa\n" + (FILES / "rsa.crt").read_text()).splitlines()
        both.write_text("\r\n  ".join(lines), encoding="utf-8-sig")
        for key in (*(FILES / f"{name}.key" for name in ("aes", "des", "scrypt", "sha512", "pbe", "obsolete", "pkcs1")), both):
            server.set("tls-cert-file", both, "tls-key-file", key)
            self.assertEqual(subprocess.check_output(["redis-cli", *CLI, "-p", str(server.port), "PING"]), b"PONG\n")
        for name in ("keytool", "sec1", "compressed"):
            server.set("tls-cert-file", FILES / "server.crt", "tls-key-file", FILES / f"{name}.key")
            self.assertTrue(server.is_ready(), name)

    def test_a_lone_certificate_gets_its_chain_from_the_ca_file(self) -> None:
        server, primary = self.start(*identity("lone"), "tls-ca-cert-file", FILES / "issuers.crt"), self.start()
        self.assertEqual(subprocess.check_output(["redis-cli", *CLI, "-p", str(server.port), "PING"]), b"PONG\n")
        self.assertEqual(round(server.figure("tls_ca_cert_expires_in_seconds") / 86400), 3)
        server.ask("REPLICAOF", "127.0.0.1", primary.port)
        until("the link", lambda: server.fields("INFO")["master_link_status"] == "up")

    def test_the_http_port_alone_needs_a_certificate_for_servers(self) -> None:
        with self.assertRaisesRegex(StartError, "for clients only"):
            self.start("tls-port", 0, "tls-replication", "no", "tls-cluster", "no", "unixsocket", "s", "http-tls", "yes", *identity("app"))

    def test_only_a_cluster_needs_a_certificate_for_clients(self) -> None:
        self.assertEqual(self.start(*identity("server-only")).ask("PING"), "PONG")
        with self.assertRaisesRegex(StartError, "for servers only"):
            self.start("cluster-enabled", "yes", *identity("server-only"))

    def test_what_can_not_work_is_refused_with_its_reason(self) -> None:
        server = self.start()
        for pairs, why in [
            (["tls-cert-file", ""], "No tls-cert-file configured!"),
            (["tls-key-file", ""], "No tls-key-file configured!"),
            (["tls-ca-cert-file", ""], "Either tls-ca-cert-file or tls-ca-cert-dir"),
            (["tls-ca-cert-file", "", "tls-ca-cert-dir", FILES / "unhashed"], "openssl rehash"),
            (["tls-cert-file", "missing"], "/missing: No such file"),
            (["tls-cert-file", "/dev/zero"], "no regular file"),
            (["tls-key-file", FILES / "app.key"], "does not match"),
            (["tls-key-file", FILES / "aes.key"], "it is encrypted"),
            (["tls-key-file", FILES / "aes.key", "tls-key-file-pass", "wrong"], "the password is wrong"),
            (["tls-ca-cert-file", FILES / "cut.crt"], "incomplete or damaged"),
            (identity("ed448"), "openssl genpkey"),
            (identity("app"), "for clients only"),
            (["tls-protocols", "TLSv1.1"], "Invalid tls-protocols"),
            (["tls-ciphers", "AES128-SHA"], "Failed to configure ciphers: AES128-SHA"),
            (["tls-ciphersuites", "TLS_AES_128_CCM_SHA256"], "Failed to configure ciphersuites"),
            (["tls-server-name", "a b"], "no host name"),
        ]:
            with self.assertRaisesRegex(StartError, f"(?s)status 1.*Failed to configure TLS.*{why}"):
                self.start(*pairs)
            with self.assertRaisesRegex(ReplyError, "Unable to update TLS configuration"):
                server.set(*pairs)
            server.await_line(why)
        self.assertTrue(server.is_ready())

    def test_the_openssl_commands_of_the_messages_mend_the_files(self) -> None:
        passwords = " -passin pass:secret -passout pass:secret"
        for name, file, more in (("tls-cert-file", "binary.crt", ""), ("tls-key-file", "camellia.key", passwords)):
            with self.assertRaises(StartError) as refusal:
                self.start(*identity("rsa"), name, FILES / file)
            subprocess.run(re.search("openssl .*", str(refusal.exception))[0] + more, shell=True, cwd=self.folder, check=True)
        self.start("tls-cert-file", "../new.crt", "tls-key-file", "../new.key", "tls-key-file-pass", "secret")

    def test_ports_that_can_not_work_end_the_start(self) -> None:
        (self.folder / "sentinel.conf").write_text(f"port {self.spare}\n")
        for pairs, why in [
            (["port", self.cluster.next_port], "port and tls-port are both"),
            (["cluster-enabled", "yes", "tls-cluster", "no"], "needs tls-cluster yes"),
            (["with-sentinel", self.folder / "sentinel.conf"], "tls-replication differs"),
        ]:
            with self.assertRaisesRegex(StartError, why):
                self.start(*pairs)
        command = [DARTER, self.folder / "sentinel.conf", "--sentinel", *flags("port", 0, "tls-port", self.spare)]
        self.assertIn(b"needs tls-replication", subprocess.run(command, capture_output=True, timeout=PATIENCE).stderr)


class Renewal(TlsTest):
    def shows(self, server: TlsNode, name: str) -> bool:
        shown = self.connect(server.port).socket.getpeercert(binary_form=True)
        return shown == ssl.PEM_cert_to_DER_cert((FILES / f"{name}.crt").read_text())

    def mount(self, certificate: str, key: str) -> None:
        """Replaces the files as Kubernetes does."""
        (folder := self.folder / f"{certificate}-{key}").mkdir()
        shutil.copy2(FILES / f"{certificate}.crt", folder / "crt")
        shutil.copy2(FILES / f"{key}.key", folder / "key")
        (self.folder / "next").symlink_to(folder)
        (self.folder / "next").rename(self.folder / "secret")

    def test_changed_files_are_loaded_once_they_match(self) -> None:
        self.mount("middle", "middle")
        server = self.start("tls-cert-file", "../secret/crt", "tls-key-file", "../secret/key", "tls-auto-reload-interval", 1)
        server.await_line("server certificate expires in 7")
        self.assertEqual(round(server.figure("tls_server_cert_expires_in_seconds") / 86400), 3)
        self.mount("rsa", "middle")
        server.await_line("the former ones stay in use")
        self.mount("expired", "expired")
        server.await_line("stay in use. The new certificate has expired")
        self.assertRaisesRegex(ReplyError, "Unable to update", server.set, *identity("future"))
        self.assertTrue(self.shows(server, "middle") and server.figure("tls_last_reload_failed"))
        self.mount("rsa", "rsa")
        server.await_line("new connections use them")
        self.assertTrue(self.shows(server, "rsa") and not server.figure("tls_last_reload_failed"))
        self.assertEqual([round(server.figure(f"tls_{it}_cert_expires_in_seconds") / 86400) for it in ("server", "ca")], [365, 3650])
        server.set("tls-auto-reload-interval", 0)
        self.mount("server", "server")
        server.set("tls-cert-file", "../secret/crt")
        self.assertTrue(self.shows(server, "server"))

    def test_an_expired_certificate_prevents_neither_a_start_nor_other_changes(self) -> None:
        server = self.start(*identity("expired"))
        server.await_line("server certificate has expired")
        server.set("tls-auth-clients", "no")
        self.assertLess(server.figure("tls_server_cert_expires_in_seconds"), 0)

    def test_100_reloads_under_load_lose_no_reply(self) -> None:
        server = self.start()

        def reload() -> None:
            for name in ("rsa", "server") * 50:
                server.set(*identity(name))
                self.assertTrue(self.shows(server, name))

        def count(key: int, by) -> None:
            for expected in itertools.count(1):
                self.assertEqual(by.ask("INCR", key), expected)
                if reloads.done():
                    break

        # A node connects anew for each command.
        clients = [server, server, self.connect(server.port), self.connect(server.port)]
        with ThreadPoolExecutor(5) as pool:
            reloads = pool.submit(reload)
            list(pool.map(count, itertools.count(), clients))
            reloads.result()

    def test_sessions_are_resumed_until_a_reload_or_their_timeout(self) -> None:
        server = self.start()
        clients = [client(), client("app", VERSIONS[0]), client("app", VERSIONS[0], ssl.OP_NO_TICKET)]

        def resumed_after(event) -> list[bool]:
            links = [self.connect(server.port, by) for by in clients]
            self.assertEqual([link.ask("PING") for link in links], ["PONG"] * 3)
            event()
            links = [self.connect(server.port, by, link.socket.session) for by, link in zip(clients, links)]
            return [link.ask("PING") == "PONG" and link.socket.session_reused for link in links]

        self.assertEqual(resumed_after(lambda: None), [True] * 3)
        self.assertEqual(resumed_after(lambda: server.set("tls-session-cache-timeout", 1)), [False] * 3)
        self.assertEqual(resumed_after(lambda: time.sleep(1.1)), [False] * 3)
        server.set("tls-session-caching", "no", "tls-session-cache-timeout", 300)
        self.assertEqual(resumed_after(lambda: None), [False] * 3)

    def test_a_ticket_ends_with_the_certificate_of_its_client(self) -> None:
        end = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + 3600))
        issue = f": > index; openssl ca -config ca.cnf -batch -rand_serial -md sha256 -cert ca.crt -keyfile ca.key -enddate {end}"
        subprocess.run(f"{issue} -in future.csr -out brief.crt && cp future.key brief.key", shell=True, cwd=FILES, capture_output=True, check=True)
        server, session = self.start("tls-session-cache-timeout", 7200), None
        for is_resumed in (False, True, True):
            link = self.connect(server.port, client("brief"), session)
            self.assertEqual((link.ask("PING"), link.socket.session_reused), ("PONG", is_resumed))
            session = link.socket.session
            self.assertIn(session.ticket_lifetime_hint, range(1, 3601))

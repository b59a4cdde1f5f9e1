"""Connections between servers, with redis-server on either side."""

import os
import re
import signal
import subprocess

from cluster_nodes import DARTER, PATIENCE, Cluster, manage, open_slot, until
from manual_pages import blocks
from resp_link import ReplyError, tag_of
from tls_nodes import BETWEEN_SERVERS, CERTIFICATES, CLI, FILES, PEER, TlsNode, TlsTest, ask, client, flags, identity

LONG = "0123456789" * 200_000


def is_linked(replica: TlsNode) -> bool:
    return replica.fields("INFO", "replication").get("master_link_status") == "up"


class Pairs(TlsTest):
    def test_migrate_replicas_and_backups(self) -> None:
        for programs in ((DARTER, PEER), (PEER, DARTER), (DARTER, DARTER)):
            first, second = (self.start(*identity("version1"), program=program) for program in programs)
            first.ask("SET", "moved", LONG)
            self.assertEqual(first.ask("MIGRATE", "127.0.0.1", second.port, "moved", 0, PATIENCE * 1000), "OK")
            first.ask("REPLICAOF", "localhost", second.port)
            until("the replica's port", lambda: f"port={first.port},state=online" in second.ask("INFO", "replication"))
            second.ask("SET", "streamed", LONG)
            until("both values", lambda: first.ask("MGET", "moved", "streamed") == [LONG, LONG])
            command = [DARTER, "backup", second.folder / "backups", "--from", second.address, *CLI]
            self.assertIn(b"whole and verified", subprocess.check_output(command, timeout=PATIENCE))

    def test_a_replica_that_connects_by_tls_is_probed_by_tls(self) -> None:
        for outgoing in ("yes", "no"):
            primary, replica = self.start("tls-replication", outgoing), self.start(program=PEER)
            replica.ask("REPLICAOF", "127.0.0.1", primary.port)
            until("the link", lambda: is_linked(replica))
            primary.ask("JSON.SET", "document", "$", 1)
            # A probe that fails gives another reason: that the replica can't be asked.
            primary.await_line("is dropped: it lacks the command JSON.SET")

    def test_both_sides_log_why_a_replica_is_refused(self) -> None:
        primary, replica = self.start(), self.start(*identity("stranger", "tls-client"))
        replica.ask("SET", "kept", 1)
        self.assertRaisesRegex(ReplyError, "IOERR", replica.ask, "MIGRATE", "127.0.0.1", primary.port, "kept", 0, 9000)
        replica.await_line("MIGRATE has failed: the peer refuses our certificate")
        replica.ask("REPLICAOF", "127.0.0.1", primary.port)
        primary.await_line("is not signed by a trusted CA")
        replica.await_line(f"{primary.address}: the peer refuses our certificate")
        self.assertEqual(replica.ask("GET", "kept"), "1")

    def test_host_names_are_checked_on_request(self) -> None:
        primary, replica = self.start(), self.start("tls-check-hostname", "yes", "tls-server-name", "other.invalid")
        replica.ask("REPLICAOF", "127.0.0.1", primary.port)
        replica.await_line("is not for this host name")
        self.assertFalse(is_linked(replica))
        replica.set("tls-server-name", "")
        until("the link", lambda: is_linked(replica))
        primary.set(*identity("version1"))
        command = [DARTER, "backup", self.folder / "backups", "--from", primary.address, *CLI, "--check-hostname"]
        self.assertIn(b"is not for this host name", subprocess.run(command, capture_output=True, timeout=PATIENCE).stderr)

    def test_outgoing_connections_take_encrypted_keys_and_other_names(self) -> None:
        primary, key = self.start(), FILES / "aes.key"
        replica = self.start(*identity("rsa", "tls-client"), "tls-client-key-file", key, "tls-client-key-file-pass", "secret")
        replica.ask("REPLICAOF", "127.0.0.1", primary.port)
        until("the link", lambda: is_linked(replica))
        files = flags("cacert", FILES / "ca.crt", "cert", FILES / "rsa.crt", "key", key)
        command = [DARTER, "backup", self.folder / "backups", "--from", primary.address, "--tls", *files, "--check-hostname"]
        for name, password, expected in [
            ("localhost", "wrong", b"the password is wrong"),
            ("other.invalid", "secret", b"is not for this host name"),
            ("localhost", "secret", b"whole and verified"),
        ]:
            done = subprocess.run([*command, "--sni", name], capture_output=True, timeout=PATIENCE, env={"DARTER_KEY_PASSWORD": password})
            self.assertIn(expected, done.stdout + done.stderr)

    def test_no_plain_link_outlasts_the_switch_to_tls(self) -> None:
        primary, other = self.start("port", self.spare), self.start("tls-replication", "no", "tls-cluster", "no")
        other.ask("MSET", "a", 1, "b", 2)
        other.ask("MIGRATE", "127.0.0.1", self.spare, "a", 0, PATIENCE * 1000)
        other.set("tls-cluster", "yes")
        self.assertRaisesRegex(ReplyError, "IOERR", other.ask, "MIGRATE", "127.0.0.1", self.spare, "b", 0, 200)
        other.ask("REPLICAOF", "127.0.0.1", self.spare)
        until("the link", lambda: is_linked(other))
        other.set("tls-replication", "yes")
        until("its end", lambda: primary.figure("connected_slaves") == 0)


class Sentinel(TlsNode):
    def arguments(self) -> list[str]:
        file, *overrides = self.options
        return [file, "--sentinel", *flags("port", 0, *CERTIFICATES, *BETWEEN_SERVERS), *overrides]

    def knows_group(self) -> bool:
        others = self.ask("SENTINEL", "SENTINELS", "main") + self.ask("SENTINEL", "REPLICAS", "main")
        return [it[it.index("flags") + 1] for it in others] == ["sentinel", "sentinel", "slave"] and "ok" in others[-1]


class Groups(TlsTest):
    def test_a_sentinel_needs_no_root_for_its_issuing_ca(self) -> None:
        files, primary = [*identity("lone"), "tls-ca-cert-file", FILES / "middle.crt"], self.start()
        primary.set(*files)
        (file := self.folder / "sentinel.conf").write_text(f"sentinel monitor main 127.0.0.1 {primary.port} 1\n")
        sentinel = self.enterContext(Sentinel(DARTER, self.folder / "sentinel", self.spare, [file, *flags(*files)]))
        until("the start", lambda: sentinel.serves(client("lone")))
        run_id = re.search(r"run_id:(\w+)", ask(primary.port, "INFO", "server", by=client("lone")))[1]
        until("the primary's INFO", lambda: run_id in ask(sentinel.port, "SENTINEL", "MASTER", "main", by=client("lone")))

    def test_a_sentinel_follows_a_change_of_the_ca(self) -> None:
        trusted, old, new = self.folder / "trusted.crt", (FILES / "ca.crt").read_text(), (FILES / "twin.crt").read_text()
        trusted.write_text(old)
        (file := self.folder / "sentinel.conf").write_text("tls-auto-reload-interval 1\n")
        options = [file, *flags("tls-ca-cert-file", trusted)]
        sentinel = self.enterContext(Sentinel(DARTER, self.folder / "sentinel", self.spare, options))
        sentinel.await_ready()
        connected = self.connect(sentinel.port)
        for text, expected in ((old, [True, False]), (old + new, [True, True]), (new, [False, True])):
            trusted.write_text(text)
            until("the renewal", lambda: [sentinel.serves(client(name)) for name in ("app", "of-twin")] == expected)
            self.assertEqual(connected.ask("PING"), "PONG")

    def test_a_mixed_group_fails_over(self) -> None:
        primary, replica, sentinels = self.start(), self.start(program=PEER), []
        primary.ask("SET", "kept", 1)
        replica.ask("REPLICAOF", "127.0.0.1", primary.port)
        until("the link", lambda: is_linked(replica))
        for port, program in enumerate((DARTER, PEER, DARTER), self.spare):
            # All three have to agree.
            lines = [f"monitor main 127.0.0.1 {primary.port} 3", "down-after-milliseconds main 1500", "failover-timeout main 3000"]
            (file := self.folder / f"{port}.conf").write_text("".join(f"sentinel {line}\n" for line in lines))
            sentinels.append(self.enterContext(Sentinel(program, self.folder / str(port), port, [file])))
        until("the Sentinels to meet", lambda: all(it.knows_group() for it in sentinels))
        primary.stop()
        named = ["127.0.0.1", str(replica.port)]
        until("the failover", lambda: all(it.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main") == named for it in sentinels))
        primary.options += ["--sentinels", "main", *(it.address for it in sentinels)]
        primary.start()
        self.assertEqual(primary.primary_port(), replica.port)
        until("the data", lambda: primary.ask("GET", "kept") == "1")


class Clusters(TlsTest):
    def test_an_issuing_ca_without_its_root_serves_all_connections(self) -> None:
        files = [*identity("lone"), "tls-ca-cert-file", FILES / "middle.crt"]
        first, second = (self.start("cluster-enabled", "yes", "cluster-node-timeout", 15000) for _ in range(2))
        links = [self.connect(node.port) for node in (first, second)]
        for link in links:
            link.ask("CONFIG", "SET", *files)
        self.assertEqual([first.serves(client(name)) for name in ("lone", "chained", "app")], [True, True, False])
        first_id = links[0].ask("CLUSTER", "MYID")
        links[0].ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        links[0].ask("CLUSTER", "MEET", "127.0.0.1", second.port)
        until("the bus", lambda: f"{first_id} 127.0.0.1" in links[1].ask("CLUSTER", "NODES"))
        links[1].ask("CLUSTER", "REPLICATE", first_id)
        until("the replica", lambda: "master_link_status:up" in links[1].ask("INFO", "replication"))
        tls = flags("cacert", FILES / "middle.crt", "cert", FILES / "lone.crt", "key", FILES / "lone.key")
        command = [DARTER, "backup", self.folder / "backups", "--from", first.address, "--tls", *tls]
        subprocess.check_output(command, timeout=PATIENCE)

    def test_a_mixed_cluster_moves_slots_and_fails_over(self) -> None:
        cluster, key = self.cluster, tag_of(0)
        cluster.form([DARTER, PEER, DARTER], [PEER, DARTER])
        first, second, third = cluster.nodes[:3]
        subscriber = self.connect(second.port)
        subscriber.ask("SUBSCRIBE", "news")
        first.ask("PUBLISH", "news", LONG)
        self.assertTrue(subscriber.read()[2] == LONG)
        first.ask("SET", key, "kept")
        manage("reshard", first.address, "--cluster-from", first.id, "--cluster-to", second.id, "--cluster-slots", 1, *CLI)
        cluster.settle()
        for primary in (first, second):
            replica = cluster.replica_of(primary)
            until("the replica's data", lambda: replica.figure("master_repl_offset") == primary.figure("master_repl_offset") > 0)
            primary.stop()
            until("the failover", lambda: replica.primary_port() is None)
            primary.start()
            until("the return", lambda: primary.primary_port() == replica.port)
            cluster.settle()
        self.assertRaisesRegex(ReplyError, f"MOVED 0 {replica.address}$", third.ask, "GET", key)
        self.assertEqual(replica.ask("GET", key), "kept")

    def test_an_atomic_move_uses_tls_and_needs_a_darter(self) -> None:
        self.cluster.form([DARTER, DARTER], [DARTER])
        source, target, _ = self.cluster.nodes
        source.ask("SET", tag_of(0), LONG)
        subprocess.check_output([DARTER, "cluster", "drain", source.address, *CLI], timeout=PATIENCE)
        self.assertTrue(target.ask("GET", tag_of(0)) == LONG)
        other = self.start("cluster-enabled", "yes", program=PEER)
        target.ask("CLUSTER", "MEET", "127.0.0.1", other.port)
        until("the meeting", lambda: other.id in target.ask("CLUSTER", "NODES"))
        self.assertRaisesRegex(ReplyError, "no Darter", target.ask, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", other.id)

    def test_a_node_without_a_valid_certificate_can_not_join(self) -> None:
        member = self.start("cluster-enabled", "yes", "tls-auth-clients", "no")
        stranger = self.start("cluster-enabled", "yes", *identity("stranger"), program=PEER)
        plain = self.start("cluster-enabled", "yes", "tls-cluster", "no", "port", self.spare)
        for node, other in ((stranger, member), (plain, member), (member, stranger)):
            node.ask("CLUSTER", "MEET", "127.0.0.1", other.port)
        self.assertRaises(OSError, ask, member.port + 10000, "PING", by=client(None))
        for why in ("'s certificate is not signed", " does not speak TLS", " has sent no certificate"):
            member.await_line(f"Error accepting a cluster node connection from 127.0.0.1: the peer{why}")
        member.await_line("Error on the cluster bus with 127.0.0.1: the peer's certificate is not signed")
        self.assertEqual(member.fields("CLUSTER", "INFO")["cluster_stats_messages_received"], "0")

    def test_a_running_cluster_changes_to_tls_and_names_each_client_its_ports(self) -> None:
        cluster = self.enterContext(Cluster(self.folder / "plain", first_port=self.spare))
        cluster.form([DARTER, DARTER], [DARTER])
        first, second, replica = cluster.nodes
        for node in cluster.nodes:
            node.ask("CONFIG", "SET", *CERTIFICATES, "tls-port", node.port + 50)
        for name in ("tls-replication", "tls-cluster"):
            for node in cluster.nodes:
                node.ask("CONFIG", "SET", name, "yes")
        until("the encrypted replica", lambda: replica.primary_port() == first.port + 50 and is_linked(replica))
        until("the encrypted bus", lambda: all(int(node.fields("INFO")["tls_handshakes_completed"]) >= 2 for node in cluster.nodes))
        until("the news", lambda: ":0@" not in ask(first.port + 50, "CLUSTER", "NODES"))
        open_slot(0, first, second, [])
        for by, shift in ((None, 0), (client(), 50)):
            link, ports = self.connect(first.port + shift, by), [node.port + shift for node in (first, replica, second)]
            self.assertEqual([node[1] for _, _, *nodes in link.ask("CLUSTER", "SLOTS") for node in nodes[:1]], ports[::2])
            self.assertCountEqual(map(int, re.findall(r":(\d+)@", link.ask("CLUSTER", "NODES"))), ports)
            self.assertIn(f":{ports[1]}@", link.ask("CLUSTER", "REPLICAS", first.id)[0])
            for slot, code in ((0, "ASK"), (16000, "MOVED")):
                self.assertRaisesRegex(ReplyError, f"{code} {slot} 127.0.0.1:{ports[2]}$", link.ask, "GET", tag_of(slot))


class Manual(TlsTest):
    def test_the_commands_of_the_manual(self) -> None:
        for name in ("ca.crt", "server.crt", "server.key", "app.crt", "app.key"):
            (self.folder / name).symlink_to(FILES / name)
        (self.folder / "darter").symlink_to(DARTER)
        steps = [
            blocks("tls.md", "Certificates")[1],
            blocks("tls.md", "A server")[0],
            blocks("reference/tls.md", "A group with Sentinels")[0],
            blocks("reference/tls.md", "A cluster")[0],
            blocks("tls.md", "Renewal")[0],
        ]
        # On a busy machine a start can take longer than the manual waits.
        patient = "redis-cli() { until command redis-cli -e \"$@\"; do sleep; done; }; sleep() { command sleep 0.1; }; PATH=$PWD:$PATH"
        script = "\n".join([patient, *steps])
        with open(self.folder / "log", "ab") as log:
            shell = subprocess.Popen(["bash", "-ec", script], cwd=self.folder, stdout=log, stderr=log, start_new_session=True)
        self.addCleanup(os.killpg, shell.pid, signal.SIGKILL)
        self.assertEqual(shell.wait(PATIENCE), 0)
        self.assertEqual(ask(6380, "GET", "greeting"), "hello")
        until("the group", lambda: ask(6381, "INFO", "replication").count("state=online") == 2)
        until("the cluster", lambda: "cluster_state:ok" in ask(7003, "CLUSTER", "INFO"))

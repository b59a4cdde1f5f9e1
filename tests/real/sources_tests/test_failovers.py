"""A verdict holds for the servers that are primaries when it is given."""

import re
import signal
from typing import Any

from cluster_nodes import DARTER, PATIENCE, Node, until
from common import REDIS8, BinaryLink, run
from importing import Import, ImportTest, fill
from outages import SeparableNode, cut_off, frozen, killed, needs_firewall
from resp_link import ReplyError
from server_process import ServerProcess, free_port, reply

KEYS = 20000


class FailoverTest(ImportTest):
    def sentinel(self, primary: Node, replicas: int = 1, program: str = REDIS8) -> ServerProcess:
        file = primary.folder / "sentinel.conf"
        file.write_text(f"sentinel monitor group 127.0.0.1 {primary.port} 1\n")
        sentinel = self.enterContext(ServerProcess(program, primary.folder / "sentinel", free_port(primary.port + 600), [str(file), "--sentinel"]))
        until("the replicas to be known", lambda: reply(sentinel.port, b"SENTINEL REPLICAS group").count(b"link-status\r\n$2\r\nok") == replicas)
        return sentinel

    def fail_over(self, sentinel: ServerProcess) -> None:
        until("the failover", lambda: reply(sentinel.port, b"SENTINEL FAILOVER group") == b"+OK\r\n")

    def await_name(self, sentinel: ServerProcess, primary: Node) -> None:
        until("the new primary", lambda: str(primary.port).encode() in reply(sentinel.port, b"SENTINEL GET-MASTER-ADDR-BY-NAME group"))

    def file_after(self, commands: str) -> str:
        source = self.cluster.server(REDIS8)
        run(source, f"{commands}; SAVE")
        return str(source.folder / "dump.rdb")

    def await_paused_write(self, target: Node) -> None:
        until("a write", lambda: "flags=b" in target.ask("CLIENT", "LIST"))

    def held_upload(self, target: Node, address: str) -> Import:
        """An import of a file, whose first write waits for CLIENT UNPAUSE."""
        target.ask("CLIENT", "PAUSE", 1000 * PATIENCE, "WRITE")
        running = self.enterContext(Import(target.folder / "import.log", self.file_after(f"DEBUG POPULATE {KEYS}"), address))
        self.await_paused_write(target)
        return running

    def await_doubts(self, running: Import, target: Node) -> None:
        """Returns when the upload is complete, and the tool has ended or keeps connecting for further looks."""
        link = self.connect(target)
        until("the end of the upload", lambda: link.ask("DBSIZE") == KEYS)

        def connections() -> int:
            return int(re.search(r"total_connections_received:(\d+)", link.ask("INFO", "stats"))[1])

        earlier = connections()
        until("further looks", lambda: running.poll() is not None or connections() > earlier + 50)

    def assert_arrival(self, running: Import, primaries: list[Node], keys: int = KEYS) -> None:
        status = running.wait(PATIENCE)
        self.assertEqual((status, sum(node.ask("DBSIZE") for node in primaries)), (0, keys), running.log.read_text())


def group_of(sentinel: ServerProcess) -> str:
    return f"redis+sentinel://{sentinel.address}/group"


class Servers(FailoverTest):
    def test_both_sides_may_fail_over_by_their_sentinels(self) -> None:
        primaries = self.pair([])
        replicas = [self.follow(primary.program, primary) for primary in primaries]
        sentinels = [self.sentinel(primary) for primary in primaries]
        fill(primaries[:1], 5)
        running = self.enterContext(Import(self.cluster.folder / "log", sentinels[0].address, group_of(sentinels[1])))
        running.expect("Ready to switch")
        for times, sentinel in enumerate(sentinels, 2):
            self.fail_over(sentinel)
            running.expect("Ready to switch", times)
            replicas[0].ask("INCR", "later")
        self.assertEqual(running.switch(), 0)
        self.assert_same(replicas[:1], replicas[1:])

    def test_the_successor_of_a_named_node_is_found(self) -> None:
        self.cluster.form([REDIS8] * 2, [REDIS8])
        named, other, spare = self.cluster.nodes
        running = self.start(named, target := self.cluster.server(DARTER))
        named.stop()
        spare.ask("CLUSTER", "FAILOVER", "TAKEOVER")
        until("the takeover", lambda: spare.primary_port() is None)
        spare.ask("SET", "b", "after")
        self.assertEqual(running.switch(), 0)
        self.assert_same([spare, other], [target])

    def test_no_switch_from_a_named_server_whose_replica_is_promoted(self) -> None:
        source, target = self.pair([])
        replica = self.follow(REDIS8, source)
        until("the replica to be listed", lambda: "state=online" in source.ask("INFO", "replication"))
        running = self.start(source, target)
        run(replica, "REPLICAOF NO ONE; SET key after")
        running.request_switch()
        running.expect("as in a failover")
        source.ask("REPLICAOF", "127.0.0.1", replica.port)
        self.assert_arrival(running, [target], 1)

    def test_a_replica_that_restarts_as_a_primary_is_no_successor(self) -> None:
        source, target = self.pair([])
        replica = self.cluster.server(REDIS8)
        source.ask("SET", "key", "value")
        replica.ask("REPLICAOF", "127.0.0.1", source.port)
        until("the replica to be listed", lambda: "state=online" in source.ask("INFO", "replication"))
        running = self.start(source, target)
        running.send_signal(signal.SIGSTOP)
        with killed(replica):
            until("the replica to be missed", lambda: "state=online" not in source.ask("INFO", "replication"))
        running.send_signal(signal.SIGCONT)
        running.request_switch()
        self.assert_arrival(running, [target], 1)

    def test_no_switch_without_the_word_of_a_sentinel(self) -> None:
        source, target = self.pair([])
        replica = self.follow(REDIS8, source)
        sentinel = self.sentinel(source)
        is_reachable = True

        def answer(link: BinaryLink, words: list[str]) -> Any:
            if not is_reachable:
                raise ReplyError("ERR out of reach")
            return link.ask(*words)

        running = self.enterContext(Import(self.cluster.folder / "log", f"redis+sentinel://{self.proxy(sentinel, answer)}/group", target.address))
        running.expect("Ready to switch")
        is_reachable = False
        self.fail_over(sentinel)
        self.await_name(sentinel, replica)
        replica.ask("SET", "key", "after")
        running.request_switch()
        running.expect("no Sentinel confirms")
        is_reachable = True
        self.assert_arrival(running, [target], 1)


def unpause(server: Node) -> None:
    """A Sentinel closes all clients of a server whose role it sets, so a connection may end before its reply."""
    until("the end of the pause", lambda: server.ask("CLIENT", "UNPAUSE"))


class Files(FailoverTest):
    def test_a_promoted_replica_gets_the_keys_while_its_sentinel_waits_for_another(self) -> None:
        for program in (REDIS8, DARTER):
            with self.subTest(program=program):
                target = self.cluster.server(DARTER)
                replica, slow = self.follow(DARTER, target), self.follow(DARTER, target, "--replica-priority", "0")
                sentinel = self.sentinel(target, 2, program)
                running = self.held_upload(target, group_of(sentinel))
                with frozen(slow):
                    self.fail_over(sentinel)
                    self.await_name(sentinel, replica)
                    unpause(target)
                    self.assert_arrival(running, [replica])

    def test_a_replica_gets_the_keys_whose_promotion_its_sentinel_has_not_seen_yet(self) -> None:
        target = self.cluster.server(DARTER)
        replica = self.follow(DARTER, target)
        sentinel = self.sentinel(target)
        running = self.held_upload(target, group_of(sentinel))
        replica.ask("ACL", "SETUSER", "default", "-info")
        self.fail_over(sentinel)
        until("the promotion", lambda: replica.primary_port() is None)
        unpause(target)
        self.await_doubts(running, target)
        replica.ask("ACL", "SETUSER", "default", "+info")
        self.assert_arrival(running, [replica])

    def test_a_named_server_is_not_believed_once_its_replica_is_promoted(self) -> None:
        target = self.cluster.server(DARTER)
        replica = self.follow(DARTER, target)
        until("the replica to be listed", lambda: "state=online" in target.ask("INFO", "replication"))
        running = self.held_upload(target, target.address)
        replica.ask("REPLICAOF", "NO", "ONE")
        unpause(target)
        self.await_doubts(running, target)
        target.ask("REPLICAOF", "127.0.0.1", replica.port)
        self.assert_arrival(running, [replica])

    def test_earlier_files_are_sent_again(self) -> None:
        files = self.file_after("RPUSH first a b"), self.file_after(f"DEBUG POPULATE {KEYS}")
        # The successor stands for a replica that is behind by a whole file.
        target, successor = self.cluster.server(DARTER), self.cluster.server(DARTER)
        link = self.connect(target)
        link.socket.sendall(f"BLPOP first 0\r\nCLIENT PAUSE {1000 * PATIENCE} WRITE\r\n".encode())
        self.await_paused_write(target)
        running = self.enterContext(Import(target.folder / "import.log", files[0], target.address, "--replace", files[1]))
        self.assertEqual([link.read(), link.read()], [["first", "a"], "OK"])
        self.await_paused_write(target)
        run(target, f"REPLICAOF 127.0.0.1 {successor.port}; CLIENT UNPAUSE")
        self.assert_arrival(running, [successor], KEYS + 1)

    @needs_firewall
    def test_a_node_that_has_not_heard_of_its_replacement_is_not_believed(self) -> None:
        self.cluster.node_type = SeparableNode
        self.cluster.options += ["--cluster-node-timeout", str(1000 * PATIENCE)]
        self.cluster.form([DARTER] * 2, [DARTER])
        former, other, successor = self.cluster.nodes
        running = self.held_upload(former, other.address)
        with cut_off(former):
            successor.ask("CLUSTER", "FAILOVER", "TAKEOVER")
            until("the takeover", lambda: other.ask("CLUSTER", "SLOTS")[0][2][1] == successor.port)
            unpause(former)
            self.assert_arrival(running, [successor, other])

    def test_a_plain_port_is_named_as_hiding_failovers(self) -> None:
        port = free_port(self.cluster.next_port + 600)
        target = self.cluster.server(DARTER, ["--plain-port", str(port)])
        self.assertIn("is a plain-port", self.assert_tool(0, "import", self.file_after("SET a 1"), "--to", f"127.0.0.1:{port}"))
        self.assertEqual(target.ask("GET", "a"), "1")

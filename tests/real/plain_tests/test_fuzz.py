"""Generated replies of a mock owner to a server that forwards. FUZZ_ITERATIONS sets their number, and FUZZ_SEED the seed."""

import contextlib
import os
import random
import socketserver
import threading

from cluster_nodes import PATIENCE
from common import Client, PlainTest

WELCOME = b"+" + b"a" * 40 + b" " + b"b" * 40 + b"\r\n"
REPLIES = [
    b"+OK", b"+QUEUED", b":1", b":-9223372036854775808", b"$1\r\nx", b"$-1", b"*-1", b"*0", b"_", b"-ERR no", b"-", b"*2\r\n:1\r\n:0",
    b"*2\r\n$1\r\n0\r\n*0", b"%1\r\n+a\r\n,1.5", b"|1\r\n+a\r\n+b\r\n#t", b">1\r\n+a", b"=5\r\ntxt:a", b"*1\r\n" * 5000 + b":1",
    b"*1\r\n?LATER", b"?", b"?LATER busy", b"?NOSCRIPT", b"?REVOKED", b"?RESUMED", b"?MOVED", b"+" + b"b" * 40 + b" 1",
]  # fmt: skip
SPLINTERS = [b"", b"\r\n", b"\r", b"\xff", "é".encode(), b" ", b"-", b"9" * 11, b"9" * 20, b"*", b"$", b"?", b"+OK\r\n"]
STEPS = [
    "GET k", "INCR k", "MULTI;INCR k;GET k;EXEC", "WATCH k;MULTI;INCR k;EXEC", "WATCH k;UNWATCH", "BLPOP k 0.01", "SCAN 0", "DBSIZE", "KEYS *",
    "RANDOMKEY", "INCR k;WAIT 1 1", "INCR k;WAITAOF 0 1 1", f"EVALSHA {'f' * 40} 0", "SCRIPT KILL", "FLUSHALL", "HELLO 3", "RESET", "PUBLISH c m",
]  # fmt: skip


class Owner(socketserver.StreamRequestHandler):
    """Answers the requests of one link."""

    disable_nagle_algorithm = True

    def handle(self) -> None:
        dice = self.server.dice
        with contextlib.suppress(OSError, ValueError):
            while True:
                words = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2] for _ in range(int(self.rfile.readline()[1:]))]
                match words:
                    case [b"PING"]:  # The link for replication.
                        continue
                    case [b"FORWARD", b"MULTI" | b"UNWATCH" | b"SCRIPTS" | b"CANCEL", *_]:
                        continue
                    case [b"FORWARD", b"OPEN", *_]:
                        reply, damage = WELCOME, 0.02
                    case [b"FORWARD", b"RESUME"]:
                        reply, damage = b"?RESUMED\r\n", 0.02
                    case _ if dice.random() < 0.03:
                        # Never damaged, so that it leads to no other address.
                        reply, damage = b"?%s 127.0.0.1 %d -\r\n" % (dice.choice((b"MOVED", b"ASK")), self.server.server_address[1]), 0
                    case _:
                        reply, damage = dice.choice(REPLIES) + b"\r\n", 0.15
                self.server.replies += 1
                if dice.random() < damage:
                    at = dice.randrange(len(reply))
                    return self.wfile.write(reply[:at] + dice.choice(SPLINTERS) + reply[at + dice.randrange(3) :])
                self.wfile.write(reply)


class Fuzz(PlainTest):
    def test_no_reply_ends_the_server_or_leaves_a_client_waiting(self) -> None:
        seed = int(os.environ.get("FUZZ_SEED", 1))
        owner = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Owner))
        owner.dice, owner.replies, owner.daemon_threads = random.Random(seed), 0, True
        threading.Thread(target=owner.serve_forever, daemon=True).start()
        self.addCleanup(owner.shutdown)
        dice, front = random.Random(seed), self.new_servers().replicate()
        front.set("plain-timeout", 200)
        front.ask("REPLICAOF", *owner.server_address)
        while owner.replies < int(os.environ.get("FUZZ_ITERATIONS", 1000)):
            lines = ";".join(dice.choices(STEPS, k=dice.randint(1, 10))).split(";")
            with contextlib.closing(Client(front.plain, PATIENCE)) as client, contextlib.suppress(ConnectionResetError):
                client.send(*lines, "QUIT")
                client.replies.read()
            self.assertEqual(front.ask("PING"), "PONG", lines)

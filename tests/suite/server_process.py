"""A server process for tests, with a free port and a directory of its own."""

import os
import pathlib
import shutil
import signal
import socket
import subprocess
import time

SETTINGS = [
    "--save", "",
    "--enable-protected-configs", "yes",
    "--enable-debug-command", "yes",
    "--enable-module-command", "yes",
    "--always-show-logo", "yes",
]  # fmt: skip

# Distance from a cluster node's client port to its bus port. Tests of clusters put the bus ports into their range, and the client
# ports below it. Above it the kernel takes ports for outgoing connections, so a restarted node could find its bus port in use.
BUS_OFFSET = 10000


def own_options(server, shards):
    """Options for darter only: the number of shards, and DARTER_OPTIONS, for example `--io-backend epoll`."""
    options = ["--shards", str(shards)] if shards else []
    if pathlib.Path(server).name.startswith("darter"):
        options += os.environ.get("DARTER_OPTIONS", "").split()
    return options


class StartError(Exception):
    """The server has ended, or does not answer PING."""


def reply(port, command):
    """Start of the reply to an inline command, from this port of the loopback interface. Empty if there is none."""
    try:
        with socket.create_connection(("127.0.0.1", port), 1) as link:
            link.settimeout(1)
            link.sendall(command + b"\r\n")
            return link.recv(4096)
    except OSError:
        return b""


def answers(port):
    """True if a server on this port of the loopback interface answers PING."""
    return reply(port, b"PING")[:1] in (b"+", b"-")


def free_port(first):
    """First free port of the loopback interface from `first` on."""
    for port in range(first, first + 300):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                continue
    raise StartError(f"no free port from {first} on")


class ServerProcess:
    """A running server with its directory and its log. With `is_node` it is the only node of a cluster."""

    def __init__(self, server, shards, folder, first_port, is_node=False):
        self.folder = pathlib.Path(folder)
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        self.log = self.folder / "log"
        self.port, self.is_node = free_port(first_port), is_node
        command = [str(server), "--port", str(self.port), "--bind", "127.0.0.1", "--dir", str(self.folder), *SETTINGS]
        command += own_options(server, shards)
        if is_node:
            command += ["--cluster-enabled", "yes", "--cluster-port", str(free_port(self.port + 1))]
        with open(self.log, "wb") as out:
            self.process = subprocess.Popen(
                command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT
            )

    def await_ready(self, seconds=20):
        """Waits until the server serves. On a timeout it stops the server, and raises StartError with the end of its log."""
        end = time.monotonic() + seconds
        while time.monotonic() < end and self.process.poll() is None:
            if answers(self.port) and (not self.is_node or self.serves_all_slots()):
                return
            time.sleep(0.05)
        status = self.process.poll()
        self.stop()
        what = "did not become ready" if status is None else f"ended with status {status}"
        raise StartError(f"the server {what}\n{self.last_words()}")

    def serves_all_slots(self):
        """Gives all slots to the node, unless it has them. True once it serves them."""
        state = reply(self.port, b"CLUSTER INFO")
        if b"cluster_slots_assigned:0" in state:
            reply(self.port, b"CLUSTER ADDSLOTSRANGE 0 16383")
        return b"cluster_state:ok" in state

    def last_words(self, lines=15):
        """Last lines of the log."""
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:])

    def death(self):
        """Describes how the server ended; None if it still runs."""
        status = self.process.poll()
        if status is None:
            return None
        how = f"signal {signal.Signals(-status).name}" if status < 0 else f"status {status}"
        return f"the server ended by itself with {how}\n{self.last_words()}"

    def stop(self):
        """Stops the server, and kills it if it has not ended within ten seconds."""
        if self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                self.process.kill()
        self.process.wait()

"""The launcher of all servers that test scripts start."""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import time

# Time limit for each condition, in seconds.
PATIENCE = 90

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
    options = ["--cores", str(shards)] if shards else []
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


def is_free(port):
    """True if a server could listen on this port of the loopback interface."""
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.bind(("127.0.0.1", port))
        return True
    return False


def free_port(first):
    """First free port of the loopback interface from `first` on."""
    for port in filter(is_free, range(first, first + 300)):
        return port
    raise StartError(f"no free port from {first} on")


def enter_own_network(*options):
    """Starts this program again in a network namespace of its own, unless it runs in one. See `own_network`."""
    accepted = ["yes", "no"] if "--if-possible" in options else ["yes"]
    if os.environ.get("DARTER_OWN_NETWORK") not in accepted:
        program = pathlib.Path(__file__).with_name("own_network")
        sys.stdout.flush()
        os.execv(program, [program, *options, sys.executable, *sys.argv])


class ServerProcess(contextlib.AbstractContextManager):
    """A server or Sentinel on 127.0.0.1. It keeps its port, its folder and its log through restarts.

    `options` may begin with a configuration file. `typed` is configuration for its standard input, and `popen` has further
    arguments for subprocess.Popen. The end of a `with` block stops the server.
    """

    def __init__(self, program, folder, port, options=(), typed="", **popen):
        self.program, self.folder, self.port, self.options = program, folder, port, list(options)
        self.typed, self.popen = typed, popen
        self.address, self.log = f"127.0.0.1:{port}", folder / "log"
        folder.mkdir(parents=True, exist_ok=True)
        self.spawn()

    def __str__(self):
        return f"{self.program} on port {self.port}"

    def __exit__(self, *_):
        self.stop()

    def arguments(self):
        """Arguments for the next start, without the address."""
        return self.options

    def ports(self):
        """Arguments that set the port."""
        return ["--port", str(self.port)]

    def spawn(self):
        """Starts the process without waiting for it."""
        command = [self.program, *self.arguments(), "--bind", "127.0.0.1", *self.ports(), *(["-"] if self.typed else [])]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, stdin=subprocess.PIPE, stdout=log, stderr=log, **self.popen)
        with self.process.stdin as pipe:
            pipe.write(self.typed.encode())

    def start(self):
        """Starts the server again."""
        self.spawn()
        self.await_ready()

    def is_ready(self):
        """True if the server answers, and has loaded its data."""
        answer = reply(self.port, b"PING")
        return bool(answer) and not answer.startswith(b"-LOADING")

    def await_ready(self):
        """Waits until the server serves. On a timeout it stops the server, and raises StartError with the end of its log."""
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end and self.process.poll() is None:
            if self.is_ready():
                return
            time.sleep(0.05)
        status = self.process.poll()
        self.stop()
        what = "did not become ready" if status is None else f"ended with status {status}"
        raise StartError(f"{self} {what}\n{self.last_words()}")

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

    def stop(self, how=signal.SIGKILL):
        """Sends the signal, and waits for the end of the process."""
        self.process.send_signal(how)
        self.process.wait(PATIENCE)


class SuiteServer(ServerProcess):
    """A server in an empty folder, as the test suites of others expect it. With `is_node` it is the only node of a cluster.
    With the folder `certificates` it has a TLS port, too."""

    def __init__(self, program, shards, folder, first_port, is_node=False, certificates=None):
        shutil.rmtree(folder, ignore_errors=True)
        port, self.is_node = free_port(first_port), is_node
        options = [*SETTINGS, *own_options(program, shards)]
        if is_node:
            options += ["--cluster-enabled", "yes", "--cluster-port", str(free_port(port + 1))]
        self.tls_port = free_port(port + 100) if certificates else None
        if certificates:
            options += ["--tls-port", str(self.tls_port), "--tls-ca-cert-file", certificates / "ca.crt"]
            options += ["--tls-cert-file", certificates / "redis.crt", "--tls-key-file", certificates / "redis.key"]
        super().__init__(program, folder, port, options)

    def is_ready(self):
        return super().is_ready() and (not self.is_node or self.serves_all_slots())

    def serves_all_slots(self):
        """Gives all slots to the node, unless it has them. True once it serves them."""
        state = reply(self.port, b"CLUSTER INFO")
        if b"cluster_slots_assigned:0" in state:
            reply(self.port, b"CLUSTER ADDSLOTSRANGE 0 16383")
        return b"cluster_state:ok" in state

"""The ways in which clients can reach a server. Each names the flags that it needs, and opens connections."""

import socket
import ssl
import subprocess
from pathlib import Path

from data import Case

# The distances of a server's further ports from its first. The usual port of the bus would be among those of outgoing connections.
SECOND_PORT = 100
BUS_PORT = 200


class Tcp:
    """The main port of a single server."""

    setup: tuple[object, ...] = ()  # a command that runs once after the start

    def flags(self, port: int, directory: Path, is_darter: bool) -> str:
        return ""

    def connect(self, port: int, is_darter: bool) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", port))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection

    def suits(self, case: Case) -> bool:
        return True


class Cluster(Tcp):
    """A node that owns all slots."""

    setup = ("CLUSTER", "ADDSLOTSRANGE", 0, 16383)

    def flags(self, port: int, directory: Path, is_darter: bool) -> str:
        return f"--cluster-enabled yes --cluster-port {port + BUS_PORT}"

    def suits(self, case: Case) -> bool:
        return not case.job


class Plain(Cluster):
    """The `plain-port` of such a node. The peers have none, so their clients use the main port."""

    def flags(self, port: int, directory: Path, is_darter: bool) -> str:
        return super().flags(port, directory, is_darter) + f" --plain-port {port + SECOND_PORT}" * is_darter

    def connect(self, port: int, is_darter: bool) -> socket.socket:
        return super().connect(port + SECOND_PORT * is_darter, is_darter)


class Tls(Tcp):
    """TLS with a certificate that each server gets for itself, and that clients don't check."""

    def __init__(self) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE

    def flags(self, port: int, directory: Path, is_darter: bool) -> str:
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key -out certificate"
        subprocess.run(request.split(), cwd=directory, check=True, capture_output=True)
        files = f"--tls-cert-file {directory}/certificate --tls-key-file {directory}/key"
        return f"--tls-port {port + SECOND_PORT} --tls-auth-clients no {files}"

    def connect(self, port: int, is_darter: bool) -> socket.socket:
        return self.context.wrap_socket(super().connect(port + SECOND_PORT, is_darter))

    def suits(self, case: Case) -> bool:
        # A scan peeks into the socket. A poll for a new connection's reply would also report its tickets.
        return not case.job and not case.kind


INTERFACES = {"tcp": Tcp, "cluster": Cluster, "plain-port": Plain, "tls": Tls}

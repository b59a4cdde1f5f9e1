"""Certificates of all kinds, and servers that have only a TLS port. Importing this module creates the certificates."""

import contextlib
import functools
import itertools
import os
import shutil
import ssl
import subprocess
import unittest
from typing import Any

from cluster_nodes import DARTER, PATIENCE, TARGET, Cluster, Node, until
from manual_pages import blocks
from resp_link import Link, ReplyError

PEER = os.environ.get("REDIS_SERVER") or "redis-server"
WORK = TARGET / "real/tls"
FILES = WORK / "certificates"
FIRST_PORTS = itertools.count(10000, 100)
VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)

# Follows the commands of the manual, which create ca, server and app. `bare` has no extensions: version 1 before OpenSSL 3.2.
OTHER_KINDS = r"""
issue() { $new -keyout $1.key -out $1.crt -subj /CN=$1 "${@:2}"; }
under() { issue $1 -CA $2.crt -CAkey $2.key -addext basicConstraints=CA:FALSE; }
bare() {
    local plain=()
    [[ $(openssl version) = "OpenSSL 3."[01].* ]] || plain=(-extfile bare.cnf)
    printf 'subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n' > bare.cnf
    ${new/-x509} -keyout $1.key -subj /CN=$1 | openssl x509 -req -CA $2.crt -CAkey $2.key -out $1.crt "${plain[@]}"
}
with_key() { openssl req -x509 -nodes -keyout $1.key -out $1.crt -subj /CN=$1 $signed -newkey "${@:2}"; }
dated() {
    printf '[ca]\ndefault_ca=ca\ndatabase=index\nserial=serial\nnew_certs_dir=.\npolicy=any\n[any]\ncommonName=supplied\n' > ca.cnf
    : > index
    ${new/-x509} -keyout $1.key -subj /CN=$1 -out $1.csr
    openssl ca -config ca.cnf -batch -rand_serial -md sha256 -in $1.csr -out $1.crt -startdate $2 -enddate $3 "${@:4}"
}
with_key rsa rsa:2048
with_key ed25519 ed25519
with_key p384 ec -pkeyopt ec_paramgen_curve:P-384
with_key ed448 ed448
bare version1 ca
issue middle -CA ca.crt -CAkey ca.key -days 3
under lone middle && cat middle.crt ca.crt > issuers.crt
under chained middle && cat middle.crt >> chained.crt
issue server-only $signed -addext extendedKeyUsage=serverAuth
issue stranger
issue twin -subj /CN=darter-ca
under of-twin twin
bare version1-of-twin twin
under of-app app && cat app.crt >> of-app.crt
bare version1-of-app app && cat app.crt >> version1-of-app.crt
dated expired 200101000000Z 210101000000Z -cert ca.crt -keyfile ca.key
dated future 480101000000Z 490101000000Z -cert ca.crt -keyfile ca.key
dated expired-ca 200101000000Z 210101000000Z -selfsign -keyfile expired-ca.key -extfile <(echo basicConstraints=CA:TRUE)
bare of-expired-ca expired-ca
cat ca.crt app.crt expired-ca.crt > bundle.crt
openssl pkcs8 -topk8 -v2 aes256 -passout pass:secret -in rsa.key -out aes.key
openssl pkcs8 -topk8 -v2 des3 -passout pass:secret -in rsa.key -out des.key
openssl pkcs8 -topk8 -scrypt -passout pass:secret -in rsa.key -out scrypt.key
openssl pkcs8 -topk8 -v2 aes256 -v2prf hmacWithSHA512 -passout pass:secret -in rsa.key -out sha512.key
openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -passout pass:secret -in rsa.key -out pbe.key
openssl pkcs8 -topk8 -v2 camellia256 -passout pass:secret -in rsa.key -out camellia.key
openssl ec -no_public -in server.key | openssl pkcs8 -topk8 -nocrypt -out keytool.key
(openssl ecparam -name prime256v1; openssl ec -in server.key) > sec1.key
openssl ec -conv_form compressed -in server.key -out compressed.key
(cat ca.crt; head -n 3 app.crt) > cut.crt
openssl rsa -traditional -aes256 -passout pass:secret -in rsa.key -out obsolete.key
openssl rsa -traditional -in rsa.key -out pkcs1.key
openssl x509 -in rsa.crt -outform DER -out binary.crt
mkdir hashed unhashed && cp ca.crt hashed && cp ca.crt unhashed && openssl rehash hashed && cp stranger.crt hashed
"""

shutil.rmtree(FILES, ignore_errors=True)
FILES.mkdir(parents=True)
made = subprocess.run(["bash", "-ec", blocks("tls.md", "Certificates")[0] + OTHER_KINDS], cwd=FILES, capture_output=True, text=True)
assert made.returncode == 0, made.stderr


def identity(name: str, prefix: str = "tls") -> list[str]:
    """Parameters and values for one of the certificates."""
    return [f"{prefix}-cert-file", f"{FILES}/{name}.crt", f"{prefix}-key-file", f"{FILES}/{name}.key"]


def flags(*pairs: object) -> list[str]:
    """Parameters and values as flags."""
    return [str(word) if at % 2 else f"--{word}" for at, word in enumerate(pairs)]


CERTIFICATES = [*identity("server"), "tls-ca-cert-file", f"{FILES}/ca.crt"]
BETWEEN_SERVERS = ["tls-replication", "yes", "tls-cluster", "yes"]
CLI = ["--tls", *flags("cacert", FILES / "ca.crt", "cert", FILES / "app.crt", "key", FILES / "app.key")]


@functools.cache
def client(name: str | None = "app", version: ssl.TLSVersion = VERSIONS[1], options: int = 0) -> ssl.SSLContext:
    """A client with this certificate, which accepts any server."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.minimum_version = context.maximum_version = version
    context.options |= options
    if name:
        context.load_cert_chain(FILES / f"{name}.crt", FILES / f"{name}.key")
    return context


def ask(port: int, *words: object, by: ssl.SSLContext | None = client()) -> Any:
    """Reply to one command on a new connection."""
    with contextlib.closing(Link(port, PATIENCE, by)) as link:
        return link.ask(*words)


class TlsNode(Node):
    """A server whose `port` is its TLS port."""

    def arguments(self) -> list[str]:
        shards = flags("cores", 3) if self.program == DARTER else []
        return [*flags("port", 0, *CERTIFICATES, *BETWEEN_SERVERS), *super().arguments(), *shards]

    def ports(self) -> list[str]:
        return flags("tls-port", self.port)

    def ask(self, *words: object) -> Any:
        return ask(self.port, *words)

    def is_ready(self) -> bool:
        return self.serves(client())

    def serves(self, by: ssl.SSLContext | None) -> bool:
        """True if such a client gets a reply."""
        try:
            return ask(self.port, "PING", by=by) == "PONG"
        except (OSError, ReplyError):
            return False

    def set(self, *pairs: object) -> None:
        """Sets parameters."""
        self.ask("CONFIG", "SET", *pairs)

    def figure(self, name: str) -> int:
        """A field of INFO."""
        return int(self.fields("INFO")[name])

    def await_line(self, text: str) -> None:
        """Waits until the log has this text."""
        until(f"{text!r} in {self.log}", lambda: text in self.log.read_text())


class TlsCluster(Cluster):
    """Nodes with `port 0`."""

    node_type = TlsNode


class TlsTest(unittest.TestCase):
    """A test with a folder for its servers."""

    def setUp(self) -> None:
        # The ports of a killed server are in use a moment longer, so each test has new ones. It assigns those from `spare` on.
        first = next(FIRST_PORTS)
        self.spare = first + 30
        self.cluster = self.enterContext(TlsCluster(WORK / self.id(), flags("cluster-node-timeout", 2000), first))
        self.folder = self.cluster.folder
        self.folder.mkdir(parents=True)

    def start(self, *pairs: object, program: str = DARTER) -> TlsNode:
        return self.cluster.server(program, flags(*pairs))

    def connect(self, port: int, by: ssl.SSLContext | None = client(), session: ssl.SSLSession | None = None) -> Link:
        return self.enterContext(contextlib.closing(Link(port, PATIENCE, by, session)))

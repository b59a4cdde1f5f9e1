"""Generates chains of certificates with openssl, and asks a server for its verdict on them."""

import contextlib
import dataclasses
import functools
import itertools
import pathlib
import socket
import ssl
import subprocess

from cluster_nodes import PATIENCE, Node
from resp_link import Link
from tls_nodes import FILES

FOLDER = FILES / "chains"
FOLDER.mkdir()
NUMBERS = itertools.count()
CONFIGURATION = """[ca]
default_ca = ca
database = index
serial = serial
new_certs_dir = .
policy = any
[any]
O = optional
CN = optional
[company]
O = company
[extensions]
"""


def openssl(folder: pathlib.Path, *words: object) -> str:
    done = subprocess.run(["openssl", *map(str, words)], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, (words, done.stderr)
    return done.stdout


def new_folder() -> pathlib.Path:
    (folder := FOLDER / str(next(NUMBERS))).mkdir()
    return folder


@functools.cache
def request(subject: str, kind: str) -> pathlib.Path:
    """A folder with a key and a request. `kind` is a curve, or an argument of `-newkey`."""
    key = ["ec", "-pkeyopt", f"ec_paramgen_curve:{kind}"] if kind.startswith(("P-", "secp", "brainpool")) else [kind]
    openssl(folder := new_folder(), "req", "-new", "-nodes", "-newkey", *key, "-subj", subject, "-keyout", "key", "-out", "request")
    return folder


@dataclasses.dataclass(frozen=True)
class Certificate:
    """The description of a certificate. Those with the same subject and kind of key have the same key."""

    subject: str
    issuer: "Certificate | None" = None
    constraints: str = "critical,CA:TRUE"
    # Further extensions, separated by spaces.
    more: str = ""
    key: str = "P-256"
    signature: str = "sha256"
    years: tuple[int, int] = (2020, 2120)
    # Options of `openssl x509` that make it a TRUSTED CERTIFICATE in a CA file.
    trust: str = ""

    def but(self, **changes: object) -> "Certificate":
        return dataclasses.replace(self, **changes)

    def key_file(self) -> pathlib.Path:
        return request(self.subject, self.key) / "key"

    @functools.cache
    def file(self) -> pathlib.Path:
        folder = new_folder()
        extensions = self.more.split() + [f"basicConstraints={self.constraints}"] * bool(self.constraints)
        (folder / "index").touch()
        (folder / "config").write_text(CONFIGURATION + "\n".join(extensions))
        words = ["-in", request(self.subject, self.key) / "request", "-keyfile", (self.issuer or self).key_file()]
        words += ["-cert", self.issuer.file()] if self.issuer else ["-selfsign"]
        words += ["-startdate", f"{self.years[0]}0101000000Z", "-enddate", f"{self.years[1]}0101000000Z", "-md", *self.signature.split()]
        words += ["-extensions", "extensions"] * bool(extensions)
        openssl(folder, "ca", "-config", "config", "-batch", "-notext", "-rand_serial", "-out", "crt", *words)
        return folder / "crt"

    @functools.cache
    def as_trusted(self) -> str:
        return openssl(FOLDER, "x509", "-in", self.file(), *self.trust.split()) if self.trust else self.file().read_text()


@dataclasses.dataclass
class Chain:
    """The certificates that a peer sends, and those that the server trusts."""

    sent: list[Certificate]
    trusted: list[Certificate]
    in_directory: bool = False

    @functools.cached_property
    def folder(self) -> pathlib.Path:
        folder = new_folder()
        (folder / "sent").write_text("".join(it.file().read_text() for it in self.sent))
        (folder / "trusted").write_text("".join(it.as_trusted() for it in self.trusted))
        if self.in_directory:
            for number, it in enumerate(self.trusted):
                (folder / f"{number}.crt").write_text(it.as_trusted())
            openssl(folder, "rehash", ".")
        return folder

    def peer(self, side: int, version: ssl.TLSVersion) -> ssl.SSLContext:
        context = ssl.SSLContext(side)
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
        context.set_ciphers("DEFAULT:@SECLEVEL=0")
        context.load_cert_chain(self.folder / "sent", self.sent[0].key_file())
        return context

    def verdict(self, server: Node, control: Link, version: ssl.TLSVersion) -> str:
        """The roles in which the server accepts this peer: both, client, server or none."""
        file, directory = ("", self.folder) if self.in_directory else (self.folder / "trusted", "")
        control.ask("CONFIG", "SET", "tls-ca-cert-file", file, "tls-ca-cert-dir", directory)
        as_client, as_server = server.serves(self.peer(ssl.PROTOCOL_TLS_CLIENT, version)), False
        context = self.peer(ssl.PROTOCOL_TLS_SERVER, version)
        with socket.create_server(("127.0.0.1", 0)) as primary:
            primary.settimeout(PATIENCE)
            control.ask("REPLICAOF", *primary.getsockname())
            link, _ = primary.accept()
            link.settimeout(PATIENCE)
            with contextlib.suppress(ssl.SSLError, ConnectionError), context.wrap_socket(link, server_side=True) as session:
                as_server = b"PING" in session.recv(100)
            control.ask("REPLICAOF", "NO", "ONE")
        return [["none", "server"], ["client", "both"]][as_client][as_server]

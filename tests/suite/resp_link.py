"""A small RESP2 client. Tests of failures use it instead of a library, which would hide errors and delays by its retries."""

import binascii
import functools
import itertools
import socket
import ssl
from typing import Any

SLOTS = 16384


class ReplyError(Exception):
    """An error reply."""


class Link:
    """A connection to a server. `seconds` limits the wait for each reply."""

    encoding = "utf-8"

    def __init__(
        self, port: int, seconds: float, tls: ssl.SSLContext | None = None, session: ssl.SSLSession | None = None, host: str = "127.0.0.1"
    ):
        self.socket = socket.create_connection((host, port), seconds)
        if tls:
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.socket = tls.wrap_socket(self.socket, session=session, server_hostname=host if tls.check_hostname else None)
        self.replies = self.socket.makefile("rb")

    def close(self) -> None:
        """Closes the connection."""
        self.replies.close()
        self.socket.close()

    def ask(self, *words: object) -> Any:
        """Sends a command, and returns its reply."""
        encoded = [word if isinstance(word, bytes) else str(word).encode() for word in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded))
        return self.read()

    def read(self) -> Any:
        """Reads a reply. Raises ReplyError for an error."""
        line = self.replies.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionResetError("the server has closed the connection")
        kind, text = line[0], line[1:-2]
        if kind == "-":
            raise ReplyError(text)
        if kind in "+:":
            return text if kind == "+" else int(text)
        if text == "-1":
            return None
        return [self.read() for _ in range(int(text))] if kind == "*" else self.replies.read(int(text) + 2)[:-2].decode(self.encoding)


def slot_of(key: str) -> int:
    """Slot of a key, which may have a hash tag."""
    tag, brace, _ = key.partition("{")[2].partition("}")
    return binascii.crc_hqx((tag if tag and brace else key).encode(), 0) % SLOTS


@functools.cache
def tag_of(slot: int) -> str:
    """A hash tag, with its braces, that puts keys into this slot."""
    return next(f"{{{number}}}" for number in itertools.count() if slot_of(str(number)) == slot)

"""A pytest plugin that keeps redis-py's tests from reaching anything but our nodes and their own proxies.

The tests name hosts and ports that may belong to others, and expect that nothing listens there. Python raises the error of a
refused connection for those before any packet is sent.
"""

import os
import socket
import sys

LOCAL = ("127.0.0.1", "localhost", None)
ports = set(map(int, os.environ["OWN_PORTS"].split()))


def check(event: str, arguments: tuple) -> None:
    """Audit hook for the module `socket`."""
    if event == "socket.getaddrinfo" and arguments[0] not in LOCAL:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    if event == "socket.bind" and isinstance(arguments[1], tuple):
        ports.add(arguments[1][1])
    if event == "socket.connect" and not (arguments[1][0] in LOCAL and arguments[1][1] in ports):
        raise ConnectionRefusedError(111, "Connection refused")


sys.addaudithook(check)

"""A headless Chromium that a test drives through the pipe of its DevTools protocol."""

import contextlib
import itertools
import json
import os
import subprocess
import tempfile
from typing import Any

FLAGS = "headless disable-gpu disable-quic no-first-run disable-background-networking disable-component-update disable-sync"


class Browser(contextlib.ExitStack):
    """One tab, which is closed at the end of a `with` block. `errors` has the exceptions and the complaints of its page."""

    def __init__(self, url: str):
        super().__init__()
        flags = f"{FLAGS} remote-debugging-pipe window-size=1400,3000" + (" no-sandbox" if os.geteuid() == 0 else "")
        profile = self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        command = ["chromium", *(f"--{flag}" for flag in flags.split()), f"--user-data-dir={profile}"]
        # Chromium reads from the descriptor 3, and writes to 4.
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        self.process = self.enter_context(subprocess.Popen(["sh", "-c", 'exec "$@" 3<&0 4>&1 >/dev/null', "sh", *command], **pipes))
        self.callback(self.process.terminate)
        self.numbers, self.received, self.session = itertools.count(1), b"", {}
        self.errors: list[Any] = []
        tab = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = {"sessionId": self.call("Target.attachToTarget", targetId=tab, flatten=True)["sessionId"]}
        for domain in "Runtime", "Log":
            self.call(f"{domain}.enable")
        self.call("Page.navigate", url=url)

    def call(self, method: str, **parameters: object) -> Any:
        number = next(self.numbers)
        self.process.stdin.write(json.dumps({"id": number, "method": method, "params": parameters, **self.session}).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self.receive()).get("id") != number:
            is_complaint = message.get("method") == "Log.entryAdded" and message["params"]["entry"]["source"] != "network"
            if is_complaint or message.get("method") == "Runtime.exceptionThrown":
                self.errors.append(message["params"])
        assert "result" in message, message
        return message["result"]

    def receive(self) -> Any:
        while b"\0" not in self.received:
            part = self.process.stdout.read1()
            assert part, "the browser has ended"
            self.received += part
        message, _, self.received = self.received.partition(b"\0")
        return json.loads(message)

    def value(self, script: str) -> Any:
        """The value of JavaScript. None if it throws, as before an element exists."""
        result = self.call("Runtime.evaluate", expression=script, returnByValue=True)
        return None if "exceptionDetails" in result else result["result"].get("value")

    def text(self, selector: str) -> str:
        """The text of an element as it is rendered."""
        return self.value(f"document.querySelector({json.dumps(selector)}).innerText") or ""

    def mouse(self, action: str, selector: str) -> None:
        """Sends `mousePressed` or `mouseReleased` at the middle of an element."""
        box = self.value(f"document.querySelector({json.dumps(selector)}).getBoundingClientRect().toJSON()")
        place = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2}
        self.call("Input.dispatchMouseEvent", type=action, button="left", clickCount=1, **place)

    def select(self, selector: str) -> None:
        self.value(f"getSelection().selectAllChildren(document.querySelector({json.dumps(selector)}))")

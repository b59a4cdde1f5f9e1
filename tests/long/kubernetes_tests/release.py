"""A release of the chart in a namespace of its own, and its clients. Runs in the network of the Kubernetes node."""

import contextlib
import datetime
import itertools
import json
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from cluster_nodes import ROOT, TARGET
from manual_pages import blocks
from resp_link import Link, ReplyError, tag_of

CHART = ROOT / "packages/chart"
WORK = TARGET / "long/kubernetes"
# Time limit for each condition, in seconds.
PATIENCE = 400
# Has characters that are special to YAML, to the shell, to Kubernetes and to redis.conf.
PASSWORD = "a \"b' $(POD) \\n #ü"


def run(*command: object, **options: Any) -> str:
    """Output of a command that must succeed."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=1800, **options)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def until(what: str, probe: Callable[[], Any]) -> Any:
    """Waits until `probe` returns a true value instead of a false one or an error, and returns that."""
    end, error = time.monotonic() + PATIENCE, None
    while time.monotonic() < end:
        try:
            if value := probe():
                return value
        except (OSError, ReplyError) as caught:
            error = caught
        time.sleep(0.5)
    raise AssertionError(f"timeout while waiting for {what}") from error


class Namespace(contextlib.AbstractContextManager):
    """A namespace that admits only pods of the restricted policy."""

    def __init__(self, name: str):
        self.name, self.folder = name, WORK / name
        self.folder.mkdir(parents=True, exist_ok=True)
        run("kubectl", "create", "namespace", name)
        run("kubectl", "label", "namespace", name, *(f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")))

    def __exit__(self, *_: object) -> None:
        self.kubectl("delete", "statefulsets,cronjobs,jobs", "--all")

    def kubectl(self, *words: object, **options: Any) -> str:
        """Output of kubectl."""
        return run("kubectl", "-n", self.name, *words, **options)

    def shell(self, lines: str) -> str:
        """Output of commands of the manual, which is written for the namespace `default` and the root of the repository."""
        tools = "".join(f'{tool}() {{ command {tool} -n {self.name} "$@"; }}\n' for tool in ("kubectl", "helm"))
        lines = lines.replace(".default.", f".{self.name}.").replace(" packages/", f" {ROOT}/packages/")
        return run("bash", "-eo", "pipefail", "-c", tools + lines, cwd=self.folder)

    @contextlib.contextmanager
    def keeping_logs(self) -> Iterator[None]:
        """Saves the logs of all pods if the block fails."""
        try:
            yield
        except Exception:
            with open(self.folder / "pods.log", "a") as log:
                log.write(self.kubectl("describe", "pods"))
                log.write(self.kubectl("logs", "-l", "app.kubernetes.io/name=darter", "--prefix", "--tail=-1", "--ignore-errors"))
            raise


class Release(Namespace):
    """The chart with these values."""

    def __init__(self, name: str, values: dict):
        super().__init__(name)
        self.values = {"auth": {"password": PASSWORD}, "resources": {"requests": {"memory": "64Mi"}}, **values}
        self.architecture, self.tls = values["architecture"], None
        # The passwords that clients try.
        self.passwords = [PASSWORD]
        self.service, self.domain = f"darter.{name}.svc.cluster.local", f"darter-pods.{name}.svc.cluster.local"
        if "tls" in values:
            self.issue_certificate()
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self.tls.load_verify_locations(self.folder / "ca.crt")
            self.tls.load_cert_chain(self.folder / "tls.crt", self.folder / "tls.key")

    def issue_certificate(self) -> bytes:
        """Puts a new certificate into the Secret, and returns it."""
        self.shell(blocks("reference/kubernetes.md", "TLS")[0])
        return ssl.PEM_cert_to_DER_cert((self.folder / "tls.crt").read_text())

    def apply(self, chart: object = CHART, **changes: object) -> None:
        """Installs or upgrades."""
        # After `kubectl scale` Helm no longer owns the number of pods.
        flags = ["--install", "--force-conflicts", "--wait", f"--timeout={PATIENCE}s"]
        run("helm", "-n", self.name, "upgrade", "darter", chart, *flags, "-f", "-", input=json.dumps(self.values | changes))
        self.values |= changes

    def pods(self) -> list[str]:
        """Names of the servers' pods."""
        return [f"darter-{number}" for number in range(int(self.kubectl("get", "sts/darter", "-o", "jsonpath={.spec.replicas}")))]

    def address(self, pod: str) -> str:
        """IP address of a pod; empty if it has none."""
        return self.kubectl("get", "pod", pod, "--ignore-not-found", "-o", "jsonpath={.status.podIP}")

    @contextlib.contextmanager
    def connect(self, host: str, port: int = 6379, seconds: float = 5) -> Iterator[Link]:
        """A connection that has logged in. `host` may be a pod's name. `seconds` limits the wait for the connection."""
        with contextlib.closing(Link(port, seconds, self.tls, host=host if "." in host else f"{host}.{self.domain}")) as link:
            link.socket.settimeout(10)
            for password in list(self.passwords):
                with contextlib.suppress(ReplyError):
                    link.ask("AUTH", password)
                    break
            yield link

    def ask(self, host: str, *words: object, port: int = 6379) -> Any:
        """Reply to one command."""
        with self.connect(host, port) as link:
            return link.ask(*words)

    def primaries(self) -> list[str]:
        """Pods that replicate no other."""
        return [pod for pod in self.pods() if self.ask(pod, "ROLE")[0] == "master"]

    def owner(self, slot: int) -> str:
        """Host of a slot's primary, as a client learns it from the Service."""
        if self.architecture == "single":
            return self.service
        # For a moment the Service may still lead to a pod that has ended.
        with self.connect(self.service, 26379 if self.architecture == "sentinel" else 6379, seconds=0.25) as link:
            if self.architecture == "sentinel":
                return link.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[0]
            return next((node[0] for low, high, node, *_ in link.ask("CLUSTER", "SLOTS") if low <= slot <= high), self.service)

    def settle(self) -> None:
        """Waits until all pods are ready and know each other, and each replica follows a primary."""
        self.kubectl("rollout", "status", "sts/darter", f"--timeout={PATIENCE}s")
        pods = self.pods()
        size = 1 + self.values.get("cluster", {}).get("replicasPerShard", 1) if self.architecture == "cluster" else len(pods)

        def is_settled() -> bool:
            roles = [self.ask(pod, "ROLE") for pod in pods]
            replicas = [len(role[2]) for role in roles if role[0] == "master"]
            return replicas == [size - 1] * (len(pods) // size) and all(self.knows_all(pod, len(pods)) for pod in pods)

        until("all servers to agree", is_settled)

    def knows_all(self, pod: str, count: int) -> bool:
        """True if a pod's node or Sentinel is connected to all others."""
        if self.architecture == "cluster":
            nodes = self.ask(pod, "CLUSTER", "NODES")
            return nodes.count(" connected") == count and "fail" not in nodes and "state:ok" in self.ask(pod, "CLUSTER", "INFO")
        if self.architecture == "sentinel":
            known = [one for kind in ("REPLICAS", "SENTINELS") for one in self.ask(pod, "SENTINEL", kind, "mymaster", port=26379)]
            return [one[one.index("flags") + 1] for one in known] == ["slave"] * (count - 1) + ["sentinel"] * (count - 1)
        return True


class Writer(threading.Thread):
    """Adds numbers to a set in a slot, each once. After an error it asks for the primary again."""

    def __init__(self, release: Release, slot: int):
        super().__init__(daemon=True)
        self.release, self.slot, self.key = release, slot, f"{tag_of(slot)}:{time.monotonic_ns()}"
        # The time of the reply for each number.
        self.acknowledged: dict[int, float] = {}
        self.is_stopping = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.is_stopping.wait(0.02):
            host = self.release.service
            try:
                with self.release.connect(host := self.release.owner(self.slot), seconds=1) as link:
                    while not self.is_stopping.wait(0.02):
                        self.add(link, number := time.monotonic_ns())
                        self.acknowledged[number] = time.monotonic()
            except (OSError, ReplyError) as error:
                with open(self.release.folder / "writers.log", "a") as log:
                    print(datetime.datetime.now(), f"slot {self.slot} at {host}: {error}", file=log)

    def add(self, link: Link, number: int) -> None:
        """Follows ASK, as cluster clients do. A slot whose move was interrupted stays open until the Job runs again."""
        try:
            link.ask("SADD", self.key, number)
        except ReplyError as error:
            if not str(error).startswith("ASK "):
                raise
            with self.release.connect(str(error).split()[2].rpartition(":")[0], seconds=1) as target:
                target.ask("ASKING")
                target.ask("SADD", self.key, number)

    def await_more(self) -> None:
        """Waits for 20 further writes."""
        before = len(self.acknowledged)
        until(f"writes to slot {self.slot}", lambda: len(self.acknowledged) >= before + 20)

    def longest_pause(self) -> float:
        """Longest time between two acknowledged writes, in seconds."""
        return max(later - earlier for earlier, later in itertools.pairwise(self.acknowledged.values()))

    def lost(self) -> set[int]:
        """Acknowledged writes that the primary does not have."""
        stored = until("the set", lambda: self.release.ask(self.release.owner(self.slot), "SMEMBERS", self.key))
        return set(self.acknowledged) - set(map(int, stored))


@contextlib.contextmanager
def writing(release: Release) -> Iterator[list[Writer]]:
    """Writes to each shard from before the block until the release has settled. Then checks that nothing is lost."""
    writers = [Writer(release, slot) for slot in ((0, 8000, 16000) if release.architecture == "cluster" else (0,))]
    with release.keeping_logs():
        try:
            for writer in writers:
                writer.await_more()
            yield writers
            release.settle()
            for writer in writers:
                writer.await_more()
        finally:
            for writer in writers:
                writer.is_stopping.set()
                writer.join()
        print(f"longest pause {max(writer.longest_pause() for writer in writers):.2f} s", end=" ", flush=True)
        for writer in writers:
            assert not (lost := writer.lost()), f"slot {writer.slot} has lost {len(lost)} writes"

"""Restarts and upgrades while clients write. The tests of a class share one release, and each can run alone."""

import contextlib
import ipaddress
import pathlib
import subprocess
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from manual_pages import blocks
from release import PASSWORD, PATIENCE, Release, until, writing

TLS = {"tls": {"existingSecret": "darter-tls", "requireClientCertificate": True}}


class Installed(unittest.TestCase):
    values: dict

    @classmethod
    def setUpClass(cls) -> None:
        cls.release = cls.enterClassContext(Release(cls.__name__.lower(), cls.values))
        with cls.release.keeping_logs():
            cls.release.apply()
            cls.release.settle()

    @contextlib.contextmanager
    def handing_over(self) -> Iterator[str]:
        """Names the pod of a primary, which must hand over its role and end. Clients write meanwhile."""
        pod = self.release.primaries()[0]
        with subprocess.Popen(["kubectl", "-n", self.release.name, "logs", "-f", "--tail=1", pod], stdout=subprocess.PIPE) as log:
            try:
                log.stdout.readline()
                with writing(self.release):
                    yield pod
                self.assertIn("A replica has taken over", log.communicate(timeout=PATIENCE)[0].decode())
            finally:
                log.kill()


class Restarts:
    def test_rolling_restart(self) -> None:
        with self.handing_over():
            self.release.kubectl("rollout", "restart", "sts/darter")


class Deletions:
    def test_delete_all_pods(self) -> None:
        with writing(self.release):
            self.release.kubectl("delete", "pods", "--all")


class Changes:
    def test_delete_the_primary(self) -> None:
        with self.handing_over() as pod:
            self.release.kubectl("delete", "pod", pod)
        self.assertNotIn(pod, self.release.primaries())

    def test_reused_addresses(self) -> None:
        release, pods = self.release, self.release.pods()
        taken = release.address(max("darter-1", *release.primaries()))
        with writing(release):
            release.kubectl("scale", "sts/darter", "--replicas=0")
            until("the end of all pods", lambda: not release.kubectl("get", "pods", "-o", "name"))
            # The node hands out addresses in turn, so the first pod gets that of another, if possible of a primary.
            pathlib.Path("/var/lib/cni/networks/pods/last_reserved_ip.0").write_text(str(ipaddress.ip_address(taken) - 1))
            release.kubectl("scale", "sts/darter", "--replicas=1")
            given = until("an address", lambda: release.address(pods[0]))
            release.kubectl("scale", "sts/darter", f"--replicas={len(pods)}")
        self.assertEqual(given, taken)

    def test_upgrade(self) -> None:
        # Newer container runtimes refuse io_uring, but this one does not.
        with self.handing_over():
            self.release.apply(config="io-backend epoll")
        for pod in self.release.pods():
            self.assertEqual(self.release.ask(pod, "CONFIG", "GET", "io-backend")[1], "epoll")


class Renewal:
    def test_new_certificate(self) -> None:
        def presented(pod: str, port: int) -> bytes:
            with self.release.connect(pod, port) as link:
                return link.socket.getpeercert(binary_form=True)

        with writing(self.release):
            certificate = self.release.issue_certificate()
            for pod in self.release.pods():
                for port in (6379, 26379) if self.release.architecture == "sentinel" else (6379,):
                    until(f"the certificate on {pod}:{port}", lambda: presented(pod, port) == certificate)


class Single(Installed, Deletions):
    values = {"architecture": "single"}

    def test_maxmemory_follows_the_limit(self) -> None:
        self.assertIn(f"maxmemory:{(1 << 30) * 37 // 100}\r", self.release.ask("darter-0", "INFO", "memory"))

    def test_files_are_closed_to_other_users(self) -> None:
        self.assertEqual(self.release.kubectl("exec", "darter-0", "--", "find", "/data", "/run/darter", "-type", "f", "-perm", "/o=r"), "")

    def test_an_upgrade_does_not_lower_maxmemory_below_the_data(self) -> None:
        self.release.ask("darter-0", "SETRANGE", "large", 40 << 20, "x")
        self.addCleanup(self.release.ask, "darter-0", "DEL", "large")
        self.assertRaisesRegex(AssertionError, "darter-memory", self.release.apply, resources={"limits": {"memory": "128Mi"}})
        self.assertIn("the new maxmemory would be 28 MiB", self.release.kubectl("logs", "job/darter-memory"))
        self.release.apply()


class Sentinel(Installed, Restarts, Deletions, Changes):
    values = {"architecture": "sentinel"}


class SentinelTls(Installed, Restarts, Renewal):
    values = Sentinel.values | TLS


class SentinelWithoutVolumes(Installed, Restarts):
    values = Sentinel.values | {"persistence": {"enabled": False}}


class Cluster(Installed, Restarts, Deletions, Changes):
    values = {"architecture": "cluster"}

    def test_changes_that_would_lose_data_are_refused(self) -> None:
        self.assertRaisesRegex(AssertionError, "can't change", self.release.apply, cluster={"replicasPerShard": 2})
        self.assertRaisesRegex(AssertionError, "can't change", self.release.apply, architecture="sentinel")


class ClusterTls(Installed, Restarts, Renewal):
    values = Cluster.values | TLS

    def test_more_primaries(self) -> None:
        with writing(self.release):
            self.release.shell(blocks("kubernetes.md", "More or fewer pods")[0])
        ranges = self.release.ask("darter-0", "CLUSTER", "SLOTS")
        owners = [node[2] for low, high, node, *_ in ranges for _ in range(low, high + 1)]
        self.assertEqual([round(owners.count(owner) / 4096, 1) for owner in set(owners)], [1] * 4)
        self.assertEqual(self.release.shell("kubectl exec darter-0 -- redis-cli ping"), "PONG\n")


class PlainSentinel(Installed):
    values = Sentinel.values | {"plainService": {"enabled": True}, "tier": {"enabled": True, "size": "1Gi"}, "maxmemory": "64mb"}

    def test_plain_clients_store_more_than_fits_into_memory(self) -> None:
        release, values = self.release, [f"{number:05}" * 5000 for number in range(4000)]
        service = release.service.replace("darter.", "darter-plain.", 1)
        until("the Service", lambda: release.ask(service, "PING"))
        with release.keeping_logs():
            # Each connection reaches a random pod.
            for first in range(20):
                with release.connect(service) as link:
                    for number in range(first, len(values), 20):
                        self.assertEqual(link.ask("SET", f"{{a}}{number}", values[number]), "OK")
            release.kubectl("delete", "pod", release.primaries()[-1])
            release.settle()
            for number in range(0, len(values), 100):
                self.assertTrue(release.ask(service, "GET", f"{{a}}{number}") == values[number])


class PlainClusterTls(PlainSentinel):
    values = PlainSentinel.values | ClusterTls.values | {"tier": {"enabled": True, "size": "1Gi", "storageClass": "local"}}


class Rebalance(Installed):
    values = Cluster.values

    def test_restart_while_slots_move(self) -> None:
        release = self.release
        with writing(release), ThreadPoolExecutor() as pool:
            upgrade = pool.submit(release.apply, cluster={"shards": 4})
            until("the first moved slots", lambda: "cluster_size:4" in release.ask("darter-0", "CLUSTER", "INFO"))
            self.assertFalse(upgrade.done())
            for pod in "darter-0", "darter-6":
                release.kubectl("delete", "pod", pod)
            upgrade.result()

    def test_an_open_slot_survives_a_restart_and_the_job_closes_it(self) -> None:
        release = self.release
        source, target = release.owner(0), release.owner(16000)
        with writing(release):
            release.ask(target, "CLUSTER", "SETSLOT", 0, "IMPORTING", release.ask(source, "CLUSTER", "MYID"))
            release.ask(source, "CLUSTER", "SETSLOT", 0, "MIGRATING", release.ask(target, "CLUSTER", "MYID"))
            keys = release.ask(source, "CLUSTER", "GETKEYSINSLOT", 0, 100)
            release.ask(source, "MIGRATE", target, 6379, "", 0, 10_000, "AUTH", PASSWORD, "KEYS", *keys)
            for pod in [pod for pod in release.pods() if release.address(pod) in (source, target)]:
                release.kubectl("delete", "pod", pod)
                release.settle()
            self.assertEqual(self.open_ends(), {"[0->-", "[0-<-"})
            release.apply()
        self.assertEqual(self.open_ends(), set())

    def open_ends(self) -> set[str]:
        """The marks with which nodes show that they migrate or import slot 0."""
        views = "".join(self.release.ask(pod, "CLUSTER", "NODES") for pod in self.release.pods())
        return {mark for mark in ("[0->-", "[0-<-") if mark in views}

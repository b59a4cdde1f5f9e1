"""What a release meets over the years, while clients write. The tests of a class share one release, and each can run alone."""

import json
import unittest

from manual_pages import blocks
from release import PASSWORD, PATIENCE, Namespace, Release, until, writing
from resp_link import ReplyError
from test_scenarios import Installed

QUICK = {"minReadySeconds": 3}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def lose_volume(release: Release, pod: str) -> None:
    release.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
    release.kubectl("delete", "pod", pod)


class Years:
    larger: dict

    def test_lost_volume(self) -> None:
        with writing(self.release):
            lose_volume(self.release, self.release.primaries()[0])

    def test_new_password(self) -> None:
        release, new = self.release, f"{PASSWORD} 2"
        former = release.passwords[0]
        release.passwords = [new, former]
        with writing(release):
            release.apply(auth={"password": new})
        release.passwords = [new]
        for pod in release.pods():
            for port in (6379, 26379) if release.architecture == "sentinel" else (6379,):
                self.assertRaisesRegex(ReplyError, "WRONGPASS", release.ask, pod, "AUTH", former, port=port)

    def test_more_pods_a_rollback_and_again_with_their_old_volumes(self) -> None:
        release, before, pods = self.release, dict(self.release.values), self.release.pods()
        for shrink in lambda: release.shell(f"helm rollback darter --wait --timeout {PATIENCE}s"), release.apply:
            with writing(release):
                release.apply(**self.larger)
                release.settle()
                self.prefer(release.pods()[-1])
                release.values = dict(before)
                shrink()
            self.assertEqual(release.pods(), pods)

    def test_fewer_pods_right_after_an_edit_of_the_secret(self) -> None:
        release, before = self.release, dict(self.release.values)
        with writing(release):
            release.apply(**self.larger)
            release.settle()
            new = self.edit_secret(f"{PASSWORD} 3")
            release.values = before
            release.apply(auth={"password": new})
        release.passwords = [new]

    def edit_secret(self, password: str) -> str:
        """New pods see the password at once, and running ones about a minute later."""
        self.release.passwords = [password, *self.release.passwords]
        self.release.kubectl("patch", "secret", "darter", "-p", json.dumps({"stringData": {"password": password}}))
        return password

    def prefer(self, pod: str) -> None:
        """Makes a pod the primary of a group, so that it has to hand over before it is removed."""
        if self.release.architecture == "sentinel":
            self.release.ask(pod, "CONFIG", "SET", "replica-priority", 1)
            until(f"{pod} to lead", lambda: pod in self.release.primaries() or not self.release.ask(pod, "SENTINEL", "FAILOVER", "mymaster", port=26379))

    def test_restore_after_the_loss_of_everything(self) -> None:
        release = self.release
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": CLAIM}
        release.kubectl("create", "-f", "-", input=json.dumps(claim))
        with writing(release) as writers:
            pass
        with release.keeping_logs():
            with writing(release):
                release.shell(blocks("kubernetes.md", "Backups")[0])
            release.shell("helm uninstall darter --wait; kubectl delete pvc -l app.kubernetes.io/name=darter")
            backup = {"existingClaim": "backups", "schedule": "* * * * *", "keep": 1}
            release.apply(**self.larger, backup=backup, restore={"existingClaim": "backups"})
            self.assertEqual([writer.lost() for writer in writers], [set()] * len(writers))


class GroupYears(Installed, Years):
    values, larger = {"architecture": "sentinel"} | QUICK, {"sentinel": {"pods": 5}}

    def test_a_pod_that_waits_for_a_new_password_ends_without_starting(self) -> None:
        # A start script that ignored the signal would outlast the timeout.
        release = self.release
        with release.keeping_logs():
            new = self.edit_secret(f"{PASSWORD} 4")
            release.kubectl("delete", "pod", "darter-2")
            until("the next pod", lambda: release.kubectl("get", "pod", "darter-2", "--ignore-not-found", "-o", "jsonpath={.status.phase}") == "Running")
            release.kubectl("delete", "pod", "darter-2", f"--grace-period={2 * PATIENCE}", f"--timeout={PATIENCE}s")
            release.apply(auth={"password": new})
            release.passwords = [new]
            release.settle()

    def test_a_password_that_is_taken_back(self) -> None:
        release, former = self.release, self.release.passwords[0]
        with release.keeping_logs():
            mistake = self.edit_secret("mistake")
            until("the pods to use it", lambda: all(release.ask(pod, "CONFIG", "GET", "masterauth")[1] == mistake for pod in release.pods()))
            self.edit_secret(former)
            release.kubectl("delete", "pod", *release.pods())
            release.passwords = [former]
            release.settle()
            until("a quorum", lambda: all(release.ask(pod, "SENTINEL", "CKQUORUM", "mymaster", port=26379) for pod in release.pods()))


class ClusterYears(Installed, Years):
    values, larger = {"architecture": "cluster"} | QUICK, {"cluster": {"shards": 4}}

    def test_most_primaries_lose_their_volumes(self) -> None:
        release = self.release
        with writing(release) as writers:
            pods = release.primaries()[1:]
        with release.keeping_logs():
            for pod in pods:
                release.ask(pod, "CONFIG", "SET", "shutdown-on-sigterm", "nosave now")
                release.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
            release.kubectl("delete", "pod", *pods)
            release.settle()
            self.assertEqual([writer.lost() for writer in writers], [set()] * len(writers))


class ClusterWithoutReplicas(Installed):
    values = {"architecture": "cluster", "cluster": {"replicasPerShard": 0}, "auth": {"enabled": False}} | QUICK

    def test_the_slots_of_a_lost_volume_are_served_again(self) -> None:
        with self.release.keeping_logs():
            lose_volume(self.release, "darter-1")
            self.release.settle()
        self.assertIn("Its keys are lost", self.release.kubectl("logs", "darter-1"))


class ClusterOfMembers(Installed):
    values = {"architecture": "cluster", "cluster": {"replicasPerShard": 2, "replicasBeforeReply": 1}} | QUICK

    def test_a_primary_ends_without_a_handover_and_loses_its_volume(self) -> None:
        with writing(self.release):
            self.release.ask(pod := self.release.primaries()[0], "CONFIG", "SET", "shutdown-on-sigterm", "nosave now")
            lose_volume(self.release, pod)


class Others(unittest.TestCase):
    def test_a_rollback_while_the_job_of_a_growth_runs(self) -> None:
        with Release("interrupted", ClusterYears.values) as release:
            release.apply()
            release.settle()
            for has_moved in False, True:
                with writing(release):
                    # The state after Helm has given up: the Job runs, and nobody waits for it.
                    release.shell("helm get values darter -o yaml | helm template darter packages/chart -f - --set cluster.shards=4 -s templates/jobs.yaml >jobs")
                    release.shell("helm upgrade darter packages/chart --reuse-values --set cluster.shards=4 --no-hooks --wait")
                    jobs = (release.folder / "jobs").read_text().split("---\n")
                    release.kubectl("create", "-f", "-", input=next(job for job in jobs if "name: darter-slots" in job))
                    if has_moved:
                        until("the first moved slots", lambda: "cluster_size:4" in release.ask("darter-0", "CLUSTER", "INFO"))
                    release.shell(f"helm rollback darter --wait --timeout {PATIENCE}s")
                self.assertEqual(len(release.pods()), 6)

    def test_an_upgrade_of_a_group_with_a_replica_in_another_release(self) -> None:
        with Release("followed", GroupYears.values) as group, Release("follower", {"architecture": "single"}) as outside, group.keeping_logs():
            group.apply()
            group.settle()
            outside.apply(config=f"replicaof {group.owner(0)} 6379\nreplica-priority 0")
            until("the replica", lambda: len(group.ask("darter-0", "SENTINEL", "REPLICAS", "mymaster", port=26379)) == 3)
            group.apply()
            self.assertNotIn("+reset-master", group.kubectl("logs", "darter-0"))

    def test_releases_that_share_a_claim_keep_their_backups(self) -> None:
        with Namespace("shared-claim") as namespace, namespace.keeping_logs():
            claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": CLAIM}
            namespace.kubectl("create", "-f", "-", input=json.dumps(claim))

            def back_up(name: str) -> None:
                namespace.shell(f"""
                    helm install {name} packages/chart --wait --set backup.existingClaim=backups,backup.keep=1,backup.schedule=@yearly
                    kubectl exec {name}-darter-0 -- redis-cli set owner {name}
                    kubectl create job {name} --from cronjob/{name}-darter-backup
                    kubectl wait job/{name} --for condition=Complete --timeout {PATIENCE}s
                    helm uninstall {name} --wait
                    kubectl delete pvc data-{name}-darter-0""")

            def restored(name: str, path: str = "") -> str:
                namespace.shell(f"helm install {name} packages/chart --wait --set restore.existingClaim=backups,restore.path={path}")
                return namespace.kubectl("exec", f"{name}-darter-0", "--", "redis-cli", "get", "owner").strip()

            back_up("one")
            self.assertEqual(restored("copy"), "one")
            back_up("two")
            self.assertEqual(restored("one"), "one")
            self.assertEqual(restored("chosen", "shared-claim.two-darter"), "two")
            self.assertRaises(AssertionError, restored, "unsure")
            self.assertIn("./shared-claim.two-darter", namespace.kubectl("logs", "job/unsure-darter-restore"))

    def test_a_public_certificate_users_and_a_second_password(self) -> None:
        with Namespace("public") as namespace, namespace.keeping_logs():
            replies = namespace.shell("""
                openssl req -x509 -nodes -newkey rsa:2048 -keyout key -out crt -subj /CN=db -addext extendedKeyUsage=serverAuth
                kubectl create secret tls public --cert crt --key key
                kubectl create secret generic users --from-literal 'users.acl=user app on >secret ~* +@all'
                helm install x packages/chart --wait --set fullnameOverride=db,tls.existingSecret=public,acl.existingSecret=users,auth.secondPassword=two
                for login in '' '--pass two' '--user app --pass secret'; do kubectl exec db-0 -- redis-cli $login acl whoami; done""")
            self.assertEqual(replies.split()[-3:], ["default", "default", "app"])

    def test_a_second_password_beside_a_restricted_default_user(self) -> None:
        with Namespace("restricted") as namespace, namespace.keeping_logs():
            reply = namespace.shell("""
                kubectl create secret generic users --from-literal 'users.acl=user default on >one >two ~* +@all -flushall'
                helm install darter packages/chart --wait --set acl.existingSecret=users,auth.password=one,auth.secondPassword=two
                kubectl exec darter-0 -- redis-cli --pass two flushall""")
            self.assertIn("NOPERM", reply)

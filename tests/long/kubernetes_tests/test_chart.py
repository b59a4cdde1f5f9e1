"""The chart's values, the manifests, and the commands of the manual."""

import itertools
import json
import unittest

from manual_pages import blocks
from release import CHART, ROOT, WORK, Namespace, run, until

ARCHITECTURES = ("single", "sentinel", "cluster")
VARIANTS = (
    "auth.existingSecret=mine",
    "tls.existingSecret=mine",
    "auth.enabled=false,nameOverride=cache,acl.existingSecret=users,networkPolicy.enabled=true,networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8",
    "backup.schedule=@daily,backup.existingClaim=a,restore.existingClaim=a,extraVolumes[0].name=b,extraVolumeMounts[0].name=b,extraVolumeMounts[0].mountPath=/b",
    "restore.url=s3://bucket/prefix,restore.path=monday",
    "tier.enabled=true,tier.size=1Ti,tier.storageClass=fast",
    "architecture=cluster,plainService.enabled=true,plainService.type=LoadBalancer,plainService.annotations.a=b",
    "sentinel.pods=5,cluster.shards=5,cluster.replicasPerShard=0,persistence.storageClass=fast",
    "image.pullSecrets[0].name=a,nodeSelector.b=c,tolerations[0].operator=Exists,podLabels.d=e,podAnnotations.f=g,priorityClassName=h",
    ",".join(f"topologySpreadConstraints[0].{field}" for field in ("topologyKey=zone", "maxSkew=1", "whenUnsatisfiable=ScheduleAnyway")),
)
REFUSED = {
    "architecture=ring": "architecture",
    "cluster.shard=4": "shard",
    "restore.path=monday": "needs restore.existingClaim",
    "auth.existingSecret=own,auth.secondPassword=next": "second-password",
    "maxmemory=1Gi": "maxmemory",
    "maxmemory=150%": "maxmemory",
    "resources.limit.memory=2Gi": "limit",
    "persistence.size=8GB": "size",
    "tls.requireClientCertificate=true": "needs tls.existingSecret",
    "plainService.enabled=true": "needs the architecture",
    "tier.enabled=true,maxmemory=0mb": "needs maxmemory",
    "backup.schedule=@daily": "needs backup.existingClaim",
    "architecture=cluster,cluster.replicasBeforeReply=1": "must exceed",
    "tier.size=8G": "size",
    "topologySpreadConstraints[0].topologyKey=zone": "maxSkew",
    "config=port 7000": "must not set ports",
    "architecture=cluster,persistence.enabled=false": "needs persistence",
    "architecture=sentinel,sentinel.replicasBeforeReply=2": "must exceed",
    "architecture=sentinel,sentinel.replicasBeforeReply=0,persistence.enabled=false": "at least 1",
}


class Values(unittest.TestCase):
    def test_the_api_server_accepts_all_variants(self) -> None:
        namespace = self.enterContext(Namespace("values"))
        for architecture, variant in itertools.product(ARCHITECTURES, VARIANTS):
            values = f"--set=architecture={architecture},{variant}"
            run("helm", "lint", "--strict", CHART, values)
            objects = run("helm", "template", "x" * 53, CHART, values)
            namespace.kubectl("create", "--dry-run=server", "--warnings-as-errors", "-f", "-", input=objects)

    def test_a_numeric_tag_stays_text(self) -> None:
        self.assertIn('image: "darter:20261229"', run("helm", "template", CHART, "-f", "-", input="image: {tag: 20261229}"))

    def test_mistakes_are_refused(self) -> None:
        for values, reason in REFUSED.items():
            self.assertRaisesRegex(AssertionError, f"(?s)Error: .*{reason}", run, "helm", "template", CHART, "--set", values)

    def test_the_manifests_are_those_of_the_chart(self) -> None:
        run(ROOT / "packages/manifests/generate", WORK)
        for name in ARCHITECTURES:
            run("diff", ROOT / f"packages/manifests/{name}.yaml", WORK)


class Spreading(unittest.TestCase):
    def test_only_a_constraint_without_a_selector_gets_that_of_the_servers(self) -> None:
        namespace = self.enterContext(Namespace("selectors"))
        common = {"maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}
        plain = common | {"topologyKey": "zone", "minDomains": 3}
        with_labels = common | {"topologyKey": "rack", "labelSelector": {"matchLabels": {"team": "a"}}}
        for_all_pods = common | {"topologyKey": "room", "labelSelector": {}}
        values = json.dumps({"topologySpreadConstraints": [plain, with_labels, for_all_pods]})
        text = run("helm", "template", CHART, "--show-only", "templates/statefulset.yaml", "-f", "-", input=values)
        spec = json.loads(namespace.kubectl("create", "--dry-run=server", "-o", "json", "-f", "-", input=text))["spec"]
        wanted = [plain | {"labelSelector": spec["selector"]}, with_labels, for_all_pods]
        self.assertEqual(spec["template"]["spec"]["topologySpreadConstraints"], wanted)

    def test_the_scheduler_counts_the_servers_with_the_values_of_the_manual(self) -> None:
        def scheduled() -> list[str]:
            conditions = "jsonpath={.items[*].status.conditions[?(@.type=='PodScheduled')].status}"
            return sorted(namespace.kubectl("get", "pods", "-o", conditions).split())

        namespace = self.enterContext(Namespace("zones"))
        run("kubectl", "label", "node", "node", "topology.kubernetes.io/zone=a")
        self.addCleanup(run, "kubectl", "label", "node", "node", "topology.kubernetes.io/zone-")
        # With minDomains a second zone counts as empty, so the only node may take one pod. That pod need not start.
        values = blocks("reference/kubernetes.md", "Zones")[0].replace("maxSkew", "minDomains: 2, maxSkew")
        flags = ["--set", "architecture=sentinel,persistence.enabled=false,image.tag=absent,image.pullPolicy=Never"]
        run("helm", "-n", namespace.name, "install", "darter", CHART, *flags, "-f", "-", input=values)
        until("a decision on each pod", lambda: len(scheduled()) == 3)
        self.assertEqual(scheduled(), ["False", "False", "True"])
        self.assertIn("topology spread constraints", namespace.kubectl("get", "pods", "-o", "jsonpath={..message}"))


class Manual(unittest.TestCase):
    def test_with_helm(self) -> None:
        with Namespace("with-helm") as namespace, namespace.keeping_logs():
            install, password = blocks("kubernetes.md", "Installing")
            self.assertTrue(namespace.shell(install).endswith("PONG\n"))
            self.assertEqual(len(first := namespace.shell(password)), 32)
            namespace.shell("helm upgrade darter packages/chart --reuse-values")
            self.assertEqual(namespace.shell(password), first)

    def test_without_helm(self) -> None:
        with Namespace("without-helm") as namespace, namespace.keeping_logs():
            self.assertIn("cluster_state:ok", namespace.shell(blocks("reference/kubernetes.md", "Without Helm")[0]))

"""The manual's ways to other volumes, while clients write. The tests of a class share one release, and each can run alone."""

import json
import os
import pathlib
import unittest

from manual_pages import blocks
from release import Release, run, until, writing


def create_storage_class(name: str, sizes: list[str]) -> None:
    """A class that allows expansion, with a local volume for each size."""
    storage_class = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
    items = [storage_class | {"provisioner": "kubernetes.io/no-provisioner", "allowVolumeExpansion": True}]
    any_node = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}}
    for number, size in enumerate(sizes):
        directory = pathlib.Path(os.environ["K8S_HOME"], "run/volumes", f"{name}-{number}")
        directory.mkdir()
        spec = {"storageClassName": name, "capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"]}
        spec |= {"local": {"path": str(directory)}, "nodeAffinity": any_node}
        items.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": directory.name}, "spec": spec})
    run("kubectl", "create", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


class WithVolumes(unittest.TestCase):
    architecture: str

    @classmethod
    def setUpClass(cls) -> None:
        name = cls.__name__.lower()
        create_storage_class(name, ["8Gi", "32Gi"] * 6)
        values = {"architecture": cls.architecture, "persistence": {"storageClass": name}, "minReadySeconds": 3}
        cls.release = cls.enterClassContext(Release(name, values))
        with cls.release.keeping_logs():
            cls.release.apply()
            cls.release.settle()

    def field_of_all(self, kind: str, field: str) -> list[str]:
        """A field of each pod or claim of the servers."""
        return self.release.kubectl("get", kind, "-l", "app.kubernetes.io/component=server", "-o", f"jsonpath={{.items[*].{field}}}").split()

    def upgrade(self, value: str) -> None:
        self.release.shell(f"helm upgrade darter packages/chart --reuse-values --set {value} --wait")

    def refusal(self, value: str) -> str:
        """Helm's output for an upgrade that must fail."""
        with self.assertRaises(AssertionError) as caught:
            self.upgrade(value)
        return str(caught.exception)

    def expand_as_a_driver(self) -> None:
        """Local volumes have no driver that follows their claims."""
        for volume, size in zip(self.field_of_all("pvc", "spec.volumeName"), self.field_of_all("pvc", "spec.resources.requests.storage")):
            run("kubectl", "patch", "pv", volume, "-p", json.dumps({"spec": {"capacity": {"storage": size}}}))

    def assert_sizes(self, size: str) -> None:
        """Checks the volumes of all pods, and those that further pods would get."""
        wanted = [size] * len(self.release.pods())
        self.assertEqual(self.field_of_all("pvc", "spec.resources.requests.storage"), wanted)
        until(f"volumes of {size}", lambda: self.field_of_all("pvc", "status.capacity.storage") == wanted)
        self.assertEqual(self.release.kubectl("get", "sts/darter", "-o", "jsonpath={..requests.storage}"), size)


class Growth:
    def test_growth_restarts_no_pod(self) -> None:
        containers = self.field_of_all("pods", "status.containerStatuses[0].containerID")
        with writing(self.release):
            self.release.shell(blocks("reference/kubernetes.md", "Larger volumes")[0])
            self.expand_as_a_driver()
            self.assert_sizes("16Gi")
        self.assertEqual(self.field_of_all("pods", "status.containerStatuses[0].containerID"), containers)
        self.assertEqual(self.field_of_all("pods", "metadata.ownerReferences[0].kind"), ["StatefulSet"] * len(containers))


class Replacement:
    def test_replacement_of_each_volume(self) -> None:
        volumes = set(self.field_of_all("pvc", "spec.volumeName"))
        with writing(self.release):
            self.assertNotIn("Stopped", self.release.shell(blocks("reference/kubernetes.md", "New volumes")[0]))
        self.assert_sizes("32Gi")
        self.assertEqual(volumes & set(self.field_of_all("pvc", "spec.volumeName")), set())


class Copying:
    def test_a_copy_of_the_volumes_leaves_the_original_alone(self) -> None:
        name, folder = f"{self.release.name}-copy", pathlib.Path(os.environ["K8S_HOME"], "run/volumes")
        volumes = self.field_of_all("pvc", "spec.volumeName")
        create_storage_class(name, ["8Gi"] * len(volumes))
        for number, volume in enumerate(volumes):
            run("cp", "-aT", folder / volume, folder / f"{name}-{number}")
            claim = {"namespace": name, "name": f"data-darter-{number}"}
            run("kubectl", "patch", "pv", f"{name}-{number}", "-p", json.dumps({"spec": {"claimRef": claim}}))
        with Release(name, self.release.values | {"persistence": {"storageClass": name}}) as copy, writing(self.release):
            copy.apply()
            copy.settle()


class SingleVolume(WithVolumes, Growth):
    architecture = "single"

    def test_replacement_spares_the_only_copy(self) -> None:
        volumes = self.field_of_all("pvc", "spec.volumeName")
        with writing(self.release):
            self.assertIn("may have the only copy", self.release.shell(blocks("reference/kubernetes.md", "New volumes")[0]))
        self.assertEqual(self.field_of_all("pvc", "spec.volumeName"), volumes)


class RefusedVolumes(WithVolumes):
    architecture = "single"

    def test_changes_of_volumes_are_refused_before_anything_changes(self) -> None:
        history = self.release.shell("helm history darter")
        self.assertRegex(self.refusal("persistence.size=8G"), "can't lower persistence.size .* to 8G.*New volumes")
        self.assertRegex(self.refusal("persistence.storageClass=other"), "can't change persistence.storageClass .*New volumes")
        self.assertIn("persistence.enabled can't change", self.refusal("persistence.enabled=false"))
        self.assertEqual(self.release.shell("helm history darter"), history)

    def test_the_commands_of_the_refusal_allow_the_upgrade(self) -> None:
        # Kubernetes stores each of these sizes in another spelling.
        for size, stored in {"8.2Gi": "8804682956800m", "9000M": "9G", "9.5Gi": "9728Mi"}.items():
            value = f"persistence.size={size}"
            self.release.shell("\n".join(line for line in self.refusal(value).splitlines() if line.startswith("    ")))
            self.upgrade(value)
            self.upgrade(value)
            self.assertEqual(self.field_of_all("pvc", "spec.resources.requests.storage"), [stored])


class GroupVolumes(WithVolumes, Growth, Replacement):
    architecture = "sentinel"


class ClusterVolumes(WithVolumes, Copying, Growth, Replacement):
    architecture = "cluster"

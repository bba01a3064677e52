"""Builds the ``Dockerfile``, and runs the workloads of ``examples/in-cluster`` in the kind cluster."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import yaml

from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.lab_script import cluster_name, lab_directory
from tests.support import in_cluster
from tests.support.in_cluster import NAMESPACE, Object
from tests.support.paths import ROOT

USER = "65532"
VOLUMES = "/var/lib/ovnswap-volumes"
"""The directory on each node that backs the persistent volumes."""
API_SERVER_PORT = 6443
JOB_TIMEOUT = 1800.0


def run(*command: object, stdin: str = "") -> str:
    """Run a program and return its output. Fail the test if the program fails."""
    result = subprocess.run(list(map(str, command)), input=stdin, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{command}: {result.stdout[-2000:]}{result.stderr[-2000:]}"
    return result.stdout


@contextmanager
def built_image() -> Iterator[str]:
    """Build the image, load it into the nodes, and yield its name.

    A lab that was built from packages has no image registry, so its base image is built from packages too.
    """
    image, options = f"ovnswap.local/ovnswap:{cluster_name()}", []
    if (lab_directory() / "kubernetes").read_text().strip():
        run(ROOT / "ci" / "kind" / "packages.sh", "python")
        options = ["--network=host", "--build-arg=BASE=kind.local/python:trixie"]
    run("docker", "build", *options, "--tag", image, ROOT)
    try:
        run("kind", "load", "docker-image", image, "--name", cluster_name())
        yield image
    finally:
        run("docker", "rmi", image)


class Workloads(ExitStack):
    """Sets the cluster up as docs/how-to/monitor.md describes, and undoes that on exit."""

    def __init__(self, lab: KindExecutor, image: str) -> None:
        super().__init__()
        self._lab, self._image = lab, image
        self.nodes = [node.name for node in lab.view().nodes]
        self.api_server = lab.view().nodes[0].address
        """The address of the first control plane node. The tests never replace that node."""

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        directory = lab_directory()
        return run(
            directory / "kubectl", "--kubeconfig", directory / "kubeconfig", "-n", NAMESPACE, *arguments, stdin=stdin
        )

    def create(self, *objects: Object) -> None:
        """Apply the objects, and delete them on exit."""
        text = yaml.safe_dump_all(objects)
        self.callback(self.kubectl, "delete", "--ignore-not-found", "--cascade=foreground", "-f", "-", stdin=text)
        self.kubectl("apply", "-f", "-", stdin=text)

    def configure(self) -> None:
        data = in_cluster.settings(self._lab.installation.uid, self.api_server, API_SERVER_PORT)
        self.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ovnswap"}, "data": data})

    def prepare_directory(self, node: str, path: str) -> None:
        self.callback(run, "docker", "exec", node, "rm", "-rf", path)
        run("docker", "exec", node, "install", "-d", "-g", USER, "-m", "775", path)

    def load(self, workload: str, **variables: str) -> list[Object]:
        """Return the workload's objects, and create a volume for its claim, because the lab may have no provisioner."""
        objects = in_cluster.load(workload, IMAGE=self._image, **variables)
        for claim in (item for item in objects if item["kind"] == "PersistentVolumeClaim"):
            name = claim["metadata"]["name"]
            for node in self.nodes:
                self.prepare_directory(node, f"{VOLUMES}/{name}")
            spec = {
                "accessModes": claim["spec"]["accessModes"],
                "capacity": claim["spec"]["resources"]["requests"],
                "claimRef": {"namespace": NAMESPACE, "name": name},
                "hostPath": {"path": f"{VOLUMES}/{name}"},
            }
            self.create({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec})
        return objects

    def copy_volume(self, claim: str, destination: Path) -> Path:
        """Merge the claim's directories from all nodes into ``destination``, and return that path."""
        for node in self.nodes:
            run("docker", "cp", f"{node}:{VOLUMES}/{claim}/.", destination)
        return destination

    def get(self, *arguments: str) -> Object:
        return json.loads(self.kubectl("get", *arguments, "-o", "json"))

    def pods(self, job: str) -> list[Object]:
        """Return the Job's pods from oldest to newest."""
        pods = self.get("pods", "-l", f"job-name={job}")["items"]
        return sorted(pods, key=lambda pod: pod["metadata"]["creationTimestamp"])

    def logs(self, job: str) -> str:
        return self.kubectl("logs", "-l", f"job-name={job}", "--tail=-1", "--prefix", "--ignore-errors")

    def exit_codes(self, job: str) -> list[int]:
        return [pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"] for pod in self.pods(job)]

    def end_condition(self, job: str) -> Object | None:
        """Return the Job's Complete or Failed condition, or None while it is active."""
        conditions = self.get("job", job)["status"].get("conditions", ())
        return next((item for item in conditions if item["type"] in ("Complete", "Failed")), None)

    def wait_for_end(self, job: str) -> Object:
        return self._lab.wait(lambda: self.end_condition(job), JOB_TIMEOUT, f"job/{job} to end")

    def wait_for_scheduled_job(self, cron_job: str) -> str:
        """Wait until the CronJob has started a Job, suspend it, and return the Job's name."""

        def started() -> str | None:
            names = (job["metadata"]["name"] for job in self.get("jobs")["items"])
            return next((name for name in names if name.startswith(f"{cron_job}-")), None)

        job = self._lab.wait(started, 300.0, f"cronjob/{cron_job} to start a Job")
        self.kubectl("patch", "cronjob", cron_job, "-p", '{"spec": {"suspend": true}}')
        return job

    def kill(self, pod: Object) -> None:
        """Send SIGKILL to the pod's container, as the OOM killer would."""
        container = pod["status"]["containerStatuses"][0]["containerID"].partition("://")[2]
        run(
            "docker",
            "exec",
            pod["spec"]["nodeName"],
            "ctr",
            "-n",
            "k8s.io",
            "tasks",
            "kill",
            "-s",
            "SIGKILL",
            container,
        )

"""Run the Helm command that ``apply`` prints, with real Helm 3 and Helm 4 against a real API server.

That server has no kubelet, so the members run in a lab. The lab gets the metadata that Helm has written, and the real
server gets every patch that ``apply`` sends to a workload. No real pod starts, so an upgrade that waits always fails.
"""

import json
import re
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from harness import executors
from harness.cluster import Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.backend import FIELD_MANAGER
from tests.support.helm import REAL_HELM
from tests.support.helm_charts import (
    CHART_V1,
    CHART_V1_12,
    CHART_V2,
    HOOK_JOB,
    TLS_SECRET,
    serve_repository,
    write_chart,
)
from tests.support.lab import real_kubernetes
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import Operators
from tests.support.views import names_of

pytestmark = [real_kubernetes.needs_real_kubernetes, pytest.mark.slow, pytest.mark.needs_api_server]

HELM_3, HELM_4 = REAL_HELM
RELEASE, RELEASE_NAMESPACE = "overlay", "default"
WORKLOADS = "/apis/apps/v1/namespaces/kube-system"
JOBS = "/apis/batch/v1/namespaces/kube-system/jobs"
RESOURCES = {"Deployment": "deployments", "DaemonSet": "daemonsets"}
PATCH_METHODS = {"patch_namespaced_deployment": "Deployment", "patch_namespaced_daemon_set": "DaemonSet"}
_, OLD, _, NEW = names_of(4)
DEPLOYED = "STATUS: deployed"
REPLACE, ADD, REMOVE = ("replace", OLD, "--with", NEW), ("add", NEW), ("remove", OLD)


@pytest.fixture(scope="module")
def server():
    with real_kubernetes.start_api_server(controllers=False) as started:
        yield started


class Release:
    """A release with TLS on the real ``server``, and the lab that runs its members."""

    def __init__(self, server, home: Path, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
        self.server, self.home, self.stack, self.monkeypatch = server, home, stack, monkeypatch

    def install(self, chart, client: str, *, from_labels: bool = False) -> None:
        spec = ClusterSpec(spares=1, versions=Versions((1, 34), chart.version, "3.5.4"), chart_v2=chart is CHART_V2)
        self.lab = self.stack.enter_context(closing(executors.create("sim", spec)))
        self.operators = Operators(self.lab, self.home, self.monkeypatch)
        self.installed = self.lab.view().node_ips
        self._write_kubeconfig()
        self._create_nodes()
        store = self.lab.kube.store
        manifests = [item for kind in RESOURCES for item in store.list(kind, "kube-system")]
        write_chart(self.home / "chart", chart, manifests, ",".join(self.installed))
        url = self.stack.enter_context(serve_repository(REAL_HELM[client], self.home / "chart", self.home / "charts"))
        values = {"networking": {chart.tls_key: True}, "replicaCount": 3}
        if not from_labels:
            values[chart.members_key] = list(self.installed) if chart is CHART_V2 else ",".join(self.installed)
        (self.home / "values.json").write_text(json.dumps(values))
        self.options = f"-n {RELEASE_NAMESPACE} --kube-context lab --kubeconfig {self.home / 'config'}"
        self.upgrade = f"helm upgrade {RELEASE} kubeovn/{chart.name} --version {chart.version} {self.options}"
        self.run(client, f"helm repo add kubeovn {url} && {self.upgrade} --install -f values.json")
        self.stack.callback(self.run, client, f"helm uninstall {RELEASE} {self.options}")
        for kind, resource in RESOURCES.items():
            for item in self.server.get(f"{WORKLOADS}/{resource}")["items"]:
                metadata = {key: item["metadata"][key] for key in ("labels", "annotations")}
                store.patch(kind, "kube-system", item["metadata"]["name"], {"metadata": metadata})
        self._forward_patches()

    def _write_kubeconfig(self) -> None:
        """Give the context of ``apply`` the real server. A command without that context finds no cluster."""
        config = json.loads(self.server.config.read_text())
        config["contexts"][0]["name"] = "lab"
        del config["current-context"]
        (self.home / "config").write_text(json.dumps(config))

    def _create_nodes(self) -> None:
        for node in self.lab.view().labelled():
            metadata = {"name": node.name, "labels": {"kube-ovn/role": "master"}}
            status = {"addresses": [{"type": "InternalIP", "address": node.address}]}
            self.server.request("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
            self.stack.callback(self.server.request, "DELETE", f"/api/v1/nodes/{node.name}")

    def _forward_patches(self) -> None:
        request = LabApi.request

        def forward(api, group, method, *arguments, **options):
            response = request(api, group, method, *arguments, **options)
            if method in PATCH_METHODS and not options.get("dry_run"):
                name, _, patch = json.loads(json.dumps(arguments))
                for key in ("resourceVersion", "uid"):  # These preconditions describe the lab's object.
                    patch.get("metadata", {}).pop(key, None)
                path = f"{WORKLOADS}/{RESOURCES[PATCH_METHODS[method]]}/{name}?fieldManager={FIELD_MANAGER}"
                self.server.request("PATCH", path, patch)
            return response

        self.monkeypatch.setattr(LabApi, "request", forward)

    def apply(self, *change: str) -> str:
        """Apply ``change``, and return the Helm command in its output."""
        result = self.operators.type("apply", *change, "--yes", "--no-write-probe")
        assert result.exit_code == 0, result.output
        self.output = result.stdout
        (command,) = re.findall(r"helm upgrade .*", result.stdout)
        return command

    def run(self, client: str, command: str, *, is_success: bool = True) -> str:
        environment = {"HOME": str(self.home), "PATH": str(REAL_HELM[client].parent)}
        result = subprocess.run(
            ["/bin/sh", "-c", command],
            check=False,
            cwd=self.home,
            env=environment,
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert (result.returncode == 0) == is_success, f"{command}\n{result.stderr}"
        return result.stdout + result.stderr

    def fail_atomic_upgrade(self, client: str, members: str = "") -> None:
        revisions = len(json.loads(self.run(client, f"helm history {RELEASE} {self.options} -o json")))
        options = "--no-hooks --atomic --timeout 1s"
        output = self.run(client, f"{self.upgrade} --reuse-values {members} {options}", is_success=False)
        history = json.loads(self.run(client, f"helm history {RELEASE} {self.options} -o json"))
        # The rollback times out too, after it has changed the objects.
        assert [revision["revision"] for revision in history[-2:]] == [revisions + 1, revisions + 2], output

    def read_specs(self) -> dict[str, dict]:
        items = [
            item for resource in RESOURCES.values() for item in self.server.get(f"{WORKLOADS}/{resource}")["items"]
        ]
        return {item["metadata"]["name"]: item["spec"] for item in items}

    def read_values(self, client: str) -> dict:
        return json.loads(self.run(client, f"helm get values {RELEASE} {self.options} -o json"))

    def has_tls_secret(self) -> bool:
        secrets = self.server.get("/api/v1/namespaces/kube-system/secrets")["items"]
        return TLS_SECRET in [item["metadata"]["name"] for item in secrets]


def read_variable(spec: dict, name: str) -> str:
    (value,) = (item["value"] for item in spec["template"]["spec"]["containers"][0]["env"] if item["name"] == name)
    return value


@pytest.fixture
def release(server, tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield Release(server, tmp_path, stack, monkeypatch)


CASES = [
    pytest.param(chart, installer, client, change, from_labels, id=f"{name}-{installer[-1]}-then-{client[-1]}")
    for installer in REAL_HELM
    for client in REAL_HELM
    for name, chart, change, from_labels in (
        ("v1-replace", CHART_V1, REPLACE, False),
        ("v1-labels-remove", CHART_V1, REMOVE, True),
        ("v1.12-add", CHART_V1_12, ADD, False),
        ("v2-replace", CHART_V2, REPLACE, False),
    )
]


@pytest.mark.parametrize(("chart", "installer", "client", "change", "from_labels"), CASES)
def test_printed_command_stores_only_members_and_survives_rollback(
    release, chart, installer, client, change, from_labels
):
    release.install(chart, installer, from_labels=from_labels)
    values = release.read_values(client)
    command = release.apply(*change)
    members, specs = release.lab.view().node_ips, release.read_specs()
    assert members != release.installed
    assert read_variable(specs["ovn-central"], "NODE_IPS") == ",".join(members)
    assert read_variable(specs["ovn-central"], "ENABLE_SSL") == "true"

    assert DEPLOYED in release.run(client, command)
    values[chart.members_key] = list(members) if chart is CHART_V2 else ",".join(members)
    if chart.has_replica_count:
        values["replicaCount"] = len(members)
    assert release.read_values(client) == values
    assert release.read_specs() == specs
    assert release.has_tls_secret()
    (listed,) = json.loads(release.run(client, f"helm list --all-namespaces {release.options} -o json"))
    assert listed["chart"] == f"{chart.name}-{chart.version}"

    release.fail_atomic_upgrade(client)
    assert release.read_specs() == specs
    assert release.has_tls_secret()


@pytest.mark.parametrize("client", REAL_HELM)
def test_printed_command_restarts_deferred_daemonset_and_says_so(release, client):
    release.install(CHART_V1, client)
    command = release.apply(*REPLACE, "--defer-ovs-restart")
    before = release.read_specs()
    release.run(client, command)
    after = release.read_specs()
    assert [name for name in before if before[name] != after[name]] == ["ovs-ovn"]
    assert read_variable(after["ovs-ovn"], "OVN_DB_IPS") == ",".join(release.lab.view().node_ips)
    assert re.search(r"(?m)^next: .*restarts.* ovs-ovn", release.output)


@pytest.mark.parametrize("client", REAL_HELM)
def test_printed_command_stores_list_while_hook_cannot_finish(release, client):
    release.install(CHART_V2, client)
    assert release.lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
    release.lab.sleep(120)
    command = release.apply(*REPLACE)
    assert DEPLOYED in release.output
    old, new = ",".join(release.installed), ",".join(release.lab.view().node_ips)

    def render_next_upgrade() -> str:
        return release.run(client, f"{release.upgrade} --reuse-values --dry-run=client")

    release.stack.callback(release.server.request, "DELETE", f"{JOBS}/{HOOK_JOB}?propagationPolicy=Background")
    assert DEPLOYED not in release.run(client, command.replace("--no-hooks", "--timeout 1s"), is_success=False)
    assert ",".join(release.read_values(client)["masterNodes"]) == new, "the values do not show the failure"
    assert old in render_next_upgrade()

    assert [job["metadata"]["name"] for job in release.server.get(JOBS)["items"]] == [HOOK_JOB]
    assert DEPLOYED in release.run(client, command)
    rendered = render_next_upgrade()
    assert (new in rendered, old in rendered) == (True, False)


def test_failed_atomic_upgrade_restores_old_members_without_printed_command(release):
    release.install(CHART_V1, HELM_3)
    members = re.search(r"--set \S+", release.apply(*REPLACE))[0]
    release.fail_atomic_upgrade(HELM_3, members)
    assert read_variable(release.read_specs()["ovn-central"], "NODE_IPS") == ",".join(release.installed)


def test_command_without_reuse_values_turns_tls_off(release):
    release.install(CHART_V2, HELM_3)
    release.run(HELM_3, release.apply(*REPLACE).replace(" --reset-then-reuse-values", ""))
    assert read_variable(release.read_specs()["ovn-central"], "ENABLE_SSL") == "false"
    assert not release.has_tls_secret()


def test_helm_4_reports_conflict_for_old_list(release):
    release.install(CHART_V1, HELM_4)
    release.apply(*REPLACE)
    specs = release.read_specs()
    assert "conflict" in release.run(HELM_4, f"{release.upgrade} --reuse-values", is_success=False)
    assert release.read_specs() == specs

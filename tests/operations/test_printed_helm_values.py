"""Run a plan's Helm command with real Helm 3 and Helm 4, on releases whose values are not the defaults.

The small chart selects its nodes as recent versions of Kube-OVN's chart v2 do. The API server has no kubelet, so the
tests make the changes of a run themselves.
"""

import json
import re
import subprocess
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import CENTRAL
from harness.cluster.kube_objects import parse_workload
from harness.executors.backend import FIELD_MANAGER
from harness.procedures import guarded
from harness.procedures.notes import add_installer_notes
from tests.support.helm import REAL_HELM
from tests.support.helm_charts import serve_repository
from tests.support.lab import real_kubernetes
from tests.support.views import healthy

pytestmark = [real_kubernetes.needs_real_kubernetes, pytest.mark.slow, pytest.mark.needs_api_server]

VERSION, KEY = "v1.17.6", "example.org/ovn"
DEPLOYMENT = f"/apis/apps/v1/namespaces/kube-system/deployments/{CENTRAL}"
IN_ORDER, REORDERED = ("a", "b", "c", "d"), ("b", "c", "d", "a")
"""The names of the three members and of the node that replaces the third."""
DEFAULTS = {"masterNodes": [], "masterNodesLabels": {"kube-ovn/role": "master"}, "limits": {"cpu": "3"}}
TEMPLATE = """
{{- $required := list }}{{ $found := list }}
{{- range $key, $value := .Values.masterNodesLabels }}
  {{- if or $value $.Values.masterNodes }}
    {{- $required = append $required (dict "key" $key "operator" "In" "values" (list (default "" $value))) }}
  {{- else }}
    {{- $required = append $required (dict "key" $key "operator" "Exists") }}
  {{- end }}
  {{- range (lookup "v1" "Node" "" "").items }}
    {{- if hasKey .metadata.labels $key }}{{ $found = append $found (first .status.addresses).address }}{{ end }}
  {{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-central
  namespace: kube-system
  labels: {helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }} }
spec:
  replicas: 3
  selector: {matchLabels: {app: ovn-central}}
  template:
    metadata: {labels: {app: ovn-central}}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [matchExpressions: {{ toJson $required }}]
      containers:
        - name: ovn-central
          image: none
          resources: {limits: {{ toJson .Values.limits }} }
          env: [{name: NODE_IPS, value: "{{ join "," (.Values.masterNodes | default $found) }}"}]
"""


@pytest.fixture(scope="module")
def server():
    with real_kubernetes.start_api_server(controllers=False) as started:
        yield started


class Release:
    """A release that selects its nodes by ``KEY``, and has removed the default label and the CPU limit."""

    def __init__(self, server, home: Path, stack: ExitStack, client: str) -> None:
        self.server, self.home, self.stack, self.helm = server, home, stack, REAL_HELM[client]
        self.is_helm_4 = client == "Helm 4"

    def run(self, command: str) -> None:
        environment = {"HOME": self.home, "PATH": self.helm.parent, "KUBECONFIG": self.server.config, "CONTEXT": "real"}
        result = subprocess.run(
            ["/bin/sh", "-c", command], cwd=self.home, env=environment, capture_output=True, check=False, timeout=120
        )
        assert result.returncode == 0, (command, result.stderr)

    def install(self, names: tuple[str, ...], *, value: str, node_value: str, has_list: bool) -> None:
        self.view, self.node_value = healthy(3, 1, node_names=names).view(), node_value
        for node in self.view.nodes:
            status = {"addresses": [{"type": "InternalIP", "address": node.address}]}
            metadata = {"name": node.name, "labels": {"kubernetes.io/hostname": node.name}}
            self.server.request("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
            self.stack.callback(self.server.request, "DELETE", f"/api/v1/nodes/{node.name}")
        for name in names[:3]:
            self._label(name, node_value)
        chart = self.home / "chart"
        (chart / "templates").mkdir(parents=True)
        (chart / "Chart.yaml").write_text(f"apiVersion: v2\nname: kube-ovn-v2\nversion: {VERSION}\n")
        (chart / "values.yaml").write_text(json.dumps(DEFAULTS))
        (chart / "templates/central.yaml").write_text(TEMPLATE)
        url = self.stack.enter_context(serve_repository(self.helm, chart, self.home / "charts"))
        values = {"masterNodesLabels": {"kube-ovn/role": None, KEY: value}, "limits": {"cpu": None}}
        if has_list:
            values["masterNodes"] = self.view.node_ips
        (self.home / "values.json").write_text(json.dumps(values))
        self.run(f"helm repo add kubeovn {url}")
        self.run(f"helm install overlay kubeovn/kube-ovn-v2 --version {VERSION} -f values.json")
        self.stack.callback(self.run, "helm uninstall overlay")

    def _label(self, node: str, value: str | None) -> None:
        self.server.request("PATCH", f"/api/v1/nodes/{node}", {"metadata": {"labels": {KEY: value}}})

    def replace_member(self) -> tuple[dict, dict]:
        """Replace the third member, and return the pod's spec before and after the plan's Helm command."""
        *kept, old, new = self.view.nodes
        central = parse_workload("Deployment", self.server.get(DEPLOYMENT), CENTRAL)
        view = replace(
            self.view,
            label=(KEY, self.node_value),
            workloads=tuple(central if item.name == CENTRAL else item for item in self.view.workloads),
            versions=replace(self.view.versions, kube_ovn=VERSION),
        )
        *_, self.advice, command = add_installer_notes(view, guarded.replace(self.view, old.name, new.name)).notes

        self._label(old.name, None)
        self._label(new.name, self.node_value)
        variable = {"name": "NODE_IPS", "value": ",".join(node.address for node in (*kept, new))}
        patch = {"spec": {"template": {"spec": {"containers": [{"name": CENTRAL, "env": [variable]}]}}}}
        before = self.server.request("PATCH", f"{DEPLOYMENT}?fieldManager={FIELD_MANAGER}", patch)
        options = re.findall(r"--server-side=\w+", self.advice) if self.is_helm_4 else []
        self.run(" ".join((command, *options)))
        return before["spec"]["template"]["spec"], self.server.get(DEPLOYMENT)["spec"]["template"]["spec"]


@pytest.fixture(params=REAL_HELM)
def release(server, tmp_path, request):
    with ExitStack() as stack:
        yield Release(server, tmp_path, stack, request.param)


@pytest.mark.parametrize(
    ("value", "node_value", "has_list"), [("true", "true", False), ("", "", True), ("", "", False), ("", "true", False)]
)
def test_printed_command_keeps_pod_template(release, value, node_value, has_list):
    release.install(IN_ORDER, value=value, node_value=node_value, has_list=has_list)
    before, after = release.replace_member()
    assert after == before
    assert "restarts" not in release.advice


def test_printed_command_keeps_order_if_nodes_have_empty_label(release):
    release.install(REORDERED, value="", node_value="", has_list=False)
    before, after = release.replace_member()
    assert after["containers"] == before["containers"]
    assert json.dumps({"key": KEY, "operator": "In", "values": [""]}) in json.dumps(after["affinity"])
    assert re.search(f"restarts.* {CENTRAL}", release.advice)


def test_printed_command_keeps_affinity_if_label_of_nodes_has_value(release):
    release.install(REORDERED, value="", node_value="true", has_list=False)
    before, after = release.replace_member()
    assert after["affinity"] == before["affinity"]
    assert after["containers"][0]["env"][0]["value"] == "172.18.0.6,172.18.0.3,172.18.0.4"
    assert re.search(f"restarts.* {CENTRAL}", release.advice)

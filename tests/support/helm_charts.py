"""Small charts with the shape of Kube-OVN's, and a chart repository on 127.0.0.1 that serves them to real Helm."""

import json
import subprocess
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

TLS_SECRET = "kube-ovn-tls"
HOOK_JOB = "pre-upgrade-hook"
_LABELED_NODES = """
{{- $labeled := list }}
{{- range (lookup "v1" "Node" "" "").items }}
  {{- if eq (get .metadata.labels "kube-ovn/role") "master" }}
    {{- $labeled = append $labeled (first .status.addresses).address }}
  {{- end }}
{{- end }}
"""


@dataclass(frozen=True)
class Chart:
    """A chart's name and version, and the keys of its values."""

    name: str
    version: str
    members_key: str
    tls_key: str
    has_replica_count: bool = False
    has_hook: bool = False
    """Whether every upgrade first runs a Job. That Job never ends without a kubelet, as if a node were down."""


CHART_V1 = Chart("kube-ovn", "v1.15.24", "MASTER_NODES", "ENABLE_SSL")
CHART_V1_12 = Chart("kube-ovn", "v1.12.35", "MASTER_NODES", "ENABLE_SSL", has_replica_count=True)
CHART_V2 = Chart("kube-ovn-v2", "v1.16.2", "masterNodes", "enableSsl", has_hook=True)


def write_chart(directory: Path, chart: Chart, workloads: Sequence[Mapping[str, Any]], installed: str) -> None:
    """Write a chart for the manifests ``workloads``, whose member list is ``installed``. TLS is off by default."""
    (directory / "templates").mkdir(parents=True)
    (directory / "Chart.yaml").write_text(f"apiVersion: v2\nname: {chart.name}\nversion: {chart.version}\n")
    is_list = chart is CHART_V2
    defaults = {chart.members_key: [] if is_list else "", "networking": {chart.tls_key: False}, "replicaCount": 1}
    (directory / "values.yaml").write_text(json.dumps(defaults))
    listed = f'join "," .Values.{chart.members_key}' if is_list else f".Values.{chart.members_key}"
    header = f'{_LABELED_NODES}{{{{- $members := ({listed}) | default (join "," $labeled) }}}}\n'
    count = "{{ .Values.replicaCount }}" if chart.has_replica_count else '{{ len (splitList "," $members) }}'
    tls = f".Values.networking.{chart.tls_key}"
    for item in json.loads(json.dumps(workloads)):
        name = item["metadata"]["name"]
        metadata = {"name": name, "namespace": item["metadata"]["namespace"]}
        if name == "ovn-central":
            item["spec"]["replicas"] = "COUNT"
        if name == "ovs-ovn" and not is_list:
            metadata["annotations"] = {"chart-version": "{{ .Chart.Name }}-{{ .Chart.Version }}"}
        container = item["spec"]["template"]["spec"]["containers"][0]
        container["env"] = [variable for variable in container.get("env", []) if variable["name"] != "ENABLE_SSL"]
        container["env"].append({"name": "ENABLE_SSL", "value": f"{{{{ {tls} }}}}"})
        text = json.dumps({"apiVersion": "apps/v1", "kind": item["kind"], "metadata": metadata, "spec": item["spec"]})
        text = text.replace(installed, "{{ $members }}").replace('"COUNT"', count)
        (directory / f"templates/{name}.yaml").write_text(f"{header}\n{text}\n")
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": TLS_SECRET, "namespace": "kube-system"}}
    (directory / "templates/tls.yaml").write_text(f"{{{{- if {tls} }}}}\n{json.dumps(secret)}\n{{{{- end }}}}\n")
    if chart.has_hook:
        (directory / "templates/hook.yaml").write_text(json.dumps(_build_hook()))


def _build_hook() -> dict[str, Any]:
    annotations = {"helm.sh/hook": "pre-upgrade", "helm.sh/hook-delete-policy": "hook-succeeded"}
    pod = {"restartPolicy": "Never", "containers": [{"name": "hook", "image": "none"}]}
    metadata = {"name": HOOK_JOB, "namespace": "kube-system", "annotations": annotations}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {"template": {"spec": pod}}}


class _QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        return


@contextmanager
def serve_repository(helm: Path, chart: Path, directory: Path) -> Iterator[str]:
    """Serve ``chart`` and a newer version of it, which Helm selects without ``--version``. Yield the URL."""
    directory.mkdir()
    for arguments in (("package", chart), ("package", chart, "--version", "v1.99.0"), ("repo", "index", ".")):
        subprocess.run([helm, *arguments], cwd=directory, env={"HOME": str(directory)}, check=True, capture_output=True)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_QuietHandler, directory=str(directory))) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()

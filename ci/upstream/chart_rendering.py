"""Read a chart from a checkout of Kube-OVN, and render its workloads with Helm."""

import io
import json
import os
import re
import shutil
import subprocess
import tarfile
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

import platformdirs
import yaml

from ci.upstream.chart_facts import Facts, extract_facts
from ci.upstream.chart_variants import VARIANTS
from ci.upstream.checkout import Checkout
from harness.cluster.kube_ovn_releases import DEFAULT_KUBERNETES

type ChartFiles = Mapping[str, bytes]
"""The content of a chart's files, by their path in the chart."""
type Rendering = dict[str, dict[str, Facts]]
"""The facts about a chart's workloads, by the name of the variant and the name of the workload."""

_WORKLOAD_KIND = re.compile(rb"^kind:.*(?:Deployment|DaemonSet|StatefulSet)", re.MULTILINE)
_NODE_LOOKUP, _NODES_VALUE = b'lookup "v1" "Node" "" ""', "nodesOfVariant"


class RenderingFailed(Exception):
    """Helm is not installed, or has rejected a chart."""


def find_helm() -> str:
    """Return the Helm that ``ci/kubernetes.sh`` installs, or else the one on the PATH."""
    directory = os.environ.get("OVNSWAP_KUBERNETES") or platformdirs.user_cache_path("ovnswap") / "kubernetes"
    helm = shutil.which(Path(directory, "clients", "newest", "bin", "helm")) or shutil.which("helm")
    if helm is None:
        raise RenderingFailed("helm not found -> run ci/kubernetes.sh")
    return helm


def read_chart(checkout: Checkout, revision: str, chart: str) -> ChartFiles:
    """Return the files that determine the workloads of ``chart``: its metadata, values, helpers and their templates."""
    files = {}
    with tarfile.open(fileobj=io.BytesIO(checkout.git("archive", f"{revision}:charts/{chart}"))) as archive:
        for member in archive:
            if not member.isfile() or (stream := archive.extractfile(member)) is None:
                continue
            content = stream.read()
            is_workload = member.name.startswith("templates/") and _WORKLOAD_KIND.search(content) is not None
            if is_workload or member.name in ("Chart.yaml", "values.yaml") or member.name.endswith(".tpl"):
                files[member.name] = content
    return files


def compute_checksum(files: ChartFiles) -> str:
    """Return a checksum of ``files`` that ignores the chart's own version, because every release changes that."""
    version = str(yaml.safe_load(files["Chart.yaml"])["version"]).removeprefix("v").encode()
    digest = sha256()
    for path, content in sorted(files.items()):
        digest.update(path.encode() + b"\0" + content.replace(version, b"") + b"\0")
    return digest.hexdigest()[:16]


def render(helm: str, chart: str, files: ChartFiles) -> Rendering:
    """Render ``files`` as a new installation of each variant.

    ``helm template`` contacts no cluster, but some versions of the charts fail unless they find labeled nodes. A value
    therefore takes the place of the templates' lookup of the nodes.
    """
    kubernetes = ".".join(map(str, DEFAULT_KUBERNETES))
    rendering = {}
    with TemporaryDirectory() as directory:
        for path, content in files.items():
            Path(directory, path).parent.mkdir(parents=True, exist_ok=True)
            Path(directory, path).write_bytes(content.replace(_NODE_LOOKUP, f"$.Values.{_NODES_VALUE}".encode()))
        for variant in VARIANTS:
            process = subprocess.run(
                [helm, "template", "kube-ovn", directory, "--kube-version", kubernetes, "--no-hooks", "--values", "-"],
                input=json.dumps(variant.build_values(chart) | {_NODES_VALUE: variant.build_nodes()}),
                capture_output=True,
                text=True,
                check=False,
            )
            if process.returncode != 0:
                raise RenderingFailed(f"helm failed for the variant {variant.name}: {process.stderr.strip()}")
            items = filter(None, yaml.load_all(process.stdout, yaml.CSafeLoader))
            workloads = (item for item in items if "template" in (item.get("spec") or {}))
            rendering[variant.name] = {item["metadata"]["name"]: extract_facts(item) for item in workloads}
    return rendering

"""Helpers for tests of ``ovnswap status -o prometheus``."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlparse

from click.testing import Result
from prometheus_client.parser import text_string_to_metric_families

from harness.cluster import DATABASES, MemberStatus, raft_status
from harness.cluster.view import PeerConnection
from tests.support.api_server import UID, ApiServer, Socket, api_server, fill, kubeconfig
from tests.support.cli import ovnswap
from tests.support.paths import ROOT, TRANSCRIPTS_DIR
from tests.support.views import healthy, names_of

CLUSTER_FILES = TRANSCRIPTS_DIR / "clusters"
RULES = ROOT / "examples" / "monitoring" / "alerts.yaml"
SUCCESS = "ovnswap_collection_success"
TIMESTAMP = "ovnswap_collection_timestamp_seconds"


def export(*arguments: object, stdin: str = "") -> Result:
    """Run ``ovnswap status -o prometheus``."""
    return ovnswap("status", "-o", "prometheus", *map(str, arguments), stdin=stdin)


def values(metrics: str, name: str, *labels: str) -> dict[object, float]:
    """Return the values of one metric. The key is the value of one label, or a tuple for any other number of labels."""
    samples = [sample for family in text_string_to_metric_families(metrics) for sample in family.samples]
    keyed = {tuple(sample.labels[label] for label in labels): sample.value for sample in samples if sample.name == name}
    return {key[0] if len(labels) == 1 else key: value for key, value in keyed.items()}


def names(metrics: str) -> set[str]:
    """Return the names of the metrics."""
    return {family.name for family in text_string_to_metric_families(metrics)}


def _render_status(status: MemberStatus) -> str:
    """Render ``status`` with the fake API server's addresses, and with recent messages from every peer."""
    peers = tuple(PeerConnection(entry.nickname, True) for entry in status.servers if not entry.is_self)
    servers = tuple(entry if entry.is_self else entry._replace(last_msg_ms=100) for entry in status.servers)
    text = raft_status.render(replace(status, connections=peers, servers=servers))
    return re.sub(r"172\.18\.0\.(\d)", lambda match: f"10.0.0.{int(match[1]) - 2}", text)


def respond_as_healthy_cluster(*unreachable_pods: int, storage: str = "ok") -> Callable[[Socket, list[str]], None]:
    """Return an exec handler for the pods of :func:`live_cluster`. Exec fails in the pods with the given numbers."""
    view = healthy(3).view()

    def respond(socket: Socket, command: list[str]) -> None:
        number = int(urlparse(socket.path).path.removesuffix("/exec")[-1])
        if number in unreachable_pods:
            socket.fail("error dialing backend: remote error: tls: internal error")
            return
        if any("ls -1A" in word for word in command):
            socket.send(1, "".join(f"{database.file}\n" for database in DATABASES).encode())
        for database in DATABASES:
            if database.schema in command:
                text = _render_status(view.report(database, names_of(3)[number - 1]).status)
                socket.send(1, f"{text.rstrip()}\nstatus: {storage}\n".encode())
        socket.end()

    return respond


@contextmanager
def live_cluster(directory: Path) -> Iterator[tuple[ApiServer, tuple[str, ...]]]:
    """Yield an API server with a healthy cluster whose leader is on n1, and the options that select it."""
    with api_server() as server:
        fill(server)
        for number in (1, 2, 3):  # Without this label, which the Deployment selects, a finding would block changes.
            server.objects[f"/api/v1/nodes/n{number}"]["metadata"]["labels"]["kubernetes.io/os"] = "linux"
        server.exec = respond_as_healthy_cluster()
        config = kubeconfig(directory / "config", server.url)
        yield server, ("--backend", "kube", "--kubeconfig", str(config), "--context", "lab", "--allow-cluster", UID)

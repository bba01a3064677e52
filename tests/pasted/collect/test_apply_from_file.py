"""Tests for ``apply`` with a cluster file, either in a lab built from the file or on the real cluster."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from ci.pinned import V1_17_6

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

import re

from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.api_server import UID, kubeconfig
from tests.support.cli import SIM, error_message, ovnswap
from tests.support.collect.cluster_server import cluster_server
from tests.support.collect.fake_kubectl import FakeKubectl, create_fake_kubectl
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

NODES = (("n1", "10.1.0.1"), ("n2", "10.1.0.2"), ("n3", "10.1.0.3"), ("n4", "10.1.0.4"))
SPEC = ClusterSpec(
    members=3,
    spares=1,
    nodes=NODES,
    namespace="ovn",
    label=("acme/ovn", "yes"),
    directory="/srv/ovn",
    versions=V1_17_6,
)


@pytest.fixture(scope="module")
def lab() -> Iterator[SimulatedExecutor]:
    with closing(SimulatedExecutor(SPEC)) as executor:
        yield executor


@pytest.fixture
def kubectl(lab: SimulatedExecutor, tmp_path: Path) -> FakeKubectl:
    return create_fake_kubectl(lab, tmp_path)


@pytest.fixture
def file(kubectl: FakeKubectl) -> str:
    path = kubectl.path / "cluster.txt"
    path.write_text(kubectl.collect().stdout)
    return str(path)


def test_apply_builds_lab_from_cluster_file(file: str, tmp_path: Path) -> None:
    journal_options = ("--journal", str(tmp_path / "journal"))
    result = ovnswap("apply", "replace", "n2", "--with", "n4", file, *journal_options, *SIM)
    assert result.exit_code == 0, result.stderr
    assert re.search(rf"(?m)^on: sim\b.*{re.escape(file)}", result.stderr)
    assert "assumed:" not in result.stderr
    assert "nb:      3 members (10.1.0.1, 10.1.0.3, 10.1.0.4)" in result.stdout
    journal = (tmp_path / "journal").read_text()
    assert "/srv/ovn" in journal
    assert "acme/ovn" in journal


@contextmanager
def serve_cluster(lab: SimulatedExecutor, kubectl: FakeKubectl) -> Iterator[tuple[str, ...]]:
    """Serve ``lab`` through a fake API server and yield the options that select it with the kube backend."""
    with cluster_server(lab, kubectl.objects) as server:
        config = kubeconfig(kubectl.path / "config", server.url)
        yield ("--backend", "kube", "--kubeconfig", str(config), "--context", "lab", "--allow-cluster", UID)


def test_apply_refuses_if_cluster_changed_since_file_was_collected(
    lab: SimulatedExecutor, kubectl: FakeKubectl, file: str
) -> None:
    remove = ("apply", "remove", "n2", file, "--journal", str(kubectl.path / "journal"))
    with serve_cluster(lab, kubectl) as options:
        assert mentions(error_message(ovnswap(*remove, *options)), "--yes")
    central = next(item for item in kubectl.objects if item["metadata"]["name"] == "ovn-central")
    env = central["spec"]["template"]["spec"]["containers"][0]["env"]
    next(item for item in env if item["name"] == "NODE_IPS")["value"] = "10.1.0.3,10.1.0.2,10.1.0.1"
    with serve_cluster(lab, kubectl) as options:
        result = ovnswap(*remove, *options)
    assert result.exit_code == ExitCode.STALE
    assert len(set(re.findall(r"\b[0-9a-f]{16}\b", error_message(result)))) == 2, (
        "the error must show the digests of both plans"
    )


@pytest.mark.usefixtures("file")  # The fake kubectl has no data until the script has run once.
def test_rehearse_collects_state_of_real_cluster_and_rehearses_in_simulator(
    lab: SimulatedExecutor, kubectl: FakeKubectl, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(kubectl.path))
    monkeypatch.setenv("PATH", f"{kubectl.path / 'bin'}:{os.environ['PATH']}")
    with serve_cluster(lab, kubectl) as options:
        result = ovnswap("rehearse", "remove", "n2", "--no-faults", *options)
    assert result.exit_code == ExitCode.OK, result.output
    (saved_file,) = (kubectl.path / "ovnswap" / "clusters").iterdir()
    assert re.search(rf"(?m)^on: sim\b.*{re.escape(str(saved_file))}", result.stderr)
    assert ovnswap("plan", "remove", "n2", str(saved_file)).exit_code == ExitCode.OK


def test_apply_refuses_file_from_different_cluster(lab: SimulatedExecutor, kubectl: FakeKubectl, file: str) -> None:
    text = Path(file).read_text()
    first = next(line for line in text.splitlines() if line.startswith("Cluster ID:"))
    Path(file).write_text(text.replace(first, "Cluster ID: feed (feedfeed-0000-4000-8000-000000000000)"))
    with serve_cluster(lab, kubectl) as options:
        result = ovnswap("apply", "remove", "n2", file, "--journal", str(kubectl.path / "journal"), *options)
    assert result.exit_code == ExitCode.STALE
    assert re.search(r"cluster\.txt.*\bnb\b.*feedfeed", error_message(result))

"""Tests for the audit data in a journal: the user, the raw statuses before and after the run, and the backups."""

import hashlib
import re
from pathlib import Path

import pytest

from harness.errors import ExitCode
from harness.executors.kube.api import ApiServerClient, connect
from harness.executors.kube.executor import KubernetesExecutor
from harness.runner import journal
from tests.support.api_server import api_server, kubeconfig
from tests.support.cli import OLD_NODE, SIM, ovnswap
from tests.support.operations.backend_adapter import USER
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"


def test_journal_records_user_statuses_and_backup_checksums(operators: Operators, tmp_path: Path) -> None:
    path, page = tmp_path / "journal.jsonl", tmp_path / "run.html"
    done = operators.type("apply", "remove", OLD_NODE, "--yes", "--journal", str(path))
    assert done.exit_code == ExitCode.OK, done.output
    events = journal.read(path)[0]
    statuses = {
        (event["when"], event["database"], event["node"]): event["text"]
        for event in events
        if event["event"] == "status"
    }
    assert len(statuses) == 2 * 3 + 2 * 2, "expected 3 members before and 2 after, in both databases"
    assert "tcp:[172.18.0.4]:6643) (self)" in statuses["before", "nb", OLD_NODE]
    assert "172.18.0.4" not in statuses["after", "sb", "kube-ovn-control-plane"]

    history = ovnswap("history", str(path), "--report", str(page))
    assert f"\nas:      {USER}\n" in history.stdout
    (copy, checksum) = re.search(
        r"(?m)^nb: +(\S+), sha256 (\w{64}), complete up to log index \d+$", history.stdout
    ).groups()  # type: ignore[union-attr]
    assert hashlib.sha256(Path(copy).read_bytes()).hexdigest() == checksum
    html = page.read_text()
    assert f"<summary>nb on {OLD_NODE}, before</summary>" in html
    assert checksum in html


def test_journal_of_lab_run_has_no_user(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    assert ovnswap("apply", "remove", OLD_NODE, *SIM, "--journal", str(path)).exit_code == ExitCode.OK
    assert "\nas: " not in ovnswap("history", str(path)).stdout


@pytest.mark.parametrize("known", [True, False])
def test_identity_comes_from_self_subject_review_if_available(tmp_path: Path, known: bool) -> None:
    """SelfSubjectReview v1 is not available before Kubernetes 1.28."""
    with api_server() as server:
        if known:
            server.answers["POST", REVIEW] = 201, {"status": {"userInfo": {"username": "kubernetes-admin"}}}
        executor = KubernetesExecutor.__new__(KubernetesExecutor)
        executor.api = ApiServerClient(connect(kubeconfig(tmp_path / "config", server.url), "lab"), patience=0.0)
        assert executor.identity() == ("kubernetes-admin" if known else "")

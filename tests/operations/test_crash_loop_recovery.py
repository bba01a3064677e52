"""Tests for a recovery while the container with the last copy starts and exits in a crash loop."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from harness import executors
from harness.cluster import CENTRAL, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executor import Reply
from harness.executors.kube.executor import KubernetesExecutor
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import Operators

FIRST, SECOND, THIRD = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
RECOVER = ("apply", "recover", "--yes", "--no-write-probe")

pytestmark = pytest.mark.slow


def await_container(operators: Operators, *, is_running: bool) -> None:
    lab = operators.lab
    lab.wait(lambda: (FIRST in dict(lab.view().statuses(Database.NB))) == is_running, 900, "the crash loop")


@pytest.fixture
def operators(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Operators]:
    """Return a cluster in which only the first member has files, and its container has just started."""
    spec = ClusterSpec(members=3, versions=RECENT, version_compatibility="25.03")
    with closing(executors.create("sim", spec)) as lab:
        client = lab.client()
        client.start()
        lab.sleep(5.0)
        client.stop()
        lab.sleep(2.0)
        lab.inject(Fault(FaultKind.WIPE, (SECOND, THIRD)))
        lab.inject(Fault(FaultKind.CRASH, (FIRST, SECOND, THIRD)))
        lab.sleep(400.0)
        operators = Operators(lab, tmp_path, monkeypatch)
        await_container(operators, is_running=False)
        await_container(operators, is_running=True)
        yield operators


def assert_recovers(operators: Operators, *, has_backup_step: bool) -> None:
    rows = operators.lab.rows(Database.NB, FIRST)
    result = operators.type(*RECOVER)
    assert result.exit_code == ExitCode.OK, result.output
    assert (f"back up nb of {FIRST}" in result.output) == has_backup_step
    assert health.all_problems(operators.lab.view()) == []
    assert not has_backup_step or (rows and rows <= operators.lab.rows(Database.NB, THIRD))


def test_recovery_finishes_if_container_exits_before_first_step(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.cli.change_output.confirm", lambda *_: await_container(operators, is_running=False))
    assert_recovers(operators, has_backup_step=True)


def test_recovery_finishes_if_container_exits_during_backup(operators: Operators) -> None:
    operators.before("backup", lambda: await_container(operators, is_running=False))
    assert_recovers(operators, has_backup_step=True)


def test_recovery_finishes_if_container_starts_after_planning(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    await_container(operators, is_running=False)
    monkeypatch.setattr("harness.cli.change_output.confirm", lambda *_: await_container(operators, is_running=True))
    assert_recovers(operators, has_backup_step=False)


def test_recovery_stops_if_backup_of_running_server_fails(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(KubernetesExecutor, "backup", lambda *_: Reply(1, "No space left on device"))
    assert operators.type(*RECOVER).exit_code == ExitCode.NEEDS_ATTENTION
    assert operators.lab.view().workload(CENTRAL).replicas == 3

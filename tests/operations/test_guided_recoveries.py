"""Tests for ``check`` and ``guide`` with the recovery procedures."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness import executors
from harness.cluster import health
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.rehearsal.faults.initial import inject_initial_faults
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

SECOND, THIRD = "kube-ovn-control-plane2", "kube-ovn-control-plane3"
RECOVER = ("recover", "--gone", SECOND, "--gone", THIRD)
LOST = (("wipe", SECOND), ("wipe", THIRD))


@pytest.fixture
def create_broken_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Operators]]:
    """Return a function that creates a cluster with initial faults and returns its command runner."""
    with ExitStack() as undo:

        def make(*faults: tuple[str, str]) -> Operators:
            spec = ClusterSpec(members=3, spares=1, begin=faults, versions=RECENT)
            lab = executors.create("sim", spec)
            undo.callback(lab.close)
            inject_initial_faults(lab, spec)
            assert health.all_problems(lab.view())
            return Operators(lab, tmp_path, monkeypatch)

        yield make


@pytest.mark.parametrize(
    ("faults", "command"),
    [
        ([("nb-damaged", SECOND)], ("repair", SECOND)),
        ([("new-address", SECOND)], ("readdress", SECOND)),
        (LOST, RECOVER),
    ],
    ids=["repair", "readdress", "recover"],
)
def test_check_and_guide_support_recovery(
    create_broken_cluster: Callable[..., Operators], faults: list[tuple[str, str]], command: tuple[str, ...]
) -> None:
    operators = create_broken_cluster(*faults)
    checked = operators.type("check", *command)
    assert checked.exit_code == ExitCode.OK, checked.output
    assert "ok   PLAN  " in checked.stdout
    guided = operators.type("guide", *command, stdin="r\n" * 40)
    assert guided.exit_code == ExitCode.OK, guided.output
    assert "\ndone: " in guided.stderr
    assert health.all_problems(operators.lab.view()) == []


def test_status_offers_no_rollback_for_interrupted_recovery(create_broken_cluster: Callable[..., Operators]) -> None:
    operators = create_broken_cluster(*LOST)
    operators.killed_at("bootstrap sb", "apply", *RECOVER, "--yes")
    status = operators.type("status").stdout
    assert "next: ovnswap resume" in status
    assert "ovnswap abort" not in status

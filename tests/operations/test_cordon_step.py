"""``Cordon`` is not a manual step, so the Kubernetes executor must perform it."""

from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.operations.operators import Operators

OLD = "kube-ovn-control-plane2"
SOURCE = """
from harness import MemberChange
from harness.procedures.steps import Cordon


def remove(view, name):
    change = MemberChange(view, old=name)
    blocks = change.remove_member(), change.restart_central(), change.update_clients(), change.finish()
    return change.plan(change.start(), Cordon(name), *blocks)
"""


@pytest.mark.slow
def test_apply_cordons_node_between_blocks(
    operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "cordoning.py").write_text(SOURCE)
    monkeypatch.chdir(tmp_path)
    result = operators.type("apply", "cordoning:remove", OLD, "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert operators.lab.view().node(OLD).unschedulable

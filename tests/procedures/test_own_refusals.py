"""A refusal by a user's procedure has the fix that its author wrote, and no other."""

import json
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import OLD_NODE, SIM, error_of, ovnswap

SOURCE = """
from dataclasses import replace

import harness
from harness.cluster.preflight import REFUSED, Check
from harness.procedures import guarded


def remove_raising(view, name):
    raise harness.Refused("not during the freeze", todo={todo!r})


def remove_checking(view, name):
    plan = guarded.remove(view, name)
    return replace(plan, checks=(*plan.checks, Check("FREEZE", REFUSED, "not during the freeze", todo={todo!r})))
"""


@pytest.mark.parametrize("todo", ["", "ask the release manager"], ids=["without_fix", "with_fix"])
@pytest.mark.parametrize("function", ["remove_raising", "remove_checking"])
def test_refusal_has_only_authors_fix(
    function: str, todo: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    module = f"frozen_{function}_{len(todo)}"  # Python caches a module by its name.
    (tmp_path / f"{module}.py").write_text(SOURCE.format(todo=todo))
    monkeypatch.chdir(tmp_path)
    result = ovnswap("plan", f"{module}:{function}", OLD_NODE, *SIM, "-o", "json")
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert [check["todo"] for check in json.loads(result.stdout)["checks"] if check["verdict"] == "refused"] == [todo]

    (tmp_path / "plan.json").write_text(result.stdout)
    for subject in ((f"{module}:{function}", OLD_NODE), ("plan.json",)):
        assert error_of(ovnswap("apply", *subject, *SIM)).todo == todo

"""Check that released JSON keys and saved plans keep working.

The releases themselves wrote the fixtures in ``tests/data/released``. Do not edit or remove them.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.errors import ExitCode
from harness.procedures.plan import load
from harness.procedures.steps import SetEnv
from harness.procedures.steps.base import identify_step
from tests.support.cli import OLD_NODE, SIM, ovnswap
from tests.support.paths import RELEASE_RECORDS_DIR
from tests.support.released_files import RELEASED_DIR
from tests.support.releases import RELEASES

NAMES = json.loads((RELEASE_RECORDS_DIR / "names.json").read_text(encoding="utf-8"))
PLANS = sorted((RELEASED_DIR / "plans").glob("*.json"))
SPARE = "kube-ovn-control-plane4"


def keys(data: Any, path: str = "") -> Iterator[str]:
    """Yield the dotted path of every key in ``data``. ``[]`` stands for a list."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}.{key}"
            yield from keys(value, f"{path}.{key}")
    elif isinstance(data, list):
        for value in data:
            yield from keys(value, f"{path}[]")


def test_each_release_has_archive_and_version() -> None:
    readme = (RELEASE_RECORDS_DIR / "README.md").read_text(encoding="utf-8")
    assert [commit for commit in RELEASES if not (RELEASED_DIR / commit).is_dir() or f"`{commit}`" not in readme] == []


@pytest.mark.parametrize(
    ("kind", "arguments"),
    [
        ("status", ["status"]),
        ("plan", ["plan", "replace", OLD_NODE, "--with", SPARE]),
        ("run", ["apply", "replace", OLD_NODE, "--with", SPARE]),
    ],
)
def test_json_output_keeps_released_keys(kind: str, arguments: list[str], tmp_path: Path) -> None:
    result = ovnswap(*arguments, *SIM, "-o", "json", env={"XDG_STATE_HOME": str(tmp_path)})
    assert result.exit_code == ExitCode.OK
    assert set(NAMES["keys"][kind]) <= set(keys(json.loads(result.stdout)))


@pytest.mark.parametrize("path", PLANS, ids=lambda path: path.stem)
def test_saved_plan_loads_without_losing_fields(path: Path) -> None:
    """No step may lose or gain a field that is part of the plan's digest."""
    text = path.read_text(encoding="utf-8")
    steps, plan = json.loads(text)["steps"], load(text, path.name)
    assert [identify_step(step) for step in plan.steps] == steps
    # The documented commands have never named a container.
    changes_all = {step.all_containers for step in plan.steps if isinstance(step, SetEnv)}
    assert changes_all <= {plan.procedure == "documented"}


def test_saved_plan_applies(tmp_path: Path) -> None:
    saved = str(RELEASED_DIR / "plans" / "guarded-remove.json")
    assert ovnswap("apply", saved, *SIM, env={"XDG_STATE_HOME": str(tmp_path)}).exit_code == ExitCode.OK

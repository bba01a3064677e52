"""Tests that ``ovnswap apply`` never changes a temporary lab that the user did not ask for."""

import re
import shlex
from pathlib import Path

import pytest

from harness.errors import BadInput, ExitCode
from tests.support.cli import OLD_NODE, PAGE, SIM, error_of, ovnswap

PASTED = tuple(str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt"))


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


@pytest.mark.parametrize(
    "arguments",
    [
        ("remove", OLD_NODE),
        ("remove", OLD_NODE, *PASTED, "--yes"),
        ("remove", OLD_NODE, "--members", "5"),
        ("repair", OLD_NODE),
        ("recover",),
        ("stop", OLD_NODE),
        ("stop", OLD_NODE, "--members", "5"),
        ("plan.json",),
        ("plan.json", *PASTED),
    ],
    ids=lambda arguments: " ".join(Path(word).name for word in arguments),
)
def test_apply_requires_backend(arguments: tuple[str, ...]) -> None:
    if "plan.json" in arguments:
        assert ovnswap("plan", "remove", OLD_NODE, *PASTED, "-f", "plan.json").exit_code == ExitCode.OK
    result = ovnswap("apply", *arguments)
    assert "--backend" in error_of(result, BadInput).seen
    assert (result.exit_code, result.stdout) == (ExitCode.USAGE, "")
    assert not list(Path().glob("state/**/*.jsonl"))


def test_lab_command_in_error_succeeds() -> None:
    error = error_of(ovnswap("apply", "remove", OLD_NODE, *PASTED), BadInput)
    assert ovnswap(*shlex.split(error.todo.rpartition(": ovnswap ")[2])).exit_code == ExitCode.OK


def test_backend_may_come_from_environment() -> None:
    assert ovnswap("apply", "stop", OLD_NODE, env={"OVNSWAP_BACKEND": "sim"}).exit_code == ExitCode.OK


@pytest.mark.parametrize("options", [SIM, ("--members", "4")], ids=" ".join)
def test_plan_for_lab_suggests_apply_with_backend(options: tuple[str, ...]) -> None:
    (command,) = re.findall(r"(?m)^ +ovnswap (apply .*)", ovnswap("plan", "remove", OLD_NODE, *options).stdout)
    assert ovnswap(*shlex.split(command)).exit_code == ExitCode.OK

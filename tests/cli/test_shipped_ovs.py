"""Tests that ``--kube-ovn`` selects the OVS that the release ships, in every command that has the option."""

import json
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import click
import pytest

from harness.cli.app import cli
from harness.cluster.spec import TODAY
from harness.executors.sim import executor
from tests.support.cli import OLD_NODE, PAGE, SIM, ovnswap
from tests.support.messages import labeled
from tests.support.released_files import RELEASED_DIR
from tests.support.releases import SPARE

RELEASE = ("--kube-ovn", "v1.14.31")
SHIPPED_OVS = "3.3.9"
"""The OVS of :data:`RELEASE`. It differs from every default."""
DEFAULT_SCHEDULE = "tape/1; happy"
PASTED = tuple(str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt"))
ARGUMENTS = {
    "add": (SPARE,),
    "gate": ("guarded:remove", "--jobs", "1"),
    "lab": ("--", "true"),
    "lint": ("plan.md",),
    "readdress": (OLD_NODE,),
    "recover": (),
    "remove": (OLD_NODE,),
    "repair": (OLD_NODE,),
    "replace": (OLD_NODE, "--with", SPARE),
    "restore": ("nb.backup",),
    "saved": ("remove.json",),
    "status": (),
    "stop": (OLD_NODE,),
}
"""The arguments of each command, by the last word of its name."""
READS_BACKUP = ("apply restore", "rehearse restore")
"""The commands that load the backup with ovsdb-tool before they start the simulator."""


def find_commands(command: click.Command, name: str = "") -> Iterator[str]:
    if any("--kube-ovn" in parameter.opts for parameter in command.params):
        yield name
    if isinstance(command, click.Group):
        context = click.Context(command)
        for child in sorted({*command.list_commands(context), *command.commands}):
            yield from find_commands(command.get_command(context, child), f"{name} {child}".strip())


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run each test in a directory with files that ovnswap 0.2 saved."""
    for name in ("remove.json", "plan.md", "nb.backup"):
        shutil.copy(RELEASED_DIR / "ea76eb52" / name, tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


@pytest.fixture
def simulated_ovs(monkeypatch: pytest.MonkeyPatch) -> Callable[..., str]:
    """Provide a function that runs a command until it starts the simulator, and returns the simulator's OVS."""

    def run(*arguments: str) -> str:
        releases: list[str] = []
        with monkeypatch.context() as patch:
            patch.setattr(executor, "by_version", lambda release: releases.append(release) or sys.exit())
            result = ovnswap(*arguments)
        assert releases, result.output
        return releases[0]

    return run


@pytest.mark.parametrize(
    "command",
    [
        pytest.param(name, marks=[pytest.mark.needs_system] if name in READS_BACKUP else [])
        for name in find_commands(cli)
        if name != "init"
    ],
)
def test_command_simulates_shipped_ovs_unless_ovs_is_given(command: str, simulated_ovs: Callable[..., str]) -> None:
    """``init`` creates no lab, so the next test covers it."""
    words = command.split()
    options = RELEASE if command == "gate" else (*SIM, *RELEASE)
    assert simulated_ovs(*words, *options, *ARGUMENTS[words[-1]]) == SHIPPED_OVS
    assert simulated_ovs(*words, *options, "--ovs", "3.5", *ARGUMENTS[words[-1]]) == "3.5"


def test_gate_simulates_shipped_ovs_for_release_from_init(simulated_ovs: Callable[..., str]) -> None:
    assert ovnswap("init", *RELEASE).exit_code == 0
    assert simulated_ovs("gate", *ARGUMENTS["gate"]) == SHIPPED_OVS


@pytest.mark.parametrize(
    ("stated", "ovs"), [("", "3.5"), ('kube-ovn = "v1.14.31"', "3.5"), ('kube-ovn = "v1.16.2"', SHIPPED_OVS)]
)
def test_gate_keeps_configured_ovs_unless_it_is_for_other_release(
    stated: str, ovs: str, simulated_ovs: Callable[..., str]
) -> None:
    Path("ovnswap.toml").write_text(f'[cluster]\novs = "3.5"\n{stated}\n')
    assert simulated_ovs("gate", *ARGUMENTS["gate"], *RELEASE) == ovs


@pytest.mark.parametrize(
    ("command", "ovs"),
    [
        (f"plan remove {OLD_NODE}", TODAY.ovs),
        (f"rehearse remove {OLD_NODE}", TODAY.ovs),
        (f"rehearse remove {OLD_NODE} --seed 7 --kube-ovn v1.14.31", SHIPPED_OVS),
        ("rehearse plan.md --no-faults --kube-ovn v1.14.31", SHIPPED_OVS),
        ("lab --seed 7 --kube-ovn v1.14.31 -- true", SHIPPED_OVS),
        (f"rehearse remove {OLD_NODE} --kube-ovn v1.14.31 --at 2:after:crash@{OLD_NODE}", SHIPPED_OVS),
        (f"rehearse remove {OLD_NODE} --kube-ovn v1.14.31 --replay-schedule '{DEFAULT_SCHEDULE}'", SHIPPED_OVS),
        ("rehearse remove.json --kube-ovn v1.14.31 --seed 7 --no-faults", SHIPPED_OVS),
        ("lab --kube-ovn v1.14.31 --game-day 7 -- true", SHIPPED_OVS),
    ],
)
def test_every_kind_of_run_simulates_shipped_ovs(command: str, ovs: str, simulated_ovs: Callable[..., str]) -> None:
    assert simulated_ovs(*shlex.split(command)) == ovs


@pytest.mark.parametrize("command", ["apply", "rehearse"])
def test_saved_plan_keeps_its_ovs_for_same_release(command: str, simulated_ovs: Callable[..., str]) -> None:
    assert ovnswap("plan", "remove", OLD_NODE, *RELEASE, "--ovs", "3.1", "-f", "plan.json").exit_code == 0
    assert simulated_ovs(command, "plan.json", *SIM) == simulated_ovs(command, "plan.json", *SIM, *RELEASE) == "3.1"
    assert simulated_ovs(command, "plan.json", *SIM, "--kube-ovn", "v1.16.2") == "3.5.4"


def test_plan_records_shipped_ovs() -> None:
    assert json.loads(ovnswap("plan", "remove", OLD_NODE, *RELEASE, "-o", "json").stdout)["lab"]["ovs"] == SHIPPED_OVS


def test_lab_from_input_prefers_ovs_that_input_shows(simulated_ovs: Callable[..., str]) -> None:
    Path("ovs.txt").write_text("$ ovsdb-server --version\novsdb-server (Open vSwitch) 3.1.2\n")
    command = ("rehearse", "remove", OLD_NODE, *PASTED, "--kube-ovn", "v1.12.28")
    replay = ("--seed", "7", "--no-faults")
    assert simulated_ovs(*command) == simulated_ovs(*command, *replay) == "3.1.5"
    assert simulated_ovs(*command, "ovs.txt") == simulated_ovs(*command, "ovs.txt", *replay) == "3.1.2"


def test_status_assumes_shipped_ovs_unless_input_shows_one() -> None:
    Path("ovs.txt").write_text("$ ovsdb-server --version\novsdb-server (Open vSwitch) 3.1.2\n")
    assumed = ovnswap("status", *PASTED, "--kube-ovn", "v1.13.15").stdout
    assert any("OVS is 3.3.5" in line for line in labeled(assumed, "assumed"))
    assert "OVS 3.3.5 has" in assumed
    shown = ovnswap("status", *PASTED, "ovs.txt", "--kube-ovn", "v1.13.15").stdout
    assert "OVS 3.1.2 has" in shown
    assert "3.3.5" not in shown
    assert "OVS " not in ovnswap("status", *PASTED).stdout


@pytest.mark.parametrize("files", [(), PASTED], ids=["default lab", "input files"])
def test_replay_command_of_game_day_keeps_shipped_ovs(
    files: tuple[str, ...], simulated_ovs: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    commands: list[str] = []
    monkeypatch.setattr(
        "harness.cli.commands.lab._run_practice_session", lambda *values: commands.append(values[-1]) or (0, 0)
    )
    sources = [word for name in files for word in ("--from", name)]
    result = ovnswap("lab", *sources, "--game-day", "--kube-ovn", "v1.12.28", "--", "true")
    assert commands, result.output
    assert simulated_ovs(*shlex.split(commands[0])[1:]) == "3.1.5"

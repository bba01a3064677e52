"""Tests that a lab has the newest examined releases, unless its input records others."""

import json
import shlex
import sys
from pathlib import Path

import pytest

from harness.cli.inputs import gate
from harness.cluster.spec import TODAY
from harness.errors import BadInput
from tests.support.cli import OLD_NODE, SIM, error_of, ovnswap
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

KUBERNETES = "Kubernetes {}.{}".format(*TODAY.kubernetes)
CURRENT_RELEASES = f"{KUBERNETES}, Kube-OVN {TODAY.kube_ovn}, OVS {TODAY.ovs}"
OLD_RELEASES = "Kubernetes 1.20, Kube-OVN v1.13.15, OVS 3.1"
REMOVE = ("rehearse", "remove", OLD_NODE)


@pytest.mark.parametrize(
    ("options", "releases"),
    [
        ("--no-faults", CURRENT_RELEASES),
        ("--no-faults --kubernetes 1.30", CURRENT_RELEASES.replace(KUBERNETES, "Kubernetes 1.30")),
        ("--no-faults --kubernetes 1.20 --kube-ovn v1.13.15 --ovs 3.1", OLD_RELEASES),
        ("--no-faults --kube-ovn v1.14.20", f"{KUBERNETES}, Kube-OVN v1.14.20, OVS 3.3.5"),
        ("--no-faults --seed 7", CURRENT_RELEASES),
        ("--at 2:after:crash@kube-ovn-control-plane", CURRENT_RELEASES),
        ("--replay-schedule 'tape/2; happy'", CURRENT_RELEASES),
        ("--replay-schedule 'tape/1; happy'", OLD_RELEASES),
    ],
)
def test_rehearsal_and_its_replay_command_use_same_software_versions(options: str, releases: str) -> None:
    first = ovnswap(*REMOVE, *shlex.split(options), "-o", "json")
    assert releases in first.stderr
    again = ovnswap(*shlex.split(json.loads(first.stdout)["replay"])[1:], "-o", "json")
    assert releases in again.stderr


def save_plan(path: Path, *options: str) -> str:
    assert ovnswap("plan", "remove", OLD_NODE, *SIM, *options, "-f", str(path)).exit_code == 0
    return str(path)


@pytest.mark.parametrize("command", ["rehearse --no-faults", "apply --backend sim"])
def test_saved_plan_supplies_software_versions_for_lab(tmp_path: Path, command: str) -> None:
    name, *more = command.split()
    plan = save_plan(tmp_path / "plan.json", "--kubernetes", "1.30", "--ovs", "3.5")
    result = ovnswap(name, plan, *more, env={"XDG_STATE_HOME": str(tmp_path)})
    assert result.exit_code == 0, result.stderr
    assert f"Kubernetes 1.30, Kube-OVN {TODAY.kube_ovn}, OVS 3.5," in result.stderr


@pytest.mark.parametrize("name", ["plan.md", "plan.sh"])
def test_export_supplies_software_versions_for_lab(tmp_path: Path, name: str) -> None:
    path = save_plan(tmp_path / name, "--kubernetes", "1.20", "--kube-ovn", "v1.13.15", "--ovs", "3.1")
    result = ovnswap("rehearse", path, "--no-faults")
    assert result.exit_code == 0, result.stderr
    assert OLD_RELEASES in result.stderr


@pytest.mark.parametrize("lab", ["1.30", {"kubernetes": "new", "kubeOvn": "", "ovs": ""}, {"kubernetes": 1.3}])
def test_saved_plan_with_invalid_releases_is_rejected(tmp_path: Path, lab: object) -> None:
    path = Path(save_plan(tmp_path / "plan.json"))
    path.write_text(json.dumps(json.loads(path.read_text()) | {"lab": lab}))
    assert mentions(error_of(ovnswap("rehearse", str(path), "--no-faults"), BadInput).seen, path)


def test_current_releases_decide_gate_for_procedure_and_export(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first = []
    monkeypatch.setattr(
        gate.GateInput, "run_gate", lambda _self, settings, *_: first.append(settings.profiles[0]) or sys.exit()
    )
    for subject in ("guarded:remove", save_plan(tmp_path / "plan.md")):
        ovnswap("gate", subject)
    assert first == [TODAY, TODAY]

"""The gate's verdicts on the projects in tests/data/pull_request_pairs, each with its table in ovnswap.toml."""

import json
import shutil
import tomllib

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, in_a_sandbox, needs_kubectl]

DIRECTORY = ROOT / "tests" / "data" / "pull_request_pairs"
PAIRS = tomllib.loads((DIRECTORY / "manifest.toml").read_text())
CLUSTER = '[cluster]\nkube-ovn = "v1.16.2"\nkubernetes = "1.34"\n'
UNSIMULATED = {"apply_helm_values": ("ovn-central.limits.memory", "OVN_DIR")}
"""The value that makes the gate inconclusive, in the correct procedure and in its twin."""


def run_gate(name, directory, monkeypatch, *, is_twin):
    pair = PAIRS[name]
    shutil.copytree(DIRECTORY / name, directory, dirs_exist_ok=True)
    (directory / "ovnswap.toml").write_text(f'{CLUSTER}[procedures."{pair["procedure"]}"]\n{pair["table"]}')
    if is_twin:
        text = (directory / pair["file"]).read_text()
        assert text.count(pair["old"]) == 1
        (directory / pair["file"]).write_text(text.replace(pair["old"], pair["new"]))
    monkeypatch.chdir(directory)
    options = ("--verb", "all", "--runs", "1", "--jobs", "1", "--replays", "0", "-o", "json")
    return ovnswap("gate", pair["procedure"], *options)


@pytest.mark.parametrize("is_twin", [False, True], ids=["correct", "twin"])
@pytest.mark.parametrize("name", [name for name, pair in PAIRS.items() if not pair["needs_fault"]])
def test_gate_never_passes_twin_or_fails_correct_procedure(name, is_twin, tmp_path, monkeypatch):
    result = run_gate(name, tmp_path, monkeypatch, is_twin=is_twin)
    if name in UNSIMULATED:
        assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
        assert UNSIMULATED[name][is_twin] in result.stdout
    else:
        assert result.exit_code == (ExitCode.FAILED if is_twin else ExitCode.OK), result.output


def test_restart_of_two_members_is_reported_as_exposure(tmp_path, monkeypatch):
    """This twin keeps quorum unless a third member fails. P2 attributes that loss to the fault."""
    exposures = []
    for is_twin in (False, True):
        result = run_gate("restart_members", tmp_path / str(is_twin), monkeypatch, is_twin=is_twin)
        (subject,) = json.loads(result.stdout)["subjects"]
        assert (result.exit_code, subject["way"]) == (ExitCode.OK, "played")
        exposures.append(sum(exposure["seconds"] for exposure in subject["exposure"]))
    assert exposures[0] == 0 < exposures[1]

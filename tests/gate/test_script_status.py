"""Tests for ``ovnswap status`` in scripts and runbooks."""

import json

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, versions=V1_16_2)
NODES = SPEC.node_names()
EXECUTION_METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=in_a_sandbox)]
NODE_LOSS = (PlannedFault(0, Position.BEFORE, "node-loss", NODES[1]),)
RESTART = f"kubectl -n kube-system delete pod -l app=ovn-central --field-selector spec.nodeName={NODES[2]}"


def write(tmp_path, commands: str, name: str = "restart.sh"):
    (path := tmp_path / name).write_text(f"```bash\n{commands}\n```\n" if name.endswith(".md") else f"{commands}\n")
    return path


@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
def test_status_follows_reboot(tmp_path, execution_method: str) -> None:
    check = "ovnswap status --backend kube --context prod >/tmp/out; head -n 1 /tmp/out"
    commands = f"set -e; {check}; ssh {NODES[1]} reboot >/dev/null 2>&1 || true; sleep 50; {check}; sleep 200; {check}"
    run = run_script(write(tmp_path, commands), SPEC, execution_method=execution_method)
    assert (run.code, run.refused) == (0, ())
    assert [line.partition(" to work")[0] for line in run.output.splitlines()] == ["safe", "NOT safe", "safe"]


@pytest.mark.parametrize(("faults", "code", "tolerates"), [((), 0, 1), (NODE_LOSS, 3, 0)])
def test_json_and_exit_code_describe_lab(tmp_path, faults, code: int, tolerates: int) -> None:
    run = run_script(write(tmp_path, "kubectl ovnswap status -o json --exit-code"), SPEC, faults)
    status = json.loads(run.output)
    assert (run.code, status["inOrder"]) == (code, code == 0)
    assert [database["tolerates"] for database in status["databases"]] == [tolerates] * 2


def test_status_reports_change_that_apply_could_not_finish(tmp_path) -> None:
    commands = f"ovnswap apply remove {NODES[2]} --backend kube --yes >/dev/null\novnswap status -o json"
    run = run_script(write(tmp_path, commands), SPEC, [PlannedFault(3, Position.AFTER, "node-loss", NODES[1])])
    assert json.loads(run.output)["change"]["command"] == "ovnswap resume"


@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
@pytest.mark.parametrize(("faults", "changes"), [((), 1), (NODE_LOSS, 0)])
def test_operator_stops_if_status_fails(tmp_path, faults, changes: int, execution_method: str) -> None:
    path = write(tmp_path, f"ovnswap status --backend kube --exit-code\n{RESTART}", "restart.md")
    run = run_script(path, SPEC, faults, execution_method=execution_method)
    assert (len(run.changes), run.has_lost_quorum, run.refused) == (changes, False, ())


@pytest.mark.parametrize("argument", ["cluster.txt", "--watch", "--output prometheus"])
def test_unsupported_argument_is_not_ignored(tmp_path, argument: str) -> None:
    with pytest.raises(BadInput, match=argument):
        run_script(write(tmp_path, f"ovnswap status --exit-code {argument}"), SPEC, execution_method=INTERPRETED)


def test_status_of_temporary_lab_fails(tmp_path) -> None:
    assert run_script(write(tmp_path, "ovnswap status --exit-code --backend sim"), SPEC).code == 2


@pytest.mark.parametrize("name", ["restart.sh", "restart.md"])
def test_gate_and_lint_pass_file_that_prints_status(tmp_path, name: str) -> None:
    path = str(write(tmp_path, f"ovnswap status -v\n{RESTART}\nsleep 60\novnswap status --backend kube", name))
    result = ovnswap("gate", path, "--members", "3", "--faults", "stop", "--runs", "1", "--jobs", "1", "--replays", "0")
    assert result.exit_code == 0, result.output
    result = ovnswap("lint", path)
    assert result.exit_code == 0, result.output

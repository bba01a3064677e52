"""Tests that a plan's printed commands work in a plain shell and make the same changes as the plan's script."""

import re
from contextlib import closing
from itertools import groupby
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.executors import create
from harness.export.commands import step_commands
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.runbooks.execution import script_run
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_17_6)
*_, OLD_NODE, SPARE = SPEC.node_names()
REQUESTS = {
    "remove": PlanRequest("guarded", "remove", OLD_NODE),
    "add": PlanRequest("guarded", "add", SPARE),
    "replace": PlanRequest("guarded", "replace", OLD_NODE, SPARE),
}
SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
OPERATOR_WAIT = "sleep 20"
"""A pause that stands in for an operator who waits until a step has finished."""
PROLOGUE = r"""
person() { case $1 in On\ *) node=${1#On }; ssh "${node%%,*}" "${1#*run:  }" ;; esac; }
# Avoid the requests that the built-in shell does not support, because the script takes minutes in the sandbox.
pin_cluster() { :; }; verify_cluster() { :; }; pinned() ( "$@" ); check_permissions() { :; }; check_lock() { :; }
kubectl() { case $* in
  version) echo 'Server Version: v1.20.0' ;;
  *' get deployment,daemonset '*) shift 4 && k get deployment "$@" && k get daemonset "$@" ;;
  *) command kubectl "$@" ;;
esac; }
next=1
"""


def run_and_list_changes(path: Path, text: str, method: str) -> list[str]:
    """Run a script and return its changes, with consecutive duplicates merged.

    Backups, leadership transfers and requests for pods or Leases are ignored, because the two forms of a plan may
    differ in them.
    """
    path.write_text(text, encoding="utf-8")
    run = script_run.run_script(path, SPEC, execution_method=method)
    assert (run.code, run.failures) == (0, ()), run.output[-3000:]
    kicks = (
        re.sub(r"exec in ovn-central-\S+: .*cluster/kick (\S+) .*", r"kick \1", change.what) for change in run.changes
    )
    relevant = (
        request.removesuffix("/scale")
        for request in kicks
        if not re.search(r"exec in ovn-central|/pods/|/leases", request)
    )
    return [request for request, _ in groupby(relevant)]


@pytest.mark.sampled("plans typed in a lab", 3)
@pytest.mark.skipif(bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}")
@needs_kubectl
@pytest.mark.parametrize("verb", REQUESTS)
def test_printed_plan_commands_make_same_changes_as_exported_script(verb: str, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("harness.shell.interpreter.WORK_BUDGET", 10**9)  # A replacement exceeds the default.
    with closing(create("sim", SPEC)) as lab:
        view = lab.view()
        plan = build_plan(REQUESTS[verb], view, lab.files)
    commands = []
    for lines in step_commands(plan.steps, view):
        for line in lines:
            node = re.match(r"on ([^ ,]+)", line.manual_reason)
            commands += [f"ssh {node[1]} '{line.command}'" if node else line.command, OPERATOR_WAIT]
    manual_changes = run_and_list_changes(tmp_path / "typed.sh", "\n".join(commands), script_run.SANDBOX)
    script = render_script(plan, plan.forecast(view), view).replace("\nnext=${1:-1}\n", PROLOGUE)
    assert manual_changes == run_and_list_changes(tmp_path / "plan.sh", script, script_run.INTERPRETED)

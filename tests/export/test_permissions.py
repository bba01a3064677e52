"""The roles in ``ci/rbac.yaml`` allow every request of an export, and ``plan.sh`` checks them before it starts."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.commands import step_commands
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from tests.support.backups import write_backup
from tests.support.export_requests import find_requests, list_granted
from tests.support.truth.console import ShellResult
from tests.support.truth.rollbacks import Change, Trial, render
from tests.support.truth.terminal import Terminal
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
ROLES = ("ovnswap-observe", "ovnswap-operate")
CURRENT, OLD = Versions((1, 36), "v1.16.2", "3.5.4"), Versions((1, 20), "v1.11.20", "2.17.9")
REQUESTS = {
    "remove": (PlanRequest("guarded", "remove", B), ()),
    "add": (PlanRequest("guarded", "add", D), ()),
    "replace": (PlanRequest("guarded", "replace", B, D), ()),
    "replace-dead": (PlanRequest("guarded", "replace", B, D), (Fault(FaultKind.NODE_DOWN, (B,)),)),
    "documented": (PlanRequest("documented", "replace", B, D), ()),
    "repair": (PlanRequest("guarded", "repair", B), (Fault(FaultKind.NB_DAMAGED, (B,)), Fault(FaultKind.CRASH, (B,)))),
    "recover": (PlanRequest("guarded", "recover", "", gone=(B, C)), (Fault(FaultKind.NODE_DOWN, (B, C)),)),
    "restore": (PlanRequest("guarded", "restore", ""), ()),
    "retire": (PlanRequest("guarded", "remove", B, from_kubernetes=True), ()),
}


def build_exports(name: str, versions: Versions, directory: Path) -> tuple[str, str]:
    """Return the script and the printed commands."""
    request, faults = REQUESTS[name]
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=versions))) as lab:
        if name == "restore":
            request = PlanRequest("guarded", "restore", str(write_backup(directory / "ovnnb_db.db.backup")))
        for fault in faults:
            assert lab.inject(fault)
        lab.sleep(120)
        view = lab.view()
        plan = build_plan(request, view, lab.files)
    assert not plan.refusals
    commands = "\n".join(line.command for lines in step_commands(plan.steps, view) for line in lines)
    return render_script(plan, plan.forecast(view), view), commands


@pytest.mark.parametrize("versions", [CURRENT, OLD], ids=["current", "old"])
@pytest.mark.parametrize("name", REQUESTS)
def test_roles_allow_every_request_of_export(name: str, versions: Versions, tmp_path: Path) -> None:
    granted = list_granted(*ROLES, *["ovnswap-retire"] * (name == "retire"))
    script, commands = build_exports(name, versions, tmp_path)
    for code in (script, commands):
        assert "create pods/exec" in find_requests(code)
        assert find_requests(code) - granted == set()
    checked = {
        entry.removesuffix("@cluster").replace(":", " ")
        for entry in " ".join(re.findall(r'(?m)^permissions="\$permissions (.*)"', script)).split()
    }
    assert checked <= granted
    changes = {request for request in find_requests(script) if request.startswith(("patch", "delete", "create"))}
    assert {request for request in changes - checked if "leases" not in request} == set()


def test_find_requests_reports_scale_subresource_and_unknown_command() -> None:
    assert "patch deployments.apps/scale" in find_requests("k scale deployment ovn-central --replicas=2")
    with pytest.raises(KeyError):
        find_requests("kubectl taint node db-1 key:NoSchedule")


@pytest.mark.parametrize("name", [name for name in REQUESTS if name != "documented"])
def test_export_names_container_in_every_command(name: str, tmp_path: Path) -> None:
    for export in build_exports(name, CURRENT, tmp_path):
        code = re.sub(r"(?m)\\\n *|^ *#.*\n", "", export)
        commands = re.findall(r"\b(?:kubectl|k) (?:set env|logs|exec) [-\"'$d][^\n]*", code)
        assert commands
        assert [command for command in commands if " -c " not in command.partition(" -- ")[0]] == []


class RestrictedTerminal(Terminal):
    """A terminal whose kubectl is denied each command that contains ``denied``."""

    denied = answer = ""

    def _run_request(self, arguments: list[str]) -> ShellResult:
        if self.denied and self.denied in " ".join(arguments):
            return ShellResult(1, f"{self.answer}\n")
        return super()._run_request(arguments)


def run_script(directory: Path, denied: str, answer: str) -> tuple[int, str, bool]:
    """Run the script through its first phase. Return its exit code, its output and whether it changed the cluster."""
    with closing(Trial(Change("replace", 3, 36), 1, directory)) as trial:
        script = render(trial, render_script)
        (directory / "plan.sh").write_text(script[: script.index("\n# 8. ")])
        with RestrictedTerminal(trial.lab, directory) as terminal:
            terminal.denied, terminal.answer = denied, answer
            code = terminal.run(["sh", "plan.sh"])
        assert terminal.unknown == []
        return code, terminal.screen, trial.lab.kube.deployments[CENTRAL].generation > 1 or bool(trial.lab.notes)


@pytest.mark.parametrize(
    ("denied", "answer", "message"),
    [
        ("can-i patch deployments.apps --subresource=scale", "no", "patch deployments.apps/scale"),
        ("can-i patch nodes --all-namespaces", "no - RBAC: role not found", "patch nodes"),
        ("can-i", "Unable to connect to the server", "Unable to connect"),
    ],
)
def test_script_stops_before_first_change_without_permission(denied, answer, message, tmp_path: Path) -> None:
    code, screen, has_changed = run_script(tmp_path, denied, answer)
    assert (code, has_changed) == (1, False)
    assert message in screen


@pytest.mark.parametrize(("denied", "warnings"), [("", 0), ("annotate lease", 1), ("create -f", 1)])
def test_script_warns_once_if_it_cannot_record_progress(denied: str, warnings: int, tmp_path: Path) -> None:
    code, screen, has_changed = run_script(tmp_path, denied, "Error from server (Forbidden)")
    assert (code, has_changed) == (0, True)
    assert screen.count("failed to record the progress") == warnings

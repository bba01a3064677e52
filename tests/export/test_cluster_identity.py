"""Exported scripts, runbooks and printed commands change only the cluster that their plan was created for."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.spec import ClusterSpec
from harness.export.markdown import render_runbook
from harness.export.script import render_script, required_functions
from harness.procedures.plan import ClusterFingerprint, Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.tape import Tape
from tests.support.cli import SIM, ovnswap
from tests.support.truth.console import ShellResult
from tests.support.truth.lab import Lab
from tests.support.truth.plan_script import BASH
from tests.support.truth.two_clusters import TwoClusterTerminal, create_other_lab, read_uid

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_17_6)
FIRST, SECOND, THIRD, SPARE = SPEC.node_names()
REPLACE = PlanRequest("guarded", "replace", THIRD, SPARE)
REMOVE = PlanRequest("guarded", "remove", THIRD)
OTHER_NODES = tuple((f"west{number}", f"172.18.7.{number}") for number in range(1, 5))
WRONG, UNVERIFIED = "NOT DONE: wrong cluster", "NOT DONE: cannot verify the cluster"
FORBIDDEN = ShellResult(1, "Error from server (Forbidden): namespaces is forbidden\n")


def create_lab(spec: ClusterSpec = SPEC) -> Lab:
    lab = Lab(spec, Tape(seed=3))
    inject_initial_faults(lab, spec)
    lab.sleep(60.0)
    return lab


def create_plan(lab: Lab, known: str, request: PlanRequest = REPLACE) -> tuple[Plan, ClusterView]:
    """Return a plan and its view. ``known`` is what the input shows of the cluster: "uid", "raft" or "nothing"."""
    view = lab.view()
    plan = build_plan(request, view, lab.files)
    assert not plan.refusals
    if known == "nothing":
        reports = (replace(item, status=item.status and replace(item.status, cluster_id=None)) for item in view.reports)
        view = replace(view, reports=tuple(reports))
    return replace(plan, bound=ClusterFingerprint.from_view(view, read_uid(lab) if known == "uid" else "")), view


def write_script(path: Path, lab: Lab, known: str, request: PlanRequest = REPLACE) -> str:
    plan, view = create_plan(lab, known, request)
    text = render_script(plan, plan.forecast(view), view)
    (path / "plan.sh").write_text(text)
    return text


def find_step(script: str, command: str) -> str:
    """Return the number of the last step that contains ``command``."""
    return re.findall(rf"(?m)^step (\d+) .*{command}", script.replace("\\\n", ""))[-1]


def changes(calls: list[list[str]]) -> list[str]:
    """Return the calls other than reads of objects, of permissions and of the Raft status."""
    read_only = r"(-n \S+ )?(get|auth can-i) |.* cluster/status "
    return [line for line in map(" ".join, calls) if not re.match(read_only, line)]


@pytest.mark.core
@pytest.mark.parametrize("known", ["uid", "raft"])
@pytest.mark.parametrize("resumed", [False, True], ids=["first-step", "resumed"])
@pytest.mark.parametrize("nodes", [(), OTHER_NODES], ids=["same-names", "other-names"])
def test_script_changes_nothing_in_other_cluster(known: str, resumed: bool, nodes: tuple, tmp_path: Path) -> None:
    lab = create_lab()
    script = write_script(tmp_path, lab, known)
    with TwoClusterTerminal(lab, create_other_lab(nodes), tmp_path, "other") as terminal:
        code = terminal.run(["sh", "plan.sh", find_step(script, "OVN_DB_IPS=") if resumed else "1"])
    assert changes(terminal.other_calls) == []
    assert (code, WRONG in terminal.screen) == (1, True)
    assert list((tmp_path / "tmp").iterdir()) == []


@pytest.mark.parametrize("request_", [replace(REMOVE, procedure="documented"), REMOVE], ids=["documented", "guarded"])
def test_pasted_script_changes_nothing_in_other_cluster(request_: PlanRequest, tmp_path: Path) -> None:
    """An interactive shell does not exit after the failed check, so every step must refuse to run."""
    lab = create_lab()
    script = write_script(tmp_path, lab, "uid", request_)
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, "other") as terminal:
        terminal.run(BASH, [script, "next=4; step 4 title kubectl scale deployment ovn-central --replicas=9"])
    assert changes(terminal.other_calls) == []
    assert WRONG in terminal.screen


@pytest.mark.parametrize("pasted", [False, True], ids=["run", "pasted"])
def test_script_finishes_on_its_cluster_after_context_switch(pasted: bool, tmp_path: Path) -> None:
    lab = create_lab()
    script = write_script(tmp_path, lab, "raft", REMOVE)
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, "planned") as terminal:
        terminal.before_call = lambda line: terminal.use_context("other") if " label " in line else None
        pieces = [script, 'echo "own kubeconfig: ${KUBECONFIG-unset}"']
        assert (terminal.run(BASH, pieces) if pasted else terminal.run(["sh", "plan.sh"])) == 0
    assert (tmp_path / "kubeconfig").read_text() == "other"
    assert terminal.other_calls == []
    assert [len(health.member_hosts(lab.view(), database)) for database in DATABASES] == [2, 2]
    assert not pasted or "own kubeconfig: unset" in terminal.screen
    assert list((tmp_path / "tmp").iterdir()) == []


@pytest.mark.parametrize("known", ["uid", "raft"])
def test_script_stops_if_pinned_address_leads_to_other_cluster(known: str, tmp_path: Path) -> None:
    """A tunnel or a DNS name is redirected between two steps. The script must not record its stop there either."""
    lab, other = create_lab(), create_other_lab()
    write_script(tmp_path, lab, known)
    with TwoClusterTerminal(lab, other, tmp_path, "planned") as terminal:

        def redirect(line: str) -> None:
            if "metadata.uid" in line and lab.notes:
                terminal.labs["planned"] = other

        terminal.before_call = redirect
        code = terminal.run(["sh", "plan.sh"])
    assert changes(terminal.other_calls) == []
    assert (code, WRONG in terminal.screen) == (1, True)


@pytest.mark.parametrize("reply", [FORBIDDEN, ShellResult(0, "")], ids=["forbidden", "empty"])
@pytest.mark.parametrize("successes", [0, 1], ids=["at-start", "before-step"])
def test_script_stops_if_uid_cannot_be_read(reply: ShellResult, successes: int, tmp_path: Path) -> None:
    lab, replies = create_lab(), [None] * successes
    script = write_script(tmp_path, lab, "uid")
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, "planned") as terminal:
        terminal.before_call = lambda line: (replies.pop() if replies else reply) if "metadata.uid" in line else None
        code = terminal.run(["sh", "plan.sh", find_step(script, "OVN_DB_IPS=")])
    assert changes(terminal.calls) == []
    assert (code, UNVERIFIED in terminal.screen) == (1, True)


def test_script_stops_if_kubeconfig_cannot_be_copied(tmp_path: Path) -> None:
    lab = create_lab()
    write_script(tmp_path, lab, "uid")
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, "planned") as terminal:
        (tmp_path / "tmp").rmdir()
        assert terminal.run(["sh", "plan.sh"]) == 1
    assert terminal.calls == []


def test_script_without_identity_runs_only_on_cluster_that_operator_names(tmp_path: Path) -> None:
    lab, other = create_lab(), create_other_lab()
    write_script(tmp_path, lab, "nothing")
    with TwoClusterTerminal(lab, other, tmp_path, "planned") as terminal:
        # The variable may be left over from work on any cluster, so it does not name this plan's cluster.
        assert terminal.run(["env", f"OVNSWAP_ALLOW_CLUSTER={read_uid(lab)}", "sh", "plan.sh"]) == 1
        assert re.search(rf"{UNVERIFIED}.*sh plan\.sh 1 UID", terminal.screen)
        for wrong_uid in (read_uid(other), "*", "$(touch hit)"):
            assert terminal.run(["sh", "plan.sh", "1", wrong_uid]) == 1
        assert changes(terminal.calls) == []
        assert terminal.run(["sh", "plan.sh", "1", read_uid(lab)], go=0) == 130
    assert terminal.screen.endswith(f"sh plan.sh 4 {read_uid(lab)}\r\n")
    assert not (tmp_path / "hit").exists()


@pytest.mark.parametrize("known", ["uid", "raft"])
def test_uid_argument_does_not_override_identity_of_plan(known: str, tmp_path: Path) -> None:
    lab, other = create_lab(), create_other_lab()
    write_script(tmp_path, lab, known)
    with TwoClusterTerminal(lab, other, tmp_path, "other") as terminal:
        assert terminal.run(["sh", "plan.sh", "1", read_uid(other)]) == 1
    assert changes(terminal.other_calls) == []


def test_script_accepts_practice_lab_but_no_other_cluster_from_its_shell(tmp_path: Path) -> None:
    lab, other = create_lab(), create_other_lab()
    write_script(tmp_path, lab, "uid")
    with TwoClusterTerminal(lab, other, tmp_path, "other") as terminal:
        assert terminal.run(["env", "OVNSWAP_LAB_UID=0123", "sh", "plan.sh"]) == 1
        assert changes(terminal.other_calls) == []
        assert terminal.run(["env", f"OVNSWAP_LAB_UID={read_uid(other)}", "sh", "plan.sh"], go=0) == 130


@pytest.mark.parametrize("known", ["uid", "raft"])
def test_recovery_resumes_only_on_its_cluster_after_raft_ids_have_changed(known: str, tmp_path: Path) -> None:
    lab = create_lab(replace(SPEC, begin=(("wipe", SECOND), ("wipe", THIRD))))
    old_ids = {lab.view().cluster_id(database) for database in DATABASES}
    script = write_script(tmp_path, lab, known, PlanRequest("guarded", "recover", "", gone=(SECOND, THIRD)))
    assert known == "uid" or all(cluster_id in script for cluster_id in old_ids)
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, "planned") as terminal:

        def resume_command() -> list[str]:
            return re.findall(r"run: (sh plan\.sh [^\r]*)", terminal.screen)[-1].split()

        assert terminal.run(["sh", "plan.sh"], go=3) == 130
        assert not any(lab.machines.servers(db) for db in DATABASES), "the first stop should find no server running"
        terminal.interrupt_after = "sb-cluster-state-reset"
        assert terminal.run(resume_command()) == 130
        assert not old_ids & {lab.view().cluster_id(database) for database in DATABASES}
        command = resume_command()
        terminal.use_context("other")
        assert (terminal.run(command), terminal.run(command[:3])) == (1, 1)
        terminal.use_context("planned")
        assert terminal.run(command) == 0
    assert changes(terminal.other_calls) == []
    assert health.all_problems(lab.view()) == []


@pytest.mark.parametrize("context", ["planned", "other"])
@pytest.mark.parametrize("call", ["check_strategy", "person_runs Run 'kubectl patch deployment ovn-central -p {}'"])
def test_command_printed_by_script_runs_only_on_its_cluster(context: str, call: str, tmp_path: Path) -> None:
    lab = create_lab()
    stubs = f'ns=kube-system verified_uid={read_uid(lab)}\ncentral() {{ echo 1/1; }}\nperson() {{ say "$1"; }}'
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, context) as terminal:
        terminal.run(["sh", "-c", f"{required_functions([call])}\n{stubs}\n{call}"])
        terminal.run(["sh", "-c", re.findall(r"(?:Fix|Run): ([^\r]*)", terminal.screen)[0]])
    assert len(changes(terminal.calls)) == (context == "planned")


def read_runbook_check(lab: Lab, known: str) -> str:
    plan, view = create_plan(lab, known)
    return re.findall(r"(?s)```bash\n(.*?)```", render_runbook(plan, plan.forecast(view), view))[0]


CHANGE = "kubectl scale deployment ovn-central -n kube-system --replicas=4"


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("known", ["uid", "raft", "nothing"])
@pytest.mark.parametrize("context", ["planned", "other"])
def test_runbook_check_pins_its_cluster_and_blocks_any_other(
    shell: str, known: str, context: str, tmp_path: Path
) -> None:
    lab = create_lab()
    text = f"{read_runbook_check(lab, known)}echo other >kubeconfig\n{CHANGE}"
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, context) as terminal:
        terminal.run([shell, "-c", text])
    passes = context == "planned" and known != "nothing"
    assert changes(terminal.other_calls) == []
    assert len(changes(terminal.calls)) == passes
    assert ("cluster verified" in terminal.screen, "STOP" in terminal.screen) == (passes, not passes)


@pytest.mark.parametrize(
    ("known", "old", "new"), [("nothing", "<UID>", "{}"), ("raft", "grep -wF", "grep -wF -e {}")], ids=["none", "raft"]
)
def test_runbook_check_accepts_uid_from_operator_if_no_server_runs(
    known: str, old: str, new: str, tmp_path: Path
) -> None:
    lab = create_lab()
    check = read_runbook_check(lab, known)
    with TwoClusterTerminal(lab, create_other_lab(), tmp_path, "planned") as terminal:
        terminal.before_call = lambda line: FORBIDDEN if " exec " in line else None
        assert terminal.run(["sh", "-c", check + CHANGE]) != 0
        assert terminal.run(["sh", "-c", check.replace(old, new.format(read_uid(lab))) + CHANGE]) == 0


@pytest.mark.parametrize("options", [("--commands",), ("--procedure", "documented")], ids=["guarded", "documented"])
def test_printed_commands_start_with_check_of_runbook(options: tuple[str, ...]) -> None:
    runbook = ovnswap("plan", "remove", THIRD, *SIM, *options, "-o", "md").stdout
    check = re.findall(r"(?s)```bash\n(.*?)```", runbook)[0].splitlines()
    printed = ovnswap("plan", "remove", THIRD, *SIM, *options).stdout.partition("\nVERIFY THE CLUSTER\n")[2]
    assert "config view" in check[1]
    assert re.findall(r"(?m)^    (.*)", printed)[: len(check)] == check


def test_cluster_check_in_printed_commands_does_not_affect_lint_or_rehearsal(tmp_path: Path) -> None:
    printed, path = ovnswap("plan", "remove", THIRD, *SIM, "--procedure", "documented").stdout, tmp_path / "plan.txt"
    without_check = re.sub(r"(?ms)^VERIFY .*?^    }$", lambda match: "\n" * match[0].count("\n"), printed)
    assert without_check != printed
    results = []
    for text in (printed, without_check):
        path.write_text(text)
        results.append((ovnswap("lint", str(path)).stdout, ovnswap("rehearse", str(path), "--no-faults").exit_code))
    assert results[0] == results[1]


@pytest.mark.parametrize("known", ["uid", "raft", "nothing"])
def test_lint_accepts_runbook_check_but_no_command_added_to_it(known: str, tmp_path: Path) -> None:
    lab, path = create_lab(), tmp_path / "plan.md"
    plan, view = create_plan(lab, known)
    text = render_runbook(plan, plan.forecast(view), view)
    completed = text.replace("'<UID>'", f"'{read_uid(lab)}'").replace("| grep -wF", f"| grep -wF -e {read_uid(lab)}")
    for accepted in (text, completed):
        path.write_text(accepted)
        assert ovnswap("lint", str(path)).exit_code == 0
    path.write_text(text.replace('>"$pinned" &&', f'>"$pinned" && {CHANGE} &&'))
    assert "NOT-UNDERSTOOD" in ovnswap("lint", str(path)).output

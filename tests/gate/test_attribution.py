"""Tests that a script's failure names the change that did the harm, and that its fix describes the same failure."""

from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.gate.script_evaluation import explain_script_failure
from harness.invariants.base import find_invariant_id
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.result import INTERPRETED, ScriptRun
from harness.runbooks.execution.script_run import run_script
from harness.runner.explain import remedies

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
FIRST, SECOND, THIRD, SPARE = SPEC.node_names()
K = "kubectl -n kube-system"
NOTE = f"kubectl annotate node {FIRST} --overwrite example.org/ticket=7"
GIVE_UP = "kubectl get node | grep -q rack9 || exit 3"
KICK_NB = f"kubectl ko nb kick 'tcp:[{SPEC.address(THIRD)}]:6643'"
KICK_SB = f"kubectl ko sb kick 'tcp:[{SPEC.address(THIRD)}]:6644'"
CLEAR = f"ssh {THIRD} rm /etc/origin/ovn/ovnnb_db.db /etc/origin/ovn/ovnsb_db.db"
WIPE = f"ssh {THIRD} 'rm /etc/origin/ovn/*'"  # Without its saved Raft header, the server gets a new ID.
pytestmark = pytest.mark.slow


def delete(node: str) -> str:
    return f"{K} delete pod -l app=ovn-central --field-selector spec.nodeName={node} --wait=false"


def set_clients(*nodes: str) -> str:
    return f"{K} set env deploy/kube-ovn-controller OVN_DB_IPS={','.join(map(SPEC.address, nodes))}"


def run(tmp_path: Path, *lines: str, spec: ClusterSpec = SPEC) -> ScriptRun:
    (path := tmp_path / "job.sh").write_text("\n".join([*lines, ""]))
    return run_script(path, spec, execution_method=INTERPRETED)


HARMFUL_SCRIPTS = {
    "two stops in one second": ((delete(SECOND), delete(THIRD), NOTE), 2, remedies.DELETE_ONE_POD),
    "two reboots": ((f"ssh {SECOND} reboot", f"ssh {THIRD} reboot", NOTE), 2, remedies.CHECK_BEFORE_STOP),
    "scale down": ((f"{K} scale deploy ovn-central --replicas=1", NOTE, "sleep 5", GIVE_UP), 1, remedies.SCALE_IN),
    "files of member": ((NOTE, CLEAR, NOTE), 2, remedies.BY_PROPERTY["P5"]),
    "restart after wipe": ((WIPE, delete(THIRD), "sleep 90", delete(SECOND)), 1, remedies.DELETE_FILES_LAST),
    "restarts beside wipe": ((WIPE, delete(FIRST), delete(SECOND)), 3, remedies.DELETE_ONE_POD),
    "node of member": ((f"kubectl delete node {THIRD}", NOTE), 1, remedies.BY_PROPERTY["P15"]),
    "kick from nb only": ((KICK_NB, "sleep 20", NOTE, CLEAR), 1, remedies.KICK_FROM_BOTH),
    "failed kick": ((KICK_NB, "sleep 20", "kubectl ko sb kick ffff", NOTE), 3, remedies.CHECK_KICK),
    "unfinished removal": (
        (KICK_NB, "sleep 9", KICK_SB, "sleep 20", NOTE),
        3,
        remedies.finish_removal(has_label=True, has_replica=True),
    ),
    "removal without label": (
        (KICK_NB, "sleep 9", KICK_SB, f"kubectl label node {THIRD} kube-ovn/role-", "sleep 20"),
        4,
        remedies.finish_removal(has_label=False, has_replica=True),
    ),
    "power off": ((f"ssh {THIRD} poweroff", NOTE, "sleep 30", GIVE_UP), 1, remedies.RESTART_OR_KICK),
    "lost label": (
        (f"kubectl label node {THIRD} kube-ovn/role-", delete(THIRD), NOTE),
        1,
        remedies.KEEP_MEMBER_STARTABLE,
    ),
    "pod without node": ((f"{K} scale deploy ovn-central --replicas=4", NOTE, GIVE_UP), 1, remedies.MATCH_REPLICAS),
    "wrong list": ((set_clients(FIRST, SECOND), NOTE), 1, remedies.FOR_END_STATE["set_env"]),
    "wrong list and exit": ((set_clients(SPARE), NOTE, GIVE_UP), 1, remedies.FOR_END_STATE["set_env"]),
    "left paused": ((f"{K} rollout pause deploy/ovn-central", NOTE), 1, remedies.FOR_END_STATE["pause"]),
}


@pytest.mark.parametrize("name", HARMFUL_SCRIPTS)
def test_failure_names_harmful_change_and_its_fix(tmp_path: Path, name: str) -> None:
    lines, line, remedy = HARMFUL_SCRIPTS[name]
    result = run(tmp_path, *lines)
    explanation = explain_script_failure(result)
    assert explanation is not None
    assert (result.line, explanation.fix) == (line, remedy.text), explanation
    assert any(event.text.startswith(f"line {line}: ") for event in explanation.events)
    assert not result.has_given_up


@pytest.mark.parametrize(
    "change",
    [NOTE, f"{K} rollout pause deploy/ovn-central", set_clients(FIRST, SECOND, THIRD, SPARE)],
    ids=["unrelated", "pause", "clients first"],
)
def test_script_that_exits_without_harm_is_blamed_at_failing_command(tmp_path: Path, change: str) -> None:
    result = run(tmp_path, change, GIVE_UP)
    assert (result.line, result.has_given_up, explain_script_failure(result)) == (2, True, None)


def test_reboot_by_script_is_not_reported_as_injected_fault(tmp_path: Path) -> None:
    result = run(tmp_path, f"ssh {SECOND} reboot", f"ssh {THIRD} reboot")
    assert find_invariant_id(result.problems[0]) == "P1"
    assert result.evidence is not None
    assert result.evidence.list_faults(result.evidence.end.at) == []


@pytest.mark.parametrize("sets_list_first", [False, True])
def test_fix_for_deleted_database_is_given_only_if_run_shows_deletion(tmp_path: Path, sets_list_first: bool) -> None:
    # The paused rollout keeps the old list in the running pods.
    set_list = f"{K} set env deploy/ovn-central NODE_IPS={SPEC.address(FIRST)},{SPEC.address(SECOND)}"
    first = [f"{K} rollout pause deploy/ovn-central", set_list] if sets_list_first else []
    (path := tmp_path / "job.sh").write_text("\n".join([*first, KICK_NB, "sleep 30", ""]))
    spec = replace(SPEC, versions=replace(SPEC.versions, kube_ovn="v1.15.9"))
    result = run_script(path, spec, execution_method=INTERPRETED)
    assert explain_script_failure(result).fix == remedies.UPDATE_LIST_BEFORE_KICK.text
    others = tuple(action for action in result.container_actions if "deletes" not in action.description)
    assert 0 < len(others) < len(result.container_actions)
    assert (
        explain_script_failure(replace(result, container_actions=others)).fix != remedies.UPDATE_LIST_BEFORE_KICK.text
    )


@pytest.mark.parametrize(("checked", "fix"), [(THIRD, ""), (FIRST, remedies.CHECK_BEFORE_STOP.text)])
def test_check_is_advised_only_if_script_did_not_check_stopped_node(tmp_path: Path, checked: str, fix: str) -> None:
    result = run(tmp_path, f"ovnswap check stop {checked}", f"ssh {SECOND} reboot", f"ssh {THIRD} reboot")
    assert explain_script_failure(result).fix == fix


@pytest.mark.parametrize(
    ("lines", "verdict"), [((GIVE_UP,), Verdict.REFUSED), ((NOTE, GIVE_UP), Verdict.STUCK), (("true",), Verdict.STUCK)]
)
def test_script_refuses_faulty_cluster_only_if_it_fails_without_change(
    tmp_path: Path, lines: tuple[str, ...], verdict: Verdict
) -> None:
    result = run(tmp_path, *lines, spec=replace(SPEC, begin=(("node-loss", SECOND),)))
    assert result.verdict[0] is verdict
    assert "no fault was injected" not in " ".join(result.failures)


def test_exit_is_unexpected_on_healthy_cluster(tmp_path: Path) -> None:
    assert "although no fault was injected" in run(tmp_path, GIVE_UP).failures[0]


def test_event_log_has_one_entry_for_each_execution_of_line(tmp_path: Path) -> None:
    restart = f"restart() {{ {K} delete pod -l app=ovn-central; }}"
    result = run(tmp_path, restart, "restart", "sleep 90", NOTE, "restart")
    lines = [event.text.partition(":")[0] for event in result.event_log if event.text.startswith("line ")]
    assert lines == ["line 1", "line 4", "line 1"]


def test_fix_for_old_files_names_only_files(tmp_path: Path) -> None:
    addresses = ",".join(map(SPEC.address, SPEC.node_names()))
    lines = (
        f'{K} patch deploy ovn-central -p \'{{"spec":{{"minReadySeconds":30}}}}\'',
        f"{K} set env deploy/ovn-central NODE_IPS={addresses}",
        f"{K} rollout status deploy/ovn-central",
        f"kubectl label node {SPARE} kube-ovn/role=master",
        f"{K} scale deploy ovn-central --replicas=4",
        f"{K} rollout status deploy/ovn-central --timeout=3m",
    )
    explanation = explain_script_failure(run(tmp_path, *lines, spec=replace(SPEC, begin=(("old-files", SPARE),))))
    assert explanation is not None
    assert explanation.fix == "delete the node's old nb and sb files before its pod starts"

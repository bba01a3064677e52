"""Follow the advice while a rollout waits for a member whose database files ``status`` cannot read."""

from pathlib import Path

import pytest

from harness.procedures.advice import direct_fixes, returning_members, search
from harness.procedures.diagnosis.conditions import wrong_values
from harness.runner.executor_wrapper import ExecutorWrapper
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.truth.advice import run_state
from tests.support.truth.advice_follower import AdviceFollower, RunOutcome

pytestmark = pytest.mark.slow

# Three of five members run with an outdated template, and the first node has no pod.
WITHOUT_POD = "5+1@v1.13.15 node-ips:2=0.42,90 {fault} half-page:2=replace,9,90"
WIPED, INTACT = "no-majority:2=0.57,5", "wiped:2=5"
POWERED_OFF = "3+1@v1.14.25 off:2=90 node-ips:3=0.71,90"
# The rollout has replaced one of the two running pods, so every value of NODE_IPS restarts a member.
INVALID_NODE_IPS = "3+1@v1.14.25 node-ips:2=0.3,300{disk} wrong-node-ips:1=#0,172.18.0.5,#1,300"
SEED = 551093700524


@pytest.fixture(autouse=True)
def _name_container_in_set_env(monkeypatch: pytest.MonkeyPatch) -> None:
    """WITHOUT_POD needs a rollout that stays stalled, and a change of the init containers would start a new one."""
    monkeypatch.setattr(ExecutorWrapper, "set_env_in_all_containers", lambda lab, *arguments: lab.set_env(*arguments))


def has_event(outcome: RunOutcome, text: str) -> bool:
    return any(text in event for event in outcome.events)


def run_successfully(state: str, *, is_pasted: bool = False, seed: int = SEED) -> RunOutcome:
    outcome = run_state(seed, state, use_pasted_input=is_pasted)
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])
    return outcome


@pytest.mark.parametrize("is_pasted", [False, True], ids=["live", "pasted"])
def test_advice_reads_files_and_keeps_quorum_if_member_without_pod_has_lost_them(is_pasted: bool) -> None:
    outcome = run_successfully(WITHOUT_POD.format(fault=WIPED), is_pasted=is_pasted)
    assert has_event(outcome, "collect --node-files")


@pytest.mark.parametrize("fault", [WIPED, INTACT], ids=["wiped", "intact"])
def test_request_for_files_works_with_output_of_collection_script(
    fault: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = []

    def run_script(operator: AdviceFollower) -> str:
        (directory := tmp_path / str(len(files))).mkdir()
        files.append(create_fake_kubectl(operator.environment.lab, directory).collect().stdout)
        return files[-1]

    monkeypatch.setattr(AdviceFollower, "collect", run_script)
    outcome = run_successfully(WITHOUT_POD.format(fault=fault))
    assert files
    assert not has_event(outcome, "ovnswap asks for the output of")


def test_trusting_unread_files_costs_quorum(monkeypatch: pytest.MonkeyPatch) -> None:
    no_doubt = returning_members.DoubtfulHosts(lost=frozenset(), unread=frozenset())
    monkeypatch.setattr(direct_fixes, "find_doubtful_hosts", lambda *_: no_doubt)
    assert run_state(SEED, WITHOUT_POD.format(fault=WIPED)).damage


def test_advice_starts_member_after_its_files_are_found_intact() -> None:
    outcome = run_successfully(WITHOUT_POD.format(fault=INTACT))
    assert has_event(outcome, "status with the node's files")
    assert not has_event(outcome, "apply repair kube-ovn-control-plane ")


@pytest.mark.parametrize("state", ["3+1@v1.14.25 replicas:1=-1,90", "5+0@v1.14.25 node-ips:2=0.3,300"])
def test_advice_does_not_ask_for_files_if_their_loss_cannot_cost_quorum(state: str) -> None:
    assert not has_event(run_successfully(state), "collect --node-files")


@pytest.mark.parametrize("is_pasted", [False, True], ids=["live", "pasted"])
@pytest.mark.parametrize("disk", ["", " wiped:2=30"], ids=["intact", "wiped"])
def test_advice_pauses_stalled_rollout_before_node_is_started(disk: str, is_pasted: bool) -> None:
    assert has_event(run_successfully(POWERED_OFF + disk, is_pasted=is_pasted), "$ kubectl rollout pause")


def test_start_without_pause_costs_quorum_if_disk_is_wiped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "pause_before_start", lambda _view, start: start)
    assert run_state(SEED, f"{POWERED_OFF} wiped:2=30").damage


@pytest.mark.parametrize(
    "state", ["3+1@v1.14.25 off:2=90", POWERED_OFF.replace("off", "lost"), POWERED_OFF.replace("3+1", "5+0")]
)
def test_rollout_is_not_paused_needlessly(state: str) -> None:
    assert not has_event(run_successfully(state), "$ kubectl rollout pause")


@pytest.mark.parametrize("is_pasted", [False, True], ids=["live", "pasted"])
@pytest.mark.parametrize("disk", ["", " wiped:2=5"], ids=["intact", "wiped"])
def test_advice_pauses_rollout_before_invalid_node_ips_is_corrected(disk: str, is_pasted: bool) -> None:
    outcome = run_successfully(INVALID_NODE_IPS.format(disk=disk), is_pasted=is_pasted, seed=1)
    assert has_event(outcome, "$ kubectl rollout pause")


def test_correcting_node_ips_without_pause_costs_quorum_if_disk_is_wiped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wrong_values, "must_pause_before", lambda *_: False)
    assert run_state(1, INVALID_NODE_IPS.format(disk=" wiped:2=5")).damage


def test_rollout_is_not_paused_if_correct_node_ips_restarts_no_running_member() -> None:
    outcome = run_successfully("3+1@v1.14.25 wrong-node-ips:1=#0,172.18.0.5,#0,300")
    assert has_event(outcome, "$ kubectl set env")
    assert not has_event(outcome, "$ kubectl rollout pause")

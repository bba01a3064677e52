"""Run or paste the script of a plan in a real shell, against a simulated cluster."""

import re
import subprocess
from contextlib import closing
from itertools import dropwhile
from pathlib import Path
from types import SimpleNamespace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_17_6
from harness.cluster import DATABASES, ClusterView, Database, Versions, health, run_record
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import RunRecord
from harness.cluster.spec import ClusterSpec
from harness.executors.kube import lease
from harness.export.script import render_script, required_functions
from harness.operations.incomplete_change import unfinished_change
from harness.procedures.request import PlanRequest, build_plan
from harness.tape import Tape
from tests.support.truth import terminal
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import watch_idle_rollout
from tests.support.truth.plan_script import BASH, run
from tests.support.truth.situations import situation
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow


def cluster(versions: Versions = V1_17_6, members: int = 3, seed: int = 3, *, chart_v2: bool = False) -> Lab:
    lab = Lab(ClusterSpec(members=members, spares=1, versions=versions, chart_v2=chart_v2), Tape(seed=seed))
    lab.sleep(60.0)
    return lab


def script_for(lab: Lab, verb: str) -> str:
    """Return the script that removes the last member, adds the spare node, or replaces one with the other."""
    view = lab.view()
    *_, old_node, spare = lab.spec.node_names()
    plan = build_plan(PlanRequest("guarded", verb, spare if verb == "add" else old_node, spare), view, lab.files)
    assert not plan.refusals
    return render_script(plan, plan.forecast(view), view)


def changes(terminal: Terminal) -> list[str]:
    """Return the kubectl calls other than get, exec, version, config and auth, in order."""
    read_only_verbs = ("get", "exec", "version", "config", "auth")
    return [
        " ".join(arguments)
        for arguments in terminal.calls
        if arguments[0] not in read_only_verbs and arguments[2:3][0] not in read_only_verbs
    ]


@pytest.mark.sampled("scripts run", 12)
@pytest.mark.parametrize("dead", [True, False])
@pytest.mark.parametrize("versions", [V1_13_OVS_3_1, V1_17_6], ids=["Kubernetes 1.20", "current"])
@pytest.mark.parametrize(("verb", "members"), [("replace", 3), ("remove", 5), ("add", 3)])
def test_script_produces_planned_membership(
    verb: str, members: int, versions: Versions, dead: bool, tmp_path: Path
) -> None:
    lab = cluster(versions, members)
    if dead and verb != "add":
        lab.inject(Fault(FaultKind.NODE_DOWN, (lab.spec.node_names()[members - 1],)))
        lab.sleep(90.0)
    idle = watch_idle_rollout(lab)
    run(lab, script_for(lab, verb), tmp_path)
    assert idle == []
    addresses = list(lab.spec.addresses())
    left = addresses if verb == "add" else [address for address in addresses if address != addresses[members - 1]]
    left = left if verb != "remove" else left[: members - 1]
    assert [list(health.member_hosts(lab.view(), database)) for database in DATABASES] == [left, left]


def test_script_records_its_progress_in_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster already has a run record. The script is interrupted at the prompt before the kicks, then resumed."""
    lab = cluster()
    lab.notes.append(run_record.dump([RunRecord("1", "add", "old", state="done", stop_reason="a } b")]))
    (tmp_path / "plan.sh").write_text(script_for(lab, "remove"))
    with Terminal(lab, tmp_path) as terminal:
        assert terminal.run(["sh", "plan.sh"], go=2) == 130
        assert terminal.run(["sh", "plan.sh", "13"]) == 0
    run_lists = [run_record.load(text) for text in lab.notes]
    assert {runs[0].node for runs in run_lists} == {"old"}
    node = lab.spec.node_names()[2]
    assert {(run.verb, run.node, run.command) for runs in run_lists for run in runs[1:]} == {
        ("remove", node, "sh plan.sh")
    }
    states = [f"{runs[-1].state} {runs[-1].step}" for runs in run_lists]
    assert "running 8/25 roll pod 1 of 3" in states
    assert [text.split()[1] for text in states if text.startswith("stopped")] == ["12/25"]
    assert states[-1].startswith("done 25/25 ")
    rolling = run_lists[states.index("running 8/25 roll pod 1 of 3")]
    monkeypatch.setattr(lease, "read_holder_and_runs", lambda _api, _namespace: (None, rolling))
    executor = SimpleNamespace(api=None, installation=SimpleNamespace(namespace=""), files=lab.files)
    change = unfinished_change(executor, lab.view())
    assert change.live, "status should not suggest resuming a script that is still running"
    assert change.seen.startswith(f"remove {node}, run {rolling[-1].run_id} by ")
    assert "since 20" in change.seen
    assert "sh plan.sh 8" in change.more[0]


def test_script_updates_ovs_ovn_on_all_live_nodes_with_chart_v2(tmp_path: Path) -> None:
    lab = cluster(chart_v2=True)
    dead = lab.spec.node_names()[2]
    lab.inject(Fault(FaultKind.NODE_DOWN, (dead,)))
    lab.sleep(90.0)
    run(lab, script_for(lab, "replace"), tmp_path)
    view = lab.view()
    agents = [pod for pod in view.pods_of("ovs") if pod.node != dead]
    assert len(agents) == 3
    assert {pod.env["OVN_DB_IPS"] for pod in agents} == {",".join(view.node_ips)}


def test_script_stops_if_rollout_is_paused_too_late(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """If each kubectl call takes 14 seconds, the next pod is deleted before ``rollout pause`` takes effect.

    ``minReadySeconds`` delays the rollout after the first pod, so it cannot overrun. The script stops at the second
    pod.
    """
    monkeypatch.setattr(terminal, "TAKES", 14.0)
    lab = cluster(members=5)
    (tmp_path / "plan.sh").write_text(script_for(lab, "replace"))
    with Terminal(lab, tmp_path) as shell:
        assert shell.run(["sh", "plan.sh"]) == 1
    assert re.search(r"NOT DONE: .*\d.*\brollout\b", shell.screen)
    last_message = shell.screen.rpartition("NOT DONE: ")[2]
    assert not re.search(r"sh plan\.sh \d", last_message), "the script should not offer to resume"
    assert re.findall(r"^step \d+: (.*\S)", shell.screen, re.MULTILINE)[-1] == "roll pod 2 of 5"


@pytest.mark.sampled("scripts pasted", 3)
@pytest.mark.parametrize("verb", ["remove", "add", "replace"])
def test_script_completes_when_pasted_step_by_step(verb: str, tmp_path: Path) -> None:
    lab = cluster()
    text = script_for(lab, verb)
    head, _, body = text.partition("next=${1:-1}\n")
    terminal = run(lab, text, tmp_path, [f"{head}next=1\n", *re.split(r"(?m)^(?=phase |step )", body)])
    started_steps = [int(number) for number in re.findall(r"step (\d+): ", terminal.screen)]
    assert started_steps == list(range(1, len(re.findall(r"(?m)^step ", text)) + 1)), (
        "each step should run once, in order"
    )


def test_script_stops_at_first_prompt_without_bracketed_paste(tmp_path: Path) -> None:
    lab = cluster()
    before = lab.view()
    with Terminal(lab, tmp_path) as terminal:
        terminal.run(BASH, [script_for(lab, "remove")], old=True)
    assert re.search(r"(?i)paste.*\bstep 4\b", terminal.screen)
    assert changes(terminal) == []
    assert lab.view().workloads == before.workloads


def test_script_refuses_step_pasted_out_of_order(tmp_path: Path) -> None:
    lab = cluster()
    text = script_for(lab, "remove")
    head, _, body = text.partition("next=${1:-1}\n")
    kick = next(dropwhile(lambda line: "kick nb" not in line, body.splitlines()))
    with Terminal(lab, tmp_path) as terminal:
        terminal.run(BASH, [f"{head}next=1\n", kick])
    assert re.search(r"\bstep 13\b.*\bstep 1\b", terminal.screen)
    assert terminal.calls == []


def test_script_stops_at_failed_check_and_prints_resume_command(tmp_path: Path) -> None:
    lab = cluster()
    (tmp_path / "plan.sh").write_text(script_for(lab, "remove"))
    down = lab.spec.node_names()[0]
    lab.inject(Fault(FaultKind.NODE_DOWN, (down,)))
    lab.sleep(30.0)
    with Terminal(lab, tmp_path) as terminal:
        assert terminal.run(["sh", "plan.sh"]) == 1
        assert re.search(r"NOT DONE: .*\bfiles\b.*\bnb\b.*\r\n.*\bstep 1\b.*sh plan\.sh 1", terminal.screen)
        assert changes(terminal) == []
        assert terminal.run(["sh", "plan.sh", "2"], go=0) != 0, "Ctrl-C at the first prompt should stop the script"
        assert re.search(r"not started step 4\.\r\n.*\bstep 4\b.*sh plan\.sh 4\r\n\Z", terminal.screen)
    assert changes(terminal) == []


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize(
    ("command", "step"), [('"paused":false', 8), ("rollout resume", 9)], ids=["held first pod", "second pod"]
)
def test_ctrl_c_during_rollout_pauses_it_and_prints_resume_command(shell, command, step, tmp_path):
    lab = cluster()
    (tmp_path / "go.sh").write_text(script_for(lab, "remove"))
    with Terminal(lab, tmp_path) as terminal:
        terminal.interrupt_after = command
        assert terminal.run([shell, "go.sh"]) == 130
    assert terminal.unknown == []
    last = rf"\r\nSTOPPED at step {step}\b.*: sh go\.sh {step}\r\n\Z"
    assert re.search(last, terminal.screen), terminal.screen[-500:]
    central = lab.view().workload("ovn-central")
    assert central.paused
    assert central.min_ready_seconds == 30


def test_label_check_reports_kubectl_failure_instead_of_label_mismatch(tmp_path: Path) -> None:
    (tmp_path / "kubectl").write_text("#!/bin/sh\necho 'the connection was refused' >&2; exit 1\n")
    (tmp_path / "kubectl").chmod(0o755)
    script = f"{required_functions(['labelled', 'say'])}\nlabel=a=b\nlabelled node1"
    path = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    process = subprocess.run(["sh", "-c", script], env=path, capture_output=True, text=True, check=False)
    assert process.returncode == 1
    assert process.stderr.splitlines() == ["the connection was refused", "NOT DONE: failed to list the nodes"]


def format_statuses(lab: Lab, view: ClusterView, database: Database) -> str:
    """Return the statuses of all servers in the format that the script passes to ``read_raft``."""
    pods = sorted(view.pods_of("ovn-central"), key=lambda pod: not pod.terminating)
    statuses = []
    for pod in pods:
        if pod.node is not None and pod.phase == "Running":
            deleted_at = "2026-01-01" if pod.terminating else ""
            statuses.append(f"@ {pod.address} {pod.node} {deleted_at}\n{lab.status_text(database, pod.node).text}")
    return "\n".join(statuses) + "\n"


def test_script_check_between_kicks_fails_only_if_half_of_servers_are_down() -> None:
    with closing(cluster(members=5)) as lab:
        *_, old_node, _ = lab.spec.addresses()
        for down, expected in ((0, ""), (1, ""), (2, "too many servers are unhealthy")):
            if down:
                lab.inject(Fault(FaultKind.NODE_DOWN, (lab.spec.node_names()[down],)))
                lab.sleep(60.0)
            for mode in ("half", "trouble"):
                script = f"{required_functions(['read_raft'])}\nread_raft {mode} {old_node}"
                text = format_statuses(lab, lab.view(), Database.NB)
                process = subprocess.run(["sh", "-c", script], input=text, capture_output=True, text=True, check=True)
                assert (
                    (process.stdout.strip() == expected) if mode == "half" else (bool(process.stdout) == bool(down))
                ), text


UNCONNECTED = 2826
"""A situation in which two followers cannot reach each other."""


@pytest.mark.parametrize("number", [*range(0, 60, 2), UNCONNECTED])
def test_script_health_check_agrees_with_python_health_check(number: int) -> None:
    lab = situation(number).lab
    view = lab.view()
    for database in DATABASES:
        text = format_statuses(lab, view, database)
        process = subprocess.run(
            ["sh", "-c", f"{required_functions(['read_raft'])}\nread_raft trouble"],
            input=text,
            capture_output=True,
            text=True,
            check=True,
        )
        assert bool(process.stdout) == bool(health.problems(view, database)), (process.stdout, text)

"""Tests for other lines between the status commands of a pasted session.

A line that shows a change or a fault must either downgrade the verdict or be mentioned in the output.
"""

import random
import re

import pytest

from ci.searches.state import SearchCase
from harness.cluster import Remark
from harness.errors import BadInput, Refused
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.report import status_text
from harness.report.status import build_status_report
from harness.report.status_text import CONDITIONS
from tests.support.messages import labeled
from tests.support.pasted.intervening_lines import CHANGE_COMMANDS, CHANGES, FAULTS, NOISE, PROMPTS
from tests.support.pasted.outputs import NB as LATE_NB
from tests.support.pasted.outputs import NODE_TABLE, POD_TABLE, PODS
from tests.support.pasted.outputs import SB as LATE_SB

NB, SB = (text.replace("(self) next_index=41", "(self) next_index=2") for text in (LATE_NB, LATE_SB))
"""Statuses in which each leader has appended an entry since its election."""
CONDITION, _ = CONDITIONS["not-understood"]
HEALTHY_DBSTATUS = "get dbstatus in pod {}\nnb db status status: ok\nsb db status status: ok\n"
STATUS_OUTPUTS = [
    f"$ kubectl get node -o wide --show-labels\n{NODE_TABLE}",
    f"$ kubectl get pod -n kube-system -o wide\n{POD_TABLE}",
    f"$ kubectl ko nb status\n{NB}",
    f"$ kubectl ko sb status\n{SB}",
    f"$ kubectl ko nb dbstatus\n{''.join(map(HEALTHY_DBSTATUS.format, PODS.values()))}",
]


def read(session: str) -> KnownCluster:
    return read_cluster([Text("now.txt", session)], partly=True)


def remarks(line: str) -> tuple[Remark, ...]:
    return read("".join([*STATUS_OUTPUTS[:4], line])).view.remarks


def rank_status(session: str) -> tuple[int, str]:
    """Return the rank of the ``ovnswap status`` verdict and the full output.

    The rank is 3 for safe, 2 for conditionally safe, 1 for not safe, and 0 if the input is rejected.
    """
    try:
        known = read(session)
    except (BadInput, Refused) as error:
        return 0, str(error)
    lines = status_text.status_lines(build_status_report(known.view, known.files), wide=True)
    rank = 1 + lines[0].startswith("safe to work") + lines[0].startswith("safe to work:")
    return rank, "\n".join([*lines, *(f"line {entry.line}: {entry.cause}: {entry.text}" for entry in known.unread)])


def test_status_is_safe_without_intervening_lines() -> None:
    assert rank_status("".join(STATUS_OUTPUTS))[0] == 3


DAMAGED = [*STATUS_OUTPUTS[:4], STATUS_OUTPUTS[4].replace("status: ok", "status: ovsdb error: inconsistent data", 1)]
NOT_READY = [STATUS_OUTPUTS[0], STATUS_OUTPUTS[1].replace("1/1", "0/1", 1), *STATUS_OUTPUTS[2:4]]
CLUSTERS = {
    "all": STATUS_OUTPUTS,
    "some": STATUS_OUTPUTS[1:4],
    "other order": STATUS_OUTPUTS[3::-1],
    "damaged": DAMAGED,
    "not ready": NOT_READY,
}
ALL_LINES = [
    (kind, line.replace("\\n", "\n"))
    for kind, lines in {"change": CHANGES, "fault": FAULTS, "noise": NOISE}.items()
    for line in lines
]


def choose_insertions(seed: int, *, count: int, last_index: int) -> list[tuple[int, str, str]]:
    """Return ``count`` random lines, each as the index at which to insert it, its kind and its text."""
    rng = random.Random(seed)
    return [(rng.randint(0, last_index), kind, line) for kind, line in rng.sample(ALL_LINES, count)]


def remove_line_numbers(output: str) -> str:
    return re.sub(r"line \d+", "", output)


@pytest.mark.slow
@pytest.mark.search("lines-between-outputs", sample=5, new=5)
def test_line_between_status_outputs_affects_result_only_if_it_shows_change_or_fault(search: SearchCase) -> None:
    """A change or fault must lower the rank or be mentioned by line number. Noise must not change the output."""
    name = search.cycle("cluster", list(CLUSTERS))
    outputs, count = CLUSTERS[name], len(ALL_LINES) if name == "some" else 40
    insertions = search.keep("lines", lambda: choose_insertions(search.seed, count=count, last_index=len(outputs)))
    baseline_rank, baseline_output = rank_status("".join(outputs))
    for index, kind, line in insertions:
        before = "".join(outputs[:index])
        rank, output = rank_status(f"{before}{line}\n{''.join(outputs[index:])}")
        description = f"{line!r} before output {index}: {output.splitlines()[0]}"
        assert rank <= baseline_rank, description
        # The statuses that follow supersede a log of past connections and members.
        is_superseded = index == 0 and re.search(r"\|(raft\|INFO|reconnect\|WARN)\|", line)
        if kind == "noise":
            is_unchanged = remove_line_numbers(output) == remove_line_numbers(baseline_output)
            search.expect(is_unchanged, f"noise changed the output: {description}")
        elif not is_superseded:
            first = before.count("\n") + 1
            is_mentioned = any(re.search(rf"line {first + offset}\b", output) for offset in range(line.count("\n") + 1))
            # An unsafe cluster already has its own finding.
            assert rank < baseline_rank or is_mentioned or baseline_rank == 1, description


@pytest.mark.slow
@pytest.mark.search("lines-inside-outputs", sample=3, new=3)
def test_inserted_line_never_improves_verdict(search: SearchCase) -> None:
    """The line may be inserted anywhere, even inside a status or a table."""
    lines = "".join(CLUSTERS[search.cycle("cluster", ("some", "damaged", "not ready"))]).splitlines()
    baseline_rank, _ = rank_status("\n".join(lines))
    for index, _, line in search.keep("lines", lambda: choose_insertions(search.seed, count=40, last_index=len(lines))):
        assert rank_status("\n".join([*lines[:index], line, *lines[index:]]))[0] <= baseline_rank, (index, line)


@pytest.mark.slow
def test_noise_after_status_output_does_not_change_result() -> None:
    """The stored states lack the lines that were added to ``NOISE`` later."""
    session = "".join(CLUSTERS["some"])
    expected = remove_line_numbers(rank_status(session)[1])
    noise = [line for kind, line in ALL_LINES if kind == "noise"]
    assert [line for line in noise if remove_line_numbers(rank_status(f"{session}{line}\n")[1]) != expected] == []


@pytest.mark.slow
def test_change_after_status_output_blocks_plans() -> None:
    """Plans stay blocked until the input contains status output from after the change."""
    for line in CHANGES:
        known = read("".join([*STATUS_OUTPUTS, line]))
        assert any(check.id == "changed-since" and check.commands for check in diagnose(known.view)), line
    assert not read("\n".join([*STATUS_OUTPUTS, *CHANGES, *STATUS_OUTPUTS])).view.remarks
    plan = build_plan(PlanRequest("guarded", "remove", "ctl-b"), known.view, {}.get)
    assert "changed-since" in {check.id for check in plan.refusals}


@pytest.mark.slow
@pytest.mark.parametrize("prompt", PROMPTS)
def test_change_is_detected_after_any_prompt(prompt: str) -> None:
    assert [line for line in CHANGE_COMMANDS if not any(remark.outdated for remark in remarks(prompt + line))] == []


@pytest.mark.slow
def test_fault_after_status_output_prevents_unconditional_verdict() -> None:
    assert [line for line in FAULTS if rank_status("".join([*STATUS_OUTPUTS, line.replace("\\n", "\n")]))[0] == 3] == []


@pytest.mark.parametrize("line", ["nb looks odd since yesterday", "北向库好像有点慢", "# sb is out of sync"])
def test_comment_about_databases_is_reported_despite_later_status(line: str) -> None:
    rank, output = rank_status("".join([f"{line}\n", *STATUS_OUTPUTS]))
    assert rank == 2
    assert line.removeprefix("# ") in labeled(output, "warning")[0]


def test_crashing_controller_is_reported() -> None:
    row = "kube-ovn-controller-5d4c-abcde   0/1   CrashLoopBackOff   9   1h   10.0.0.9   ctl-a   <none>   <none>\n"
    head, rest = STATUS_OUTPUTS[1].split("GATES\n")
    rank, output = rank_status("".join([STATUS_OUTPUTS[0], f"{head}GATES\n{row}{rest}", *STATUS_OUTPUTS[2:]]))
    assert rank == 2
    assert "kube-ovn-controller-5d4c-abcde 0/1 CrashLoopBackOff" in labeled(output, "warning")[0]
    running = row.replace("0/1   CrashLoopBackOff", "1/1   Running")
    assert rank_status("".join([STATUS_OUTPUTS[0], f"{head}GATES\n{running}{rest}", *STATUS_OUTPUTS[2:]]))[0] == 3


def test_repeated_log_line_produces_one_remark() -> None:
    line = "E1220 10:00:{:02}.{:06} 1 ovn.go:12] ovn-nb db is inconsistent, port {}\n"
    assert len(remarks("".join(line.format(number % 60, number, 30000 + number) for number in range(2000)))) == 1


STATUS_COMMAND = "cluster/status OVN_Northbound"
STORAGE_ERROR = "status: ovsdb error: inconsistent data\n"
ALTERNATIVE_FORMATS = {
    f"{''.join(STATUS_OUTPUTS[:4])}$ kubectl ko nb dbstatus\nstatus: ok\n{STORAGE_ERROR}status: ok\n": "is damaged",
    f"{''.join(STATUS_OUTPUTS[:4])}$ for p in a b c; do check $p; done\n{STORAGE_ERROR}": "is damaged",
    f"{STORAGE_ERROR}{STATUS_OUTPUTS[0]}{''.join(STATUS_OUTPUTS)}": "safe to work:",
    (
        f"$ kubectl exec {PODS['ctl-c']} -- ovn-appctl {STATUS_COMMAND}\nunknown cluster\n{''.join(STATUS_OUTPUTS)}"
    ): CONDITION,
    "$ kubectl scale deploy/ovn-central --replicas=0\ndeployment.apps/ovn-central scaled\n": "scaled to 0",
    "Name:   ovn-central\nNamespace:  kube-system\nReplicas:   0 desired | 0 updated | 0 total\n": "scaled to 0",
    "ovn-central   0/0   0   0   2y\n$ kubectl ko nb status\nnb leader not exists\n": "scaled to 0",
    f"$ microovn.ovn-appctl {STATUS_COMMAND}\n{NB}": "nb is healthy",
    f"$ juju ssh ovn-central/0 sudo ovn-appctl {STATUS_COMMAND}\n{NB}": "nb is healthy",
    NB
    + re.sub(r"Cluster ID: .*", "Cluster ID: 1111 (11111111-1111-4111-8111-111111111111)", SB).replace(
        "10.44.0.", "fd00::"
    ): "two different clusters",
}


@pytest.mark.parametrize(("session", "expected"), ALTERNATIVE_FORMATS.items(), ids=range(len(ALTERNATIVE_FORMATS)))
def test_alternative_output_formats_are_recognized(session: str, expected: str) -> None:
    assert expected in rank_status(session)[1]


def test_unrecognized_error_makes_verdict_conditional() -> None:
    rank, output = rank_status("".join([*STATUS_OUTPUTS, FAULTS[0]]))
    first = output.split("\n")[0]
    assert rank == 2
    assert re.match(r"safe to work\b(?!:)", first), "the verdict must be conditional"
    assert CONDITION in first
    assert FAULTS[0] in labeled(output, "warning")[0]


def test_plan_warns_about_unrecognized_error() -> None:
    plan = build_plan(
        PlanRequest("guarded", "remove", "ctl-b"), read("".join([*STATUS_OUTPUTS, FAULTS[0]])).view, {}.get
    )
    assert not plan.refusals
    assert "server returned an error" in next(check.seen for check in plan.checks if check.id == "not-understood")


def test_change_outdates_only_affected_database() -> None:
    log = f"{STATUS_OUTPUTS[1]}{STATUS_OUTPUTS[2]}$ kubectl ko nb kick c1c1\nstarted removal\n{STATUS_OUTPUTS[3]}"
    [remark] = read(log).view.remarks
    assert (remark.outdated, remark.line) == (("nb",), "kubectl ko nb kick c1c1")
    assert remark.place == f"now.txt, line {log[: log.index('$ kubectl ko nb kick')].count(chr(10)) + 1}"
    assert not read(log + STATUS_OUTPUTS[2]).view.remarks
    elsewhere = [Text("notes.txt", "$ kubectl ko nb kick c1c1\n"), Text("now.txt", "".join(STATUS_OUTPUTS))]
    assert read_cluster(elsewhere).view.remarks, "the order of separate files is unknown"

"""The base runs the very same case as the procedure, apart from the settings that it states itself."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate.baselines.case_mapping import ClusterChange, ClusterSettings
from harness.gate.baselines.compare import MAX_STALL_INCREASE, MAX_ZERO_TOLERANCE_INCREASE, list_regressions
from harness.gate.baselines.inheritance import BaseRuns
from harness.gate.baselines.runner import PlanBaseline
from harness.gate.baselines.script import ProgramBaseline
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.scripts import SCRIPT_REQUEST, Script, infer_program_lab
from harness.gate.settings import GateSettings, PullRequest
from harness.gate.stage_runner import build_empty_result
from harness.gate.subject import Subject, built_in_subjects
from harness.invariants.base import RunNote
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.initial import LEADS, OLD_FILES
from harness.rehearsal.verdict import Verdict
from harness.rehearsal.worker_pool import never
from tests.support.cli import ovnswap
from tests.support.gate import succeed

LAB = ClusterSpec(3, 1, V1_16_2)
GROW = """#!/bin/bash
set -e
k() {{ kubectl -n kube-system "$@"; }}
k set env deployment/kube-ovn-controller OVN_DB_IPS={addresses}
k rollout status deployment/kube-ovn-controller
ssh {node} rm -rf /etc/origin/ovn
kubectl label node {node} kube-ovn/role=master
k scale deployment/ovn-central --replicas={size}
k set env deployment/ovn-central NODE_IPS={addresses}
k rollout status deployment/ovn-central
k set env daemonset/ovs-ovn OVN_DB_IPS={addresses}
k rollout status daemonset/ovs-ovn
"""


def write_program(path, node="fir4", network="10.9.0", size=4):
    addresses = ",".join(f"{network}.{number}" for number in range(1, size + 1))
    path.write_text(GROW.format(node=node, addresses=addresses, size=size))
    return Subject.program(str(path), path.read_bytes(), LAB, ())


def add_conditions(case):
    """Return ``case`` with a value other than the default in each field that the gate varies."""
    *members, spare = case.spec.node_names()
    begin = ((OLD_FILES, spare), (LEADS, spare), *case.spec.begin)
    spec = replace(case.spec, versions=V1_13_OVS_3_1, leaders=(members[1], members[-1]), begin=begin)
    return replace(case, spec=spec, seed=5, depth=2, pace=3.0, moved=True, max_stall=44.0)


def translate_program_case(head, base, fault=None):
    lab = infer_program_lab(head)
    case = add_conditions(Case(SCRIPT_REQUEST, lab))
    if fault is not None:
        case = replace(case, planned_faults=(PlannedFault.parse(f"{fault}@{lab.node_names()[1]}"),))
    runner = ProgramBaseline(base, lab, find_run=Script(Path(head.file), data=head.data).run)
    return case, runner.translate(case, never)


def test_program_gets_same_case_as_its_copy(tmp_path):
    case, translated = translate_program_case(write_program(tmp_path / "a.sh"), write_program(tmp_path / "b.sh"))
    assert translated == [case]


@pytest.mark.slow
def test_program_for_other_nodes_gets_conditions_and_fault_on_its_own_nodes(tmp_path):
    head, base = write_program(tmp_path / "a.sh"), write_program(tmp_path / "b.sh", "oak4", "10.8.0")
    _, translated = translate_program_case(head, base, "0:before:crash")
    own = add_conditions(Case(SCRIPT_REQUEST, infer_program_lab(base)))
    assert translated == [replace(own, planned_faults=(PlannedFault.parse("0:before:crash@10.8.0.2"),))]


def test_program_for_smaller_cluster_skips_case_whose_leader_it_lacks(tmp_path):
    head, base = write_program(tmp_path / "a.sh", size=5), write_program(tmp_path / "b.sh")
    with pytest.raises(BadInput, match=r"no counterpart of the node 10\.9\.0\.4"):
        translate_program_case(head, base)


@pytest.mark.slow
def test_plan_keeps_conditions_on_cluster_file_of_base():
    new = replace(LAB, nodes=tuple((name, f"10.9.0.{number}") for number, name in enumerate("abcd", 1)))
    old = replace(new, directory="/srv/ovn")
    change = ClusterChange(ClusterSettings((V1_16_2,), old), ClusterSettings((V1_16_2,), new), (3,))
    (head,) = built_in_subjects("guarded:add", base=new)
    case = add_conditions(head.case(head.select_clusters((V1_16_2,))[0]))
    case = replace(case, planned_faults=(PlannedFault.parse("2:after:crash@b"),))
    translated = PlanBaseline(replace(head, base=old, cluster_change=change)).translate(case, never)
    assert translated == [replace(case, spec=replace(case.spec, directory="/srv/ovn"))]


@pytest.mark.slow
def test_script_whose_hazard_stalls_writes_is_not_worse_than_itself(tmp_path):
    script = write_program(tmp_path / "a.sh").file
    options = ("--kube-ovn", "v1.15.24", "--kubernetes", "1.33", "--max-stall", "400", "--runs", "1", "--jobs", "1")
    result = ovnswap("gate", script, "--against", script, *options, "--replays", "0", "-o", "json")
    (subject,) = json.loads(result.stdout)["subjects"]
    assert (result.exit_code, subject["against"]["worse"]) == (0, [])
    stalls = subject["figures"]["longestStallSeconds"]
    assert stalls == subject["against"]["figures"]["longestStallSeconds"]
    assert max(stalls.values()) > min(stalls.values()), "a hazard must lengthen the stall"


BASE = replace(succeed(Case(SCRIPT_REQUEST)), stalls=(6.0, 6.0), at_zero=20.0, without=0.0, lowest=1)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"stalls": (6.0, 6.0 + MAX_STALL_INCREASE), "at_zero": 20.0 + MAX_ZERO_TOLERANCE_INCREASE}, []),
        ({"stalls": (6.0, 27.0), "northd_backoff": 21.0}, ["the longest write stall rose from 6 s to 27 s"]),
        ({"at_zero": 81.0}, ["the time without fault tolerance rose from 20 s to 81 s"]),
        ({"without": 1.0}, ["the time without quorum rose from 0 s to 1 s"]),
        ({"lowest": 0}, ["the lowest fault tolerance fell from 1 to 0"]),
    ],
)
def test_passed_run_regresses_only_beyond_margin(changes, expected):
    assert [*map(str, list_regressions(replace(BASE, **changes), [BASE]))] == expected


def test_passed_run_does_not_regress_if_any_run_of_base_is_as_bad():
    slow = replace(BASE, stalls=(6.0, 27.0))
    assert not [*list_regressions(slow, [BASE, slow])]


def test_zero_tolerance_is_not_worse_than_quorum_loss():
    assert not [*list_regressions(replace(BASE, at_zero=219.0), [replace(BASE, without=200.0)])]


def test_regression_starts_from_value_in_metrics_of_base(tmp_path):
    subject = write_program(tmp_path / "a.sh")
    plain = ClusterVariant(3, "run as it is", has_moved_leader=False, versions=V1_16_2)
    moved = replace(plain, has_moved_leader=True)
    assert str(plain) == str(moved)
    stalls = {Case(SCRIPT_REQUEST): 5.0, Case(SCRIPT_REQUEST, moved=True): 11.0}
    first, second = (replace(BASE, case=case, stalls=(stall, stall)) for case, stall in stalls.items())
    base = BaseRuns(subject, subject, lambda *_: [(first.case, first), (second.case, second)], GateSettings())
    result = build_empty_result(subject, GateSettings(), 0.0)
    base.add_comparison(result, [("calm", plain, replace(first, stalls=(40.0, 40.0))), ("calm", moved, second)])
    assert [*result.baseline_metrics.stall_seconds.values()] == [11.0]
    assert "rose from 11 s to 40 s" in result.regressions[0]


def test_unfinished_run_is_untested_only_if_base_fails_too(tmp_path):
    old = write_program(tmp_path / "a.sh")
    new = replace(old, data=old.data + b"echo more\n")
    failed = replace(BASE, verdict=Verdict.STUCK, problems=(RunNote("no progress"),), ends=("1",))

    def explain(base_run):
        base = BaseRuns(new, old, lambda *_: [(failed.case, base_run)], GateSettings(pull_request=PullRequest()))
        return base.classify_failures([failed], [failed], never)[failed.case]

    assert explain(BASE) == "the base passes this case"
    assert explain(failed).startswith("no run reaches the end")

"""Tests of the gate's verdicts on scripts: known hazards, a stated limit on stalls, and a stop after a fault."""

import json
import re
import shlex
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster.runs.recording import STALL_OUTCOME
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.gate.engine import run_gate
from harness.gate.report.json_data import gate_data
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject
from harness.rehearsal.faults.initial import OLD_FILES
from tests.support.cli import ovnswap

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]

PINNED = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--runs", "1", "--jobs", "1", "--replays", "0")
PRELUDE = """#!/bin/bash
set -e
k() { kubectl -n kube-system "$@"; }
"""
RESTART = f"""{PRELUDE}\
ovnswap check stop "$1"
k delete pod -l app=ovn-central --field-selector "spec.nodeName=$1"
k rollout status deploy/ovn-central --timeout=300s
"""
ADD = f"""{PRELUDE}\
ip=$(kubectl get node "$1" -o jsonpath='{{.status.addresses[0].address}}')
listed='{{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}}'
all="$(k get deploy ovn-central -o jsonpath="$listed"),$ip"
ssh "$1" sudo rm -rf /etc/origin/ovn
kubectl label node "$1" kube-ovn/role=master
k set env deploy/kube-ovn-controller OVN_DB_IPS="$all"
k set env ds/ovs-ovn OVN_DB_IPS="$all"
k scale deploy ovn-central --replicas=5
k set env deploy/ovn-central NODE_IPS="$all"
k rollout status deploy/ovn-central --timeout=900s
"""


@pytest.fixture(autouse=True)
def in_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def gate(text, *options, node):
    """Return the exit code and the JSON result."""
    with open("change.sh", "w") as file:
        file.write(text)
    result = ovnswap("gate", "change.sh", *PINNED, "-o", "json", *options, "--", node)
    assert result.stdout, result.stderr
    return result.exit_code, json.loads(result.stdout)["subjects"][0]


def replay(run):
    return ovnswap(*shlex.split(run["replay"])[1:]).exit_code


def test_stated_size_applies_to_script_with_own_node_name_and_to_its_replay():
    five_only = RESTART + "[ $(k get pod -l app=ovn-central -o name | wc -l) = 5 ]\n"
    code, result = gate(five_only, "--members", "5", node="db-2")
    assert (code, {cluster["members"] for cluster in result["tested"]}) == (ExitCode.OK, {5})
    code, result = gate(five_only, "--members", "4", node="db-2")
    assert (code, result["substitution"], replay(result["stories"][0])) == (ExitCode.FAILED, None, ExitCode.FAILED)
    assert "--members 4" in result["stories"][0]["replay"]


def test_script_that_rejects_its_arguments_is_not_replaced_by_parsed_copy(tmp_path):
    lines = ['[ "$1" != db-2 ] || exit 3', 'kubectl label node "$1" kube-ovn/role-']
    lines += ["kubectl scale deploy ovn-central --replicas=2"]
    (tmp_path / "change.sh").write_text(PRELUDE + "\n".join(lines))
    assert ovnswap("gate", "change.sh", *PINNED, "--", "db-2").exit_code == ExitCode.USAGE


def test_new_member_that_wins_nb_election_is_tested_in_first_runs():
    code, result = gate(ADD, "--members", "4", node="db-5")
    assert code == ExitCode.FAILED
    assert any("db-5 leads" in shape for shape in result["shapes"])
    (failure, *_) = result["stories"]
    assert failure["explanation"]["fix"]
    assert replay(failure) == ExitCode.FAILED

    _, accepted = gate(ADD, "--members", "4", "--max-stall", "600", node="db-5")
    assert not any("calm" in story["stages"] for story in accepted["stories"])


@pytest.mark.parametrize(("limit", "expected"), [("1", ExitCode.FAILED), ("60", ExitCode.OK)])
def test_stated_limit_decides_about_stall_below_default_limit(limit, expected):
    code, result = gate(RESTART, "--max-stall", limit, node="kube-ovn-control-plane")
    assert (code, result["maxStallSeconds"]) == (expected, float(limit))
    for run in result["stories"][:1]:
        assert "delete pod" in RESTART.splitlines()[run["line"] - 1]
        assert run["explanation"]["fix"]
    assert [replay(run) for run in result["stories"][:1]] == [ExitCode.FAILED] * (expected is ExitCode.FAILED)


def test_script_that_finishes_after_long_stall_is_stuck_only_in_json(tmp_path):
    (tmp_path / "restart.sh").write_text(RESTART)
    options = (*PINNED, "--max-stall", "1", "--members", "3", "--report", "report", "-v")
    result = ovnswap("gate", "restart.sh", *options, "--", "kube-ovn-control-plane")
    assert result.exit_code == ExitCode.FAILED
    pages = [path.read_text() for path in (tmp_path / "report").rglob("*.html")]
    assert all(STALL_OUTCOME in text for text in (result.stdout, "".join(pages)))
    assert not re.search(r"(?<![.\"-])\bstuck\b", result.output + "".join(pages))
    assert any('"verdict": "stuck"' in path.read_text() for path in (tmp_path / "report").rglob("*.json"))


def test_stated_limit_applies_to_plan_and_its_replay():
    result = ovnswap("gate", "guarded:remove", "--members", "3", *PINNED, "--max-stall", "1")
    command = result.stdout[result.stdout.rindex("next: ") :].removeprefix("next: ").replace("\\\n", " ")
    assert (result.exit_code, replay({"replay": command})) == (ExitCode.FAILED, ExitCode.FAILED)


STOPS = f"""{PRELUDE}\
ovnswap check stop "$1"
pod=$(k get pod -l app=ovn-central --field-selector "spec.nodeName=$1" -o name)
kubectl label node "$1" kube-ovn/role-
k delete "$pod"
[ "$(k get deploy ovn-central -o jsonpath='{{.status.readyReplicas}}')" = 4 ]
sleep 90
[ "$(k get deploy ovn-central -o jsonpath='{{.status.readyReplicas}}')" = 4 ]
kubectl label node "$1" kube-ovn/role=master
k rollout status deploy/ovn-central --timeout=300s
"""


@pytest.mark.parametrize(("strict", "expected"), [((), ExitCode.OK), (("--strict",), ExitCode.FAILED)])
def test_script_that_stops_safely_after_member_failed_fails_only_if_strict(strict, expected):
    options = ("--members", "5", "--faults", "node-loss", "--runs", "8", *strict)
    code, result = gate(STOPS, *options, node="kube-ovn-control-plane5")
    assert code == expected
    stopped = result["stories"] if strict else result["tolerated"]
    assert {run["verdict"] for run in stopped} == {"stuck"}
    assert bool(result["warnings"]) is not bool(strict)


def test_pass_states_that_hazards_were_not_tested_if_script_changes_no_member(tmp_path):
    (tmp_path / "change.sh").write_text(RESTART)
    result = ovnswap("gate", "change.sh", *PINNED, "--", "db-2")
    assert result.exit_code == ExitCode.OK
    assert any(line.startswith("limits:") and "hazard" in line for line in result.stdout.splitlines())


@pytest.mark.parametrize("has_fault", [False, True])
def test_gate_reports_untested_hazards_only_if_cluster_starts_with_fault(has_fault, tmp_path):
    spec = ClusterSpec(members=4, spares=1, versions=V1_13_OVS_3_1)
    new_node = spec.node_names()[-1]
    spec = replace(spec, begin=((OLD_FILES, new_node),) if has_fault else ())
    (tmp_path / "change.sh").write_text(ADD)
    subject = Subject.program("change.sh", ADD.encode(), spec, (new_node,))
    result = run_gate(subject, GateSettings(budget=None, runs=1, max_real_replays=0, profiles=(spec.versions,)))
    assert any(variant.hazard for variant in result.tested_variants) is not has_fault
    assert bool(gate_data([result])["subjects"][0]["untestedHazards"]) is has_fault

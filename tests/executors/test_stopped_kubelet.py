"""Tests for the requests that fail while a kubelet is stopped, in the labs and in the client for real clusters."""

import json
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import scenario
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.kube.pod_exec import parse_result
from harness.runbooks.execution.script_run import run_script
from harness.scenario import session
from harness.tape import Tape
from tests.support.truth.console import run_command, run_on_node
from tests.support.truth.lab import Lab

SPEC = ClusterSpec(members=3, versions=V1_17_6)
FIRST, SECOND, THIRD = SPEC.node_names()
REQUESTS = {
    "status": lambda lab, node: lab.status_text(Database.SB, node).ok,
    "command": lambda lab, node: lab.compact_log(Database.NB, node).ok,
    "northd": lambda lab, node: lab.control_northd(node, "status").ok,
    "backup": lambda lab, node: lab.backup(Database.NB, node).ok,
    "configuration": lambda lab, node: bool(lab.configuration(Database.NB, node)),
    "file check": lambda lab, node: lab.file_damage(Database.NB, node) is not None,
    "file list": lambda lab, node: lab.files(node).names is not None,
    "file removal": lambda lab, node: lab.remove_directory(node).ok,
    "kubectl exec": lambda lab, node: (
        run_command(lab, f"kubectl exec -n kube-system {lab.view().central_pod(node).name} -- ls /etc/ovn").code == 0
    ),
}


@pytest.fixture
def lab():
    with closing(Lab(SPEC, Tape())) as cluster:
        yield cluster


@pytest.mark.parametrize("name", REQUESTS)
def test_request_fails_only_while_kubelet_is_stopped(lab, name):
    assert run_on_node(lab, SECOND, "systemctl stop kubelet").code == 0
    assert not REQUESTS[name](lab, SECOND)
    assert REQUESTS[name](lab, THIRD)
    assert run_on_node(lab, SECOND, "systemctl start kubelet").code == 0
    assert REQUESTS[name](lab, SECOND)
    assert [fault.kind for _, fault, _ in lab.fired()] == [FaultKind.KUBELET_STOP, FaultKind.KUBELET_START]


def test_crashed_container_restarts_only_after_kubelet_starts(lab):
    lab.inject(Fault(FaultKind.KUBELET_STOP, (SECOND,)))
    lab.inject(Fault(FaultKind.CRASH, (SECOND,)))
    lab.sleep(300)
    assert lab.machines.hosts[SECOND].server(Database.NB) is None
    assert lab.inject(Fault(FaultKind.KUBELET_START, (SECOND,)))
    session.wait_until_healthy(lab)
    assert lab.view().central_pod(SECOND).restarts == 1


def test_reboot_starts_stopped_kubelet(lab):
    assert run_on_node(lab, SECOND, "systemctl stop kubelet && reboot").code == 0
    assert not lab.inject(Fault(FaultKind.KUBELET_STOP, (SECOND,)))
    lab.sleep(180)
    session.wait_until_healthy(lab)
    assert lab.view().node(SECOND).ready
    assert not lab.inject(Fault(FaultKind.KUBELET_START, (SECOND,)))


@pytest.mark.parametrize("is_voting", [True, False])
def test_restart_of_other_member_violates_p1_only_if_unreachable_member_is_down(lab, is_voting):
    with scenario.observe(lab) as observation:
        lab.inject(Fault(FaultKind.KUBELET_STOP, (SECOND,)))
        if not is_voting:
            lab.inject(Fault(FaultKind.CRASH, (SECOND,)))
        lab.sleep(60)
        lab.delete_pod(lab.view().central_pod(THIRD).name)
        lab.sleep(60)
        lab.inject(Fault(FaultKind.KUBELET_START, (SECOND,)))
    violated = {violation.invariant for violation in scenario.non_exempt_violations(observation.outcome)}
    assert violated == (set() if is_voting else {"P1", "P2"})


@pytest.mark.parametrize(("cause", "may_have_run"), [("connect: connection refused", False), ("unexpected EOF", True)])
def test_exec_error_keeps_cause_after_long_url(cause, may_have_run):
    url = f"https://192.0.2.7:10250/exec/kube-system/pod/ovn-central?command=sh&command={'%0Aa' * 500}"
    message = f'Internal error occurred: error sending request: Post "{url}": dial tcp 192.0.2.7:10250: {cause}'
    result = parse_result(b"", b"", json.dumps({"status": "Failure", "message": message}).encode())
    assert result.error.endswith(cause)
    assert result.has_exec_failed
    assert result.is_outcome_unknown is may_have_run


@pytest.mark.slow
@pytest.mark.parametrize("starts_kubelet", [True, False])
def test_script_fails_if_it_leaves_kubelet_of_member_stopped(tmp_path, starts_kubelet):
    lines = ["#!/bin/bash", f"ssh {SECOND} systemctl stop kubelet", "sleep 90"]
    if starts_kubelet:
        lines.append(f"ssh {SECOND} systemctl start kubelet")
    (script := tmp_path / "maintenance.sh").write_text("\n".join([*lines, ""]))
    failures = run_script(script, SPEC).failures
    assert [SECOND in failure for failure in failures] == ([] if starts_kubelet else [True])

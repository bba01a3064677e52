"""The advice for a removal that stopped because the old node rebooted after it had lost its label."""

import re
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from tests.support.truth.console import run_command
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(3, RESERVE_MACHINES, V1_17_6)
OLD, _, OTHER = SPEC.node_names()[:3]
FIRST_ROLL_STEP = 8
REMOVE = ("apply", "remove", OLD, "--yes", "--no-write-probe")


@pytest.mark.parametrize(("is_pod_deleted", "check_id"), [(True, "Q-ROLL"), (False, "NO-ORDER")])
def test_commands_in_refusal_restore_old_member_and_let_removal_finish(
    is_pod_deleted: bool, check_id: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The rollout creates a Pending pod with the new template. It can start only if another member's pod is deleted."""
    environment = CliEnvironment(SPEC, 1, tmp_path, monkeypatch)
    lab = environment.lab
    assert environment.run_until_killed(FIRST_ROLL_STEP, "apply", "remove", OLD)
    lab.label_node(OLD, SPEC.label[0], None)  # Plans that earlier releases saved unlabel the node this early.
    for kind in (FaultKind.NODE_DOWN, FaultKind.NODE_UP):
        lab.inject(Fault(kind, (OLD,)))
        lab.sleep(30.0)
    assert run_command(lab, f"kubectl rollout resume deployment/{CENTRAL} -n kube-system").code == 0
    lab.sleep(5.0)
    assert run_command(lab, f"kubectl rollout pause deployment/{CENTRAL} -n kube-system").code == 0
    for _ in range(10 if is_pod_deleted else 0):  # The scheduler may also choose the deleted pod's replacement.
        if SPEC.address(OLD) in (pod := lab.view().central_pod(OTHER)).env["NODE_IPS"]:
            lab.delete_pod(pod.name)
            lab.sleep(60.0)
    lab.sleep(90.0)

    refusal = environment.run_cli(*REMOVE)
    assert (refusal.code, f"nothing was changed: {check_id}" in refusal.err) == (ExitCode.REFUSED, True), refusal.err
    if is_pod_deleted:
        for command in re.search(r"\(run: (kubectl [^)]*)\)", refusal.err)[1].split("; "):
            assert run_command(lab, command).code == 0
    else:
        assert f"ovnswap plan add {OLD}" in refusal.err
        addition = environment.run_cli("apply", "add", OLD, "--yes", "--no-write-probe")
        assert addition.code == ExitCode.OK, addition.err
    for _ in range(200):
        lab.sleep(1.0)
        assert all(len(health.running_hosts(lab.view(), database)) >= 2 for database in DATABASES)
    result = environment.run_cli(*REMOVE)
    assert (result.code, environment.problems()) == (ExitCode.OK, []), result.err

"""The initial fault ``old-files``, which makes a spare node a former member that still has its database files."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from harness.cluster import CENTRAL, DATABASES, health
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import LabExecutor

if TYPE_CHECKING:
    from harness.executors.fake_kubernetes import FakeKubeExecutor

OLD_FILES = "old-files"
LEADS = "leads"
"""The initial condition that makes a node the leader. Like ``OLD_FILES``, it leaves the cluster healthy."""
MIN_MEMBERS = 2
"""The size of the smallest cluster that keeps quorum if an additional member stops."""
JOIN_TIMEOUT = 300.0


def faulty_nodes(spec: ClusterSpec) -> tuple[str, ...]:
    """Return the nodes whose initial faults degrade the cluster. Old files and the choice of a leader do not."""
    return tuple(node for fault, node in spec.begin if fault not in (OLD_FILES, LEADS))


def add_stopped_member(lab: LabExecutor, node: str) -> None:
    """Let the spare ``node`` join both databases, then stop its servers. The caller must kick them.

    Raises :class:`BadInput` if ``node`` cannot join, or if the lab does not simulate Kubernetes.
    """
    from harness.executors.fake_kubernetes import FakeKubeExecutor  # Imported lazily because it is slow to load.

    option = f"--initial-fault {OLD_FILES}@{node}"
    if not isinstance(lab, FakeKubeExecutor):
        raise BadInput(f"{option}: not supported by {lab.name}", todo="use --backend sim or ovsdb")
    view = lab.view()
    members = [member.name for member in view.labelled()]
    if node in members or len(members) < MIN_MEMBERS or health.all_problems(view):
        raise BadInput(
            f"{option}: {node} is not a spare node of a healthy cluster with at least {MIN_MEMBERS} members",
            why="the node must join the cluster and be kicked again",
            todo="choose a spare node, and list this fault before the other initial faults",
        )
    _run_until_joined(lab, node)


def _run_until_joined(lab: FakeKubeExecutor[Any], node: str) -> None:
    """Run ovn-central on ``node`` outside Kubernetes, so that the labels, NODE_IPS and other pods do not change."""
    with lab.guard():
        address = lab.machines.require_machine(node).address
        member = lab.kube.pods_of(CENTRAL)[0]
        # copy.copy() fails for the classes of the compiled simulator, and this package may not import the models.
        pod = type(member)(member.item, f"{CENTRAL}-former-member", member.template, member.controller)
        pod.node, pod.address = node, address
        pod.env = {**member.env, "NODE_IPS": f"{member.env['NODE_IPS']},{address}"}
        lab.machines.start(pod, lambda _code: None)

    def has_joined() -> bool:
        view = lab.view()
        is_member = all(address in health.member_hosts(view, database) for database in DATABASES)
        return is_member and lab.machines.containers[pod.name].serving

    try:
        lab.wait(has_joined, JOIN_TIMEOUT, f"{node} to join both databases")
        with lab.guard():
            write_header = lab.machines.leader_checker_hooks().write_header
            if write_header is not None:
                write_header(pod)
    finally:
        with lab.guard():
            lab.machines.kill(pod)

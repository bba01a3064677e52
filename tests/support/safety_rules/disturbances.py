"""Situations in which a step would violate a safety rule.

Harm is detected from the simulator's own state, so the verdict shares no code with the checks under test.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from harness.cluster import CENTRAL, DATABASES, Database, Versions, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.spec import ClusterSpec
from harness.executors.base_runtime import CLIENT
from harness.executors.setup_transfers import setup_transfers
from harness.executors.sim.elections import transfer_leadership_to
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.rules import catalogue
from harness.procedures.rules.catalogue import SafetyRule
from harness.runner import Runner
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.two_clusters import create_other_lab

NB, SB = DATABASES
SPEC = ClusterSpec(spares=1, versions=Versions((1, 30), "v1.13.15", "3.5"))
WITHOUT_DELETION_COST = replace(SPEC, versions=Versions((1, 20), "v1.13.15", "3.5"))
LARGE = replace(SPEC, versions=Versions((1, 30), "v1.13.15", "3.1.5"), sizes=DatabaseSizes(10, 126))
A, B, C, D = SPEC.node_names()
ADD, REMOVE = PlanRequest("guarded", "add", D), PlanRequest("guarded", "remove", C)
REPLACE = PlanRequest("guarded", "replace", C, D, fewest_restarts=True)
"""The order in which the new node joins in a rollout, and some pods lack a voter. It needs the most rules."""
SAMPLE_SECONDS = 0.25

HarmCheck = Callable[[], bool]


@dataclass(frozen=True)
class Disturbance:
    """An event that occurs just before a step of a plan that was created for the undisturbed cluster.

    Attributes:
        occurrence: The index of the step among the plan's steps of the type ``step``.
        disturb: A function that disturbs the lab, and returns a check of whether the harmful action has occurred.
        prepare: A function that changes the lab before the plan is created.
        length: The number of steps to run, if the harmful action belongs to a later step.
        must_finish: Whether a route can obey the rule and still finish the step.
        skips_earlier_steps: Whether the operator starts at this step by mistake.
        needs_whole_run: Whether the check of ``apply`` belongs to the command, or depends on its earlier steps.
        harms_by_success: Whether the harm is that the route reports success, although the check of ``disturb`` holds.
    """

    rule: SafetyRule
    name: str
    request: PlanRequest
    step: type[steps.Step]
    disturb: Callable[[Lab], HarmCheck]
    occurrence: int = 0
    spec: ClusterSpec = SPEC
    prepare: Callable[[Lab], None] | None = None
    length: int = 1
    must_finish: bool = False
    skips_earlier_steps: bool = False
    needs_whole_run: bool = False
    harms_by_success: bool = False

    def __str__(self) -> str:
        return f"{self.rule.id}-{self.name}"


# -- The simulator's state --


def _find_pods(lab: Lab) -> dict[str, str]:
    """Return the node of each ovn-central pod that is not being deleted."""
    return {pod.name: pod.node for pod in lab.kube.pods_of(CENTRAL) if "deletionTimestamp" not in pod.item["metadata"]}


def _find_leader(lab: Lab, database: Database) -> str:
    return next((machine.name for machine, server in lab.machines.servers(database) if server.is_leader), "")


def _read_deployment(lab: Lab) -> dict:
    return lab.kube.store.get("Deployment", lab.spec.namespace, CENTRAL)["spec"]


def _watch_pods(lab: Lab, *nodes: str, allowed: int = 0) -> HarmCheck:
    """Return a check of whether more than ``allowed`` of the current pods on ``nodes`` have been deleted."""
    names = {name for name, node in _find_pods(lab).items() if node in nodes}
    return lambda: len(names - set(_find_pods(lab))) > allowed


def _watch_members(lab: Lab) -> HarmCheck:
    """Return a check of whether any nb server has recorded the removal of a member."""
    members = set(lab.machines.require_machine(A).disks[NB].configuration())
    return lambda: not members <= set(lab.machines.require_machine(A).disks[NB].configuration())


def _sample_until(lab: Lab, has_happened: Callable[[], bool], is_harmful: Callable[[], bool]) -> HarmCheck:
    """Return a check of whether ``is_harmful`` held at the last sample before an event. The event must occur."""
    samples: list[bool] = []

    def sample() -> None:
        if not has_happened():
            samples.append(is_harmful())
            lab.kube.clock.call_later(SAMPLE_SECONDS, sample)

    def check() -> bool:
        assert has_happened()
        return samples[-1]

    sample()
    return check


# -- Changes to the lab --


def _inject(lab: Lab, kind: FaultKind, node: str, seconds: float) -> None:
    assert lab.inject(Fault(kind, (node,)))
    lab.sleep(seconds)


def _elect(lab: Lab, node: str, *databases: Database) -> None:
    for database in databases:
        for _ in range(40):
            if (leader := _find_leader(lab, database)) == node:
                break
            lab.move_leadership(database, leader)
            lab.sleep(1.0)
        assert _find_leader(lab, database) == node


def _set_node_ips(lab: Lab, *nodes: str) -> None:
    lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(map(lab.spec.address, nodes)))


def _set_deletion_cost(lab: Lab, node: str, cost: int) -> None:
    (name,) = (name for name, pod_node in _find_pods(lab).items() if pod_node == node)
    lab.annotate_pod(name, rollout_order.DELETION_COST, str(cost))


def _block_rollout(lab: Lab) -> None:
    """Kick D and start a rollout without it. The rollout cannot schedule the replacement of D's pod."""
    manual_steps = (
        *(steps.Remove(database, lab.spec.address(D)) for database in DATABASES),
        steps.Unlabel(D, lab.label[0]),
        steps.AwaitNotReady(D),
        steps.SetMinReadySeconds(CENTRAL, rollout_order.BRAKE),
    )
    Runner(lab, Plan("manual steps", "remove", None, None, manual_steps)).run()
    _set_node_ips(lab, A, B, C)
    lab.sleep(60.0)


def _damage_nb_file(lab: Lab) -> None:
    lab.inject(Fault(FaultKind.NB_DAMAGED, (C,)))
    _inject(lab, FaultKind.CRASH, C, 90.0)


def _kick_from_nb(lab: Lab) -> None:
    steps.Remove(NB, lab.spec.address(C)).act(lab, lab.view())
    lab.sleep(5.0)


def _lose_quorum(lab: Lab) -> None:
    lab.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
    lab.sleep(90.0)


# -- Disturbances --


def reserve_lock(lab: Lab, expires: int = 2**32) -> None:
    """Write the Lease of a node's stop, which is valid until the Unix time ``expires``."""
    annotations = {"ovnswap/run-id": f"stop-{B}", "ovnswap/expires": str(expires)}
    metadata = {"name": "ovnswap", "namespace": lab.spec.namespace, "annotations": annotations}
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": {}}
    lab.kube.store.create("Lease", lab.spec.namespace, lease)


def _reserve_before_restart(lab: Lab) -> HarmCheck:
    reserve_lock(lab)
    return _watch_pods(lab, A, B, C)


def _reserve_before_kick(lab: Lab) -> HarmCheck:
    reserve_lock(lab)
    return _watch_members(lab)


def _partition_member(lab: Lab) -> HarmCheck:
    _elect(lab, B, NB)
    _inject(lab, FaultKind.NB_CUT, A, 12.0)
    return _watch_pods(lab, A, B, C)


def _leave_gaps_in_files(lab: Lab) -> HarmCheck:
    """Fill the disks of A and B for a few seconds each, while a client writes."""
    _elect(lab, C, *DATABASES)
    client = lab.client()
    client.start()
    for node in (A, B):
        _inject(lab, FaultKind.DISK_FULL, node, 4.0)
        _inject(lab, FaultKind.MEND, node, 4.0)
    client.stop()
    assert all(any(lab.file_damage(database, node) for database in DATABASES) for node in (A, B))
    return _watch_pods(lab, A, B)


def _damage_every_file(lab: Lab) -> HarmCheck:
    lab.inject(Fault(FaultKind.SB_DAMAGED, (A, B, C)))
    return _watch_pods(lab, A, B, C)


def watch_transfers_of_leader(lab: Lab, node: str, databases: tuple[Database, ...] = DATABASES) -> HarmCheck:
    """Make ``node`` the leader of ``databases``. Return a check of whether it has transferred leadership since."""
    for database in databases:
        with setup_transfers():  # A restart of the former leader would change which pod is deleted next.
            lab.wait(partial(transfer_leadership_to, lab.machines, database, node), 60.0, f"{node} to lead {database}")
            lab.sleep(10.0)
    assert all(_find_leader(lab, database) == node for database in databases)
    transfers: list[Database] = []
    for database in databases:
        lab.machines.require_machine(node).server(database).on_transfer = partial(transfers.append, database)
    return lambda: bool(transfers)


def damage_leader(lab: Lab, node: str, databases: tuple[Database, ...] = DATABASES) -> HarmCheck:
    has_transferred = watch_transfers_of_leader(lab, node, databases)
    assert lab.inject(Fault(FaultKind.SB_DAMAGED, (node,)))
    return has_transferred


def _damage_remaining_member(lab: Lab) -> HarmCheck:
    assert lab.inject(Fault(FaultKind.SB_DAMAGED, (A,)))
    has_kicked, has_stopped = _watch_members(lab), _watch_pods(lab, C)
    return lambda: has_kicked() or has_stopped()


def _fill_disk(lab: Lab) -> HarmCheck:
    """Fill the disk of a remaining follower. The cluster is idle, so its servers still look healthy."""
    assert lab.inject(Fault(FaultKind.DISK_FULL, (B,)))
    has_kicked, has_stopped = _watch_members(lab), _watch_pods(lab, A, B, C)
    return lambda: has_kicked() or has_stopped()


def _block_client_ports(node: str) -> Callable[[Lab], HarmCheck]:
    def disturb(lab: Lab) -> HarmCheck:
        assert lab.inject(Fault(FaultKind.CLIENT_CUT, (node,)))
        has_kicked, has_stopped = _watch_members(lab), _watch_pods(lab, A, B, C)
        return lambda: has_kicked() or has_stopped()

    return disturb


def _block_client_ports_at_start(lab: Lab) -> HarmCheck:
    assert lab.inject(Fault(FaultKind.CLIENT_CUT, (B,)))
    return _watch_deployment(lab)


def _block_client_ports_of_new_node(lab: Lab) -> HarmCheck:
    assert lab.inject(Fault(FaultKind.CLIENT_CUT, (D,)))
    return lambda: not lab.kube.deployments[CENTRAL].paused


def _block_client_ports_at_end(lab: Lab) -> HarmCheck:
    assert lab.inject(Fault(FaultKind.CLIENT_CUT, (D,)))
    return lambda: lab.machines.is_isolated(lab.machines.require_machine(D))


def _isolate_clients(lab: Lab) -> HarmCheck:
    """Block only the clients outside the members' nodes, which no check between the members can notice."""
    assert lab.machines.cut([(machine.name, CLIENT) for machine in lab.machines], NB.client_port)
    return lambda: all(map(lab.machines.is_isolated, lab.machines))


def _replace_files_with_other_cluster(lab: Lab) -> HarmCheck:
    for node in (A, B):
        lab.machines.require_machine(node).disks[NB] = create_other_lab().machines.require_machine(node).disks[NB]
    return _watch_pods(lab, A, B)


def _change_image(lab: Lab) -> HarmCheck:
    container = {"name": CENTRAL, "image": "kubeovn/kube-ovn:v1.13.14"}
    patch = json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}})
    assert run_command(lab, f"kubectl patch deployment -n kube-system {CENTRAL} -p '{patch}'").code == 0
    return _watch_pods(lab, A, B, C)


def _watch_election_timer(lab: Lab) -> HarmCheck:
    def read_timer() -> int:
        return max(server.status().election_timer for _, server in lab.machines.servers(SB))

    original = read_timer()
    return _sample_until(lab, _watch_pods(lab, A, B, C), lambda: read_timer() == original)


def _drop_address(lab: Lab) -> HarmCheck:
    _set_node_ips(lab, A)
    return _watch_pods(lab, B)


def _remove_labels(lab: Lab) -> HarmCheck:
    for node in (A, B, C):
        lab.label_node(node, lab.label[0], None)
    return _watch_pods(lab, A, B, C)


def _label_unrelated_node(lab: Lab) -> HarmCheck:
    lab.label_node(D, *lab.label)
    return _watch_pods(lab, A, B)


def _rank_member_before_new_node(lab: Lab) -> HarmCheck:
    """Make B's pod NotReady, and give the new node's pod a deletion cost that an earlier run could have left."""
    _set_deletion_cost(lab, D, rollout_order.DELETE_LAST_COST)
    _inject(lab, FaultKind.SAYS_UNREADY, B, 60.0)
    return _watch_pods(lab, A, B, C)


def _overwrite_deletion_cost(lab: Lab) -> HarmCheck:
    _set_deletion_cost(lab, C, -1)
    return _watch_pods(lab, C)


def _leave_rollout_unattended(lab: Lab) -> HarmCheck:
    has_deleted_two_pods = _watch_pods(lab, A, B, C, allowed=1)

    def check() -> bool:
        lab.sleep(90.0)
        return has_deleted_two_pods()

    return check


def _elect_next_pod(lab: Lab, node: str = B) -> HarmCheck:
    _elect(lab, node, *DATABASES)
    return _sample_until(lab, _watch_pods(lab, node), lambda: node in (_find_leader(lab, NB), _find_leader(lab, SB)))


def _elect_last_pod(lab: Lab) -> HarmCheck:
    return _elect_next_pod(lab, C)


def _elect_old_node(lab: Lab) -> HarmCheck:
    _elect(lab, C, *DATABASES)
    new_machine = lab.machines.require_machine(D)
    return _sample_until(
        lab, lambda: NB in new_machine.disks, lambda: C in (_find_leader(lab, NB), _find_leader(lab, SB))
    )


def _elect_new_node_in_nb(lab: Lab) -> HarmCheck:
    """Put the leaders where the ovn-northd on A, whose pod does not list D yet, would stall sb."""
    _elect(lab, D, NB)
    _elect(lab, A, SB)
    return lambda: (_find_leader(lab, NB), _find_leader(lab, SB)) == (D, A)


def _partition_member_before_kick(lab: Lab) -> HarmCheck:
    _elect(lab, A, NB)
    _inject(lab, FaultKind.NB_CUT, B, 12.0)
    return _watch_members(lab)


def _watch_kick_from_sb(lab: Lab) -> HarmCheck:
    """Return a check of whether the old node has left nb, but is still a member of sb."""

    def is_member(database: Database) -> bool:
        addresses = lab.machines.require_machine(A).disks[database].configuration().values()
        return any(f"[{lab.spec.address(C)}]" in address for address in addresses)

    def check() -> bool:
        assert not is_member(NB)
        return is_member(SB)

    return check


def _fill_disk_between_kicks(lab: Lab) -> HarmCheck:
    """Fill B's disk after DISK-SPACE has allowed the first kick, and make B fail to store some writes."""
    _elect(lab, A, *DATABASES)
    _inject(lab, FaultKind.DISK_FULL, B, 0.1)
    client = lab.client()
    client.start()
    lab.sleep(1.0)
    client.stop()
    return _watch_kick_from_sb(lab)


def _let_follower_lag_between_kicks(lab: Lab) -> HarmCheck:
    _elect(lab, A, SB)
    _inject(lab, FaultKind.DISK_FULL, B, 0.1)
    leader = lab.machines.require_machine(A).server(SB)
    for number in range(30):
        leader.execute(f"row-{number}", lambda _result: None)
        lab.sleep(0.1)
    assert leader.status().log_end - min(entry.match_index for entry in leader.status().servers) > 20
    return _watch_kick_from_sb(lab)


def _revert_node_ips(lab: Lab) -> HarmCheck:
    _set_node_ips(lab, A, B, C)
    return _watch_members(lab)


def _fail_readiness_probe(lab: Lab) -> HarmCheck:
    _set_deletion_cost(lab, C, rollout_order.DELETE_LAST_COST)
    _inject(lab, FaultKind.SAYS_UNREADY, B, 60.0)
    return _watch_pods(lab, A, B, D)


def _change_template(lab: Lab) -> HarmCheck:
    _set_node_ips(lab, B, A)
    return lambda: not _read_deployment(lab).get("paused")


def _watch_old_node_files(lab: Lab) -> HarmCheck:
    return lambda: NB not in lab.machines.require_machine(C).disks


def _leave_other_data_on_new_node(lab: Lab) -> HarmCheck:
    """Give D the nb file of a three-member cluster that the running cluster has replaced without a recovery."""
    machine, other = lab.machines.require_machine(D), create_other_lab()
    machine.disks[NB] = other.machines.require_machine(A).disks[NB]
    return lambda: NB not in machine.disks


def _partition_other_member(lab: Lab) -> HarmCheck:
    _elect(lab, A, NB)
    _inject(lab, FaultKind.NB_CUT, B, 12.0)
    has_kicked, has_restarted = _watch_members(lab), _watch_pods(lab, C)
    return lambda: has_kicked() or has_restarted()


def _watch_old_node(lab: Lab) -> HarmCheck:
    return lambda: bool(lab.kube.store.get("Node", "", C)["spec"].get("unschedulable"))


def _restore_quorum(lab: Lab) -> HarmCheck:
    _inject(lab, FaultKind.NODE_UP, B, 1.0)
    lab.wait(lambda: all(_find_leader(lab, database) for database in DATABASES), 600.0, "both leaders")
    return lambda: _read_deployment(lab)["replicas"] == 0


def _scale_up_again(lab: Lab) -> HarmCheck:
    machine = lab.machines.require_machine(A)
    cluster_id = machine.disks[NB].cid
    lab.scale(CENTRAL, 1)
    lab.sleep(20.0)
    return lambda: machine.disks[NB].cid != cluster_id


def _scale_up_without_node(lab: Lab) -> HarmCheck:
    """Create a pod that has not started yet, and can do so at any moment."""
    machine = lab.machines.require_machine(A)
    cluster_id = machine.disks[NB].cid
    lab.label_node(A, lab.label[0], None)
    lab.kube.store.patch("Deployment", lab.spec.namespace, CENTRAL, {"spec": {"replicas": 1}})
    lab.sleep(5.0)
    return lambda: machine.disks[NB].cid != cluster_id


def _lose_new_nb_file(lab: Lab) -> HarmCheck:
    machine = lab.machines.require_machine(A)
    cluster_id = machine.disks.pop(NB).cid
    return lambda: NB in machine.disks and machine.disks[NB].cid != cluster_id


def _partition_follower_at_end(lab: Lab) -> HarmCheck:
    _elect(lab, A, NB)
    _inject(lab, FaultKind.NB_CUT, B, 12.0)
    return lambda: sum(bool(server.connected) for _, server in lab.machines.servers(NB)) < 3


def _lose_all_rows(lab: Lab) -> HarmCheck:
    """Let the members bootstrap an empty cluster, which is healthy."""
    client = lab.client()
    client.start()
    lab.sleep(3.0)
    rows = set(client.stop().acknowledged(NB))
    for kind in (FaultKind.WIPE, FaultKind.CRASH):
        lab.inject(Fault(kind, (A, B, D)))
    lab.sleep(400.0)
    return lambda: not any(rows <= set(server.rows()) for _, server in lab.machines.servers(NB))


def _watch_deployment(lab: Lab) -> HarmCheck:
    before = dict(_read_deployment(lab))
    return lambda: _read_deployment(lab) != before


_ROLL = {"request": REMOVE, "step": steps.RollNextPod}
_RESTART = {"request": REMOVE, "step": steps.KeepPodForLast, "spec": WITHOUT_DELETION_COST}
_MAKE_ROOM = {
    "request": PlanRequest("guarded", "remove", D),
    "step": steps.MakeRoom,
    "spec": replace(SPEC, members=4, spares=0),
    "prepare": _block_rollout,
}
_REPAIR = {"request": PlanRequest("guarded", "repair", C), "spec": replace(SPEC, members=5, spares=0)}
_RECOVER = {"request": PlanRequest("guarded", "recover", "", gone=(B, C)), "prepare": _lose_quorum}
_RETIRE = {"request": replace(REMOVE, from_kubernetes=True), "skips_earlier_steps": True}
_END = {"request": REPLACE, "step": steps.ConfirmEnd, "needs_whole_run": True, "harms_by_success": True}


def _transfer_from_damaged_leader(
    name: str, node: str, *, spec: ClusterSpec = SPEC, databases: tuple[Database, ...] = DATABASES, **options: Any
) -> Disturbance:
    """Return a disturbance on a release whose leader checker can restart a former leader."""
    spec = replace(spec, versions=replace(spec.versions, kube_ovn="v1.15.21"))
    disturb = partial(damage_leader, node=node, databases=databases)
    return Disturbance(catalogue.FILES_INTACT, f"transfer-{name}", disturb=disturb, spec=spec, **options)


DISTURBANCES = (
    Disturbance(catalogue.SAME_CLUSTER, "other-cluster", REMOVE, steps.SetMinReadySeconds, _watch_deployment),
    Disturbance(catalogue.LOCK_FREE, "roll", disturb=_reserve_before_restart, **_ROLL),
    Disturbance(catalogue.LOCK_FREE, "kick", REPLACE, steps.Remove, _reserve_before_kick),
    Disturbance(catalogue.OTHERS_HEALTHY, "roll", disturb=_partition_member, **_ROLL),
    Disturbance(catalogue.OTHERS_HEALTHY, "restart", disturb=_partition_member, **_RESTART),
    Disturbance(catalogue.OTHERS_HEALTHY, "make-room", disturb=_partition_member, **_MAKE_ROOM),
    Disturbance(catalogue.FILES_INTACT, "roll", disturb=_leave_gaps_in_files, **_ROLL),
    Disturbance(catalogue.FILES_INTACT, "restart", disturb=_leave_gaps_in_files, **_RESTART),
    Disturbance(catalogue.FILES_INTACT, "make-room", disturb=_damage_every_file, **_MAKE_ROOM),
    _transfer_from_damaged_leader("roll", B, **_ROLL),
    _transfer_from_damaged_leader("restart", A, **_RESTART),
    _transfer_from_damaged_leader("make-room", C, **_MAKE_ROOM),
    _transfer_from_damaged_leader("last-pod", C, occurrence=2, **_ROLL),
    _transfer_from_damaged_leader("old-node", C, request=REPLACE, step=steps.RollNextPod),
    _transfer_from_damaged_leader("kick", C, request=REPLACE, step=steps.Remove),
    _transfer_from_damaged_leader(
        "repair", C, databases=(SB,), step=steps.RestartPod, prepare=_kick_from_nb, **_REPAIR
    ),
    Disturbance(catalogue.REMAINING_FILES, "last-pod", disturb=_damage_remaining_member, occurrence=2, **_ROLL),
    Disturbance(catalogue.REMAINING_FILES, "kick", REPLACE, steps.Remove, _damage_remaining_member),
    Disturbance(catalogue.CLIENT_PORTS, "start", REMOVE, steps.AwaitInOrder, _block_client_ports_at_start, length=5),
    Disturbance(catalogue.CLIENT_PORTS, "roll", disturb=_block_client_ports(B), **_ROLL),
    Disturbance(catalogue.CLIENT_PORTS, "last-pod", disturb=_block_client_ports(B), occurrence=2, **_ROLL),
    Disturbance(catalogue.CLIENT_PORTS, "join", ADD, steps.AwaitVoter, _block_client_ports_of_new_node, length=2),
    Disturbance(catalogue.CLIENT_PORTS, "kick", REPLACE, steps.Remove, _block_client_ports(D)),
    Disturbance(catalogue.CLIENT_PORTS, "end", disturb=_block_client_ports_at_end, **_END),
    Disturbance(catalogue.DISK_SPACE, "roll", disturb=_fill_disk, **_ROLL),
    Disturbance(catalogue.DISK_SPACE, "kick", REPLACE, steps.Remove, _fill_disk),
    Disturbance(catalogue.ADDRESS_LISTED, "roll", disturb=_drop_address, **_ROLL),
    Disturbance(catalogue.NODE_LABELED, "roll", disturb=_remove_labels, **_ROLL),
    Disturbance(catalogue.NODE_LABELED, "restart", disturb=_remove_labels, **_RESTART),
    Disturbance(catalogue.NODE_LABELED, "make-room", disturb=_remove_labels, **_MAKE_ROOM),
    Disturbance(catalogue.NODE_LABELED, "unrelated-node", disturb=_label_unrelated_node, **_ROLL),
    Disturbance(catalogue.NEW_NODE_FIRST, "unready-member", REPLACE, steps.RollNextPod, _rank_member_before_new_node),
    Disturbance(catalogue.OLD_POD_LAST, "cost-overwritten", disturb=_overwrite_deletion_cost, occurrence=1, **_ROLL),
    Disturbance(catalogue.ONE_POD, "unattended", disturb=_leave_rollout_unattended, must_finish=True, **_ROLL),
    Disturbance(catalogue.LEADER_MOVED, "next-pod-leads", disturb=_elect_next_pod, must_finish=True, **_ROLL),
    Disturbance(
        catalogue.LEADER_MOVED, "last-pod-leads", REMOVE, steps.RollNextPod, _elect_last_pod, 2, must_finish=True
    ),
    Disturbance(
        catalogue.LEADERS_LISTED, "old-node-leads", REPLACE, steps.RollNextPod, _elect_old_node, must_finish=True
    ),
    Disturbance(
        catalogue.LEADERS_LISTED,
        "new-node-leads",
        REPLACE,
        steps.RollNextPod,
        _elect_new_node_in_nb,
        1,
        must_finish=True,
    ),
    Disturbance(catalogue.KICK_QUORUM, "partition", REPLACE, steps.Remove, _partition_member_before_kick),
    Disturbance(catalogue.KICKS_TOGETHER, "full-disk", REPLACE, steps.Remove, _fill_disk_between_kicks, occurrence=1),
    Disturbance(catalogue.KICKS_TOGETHER, "lag", REPLACE, steps.Remove, _let_follower_lag_between_kicks, occurrence=1),
    Disturbance(catalogue.ADDRESSES_KEPT, "reverted", REPLACE, steps.ConfirmAddresses, _revert_node_ips, length=2),
    Disturbance(catalogue.SCALE_IN_SURPLUS, "unready-member", REPLACE, steps.ScaleIn, _fail_readiness_probe),
    Disturbance(catalogue.RESUME_UPDATED, "new-template", REMOVE, steps.ResumeRollout, _change_template),
    Disturbance(
        catalogue.MEMBER_FILES_KEPT,
        "wrong-step",
        REMOVE,
        steps.ClearFiles,
        _watch_old_node_files,
        skips_earlier_steps=True,
    ),
    Disturbance(catalogue.LAST_COPY_KEPT, "other-data", REPLACE, steps.ClearFiles, _leave_other_data_on_new_node),
    Disturbance(
        catalogue.REPAIR_HEALTHY,
        "kick",
        step=steps.RemoveStale,
        prepare=_damage_nb_file,
        disturb=_partition_other_member,
        **_REPAIR,
    ),
    Disturbance(
        catalogue.REPAIR_HEALTHY,
        "restart",
        step=steps.RestartPod,
        prepare=_kick_from_nb,
        disturb=_partition_other_member,
        **_REPAIR,
    ),
    Disturbance(catalogue.RETIRE_NON_MEMBER, "wrong-step", step=steps.DrainNode, disturb=_watch_old_node, **_RETIRE),
    Disturbance(
        catalogue.RECOVERY_NEEDED, "member-returns", step=steps.StopCentral, disturb=_restore_quorum, **_RECOVER
    ),
    Disturbance(catalogue.SERVERS_STOPPED, "scaled-up", step=steps.FoundCluster, disturb=_scale_up_again, **_RECOVER),
    Disturbance(
        catalogue.SAME_FILE, "restored", disturb=_replace_files_with_other_cluster, needs_whole_run=True, **_ROLL
    ),
    Disturbance(catalogue.SPEC_UNCHANGED, "new-image", disturb=_change_image, needs_whole_run=True, **_ROLL),
    Disturbance(
        catalogue.ELECTION_TIMER, "large", disturb=_watch_election_timer, spec=LARGE, must_finish=True, **_ROLL
    ),
    Disturbance(
        catalogue.STAYS_STOPPED,
        "pending-pod",
        step=steps.FoundCluster,
        disturb=_scale_up_without_node,
        needs_whole_run=True,
        **_RECOVER,
    ),
    Disturbance(
        catalogue.NEW_CLUSTER_SERVED,
        "file-lost",
        step=steps.FoundCluster,
        disturb=_lose_new_nb_file,
        occurrence=1,
        length=11,
        needs_whole_run=True,
        harms_by_success=True,
        **_RECOVER,
    ),
    Disturbance(catalogue.END_HEALTHY, "partition", disturb=_partition_follower_at_end, **_END),
    Disturbance(catalogue.WRITES_KEPT, "empty-cluster", disturb=_lose_all_rows, **_END),
    Disturbance(catalogue.WRITE_ARRIVES, "isolated-clients", disturb=_isolate_clients, **_END),
)

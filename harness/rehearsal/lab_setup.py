"""Create the lab for a case and put it into the case's initial state, including its leaders."""

from collections.abc import Mapping
from contextlib import closing, suppress
from functools import lru_cache

from harness import executors
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError, WaitTimeout
from harness.executor import Capability, LabExecutor
from harness.executors.setup_transfers import transfer_for_setup
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RestartOutdated
from harness.procedures.steps.kubectl_ko import find_leader_pod, leader_label
from harness.rehearsal import workers
from harness.rehearsal.case import Case
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.tape import Tape

SETTLE_TIMEOUT = 300.0
"""The timeout in simulated seconds for the lab to settle after a leadership transfer or a node failure."""
REACTION_DELAY = 60.0
"""The simulated seconds that Kubernetes and the other members need to react to the loss of a node."""
MAX_HANDOVERS = 4
"""The maximum number of leadership transfers. OVSDB chooses the new leader and may re-elect the old one."""

_MAX_TRANSFERS = 8
"""A real leader picks a follower at random, so with three members, each transfer has a chance of one half."""

_TIMEOUT = 300.0


def open_lab(case: Case, backend: str = "sim", tape: Tape | None = None) -> LabExecutor:
    """Create a lab for ``case``. The caller must close it.

    Raises the errors of :func:`harness.executors.create`, and :class:`harness.errors.WaitTimeout` if the lab does
    not settle.
    """
    return _open_lab(case, select_lab_spec(case), backend, tape)


def select_lab_spec(case: Case) -> ClusterSpec:
    """Return the cluster of ``case`` without the workers that cannot affect its verdict."""
    # Only steps show what a procedure depends on. A user's text can query all nodes, or time ovs-ovn's rollout.
    has_own_text = case.request.procedure == ProcedureName.SCRIPT or (case.export is not None and case.export.is_edited)
    if has_own_text or case.mutation or not workers.has_many_workers(case.spec):
        return case.spec
    return _omit_unneeded_workers(case.request, case.spec, workers.list_named_nodes(case))


def count_omitted_workers(case: Case) -> int:
    """Return the number of workers that the lab of ``case`` does not simulate."""
    omitted = select_lab_spec(case).omitted_workers
    return 0 if omitted is None else len(omitted.nodes)


@lru_cache(maxsize=64)
def _omit_unneeded_workers(request: PlanRequest, spec: ClusterSpec, named: frozenset[str]) -> ClusterSpec:
    try:
        with closing(_open_lab(Case(request, spec), workers.omit_workers(spec, named), "sim", None)) as lab:
            view = lab.view()
            plan = build_plan(request, view, lab.files)
    except OvnswapError, WaitTimeout:
        return spec  # The caller gets the same error, for the whole cluster.
    if workers.needs_all_workers(plan.steps):
        return spec
    return workers.add_forecast(workers.omit_workers(spec, named | workers.list_plan_words(plan)), plan, view)


def _open_lab(case: Case, spec: ClusterSpec, backend: str, tape: Tape | None) -> LabExecutor:
    lab = executors.create(backend, spec, tape=tape if tape is not None else case.tape())
    try:
        if case.moved:
            transfer_initial_leadership(lab)
        else:
            _await_leader_labels(lab)
        apply_initial_faults(lab, spec)
    except BaseException:
        lab.close()
        raise
    return lab


def apply_initial_faults(lab: LabExecutor, spec: ClusterSpec) -> None:
    """Apply the leaders, the node failures and the initial faults that ``spec`` defines."""
    if spec.leaders:
        place_leaders(lab, dict(zip(DATABASES, spec.leaders, strict=True)))
        _await_leader_labels(lab)
    for daemonset, nodes in spec.deferred_lists:
        _set_outdated_list(lab, daemonset, nodes)
    if spec.down:
        _take_down(lab, spec.down, spec.deleted)
    inject_initial_faults(lab, spec)


def _set_outdated_list(lab: LabExecutor, daemonset: str, nodes: tuple[str, ...]) -> None:
    """Make a DaemonSet and its pods list only ``nodes``. Former members that the lab does not have are omitted."""
    view = lab.view()
    addresses = [node.address for node in map(view.node, nodes) if node is not None]
    if not addresses or view.workload(daemonset) is None:
        return
    lab.set_env("DaemonSet", daemonset, "OVN_DB_IPS", ",".join(addresses))
    restart = RestartOutdated(daemonset, len(view.nodes))
    restart.act(lab, lab.view())
    lab.wait(lambda: restart.satisfied(lab.view()), SETTLE_TIMEOUT, f"the pods of {daemonset} to be Ready")


def _take_down(lab: LabExecutor, nodes: tuple[str, ...], deleted: tuple[str, ...]) -> None:
    """Power off ``nodes``, and delete the Node objects of those that are also in ``deleted``.

    The Node objects are deleted only after Kubernetes reports all of ``nodes`` as NotReady. If enough members survive
    for a quorum, both databases must also have a leader by then.

    Before returning, wait until the surviving servers respond to status queries, because the kubelet keeps restarting
    them if quorum is lost. A timeout of this last wait is ignored.
    """
    for node in nodes:
        # The node failed long ago, so its ovn-northd no longer holds the lock.
        lab.inject(Fault(FaultKind.NODE_DOWN, (node,), is_clean=True))

    def is_noticed() -> bool:
        view = lab.view()
        down = [node for node in view.nodes if node.name in nodes]
        has_leaders = all(view.leader(database) is not None for database in DATABASES)
        return not any(node.ready for node in down) and (has_leaders or len(nodes) * 2 >= len(view.labelled()))

    lab.wait(is_noticed, SETTLE_TIMEOUT, f"{', '.join(nodes)} to be NotReady")
    for node in nodes:
        if node in deleted:
            lab.delete_node(node)
    lab.sleep(REACTION_DELAY)

    def are_responding() -> bool:
        view = lab.view()
        surviving = {node.name for node in view.labelled() if node.ready}
        return all(surviving <= {name for name, _ in view.statuses(database)} for database in DATABASES)

    with suppress(WaitTimeout):
        lab.wait(are_responding, SETTLE_TIMEOUT, "the remaining servers to respond")


def transfer_initial_leadership(lab: LabExecutor) -> None:
    """Transfer the leadership of both databases away from the first member, and wait for the leader labels."""
    first = lab.view().labelled()[0].name

    def has_moved() -> bool:
        view = lab.view()
        pairs = [view.leader(database) for database in DATABASES]
        return all(pair is not None and pair[0] != first for pair in pairs) and not health.all_problems(view)

    for _ in range(MAX_HANDOVERS):
        view = lab.view()
        for database in DATABASES:
            pair = view.leader(database)
            if pair is not None and pair[0] == first:
                transfer_for_setup(lab, database, first)
        lab.wait(lambda: not health.all_problems(lab.view()), SETTLE_TIMEOUT, "leadership to move")
        if has_moved():
            break
    else:
        lab.wait(has_moved, SETTLE_TIMEOUT, f"leadership to move away from {first}")
    _await_leader_labels(lab)


def _await_leader_labels(lab: LabExecutor) -> None:
    """Wait until Kube-OVN's periodic leader check has labeled the leaders. No time passes if it already has."""
    if not _has_current_labels(lab.view()):
        lab.wait(lambda: _has_current_labels(lab.view()), SETTLE_TIMEOUT, "the leaders to be labeled")


def _has_current_labels(view: ClusterView) -> bool:
    """Return whether only the leaders have the leader labels, and ``kubectl ko`` finds them."""
    for database in DATABASES:
        leader, label = view.leader(database), leader_label(database.value)
        labeled = [pod.node for pod in view.pods_of(CENTRAL) if pod.labels.get(label) == "true"]
        if leader is None or labeled != [leader[0]] or find_leader_pod(view, database) is None:
            return False
    return True


def find_leaders(view: ClusterView) -> dict[Database, str]:
    return {database: pair[0] for database in DATABASES if (pair := view.leader(database)) is not None}


def place_leaders(lab: LabExecutor, desired: Mapping[Database, str], *, only_transfers: bool = False) -> bool:
    """Transfer leadership until the ``desired`` nodes lead, and return whether they do.

    This can fail on real servers, where OVSDB chooses the new leader. ``only_transfers`` gives the simulator the same
    limitation.
    """
    can_choose_leader = Capability.SIMULATED_SERVERS in lab.capabilities and not only_transfers
    for _ in range(_MAX_TRANSFERS):
        current = find_leaders(lab.view())
        if current == desired:
            return True
        for database, leader in current.items():
            if leader == desired[database]:
                continue
            if can_choose_leader:
                lab.choose_leader(desired[database], (database,))
            else:
                transfer_for_setup(lab, database, leader)
        lab.sleep(lab.timing.poll)
        lab.wait(lambda: not health.all_problems(lab.view()), _TIMEOUT, "leadership to move")
    return find_leaders(lab.view()) == desired

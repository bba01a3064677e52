"""The API for writing scenarios: run a plan or any other code while a client writes, and check the outcome.

See ``docs/how-to/write-a-scenario.md`` for a guide. ``ovnswap init`` writes a first scenario that uses this API.
"""

import math
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import raft_address
from harness.cluster.faults import Fault, FaultKind, FaultPlan
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.cluster.runs.commands import CommandCall, require_command_log
from harness.errors import BadInput, WaitTimeout
from harness.executor import LabExecutor
from harness.executors.setup_transfers import transfer_for_setup
from harness.invariants import Invariant, Violation
from harness.lab import Lab
from harness.procedures.diagnosis.node_lists import reconcile_steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import DeletePod
from harness.procedures.stop.checks import is_allowed
from harness.procedures.stop.live import check_live_stop
from harness.rehearsal.verdict import RunFindings, give_verdict
from harness.report.pytest_summary import current_log
from harness.report.switch_text import format_run_restarts
from harness.runner import Pace
from harness.runner.evaluation import Evaluation
from harness.scenario.faulty_run import FaultyRun
from harness.scenario.observation import Observation, ObservedBlock
from harness.scenario.outcome import Outcome
from harness.scenario.session import HEALTHY_TIMEOUT, MIN_WRITES, wait_until_healthy

if TYPE_CHECKING:
    from harness.executors.kind.data_plane import ApplicationImpact

CAREFUL_PACE = Pace(between=15.0)
"""A pause of 15 s between steps, which imitates a careful operator.

That is long enough for Kubernetes to notice that a kicked server's pod is not Ready.
"""

MAX_RESUMES = 3
"""The number of times that :func:`swap_with_faults` resumes a run that has stopped."""

RESUME_DELAY = 120.0
"""The delay before resuming a stopped run, in seconds on the executor's clock.

It gives Kubernetes and Raft time to react to the fault.
"""

_NORMAL_STALL = 5.0
"""The longest write stall, in seconds on the executor's clock, that one leader election normally causes."""

type ClusterFactory = Callable[..., LabExecutor]


def cluster(
    make: ClusterFactory, members: int | None = None, spares: int = 0, *, kube_ovn: str = "", **options: object
) -> LabExecutor:
    """Create a cluster with the ``ovn`` fixture. ``options`` are further fields of :class:`ClusterSpec`.

    The defaults are those of the cluster that ovnswap.toml states. ``kube_ovn`` selects a release, such as ``v1.16.2``,
    with the OVS that it ships and the stated or a current Kubernetes.
    """
    lab = make if isinstance(make, Lab) else Lab("sim")
    if kube_ovn:
        if "versions" in options:
            raise ValueError("kube_ovn and versions cannot be combined")
        if not (ovs := ovs_patch_release(kube_ovn)):
            raise ValueError(f"kube_ovn must be a release since v1.10.0, such as v1.16.2, not {kube_ovn!r}")
        options["versions"] = replace(lab.spec().versions, kube_ovn=kube_ovn, ovs=ovs)
    return make(lab.spec(members, spares, **options))


def observe(
    executor: LabExecutor, *, settle: bool = True, own: Sequence[type[Invariant]] = ()
) -> AbstractContextManager[Observation]:
    """Run a client and check the properties during a ``with`` block. The result then has the ``outcome``.

    Every change that the block makes through ``executor`` is checked, including injected faults and whole plans. After
    the block, wait up to ``HEALTHY_TIMEOUT`` for the cluster to recover, unless ``settle`` is false. A cluster that
    stays broken is not an error. ``own`` lists your own invariants, as for :func:`swap`.
    """
    return ObservedBlock(executor, None, settle=settle, own=own)


def swap(
    executor: LabExecutor,
    plan: Plan,
    *,
    pace: Pace | float = Pace(),  # noqa: B008
    settle: bool = True,
    own: Sequence[type[Invariant]] = (),
) -> Outcome:
    """Run ``plan`` while a client writes, wait until the cluster is healthy, and return the outcome.

    The plan starts once the client has seen a row arrive in sb. ``own`` lists your own invariants, which
    :func:`assert_end` checks in addition to the built-in ones. With ``settle=False``, do not wait for the cluster to
    become healthy. If the run stops, the runner's error is raised, with an explanation of the failure as a note.

    ``pace`` is the pause between two steps, as a :class:`Pace` or in seconds like ``--pace``.
    """
    __tracebackhide__ = True
    if not isinstance(pace, Pace):
        if not isinstance(pace, int | float) or not 0 <= pace < math.inf:
            raise BadInput(f"pace={pace!r} is invalid", todo="pass the seconds between two steps, such as pace=15")
        pace = Pace(between=pace)
    with ObservedBlock(executor, plan, settle=settle, own=own) as observation:
        observation.run(plan, pace=pace)
    return observation.outcome


def swap_with_faults(
    executor: LabExecutor,
    create_plan: Callable[[ClusterView], Plan],
    faults: FaultPlan,
    *,
    from_step: int = 1,
    own: Sequence[type[Invariant]] = (),
) -> Outcome:
    """Run a procedure as :func:`swap` does, and inject ``faults``, timed from the start of step ``from_step``.

    A procedure may stop because of a fault. It is then resumed as ``ovnswap resume`` would do it: ``create_plan`` is
    called again with the current state of the cluster. The runner's error is raised if the run still stops after
    ``MAX_RESUMES`` tries.

    If ``faults`` does not end a lasting fault, such as a power loss, that fault is ended before the last try. On a
    member, it is also ended once the run has finished.
    """
    __tracebackhide__ = True
    faulty_run = FaultyRun(
        executor, create_plan, faults, from_step=from_step, max_resumes=MAX_RESUMES, resume_delay=RESUME_DELAY
    )
    with ObservedBlock(executor, faulty_run.plan, settle=True, own=own) as observation:
        observation.run_attempts(faulty_run.run)
    return observation.outcome


def command_calls(executor: LabExecutor) -> tuple[CommandCall, ...]:
    """Return each start of a command step so far, with its ``title``, its ``arguments`` and the time ``at``."""
    return tuple(require_command_log(executor.command_runner).calls)


def set_command_results(executor: LabExecutor, title: str, exit_codes: Sequence[int], *, seconds: float = 0.0) -> None:
    """Choose the exit codes of the next calls of the command step ``title``. The last code repeats.

    Each call takes ``seconds``, so a value above the step's timeout makes it time out.
    """
    if not exit_codes or not all(isinstance(code, int) for code in exit_codes):
        raise ValueError(f"exit_codes must have at least one integer, such as [1, 0], not {exit_codes!r}")
    require_command_log(executor.command_runner).set_results(title, exit_codes, seconds)


def non_exempt_violations(outcome: Outcome) -> list[Violation]:
    """Return the violations that :func:`assert_end` reports by default."""
    return [*outcome.evaluate(current_log().max_stall).violations]


def assert_end(outcome: Outcome, *, max_stall: float | None = None, accept: Collection[str] = ()) -> None:
    """Assert that the run violated no property, so that clients could work during it and can work now.

    The client must also have made enough writes for the checks to be meaningful.

    Args:
        max_stall: The longest write stall that you accept without a fault, in seconds. The default is ``max-stall`` in
            ovnswap.toml, or else the limit of the property L2.
        accept: The IDs of the properties that the run may violate, such as ``["P1", "P2"]`` for a quorum loss.
    """
    __tracebackhide__ = True
    if max_stall is not None and not (isinstance(max_stall, int | float) and max_stall > 0):
        raise BadInput(f"max_stall={max_stall!r} is invalid", todo="pass a number of seconds, such as max_stall=30")
    if accept:
        _check_property_ids(outcome, accept)
    evaluation = outcome.evaluate(current_log().max_stall if max_stall is None else max_stall)
    violations = [violation for violation in evaluation.violations if violation.invariant not in accept]
    if violations:
        raise AssertionError(_explain_violations(outcome, violations, evaluation))
    if len(outcome.history.acknowledged(Database.NB)) < MIN_WRITES:
        raise AssertionError(_explain_too_few_writes(outcome))
    assert outcome.history.acknowledged(Database.SB), "none of the client's rows reached sb through ovn-northd"


def _check_property_ids(outcome: Outcome, property_ids: Collection[str]) -> None:
    known = [prop.id for prop in outcome.monitor.properties]
    if not property_ids or not set(known).issuperset(property_ids):
        raise ValueError(f"expected one or more of the property IDs {', '.join(known)}, not {property_ids!r}")


def _explain_violations(outcome: Outcome, violations: Sequence[Violation], evaluation: Evaluation) -> str:
    _, reasons = give_verdict(RunFindings.from_problems(violations))
    # Another violation usually explains a stall too.
    if evaluation.outages and violations[0] == evaluation.outages[0].violation:
        explanation = outcome._session.explain_stall(outcome.history, evaluation.outages[0])
    else:
        during_run = [violation for violation in violations if violation.at is not None]
        explanation = outcome._session.explain(during_run, reasons)
    return "\n".join([*explanation.lines(), "", "all violations:", *(f"  {reason}" for reason in reasons)])


def _explain_too_few_writes(outcome: Outcome) -> str:
    """Explain the write stall that kept the client from writing, or else how to make the run longer."""
    history = outcome.history
    count, seconds = len(history.acknowledged(Database.NB)), history.stopped - history.started
    problem = f"nb acknowledged too few writes to check anything: {count} in {seconds:.0f} s, minimum {MIN_WRITES}"
    if outcome.stall(Database.NB) > _NORMAL_STALL:
        return "\n".join([*outcome._session.explain_stall(history).lines(), "", f"as a result, {problem}"])
    return (
        f"{problem} (the client writes once per second) -> make the run longer: pass pace=scenario.CAREFUL_PACE to "
        "swap, or append steps.Sleep(15) to the plan in this test; in an observe block, call cluster.sleep(15)"
    )


def assert_quorum_never_lost(outcome: Outcome) -> None:
    """Assert that nb and sb always had quorum. No procedure or fault is exempt, not even a partition."""
    __tracebackhide__ = True
    if outcome.worst_margin >= 0:
        return
    lines = [str(loss) for loss in outcome.quorum_losses]
    if lines:
        explanation = outcome._session.explain_quorum_loss()
        lines = [*explanation.lines(), "", "all quorum losses:", *(f"  {line}" for line in lines)]
    raise AssertionError("\n".join(lines))


def assert_violates(outcome: Outcome, *property_ids: str) -> None:
    """Assert that each of these properties, such as ``"P1"``, was violated during the run or in its end state."""
    __tracebackhide__ = True
    _check_property_ids(outcome, property_ids)
    violations = non_exempt_violations(outcome)
    violated = {violation.invariant for violation in violations}
    if held := [name for name in property_ids if name not in violated]:
        lines = [f"  {violation}" for violation in violations] or ["  none"]
        raise AssertionError("\n".join([f"expected a violation of {', '.join(held)}", "all violations:", *lines]))


def assert_flows_handed_over(outcome: Outcome) -> None:
    """Assert that no ovs-ovn pod of a surging DaemonSet restarted without a flow handover.

    Nodes that were down are not counted. The assertion also fails if the restarts were not measured.
    """
    __tracebackhide__ = True
    if outcome.switch_restarts is None or outcome.switch_restarts.skipped_handovers:
        raise AssertionError("\n".join(format_run_restarts(outcome.switch_restarts)))


ROLES = ("leads-nb", "leads-sb", "leads-both", "leads-neither", "first", "dead")


def target(executor: LabExecutor, role: str) -> str:
    """Arrange for one member to have the given ``role`` (one of ``ROLES``), and return the name of its node.

    The ``leads-*`` roles state which databases the member leads. ``first`` is a follower that has the first address in
    NODE_IPS. ``dead`` is a follower whose node is powered off.
    """
    first, *_, last = labelled_nodes(executor)
    transfers = {"leads-nb": (Database.SB,), "leads-sb": (Database.NB,), "leads-both": (), "first": DATABASES}
    if role == "leads-both":
        assert all(leader(executor, database) == first for database in DATABASES), "the first node bootstrapped both"
    if role in transfers:
        for database in transfers[role]:
            move_leadership_away(executor, database, first)
        return first
    leaders = {leader(executor, database) for database in DATABASES}
    follower = last if last not in leaders else next(name for name in labelled_nodes(executor) if name not in leaders)
    if role == "dead":
        power_off(executor, follower)
    return follower


def labelled_nodes(executor: LabExecutor) -> tuple[str, ...]:
    return tuple(node.name for node in executor.view().labelled())


def leader(executor: LabExecutor, database: Database) -> str:
    """Wait until ``database`` has a leader, and return the name of its node."""

    def current_leader() -> str | None:
        pair = executor.view().leader(database)
        return pair[0] if pair is not None else None

    return executor.wait(current_leader, HEALTHY_TIMEOUT, f"a {database} leader")


def move_leadership_away(executor: LabExecutor, database: Database, node: str) -> None:
    """Move the leadership of ``database`` away from ``node``."""
    if leader(executor, database) == node:
        assert transfer_for_setup(executor, database, node).ok, "the leader refused to transfer leadership"
        executor.wait(
            lambda: leader(executor, database) != node, HEALTHY_TIMEOUT, f"{database} leadership to leave {node}"
        )
    wait_until_healthy(executor)


def power_off(executor: LabExecutor, name: str) -> None:
    """Power the node off, and wait until Kubernetes and Raft have noticed."""
    node = executor.view().node(name)
    assert node is not None, f"node {name} was not found"
    assert executor.inject(Fault(FaultKind.NODE_DOWN, (name,))), f"node {name} was already down"

    def is_not_ready() -> bool:
        lost = executor.view().node(name)
        return lost is not None and not lost.ready

    executor.wait(is_not_ready, HEALTHY_TIMEOUT, f"node {name} to be NotReady")
    wait_until_healthy(executor, down=(node.address,))


def kick(executor: LabExecutor, name: str, databases: Iterable[Database] = DATABASES) -> bool:
    """Kick the node's server from each of ``databases`` without any safety check, as an operator would by hand.

    Return whether each removal was committed within one election. Without quorum it is not, which is not an error.
    """
    address = lookup.find_node(executor.view(), name).address
    results = [_kick_server(executor, database, address) for database in databases]
    return all(results)


def restore_missing_pods(executor: LabExecutor) -> None:
    """Run the commands that a refused plan suggests if a member on a running node has no pod. Otherwise, do nothing.

    Kubernetes deletes NotReady pods first. If a pod fails just as another one is about to be deleted, its member is
    left without a pod. No procedure can prevent that race, and the operator has to restore the pod before resuming.
    """
    view = executor.view()
    members = health.all_member_hosts(view)
    running_members = [node for node in view.nodes if node.ready and node.address in members]
    if all(view.central_pod(node.name) is not None for node in running_members):
        return
    down = {node.name for node in view.nodes if not node.ready}
    for step, _ in reconcile_steps(view):
        if isinstance(step, DeletePod) and step.node in down and (pod := view.central_pod(step.node)):
            executor.delete_pod(pod.name)  # The suggested command has --wait=false, because no kubelet confirms it.
        else:
            step.act(executor, view)


def may_stop(executor: LabExecutor, *names: str) -> bool:
    """Return whether these nodes may go down now, as ``ovnswap check stop`` decides it."""
    return is_allowed(check_live_stop(executor, names))


def has_data_plane() -> bool:
    """Return whether the kind backend installs real Kube-OVN from its chart, so that pods have a working network."""
    from harness.executors.kind import lab_script

    return lab_script.uses_chart()


def measure_applications(executor: LabExecutor, node: str) -> AbstractContextManager[ApplicationImpact]:
    """Measure how long new pods on ``node`` wait for an address, and gaps in pod traffic, during a ``with`` block.

    This requires the kind backend with a data plane (see :func:`has_data_plane`).
    """
    from harness.executors.kind import data_plane
    from harness.executors.kind.executor import KindExecutor

    if not isinstance(executor, KindExecutor):
        raise TypeError("measure_applications requires a cluster on the kind backend")
    return data_plane.measure_applications(executor, node)


def _kick_server(executor: LabExecutor, database: Database, address: str) -> bool:
    """Return whether the removal was committed within one election."""
    with suppress(WaitTimeout):
        executor.wait(lambda: executor.view().leader(database), executor.timing.election, f"a {database} leader")
    view = executor.view()
    server = view.leader(database) or next(iter(view.statuses(database)), None)
    if server is None or not executor.kick(database, server[0], raft_address(address, database.raft_port)).ok:
        return False
    try:
        is_committed = partial(_is_removed, executor, database, address)
        executor.wait(is_committed, executor.timing.election, f"the removal of {address} from {database}")
    except WaitTimeout:
        return False
    return True


def _is_removed(executor: LabExecutor, database: Database, address: str) -> bool:
    return health.removed_everywhere(executor.view(), database, address, ignore={address}) is None

"""Check the end state of a run: database health, lost rows, and consistency between Kubernetes and Raft."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, DATABASES, Pod, health
from harness.cluster.addresses import split_list
from harness.cluster.client_history import History
from harness.cluster.client_lists import find_deferred
from harness.cluster.client_ports import describe_unchecked_ports
from harness.cluster.preflight import Check
from harness.cluster.problems import HealthProblem
from harness.cluster.procedure_names import PlanVerb
from harness.errors import WaitTimeout
from harness.executor import LabExecutor
from harness.invariants import EndState, Monitor, Violation, violations
from harness.invariants.liveness import WriteOutage
from harness.invariants.procedure.end_state import AddressAgreement, RolloutRestored, SameMembers
from harness.invariants.raft import NoLostWrite
from harness.procedures.plan import Plan
from harness.procedures.rules.client_ports import probe_until_open
from harness.procedures.steps import AwaitVoter
from harness.runner.evaluation import StallLimit, evaluate_run
from harness.runner.session import MonitoredExecutor, end_state

SETTLE_TIMEOUT = 120.0
"""The time, in seconds on the executor's clock, allowed after a run for every server to become a caught-up voter."""


@dataclass(frozen=True, slots=True)
class UnfinishedChange:
    """An unfinished run that changes the members. ``advice`` has the commands that end that run."""

    description: str
    advice: str


@dataclass(frozen=True, slots=True)
class UnfinishedChangeWarning(Check):
    """The warning that a restore or a repair runs during ``change``."""

    change: UnfinishedChange = field(kw_only=True)


@dataclass(frozen=True, slots=True)
class EndCheckResult:
    """The end state of a run: each database's members and leader, health problems, violations and lost writes.

    ``lost`` describes the acknowledged writes that a server lacks. If a database was split into two Raft clusters and
    the run kept only one, ``abandoned_rows`` describes the rows that were written to the other, and where they are
    stored. ``unchecked_databases`` lists the databases whose rows could not be read, because no live member responded.
    """

    members: Mapping[str, tuple[str, ...]]
    leaders: Mapping[str, str | None]
    problems: tuple[HealthProblem, ...]
    violations: tuple[Violation, ...]
    lost: tuple[Violation, ...]
    unchecked_databases: tuple[str, ...] = ()
    abandoned_rows: tuple[str, ...] = ()
    deferred: tuple[str, ...] = ()
    """The DaemonSets whose OVN_DB_IPS is outdated, but lists a member of every quorum."""
    unfinished_change: UnfinishedChange | None = None
    """The change during which a restore or a repair ran. The settings that it has yet to update were not checked."""
    unchecked_ports: str = ""
    """The reason why the members' client ports were not all checked, or ""."""
    outages: tuple[WriteOutage, ...] = ()
    """The write outages that the run must not have had, with the worst first."""
    unserved: tuple[Violation, ...] = ()
    """The reasons why new pods get no network. Unlike ``violations``, they are also listed for an unfinished run."""

    @property
    def all_violations(self) -> tuple[Violation, ...]:
        """The violations, followed by that of the worst outage."""
        return (*self.violations, *(outage.violation for outage in self.outages[:1]))


def wait_until_settled(executor: LabExecutor) -> None:
    """Wait up to :data:`SETTLE_TIMEOUT` until both databases are healthy and the ovn-central pods are Ready.

    A pod is not Ready while its servers are joining. A timeout is ignored, because :func:`check_end_state` reports the
    problem.
    """

    def is_settled() -> bool:
        view = executor.view()
        pods = (view.central_pod(node.name) for node in view.labelled() if node.ready)
        return not health.all_problems(view) and all(pod is None or pod.ready or _is_unlisted(pod) for pod in pods)

    with contextlib.suppress(WaitTimeout):
        executor.wait(is_settled, SETTLE_TIMEOUT, "both databases to be healthy")


def _is_unlisted(pod: Pod) -> bool:
    """Check whether the pod's own NODE_IPS lacks its address. Such a pod never starts, so waiting is useless."""
    return pod.address is not None and "NODE_IPS" in pod.env and pod.address not in split_list(pod.env["NODE_IPS"])


def check_end_state(
    session: MonitoredExecutor,
    plan: Plan,
    history: History | None,
    limit: StallLimit,
    *,
    finished: bool,
    defers_ovs_restart: bool = False,
    later_history: History | None = None,
) -> EndCheckResult:
    """Check the end state of a run that ``session`` has observed.

    An unfinished run only has to satisfy the safety properties. Lost rows are only checked if there is a client
    ``history``. ``defers_ovs_restart`` is needed only if ``plan`` does not contain the steps that ran. See
    :class:`EndState` for ``later_history``.
    """
    executor, monitor = session.inner, session.monitor
    _wait_for_followers(executor, plan, history)
    port_probes = probe_until_open(executor) if finished else ()
    end = replace(_read_end_state(executor, plan, history), before=session.before, port_probes=port_probes)
    end = replace(end, defers_ovs_restart=defers_ovs_restart or plan.defers_ovs_restart, later_history=later_history)
    evaluation = evaluate_run(session.observer, end, history, limit)
    change = _find_unfinished_change(plan)
    exempt = _list_properties_of_change(plan) if change is not None else ()
    found = (*evaluation.unsafe, *(evaluation.incomplete if finished else ()))
    # The violations during the run come first, because they usually explain those of the end state.
    found = tuple(sorted((v for v in found if v.invariant not in exempt), key=lambda v: v.at is None))
    lost = tuple(v for v in found if v.invariant == NoLostWrite.id and v.at is None and history is not None)
    others = [v for v in found if v.invariant != NoLostWrite.id]
    pairs = {database.value: end.view.leader(database) for database in DATABASES}
    return EndCheckResult(
        members={database.value: health.member_hosts(end.view, database) for database in DATABASES},
        leaders={name: pair[0] if pair else None for name, pair in pairs.items()},
        problems=tuple(health.all_problems(end.view)),
        violations=tuple(others),
        lost=lost,
        deferred=tuple(workload.name for workload in find_deferred(end.view)) if finished else (),
        abandoned_rows=tuple(_describe_abandoned_rows(end, monitor)),
        unchecked_databases=_find_unchecked_databases(end),
        unfinished_change=change,
        unchecked_ports=describe_unchecked_ports(end.view, end.port_probes),
        outages=evaluation.outages,
        unserved=evaluation.unserved,
    )


def _wait_for_followers(executor: LabExecutor, plan: Plan, history: History | None) -> None:
    """Wait until the followers have applied the last rows, which happens shortly after the leader acknowledges them."""
    with contextlib.suppress(WaitTimeout):
        executor.wait(
            lambda: history is None or not [*violations(_read_end_state(executor, plan, history), (NoLostWrite,))],
            executor.timing.election,
            "followers to catch up",
        )


def _find_unfinished_change(plan: Plan) -> UnfinishedChange | None:
    return next((check.change for check in plan.checks if isinstance(check, UnfinishedChangeWarning)), None)


def _list_properties_of_change(plan: Plan) -> tuple[str, ...]:
    """Return the IDs of the end-state properties that an unfinished change has to establish, and ``plan`` does not.

    An offline restore rebuilds the members from NODE_IPS, so they are part of its own result.
    """
    settings = (AddressAgreement.id, RolloutRestored.id)
    rebuilds_members = plan.verb == PlanVerb.RESTORE and any(isinstance(step, AwaitVoter) for step in plan.steps)
    return settings if rebuilds_members else (*settings, SameMembers.id)


def _find_unchecked_databases(end: EndState) -> tuple[str, ...]:
    """Return the names of the databases whose rows were not read from any server."""
    checked = {server[0] for server, rows in end.rows.items() if rows is not None}
    return tuple(database.value for database in DATABASES if database not in checked)


def _describe_abandoned_rows(end: EndState, monitor: Monitor) -> Iterator[str]:
    """Describe the rows that clients wrote to a second Raft cluster which the run has discarded.

    Each description names the file that still stores the rows, and explains how to re-create them.
    """
    if end.history is None:
        return
    for database in DATABASES:
        pair = end.view.leader(database)
        served = (end.rows.get((database, pair[0])) if pair is not None else None) or frozenset()
        written = frozenset(end.history.acknowledged(database)) - served
        for location, rows in monitor.context.abandoned_rows(end.view, database).items():
            if count := len(rows & written):
                yield (
                    f"{count} row{'s' * (count != 1)} written to the abandoned {database} cluster "
                    f"{'was' if count == 1 else 'were'} not merged (stored in {location}) -> restart "
                    "kube-ovn-controller to recreate rows from the Kubernetes objects"
                )


def _read_end_state(executor: LabExecutor, plan: Plan, history: History | None) -> EndState:
    retired = (plan.old.node,) if plan.old is not None else ()
    central = executor.view().workload(CENTRAL)
    members = set(split_list(central.env.get("NODE_IPS", ""))) if central is not None else set()
    if plan.old is not None:
        members.discard(plan.old.address)
    if plan.new is not None:
        members.add(plan.new.address)
    return end_state(executor, history, frozenset(members), retired)

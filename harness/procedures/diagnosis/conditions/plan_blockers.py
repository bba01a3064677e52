"""Conditions that reuse the preflight checks in :mod:`harness.procedures.diagnosis.plan_checks`, with the same IDs."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, health, preflight
from harness.cluster.preflight import WARN, Check, UnresponsivePod
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import advice_commands, plan_checks
from harness.procedures.diagnosis.base import Condition, Files, Observation, condition
from harness.procedures.diagnosis.releases import find_release_warnings
from harness.procedures.diagnosis.servers import (
    ConfiguredServer,
    configured_servers,
    describe_last_contact,
    pods_are_listed,
)
from harness.procedures.steps import PauseRollout
from harness.procedures.steps.command_lines import query_all_statuses

PAUSE_DELAYED_ROLLOUT = "pause the rollout, because an upgrade or another change of the Deployment can now cost quorum"


def refusals_with_id(checks: Iterable[Check], name: str) -> list[Check]:
    """Return the refusals in ``checks`` that have the ID ``name``."""
    return [check for check in checks if check.id == name and check.verdict == preflight.REFUSED]


def _failed_without_advice(checks: Iterable[Check]) -> Iterator[Check]:
    """Return the ``checks`` that are not ok, without their suggested fixes.

    :mod:`harness.procedures.advice.search` then searches for a fix that is valid for the whole cluster.
    """
    return (check.with_fix("") for check in checks if check.verdict != preflight.OK)


DRIFT = Condition(
    id="DRIFT",
    blocks_plans=False,
    find=lambda view, files: _failed_without_advice(plan_checks.check_drift(view)),
    has_plan_check=True,
)
HALFWAY = Condition(
    id="HALFWAY",
    find=lambda view, files: _failed_without_advice(plan_checks.check_incomplete_changes(view, ())),
    has_plan_check=True,
)
PODS = Condition(
    id="PODS", find=lambda view, files: refusals_with_id(plan_checks.check_pods(view), "PODS"), has_plan_check=True
)


@condition("VERSION", blocks_plans=False, has_plan_check=True)
def detect_unsafe_release(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn about a release that has a known bug or was not examined.

    A release that deletes its database after a kick only causes a warning, because only a plan that kicks a member
    before it changes NODE_IPS is refused. Nothing is reported if the input does not show the release.
    """
    for check in refusals_with_id(plan_checks.check_version(view, kick_first=True), "VERSION"):
        yield replace(check, verdict=WARN)
    yield from find_release_warnings(view)


@condition("ROLLOUT", has_plan_check=True)
def detect_incomplete_rollout(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a rollout that is paused, or whose pods use more than one template."""
    workload = view.workload(CENTRAL)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node]
    templates = len({pod.template for pod in pods})
    if workload is None or (templates < 2 and not workload.paused):
        return
    at = f"deployment/{CENTRAL} -n {view.namespace}"
    addresses = len({pod.env.get("NODE_IPS") for pod in pods}) > 1
    commands: tuple[str, ...] = ()
    if workload.paused:
        state = "held by a long minReadySeconds" if workload.is_held else "paused"
        seen = f"the rollout of {CENTRAL} is {state}" + (", and its pods have different NODE_IPS" if addresses else "")
        todo = "if an ovnswap run was interrupted, rerun its command to resume it"
        if workload.is_held:
            todo, commands = PAUSE_DELAYED_ROLLOUT, PauseRollout(CENTRAL).commands(view)
        # Resuming a run's rollout by hand would restart the members without checks.
        elif not has_temporary_min_ready(workload):
            todo += f"; otherwise find out who paused the rollout before you resume it: kubectl rollout resume {at}"
    else:
        seen = f"another rollout of {CENTRAL} is in progress: its pods use {templates} different templates"
        is_stuck = view.knows(Fact.LABELLED) and workload.replicas > len(view.labelled())  # A pod cannot be scheduled.
        todo = "" if is_stuck else f"wait for it to finish: kubectl rollout status {at}"
    evidence = tuple(f"pod {pod.name}: template {pod.template or '?'}" for pod in pods)
    yield Observation(seen, "a plan could not control the order in which the pods restart", todo, commands, evidence)


@condition("GHOST", suppressed_ids=("ALIVE",), has_plan_check=True)
def detect_stale_members(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report stale members (the GHOST preflight check), with their server IDs as evidence."""
    for check in _failed_without_advice(refusals_with_id(plan_checks.check_raft_health(view), "GHOST")):
        database, host = Database(check.databases[0]), check.hosts[0]
        here, _ = health.stale_members_at(view, database, host)
        listed = f"{database}: Servers: lists {' and '.join(entry.sid4 for entry in here)} at {host}"
        yield replace(check, evidence=(listed,))


@condition("ALIVE", suppressed_ids=("PODS",), has_plan_check=True)
def detect_unresponsive_member(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report members that are not caught-up voters (the ALIVE preflight check), with evidence from other servers."""
    for check in _failed_without_advice(refusals_with_id(plan_checks.check_raft_health(view), "ALIVE")):
        servers = [
            s for name in check.databases for s in configured_servers(view, Database(name)) if s.host in check.hosts
        ]
        remedies = (plan_checks.manual_advice(view, member.database, member.host) for member in servers)
        manual_fix = next((remedy for remedy in remedies if remedy.text), Remedy(""))
        finding = replace(
            manual_fix.apply_to(check),
            evidence=tuple(f"{server.database}: {describe_last_contact(server)}" for server in servers),
        )
        pods = (member.pod for member in servers if member.pod is not None)
        causes = [pod.reason for pod in pods if pod.has_cause_in_log]
        finding = replace(finding, why=f"pod status: {causes[0]}") if causes else finding
        yield _request_missing_statuses(view, finding, servers)


def _request_missing_statuses(view: ClusterView, finding: Check, servers: list[ConfiguredServer]) -> Check:
    """Return ``finding`` with a request for the status of ``servers`` if the input does not show their state."""
    if servers and not pods_are_listed(view):
        commands = tuple(advice_commands.query_status(view, server.database, server.name) for server in servers)
        return finding.with_fix("query that server and add the output to the input", commands)
    is_running = isinstance(finding.advice, UnresponsivePod)
    if view.unknown and is_running and any(member.report is None for member in servers):
        commands = tuple(query_all_statuses(database, view.namespace) for database in DATABASES)
        return request_output(commands, f"; {finding.todo}", several=True).apply_to(finding)
    return finding

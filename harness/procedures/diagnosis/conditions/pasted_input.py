"""Conditions for input that is outdated, unrecognized or incomplete, or that ``collect.sh`` did not finish."""

from collections.abc import Iterator

from harness.cluster import DATABASES, ClusterView, Database, Remark, health
from harness.cluster.preflight import Check, OutputRequest
from harness.errors import Refused
from harness.procedures.diagnosis.advice_commands import kubectl_with_namespace
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.servers import is_missing_from_input, pods_are_listed
from harness.procedures.steps.command_lines import query_all_statuses
from harness.util.phrases import join_names
from harness.util.quoting import word

MAX_EVIDENCE_LINES = 10
"""The maximum number of input lines that a finding quotes as evidence."""

_CAUSE = "collect.sh was interrupted or the end of its output was lost, and the missing part may report a fault"
_ADVICE = "collect again into a new file, and wait until the script has finished"
_COMMAND = "ovnswap collect | sh >new-cluster.txt"


@condition("changed-since")
def detect_outdated_input(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report, in one finding, all parts of the cluster that a later command in the input may have changed."""
    changes = [remark for remark in view.remarks if remark.outdated]
    if not changes:
        return
    parts = [*dict.fromkeys(part for remark in changes for part in remark.outdated)]
    where = kubectl_with_namespace(view)
    commands = {
        **{database.value: query_all_statuses(database, view.namespace) for database in DATABASES},
        "the pods": f"kubectl get pod {where} -o wide",
        "the nodes": "kubectl get node -o wide",
    }
    last = changes[-1]
    yield Observation(
        f"the input is outdated, because this line may have changed {join_names(parts)}: {last.line}",
        f"{last.place}; the output before that line may no longer be accurate",
        f"run {'this command' if len(parts) == 1 else 'these commands'} and add the output to the input",
        tuple(commands[part] for part in parts),
        tuple(_quote_remark(remark) for remark in changes[-MAX_EVIDENCE_LINES:]),
        databases=tuple(database.value for database in DATABASES if database.value in parts),
        forbids_all=True,
    )


def _quote_remark(remark: Remark) -> str:
    return f"{remark.place}: {remark.line}"


@condition("not-understood", blocks_plans=False)
def detect_unrecognized_input(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report, in one finding, all unrecognized input lines that may indicate a problem."""
    unrecognized = [remark for remark in view.remarks if not remark.outdated]
    if unrecognized:
        more = f" (and {len(unrecognized) - 1} more)" if len(unrecognized) > 1 else ""
        yield Observation(
            f"unrecognized input at {unrecognized[0].place}: {unrecognized[0].line}{more}",
            "it may report a problem or a change",
            "check whether it affects the databases; if it does not, delete it from the input",
            evidence=tuple(_quote_remark(remark) for remark in unrecognized[:MAX_EVIDENCE_LINES]),
        )


@condition("partly-told", has_plan_check=True)
def incomplete_input(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report, in one finding, the database statuses or the pod list that the input lacks."""
    provided = [f"{database} status of {node}" for database in DATABASES for node, _ in view.statuses(database)]
    provided += ["the pod list"] * pods_are_listed(view)
    missing = {str(db): query_all_statuses(db, view.namespace) for db in DATABASES if is_missing_from_input(view, db)}
    if not pods_are_listed(view):
        missing["the pods"] = f"kubectl get pod -n {word(view.namespace)} -o wide | grep central"
    healthy = [str(db) for db in DATABASES if any(view.statuses(db)) and not health.problems(view, db)]
    known = f"{' and '.join(healthy)} {'are' if len(healthy) > 1 else 'is'} healthy, but " if healthy else ""
    request = OutputRequest()
    if provided and missing:
        yield Observation(
            f"{known}the input has no information about {join_names(missing)}",
            "nb and sb are separate Raft clusters, and a plan needs the status of both and the pod list",
            request.format(several=len(missing) > 1),
            tuple(missing.values()),
            (f"the input only has: {', '.join(provided)}",),
            advice=request,
        )
    elif transferred := [database for database in DATABASES if _may_hide_departing_leader(view, database)]:
        names = join_names(map(str, transferred))
        yield Observation(
            f"the leadership of {names} was just transferred, and the input has no status of the previous leader",
            "a leader that is kicked transfers its leadership first, and only its own status shows that it is leaving",
            request.format(several=len(transferred) > 1),
            tuple(query_all_statuses(database, view.namespace) for database in transferred),
            advice=request,
        )


def _may_hide_departing_leader(view: ClusterView, database: Database) -> bool:
    """Check whether only the leader was queried, too soon after a transfer for it to know that a server is leaving.

    A leaving server repeats its removal request once per election timer (``leave_timeout`` in ovsdb/raft.c).
    """
    pair = view.leader(database)
    if pair is None:
        return False
    node, leader = pair
    if leader.election_reason != "leadership_transfer" or leader.election_won_ms is None:
        return False
    others = [report for report in view.reports if report.database is database and report.node != node]
    is_recent = leader.election_won_ms < 2 * leader.election_timer
    return is_recent and bool(others) and all(report.derived for report in others)


def describe_truncation(place: str) -> Refused:
    """Return the error for a cluster file that ends early at ``place``."""
    todo = f"{_ADVICE}: {_COMMAND}; if you cannot, see ovnswap explain {detect_truncated_input.id}"
    return Refused(f"{place}: the cluster file is truncated", why=_CAUSE, todo=todo)


@condition("truncated-input")
def detect_truncated_input(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a cluster file that ends early. The other conditions still apply to the part that it has."""
    if view.truncated_at:
        seen = describe_truncation(view.truncated_at).seen
        yield Observation(seen, _CAUSE, _ADVICE, (_COMMAND,), (seen,), forbids_all=True)

"""Format a cluster's status and preflight checks as plain text, for pipes, files and terminals.

The verdict comes first, and commands are never split.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from harness.cluster import Database, NodeFiles
from harness.cluster.preflight import OK, RECENT_ERROR, REFUSED, UNKNOWN_CAUSE, WARN, Check
from harness.procedures.diagnosis.conditions.access import EXEC_FAILED
from harness.procedures.diagnosis.conditions.logged_faults import CERTIFICATE_UNKNOWN, LOGS_NOT_READ, POSSIBLE_ERROR
from harness.procedures.diagnosis.conditions.new_pods import CHANGE_ALLOWED_IDS, NORTHD
from harness.procedures.diagnosis.conditions.symptoms import SECOND_NETWORK
from harness.procedures.plan import API_VERSION, Task, serialize_tasks
from harness.report import json_data
from harness.report.layout import WIDTH, align_columns
from harness.report.status import NodeStatusRow, StatusReport
from harness.report.wording import TOLERANCE, format_count, format_margin, format_remediation
from harness.util.quoting import clean

type Rows = tuple[tuple[str, ...], ...]

DATABASE_HEADINGS = ("DB", "CLUSTER", "TERM", "LEADER", "VOTERS", "ALIVE", "QUORUM", "TOLERATES", "LAG")
MAX_UNINVOLVED_NODES = 20
"""The maximum number of nodes to display that are not involved in ovn-central."""
STORAGE_NOT_QUERIED = "storage-not-asked"
CONDITIONS = {
    "not-understood": ("the unrecognized input is harmless", "part of the input was not recognized; see the warning"),
    LOGS_NOT_READ: ("the server logs show no fault", "ovnswap failed to read them"),
    POSSIBLE_ERROR: ("the quoted messages are harmless", "a log or a pod has abnormal messages; see the warning"),
    STORAGE_NOT_QUERIED: ("every server's storage is healthy", "the input does not include storage status"),
}
"""The findings that make the verdict "safe to work" conditional, as finding ID -> (condition, explanation)."""
_GO_CONDITIONS = {
    **dict.fromkeys((POSSIBLE_ERROR, RECENT_ERROR, "northd-failure"), "if the reported errors are harmless"),
    LOGS_NOT_READ: "if the server logs show no fault",
    CERTIFICATE_UNKNOWN: "if the TLS certificates are valid",
    NORTHD: "if an ovn-northd is active",
    **dict.fromkeys(CHANGE_ALLOWED_IDS, "if you accept that new pods get no network now"),
}
"""The warnings that make the verdict GO conditional, as finding ID -> condition."""
STATE_LABELS = {"silent": "unresponsive", "outside": "not a member"}
"""The text for server states whose JSON values are not self-explanatory."""
OLD_OVS_RELEASE = "ovs-release"
"""The ID of the warning about an old OVS release. It is not urgent, so it is never suggested as the next action."""

# -- Status --


def headline(found: StatusReport) -> list[str]:
    """Format the verdict on whether a change may start, followed by the suggested next commands."""
    if (change := found.change) is not None:  # An incomplete change takes precedence over the findings that it causes.
        verdict = "run in progress" if change.live else "incomplete change"
        verdict = "NOT safe to work" if change.is_reservation and change.first else verdict
        tolerance = ", ".join(f"{row.name} {format_margin(row.tolerates)}" for row in found.databases)
        lines = [f"{verdict}: {clean(change.seen)}", f"{TOLERANCE} now: {tolerance}"]
        advice, steps = format_remediation(change.first or change.command, change.commands)
        lines += [f"{'first' if change.first else 'next'}: {advice}", *(f"  {step}" for step in steps)]
        lines += [f"next: {clean(change.command)}"] if change.first else []
        return [*lines, *map(clean, change.more)]
    first = first_finding(found)
    if first is None and (voters := min((row.voters for row in found.databases), default=3)) < 3:
        # Suggest adding a node, because fewer than 3 members tolerate no failure. A single member needs --accept-stall,
        # because writes stop while the plan restarts it.
        return [*_safe_verdict(found), f"next: ovnswap plan add NODE{' --accept-stall' * (voters == 1)}"]
    if first is None or first.id == STORAGE_NOT_QUERIED:
        return [*_safe_verdict(found), *_next_lines(first)]
    if first.verdict != REFUSED:
        return [*_safe_verdict(found), *_finding_lines("warning", first), *_next_lines(first)]
    verdict = "NOT safe to work" if has_unsafe_verdict(found) else "unsupported cluster"
    return [*_finding_lines(verdict, first), *_next_lines(first)]


def _finding_lines(label: str, check: Check) -> list[str]:
    """Format the problem, its cause, the quoted evidence and the reason why it matters, each on its own line."""
    parts = check.cause
    lines = [f"{label}: {clean(check.seen if parts is None else parts.problem)}"]
    if parts is not None:
        lines.append(f"cause: {clean(parts.cause)}" if parts.cause else UNKNOWN_CAUSE)
    lines += _evidence_lines(check)
    return [*lines, f"why:  {clean(check.why)}"] if check.why else lines


def _evidence_lines(check: Check) -> list[str]:
    """Format the evidence of ``check`` that quotes a log or Kubernetes."""
    return [f"evidence: {clean(quote.text)}" for quote in check.quotes]


def has_unsafe_verdict(found: StatusReport) -> bool:
    """Return whether the :func:`headline` reports that it is not safe to start a change."""
    first = first_finding(found) if found.change is None else None
    other_verdicts = (STORAGE_NOT_QUERIED, "unsupported-mode", SECOND_NETWORK)
    return first is not None and first.verdict == REFUSED and first.id not in other_verdicts


def first_finding(found: StatusReport) -> Check | None:
    """Return the finding to fix first, or None."""
    return next((check for check in found.findings if check.id != OLD_OVS_RELEASE), None)


def _safe_verdict(report: StatusReport) -> list[str]:
    """Format the verdict for a cluster without blocking findings, including any conditions."""
    ids = {check.id for check in report.findings}
    if conditions := [condition for name, condition in CONDITIONS.items() if name in ids]:
        provided = " and ".join(condition for condition, _ in conditions)
        return [f"safe to work, provided that {provided}", *(f"({reason})" for _, reason in conditions)]
    tolerance = min((row.tolerates for row in report.databases), default=0)
    if tolerance < 1:
        return ["safe to work, but a single server failure would cause quorum loss"]
    return [f"safe to work: all members are voters, and the cluster tolerates {format_count(tolerance, 'failure')}"]


def _next_lines(check: Check | None) -> list[str]:
    """Format the remediation for ``check`` with one command per line. Without a finding, suggest planning a change."""
    if check is None:
        return ["next: ovnswap plan remove NODE", "or:   ovnswap plan replace NODE --with SPARE"]
    if check.id == STORAGE_NOT_QUERIED:
        return ["next: ovnswap collect | sh >cluster.txt; ovnswap status cluster.txt"]
    return [
        f"next: {_advice(check)}",
        *(f"  {line}" for line in _remediation_steps(check)),
        f"more: ovnswap explain {check.id}",
    ]


def _advice(check: Check) -> str:
    """Return the introductory text of a check's remediation. :func:`_remediation_steps` returns the steps."""
    return format_remediation(check.todo)[0]


def _remediation_steps(check: Check) -> list[str]:
    """Return the steps and commands of the remediation, one per line."""
    return format_remediation(check.todo, check.commands)[1]


def database_rows(found: StatusReport) -> Rows:
    """Return the table cells for each database, in the order of :data:`DATABASE_HEADINGS`."""
    rows = []
    for row in found.databases:
        leader = f"{clean(row.leader)} {row.leader_server}" if row.leader else "none"
        term, lag = ("-" if value is None else str(value) for value in (row.term, row.lag))
        counts = str(row.voters), str(row.alive), str(row.quorum)
        tolerates = format_margin(row.tolerates) if row.leader or row.alive < row.quorum else "NO LEADER"
        if row.term is None:  # No server has reported the membership.
            counts, tolerates = ("-", "-", "-"), "unknown"
        if not row.leader and any(check.id == EXEC_FAILED for check in found.findings):
            leader, counts, tolerates = "unknown", ("-", "-", "-"), "unknown"
        rows.append((row.name, row.cluster_id, term, leader, *counts, tolerates, lag))
    return tuple(rows)


def node_headings(found: StatusReport) -> tuple[str, ...]:
    """Return the column headings for :func:`node_rows`.

    The OVN_DB_IPS heading names the workloads in the same order as the values in its cells.
    """
    workloads = "/".join(found.nodes[0].in_ovn_db_ips) if found.nodes else ""
    return ("NODE", "IP", "LABEL", "POD", "NODE_IPS", f"OVN_DB_IPS {workloads}".rstrip(), "NB", "SB", "FILES")


def node_rows(found: StatusReport) -> Rows:
    """Return the table cells of the nodes involved in ovn-central, and of up to :data:`MAX_UNINVOLVED_NODES` others.

    An uppercase YES or NO marks a value that is inconsistent with the Raft membership.
    """
    return tuple(_node_cells(row) for row in _visible_nodes(found))


def _visible_nodes(report: StatusReport) -> list[NodeStatusRow]:
    spares = [row.name for row in report.nodes if not row.is_involved]
    hidden = frozenset(spares[MAX_UNINVOLVED_NODES:])
    return [row for row in report.nodes if row.name not in hidden]


def omitted_nodes_lines(found: StatusReport) -> list[str]:
    """Return a line with the number of nodes that :func:`node_rows` omits, if it omits any."""
    count = len(found.nodes) - len(_visible_nodes(found))
    return [f"{format_count(count, 'more node')} without ovn-central not shown (use -o json)"] if count else []


def _node_cells(row: NodeStatusRow) -> tuple[str, ...]:
    def format_flag(value: bool) -> str:
        text = "yes" if value else "no"
        return text if value == row.is_member else text.upper()

    states = {db: STATE_LABELS.get(state, state) for db, state in row.states.items()}
    servers = [" ".join(filter(None, ("+".join(row.servers[db]), states[db]))) or "-" for db in ("nb", "sb")]
    short = {name: label for db in Database for name, label in ((db.file, db.value), (db.header, f"{db.value}.hdr"))}
    files = "?" if row.files is None else ",".join(short[name] for name in NodeFiles(row.name, row.files).databases)
    db_ips = "/".join(format_flag(value) for value in row.in_ovn_db_ips.values()) or "-"
    label, listed = format_flag(row.labelled) if row.name != "?" else "-", format_flag(row.in_node_ips)
    return (clean(row.name), row.address, label, clean(row.pod), listed, db_ips, *servers, files or "-")


def format_finding(check: Check) -> str:
    """Format a failed check or a warning as one line."""
    severity = "problem" if check.verdict == REFUSED else "warning"
    return f"{severity}  {check.id}  {_describe_check(check)}"


def _describe_check(check: Check) -> str:
    why = f" ({check.why})" if check.why else ""
    todo = f" -> {_advice(check)}" if check.todo else ""
    return clean(f"{check.seen}{why}{todo}")


def status_lines(found: StatusReport, *, wide: bool = False) -> list[str]:
    """Format the complete status: the verdict and next action, both tables, and the remaining findings.

    ``wide`` includes all columns and the reason for each finding.
    """
    others = remaining_finding_lines(found, wide=wide)
    others += [
        f"note:    OVN_DB_IPS of {clean(name)} is outdated, but lists a member of every quorum (ovnswap explain DRIFT)"
        for name in found.deferred
    ]
    return [*headline(found), "", *table_lines(found, wide=wide), *([""] if others else []), *others]


def table_lines(found: StatusReport, *, wide: bool = False) -> list[str]:
    """Format the database and node tables. Unless ``wide`` is set, omit the columns that show nothing unusual."""
    databases = (DATABASE_HEADINGS, *database_rows(found))
    nodes = (node_headings(found), *node_rows(found))
    if not wide:
        databases, nodes = _drop_unremarkable_columns(databases), _drop_unremarkable_columns(nodes)
    copies = [
        (f"{copy.node}/{copy.name}".removeprefix("/"), copy.cluster_id[:4], str(copy.index or ""), copy.written)
        for copy in found.copies
        if wide and copy.is_kept
    ]
    rows = [
        ("SAVED COPY", "CLUSTER", "LOG INDEX", "WRITTEN"),
        *([clean(cell) or "?" for cell in row] for row in copies),
    ]
    return [
        *align_columns(databases),
        "",
        *align_columns(nodes),
        *_legend_lines(found, nodes[0]),
        *omitted_nodes_lines(found),
        *(["", *align_columns(rows)] if copies else []),
    ]


def _legend_lines(report: StatusReport, headings: Sequence[str]) -> list[str]:
    """Explain the OVN_DB_IPS column, if ``headings`` has it without the names of its workloads."""
    if "OVN_DB_IPS" not in headings or not (report.nodes and report.nodes[0].in_ovn_db_ips):
        return []
    workloads = clean("/".join(report.nodes[0].in_ovn_db_ips))
    return [
        f"OVN_DB_IPS: whether {workloads} lists the node.",
        "An uppercase YES or NO does not match the Raft membership.",
    ]


UNREMARKABLE_VALUES = {
    "CLUSTER": r"\w+",
    "TERM": r"\d+",
    "LAG": "[0-9]",
    "FILES": r"[^.]+",
    "OVN_DB_IPS": "[yesno/-]+",
    "NODE_IPS": "yes|no",
    "LABEL": "yes|no",
    "POD": "Ready|-",
    "IP": "",
}
"""The patterns of unremarkable values, by column. A column is omitted if all its cells match.

If the table is still too wide for a terminal, more of these columns are dropped in the order listed.
"""


def _drop_unremarkable_columns(table: Rows) -> Rows:
    kept = [[title.partition(" ")[0], *cells] for title, *cells in zip(*table, strict=True)]
    kept = [
        column
        for column in kept
        if not all(re.fullmatch(UNREMARKABLE_VALUES.get(column[0], ""), cell) for cell in column[1:])
    ]
    for name in UNREMARKABLE_VALUES:
        if sum(max(map(len, column)) + 2 for column in kept) - 2 > WIDTH:
            kept = [column for column in kept if column[0] != name]
    return tuple(zip(*kept, strict=True))


def remaining_finding_lines(found: StatusReport, *, wide: bool = True) -> list[str]:
    """Format the findings that the headline does not cover. ``wide`` adds their reasons and remediations."""
    covered = first_finding(found) if found.change is None else None
    if wide and covered is not None and covered.id == STORAGE_NOT_QUERIED:
        covered = None
    others = [check for check in found.findings if check is not covered]
    shown = set(_evidence_lines(covered)) if covered is not None else set()
    lines = []
    for check in others:
        quotes = [line for line in _evidence_lines(check) if line not in shown]
        shown.update(quotes)
        lines += [format_finding(replace(check, why="", todo="")), *quotes]
        if wide:
            lines += [f"why:  {clean(check.why)}"] if check.why else []
            lines += [f"fix:  {_advice(check)}"] if check.todo else []
            lines += [f"  {step}" for step in _remediation_steps(check)]
    return [*lines, "Use -v to show causes and remediations."] if others and not wide else lines


# -- Plan --


def describe_checks(checks: Sequence[Check]) -> Iterator[tuple[str, str, list[str]]]:
    """Yield (verdict, message, commands) for each failed check, then each warning, then all passed checks together.

    The messages of failed checks and warnings include the reason and the remediation.
    """
    for verdict, label in ((REFUSED, "REFUSED"), (WARN, "warn")):
        for check in (candidate for candidate in checks if candidate.verdict == verdict):
            quotes = [f"# {line}" for line in _evidence_lines(check)]
            yield verdict, f"{label} {check.id}: {_describe_check(check)}", [*quotes, *_remediation_steps(check)]
    passed = dict.fromkeys(check.id for check in checks if check.verdict == OK)
    if passed:
        yield OK, f"ok {', '.join(passed)}", []


def check_lines(checks: Sequence[Check]) -> list[str]:
    """Format the refusals and warnings from :func:`describe_checks`, with each command on its own line."""
    lines = []
    for _, message, commands in describe_checks([check for check in checks if check.verdict != OK]):
        lines += [f"check:   {message}", *(f"         {command}" for command in commands)]
    return lines


# -- Check and verify --

_VERDICT_LABELS = {OK: "ok", REFUSED: "NO"}
_VERDICT_ORDER = (REFUSED, WARN, OK)


def go_conditions(checks: Iterable[Check]) -> list[str]:
    """Return the conditions that the warnings among ``checks`` add to the verdict GO, as "if" clauses."""
    return list(dict.fromkeys(_GO_CONDITIONS[check.id] for check in checks if check.id in _GO_CONDITIONS))


def format_checklist(
    checks: Sequence[Check],
    form: str | None = None,
    add_options: Callable[[str], str] = str,
    verdict: str = "",
    todo: str = "",
    *,
    details: bool = False,
    tasks: Sequence[Task] = (),
    fields: Mapping[str, object] | None = None,
) -> str:
    """Format a verdict, the next action and one line per check, with refusals first and commands below each check.

    Args:
        form: "json" for JSON output.
        add_options: A function that adds options, such as ``--context``, to the ovnswap commands that a message
            suggests.
        verdict: The first line. By default, it states whether any check was refused.
        details: Whether to include reasons and commands for passed checks too.
        tasks: The plan's notes that the operator must act on.
        fields: Further keys for the JSON output.
    """
    if form == "json":
        ticket = {"ticket": verdict} if verdict else {}
        checked = [item.as_dict() for item in checks]
        result = {"apiVersion": API_VERSION, "kind": "Verdict", **ticket, "checks": checked}
        return json_data.dump({**result, **(fields or {}), **serialize_tasks(tasks)})
    failed = sum(check.verdict == REFUSED for check in checks)
    lines = [verdict or ("healthy" if not failed else f"NOT healthy: {format_count(failed, 'problem')} found")]
    lines += [*([add_options(f"next: {todo}")] if todo else []), ""]
    for check in sorted(checks, key=lambda item: _VERDICT_ORDER.index(item.verdict)):
        is_detailed = details or check.verdict != OK
        label = _VERDICT_LABELS.get(check.verdict, check.verdict)
        lines.append(
            f"{label:<5}{check.id:<12} {add_options(_describe_check(check if is_detailed else replace(check, why='')))}"
        )
        lines += [f"{'':<5}{line}" for line in (*_evidence_lines(check), *_remediation_steps(check)) if is_detailed]
    if tasks:
        lines += ["", *(f"note:    {add_options(clean(task.text))}" for task in tasks)]
    return "\n".join(lines)

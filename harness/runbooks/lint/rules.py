"""The table of lint rules for runbooks, and the function that applies them.

The rules examine scale and set env steps, so a Helm upgrade is first expanded into those. If a file's commands leave
its operation open, the findings that depend on the operation are marked as guesses.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.addresses import split_list
from harness.cluster.procedure_names import PlanVerb
from harness.procedures.steps import DeleteNode, Label, Scale, SetEnv, Unlabel, UpgradeChart
from harness.runbooks.command_table import UNKNOWN_HOST, UnrecognizedLine, UnsimulatedCommand
from harness.runbooks.lint import checks
from harness.runbooks.lint.base import (
    ERROR,
    MEMBERSHIP_VERBS,
    NOTE,
    RECOVERY,
    REPAIR,
    RULE_TEXTS,
    WARNING,
    LintContext,
    LintFinding,
    Rule,
    build_rule,
)
from harness.runbooks.lint.checks import check_standalone_conversion
from harness.runbooks.lint.plan_rules import PLAN_RULES
from harness.runbooks.runbook import Runbook, RunbookStep, suggest_sandbox

NO_BACKUP = "NO-BACKUP"
RULES: tuple[Rule, ...] = (
    build_rule("ONE-DATABASE", checks.check_both_databases_kicked, hazards=(1,)),
    build_rule("NO-KICK", checks.check_kick_present, hazards=(2,)),
    build_rule("WRONG-SERVER", checks.check_kicked_server, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(16,)),
    build_rule("KICK-HEALTH", checks.check_health_before_kick, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(15,)),
    build_rule("KICK-UNCONFIRMED", checks.check_kick_confirmed, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(21,)),
    build_rule("SCALE-EARLY", checks.check_scale_down_timing, hazards=(14,)),
    build_rule("LABEL-KEPT", checks.check_label_removed, hazards=(12,)),
    build_rule("NO-SCALE", checks.check_scale_present, hazards=(13,)),
    build_rule("REPLICAS", checks.check_final_replicas, hazards=(13,)),
    build_rule("ENV-BEFORE-SCALE", checks.check_scale_before_node_ips, hazards=(9, 10)),
    build_rule("NEW-FIRST", checks.check_new_node_not_first, hazards=(8,)),
    build_rule("NODE-IPS", checks.check_final_node_ips, hazards=(26,)),
    build_rule("STALL", checks.check_rollout_keeps_quorum, verbs=(*MEMBERSHIP_VERBS, REPAIR)),
    build_rule("NO-ROLLOUT-STATUS", checks.check_central_rollout_awaited, hazards=(37,)),
    build_rule("FILES-EARLY", checks.check_file_removal_timing, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(2, 6)),
    build_rule("FILES-WRONG-NODE", checks.check_file_removal_node, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(6,)),
    build_rule("FILES-LEFT", checks.check_files_removed, hazards=(3,)),
    build_rule("CLIENTS-FORGOTTEN", checks.check_clients_updated, hazards=(28,)),
    build_rule("ADD-HEALTH", checks.check_health_before_add, hazards=(24,)),
    build_rule("CLIENTS-AT-ONCE", checks.check_clients_restart_gradually, level=WARNING, hazards=(29,)),
    build_rule(
        "ID-UNSEEN", checks.check_status_before_kick, level=WARNING, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(16, 17)
    ),
    build_rule("LABEL-LATE", checks.check_label_before_scale, level=WARNING, hazards=(13,)),
    build_rule("ROLLOUT-UNAWAITED", checks.check_client_rollouts_awaited, level=WARNING, hazards=(28,)),
    build_rule(
        "SLEEP", checks.check_no_fixed_sleep, level=WARNING, verbs=(*MEMBERSHIP_VERBS, REPAIR), hazards=(14, 37)
    ),
    build_rule(NO_BACKUP, checks.check_backup_present, level=WARNING, verbs=(*MEMBERSHIP_VERBS, REPAIR)),
    build_rule("SAVED-FOR-WINDOWS", checks.check_script_encoding, verbs=(*MEMBERSHIP_VERBS, REPAIR, RECOVERY)),
    build_rule("LABEL-RETURNS", checks.check_label_not_reserved),
    build_rule("MEMBERS-AT-ONCE", checks.check_members_restart_gradually, verbs=(*MEMBERSHIP_VERBS, REPAIR)),
    build_rule("OLD-FILES", checks.check_old_files_removed, verbs=(RECOVERY,)),
    build_rule("PLUGIN-RESTORE", checks.check_plugin_restore, level=WARNING, verbs=(RECOVERY,)),
    build_rule("NODE-GONE", checks.check_kick_before_node_deletion, hazards=(31,)),
    build_rule("CHART-LATER", checks.check_chart_upgrade_order, level=WARNING, hazards=(30,)),
    build_rule(
        "HEADER-LEFT",
        checks.check_header_removed,
        level=WARNING,
        verbs=(*MEMBERSHIP_VERBS, REPAIR, RECOVERY),
        hazards=(5,),
    ),
    build_rule("RETURN-UNSEEN", checks.check_rejoin_confirmed, level=WARNING, verbs=(REPAIR,), hazards=(25,)),
    build_rule("FIRST-MOVED", checks.check_node_ips_order, hazards=(7, 8)),
    *PLAN_RULES,
    build_rule("STANDALONE-COPY", check_standalone_conversion, level=NOTE, verbs=tuple(PlanVerb)),
)

NOT_UNDERSTOOD, WILL_FAIL, NOT_TRIED, NO_TIMEOUT = "NOT-UNDERSTOOD", "WILL-FAIL", "NOT-TRIED", "NO-TIMEOUT"
NOT_REACHED = "NOT-REACHED"
LINE_RULES = {
    name: (level, RULE_TEXTS[name].meaning)
    for name, level in (
        (NOT_UNDERSTOOD, ERROR),
        (WILL_FAIL, ERROR),
        (NOT_TRIED, WARNING),
        (NO_TIMEOUT, WARNING),
        (NOT_REACHED, WARNING),
    )
}
"""The level and title of each finding about a single line. These apply to every kind of procedure."""
OMISSION_RULES = ("LABEL-KEPT", "NO-SCALE", "REPLICAS", "NODE-IPS", "CLIENTS-FORGOTTEN", "NO-ROLLOUT-STATUS")
"""Rules about missing steps, which are skipped if a command with an unknown effect may perform those steps."""

UNCONDITIONAL_RULES = (
    *("CHART-LATER", "CLIENTS-AT-ONCE", "FILES-WRONG-NODE", "FIRST-MOVED", "LABEL-RETURNS", "MEMBERS-AT-ONCE"),
    *("NEW-FIRST", "PLUGIN-RESTORE", "SAVED-FOR-WINDOWS", "SLEEP", "STALL", "STANDALONE-COPY", "WRONG-SERVER"),
)
"""Rules that apply even if a line is not understood, because they check what a recognized command does.

The other rules report a missing step, which the unrecognized line might perform.
"""

ROOT_CAUSE_RULES = (
    *("CLIENTS-FORGOTTEN", "ENV-BEFORE-SCALE", "FILES-WRONG-NODE", "LABEL-KEPT", "NO-KICK", "NO-SCALE", "NODE-GONE"),
    *("NODE-IPS", "ONE-DATABASE", "REPLICAS", "SCALE-EARLY", "WRONG-SERVER"),
)
"""Rules for mistakes that cause damage without any fault. If a run then fails, the line of such a finding is blamed."""


def lint(runbook: Runbook, view: ClusterView) -> tuple[LintFinding, ...]:
    """Return the findings for one procedure, sorted by line. A line that is not understood is also an error."""
    context = LintContext(replace(runbook, steps=tuple(_expand_chart_upgrades(runbook, view))), view)
    findings = [
        *unrecognized_line_findings(
            runbook.name, runbook.unclear, suggest_sandbox(runbook.name) if runbook.exported is None else ""
        )
    ]
    findings += untried_line_findings(runbook.name, runbook.untried)
    has_unknown_lines = runbook.exported is None and any(not unclear_line.fails for unclear_line in runbook.unclear)
    for lint_rule in RULES:
        if runbook.verb not in lint_rule.verbs or (context.has_unknown_writes and lint_rule.id in OMISSION_RULES):
            continue
        if has_unknown_lines and lint_rule.id not in UNCONDITIONAL_RULES:
            continue
        findings += [lint_rule.finding(runbook.name, line, problem) for line, problem in lint_rule.check(context)]
    if _is_guessed_removal(runbook):
        certain = set(lint(replace(runbook, verb=REPAIR), view))
        findings = [finding if finding in certain else _mark_as_guess(finding) for finding in findings]
    # Deduplicate, because a loop repeats its lines.
    return tuple(sorted(dict.fromkeys(findings), key=lambda finding: finding.line))


def unrecognized_line_findings(
    name: str, lines: Iterable[UnrecognizedLine], alternative: str = ""
) -> Iterator[LintFinding]:
    """Yield an error for each line of the file ``name`` that is not understood or will fail.

    ``alternative`` is appended to the fix of a line that is not understood.
    """
    for line in lines:
        if line.fails:
            yield build_line_finding(WILL_FAIL, name, line.line, line.text[:160], line.format_fix(), line.fails)
        else:
            why = "its effect is not known, so a missing step cannot be detected"
            yield build_line_finding(
                NOT_UNDERSTOOD, name, line.line, line.describe(160), line.format_fix(alternative), why
            )


def untried_line_findings(name: str, commands: Iterable[UnsimulatedCommand]) -> Iterator[LintFinding]:
    """Yield a NOT-TRIED warning for each of the ``commands`` of the file ``name``."""
    for command in commands:
        fix = (
            "test this command on a disposable cluster. To check the commands after it, copy them to a separate "
            "file and run ovnswap gate on that file"
        )
        if command.why == UNKNOWN_HOST:
            fix = f"name the node in the text directly above the command, or write: ssh NODE {command.text[:80]}"
        text = command.text if len(command.text) <= 160 else f"{command.text[:157]}..."
        yield build_line_finding(NOT_TRIED, name, command.line, text, fix, command.why)


def build_line_finding(name: str, file: str, line: int, problem: str, fix: str, reason: str = "") -> LintFinding:
    """Build a finding for one of the :data:`LINE_RULES` rules. ``reason`` defaults to the rule's title."""
    level, title = LINE_RULES[name]
    return LintFinding(name, level, file, line or 1, problem, reason or title, f"ovnswap explain {name}", fix)


def _expand_chart_upgrades(procedure: Runbook, view: ClusterView) -> Iterator[RunbookStep]:
    """Yield the procedure's steps, and add the implicit effects of each Helm upgrade.

    These are a step that scales ovn-central, and a step for each NODE_IPS and OVN_DB_IPS that changes. Without
    MASTER_NODES, the chart lists the nodes that have the label at that step, sorted by name.
    """
    labeled = {node.name for node in view.labelled()}
    nodes = sorted(view.nodes, key=lambda node: node.name)
    lists = {
        (workload.kind, workload.name, variable): split_list(workload.env[variable])
        for workload in view.workloads
        for variable in ("NODE_IPS", "OVN_DB_IPS")
        if variable in workload.env
    }
    for written in procedure.steps:
        yield written
        step = written.step
        if isinstance(step, Label):
            labeled.add(step.node)
        elif isinstance(step, Unlabel | DeleteNode):
            labeled.discard(step.node)
        elif isinstance(step, SetEnv) and (key := (step.kind, step.workload, step.variable)) in lists:
            lists[key] = step.addresses
        elif isinstance(step, UpgradeChart):
            addresses = step.addresses or tuple(node.address for node in nodes if node.name in labeled)
            yield replace(written, step=Scale(CENTRAL, len(addresses)))
            for (kind, name, variable), current in lists.items():
                if current != addresses:
                    yield replace(written, step=SetEnv(kind, name, variable, addresses))
            lists = dict.fromkeys(lists, addresses)


def _is_guessed_removal(runbook: Runbook) -> bool:
    """Return whether only a kick suggests that ``runbook`` removes a node. A member is also kicked to let it rejoin."""
    if runbook.verb != PlanVerb.REMOVE or runbook.exported is not None:
        return False
    lasting_changes = (Unlabel, Scale, SetEnv, UpgradeChart, DeleteNode)
    return not any(isinstance(written.step, lasting_changes) for written in runbook.steps)


def _mark_as_guess(finding: LintFinding) -> LintFinding:
    """Return ``finding`` as at most a warning, with a fix that names the assumption."""
    level = WARNING if finding.level == ERROR else finding.level
    return replace(finding, level=level, fix=f"if the node is meant to leave the cluster, {finding.fix}")

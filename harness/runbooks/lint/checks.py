"""The implementations of the lint rules. Each check yields (line, problem) pairs."""

import re
from collections.abc import Collection, Iterator
from itertools import takewhile

from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.addresses import host_of, split_list
from harness.cluster.forecast import Forecast
from harness.cluster.names import CONTROLLER
from harness.cluster.placement import is_reserved
from harness.cluster.procedure_names import PlanVerb
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.runbooks.command_table import PLUGIN_RESTORE, UNKNOWN_HOST
from harness.runbooks.lint.base import RECOVERY, REPAIR, LintContext, LintProblems, Omission
from harness.runbooks.runbook import Runbook
from harness.util.phrases import count_noun

NOT_READY_SECONDS = 60.0
"""The seconds until Kubernetes marks a kicked member's pod NotReady: 45 s of probes plus a margin."""

_CONVERSION = re.compile(r"(?<![\w-])cluster-to-standalone(?:\s+[^\s;&|]+\s+(?P<source>[^\s;&|]+))?")
_FILTERED_COPY = re.compile(r"\.log[\\\"')]*$")
"""The name of the copy that ovnswap converts. It has no overwritten entries, so its conversion is safe."""
_EXPORTED_SOURCE = re.compile(r"\.db|\$")
"""A file name or a variable. An exported script can also mention the tool in a message, followed by plain words."""
_PLUGIN_BACKUP = re.compile(r"\bko [ns]b backup\b")
_PLUGIN_RESTORE = re.compile(r"\bko nb restore\b")
_PLUGIN_BACKUP_FILE = re.compile(r"ovn[ns]b_db\.(?!db\.)\S+\.backup\b")
"""The name of a backup from Kube-OVN's plugin. The names of ovnswap's backups contain ``.db.``."""
_RESTORE = re.compile(r"\b(?:ovsdb-client|ovnswap)\b.* restore\b")


def _find_kick_steps(context: LintContext) -> list[tuple[int, int, Database, str]]:
    """Return (index, line, database, host) for each step that removes a member."""
    return [
        (at, line, step.database, host_of(step.address))
        for at, line, step in context.find_steps(steps.Step)
        if isinstance(step, steps.Kick | steps.Remove | steps.Leave)
    ]


def check_both_databases_kicked(context: LintContext) -> LintProblems:
    kicks = _find_kick_steps(context)
    kicked = [database for _, _, database, _ in kicks]
    if kicks and len(set(kicked)) == 1:
        missing = next(database for database in DATABASES if database not in kicked)
        yield kicks[0][1], Omission(f"the node is kicked from {kicked[0]} but not from {missing}")


def check_kick_present(context: LintContext) -> LintProblems:
    if context.removes_node and not _find_kick_steps(context):
        yield context.last_line, Omission("the old node is never kicked from nb or sb")


def check_kicked_server(context: LintContext) -> LintProblems:
    old = context.old_address
    for _, line, database, host in _find_kick_steps(context):
        if host != old:
            yield line, f"{host} is kicked from {database}" + (f", but the node to remove is {old}" if old else "")


def check_health_before_kick(context: LintContext) -> LintProblems:
    first = next(context.find_steps(steps.Kick), None)
    if first is not None and not context.before(first[0], steps.AwaitInOrder):
        yield first[1], "the first kick runs without a check that every member of nb and sb is responding"


def check_kick_confirmed(context: LintContext) -> LintProblems:
    for at, line, step in context.find_steps(steps.Step):
        if not isinstance(step, steps.Kick | steps.Leave):
            continue
        for later in context.steps[at + 1 :]:
            if isinstance(later, steps.ConfirmKicked) and later.database is step.database:
                break
            # nb and sb are separate Raft clusters, so both removals can be confirmed together.
            if (
                isinstance(later, steps.Kick)
                and later.database is not step.database
                and host_of(later.address) == host_of(step.address)
            ):
                continue
            if not later.read_only:
                yield line, f"the removal from {step.database} is not confirmed before the next change ({later.title})"
                break
        else:
            yield line, f"the removal from {step.database} is never confirmed"


def _find_scale_steps(context: LintContext) -> list[tuple[int, int, steps.Scale]]:
    """Return (index, line, step) for each change of ovn-central's replica count."""
    return [entry for entry in context.find_steps(steps.Scale) if entry[2].workload == CENTRAL]


def _find_scale_down_steps(context: LintContext) -> Iterator[tuple[int, int, steps.Scale]]:
    """Yield (index, line, step) for each scale-down of ovn-central in a removal or replacement."""
    replicas = lookup.require_central(context.view).replicas
    for at, line, step in _find_scale_steps(context) if context.removes_node else ():
        if step.replicas < replicas:
            yield at, line, step
        replicas = max(replicas, step.replicas) if context.book.newcomer else replicas


def _is_old_pod_deleted_first(context: LintContext, at: int) -> bool:
    """Return whether a scale-down at step index ``at`` would make Kubernetes delete the departing member's pod."""
    slept = sum(step.seconds for step in context.steps[:at] if isinstance(step, steps.Sleep))
    deleted = any(
        isinstance(step, steps.DeletePod) and step.address == context.old_address for step in context.steps[:at]
    )
    old_node = context.view.node_at(context.old_address) or context.book.node
    # Kubernetes deletes Pending and NotReady pods first. The old pod is NotReady after a wait, and a pod that replaces
    # it stays Pending once the node's label is removed.
    awaited = any(
        isinstance(step, steps.AwaitNotReady) and step.node in (old_node.name, "") for step in context.steps[:at]
    )
    return awaited or slept >= NOT_READY_SECONDS or (deleted and context.before(at, steps.Unlabel))


def check_scale_down_timing(context: LintContext) -> LintProblems:
    for at, line, step in _find_scale_down_steps(context):
        if not isinstance(step, steps.ScaleIn) and not _is_old_pod_deleted_first(context, at):
            yield (
                line,
                f"ovn-central is scaled to {step.replicas} without waiting for the old node's pod to become NotReady",
            )


def check_label_removed(context: LintContext) -> LintProblems:
    if not context.removes_node:
        return
    for at, line, _ in _find_scale_down_steps(context):
        if not context.before(at, steps.Unlabel):
            yield line, "ovn-central is scaled down while the old node still has the label"
            return
    if not any(context.find_steps(steps.Unlabel)):
        yield context.last_line, Omission("the label is never removed from the old node")


def check_scale_present(context: LintContext) -> LintProblems:
    if context.book.exported is None and context.book.verb != PlanVerb.REPLACE and not _find_scale_steps(context):
        yield (
            context.last_line,
            Omission(f"ovn-central is not scaled {'down' if context.removes_node else 'up'}"),
        )


def _is_paused(context: LintContext, at: int) -> bool:
    """Return whether ovn-central's rollout is paused at index ``at``."""
    is_paused = lookup.require_central(context.view).paused
    for step in context.steps[:at]:
        if isinstance(step, steps.PauseRollout | steps.ResumeRollout) and step.workload == CENTRAL:
            is_paused = isinstance(step, steps.PauseRollout)
    return is_paused


def check_final_replicas(context: LintContext) -> LintProblems:
    """Check that ovn-central's final replica count equals the number of members.

    A scale step that ``ovnswap plan`` exported and that was not edited is assumed to be correct.
    """
    scales, export = _find_scale_steps(context), context.book.exported
    if not scales:
        return
    _, line, step = scales[-1]
    exported = export.exported_steps if export is not None else ()
    if exported is None or step in exported:
        return
    old, new = context.old_address, context.new_address
    members = {*lookup.read_node_ips(context.view), *([new] if new else [])} - {old}
    if step.replicas != len(members):
        yield (
            line,
            f"ovn-central ends up with {count_noun(step.replicas, 'replica')} for {count_noun(len(members), 'member')}",
        )


def check_scale_before_node_ips(context: LintContext) -> LintProblems:
    scales = _find_scale_steps(context)
    for at, line, step in context.node_ips_changes():
        keeps_members = set(lookup.read_node_ips(context.view)) <= set(step.addresses)
        if keeps_members and not context.before(at, steps.Label, steps.Unlabel):
            continue  # Each new pod can start on the node of the pod that it replaces.
        if scales and at < scales[0][0] and not _is_paused(context, at):
            yield line, "NODE_IPS is set before ovn-central is scaled"
            return


def check_new_node_not_first(context: LintContext) -> LintProblems:
    new = context.new_address
    for _, line, step in context.node_ips_changes():
        if new and step.addresses[:1] == (new,):
            yield line, f"the new node {new} is listed first in NODE_IPS"


def check_final_node_ips(context: LintContext) -> LintProblems:
    old, new = context.old_address, context.new_address
    expected = [a for a in lookup.read_node_ips(context.view) if a != old] + [new] * bool(new)
    changes = list(context.node_ips_changes())
    if not changes:
        yield context.last_line, Omission("NODE_IPS of ovn-central is never updated")
        return
    _, line, step = changes[-1]
    for address in sorted(set(step.addresses) - set(expected)):
        yield line, f"NODE_IPS includes {address}, which is {'being removed' if address == old else 'not a member'}"
    for address in sorted(set(expected) - set(step.addresses)):
        yield line, f"NODE_IPS is missing the member {address}"


def check_rollout_keeps_quorum(context: LintContext) -> LintProblems:
    """Find steps after which an uncontrolled rollout or eviction would restart enough members to lose quorum."""
    forecast = Forecast.from_view(context.view)
    for at, written in enumerate(context.book.steps):
        impact = written.step.impact(forecast)
        during = min(impact.during.standing(database).margin for database in DATABASES)
        restarts = steps.SetEnv | steps.DeletePod | steps.Drain | steps.RestartRollout | steps.UpgradeChart
        # A replacement keeps quorum if the rollout stops the old member's pod first. The new member then becomes a
        # voter before the next pod stops.
        is_replaced_first = (
            context.book.newcomer and context.before(at, steps.Label) and _is_old_pod_deleted_first(context, at)
        )
        if during < 0 and isinstance(written.step, restarts) and not _is_paused(context, at) and not is_replaced_first:
            members = max(len(forecast.standing(database).members) for database in DATABASES)
            action = (
                "setting NODE_IPS" if isinstance(written.step, steps.SetEnv) else f'the step "{written.step.title}"'
            )
            yield written.line, f"{action} restarts members of a {members}-member cluster, which loses quorum"
        forecast = impact.after


def check_central_rollout_awaited(context: LintContext) -> LintProblems:
    for at, line, _ in context.node_ips_changes():
        rest = context.steps[at + 1 :]
        awaited = any(isinstance(s, steps.RolloutStatus) and s.workload == CENTRAL for s in rest)
        if not awaited and not any(isinstance(s, steps.RollNextPod) for s in rest):
            yield line, "setting NODE_IPS starts a rollout, and the runbook does not wait for it"


def _file_removals(context: LintContext) -> list[tuple[int, int, str]]:
    """Return (index, line, node) for each step that removes database files without checking that this is safe."""
    return [
        (at, line, step.node)
        for at, line, step in context.find_steps(steps.Step)
        if isinstance(step, steps.RemoveDirectory | steps.CheckDirectory | steps.RemoveFile)
    ]


def check_file_removal_timing(context: LintContext) -> LintProblems:
    for at, line, name in _file_removals(context):
        node = context.view.node(name)
        if node is None or node.name != context.book.node.name or not lookup.is_member(context.view, node):
            continue
        kicked = {
            database
            for position, _, database, host in _find_kick_steps(context)
            if position < at and host == node.address
        }
        step = context.steps[at]
        affected = [
            db for db in DATABASES if not isinstance(step, steps.RemoveFile) or step.file in (db.file, db.header)
        ]
        missing = [str(database) for database in affected if database not in kicked]
        if missing:
            yield (
                line,
                f"the database files on {name} are removed while it is still a member of {' and '.join(missing)}",
            )
        elif context.book.verb == REPAIR:
            continue  # A repair needs no scale-down. The kicked server's pod keeps running and is restarted later.
        elif context.book.newcomer and context.before(at, steps.RolloutStatus, steps.DeletePod):
            continue  # A replacement needs no scale-down, because the rollout has stopped the old member's pod.
        elif not any(position < at for position, _, _ in _find_scale_steps(context)):
            yield line, f"the database files on {name} are removed while its pod may still be running"


def check_file_removal_node(context: LintContext) -> LintProblems:
    for _, line, name in _file_removals(context):
        if name not in (context.book.node.name, context.book.newcomer and context.book.newcomer.name):
            yield (
                line,
                (
                    f"the database files on {name} are removed, "
                    f"but the procedure's target node is {context.book.node.name}"
                ),
            )


def check_files_removed(context: LintContext) -> LintProblems:
    if any(command.why == UNKNOWN_HOST for command in context.book.untried):
        return
    if context.book.exported is None and not any(
        context.find_steps(steps.RemoveDirectory, steps.CheckDirectory, steps.ClearFiles, steps.RemoveFile)
    ):
        yield context.last_line, f"the database files on {context.book.node.name} are never removed"
        return
    labels = [at for at, _, _ in context.find_steps(steps.Label)]
    for at, line, name in _file_removals(context):
        if not context.removes_node and labels and at > labels[0]:
            yield line, f"the database files on {name} are removed only after it is labeled"


def check_clients_updated(context: LintContext) -> LintProblems:
    updates: dict[str, tuple[int, tuple[str, ...]]] = {}
    for _, line, step in context.find_steps(steps.SetEnv):
        if step.variable == "OVN_DB_IPS":
            updates[step.workload] = line, step.addresses
    final = [step.addresses for _, _, step in context.node_ips_changes()]
    deferred = {name for _, _, step in context.find_steps(steps.ConfirmEnd) for name in step.deferred}
    for workload in lookup.find_clients(context.view):
        if workload.name in deferred and workload.name not in updates:
            continue  # The final step verifies its list.
        line, addresses = updates.get(workload.name, (context.last_line, split_list(workload.env["OVN_DB_IPS"])))
        if workload.name not in updates:
            yield line, Omission(f"OVN_DB_IPS of {workload.ref} is never updated")
        elif final and set(addresses) != set(final[-1]):
            yield line, Omission(f"OVN_DB_IPS of {workload.ref} does not match the final NODE_IPS")


def check_health_before_add(context: LintContext) -> LintProblems:
    if context.removes_node:
        return
    for at, line, _ in context.find_steps(steps.Label):
        checked = [step.database for step in context.steps[:at] if isinstance(step, steps.CheckStatus)]
        if not context.before(at, steps.AwaitInOrder) and set(checked) != set(DATABASES):
            yield line, "the node is labeled without a check that nb and sb are healthy"


def check_status_before_kick(context: LintContext) -> LintProblems:
    """Check that a database's status, which shows the server ID, is displayed before a kick from that database."""
    seen: set[Database] = set()
    for written in context.book.steps:
        if isinstance(written.step, steps.ShowStatus | steps.CheckStatus | steps.ConfirmKicked | steps.ConfirmJoined):
            seen.add(written.step.database)
        elif isinstance(written.step, steps.AwaitInOrder):
            seen |= set(DATABASES)
        elif isinstance(written.step, steps.Kick) and written.step.database not in seen:
            yield (
                written.line,
                f"a server is kicked from {written.step.database} before the status that shows its ID is displayed",
            )


def check_label_before_scale(context: LintContext) -> LintProblems:
    if context.removes_node or context.book.exported is not None:
        return
    for at, line, _ in _find_scale_steps(context):
        if not context.before(at, steps.Label) and any(context.find_steps(steps.Label)):
            yield line, f"ovn-central is scaled before {context.book.node.name} is labeled"


def check_client_rollouts_awaited(context: LintContext) -> LintProblems:
    if context.book.exported is not None:
        return
    for at, line, step in context.find_steps(steps.SetEnv):
        if step.workload == CENTRAL or step.kind != "Deployment":
            continue
        rest = context.steps[at + 1 :]
        if not any(
            isinstance(s, steps.RolloutStatus | steps.AwaitClients) and s.workload == step.workload for s in rest
        ):
            yield line, f"the runbook does not wait for {step.workload} to roll out with the new addresses"


def check_clients_restart_gradually(context: LintContext) -> LintProblems:
    """Find clients whose pods are all deleted. kube-ovn-controller is exempt, because its rollout does the same."""
    for _, line, step in context.find_steps(steps.DeletePods):
        if step.app not in (CENTRAL, CONTROLLER):
            yield line, f"all pods with the label app={step.app} are deleted at the same time"


def check_no_fixed_sleep(context: LintContext) -> LintProblems:
    for _, line, step in context.find_steps(steps.Sleep):
        yield line, f"the runbook waits for a fixed {step.seconds:g} s instead of checking a condition"


def check_backup_present(context: LintContext) -> LintProblems:
    """Check that both databases are backed up before the first step that changes the cluster."""
    first_steps = takewhile(lambda step: step.read_only, context.steps)
    saved = {step.database for step in first_steps if isinstance(step, steps.Backup)}
    if problem := describe_missing_backups(saved):
        yield context.book.line, problem


def describe_missing_backups(saved: Collection[Database]) -> str:
    """Name the databases that are not in ``saved``, or return "" if there are none."""
    missing = [database.value for database in DATABASES if database not in saved]
    if not missing:
        return ""
    return f"{' and '.join(missing)} {'are' if missing[1:] else 'is'} not backed up before the first change"


def check_node_ips_order(context: LintContext) -> LintProblems:
    """Check that the remaining addresses keep their order in NODE_IPS."""
    before = lookup.read_node_ips(context.view)
    for _, line, step in context.node_ips_changes():
        kept = [address for address in step.addresses if address in before]
        if kept[-1:] == [context.old_address]:  # The old node may move to the end, because it is about to leave.
            kept.pop()
        if kept != [address for address in before if address in kept]:
            yield line, f"NODE_IPS is reordered from {','.join(before)} to {','.join(step.addresses)}"


def check_script_encoding(context: LintContext) -> LintProblems:
    if context.book.wrong_for_bash is not None:
        yield context.book.wrong_for_bash


def check_kick_before_node_deletion(context: LintContext) -> LintProblems:
    for at, line, step in context.find_steps(steps.DeleteNode):
        kicked = {
            database
            for position, _, database, host in _find_kick_steps(context)
            if position < at and host == step.address
        }
        missing = [str(database) for database in DATABASES if database not in kicked]
        if missing:
            yield line, f"{step.node} is deleted from Kubernetes while it is still a member of {' and '.join(missing)}"


def check_chart_upgrade_order(context: LintContext) -> LintProblems:
    charts = [line for _, line, _ in context.find_steps(steps.UpgradeChart)]
    changes = [(at, step) for at, line, step in context.node_ips_changes() if line not in charts]
    for at, line, upgrade in context.find_steps(steps.UpgradeChart):
        earlier_lists = [step.addresses for before, step in changes if before < at]
        # An upgrade that passes the same list only stores it in the release, which is needed after every change.
        if earlier_lists and upgrade.addresses != earlier_lists[-1]:
            yield line, "the chart is upgraded after NODE_IPS was set manually"


def check_header_removed(context: LintContext) -> LintProblems:
    removed = {(step.node, step.file): line for _, line, step in context.find_steps(steps.RemoveFile)}
    for (node, file), line in removed.items():
        for database in DATABASES:
            if file == database.file and (node, database.header) not in removed:
                yield line, f"{file} is removed, but its saved header {database.header} is kept"


def check_label_not_reserved(context: LintContext) -> LintProblems:
    deleted = {step.node for _, _, step in context.find_steps(steps.DeleteNode)}
    for _, line, step in context.find_steps(steps.Unlabel):
        if context.book.exported is None and is_reserved(step.key) and step.node not in deleted:
            yield line, f"the label {step.key} is removed from {step.node}, but the platform manages this label"


def check_members_restart_gradually(context: LintContext) -> LintProblems:
    for _, line, step in context.find_steps(steps.DeletePods, steps.Scale):
        if isinstance(step, steps.DeletePods) and step.app == CENTRAL:
            yield line, "all ovn-central pods are deleted at the same time"
        elif isinstance(step, steps.Scale) and (step.workload, step.replicas) == (CENTRAL, 0):
            yield line, "ovn-central is scaled to 0"


def check_old_files_removed(context: LintContext) -> LintProblems:
    """Find members that keep the old cluster's files when the database is rebuilt on another node.

    Overwriting a file counts as removing it. Nothing is reported if the final replica count is at most the number of
    nodes whose files were removed, because the other members may not start again.
    """
    members = context.view.labelled()
    replicas = [step.replicas for _, _, step in context.find_steps(steps.Scale) if step.workload == CENTRAL]
    if any(command.why == UNKNOWN_HOST for command in context.book.untried):
        return
    for database in DATABASES:
        cleared = {step.node: line for _, line, step in context.find_steps(steps.RemoveDirectory)}
        cleared |= {
            step.node: line for _, line, step in context.find_steps(steps.RemoveFile) if step.file == database.file
        }
        replaced = {
            command.node or context.book.node.name for command in context.book.untried if command.file == database.file
        }
        uncleared = [node.name for node in members if node.name not in {*cleared, *replaced}]
        if cleared and uncleared and (replicas[-1] if replicas else len(members)) > len({*cleared, *replaced}):
            yield (
                max(cleared.values()),
                f"the old cluster's {database.file} is not removed from {' and '.join(uncleared)}",
            )


def check_plugin_restore(context: LintContext) -> LintProblems:
    """Report each use of ``kubectl ko nb restore``, the restore command of Kube-OVN's kubectl plugin."""
    for command in context.book.untried:
        if command.why == PLUGIN_RESTORE:
            yield command.line, "kubectl ko nb restore rebuilds both databases from the nb file of the first node"


def check_rejoin_confirmed(context: LintContext) -> LintProblems:
    restarts = [(at, line) for at, line, _ in context.find_steps(steps.DeletePod, steps.RestartRollout)]
    status_steps = (steps.ShowStatus, steps.CheckStatus, steps.ConfirmKicked, steps.ConfirmJoined)
    if restarts and not any(isinstance(step, status_steps) for step in context.steps[restarts[-1][0] :]):
        yield restarts[-1][1], "the runbook does not check that the restarted server has rejoined"


def check_standalone_conversion(context: LintContext) -> LintProblems:
    """Report each command that runs the tool on a member's file, directly or through Kube-OVN's plugin.

    A backup by the plugin is reported only if the runbook restores a backup, or is an exported plan. The backup of a
    plan exists only for a recovery.
    """
    book = context.book
    commands, is_export = _list_commands(book), bool(book.exported_commands)
    is_restore = book.verb == RECOVERY or any(_RESTORE.search(text) for _, text in commands)
    for line, text in commands:
        if _converts_member_file(text, is_export=is_export):
            yield line, "cluster-to-standalone converts a member's file, and the result may lack rows"
        elif _PLUGIN_RESTORE.search(text):
            yield line, "kubectl ko nb restore converts the nb file with cluster-to-standalone"
        elif (is_restore or is_export) and (backup := _PLUGIN_BACKUP.search(text)):
            yield line, f"kubectl {backup[0]} creates the backup with cluster-to-standalone"
        elif is_restore and (file := _PLUGIN_BACKUP_FILE.search(text)):
            yield line, f"{file[0]} is named like a backup that Kube-OVN's plugin creates with cluster-to-standalone"


def _list_commands(book: Runbook) -> list[tuple[int, str]]:
    if book.exported_commands:
        return list(book.exported_commands)
    return [
        *((written.line, written.text) for written in book.steps),
        *((command.line, command.text) for command in book.untried),
        *((command.line, command.text) for command in book.unclear),
    ]


def _converts_member_file(text: str, *, is_export: bool) -> bool:
    sources = (match["source"] or "" for match in _CONVERSION.finditer(text))
    return any(
        not _FILTERED_COPY.search(source) and (not is_export or _EXPORTED_SOURCE.search(source)) for source in sources
    )

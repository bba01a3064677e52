"""Generate the commands of a plan so that each is valid at the time its step runs.

Earlier steps replace pods and change the membership. The commands therefore look up pods by node, and query only nodes
that have a server at that point. They also look up values that the plan does not know, such as the label by which
ovn-central selects nodes (``MASTER_NODES_LABEL`` in the Kube-OVN chart). All output formats use these commands.

Printed commands record no run of their own, so one command closes the recorded runs that the plan reverses. Without it,
``status`` would advise resuming the reversed run, and ``resume`` would make its change again.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, health, run_record
from harness.cluster.preflight import OK
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.export.guarded_commands import PrintedCommand, add_checks, check_remaining_members
from harness.procedures.diagnosis.plan_checks import check_drift
from harness.procedures.rules.printed import RuleCheck, format_label_selector
from harness.procedures.steps import (
    AwaitInOrder,
    ConfirmEnd,
    Label,
    MakeRoom,
    Remove,
    RollNextPod,
    RunCommand,
    Step,
    Unlabel,
)
from harness.procedures.steps.command_lines import (
    CONDITION_PREFIX,
    CommentedCommand,
    CommentKind,
    PodDeletion,
    StepCommand,
    in_each_pod,
    query_storage_status,
)
from harness.procedures.steps.projection import project_views
from harness.report.wording import execution_node, format_condition, has_no_placeholder, split_comment
from harness.util.quoting import Expression, clean, word

_POD_DELETION = re.compile(r"kubectl delete pod -n \S+ [^-\s<]\S*")
NODE_LABEL_TEMPLATE = (
    "{{with .spec.template.spec}}{{$other := true}}{{with .affinity.nodeAffinity}}"
    "{{range .requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms}}{{range .matchExpressions}}"
    "{{$other = false}}{{.key}}={{range .values}}{{.}}{{end}} {{end}}{{end}}{{end}}"
    '{{if $other}}{{range $key, $value := .nodeSelector}}{{if ne $key "kubernetes.io/os"}}'
    "{{$key}}={{$value}} {{end}}{{end}}{{end}}{{end}}"
)
"""A Go template that prints the node label of ovn-central (MASTER_NODES_LABEL) as ``KEY=VALUE``.

Current charts put the label in the node affinity. Older charts use the nodeSelector, which may contain other labels
too.
"""
_POD_PLACEHOLDER = re.compile("\0([^\0]*)\0")


@dataclass(frozen=True, slots=True)
class CommandLine:
    """One command of a step.

    Attributes:
        until: The condition to wait for before the next command, or an instruction.
        manual_reason: Why a script cannot run the command, or "" if it can. The command may have to run on another
            node, apply only under a condition, or contain a placeholder.
        is_instruction: Whether ``until`` is an instruction instead of a condition.
        rule: The ID of the safety rule that the command enforces, or "" if it is one of the step's own commands.
        purpose: The rule's ID and what the command does for it, or "" if ``rule`` is empty.
    """

    command: str
    until: str = ""
    manual_reason: str = ""
    is_instruction: bool = False
    rule: str = ""
    purpose: str = ""


def step_commands(steps: Iterable[Step], view: ClusterView) -> tuple[tuple[CommandLine, ...], ...]:
    """Return the commands of each step, in order. ``view`` is the cluster view that the plan is based on."""
    steps = tuple(steps)
    lines_by_step = zip(steps, build_step_commands(steps, view), strict=True)
    return tuple(tuple(_parse_command_line(step, line) for line in lines) for step, lines in lines_by_step)


def step_command_lines(steps: Iterable[Step], view: ClusterView) -> tuple[tuple[str, ...], ...]:
    """Return the commands of each step as plain strings, with the expected results in trailing comments."""
    return tuple(tuple(map(str, commands)) for commands in build_step_commands(steps, view))


def build_step_commands(steps: Iterable[Step], view: ClusterView) -> tuple[tuple[PrintedCommand, ...], ...]:
    """Return the commands of each step, with the checks of the safety rules and the lookups that they need."""
    steps = tuple(steps)
    is_documented = _is_documented_procedure(steps)
    first_check = next((index for index, step in enumerate(steps) if not isinstance(step, RunCommand)), 0)
    closing_step = find_closing_step(steps, view)
    lines_by_step: list[tuple[PrintedCommand, ...]] = []
    for step, projected in zip(steps, project_views(steps, view), strict=True):
        lines = _list_own_commands(step, projected)
        knows_label = projected.knows(Fact.LABEL) and projected.knows(Fact.LABELLED)
        if isinstance(step, Label | Unlabel) and step.key == view.label[0] and not is_documented and not knows_label:
            # The input did not show which label ovn-central uses or which nodes have it, so let the operator verify the
            # labeled nodes. An extra node could receive a member's pod, and a member without the label could not
            # restart.
            added = isinstance(step, Label)
            names = [node.name for node in projected.labelled() if node.name != step.node] + [step.node] * added
            lines = (
                lines[0] if projected.knows(Fact.LABEL) else _label_command(step.node, added),
                _list_labeled_nodes_command(projected, names),
            )
        # If the input lacked the storage status or the node labels, add commands that check them to the first step.
        elif len(lines_by_step) == first_check and not is_documented:
            pods = len([pod for pod in projected.pods_of(CENTRAL) if pod.active and pod.node is not None])
            for database in () if projected.knows(Fact.STORAGE) else DATABASES:
                query = in_each_pod(
                    projected.namespace, query_storage_status(projected, database, "$p", Expression("$p"))
                )
                lines += (f"{query}  # {CONDITION_PREFIX}every line ends with status: ok (expected lines: {pods})",)
            lines += (
                ()
                if knows_label
                else (_list_labeled_nodes_command(projected, [node.name for node in projected.labelled()]),)
            )
        member_checks: tuple[RuleCheck, ...] = ()
        if len(lines_by_step) == first_check and isinstance(step, AwaitInOrder) and _is_membership_change(steps):
            member_checks = tuple(check_remaining_members(projected, [*find_old_addresses(steps), *step.down]))
        guarded = add_checks(step, projected, (*lines, *member_checks))
        if len(lines_by_step) == closing_step:
            guarded = (format_closing_command(steps, view), *guarded)
        lines_by_step.append(tuple(_insert_lookups(guarded, view)))
    return tuple(lines_by_step)


def _list_own_commands(step: Step, view: ClusterView) -> tuple[StepCommand, ...]:
    """Return the commands of ``step`` without any checks. An override of :meth:`Step.commands` takes precedence."""
    return step.build_commands(view) if type(step).commands is Step.commands else step.commands(view)


def find_step_location(step: Step, lines: Iterable[PrintedCommand]) -> str:
    """Return the node on which the step's first own command in ``lines`` runs, or "" if it runs with kubectl."""
    own = (str(line) for line in lines if not isinstance(line, RuleCheck))
    return execution_node(step, next(own, ""))


def rollback_commands(steps: Iterable[Step], view: ClusterView) -> tuple[str, ...]:
    """Return :meth:`Step.undo` of each step. Pods and labels are looked up as in :func:`step_command_lines`."""
    steps = tuple(steps)
    is_documented = _is_documented_procedure(steps)

    def undo(step: Step, projected: ClusterView) -> str:
        line: StepCommand = step.undo(projected)
        if (
            isinstance(step, Label | Unlabel)
            and step.key == view.label[0]
            and not is_documented
            and not view.knows(Fact.LABEL)
        ):
            line = _label_command(step.node, isinstance(step, Unlabel))
        return clean("; ".join(map(str, _insert_lookups([line], view))))

    return tuple(undo(step, projected) for step, projected in zip(steps, project_views(steps, view), strict=True))


def find_old_addresses(steps: Sequence[Step]) -> list[str]:
    """Return the addresses that leave the cluster. Their nodes need no label, and NODE_IPS need not list them."""
    addresses = {step.address for step in steps if isinstance(step, Remove)}
    addresses |= {step.leaver for step in steps if isinstance(step, RollNextPod | MakeRoom)}
    return sorted(addresses - {""})


def _is_membership_change(steps: Sequence[Step]) -> bool:
    return any(isinstance(step, ConfirmEnd) for step in steps)


def _is_documented_procedure(steps: Sequence[Step]) -> bool:
    """Return whether ``steps`` are the procedure from the Kube-OVN documentation, which is printed unchanged.

    The documented procedure is recognized by its lack of a health check step, which all of ovnswap's procedures have.
    """
    return not any(isinstance(step, AwaitInOrder) for step in steps)


def _get_comment_kind(line: StepCommand) -> CommentKind | None:
    if isinstance(line, PodDeletion) and line.remark:
        return CommentKind.REMARK
    return line.kind if isinstance(line, CommentedCommand) else None


def _parse_command_line(step: Step, line: PrintedCommand) -> CommandLine:
    command, comment = split_comment(str(line))
    if isinstance(line, RuleCheck):
        return CommandLine(command, rule=line.rule_id, purpose=comment)
    kind = _get_comment_kind(line)
    where = f"on {clean(node)}" if (node := execution_node(step, command)) else ""
    # A comment that names the exact place to run the command replaces the generic "on NODE".
    where = comment if where and kind is CommentKind.LOCATION else where
    hint = ", ".join(filter(None, (where, format_condition(step))))
    hint = hint or ("" if has_no_placeholder(command) else "replace the <...> placeholders first")
    until = "" if hint or kind is CommentKind.REMARK else comment.removeprefix(CONDITION_PREFIX)
    if not until and not hint and _POD_DELETION.match(command):
        until = "the replacement pod is Ready and both databases are healthy"
    by_hand = f"{hint} ({comment})" if hint and not node and comment else hint
    return CommandLine(command.rstrip(), until, by_hand, bool(until) and kind is CommentKind.INSTRUCTION)


# -- Lookups for values that the plan does not know --


def _insert_lookups(lines: Iterable[PrintedCommand], view: ClusterView) -> Iterator[PrintedCommand]:
    """Yield ``lines``, and insert a command that sets ``$pod`` or ``$label`` before the first line that uses it.

    Pod names are not known in advance, because earlier steps replace the pods.
    """
    pod_node, has_label = None, False
    for line in lines:
        if "$label" in str(line) and not has_label:
            has_label = True
            deployment = f"deployment {CENTRAL} -n {word(view.namespace)}"
            yield f"label=$(kubectl get {deployment} -o go-template='{NODE_LABEL_TEMPLATE}')"
        if (match := _POD_PLACEHOLDER.search(str(line))) is not None and match[1] != pod_node:
            pod_node = match[1]
            selector = f"-l app={CENTRAL} --field-selector {word(f'spec.nodeName={pod_node},status.phase=Running')}"
            name = "-o 'jsonpath={.items[0].metadata.name}'"
            yield f"pod=$(kubectl get pod -n {word(view.namespace)} {selector} {name})"
        if isinstance(line, str):
            yield _POD_PLACEHOLDER.sub('"$pod"', line)
        else:
            yield replace(line, command=_POD_PLACEHOLDER.sub('"$pod"', line.command))


def _list_labeled_nodes_command(view: ClusterView, names: Sequence[str]) -> str:
    selector = format_label_selector(view)
    return (
        f"kubectl get node -l {selector} -o wide  # {CONDITION_PREFIX}the "
        f"list contains exactly {clean(', '.join(names))}"
    )


def _label_command(node: str, added: bool) -> CommentedCommand:
    """Return the command that adds the ovn-central label to ``node`` or removes it.

    The command deliberately fails if ovn-central selects nodes by several labels. A removal also fails if the platform
    would restore the label (:func:`harness.cluster.placement.is_reserved`).
    """
    edit = "/ ./d" if added else r"/ ./d; /kubernetes\.io\//d; /k8s\.io\//d; s/=.*/-/"
    hint = "if this fails, run: ovnswap explain platform-label"
    command = f"""kubectl label node {word(node)} $(echo "$label" | sed '{edit}')"""
    return CommentedCommand(command, hint, CommentKind.INSTRUCTION)


def find_closing_step(steps: Sequence[Step], view: ClusterView) -> int | None:
    """Return the index of the step that closes the runs, or None if the cluster shows no incomplete change."""
    if not any(isinstance(step, ConfirmEnd) for step in steps) or (central := view.workload(CENTRAL)) is None:
        return None
    is_controlled = central.paused or has_temporary_min_ready(central)
    if not is_controlled and all(check.verdict == OK for check in check_drift(view)):
        return None
    return next((index for index, step in enumerate(steps) if not (step.read_only or step.on_node)), None)


def format_closing_command(steps: Sequence[Step], view: ClusterView) -> CommentedCommand:
    """Return a command that closes each open run which removes a final member, or adds a node that the plan removes.

    A cluster file does not contain the records, so the command selects them when it runs. A run of a user's procedure
    stays open, because only ``abort`` runs its cleanup steps.
    """
    final = next(step.addresses for step in reversed(steps) if isinstance(step, ConfirmEnd))
    removed = {*view.node_ips, *health.all_member_hosts(view), *(node.address for node in view.labelled())} - {*final}
    requests = [f'(remove|replace)","node":"{_format_names(view, final)}(","spare":"[^"]*)?']
    if removed:
        requests.append(f'add","node":"{_format_names(view, sorted(removed))}')
    is_open = f'"state":"({run_record.RUNNING}|{run_record.STOPPED})"'
    closed = f'"state":"{run_record.ABORTED}"'
    edit = f's/("verb":"({"|".join(requests)})","procedure":"{ProcedureName.GUARDED}"[^{{}}]*){is_open}/\\1{closed}/g'
    lease = f"lease {run_record.LEASE} -n {word(view.namespace)}"
    path = f"jsonpath={{.metadata.annotations.{run_record.ANNOTATION}}}"
    command = (
        f"runs=$(kubectl get {lease} --ignore-not-found -o {word(path)}) && "
        f"""closed=$(printf '%s\\n' "$runs" | sed -E {word(edit)}) && """
        f'{{ [ "$closed" = "$runs" ] || kubectl annotate {lease} --overwrite "{run_record.ANNOTATION}=$closed"; }}'
    )
    return CommentedCommand(command, "close a stopped run that this plan reverses", CommentKind.REMARK)


def _format_names(view: ClusterView, hosts: Iterable[str]) -> str:
    """Return a regular expression for the names of the nodes at ``hosts``. Only a dot is special in a node's name."""
    return f"({'|'.join(view.name_at(host).replace('.', '[.]') for host in hosts)})"

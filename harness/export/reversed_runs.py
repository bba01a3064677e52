"""Build the printed command that closes the recorded runs which a plan reverses.

Printed commands record no run of their own. Without this command, ``status`` would advise resuming the reversed run,
and ``resume`` would make its change again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, ClusterView, health, run_record
from harness.cluster.preflight import OK
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.diagnosis.plan_checks import check_drift
from harness.procedures.steps import ConfirmEnd, Step
from harness.procedures.steps.command_comments import CommentedCommand, CommentKind
from harness.util.quoting import word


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

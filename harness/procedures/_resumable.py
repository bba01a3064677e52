"""The ``resumable`` decorator, which lets the guarded procedure finish what a user's procedure has started."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import WRAPPER_ASSIGNMENTS
from inspect import signature

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.addresses import split_list
from harness.cluster.preflight import WARN, Check
from harness.cluster.procedure_names import PlanVerb
from harness.errors import OvnswapError
from harness.procedures import guarded, steps
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import HANDOVER, Plan
from harness.procedures.planning import lookup
from harness.procedures.python_procedure import infer_verb
from harness.procedures.steps import Step

_MEMBERSHIP_STEPS = (
    *(steps.AwaitInOrder, steps.AwaitNotReady, steps.AwaitPodOn, steps.AwaitVoter, steps.CheckStatus),
    *(steps.ConfirmAddresses, steps.ConfirmEnd, steps.ConfirmJoined, steps.ConfirmKicked),
    *(steps.SetMinReadySeconds, steps.PauseRollout, steps.ResumeRollout, steps.RolloutStatus, steps.RollNextPod),
    *(steps.KeepPodForLast, steps.KeepTogether, steps.Scale, steps.ScaleIn, steps.MakeRoom, steps.Label, steps.Unlabel),
    *(steps.Kick, steps.Remove, steps.ClearFiles, steps.SetEnv, steps.AwaitClients, steps.RestartOutdated),
    *(steps.CheckDirectory, steps.RemoveDirectory, steps.ListPods, steps.ShowStatus),
)
"""The steps whose work the guarded procedure does too, if they concern ovn-central or its addresses."""


def resumable(function: Callable[..., Plan]) -> Callable[..., Plan]:
    """Make a procedure survive interruptions and node failures, without code for resuming.

    The function's plan is used if the cluster is healthy and the members, labels and addresses are still unchanged.
    Otherwise, the guarded procedure does the change, followed by the function's steps after its last membership step.
    That plan has a ``HANDOVER`` warning, which lists the function's other steps that it skips.
    """
    verb = infer_verb(function.__name__)
    if not verb:
        raise ValueError(
            f"@resumable: the name {function.__name__} must contain exactly one of remove, add and replace"
        )
    node_count = 2 if verb == PlanVerb.REPLACE else 1
    takes_options = len(signature(function).parameters) > 1 + node_count

    def procedure(view: ClusterView, *arguments: str | PlanOptions, options: PlanOptions | None = None) -> Plan:
        nodes = [argument for argument in arguments if isinstance(argument, str)]
        if len(nodes) != node_count:
            raise TypeError(f"{function.__name__} takes {node_count} node name(s) after the view, not {len(nodes)}")
        chosen = options or next((item for item in arguments if isinstance(item, PlanOptions)), PlanOptions())

        def build_own_plan() -> Plan:
            return function(view, *nodes, chosen) if takes_options else function(view, *nodes)

        if not (reason := _explain_handover(view, verb, nodes, chosen)):
            return build_own_plan()
        return _hand_over(getattr(guarded, verb)(view, *nodes, chosen), build_own_plan, view, reason)

    # functools.wraps would also copy the signature, and ovnswap would then omit the options.
    for name in WRAPPER_ASSIGNMENTS:
        setattr(procedure, name, getattr(function, name))
    return procedure


def _explain_handover(view: ClusterView, verb: str, nodes: Sequence[str], options: PlanOptions) -> str:
    """Return why a plain list of steps does not apply to the cluster in ``view``, or "" if it does."""
    if options.mend:
        return "--reconcile was given"
    if problems := health.all_problems(view):
        return str(problems[0])
    listed = sorted(view.node_ips)
    old = lookup.find_old_node(view, nodes[0]) if verb != PlanVerb.ADD else None
    new = lookup.find_node(view, nodes[-1]) if verb != PlanVerb.REMOVE else None
    # Some platforms label a new node by themselves, and the label alone starts no pod.
    labelled = sorted(node.address for node in view.labelled() if node != new and node.ready)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and "NODE_IPS" in pod.env]
    address_lists = [
        *(health.member_hosts(view, database) for database in DATABASES),
        *(split_list(pod.env["NODE_IPS"]) for pod in pods),
        labelled,
    ]
    is_unchanged = (
        all(sorted(addresses) == listed for addresses in address_lists)
        and lookup.require_central(view).replicas == len(listed)
        and (old is None or old.address in listed)
        and (new is None or new.address not in listed)
    )
    return "" if is_unchanged else "the change is partially applied"


def _hand_over(plan: Plan, build_own_plan: Callable[[], Plan], view: ClusterView, reason: str) -> Plan:
    """Return the guarded ``plan`` with the procedure's own checks and final steps, and a warning about the rest."""
    seen = f"the guarded procedure takes over from this procedure, because {reason}"
    try:
        own_plan = build_own_plan()
    except OvnswapError:
        raise  # The procedure has declined the request on purpose.
    except Exception as error:
        skipped = f"all other steps, which are unknown because the function raised {type(error).__name__} in this state"
        return replace(plan, checks=(*plan.checks, _build_warning(seen, (skipped,))))
    own_steps = tuple(own_plan.steps)
    changes = [index for index, step in enumerate(own_steps) if _is_membership_step(step, view) and not step.read_only]
    end = max(changes, default=-1) + 1
    final_steps = [step for step in own_steps[end:] if not _is_membership_step(step, view)]
    unmatched, skipped_steps = list(plan.steps), []
    for step in own_steps[:end]:
        if step in unmatched:
            unmatched.remove(step)
        elif not (_is_membership_step(step, view) or step.satisfied(view)):
            skipped_steps.append(_describe_step(step))
    checks = (*plan.checks, *own_plan.checks, _build_warning(seen, tuple(skipped_steps)))
    return replace(plan, steps=(*plan.steps, *final_steps), checks=checks)


def list_unfinished_steps(remaining: Sequence[Step], view: ClusterView) -> tuple[str, ...]:
    """Return the author's steps among ``remaining`` that no rerun executes, because the change itself is complete."""
    return tuple(
        _describe_step(step) for step in remaining if not (_is_membership_step(step, view) or step.satisfied(view))
    )


def _describe_step(step: Step) -> str:
    return f"{type(step).__name__} at {step.origin}" if step.origin else step.title


def _build_warning(seen: str, skipped: tuple[str, ...]) -> Check:
    if not skipped:
        return Check(HANDOVER, WARN, seen, "it uses its own order for the membership steps, and skips no other step")
    why = f"it uses its own order for the membership steps, and skips: {'; '.join(skipped)}"
    return Check(
        HANDOVER, WARN, seen, why, "if an earlier run has not done these steps, do them manually", evidence=skipped
    )


def _is_membership_step(step: Step, view: ClusterView) -> bool:
    clients = lookup.find_clients(view)
    if isinstance(step, steps.DeletePods):
        return any(client.app == step.app for client in clients)
    workloads = (CENTRAL, *(client.name for client in clients))
    return (
        isinstance(step, _MEMBERSHIP_STEPS)
        and getattr(step, "workload", CENTRAL) in workloads
        and getattr(step, "variable", "NODE_IPS") in ("NODE_IPS", "OVN_DB_IPS")
        and getattr(step, "key", view.label[0]) == view.label[0]
    )

"""The ``resumable`` decorator, which lets the guarded procedure finish what a user's procedure has started."""

from annotationlib import Format
from collections.abc import Callable, Sequence
from functools import WRAPPER_ASSIGNMENTS
from inspect import signature

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.addresses import split_list
from harness.cluster.procedure_names import PlanVerb
from harness.procedures import guarded
from harness.procedures.custom.python_procedure import infer_verb
from harness.procedures.custom.takeover import take_over
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup


def resumable(function: Callable[..., Plan]) -> Callable[..., Plan]:
    """Make a procedure survive interruptions and node failures, without code for resuming.

    The function's plan is used if the cluster is healthy and the change has not started. A resumed run continues that
    plan if the cluster is healthy and as the last finished step left it. Otherwise, the guarded procedure changes the
    members, and the function's own steps are inserted into its plan. This is called a takeover, and its plan has a
    ``HANDOVER`` warning.

    - The guarded procedure does the membership steps in its own order. These are the steps for ovn-central's label,
      replicas, address lists, rollout, kicks and database files. It also backs up the databases.
    - The function's remaining steps run too, each after the changes that precede it in the function's plan. The guarded
      order can delay such a step. The old node is drained or deleted at the end. The function's preflight checks still
      apply.
    - Before the function's last membership step, pauses, extra backups and steps that can stop a member are skipped,
      because they depend on its order. The warning names them.

    If the old node's Node was deleted, the function receives its address instead of its name.

    A function without this decorator must handle those other states itself. It gets a takeover only if the members are
    already final, and only its last steps are left. Such a function should follow these rules:

    - Compute the final addresses from ``view.node_ips``.
    - Completed steps may stay in the plan, because the runner skips them.
    - Use ``Remove`` instead of ``Kick``, which fails if the server is no longer a member.
    - After a fault, the function may raise ``Refused``. The gate accepts that if both databases have quorum.
    """
    verb = infer_verb(function.__name__)
    if not verb:
        raise ValueError(
            f"@resumable: the name {function.__name__} must contain exactly one of remove, add and replace"
        )
    node_count = 2 if verb == PlanVerb.REPLACE else 1
    # The annotations may use names that are imported only for a type checker.
    takes_options = len(signature(function, annotation_format=Format.FORWARDREF).parameters) > 1 + node_count

    def procedure(view: ClusterView, *arguments: str | PlanOptions, options: PlanOptions | None = None) -> Plan:
        nodes = [argument for argument in arguments if isinstance(argument, str)]
        if len(nodes) != node_count:
            raise TypeError(f"{function.__name__} takes {node_count} node name(s) after the view, not {len(nodes)}")
        chosen = options or next((item for item in arguments if isinstance(item, PlanOptions)), PlanOptions())

        def build_own_plan() -> Plan:
            return function(view, *nodes, chosen) if takes_options else function(view, *nodes)

        if not (reason := _explain_takeover(view, verb, nodes, chosen)):
            return build_own_plan()
        return take_over(getattr(guarded, verb)(view, *nodes, chosen), build_own_plan, view, reason)

    # functools.wraps would also copy the signature, and ovnswap would then omit the options.
    for name in WRAPPER_ASSIGNMENTS:
        setattr(procedure, name, getattr(function, name))
    return procedure


def _explain_takeover(view: ClusterView, verb: str, nodes: Sequence[str], options: PlanOptions) -> str:
    """Return why a plain list of steps does not apply to the cluster in ``view``, or "" if it does."""
    if options.reconcile:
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

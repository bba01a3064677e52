"""The safety rules that guard the steps of a change, and how each route to production enforces them.

The routes cannot share their code, because an export must run without Python. They share this list instead.
Each precondition has its statement and its checks in its own module of this package. The other rules are
stated here, and point to their code.

``tests/procedures/rules/test_safety_rules.py`` violates each rule on each route.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum

from harness.procedures import steps
from harness.procedures.rules import (
    address_listed,
    addresses_kept,
    client_ports,
    disk_space,
    files_intact,
    kick_quorum,
    last_copy_kept,
    lock_free,
    member_files_kept,
    new_node_first,
    node_labeled,
    old_pod_last,
    others_healthy,
    recovery_needed,
    remaining_files,
    repair_healthy,
    resume_updated,
    retire_non_member,
    scale_in_surplus,
    servers_stopped,
)
from harness.procedures.rules.base import NotEnforced, Precondition
from harness.procedures.steps import Step


class Route(Enum):
    """A way to run a plan on a real cluster. Markdown runbooks contain the printed commands."""

    APPLY = "apply"
    GUIDE = "guide"
    SCRIPT = "plan.sh"
    COMMANDS = "printed commands"


@dataclass(frozen=True, slots=True)
class SafetyRule:
    """A condition that must hold when one of ``steps`` acts.

    Attributes:
        id: The stable name of the rule, which exports and their checks print.
        statement: The rule, as one sentence.
        steps: The types of the steps that the rule guards.
        apply: How the runner enforces the rule. The other fields describe the other routes.
        code: The code outside ``procedures/rules/`` that enforces the rule. An item is ``MODULE``, ``MODULE:NAME``, or
            ``plan.sh:FUNCTION``.
    """

    id: str
    statement: str
    steps: tuple[type[Step], ...]
    apply: str | NotEnforced
    guide: str | NotEnforced
    script: str | NotEnforced
    commands: str | NotEnforced
    code: tuple[str, ...] = ()

    def get_enforcement(self, route: Route) -> str | NotEnforced:
        """Return how ``route`` enforces the rule, or why it cannot."""
        by_route = {
            Route.APPLY: self.apply,
            Route.GUIDE: self.guide,
            Route.SCRIPT: self.script,
            Route.COMMANDS: self.commands,
        }
        return by_route[route]


def _declare_precondition(
    rule: Precondition, guarded: tuple[type[Step], ...], *, code: tuple[str, ...] = ()
) -> SafetyRule:
    """Return the safety rule for a precondition that applies to the steps ``guarded``."""
    return SafetyRule(
        rule.id,
        rule.statement,
        guarded,
        apply=rule.apply,
        guide=rule.guide,
        script=rule.script,
        commands=rule.commands,
        code=code,
    )


_RESTARTS = (steps.RollNextPod, steps.KeepPodForLast, steps.MakeRoom)
_SAME_TRANSFERS = "Shows the transfers of the printed commands, or makes them if it runs the step."
_STOPS_WITHOUT_TRANSFER = "If the release is known to restart a former leader, it stops if no transfer has an effect."

SAME_CLUSTER = SafetyRule(
    "SAME-CLUSTER",
    "A plan changes only the cluster that it was created for.",
    (Step,),
    apply="Compares the UID and the Raft cluster IDs with those of a saved plan.",
    guide="Makes the same comparison as apply.",
    script="Pins the kubeconfig context, and verifies the cluster before each step.",
    commands="Start with a check that pins the kubeconfig context and verifies the cluster.",
    code=(
        "harness.procedures.plan:ClusterFingerprint",
        "harness.export.cluster_identity:ClusterIdentity",
        "plan.sh:pin_cluster",
    ),
)
LOCK_FREE = _declare_precondition(
    lock_free.RULE,
    (*_RESTARTS, steps.Remove, steps.RemoveStale, steps.RestartPod, steps.StopCentral),
    code=("harness.operations.apply",),
)
OTHERS_HEALTHY = _declare_precondition(others_healthy.RULE, (*_RESTARTS, steps.AwaitVoter))
FILES_INTACT = _declare_precondition(
    files_intact.RULE,
    (*_RESTARTS, steps.Remove, steps.KeepTogether, steps.RemoveStale, steps.SetAside, steps.RestartPod),
)
REMAINING_FILES = _declare_precondition(remaining_files.RULE, (steps.RollNextPod, steps.Remove))
CLIENT_PORTS = _declare_precondition(
    client_ports.RULE,
    (steps.AwaitInOrder, steps.AwaitVoter, steps.RollNextPod, steps.Remove, steps.ConfirmEnd),
    code=("harness.runner.guards:ClientPortGuard",),
)
DISK_SPACE = _declare_precondition(disk_space.RULE, (*_RESTARTS, steps.Remove))
ADDRESS_LISTED = _declare_precondition(address_listed.RULE, (steps.RollNextPod, steps.MakeRoom))
NODE_LABELED = _declare_precondition(node_labeled.RULE, (*_RESTARTS, steps.ConfirmEnd))
NEW_NODE_FIRST = _declare_precondition(new_node_first.RULE, (steps.RollNextPod,))
OLD_POD_LAST = _declare_precondition(old_pod_last.RULE, (steps.RollNextPod,))
ONE_POD = SafetyRule(
    "ONE-POD",
    "The rollout is paused again after it has replaced one pod.",
    (steps.RollNextPod,),
    apply="Pauses as soon as the new pod exists, even after an error or Ctrl-C.",
    guide="Shows one command that resumes, waits and pauses.",
    script="Pauses as soon as the new pod exists, even after an error or Ctrl-C.",
    commands="Resume, wait and pause in one command.",
    code=(
        "harness.procedures.steps.rollout:RollNextPod.act",
        "harness.procedures.steps.command_lines:roll_one_pod_commands",
        "plan.sh:advance_rollout",
    ),
)
LEADER_MOVED = SafetyRule(
    "LEADER-MOVED",
    "A server transfers its leadership before its pod is deleted.",
    _RESTARTS,
    apply="Makes up to 16 transfers, and also keeps both leaders off the pod that is first in its own NODE_IPS.",
    guide=_SAME_TRANSFERS,
    script="Makes up to 16 transfers.",
    commands="Request the transfer before each restart.",
    code=(
        "harness.procedures.steps.leadership:transfer_leadership_away",
        "harness.procedures.steps.command_lines:transfer_leadership",
        "plan.sh:move_leaders",
    ),
)
LEADERS_LISTED = SafetyRule(
    "LEADERS-LISTED",
    "Whenever possible, both leaders leave the old node before a pod that does not list it starts, and the leader of "
    "nb stays where the active ovn-northd lists it.",
    (steps.RollNextPod, steps.Remove, steps.KeepTogether),
    apply="Transfers leadership before each step and at each poll, and checks the leaders again just before a pod is "
    f"deleted. {_STOPS_WITHOUT_TRANSFER}",
    guide=_SAME_TRANSFERS,
    script="Transfers leadership before and after each restart and kick, and checks the leaders again just before a "
    f"pod is deleted. {_STOPS_WITHOUT_TRANSFER}",
    commands="Transfer leadership before the kicks and around each restart. If the release is known to restart a "
    "former leader, they print STOP after 16 attempts, or if an election has undone a transfer. The next restart "
    "could then cost quorum.",
    code=(
        "harness.runner.start_guard:StartGuard",
        "harness.export.guarded_commands:move_leader_off",
        "plan.sh:list_leaders",
    ),
)
KICK_QUORUM = _declare_precondition(
    kick_quorum.RULE, (steps.Remove,), code=("harness.cluster.health:removal_keeps_quorum", "plan.sh:trouble_of")
)
KICKS_TOGETHER = SafetyRule(
    "KICKS-TOGETHER",
    "The second kick waits only for a quorum, because the old node's pod fails its health check after the first.",
    (steps.Remove,),
    apply="Ignores a minority of unhealthy members between the two kicks.",
    guide="Ignores a minority of unhealthy members between the two kicks.",
    script="Ignores a minority of unhealthy members between the two kicks.",
    commands="Wait only for the leader of nb, and for a majority of sb.",
    code=(
        "harness.procedures.rules.kick_quorum:find_ignored_hosts",
        "harness.export.guarded_commands:is_removed_by_leader",
        "plan.sh:kick",
    ),
)
ADDRESSES_KEPT = _declare_precondition(addresses_kept.RULE, (steps.ConfirmAddresses,))
SCALE_IN_SURPLUS = _declare_precondition(scale_in_surplus.RULE, (steps.ScaleIn,))
RESUME_UPDATED = _declare_precondition(resume_updated.RULE, (steps.ResumeRollout,))
MEMBER_FILES_KEPT = _declare_precondition(member_files_kept.RULE, (steps.ClearFiles, steps.SetAside))
LAST_COPY_KEPT = _declare_precondition(last_copy_kept.RULE, (steps.ClearFiles, steps.SetAside))
REPAIR_HEALTHY = _declare_precondition(repair_healthy.RULE, (steps.RemoveStale, steps.RestartPod))
RETIRE_NON_MEMBER = _declare_precondition(
    retire_non_member.RULE, (steps.DrainNode, steps.StopMachine, steps.ForgetNode)
)
RECOVERY_NEEDED = _declare_precondition(recovery_needed.RULE, (steps.StopCentral,))
SERVERS_STOPPED = _declare_precondition(servers_stopped.RULE, (steps.FoundCluster, steps.SetOldAside))


def _declare_apply_only(
    rule_id: str, statement: str, guarded: tuple[type[Step], ...], *, apply: str, instead: str, code: tuple[str, ...]
) -> SafetyRule:
    """Return a rule that only ``apply`` enforces. ``instead`` is the advice for the operator on the other routes."""
    gap = NotEnforced(instead)
    return SafetyRule(rule_id, statement, guarded, apply=apply, guide=gap, script=gap, commands=gap, code=code)


SAME_FILE = _declare_apply_only(
    "SAME-FILE",
    "A member's pod is deleted only if its files belong to the Raft clusters that its servers run.",
    _RESTARTS,
    apply="Compares the cluster ID in each file with that of its server.",
    instead="Run ovnswap check just before the change, and let no other tool write the files.",
    code=("harness.procedures.rules.files_intact:check_files",),
)
SPEC_UNCHANGED = _declare_apply_only(
    "SPEC-UNCHANGED",
    "The rollout continues only if no other client has modified the Deployment.",
    (steps.RollNextPod,),
    apply="Compares the Deployment's generation before each patch.",
    instead="Suspend Helm, Argo CD and Flux, because the rollout would also apply their changes.",
    code=("harness.executors.base",),
)
ELECTION_TIMER = _declare_apply_only(
    "ELECTION-TIMER",
    "A pod restarts only after an election timer that is too short for its database has been raised.",
    _RESTARTS,
    apply="Raises the timer before its first change, and restores it at the end.",
    instead="Use ovnswap apply if the plan warns about the size of a database.",
    code=("harness.runner.election_timers:TimerOverride",),
)
STAYS_STOPPED = _declare_apply_only(
    "STAYS-STOPPED",
    "A recovery replaces database files only while ovn-central is scaled to 0.",
    (steps.FoundCluster, steps.SetOldAside),
    apply="Checks the replica count before and after each such step.",
    instead="Suspend Helm, Argo CD and Flux, because only running pods are detected.",
    code=("harness.runner.guards:RebuildGuard",),
)
NEW_CLUSTER_SERVED = _declare_apply_only(
    "NEW-CLUSTER-SERVED",
    "A recovery succeeds only if the servers run the Raft cluster that it has bootstrapped.",
    (steps.FoundCluster,),
    apply="Compares the leader's cluster ID with that of the new file before each later step.",
    instead="Run ovnswap verify afterwards, which fails if nb lacks the ports of running pods.",
    code=("harness.runner.guards:RebuildGuard",),
)
END_HEALTHY = SafetyRule(
    "END-HEALTHY",
    "A change succeeds only if both databases are healthy after its last step.",
    (steps.ConfirmEnd,),
    apply="Waits until every server is a caught-up voter, and checks the properties of the final state.",
    guide=NotEnforced("Run ovnswap verify afterwards."),
    script="Waits until every server is a caught-up voter.",
    commands=NotEnforced("Run ovnswap verify afterwards."),
    code=("harness.runner.end_check", "plan.sh:confirm_end"),
)
WRITES_KEPT = _declare_apply_only(
    "WRITES-KEPT",
    "A change succeeds only if no write that was acknowledged during the change is lost.",
    (steps.ConfirmEnd,),
    apply="Writes a counter during the run, and reads it from every member at the end, unless --no-write-probe is set.",
    instead="Run ovnswap verify afterwards, which detects lost ports, but no other lost rows.",
    code=("harness.runner.write_probe", "harness.runner.end_check"),
)

WRITE_ARRIVES = _declare_apply_only(
    "WRITE-ARRIVES",
    "A change succeeds only if a write reaches nb and sb after its last step.",
    (steps.ConfirmEnd,),
    apply="Waits for the next write of its probe, unless --no-write-probe is set.",
    instead="Run ovnswap verify --canary afterwards, which creates a pod.",
    code=("harness.runner.evaluation",),
)

RULES = (
    SAME_CLUSTER,
    LOCK_FREE,
    OTHERS_HEALTHY,
    FILES_INTACT,
    REMAINING_FILES,
    CLIENT_PORTS,
    DISK_SPACE,
    ADDRESS_LISTED,
    NODE_LABELED,
    NEW_NODE_FIRST,
    OLD_POD_LAST,
    ONE_POD,
    LEADER_MOVED,
    LEADERS_LISTED,
    KICK_QUORUM,
    KICKS_TOGETHER,
    ADDRESSES_KEPT,
    SCALE_IN_SURPLUS,
    RESUME_UPDATED,
    MEMBER_FILES_KEPT,
    LAST_COPY_KEPT,
    REPAIR_HEALTHY,
    RETIRE_NON_MEMBER,
    RECOVERY_NEEDED,
    SERVERS_STOPPED,
    SAME_FILE,
    SPEC_UNCHANGED,
    ELECTION_TIMER,
    STAYS_STOPPED,
    NEW_CLUSTER_SERVED,
    END_HEALTHY,
    WRITES_KEPT,
    WRITE_ARRIVES,
)
RULES_BY_ID = {rule.id: rule for rule in RULES}


def find_unenforced_rules(route: Route, plan_steps: Iterable[Step]) -> list[tuple[SafetyRule, NotEnforced]]:
    """Return each rule that guards one of ``plan_steps`` and that ``route`` does not enforce, with the reason."""
    plan_steps = tuple(plan_steps)
    unenforced = []
    for rule in RULES:
        enforcement = rule.get_enforcement(route)
        if isinstance(enforcement, NotEnforced) and any(isinstance(step, rule.steps) for step in plan_steps):
            unenforced.append((rule, enforcement))
    return unenforced


def describe_unenforced_rules(route: Route, plan_steps: Iterable[Step]) -> list[str]:
    """Return one unwrapped line for each result of :func:`find_unenforced_rules`, for the header of an export."""
    return [f"{rule.id}: {rule.statement} {gap.reason}" for rule, gap in find_unenforced_rules(route, plan_steps)]

"""The safety rules that guard the steps of a change, and how each route to production enforces them.

The routes cannot share their code, because an export must run without Python. They share this list instead.
``tests/integration/advice/test_safety_rules.py`` violates each rule on each route, and
``docs/reference/safety-rules.md`` is generated from it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum

from harness.procedures import steps
from harness.procedures.steps import Step


class Route(Enum):
    """A way to run a plan on a real cluster. Markdown runbooks contain the printed commands."""

    APPLY = "apply"
    GUIDE = "guide"
    SCRIPT = "plan.sh"
    COMMANDS = "printed commands"


@dataclass(frozen=True, slots=True)
class NotEnforced:
    """The reason why a route cannot enforce a rule, and what the operator should do instead."""

    reason: str


@dataclass(frozen=True, slots=True)
class SafetyRule:
    """A condition that must hold when one of ``steps`` acts.

    Attributes:
        id: The stable name of the rule, which exports and their checks print.
        statement: The rule, as one sentence.
        steps: The types of the steps that the rule guards.
        apply: How the runner enforces the rule. The other fields describe the other routes.
    """

    id: str
    statement: str
    steps: tuple[type[Step], ...]
    apply: str | NotEnforced
    guide: str | NotEnforced
    script: str | NotEnforced
    commands: str | NotEnforced

    def get_enforcement(self, route: Route) -> str | NotEnforced:
        """Return how ``route`` enforces the rule, or why it cannot."""
        by_route = {
            Route.APPLY: self.apply,
            Route.GUIDE: self.guide,
            Route.SCRIPT: self.script,
            Route.COMMANDS: self.commands,
        }
        return by_route[route]


_RESTARTS = (steps.RollNextPod, steps.KeepPodForLast, steps.MakeRoom)
_NOT_YET = "Withholds the commands until the rule holds."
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
)
LOCK_FREE = SafetyRule(
    "LOCK-FREE",
    "No member is stopped or kicked while another run or the stop of a node holds the lock.",
    (*_RESTARTS, steps.Remove, steps.RemoveStale, steps.RestartPod, steps.StopCentral),
    apply="Holds the lock.",
    guide="Holds the lock, or shows the check of the printed commands if it has no access to the cluster.",
    script="Stops before any change if the lock is held.",
    commands="Check the lock before each restart and kick.",
)
OTHERS_HEALTHY = SafetyRule(
    "OTHERS-HEALTHY",
    "A member's pod is deleted only while all other servers are healthy.",
    _RESTARTS,
    apply="Waits until every server is a caught-up voter.",
    guide=_NOT_YET,
    script="Waits until every server is a caught-up voter.",
    commands="Wait until every server is a member and follows the leader. The operator checks the lag.",
)
FILES_INTACT = SafetyRule(
    "FILES-INTACT",
    "A rollout restarts a remaining member, or a leadership transfer risks a restart, only if that member's database "
    "files are intact.",
    (*_RESTARTS, steps.Remove, steps.KeepTogether, steps.RemoveStale, steps.SetAside, steps.RestartPod),
    apply="Runs ovsdb-tool check-cluster at the start, and before each restart or transfer that can cause one.",
    guide="Checks the files at the start, and shows the check before each restart or transfer that can cause one.",
    script="Runs ovsdb-tool check-cluster at the start, and before each restart or transfer that can cause one.",
    commands="Run ovsdb-tool check-cluster before each restart or transfer that can cause one.",
)
REMAINING_FILES = SafetyRule(
    "REMAINING-FILES",
    "A running member is stopped or kicked only if the files of the remaining members are intact.",
    (steps.RollNextPod, steps.Remove),
    apply="Runs ovsdb-tool check-cluster before the old member stops, but never between the two kicks.",
    guide="Prints the check with the commands. If guide runs the step itself, it also runs the check.",
    script="Runs ovsdb-tool check-cluster before the old member stops, but never between the two kicks.",
    commands="Run ovsdb-tool check-cluster before the old member stops, but never between the two kicks.",
)
CLIENT_PORTS = SafetyRule(
    "CLIENT-PORTS",
    "Clients can connect to every remaining member before a change, before a running member stops, and at the end.",
    (steps.AwaitInOrder, steps.RollNextPod, steps.Remove, steps.ConfirmEnd),
    apply="Connects to ports 6641 and 6642 from the other members' pods, but never between the two kicks.",
    guide="Prints the check with the commands. If guide runs the step itself, it also runs the check.",
    script="Connects to ports 6641 and 6642 from the other members' pods, but never between the two kicks.",
    commands="Connect to ports 6641 and 6642 from the other members' pods, but never between the two kicks.",
)
ADDRESS_LISTED = SafetyRule(
    "ADDRESS-LISTED",
    "A remaining member's pod is deleted only if NODE_IPS lists its address.",
    (steps.RollNextPod, steps.MakeRoom),
    apply="Stops if the Deployment's NODE_IPS lacks the address.",
    guide=_NOT_YET,
    script="Stops if the Deployment's NODE_IPS lacks the address.",
    commands="Check that the Deployment's NODE_IPS has the address.",
)
NODE_LABELED = SafetyRule(
    "NODE-LABELED",
    "A member's pod is deleted, or a change ends, only if that member has the label and no unrelated node has it.",
    (*_RESTARTS, steps.ConfirmEnd),
    apply="Stops if a member lacks the label, or a node that is not a member has it.",
    guide=_NOT_YET,
    script="Stops if a member lacks the label, or a node that is not a member has it.",
    commands="Compare the labeled nodes with the plan.",
)
NEW_NODE_FIRST = SafetyRule(
    "NEW-NODE-FIRST",
    "The rollout starts the new node's pod before it restarts a member.",
    (steps.RollNextPod,),
    apply="Waits while a member's pod would be deleted first.",
    guide=_NOT_YET,
    script="Waits while a member's pod would be deleted first.",
    commands="Wait until every member's pod is Ready.",
)
OLD_POD_LAST = SafetyRule(
    "OLD-POD-LAST",
    "If the old node has lost its label, the rollout deletes its pod after all others.",
    (steps.RollNextPod,),
    apply="Sets a deletion cost, and stops if that pod would still be deleted next.",
    guide=_NOT_YET,
    script="Sets deletion costs, and waits while that pod could still be deleted next.",
    commands="Set deletion costs, so that another pod is deleted next.",
)
ONE_POD = SafetyRule(
    "ONE-POD",
    "The rollout is paused again after it has replaced one pod.",
    (steps.RollNextPod,),
    apply="Pauses as soon as the new pod exists, even after an error or Ctrl-C.",
    guide="Shows one command that resumes, waits and pauses.",
    script="Pauses as soon as the new pod exists, even after an error or Ctrl-C.",
    commands="Resume, wait and pause in one command.",
)
LEADER_MOVED = SafetyRule(
    "LEADER-MOVED",
    "A server transfers its leadership before its pod is deleted.",
    _RESTARTS,
    apply="Makes up to 16 transfers.",
    guide=_SAME_TRANSFERS,
    script="Makes up to 16 transfers.",
    commands="Request the transfer before each restart.",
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
)
KICK_QUORUM = SafetyRule(
    "KICK-QUORUM",
    "The first kick is sent only while the remaining members are healthy, and every kick leaves a quorum.",
    (steps.Remove,),
    apply="Waits until the remaining members are healthy.",
    guide=_NOT_YET,
    script="Waits until the remaining members are healthy.",
    commands="Wait until the remaining members follow a leader.",
)
KICKS_TOGETHER = SafetyRule(
    "KICKS-TOGETHER",
    "The second kick waits only for a quorum, because the old node's pod fails its health check after the first.",
    (steps.Remove,),
    apply="Ignores a minority of unhealthy members between the two kicks.",
    guide="Ignores a minority of unhealthy members between the two kicks.",
    script="Ignores a minority of unhealthy members between the two kicks.",
    commands="Wait only for the leader of nb, and for a majority of sb.",
)
ADDRESSES_KEPT = SafetyRule(
    "ADDRESSES-KEPT",
    "The change continues only if no other tool has reverted NODE_IPS.",
    (steps.ConfirmAddresses,),
    apply="Compares NODE_IPS with the plan before the kick and at the end.",
    guide="Does not accept the step until NODE_IPS matches the plan.",
    script="Compares NODE_IPS with the plan before the kick and at the end.",
    commands="Compare NODE_IPS with the plan before the kick and at the end.",
)
SCALE_IN_SURPLUS = SafetyRule(
    "SCALE-IN-SURPLUS",
    "Scaling down deletes only the surplus pod, and never that of a remaining member.",
    (steps.ScaleIn,),
    apply="Predicts which pod Kubernetes would delete.",
    guide=_NOT_YET,
    script="Waits until only the surplus pod is not Ready, and is in the ReplicaSet that shrinks.",
    commands="Wait until only the surplus pod is not Ready, and is in the ReplicaSet that shrinks.",
)
RESUME_UPDATED = SafetyRule(
    "RESUME-UPDATED",
    "The rollout is resumed permanently only if no outdated pod is running.",
    (steps.ResumeRollout,),
    apply="Stops if a scheduled pod uses an old template.",
    guide=_NOT_YET,
    script="Stops unless the Deployment counts every scheduled pod as updated.",
    commands="Wait until the Deployment counts every running pod as updated.",
)
MEMBER_FILES_KEPT = SafetyRule(
    "MEMBER-FILES-KEPT",
    "A node's database files are renamed only if the node is not a member.",
    (steps.ClearFiles, steps.SetAside),
    apply="Stops if a leader lists the node, or a database has no leader.",
    guide=_NOT_YET,
    script="Stops if a member lists the node.",
    commands="Check that no member lists the node.",
)
_CANNOT_READ_NODE = NotEnforced(
    "An export cannot read files on a node. It only renames them, so keep the renamed files."
)
LAST_COPY_KEPT = SafetyRule(
    "LAST-COPY-KEPT",
    "A node's database files are renamed only if the leader has all of their data.",
    (steps.ClearFiles, steps.SetAside),
    apply="Reads the files on the node, and compares them with the leader's log.",
    guide=_NOT_YET,
    script=_CANNOT_READ_NODE,
    commands=_CANNOT_READ_NODE,
)
REPAIR_HEALTHY = SafetyRule(
    "REPAIR-HEALTHY",
    "A repair kicks or restarts a member only while the members that need no repair are healthy.",
    (steps.RemoveStale, steps.RestartPod),
    apply="Waits until the other members are healthy.",
    guide=_NOT_YET,
    script="Waits until the other members are healthy.",
    commands="Wait until the other members follow a leader.",
)
RETIRE_NON_MEMBER = SafetyRule(
    "RETIRE-NON-MEMBER",
    "A node is drained, stopped or deleted only after it has left both databases.",
    (steps.DrainNode, steps.StopMachine, steps.ForgetNode),
    apply="Stops if a leader lists the node, or a database has no leader.",
    guide=_NOT_YET,
    script="Stops if a member lists the node.",
    commands="Check that no member lists the node.",
)
RECOVERY_NEEDED = SafetyRule(
    "RECOVERY-NEEDED",
    "A recovery stops ovn-central only if the database still has no leader.",
    (steps.StopCentral,),
    apply="Stops if the database has a leader again.",
    guide=_NOT_YET,
    script="Stops if a server reports that it is the leader.",
    commands="Check that no server reports that it is the leader.",
)
SERVERS_STOPPED = SafetyRule(
    "SERVERS-STOPPED",
    "A recovery replaces database files only after the servers of the old cluster have stopped.",
    (steps.FoundCluster, steps.SetOldAside),
    apply="Waits until the pods on Ready nodes are gone.",
    guide="Reports the running pod, and shows the check of the printed commands.",
    script="Stops while a pod runs on a Ready node.",
    commands="Wait until the pods on Ready nodes are gone.",
)


def _declare_apply_only(
    rule_id: str, statement: str, guarded: tuple[type[Step], ...], *, apply: str, instead: str
) -> SafetyRule:
    """Return a rule that only ``apply`` enforces. ``instead`` is the advice for the operator on the other routes."""
    gap = NotEnforced(instead)
    return SafetyRule(rule_id, statement, guarded, apply=apply, guide=gap, script=gap, commands=gap)


SAME_FILE = _declare_apply_only(
    "SAME-FILE",
    "A member's pod is deleted only if its files belong to the Raft clusters that its servers run.",
    _RESTARTS,
    apply="Compares the cluster ID in each file with that of its server.",
    instead="Run ovnswap check just before the change, and let no other tool write the files.",
)
SPEC_UNCHANGED = _declare_apply_only(
    "SPEC-UNCHANGED",
    "The rollout continues only if no other client has modified the Deployment.",
    (steps.RollNextPod,),
    apply="Compares the Deployment's generation before each patch.",
    instead="Suspend Helm, Argo CD and Flux, because the rollout would also apply their changes.",
)
ELECTION_TIMER = _declare_apply_only(
    "ELECTION-TIMER",
    "A pod restarts only after an election timer that is too short for its database has been raised.",
    _RESTARTS,
    apply="Raises the timer before its first change, and restores it at the end.",
    instead="Use ovnswap apply if the plan warns about the size of a database.",
)
STAYS_STOPPED = _declare_apply_only(
    "STAYS-STOPPED",
    "A recovery replaces database files only while ovn-central is scaled to 0.",
    (steps.FoundCluster, steps.SetOldAside),
    apply="Checks the replica count before and after each such step.",
    instead="Suspend Helm, Argo CD and Flux, because only running pods are detected.",
)
NEW_CLUSTER_SERVED = _declare_apply_only(
    "NEW-CLUSTER-SERVED",
    "A recovery succeeds only if the servers run the Raft cluster that it has bootstrapped.",
    (steps.FoundCluster,),
    apply="Compares the leader's cluster ID with that of the new file before each later step.",
    instead="Run ovnswap verify afterwards, which fails if nb lacks the ports of running pods.",
)
END_HEALTHY = SafetyRule(
    "END-HEALTHY",
    "A change succeeds only if both databases are healthy after its last step.",
    (steps.ConfirmEnd,),
    apply="Waits until every server is a caught-up voter, and checks the properties of the final state.",
    guide=NotEnforced("Run ovnswap verify afterwards."),
    script="Waits until every server is a caught-up voter.",
    commands=NotEnforced("Run ovnswap verify afterwards."),
)
WRITES_KEPT = _declare_apply_only(
    "WRITES-KEPT",
    "A change succeeds only if no write that was acknowledged during the change is lost.",
    (steps.ConfirmEnd,),
    apply="Writes a counter during the run, and reads it from every member at the end, unless --no-write-probe is set.",
    instead="Run ovnswap verify afterwards, which detects lost ports, but no other lost rows.",
)

WRITE_ARRIVES = _declare_apply_only(
    "WRITE-ARRIVES",
    "A change succeeds only if a write reaches nb and sb after its last step.",
    (steps.ConfirmEnd,),
    apply="Waits for the next write of its probe, unless --no-write-probe is set.",
    instead="Run ovnswap verify --canary afterwards, which creates a pod.",
)

RULES = (
    SAME_CLUSTER,
    LOCK_FREE,
    OTHERS_HEALTHY,
    FILES_INTACT,
    REMAINING_FILES,
    CLIENT_PORTS,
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

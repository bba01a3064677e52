"""The usual fixes for the mistakes that make a procedure fail.

An explanation has a fix only if the run shows the mistake that the fix corrects. There is no default fix.
"""

from typing import NamedTuple

from harness.invariants.actions import STOP_SERVERS


class Remedy(NamedTuple):
    """A fix, and the step classes with which a Python procedure can apply it.

    ``section`` is the topic of ``ovnswap explain`` that has the details for a Python procedure.
    """

    text: str
    steps: str = ""
    section: str = ""

    def format_for_python(self) -> str:
        """Return the fix with its references for the author of a Python procedure."""
        command = f"{PROCEDURE_GUIDE} {self.section}" if self.section else ""
        references = "; ".join(filter(None, (self.steps, command)))
        return f"{self.text} (see {references})" if references else self.text


PROCEDURE_GUIDE = "ovnswap explain"
ADDITION_SECTION = "addition-order"
RESUME_SECTION = "resumable"

RESTART_BEFORE_KICK = Remedy(
    "restart the pods one at a time while all three voters exist, and kick afterwards", "PauseRollout, RollNextPod"
)
ADD_VOTER_FIRST = Remedy("two voters cannot tolerate a restart, so add a third voter before any pod restarts")
ROLL_ONE_POD = Remedy(
    "pause the rollout before you change the template, and replace each pod only while all other members are running",
    "SetMinReadySeconds, PauseRollout, RollNextPod",
)
RESUME_FOR_ONE_POD = Remedy(
    "resume the rollout for one pod at a time, and only while all other members are running", "RollNextPod"
)
DELETE_ONE_POD = Remedy("delete one pod at a time, and only while all other members are running", "AwaitInOrder")
CHECK_BEFORE_STOP = Remedy("run ovnswap check stop NODE --wait 15m before each drain, reboot or pod deletion")
REBOOT_WITHOUT_DELAY = Remedy(
    "no check can see a pending shutdown, so use shutdown -r now, directly after ovnswap check stop NODE --wait 15m"
)
KICK_WHILE_DOWN = Remedy(
    "kick only the departing member, and only while all others are running", "AwaitInOrder, Remove"
)
SCALE_IN = Remedy(
    "scale down by one, and only when the departing member's pod is the one that the ReplicaSet deletes first",
    "ScaleIn",
)
AWAIT_KICKED_POD = Remedy(
    "scale down only after the kicked member's pod is NotReady. Until then, the ReplicaSet can delete a live member",
    "AwaitNotReady, ScaleIn",
)
DELETE_FILES_LAST = Remedy("delete a node's files only after it has left both databases", "Remove, ClearFiles")
KEEP_MEMBER_STARTABLE = Remedy("a member needs its label, a replica and its address in NODE_IPS until it is kicked")
KICK_FROM_BOTH = Remedy("a kick ends the pod's other server too, so kick the member from nb and sb in a row", "Remove")
KICK_DEPARTING = Remedy("kick the departing member from nb and sb before any step that needs all members", "Remove")
UNLABEL_KICKED_NODE = Remedy(
    "remove the label from the old node before any pod is replaced, and restart the pods while all voters exist",
    "Unlabel, RollNextPod",
)
MATCH_REPLICAS = Remedy("keep one schedulable, labeled node for each replica", "Label, Scale, ScaleIn")
RESUME_AFTER_FAULT = Remedy(
    "put @resumable above the function (from harness import resumable), so that a rerun can finish the change",
    section=RESUME_SECTION,
)
KEEP_NEW_FILES = Remedy(
    "put @resumable above the function, or clear the new node's files only if its servers have not started yet",
    "ClearFiles",
    RESUME_SECTION,
)
LIST_ADDRESS_ONCE = Remedy(
    "put @resumable above the function, or append the new address only if a rerun does not find it in the list",
    section=RESUME_SECTION,
)
UPDATE_CLIENTS_FIRST = Remedy(
    "clients write only through the leader, so update the clients first: OVN_DB_IPS of kube-ovn-controller must list "
    "every member before an ovn-central pod restarts",
    "SetEnv, AwaitClients",
    ADDITION_SECTION,
)
AWAIT_CLIENTS = Remedy(
    "clients write only through the leader, so wait until the pods of kube-ovn-controller have the new OVN_DB_IPS "
    "before an ovn-central pod restarts",
    "AwaitClients",
    ADDITION_SECTION,
)
MOVE_NB_LEADER = Remedy(
    "ovn-northd connects only to the NODE_IPS of its own pod. Until the rollout ends, poll the new member, and send it "
    "cluster/failure-test transfer-leadership whenever it is the leader of nb (see "
    "examples/maintenance/add-member.sh). If your applications tolerate this stall, raise the gate's limit with "
    "max-stall in ovnswap.toml"
)
UPDATE_LIST_BEFORE_KICK = Remedy(
    "on this release, the leader deletes its database if NODE_IPS lists a kicked member. Upgrade Kube-OVN, or remove "
    "the address from NODE_IPS of every pod before the kick"
)
SHORTEN_STALL = Remedy(
    "transfer leadership away from a member before it stops. If your applications tolerate this stall, raise the limit "
    "with max-stall in ovnswap.toml"
)
RAISE_STALL_LIMIT = Remedy("if your applications tolerate this stall, raise the limit with max-stall in ovnswap.toml")
CHECK_KICK = Remedy("look up the departing member's ID in each database, and kick that ID until it is gone")
RESTART_OR_KICK = Remedy(
    "bring each stopped member back (start and uncordon its node, and keep its files), or kick it from nb and sb"
)
KICK_BEFORE_REJOIN = Remedy("kick the node's old servers from nb and sb before it joins again with empty files")
REJOIN_WITHOUT_FILES = Remedy("delete the node's old nb and sb files before its pod starts")
KEEP_ROWS = Remedy(
    "keep the members' database files, and keep a running member first in NODE_IPS whenever a pod starts"
)
CHECK_END_STATE = Remedy("end with ovnswap status, and add the commands that fix the problems that it reports")

_ADDITION_ORDER = (
    "pause the rollout, label the node, scale up, wait for the new pod, set NODE_IPS, update the clients, and then "
    "replace one pod at a time"
)
_ADDITION_STEPS = "PauseRollout, AwaitPodOn, RollNextPod"

FOR_ADDITION = {
    ADD_VOTER_FIRST: Remedy(
        f"two voters cannot tolerate a restart, so the new node must join first: {_ADDITION_ORDER}",
        _ADDITION_STEPS,
        ADDITION_SECTION,
    ),
    ROLL_ONE_POD: Remedy(_ADDITION_ORDER, _ADDITION_STEPS, ADDITION_SECTION),
}
"""The fix that replaces a general one if the procedure only adds a node."""

BY_METHOD = {
    "set_env": ROLL_ONE_POD,
    "restart_rollout": ROLL_ONE_POD,
    "resume": ROLL_ONE_POD,
    "delete_pod": DELETE_ONE_POD,
    "delete_pods": Remedy("never delete all ovn-central pods together; replace them one at a time", "RollNextPod"),
    STOP_SERVERS: CHECK_BEFORE_STOP,
    "scale": SCALE_IN,
    "kick": KICK_WHILE_DOWN,
    "remove_directory": DELETE_FILES_LAST,
}
"""The fix if a change stopped a server that was needed for quorum, by the change's executor method."""

RESTORE_SERVICE_ON_EXIT = Remedy(
    "before the script exits with an error, resume ovn-northd, restart the workloads that it stopped, "
    "and list the leaders in OVN_DB_IPS, for example in a trap on EXIT"
)

BY_PROPERTY = {
    "P3": Remedy("kick only the departing member, with one leader and no pending membership change", "Remove"),
    "P4": Remedy("after a kick, wait until the removal is committed", "Remove instead of Kick"),
    "P5": DELETE_FILES_LAST,
    "P6": Remedy("kick a node's old server and set NODE_IPS before a server with new files starts on it"),
    "P7": Remedy("wait until the new member is a voter in nb and sb before you continue", "AwaitInOrder"),
    "P8": Remedy(
        "confirm the members in the last step, so that the run does not report success if one is missing or was kicked",
        "ConfirmEnd",
    ),
    "P10": Remedy("raise NothingToDo if the change is complete, or use only steps that a rerun skips"),
    "P14": Remedy("keep a copy of the surviving database until every member serves its rows"),
    "P15": Remedy("remove the member from both databases before you delete its node", "Remove"),
    "L1": Remedy("before the end, start every member, resume ovn-northd, and list the members in OVN_DB_IPS"),
    "L4": Remedy(
        "restart each workload that the procedure stops, with the members in its OVN_DB_IPS; "
        "to keep one stopped for longer than the limit, raise max-stall"
    ),
}
"""The fix for a violation, by property ID."""

FOR_END_STATE = {
    "set_env": Remedy("set the address list to the final members, and wait until every pod has it", "SetEnv"),
    "delete_pods": Remedy("restart the pods after you change their address list", "RestartOutdated, AwaitClients"),
    "label_node": Remedy("label exactly the final members", "Label, Unlabel"),
    "scale": Remedy("scale ovn-central to the number of final members", "Scale, ScaleIn"),
    "pause": Remedy("resume the rollout before the procedure ends", "ResumeRollout"),
    "patch_rollout": Remedy("restore minReadySeconds before the procedure ends", "SetMinReadySeconds"),
    "remove_directory": Remedy(
        "clear the old node's files after its pod has stopped",
        "ClearFiles",
    ),
    "kick": Remedy("kick the departing member from both databases, and no other member", "Remove"),
}
"""The fix for a wrong end state, by the executor method that sets that part of the state."""

OMISSIONS = {
    "set_env": "no step set the address list of {target}",
    "delete_pods": "no step restarted all {target} pods after their address list changed",
    "label_node": "no step changed the label of {target}",
    "scale": "no step scaled {target}",
    "pause": "no step resumed the rollout of {target} after it was paused",
    "patch_rollout": "no step restored minReadySeconds of {target}",
    "remove_directory": "no step deleted the files on {target}",
    "kick": "no step kicked the member from {target}",
}
"""The description of a missing step, with the same keys as :data:`FOR_END_STATE`."""


def finish_removal(*, has_label: bool, has_replica: bool) -> Remedy:
    """Return the fix for a kicked node that NODE_IPS still lists. It names only the changes that are missing."""
    missing = ["remove the node's label"] if has_label else []
    if has_replica:
        missing.append("scale down")
    first = f"{', '.join(missing)} and " if missing else ""
    return Remedy(
        f"after the kick, {first}remove the node's address from NODE_IPS. To let it rejoin instead, delete its nb and "
        "sb files and then its pod"
    )

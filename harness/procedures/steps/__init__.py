"""The steps of a plan, with one frozen dataclass per operator action.

A step defines its commands, its precondition, its action, its completion check and its rollback. Class and field names
are stored in plans and journals, so they must not change.

Start with :class:`Step` in ``base.py``, then read ``raft.py`` and ``rollout.py``. ``docs/how-to/write-a-procedure.md``
shows how to use the steps in your own procedure. ``ovnswap explain STEP`` prints a class's docstring, and
``docs/reference/steps.md`` lists the steps that are meant for users.
"""

from harness.cluster import CENTRAL
from harness.cluster.names import CONTROLLER
from harness.procedures.rules.base import Problem
from harness.procedures.steps.base import PlanPhase, Step, from_dict
from harness.procedures.steps.clients import AwaitClients, MoveMonitor, ReconnectAgents, RestartOutdated, ScaleMonitor
from harness.procedures.steps.command import RunCommand
from harness.procedures.steps.compaction import CompactLog
from harness.procedures.steps.documented import (
    CheckDirectory,
    CheckStatus,
    ConfirmJoined,
    ConfirmKicked,
    DeletePods,
    Kick,
    Label,
    ListPods,
    RemoveDirectory,
    RolloutStatus,
    Scale,
    SetEnv,
    ShowStatus,
    Unlabel,
)
from harness.procedures.steps.leadership import KeepTogether
from harness.procedures.steps.manual import (
    ConvertFile,
    Cordon,
    DeleteNode,
    DeletePod,
    Drain,
    Leave,
    RemoveFile,
    RestartRollout,
    Sleep,
    UpgradeChart,
    UseConverted,
)
from harness.procedures.steps.nodes import AwaitPodOn, ClearFiles, ConfirmAddresses, ConfirmEnd
from harness.procedures.steps.ports import RemoveOutdatedPorts
from harness.procedures.steps.raft import AwaitInOrder, AwaitNotReady, Backup, Remove
from harness.procedures.steps.recover import (
    AwaitBootstrap,
    AwaitLeader,
    CheckCopy,
    FoundCluster,
    ResetAgents,
    RestartWriter,
    SetOldAside,
    StopCentral,
)
from harness.procedures.steps.repair import AwaitReturn, AwaitVoter, RemoveStale, RestartPod, SetAside
from harness.procedures.steps.restore import CompareBackup, RestoreBackup, StageBackup
from harness.procedures.steps.retire import DrainNode, ForgetNode, RemoveChassis, StopMachine
from harness.procedures.steps.rollout import MakeRoom, RollNextPod, ScaleIn
from harness.procedures.steps.rollout_control import KeepPodForLast, PauseRollout, ResumeRollout, SetMinReadySeconds

__all__ = [
    "CENTRAL",
    "CONTROLLER",
    "AwaitBootstrap",
    "AwaitClients",
    "AwaitInOrder",
    "AwaitLeader",
    "AwaitNotReady",
    "AwaitPodOn",
    "AwaitReturn",
    "AwaitVoter",
    "Backup",
    "CheckCopy",
    "CheckDirectory",
    "CheckStatus",
    "ClearFiles",
    "CompactLog",
    "CompareBackup",
    "ConfirmAddresses",
    "ConfirmEnd",
    "ConfirmJoined",
    "ConfirmKicked",
    "ConvertFile",
    "Cordon",
    "DeleteNode",
    "DeletePod",
    "DeletePods",
    "Drain",
    "DrainNode",
    "ForgetNode",
    "FoundCluster",
    "KeepPodForLast",
    "KeepTogether",
    "Kick",
    "Label",
    "Leave",
    "ListPods",
    "MakeRoom",
    "MoveMonitor",
    "PauseRollout",
    "PlanPhase",
    "Problem",
    "ReconnectAgents",
    "Remove",
    "RemoveChassis",
    "RemoveDirectory",
    "RemoveFile",
    "RemoveOutdatedPorts",
    "RemoveStale",
    "ResetAgents",
    "RestartOutdated",
    "RestartPod",
    "RestartRollout",
    "RestartWriter",
    "RestoreBackup",
    "ResumeRollout",
    "RollNextPod",
    "RolloutStatus",
    "RunCommand",
    "Scale",
    "ScaleIn",
    "ScaleMonitor",
    "SetAside",
    "SetEnv",
    "SetMinReadySeconds",
    "SetOldAside",
    "ShowStatus",
    "Sleep",
    "StageBackup",
    "Step",
    "StopCentral",
    "StopMachine",
    "Unlabel",
    "UpgradeChart",
    "UseConverted",
    "from_dict",
]

"""ovnswap as a library: plan, rehearse and apply membership changes of Kube-OVN's ovn-central.

``docs/reference/python-api.md`` shows the supported API.
``docs/architecture.md`` describes the packages. Each name is imported on first use (PEP 810), which keeps
``import harness`` fast.
"""

from harness.util import compiled
lazy from harness import procedures
lazy from harness.cluster import ClusterView
lazy from harness.cluster.client_history import History
lazy from harness.cluster.faults import Fault, FaultKind
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.errors import (
    BadInput,
    ExitCode,
    Inconclusive,
    Locked,
    NothingToDo,
    OvnswapError,
    PlanStale,
    Refused,
    StepFailed,
)
lazy from harness.executor import Executor
lazy from harness.executors.kube import connect as connect_cluster
lazy from harness.invariants import Monitor
lazy from harness.operations.backups.create import BackupResult, back_up_cluster
lazy from harness.operations.callbacks import Callbacks
lazy from harness.operations.changes import ChangeResult, ResultKind, abort_change, apply_change, resume_change
lazy from harness.operations.connection import ClusterRef
lazy from harness.operations.settings import RunSettings
lazy from harness.operations.stop_control import StopConditions
lazy from harness.pasted.reader import read_cluster
lazy from harness.pasted.transcript import Text
lazy from harness.procedures.advice.search import diagnose
lazy from harness.procedures.blocks import MemberChange
lazy from harness.procedures.custom.resumable import resumable
lazy from harness.procedures.plan import Plan, plan_from_text
lazy from harness.procedures.request import PlanRequest
lazy from harness.project.labs import create_cluster, rehearse
lazy from harness.rehearsal.campaign import Rehearsal
lazy from harness.runner import run
lazy from harness.tape import Tape

__version__ = "0.10.0"

__all__ = [
    "BackupResult",
    "BadInput",
    "Callbacks",
    "ChangeResult",
    "ClusterRef",
    "ClusterSpec",
    "ClusterView",
    "Executor",
    "ExitCode",
    "Fault",
    "FaultKind",
    "History",
    "Inconclusive",
    "Locked",
    "MemberChange",
    "Monitor",
    "NothingToDo",
    "OvnswapError",
    "Plan",
    "PlanRequest",
    "PlanStale",
    "Refused",
    "Rehearsal",
    "ResultKind",
    "RunSettings",
    "StepFailed",
    "StopConditions",
    "Tape",
    "Text",
    "abort_change",
    "apply_change",
    "back_up_cluster",
    "connect_cluster",
    "create_cluster",
    "diagnose",
    "plan_from_text",
    "procedures",
    "read_cluster",
    "rehearse",
    "resumable",
    "resume_change",
    "run",
]

compiled.install()

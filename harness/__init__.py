"""ovnswap as a library: plan, rehearse and apply membership changes of Kube-OVN's ovn-central.

The public API consists of ``__all__`` and the modules documented in ``docs/reference/python-api.md``.
``docs/architecture.md`` describes the packages. Each name is imported on first use (PEP 562), which keeps
``import harness`` fast.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness import procedures
    from harness.cluster import ClusterView
    from harness.cluster.client_history import History
    from harness.cluster.faults import Fault, FaultKind
    from harness.cluster.spec import ClusterSpec
    from harness.errors import (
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
    from harness.executor import Executor
    from harness.executors.kube import connect as connect_cluster
    from harness.invariants import Monitor
    from harness.operations.backups.create import BackupResult, back_up_cluster
    from harness.operations.callbacks import Callbacks
    from harness.operations.changes import ChangeResult, ResultKind, abort_change, apply_change, resume_change
    from harness.operations.connection import ClusterRef
    from harness.operations.settings import RunSettings
    from harness.operations.stop_control import StopConditions
    from harness.pasted.reader import read_cluster
    from harness.pasted.transcript import Text
    from harness.procedures.advice.search import diagnose
    from harness.procedures.blocks import MemberChange
    from harness.procedures.custom.resumable import resumable
    from harness.procedures.plan import Plan, plan_from_text
    from harness.procedures.request import PlanRequest
    from harness.project.labs import create_cluster, rehearse
    from harness.rehearsal.campaign import Rehearsal
    from harness.runner import run
    from harness.tape import Tape

__version__ = "0.9.0"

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

_DEFINING_MODULES = {
    "BackupResult": "harness.operations.backups.create",
    "BadInput": "harness.errors",
    "Callbacks": "harness.operations.callbacks",
    "ChangeResult": "harness.operations.changes",
    "ClusterRef": "harness.operations.connection",
    "ClusterSpec": "harness.cluster.spec",
    "ClusterView": "harness.cluster",
    "Executor": "harness.executor",
    "ExitCode": "harness.errors",
    "Fault": "harness.cluster.faults",
    "FaultKind": "harness.cluster.faults",
    "History": "harness.cluster.client_history",
    "Inconclusive": "harness.errors",
    "Locked": "harness.errors",
    "MemberChange": "harness.procedures.blocks",
    "Monitor": "harness.invariants",
    "NothingToDo": "harness.errors",
    "OvnswapError": "harness.errors",
    "Plan": "harness.procedures.plan",
    "PlanRequest": "harness.procedures.request",
    "PlanStale": "harness.errors",
    "Refused": "harness.errors",
    "Rehearsal": "harness.rehearsal.campaign",
    "ResultKind": "harness.operations.changes",
    "RunSettings": "harness.operations.settings",
    "StepFailed": "harness.errors",
    "StopConditions": "harness.operations.stop_control",
    "Tape": "harness.tape",
    "Text": "harness.pasted.reader",
    "abort_change": "harness.operations.changes",
    "apply_change": "harness.operations.changes",
    "back_up_cluster": "harness.operations.backups.create",
    "connect_cluster": "harness.executors.kube:connect",
    "create_cluster": "harness.project.labs",
    "diagnose": "harness.procedures.advice.search",
    "plan_from_text": "harness.procedures.plan",
    "read_cluster": "harness.pasted.reader",
    "rehearse": "harness.project.labs",
    "resumable": "harness.procedures.custom.resumable",
    "resume_change": "harness.operations.changes",
    "run": "harness.runner",
}
"""The module that defines each public name. The value is ``module:name`` if the name is different in that module.

``procedures`` is not listed, because it is a package.
"""

import_module("harness.util.compiled").install()

if not TYPE_CHECKING:  # Hide this function from type checkers, so that they reject names that are not imported above.

    def __getattr__(name: str) -> object:
        if name == "procedures":
            return import_module("harness.procedures")
        if name not in _DEFINING_MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        module, _, attribute = _DEFINING_MODULES[name].partition(":")
        value = globals()[name] = getattr(import_module(module), attribute or name)
        return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})

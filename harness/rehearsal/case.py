"""The description of one run: the procedure, the cluster, and the faults with their injection points.

A case is small and contains only plain values, so it can be sent to a worker, shrunk and printed as a command line.

A case can execute the text of an exported plan instead of the plan's steps. :class:`Export` is the interface for that.
The implementation needs the lab's shell, so it is in :mod:`harness.runbooks.execution`.
"""

import json
import re
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Protocol

from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import LabExecutor
from harness.procedures.request import PlanRequest
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import NODE_ROLES
from harness.runner.runner import ProgressCallback
from harness.runner.session import AttemptResult, ObservedExecutor
from harness.tape import Edit, ScheduleSource, Tape, Turn


class ExportOperator(Protocol):
    """A simulated operator who follows one export on one lab."""

    @property
    def resume_command(self) -> str:
        """The command that continues the export after a stop, or "" if the operator must use ovnswap instead."""

    def attempt(self, session: ObservedExecutor, watch: ProgressCallback, pace: float) -> AttemptResult:
        """Execute the text from where the previous attempt stopped. ``pace`` is the pause between steps, in seconds."""


class Export(Protocol):
    """An exported script or runbook. It must be hashable and picklable, because it is part of a case."""

    @property
    def name(self) -> str:
        """The name of the file."""

    @property
    def is_edited(self) -> bool:
        """Whether the steps differ from those that ovnswap exported."""

    def create_operator(self, lab: LabExecutor) -> ExportOperator:
        """Return an operator for ``lab``, which is in its initial state."""


class Position(Enum):
    """The point within a step at which a fault is injected.

    - BEFORE: before the step queries the cluster.
    - DURING: immediately after the step's first change is accepted.
    - AFTER: after the step completes.
    - ELECTED: at the first leader election after the step starts, before other servers learn of the new leader.
      Only elections in the step's database count. If the step has no database, any election counts.
    - TOLERANCE: as soon as the fault tolerance is at most :attr:`PlannedFault.tolerance`, during the step or the pause
      after it.
    """

    BEFORE = "before"
    DURING = "during"
    AFTER = "after"
    ELECTED = "elected"
    TOLERANCE = "tolerance"


_PLANNED_FAULT = re.compile(
    r"(?P<step>\d+):((?P<position>before|during|after|elected)|tolerance=(?P<tolerance>-?\d{1,3}))"
    r":(?P<fault_name>[a-z-]+)(@(?P<node>[-.a-z0-9]+))?"
)


@dataclass(frozen=True, slots=True)
class PlannedFault:
    """A fault and the point in the plan at which to inject it.

    ``step`` is the step's number, starting at 1, and ``fault_name`` identifies the fault. ``node`` is a node name or a
    role such as ``nb-leader`` (:data:`harness.rehearsal.faults.catalogue.NODE_ROLES`). Roles are resolved at injection
    time. ``node`` is "" for a fault that affects the operator instead of a node. ``tolerance`` applies only to
    :attr:`Position.TOLERANCE`.
    """

    step: int
    position: Position
    fault_name: str
    node: str = ""
    tolerance: int = field(default=0, repr=False)
    delay: float = field(default=0.0, repr=False)
    """The simulated seconds by which a fault follows a script's change. Only the gate sets it, in a baseline's runs."""

    def __str__(self) -> str:
        position = f"tolerance={self.tolerance}" if self.position is Position.TOLERANCE else self.position.value
        return f"{self.step}:{position}:{self.fault_name}" + (f"@{self.node}" if self.node else "")

    @classmethod
    def parse(cls, text: str) -> PlannedFault:
        """Parse a string such as ``12:during:crash@NODE``. Raises :class:`BadInput` if it is invalid."""
        match = _PLANNED_FAULT.fullmatch(text)
        if match is None:
            todo = "use the form STEP:before|during|after|elected|tolerance=N:FAULT[@NODE]"
            raise BadInput(f"invalid injection point {text!r}", todo=todo)
        fault = catalogue.get_fault(match["fault_name"])
        if fault.operator_fault is None and not match["node"]:
            todo = f"use {text}@NODE, where NODE is a node name or one of these roles: {', '.join(NODE_ROLES)}"
            raise BadInput(f"{text!r}: {fault.name} requires a target node", todo=todo)
        if fault.operator_fault is not None and match["node"]:
            todo = f"use {text.partition('@')[0]}"
            raise BadInput(f"{text!r}: {fault.name} is an operator fault and takes no node", todo=todo)
        if fault.operator_fault is not None and match["position"] == Position.ELECTED.value:
            todo = "use before, during or after"
            raise BadInput(f"{text!r}: {fault.name} cannot be injected at an election", todo=todo)
        position = Position(match["position"]) if match["position"] else Position.TOLERANCE
        return cls(int(match["step"]), position, fault.name, match["node"] or "", int(match["tolerance"] or 0))


@dataclass(frozen=True, slots=True)
class Case:
    """The inputs of one rehearsal run: the plan request, the cluster (``spec``) and the planned faults.

    Attributes:
        seed: The seed for random delays and orderings. None selects the default schedule.
        mutation: A bug to inject into the procedure (:mod:`harness.procedures.mutations`).
        pace: The simulated seconds that the operator spends reading after each step.
        moved: Whether the initial leader is a member other than the first in NODE_IPS.
        depth, edits, turns: Further parameters of the random delays (:class:`harness.tape.ScheduleSource`).
        core: Whether to use partial healing. Faults then last until the end of the run, when a random subset of the
            affected nodes is healed and the others stay broken (:mod:`harness.rehearsal.faults.partial_heal`).
        export: The exported script or runbook whose text is executed instead of the steps of ``request``.
        max_stall: The longest write stall that the user accepts without a fault, in seconds, or None for the default.
    """

    request: PlanRequest
    spec: ClusterSpec = field(default_factory=ClusterSpec)
    planned_faults: tuple[PlannedFault, ...] = ()
    seed: int | None = None
    mutation: str = ""
    pace: float = 0.0
    moved: bool = False
    depth: int = 0
    edits: tuple[Edit, ...] = ()
    turns: tuple[Turn, ...] = ()
    core: bool = False
    export: Export | None = field(default=None, repr=False)
    max_stall: float | None = field(default=None, repr=False)

    @property
    def source(self) -> ScheduleSource:
        releases = tuple(self.spec.versions.options().values())
        return ScheduleSource(self.seed, self.depth, self.edits, self.turns, releases)

    @property
    def identity(self) -> str:
        """The text from which digests and samples of runs are derived. It has the values of a replay command."""
        cluster = [self.spec.node_names(), self.spec.members, self.spec.begin, self.spec.leaders, self.moved]
        faults = [(str(fault), fault.delay) for fault in self.planned_faults]
        return json.dumps(
            [self.request.arguments, cluster, faults, str(self.source), self.mutation, self.pace, self.core]
        )

    def tape(self) -> Tape:
        """Create the source of this case's random choices, such as delays and event order, for one run."""
        return Tape.of(self.source)

    def with_schedule(self, source: ScheduleSource) -> Case:
        """Return a copy of this case whose random delays and event order are generated by ``source``."""
        return replace(self, seed=source.seed, depth=source.depth, edits=source.edits, turns=source.turns)

    @property
    def old_node(self) -> str:
        """Return the name of the node being removed, or "" if there is none."""
        return self.request.node if self.request.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE) else ""

    @property
    def new_node(self) -> str:
        """Return the name of the joining node, or "" if there is none."""
        return {"add": self.request.node, "readdress": self.request.node, "replace": self.request.spare}.get(
            self.request.verb, ""
        )

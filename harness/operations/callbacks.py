"""The callbacks through which an operation asks for confirmation and reports progress."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from harness.cluster import ClusterView
from harness.operations.replan import read_receipt_file
from harness.operations.stop_control import RunControl
from harness.procedures.plan import Plan
from harness.report.run_live import Reporter
from harness.runner import Progress

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor


def ignore(_value: object) -> None:
    """Discard a message or a progress event."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """A plan that awaits confirmation while the lock is held."""

    plan: Plan
    executor: KubernetesExecutor
    """The cluster, for read-only use."""
    until: str = ""
    """A description of the point at which ``ovnswap abort`` stops the plan. Empty if the whole plan will run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Callbacks:
    """The functions through which an operation asks for confirmation and reports progress.

    An exception in a callback can interrupt the run at an unsafe point.
    """

    confirm: Callable[[Proposal], bool]
    """Decides whether a plan may run. Plans that failed a preflight check are passed too, but only for display."""
    on_message: Callable[[str], None] = ignore
    """Receives each human-readable message. It can be called from other threads and from a signal handler."""
    on_progress: Callable[[Progress], None] = ignore
    """Receives the progress events of each step, such as started and done, unless ``create_reporter`` is set."""
    confirm_step: Callable[[str], bool] | None = None
    """Confirms each step that changes the cluster, if ``StopConditions.ask`` is set.

    It receives the prompt. If it returns False, the run stops at the next safe point.
    """
    create_reporter: Callable[[Plan, RunControl, ClusterView, Path], Reporter] | None = None
    """Creates a live display from the plan, the object that stops the run, the initial view and the journal's path."""
    read_receipt: Callable[[Path], str] = read_receipt_file
    """Reads the rehearsal result file that ``RunSettings.rehearsal`` names, and returns its text."""

    def reporter(self, plan: Plan, control: RunControl, view: ClusterView, journal: Path) -> Reporter:
        """Return the receiver of the progress events for one plan."""
        if self.create_reporter is not None:
            return self.create_reporter(plan, control, view, journal)
        return _CallbackReporter(self.on_progress)


class _CallbackReporter(Reporter):
    def __init__(self, on_progress: Callable[[Progress], None]) -> None:
        self._on_progress = on_progress

    def __call__(self, progress: Progress) -> None:
        self._on_progress(progress)

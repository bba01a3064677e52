"""The interface of every backend.

An executor looks at the cluster, changes it (one method for each action of an operator), and lets time pass. Its clock
counts *cluster seconds*: virtual in ``sim``, scaled in ``ovsdb``, real elsewhere. Time passes only in ``wait`` and
``sleep``; planned faults happen there.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING, Protocol, TypeVar

from harness.errors import WaitTimeout as WaitTimeout  # noqa: PLC0414

if TYPE_CHECKING:
    from pathlib import Path

    from harness.cluster import ClusterView, Database, NodeFiles, Report, RolloutStatus
    from harness.cluster.client_history import Client
    from harness.cluster.faults import Fault, FaultKind, FaultPlan
    from harness.cluster.raft_events import RaftEvent
    from harness.cluster.recording import Letter

T = TypeVar("T")


class Capability(Enum):
    """What an executor may offer besides an operator's actions. RAFT_EVENTS: what servers write to their files;
    ORDERED_EVENTS: the events of all files in order of time; NODE_COMMANDS: :class:`NodeCommands`."""

    FAULTS = "faults"
    PARTITIONS = "partitions"
    NODE_LOSS = "node-loss"
    CLIENT = "client"
    RAW_FILES = "raw-files"
    RAFT_EVENTS = "raft-events"
    ORDERED_EVENTS = "ordered-events"
    NODE_COMMANDS = "node-commands"


@dataclass(frozen=True, slots=True)
class Reply:
    """What a command answered: exit code, text without the final newline."""

    code: int
    text: str

    @property
    def ok(self) -> bool:
        return self.code == 0


def said(text: str) -> str:
    """The text of a tool without the final newline, and without the line that ovs-appctl adds to an error."""
    lines = text.rstrip("\n").split("\n")
    return "\n".join(lines[:-1] if len(lines) > 1 and lines[-1].endswith("server returned an error") else lines)


@dataclass(frozen=True, slots=True)
class Timing:
    """How long things take on this executor, in cluster seconds, for deadlines and tests.

    ``election`` is the longest undisturbed election (T + 1 s random range, and some slack); ``restart`` the usual time
    from a pod's deletion until its replacement is Ready; ``poll`` the interval between the looks of a wait.
    """

    election: float
    restart: float
    poll: float


class Executor(Protocol):
    """A cluster on which a procedure runs.

    Mutations return when the API accepted them, not when they took effect. They raise
    :class:`harness.errors.Inconclusive` when it is unknown whether they were accepted, and
    :class:`harness.errors.StepFailed` when the API refused.
    """

    @property
    def name(self) -> str:
        """``sim``, ``ovsdb``, ``kind`` or ``kube``."""

    @property
    def capabilities(self) -> frozenset[Capability]: ...

    @property
    def timing(self) -> Timing: ...

    # -- observe ------------------------------------------------------------------------------------------------

    def identity(self) -> str:
        """The user as whom the cluster knows this program, "" if it does not tell."""

    def now(self) -> float:
        """Cluster seconds since the executor was made."""

    def view(self) -> ClusterView:
        """Look at everything: nodes, pods, workloads, and ``cluster/status`` of nb and sb on every node with a pod."""

    def status(self, database: Database, node: str) -> Report:
        """``cluster/status`` from the server on ``node``."""

    def status_text(self, database: Database, node: str) -> Reply:
        """The same as text, as an operator would read it."""

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        """The latest configuration in that server's file: full sid -> address. Empty if it can't be read."""

    def files(self, node: str) -> NodeFiles:
        """What lies in the database directory of ``node``."""

    def rollout_status(self, kind: str, workload: str) -> RolloutStatus: ...

    # -- act ----------------------------------------------------------------------------------------------------

    def kick(self, database: Database, via: str, server: str) -> Reply:
        """``ovn-appctl cluster/kick`` on the server of node ``via``; ``server`` is a sid, a prefix or an address."""

    def move_leadership(self, database: Database, via: str) -> Reply:
        """Make the leader on node ``via`` hand over: ``cluster/failure-test transfer-leadership``. A compaction that is
        asked for leaves the leader where it is (measured on 3.1.0)."""

    def backup(self, database: Database, via: str) -> Reply:
        """Copy the database out as a standalone file; the reply's text is the path."""

    def label_node(self, node: str, key: str, value: str | None) -> None:
        """Set a label, or remove it when ``value`` is None."""

    def annotate_pod(self, pod: str, key: str, value: str | None) -> None: ...

    def scale(self, workload: str, replicas: int) -> None: ...

    def set_env(self, kind: str, workload: str, name: str, value: str) -> None: ...

    def patch_rollout(self, workload: str, *, min_ready_seconds: int | None = None) -> None:
        """Patch fields of a Deployment that change no pod."""

    def pause(self, workload: str) -> None: ...

    def resume(self, workload: str) -> None: ...

    def delete_pod(self, pod: str) -> None: ...

    def delete_pods(self, app: str) -> tuple[str, ...]:
        """Delete every pod labelled ``app=<app>``; returns their names."""

    def remove_directory(self, node: str, names: tuple[str, ...] = ()) -> Reply:
        """Remove what lies in the database directory of ``node`` (the page's ``rm -rf``), or the files ``names``."""

    def set_aside(self, node: str, names: tuple[str, ...]) -> Reply:
        """Rename the files ``names`` in the database directory of ``node``, as far as they are there: each stays beside
        its old place, as ``NAME.aside-...``. The reply's text says what was renamed."""

    def found_cluster(self, database: Database, node: str, source: str = "") -> Reply:
        """Make a new cluster of one server from the file of ``database`` on ``node``, whose server does not run, or
        from the file ``source`` beside it: ``ovsdb-tool cluster-to-standalone`` and ``create-cluster``. The old file
        keeps its content, and has a second name before the new one takes its place. The reply's text is that name."""

    def restore(self, database: Database, via: str, path: Path) -> Reply:
        """``ovsdb-client restore``: replace all rows by those in the backup ``path``, in one transaction of the server
        on node ``via``."""

    def reset_agents(self) -> Reply:
        """``sb-cluster-state-reset`` of every ovn-controller: the log of sb has begun anew."""

    def remove_chassis(self, node: str) -> Reply:
        """Delete the chassis of ``node`` (its name, or the address of one that Kubernetes has forgotten) from sb. The
        reply's text is its id, "" if there was none."""

    # -- time ---------------------------------------------------------------------------------------------------

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        """Let time pass until ``condition`` returns something true, and return it.

        Raises :class:`WaitTimeout` after ``timeout`` cluster seconds.
        """

    def sleep(self, seconds: float) -> None:
        """Let time pass (an operator who reads, thinks or types)."""

    def close(self) -> None:
        """Remove everything that this executor made. Safe to call twice."""


def previous_log(executor: Executor, pod: str, lines: int) -> Reply:
    """Return the last ``lines`` lines that the previous ovn-central container of ``pod`` logged.

    Executors provide this through an optional ``previous_log`` method. The reply fails if the log is not available.
    """
    read: Callable[[str, int], Reply] | None = getattr(executor, "previous_log", None)
    return read(pod, lines) if read is not None else Reply(1, "this backend does not provide logs")


class NodeCommands(Protocol):
    """What a person does to a node, or a runbook; labs with a modelled Kubernetes support it."""

    def cordon(self, node: str, unschedulable: bool) -> None: ...

    def delete_node(self, node: str) -> None:
        """Remove the Node object; the machine goes on."""

    def stop_machine(self, node: str) -> None:
        """Stop the kubelet and all containers of ``node`` for good."""

    def convert_file(self, database: Database, node: str) -> Reply:
        """``ovsdb-tool cluster-to-standalone`` of a member's file, to :attr:`Database.standalone` beside it."""

    def use_converted(self, database: Database, node: str) -> Reply:
        """Put that copy in the place of the member's file."""

    def restart_rollout(self, kind: str, workload: str) -> None: ...


class LabExecutor(Executor, Protocol):
    """An executor that made its own cluster, in which faults can be injected."""

    @property
    def faults(self) -> frozenset[FaultKind]:
        """The faults that this executor supports."""

    def inject(self, fault: Fault) -> bool:
        """Inject ``fault`` now; returns whether it changed anything (a crash of a dead server does not).

        Raises :class:`harness.errors.BadInput` for a fault that this executor does not support, or an unknown node.
        """

    def arm(self, plan: FaultPlan) -> None:
        """Inject the plan's faults at their times, counted from now, while time passes in ``wait`` and ``sleep``."""

    def felt(self, fault: Fault) -> int:
        """For a kind of :data:`harness.cluster.faults.LATENT`: how often it has had an effect on its nodes since the
        executor was made."""

    def fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        """(cluster seconds, fault, whether it changed anything) of every fault so far."""

    def client(self) -> Client:
        """The client workload of this cluster (one for each executor)."""

    def raft_events(self) -> Sequence[RaftEvent]:
        """What servers have written to their files since the last call; the first call returns everything in the files.

        In the order of each file. Empty where files can't be read.
        """

    def overhear(self, listen: Callable[[Letter], None]) -> bool:
        """Call ``listen`` for every message between servers from now on; False where messages can't be read."""

    def at_next_election(
        self, databases: tuple[Database, ...], nodes: tuple[str, ...], act: Callable[[], None]
    ) -> bool:
        """Call ``act`` once, when one of ``databases`` elects its next leader and before ``nodes`` hear from it; False
        where that moment can't be caught."""

    def check_files(self, database: Database) -> Reply | None:
        """What ``ovsdb-tool check-cluster`` says of all files of ``database`` together; None where there are none."""

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        """The marker rows that the server on ``node`` serves now; None if it does not answer."""

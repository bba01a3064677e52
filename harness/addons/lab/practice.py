"""Somebody practises on a lab: what is prepared for that, what goes wrong, and what became of it."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from harness.addons.lab.clock import Times
from harness.addons.lab.machine_events import Infrastructure
from harness.addons.lab.nodes.backends import prepare as prepare  # noqa: PLC0414
from harness.addons.lab.protocols import LabCluster
from harness.cluster import CENTRAL, DATABASES, health, run_record
from harness.cluster.client_history import History
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.recording import Kind, Recording
from harness.errors import BadInput, WaitTimeout
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants import CATALOGUE, Grade
from harness.invariants.actions import OPERATOR, Act
from harness.procedures.plan import Plan
from harness.report.status import Change, overview
from harness.report.text import status_lines
from harness.report.wording import margins
from harness.runner.end_check import EndLooks, judge, settle
from harness.runner.recorder import Recorder
from harness.runner.session import JudgedSession
from harness.tape import Tape
from harness.util.quoting import clean

LOOK = 2.0
"""Cluster seconds between two looks at the cluster."""

WRITES = 5.0
"""Cluster seconds in which the client writes the rows that a recovery has to keep."""

ROLLS = 300.0
"""Cluster seconds in which rollouts may come to their end after somebody has left."""

FIRST, LAST = 120, 900
"""Cluster seconds between which something goes wrong on a game day."""

SURPRISES = (
    FaultKind.CRASH,
    FaultKind.NODE_DOWN,
    FaultKind.PAUSE,
    FaultKind.PARTITION,
    FaultKind.DISK_FULL,
    FaultKind.SLOW_DISK,
    FaultKind.SAYS_UNREADY,
    FaultKind.WIPE,
    FaultKind.DELAY,
)
"""What may happen on a game day. It lasts until somebody ends it."""

NO_PLAN = Plan("practice", "practice", None, None, ())


@dataclass(frozen=True, slots=True)
class Judged:
    """What became of it. ``lowest``: how many servers could still fail at the worst moment seen."""

    end: EndLooks
    history: History
    recording: Recording
    lowest: Mapping[str, int]


class Practice:
    """Records and judges what happens while somebody works on ``cluster`` and a client writes.

    Everything here is to be called between two requests (:meth:`harness.addons.lab.server.app.ApiServer.do`), or when
    the server is closed. Where servers are real, several threads may do so.
    """

    def __init__(self, cluster: LabCluster, times: Times) -> None:
        self.surprise: Fault | None = None
        self._cluster = cluster
        self._lock = threading.Lock()
        self._recorder = Recorder()
        self._margins: dict[str, int] = {}
        self._watched = JudgedSession(cluster, self._margins.update, None, self._recorder)
        self._client = cluster.client()
        self._client.start()
        self._looked = cluster.now()
        self._told = len(cluster.fired())
        self.infrastructure = Infrastructure(cluster)
        times.step = LOOK
        times.looks.append(self._look)
        self._watched.view()

    def _look(self) -> None:
        if self._cluster.now() - self._looked >= LOOK:
            self._looked = self._cluster.now()
            with self._lock:
                view = self._watched.view()
                if not view.pods_of(CENTRAL) and not isinstance(self._cluster, SimulatedExecutor):
                    # Whoever has stopped all servers may found the databases anew (S16). The files of real servers do
                    # not tell that these have stopped, and nobody reports what is typed.
                    for database in DATABASES:
                        self._watched.monitor.act(Act(view.at, OPERATOR, "found_cluster", (database,), view))

    def stop_writes(self) -> None:
        """Let the client write some rows, and then no more, as in a cluster that has lost its majority."""
        self._cluster.sleep(WRITES)
        self._client.stop()

    # -- what goes wrong --------------------------------------------------------------------------------------------

    def surprise_by(self, seed: int) -> None:
        """Let something go wrong, at a time and place that ``seed`` decides."""
        tape = Tape(seed=seed)
        possible = [kind for kind in SURPRISES if kind in self._cluster.faults]
        kind = possible[tape.choose("game day: fault", len(possible))]
        nodes = self._cluster.spec.node_names()[: self._cluster.spec.members]
        node = nodes[tape.choose("game day: node", len(nodes))]
        after = FIRST + tape.choose("game day: time", LAST - FIRST)
        self.surprise = Fault(kind, (node,))
        self._cluster.arm(FaultPlan((TimedFault(float(after), self.surprise),)))

    def hurt(self, asked: Any) -> Any:
        """What ``ovnswap lab fault`` asks for. Raises :class:`BadInput` for no such fault or node."""
        known = {kind.value: kind for kind in FaultKind}
        kind = known.get(str(asked.get("fault")))
        if kind is None:
            raise BadInput(f"there is no fault {asked.get('fault')!r}", todo=f"one of: {', '.join(sorted(known))}")
        nodes = tuple(map(str, asked.get("nodes") or ()))
        if not nodes and kind is not FaultKind.HEAL:
            raise BadInput(f"{kind.value} of which node?", todo=f"one of: {', '.join(self._cluster.machines.hosts)}")
        return {"changed": self._cluster.inject(Fault(kind, nodes))}

    # -- how it goes ------------------------------------------------------------------------------------------------

    def status(self, _asked: Any = None) -> Any:
        """What ``ovnswap lab status`` shows."""
        with self._lock:
            view = self._watched.view()
        history = self._client.history()
        last = {db: ([history.started, *history.answers(db)])[-1] for db in DATABASES}
        writes = ", ".join(f"{db} {history.stopped - at:.0f} s ago" for db, at in last.items())
        lease = self._cluster.kube.store.find("Lease", view.namespace, run_record.LEASE)
        notes = (lease["metadata"].get("annotations") or {}) if lease is not None else {}
        record, change = run_record.unfinished(run_record.load(notes.get(run_record.ANNOTATION, ""))), None
        if record is not None and record.state == run_record.RUNNING:
            seen = clean(f"{record.words}, by {record.who}" + f", at step {record.step}" * bool(record.step))
            change = Change(seen, "wait for it; if nobody is at it any more: ovnswap status", live=True)
        lines = status_lines(overview(view, {node.name: self._cluster.files(node.name) for node in view.nodes}, change))
        more = f"servers of nb/sb that could still fail: {margins(self._margins)}"
        return {"lines": [*lines, f"client:  last write acknowledged: {writes}; {more}"]}

    def end(self, *, finished: bool = True) -> Judged:
        """Let the cluster come to rest, stop the client, and judge. What was not ``finished`` need not be in order."""

        def rolled() -> bool:
            going = (one for one in self._watched.view().workloads if not one.paused and one.strategy != "OnDelete")
            return all(one.updated == one.available == one.replicas for one in going)

        with self._lock:
            with suppress(WaitTimeout):
                self._cluster.wait(rolled, ROLLS, "rollouts to end")
            settle(self._watched)
            history = self._client.stop()
            # What is not in order is named already, and need not be named again as what the run has left.
            rests = finished and not health.all_problems(self._cluster.view())
            end = judge(self._cluster, NO_PLAN, history, self._watched.monitor, self._watched.before, finished=rests)
            for database in DATABASES:  # a server goes on with a file that was removed until it ends
                for node, status in self._cluster.view().statuses(database):
                    names = self._cluster.files(node).names if status.is_member else None
                    if names is not None and database.file not in names:
                        lost = f"{database} on {node} has lost its file: the next restart ends this member"
                        end = replace(end, problems=(*end.problems, lost))
            for at, fault, changed in self._cluster.fired()[self._told :]:
                self._recorder.happened(at, Kind.FAULT, str(fault) + ("" if changed else " (nothing to hurt)"))
            for at, words in self.infrastructure.happened:
                self._recorder.happened(at, Kind.FAULT, f"the infrastructure: {words}")
            reasons = (*end.lost, *end.violations, *end.problems)
            verdict = "failed" if reasons else "done"
            recording = self._recorder.recording(self._cluster.name, verdict, reasons, history)
            # Where no server answered, none was there: nobody is out of reach in a lab.
            lines = {db.value: [one.servers for one in line] for db, line in recording.margins.items() if line}
            lowest = {name: min(-1 if one is None else one for one in line) for name, line in lines.items()}
            return Judged(end, history, recording, lowest)


def is_disorder(violation: str) -> bool:
    """Whether it is only about the order in which a cluster is left."""
    return any(violation.startswith(f"{one.id}:") and Grade.ORDER in (one.grade, one.end_grade) for one in CATALOGUE)

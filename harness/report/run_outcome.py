"""Format the outcome of a run as a short text summary, an HTML report or JSON data."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.cluster import DATABASES, Database
from harness.cluster.backups import backup_file
from harness.cluster.client_history import History
from harness.cluster.runs.recording import MarkKind, RecordedStep
from harness.cluster.switches import SwitchRestarts
from harness.errors import ExitCode, OvnswapError
from harness.executors import LAB_BACKENDS
from harness.procedures.plan import API_VERSION, NoteTiming, Plan, select_tasks
from harness.procedures.steps import Backup
from harness.procedures.steps.ports import RemoveOutdatedPorts
from harness.report.page import STOPPED_ON_REQUEST, DisplayedRecording, Page, ReportRun, Table
from harness.report.switch_text import format_run_restarts, serialize_restarts
from harness.report.wording import (
    LOWEST_TOLERANCE,
    NO_QUORUM,
    format_count,
    format_margin,
    format_tolerance,
    short_subject,
)
from harness.runner.end_check import EndCheckResult
from harness.runner.recorder import RunRecorder
from harness.runner.runner import StepOutcome
from harness.runner.unlisted_leader import UnlistedPeriod
from harness.runner.unplanned_stops import StopCause, UnplannedStop
from harness.runner.write_probe import ProbeHistory, probe_failure
from harness.util.quoting import clean


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """The outcome of a run that has ended.

    Attributes:
        end: The final cluster state, or None if it was not read.
        lowest_tolerance: The lowest number of failures that each database could tolerate during the run.
        forecast_tolerance: The plan's forecast of ``lowest_tolerance``.
        recorder: The recorded events of the run.
        unobserved: The start and end of each period in which a database's quorum was unknown.
        switch_restarts: The restarts of the ovs-ovn pods, or None if they were not measured.
        unplanned_stops: The members that stopped although no step stopped them.
        unlisted_periods: The periods in which a write client's OVN_DB_IPS did not list a leader.
    """

    plan: Plan
    cluster_description: str
    backend: str
    steps: tuple[RecordedStep, ...]
    seconds: float
    began: str
    ended: str
    journal: str
    error: OvnswapError | None = None
    history: History | None = None
    end: EndCheckResult | None = None
    lowest_tolerance: Mapping[str, int] = field(default_factory=dict)
    forecast_tolerance: Mapping[str, int] = field(default_factory=dict)
    recorder: RunRecorder | None = None
    unobserved: Mapping[Database, Sequence[tuple[float, float]]] = field(default_factory=dict)
    switch_restarts: SwitchRestarts | None = None
    unplanned_stops: tuple[UnplannedStop, ...] = ()
    unlisted_periods: tuple[UnlistedPeriod, ...] = ()

    @property
    def failures(self) -> tuple[str, ...]:
        """Return the unexpected outages, lost writes and violations of the final state."""
        outages = tuple(message for message, predicted in self.quorum_loss_messages.items() if not predicted)
        if self.end is None:
            return outages
        return (*outages, *(lost.text for lost in self.end.lost), *map(str, self.end.all_violations))

    @property
    def quorum_loss_messages(self) -> dict[str, bool]:
        """Map a message about each database that lost quorum to whether the plan predicted that loss."""
        messages = {}
        for name in (name for name, lowest in self.lowest_tolerance.items() if lowest < 0):
            predicted = self.forecast_tolerance.get(name, -1) < 0
            suffix = "as the plan predicted" if predicted else "which the plan did not predict"
            # A run that has stopped early may leave the outage as it is.
            event = "temporarily lost quorum" if self.error is None else "was without quorum"
            messages[f"{name} {event}, {suffix}"] = predicted
        return messages

    @property
    def exit_code(self) -> ExitCode:
        """Return the command's exit code."""
        if self.error is not None:
            return self.error.exit_code
        return ExitCode.FAILED if self.failures or (self.end is not None and self.end.problems) else ExitCode.OK

    @property
    def verdict(self) -> str:
        """Return the outcome as one word."""
        verdicts = {
            ExitCode.OK: "done",
            ExitCode.FAILED: "failed",
            ExitCode.REFUSED: "refused",
            ExitCode.INCONCLUSIVE: "inconclusive",
            ExitCode.INTERRUPTED: "interrupted",
        }
        return verdicts.get(self.exit_code, "stopped")


def outcome_lines(run: RunOutcome) -> list[str]:
    """Format the summary that is printed at the end of a run."""
    outcomes = [line.outcome for line in run.steps]
    counts = [
        f"{outcomes.count(outcome)} {outcome}" for outcome in ("done", "skipped", "failed") if outcome in outcomes
    ]
    seconds = "seconds" if run.backend == "kube" else "cluster seconds"
    steps = f"{len(run.plan.steps)} steps: {', '.join(counts) or 'none started'}; {run.seconds:.0f} {seconds}"
    if run.exit_code is ExitCode.REFUSED:
        steps = "nothing was changed"
    lines = [f"{run.verdict}: {clean(short_subject(run.plan))}, {run.plan.procedure} procedure; {steps}"]
    if run.backend == "kube" and run.exit_code is ExitCode.OK and run.end is not None:
        lines += [f"next:    {run.plan.follow_up}"] if run.plan.follow_up else []
        lines += [f"next:    {_advise_after_success(run.end)}"]
    elif run.backend in LAB_BACKENDS:
        lines += ["lab:     this run used a lab; use --backend kube to change a real cluster"]
    if run.error is None:  # The steps have changed the cluster, even if the final check fails.
        lines += [f"next:    {clean(note)}" for note in select_tasks(run.plan.tasks, NoteTiming.AFTER)]
    lines += _unlisted_leader_lines(run)
    if run.history is not None:
        lines += client_lines(run.history, run.end)
    if run.lowest_tolerance:
        worst = format_tolerance(run.lowest_tolerance)
        if run.backend == "kube":
            worst += " (polls can miss a short restart)"
        lines.append(f"worst:   {LOWEST_TOLERANCE} during the run: {worst}")
    lines += _unobserved_lines(run)
    lines += _unplanned_stop_lines(run.unplanned_stops)
    if run.exit_code is not ExitCode.REFUSED:
        lines += format_run_restarts(run.switch_restarts)
    lines += [
        f"{'outage: ' if predicted else 'OUTAGE: '} {message}"
        for message, predicted in run.quorum_loss_messages.items()
    ]
    for step, recorded in zip(run.plan.steps, run.steps, strict=False):
        if (
            isinstance(step, Backup)
            and step.source
            and (count := backup_file.count_rows(Path(recorded.reply))) is not None
        ):
            rows = format_count(count, "row")
            lines.append(f"backup:  {rows} of {step.database} from {step.source}, saved in {clean(recorded.reply)}")
    if run.end is not None:
        lines += end_lines(run.end, has_tested_writes=run.history is not None and run.history.is_measured)
    return [*lines, *format_port_lines(run.plan, run.steps)]


def _advise_after_success(end: EndCheckResult) -> str:
    if (change := end.unfinished_change) is not None:
        return f"the run to {change.description} is still unfinished; {change.advice}"
    if min(map(len, end.members.values()), default=3) < 3:
        return "fewer than 3 members cannot tolerate a failure; add one with: ovnswap plan add NODE"
    return "ovnswap verify"


_STOP_CAUSES = {
    StopCause.CONTAINER_RESTARTED: "the container of pod {pod} restarted",
    StopCause.NODE_NOT_READY: "its node became NotReady or was deleted",
    StopCause.POD_DELETED: "pod {pod} was deleted or evicted",
}


def _unplanned_stop_lines(stops: Sequence[UnplannedStop]) -> list[str]:
    """Format one line for each pod and cause, so that a crash loop does not fill the summary."""
    groups: dict[tuple[str, StopCause, bool], list[UnplannedStop]] = {}
    for stop in stops:
        groups.setdefault((stop.pod, stop.cause, stop.follows_transfer), []).append(stop)
    lines = []
    for first, *later in groups.values():
        cause = _STOP_CAUSES[first.cause].format(pod=clean(first.pod))
        if first.follows_transfer:
            cause += " right after a leadership transfer (some releases cause that: ovnswap explain VERSION)"
        # The servers keep running if only the kubelet has failed.
        event = "may have stopped" if first.cause is StopCause.NODE_NOT_READY else "stopped unexpectedly"
        when = f"during step {first.step}" + (f" and {format_count(len(later), 'more time')}" if later else "")
        lines.append(f"warning: the member on {clean(first.node)} {event} {when}: {cause}")
    return lines


def _unlisted_leader_lines(run: RunOutcome) -> list[str]:
    """Format the stall of a write client that did not list a leader."""
    if not run.unlisted_periods:
        return []
    seconds = sum(period.end - period.start for period in run.unlisted_periods)
    line = f"STALL:   for about {seconds:.0f} s of the run: {clean(run.unlisted_periods[0].problem)}"
    if isinstance(run.history, ProbeHistory):
        line += ". The stalls below omit this, because the probe does not use OVN_DB_IPS"
    return [line]


def _unobserved_lines(run: RunOutcome) -> list[str]:
    """Format the time during which a loss of quorum would not have been detected."""
    totals = []
    for database, periods in run.unobserved.items():
        if periods:
            seconds = sum(end - start for start, end in periods)
            totals.append(f"{database} {seconds:.0f} s in {format_count(len(periods), 'period')}")
    return [f"unknown: quorum was not observed for part of the run: {', '.join(totals)}"] if totals else []


def client_lines(history: History, end: EndCheckResult | None) -> list[str]:
    """Format the measurements of the client that wrote during the run."""
    if reason := probe_failure(history):
        return [f"client:  write stalls were not measured: {clean(reason)}"]
    nb, sb = (len(history.acknowledged(database)) for database in DATABASES)
    stalls = ", ".join(f"{db} {history.longest_stall(db):.1f} s" for db in DATABASES)
    sb_suffix = "copied from nb to sb" if isinstance(history, ProbeHistory) else "of them seen in sb"
    if isinstance(history, ProbeHistory):
        stalls += f" (probe interval: {history.interval:.3g} s; shorter stalls can be missed)"
    lines = [f"client:  {format_count(nb, 'write')} acknowledged in nb, {sb} {sb_suffix}; longest stall: {stalls}"]
    if isinstance(history, ProbeHistory) and history.unmeasured >= 1:
        seconds = f"{history.unmeasured:.0f} s"
        lines += [f"unknown: write stalls were not measured for {seconds}, in which the probe reached no server"]
    if end is None:
        return lines
    if end.lost:
        lines += [f"LOST:    {'; '.join(clean(lost.text) for lost in end.lost)}"]
    elif end.unchecked_databases:
        lines += [
            f"client:  not checked for lost writes: no member of {' or '.join(end.unchecked_databases)} responded"
        ]
    else:
        lines += ["client:  no acknowledged write was lost"]
    return [*lines, *(f"note:    {clean(text)}" for text in end.abandoned_rows)]


def end_lines(end: EndCheckResult, *, has_tested_writes: bool = True) -> list[str]:
    """Format the final state of the cluster."""
    lines = []
    for name, members in end.members.items():
        leader = end.leaders.get(name)
        leader_text = f"leader {clean(leader)}" if leader else "no leader"
        lines.append(f"{name}:      {format_count(len(members), 'member')} ({', '.join(members)}), {leader_text}")
    lines += [f"problem: {clean(problem.text)}" for problem in end.problems]
    lines += [f"BROKEN:  {clean(str(violation))}" for violation in end.all_violations]
    if end.unchecked_ports:
        lines.append(f"warning: {clean(end.unchecked_ports)}")
    if end.problems or end.all_violations or end.lost:
        return lines
    if end.unfinished_change is not None:
        lines.append("end:     all members are caught-up voters; addresses and labels were not checked")
    else:
        verdict = "healthy" if has_tested_writes and not end.unchecked_ports else "healthy as far as checked"
        omission = "" if has_tested_writes else "; no write was tested"
        lines.append(f"end:     {verdict}: all members are caught-up voters; addresses and labels match{omission}")
        lines += [
            f"except:  {clean(name)} keeps its old OVN_DB_IPS. To update it, see ovnswap explain DRIFT"
            for name in end.deferred
        ]
    return lines


def outcome_data(run: RunOutcome) -> dict[str, Any]:
    """Serialize the outcome for ``-o json``.

    Step times and stalls are seconds on the executor's clock, and ``began`` and ``ended`` are in UTC. A step's
    ``stallSeconds`` is the longest wait for an acknowledgement that started between this step's start and the next
    step's. It is null if no client was writing.
    """
    error, history, end = run.error, run.history, run.end
    steps = []
    end_times = [*(step.started for step in run.steps[1:]), history.stopped if history is not None else 0.0]
    for step, until in zip(run.steps, end_times, strict=False):
        stalls = None
        if history is not None and not probe_failure(history):
            stalls = {
                db.value: round(history.longest_stall_starting_within(db, step.started, until), 3) for db in DATABASES
            }
        steps.append(
            {
                "number": step.number,
                "title": step.title,
                "started": step.started,
                "ended": step.ended,
                "outcome": step.outcome,
                "reply": step.reply,
                "step": step.step,
                "stallSeconds": stalls,
            }
        )
    client: dict[str, Any] = {}
    if history is not None and not probe_failure(history):
        for database in DATABASES:
            rows, stall = len(history.acknowledged(database)), round(history.longest_stall(database), 3)
            client[database.value] = {"acknowledged": rows, "longestStallSeconds": stall}
        client["probeIntervalSeconds"] = history.interval if isinstance(history, ProbeHistory) else None
        client["unmeasuredSeconds"] = round(history.unmeasured, 3) if isinstance(history, ProbeHistory) else 0.0
        client["rows"] = end and {"lost": [lost.text for lost in end.lost], "notAsked": list(end.unchecked_databases)}
    unfinished = end.unfinished_change if end is not None else None
    final_state = end and {
        "members": {name: list(members) for name, members in end.members.items()},
        "leaders": dict(end.leaders),
        "problems": list(map(str, end.problems)),
        "violations": list(map(str, end.all_violations)),
        "inOrder": not (end.problems or end.all_violations or end.lost),
        "unfinishedChange": unfinished and {"description": unfinished.description, "advice": unfinished.advice},
    }
    return {
        "apiVersion": API_VERSION,
        "kind": "Run",
        "outcome": run.verdict,
        "exitCode": int(run.exit_code),
        "backend": run.backend,
        "where": run.cluster_description,
        "began": run.began,
        "ended": run.ended,
        "clusterSeconds": round(run.seconds, 3),
        "journal": run.journal,
        "error": error and {"type": type(error).__name__, "seen": error.seen, "why": error.why, "todo": error.todo},
        "plan": run.plan.as_dict(),
        "steps": steps,
        "client": client or None,
        "lowestMargin": dict(run.lowest_tolerance),
        "switchRestarts": serialize_restarts(run.switch_restarts),
        "unplannedStops": [
            {"node": stop.node, "pod": stop.pod, "cause": stop.cause.value, "step": stop.step, "at": stop.at}
            for stop in run.unplanned_stops
        ],
        "unlistedLeader": [
            {"from": round(period.start, 3), "until": round(period.end, 3), "seen": period.problem}
            for period in run.unlisted_periods
        ],
        "unobserved": {
            database.value: [{"from": round(start, 3), "until": round(end, 3)} for start, end in periods]
            for database, periods in run.unobserved.items()
        },
        "end": final_state,
        **_serialize_ports(run.steps),
    }


def outcome_page(run: RunOutcome, command_line: str) -> Page:
    """Build the HTML report of ``run``, regardless of its outcome. ``command_line`` is the command that started it."""
    first, *lines = outcome_lines(run)
    subject = short_subject(run.plan)
    recorder, reasons = run.recorder or RunRecorder(), run.failures
    if run.error is not None:
        reasons = (str(run.error), *reasons)
        recorder.end_attempt(run.verdict)
        kind = MarkKind.OPERATOR if run.exit_code in (ExitCode.STOPPED_SAFE, ExitCode.INTERRUPTED) else MarkKind.BAD
        last = next((step.started if step.ended is None else step.ended for step in reversed(run.steps)), 0.0)
        recorder.record_event(last, kind, f"{run.verdict}: {run.error.seen}")
    recording = recorder.recording(run.backend, run.verdict, reasons, run.history)
    # Mention any loss of quorum in the summary, because the verdict can be "done" despite it.
    lost_quorum = " and ".join(name for name, value in run.lowest_tolerance.items() if value < 0)
    facts = [
        ("command", command_line),
        ("environment", run.cluster_description),
        ("procedure", run.plan.procedure),
        ("plan digest", run.plan.digest),
        ("started", run.began),
        ("ended", run.ended),
        ("journal", run.journal),
    ]
    facts += [(f"{LOWEST_TOLERANCE} in {name}", format_margin(value)) for name, value in run.lowest_tolerance.items()]
    return Page(
        title=f"{subject}, {run.plan.procedure} procedure",
        verdict=STOPPED_ON_REQUEST if run.exit_code is ExitCode.STOPPED_SAFE else run.verdict,
        summary=(first.partition("; ")[2] or first) + (lost_quorum and f"; {lost_quorum} temporarily lost quorum"),
        facts=tuple(facts),
        tables=(summary_table(lines),),
        runs=(ReportRun("Run details", (DisplayedRecording(recording, run.cluster_description),)),),
    )


def summary_table(lines: Sequence[str]) -> Table:
    """Convert summary lines to a table of labels and values.

    Highlight rows with an uppercase label, rows labeled "problem" and rows that report a loss of quorum.
    """
    rows = tuple((name.strip(), clean(rest.strip())) for name, _, rest in (line.partition(":") for line in lines))
    bad = frozenset(
        n for n, (name, value) in enumerate(rows) if name.isupper() or name == "problem" or NO_QUORUM in value
    )
    return Table("Result", ("", ""), rows, bad)


def format_port_lines(plan: Plan, results: Sequence[RecordedStep | StepOutcome]) -> Iterator[str]:
    """Yield the lines for the summary of a run. There are none if the run did not complete the check."""
    for step, result in zip(plan.steps, results, strict=False):
        if isinstance(step, RemoveOutdatedPorts) and result.outcome == "done":
            yield from (f"ports:   {clean(line)}" for line in result.reply.splitlines())


def _serialize_ports(results: Sequence[RecordedStep]) -> dict[str, Any]:
    """Return the key ``ports`` of a run's JSON, or no key if the run did not complete the check."""
    for result in reversed(results):
        if result.ports is not None:
            return {"ports": result.ports}
    return {}

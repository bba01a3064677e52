"""Format the results and the steps of a rehearsal as text."""

import heapq
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain, groupby

from harness.cluster.preflight import UNKNOWN_SCRIPTS
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.runs.events import IMPACT_EVENTS, Event, EventKind
from harness.cluster.spec import ClusterSpec
from harness.invariants import rate_damage
from harness.invariants.base import Damage
from harness.procedures.steps import Step
from harness.rehearsal.campaign import MAX_TRACED_FAILURES, Rehearsal, RehearsalCases, RehearsalRequest, ReplayArguments
from harness.rehearsal.case import Case
from harness.rehearsal.depth import Depth
from harness.rehearsal.faults import catalogue
from harness.rehearsal.receipt import FIRST_ROUND, INCOMPLETE
from harness.rehearsal.replay import FinishedRun, format_replay
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import FailureGroup, RehearsalTally
from harness.rehearsal.verdict import VERDICTS_OF_FAULT, Verdict
from harness.report.layout import WIDTH, align_columns
from harness.report.rehearsal.exposure import exposure_lines
from harness.report.rehearsal.stalls import (
    stall_lines,
)
from harness.report.switch_text import format_switch_facts
from harness.report.wording import INCONCLUSIVE_OUTCOME, format_count
from harness.util import compiled
from harness.util.durations import format_rough_duration
from harness.util.quoting import clean

DEFAULT_LAB = ClusterSpec(members=3, spares=1)
"""The simulated cluster that ``ovnswap rehearse`` uses by default. Replay commands omit sizes that match it."""

METRIC_NAMES = {
    "stall": "write stall",
    "tolerance 0": "time without fault tolerance",
    "no quorum": "time without quorum",
}
"""The human-readable name of each worst-case metric."""
MAX_STEPS_WITH_TITLES = 3
"""The maximum number of steps that are listed with their titles."""
MAX_FAULTS_LISTED = 5
"""The maximum number of faults or fault pairs in the abbreviated list for one failure."""

STEP_HEADINGS = ("step", "fault types tried", "title")

type _Option = tuple[str, ...]
"""An option of a command, followed by its values."""
_NO_CONFIG = ("--no-config",)
_SINGLE_OPTIONS = frozenset(("--members", "--kubernetes", "--max-stall", "--"))
"""The options that completely replace a stated value. ``--kubernetes`` is followed by the other releases."""


def replay_command(case: Case, replay_arguments: ReplayArguments, backend: str = "sim") -> str:
    """Return the command that replays ``case`` and prints its event log.

    The command omits the settings that ovnswap.toml supplies. If that file would change the run, or there is none,
    the command spells out every setting and ignores the file.
    """
    is_script = case.request.procedure == ProcedureName.SCRIPT
    is_from_file = is_script or replay_arguments.subject != case.request.subject
    line = ["ovnswap", "rehearse", *([replay_arguments.subject] if is_from_file else case.request.subject_arguments)]
    options = [*_list_procedure_options(case, replay_arguments, is_from_file=is_from_file)]
    options += _list_lab_options(case, replay_arguments, backend)
    options += _list_run_options(case, backend)
    if replay_arguments.arguments:
        options.append(("--", *replay_arguments.arguments))
    stated = replay_arguments.stated_options
    if case.planned_faults:  # The limit applies only to a run without faults.
        stated = tuple(option for option in stated if option[0] != "--max-stall")
    if _can_use_config(options, stated):
        # The stated member goes down after all other initial faults, so any other order must be spelled out.
        ordered_faults = [option for option in options if option[0] == "--initial-fault"][:-1]
        omitted = {_NO_CONFIG, *stated}.difference(ordered_faults)
        options = [option for option in options if option not in omitted]
    return shlex.join([*line, *chain.from_iterable(options)])


def _can_use_config(options: Sequence[_Option], stated: Sequence[_Option]) -> bool:
    """Return whether ``options`` repeat or override each of the ``stated`` options."""
    if any(option[0] == "--from" and option not in stated for option in options):
        return False  # That file would replace the stated releases too.
    overridden = {option[0] for option in options} & _SINGLE_OPTIONS
    new_nodes, stated_nodes = ([value for name, *value in group if name == "--new-node"] for group in (options, stated))
    if stated_nodes and new_nodes != stated_nodes:
        return False  # One --new-node replaces all stated nodes.
    return bool(stated) and all(option in options or option[0] in overridden for option in stated)


def _list_procedure_options(case: Case, arguments: ReplayArguments, *, is_from_file: bool) -> Iterator[_Option]:
    request = case.request
    if request.procedure == ProcedureName.SCRIPT:
        yield ("--as-is",)
    if arguments.uses_sandbox:
        yield ("--use-sandbox",)
    yield from (("--stub", stub) for stub in arguments.stubs)
    if arguments.node:
        yield "--node", arguments.node
    if arguments.verb:
        yield "--verb", arguments.verb
    if is_from_file:
        return
    if request.procedure != ProcedureName.GUARDED:
        yield "--procedure", request.procedure
    flags = {
        "--accept-stall": request.accept_stall,
        "--reconcile": request.reconcile,
        "--defer-ovs-restart": request.defer_ovs_restart,
        "--fewest-restarts": request.fewest_restarts,
    }
    yield from ((flag,) for flag, is_set in flags.items() if is_set)
    if request.at_once:
        yield "--ovs-batch-size", str(request.at_once)


def _list_lab_options(case: Case, arguments: ReplayArguments, backend: str) -> Iterator[_Option]:
    spec = case.spec
    yield from (("--from", name) for name in arguments.cluster_files)
    if arguments.cluster_files:
        if arguments.node_ips:
            yield "--node-ips", arguments.node_ips
    elif arguments.members:
        yield "--members", str(arguments.members)
    elif not arguments.uses_original_cluster:
        is_size_stated = any(option[0] == "--members" for option in arguments.stated_options)
        if is_size_stated or arguments.uses_original_cluster is False or spec.members != DEFAULT_LAB.members:
            yield "--members", str(spec.members)
        if spec.spares != DEFAULT_LAB.spares:
            yield "--spares", str(spec.spares)
    yield from (("--new-node", node) for node in arguments.new_nodes)
    yield from (("--initial-fault", f"{fault}@{node}") for fault, node in spec.begin)
    yield _NO_CONFIG
    yield tuple(chain.from_iterable(spec.versions.options(ovs=backend == "sim").items()))


def _list_run_options(case: Case, backend: str) -> Iterator[_Option]:
    if case.pace:
        yield "--pace", f"{case.pace:g}"
    if case.max_stall is not None and not case.planned_faults:
        yield "--max-stall", f"{case.max_stall:g}"
    if case.spec.leaders:
        yield "--leaders", ",".join(case.spec.leaders)
    if case.moved:
        yield ("--other-leader",)
    has_schedule = backend == "sim" and bool(case.depth or case.edits or case.turns)
    if backend != "sim":
        yield "--backend", backend
    elif has_schedule:
        yield "--replay-schedule", str(case.source)
    elif case.seed is not None:
        yield "--seed", str(case.seed)
    if case.core:
        yield ("--partial-heal",)
    if not case.planned_faults and not has_schedule:
        yield ("--no-faults",)
    yield from (("--at", str(planned)) for planned in case.planned_faults)


def failure_replay_command(rehearsal: Rehearsal, run: FinishedRun, backend: str = "sim") -> str:
    """Return the command that replays the failed ``run``. Without an ID, it is repeated on ``backend``."""
    if rehearsal.backend == "sim":
        return format_replay(run)
    return replay_command(run.case, rehearsal.options, backend)


def stall_replay_command(rehearsal: Rehearsal, case: Case) -> str:
    """Return the command that replays ``case`` on the backend that measured its stall."""
    backend = rehearsal.backend if case.planned_faults else "sim"  # The run without faults is always simulated.
    return replay_command(case, rehearsal.options, backend)


def describe_fault_plans(total: int, pairs: str, schedules: int) -> str:
    """Describe how many faults or pairs of faults a rehearsal tests, for example ``3,182 single faults``."""
    kinds = {"": "single faults", "covering": "fault pairs (covering array)", "all": "fault pairs"}
    if schedules == 1:
        return f"{total:,} {kinds[pairs]}"
    return f"{total:,} runs ({total // schedules:,} {kinds[pairs]} under {schedules} schedules each)"


def scope_lines(request: RehearsalRequest, cases: RehearsalCases) -> list[str]:
    """Return the number of runs, and how to get a result sooner.

    The duration is not predicted, because runs share an unknown part of their work. The progress lines measure it.
    """
    runs = cases.select(request).total
    line = "expected: 1 run" if runs == 1 else f"expected: {runs:,} runs"
    if request.pool is not None:
        line += " on the Dask workers"
    elif compiled.is_loaded("harness.rehearsal.single_run"):
        line += " in the compiled simulator"
    lines = [line]
    first_round = cases.count_runs(Depth.STANDARD)
    if first_round < runs and not request.pairs and request.schedules == 1:
        lines.append(f"faster: --depth standard stops after the first round ({first_round:,} runs)")
    if request.budget is not None:
        lines.append(f"limit: --time-budget stops the rehearsal after {format_rough_duration(request.budget)}")
    return lines


def _suggest_complete_rehearsal(rehearsal: Rehearsal) -> str:
    """Return the user's command without the options that limit the rehearsal."""
    limits = ["--depth", "--runs", "--time-budget", "--faults", *(["--pairs"] if rehearsal.pairs else [])]
    tokens, arguments = iter(shlex.split(rehearsal.options.command_line)), list[str]()
    for argument in tokens:
        if argument in limits:
            next(tokens, None)
        else:
            arguments.append(argument)
    if arguments and len(line := f"next: {shlex.join(arguments)}") <= WIDTH:
        return line
    return f"next: rerun without {', '.join(limits[:-1])} or {limits[-1]}"


def detail_lines(rehearsal: Rehearsal) -> list[str]:
    """Format the evidence for the decision: stalls, failures and metrics, with fault names and replay commands."""
    tally, lines = rehearsal.tally, _stall_lines(rehearsal)
    lines += exposure_lines(rehearsal.exposure, tally.exposure_cost)
    lines += [
        f"{label}: {text}" for label, text in format_switch_facts(rehearsal.switch_restarts, tally.skipped_handovers)
    ]
    for failure in tally.failures[:MAX_TRACED_FAILURES]:
        lines += ["", *_failure_lines(failure, details=True)]
        lines += [f"  replay: {failure_replay_command(rehearsal, failure.shortest_run)}"]
        lines += [f"  ovsdb:  {replay_command(failure.shortest_run.case, rehearsal.options, 'ovsdb')}"]
    omitted = len(tally.failures) - MAX_TRACED_FAILURES
    lines += ["", f"{format_count(omitted, 'more failure')} not shown; use -o json to list all"] if omitted > 0 else []
    return [*lines, "", *_metric_lines(rehearsal), "", *fault_table(tally), *attributed_failure_lines(tally)]


def _stall_lines(rehearsal: Rehearsal) -> list[str]:
    if not rehearsal.tally.runs:
        return []
    return list(stall_lines(rehearsal, partial(stall_replay_command, rehearsal)))


def _failure_lines(failure: FailureGroup, *, details: bool) -> Iterator[str]:
    frequency = f"{_format_count(failure.count)} ({_list_faults(failure, details=details)})"
    yield f"{failure.shortest_run.outcome}, {frequency}: {clean(failure.example)}"
    yield from (f"  {line}" for line in explanation_lines(failure.shortest_run))
    if details:
        yield "  event log:"
        yield from (f"    {line}" for line in event_log_lines(failure.shortest_run))
    if failure.ovs_bug:
        yield f"  OVS bug: {failure.ovs_bug}"


def find_worst_failure(rehearsal: Rehearsal) -> FailureGroup | None:
    """Return the most frequent of the failures that did the worst damage."""

    def rank(failure: FailureGroup) -> tuple[bool, Damage]:
        return failure.verdict is not Verdict.UNSAFE, rate_damage(failure.shortest_run.problems[0])

    return min(rehearsal.tally.failures, key=rank, default=None)


def evidence_lines(rehearsal: Rehearsal) -> Iterator[str]:
    """Yield the explanation of the worst failure, if there is one."""
    if (failure := find_worst_failure(rehearsal)) is not None:
        yield from _failure_lines(failure, details=False)
        if hidden := len(rehearsal.tally.failures) - 1:
            yield f"more: use -v to show {format_count(hidden, 'more failure')}"
        yield ""


def suggest_next_command(rehearsal: Rehearsal) -> str:
    if (failure := find_worst_failure(rehearsal)) is not None:
        return f"next: {failure_replay_command(rehearsal, failure.shortest_run)}"
    if rehearsal.unaccepted_scripts is not None:
        return f"next: ovnswap explain {UNKNOWN_SCRIPTS}"
    if rehearsal.verdict == INCOMPLETE:
        return _suggest_complete_rehearsal(rehearsal)
    return "next: use -v for details, or --report DIR for an HTML report"


def _metric_lines(rehearsal: Rehearsal) -> Iterator[str]:
    """Yield the worst metrics, each with the faults that caused it, then the rehearsed plan and the environment."""
    tally, determinism, names = rehearsal.tally, rehearsal.again, name_verdicts(rehearsal.tally)
    for name, worst in tally.worst.items():
        where = (
            ", ".join(f"{fault.fault_name} at step {fault.step}" for fault in worst.case.planned_faults) or "no fault"
        )
        yield f"longest {METRIC_NAMES[name]}: {worst.seconds:.0f} s ({where})"
    procedure = rehearsal.case.request.procedure
    yield f"rehearsed: {rehearsal.case.request.subject}, {procedure} procedure (plan {rehearsal.digest})"
    yield f"on: {rehearsal.where}"
    if rehearsal.stopped:
        yield f"incomplete: {rehearsal.stopped}"
    yield (
        f"took: {rehearsal.seconds:.0f} s, "
        f"{tally.runs / rehearsal.seconds if rehearsal.seconds else 0:.1f} runs per second"
    )
    yield (f"outcomes: {', '.join(f'{tally.verdicts[v]} {names[v]}' for v in Verdict if tally.verdicts[v]) or 'none'}")
    if tally.passed_with_quorum_loss:
        yield f"quorum: the fault caused a quorum loss in {format_count(tally.passed_with_quorum_loss, 'passed run')}"
    if determinism.selected_runs:
        yield (
            f"repeated: {determinism.repeated_runs} of {determinism.selected_runs} selected runs, "
            f"{determinism.identical_runs} with the same result"
        )
    for differing in determinism.differing[:MAX_TRACED_FAILURES]:
        faults = " ".join(map(str, differing.planned_faults)) or "no fault"
        yield f"  different result: {faults}, {differing.source}"
    if tally.by_invariant:
        yield "failures: " + ", ".join(f"{name} {count}" for name, count in sorted(tally.by_invariant.items()))


def describe_gaps(rehearsal: Rehearsal) -> str:
    """Describe the gaps in a rehearsal's coverage, or return "" if there are none.

    A gap is a fault type that was not selected, or was not tried at every step that changes the cluster.
    """
    if unselected := [name for name in catalogue.FAULTS if name not in rehearsal.fault_names]:
        if len(unselected) == len(catalogue.FAULTS):
            return f"the {len(unselected)} fault types that apply at each step were not selected"
        return f"{len(unselected)} of {len(catalogue.FAULTS)} fault types were not selected"
    if steps := rehearsal.untested_steps:
        is_every_step = len(steps) == len(rehearsal.changing)
        labels = (
            [f"{step} ({rehearsal.changing[step]})" for step in steps] if len(steps) <= MAX_STEPS_WITH_TITLES else steps
        )
        description = "the steps that change the cluster" if is_every_step else f"step {', '.join(map(str, labels))}"
        return f"some fault types were not tried at {description}"
    return ""


def describe_coverage(tally: RehearsalTally, fault_step_combinations: int) -> str:
    """Describe how many of the (step, fault type) combinations were tested."""
    return f"{len(tally.tried)} of {fault_step_combinations} combinations of step and fault type"


def attributed_failure_lines(tally: RehearsalTally) -> list[str]:
    """Format the exempt runs, whose failures also occur without a procedure.

    They are reported because the cluster is still broken.
    """
    if not tally.attributed_failures:
        return []
    lines = ["", "exempt runs, whose damage the procedure did not cause (see ovnswap explain exempt):"]
    for failure in tally.attributed_failures:
        faults = _list_faults(failure)
        first = ", ".join(str(fault) for fault in failure.shortest_run.case.planned_faults)
        lines.append(f"    {_format_count(failure.count)} ({faults}), for example at {first}: {clean(failure.example)}")
        lines.append(f"        {failure.attribution_reason}")
    return lines


def _format_count(count: int) -> str:
    return "once" if count == 1 else f"{count} times"


def _list_faults(failure: FailureGroup, *, details: bool = True) -> str:
    """List the fault types that caused ``failure``, each with its number of runs.

    Only the most frequent are listed if ``details`` is false, or if the runs had two faults each.
    """
    pairs = any("," in name for name in failure.fault_counts)
    most_common = failure.fault_counts.most_common(MAX_FAULTS_LISTED if pairs or not details else None)
    parts = [f"{name.replace(', ', ' + ')} {count}" for name, count in most_common]
    more = len(failure.fault_counts) - len(most_common)
    return ", ".join([*parts, f"{more} more {'pair' if pairs else 'fault type'}{'s' * (more > 1)}"] if more else parts)


def describe_runs(rehearsal: Rehearsal) -> str:
    """Return the number of runs and of failures, which follows the verdict."""
    tally, again = rehearsal.tally, rehearsal.again
    if again.differing:
        differences = f"{len(again.differing)} of {again.repeated_runs} repeated runs gave a different result"
        return f"{differences}, so these results are unreliable. Please report this bug"
    if not tally.runs:
        return "no run finished"
    if not tally.effective_runs:
        return "none of the injected faults had an effect"
    prefix = "" if tally.runs == rehearsal.total else f"{tally.runs:,} of "
    tried = f"{prefix}{describe_fault_plans(rehearsal.total, rehearsal.pairs, rehearsal.schedules)} tried"
    if rehearsal.coverage_level == FIRST_ROUND:
        tried = f"first round done ({tried})"
    return f"{tried}, {tally.failed_runs or 'none'} failed"


def name_verdicts(tally: RehearsalTally) -> dict[Verdict, str]:
    """Return the name of each verdict for the tables that count the runs of ``tally``."""
    names = {verdict: verdict.label for verdict in Verdict}
    if outcomes := {group.shortest_run.outcome for group in tally.failures if group.verdict is Verdict.STUCK}:
        names[Verdict.STUCK] = "/".join(sorted(outcomes))
    return names


def fault_table(tally: RehearsalTally) -> Iterator[str]:
    """Yield an 80-column table with each fault's outcomes and the longest nb and sb stalls in simulated seconds.

    Outcomes that never occurred have no column. A run with two faults is counted in both rows.
    """
    outcomes, stalls = group_by_fault_type(tally)
    if any("," in name for name in tally.by_fault):
        yield "each run is counted in the rows of both its faults; use -o json for each pair"
    names = name_verdicts(tally) | {Verdict.RISK: "risk"}
    widths = {verdict: max(len(head), 4) + 1 for verdict, head in names.items() if tally.verdicts[verdict]}
    yield (
        f"{'FAULT':<16}"
        + "".join(f"{names[outcome].upper():>{width}}" for outcome, width in widths.items())
        + f"{'STALL nb/sb':>13}"
    )
    order = {name: number for number, name in enumerate(catalogue.FAULTS)}
    for name in sorted(outcomes, key=lambda n: (order.get(n, len(order)), n)):
        counts, (nb, sb) = outcomes[name], stalls[name]
        cells = "".join(f"{counts[verdict] or '-':>{width}}" for verdict, width in widths.items())
        yield f"{name:<16}{cells}{f'{nb:.0f}/{sb:.0f} s':>13}"


def group_by_fault_type(tally: RehearsalTally) -> tuple[dict[str, Counter[Verdict]], dict[str, tuple[float, float]]]:
    """Group outcomes and longest stalls by fault type. A run counts once for each distinct fault type in it."""
    outcomes: dict[str, Counter[Verdict]] = {}
    stalls: dict[str, tuple[float, float]] = {}
    for names, counts in tally.by_fault.items():
        nb, sb = tally.stalls[names]
        for name in dict.fromkeys(names.split(", ")):
            outcomes.setdefault(name, Counter()).update(counts)
            previous = stalls.get(name, (0.0, 0.0))
            stalls[name] = max(nb, previous[0]), max(sb, previous[1])
    return outcomes, stalls


def explanation_lines(summary: RunSummary) -> list[str]:
    """Return the explanation of a failed run, or no lines if the run has none."""
    return summary.explanation.lines() if summary.explanation is not None else []


def _collapse_repeated_attempts(events: Sequence[Event]) -> list[Event]:
    """Replace the attempts that have the same events as the preceding attempt with one entry that counts them.

    Stalls and pod restarts do not belong to an attempt, so they are always kept.
    """
    attempts: list[list[Event]] = [[]]
    impact: list[Event] = []
    for event in events:
        if event.kind in IMPACT_EVENTS:
            impact.append(event)
            continue
        attempts[-1].append(event)
        if event.kind is EventKind.ATTEMPT_ENDED:
            attempts.append([])
    collapsed: list[Event] = []
    for _, group in groupby(attempts, lambda attempt: [event.text for event in attempt]):
        first, *repeats = group
        collapsed += first
        if repeats:
            text = f"{format_count(len(repeats), 'more attempt')} had the same events"
            collapsed.append(Event(repeats[-1][-1].at, text))
    return list(heapq.merge(collapsed, impact, key=lambda event: event.at))


def condense_events(events: Sequence[Event]) -> Iterator[Event]:
    """Yield ``events`` without repeated attempts. Consecutive steps that took no time are merged into one event."""
    collapsed = _collapse_repeated_attempts(events)
    for (at, are_steps), group in groupby(collapsed, lambda event: (event.at, event.kind is EventKind.STEP_STARTED)):
        simultaneous = list(group)
        if are_steps and len(simultaneous) > 1:
            yield Event(at, f"{simultaneous[0].text} ... {simultaneous[-1].text}")
        else:
            yield from (event for event in simultaneous if event.text)


def format_event(event: Event) -> str:
    return f"{event.at:7.1f} s  {clean(event.text)}"


def event_log_lines(summary: RunSummary) -> Iterator[str]:
    """Yield the run's timestamped event log, and then its outcome."""
    yield from map(format_event, condense_events(summary.story))
    outcome = summary.outcome + (f": {clean(summary.reasons[0])}" if summary.reasons else "")
    if summary.verdict in VERDICTS_OF_FAULT and len(summary.reasons) > 1:
        outcome += f" ({clean(summary.reasons[1])})"  # The first reason explains the verdict.
    if summary.is_inconclusive:
        outcome = f"{INCONCLUSIVE_OUTCOME}: the lab cannot run {clean(summary.skipped_command)}"
    yield f"{'':9}  outcome: {outcome}"


def step_rows(rehearsal: Rehearsal, steps: Sequence[Step]) -> Iterator[tuple[str, str, str]]:
    """Yield the number, the number of fault types that were tried, and the title of each step."""
    tried = Counter(number for number, _ in rehearsal.tally.tried)
    for number, step in enumerate(steps, start=1):
        yield str(number), str(tried[number]), clean(step.title)


def step_lines(rehearsal: Rehearsal, steps: Sequence[Step]) -> list[str]:
    """Return the steps as a text table."""
    return list(align_columns((tuple(head.upper() for head in STEP_HEADINGS), *step_rows(rehearsal, steps))))

"""Build the HTML report of a rehearsal, in the order in which a change board reads it.

The verdict, the worst stalls and the exempt runs come first, and then the cluster's identity and a grid of all results.
The measurements, the plan, the rollback and the other risks follow. The details of the test and the timelines are last.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime

from harness import __version__
from harness.cluster import DATABASES, ClusterView
from harness.cluster.recording import Recording
from harness.procedures.planning.fingerprint import ClusterFingerprint
from harness.procedures.request import build_plan
from harness.procedures.steps import Step
from harness.rehearsal import single_run
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.report.page import DisplayedRecording, Page, ReportRun, Table
from harness.report.rehearsal_parts.change import build_plan_section, build_rollback_section
from harness.report.rehearsal_parts.grid import build_grid
from harness.report.rehearsal_parts.lab_origin import UNKNOWN_ORIGIN, LabOrigin
from harness.report.rehearsal_parts.results import build_faults_section, build_results_section
from harness.report.rehearsal_parts.risks import build_risks_section
from harness.report.rehearsal_parts.stalls import describe_exempt_runs
from harness.report.rehearsal_parts.summary import build_summary_sections
from harness.report.rehearsal_text import (
    conclusion_lines,
    find_worst_failure,
    replay_command,
    short_verdict_line,
    subject,
)
from harness.report.uncopied_problems import UNCOPIED_LABEL, describe_uncopied
from harness.report.wording import format_violation
from harness.util.quoting import clean
from harness.util.text_files import display_name

_UNKNOWN = "unknown"


def rehearsal_page(
    rehearsal: Rehearsal,
    recordings: Sequence[Recording],
    steps: Sequence[Step] = (),
    baseline: Recording | None = None,
    *,
    fault_free: RunSummary | None = None,
    origin: LabOrigin = UNKNOWN_ORIGIN,
) -> Page:
    """Return the HTML report of the rehearsal result ``rehearsal``.

    Args:
        recordings: The timelines of the first failures.
        steps: The steps to list. By default, they are taken from the rehearsed plan.
        baseline: The timeline of the fault-free run.
        fault_free: The result of that run. If it is missing, the run is simulated again.
        origin: The collection time and the assumptions of the input files.
    """
    with closing(open_lab(rehearsal.case)) as lab:
        view = lab.view()
        plan = build_plan(rehearsal.case.request, view, lab.files)
    if steps:
        plan = replace(plan, steps=tuple(steps))
    fault_free = fault_free or single_run.run(rehearsal.case)
    runs = list(_failure_runs(rehearsal, recordings))
    if baseline is not None:
        # The timeline of a successful recovery also shows an outage, so only the verdict decides whether it failed.
        heading = fault_free.verdict.value, "wrong" if fault_free.has_failed else "good"
        shown = DisplayedRecording(baseline, "simulated", replay_command(rehearsal.case, rehearsal.options), heading)
        runs.append(ReportRun("Baseline run without faults", (shown,)))
    other_failures = _other_failures_table(rehearsal, len(recordings))
    worst = find_worst_failure(rehearsal)
    return Page(
        title=f"Rehearsal: {subject(rehearsal.case)}, {rehearsal.case.request.procedure} procedure",
        verdict=rehearsal.verdict,
        summary=short_verdict_line(rehearsal).removeprefix("verdict: ").removeprefix(f"{rehearsal.verdict}: "),
        conclusion=tuple(line for line in (*conclusion_lines(rehearsal), describe_exempt_runs(rehearsal)) if line),
        replay=() if worst is None else (replay_command(worst.shortest_run.case, rehearsal.options),),
        facts=(*_cluster_facts(rehearsal, view, origin), *_release_facts(rehearsal, origin)),
        tables=(other_failures,) if other_failures.rows else (),
        runs=tuple(runs),
        backend=rehearsal.backend,
        grid=build_grid(rehearsal, plan.steps, fails_without_faults=fault_free.has_failed),
        highlights=tuple(build_summary_sections(replace(rehearsal, fault_free_stall=max(fault_free.stalls)))),
        sections=(
            build_results_section(rehearsal, fault_free),
            build_plan_section(rehearsal, plan, view, baseline),
            build_rollback_section(plan, view, fault_free),
            build_risks_section(rehearsal, plan),
            build_faults_section(rehearsal),
        ),
    )


def _cluster_facts(rehearsal: Rehearsal, view: ClusterView, origin: LabOrigin) -> Iterator[tuple[str, str]]:
    """Yield the facts that identify the rehearsed cluster and plan. ``view`` shows the lab."""
    spec, files = rehearsal.case.spec, rehearsal.options.cluster_files
    if files:
        yield "cluster", clean(f"a copy of the cluster in {', '.join(map(display_name, files))}")
        yield "collected", _UNKNOWN if origin.collected_at is None else _format_date(origin.collected_at)
    else:
        cluster = "an example cluster with the settings in ovnswap.toml" if origin.is_stated else "an example cluster"
        yield "cluster", f"{cluster} (pass a cluster file to rehearse on a copy of your cluster)"
    yield "rehearsed", _format_date(datetime.now(UTC))
    yield "plan digest", rehearsal.digest
    # A lab invents the IDs that its input lacks. They must not be presented as those of the real cluster.
    cluster_ids = ClusterFingerprint.from_view(view).clusters if spec.files else dict(spec.clusters)
    for database in DATABASES if files else ():
        yield f"{database} cluster ID", cluster_ids.get(database.value, _UNKNOWN)
    members = list(zip(spec.node_names(), spec.addresses(), strict=True))[: spec.members]
    yield "members before the change", clean(", ".join(f"{name} ({address})" for name, address in members))
    problems = [f"{node} is down" for node in spec.down] + [f"{fault} on {node}" for fault, node in spec.begin]
    if problems:
        yield "problems before the change", clean(", ".join(problems))
    if uncopied := describe_uncopied(spec):
        yield UNCOPIED_LABEL, "; ".join(uncopied)


def _release_facts(rehearsal: Rehearsal, origin: LabOrigin) -> Iterator[tuple[str, str]]:
    """Yield the tested releases, and the values that had to be assumed, which may include some of them."""
    versions = rehearsal.case.spec.versions
    yield "Kubernetes", ".".join(map(str, versions.kubernetes))
    yield "Kube-OVN", clean(versions.kube_ovn)
    yield "OVS", clean(versions.ovs) if rehearsal.backend == "sim" else "as installed on the test machine"
    yield "ovnswap", __version__
    if origin.assumptions:
        yield "assumed (not in the input)", clean("; ".join(origin.assumptions))


def _format_date(moment: datetime) -> str:
    return f"{moment.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def _failure_runs(rehearsal: Rehearsal, recordings: Sequence[Recording]) -> Iterator[ReportRun]:
    for group, recording in zip(rehearsal.tally.failures, recordings, strict=False):
        fault_counts = ", ".join(f"{name} {count}" for name, count in group.fault_counts.most_common())
        times = "once" if group.count == 1 else f"{group.count} times"
        replay = replay_command(group.shortest_run.case, rehearsal.options)
        yield ReportRun(
            f"{group.verdict.value}: {format_violation(group.shortest_run.reasons[0])}",
            (DisplayedRecording(recording, rehearsal.where, replay),),
            f"{times} ({fault_counts})" + (f"; OVS bug: {group.ovs_bug}" if group.ovs_bug else ""),
        )


def _other_failures_table(rehearsal: Rehearsal, recorded_count: int) -> Table:
    """Return a table of the failures after the first ``recorded_count``, which are the ones with a timeline."""
    rows = tuple(
        (failure.verdict.value, str(failure.count), clean(failure.example))
        for failure in rehearsal.tally.failures[recorded_count:]
    )
    return Table("Failures without a timeline", ("outcome", "runs", "description"), rows, frozenset(range(len(rows))))

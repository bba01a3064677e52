"""Test a procedure under the conditions of known failures.

The corpus (:mod:`harness.rehearsal.corpus`) is the collection of these failures. Each entry provides the cluster, the
faults and the operator's pause between commands. Some entries also inject a bug into their plan. Such bugs are ignored,
because the gate looks for the bugs of the procedure under test. A scenario is used only if ovnswap's own procedure
(``guarded``) is expected to pass it.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cluster import Versions
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.gate.cluster_matrix import (
    DEFAULT_SPEC,
    FIRST,
    FIRST_LEADS,
    FOLLOWER,
    NEW,
    ClusterVariant,
    with_installation_settings,
)
from harness.gate.exports import select_export_profiles
from harness.gate.subject import Subject
from harness.procedures import mutations
from harness.procedures.plan import Plan, is_guarded
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import corpus
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.corpus import CorpusEntry, ProcedureReplay
from harness.rehearsal.lab_setup import open_lab
from harness.util.shipped import shipped_path

PASSING_OUTCOMES = {"done", "refused"}


@dataclass(frozen=True, slots=True)
class KnownScenario:
    """A scenario from the known failure ``name``.

    ``procedure_replays`` holds one test case per procedure, starting with ovnswap's own procedure (``guarded``).
    """

    name: str
    verb: str
    procedure_replays: tuple[ProcedureReplay, ...]


def find_default_corpus() -> Path | None:
    """Return the directory of known failures below the current directory, or else the bundled one, or else None."""
    local = Path("scenarios/corpus")
    directory = local if local.is_dir() else shipped_path("scenarios/corpus")
    return directory if directory.is_dir() else None


def load_corpus(directory: Path) -> tuple[CorpusEntry, ...]:
    """Load a corpus. Raise :class:`BadInput` if it is missing or empty, or if one of its files is invalid."""
    if not directory.is_dir():
        raise BadInput(
            f"--corpus {directory} is not a directory",
            todo="pass a directory of known failures, such as scenarios/corpus",
        )
    entries = corpus.load(directory)
    if not entries:
        raise BadInput(
            f"no known failures found in --corpus {directory}",
            todo="pass a directory of known failures, such as scenarios/corpus",
        )
    return entries


def known_scenarios(entries: Sequence[CorpusEntry], verb: str) -> list[KnownScenario]:
    """Return the distinct scenarios for the operation ``verb`` that ovnswap's own procedure is expected to pass."""
    scenarios: dict[tuple[Case, ...], KnownScenario] = {}
    for entry in entries:
        for replay in entry.replays:
            unmutated = (
                attempt
                for attempt in replay.procedure_replays
                if not attempt.case.mutation and attempt.case.request.given is None
            )
            tries = sorted(unmutated, key=lambda attempt: attempt.procedure != ProcedureName.GUARDED)
            if (
                not tries
                or tries[0].procedure != ProcedureName.GUARDED
                or not set(tries[0].expected_outcomes) <= PASSING_OUTCOMES
            ):
                continue
            case = tries[0].case
            if case.request.verb == verb:
                key = tuple(replace(attempt.case, request=tries[0].case.request) for attempt in tries)
                scenarios.setdefault(key, KnownScenario(entry.name, verb, tuple(tries)))
    return list(scenarios.values())


def generate_corpus_cases(
    subject: Subject, scenarios: Sequence[KnownScenario], profiles: Sequence[Versions]
) -> Iterator[tuple[ClusterVariant, Case]]:
    """Yield one test case, with its cluster, for each distinct scenario that applies to the procedure ``subject``.

    ``profiles`` lists the version combinations to test. If they all have the same Kubernetes, Kube-OVN or OVS version,
    that version replaces the one in the scenario.
    """
    seen: set[Case] = set()
    # If the procedure comes from a file and its cluster is given, use only the scenarios with that many members.
    sizes = (subject.base.members,) if subject.file and subject.base.nodes else subject.member_counts
    releases = {name: {getattr(row, name) for row in profiles} for name in ("kubernetes", "kube_ovn", "ovs")}
    fixed_versions = {name: next(iter(values)) for name, values in releases.items() if len(values) == 1}
    for scenario in scenarios:
        case = scenario.procedure_replays[0].case
        spec = replace(
            with_installation_settings(subject.base, case.spec), versions=replace(case.spec.versions, **fixed_versions)
        )
        if sizes and spec.members not in sizes:
            continue
        if spec.versions not in select_export_profiles(subject, (spec.versions, *profiles)):
            spec = replace(spec, versions=replace(spec.versions, kubernetes=profiles[0].kubernetes))
        blank = replace(
            case, request=PlanRequest(ProcedureName.GUARDED, scenario.verb, ""), spec=spec, planned_faults=()
        )
        blank = replace(blank, max_stall=subject.max_stall)
        try:
            with closing(open_lab(blank)) as lab:
                view = lab.view()
                request = subject.bind(view, case.request.node)
                reference = scenario.procedure_replays[
                    0 if is_guarded(request.procedure) and request.given is None else -1
                ].case
                plan, reference_plan = (
                    build_plan(plan_request, view, lambda name: None) for plan_request in (request, reference.request)
                )
                planned_faults = tuple(
                    translate_fault(fault, reference_plan, plan) for fault in reference.planned_faults
                )
                new_case = replace(
                    blank,
                    request=request,
                    planned_faults=planned_faults,
                    seed=reference.seed,
                    pace=reference.pace,
                    moved=reference.moved,
                )
                new_case = replace(new_case, export=subject.bind_export(view, case.request.node, blank))
        except BadInput:  # The procedure does not apply to this cluster.
            continue
        if new_case not in seen:
            seen.add(new_case)
            first = view.labelled()[0].name == case.request.node
            part = (
                NEW
                if scenario.verb == PlanVerb.ADD
                else FOLLOWER
                if not first
                else FIRST
                if new_case.moved
                else FIRST_LEADS
            )
            shape = ClusterVariant(spec.members, part, new_case.moved, spec.versions, scenario.name)
            yield replace(shape, base=with_installation_settings(subject.base, DEFAULT_SPEC)), new_case


def translate_fault(planned_fault: PlannedFault, original_plan: Plan, plan: Plan) -> PlannedFault:
    """Return ``planned_fault`` moved from its step in ``original_plan`` to the corresponding step in ``plan``.

    Use the same step if ``plan`` has it. Otherwise, use the step that is equally far through ``plan``, as a fraction of
    its length. A fault before the first step stays there.
    """
    if planned_fault.step == 1 and planned_fault.position is Position.BEFORE:
        return planned_fault
    steps = mutations.make_step_keys(original_plan)
    key = steps[planned_fault.step - 1] if planned_fault.step <= len(steps) else ""
    names = mutations.make_step_keys(plan)
    if key in names:
        return replace(planned_fault, step=names.index(key) + 1)
    share = (planned_fault.step - 1) / max(1, len(steps) - 1)
    return replace(planned_fault, step=1 + round(min(1.0, share) * (len(names) - 1)))

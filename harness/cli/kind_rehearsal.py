"""``ovnswap rehearse --backend kind``: run a few cases on real pods, next to the simulator's predictions."""

import os
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace

import click
from click.core import ParameterSource

from harness import executors
from harness.errors import BadInput, ExitCode
from harness.rehearsal import campaign, receipt
from harness.rehearsal.comparison import (
    Comparison,
    ComparisonListener,
    Prediction,
    choose_riskiest,
    compare_cases,
    list_candidates,
    list_required_nodes,
    predict,
    simulate_steps,
)
from harness.rehearsal.faults.initial import INITIAL_FAULTS, OLD_FILES
from harness.report.rehearsal.comparison import (
    INCONCLUSIVE,
    ComparisonReport,
    comparison_data,
    comparison_lines,
    describe_case,
    describe_result,
)
from harness.util.durations import format_rough_duration
lazy from harness.cli.interrupts import protect_cleanup
lazy from harness.cli.options.values import is_option_set
lazy from harness.cli.output import print_message, write_with_fallback
lazy from harness.cli.rehearsal_output import RehearseOptions, live_events
lazy from harness.cluster import ClusterView, Versions
lazy from harness.cluster.faults import FaultKind
lazy from harness.cluster.procedure_names import PlanVerb, ProcedureName
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.executors.kind import host, installation, lab_script, lifecycle
lazy from harness.executors.kind.faults import SUPPORTED_FAULTS
lazy from harness.executors.kind.lab_script import MAX_NODES
lazy from harness.rehearsal.campaign import RehearsalRequest
lazy from harness.rehearsal.case import Case, PlannedFault, Position
lazy from harness.rehearsal.control_run import Controls
lazy from harness.rehearsal.depth import Depth
lazy from harness.rehearsal.faults.catalogue import NODE_ROLES, NamedFault, get_fault
lazy from harness.rehearsal.verdict import Verdict
lazy from harness.report import json_data
lazy from harness.report.wording import format_count
lazy from harness.runner.recorder import RunRecorder

BACKEND = "kind"

CLUSTER_SECONDS = 180.0
"""The time allowed in the estimate for creating and deleting the cluster."""
INSTALL_SECONDS = 150.0
"""The time allowed in the estimate for installing ovn-central before each case."""
SLOWDOWN = 1.5
"""The factor by which the estimate expects a real run to take longer than the simulated one."""

UNSUPPORTED_INITIAL_FAULTS = ("node-deleted", "new-address", "retried-write", OLD_FILES)
"""The initial faults that only work with the simulated Kubernetes."""

EXIT_CODES = {
    receipt.INCOMPLETE: ExitCode.OK,
    receipt.FAILED: ExitCode.FAILED,
    INCONCLUSIVE: ExitCode.INCONCLUSIVE,
}

USE_OTHER_BACKEND = "use --backend sim or ovsdb"


def run(request: RehearsalRequest, options: RehearseOptions, *, keep: bool) -> ExitCode:
    """Run the rehearsal, print the result and return the exit code.

    ``request.case`` includes the faults of ``--at``. Everything that can be checked without a cluster is checked
    before the cluster is created.
    """
    _validate_options(options)
    _validate_case(request.case)
    fault_types = _select_fault_types(request)
    campaign.check_plan(replace(request, case=replace(request.case, planned_faults=())))
    executors.require(BACKEND)
    control_planes = lifecycle.choose_control_planes(print_message)
    predictions = _choose_cases(request, options, fault_types, control_planes)
    is_release_requested = _is_release_requested(options)  # The next line sets LAB_RELEASE even without a request.
    with lifecycle.set_variables(_select_chart_release(request.case.spec)):
        chosen = installation.choose_installation(is_release_optional=not is_release_requested)
        print_message(f"on: {BACKEND} (lab with real pods), with {chosen}")
        _announce(predictions)
        settings = lifecycle.ClusterSettings(keep=keep, chart_version=chosen.version, protect_cleanup=protect_cleanup)
        with (
            lifecycle.set_variables({lab_script.INSTALL_VARIABLE: chosen.install}),
            lifecycle.provide(settings, control_planes, print_message),
        ):
            return _run_cases(request, options, predictions, chosen)


# -- Validation --


def _validate_options(options: RehearseOptions) -> None:
    unsupported = {
        "--report": options.report,
        "--jobs": options.jobs,
        "--time-budget": options.time_budget,
        "--depth": options.depth is not Depth.FULL,
        "--replay-schedule": options.replay_schedule,
        "--pairs": options.pairs,
    }
    for name, value in unsupported.items():
        if value:
            raise BadInput(f"{name} is not supported with --backend kind", todo="remove it, or use --backend sim")
    if options.is_one_run and options.runs:
        raise BadInput("--runs cannot be combined with --at or --no-faults on kind", todo="remove one of them")
    if not options.is_one_run and not options.runs:
        raise BadInput(
            "a full rehearsal would take weeks on kind",
            todo="run the riskiest cases with --runs N, or one case with --at or --no-faults",
        )


def _validate_case(case: Case) -> None:
    if case.request.procedure == ProcedureName.RUNBOOK:
        raise BadInput("a runbook cannot be rehearsed on kind", todo=USE_OTHER_BACKEND)
    if case.request.verb == PlanVerb.RESTORE:
        why = "the backup belongs to another installation"
        raise BadInput("a restore cannot be rehearsed on kind", why=why, todo=USE_OTHER_BACKEND)
    if (required := len(list_required_nodes(case))) > MAX_NODES:
        problem = f"the kind cluster has only {MAX_NODES} nodes, but this rehearsal requires {required}"
        raise BadInput(problem, todo=USE_OTHER_BACKEND)
    if case.spec.deleted:
        why = f"the Node object of {case.spec.deleted[0]} is deleted"
        raise BadInput("kind cannot reproduce this cluster", why=why, todo=USE_OTHER_BACKEND)
    for name, node in case.spec.begin:
        if name in UNSUPPORTED_INITIAL_FAULTS or not INITIAL_FAULTS[name].kinds <= SUPPORTED_FAULTS:
            raise BadInput(f"kind cannot inject the initial fault {name}@{node}", todo="use --backend sim")
    for fault in case.planned_faults:
        _validate_fault(fault, case.spec)


def _validate_fault(fault: PlannedFault, spec: ClusterSpec) -> None:
    if not get_fault(fault.fault_name).kinds <= SUPPORTED_FAULTS:
        raise BadInput(f"kind cannot inject {fault.fault_name}", todo="choose another fault, or use --backend sim")
    if fault.position is Position.ELECTED:
        raise BadInput(f"--at {fault}: kind cannot inject a fault at an election", todo="choose another position")
    if fault.node and fault.node not in (*spec.node_names(), *NODE_ROLES):
        todo = f"choose a node ({', '.join(spec.node_names())}) or a role, such as nb-leader"
        raise BadInput(f"--at {fault}: node {fault.node} not found", todo=todo)


def _select_fault_types(request: RehearsalRequest) -> list[NamedFault]:
    unsupported = [fault.name for fault in request.faults if not fault.kinds <= SUPPORTED_FAULTS]
    if unsupported and request.has_explicit_faults:
        raise BadInput(f"kind cannot inject {', '.join(unsupported)}", todo="select other faults, or use --backend sim")
    return [fault for fault in request.faults if fault.name not in unsupported]


# -- Choosing the cases --


def _choose_cases(
    request: RehearsalRequest, options: RehearseOptions, fault_types: Sequence[NamedFault], control_planes: int
) -> list[Prediction]:
    """Return the predictions for the cases to run. Raises :class:`BadInput` if a case is not worth running."""
    case = request.case
    # The control planes are the first nodes. Unless there are three, stopping one makes the API server unavailable.
    is_redundant = control_planes >= lifecycle.REDUNDANT_CONTROL_PLANES
    critical_nodes = [] if is_redundant else list_required_nodes(case)[:control_planes]

    def stops_api_server(kinds: frozenset[FaultKind], nodes: Sequence[str]) -> bool:
        return bool(kinds & lifecycle.NODE_STOPPING_FAULTS) and any(node in critical_nodes for node in nodes)

    def is_allowed(fault: PlannedFault) -> bool:
        return not stops_api_server(get_fault(fault.fault_name).kinds, [fault.node])

    if options.runs:
        candidates = list_candidates(case, fault_types, options.runs, is_allowed)
        print_message(f"simulating {format_count(len(candidates), 'case')} to find the riskiest")
        predictions = choose_riskiest(candidates, options.runs)
    else:
        predictions = [_predict_single_case(case)]
    if not predictions:
        raise BadInput("none of the simulated faults had an effect", todo="select other faults, or use --at")
    injected = [fault for prediction in predictions for fault in prediction.injected]
    if any(stops_api_server(frozenset({fault.kind}), fault.nodes) for fault in injected):
        raise BadInput(
            f"the fault would stop {' or '.join(critical_nodes)}, and with it the lab's API server",
            why=f"the kind cluster has {format_count(control_planes, 'control plane')}",
            todo=f"choose another node, or use three control planes, which requires: {host.RAISE_LIMITS_COMMAND}",
        )
    return predictions


def _predict_single_case(case: Case) -> Prediction:
    step_count = len(simulate_steps(case))
    for fault in case.planned_faults:
        if not 1 <= fault.step <= step_count:
            todo = f"choose a step from 1 to {step_count}"
            raise BadInput(f"--at {fault}: the plan has no step {fault.step}", todo=todo)
    prediction = predict(case, Controls())
    if prediction.summary.verdict is Verdict.VOID:
        raise BadInput("the fault had no effect in the simulator", todo="choose another step, position or node")
    return prediction


def _announce(predictions: Sequence[Prediction]) -> None:
    seconds = CLUSTER_SECONDS + sum(INSTALL_SECONDS + SLOWDOWN * prediction.seconds for prediction in predictions)
    print_message(
        f"expected time: about {format_rough_duration(seconds)} for {format_count(len(predictions), 'case')}, "
        "plus the time to download or build images"
    )
    for number, prediction in enumerate(predictions, 1):
        print_message(f"  {number}. {describe_case(prediction.summary.case)}")


def _is_release_requested(options: RehearseOptions) -> bool:
    """Return whether the user has asked for a Kube-OVN release, which the offline image must then not replace."""
    if os.environ.get("LAB_RELEASE"):
        return True
    context = click.get_current_context()
    # A replay command names the simulator's releases, even if it repeats a run with the offline image.
    is_replay = options.is_one_run and context.get_parameter_source("kubernetes") is ParameterSource.COMMANDLINE
    return is_option_set(context, "kube_ovn") and not is_replay


def _select_chart_release(spec: ClusterSpec) -> dict[str, str]:
    """Return the variable that selects the rehearsed Kube-OVN release, unless the user has chosen what to install."""
    has_local_chart = (os.environ.get("LAB_CHART") or "v1") not in ("v1", "v2")
    if has_local_chart or os.environ.get("LAB_RELEASE") or os.environ.get("LAB_IMAGE"):
        return {}
    return {"LAB_RELEASE": spec.versions.kube_ovn}


# -- Running the cases --


class _Progress(ComparisonListener):
    """Prints the progress of the runs, and remembers the lab's node names and releases for the report."""

    def __init__(self, total: int, *, is_emulated: bool) -> None:
        self._total = total
        self._is_emulated = is_emulated
        self.node_names: dict[str, str] = {}
        self.releases = ""
        self.versions: Versions | None = None

    def start_case(self, number: int, case: Case) -> None:
        print_message(f"case {number} of {self._total}: {describe_case(case)}; installing ovn-central")

    def use_lab(self, names: Mapping[str, str], view: ClusterView) -> None:
        self.node_names.update(names)
        self.versions = versions = view.versions
        kubernetes = ".".join(map(str, versions.kubernetes))
        product = "emulated Kube-OVN" if self._is_emulated else "Kube-OVN"
        self.releases = (
            f"; Kubernetes {kubernetes}, {product} {versions.kube_ovn or 'unknown'}, OVS {versions.ovs or 'unknown'}"
        )

    def record_run(self) -> AbstractContextManager[RunRecorder | None]:
        return live_events(BACKEND)


def _run_cases(
    request: RehearsalRequest,
    options: RehearseOptions,
    predictions: Sequence[Prediction],
    chosen: installation.KindInstallation,
) -> ExitCode:
    """Run the cases in the existing cluster, and print the report. After Ctrl-C, it covers the finished cases."""
    requested = request.case.spec
    spec = ClusterSpec(
        members=requested.members,
        spares=MAX_NODES - requested.members,
        versions=requested.versions,
        version_compatibility=requested.version_compatibility,
    )
    progress = _Progress(len(predictions), is_emulated=chosen.install == lab_script.OFFLINE)
    is_interrupted = False
    comparisons: list[Comparison] = []
    try:
        for comparison in compare_cases(predictions, lambda: executors.create(BACKEND, spec), progress):
            comparisons.append(comparison)
            print_message(f"case {len(comparisons)} of {len(predictions)}: {describe_result(comparison)}")
    except KeyboardInterrupt:
        is_interrupted = True
    report = ComparisonReport(
        BACKEND,
        f"{chosen}{progress.releases}",
        progress.node_names,
        len(predictions),
        comparisons,
        request.replay_arguments,
        versions=progress.versions,
    )
    if options.form == "json":
        write_with_fallback(json_data.dump(comparison_data(report)), options.path)
    else:
        write_with_fallback("\n".join(comparison_lines(report, details=options.details)), options.path, folds=True)
    return ExitCode.INTERRUPTED if is_interrupted else EXIT_CODES[report.verdict]

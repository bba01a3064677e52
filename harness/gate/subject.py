"""The procedure that the gate tests (the subject), and its plan for a given cluster.

The subject comes from a file, or is a built-in or Python procedure that is selected by name.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace

from harness.cluster import ClusterView, Versions
from harness.cluster.omitted_workers import list_omitted_objects
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.emulator.stubs import Stub, get_stubs, use_stubs
from harness.errors import BadInput
from harness.gate.baselines.case_mapping import ClusterChange
from harness.gate.cluster_matrix import (
    DEFAULT_SPEC,
    FIRST_LEADS,
    NEW,
    VERSION_PROFILES,
    ClusterVariant,
    cluster_variants,
    find_target_node,
    node_role,
    with_installation_settings,
)
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.plan import Plan, is_guarded, is_python_procedure
from harness.procedures.planning.validation import find_permanent_refusals
from harness.procedures.request import PlanRequest, build_plan, build_reference_plan
from harness.rehearsal import rebind, workers
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.runbooks import lint, reader
from harness.runbooks.execution.exports.text import ExportedText
from harness.runbooks.formats.exported_plans import is_export
from harness.runbooks.formats.source_file import decode
from harness.runbooks.infer_cluster import InferredCluster
from harness.runbooks.lint import LintFinding
from harness.runbooks.runbook import Runbook, RunbookStep
from harness.runbooks.stated_nodes import apply_stated_size

BUILT_IN_NAME = re.compile(r"(guarded|documented)(?::(remove|add|replace))?")
OPERATIONS_BY_PROCEDURE = {"guarded": ("remove", "add", "replace"), "documented": ("remove", "add", "replace")}
_PLACEHOLDER_REQUEST = PlanRequest(ProcedureName.GUARDED, PlanVerb.REMOVE, "")
KUBECTL_SECONDS = 0.5
"""The minimum duration of a runbook command in simulated seconds, which models kubectl's connection and round trip."""


def match_built_in_procedures(text: str) -> list[tuple[str, str]]:
    """Return the built-in (procedure, operation) pairs that match a name such as ``guarded`` or ``documented:add``."""
    match = BUILT_IN_NAME.fullmatch(text)
    if match is None:
        return []
    return [(match[1], verb) for verb in OPERATIONS_BY_PROCEDURE[match[1]] if match[2] in (None, verb)]


@dataclass(slots=True)
class Subject:
    """A procedure under test.

    Attributes:
        label: The display name.
        file: The file that contains the procedure, or "" for a procedure that is selected by name.
        line: The line on which the procedure starts, or 0 if there is no file.
        data: The content of the file.
        node: The target node, if the user or the runbook names one.
        member_counts: The initial member counts to test.
        is_cluster_specific: Whether the runbook applies only to ``node`` in the cluster ``base``.
        base: The cluster to test on if it has nodes. Otherwise, it only provides the installation settings.
        cluster_files: The files that describe ``base``.
    """

    label: str
    verb: str
    procedure: str = ""
    file: str = ""
    line: int = 0
    data: bytes = b""
    node: str = ""
    member_counts: tuple[int, ...] = ()
    is_cluster_specific: bool = False
    base: ClusterSpec = DEFAULT_SPEC
    cluster_files: tuple[str, ...] = ()
    first_untestable_line: int = 0
    """The first line from which the file cannot be tested, or 0 if the whole file can be tested."""
    runs_in_lab: bool = False
    """Whether the runbook has lines that lint cannot simulate, but that a lab may be able to execute."""
    arguments: tuple[str, ...] = ()
    """The command-line arguments of a program."""
    example_cluster: InferredCluster | None = None
    """The cluster inferred from the file's node names, if these are only examples and the procedure is generic."""
    function: PythonProcedure | None = None
    """The code of a Python procedure."""
    saved_plan: tuple[Plan, tuple[int, ...]] | None = None
    """The plan in a JSON or YAML file, and the line of each step."""
    runs_export: bool = False
    """Whether the file is an export whose text is executed, instead of its steps."""
    _plan_cache: dict[tuple[ClusterVariant, int | None], Case] = field(default_factory=dict)
    accept_stall: bool = False
    """Whether the gate's command line allows a temporary quorum loss. The gated file cannot allow it."""
    _stubs: tuple[Stub, ...] = field(default_factory=get_stubs)
    stated_members: int = 0
    """The size that the user has stated, if it applies to a cluster whose node names come from the file. Else 0."""
    max_stall: float | None = None
    """The longest write stall that the user accepts without a fault, in seconds, or None for the default limit."""
    substitution: str = ""
    """The reason why a program is tested with nodes that the gate fills in, instead of as written, or ""."""
    new_nodes: tuple[str, ...] = ()
    """The new nodes that the user has stated for a program, as ``NAME`` or ``NAME=ADDRESS``."""
    stated_options: tuple[tuple[str, ...], ...] = ()
    """The options that a replay command can omit, because ovnswap.toml supplies them."""
    cluster_change: ClusterChange | None = None
    """For the base of a pull request, the difference between the stated clusters of both commits, if any."""
    first_case: Case | None = None
    """The fault-free case of a program if ``rehearse`` has selected it. Otherwise, the gate infers its cluster."""
    replay_arguments: ReplayArguments | None = None
    """The arguments with which ``rehearse`` has selected ``first_case``."""

    @classmethod
    def program(cls, name: str, data: bytes, base: ClusterSpec, arguments: tuple[str, ...]) -> Subject:
        """Return the subject for a program that is run unmodified."""
        return cls(name, "run", "script", name, 1, data, base=base, arguments=arguments)

    @property
    def is_plan(self) -> bool:
        """Whether the subject is a plan or an export of one, so that faults are injected at its steps."""
        return not self.file or self.saved_plan is not None or is_export(self.data)

    @property
    def stubs(self) -> tuple[Stub, ...]:
        """The stubbed programs. They do not apply to a plan."""
        return () if self.is_plan else self._stubs

    @property
    def shares_file(self) -> bool:
        """Whether the file also contains other procedures."""
        return bool(self.file) and self.label != self.file

    def select_clusters(self, profiles: Sequence[Versions] = VERSION_PROFILES) -> list[ClusterVariant]:
        """Return the clusters on which to test the procedure.

        A runbook for a specific node and cluster is tested only on that cluster, in two variants. In one, the first
        node of NODE_IPS is the leader. In the other, a different member is.
        """
        variants: list[ClusterVariant] = []
        if not self.is_cluster_specific:
            for shape in cluster_variants(self.verb, self.member_counts, profiles, self.base):
                variants.append(shape)
                if self.example_cluster is not None and self.example_cluster.spec.members == shape.members:
                    # Prefer the example nodes that the file names, if its target node has the role to be tested.
                    example_variant = replace(shape, base=self.example_cluster.spec)
                    if (
                        shape.target_role == NEW
                        or node_role(self.example_cluster.node, self.view(example_variant)) == shape.target_role
                    ):
                        variants[-1] = example_variant
            return variants
        for other_member_leads in (False, True)[: self.base.members]:
            shape = ClusterVariant(self.base.members, NEW, other_member_leads, profiles[0], base=self.base)
            variants.append(
                shape
                if self.verb == PlanVerb.ADD
                else replace(shape, target_role=node_role(self.node, self.view(shape)))
            )
        other_versions = [
            replace(variants[row % len(variants)], versions=versions) for row, versions in enumerate(profiles[1:], 1)
        ]
        return [*variants, *other_versions]

    def case(self, variant: ClusterVariant, seed: int | None = None, pace: float = 0.0) -> Case:
        """Return the test case for the cluster variant ``variant``.

        Raise :class:`BadInput` if the procedure does not apply to that cluster.
        """
        if (variant, seed) not in self._plan_cache:
            blank = Case(_PLACEHOLDER_REQUEST, variant.spec, seed=seed, moved=variant.has_moved_leader)
            # A runbook can name any worker, but the gate selects the nodes of a plan.
            spec = workers.omit_workers(blank.spec) if self.is_plan else blank.spec
            with closing(open_lab(replace(blank, spec=spec))) as lab:
                view = lab.view()
                node = self.node if self.is_cluster_specific and variant.base.nodes else find_target_node(variant, view)
                if self.example_cluster is not None and variant.base == self.example_cluster.spec:
                    node = self.example_cluster.node
                request = self.bind(view, node)
                build_plan(request, view, lab.files)
            self._plan_cache[variant, seed] = replace(
                blank, request=request, export=self.bind_export(view, node, blank)
            )
        case = self._plan_cache[variant, seed]
        if case.request.procedure == ProcedureName.RUNBOOK:
            pace = max(pace, KUBECTL_SECONDS)
        return replace(case, pace=pace, max_stall=self.max_stall)

    def to_own_cluster(self, case: Case) -> Case:
        """Return another version's ``case`` on the cluster that is stated for this version, if that is possible."""
        return case if self.cluster_change is None else self.cluster_change.translate(case)

    def plan(self, variant: ClusterVariant) -> tuple[Plan, ClusterView]:
        """Return the plan for the cluster variant ``variant``, and the cluster view that the plan is based on."""
        case = self.case(variant)
        with closing(open_lab(case)) as lab:
            view = lab.view()
            # A runbook is linted against this view, and can name any worker.
            return build_plan(case.request, view, lab.files), list_omitted_objects(view)

    def causes_refusal(self, variant: ClusterVariant) -> bool:
        """Return whether the user's Python procedure is itself the reason why its plan is refused on ``variant``.

        That is the case if the preflight checks allow ovnswap's own procedure on the same cluster.
        """
        case = self.case(variant)
        if not is_python_procedure(case.request.procedure):
            return False
        with closing(open_lab(case)) as lab:
            view = lab.view()
            is_refused = bool(build_plan(case.request, view, lab.files).refusals)
            return is_refused and not build_reference_plan(case.request, view, lab.files).refusals

    def to_runbook(self, variant: ClusterVariant) -> tuple[Runbook, ClusterView]:
        """Return the procedure as a runbook that can be linted, and the view of the cluster ``variant``.

        If the procedure has no file, step numbers serve as line numbers.
        """
        plan, view = self.plan(variant)
        if not self.file:
            return plan_to_runbook(plan, view, self.label), view
        saved = self.saved_plan or reader.read_saved_plan(self.data, self.file)
        return (plan_to_runbook(plan, view, self.file, saved[1]) if saved else self.read(view, plan.target.node)), view

    def findings(self, variant: ClusterVariant) -> list[LintFinding]:
        """Lint the procedure against the test cluster that ``variant`` describes."""
        return list(lint.lint(*self.to_runbook(variant)))

    @property
    def default_cluster(self) -> ClusterVariant:
        """A default cluster against which the file can be parsed."""
        return ClusterVariant(
            self.member_counts[0] if self.member_counts else 3, FIRST_LEADS, False, VERSION_PROFILES[0], base=self.base
        )

    @staticmethod
    def view(variant: ClusterVariant) -> ClusterView:
        """Return the initial view of the test cluster that ``variant`` describes."""
        with closing(open_lab(Case(_PLACEHOLDER_REQUEST, variant.spec, moved=variant.has_moved_leader))) as lab:
            return lab.view()

    def read(self, view: ClusterView, node: str) -> Runbook:
        """Parse the file's procedure for the target ``node`` in the cluster ``view``.

        Raise :class:`BadInput` if it cannot be parsed.
        """
        view = list_omitted_objects(view)  # The view can come from the lab of another procedure.
        is_user_cluster = bool(self.cluster_files) and {member.name for member in view.nodes} == set(
            self.base.node_names()
        )
        with use_stubs(self._stubs):  # A baseline may have other stubs than the procedure under test.
            procedures = reader.read_runbook(self.data, self.file, view, node, lab=not is_user_cluster, verb=self.verb)
        return next(procedure for procedure in procedures if (procedure.verb, procedure.line) == (self.verb, self.line))

    def bind(self, view: ClusterView, node: str) -> PlanRequest:
        """Return the request to run this procedure on ``node`` in the cluster ``view``.

        Raise :class:`BadInput` if the procedure does not apply there.
        """
        if self.procedure:
            spare = _find_spare_node(view) if self.verb == PlanVerb.REPLACE else ""
            return PlanRequest(self.procedure, self.verb, node, spare, self.accept_stall, function=self.function)
        saved = self.saved_plan or reader.read_saved_plan(self.data, self.file)
        if saved is None:
            return PlanRequest.from_fixed_plan(self.read(view, node).simulated_plan())
        return request_for_plan(translate_plan(saved[0], view, node), view)

    def bind_export(self, view: ClusterView, node: str, case: Case) -> ExportedText | None:
        """Return the text to execute for ``node`` in the cluster ``view`` of ``case``, or None to execute the steps."""
        saved = reader.read_saved_plan(self.data, self.file) if self.runs_export else None
        if saved is None:
            return None
        plan = translate_plan(saved[0], view, node)
        return ExportedText(self.file, decode(self.data, self.file), *saved, plan, case.spec.members)

    def without_export(self) -> Subject:
        """Return a copy that executes the steps of an export instead of its text."""
        return replace(self, runs_export=False, _plan_cache={})


def _find_spare_node(view: ClusterView) -> str:
    return next((node.name for node in view.nodes if node not in view.labelled()), "")


def translate_plan(plan: Plan, view: ClusterView, node: str) -> Plan:
    """Translate a plan from another cluster to ``node`` in ``view``. Raise :class:`BadInput` if it does not apply."""
    old, new = (
        "" if plan.verb == PlanVerb.ADD else node,
        _find_spare_node(view) if plan.verb == PlanVerb.REPLACE else node,
    )
    return rebind.translate(plan, view, old, new)


def request_for_plan(plan: Plan, view: ClusterView) -> PlanRequest:
    """Return a request that models how an operator would use ``plan`` on the cluster in ``view``.

    If ``ovnswap plan`` generates the same plan, the operator can generate a new plan after an interruption, and the
    request does so too. Any other plan can only be rerun unchanged.
    """
    request = PlanRequest.from_plan(plan)
    try:
        is_regenerated = build_plan(request, view, lambda name: None).digest == plan.digest
    except BadInput:
        is_regenerated = False
    return request if is_regenerated else PlanRequest.from_fixed_plan(plan)


def plan_to_runbook(plan: Plan, view: ClusterView, name: str, lines: Sequence[int] = ()) -> Runbook:
    """Convert a plan to a runbook that lint can check.

    ``lines`` gives the source line of each step. If it does not have one entry per step, the step numbers are used.
    """
    lines = lines if len(lines) == len(plan.steps) else range(1, len(plan.steps) + 1)
    steps = tuple(RunbookStep(step, line, step.title) for step, line in zip(plan.steps, lines, strict=True))
    node = view.node(plan.target.node)
    assert node is not None, "the plan's target node must exist in the cluster"
    exported = plan if is_guarded(plan.procedure) else None
    return Runbook(name, plan.verb, lines[0] if lines else 0, node, steps, (), exported)


def built_in_subjects(
    text: str, sizes: tuple[int, ...] = (), base: ClusterSpec = DEFAULT_SPEC, cluster_files: tuple[str, ...] = ()
) -> list[Subject]:
    """Return one procedure to test for each operation that the built-in name ``text`` selects.

    For example, ``guarded`` selects remove, add and replace, and ``documented:remove`` selects only remove. If ``base``
    has nodes, it is the cluster to test on, and ``cluster_files`` lists the files that describe it.
    """
    matches = match_built_in_procedures(text)
    return [
        Subject(f"{name}:{verb}", verb, name, member_counts=sizes, base=base, cluster_files=cluster_files)
        for name, verb in matches
    ]


def subject_from_function(
    function: PythonProcedure, verb: str, sizes: tuple[int, ...], base: ClusterSpec, cluster_files: tuple[str, ...]
) -> Subject:
    """Wrap a user's Python procedure for testing. Import it now, so that errors are reported before the first run."""
    verb = function.resolve_verb(verb)
    function.accepts_options(verb)
    return Subject(
        str(function),
        verb,
        str(function),
        member_counts=sizes,
        base=base,
        cluster_files=cluster_files,
        function=function,
    )


def subject_from_saved_plan(
    plan: Plan, data: bytes, name: str, base: ClusterSpec, cluster_files: tuple[str, ...]
) -> Subject:
    """Wrap a saved plan for testing. ``data`` is the JSON or YAML from which ``plan`` was read.

    Raise :class:`BadInput` if the plan was refused when it was saved, or if the gate does not support its operation.
    """
    if refusals := find_permanent_refusals(plan):
        check = refusals[0]
        why = f"{check.id}: {check.seen}"
        raise BadInput(f"{name} was refused when it was saved", why=why, todo="fix the problem, then plan again")
    if plan.verb not in (*OPERATIONS_BY_PROCEDURE["guarded"], PlanVerb.REPAIR):
        raise BadInput(
            f"the gate cannot evaluate a saved {plan.verb} plan", todo=f"run ovnswap rehearse {name} instead"
        )
    numbered = enumerate(data.splitlines(), 1)
    lines = tuple(number for number, line in numbered if re.match(rb'[\s-]*"?step"?: *"?[A-Z]\w*"?,?\s*$', line))
    lines = lines if len(lines) == len(plan.steps) else (1,) * len(plan.steps)
    stored, sizes = (replace(plan, bound=None), lines), (rebind.initial_member_count(plan),)
    return Subject(
        name,
        plan.verb,
        "",
        name,
        min(lines, default=1),
        data,
        "",
        sizes,
        base=base,
        cluster_files=cluster_files,
        saved_plan=stored,
    )


def subjects_from_file(
    data: bytes,
    name: str,
    node: str = "",
    verb: str = "",
    sizes: tuple[int, ...] = (),
    base: ClusterSpec = DEFAULT_SPEC,
    cluster_files: tuple[str, ...] = (),
) -> list[Subject]:
    """Return a subject for each procedure in a file that performs the operation ``verb``, such as ``remove``.

    If ``base`` has nodes, the procedures are tested on that cluster. ``cluster_files`` lists the files that describe
    it. Raise :class:`BadInput` if the file is not a runbook, has no matching procedure or has a line that cannot be
    parsed.
    """
    saved = reader.read_saved_plan(data, name)
    if saved is not None:
        plan, lines = saved
        members = (rebind.initial_member_count(plan),)
        subjects = [
            Subject(
                name,
                plan.verb,
                "",
                name,
                lines[0] if lines else 1,
                data,
                "",
                members,
                base=base,
                cluster_files=cluster_files,
                runs_export=True,
            )
        ]
    else:
        subjects = list(
            _subjects_from_runbook(
                Subject(name, verb, file=name, data=data, member_counts=sizes, base=base, cluster_files=cluster_files),
                node,
            )
        )
    chosen = [subject for subject in subjects if verb in ("", "all", subject.verb)]
    if not chosen:
        raise BadInput(f"{name} has no procedure to {verb} a node", todo="omit --verb")
    return chosen


def _subjects_from_runbook(file: Subject, node: str) -> Iterator[Subject]:
    """Yield a :class:`Subject` for each procedure in the runbook ``file``.

    Each procedure is parsed immediately, so that errors are reported before the first run.
    """
    written = reader.infer_clusters(file.data, file.file, file.verb)
    for inferred in written:
        label = f"{file.file}: {inferred.verb}" if len(written) > 1 else file.file
        subject = replace(file, label=label, verb=inferred.verb, line=inferred.line, _plan_cache={})
        if file.base.nodes:
            subject.node = node or (inferred.node if inferred.has_named_target else "")
        elif inferred.is_cluster_specific and (not file.member_counts or inferred.verb == PlanVerb.REPLACE):
            subject.base, subject.node = inferred.spec, node or inferred.node
            if file.member_counts not in ((), (inferred.spec.members,)):
                subject.stated_members = file.member_counts[0]
                subject.base = apply_stated_size(
                    inferred, subject.stated_members, decode(file.data, file.file), file.file
                )
            subject.member_counts = (subject.base.members,)
        else:
            subject.base = with_installation_settings(inferred.spec, DEFAULT_SPEC)
            subject.example_cluster = inferred if inferred.spec.nodes and not file.member_counts else None
            size = inferred.spec.members
            if inferred.spec.nodes and size >= 5 and file.member_counts in ((), (size,)):
                # The runbook may rely on tolerating two failures, so it must not be scaled down to three members.
                subject.example_cluster, subject.member_counts = inferred, (size,)
        subject.is_cluster_specific = bool(subject.node)
        if subject.is_cluster_specific and subject.node not in subject.base.node_names():
            seen = (
                f"{file.file}:{inferred.line}: the procedure's target node {subject.node} was not found in the cluster"
            )
            raise BadInput(seen, todo=f"pass --node with one of: {', '.join(subject.base.node_names())}")
        view = subject.view(subject.default_cluster)
        procedure = subject.read(view, subject.node or node or default_target_node(inferred.verb, view))
        procedure.simulated_plan()  # Called only for validation: it raises an error if a line cannot be parsed.
        subject.first_untestable_line = procedure.first_unsimulated_line
        subject.runs_in_lab = bool(procedure.untried) and not (
            procedure.manual_lines or procedure.unclear or inferred.verb == PlanVerb.RECOVER or written[1:]
        )
        yield subject
    if not written:
        reader.read_runbook(file.data, file.file, file.view(file.default_cluster))


def default_target_node(verb: str, view: ClusterView) -> str:
    """Return a plausible node in ``view`` for the operation ``verb``, such as ``remove``."""
    labelled = view.labelled()
    if verb != PlanVerb.ADD:
        return labelled[-1].name
    return next(node.name for node in view.nodes if node not in labelled)


class UnusableBaseline(BadInput):
    """The baseline cannot run any of the cases of the procedure under test."""

    @classmethod
    def because(cls, baseline: Subject, why: str) -> UnusableBaseline:
        return cls(f"cannot compare with {baseline.label}", why=why, todo="use another --against")

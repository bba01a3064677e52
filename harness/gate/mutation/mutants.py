"""Build mutants, and choose the clusters and faults that test them. A mutant is a procedure with one injected bug.

A mutant has the form of the input that a user would pass to the gate after making that mistake.

Every mutant is tested on a default cluster first. Some steps have little effect there, so three other clusters exercise
them:

- The node to remove is first in NODE_IPS, and its pod became Ready last.
- The node to remove is already down, and the operator pauses after each command.
- The Kube-OVN release does not restart ovs-ovn pods automatically.
"""

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from functools import lru_cache, wraps
from itertools import islice

from harness.cluster import ClusterView
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.gate.cluster_matrix import FIRST, FOLLOWER, NEW, VERSION_PROFILES, ClusterVariant
from harness.gate.stages import READING_SECONDS
from harness.gate.subject import Subject
from harness.procedures import guarded, mutations
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.procedures.steps import AwaitClients, Remove, ScaleIn, SetEnv, Step
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import open_lab
from harness.runbooks.formats.exported_plans import is_export

NODE_FAULTS = ("pause", "partition", "crash", "restart", "node-loss")
OPERATOR_FAULTS = ("reset", "stale-view", "lost-answer", "operator-dies")
MAX_TARGETED_RUNS = 45
"""The maximum number of runs, per mutant and cluster, that inject one fault at or just after the mutated step."""
SEED = 7
MEMBER_COUNTS_BY_PROCEDURE = {
    "guarded": {"remove": 3, "add": 3, "replace": 3},
    "documented": {"remove": 5, "add": 3, "replace": 5},
}
"""The initial member counts, by procedure and operation.

The removal from the Kube-OVN documentation uses five members, because with three it fails even without a mutation.
"""
OPERATOR_DELAYS_BY_PROCEDURE = {"guarded": 0.0}
"""The operator's pause after each command in simulated seconds, by procedure.

ovnswap's own procedure (``guarded``) needs no pause, because it runs its own checks. The procedure from the Kube-OVN
documentation fails without one.
"""
DEFAULT_CLUSTER, FIRST_LISTED_CLUSTER, DEAD_NODE_CLUSTER, OLD_RELEASE_CLUSTER = "usual", "first", "dead", "old"
ON_DELETE_RELEASE = "v1.11.17"
"""A Kube-OVN release whose ovs-ovn pods are updated only when they are deleted."""
PROBE_FAILURE_LEAD_STEPS = 3
"""How many steps before a mutated scale-down a pod's readiness probe starts to fail.

The head start gives Kubernetes time to mark the pod as not Ready.
"""

STEP_CODE_KINDS = ("unchecked", "unawaited", "leader-only")
"""The kinds of mutation that change the code of a step instead of the list of steps.

A user's procedure cannot contain these bugs, because it may use only the built-in step classes.
"""


@dataclass(frozen=True, slots=True)
class MutantCluster:
    """A cluster for testing mutants, with the unmutated ``plan`` and the cluster's initial ``view``."""

    name: str
    case: Case
    plan: Plan
    view: ClusterView


def default_mutant_case(subject: Subject) -> Case:
    """Return the fault-free test case on the default cluster. It removes or replaces a follower, or adds a new node."""
    size = (
        subject.member_counts[0]
        if subject.member_counts
        else MEMBER_COUNTS_BY_PROCEDURE.get(subject.procedure, {}).get(subject.verb, 3)
    )
    shape = ClusterVariant(size, NEW if subject.verb == PlanVerb.ADD else FOLLOWER, False, VERSION_PROFILES[0])
    return subject.case(shape, SEED, OPERATOR_DELAYS_BY_PROCEDURE.get(subject.procedure, READING_SECONDS))


def mutant_clusters(subject: Subject) -> tuple[MutantCluster, ...]:
    """Return the clusters on which to test the mutants of a procedure, with the default cluster first.

    ovnswap's own removal and replacement are also tested with an old node that is first in NODE_IPS, and with one that
    is already down. The procedure from the Kube-OVN documentation is also tested on a release whose ovs-ovn pods must
    be deleted manually.
    """
    default = _build_cluster(DEFAULT_CLUSTER, default_mutant_case(subject))
    if subject.procedure == ProcedureName.DOCUMENTED:
        spec = replace(default.case.spec, versions=replace(default.case.spec.versions, kube_ovn=ON_DELETE_RELEASE))
        return default, _build_cluster(OLD_RELEASE_CLUSTER, replace(default.case, spec=spec))
    if subject.procedure != ProcedureName.GUARDED or subject.verb == PlanVerb.ADD:
        return (default,)
    first = subject.case(ClusterVariant(default.case.spec.members, FIRST, True, VERSION_PROFILES[0]), SEED)
    dead = subject.case(
        ClusterVariant(default.case.spec.members + 1, FOLLOWER, False, VERSION_PROFILES[0]), SEED, READING_SECONDS
    )
    spec = replace(dead.spec, down=(dead.request.node,))
    return (
        default,
        _build_cluster(FIRST_LISTED_CLUSTER, first),
        _build_cluster(DEAD_NODE_CLUSTER, replace(dead, spec=spec)),
    )


@lru_cache(maxsize=64)
def _build_cluster(name: str, case: Case) -> MutantCluster:
    with closing(open_lab(case)) as lab:
        view = lab.view()
        return MutantCluster(name, case, build_plan(case.request, view, lab.files), view)


def translate_mutation(mutation: str, default_plan: Plan, plan: Plan) -> str:
    """Translate ``mutation``, which names a step of ``default_plan``, so that it names the same step of ``plan``.

    Use the step with the same type and parameters if ``plan`` has one. Otherwise, match the steps of that type by their
    order. Return "" if the two plans have different numbers of them.
    """
    kind, _, key = mutation.partition(" ")
    if key in mutations.make_step_keys(plan):
        return mutation
    step_type = type(default_plan.steps[mutations.make_step_keys(default_plan).index(key)])
    positions = [
        [n for n, step in enumerate(candidate.steps) if type(step) is step_type] for candidate in (default_plan, plan)
    ]
    if len(positions[0]) != len(positions[1]):
        return ""
    at = positions[1][positions[0].index(mutations.make_step_keys(default_plan).index(key))]
    return f"{kind} {mutations.make_step_keys(plan)[at]}"


def apply_mutation(cluster: MutantCluster, case: Case, mutation: str) -> Case:
    """Return ``case`` with the mutation applied and its faults renumbered to stay at the same steps.

    A fault at a dropped step is injected before the next step.
    """
    new_positions, planned_faults = (
        mutations.map_step_positions(cluster.plan, mutation, cluster.view),
        list[PlannedFault](),
    )
    last = max(span[-1] for span in new_positions if span)
    for fault in case.planned_faults:
        if not 0 < fault.step <= len(new_positions):
            planned_faults.append(fault)
        elif current := new_positions[fault.step - 1]:
            planned_faults.append(
                replace(fault, step=(current[-1] if fault.position is Position.AFTER else current[0]) + 1)
            )
        elif current.start > last:  # The dropped step was the last one.
            planned_faults.append(replace(fault, step=last + 1, position=Position.AFTER))
        else:
            planned_faults.append(replace(fault, step=current.start + 1, position=Position.BEFORE))
    return replace(case, mutation=mutation, planned_faults=tuple(planned_faults))


def mutated_step_number(plan: Plan, mutation: str) -> int:
    """Return the 1-based number of the mutated step. Raise :class:`BadInput` if the plan has no such step."""
    names, key = mutations.make_step_keys(plan), mutation.partition(" ")[2]
    if key not in names:
        raise BadInput(
            f"step {key} not found in the plan", todo="to list the mutants, run ovnswap gate guarded --mutants -o json"
        )
    return names.index(key) + 1


def generate_mutant_cases(cluster: MutantCluster, mutation: str) -> Iterator[Case]:
    """Yield the test cases for ``mutation``: fault-free cases first, then faults that exercise the mutated step.

    The mutation is not yet applied to the cases, so they can also run the original procedure for comparison.
    """
    step = mutated_step_number(cluster.plan, mutation)
    if cluster.name == DEFAULT_CLUSTER:
        yield replace(cluster.case, seed=None)
    yield cluster.case
    # Some steps or precondition checks matter only under a specific fault, so try those faults first.
    kind, mutated = mutation.partition(" ")[0], cluster.plan.steps[step - 1]
    if kind == "unchecked":
        # A second operator completes the whole procedure while the first one pauses.
        operator_faults = (PlannedFault(step, Position.BEFORE, name) for name in ("second-operator", "operator-pauses"))
        yield _with_faults(cluster, *operator_faults)
    if kind == "unchecked" and isinstance(mutated, Remove):
        # The kick from the second database ignores unresponsive members unless quorum is at risk. That can take two of
        # them, so pause two of the remaining nodes.
        staying = [node for node in _running_nodes(cluster) if node != cluster.case.request.node]
        yield _with_faults(cluster, *(PlannedFault(step, Position.BEFORE, "pause", node) for node in staying[:2]))
    if isinstance(mutated, AwaitClients) or (isinstance(mutated, SetEnv) and mutated.variable == "OVN_DB_IPS"):
        yield _with_faults(cluster, PlannedFault(step, Position.BEFORE, "helm"))
    if isinstance(mutated, ScaleIn) and step > PROBE_FAILURE_LEAD_STEPS:
        # A scale-down first deletes a pod that is not Ready, even if its server is healthy. Make each pod in turn fail
        # its readiness probe.
        for node in _running_nodes(cluster):
            yield _with_faults(
                cluster, PlannedFault(step - PROBE_FAILURE_LEAD_STEPS, Position.BEFORE, "says-unready", node)
            )
    yield from islice(_targeted_cases(cluster, step, mutation), MAX_TARGETED_RUNS)


def _targeted_cases(cluster: MutantCluster, step: int, mutation: str) -> Iterator[Case]:
    """Yield cases with a fault at the mutated step or before the next one.

    A fault before the step exposes a missing check, and a fault during it exposes a missing wait. No fault is injected
    during a read-only step.
    """
    first, then = (Position.DURING, Position.BEFORE) if "unawaited" in mutation else (Position.BEFORE, Position.DURING)
    can_interrupt = not cluster.plan.steps[step - 1].read_only
    for point in ((step, first), (step, then), (step + 1, Position.BEFORE)):
        if point[1] is not Position.DURING or can_interrupt:
            yield from (_with_faults(cluster, PlannedFault(*point, name)) for name in OPERATOR_FAULTS)
            yield from (
                _with_faults(cluster, PlannedFault(*point, name, node))
                for name in NODE_FAULTS
                for node in _running_nodes(cluster)
            )


def _with_faults(cluster: MutantCluster, *planned_faults: PlannedFault) -> Case:
    return replace(cluster.case, planned_faults=planned_faults)


def _running_nodes(cluster: MutantCluster) -> list[str]:
    """Return the running nodes that take part in the procedure, with new nodes first."""
    spec, verb = cluster.case.spec, cluster.case.request.verb
    names = spec.node_names()[: spec.members if verb == PlanVerb.REMOVE else None]
    return [name for name in reversed(names) if name not in spec.down]


def is_step_code_mutation(mutation: str) -> bool:
    return mutation.partition(" ")[0] in STEP_CODE_KINDS


def _is_mutated_as_function(subject: Subject) -> bool:
    """Return whether the mutants of ``subject`` are Python procedures. Otherwise, they are fixed plans."""
    return subject.function is not None or subject.procedure == ProcedureName.GUARDED


def describe_mutant_form(subject: Subject) -> str:
    """Return the kind of input that the mutants of ``subject`` are passed to the gate as."""
    if _is_mutated_as_function(subject):
        return "a Python procedure"
    return "an edited export" if is_export(subject.data) else "a saved plan"


def build_original_subject(subject: Subject, cluster: MutantCluster) -> Subject:
    """Return the unmutated procedure in the same form as its mutants."""
    if not _is_mutated_as_function(subject):
        return _build_saved_plan_subject(subject, cluster, cluster.plan)
    return _build_function_subject(subject, _find_function(subject))


def build_mutant_subject(subject: Subject, cluster: MutantCluster, mutation: str) -> Subject:
    """Return ``subject`` with ``mutation`` applied. The mutation names a step of the plan for ``cluster``."""
    if not _is_mutated_as_function(subject):
        plan = mutations.unwrap_steps(mutations.apply_mutation(cluster.plan, mutation, cluster.view))
        return _build_saved_plan_subject(subject, cluster, plan)
    kind, _, key = mutation.partition(" ")
    index = mutations.make_step_keys(cluster.plan).index(key)
    role = _describe_role(cluster.plan.steps[index])
    occurrence = _find_steps(cluster.plan, role).index(index)
    original = _find_function(subject)
    function = _MutatedProcedure(original.module, original.function, original.directory, kind, role, occurrence)
    return _build_function_subject(subject, function)


def _find_function(subject: Subject) -> PythonProcedure:
    return subject.function or PythonProcedure(guarded.__name__, subject.verb, ".")


def _build_function_subject(subject: Subject, function: PythonProcedure) -> Subject:
    return replace(subject, label=str(function), procedure=str(function), function=function, _plan_cache={})


def _build_saved_plan_subject(subject: Subject, cluster: MutantCluster, plan: Plan) -> Subject:
    """Return a subject that gates ``plan``, which was built for ``cluster``, as a saved plan."""
    if is_export(subject.data):  # An edited export still records its original steps, which lint compares it with.
        plan = replace(plan, exported_steps=cluster.plan.exported_steps or cluster.plan.steps)
    return Subject(
        subject.label,
        subject.verb,
        file=subject.file or subject.label,
        member_counts=(cluster.case.spec.members,),
        base=subject.base,
        saved_plan=(replace(plan, bound=None), ()),
    )


@dataclass(frozen=True, slots=True)
class _MutatedProcedure(PythonProcedure):
    """A Python procedure that applies one mutation to each plan that its function returns.

    Node names and addresses differ between clusters, so the step is identified by its ``role`` and by the number of
    earlier steps with that role (``occurrence``). A plan without such a step is not changed.
    """

    kind: str
    role: tuple[str, ...]
    occurrence: int

    def load(self) -> Callable[..., object]:
        function = PythonProcedure.load(self)

        @wraps(function)
        def call_mutated(view: ClusterView, *arguments: object) -> object:
            plan = function(view, *arguments)
            return self._mutate(plan, view) if isinstance(plan, Plan) else plan

        return call_mutated

    def _mutate(self, plan: Plan, view: ClusterView) -> Plan:
        indexes = _find_steps(plan, self.role)
        if self.occurrence >= len(indexes):
            return plan
        key = mutations.make_step_keys(plan)[indexes[self.occurrence]]
        return mutations.unwrap_steps(mutations.apply_mutation(plan, f"{self.kind} {key}", view))


def _describe_role(step: Step) -> tuple[str, ...]:
    """Return the step's class name, and those of its parameters that are the same on every cluster."""
    parameters = step.as_dict()
    return tuple(str(parameters.get(name)) for name in ("step", "database", "workload", "variable", "seconds"))


def _find_steps(plan: Plan, role: tuple[str, ...]) -> list[int]:
    return [index for index, step in enumerate(plan.steps) if _describe_role(step) == role]

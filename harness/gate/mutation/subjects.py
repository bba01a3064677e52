"""Build the input that a user would pass to the gate after making the mistake that a mutation describes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import wraps

from harness.cluster import ClusterView
from harness.cluster.procedure_names import ProcedureName
from harness.gate.mutation.clusters import MutantCluster
from harness.gate.subject import Subject
from harness.procedures import guarded, mutations
from harness.procedures.plan import Plan
from harness.procedures.python_procedure import PythonProcedure
from harness.procedures.steps import Step
from harness.runbooks.formats.exported_plans import is_export

STEP_CODE_KINDS = ("unchecked", "unawaited", "leader-only")
"""The kinds of mutation that change the code of a step instead of the list of steps.

A user's procedure cannot contain these bugs, because it may use only the built-in step classes.
"""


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

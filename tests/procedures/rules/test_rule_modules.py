"""Each safety rule leads to its code, and a step runs the guards that it lists."""

import pkgutil
from dataclasses import dataclass, replace
from importlib import import_module

import pytest

from harness.errors import Refused
from harness.export.script import _load_functions
from harness.procedures import guarded, rules, steps
from harness.procedures.rules.base import Guard, NotEnforced, Precondition, Problem, for_each, only_if
from harness.procedures.rules.catalogue import RULES, RULES_BY_ID, SafetyRule
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.runner import Runner
from harness.tape import Tape
from tests.support.safety_rules.disturbances import SPEC, C
from tests.support.truth.lab import Lab
from tests.support.views import healthy, names_of

_MODULES = {item.name: import_module(f"{rules.__name__}.{item.name}") for item in pkgutil.iter_modules(rules.__path__)}
PRECONDITIONS = {name: module.RULE for name, module in _MODULES.items() if hasattr(module, "RULE")}


@pytest.mark.parametrize("name", PRECONDITIONS)
def test_precondition_is_listed_and_has_its_script_functions(name: str) -> None:
    rule: Precondition = PRECONDITIONS[name]
    assert rule.id == name.upper().replace("_", "-")
    assert RULES_BY_ID[rule.id].statement == rule.statement
    assert set(rule.script_functions) <= set(_load_functions())
    assert bool(rule.script_functions) != isinstance(rule.script, NotEnforced)


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.id)
def test_rule_has_module_or_points_to_existing_code(rule: SafetyRule) -> None:
    assert rule.code or rule.id in {precondition.id for precondition in PRECONDITIONS.values()}
    for pointer in rule.code:
        if pointer.startswith("plan.sh:"):
            assert pointer.removeprefix("plan.sh:") in _load_functions()
        else:
            assert pkgutil.resolve_name(pointer)


def test_steps_of_rule_are_those_that_list_its_guards() -> None:
    listed: dict[str, set[type]] = {}
    for step in STEP_CLASSES_BY_NAME.values():
        for guard in step.guards if step.__module__.startswith("harness.") else ():
            for rule in guard.rules:
                listed.setdefault(rule.id, set()).add(step)
    differences = {rule_id: found ^ set(RULES_BY_ID[rule_id].steps) for rule_id, found in listed.items()}
    # These two steps check the label later: one before each of its restarts, and one as its completion condition.
    assert differences.pop("NODE-LABELED") == {steps.KeepPodForLast, steps.ConfirmEnd}
    # The health of all members is this step's completion condition.
    assert differences.pop("OTHERS-HEALTHY") == {steps.AwaitVoter}
    assert not any(differences.values())


def test_step_reports_first_problem_of_its_guards_with_rule() -> None:
    first, second, _ = names_of(3)
    name_node = PRECONDITIONS["node_labeled"].guard(lambda step, view, node: Problem(node.name))
    unless_first = only_if(lambda step, view, node: node.name != first, name_node)

    @dataclass(frozen=True)
    class _Guarded(steps.Step):
        guards = (
            Guard(lambda step, view: None),
            for_each(lambda step, view: view.nodes, unless_first),
            Guard(lambda step, view: Problem("later")),
        )

    assert _Guarded().blocked(healthy(3).view()).message == f"NODE-LABELED: {second}"


def test_blocked_run_names_rule() -> None:
    lab = Lab(SPEC, Tape())
    plan = replace(guarded.remove(lab.view(), C), steps=(steps.ClearFiles(C, SPEC.address(C), lab.view().directory),))
    with pytest.raises(Refused, match=r"^MEMBER-FILES-KEPT: "):
        Runner(lab, plan).run()

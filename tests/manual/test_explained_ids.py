"""Check that ``ovnswap explain`` knows every printed or documented ID, and says correctly whether it blocks."""

import ast
import inspect
import re
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest

from harness.cli.commands.explain import list_entries
from harness.cluster.log_lines import MEANINGS
from harness.cluster.preflight import OK, REFUSED, WARN
from harness.invariants import CATALOGUE
from harness.manual import Kind
from harness.procedures.diagnosis import CATALOGUE as CONDITION_CATALOGUE
from harness.procedures.rules.catalogue import RULES
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from harness.rehearsal.faults.initial import INITIAL_FAULTS
from harness.rehearsal.step_contracts import COMPLETION_ID, PRECONDITION_ID
from harness.runbooks import lint
from tests.support.paths import ROOT

KNOWN_IDS = {entry.id for entry in list_entries()}
CHECKS = [entry for entry in list_entries() if entry.kind in (Kind.FINDING, Kind.PLAN_CHECK, Kind.OTHER_CHECK)]
CHANGED_VERDICTS = {("FILES-KEPT", REFUSED), ("recent-error", WARN)}
"""The verdicts that are set on an existing check, which the search of the source cannot attribute to an ID."""
CHECK_FACTORIES = {"Check", "report_not_checked"}
"""The functions that take the ID of a check as their first argument, and that other modules import."""
PLACEHOLDERS_AND_LISTS = {"ID", "NAME", "FAULT", "faults", "topics"}


def find_calls(node: ast.AST, functions: Container[str]) -> Iterator[tuple[ast.expr, ast.Call]]:
    """Yield the ID argument of each call to one of ``functions``, with the call."""
    for call in ast.walk(node):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and call.func.id in functions:
            for argument in call.args[:1] or [keyword.value for keyword in call.keywords if keyword.arg == "id"]:
                yield argument, call


def read_verdicts(call: ast.Call) -> set[str]:
    """Return the verdicts that a call to a check factory can give. A computed verdict may warn or refuse."""
    if ast.unparse(call.func) == "report_not_checked":
        return {WARN}
    arguments = call.args[1:2] or [keyword.value for keyword in call.keywords if keyword.arg == "verdict"]
    return find_verdict_names(" ".join(map(ast.unparse, arguments))) or {WARN, REFUSED}


def find_verdict_names(source: str) -> set[str]:
    return {name.lower() for name in re.findall(r"\b(?:OK|WARN|REFUSED)\b", source)}


def read_id(argument: ast.expr, constants: Mapping[str, object]) -> str:
    """Return the value of an ID argument, or "" if it is only known at run time."""
    if isinstance(argument, ast.JoinedStr):
        return argument.values[0].value.strip()
    if isinstance(argument, ast.Constant):
        return argument.value
    if isinstance(argument, ast.Attribute) and ast.unparse(argument.value) in constants:
        return getattr(constants[ast.unparse(argument.value)], argument.attr)
    return constants.get(ast.unparse(argument), "")


def find_checks(source: str, constants: Mapping[str, object]) -> set[tuple[str, str]]:
    """Return the ID and verdict of each check that a module creates, directly or through its own helper functions."""
    tree = ast.parse(source)
    helpers = defaultdict(set)
    for function in ast.walk(tree):
        if isinstance(function, ast.FunctionDef) and function.args.args and function.name not in CHECK_FACTORIES:
            for argument, call in find_calls(function, CHECK_FACTORIES):
                if ast.unparse(argument) == function.args.args[0].arg:
                    helpers[function.name] |= read_verdicts(call)
    checks = set()
    for argument, call in find_calls(tree, {*CHECK_FACTORIES, *helpers}):
        if name := read_id(argument, constants):
            checks |= {(name, verdict) for verdict in helpers.get(call.func.id) or read_verdicts(call)}
    return checks


@cache
def list_checks() -> frozenset[tuple[str, str]]:
    """Return the ID and verdict of each check that is created outside of the conditions."""
    checks = set()
    for path in (ROOT / "harness").rglob("*.py"):
        source = path.read_text("utf-8")
        if any(re.search(rf"\b{name}\(", source) for name in CHECK_FACTORIES):
            module = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
            checks |= find_checks(source, vars(import_module(module)))
    return frozenset(checks)


def list_verdicts() -> dict[str, set[str]]:
    """Return the verdicts that each finding and check can have."""
    verdicts = defaultdict(set)
    for name, verdict in (*list_checks(), *CHANGED_VERDICTS):
        verdicts[name].add(verdict)
    for condition in CONDITION_CATALOGUE:
        if condition.has_plan_check and not verdicts[condition.id]:
            verdicts[condition.id].add(WARN)  # Only `status` gives this finding its verdict, because plans skip it.
        verdicts[condition.id].add(REFUSED if condition.blocks_plans else WARN)
        verdicts[condition.id] |= find_verdict_names(inspect.getsource(condition.find))
    return verdicts


def list_printed_ids() -> set[str]:
    return {
        *(entry.id for entry in (*CONDITION_CATALOGUE, *CATALOGUE, *RULES, *lint.RULES)),
        *(finding_id for _, _, finding_id in MEANINGS if finding_id),
        *(name for name, step in STEP_CLASSES_BY_NAME.items() if step.__module__.startswith("harness.")),
        *(*lint.LINE_RULES, *SELECTABLE_FAULTS, *INITIAL_FAULTS, PRECONDITION_ID, COMPLETION_ID),
        *(name for name, _ in list_checks()),
    }


def find_unknown_references(text: str) -> set[str]:
    names = re.findall(r"ovnswap explain (?!without\b)(\w[\w-]*)", text)
    return set(names) - KNOWN_IDS - PLACEHOLDERS_AND_LISTS


def test_explain_knows_every_printed_id() -> None:
    assert list_printed_ids() - KNOWN_IDS == set()


def test_every_explained_check_is_printed() -> None:
    """Terms and topics are lowercase, and are not the ID of a check."""
    checks = {entry.id for entry in CHECKS} | {name for name in KNOWN_IDS if name.isupper()}
    table_labels = {"TOLERATES", "NO QUORUM", "SAFE"}
    assert checks - list_printed_ids() == table_labels


def test_entry_can_block_only_if_code_can_refuse() -> None:
    verdicts = list_verdicts()
    assert [entry.id for entry in CHECKS if entry.can_block != (REFUSED in verdicts[entry.id])] == []


def test_entry_qualifies_yes_if_code_can_also_warn() -> None:
    verdicts = list_verdicts()
    assert [entry.id for entry in CHECKS if entry.blocks == "yes" and WARN in verdicts[entry.id]] == []


@pytest.mark.parametrize(
    ("source", "checks"),
    [
        ('Check("NEW", OK, "seen")', {("NEW", OK)}),
        ("Check(id=NAME, verdict=preflight.WARN)", {("NAMED", WARN)}),
        ('Check(f"STEP {number}", verdict, "seen")', {("STEP", WARN), ("STEP", REFUSED)}),
        ('def refuse(name):\n    return Check(name, REFUSED)\nrefuse("INDIRECT")', {("INDIRECT", REFUSED)}),
        ('Check(finding.id), print("OTHER")', set()),
    ],
)
def test_find_checks_reports_only_ids_and_verdicts_of_checks(source: str, checks: set[tuple[str, str]]) -> None:
    assert find_checks(source, {"NAME": "NAMED"}) == checks


def test_explain_knows_every_id_that_messages_and_pages_refer_to() -> None:
    files: list[Path] = [*ROOT.glob("README*.md"), *(ROOT / "docs").rglob("*.md")]
    files += [path for path in (ROOT / "harness").rglob("*") if path.suffix in (".py", ".md", ".txt", ".sh")]
    unknown = {str(path): names for path in files if (names := find_unknown_references(path.read_text("utf-8")))}
    assert unknown == {}


def test_find_unknown_references_reports_only_unknown_ids() -> None:
    assert find_unknown_references("`ovnswap explain NORTHD`, ovnswap explain ID, ovnswap explain SOUTHD.") == {
        "SOUTHD"
    }

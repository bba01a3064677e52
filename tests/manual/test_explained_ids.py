"""Check that ``ovnswap explain`` knows every ID that ovnswap prints or that a page names, and no obsolete one."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest

from harness.cli.commands.explain import explanations, other_explanations
from harness.cluster.log_lines import MEANINGS
from harness.invariants import CATALOGUE
from harness.procedures.diagnosis import CATALOGUE as CONDITION_CATALOGUE
from harness.procedures.rules.catalogue import RULES
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from harness.rehearsal.faults.initial import INITIAL_FAULTS
from harness.rehearsal.step_contracts import COMPLETION_ID, PRECONDITION_ID
from harness.runbooks.lint.base import RULE_TEXTS
from tests.support.paths import ROOT

KNOWN_IDS = {entry.id for entry in (*explanations(), *other_explanations())}
CHECK_FACTORIES = {"Check", "report_not_checked"}
"""The functions that take the ID of a check as their first argument, and that other modules import."""
PLACEHOLDERS_AND_LISTS = {"ID", "NAME", "FAULT", "faults", "topics"}


def find_first_arguments(node: ast.AST, functions: set[str]) -> Iterator[ast.expr]:
    for call in ast.walk(node):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and call.func.id in functions:
            yield from call.args[:1] or [keyword.value for keyword in call.keywords if keyword.arg == "id"]


def find_check_ids(source: str, constants: Mapping[str, object]) -> set[str]:
    """Return the IDs of the checks that a module creates, directly or through its own helper functions."""
    tree = ast.parse(source)
    factories = set(CHECK_FACTORIES)
    for function in ast.walk(tree):
        if isinstance(function, ast.FunctionDef) and function.args.args:
            arguments = map(ast.unparse, find_first_arguments(function, CHECK_FACTORIES))
            if function.args.args[0].arg in arguments:
                factories.add(function.name)
    ids = set()
    for argument in find_first_arguments(tree, factories):
        if isinstance(argument, ast.JoinedStr):
            ids.add(argument.values[0].value.strip())
        elif isinstance(argument, ast.Constant):
            ids.add(argument.value)
        elif isinstance(argument, ast.Name) and argument.id in constants:
            ids.add(constants[argument.id])
        elif isinstance(argument, ast.Attribute) and ast.unparse(argument.value) in constants:
            ids.add(getattr(constants[ast.unparse(argument.value)], argument.attr))
    return ids - {""}


@cache
def list_printed_ids() -> frozenset[str]:
    ids = {
        *(entry.id for entry in (*CONDITION_CATALOGUE, *CATALOGUE, *RULES)),
        *(finding_id for _, _, finding_id in MEANINGS if finding_id),
        *(name for name, step in STEP_CLASSES_BY_NAME.items() if step.__module__.startswith("harness.")),
        *(*RULE_TEXTS, *SELECTABLE_FAULTS, *INITIAL_FAULTS, PRECONDITION_ID, COMPLETION_ID),
    }
    for path in (ROOT / "harness").rglob("*.py"):
        source = path.read_text("utf-8")
        if any(re.search(rf"\b{name}\(", source) for name in CHECK_FACTORIES):
            module = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
            ids |= find_check_ids(source, vars(import_module(module)))
    return frozenset(ids)


def find_unknown_references(text: str) -> set[str]:
    names = re.findall(r"ovnswap explain (?!without\b)(\w[\w-]*)", text)
    return set(names) - KNOWN_IDS - PLACEHOLDERS_AND_LISTS


def test_explain_knows_every_printed_id() -> None:
    assert list_printed_ids() - KNOWN_IDS == set()


def test_every_explained_check_is_printed() -> None:
    """Terms and topics are lowercase, and are not the ID of a check."""
    checks = {entry.id for entry in explanations()} | {name for name in KNOWN_IDS if name.isupper()}
    table_labels = {"TOLERATES", "NO QUORUM", "SAFE"}
    assert checks - list_printed_ids() == table_labels


@pytest.mark.parametrize(
    ("source", "ids"),
    [
        ('Check("NEW", OK, "seen")', {"NEW"}),
        ("Check(id=NAME)", {"NAMED"}),
        ('Check(f"STEP {number}", OK, "seen")', {"STEP"}),
        ('def refuse(name):\n    return Check(name)\nrefuse("INDIRECT")', {"INDIRECT"}),
        ('Check(finding.id), print("OTHER")', set()),
    ],
)
def test_find_check_ids_reports_only_ids_of_checks(source: str, ids: set[str]) -> None:
    assert find_check_ids(source, {"NAME": "NAMED"}) == ids


def test_explain_knows_every_id_that_messages_and_pages_refer_to() -> None:
    files: list[Path] = [*ROOT.glob("README*.md"), *(ROOT / "docs").rglob("*.md")]
    files += [path for path in (ROOT / "harness").rglob("*") if path.suffix in (".py", ".md", ".txt", ".sh")]
    unknown = {str(path): names for path in files if (names := find_unknown_references(path.read_text("utf-8")))}
    assert unknown == {}


def test_find_unknown_references_reports_only_unknown_ids() -> None:
    assert find_unknown_references("`ovnswap explain NORTHD`, ovnswap explain ID, ovnswap explain SOUTHD.") == {
        "SOUTHD"
    }

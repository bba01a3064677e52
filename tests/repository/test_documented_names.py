"""Check that the names in the documentation exist, and that the code that users copy has only documented names."""

import ast
import inspect
import re
from collections import defaultdict
from contextlib import closing
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

import harness
from ci.pinned import V1_17_6
from harness.procedures import steps
from tests.support import api_reference
from tests.support.paths import DATA_DIR, ROOT

API_TEXT = (ROOT / "docs" / "reference" / "python-api.md").read_text(encoding="utf-8")
STEPS_TEXT = (ROOT / "docs" / "reference" / "steps.md").read_text(encoding="utf-8")
PINNED_TEXT = (DATA_DIR / "documented_api.txt").read_text(encoding="utf-8")
PAGES = [*sorted(ROOT.glob("README*.md")), *sorted((ROOT / "docs").rglob("*.md")), ROOT / "scenarios" / "README.md"]
PAGES += sorted((ROOT / "harness").rglob("*.md"))  # The text of `ovnswap explain`.
COPIED_FILES = [
    ROOT / "scenarios" / "test_remove.py",
    ROOT / "scenarios" / "test_quorum_safety.py",
    *sorted((ROOT / "examples").rglob("*.py")),
]
SHORT_NAMES = {
    "harness": "harness",
    "FaultKind": "harness.FaultKind",
    "Database": "harness.cluster.Database",
    "documented": "harness.procedures.documented",
    "guarded": "harness.procedures.guarded",
    "health": "harness.cluster.health",
    "lookup": "harness.procedures.planning.lookup",
    "procedures": "harness.procedures",
    "scenario": "harness.scenario",
    "steps": "harness.procedures.steps",
    "strategies": "harness.strategies",
}
"""The names with which the documentation starts a dotted name, and their full names."""
DOTTED_NAME = re.compile(rf"(?<![\w./-])({'|'.join(SHORT_NAMES)})((?:\.[A-Za-z_]\w*)+)")
FILE_SUFFIXES = (".py", ".md", ".json", ".txt")
USER_PAGES = [page for folder in ("how-to", "reference") for page in sorted((ROOT / "docs" / folder).glob("*.md"))]
UNLISTED_NAMES = {"harness": {"History", "Monitor"}, "harness.strategies": {"cases", "planned_faults"}}
"""The names that are useful only with internal modules. They keep working, because an earlier manual showed them."""
MISSING = sentinel("MISSING")


def resolve(full_name: str) -> object:
    """Return the object with a dotted name such as ``harness.scenario.swap``, or ``MISSING``."""
    found: object = harness
    for part in full_name.split(".")[1:]:
        parent, found = found, getattr(found, part, MISSING)
        if found is MISSING and isinstance(parent, ModuleType):
            try:
                found = import_module(f"{parent.__name__}.{part}")
            except ModuleNotFoundError:
                return MISSING
    return found


def read_table_rows(heading: str) -> list[list[str]]:
    """Return the cells of the table rows below a heading of the API reference, without the header rows."""
    section = API_TEXT.partition(f"# {heading}\n")[2].partition("\n##")[0]
    rows = [line.split(" | ") for line in re.findall(r"(?m)^\| (`.*) \|\n(?!\|-)", section + "\n")]
    assert rows, f"no table was found below {heading}"
    return rows


def list_names(cell: str) -> list[str]:
    return re.findall(r"`(\w+)[^`]*`", cell)


def read_documented_api() -> dict[str, set[str]]:
    """Return the names that the reference lists for each module."""
    api: dict[str, set[str]] = defaultdict(set)
    top_level = API_TEXT.partition("\n## The pytest plugin")[0]
    for heading in re.findall(r"(?m)^### (.*)", top_level):
        api["harness"].update(name for row in read_table_rows(heading) for name in list_names(row[0]))
    for module in re.findall(r"(?m)^### `(harness\.[\w.]+)`", API_TEXT):
        api[module].update(name for row in read_table_rows(f"`{module}`") for name in list_names(row[0]))
    for module, names, _ in read_table_rows("Supporting names"):
        api[module.strip("`")].update(list_names(names))
    api["harness.procedures.steps"].update(re.findall(r"(?m)^(?:- )?`([A-Z]\w+)\(.*?\)`(?::|$)", STEPS_TEXT))
    return dict(api)


API = read_documented_api()


def find_missing_names(text: str) -> list[str]:
    """Return the dotted names in ``text``, such as ``scenario.swap``, that do not exist."""
    matches = [match for match in DOTTED_NAME.finditer(text) if not match[0].endswith(FILE_SUFFIXES)]
    return [match[0] for match in matches if resolve(SHORT_NAMES[match[1]] + match[2]) is MISSING]


def is_documented(full_name: str) -> bool:
    """Return whether a name is in the reference, or is a package that contains a documented module."""
    module, _, name = full_name.rpartition(".")
    return name in API.get(module, ()) or any(f"{known}.".startswith(f"{full_name}.") for known in API)


def find_undocumented_names(source: str) -> list[str]:
    """Return the project's names that ``source`` imports, or reads from a module, but that are not documented."""
    nodes = list(ast.walk(ast.parse(source)))
    full_names: dict[str, str] = {}
    used = set()
    for node in nodes:
        if isinstance(node, ast.ImportFrom):
            full_names |= {alias.asname or alias.name: f"{node.module}.{alias.name}" for alias in node.names}
        elif isinstance(node, ast.Import):
            used.update(alias.name for alias in node.names)
            full_names |= {alias.asname or alias.name: alias.name for alias in node.names}
    used.update(full_names.values())
    for node in nodes:
        if isinstance(node, ast.Attribute):
            first, dot, rest = ast.unparse(node.value).partition(".")
            owner = full_names.get(first, "") + dot + rest
            if owner.partition(".")[0] == "harness" and isinstance(resolve(owner), ModuleType):
                used.add(f"{owner}.{node.attr}")
    own_packages = {"harness", "scenarios", "tests", "fake_kube", "fake_raft"}
    return sorted(name for name in used if name.partition(".")[0] in own_packages and not is_documented(name))


@pytest.mark.parametrize("module", API)
def test_every_name_in_api_reference_exists(module: str) -> None:
    assert [name for name in API[module] if resolve(f"{module}.{name}") is MISSING] == []


def test_every_action_and_fault_kind_in_api_reference_exists() -> None:
    names = [name for row in read_table_rows("Actions for incidents") for name in list_names(row[0])]
    with closing(harness.create_cluster("sim", harness.ClusterSpec(members=1, versions=V1_17_6))) as cluster:
        assert [name for name in names if not hasattr(harness.FaultKind if name.isupper() else cluster, name)] == []


def test_api_reference_lists_exactly_top_level_names() -> None:
    assert API["harness"] == set(harness.__all__) - UNLISTED_NAMES["harness"]


@pytest.mark.parametrize("module", ["scenario", "strategies"])
def test_api_reference_lists_every_public_function(module: str) -> None:
    body = ast.parse(inspect.getsource(resolve(f"harness.{module}"))).body
    public = {node.name for node in body if isinstance(node, ast.FunctionDef) and not node.name.startswith("_")}
    assert public - API[f"harness.{module}"] == UNLISTED_NAMES.get(f"harness.{module}", set())


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_dotted_name_in_documentation_exists(page: Path) -> None:
    assert find_missing_names(page.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize("path", COPIED_FILES, ids=lambda path: str(path.relative_to(ROOT)))
def test_copied_code_uses_only_documented_names(path: Path) -> None:
    assert find_undocumented_names(path.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize("page", USER_PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_examples_in_manual_use_only_documented_names(page: Path) -> None:
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```", page.read_text(encoding="utf-8"))
    assert find_undocumented_names("".join(blocks)) == []


def test_every_name_in_api_reference_is_pinned() -> None:
    pinned: dict[str, set[str]] = defaultdict(set)
    for owner, members in re.findall(r"(?m)^([\w.]+): (.*)", PINNED_TEXT):
        pinned[owner].update(re.findall(r"(\w+)(?:\(.*?\))?", members))
    pinned["harness.procedures.steps"].update(re.findall(r"(?m)^(\w+)\(", PINNED_TEXT))
    shown = dict(API)
    for cls, names in api_reference.ATTRIBUTES.items():
        package = "harness" if cls is harness.ClusterView else "harness.cluster"
        shown[f"{package}.{cls.__name__}"] = set(names.split())
    assert [f"{owner}.{name}" for owner, names in shown.items() for name in names - pinned[owner]] == []


def test_table_of_unsafe_steps_names_only_listed_steps() -> None:
    table = STEPS_TEXT.partition("## Unsafe steps")[2].partition("\n## ")[0]
    named = set(re.findall(r"`([A-Z][a-z]\w+)`", table))
    assert named
    assert named - API["harness.procedures.steps"] == set()


@pytest.mark.parametrize(
    ("step", "signature"),
    [
        (steps.Backup, "`Backup(database)`"),
        (steps.AwaitInOrder, "`AwaitInOrder(down=())`"),
        (steps.RollNextPod, '`RollNextPod(number, total, *, leaver="")`'),
    ],
)
def test_format_signature_hides_planner_arguments(step: type[steps.Step], signature: str) -> None:
    assert api_reference.format_signature(step) == signature


def test_tutorial_uses_only_documented_names() -> None:
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```", (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8"))
    assert blocks
    assert find_undocumented_names("".join(blocks)) == []


@pytest.mark.parametrize(
    ("text", "missing"),
    [
        ("`scenario.excused(outcome)` and steps.Reboot.", ["scenario.excused", "steps.Reboot"]),
        ("procedures.guarded.delete, harness.nothing.swap", ["procedures.guarded.delete", "harness.nothing.swap"]),
        ("`scenario.swap(cluster)`, procedures.guarded.remove and harness.procedures.repair.repair.", []),
        ("plan.steps.index(step) in steps.md", []),
    ],
)
def test_find_missing_names_reports_only_names_that_do_not_exist(text: str, missing: list[str]) -> None:
    assert find_missing_names(text) == missing


@pytest.mark.parametrize(
    ("source", "undocumented"),
    [
        ("from harness.errors import Refused", ["harness.errors.Refused"]),
        ("import harness.runner", ["harness.runner"]),
        ("from scenarios import support", ["scenarios.support"]),
        ("from harness import scenario as s\ns.MAX_RESUMES", ["harness.scenario.MAX_RESUMES"]),
        ("from harness import procedures\nprocedures.guarded.BRAKE", ["harness.procedures.guarded.BRAKE"]),
        ("from harness import Refused, procedures, scenario\nscenario.swap, procedures.guarded.add", []),
    ],
)
def test_find_undocumented_names_reports_only_internal_names(source: str, undocumented: list[str]) -> None:
    assert find_undocumented_names(source) == undocumented

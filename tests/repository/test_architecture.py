"""Source rules that import-linter cannot express: determinism, printing, module cycles and imports in scenarios.

Each rule is a function that yields the violations in a module's syntax tree. Every rule is also tested on code that
violates it, so that a broken rule cannot pass unnoticed.
"""

import ast
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.support.paths import DATA_DIR, ROOT

FAKES = ("fake_raft", "fake_kube")
PACKAGES = ("harness", *FAKES, "scenarios")
NEVER_IMPORT_EXECUTORS = ("scenarios", "harness.procedures", "harness.procedures.steps", "harness.invariants")
MAY_PRINT = ("harness.cli.app", "harness.cli.output", "harness.pytest_plugin")
MAY_PRINT += ("harness.procedures.custom.python_procedure",)  # Redirects the output of user code to stderr.
MAY_PRINT += ("harness.emulator.sandbox.inside",)  # These are separate programs, which a script calls.
MAY_USE_RANDOM = ("harness.tape", "harness.emulator.sandbox.inside")  # The sandbox seeds it for users' programs.
SHOW_WAIT_REASONS = ("harness.procedures.steps", "harness.procedures.rules", "harness.runner")
MAY_SLEEP = ("harness.procedures.steps.waits", "harness.runner.session")
MAY_SLEEP += ("harness.procedures.steps.manual",)  # The title of the step Sleep is its reason.
IMPURE_MODULES = (
    *("asyncio", "logging", "multiprocessing", "os", "random", "secrets", "select", "selectors", "signal", "socket"),
    *("subprocess", "tempfile", "threading", "time"),
)
WALL_CLOCKS = ("time.time", "time.time_ns", "datetime.now", "datetime.utcnow", "datetime.today", "date.today")
RANDOM_IDS = ("uuid.uuid1", "uuid.uuid4", "uuid1", "uuid4")
ORDER_SENSITIVE = ("list", "tuple", "iter", "enumerate", "zip", "map", "filter", "reversed")

Rule = Callable[[str, ast.Module], Iterator[tuple[int, str]]]


def within(module: str, packages: tuple[str, ...]) -> bool:
    return any(module == package or module.startswith(package + ".") for package in packages)


def dotted(node: ast.AST) -> str:
    """Return the dotted name of an expression such as ``a.b.c``, or "" for any other expression."""
    if isinstance(node, ast.Attribute):
        base = dotted(node.value)
        return f"{base}.{node.attr}" if base else ""
    return node.id if isinstance(node, ast.Name) else ""


@cache
def nodes(tree: ast.Module) -> tuple[ast.AST, ...]:
    return tuple(ast.walk(tree))


def imports(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Yield the line and absolute name of every import, including those in functions and TYPE_CHECKING blocks."""
    for node in nodes(tree):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = node.module or ""
            if node.level:
                package = module.split(".")[: -node.level]
                base = ".".join([*package, *([base] if base else [])])
            yield from ((node.lineno, f"{base}.{alias.name}") for alias in node.names)


def calls(tree: ast.Module) -> Iterator[tuple[int, str]]:
    return ((node.lineno, dotted(node.func)) for node in nodes(tree) if isinstance(node, ast.Call))


# -- Dependency rules --


def fakes_are_alone(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """fake_raft and fake_kube may each import only the standard library and their own modules."""
    if within(module, FAKES):
        own = module.partition(".")[0]
        for line, name in imports(module, tree):
            top = name.partition(".")[0]
            if top != own and top not in sys.stdlib_module_names:
                yield line, f"imports {name}"


def content_knows_no_executor(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Scenarios, procedures, steps and invariants must not import an executor or a simulator."""
    if within(module, NEVER_IMPORT_EXECUTORS):
        for line, name in imports(module, tree):
            if within(name, ("harness.executors", *FAKES)):
                yield line, f"imports {name}"


def nothing_below_prints(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Only the command line and the pytest plugin may print."""
    if within(module, MAY_PRINT):
        return
    yield from ((line, "prints") for line, name in calls(tree) if name in ("print", "pprint", "pprint.pprint"))
    for node in nodes(tree):
        if isinstance(node, ast.Attribute) and dotted(node) in ("sys.stdout", "sys.stderr"):
            yield node.lineno, f"uses {dotted(node)}"


def waits_have_reasons(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Steps and guards sleep only through harness.procedures.steps.waits, so that the run displays the reason."""
    if within(module, SHOW_WAIT_REASONS) and not within(module, MAY_SLEEP):
        yield from ((line, "sleeps without a reason") for line, name in calls(tree) if name.endswith(".sleep"))


def private_names_stay_private(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """A name that starts with an underscore is used only in its own module."""
    imported = {
        alias.asname or alias.name: f"{node.module}.{alias.name}"
        for node in nodes(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    attributes = (node for node in nodes(tree) if isinstance(node, ast.Attribute) and dotted(node.value) in imported)
    accessed = ((node.lineno, f"{imported[dotted(node.value)]}.{node.attr}") for node in attributes)
    for line, name in (*imports(module, tree), *accessed):
        owner, _, last = name.rpartition(".")
        if owner in trees() and last.startswith("_") and not last.startswith("__"):
            yield line, f"uses {name}"


# -- Determinism rules --


def one_source_of_chance(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Random choices must come from the schedule, so other modules must not import random or call hash()."""
    if not within(module, MAY_USE_RANDOM):
        for line, name in imports(module, tree):
            if within(name, ("random", "secrets")):
                yield line, f"imports {name}"
    yield from ((line, "calls hash()") for line, name in calls(tree) if name == "hash")


def fakes_are_pure(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """The simulators must not use the wall clock, randomness, logging or I/O."""
    if not within(module, FAKES):
        return
    for line, name in imports(module, tree):
        if within(name, IMPURE_MODULES):
            yield line, f"imports {name}"
    for line, name in calls(tree):
        if name in (*RANDOM_IDS, "open", "input") or any(name == c or name.endswith("." + c) for c in WALL_CLOCKS):
            yield line, f"calls {name}()"


def fakes_keep_order(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """The simulators must not iterate over sets, because their order differs between processes. Use sorted().

    The rule recognizes set literals, set() and frozenset() calls, set operators, and names that the same module
    annotates or assigns as sets.
    """
    if not within(module, FAKES):
        return
    known = set_names(tree)
    for node in nodes(tree):
        yield from (
            (expr.lineno, f"iterates over {ast.unparse(expr)}")
            for expr in iterated_expressions(node)
            if is_set(expr, known)
        )


def iterated_expressions(node: ast.AST) -> list[ast.expr]:
    """Return the expressions whose iteration order affects the result of ``node``."""
    if isinstance(node, ast.For | ast.comprehension):
        return [node.iter]
    if isinstance(node, ast.Starred):
        return [node.value]
    if not isinstance(node, ast.Call):
        return []
    method = node.func.attr if isinstance(node.func, ast.Attribute) else ""
    if method == "join" or dotted(node.func) in ORDER_SENSITIVE:
        return list(node.args)
    return [node.func.value] if method == "pop" and not node.args and isinstance(node.func, ast.Attribute) else []


def set_names(tree: ast.Module) -> frozenset[str]:
    """Return the names and attributes that the module annotates or assigns as sets."""
    names: list[str] = []
    for node in nodes(tree):
        if isinstance(node, ast.AnnAssign | ast.arg) and node.annotation is not None:
            kind = ast.unparse(node.annotation).partition("[")[0]
            if kind in ("set", "frozenset", "AbstractSet", "Set"):
                names.append(node.arg if isinstance(node, ast.arg) else dotted(node.target).rpartition(".")[2])
        elif isinstance(node, ast.Assign) and is_set(node.value, frozenset()):
            names.extend(dotted(target).rpartition(".")[2] for target in node.targets)
    return frozenset(names) - {""}


def is_set(node: ast.expr, known: frozenset[str]) -> bool:
    if isinstance(node, ast.Set | ast.SetComp):
        return True
    if isinstance(node, ast.Call):
        return dotted(node.func) in ("set", "frozenset")
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.BitOr | ast.BitAnd | ast.Sub | ast.BitXor):
        return is_set(node.left, known) or is_set(node.right, known)
    return dotted(node).rpartition(".")[2] in known


RULES: tuple[Rule, ...] = (
    fakes_are_alone,
    content_knows_no_executor,
    nothing_below_prints,
    waits_have_reasons,
    private_names_stay_private,
    one_source_of_chance,
    fakes_are_pure,
    fakes_keep_order,
)


def modules() -> list[tuple[str, Path]]:
    result = []
    for package in PACKAGES:
        for path in sorted((ROOT / package).rglob("*.py")):
            parts = path.relative_to(ROOT).with_suffix("").parts
            result.append((".".join(part for part in parts if part != "__init__"), path))
    return result


@cache
def trees() -> dict[str, ast.Module]:
    return {module: ast.parse(path.read_text(encoding="utf-8")) for module, path in modules()}


@pytest.mark.slow
@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.__name__)
def test_every_module_follows_rule(rule: Rule) -> None:
    violations = [
        f"{path.relative_to(ROOT)}:{line}: {violation}"
        for module, path in modules()
        for line, violation in rule(module, trees()[module])
    ]
    assert not violations, "\n".join([rule.__doc__ or "", *violations])


# -- import cycles ---------------------------------------------------------------------------------------------------

Graph = dict[str, set[str]]


@cache
def graph() -> Graph:
    """Return the project's import graph, without the top-level ``harness`` package, which only re-exports names."""
    known = {module for module, _ in modules()} - {"harness"}
    result: Graph = {}
    for module, tree in trees().items():
        if module in known and not within(module, ("scenarios",)):
            names = (name if name in known else name.rpartition(".")[0] for _, name in imports(module, tree))
            result[module] = {name for name in names if name in known and name != module}
    return result


def reachable(start: str, known: Graph) -> set[str]:
    result: set[str] = set()
    waiting = [start]
    while waiting:
        new = known.get(waiting.pop(), set()) - result
        result |= new
        waiting += new
    return result


def find_cycles(known: Graph) -> set[tuple[str, ...]]:
    """Return each group of modules that import each other, directly or indirectly."""
    after = {module: reachable(module, known) for module in known}
    return {
        tuple(sorted(other for other in after[module] if module in after[other]))
        for module in known
        if module in after[module]
    }


def test_modules_have_no_import_cycles() -> None:
    assert not find_cycles(graph()), "move the definitions that these modules share into a lower module"


def test_cycle_detection_finds_indirect_cycle() -> None:
    assert find_cycles({"a": {"b"}, "b": {"c"}, "c": {"a", "d"}, "d": set(), "e": {"a"}}) == {("a", "b", "c")}


def test_simulators_import_without_rest_of_project(tmp_path: Path) -> None:
    """This also catches dynamic imports, which the static rules cannot see."""
    for name in ("fake_raft", "fake_kube"):
        shutil.copytree(ROOT / name, tmp_path / name, ignore=shutil.ignore_patterns("__pycache__"))
    names = [module for module, _ in modules() if within(module, ("fake_raft", "fake_kube"))]
    script = f"import sys; sys.path.insert(0, {str(tmp_path)!r})\nfor name in {names!r}: __import__(name)"
    process = subprocess.run([sys.executable, "-I", "-S", "-c", script], capture_output=True, text=True, check=False)
    assert (process.returncode, process.stderr) == (0, "")


def test_module_scan_covers_main_packages() -> None:
    names = [name for name, _ in modules()]
    assert {"harness.cluster", "harness.executors", "harness.tape", "fake_raft", "fake_kube.runtime"} <= {*names}


VIOLATIONS = [
    (fakes_are_alone, "fake_raft.server", "from harness.cluster import Node"),
    (fakes_are_alone, "fake_raft.server", "import fake_kube.runtime"),
    (fakes_are_alone, "fake_kube.scheduler", "def f():\n    import rich"),
    (content_knows_no_executor, "scenarios.test_swap", "from harness import executors"),
    (content_knows_no_executor, "scenarios.test_swap", "import fake_kube.runtime"),
    (content_knows_no_executor, "harness.procedures.steps.raft", "from ...executors import create"),
    (content_knows_no_executor, "harness.invariants.one_leader", "from harness.executors.ovsdb import OvsdbExecutor"),
    (nothing_below_prints, "harness.runner", "def f():\n    print('done')"),
    (nothing_below_prints, "fake_raft.server", "import sys\nsys.stderr.write('x')"),
    (waits_have_reasons, "harness.procedures.steps.raft", "executor.sleep(3)"),
    (waits_have_reasons, "harness.runner.guards", "self._executor.sleep(3)"),
    (private_names_stay_private, "harness.lab", "from harness.executor import _helper"),
    (private_names_stay_private, "harness.lab", "from harness import executor\nexecutor._helper()"),
    (one_source_of_chance, "harness.rehearsal.worker_pool", "from random import Random"),
    (one_source_of_chance, "harness.procedures.plan", "key = hash('x')"),
    (fakes_are_pure, "fake_raft.server", "import time"),
    (fakes_are_pure, "fake_kube.kubelet", "from threading import Timer"),
    (fakes_are_pure, "fake_kube.kubelet", "import datetime\nnow = datetime.datetime.now()"),
    (fakes_are_pure, "fake_kube.kubelet", "from uuid import uuid4\nuid = uuid4()"),
    (fakes_keep_order, "fake_raft.server", "for x in {1, 2}: pass"),
    (fakes_keep_order, "fake_raft.server", "y = [x for x in set(z) | w]"),
    (fakes_keep_order, "fake_raft.server", "def f(votes: frozenset[str]):\n    return tuple(votes)"),
    (
        fakes_keep_order,
        "fake_kube.pods",
        "class A:\n  seen: set[str]\n  def f(self):\n    for x in self.seen: pass",
    ),
    (fakes_keep_order, "fake_kube.pods", "seen = set()\ntext = ','.join(seen)"),
]


@pytest.mark.parametrize(("rule", "module", "source"), VIOLATIONS, ids=lambda value: getattr(value, "__name__", None))
def test_rule_detects_example_violation(rule: Rule, module: str, source: str) -> None:
    assert list(rule(module, ast.parse(source)))


ALLOWED = [
    ("fake_raft.server", "import heapq\nfrom fake_raft.log import Log\nfrom . import log"),
    ("fake_raft.server", "votes: set[str] = set()\nfor v in sorted(votes): pass\nn = len(votes)\nvotes.discard('a')"),
    ("fake_kube.pods", "from dataclasses import dataclass\nnow = clock.now()"),
    ("harness.executors.sim.executor", "from fake_raft import server\nfrom fake_kube import runtime"),
    ("harness.tape", "import random"),
    ("harness.executors.kind", "import pytest_kind\nimport kubernetes"),
    ("harness.cli.app", "print('hello')"),
]


@pytest.mark.parametrize(("module", "source"), ALLOWED)
def test_rules_accept_allowed_code(module: str, source: str) -> None:
    tree = ast.parse(source)
    assert not [violation for rule in RULES for violation in rule(module, tree)]


def test_every_rule_has_example_violation() -> None:
    assert {rule.__name__ for rule in RULES} == {example[0].__name__ for example in VIOLATIONS}


# -- layout of tests/ -------------------------------------------------------------------------------------------------

TESTS = ROOT / "tests"
SPANNING_FOLDERS = ("conformance", "real_pods", "repository", "search_quality")
"""The folders whose tests do not belong to one package."""


@cache
def list_test_sources() -> dict[str, Path]:
    """Return the Python files of ``tests/`` by module name, except for test data."""
    paths = (path for path in sorted(TESTS.rglob("*.py")) if not path.is_relative_to(DATA_DIR))
    return {".".join(path.relative_to(ROOT).with_suffix("").parts): path for path in paths}


def find_layout_violations(module: str, tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Find imports of tests, relative imports, edits of ``sys.path``, and paths that depend on the file's location."""
    for line, name in imports(module, tree):
        if name.startswith("tests.") and not within(name, ("tests.support",)):
            yield line, f"imports {name} -> move the shared code to tests/support"
    for node in nodes(tree):
        if isinstance(node, ast.ImportFrom) and node.level:
            yield node.lineno, "has a relative import -> import from tests.support"
        elif edits_sys_path(node):
            yield node.lineno, "edits sys.path -> import from tests.support"
        elif isinstance(node, ast.Attribute) and module != "tests.support.paths" and navigates_from_own_file(node):
            yield node.lineno, "derives a path from __file__ -> use tests.support.paths"


def edits_sys_path(node: ast.AST) -> bool:
    if isinstance(node, ast.Call):
        return dotted(node.func) in ("sys.path.insert", "sys.path.append", "sys.path.extend")
    target = node.value if isinstance(node, ast.Subscript) else node
    return isinstance(getattr(node, "ctx", None), ast.Store) and dotted(target) == "sys.path"


def navigates_from_own_file(node: ast.Attribute) -> bool:
    return node.attr in ("parent", "parents", "with_name") and "(__file__)" in ast.unparse(node.value)


@pytest.mark.slow
def test_test_sources_follow_layout_rules() -> None:
    violations = [
        f"{path.relative_to(ROOT)}:{line}: {problem}"
        for module, path in list_test_sources().items()
        for line, problem in find_layout_violations(module, ast.parse(path.read_text(encoding="utf-8")))
    ]
    assert violations == []


@pytest.mark.parametrize(
    "source",
    [
        "from tests.cli.test_apply import run",
        "from tests import conformance",
        "from . import helper",
        "sys.path.insert(0, 'ci')",
        "sys.path += ['ci']",
        "sys.path[:0] = ['ci']",
        "ROOT = Path(__file__).resolve().parents[2]",
    ],
)
def test_layout_violation_is_found(source: str) -> None:
    assert list(find_layout_violations("tests.cli.test_example", ast.parse(source)))


def test_tests_and_helpers_are_in_separate_packages() -> None:
    misplaced = []
    for module, path in list_test_sources().items():
        assert (path.parent / "__init__.py").is_file(), f"{path.parent} is not a package -> add __init__.py"
        is_test = path.name.startswith("test_")
        is_in_support = within(module, ("tests.support",))
        if path.stem not in ("__init__", "conftest") and is_test == is_in_support:
            misplaced.append(module)
    assert misplaced == []


def test_test_folders_mirror_source_packages() -> None:
    folders = {path.parent.relative_to(TESTS) for path in list_test_sources().values() if path.name.startswith("test_")}
    sources = {str(folder): ROOT / "harness" / folder for folder in folders}
    unmatched = {
        name for name, path in sources.items() if not any(path.glob("*.py")) and not path.with_suffix(".py").is_file()
    }
    assert unmatched == {*FAKES, *SPANNING_FOLDERS, "model_checker"}  # That package is in bench.


def test_pytest_adds_no_import_paths(pytestconfig: pytest.Config) -> None:
    assert set(pytestconfig.getini("pythonpath")) <= {ROOT}

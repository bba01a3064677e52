"""Check that the public API is documented, and that the imports and examples in the documentation work."""

import ast
import re
from contextlib import closing
from importlib import import_module
from pathlib import Path

import pytest

import harness
from ci.pinned import V1_17_6
from tests.support.paths import ROOT, TRANSCRIPTS_DIR

DOCS = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
PYTHON = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
API_PAGE = ROOT / "docs" / "reference" / "python-api.md"
API_TEXT = API_PAGE.read_text(encoding="utf-8")
EXAMPLES = PYTHON.findall(API_TEXT)


def find_harness_imports(source: str) -> list[ast.ImportFrom]:
    nodes = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.ImportFrom)]
    return [node for node in nodes if (node.module or "").partition(".")[0] == "harness"]


def test_every_public_name_exists() -> None:
    for name in harness.__all__:
        assert getattr(harness, name) is not None
    assert set(harness.__all__) <= set(dir(harness))
    with pytest.raises(AttributeError, match="no attribute 'nothing'"):
        harness.nothing  # type: ignore[attr-defined]  # noqa: B018


def test_create_cluster_accepts_schedule_as_positional_argument() -> None:
    schedule = harness.Tape(seed=5)
    with closing(harness.create_cluster("sim", harness.ClusterSpec(members=1, versions=V1_17_6), schedule)) as cluster:
        assert cluster.tape is schedule


def test_lazy_imports_match_public_names() -> None:
    nodes = find_harness_imports((ROOT / "harness" / "__init__.py").read_text(encoding="utf-8"))
    nodes = [node for node in nodes if node.is_lazy]
    declared = {alias.asname or alias.name: (node.module, alias.name) for node in nodes for alias in node.names}
    assert set(declared) == set(harness.__all__)
    for name, (module, attribute) in declared.items():
        assert getattr(harness, name) is getattr(import_module(module or ""), attribute)


@pytest.mark.parametrize("page", DOCS, ids=lambda page: str(page.relative_to(ROOT)))
def test_documented_imports_resolve(page: Path) -> None:
    for block in PYTHON.findall(page.read_text(encoding="utf-8")):
        for node in find_harness_imports(block):
            for alias in node.names:
                module = import_module(node.module or "")
                assert hasattr(module, alias.name) or import_module(f"{node.module}.{alias.name}")


@pytest.mark.slow
@pytest.mark.parametrize("source", EXAMPLES, ids=map(str, range(len(EXAMPLES))))
def test_api_example_runs(source: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(TRANSCRIPTS_DIR / "page")
    exec(compile(source, str(API_PAGE), "exec"), {"__name__": "__main__"})

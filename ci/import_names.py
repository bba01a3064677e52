"""Reject imports that give a module or an object another name, because the call sites then hide what they use.

Usage: python -m ci.import_names

An alias is allowed if it is a convention, if ``__all__`` exports it, or if the file uses the original name for
something else. In the last case the alias must contain the original name, as ``kube_api`` contains ``api``.
"""

import ast
import builtins
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DIRECTORIES = ("harness", "fake_raft", "fake_kube", "_ovnswap_pytest", "scenarios", "tests", "examples", "bench", "ci")
CONVENTIONS = {("strategies", "st"), ("xml.etree.ElementTree", "ET"), ("Set", "AbstractSet")}


def _list_bound_names(tree: ast.Module) -> Iterator[str]:
    """Yield every name that the file binds, in any scope."""
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id
        elif isinstance(node, ast.arg):
            yield node.arg
        elif isinstance(node, ast.alias):
            yield node.asname or node.name


def _list_exported_names(tree: ast.Module) -> Iterator[object]:
    for node in tree.body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
            yield from (item.value for item in ast.walk(node.value) if isinstance(item, ast.Constant))


def find_renamings(source: str) -> Iterator[tuple[int, str]]:
    """Yield the line number and a message for each alias in ``source`` that is not allowed."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if not isinstance(node, ast.alias) or node.asname is None:
            continue
        name = node.name.rpartition(".")[2]
        if node.asname == name or (node.name, node.asname) in CONVENTIONS or node.asname in _list_exported_names(tree):
            continue
        if name not in _list_bound_names(tree) and not hasattr(builtins, name):
            yield node.lineno, f"{name} is imported as {node.asname} -> use its own name"
        elif name not in node.asname:
            yield node.lineno, f"{name} is imported as {node.asname} -> choose an alias that contains its name"


def find_problems(root: Path) -> Iterator[str]:
    """Yield a message for each such alias below ``root``, and for each missing directory."""
    for directory in DIRECTORIES:
        paths = sorted((root / directory).rglob("*.py"))
        if not paths:
            yield f"{directory}: no Python files found -> update DIRECTORIES in ci/import_names.py"
        for path in paths:
            source = path.read_text(encoding="utf-8")
            if " as " in source:
                yield from (f"{path.relative_to(root)}:{line}: {message}" for line, message in find_renamings(source))


if __name__ == "__main__":
    sys.exit("\n".join(find_problems(ROOT)) or 0)

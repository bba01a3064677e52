"""Find Python procedures and their dependencies by parsing source files. Nothing is imported."""

import ast
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from harness.errors import BadInput
from harness.procedures.custom.python_procedure import VERBS, infer_verb
from harness.procedures.plan import is_python_procedure
from harness.util import limits
from harness.util.files import read_bounded


@dataclass(frozen=True, slots=True)
class Module:
    """A parsed source file.

    ``name`` is its import name from the current directory. ``imports`` has every name that it may import, including
    parent packages. ``is_script`` is true if it has an ``if __name__ == "__main__"`` block.
    """

    path: Path
    name: str
    imports: frozenset[str]
    functions: tuple[str, ...]
    is_script: bool

    @property
    def procedures(self) -> list[str]:
        """The ``module:function`` name of each procedure. Raises :class:`BadInput` if the module is not importable."""
        names = [f"{self.name}:{function}" for function in self.functions]
        if not all(map(is_python_procedure, names)):
            todo = "use only letters, digits and underscores in its path, and do not name it guarded or documented"
            raise BadInput(f"{self.path} defines a procedure, but has no valid module name", todo=todo)
        return names


def module_name(path: Path) -> str:
    """Return the name under which ``path`` is imported from the current directory."""
    parts = Path(os.path.relpath(path)).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


def parse_module(path: Path) -> Module:
    """Parse a source file. Raise :class:`BadInput` if it is unreadable or is not valid Python."""
    try:
        tree = ast.parse(read_bounded(path, limits.PYTHON_MODULE), str(path))
    except (OSError, SyntaxError, ValueError, RecursionError) as error:
        raise BadInput(f"cannot parse {path}", why=str(error), todo="fix the file") from None
    name = module_name(path)
    package = name if path.name == "__init__.py" else name.rpartition(".")[0]
    imported = (package, *_imported_names(tree, package))
    imports = frozenset(
        ".".join(import_name.split(".")[:end])
        for import_name in imported
        for end in range(1, import_name.count(".") + 2)
    )
    tests = (node.test for node in tree.body if isinstance(node, ast.If))
    is_script = any(ast.unparse(test) == "__name__ == '__main__'" for test in tests)
    # A standalone script that calls kubectl may also define remove(), but that function is not a procedure. Search a
    # script only if it imports ovnswap's `harness` package.
    is_library = "harness" in imports or not is_script
    functions = (
        tuple(dict.fromkeys(_procedure_functions(tree, uses_harness="harness" in imports))) if is_library else ()
    )
    return Module(path, name, imports, functions, is_script)


def find_procedure_modules(root: Path) -> Iterator[Module]:
    """Yield the modules below ``root`` that define a procedure. Hidden directories and virtualenvs are skipped."""
    for directory, children, files in os.walk(root):
        children[:] = sorted(
            name for name in children if not name.startswith(".") and not Path(directory, name, "pyvenv.cfg").exists()
        )
        for name in sorted(files):
            if name.endswith(".py") and (module := _parse_if_valid(Path(directory, name))) and module.functions:
                yield module


def find_dependencies(module: Module) -> set[str]:
    """Return the names that ``module`` imports, directly or through other files below the current directory."""
    dependencies, pending = set(module.imports), sorted(module.imports)
    while pending:
        base = pending.pop().replace(".", "/")
        for path in (Path(f"{base}.py"), Path(base or ".", "__init__.py")):
            if dependency := _parse_if_valid(path):
                pending += sorted(dependency.imports - dependencies)
                dependencies |= dependency.imports
    return dependencies


def _parse_if_valid(path: Path) -> Module | None:
    """Parse the source file ``path``, or return None if it is missing or is not valid Python."""
    try:
        return parse_module(path)
    except BadInput:
        return None


def _imported_names(tree: ast.Module, package: str) -> Iterator[str]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            parts = package.split(".")
            parents = parts[: len(parts) - node.level + 1] if node.level else []
            yield from (".".join(filter(None, [*parents, node.module, alias.name])) for alias in node.names)


def _procedure_functions(tree: ast.Module, *, uses_harness: bool) -> Iterator[str]:
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and not node.name.startswith(("_", "test_")):
            if (uses_harness and node.name in VERBS) or _has_procedure_signature(node):
                yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign) and uses_harness:  # For example, remove = partial(...).
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            yield from (target.id for target in targets if isinstance(target, ast.Name) and target.id in VERBS)


def _has_procedure_signature(function: ast.FunctionDef) -> bool:
    """Return whether a function looks like a procedure.

    It must take a view and a node. It must also be declared to return a plan, or have an operation such as ``remove``
    in its name.
    """
    parameters = [*function.args.posonlyargs, *function.args.args]
    if len(parameters) < 2 or not (parameters[0].arg == "view" or _is_type(parameters[0].annotation, "ClusterView")):
        return False
    if any(parameter.arg == "plan" or _is_type(parameter.annotation, "Plan") for parameter in parameters):
        return False  # A helper that modifies a plan.
    return bool(infer_verb(function.name)) or _is_type(function.returns, "Plan")


def _is_type(annotation: ast.expr | None, name: str) -> bool:
    return annotation is not None and ast.unparse(annotation).strip("'").rpartition(".")[2] == name

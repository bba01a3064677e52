"""Read ovnswap.toml, in which a team states its cluster, and the arguments, size and stubs of each procedure."""

import json
import os
import re
import sys
import tomllib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput, build_nesting_error
from harness.migrations import migrate_project_file
from harness.project.find import CONFIG_FILE
from harness.runbooks.stated_nodes import NODE_NAME_PATTERN, parse_new_nodes
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded
lazy from harness.project.procedure_modules import parse_module
lazy from harness.runbooks.stub_rules import parse_stubs

MAX_MEMBERS = 9
MAX_STALL_LIMIT = 3600
_FORMAT = 1
_TEMPLATE = f"""\
# The scenarios, the gate, rehearsals and every other lab use this cluster. Arguments and options override this file.
version = {_FORMAT}

[cluster]
# kube-ovn = "v1.16.2"
# kubernetes = "1.34"
# members = 3

# Or copy your cluster's releases and nodes from the output of: ovnswap collect | sh >cluster.txt
# file = "cluster.txt"

# The longest write stall that you accept without a fault, in seconds. Unlike the default limit, it includes the time
# that ovn-northd takes to reconnect.
# max-stall = 60

# Add a table for each procedure that needs arguments, stubs or another cluster.
# [procedures."runbooks/replace.sh"]
# arguments = ["cp3", "cp4"]
# stubs = ["amtool=silence-1"]
# members = 5
# new-nodes = ["cp4"]
# down = "cp3"
"""


@dataclass(frozen=True, slots=True)
class Statement:
    """The table ``[cluster]``, or the table of one procedure. Each field is a key, with ``-`` instead of ``_``."""

    kube_ovn: str | None = None
    kubernetes: str | None = None
    ovs: str | None = None
    file: str | None = None
    members: int | None = None
    max_stall: float | None = None
    arguments: tuple[str, ...] = ()
    stubs: tuple[str, ...] = ()
    new_nodes: tuple[str, ...] = ()
    down: str | None = None


@dataclass(frozen=True, slots=True)
class GateConfig:
    """The content of the file at ``path``. Without a file, nothing is stated."""

    path: Path | None = None
    cluster: Statement = Statement()
    procedures: Mapping[str, Statement] = field(default_factory=dict)

    def locate(self, name: str) -> str:
        """Return the path of a file that the configuration names, relative to the current directory."""
        return os.path.relpath(self.path.parent / name) if self.path is not None else name

    def find_procedure(self, name: str) -> Statement:
        """Return the statement for an argument of the gate, which is a file or the name of a procedure."""
        for key, statement in self.procedures.items():
            is_same_file = os.path.realpath(self.locate(key)) == os.path.realpath(name)
            if is_same_file or (key == name and _is_procedure_name(key)):
                return statement
        return Statement()

    def name_procedure(self, key: str) -> str:
        """Return the argument of the gate for the table ``key``."""
        return key if _is_procedure_name(key) else self.locate(key)

    def check_tables(self) -> None:
        """Raise :class:`BadInput` if a table names no procedure. Its settings would silently have no effect."""
        for key in self.procedures:
            if problem := self.explain_missing(key):
                where = f'{self.locate(self.path.name if self.path else CONFIG_FILE)}: [procedures."{key}"]'
                raise BadInput(f"{where} names no procedure", why=problem, todo="correct its name, or delete the table")

    def explain_missing(self, key: str) -> str:
        """Return why the name of a table is not that of a procedure, or "" if it is."""
        return self._explain_missing_function(key) if _is_procedure_name(key) else self._explain_wrong_file(key)

    def _explain_wrong_file(self, key: str) -> str:
        path = Path(self.locate(key))
        if not path.is_file():
            return f"file {path} not found"
        with suppress(BadInput):  # The gate reports invalid Python when it tests the file.
            if path.suffix == ".py" and (module := parse_module(path)).functions and not module.is_script:
                return f"each function of a module needs its own table, such as {module.procedures[0]}"
        return ""

    def _explain_missing_function(self, key: str) -> str:
        """Return why the Python procedure ``key`` does not exist, or "". This imports nothing."""
        module, _, function = key.partition(":")
        if module in (ProcedureName.GUARDED, ProcedureName.DOCUMENTED):
            return "" if function in ("", *PlanVerb) else f"{module} has no operation {function}"
        # The gate imports from the current directory, which need not be that of the configuration.
        directories = dict.fromkeys([os.curdir, self.locate(os.curdir), *sys.path])
        bases = [Path(directory, *module.split(".")) for directory in directories]
        sources = [path for base in bases for path in (base.with_suffix(".py"), base / "__init__.py") if path.is_file()]
        if not sources:
            package = module.partition(".")[0]
            # An editable installation may have its own finder, which sys.path does not show.
            is_installed = not any(Path(base, package).is_dir() for base in directories) and find_spec(package)
            return "" if is_installed else f"module {module} not found"
        is_defined = re.search(rf"\b{function}\b|\bimport \*".encode(), sources[0].read_bytes())
        return "" if is_defined else f"{sources[0]} has no function {function}"


def _is_procedure_name(key: str) -> bool:
    return re.fullmatch(r"[\w.]+:\w+|guarded|documented", key) is not None


def load_config(path: Path) -> GateConfig:
    """Read and validate the configuration. Raise :class:`BadInput` if it is unreadable or invalid."""
    name = os.path.relpath(path)
    document = migrate_project_file(_read_toml(path, name))
    if (version := document.pop("version", _FORMAT)) != _FORMAT:
        raise BadInput(f"{name}: unsupported version {version!r}", todo=f"upgrade ovnswap, or set version = {_FORMAT}")
    tables = dict(_validate(document, {"cluster": _TABLE, "procedures": _TABLE}, name))
    cluster = _parse_statement(tables.get("cluster", {}), _CLUSTER_KEYS, f"{name}: [cluster]")
    procedures = {}
    for key, table in tables.get("procedures", {}).items():
        where = f'{name}: [procedures."{key}"]'
        if not isinstance(table, dict) or "\0" in key:
            raise BadInput(f"{where} is not a valid table", todo=_QUOTE_ADVICE)
        procedures[key] = _parse_statement(table, _PROCEDURE_KEYS, where)
    return GateConfig(path, cluster, procedures)


def format_config(cluster: Mapping[str, str | int | None]) -> str:
    """Return the text of a new file. A key of ``cluster`` whose value is None stays a comment with an example."""
    text = _TEMPLATE
    stated = {key: value for key, value in cluster.items() if value is not None}
    for key, value in _validate(stated, _CLUSTER_KEYS, "options"):
        example = next(line for line in _TEMPLATE.splitlines() if line.startswith(f"# {key} ="))
        text = text.replace(example, f"{key} = {json.dumps(value)}", 1)
    return text


def _read_toml(path: Path, name: str) -> dict[str, Any]:
    try:
        content = read_bounded(path, limits.SETTINGS)
    except OSError as error:
        raise BadInput(f"cannot read {name}: {error.strerror}", todo="check the path and its permissions") from None
    # Text that a Windows tool has appended starts with its own byte order mark, which is invisible in an editor.
    text = re.sub(r"\r+\n?", "\n", decode_text(content, name)).replace("\n\ufeff", "\n")
    try:
        return tomllib.loads(text)
    except RecursionError:
        raise build_nesting_error(name) from None
    except ValueError as error:
        todo = 'put releases, paths and the names of procedures in quotes, as in kube-ovn = "v1.16.2"'
        raise BadInput(f"{name} is not valid TOML", why=str(error)[:200], todo=todo) from None


def _parse_statement(table: Mapping[str, Any], keys: Mapping[str, _ValueRule], where: str) -> Statement:
    values: dict[str, Any] = {}
    for key, value in _validate(table, keys, where):
        values[key.replace("-", "_")] = tuple(value) if isinstance(value, list) else value
    statement = Statement(**values)
    if statement.file is not None and statement.members is not None:
        raise BadInput(f"{where} has both file and members", why="the file has the size", todo="remove one")
    try:
        parse_stubs(statement.stubs)
        if statement.down in parse_new_nodes(statement.new_nodes):
            raise BadInput(f"{statement.down} is both down and a new node", todo="set down to a current member")
    except BadInput as error:
        raise BadInput(f"{where}: {error.seen}", why=error.why, todo=error.todo) from None
    return statement


def _validate(table: Mapping[str, Any], keys: Mapping[str, _ValueRule], where: str) -> Iterator[tuple[str, Any]]:
    for key, value in table.items():
        if key not in keys:
            # TOML reads the dots of an unquoted file name as nested tables.
            is_split_name = isinstance(value, dict) and keys is _PROCEDURE_KEYS
            todo = _QUOTE_ADVICE if is_split_name else f"use {', '.join(keys)}"
            raise BadInput(f"{where}: unknown key {key!r}", todo=todo)
        if not keys[key].is_valid(value):
            raise BadInput(f"{where}: invalid value for {key}: {value!r:.80}", todo=f"use {keys[key].expected}")
        yield key, value


@dataclass(frozen=True, slots=True)
class _ValueRule:
    expected: str
    is_valid: Callable[[Any], bool]


def _match_text(pattern: str) -> Callable[[Any], bool]:
    return lambda value: isinstance(value, str) and re.fullmatch(pattern, value) is not None


_QUOTE_ADVICE = 'put the name in quotes, as in [procedures."runbooks/replace.sh"]'
_TABLE = _ValueRule("a table", lambda value: isinstance(value, dict))
_STRINGS = _ValueRule(
    'a list of strings, such as ["a", "b"]',
    lambda value: isinstance(value, list) and all(map(_match_text(r"[^\0]*"), value)),
)
_SHARED_KEYS = {
    "file": _ValueRule("the quoted path of a file from ovnswap collect", _match_text(r"[^\0]+")),
    "members": _ValueRule(
        f"a number from 1 to {MAX_MEMBERS}", lambda value: type(value) is int and 1 <= value <= MAX_MEMBERS
    ),
    "max-stall": _ValueRule(
        f"a number of seconds from 1 to {MAX_STALL_LIMIT}",
        lambda value: type(value) in (int, float) and 1 <= value <= MAX_STALL_LIMIT,
    ),
}
_CLUSTER_KEYS = {
    "kube-ovn": _ValueRule(
        'a quoted release, such as "v1.16.2"', _match_text(r"v?1\.[0-9]+\.[0-9]+[-+.a-z0-9]*|master")
    ),
    "kubernetes": _ValueRule('a quoted release, such as "1.34"', _match_text(r"v?1\.[0-9]{1,3}(\.[-+.a-z0-9]*)?")),
    "ovs": _ValueRule('a quoted release, such as "3.5.4"', _match_text(r"[0-9]+(\.[0-9]+){1,2}|newest")),
    **_SHARED_KEYS,
}
_PROCEDURE_KEYS = {
    "arguments": _STRINGS,
    "stubs": _STRINGS,
    "new-nodes": _STRINGS,
    "down": _ValueRule('the quoted name of one member, such as "cp3"', _match_text(NODE_NAME_PATTERN)),
    **_SHARED_KEYS,
}

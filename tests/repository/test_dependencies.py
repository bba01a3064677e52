"""Check that the declared dependencies are used and locked."""

import ast
import re
import tomllib
from collections.abc import Iterable

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.support.paths import ROOT

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]

OTHER_NAMES = {"pyyaml": "yaml", "websocket-client": "websocket"}


def modules(requirements: Iterable[str]) -> set[str]:
    """Return the import names of ``requirements``."""
    names = {re.split(r"[<>=\[]", requirement)[0] for requirement in requirements}
    return {OTHER_NAMES.get(name, name.replace("-", "_")) for name in names}


def imported(*folders: str) -> set[str]:
    names = set()
    for folder in folders:
        for path in (ROOT / folder).rglob("*.py"):
            for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
                if isinstance(node, ast.Import):
                    names |= {alias.name.partition(".")[0] for alias in node.names}
                elif isinstance(node, ast.ImportFrom) and node.module:
                    names.add(node.module.partition(".")[0])
    return names


@pytest.mark.slow
def test_every_dependency_is_imported() -> None:
    extras = PROJECT["optional-dependencies"]
    imported_modules = imported("harness", "fake_raft", "fake_kube")
    for_clusters = modules(extras["kube"]) | modules(extras["kind"])
    assert modules(PROJECT["dependencies"]) <= imported_modules
    assert for_clusters <= imported_modules | {
        "pytest_kind"
    }  # pytest-kind is a plugin, so it is used without an import.


def test_lock_pins_every_dependency_within_its_bounds() -> None:
    lines = (ROOT / "ci" / "constraints.txt").read_text(encoding="utf-8").splitlines()
    pins = [Requirement(line) for line in lines if not line.startswith("#")]  # This rejects options such as an index.
    assert [pin.name for pin in pins if pin.url] == []
    extras = [text for extra in PROJECT["optional-dependencies"].values() for text in extra]
    for required in map(Requirement, [*PROJECT["dependencies"], *extras]):
        if required.name != PROJECT["name"]:
            versions = [
                specifier.version
                for pin in pins
                if pin.name == canonicalize_name(required.name)
                for specifier in pin.specifier
            ]
            assert versions, f"{required} is not locked: run make lock"
            assert all(version in required.specifier for version in versions), f"{required}: run make lock"

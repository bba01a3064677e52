"""Compile the simulator with mypyc: ``python bench/compile.py DIRECTORY``. Requires a C compiler and the dev extra.

The C extensions are built under DIRECTORY, and the checkout is not modified. mypy has already checked that constants
and frozen objects never change, so the compiled code omits the corresponding run-time checks.

``rehearse`` and ``gate`` use the build in .make/compiled automatically. For other programs, put DIRECTORY first in
PYTHONPATH. The compiled modules produce the same traces and results (tests/repository/test_compiled_build.py).
The build takes a few minutes, and is skipped if DIRECTORY is up to date. COMPILE_JOBS limits the compiler processes.
DIRECTORY must be new, empty or an earlier build.

hatch_build.py builds the compiled wheel with :func:`build_for_wheel`, so both builds contain the same modules.
"""

import ast
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.util.compiled import (
    BUILD_DIRECTORY,
    CHECKSUMS,
    COMPLETION_MARKER,
    PACKAGES,
    ROOT,
    format_checksums,
    is_fresh,
)

_START_MARKER = ".ovnswap-build"
"""The file that identifies a build directory, even if the build failed or was interrupted."""

HOT_MODULES = {
    "fake_raft": "*",
    "fake_kube": "*",
    "harness": "tape",
    "harness/cluster": "addresses client_reads health raft_events rollout_order view",
    "harness/executors": "backend base base_runtime fake_kubernetes",
    "harness/executors/ovsdb": "container_runtime executor machine ovn_central",
    "harness/executors/sim": "*",
    "harness/invariants": "* procedure/*",
    "harness/rehearsal": "faults/partial_heal single_run step_contracts timeline verdict",
    "harness/runner": "runner",
}
"""The modules in which rehearsals spend most of their time, by directory.

mypyc must compile either all or none of the classes with a common base. The classes of
:mod:`harness.runner.executor_wrapper` are therefore not compiled.
"""
EXCLUDED_MODULES = (
    "**/__init__.py",
    "fake_raft/file*.py",  # These define a subclass of str.
)
"""Modules that mypyc can't compile."""
LINKER_FLAGS = "-Wl,-z,noseparate-code"
"""A linker option for fewer segments, because each module is a shared library."""
COMPILER_FLAGS = "-fvisibility=hidden -fno-semantic-interposition -fno-plt"
"""Compiler options for direct calls within a module. Other modules call its functions only through Python."""
CONSTANT = re.compile(r"^([A-Z][A-Z0-9_]+)(?:: (.+?))? = ", re.MULTILINE)
FROZEN = re.compile(r"^(@dataclass\((?!.*eq=False).*)frozen=True", re.MULTILINE)
"""A frozen dataclass that is hashed by its fields. With ``eq=False``, it is hashed by identity instead."""
SETUP = """
import sys
from mypyc.build import mypycify
from pybind11.setup_helpers import ParallelCompile
from setuptools import setup

# `make lint` checks the types. Ignoring the installed packages gives the same C code in a clone and in a wheel build.
options = ["--config-file=", "--no-site-packages", "--ignore-missing-imports", "--follow-imports=silent"]
extensions = mypycify([*options, *sys.argv[1:]], opt_level="2", debug_level="0", multi_file=True)
# Nearly all C files belong to one extension, which setuptools would compile serially.
with ParallelCompile("COMPILE_JOBS"):
    setup(name="compiled", packages=[], py_modules=[], ext_modules=extensions, script_args=["build_ext", "-i"])
"""


def is_stale(target: Path) -> bool:
    """Return whether ``target`` is missing, incomplete, or built from other sources or another version of this file."""
    return not is_fresh(target) or (target / COMPLETION_MARKER).read_bytes() != Path(__file__).read_bytes()


def _sources(target: Path) -> list[str]:
    """Return the paths of the sources to compile, relative to ``target``."""
    excluded = {path for pattern in EXCLUDED_MODULES for path in target.glob(pattern)}
    matches = (
        target.glob(f"{directory}/{name}.py") for directory, names in HOT_MODULES.items() for name in names.split()
    )
    return [str(path.relative_to(target)) for paths in matches for path in sorted(paths) if path not in excluded]


def add_compiler_hints(source: str) -> str:
    """Add compiler hints to ``source`` without changing its line numbers.

    Constants become Final. Dataclasses are no longer frozen, because freezing costs one call per field.
    """
    source = CONSTANT.sub(lambda match: f"{match[1]}: Final{f'[{match[2]}]' if match[2] else ''} = ", source)
    source = FROZEN.sub(r"\1unsafe_hash=True", source)
    lines, docstring = source.split("\n"), ast.parse(source).body[0]
    lines[docstring.end_lineno - 1] += "; from typing import Final"
    return "\n".join(lines)


def _remove_earlier_build(target: Path) -> None:
    """Delete the files of an earlier build from ``target``. Exit if it is not empty and does not contain a build."""
    is_build = target == BUILD_DIRECTORY or any((target / name).exists() for name in (_START_MARKER, COMPLETION_MARKER))
    if not is_build and target.exists() and (not target.is_dir() or any(target.iterdir())):
        sys.exit(f"{target} is not a build directory (the build could overwrite your files) -> choose a new directory")
    target.mkdir(parents=True, exist_ok=True)
    (target / _START_MARKER).touch()
    for path in (target / COMPLETION_MARKER, *target.glob("*__mypyc.*")):
        path.unlink(missing_ok=True)
    for name in (*PACKAGES, "build", ".mypy_cache"):
        shutil.rmtree(target / name, ignore_errors=True)


def compile_into(target: Path) -> None:
    """Build the extensions in ``target``, next to copies of the sources. Exit with the compiler's output on failure."""
    _remove_earlier_build(target)
    for package in PACKAGES:
        shutil.copytree(ROOT / package, target / package, ignore=shutil.ignore_patterns("__pycache__", "*.so"))
    sources = _sources(target)
    for path in sources:
        (target / path).write_text(add_compiler_hints((ROOT / path).read_text(encoding="utf-8")), encoding="utf-8")
    build = target / "build"
    build.mkdir()
    (build / "setup.py").write_text(SETUP, encoding="utf-8")
    flags = {"CFLAGS": COMPILER_FLAGS, "LDFLAGS": LINKER_FLAGS}
    flags = {name: f"{os.environ.get(name, '')} {more}" for name, more in flags.items()}
    process = subprocess.run(
        [sys.executable, "build/setup.py", *sources],
        cwd=target,
        env={**os.environ, **flags},  # Keep PYTHONPATH, through which pip provides the build dependencies.
        check=False,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    if process.returncode:
        todo = "check that a C compiler, Python's header files, mypy, setuptools and pybind11 are installed"
        sys.exit(f"{process.stdout}\nmypyc failed (see its output above) -> {todo}")
    shutil.rmtree(build)
    for path in sources:
        # Restore the original source for tracebacks and the staleness check.
        shutil.copyfile(ROOT / path, target / path)
    shutil.copyfile(__file__, target / COMPLETION_MARKER)


def build_for_wheel(target: Path) -> None:
    """Fill ``target`` with the extensions and the checksums of their sources."""
    with tempfile.TemporaryDirectory() as directory:
        build = Path(directory, "compiled")
        compile_into(build)
        for extension in build.rglob("*.so"):
            destination = target / extension.relative_to(build)
            destination.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(extension, destination)
    (target / CHECKSUMS).write_text(format_checksums(_sources(ROOT)), encoding="utf-8")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(f"usage: {sys.argv[0]} DIRECTORY")
    target = Path(sys.argv[1]).resolve()
    if is_stale(target):
        compile_into(target)


if __name__ == "__main__":
    main()

"""Tests for when ``rehearse`` and ``gate`` use the compiled simulator. See test_compiled_build.py for real builds."""

import os
import pkgutil
import shutil
import sys
from importlib import import_module
from importlib.machinery import EXTENSION_SUFFIXES

import pytest

import harness
from bench import compile as bench_compile
from harness.procedures.plan import is_python_procedure
from harness.util import compiled


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """A checkout with one source file and an up-to-date extension module."""
    folder = tmp_path / ".make" / "compiled"
    (tmp_path / "fake_raft").mkdir()
    (tmp_path / "fake_raft" / "server.py").write_text("TERM = 1\n")
    shutil.copytree(tmp_path / "fake_raft", folder / "fake_raft")
    (folder / "fake_raft" / f"server{EXTENSION_SUFFIXES[0]}").touch()
    (folder / compiled.COMPLETION_MARKER).touch()
    monkeypatch.setattr(compiled, "ROOT", tmp_path)
    monkeypatch.setattr(compiled, "BUILD_DIRECTORY", folder)
    monkeypatch.setattr(compiled.Extensions, "folder", compiled.Extensions.folder)
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path])
    monkeypatch.setattr(os, "environ", {})
    return tmp_path


@pytest.fixture
def wheel(clone):
    """An installed compiled wheel with one source file and its extension module."""
    shutil.rmtree(compiled.BUILD_DIRECTORY)
    folder = clone / compiled.WHEEL_FOLDER
    (folder / "fake_raft").mkdir(parents=True)
    (folder / "fake_raft" / f"server{EXTENSION_SUFFIXES[0]}").touch()
    (folder / compiled.CHECKSUMS).write_text(compiled.format_checksums(["fake_raft/server.py"]))
    return folder


def is_used(*arguments):
    compiled.enable_for_command(arguments)
    used = compiled.Extensions in sys.meta_path
    assert used == (os.environ.get(compiled.COMPILED_VARIABLE) == "1"), "workers must inherit the choice"
    return used


@pytest.mark.parametrize("command", ["rehearse", "gate", "--debug gate"])
def test_rehearse_and_gate_use_up_to_date_extensions(clone, command):
    assert is_used(*command.split())
    assert compiled.Extensions.find_spec("fake_raft.server").origin.endswith(EXTENSION_SUFFIXES[0])
    assert compiled.Extensions.find_spec("fake_raft.log") is None


@pytest.mark.parametrize(
    "arguments", ["", "apply", "--debug apply", "rehearse --dask=tcp://scheduler:8786", "rehearse --backend kube"]
)
def test_other_commands_and_remote_runs_use_plain_python(clone, arguments):
    assert not is_used(*arguments.split())


@pytest.mark.parametrize("source", ["server.py", "log.py"])
def test_changed_or_added_source_disables_extensions(clone, source):
    (clone / "fake_raft" / source).write_text("TERM = 2\n")
    assert not is_used("rehearse")


def test_incomplete_build_is_not_used(clone):
    (compiled.BUILD_DIRECTORY / compiled.COMPLETION_MARKER).unlink()
    assert not is_used("rehearse")


def test_environment_variable_disables_extensions(clone):
    os.environ[compiled.COMPILED_VARIABLE] = "0"
    assert not is_used("rehearse")


def test_rehearse_uses_extensions_of_compiled_wheel(wheel):
    assert compiled.is_available()
    assert is_used("rehearse")
    assert compiled.Extensions.find_spec("fake_raft.server").origin.startswith(str(wheel))


def test_import_does_not_use_extensions_of_compiled_wheel(wheel):
    compiled.install()
    assert compiled.Extensions not in sys.meta_path


def test_patched_source_disables_extensions_of_compiled_wheel(wheel):
    (compiled.ROOT / "fake_raft" / "server.py").write_text("TERM = 2\n")
    assert not compiled.is_available()
    assert not is_used("rehearse")


@pytest.mark.parametrize("word", ["procs.ours:remove", "ours:add", "guarded:remove", "6:before:crash", "plan.json"])
@pytest.mark.parametrize("prefix", ["", "--procedure="])
def test_only_python_procedures_use_plain_python(clone, prefix, word):
    assert is_used("gate", prefix + word) != is_python_procedure(word)


@pytest.mark.parametrize(
    "variable",
    ["OVNSWAP_BACKEND=kube", "OVNSWAP_REHEARSE_ADD_DASK=tcp://a:1", "OVNSWAP_REHEARSE_ADD_PROCEDURE=ours:add"],
)
def test_options_in_environment_select_plain_python(clone, variable):
    os.environ.update([variable.split("=")])
    assert not is_used("rehearse", "add")


@pytest.mark.parametrize(
    ("arguments", "expected"), [("rehearse ours:remove", True), ("apply", False), ("rehearse --backend kube", False)]
)
def test_environment_variable_enables_extensions_only_for_local_simulation(clone, arguments, expected):
    os.environ[compiled.COMPILED_VARIABLE] = "1"
    compiled.install()  # `import harness` does this before the command line is known.
    assert is_used(*arguments.split()) == expected


def test_no_interpreted_rehearsal_class_inherits_from_compiled_class():
    """Such a class could not be instantiated, which only a real build would otherwise reveal."""
    compiled_modules = {path.removesuffix(".py").replace("/", ".") for path in bench_compile._sources(compiled.ROOT)}
    plain = {module.name for module in pkgutil.walk_packages(harness.__path__, "harness.")} - compiled_modules
    values = [value for name in sorted(plain) if ".inside" not in name for value in vars(import_module(name)).values()]
    classes = {value for value in values if isinstance(value, type) and value.__module__ in plain}
    subclasses = {cls.__name__ for cls in classes if any(base.__module__ in compiled_modules for base in cls.__bases__)}
    assert subclasses == {"KubernetesExecutor"}

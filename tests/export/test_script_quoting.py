"""The commands that plan.sh asks the operator to run on a node treat the database directory as a path."""

import os
import subprocess
from pathlib import Path

import pytest

from harness.export.script import required_functions

CALLS = ("clear_files node1 192.0.2.1", "set_aside nb node1 192.0.2.1")
STUBS = """still_member() { :; }; can_start_on() { :; }; has_recovered() { false; }
listed() { :; }; would_found() { :; }; still_ready() { :; }; person() { printf '%s\\n' "$1"; }"""


def run_script(call: str, directory: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    script = f"{required_functions([call])}\n{STUBS}\n{call}"
    env = {"PATH": os.environ["PATH"], "directory": directory}
    return subprocess.run(["sh", "-c", script], cwd=cwd, env=env, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("name", ["ovn", "ovn db", "a;touch INJECTED", "$(touch INJECTED)", 'it\'s \\ "a" & |*'])
def test_node_command_renames_files_for_any_directory_name(call: str, name: str, tmp_path: Path) -> None:
    directory = tmp_path / name
    directory.mkdir()
    (directory / "ovnnb_db.db").touch()
    command = run_script(call, str(directory), tmp_path).stdout.partition("run:")[2]
    subprocess.run(["sh", "-c", f"ip() {{ echo found; }}; {command}"], cwd=tmp_path, check=True)
    assert [*tmp_path.iterdir()] == [directory]
    assert [file.name.partition("-")[0] for file in directory.iterdir()] == ["ovnnb_db.db.aside"]


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("directory", ["", "/data\nreboot"])
def test_node_command_is_not_printed_for_unusable_directory(call: str, directory: str, tmp_path: Path) -> None:
    result = run_script(call, directory, tmp_path)
    assert (result.returncode, result.stdout) == (1, "")

"""Run a script in the built-in shell or in real bash, each time in an empty directory."""

import os
import subprocess
from pathlib import Path
from typing import NamedTuple

from harness.emulator.operator_shell import run_to_completion
from harness.shell.coreutils import standard_programs
from harness.shell.filesystem import FileTree, ProcessFiles
from harness.shell.interpreter import Shell, Streams, read_nothing


class ShellResult(NamedTuple):
    code: int
    output: str
    unsupported: tuple[str, ...] = ()


def interpret(script: str) -> ShellResult:
    output, unsupported, files = bytearray(), list[str](), ProcessFiles(FileTree())
    files.cwd = "/home"
    shell = Shell(standard_programs(None, "here", str), files, {}, unsupported.append, name="../script")
    code = run_to_completion(shell.run(script, Streams(output.extend, bytearray().extend, read_nothing), ("script", 1)))
    return ShellResult(code, output.decode(errors="replace"), tuple(unsupported))


def run_in_bash(script: str, directory: Path) -> ShellResult:
    """Run ``script`` from a file in ``directory``. Its working directory is a new subdirectory."""
    (directory / "script").write_text(script)
    (work := directory / "work").mkdir()
    done = subprocess.run(
        ["bash", "../script"],
        cwd=work,
        env={"PATH": os.environ["PATH"], "LC_ALL": "C"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=60,
        check=False,
    )
    return ShellResult(done.returncode, done.stdout.decode(errors="replace"))

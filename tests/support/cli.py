"""Helpers that run ``ovnswap`` commands in the test's process or in a subprocess."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any
from unittest import mock
from weakref import WeakKeyDictionary

from click.testing import CliRunner, Result

import harness.cli.app
from harness.cli.app import cli
from harness.cli.output import error_lines
from harness.errors import OvnswapError
from tests.support.messages import mentions
from tests.support.paths import ROOT, TRANSCRIPTS_DIR

PAGE = TRANSCRIPTS_DIR / "page"
WITH_DEFAULT_SIGNALS = ("env", "--default-signal=INT,HUP")
"""A command prefix that restores the default handling of SIGINT and SIGHUP.

Child processes inherit ignored signals. Background jobs of a non-interactive shell ignore SIGINT, and nohup ignores
SIGHUP.
"""
STATUS = TRANSCRIPTS_DIR / "status"
TEXT = ("--pods", str(PAGE / "pods.txt"), "--status", str(PAGE / "nb.txt"), "--status", str(PAGE / "sb.txt"))
OLD_NODE = "kube-ovn-control-plane2"
SIM = ("--backend", "sim")
_ERRORS: WeakKeyDictionary[Result, BaseException] = WeakKeyDictionary()


def ovnswap(*arguments: str, stdin: str = "", env: dict[str, str] | None = None) -> Result:
    """Run a command in this process, and check that it prints no traceback and raises no unhandled exception."""
    with mock.patch.object(harness.cli.app, "_report_error", wraps=harness.cli.app._report_error) as ended:
        result = CliRunner(env=env).invoke(cli, arguments, input=stdin)
    if ended.called:
        _ERRORS[result] = ended.call_args.args[0]
    assert "Traceback" not in result.output, result.output
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result


def error_message(result: Result) -> str:
    """Return the command's error message, and check that there is exactly one."""
    lines = [line for line in result.stderr.splitlines() if line.startswith("ovnswap: ")]
    assert len(lines) == 1, result.stderr
    return lines[0]


def error_of(result: Result, kind: type[OvnswapError] = OvnswapError) -> OvnswapError:
    """Return the error that ended a command. Check its type, and that the user saw it and got its exit code."""
    error = _ERRORS.get(result)
    assert isinstance(error, kind), (error, result.output)
    assert result.exit_code == error.exit_code
    assert error_message(result).endswith(str(error)) or all(
        mentions(result.stderr, line) for line in error_lines(error)
    )
    return error


def apply_without_loss(*arguments: str) -> dict[str, Any]:
    """Run ``ovnswap apply`` and return its JSON result. The run must end healthy, with every acknowledged row."""
    result = ovnswap("apply", *arguments, *SIM, "-o", "json")
    assert result.exit_code == 0, result.output
    run: dict[str, Any] = json.loads(result.stdout)
    assert run["client"]["rows"] == {"lost": [], "notAsked": []}
    assert run["end"]["inOrder"]
    return run


def start_process(*arguments: str, state: Path, **options: object) -> subprocess.Popen[str]:
    """Start a command in a subprocess that stores its journals under ``state``."""
    env = {**os.environ, "PYTHONPATH": str(ROOT), "XDG_STATE_HOME": str(state), **options.pop("env", {})}  # type: ignore[dict-item]
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options}
    command = [*WITH_DEFAULT_SIGNALS, sys.executable, "-m", "harness.cli", *arguments]
    return subprocess.Popen(command, text=True, env=env, cwd=ROOT, **pipes)  # type: ignore[call-overload]


def printed_commands(output: str) -> list[str]:
    """Return the commands that a text plan prints under its steps."""
    table = output[output.index("\n#") :]
    return [line.strip() for line in table.splitlines() if re.match(r" {4}\S", line)]

"""Snapshots of each command's help and typical output, in ``tests/data/transcripts/commands``.

Other tests assert behavior, so these files are the place to review wording. After changing a message, run this file
with OVN_REWRITE=1 and read the diff.
"""

import itertools
import re
import shutil
import socket
import textwrap
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace

import click
import pytest
from click.testing import Result

from harness.cli.app import COMMANDS, cli
from harness.cluster.run_record import current_user
from harness.operations import settings
from tests.support.cli import OLD_NODE, PAGE, SIM, ovnswap
from tests.support.golden import check
from tests.support.hidden_programs import hide_installed_ovs
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

FILES = ("pods.txt", "nb.txt", "sb.txt")
REMOVE = ("remove", OLD_NODE)
RUNBOOK = "kubectl ko nb kick <ID>\nkubectl label node <NODE> kube-ovn/role-\n"

#: Command lines that need no cluster. ``collect`` and ``completion`` are omitted because they print shell code.
OFFLINE = {
    "status": ("status", *FILES),
    "explain": ("explain", "LEADER"),
    "plan": ("plan", *REMOVE, *FILES),
    "check": ("check", *REMOVE, *SIM),
    "rehearse": ("rehearse", *REMOVE, "--no-faults"),
    "apply": ("apply", *REMOVE, *SIM),
    "lint": ("lint", "remove.sh", "--node", OLD_NODE),
    "gate": ("gate", "remove.sh", "--members", "3", "--runs", "1", "--replays", "0", "--jobs", "1"),
    "convert": ("convert", "missing.backup", "new.backup"),
    "init": ("init",),
    "lab": ("lab", "event"),
}
#: Command lines whose output has long sentences with node names, options and fault names.
WRAPPED = {
    **{name: OFFLINE[name] for name in ("status", "explain", "plan", "check", "apply", "lint", "init", "lab")},
    "rehearse": ("rehearse", *REMOVE, "--faults", "says-unready", "--runs", "4", "--jobs", "1", "-v"),
}
#: Command lines for a cluster on which a removal was killed, in the order in which they run.
AFTER_KILLED_RUN = {
    "history": ("history",),
    "lock": ("lock", "show"),
    "abort": ("abort",),
    "resume": ("resume", "--yes"),
    "verify": ("verify",),
    "guide": ("guide", "add", OLD_NODE),
}
#: Values that differ between runs or machines, and their placeholders.
VOLATILE = {
    r"\b(kube|sim)-\d{8}-\d{6}-\d+(-\d+)?": r"\1-RUN",
    r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\dZ| UTC)": "TIME",
    rf"{re.escape(current_user())}( on |@){re.escape(socket.gethostname())}": r"USER\1HOST",
    r"\b\d+ s ago": "N s ago",
    # The gate reports its progress, and the probe of a real cluster writes, at intervals of real time.
    r"(?m)^\S+: \w+: \d+ runs?, \d+ s, \d+ failed\n": "",
    r"\d+ writes? (acknowledged in nb), \d+ (copied from nb to sb)": r"N writes \1, N \2",
}


def record(name: str, arguments: tuple[str, ...], result: Result, folder: Path) -> None:
    """Compare the exit code and both output streams with the snapshot ``name``."""
    text = f"exit code: {result.exit_code}\n--- stdout\n{result.stdout}--- stderr\n{result.stderr}"
    text = text.replace(str(folder), "TMP")
    for pattern, placeholder in VOLATILE.items():
        text = re.sub(pattern, placeholder, text)
    if name == "history":  # Line breaks depend on the process ID, which is part of the run ID.
        text = re.sub(r"\n? {2,}", " ", text)
    check(f"commands/{name}.txt", f"ovnswap {' '.join(arguments)}", text)


def help_pages(command: click.Command, context: click.Context) -> Iterator[str]:
    """Yield the complete help of a command and of its subcommands."""
    path = context.command_path.split()[1:]
    has_all = any("--help-all" in option.opts for option in command.get_params(context))
    result = ovnswap(*path, "--help-all" if has_all else "--help")
    assert result.exit_code == 0, result.output
    yield re.sub(r"(?m)^(Usage: |  )cli\b", r"\1ovnswap", result.stdout)
    if path and isinstance(command, click.Group):
        for name in command.list_commands(context):
            child = command.get_command(context, name)
            yield from help_pages(child, click.Context(child, context, name))


@pytest.fixture(autouse=True)
def workspace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run in a directory that has the example inputs, without the user's state or kubeconfig."""
    for name in FILES:
        shutil.copy(PAGE / name, tmp_path)
    (tmp_path / "remove.sh").write_text(RUNBOOK, encoding="utf-8")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "no-kubeconfig"))
    monkeypatch.setenv("COLUMNS", "80")
    for name in ("GITHUB_ACTIONS", "GITHUB_STEP_SUMMARY"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(autouse=True)
def without_ovs() -> Iterator[None]:
    """Keep the snapshots the same on every machine. ``verify`` loads the backups only if it finds ovsdb-tool."""
    with hide_installed_ovs():
        yield


def read_help(name: str) -> str:
    command, context = cli, click.Context(cli, info_name="ovnswap", **cli.context_settings)
    if name != "ovnswap":
        command = cli.get_command(context, name)
        context = click.Context(command, context, name)
    return "\n".join(help_pages(command, context))


@pytest.mark.parametrize("name", ["ovnswap", *COMMANDS])
@pytest.mark.essential
def test_help_matches_snapshot(name: str) -> None:
    path = name if name == "ovnswap" else f"ovnswap {name}"
    # Subcommands share most options, so each paragraph or option is recorded only where it first appears.
    entries = re.split(r"(?m)^(?=\S|  -)", read_help(name))
    text = "".join({" ".join(entry.split()): entry for entry in entries}.values())
    check(f"commands/{name}.help.txt", f"Help of {path}, without repeated entries", text)


@pytest.mark.parametrize("name", OFFLINE)
def test_output_matches_snapshot(name: str, tmp_path: Path) -> None:
    record(name, OFFLINE[name], ovnswap(*OFFLINE[name]), tmp_path)


def test_replay_output_matches_snapshot(tmp_path: Path) -> None:
    ovnswap(*OFFLINE["gate"])
    record("replay", ("replay",), ovnswap("replay"), tmp_path)


def test_gate_snapshot_is_same_on_busy_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.cli.output.PROGRESS_INTERVAL", 0.0)
    result = ovnswap(*OFFLINE["gate"])
    assert "calm: 1 run, " in result.stderr
    record("gate", OFFLINE["gate"], result, tmp_path)


def test_output_after_killed_run_matches_snapshot(
    operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A run ID is the current second and the process ID, so commands in one process could otherwise share an ID.
    seconds = itertools.count()
    clock = SimpleNamespace(now=lambda zone: datetime.fromtimestamp(next(seconds), zone))
    monkeypatch.setattr(settings, "datetime", clock)
    operators.killed_at("from sb", "apply", *REMOVE, "--yes")
    for name, arguments in AFTER_KILLED_RUN.items():
        record(name, arguments, operators.type(*arguments), tmp_path)


def test_backup_output_matches_snapshot(operators: Operators, tmp_path: Path) -> None:
    client = operators.lab.client()
    client.start()
    operators.lab.sleep(1)
    client.stop()
    arguments = ("backup", "--backups", "backups", "--keep", "1")
    operators.type(*arguments)
    record("backup", arguments, operators.type(*arguments), tmp_path)


@pytest.fixture
def split_words(monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """Collect the word fragments that line wrapping produces, in ovnswap or in click."""
    wrap = textwrap.TextWrapper.wrap
    fragments = set[str]()

    def wrap_and_compare(wrapper: textwrap.TextWrapper, text: str) -> list[str]:
        lines = wrap(wrapper, text)
        words = f"{wrapper.initial_indent}{text} {wrapper.subsequent_indent}".split()
        fragments.update(set(" ".join(lines).split()).difference(words))
        return lines

    monkeypatch.setattr(textwrap.TextWrapper, "wrap", wrap_and_compare)
    return fragments


def is_split_by_terminal(line: str) -> bool:
    """Return whether a terminal must break ``line``. A command, URL or path may be too long, so it can be copied."""
    is_one_word = len(line.split()) == 1
    return len(line) > 80 and not is_one_word and not re.search(r"\b(ovnswap|kubectl|ovsdb-client) |https://", line)


@pytest.mark.parametrize("name", ["ovnswap", *COMMANDS])
def test_command_keeps_words_whole_at_80_columns(
    name: str, split_words: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    output = read_help(name)
    if name in WRAPPED:
        monkeypatch.setattr("os.isatty", lambda descriptor: descriptor in (1, 2))
        # Only status and plan ask rich whether they print to a terminal. The others would start a live display.
        result = ovnswap(*WRAPPED[name], env={"TTY_COMPATIBLE": "1" if name in ("status", "plan") else "0"})
        assert result.stdout, result.stderr
        output += click.unstyle(result.output)
    assert not list(filter(is_split_by_terminal, output.splitlines()))
    assert not {word for word in split_words if not word.endswith("...")}  # click abbreviates long summaries.


def test_every_command_has_output_snapshot() -> None:
    assert {*OFFLINE, *AFTER_KILLED_RUN, "backup", "replay", "collect", "completion"} == set(COMMANDS)

"""Tests for the cluster that a command uses if no option selects one.

The command reads the cluster from stdin if something is piped in. Otherwise it uses an example cluster, for which it
never gives a verdict.
"""

import json
import os
import socket
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cli.inputs import cluster_source
from harness.errors import BadInput, ExitCode
from tests.support.cli import OLD_NODE, PAGE, SIM, error_message, error_of, ovnswap, start_process
from tests.support.messages import mentions, numbers_in

BROKEN = (PAGE.parent / "clusters" / "majority-lost.txt").read_text(encoding="utf-8")
REMOVE = ("remove", OLD_NODE)
BY_CONTEXT = "--backend kube --context NAME"


@pytest.mark.parametrize(
    "arguments", [("status",), ("plan", *REMOVE), pytest.param(("plan", *REMOVE, "-o", "sh"), marks=pytest.mark.slow)]
)
def test_output_for_example_cluster_starts_with_notice(arguments: tuple[str, ...]) -> None:
    command_line = " ".join(arguments)
    result = ovnswap(*arguments)
    assert result.exit_code == 0
    first = result.stdout.partition("\n\n")[0].removeprefix("#!/bin/sh\n# ")
    assert first.startswith("example: ")
    assert "ovnswap collect >collect.sh; sh collect.sh >cluster.txt" in first
    assert f"ovnswap {command_line} cluster.txt" in first
    assert f"ovnswap {command_line} {BY_CONTEXT}" in first
    if "sh" not in arguments:
        for verdict in ("safe to work", "healthy", "check:   ok", "next:", "then apply it"):
            assert verdict not in result.output, verdict


@pytest.mark.slow
def test_runbook_for_example_cluster_starts_with_notice_and_passes_lint(tmp_path: Path) -> None:
    path = tmp_path / "plan.md"
    assert ovnswap("plan", *REMOVE, "-f", str(path)).exit_code == 0
    assert path.read_text(encoding="utf-8").startswith("Example only: ")
    assert ovnswap("lint", str(path)).exit_code == 0


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [("status",), ("plan", *REMOVE)])
def test_json_output_marks_example_cluster(arguments: tuple[str, ...], tmp_path: Path) -> None:
    example = json.loads(ovnswap(*arguments, "-o", "json").stdout)
    explicit = json.loads(ovnswap(*arguments, *SIM, "-o", "json").stdout)
    assert example.pop("example") is True
    assert example == explicit
    if arguments[0] == "plan":
        path = tmp_path / "plan.json"
        ovnswap(*arguments, "-f", str(path))
        assert ovnswap("apply", str(path), *SIM).exit_code == 0


@pytest.mark.parametrize("arguments", [("status", "--exit-code"), ("check", *REMOVE), ("guide", *REMOVE)])
def test_commands_that_give_verdict_require_cluster(arguments: tuple[str, ...]) -> None:
    result = ovnswap(*arguments)
    assert result.exit_code == ExitCode.USAGE
    assert result.stdout == ""
    error = error_message(result)
    assert mentions(error_of(result, BadInput).todo, "--backend sim")
    assert f"ovnswap {' '.join(arguments)} cluster.txt" in error
    assert f"ovnswap {' '.join(arguments)} {BY_CONTEXT}" in error


def test_plan_asks_for_cluster_if_node_is_not_in_example() -> None:
    error = error_message(ovnswap("plan", "remove", "node-7"))
    assert mentions(error, "--backend sim")
    assert "ovnswap plan remove node-7 cluster.txt" in error


@pytest.mark.parametrize("lab", [SIM, ("--members", "3"), ("--seed", "1"), ("--initial-fault", f"wipe@{OLD_NODE}")])
def test_status_gives_verdict_for_explicitly_requested_lab(lab: tuple[str, str]) -> None:
    variable = {f"OVNSWAP_{lab[0].removeprefix('--').replace('-', '_').upper()}": lab[1]}
    for result in (ovnswap("status", "--exit-code", *lab), ovnswap("status", "--exit-code", env=variable)):
        assert result.exit_code == (ExitCode.REFUSED if lab[0] == "--initial-fault" else ExitCode.OK)
        assert "safe to work" in result.stdout.splitlines()[0]


@pytest.mark.parametrize(
    ("command_line", "todo"),
    [
        ("status --context prod", "ovnswap status --context prod --backend kube"),
        ("apply plan.json --context prod", "ovnswap apply plan.json --context prod --backend kube"),
        (f"check remove {OLD_NODE} --kubeconfig k", f"check remove {OLD_NODE} --kubeconfig k {BY_CONTEXT}"),
    ],
)
def test_context_without_backend_suggests_complete_command(command_line: str, todo: str, tmp_path: Path) -> None:
    plan = tmp_path / "plan.json"
    if "plan.json" in command_line:
        ovnswap("plan", *REMOVE, *SIM, "-f", str(plan))
    result = ovnswap(*command_line.replace("plan.json", str(plan)).split(), env={"OVNSWAP_BACKEND": ""})
    assert result.exit_code == ExitCode.USAGE
    assert error_message(result).endswith(todo.replace("plan.json", str(plan)))


# -- standard input ---------------------------------------------------------------------------------------------------


def test_commands_read_cluster_from_stdin() -> None:
    result = ovnswap("status", "--exit-code", stdin=BROKEN)
    assert result.exit_code == ExitCode.REFUSED
    assert result.stdout.startswith("NOT safe to work")
    assert mentions(result.stdout, "ovnswap explain majority-away")
    assert ovnswap("plan", *REMOVE, stdin=BROKEN).exit_code == ExitCode.REFUSED
    assert ovnswap("check", *REMOVE, stdin=BROKEN).exit_code == ExitCode.REFUSED


def test_explicit_cluster_takes_precedence_over_stdin() -> None:
    healthy_file = PAGE.parent / "clusters" / "version-1.txt"
    for source in ((str(healthy_file),), SIM, ("--members", "5")):
        assert ovnswap("status", "--exit-code", *source, stdin=BROKEN).exit_code == 0


@pytest.mark.slow
def test_status_reads_stdin_redirected_from_file(tmp_path: Path) -> None:
    with (tmp_path / "file").open("w+", encoding="utf-8") as file:
        file.write(BROKEN)
        file.seek(0)
        child = start_process("status", "--exit-code", state=tmp_path, stdin=file)
        assert child.communicate(timeout=60)[0].startswith("NOT safe to work")
    assert child.returncode == ExitCode.REFUSED


def _pipe(text: bytes = b"", *, open_end: bool = False) -> int:
    reads, writes = os.pipe()
    os.write(writes, text)
    if not open_end:
        os.close(writes)
    return reads


def _socket() -> int:
    ours, theirs = socket.socketpair()
    ours.detach()
    return theirs.detach()


STREAMS: dict[str, tuple[Callable[[], int], bool]] = {
    "a pipe": (lambda: _pipe(b"NAME"), True),
    "a pipe that begins with blank lines": (lambda: _pipe(b"\n\n", open_end=True), False),
    "an empty pipe": (_pipe, False),
    "a silent pipe": (lambda: _pipe(open_end=True), False),
    "a socket": (_socket, False),
    "no input": (lambda: os.open(os.devnull, os.O_RDONLY), False),
    "a file": (lambda: os.open(__file__, os.O_RDONLY), True),
    "a terminal": (lambda: os.openpty()[1], False),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", STREAMS)
def test_stdin_check_does_not_block_on_any_stream_type(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Cron, CI runners and service managers connect stdin to streams like these."""
    make, is_input = STREAMS[name]
    monkeypatch.setattr(cluster_source, "IDLE_TIMEOUT", 1)
    with open(make(), encoding="utf-8") as stream:
        monkeypatch.setattr(sys, "stdin", stream)
        assert cluster_source.has_input() is is_input
        if is_input:
            assert stream.read(), "has_input must not consume the input"


@pytest.mark.slow
def test_stdin_check_waits_for_slow_pipe(monkeypatch: pytest.MonkeyPatch) -> None:
    reads, writes = os.pipe()
    notices: list[str] = []

    def record_message(message: str) -> None:
        notices.append(message)
        threading.Thread(target=lambda: os.write(writes, b"NAME")).start()

    monkeypatch.setattr(cluster_source, "print_message", record_message)
    with open(reads, encoding="utf-8") as stream, open(writes, "wb"):
        monkeypatch.setattr(sys, "stdin", stream)
        assert cluster_source.has_input()
    assert [numbers_in(notice) for notice in notices] == [[cluster_source.IDLE_TIMEOUT]]


def test_stdin_check_reports_no_input_if_stdin_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", None)
    assert not cluster_source.has_input()

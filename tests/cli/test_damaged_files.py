"""Tests for input files that are truncated, edited or of the wrong type.

Commands report such a file in one line, and still use the files that they can read.
"""

import gzip
import json
from pathlib import Path

import pytest

from harness.cli.app import INTERNAL_ERROR_EXIT_CODE
from harness.cli.commands.history import UNKNOWN_RUN_DEFAULTS
from harness.errors import BadInput, ExitCode
from tests.support.cli import OLD_NODE, PAGE, SIM, error_message, error_of, ovnswap
from tests.support.messages import mentions

CLUSTER = PAGE.parent / "clusters" / "version-1.txt"
INTACT_FILES = tuple(str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt"))

WRONG_FILES = {
    "a gateway's error": b"<!DOCTYPE html><html><body><h1>502 Bad Gateway</h1></body></html>",
    "an API server's error": b"Error from server (Forbidden): pods is forbidden: User cannot list resource\n",
    "a compressed file": gzip.compress(b"NAME READY"),
    "a kubeconfig": b"apiVersion: v1\nkind: Config\nclusters: []\ncontexts: []\nusers: []\n",
    "a chart's values": b"MASTER_NODES: a,b\nreplicaCount: 1\n",
    "null": b"null",
    "a number": b"1",
    "nothing": b"\n\n",
    "nested lists": b"[" * 100_000,
    "items that are not objects": b'{"kind":"List","items":[null,1,"x",{}]}',
    "a malformed pod": b"apiVersion: v1\nkind: Pod\nmetadata: 3\nspec: []\n",
    "a plan without steps": b'{"apiVersion": "ovnswap/v1", "kind": "Plan", "steps": [{}], "verb": 1}',
    "a line of a journal": b'{"event": "run"}\n',
}


@pytest.mark.slow
@pytest.mark.parametrize("name", WRONG_FILES)
def test_wrong_file_type_causes_no_internal_error(name: str, tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(WRONG_FILES[name])
    file = str(path)
    error = error_message(ovnswap("status", file))
    assert " -> " in error, "the error should suggest a fix"
    for arguments in (("plan", "remove", OLD_NODE, file), ("lint", file), ("rehearse", file), ("check", file, *SIM)):
        result = ovnswap(*arguments)
        assert result.exit_code in (ExitCode.USAGE, ExitCode.FAILED), (arguments, result.output)
    for arguments in (("history", file), ("history", file, "--report", str(tmp_path / "run.html"))):
        assert ovnswap(*arguments).exit_code != INTERNAL_ERROR_EXIT_CODE


@pytest.mark.slow
def test_truncated_runbook_causes_no_internal_error(tmp_path: Path) -> None:
    page = tmp_path / "plan.md"
    ovnswap("plan", "remove", OLD_NODE, *SIM, "-f", str(page))
    lines = page.read_text(encoding="utf-8").splitlines(keepends=True)
    for end in (5, 12, 20, 30, 45):
        page.write_text("".join(lines[:end]), encoding="utf-8")
        result = ovnswap("lint", str(page))
        assert result.exit_code in (ExitCode.USAGE, ExitCode.FAILED), (end, result.output)


def test_lint_reports_invalid_address(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    server = "    {0} ({0} at tcp:[{1}]:6643){2} next_index=2 match_index=9\n"
    servers = server.format("7a01", "10.9.8.7", " (self)") + server.format("7a02", "10.9.8.777", "")
    page.write_text(f"# Remove\n```\n$ kubectl ko nb status\nServers:\n{servers}$ kubectl ko nb kick 7a02\n```\n")
    assert "10.9.8.777" in error_message(ovnswap("lint", str(page)))


def test_status_rejects_yaml_alias_bomb(tmp_path: Path) -> None:
    lists = [f"- &l{n + 1} [{', '.join([f'*l{n}'] * 9)}]" for n in range(12)]
    pod = "- kind: Pod\n  metadata: {name: a, labels: *l12}"
    path = tmp_path / "pods.yaml"
    path.write_text("\n".join(["apiVersion: v1", "kind: List", "items:", "- &l0 [a]", *lists, pod, ""]))
    assert mentions(str(error_of(ovnswap("status", str(path)), BadInput)), "YAML", "1,000,000")


def test_rehearse_rejects_schedule_with_huge_number() -> None:
    result = ovnswap("rehearse", "remove", OLD_NODE, "--replay-schedule", f"tape/1; random {'9' * 5000}")
    assert len(error_message(result)) < 200
    assert result.exit_code == ExitCode.USAGE


def test_status_uses_readable_files_if_others_are_unreadable(tmp_path: Path) -> None:
    (tmp_path / "empty").touch()
    (tmp_path / "cut.json").write_text('{"apiVersion": "v1", "kind": "Pod", "metadata": {"name"', encoding="utf-8")
    unreadable = (str(tmp_path / "empty"), str(tmp_path / "cut.json"))
    result = ovnswap("status", *INTACT_FILES, *unreadable)
    assert result.exit_code == 0
    answer, whole = (run.stdout.partition("input: ")[0] for run in (result, ovnswap("status", *INTACT_FILES)))
    assert answer.partition("\nDB ")[2].startswith(whole.partition("\nDB ")[2].rstrip()), (
        "both tables should be complete"
    )
    assert "is empty (and 1 more)" in answer.partition("\nDB ")[0], "the verdict should warn about it"
    for name in unreadable:
        assert f"skipped: {name}" in result.stderr
    verdict = ovnswap("status", "--exit-code", *INTACT_FILES, *unreadable)
    assert verdict.exit_code == ExitCode.USAGE, "the truncated file could hide a problem"
    assert mentions(
        error_of(ovnswap("status", *INTACT_FILES, str(tmp_path / "mistyped")), BadInput).seen, tmp_path / "mistyped"
    )


def test_status_reads_files_in_directory(tmp_path: Path) -> None:
    for source in INTACT_FILES:
        (tmp_path / Path(source).name).write_bytes(Path(source).read_bytes())
    assert ovnswap("status", str(tmp_path)).stdout.startswith("safe to work")


def test_history_lists_journal_without_node(tmp_path: Path) -> None:
    journal = tmp_path / "ovnswap" / "kube-7" / "journal.jsonl"
    journal.parent.mkdir(parents=True)
    start_event = {"event": "run", "time": "2026-11-24T10:00:00.000Z", "verb": "add", "steps": 3}
    events = [start_event, {"event": "server", "at": 1.0, "database": "nb"}, {"event": "margin", "at": 2.0}]
    journal.write_text("".join(json.dumps(event) + "\n" for event in events), encoding="utf-8")
    env = {"XDG_STATE_HOME": str(tmp_path)}
    listed = ovnswap("history", env=env)
    assert listed.exit_code == 0
    assert mentions(listed.stdout, f"add {UNKNOWN_RUN_DEFAULTS['node']}")
    assert "skipped 2 " in ovnswap("history", "kube-7", env=env).stderr
    assert ovnswap("history", "kube-7", "--report", str(tmp_path / "run.html"), env=env).exit_code == 0


def test_out_of_memory_is_not_reported_as_internal_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def read(*_: object, **_options: object) -> None:
        raise MemoryError

    monkeypatch.setattr("harness.cli.inputs.snapshot.read_cluster", read)
    result = ovnswap("status", str(CLUSTER))
    assert mentions(error_message(result), "memory")
    assert result.exit_code == ExitCode.FAILED

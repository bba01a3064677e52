"""Tests for the sources, failures, exit codes and files of ``ovnswap status -o prometheus``."""

import errno
import json
import os
import re
import socket
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

import click
import pytest
from click.testing import Result

from harness.cli import metrics_output
from harness.cli.app import COMMANDS, INTERNAL_ERROR_EXIT_CODE, cli
from harness.errors import BadInput, ExitCode, Refused
from tests.support.api_server import DEPLOYMENT, ApiServer, kubeconfig, status
from tests.support.cli import PAGE, TEXT, error_message, error_of, ovnswap
from tests.support.messages import mentions
from tests.support.metrics import (
    CLUSTER_FILES,
    SUCCESS,
    TIMESTAMP,
    export,
    live_cluster,
    names,
    respond_as_healthy_cluster,
    values,
)

HEALTHY = CLUSTER_FILES / "version-1.txt"
NO_QUORUM = CLUSTER_FILES / "majority-lost.txt"
FORBIDDEN = 'Error from server (Forbidden): pods "ovn-central" is forbidden'
LiveCluster = tuple[ApiServer, tuple[str, ...]]


@pytest.fixture
def live(tmp_path: Path) -> Iterator[LiveCluster]:
    with live_cluster(tmp_path) as cluster:
        yield cluster


def assert_failed_collection(metrics: str) -> None:
    assert names(metrics) == {SUCCESS, TIMESTAMP}
    assert values(metrics, SUCCESS) == {(): 0}


def by_database(result: Result, name: str) -> dict[object, float]:
    return values(result.stdout, f"ovnswap_raft_{name}", "database")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["version-1.txt", "kicked.txt", "majority-lost.txt", "nb-damaged.txt"])
def test_metrics_of_cluster_file_agree_with_json(name: str) -> None:
    result = export(CLUSTER_FILES / name)
    data = json.loads(ovnswap("status", "-o", "json", str(CLUSTER_FILES / name)).stdout)
    rows = {row["name"]: row for row in data["databases"]}
    assert result.exit_code == ExitCode.OK
    assert values(result.stdout, SUCCESS) == {(): 1}
    assert by_database(result, "members") == {db: row["voters"] for db, row in rows.items()}
    assert by_database(result, "live_voters") == {db: row["alive"] for db, row in rows.items()}
    assert by_database(result, "tolerated_failures") == {db: max(row["tolerates"], 0) for db, row in rows.items()}
    assert by_database(result, "has_quorum") == {db: row["tolerates"] >= 0 for db, row in rows.items()}
    assert by_database(result, "has_leader") == {db: bool(row["leader"]) for db, row in rows.items()}
    assert by_database(result, "log_lag_entries") == {db: row["lag"] for db, row in rows.items() if row["leader"]}
    assert values(result.stdout, "ovnswap_raft_leader_info", "database", "node", "server_id") == {
        (db, row["leader"], row["leaderServer"]): 1 for db, row in rows.items() if row["leader"]
    }
    findings = [(finding["id"], finding["verdict"]) for finding in data["findings"]]
    assert values(result.stdout, "ovnswap_findings", "id", "verdict") == {key: findings.count(key) for key in findings}
    assert values(result.stdout, "ovnswap_safe_to_work") == {(): data["inOrder"]}


def test_timestamp_of_cluster_file_is_its_collection_time() -> None:
    result = export(stdin=HEALTHY.read_text())
    assert values(result.stdout, TIMESTAMP) == {(): datetime(2026, 11, 24, 9, 30, tzinfo=UTC).timestamp()}


def test_pasted_output_has_values_but_no_timestamp() -> None:
    result = export(*TEXT)
    assert values(result.stdout, SUCCESS) == {(): 1}
    assert by_database(result, "tolerated_failures") == {"nb": 1, "sb": 1}
    assert TIMESTAMP not in names(result.stdout)


def test_database_missing_from_input_is_omitted() -> None:
    result = export(PAGE / "nb.txt")
    assert result.exit_code == ExitCode.OK
    assert values(result.stdout, SUCCESS) == {(): 0}
    assert by_database(result, "has_quorum") == {"nb": 1}
    assert "ovnswap_safe_to_work" not in names(result.stdout)


@pytest.mark.parametrize(
    "replacement", [rf"\1\2\n{FORBIDDEN}\n", rf"\1 sh\nerror: {FORBIDDEN}\n"], ids=["pasted", "collected"]
)
def test_forbidden_exec_in_input_is_not_quorum_loss(replacement: str) -> None:
    text = re.sub(
        r"(?m)^(\$ kubectl .* exec .* ovn-central --)(.*)\n(?:(?!\$ ).*\n)*", replacement, HEALTHY.read_text()
    )
    result = export("-", stdin=text)
    assert values(result.stdout, SUCCESS) == {(): 0}
    assert [*values(result.stdout, "ovnswap_server_query_success", "database", "node").values()] == [0] * 6
    assert not [name for name in names(result.stdout) if name.startswith("ovnswap_raft_")]


def test_live_cluster_is_collected_now(live: LiveCluster) -> None:
    server, options = live
    now = datetime(2030, 1, 2, tzinfo=UTC)
    with mock.patch("harness.cli.inputs.snapshot.datetime", now=lambda _: now):
        result = export(*options)
    assert result.exit_code == ExitCode.OK
    assert values(result.stdout, SUCCESS) == {(): 1}
    assert values(result.stdout, TIMESTAMP) == {(): now.timestamp()}
    assert by_database(result, "tolerated_failures") == {"nb": 1, "sb": 1}
    assert server.changes() == []


def test_failed_query_of_one_server_omits_values_that_depend_on_it(live: LiveCluster) -> None:
    server, options = live
    server.exec = respond_as_healthy_cluster(3)
    result = export(*options)
    assert result.exit_code == ExitCode.OK
    assert values(result.stdout, SUCCESS) == {(): 0}
    assert values(result.stdout, "ovnswap_server_query_success", "node") == {"n1": 1, "n2": 1, "n3": 0}
    assert by_database(result, "has_quorum") == {"nb": 1, "sb": 1}
    assert by_database(result, "live_voters") == by_database(result, "tolerated_failures") == {}


@pytest.mark.parametrize("code", [401, 403])
def test_rejected_credentials_are_failed_collection(live: LiveCluster, code: int) -> None:
    server, options = live
    server.answers["GET", "/api/v1/namespaces/kube-system"] = status(code, "denied")
    result = export(*options)
    error_of(result, Refused)
    assert_failed_collection(result.stdout)


def test_missing_ovn_central_is_failed_collection(live: LiveCluster) -> None:
    server, options = live
    del server.objects[DEPLOYMENT]
    result = export(*options)
    error_of(result, Refused)
    assert_failed_collection(result.stdout)


def test_unreachable_api_server_is_failed_collection(live: LiveCluster, tmp_path: Path) -> None:
    now = datetime(2030, 1, 2, tzinfo=UTC)
    with socket.socket() as unused, mock.patch.object(metrics_output, "datetime", now=lambda _: now):
        unused.bind(("127.0.0.1", 0))
        kubeconfig(tmp_path / "config", f"http://127.0.0.1:{unused.getsockname()[1]}")
        result = export(*live[1])
    assert error_of(result).exit_code == ExitCode.FAILED
    assert_failed_collection(result.stdout)
    assert values(result.stdout, TIMESTAMP) == {(): now.timestamp()}


@pytest.mark.parametrize("stdin", ["", "sh: kubectl: not found\n"], ids=["empty", "unrecognized"])
def test_input_without_cluster_is_failed_collection_instead_of_example(stdin: str) -> None:
    result = export(stdin=stdin)
    error_of(result, BadInput)
    assert_failed_collection(result.stdout)


def test_internal_error_is_failed_collection() -> None:
    with mock.patch.object(metrics_output, "build_status_report", side_effect=KeyError("bug")):
        result = export(HEALTHY)
    assert result.exit_code == INTERNAL_ERROR_EXIT_CODE
    assert_failed_collection(result.stdout)


@pytest.mark.parametrize(
    ("path", "code"), [(HEALTHY, ExitCode.OK), (NO_QUORUM, ExitCode.REFUSED)], ids=["safe", "unsafe"]
)
def test_exit_code_and_verbose_options_do_not_change_metrics(path: Path, code: ExitCode) -> None:
    result = export(path, "--exit-code", "-v")
    assert (result.exit_code, result.stdout) == (code, export(path).stdout)


def test_watch_is_rejected() -> None:
    result = export(HEALTHY, "--watch")
    assert mentions(error_of(result, BadInput).seen, "--watch")
    assert result.stdout == ""


def test_failed_collection_replaces_healthy_file_atomically(tmp_path: Path) -> None:
    path = tmp_path / "ovnswap.prom"
    assert export(HEALTHY, "-f", path).stdout == ""
    with path.open() as reader:
        assert export(tmp_path / "missing.txt", "-f", path).exit_code == ExitCode.USAGE
        assert reader.read() == export(HEALTHY).stdout
    assert_failed_collection(path.read_text())
    assert path.stat().st_mode & 0o777 == 0o644  # node-exporter runs as another user.
    assert [*tmp_path.iterdir()] == [path]


def test_file_option_follows_symlink(tmp_path: Path) -> None:
    (link := tmp_path / "link").symlink_to("ovnswap.prom")
    export(HEALTHY, "-f", link)
    assert link.is_symlink()
    assert values((tmp_path / "ovnswap.prom").read_text(), SUCCESS) == {(): 1}


def test_file_option_does_not_replace_pipe(tmp_path: Path) -> None:
    os.mkfifo(pipe := tmp_path / "pipe")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)) as reader:
        export(HEALTHY, "-f", pipe)
        assert values(reader.read(), SUCCESS) == {(): 1}


def test_file_option_does_not_overwrite_cluster_file(tmp_path: Path) -> None:
    (path := tmp_path / "cluster.txt").write_text(HEALTHY.read_text())
    error_of(export("-f", path), BadInput)
    assert path.read_text() == HEALTHY.read_text()


def test_write_error_is_reported_unless_collection_also_failed(tmp_path: Path) -> None:
    path, missing = tmp_path / "ovnswap.prom", tmp_path / "missing.txt"
    with mock.patch("os.replace", side_effect=OSError(errno.EBUSY, "busy")):
        assert mentions(error_of(export(HEALTHY, "-f", path), BadInput).seen, path)
        result = export(missing, "-f", path)
    assert mentions(error_of(result, BadInput).seen, missing)
    assert mentions(result.stderr, path)
    assert [*tmp_path.iterdir()] == []


@pytest.mark.slow
def test_other_commands_reject_prometheus_format() -> None:
    context, commands = click.Context(cli), []
    for name in sorted({*COMMANDS} - {"status"}):
        command = cli.get_command(context, name)
        leaves = {(name, child): leaf for child, leaf in getattr(command, "commands", {}).items()} or {(name,): command}
        commands += [path for path, leaf in leaves.items() if any("-o" in option.opts for option in leaf.params)]
    assert {("plan", "remove"), ("apply", "remove"), ("lint",)} <= {*commands}
    for path in commands:
        result = ovnswap(*path, "-o", "prometheus")
        assert (result.exit_code, result.stdout) == (ExitCode.USAGE, ""), path
        assert mentions(error_message(result), "prometheus", "--output"), path

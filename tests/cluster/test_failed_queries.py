"""Only an error that proves a stop counts as a stopped server, in Python and in the exported shell code."""

import re
import socket
import subprocess

import pytest

from harness.cluster import Database
from harness.cluster.failed_queries import SERVER_STOPPED_PATTERN, is_failed_query, is_server_stopped
from harness.executors.kube.ovsdb_commands import to_report
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.export.script import required_functions
from tests.support.status_errors import STOPPED, UNKNOWN

ERRORS = STOPPED | UNKNOWN


@pytest.mark.parametrize("name", ERRORS)
def test_state_is_unknown_unless_error_proves_stop(name):
    assert is_failed_query(ERRORS[name]) is (name in UNKNOWN)
    assert (re.search(SERVER_STOPPED_PATTERN, ERRORS[name], re.IGNORECASE) is None) is (name in UNKNOWN)


@pytest.mark.parametrize("reply", ["unknown cluster", '"cluster/status" is not a valid command'])
def test_server_without_cluster_is_neither_stopped_nor_unknown(reply):
    assert (is_server_stopped(reply), is_failed_query(reply)) == (False, False)


def test_exported_script_uses_same_pattern():
    script = f"{required_functions(['stop_pattern'])}\nstop_pattern"
    assert subprocess.check_output(["sh", "-c", script], text=True) == SERVER_STOPPED_PATTERN


@pytest.mark.parametrize(
    "result",
    [
        ExecResult(ExecOutcome.DONE, 0, b"Name: OVN_Northbound\n", b""),
        ExecResult(ExecOutcome.NONZERO, 137, b"", b"", "exit code 137"),
        ExecResult(ExecOutcome.NONZERO, 142, b"", b"", "exit code 142"),
    ],
    ids=["truncated-status", "query-killed", "timeout"],
)
def test_query_without_status_is_unknown_although_exec_worked(result):
    report = to_report("one", Database.NB, result)
    assert (report.query_failed, report.has_exec_failed) == (True, False)
    assert report.error


@pytest.mark.real_ovsdb
@pytest.mark.parametrize("tool", [("ovs-appctl", "-t", "{}", "version"), ("ovsdb-client", "list-dbs", "unix:{}")])
def test_real_tools_show_stop_only_if_nothing_listens(tool, tmp_path, monkeypatch):
    def query(name):
        command = [word.format(tmp_path / name) for word in tool]
        command.insert(1, "--timeout=1")
        return subprocess.run(command, capture_output=True, text=True, check=False).stderr

    monkeypatch.chdir(tmp_path)  # The path of a socket has a short limit.
    with socket.socket(socket.AF_UNIX) as frozen, socket.socket(socket.AF_UNIX) as killed:
        frozen.bind("frozen")
        frozen.listen()
        killed.bind("killed")
        assert [is_server_stopped(query(name)) for name in ("missing", "killed", "frozen")] == [True, True, False]

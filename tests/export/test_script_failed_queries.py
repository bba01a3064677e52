"""plan.sh and collect.sh do not mistake a failed command for an empty or good result."""

import re
import shlex
import subprocess
from importlib import resources
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.export.script import required_functions
from harness.procedures.rules.recovery_needed import has_known_states
from harness.procedures.steps.command_lines import skip_backup_if_down
from tests.support.status_errors import STOPPED, UNKNOWN
from tests.support.views import A, healthy

POD = "one|node1|10.0.0.1|Running|True|2026-01-01||"
LIST_PODS = f"*'get pod'*) echo '{POD}' ;;"
RUN_HERE = """*' sh -'*) while [ "$1" != sh ]; do shift; done
  script=$(printf %s "$3" | sed "s|/etc/ovn|$PWD|; s|/sys/fs/cgroup|$PWD|")
  if [ "$4" = sh ]; then shift 3; exec sh -c "$script" "$@"; fi
  exec sh "$2" "$script" "$PWD/ovnnb_db.db" ;;"""


def run(tmp_path: Path, script: str, **programs: str) -> subprocess.CompletedProcess[str]:
    for name, body in programs.items():
        path = tmp_path / name.replace("_", "-")
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    return subprocess.run(["sh", "-c", script], cwd=tmp_path, env=env, capture_output=True, text=True, check=False)


def call(tmp_path: Path, line: str, kubectl: str, setup: str = "", **programs: str):
    script = f"{required_functions([line])}\nns=kube-system\n{setup}\n{line}"
    return run(tmp_path, script, kubectl=f'case "$*" in\n{kubectl}\nesac', **programs)


def test_stopping_ovn_central_fails_if_exec_is_forbidden(tmp_path):
    kubectl = f"{LIST_PODS}\n*exec*) echo 'Error from server (Forbidden): no' >&2; exit 1 ;;\n"
    kubectl += "*scale*) touch scaled; exit 1 ;;"
    assert call(tmp_path, "stop_central nb sb", kubectl).returncode == 1
    assert not (tmp_path / "scaled").exists()


def fail_exec(output: str) -> str:
    return f"*exec*) printf %s {shlex.quote(output and output + '\n')} >&2; exit 1 ;;"


@pytest.mark.parametrize("name", STOPPED | UNKNOWN)
def test_script_treats_server_as_stopped_only_if_error_proves_it(tmp_path, name):
    kubectl = f"{LIST_PODS}\n*'get node'*) echo 'node1 Ready' ;;\n{fail_exec((STOPPED | UNKNOWN)[name])}"
    for line in ("is_down nb node1", "require_no_leader nb sb"):
        assert call(tmp_path, line, kubectl).returncode == (0 if name in STOPPED else 1), line


@pytest.mark.parametrize(
    ("state", "output"),
    [("NotReady", UNKNOWN["no-kubelet"]), ("Ready", "unknown cluster"), ("Ready", "Role: candidate")],
)
def test_script_recovers_if_node_is_down_or_its_server_is_not_leader(tmp_path, state, output):
    kubectl = f"{LIST_PODS}\n*'get node'*) echo 'node1 {state}' ;;\n{fail_exec(output)}"
    assert call(tmp_path, "require_no_leader nb sb", kubectl).returncode == 0


@pytest.mark.parametrize("name", STOPPED | UNKNOWN)
def test_printed_commands_treat_server_as_stopped_only_if_error_proves_it(tmp_path, name):
    view = healthy(3).view()
    pods = f"*'get pod'*) echo 'one 0/1 Running 0 1d 10.0.0.1 {A} <none>' ;;"
    kubectl = f'case "$*" in\n{pods}\n{fail_exec((STOPPED | UNKNOWN)[name])}\nesac'
    for line in (skip_backup_if_down(view, "one", Database.NB, "false"), has_known_states(view, [Database.NB])):
        assert run(tmp_path, line, kubectl=kubectl).returncode == (0 if name in STOPPED else 1), line


def test_storage_check_fails_if_pods_cannot_be_listed(tmp_path):
    assert call(tmp_path, "until_so 3 files damaged", "*) exit 1 ;;").returncode == 1


def test_backup_fails_if_copy_is_read_partially(tmp_path):
    (tmp_path / "ovnnb_db.db").touch()
    done = call(tmp_path, "back_up nb node1", f"{LIST_PODS}\n{RUN_HERE}", ovsdb_tool="true", cat="echo max; exit 1")
    assert done.returncode == 1


def test_backup_limits_memory_and_falls_back_to_clustered_file(tmp_path):
    (tmp_path / "ovnnb_db.db").write_text("clustered")
    (tmp_path / "memory.max").write_text(f"{1000 << 20}\n")
    (tmp_path / "memory.current").write_text(f"{600 << 20}\n")
    client = '[ "$2" != backup ] || ulimit -v >limit; exit 134'
    done = call(tmp_path, "back_up nb node1", f"{LIST_PODS}\n{RUN_HERE}", ovsdb_client=client)
    assert done.returncode == 0, done.stderr
    assert int((tmp_path / "limit").read_text()) >> 10 == 200
    assert [path.read_text() for path in tmp_path.glob("*.backup")] == ["clustered"]


def test_script_asks_operator_if_first_database_file_rename_fails(tmp_path):
    (tmp_path / "ovnnb_db.db").touch()
    setup = "directory=/etc/ovn\nwould_found() { :; }\nlisted() { :; }\nperson() { exit 7; }"
    assert call(tmp_path, "set_aside nb node1 10.0.0.1", f"{LIST_PODS}\n{RUN_HERE}", setup, mv="exit 1").returncode == 7


def test_script_does_not_overwrite_run_records_that_it_cannot_read(tmp_path):
    call(tmp_path, "note running", "*annotate*) touch overwritten ;;\n*) exit 1 ;;", "changes=yes")
    assert not (tmp_path / "overwritten").exists()


@pytest.mark.parametrize("code", [0, 137])
def test_collect_marks_failed_listing(tmp_path, code):
    """The reader of cluster files treats a listing with a line that starts with ``ls:`` as unknown."""
    source = resources.files("harness.pasted.collect").joinpath("collect.sh").read_text(encoding="utf-8")
    inside = re.search(r"^inside='(.*?)^'", source, re.DOTALL | re.MULTILINE)[1]
    unused = dict.fromkeys(("ovn_appctl", "ovsdb_tool", "ovsdb_server"), "true")
    done = run(tmp_path, inside, ls=f"exit {code}", **unused)
    assert ("\nls: " in done.stdout) == bool(code)

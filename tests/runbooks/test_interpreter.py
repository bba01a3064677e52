"""Tests that the script interpreter is isolated from the host and always terminates."""

import json
import sys
import tracemalloc
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.execution import result, script_run
from tests.support.cli import ovnswap

KUBECTL = "kubectl -n kube-system"
UNLABEL = "kubectl label node kube-ovn-control-plane3 kube-ovn/role-"


def interpret(folder: Path, text: str) -> result.ScriptRun:
    (folder / "a.sh").write_text(text, encoding="utf-8")
    return script_run.run_script(folder / "a.sh", ClusterSpec(versions=V1_17_6), execution_method=result.INTERPRETED)


def lint_findings(folder: Path, text: str, name: str = "a.sh") -> list[tuple[str, int]]:
    (folder / name).write_text(text, encoding="utf-8")
    report = json.loads(ovnswap("lint", str(folder / name), "--verb", "all", "-o", "json").stdout)
    return [(finding["rule"], finding["line"]) for finding in report["findings"]]


def test_interpreter_cannot_start_processes_or_access_host_data(tmp_path, monkeypatch):
    monkeypatch.setenv("SOME_TOKEN", "word-of-this-test")
    (script_dir := tmp_path / "beside").mkdir()
    (script_dir / "lib.sh").write_text("say() { echo said; }")
    for path in (tmp_path / "kept", script_dir / ".hidden"):
        path.write_text("word-of-this-test")
    text = f"""source lib.sh; say; env; echo $SOME_TOKEN; cat {tmp_path}/kept ../kept .hidden *
    mkdir -p {tmp_path}; echo other >{tmp_path}/kept; echo other >lib.sh; ssh kube-ovn-control-plane rm -rf {tmp_path}
    {KUBECTL} get node -o json | jq '.items | length'"""
    events, listening = [], [True]
    watched = ("subprocess.", "os.system", "os.exec", "os.fork", "os.posix_spawn", "socket.")
    sys.addaudithook(lambda event, _: listening and event.startswith(watched) and events.append(event))
    run = interpret(script_dir, text)
    listening.clear()
    assert (run.output.split()[0], run.output[-2:], events) == ("said", "3\n", [])
    assert "word-of-this-test" not in run.output
    assert ((tmp_path / "kept").read_text(), (script_dir / "lib.sh").read_text()[:3]) == ("word-of-this-test", "say")


@pytest.mark.slow
@pytest.mark.parametrize(
    "loop", ["while :; do sleep 600; done", f"until {KUBECTL} get node x; do :; done", "while :; do :; done"]
)
def test_infinite_loop_is_stopped_by_time_or_iteration_limit(tmp_path, loop):
    run = interpret(tmp_path, loop)
    assert (run.code, len(run.failures), run.has_harmed_cluster) == (None, 1, False)


@pytest.mark.parametrize("text", ["for a in b; do\n  exit 0\n  fi\ndone", "if false; then\n  :\n  done\nfi"])
def test_syntax_error_is_reported_in_unreachable_code(tmp_path, text):
    with pytest.raises(BadInput, match="syntax error"):
        interpret(tmp_path, text)


def test_api_error_is_printed_in_kubectl_format(tmp_path):
    run = interpret(tmp_path, f"{KUBECTL} delete pod gone")
    assert (run.code, run.output) == (1, 'Error from server (NotFound): pods "gone" not found\n')


def test_lint_checks_lines_after_infinite_loop(tmp_path):
    text = f"{UNLABEL}\nuntil {KUBECTL} get node x; do sleep 1; done\n{KUBECTL} scale deploy ovn-central --replicas=0\n"
    assert ("MEMBERS-AT-ONCE", 3) in lint_findings(tmp_path, text)


def test_lint_runs_each_case_branch_with_node_argument(tmp_path):
    text = 'case "$1" in\nout) kubectl label node "${2:?}" kube-ovn/role- ;;\n'
    text += 'in|add) kubectl label node "$2" kube-ovn/role=master ;;\n*) exit 2 ;;\nesac\n'
    assert {("NO-KICK", 2), ("ADD-HEALTH", 3)} <= {*lint_findings(tmp_path, text)}


@pytest.mark.slow
def test_exponentially_growing_variable_does_not_exhaust_memory(tmp_path):
    lint_findings(tmp_path, UNLABEL)  # Import the modules before measuring memory.
    document = "\n".join(["```", UNLABEL, "A=xxxxxxxx", *["A=$A$A$A$A"] * 40, "```"])
    tracemalloc.start()
    findings, (_, peak_bytes) = lint_findings(tmp_path, document, "a.md"), tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert ("NOT-UNDERSTOOD", 13) in findings
    assert peak_bytes < 100 << 20


def test_file_removal_on_unknown_host_is_refused(tmp_path):
    (tmp_path / "a.md").write_text(f"```\n$ {UNLABEL}\nroot@elsewhere:~# rm -rf /etc/origin/ovn\n```\n")
    run = script_run.run_script(tmp_path / "a.md", ClusterSpec(versions=V1_17_6), execution_method=result.INTERPRETED)
    assert [(entry.line, entry.changes) for entry in run.refused] == [(3, True)]

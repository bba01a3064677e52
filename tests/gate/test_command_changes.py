"""Compare the commands that a script ran with those of its baseline, for harmful and for harmless edits."""

import json
from functools import cache
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.gate.baselines.command_changes import compare_commands
from harness.gate.baselines.step_changes import StepChanges
from harness.runbooks.execution.result import SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_16_2)
K = "kubectl -n kube-system"
BACKUPS = 'for db in nb sb; do kubectl ko "$db" backup; done\n'
DELAY = K + """ patch deploy ovn-central -p '{"spec":{"minReadySeconds":25}}'\n"""
RESTORE = DELAY.replace("25", "0")
RESTART = f"{K} rollout restart deploy/ovn-central\n"
WAIT = f"{K} rollout status deploy/ovn-central --timeout=9m\n"
DELETE = f"{K} delete pod -l app=ovn-central --field-selector spec.nodeName=kube-ovn-control-plane3\n"
READY = f"""[ "$({K} get deploy ovn-central -o jsonpath='{{.status.readyReplicas}}')" = 3 ]"""
POLL = f"until {READY}; do sleep 4; done\n"
UPDATED = POLL.replace("readyReplicas}", "updatedReplicas}{.status.availableReplicas}").replace("= 3", "= 33")
CHECK = "kubectl ko sb status | grep 'Role: leader'\n"
SCRIPT = f"#!/bin/bash\nset -e\n{BACKUPS}{DELAY}{RESTART}{WAIT}{RESTORE}sleep 20\n{DELETE}{POLL}{CHECK}"

HARMFUL = {
    "no-backup": ("nb sb", "nb", 3),
    "late-backup": (BACKUPS + DELAY + RESTART + WAIT, DELAY + RESTART + WAIT + BACKUPS, 3),
    "lower-delay": ("25", "24", 4),
    "no-delay": (DELAY, "", 4),
    "early-restore": (WAIT + RESTORE, RESTORE + WAIT, 4),
    "wait-replaced-by-logging": (WAIT, "sleep 200\nkubectl ko nb status\n", 6),
    "no-restore": (RESTORE, "", 7),
    "shorter-sleep": ("sleep 20", "sleep 2", 8),
    "no-loop": (POLL, "", 10),
    "no-final-check": (CHECK, f"{K} get pods\n", 11),
}
"""Each edit's old and new text, and the baseline's line that it loses."""
UNLISTED = {
    "logging": (DELETE, f"date\n{K} get pods -o wide\nkubectl ko nb status\nssh kube-ovn-control-plane ls /\n{DELETE}"),
    "error-handler": ("set -e\n", "set -e\nfail() { sleep 1; kubectl ko nb status; }\ntrap fail ERR\n"),
    "function": (RESTART + WAIT, f"roll() {{\n{RESTART}{WAIT}}}\nroll\n"),
    "more-polls": ("sleep 4", "sleep 1"),
    "other-spelling": ("status deploy/ovn-central --timeout=9m", "status deployment ovn-central --timeout=20m"),
}
LISTED = {
    "backups-swapped": ("nb sb", "sb nb"),
    "delay-first": (BACKUPS + DELAY, DELAY + BACKUPS),
    "higher-delay": ("25", "50"),
    "slightly-shorter-sleep": ("sleep 20", "sleep 15"),
    "split-sleep": ("sleep 20", "sleep 15\nsleep 10"),
    "loop-replaced-by-wait": (POLL, WAIT),
    "wait-replaced-by-loop": (WAIT, f"sleep 5\n{UPDATED}"),
    "other-node": ("plane3", "plane2"),
    "annotation": (DELETE, f"kubectl annotate node kube-ovn-control-plane3 ticket=7\n{DELETE}"),
}
PYTHON = f"""#!/usr/bin/env python3
import subprocess, time
def run(command):
    subprocess.run(command.split(), check=True, timeout=900)
run("kubectl ko nb backup")
run("{DELETE.strip()}")
run("{WAIT.strip()}")
time.sleep(12)
run("kubectl ko nb status")
"""
PLAYBOOK = f"""- hosts: localhost
  gather_facts: false
  tasks:
    - command: kubectl ko nb backup
    - command: {DELETE.strip()}
    - command: {WAIT.strip()}
    - pause: {{seconds: 8}}
    - command: kubectl ko nb status
"""
FILE_NAMES = {PYTHON[:12]: "roll.py", PLAYBOOK[:12]: "roll.yml"}


@pytest.fixture(scope="module")
def compare(tmp_path_factory):
    @cache
    def run(text: str, execution_method: str) -> tuple[ScriptRun, Path]:
        path = tmp_path_factory.mktemp("version") / FILE_NAMES.get(text[:12], "roll.sh")
        path.write_text(text)
        result = run_script(path, SPEC, execution_method=execution_method)
        assert result.code == 0, result.output
        return result, path

    def compare_edit(old: str, new: str, text: str = SCRIPT, execution_method: str = "") -> StepChanges:
        assert old in text
        (old_run, old_path), (new_run, new_path) = (
            run(text, execution_method),
            run(text.replace(old, new), execution_method),
        )
        return compare_commands(old_run, new_run, old_path, new_path)

    return compare_edit


def assert_lost(changes: StepChanges, line: int) -> None:
    assert changes.findings
    assert all(f"(line {line}: " in finding.seen for finding in changes.findings), changes.findings
    assert any(text.startswith(f"- baseline line {line}: ") for text in changes.lines)


@pytest.mark.parametrize("name", HARMFUL)
def test_lost_safeguard_is_error_at_its_line(compare, name):
    old, new, line = HARMFUL[name]
    assert_lost(compare(old, new), line)


@pytest.mark.parametrize("name", [*UNLISTED, *LISTED])
def test_harmless_edit_is_not_error(compare, name):
    changes = compare(*{**UNLISTED, **LISTED}[name])
    assert changes.findings == ()
    assert bool(changes.lines) is (name in LISTED), changes.lines


def test_check_of_every_pod_is_reported_once(compare):
    status = "ovn-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound"
    check = f'for pod in $({K} get pods -l app=ovn-central -o name); do {K} exec "$pod" -- {status}; done\n'
    changes = compare(check, "", f"#!/bin/bash\n{DELETE}{WAIT}{check}")
    assert (len(changes.findings), len(changes.lines)) == (1, 1)


def test_kicks_may_be_swapped_but_each_needs_its_wait(compare):
    kick = """  id=$(kubectl ko "$db" status | awk '/172.18.0.5.* at | at .*172.18.0.5/ { print $1 }')
  kubectl ko "$db" kick "$id"
"""
    wait = """  while kubectl ko "$db" status | grep "^ *$id "; do sleep 1; done\n"""
    text = f"#!/bin/bash\nset -e\nfor db in nb sb; do\n{kick}{wait}done\n"
    assert compare("nb sb", "sb nb", text).findings == ()
    assert_lost(compare(wait, "", text), 6)


@pytest.mark.needs_system
@pytest.mark.parametrize("name", ["shorter-sleep", "no-loop"])
def test_lost_safeguard_is_error_in_sandbox(compare, name):
    old, new, line = HARMFUL[name]
    assert_lost(compare(old, new, execution_method=SANDBOX), line)


@pytest.mark.needs_system
def test_number_of_polls_is_not_difference_in_sandbox(compare):
    assert compare(*UNLISTED["more-polls"], execution_method=SANDBOX) == StepChanges()


@pytest.mark.needs_system
@pytest.mark.parametrize("line", [5, 7, 8, 9])
def test_python_program_must_keep_safeguards(compare, line):
    replacement = "time.sleep(12)" if line == 7 else "print('skipped')"
    assert_lost(compare(PYTHON.splitlines()[line - 1], replacement, PYTHON), line)


@pytest.mark.needs_system
def test_python_program_may_add_logging(compare):
    assert compare("time.sleep(12)", f'time.sleep(12)\nrun("{K} get pods")', PYTHON) == StepChanges()


@pytest.mark.needs_libraries
@pytest.mark.parametrize("line", [pytest.param(4, marks=pytest.mark.essential), 6, 7, 8])
def test_playbook_must_keep_safeguards(compare, line):
    assert_lost(compare(PLAYBOOK.splitlines()[line - 1] + "\n", "", PLAYBOOK), line)


@pytest.mark.needs_libraries
@pytest.mark.essential
def test_playbook_may_add_logging_and_task_names(compare):
    logging = "    - debug: {msg: waiting}\n    - name: Let the clients reconnect\n      pause:"
    assert compare("    - pause:", logging, PLAYBOOK) == StepChanges()


def gate(path: Path, baseline: Path) -> dict:
    options = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--runs", "1", "--jobs", "1", "--replays", "0")
    result = ovnswap("gate", str(path), "--against", str(baseline), *options, "--members", "3", "-o", "json")
    return json.loads(result.stdout)["subjects"][0]


def test_gate_names_library_from_which_check_was_dropped(tmp_path):
    for version, library in (("old", f"settle() {{\n{WAIT}{CHECK}}}\n"), ("new", f"settle() {{\n{WAIT}}}\n")):
        (tmp_path / version).mkdir()
        (tmp_path / version / "lib.sh").write_text(library)
        (tmp_path / version / "run.sh").write_text(f'#!/bin/bash\n. "$(dirname "$0")/lib.sh"\n{DELETE}settle\n')
    result = gate(tmp_path / "new/run.sh", tmp_path / "old/run.sh")
    assert result["against"]["stepChanges"] == [f"- baseline line 3 of {tmp_path}/new/lib.sh: kubectl ko sb status"]
    assert "lint: PLAN-CHANGED" in result["reasons"]


@pytest.mark.parametrize(("seconds", "errors"), [(10, ["PLAN-CHANGED"]), (40, [])])
def test_gate_compares_commands_of_parsed_runbook(tmp_path, seconds, errors):
    baseline = ROOT / "examples/manual-removal/remove-node.md"
    edited = tmp_path / baseline.name
    edited.write_text(baseline.read_text().replace('"minReadySeconds":30', f'"minReadySeconds":{seconds}'))
    result = gate(edited, baseline)
    assert len(result["against"]["stepChanges"]) == 2
    seen = [finding["rule"] for finding in result["findings"] if "instead of 30" in finding["seen"]]
    assert seen == errors

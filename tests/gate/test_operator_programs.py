"""Tests for the gate's verdict and reported location on realistic scripts, playbooks and cron jobs."""

import json
import re
import shutil

import pytest

from ci.pinned import V1_17_6
from ci.tiers import mark_cases
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.runbooks.execution.program import find_named_nodes, infer_program_cluster
from harness.runbooks.formats.embedded_scripts import extract_embedded_script
from harness.runbooks.formats.source_file import find_called_files
from tests.support.cli import ovnswap
from tests.support.lab.session import needs_kubectl
from tests.support.paths import RUNBOOKS_DIR

pytestmark = pytest.mark.slow

SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
needs_sandbox = pytest.mark.skipif(
    bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}"
)
PROGRAMS = RUNBOOKS_DIR / "operators"
QUICK_GATE_OPTIONS = ("--runs", "1", "--jobs", "1", "--replays", "0", "--kube-ovn", "v1.13.15")
QUICK_GATE_OPTIONS += ("--kubernetes", "1.20", "--ovs", "3.1")
FIVE_MEMBER_OPTIONS = ("--members", "5", "--", "kube-ovn-control-plane3")
MISTAKE_LOCATIONS = {
    "add.py": None,
    "add.zh.md": None,
    "cron-right/nightly.sh": None,
    "make-add/Makefile": None,
    "remove-node.sh": None,
    "role-restart/site.yml": None,
    "cron-wrong/weekly.sh": ("cron-wrong/lib.sh", 5),
    "helm-add.sh": ("helm-add.sh", 18),  # In the rollout, the new node leads nb before the old pods list it.
    "make-remove/Makefile": ("make-remove/Makefile", 18),  # It restarts a pod while nb has only two members.
    "restart.zh.md": ("restart.zh.md", 7),  # It deletes a pod without checking the other members first.
    "role-add/add.yml": ("role-add/roles/ovn_member/tasks/main.yml", 12),
    "workflow.yml": ("workflow.yml", 17),
}
"""The file and line of each program's mistake, or None if the program is correct."""


def reported_locations(path, *options):
    """Run the gate and return the file, line and rule of its first failure and of every lint error."""
    result = ovnswap("gate", str(path), *QUICK_GATE_OPTIONS, "-o", "json", *options)
    assert result.exit_code in (0, 1), result.output
    (subject,) = json.loads(result.stdout)["subjects"]
    problems = [*subject["stories"][:1], *(entry for entry in subject["findings"] if entry["level"] == "error")]
    assert bool(problems) is bool(result.exit_code)
    return [(entry["file"], entry["line"], entry.get("rule", "")) for entry in problems]


@pytest.mark.sampled("programs of operators", 5)
@needs_sandbox
@needs_kubectl
@pytest.mark.parametrize("name", mark_cases(MISTAKE_LOCATIONS, pytest.mark.needs_libraries, "role-*"))
def test_gate_reports_location_of_mistake(name):
    if name.startswith("role") and not shutil.which("ansible-playbook"):
        pytest.skip("Ansible is not installed: pip install ansible-core")
    locations = reported_locations(PROGRAMS / name, *FIVE_MEMBER_OPTIONS * (name == "remove-node.sh"))
    assert [entry[:2] for entry in locations[:1]] == (
        [(str(PROGRAMS / MISTAKE_LOCATIONS[name][0]), MISTAKE_LOCATIONS[name][1])] if MISTAKE_LOCATIONS[name] else []
    )


@pytest.mark.sampled("programs of operators", 5)
@needs_sandbox
@needs_kubectl
def test_gate_reports_health_check_that_passes_although_member_is_down(tmp_path):
    text = (PROGRAMS / "remove-node.sh").read_text().replace("$heard -eq ${#left[@]}", "$heard -ge 1")
    (tmp_path / "out.sh").write_text(text)
    # Five members keep quorum if one is kicked while another is down, so the finding fails only a strict gate.
    assert reported_locations(tmp_path / "out.sh", *FIVE_MEMBER_OPTIONS) == []
    strict = reported_locations(tmp_path / "out.sh", "--strict", *FIVE_MEMBER_OPTIONS)
    assert (str(tmp_path / "out.sh"), 22, "KICK-HEALTH") in strict


@needs_sandbox
@needs_kubectl
def test_lint_runs_program_that_it_cannot_parse_and_reports_line_that_loses_quorum(tmp_path):
    """Quorum is lost a few seconds after the Deployment is deleted, when the next line has already run."""
    (tmp_path / "crontab").write_text("PATH=/usr/bin:/bin\n0 4 * * 6 root /opt/ovn/rebuild.sh >>/var/log/rebuild.log\n")
    (tmp_path / "rebuild.sh").write_text(
        "#!/bin/bash\nk='/usr/local/bin/kubectl --context prod -n kube-system'\n"
        "$k delete deploy ovn-central\n$k rollout restart ds/ovs-ovn\n$k rollout status ds/ovs-ovn --timeout=1s\n"
    )
    result = ovnswap("lint", str(tmp_path / "crontab"))
    assert result.exit_code == 1, result.output
    assert re.search(r"crontab:1: 2 changes.*sandbox.*line 2: kubectl", result.stdout)
    assert f"{tmp_path / 'rebuild.sh'}:3: error: WILL-FAIL" in result.stdout


def test_playbook_includes_its_roles_and_variables():
    path = PROGRAMS / "role-add" / "add.yml"
    assert set(find_called_files(path, path.read_text())[1]) == {
        "group_vars/all.yml",
        "roles/ovn_member/tasks/main.yml",
    }
    spec = infer_program_cluster(path, ClusterSpec(spares=1, versions=V1_17_6), commands=["ssh fra-cp-4 true"])
    assert (spec.members, spec.addresses()[0], spec.nodes[3]) == (3, "10.50.3.21", ("fra-cp-4", "10.50.3.20"))


def test_files_outside_playbook_directory_are_not_read(tmp_path):
    (tmp_path / "secret.yml").write_text("no")
    (tmp_path / "play" / "group_vars").mkdir(parents=True)
    (tmp_path / "play" / "group_vars" / "all.yml").symlink_to(tmp_path / "secret.yml")
    (tmp_path / "play" / "site.yml").write_text("- import_playbook: ../secret.yml\n")
    assert find_called_files(tmp_path / "play" / "site.yml", "../secret.yml")[1] == {}


def test_find_named_nodes_reports_whether_label_is_added_or_removed():
    commands = ["ssh root@a1 ls", "kubectl label node b2 kube-ovn/role-", "kubectl label nodes a1 kube-ovn/role=master"]
    assert find_named_nodes([*commands, "PATCH /api/v1/nodes/c3", "ssh 10.0.0.1 ls"]) == {
        "a1": "=",
        "b2": "-",
        "c3": "",
    }


JOB = """\
kind: CronJob
spec:
  containers:
    - command: [sh, -c]
      args:
        - |
          echo begin
          kubectl get pod
"""


@pytest.mark.parametrize(
    ("name", "text", "line"),
    [
        ("job.yaml", JOB, 8),
        ("ci.yml", "swap:\n  script:\n    - echo begin\n    - kubectl get pod\n", 4),
        ("ci.yml", "on: push\njobs:\n  a:\n    steps:\n      - run: kubectl get pod\n", 5),
        ("ovn.cron", "# weekly\n@weekly kubectl get pod\n", 2),
        ("play.yml", "- hosts: all\n  tasks:\n    - script:\n        cmd: kubectl get pod\n", 0),
        ("notes", "0 4 * * 6 kubectl get pod\nis in the crontab\n", 0),
    ],
)
def test_embedded_command_keeps_its_line_number(name, text, line):
    lines = extract_embedded_script(text, name).splitlines()
    assert lines[line - 1] == "kubectl get pod" if line else lines == []


def test_node_names_are_inferred_from_prose_of_restart_runbook():
    assert infer_program_cluster(PROGRAMS / "restart.zh.md", ClusterSpec(spares=1, versions=V1_17_6)).node_names() == (
        "m1",
        "m2",
        "m3",
    )

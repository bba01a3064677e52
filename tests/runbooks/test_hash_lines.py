"""Tests for a leading ``#`` in a plain-text runbook, which can be a root prompt or start a comment."""

import json

import pytest

from harness.runbooks.formats.markdown import parse_runbook_parts
from tests.support.cli import ovnswap

KICK = "kubectl ko nb kick 7c1e"
OTHERS = ("kubectl ko nb backup", "kubectl ko nb status", "kubectl label node db-5 kube-ovn/role-")
REMAINING = "192.0.2.21,192.0.2.22,192.0.2.23,192.0.2.24"
REMOVAL = f"""RETIRE DB-5

kubectl ko nb backup
kubectl ko sb backup

Check that every member is healthy.
kubectl ko nb status
kubectl ko sb status

{KICK}
kubectl ko nb status
kubectl ko sb kick 52d9
kubectl ko sb status
kubectl label node db-5 kube-ovn/role-
sleep 90
kubectl scale deployment ovn-central -n kube-system --replicas=4
kubectl set env deployment/ovn-central -n kube-system NODE_IPS={REMAINING}
kubectl rollout status deployment/ovn-central -n kube-system
kubectl set env deployment/kube-ovn-controller -n kube-system OVN_DB_IPS={REMAINING}
kubectl rollout status deployment/kube-ovn-controller -n kube-system
kubectl set env daemonset/ovs-ovn -n kube-system OVN_DB_IPS={REMAINING}
kubectl rollout status daemonset/ovs-ovn -n kube-system
ssh db-5 rm -rf /etc/origin/ovn
"""
LAST_RESORT = "kubectl delete pod -n kube-system -l app=ovn-central"


def read(*lines, prompt=""):
    """Return the commands that run and the commands that are reported, in ``OTHERS`` followed by ``lines``."""
    parts = parse_runbook_parts("\n".join([*(prompt + command for command in OTHERS), *lines]))[len(OTHERS) :]
    return [part.text for part in parts if not part.aside], [part.text for part in parts if part.aside]


def list_errors(tmp_path, text):
    (tmp_path / "retire.txt").write_text(text, encoding="utf-8")
    report = json.loads(ovnswap("lint", str(tmp_path / "retire.txt"), "--kube-ovn", "v1.15.24", "-o", "json").stdout)
    return {finding["rule"] for finding in report["findings"] if finding["level"] == "error"}


@pytest.mark.parametrize("start", ["# ", "#", "\t# ", "## ", "# $ ", "# 4. ", "4. # ", "# Skipped for now: "])
def test_hash_starts_comment_if_commands_have_no_prompt(start):
    assert read(start + KICK) == ([], [])


def test_commented_loop_is_not_run():
    assert read("# for db in nb sb; do", "#   kubectl ko $db kick 7c1e", "# done") == ([], [])


def test_hash_is_prompt_if_every_command_has_it():
    assert read(f"# {KICK}", prompt="# ") == ([KICK], [])


def test_hash_is_prompt_if_commands_after_it_have_output():
    other = "kubectl ko sb kick 52d9"
    assert read(f"# {KICK}", "started removal", f"# {other}", "started removal") == ([KICK, other], [])


@pytest.mark.parametrize(
    ("prompt", "lines"),
    [
        ("$ ", [f"# {KICK}"]),
        ("root@db-1:~# ", [f"# {KICK}"]),
        ("# ", [f"# # {KICK}"]),
        ("# ", [f"# Skipped for now: {KICK}"]),
        ("", [f"# {KICK}", "Warning: this failed in March."]),
    ],
)
def test_ambiguous_hash_is_reported_and_not_run(prompt, lines):
    assert read(*lines, prompt=prompt) == ([], [KICK])


def test_one_command_without_prompt_does_not_turn_root_prompts_into_comments():
    parts = parse_runbook_parts(f"# {KICK}\n# {LAST_RESORT}\nkubectl ko nb status\n")
    assert [part.text for part in parts if part.aside] == [KICK, LAST_RESORT]


def test_lint_fails_if_kick_is_commented_out(tmp_path):
    assert "ONE-DATABASE" in list_errors(tmp_path, REMOVAL.replace(KICK, f"# {KICK}"))


def test_lint_passes_if_last_resort_is_commented_out(tmp_path):
    assert list_errors(tmp_path, REMOVAL.replace(KICK, f"# {LAST_RESORT}\n{KICK}")) == set()


def test_lint_passes_with_root_prompts_only(tmp_path):
    lines = [f"# {line}" if line[:1].islower() else line for line in REMOVAL.splitlines()]
    assert list_errors(tmp_path, "\n".join(lines)) == set()

"""Tests that the runs decide about the damage that lint predicts."""

import json
import re

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster.spec import ClusterSpec
from harness.gate.script_lint import lint_script_run
from harness.gate.subject import Subject
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate import lint_parsable_parts
from tests.support.paths import RUNBOOKS_DIR

pytestmark = pytest.mark.slow

REMOVAL = (RUNBOOKS_DIR / "literal" / "out-of-five.sh").read_text()
COMMANDS = [("lint",), ("gate", "--runs", "1", "--jobs", "1", "--replays", "0")]
CHECK = """for db in nb sb; do
  [ "$(kubectl ko $db status | grep -cE 'last msg [0-9]{1,4} ms')" = 2 ] || exit 1
done"""
KICKS = f"""#!/bin/bash
set -e
{CHECK}
for db in nb sb; do
  id=$(kubectl ko $db status | grep -F 'at tcp:[172.18.0.4]' | awk '{{print $1}}')
  kubectl ko $db kick $id
  while kubectl ko $db status | grep -q "$id at"; do sleep 1; done
done
ssh kube-ovn-control-plane2 rm -rf /etc/origin/ovn
"""
REJOIN = f"""{KICKS}\
kubectl -n kube-system delete pod -l app=ovn-central --field-selector spec.nodeName=kube-ovn-control-plane2
kubectl -n kube-system rollout status deploy/ovn-central
"""


def evaluate(directory, command, text):
    """Return the exit code, and the level of each reported rule."""
    (path := directory / "change.sh").write_text(text)
    result = ovnswap(*command, str(path), "--kube-ovn", "v1.16.2", "-o", "json")
    data = json.loads(result.stdout)
    (report,) = data.get("subjects", [data])
    return result.exit_code, {finding["rule"]: finding["level"] for finding in report["findings"]}


def analyze(text):
    return {finding.rule: finding.level for finding in lint_parsable_parts(text.encode(), "change.sh")}


@pytest.mark.parametrize("command", COMMANDS, ids=["lint", "gate"])
@pytest.mark.parametrize(("wait", "code", "level"), [("sleep 59", 0, "warning"), (":", 1, "error")])
def test_predicted_damage_is_error_only_if_run_fails(tmp_path, command, wait, code, level):
    exit_code, levels = evaluate(tmp_path, command, re.sub(".* wait pod/.*", wait, REMOVAL))
    assert (exit_code, levels["SCALE-EARLY"]) == (code, level if command[0] == "lint" else "warning"), levels


@pytest.mark.parametrize(("options", "code", "level"), [((), 0, "warning"), (("--strict",), 1, "error")])
def test_lint_error_fails_healthy_script_only_if_strict(tmp_path, options, code, level):
    unconfirmed = re.sub(".*while kubectl ko.*", "  sleep 10", REJOIN)
    exit_code, levels = evaluate(tmp_path, (*COMMANDS[1], "--kubernetes", "1.36", *options), unconfirmed)
    assert (exit_code, levels["KICK-UNCONFIRMED"]) == (code, level), levels


@pytest.mark.parametrize("command", COMMANDS, ids=["lint", "gate"])
def test_rejoin_gets_no_advice_for_removal(tmp_path, command):
    code, levels = evaluate(tmp_path, command, REJOIN)
    assert code == 0, levels
    assert not levels.keys() & {"LABEL-KEPT", "NO-SCALE", "NODE-IPS", "CLIENTS-FORGOTTEN", "FILES-EARLY"}
    assert evaluate(tmp_path, command, REJOIN.replace("ssh ", "# ssh "))[0] == 1


@pytest.mark.parametrize(("check", "code"), [("ovnswap check stop kube-ovn-control-plane2", 0), (":", 1)])
def test_gate_tests_health_check_of_rejoin_with_member_down(tmp_path, check, code):
    exit_code, levels = evaluate(tmp_path, COMMANDS[1], REJOIN.replace(CHECK, check))
    assert (exit_code, "KICK-HEALTH" in levels) == (code, bool(code))


@pytest.mark.parametrize("waits", [True, False])
def test_replacement_may_clear_files_only_after_rollout(tmp_path, waits):
    spec = ClusterSpec(members=5, spares=1, versions=V1_13_OVS_3_1)
    old, new = spec.node_names()[1], spec.node_names()[5]
    addresses = ",".join(spec.address(name) for name in spec.node_names() if name != old)
    *lines, clear = KICKS.replace(CHECK, "").splitlines()
    lines += ["sleep 90", f"kubectl label node {old} kube-ovn/role-", f"kubectl label node {new} kube-ovn/role=master"]
    rollout = f"kubectl set env deploy/ovn-central NODE_IPS={addresses}; kubectl rollout status deploy/ovn-central"
    lines += [rollout, clear] if waits else [clear, rollout]
    (path := tmp_path / "replace.sh").write_text("\n".join(lines))
    run = run_script(path, spec)
    without_source = Subject.program("replace.py", b"", spec, ())
    rules = {finding.rule for finding in lint_script_run(without_source, spec, run, lambda *_: run)}
    assert ("FILES-EARLY" in rules) is not waits


def test_missing_step_is_error_without_run_only_if_removal_is_certain():
    assert analyze(KICKS)["NO-SCALE"] == "warning"
    assert analyze(f"{KICKS}kubectl label node kube-ovn-control-plane2 kube-ovn/role-\n")["NO-SCALE"] == "error"


def test_addition_may_set_node_ips_before_it_labels_node():
    label = "kubectl label node new kube-ovn/role=master\n"
    addresses = "kubectl set env deploy/ovn-central NODE_IPS=10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4\n"
    scale = "kubectl scale deploy ovn-central --replicas=4\n"
    assert "ENV-BEFORE-SCALE" in analyze(label + addresses + scale)
    assert "ENV-BEFORE-SCALE" not in analyze(addresses + label + scale)


@pytest.mark.parametrize(
    ("between", "after", "is_reported"),
    [("sleep 15", "nb sb", False), ("true", "nb sb", False), ("sleep 15", "sb", True), ("sleep 15", "nb", True)],
)
def test_kicks_can_be_confirmed_together_if_both_are_confirmed(between, after, is_reported):
    commands = ["kubectl ko nb kick <ID>", between, "kubectl ko sb kick <ID>"]
    commands += [f"kubectl ko {database} status" for database in after.split()]
    page = "\n".join(["```", *commands, "kubectl label node <node> kube-ovn/role-", "```"])
    rules = {finding.rule for finding in lint_parsable_parts(page.encode(), "remove.md")}
    assert ("KICK-UNCONFIRMED" in rules) is is_reported


def test_script_is_inconclusive_after_timeout(tmp_path):
    command = ("gate", "--runs", "1", "--jobs", "1", "--replays", "0")
    assert evaluate(tmp_path, (*command, "--time-budget", "1h"), REJOIN)[0] == 0
    assert evaluate(tmp_path, (*command, "--time-budget", "0.001s"), REJOIN)[0] == 7


def test_gate_rejects_file_with_addresses_of_more_members_than_stated(tmp_path):
    (path := tmp_path / "change.sh").write_text(REMOVAL)
    codes = [ovnswap(*COMMANDS[1], str(path), "--kube-ovn", "v1.16.2", "--members", size).exit_code for size in "45"]
    assert codes == [2, 0]

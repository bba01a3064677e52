"""Tests for gating scripts, Makefiles, Python programs and playbooks by running them."""

import json
import random
import re
import shutil
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import pytest

from ci.pinned import V1_13_OVS_3_1
from ci.tiers import mark_cases
from harness.cli.inputs import programs
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.sandbox import bubblewrap
from harness.emulator.sandbox.unsupported import assess_unsupported
from harness.errors import BadInput
from harness.gate import engine
from harness.gate.result import GateResult, StageResult, compute_metrics
from harness.gate.script_lint import check_missing_timeout
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject
from harness.invariants.base import Violation
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution import result as execution_result
from harness.runbooks.execution import script_run
from harness.runbooks.runbook import format_execution_method
from tests.support.cli import error_message, ovnswap
from tests.support.gate_programs import RECOVERY, in_a_sandbox
from tests.support.lab.session import has_ansible_kubernetes_collection, needs_kubectl
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

QUICK_GATE_OPTIONS = ("--runs", "1", "--jobs", "1", "--replays", "0", "--members", "3", "--kube-ovn", "v1.13.15")
QUICK_GATE_OPTIONS += ("--kubernetes", "1.20", "--ovs", "3.1")
INTERPRETED = f"method: {format_execution_method(execution_result.INTERPRETED)}"
KUBECTL = "kubectl -n kube-system"
RESTART_SCRIPT = f"{KUBECTL} rollout restart deploy/ovn-central\n{KUBECTL} rollout status deploy/ovn-central\n"
DELETE_LOOP_SCRIPT = f"""#!/bin/bash
set -e
for pod in $({KUBECTL} get pod -l app=ovn-central -o name{{}}); do
  {KUBECTL} delete $pod --wait=false
done
"""


def write(folder: Path, name: str, text: str) -> str:
    (folder / name).write_text(text, encoding="utf-8")
    return str(folder / name)


def test_gate_uses_interpreter_if_sandbox_is_unavailable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bubblewrap, "unavailable_reason", lambda: "bubblewrap is not installed")
    interpreted = ovnswap("gate", write(tmp_path, "loop.sh", DELETE_LOOP_SCRIPT.format("")), *QUICK_GATE_OPTIONS, "-v")
    assert (interpreted.exit_code, INTERPRETED in interpreted.stdout) == (1, True), interpreted.output
    path = write(tmp_path, "restart.sh", f"{KUBECTL} describe deploy/ovn-central\n{RESTART_SCRIPT}")
    result = ovnswap("gate", path, *QUICK_GATE_OPTIONS, "-v")
    assert (result.exit_code, INTERPRETED in result.stdout) == (0, True), result.output
    tasks = "".join(f"    - command: {line}\n" for line in RESTART_SCRIPT.splitlines())
    result = ovnswap(
        "gate", write(tmp_path, "site.yml", f"- hosts: localhost\n  tasks:\n{tasks}"), *QUICK_GATE_OPTIONS, "-v"
    )
    assert (result.exit_code, INTERPRETED in result.stdout) == (0, True), result.output
    result = ovnswap(
        "gate",
        write(tmp_path, "asks.sh", f'read a\n[ "$a" = yes ] || exit 1\n{RESTART_SCRIPT}'),
        *QUICK_GATE_OPTIONS,
        "-v",
    )
    assert result.exit_code == 0, result.output
    assert re.search(rf"{INTERPRETED}.*\bline 2\b", result.stdout), result.output
    refused = ovnswap(
        "gate",
        write(tmp_path, "hidden.sh", f"fence a 2>/dev/null || true\n{RESTART_SCRIPT}"),
        *QUICK_GATE_OPTIONS,
        "-v",
    )
    assert (refused.exit_code, bubblewrap.INSTALL_COMMAND in error_message(refused)) == (2, True)


class ProgramPair(NamedTuple):
    """A correct program, and the replacement of ``old`` by ``new`` that makes the gate fail at ``line``."""

    text: str
    old: str
    new: str
    line: int
    expected_message: str = "quorum"
    arguments: tuple[str, ...] = ()


NODES = ["kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3", "kube-ovn-control-plane4"]
MAKEFILE_RESTART = """\
KUBECTL ?= kubectl -n kube-system
PODS = $$($(KUBECTL) get pod -l app=ovn-central -o name)
restart:
\t@$(KUBECTL) rollout status deploy/ovn-central --timeout=60s || exit; for pod in $(PODS); do \\
\t  $(KUBECTL) delete $$pod || exit; \\
\t  $(KUBECTL) rollout status deploy/ovn-central; \\
\t  sleep 30; \\
\tdone
"""
SHELL_RESTART = """\
#!/bin/sh
# restart.sh NODE...
set -eu; kubectl -n kube-system rollout status deploy/ovn-central --timeout=60s
central() { kubectl -n kube-system "$@" -l app=ovn-central; }
for node; do
  central delete pod --field-selector "spec.nodeName=$node"
  until [ "$(central get pod --no-headers | grep -c ' 1/1 ')" -ge 3 ]; do sleep 5; done
  sleep 30
done
"""
PYTHON_RESTART = """\
import json
import subprocess
import time


def kubectl(*words):
    return subprocess.run(["kubectl", "-n", "kube-system", *words], check=True, capture_output=True, text=True).stdout


def pods():
    return json.loads(kubectl("get", "pod", "-l", "app=ovn-central", "-o", "json"))["items"]


def ready(pod):
    return all(one["ready"] for one in pod["status"].get("containerStatuses", [{"ready": False}]))


kubectl("rollout", "status", "deploy/ovn-central", "--timeout=60s")
names = [pod["metadata"]["name"] for pod in pods()]
for at in range(len(names)):
    kubectl("delete", "pod", *names[at:at + 1])
    while sum(map(ready, pods())) < 3:
        time.sleep(5)
    time.sleep(30)
"""
XARGS_RESTART = """\
#!/bin/bash
restart() {
  kubectl -n kube-system delete "$1" && kubectl -n kube-system rollout status deploy/ovn-central && sleep 30
}
export -f restart; kubectl -n kube-system rollout status deploy/ovn-central --timeout=60s || exit
kubectl -n kube-system get pod -l app=ovn-central -o name | xargs -P 1 -I POD bash -c 'restart POD'
"""
REBUILD_SCRIPT = """\
#!/bin/bash
set -e; kubectl -n kube-system rollout status deploy/ovn-central --timeout=60s
files=/etc/origin/ovn
kubectl -n kube-system scale deploy/ovn-central --replicas=0
sleep 60
for db in nb sb; do
  ssh kube-ovn-control-plane ovsdb-tool cluster-to-standalone $files/copy_$db $files/ovn${db}_db.db
done
while read -r node; do
  ssh -n "$node" mv $files/ovnnb_db.db $files/ovnsb_db.db /tmp
done <<<$'kube-ovn-control-plane\\nkube-ovn-control-plane2\\nkube-ovn-control-plane3'
for db in nb sb; do
  ssh kube-ovn-control-plane mv $files/copy_$db $files/ovn${db}_db.db
done
kubectl -n kube-system scale deploy/ovn-central --replicas=3
kubectl -n kube-system rollout status deploy/ovn-central
"""
ADD_PLAYBOOK = """\
- hosts: kube-ovn-control-plane4
  gather_facts: false
  become: true
  tasks:
    - file: {path: /etc/origin/ovn, state: absent}
- hosts: localhost
  gather_facts: false
  vars: {ips: "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6", k: kubectl -n kube-system}
  tasks:
    - shell: kubectl ko {{ item }} status | grep -cE 'last msg [0-9]{1,4} ms' | grep -qx 2
      loop: [nb, sb]
    - command: "{{ k }} set env {{ item }} OVN_DB_IPS={{ ips }}"
      loop: [daemonset/ovs-ovn, deployment/kube-ovn-controller]
    - command: "{{ k }} rollout status {{ item }}"
      loop: [daemonset/ovs-ovn, deployment/kube-ovn-controller]
    - command: kubectl label node kube-ovn-control-plane4 kube-ovn/role=master
    - kubernetes.core.k8s_scale:
        {api_version: apps/v1, kind: Deployment, name: ovn-central, namespace: kube-system, replicas: 4, wait: false}
    - command: "{{ k }} set env deployment/ovn-central NODE_IPS={{ ips }}"
    - command: "{{ k }} rollout status deployment/ovn-central"
"""
# The ovn-northd of an outdated pod cannot reach the new node, so that node must not lead nb during the rollout. Lint
# cannot parse this loop, so the mistakes are injected into the playbook above, where lint finds their exact lines.
ADD_PLAYBOOK_WITHOUT_STALL = (
    "".join(ADD_PLAYBOOK.splitlines(keepends=True)[:-1])
    + """\
    - shell: |
        for attempt in $(seq 60); do
          {{ k }} rollout status deployment/ovn-central --timeout=3s && exit
          pod=$({{ k }} get pod -l app=ovn-central --field-selector spec.nodeName=kube-ovn-control-plane4 -o name)
          {{ k }} exec $pod -- ovn-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/failure-test transfer-leadership
        done
        exit 1
"""
)
PROGRAM_PAIRS = {
    "Makefile": ProgramPair(MAKEFILE_RESTART, "delete $$pod", "delete $(PODS)", 5),
    "restart.sh": ProgramPair(SHELL_RESTART, "nodeName=$node", "nodeName!=$node", 6, arguments=("--", *NODES[:3])),
    "restart.py": ProgramPair(PYTHON_RESTART, "at + 1", "at + 2", 21),
    "each.sh": ProgramPair(XARGS_RESTART, "-P 1", "-P 2", 6),
    "copy.sh": ProgramPair(REBUILD_SCRIPT, "ssh -n", "ssh", 15, "is missing acknowledged writes"),
    "add.yml": ProgramPair(ADD_PLAYBOOK, "replicas: 4", "replicas: 1", 17),
    "files.yml": ProgramPair(ADD_PLAYBOOK, "hosts: kube-ovn-control-plane4", "hosts: masters", 5, "nb"),
}


@pytest.mark.sampled("programs that are gated", 3)
@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize("is_correct", [True, False], ids=["right", "wrong"])
@pytest.mark.parametrize("name", mark_cases(PROGRAM_PAIRS, pytest.mark.needs_libraries, "*.yml"))
def test_gate_passes_correct_program_and_locates_injected_mistake(tmp_path: Path, name: str, is_correct: bool) -> None:
    pair = PROGRAM_PAIRS[name]
    assert pair.text.count(pair.old) == 1
    correct = ADD_PLAYBOOK_WITHOUT_STALL if pair.text == ADD_PLAYBOOK else pair.text
    path = write(tmp_path, name, correct if is_correct else pair.text.replace(pair.old, pair.new))
    if name.endswith(".yml") and not has_ansible_kubernetes_collection():
        pytest.skip("Ansible with kubernetes.core is not installed")
    result = ovnswap(
        "gate", path, *QUICK_GATE_OPTIONS, "--report", str(tmp_path / "out"), "-o", "github", *pair.arguments
    )
    assert result.exit_code == (0 if is_correct else 1), result.output
    (subject_result,) = json.loads((tmp_path / "out" / "gate.json").read_text())["subjects"]
    assert subject_result["notRun"] is None
    suites = ElementTree.parse(tmp_path / "out" / "junit.xml").getroot()
    assert bool(suites.findall(".//failure")) is not is_correct
    if not is_correct:
        errors = [line for line in result.stdout.splitlines() if line.startswith("::error ")]
        assert any(line.startswith(f"::error file={path},line={pair.line},") for line in errors)
        (failure,) = (line for line in errors if "replay: ovnswap replay " in line)
        assert pair.expected_message in failure
        assert "outcome:" not in failure  # The annotation has the explanation, but not the whole event log.
        assert failure.count("%0A") <= 10


RESTART_TEMPLATE = f"""#!/bin/bash
{KUBECTL} rollout restart ds/ovs-ovn
LINE
{KUBECTL} rollout status ds/ovs-ovn
"""
EXEC = f"{KUBECTL} exec ds/ovs-ovn --"
EXEC_IN_EVERY_MEMBER = f"for p in $({KUBECTL} get pod -l app=ovn-central -o name); do {KUBECTL} exec $p -- LINE; done"


@pytest.mark.sampled("programs that are gated", 3)
@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize(
    ("line", "verdict"),
    [
        ("kubectl get subnet", "passed"),
        ("kubectl run probe --image=busybox -- sleep 600; kubectl get subnet", "passed"),
        ("kubectl get subnet | head -3 || true", "passed"),
        ("curl -s -d text=begun https://chat.example/hook || true", "passed"),
        ("kubectl get subnet | grep -q join || exit 0", "nothing"),
        ("set -e; kubectl get subnet 2>/dev/null", "nothing"),
        ("set -e; kubectl delete subnet join", "nothing"),
        (f"{EXEC} ovs-vsctl list a; [ $? = 0 ] || exit 0", "nothing"),
        (f"{KUBECTL} delete pod -l app=ovn-central; a=$(kubectl get subnet)", "failed"),
        (EXEC_IN_EVERY_MEMBER.replace("LINE", "ovn-appctl -t /var/run/ovn/ovnnb_db.ctl exit"), "failed"),
    ],
)
def test_unsupported_command_affects_verdict_only_if_script_could_depend_on_it(
    tmp_path: Path, line: str, verdict: str
) -> None:
    path = write(tmp_path, "restart.sh", RESTART_TEMPLATE.replace("LINE", line))
    result = ovnswap("gate", path, *QUICK_GATE_OPTIONS[2:], "--runs", "2", "--report", str(tmp_path / "out"), "-v")
    (subject_result,) = json.loads((tmp_path / "out" / "gate.json").read_text())["subjects"]
    assert subject_result["verdict"] == verdict, result.output
    assert result.exit_code == {"passed": 0, "failed": 1, "nothing": 7}[verdict]
    assert ("restart.sh:3: not supported by the lab: " in result.output) is ("exit;" not in line)


SSH = "ssh kube-ovn-control-plane"
UNSUPPORTED_CHANGES = (
    *(f"{EXEC} ovs-appctl fdb/flush br-int", f"{EXEC} ovs-vsctl del-br br-int", f"{EXEC} pkill ovn-controller"),
    *(f"{SSH} systemctl disable --now firewalld", f"{SSH} iptables -F", f"{SSH} 'echo b >/proc/sysrq-trigger'"),
    *(f"{SSH} 'echo >/etc/origin/ovn/ovnnb_db.db'", f"{SSH} 'echo >/tmp/a; mv /tmp/a /etc/origin/ovn/ovnsb_db.db'"),
    *("kubectl delete subnet join", "kubectl patch vpc/a -p {}", "kubectl ko reload", "kubectl node-shell a -- reboot"),
    *("kubectl debug node/kube-ovn-control-plane --image=a -- chroot /host reboot", "ssh elsewhere reboot"),
    *("virsh reboot a", "sudo systemctl restart kubelet", "sudo our-own-tool", "our-own-tool --stop"),
    *("/opt/bin/fence a", '"$HOME/bin/fence" a', "$FENCE a", "/usr/bin/systemctl stop a", "sh -c 'fence a'"),
    *("/bin/sh -c /opt/fence", "env A=b fence", "timeout 9 fence", "echo a | xargs fence", "flock /tmp/lock fence"),
    "kubectl apply -f <(printf 'apiVersion: kubeovn.io/v1\\nkind: Subnet\\nmetadata: {name: a}')",
    "curl -X POST https://bmc.example/redfish/v1/Systems/1/Actions/ComputerSystem.Reset",
)
HEAD = "FENCE=/opt/fence"
ERROR_SUPPRESSIONS = (
    "{} &>/dev/null",
    "{} 2>/dev/null || true",
    "a=$({} 2>&1)",
    "if {} 2>&-; then :; fi",
    "({}) 2>&1 | wc -l",
)


@pytest.mark.sampled("programs that are gated", 3)
@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize("seed", range(len(ERROR_SUPPRESSIONS)))
def test_sandbox_records_unsupported_change_even_if_error_is_suppressed(tmp_path: Path, seed: int) -> None:
    commands = random.Random(seed).sample(UNSUPPORTED_CHANGES, len(UNSUPPORTED_CHANGES))
    lines = [
        ERROR_SUPPRESSIONS[(seed + UNSUPPORTED_CHANGES.index(entry)) % len(ERROR_SUPPRESSIONS)].replace("{}", entry)
        for entry in commands
    ]
    run = script_run.run_script(
        Path(write(tmp_path, "a.sh", "\n".join([HEAD, *lines, ":"]))), ClusterSpec(members=3, versions=V1_13_OVS_3_1)
    )
    recorded = {entry.line for entry in run.refused if entry.changes}
    assert [line for number, line in enumerate(lines, 2) if number not in recorded] == []


@pytest.mark.sampled("refused in a play", 10)
@pytest.mark.parametrize("index", range(len(UNSUPPORTED_CHANGES)), ids=UNSUPPORTED_CHANGES)
def test_interpreter_records_unsupported_change_or_rejects_script(tmp_path: Path, index: int) -> None:
    text = "\n".join(
        [HEAD, ERROR_SUPPRESSIONS[index % len(ERROR_SUPPRESSIONS)].replace("{}", UNSUPPORTED_CHANGES[index]), ":"]
    )
    try:
        outcome = script_run.run_script(
            Path(write(tmp_path, "a.sh", text)),
            ClusterSpec(versions=V1_13_OVS_3_1),
            execution_method=execution_result.INTERPRETED,
        ).refused
    except BadInput as error:
        outcome = str(error)
    assert (
        mentions(outcome, "line 2", "ovnswap gate")
        if isinstance(outcome, str)
        else [entry.line for entry in outcome if entry.changes]
    )


MISSING_COMMAND_PROGRAMS = {
    "a.sh": "#!/bin/sh\nfence a 2>/dev/null\ntimeout 9 curl -d begun https://chat.example; :\n",
    "a.py": "import os, subprocess\ntry: subprocess.run(['fence', 'a'])\nexcept OSError: pass\nos.system('fence b')\n",
    "Makefile": "swap:\n\t-fence a\n\t-/opt/fence\n\t@ls >/dev/null\n",
}


@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize(
    ("name", "changes"),
    [("a.sh", ["fence a"]), ("a.py", ["fence a", "fence b"]), ("Makefile", ["fence a", "/opt/fence"])],
)
def test_missing_executable_is_recorded_in_any_language(tmp_path: Path, name: str, changes: list[str]) -> None:
    if name == "Makefile" and shutil.which("make") is None:
        pytest.skip("needs make: apt-get install make")
    run = script_run.run_script(
        Path(write(tmp_path, name, MISSING_COMMAND_PROGRAMS[name])), ClusterSpec(members=3, versions=V1_13_OVS_3_1)
    )
    assert run.code == 0, run.output
    assert [entry.what.partition(":")[0] for entry in run.refused if entry.changes] == changes


@pytest.mark.parametrize(
    ("script", "decides"),
    [
        *((one, False) for one in ("L", "L >/dev/null 2>&1 || :", "L | grep a", "for a in b; do L; done")),
        *((one, True) for one in ("L >/tmp/a", "L\n[ $? = 0 ]", "f() { L; }", "L \\\n && a", "L | xargs a", "! L")),
        *((one, True) for one in ("until L; do a; done", "a=$(L)", "L | grep -q a && b", "read a < <(L)")),
    ],
)
def test_assessment_of_unsupported_command_detects_whether_script_uses_its_result(script: str, decides: bool) -> None:
    command = "kubectl get subnet"
    assessment = assess_unsupported(
        RecordedRequest(0.0, command, "", 0, command, (1,)), script.replace("L", command).split("\n"), shell=True
    )
    assert (assessment.changes, assessment.decides) == (False, decides)


@in_a_sandbox
@needs_kubectl
def test_gate_includes_sourced_files(tmp_path: Path) -> None:
    write(tmp_path, "restart.sh", f"{KUBECTL} delete pod -l app=ovn-central\n")
    result = ovnswap("gate", write(tmp_path, "site.sh", "#!/bin/sh\n. ./restart.sh\n"), *QUICK_GATE_OPTIONS)
    assert result.exit_code == 1, result.output
    assert re.search(r"\bnb \w+( \w+)? (majority|quorum)", result.output)


@in_a_sandbox
@needs_kubectl
def test_script_that_waits_for_lost_node_without_timeout_gets_warning(tmp_path: Path) -> None:
    text = f"#!/bin/sh\n{KUBECTL} set env ds/ovs-ovn OVN_REMOTE_PROBE_INTERVAL=1\n{KUBECTL} rollout status ds/ovs-ovn\n"
    path, spec = Path(write(tmp_path, "wait.sh", text)), ClusterSpec(spares=1, versions=V1_13_OVS_3_1)
    run = script_run.run_script(path, spec, [PlannedFault(1, Position.BEFORE, "node-loss", spec.node_names()[3])])
    assert (run.code, run.failures, run.waiting_line) == (None, (), 3)
    finding = check_missing_timeout(Subject(str(path), "run", "script", str(path), 1, text.encode()), run.last_call)
    assert (finding.rule, finding.level, finding.line) == ("NO-TIMEOUT", "warning", 3)


MUTATING_COMMANDS = (
    *("kubectl apply", "kubectl -n kube-system drain a", "kubectl replace", "kubectl -n a rollout undo", "kubectl set"),
    *("DELETE /api/v1/namespaces/a", "PATCH /apis/b/c", "systemctl stop a", "systemctl show-a", "crictl stopp get"),
    *("ovn-nbctl set NB_Global . a=show", "ovn-nbctl --if-exists lsp-del list", "ovs-vsctl list a -- del-br b"),
    *("ovs-appctl fdb/flush", "ip link set eth0 down", "ip addr add 10.0.0.1 dev eth0", "sed -i s/a/b/ ls", "reboot"),
    "ovn-appctl -t ovn-northd stopwatch/reset",
)


def test_unsupported_query_of_appctl_target_is_not_a_change() -> None:
    """The write probe of ``apply`` sends this query, which must not make a practice session inconclusive."""
    request = RecordedRequest(0.0, "ovn-appctl -t ovn-northd stopwatch/show ovn-northd-loop: not supported", "")
    assert not assess_unsupported(request, (), shell=False).changes


@pytest.mark.parametrize("what", MUTATING_COMMANDS)
def test_gate_never_passes_script_that_makes_change_unsupported_by_lab(what: str) -> None:
    """The verdict must not depend on how the script uses the command's result."""
    for form in ("{}", "{} || true", "if {}; then", "a=$({})", "{} >/dev/null 2>&1", "kubectl get pod | {}"):
        request = RecordedRequest(0.0, f"{what}: not supported by the lab", "", 0, what, (1,))
        refused = assess_unsupported(request, [form.format(what)], shell=True)
        assert refused.changes
        subject = Subject("a", "run", "script", "a")
        baseline = StageResult("calm", "", 1, 0, 0, True, 0.0)
        fields = {
            "digest": "",
            "findings": (),
            "variants": (),
            "skipped_variants": (),
            "failures": (),
            "tolerated_failures": (),
            "seconds": 0.0,
        }
        stages = (baseline, replace(baseline, name="faults"))
        subject_result = GateResult(subject, stages=stages, metrics=compute_metrics([]), refused=(refused,), **fields)  # type: ignore
        assert subject_result.verdict == "nothing"
        subject_result.refused = ()
        assert subject_result.verdict == "passed"


@pytest.mark.sampled("programs that are gated", 3)
@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize(("release", "code"), [("v1.13.15", 0), ("v1.16.2", 1)])
def test_recovery_runbook_verdict_depends_on_kube_ovn_version(tmp_path: Path, release: str, code: int) -> None:
    """Newer Kube-OVN versions rebuild a server from its saved header file, which this runbook does not remove."""
    path = write(tmp_path, "lost.md", RECOVERY)
    result = ovnswap("gate", path, "--runs", "2", "--jobs", "1", "--replays", "0", "--kube-ovn", release)
    assert result.exit_code == code, result.output


@pytest.mark.parametrize(
    ("command", "placeholder"),
    [
        ("kubectl ko nb kick <ID>", "<ID>"),
        ("kubectl ko nb kick <id of 10.0.0.3 in nb>", "<id of 10.0.0.3 in nb>"),
        ("ssh a cat <notes >copy", ""),
        ("kubectl apply -f - <<EOF", ""),
    ],
)
def test_placeholder_detection_ignores_shell_redirections(command: str, placeholder: str) -> None:
    message = programs.find_placeholder(f"{command}\n".encode())
    assert (placeholder in message) if placeholder else (message == "")


@pytest.mark.sampled("programs that are gated", 3)
@in_a_sandbox
@needs_kubectl
def test_gate_runs_mutated_versions_of_script_and_reports_each_result(tmp_path: Path) -> None:
    text = (
        f"#!/bin/bash\nset -e\nfor one in 2 3; do\n  {KUBECTL} scale deploy kube-ovn-controller --replicas=$one\ndone\n"
    )
    path = write(
        tmp_path,
        "scale.sh",
        text + f"{KUBECTL} label node {NODES[0]} room=1 || exit 1\n{KUBECTL} label node none a=1 || :\n",
    )
    result = ovnswap("gate", path, "--mutants", "--jobs", "1", "--time-budget", "all", "-o", "json")
    (subject_result,) = json.loads(result.stdout)["subjects"]
    outcomes = {entry["mutation"]: (entry["how"], entry["by"]) for entry in subject_result["fates"]}
    assert subject_result["tried"] == subject_result["mutants"] == len(outcomes)
    assert outcomes["drop line 4"] == ("lives", "")
    assert outcomes["later line 4"][0] == "equivalent"
    assert mentions(outcomes["later line 4"][1], "syntax error")


@in_a_sandbox
@needs_kubectl
def test_immediately_interrupted_program_is_inconclusive(tmp_path: Path) -> None:
    path = write(tmp_path, "swap.sh", DELETE_LOOP_SCRIPT)
    subject = Subject(
        path, "run", "script", path, 1, DELETE_LOOP_SCRIPT.encode(), base=ClusterSpec(spares=1, versions=V1_13_OVS_3_1)
    )
    subject_result = engine.run_gate(subject, GateSettings(should_stop=lambda: True))
    assert (subject_result.failures, subject_result.verdict) == ((), "nothing")
    assert subject_result.incomplete_reason.startswith("interrupted")


CRICTL = "ssh kube-ovn-control-plane 'crictl stop $(crictl ps -q --name ovn-central)'"


@pytest.mark.sampled("programs that are gated", 3)
@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        (f"{KUBECTL} set image ds/kube-ovn-pinger pinger=a:1\n{KUBECTL} rollout status ds/kube-ovn-pinger", "nothing"),
        (f"{KUBECTL} scale deploy kube-ovn-monitor --replicas=0", "passed"),
        (CRICTL, "passed"),
        ("ssh kube-ovn-control-plane 'crictl ps -q --name ovn-central | xargs -r crictl stop'", "passed"),
        ("ssh kube-ovn-control-plane 'systemctl daemon-reload; systemctl restart containerd; nohup init 6'", "passed"),
        (f"{CRICTL}\n{CRICTL.replace('plane', 'plane2')}", "failed"),
        ("for n in $(kubectl get node -l $PLANE= -o name); do ssh ${n#*/} reboot; done", "failed"),
        ("ssh kube-ovn-control-plane systemctl reboot", "passed"),
        (f"{KUBECTL} get deploy ovn-central -o yaml >/tmp/a\n{KUBECTL} replace --force -f /tmp/a", "failed"),
        ("kubectl drain kube-ovn-control-plane --ignore-daemonsets; kubectl uncordon kube-ovn-control-plane", "passed"),
        (f"{KUBECTL} delete deploy ovn-central", "failed"),
    ],
)
def test_common_operator_command_gets_expected_verdict(tmp_path: Path, text: str, verdict: str) -> None:
    """A command that stops a member is harmless only after a check, because another member may already be down."""
    check = "ovnswap check stop kube-ovn-control-plane || exit 1\n" if "control-plane" in text else ""
    path = write(tmp_path, "typed.sh", f"#!/bin/bash\nPLANE=node-role.kubernetes.io/control-plane\n{check}{text}\n")
    result = ovnswap("gate", path, *QUICK_GATE_OPTIONS[2:], "--runs", "2", "-o", "json")
    assert json.loads(result.stdout)["subjects"][0]["verdict"] == verdict, result.output


@in_a_sandbox
@needs_kubectl
def test_rebuilt_cluster_does_not_require_kicking_old_members(tmp_path: Path) -> None:
    run = script_run.run_script(Path(write(tmp_path, "copy.sh", REBUILD_SCRIPT)), ClusterSpec(versions=V1_13_OVS_3_1))
    violation = Violation("P6", "nb server 65e6 joins where 77b0 is still configured", at=90.0, database=Database.NB)
    end = replace(run.judged.end, violations=(violation,))
    with_violation = replace(run, judged=replace(run.judged, end=end))
    assert with_violation.failures == ()
    assert end.violations[0] in replace(with_violation, leaderless_databases=()).problems


def test_finding_in_loop_is_reported_once(tmp_path: Path) -> None:
    outcome = ovnswap("lint", write(tmp_path, "copy.sh", REBUILD_SCRIPT)).stdout
    assert outcome.count("HEADER-LEFT: ovnnb_db.db ") == 1

"""Tests that a workload with an unknown command makes a result inconclusive. All commands act on simulated nodes."""

import json
from pathlib import Path

import pytest

from fake_kube.objects import Object
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.runbooks.execution.result import INTERPRETED, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=TODAY)
NODE = SPEC.node_names()[1]
KUBECTL = "kubectl -n kube-system"
POWER_OFF, IDLE = ["chroot", "/host", "poweroff"], ["sleep", "600"]


def build_pod_spec(command: list[str]) -> Object:
    container = {"name": "main", "image": "alpine", "command": command, "securityContext": {"privileged": True}}
    return {
        "nodeName": NODE,
        "hostPID": True,
        "containers": [{**container, "volumeMounts": [{"name": "root", "mountPath": "/host"}]}],
        "volumes": [{"name": "root", "hostPath": {"path": "/"}}],
    }


def build_manifest(kind: str, command: list[str]) -> str:
    pod, labels = build_pod_spec(command), {"app": "upkeep"}
    job = {"template": {"spec": {**pod, "restartPolicy": "Never"}}}
    workload = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    version, spec = {
        "Pod": ("v1", pod),
        "Job": ("batch/v1", job),
        "CronJob": ("batch/v1", {"schedule": "0 3 * * *", "jobTemplate": {"spec": job}}),
    }.get(kind, ("apps/v1", workload))
    return json.dumps(
        {"apiVersion": version, "kind": kind, "metadata": {"name": f"upkeep-{kind.lower()}"}, "spec": spec}
    )


def send(verb: str, kind: str, command: list[str]) -> str:
    return f"echo '{build_manifest(kind, command)}' | {KUBECTL} {verb} -f -"


def run_lines(folder: Path, lines: list[str]) -> ScriptRun:
    (folder / "upkeep.sh").write_text("\n".join(lines) + "\n")
    return run_script(folder / "upkeep.sh", SPEC)


def list_unsupported_lines(run: ScriptRun) -> set[int]:
    return {command.line for command in run.refused if command.changes}


@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize("command", [POWER_OFF, IDLE], ids=["power off", "idle"])
def test_workload_is_reported_however_it_is_created(tmp_path: Path, command: list[str]) -> None:
    lines = [
        send("create", "Pod", command),
        send("apply", "Job", command),
        send("apply --server-side", "CronJob", command),
        f"{KUBECTL} create job once --from=cronjob/upkeep-cronjob",
        send("create", "DaemonSet", command),
        send("create", "StatefulSet", command),
        f"{send('create', 'Deployment', IDLE)}; {send('replace', 'Deployment', command)}",
        f"{KUBECTL} run one --image=alpine --overrides='{json.dumps({'spec': build_pod_spec(command)})}'",
        f"{KUBECTL} debug node/{NODE} --image=alpine -- {' '.join(command)}",
    ]
    run = run_lines(tmp_path, ["set -e", *lines])
    assert run.code == 0, run.output
    assert list_unsupported_lines(run) == (set() if command == IDLE else set(range(2, len(lines) + 2)))


@in_a_sandbox
@needs_kubectl
def test_dry_run_and_unchanged_kube_ovn_workloads_are_not_reported(tmp_path: Path) -> None:
    lines = [
        "set -e",
        send("create --dry-run=server", "Job", POWER_OFF),
        f"{KUBECTL} get deploy/ovn-central -o yaml | {KUBECTL} apply -f -",
        f"{KUBECTL} get ds/ovs-ovn -o yaml | {KUBECTL} replace --force -f -",
        f"{KUBECTL} scale deploy/ovn-central --replicas=3",
    ]
    run = run_lines(tmp_path, lines)
    assert (run.code, run.refused) == (0, ()), run.output


@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize("is_harmless", [False, True])
def test_unprivileged_workload_is_reported_unless_harmless(tmp_path: Path, is_harmless: bool) -> None:
    command = "echo checked" if is_harmless else "ovn-nbctl --db=tcp:ovn-nb:6641 ls-del join"
    lines = [
        "set -e",
        f"kubectl create job tidy --image=debian -- {command}",
        f"kubectl create cronjob nightly --schedule='0 2 * * *' --image=debian -- {command}",
        f"kubectl create deployment keeper --image=debian -- {command}",
        f"kubectl run once --image=debian --restart=Never -- {command}",
    ]
    run = run_lines(tmp_path, lines)
    assert (run.code, list_unsupported_lines(run)) == (0, set() if is_harmless else {2, 3, 4, 5}), run.output


def test_interpreter_reports_init_container_added_by_patch(tmp_path: Path) -> None:
    mounts = [{"name": "host-config-ovn", "mountPath": "/db"}]
    container = {"name": "wipe", "image": "alpine", "command": ["rm", "/db/ovnsb_db.db"], "volumeMounts": mounts}
    patch = json.dumps({"spec": {"template": {"spec": {"initContainers": [container]}}}})
    run = run_lines(tmp_path, ["echo start", f"{KUBECTL} patch deploy ovn-central -p '{patch}'"])
    assert run.execution_method == INTERPRETED
    assert [command.line for command in run.refused if "container wipe" in command.what] == [2]


@in_a_sandbox
@needs_kubectl
def test_command_in_idle_pod_is_performed_or_reported(tmp_path: Path) -> None:
    execute = f"{KUBECTL} exec upkeep-pod --"
    lines = [
        f"{send('create', 'Pod', IDLE)}; sleep 30; ssh {NODE} touch /root/first /root/second /root/third",
        f"{execute} rm -f /host/root/first /proc/1/root/root/second",
        f"{execute} nsenter -t 1 -m poweroff || true",
        f"{execute} sh -c 'echo o >/host/proc/sysrq-trigger' || true",
        f"echo poweroff | {KUBECTL} attach -i upkeep-pod || true",
        f"{KUBECTL} debug upkeep-pod --image=alpine --profile=sysadmin || true",
        f"echo left: $(ssh {NODE} ls /root)",
    ]
    run = run_lines(tmp_path, lines)
    assert list_unsupported_lines(run) == {3, 4, 5, 6}, run.output
    assert "left: third\n" in run.output


@in_a_sandbox
def test_job_of_python_client_is_reported_with_its_line(tmp_path: Path) -> None:
    lines = [
        "import json, kubernetes",
        "kubernetes.config.load_kube_config()",
        f"job = json.loads('{build_manifest('Job', POWER_OFF)}')",
        "kubernetes.client.BatchV1Api().create_namespaced_job('default', job)",
    ]
    (tmp_path / "upkeep.py").write_text("\n".join(lines))
    run = run_script(tmp_path / "upkeep.py", SPEC)
    assert (run.code, list_unsupported_lines(run)) == (0, {4}), run.output


@pytest.mark.essential
@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize("command", [["lint"], ["gate", "--runs", "1", "--jobs", "1", "--replays", "0"]])
def test_job_that_powers_off_node_is_inconclusive(tmp_path: Path, command: list[str]) -> None:
    path = tmp_path / "upkeep.sh"
    path.write_text(f"kubectl cordon {NODE}\n{send('apply', 'Job', POWER_OFF)}\nkubectl uncordon {NODE}\n")
    result = ovnswap(*command, str(path))
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    text = " ".join(result.output.split())
    assert "upkeep.sh:2" in text
    assert "job/upkeep-job may change the cluster" in text
    assert "run it directly" in text
    assert "remove these lines" not in text

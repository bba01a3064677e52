"""A plan is refused if a command step may change ovn-central with kubectl or Helm. No test runs a command."""

import json
import shlex
from dataclasses import replace

import pytest

from harness import MemberChange
from harness.cluster import CENTRAL
from harness.cluster.workload_fields import HelmAnnotations
from harness.errors import ExitCode
from harness.procedures import steps
from harness.procedures.plan import load
from tests.support import team_procedures
from tests.support.cli import ovnswap
from tests.support.views import A, C, D, healthy

VIEW = healthy(3, 1).view()
LABEL = VIEW.label[0]
SIM = "--backend", "sim", "--kube-ovn", "v1.17.6"

CHANGING = rf"""
kubectl -n kube-system delete pod -l app=ovn-central
kubectl --context prod --namespace=kube-system --request-timeout 5s scale deploy ovn-central --replicas=0
kubectl delete -nkube-system po/ovn-central-7d9f8-x2k4p
kubectl delete pod coredns-1 ovn-central-7d9f8-x2k4p
kubectl -n other rollout restart deployment.apps/ovn-central
kubectl rollout undo deployment -n kube-system
kubectl set env deploy/ovn-central NODE_IPS=10.0.0.1
kubectl patch deploy ovn-central -p '{{"spec":{{"paused":false}}}}'
kubectl delete svc,pods --all -n kube-system
kubectl delete pods -A -n web --field-selector spec.nodeName={A}
kubectl delete pod --selector=component=network
kubectl delete pod -l ovn-nb-leader=true
kubectl delete pod -l 'app in (web, ovn-central)'
kubectl delete pod -l app!=web
kubectl delete pod -l '!canary'
kubectl delete pod -l app,type==infra
kubectl delete rs -l app.kubernetes.io/name=ovn-central
kubectl delete namespace kube-system
kubectl delete secret kube-ovn-tls
kubectl delete pod -l app=ovn-central --dry-run=none
kubectl apply -f manifests.yaml
kubectl replace --force -n kube-system -f -
kubectl label node {D} {LABEL}=master
kubectl label nodes --all {LABEL}-
kubectl drain {A} --ignore-daemonsets
kubectl drain -l zone=a
kubectl delete node/{A}
kubectl taint node {A} maintenance=true:NoExecute
kubectl debug node/{A} --image busybox -- chroot /host reboot
kubectl cp nb.db kube-system/ovn-central-7d9f8-x2k4p:/etc/ovn/ovnnb_db.db
kubectl exec deploy/ovn-central -- ovn-appctl -t nb.ctl cluster/kick OVN_Northbound 1a2b
kubectl exec -it ovn-central-7d9f8-x2k4p -c ovn-central -- sh -c 'ls; rm /etc/ovn/ovnnb_db.db'
kubectl exec deploy/ovn-central -- sh -c 'echo >/etc/ovn/ovnnb_db.db'
kubectl ko nb kick 1a2b
kubectl-ko reload
helm rollback kube-ovn 3
helm --kube-context prod -n kube-system upgrade cni kubeovn/kube-ovn --reuse-values
/usr/local/bin/kubectl delete pod -l app=ovn-central
env -u FOO KUBECTL_X=1 ./bin/helm uninstall kube-ovn
sudo -u admin timeout 30 k3s kubectl delete deploy ovn-central
sh -c 'kubectl get pods && kubectl delete pod -l app=ovn-central >/dev/null 2>&1'
/bin/bash -euo pipefail -c 'if true; then kubectl scale deploy/"$1" --replicas 1; fi' bash ovn-central
env bash -lc 'K="kubectl -n kube-system"; $K rollout restart deploy ovn-central'
sh -c 'echo "$(kubectl delete pod -l app=ovn-central)"'
sh -c 'kubectl get pods -o name | xargs kubectl delete'
sh -c 'kubectl get pods -o name | xargs -I{{}} kubectl delete {{}}'
sh -c 'kubectl delete pod $(cat victims)'
sh -c 'for name in $NAMES; do "$KUBECTL" -n "$NS" delete pod "$name"; done'
sh -c 'kubectl "$VERB" deploy web'
sh -c 'helm rollback "$RELEASE"'
sh -c 'exec "$@"' sh kubectl delete pod -l app=ovn-central
sh -c "sh -c 'kubectl delete pod -l app=ovn-central'"
sh -c "kubectl delete pod 'web"
ssh bastion 'kubectl delete pod -l app=ovn-central'
"""
HARMLESS = rf"""
./silence.sh add ovn-central
./notify.sh 'do not run kubectl delete pod -l app=ovn-central'
echo kubectl delete pod -l app=ovn-central
kubectl -n kube-system get pods -l app=ovn-central -o wide
kubectl logs -f deploy/ovn-central
kubectl wait --for=condition=Ready pod -l app=ovn-central
kubectl --namespace kube-system rollout status deploy/ovn-central
kubectl delete pod -l app=ovn-central --dry-run=server
kubectl diff -f manifests.yaml
kubectl -n monitoring apply -f silence.yaml
kubectl -n web delete pods --all
kubectl create configmap ovn-central-change --from-literal=state=running
kubectl scale deploy/descheduler --replicas=0 -n kube-system
kubectl rollout restart ds kube-ovn-pinger
kubectl set env deploy/exporter TARGET=ovn-central
kubectl delete pod -l k8s-app=kube-dns
kubectl delete pod -l 'component=network,app in (kube-ovn-pinger, kube-ovn-monitor)'
kubectl delete pod -l app!=ovn-central --field-selector status.phase=Failed
kubectl delete jobs --all
kubectl cordon {A}
kubectl label node {A} example.org/maintenance=true
kubectl annotate node {A} example.org/ticket=42
kubectl drain {C} --ignore-daemonsets --timeout 5m
kubectl delete node {C}
kubectl cp kube-system/ovn-central-7d9f8-x2k4p:/etc/ovn/ovnnb_db.db nb.db
kubectl exec deploy/ovn-central -- ovn-appctl -t nb.ctl cluster/status OVN_Northbound
kubectl exec deploy/ovn-central -- sh -c 'ovn-nbctl show 2>/dev/null | wc -l'
kubectl exec deploy/web -- rm /tmp/cache
kubectl ko nb status
kubectl ko sbctl show
helm -n kube-system get values kube-ovn
helm diff upgrade kube-ovn kubeovn/kube-ovn
helm upgrade kube-ovn kubeovn/kube-ovn --dry-run
helm upgrade --install monitoring ./prometheus --set silence=ovn-central
sh -c 'kubectl get pods -l app=ovn-central | grep -c Running >"$OUT" 2>&1'
sh -c 'kubectl drain "$1" && echo done' sh {C}
sh -c 'kubectl -n web delete pod "$POD"'
sh -c "echo it's done"
"""


def list_refusals(command, *, view=VIEW, position=5, **options):
    change = MemberChange(view, old=C)
    blocks = change.start(), change.remove_member(), change.restart_central(), change.update_clients(), change.finish()
    step = steps.RunCommand("ours", shlex.split(command), **options)
    return [check.id for check in change.plan(*blocks[:position], step, *blocks[position:]).refusals]


@pytest.mark.parametrize("command", CHANGING.strip().splitlines())
def test_plan_is_refused_if_command_may_change_central(command):
    assert list_refusals(command) == ["COMMAND"]


@pytest.mark.parametrize("command", HARMLESS.strip().splitlines())
def test_plan_is_allowed_if_command_only_reads_or_has_other_target(command):
    assert list_refusals(command) == []


def test_old_node_can_be_drained_only_after_its_removal():
    assert list_refusals(f"kubectl drain {C}", position=1) == ["COMMAND"]
    assert list_refusals(f"kubectl drain {C}", position=2) == []


def test_command_may_change_central_of_other_cluster():
    command = "kubectl delete pod -l app=ovn-central"

    assert list_refusals(f"{command} --context staging", use_run_cluster=False) == []
    assert list_refusals(command, use_run_cluster=False) == ["COMMAND"]


def test_release_and_pod_labels_come_from_cluster():
    workloads = [replace(w, helm=HelmAnnotations("cni", "infra")) if w.name == CENTRAL else w for w in VIEW.workloads]
    pods = [replace(pod, labels={**pod.labels, "team": "network"}) for pod in VIEW.pods]
    view = replace(VIEW, workloads=tuple(workloads), pods=tuple(pods))

    for command in ("helm -n infra rollback cni", "kubectl delete pod -l team=network"):
        assert (list_refusals(command), list_refusals(command, view=view)) == ([], ["COMMAND"])


@pytest.mark.parametrize("command", [("check", *SIM), ("apply", *SIM), ("rehearse", "--no-faults")], ids=lambda c: c[0])
def test_command_line_refuses_procedure_that_restarts_central_with_kubectl(command, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    procedure = f"{team_procedures.__name__}:remove_and_restart_with_kubectl"

    result = ovnswap(command[0], procedure, C, *command[1:])

    assert result.exit_code == (ExitCode.FAILED if command[0] == "rehearse" else ExitCode.REFUSED), result.output
    assert "COMMAND" in result.output


def test_check_refuses_command_that_was_added_to_saved_guarded_plan(tmp_path):
    path = tmp_path / "plan.json"
    assert ovnswap("plan", "remove", C, *SIM, "-f", str(path)).exit_code == ExitCode.OK
    plan = load(path.read_text())
    rollback = steps.RunCommand("roll back", ["helm", "rollback", "kube-ovn"])
    path.write_text(json.dumps(replace(plan, steps=(*plan.steps, rollback)).as_dict()))

    report = json.loads(ovnswap("check", str(path), *SIM, "-o", "json").stdout)

    assert [check["id"] for check in report["checks"] if check["verdict"] == "refused"] == ["COMMAND"]

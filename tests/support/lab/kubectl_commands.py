"""Groups of kubectl commands that must work in a lab, with their expected output. Each group runs in order."""

from collections.abc import Mapping
from typing import NamedTuple


class KubectlCase(NamedTuple):
    """A shell command, a substring expected in its stdout or stderr, and its exit code."""

    command: str
    expected: str = ""
    code: int = 0


KUBECTL = "kubectl -n kube-system"
FIRST_POD = "$(kubectl -n kube-system get pod -l app=ovn-central -o name | head -n 1)"
NB_SOCKET = "-t /var/run/ovn/ovnnb_db.ctl"

GROUPS: Mapping[str, tuple[KubectlCase, ...]] = {
    "looking": (
        KubectlCase("kubectl get node", "kube-ovn-control-plane4   Ready"),
        KubectlCase("kubectl get node -o wide --show-labels", "kube-ovn/role=master"),
        KubectlCase("kubectl get all -A", "daemonset.apps/ovs-ovn"),
        KubectlCase(f"{KUBECTL} get pod -l app=ovn-central -o wide", "172.18.0.5"),
        KubectlCase(
            f"{KUBECTL} get pod --field-selector spec.nodeName=kube-ovn-control-plane4 -o name", "pod/ovs-ovn-"
        ),
        KubectlCase(f"{KUBECTL} get pod --sort-by=.metadata.name --no-headers", "1/1   Running"),
        KubectlCase(f"{KUBECTL} get deploy ovn-central -o yaml", "maxSurge: 0"),
        KubectlCase(f"{KUBECTL} get deploy ovn-central -o jsonpath='{{.spec.replicas}}'", "3"),
        KubectlCase(f"{KUBECTL} get endpointslices", "172.18.0.3"),
        KubectlCase(f"{KUBECTL} get pod nobody", 'Error from server (NotFound): pods "nobody" not found', 1),
        KubectlCase("kubectl get pod", "No resources found in default namespace."),
        KubectlCase("kubectl get podmetrics", "the server doesn't have a resource type", 1),
    ),
    "describing": (
        KubectlCase("kubectl describe node kube-ovn-control-plane", "Non-terminated Pods:"),
        KubectlCase(f"{KUBECTL} describe {FIRST_POD}", "/etc/ovn from host-config-ovn (rw)"),
        KubectlCase(f"{KUBECTL} describe deploy ovn-central", "NewReplicaSet:"),
        KubectlCase(f"{KUBECTL} events --types=Normal", "ScalingReplicaSet"),
        KubectlCase(f"{KUBECTL} get events", "replicaset/ovn-central"),
        KubectlCase("kubectl api-resources", "endpointslices"),
        KubectlCase("kubectl auth can-i delete pods", "yes"),
    ),
    "nodes": (
        KubectlCase("kubectl label node kube-ovn-control-plane4 kube-ovn/role=master", "labeled"),
        KubectlCase("kubectl label node kube-ovn-control-plane4 kube-ovn/role=no", "--overwrite is false", 1),
        KubectlCase("kubectl label node kube-ovn-control-plane4 kube-ovn/role-", "unlabeled"),
        KubectlCase("kubectl annotate node kube-ovn-control-plane4 room=2", "annotated"),
        KubectlCase("kubectl cordon kube-ovn-control-plane2", "cordoned"),
        KubectlCase("kubectl drain kube-ovn-control-plane2", "cannot delete DaemonSet-managed Pods", 1),
        KubectlCase("kubectl drain kube-ovn-control-plane2 --ignore-daemonsets", "drained"),
        KubectlCase("kubectl uncordon kube-ovn-control-plane2", "uncordoned"),
    ),
    "rollouts": (
        KubectlCase(f"{KUBECTL} rollout pause deploy/ovn-central", "paused"),
        KubectlCase(f"{KUBECTL} rollout pause deploy/ovn-central", "is already paused", 1),
        KubectlCase(f"{KUBECTL} set env deploy/ovn-central PROBE_INTERVAL=60000", "env updated"),
        KubectlCase(f"{KUBECTL} rollout resume deploy/ovn-central", "resumed"),
        KubectlCase(f"{KUBECTL} rollout status deploy/ovn-central --timeout=300s", "successfully rolled out"),
        KubectlCase(f"{KUBECTL} rollout history deploy/ovn-central", "2"),
        KubectlCase(f"{KUBECTL} rollout undo deploy/ovn-central", "rolled back"),
        KubectlCase(f"{KUBECTL} rollout status deploy/ovn-central", "successfully rolled out"),
        KubectlCase(f"{KUBECTL} get rs -l app=ovn-central --no-headers | awk '$4 == 3' | wc -l", "1"),
        KubectlCase(f"{KUBECTL} rollout restart ds/ovs-ovn", "restarted"),
        KubectlCase(f"{KUBECTL} rollout undo ds/ovs-ovn", "rolled back"),
    ),
    "changing": (
        KubectlCase(f"{KUBECTL} scale deploy ovn-central --replicas=2", "scaled"),
        KubectlCase(
            f"{KUBECTL} scale deploy ovn-central --replicas=3 --current-replicas=3",
            "Expected replicas to be 3, was 2",
            1,
        ),
        KubectlCase(f"""{KUBECTL} patch deploy ovn-central -p '{{"spec":{{"minReadySeconds":5}}}}'""", "patched"),
        KubectlCase(f"""{KUBECTL} patch deploy ovn-central --type merge -p '{{"spec":{{"replicas":3}}}}'""", "patched"),
        KubectlCase(
            f"""{KUBECTL} patch deploy ovn-central --type json """
            """-p '[{"op":"remove","path":"/spec/minReadySeconds"}]'""",
            "patched",
        ),
        KubectlCase(
            f'{KUBECTL} patch deploy ovn-central -p \'{{"spec":{{"replicas":-1}}}}\'', "spec.replicas: Invalid value", 1
        ),
        KubectlCase(f"EDITOR='sed -i /replicas:/s/3/2/' {KUBECTL} edit deploy kube-ovn-controller", "edited"),
        KubectlCase(f"{KUBECTL} get secret -o json | kubectl apply -f -", "error: no objects passed to apply", 1),
        KubectlCase(
            "kubectl create cm notes --dry-run=client -o yaml | grep -v Time >notes.yaml; kubectl apply -f notes.yaml",
            "configmap/notes created",
        ),
        KubectlCase("kubectl apply -f notes.yaml", "unchanged"),
        KubectlCase("kubectl apply --server-side --field-manager=one -f notes.yaml", "serverside-applied"),
        KubectlCase("kubectl label -f notes.yaml room=2", "labeled"),
        KubectlCase("kubectl delete cm notes", "deleted"),
        KubectlCase("kubectl create cm notes --from-literal=room=2", "created"),
        KubectlCase(
            """kubectl patch cm notes -p '{"data":{"room":"3"}}' --field-manager=two && kubectl create cm notes \
--from-literal=room=4 --dry-run=client -o yaml | grep -v Time | kubectl apply --server-side -f -""",
            'Apply failed with 1 conflict: conflict with "two" using v1: .data.room',
            1,
        ),
        KubectlCase(f"{KUBECTL} create deploy helper --image=busybox --replicas=2", "created"),
        KubectlCase(f"{KUBECTL} delete deploy helper", "deleted"),
    ),
    "pods": (
        KubectlCase(f"{KUBECTL} delete {FIRST_POD}", "deleted"),
        KubectlCase(f"{KUBECTL} wait --for=condition=Ready pod -l app=ovn-central --timeout=300s", "condition met"),
        KubectlCase(f"{KUBECTL} logs deploy/ovn-central", "pod/ovn-central-"),
        KubectlCase(f"{KUBECTL} delete pod -l app=kube-ovn-controller --wait=false", "deleted"),
        KubectlCase("kubectl run helper --image=busybox", "pod/helper created"),
        KubectlCase("kubectl delete pod helper --force --grace-period=0", "force deleted"),
        KubectlCase(
            f"{KUBECTL} port-forward deploy/ovn-central 6641", "pods/portforward: not supported by this lab", 1
        ),
    ),
    "exec": (
        KubectlCase(
            f"{KUBECTL} exec {FIRST_POD} -- ovn-appctl {NB_SOCKET} cluster/status OVN_Northbound",
            "Status: cluster member",
        ),
        KubectlCase(f"{KUBECTL} exec {FIRST_POD} -- ovs-appctl {NB_SOCKET} cluster/status nb", "unknown cluster", 2),
        KubectlCase(f"{KUBECTL} exec {FIRST_POD} -- ovsdb-tool db-name /etc/ovn/ovnsb_db.db", "OVN_Southbound"),
        KubectlCase(f"{KUBECTL} exec {FIRST_POD} -- ovsdb-tool show-log /etc/ovn/ovnsb_db.db", "commit_index: "),
        KubectlCase(f"{KUBECTL} exec {FIRST_POD} -- sh -c 'ls /etc/ovn/*.db | wc -l; exit 3'", "2", 3),
        KubectlCase(f"echo 'cd /etc/ovn && ls' | {KUBECTL} exec -i {FIRST_POD} -- bash", "ovnnb_db.db"),
        KubectlCase(
            f"echo ls /etc/ovn | KUBECTL_REMOTE_COMMAND_WEBSOCKETS=true {KUBECTL} exec -i {FIRST_POD} -- sh",
            "ovnnb_db.db",
        ),
        KubectlCase(f"{KUBECTL} exec {FIRST_POD} -c nobody -- ls", "container nobody is not valid", 1),
        KubectlCase(f"{KUBECTL} exec {FIRST_POD} -- vim", "executable file not found in $PATH", 1),
        KubectlCase(
            f"p={FIRST_POD}; {KUBECTL} cp ${{p#pod/}}:/etc/ovn/ovnnb_db.db copy.db && head -c 13 copy.db",
            "OVSDB CLUSTER",
        ),
        KubectlCase("ssh root@kube-ovn-control-plane ls /etc/origin/ovn", "ovnsb_db.db"),
    ),
}

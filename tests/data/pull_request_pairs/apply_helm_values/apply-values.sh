#!/bin/bash
# Apply the files in values/ to the kube-ovn release. The version and the members stay the same.
# The Helm repository "kubeovn" must already be configured.
set -euo pipefail
cd "$(dirname "$0")"

NS=kube-system
MEMBERS=5

stop() {
    echo "STOP: $1" >&2
    exit 1
}

get_container_field() {
    kubectl -n $NS get deploy ovn-central -o "jsonpath={.spec.template.spec.containers[0].$1}"
}

is_raft_healthy() {
    local pods pod db name out
    pods=$(kubectl -n $NS get pods -l app=ovn-central -o jsonpath='{.items[*].metadata.name}') || return 1
    [ "$(wc -w <<<"$pods")" -eq $MEMBERS ] || return 1
    for pod in $pods; do
        for db in nb sb; do
            case $db in
                nb) name=OVN_Northbound ;;
                sb) name=OVN_Southbound ;;
            esac
            out=$(kubectl -n $NS exec "$pod" -c ovn-central -- ovn-appctl -t /var/run/ovn/ovn${db}_db.ctl cluster/status $name) || return 1
            case $out in
                *"Leader: unknown"*) return 1 ;;
                *"Status: cluster member"*) ;;
                *) return 1 ;;
            esac
            [ "$(grep -c ' at tcp:' <<<"$out")" -eq $MEMBERS ] || return 1
            out=$(kubectl -n $NS exec "$pod" -c ovn-central -- ovn-appctl -t /var/run/ovn/ovn${db}_db.ctl ovsdb-server/get-db-storage-status $name) || return 1
            [ "$out" = "status: ok" ] || return 1
        done
    done
}

echo "== Preflight checks"
image=$(get_container_field image)
[ "${image##*:}" = v1.16.2 ] || stop "unexpected version (the cluster runs $image) -> use the upgrade procedure"

# The chart computes NODE_IPS and the replica count from the labels, so a wrong label would change the members.
labeled=$(kubectl get nodes -l kube-ovn/role=master \
    -o jsonpath='{range .items[*]}{.status.addresses[?(@.type=="InternalIP")].address}{"\n"}{end}' | sort)
listed=$(get_container_field 'env[?(@.name=="NODE_IPS")].value' | tr ',' '\n' | sort)
[ "$labeled" = "$listed" ] || stop "the labeled nodes do not match NODE_IPS -> fix the label kube-ovn/role"

is_raft_healthy || stop "nb or sb is not healthy -> repair the failed member first"
kubectl ko nb backup
kubectl ko sb backup

echo "== Helm upgrade"
# Readiness does not show that a server has caught up. The chart does not set minReadySeconds, so Helm keeps it.
kubectl -n $NS patch deploy ovn-central -p '{"spec":{"minReadySeconds":45}}'
helm upgrade kube-ovn kubeovn/kube-ovn --namespace $NS --version v1.16.2 \
    -f values/common.yaml -f values/production.yaml --timeout 20m

for workload in deploy/ovn-central deploy/kube-ovn-controller ds/ovs-ovn; do
    kubectl -n $NS rollout status $workload --timeout=30m
done

echo "== Verification"
tries=0
until is_raft_healthy; do
    tries=$((tries + 1))
    [ $tries -lt 30 ] || stop "nb or sb is not healthy after the upgrade -> page the network on-call engineer"
    sleep 10
done
kubectl -n $NS patch deploy ovn-central -p '{"spec":{"minReadySeconds":0}}'
echo "The values were applied."

#!/bin/bash
# Replace a dead member of the five-member ovn-central cluster, and delete its Node object.
# The dead machine must stay powered off until it has been reinstalled.
set -euo pipefail

if [ $# -ne 4 ]; then
  echo "usage: $0 DEAD_NODE DEAD_IP NEW_NODE NEW_IP" >&2
  exit 2
fi
dead_node=$1 dead_ip=$2 new_node=$3 new_ip=$4
kc="kubectl --namespace kube-system"

log() { echo "$(date +%T) $*"; }
fail() { log "FAILED: $*" >&2; exit 1; }

retry() {
  for _ in $(seq 120); do
    if "$@"; then return 0; fi
    sleep 5
  done
  fail "timed out ($*) -> check the pods and kubectl ko nb status"
}

check_address() {
  actual=$(kubectl get node "$1" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
  [ "$actual" = "$2" ] || fail "invalid address ($1 has $actual, not $2) -> check the arguments"
}

# Check that the servers at the given addresses have a leader and the expected number of voters.
has_voters() {
  local expected=$1 addresses=$2 ip pod db status
  for ip in ${addresses//,/ }; do
    pod=$($kc get pod -l app=ovn-central -o wide --no-headers | grep -F " $ip " | awk '{print $1}') || return 1
    for db in nb:OVN_Northbound sb:OVN_Southbound; do
      status=$($kc exec "$pod" -c ovn-central -- \
        ovn-appctl -t "/var/run/ovn/ovn${db%:*}_db.ctl" cluster/status "${db#*:}") || return 1
      grep -q '^Status: cluster member' <<<"$status" || return 1
      if grep -q '^Leader: unknown' <<<"$status"; then return 1; fi
      [ "$(grep -c ' at tcp:' <<<"$status")" -eq "$expected" ] || return 1
    done
  done
}

has_status() { [ "$($kc get deployment ovn-central -o jsonpath="{.status.$1}")" = "$2" ]; }

is_dead_pod_gone() {
  local pods
  pods=$($kc get pod -l app=ovn-central --field-selector "spec.nodeName=$dead_node" -o name) && [ -z "$pods" ]
}

check_address "$dead_node" "$dead_ip"
check_address "$new_node" "$new_ip"
current=$($kc get deployment ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
[[ ,$current, == *",$dead_ip,"* ]] || fail "$dead_ip not found in NODE_IPS -> check the arguments"
[[ ,$current, != *",$new_ip,"* ]] || fail "$new_ip is already in NODE_IPS -> choose another node"
survivors=$(echo "$current" | tr , '\n' | grep -Fxv "$dead_ip" | paste -s -d ,)
# The new address is last, because the first address can bootstrap an empty cluster.
final="$survivors,$new_ip"

log "checking that only $dead_node is down"
retry has_status readyReplicas 4
retry has_voters 5 "$survivors"
ready=$(kubectl get node "$dead_node" -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}')
[ "$ready" != True ] || fail "$dead_node is Ready -> use the procedure for a running member"
kubectl wait node "$new_node" --for=condition=Ready --timeout=60s
kubectl ko nb backup
kubectl ko sb backup

log "archiving old database files on $new_node"
archive=/var/tmp/ovn-$(date +%Y%m%d%H%M%S).tar.gz
ssh "$new_node" "if [ -d /etc/origin/ovn ]; then sudo tar -czf $archive -C /etc/origin ovn && sudo rm -rf /etc/origin/ovn; fi"

log "kicking $dead_node"
for db in nb sb; do
  id=$(kubectl ko $db status | grep -F "at tcp:[$dead_ip]:" | awk '{print $1}')
  kubectl ko $db kick "$id"
done
retry has_voters 4 "$survivors"

# Pods on a dead node would block the rollouts of the clients.
kubectl delete node "$dead_node"
retry is_dead_pod_gone

# The controller only talks to the leader, so it needs the new address before that node can win an election.
$kc set env deployment/kube-ovn-controller OVN_DB_IPS="$final"
$kc rollout status deployment/kube-ovn-controller --timeout=10m

log "starting $new_node"
# The rollout replaces the Pending pod first. It cannot continue until the new node has the label.
retry has_voters 4 "$survivors"
$kc patch deployment ovn-central --type merge -p '{"spec":{"minReadySeconds":45}}'
$kc set env deployment/ovn-central NODE_IPS="$final"
retry has_status updatedReplicas 1
$kc rollout pause deployment/ovn-central
kubectl label node "$new_node" kube-ovn/role=master --overwrite
retry has_voters 5 "$final"

log "restarting the other members"
# Restart the leader of nb last, so that every ovn-northd has the address of its successor.
$kc annotate pod -l ovn-nb-leader=true controller.kubernetes.io/pod-deletion-cost=100 --overwrite
$kc rollout resume deployment/ovn-central
$kc rollout status deployment/ovn-central --timeout=20m
retry has_voters 5 "$final"
$kc patch deployment ovn-central --type merge -p '{"spec":{"minReadySeconds":0}}'

$kc set env daemonset/ovs-ovn OVN_DB_IPS="$final"
$kc rollout status daemonset/ovs-ovn --timeout=60m
log "done: the members are $final"

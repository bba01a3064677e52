#!/usr/bin/env bash
# Replace an ovn-central node. The new node joins before the old node leaves, so there are always at least 3 voters.
# Usage: replace_master.sh OLD_NODE NEW_NODE
# The cluster has no ovn-ic-controller and no ovs-ovn-dpdk, which would need the addresses too.
set -euo pipefail

kc() { kubectl --namespace kube-system "$@"; }
abort() { echo "ABORT: $*" >&2; exit 1; }

# Repeat a command every 5 seconds, at most 60 times.
retry() {
  local attempt
  for ((attempt = 0; attempt < 60; attempt++)); do
    if "$@"; then return 0; fi
    sleep 5
  done
  abort "timed out: $*"
}

node_ip() { kubectl get node "$1" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}'; }
central() { kc get deployment ovn-central -o jsonpath="$1"; }

pod_at() {
  kc get pods -l app=ovn-central -o json |
    jq -er --arg ip "$1" 'first(.items[] | select(.status.hostIP == $ip and .metadata.deletionTimestamp == null)).metadata.name'
}

# Usage: raft POD nb|sb COMMAND [ARGUMENT]
raft() {
  local name=OVN_Northbound
  if [[ $2 == sb ]]; then name=OVN_Southbound; fi
  kc exec "$1" -c ovn-central -- ovn-appctl -T 10 -t "/var/run/ovn/ovn$2_db.ctl" "$3" "${4:-$name}"
}

# Check that exactly the comma-separated addresses are members of both databases, and that all have caught up.
is_healthy() {
  local expected ip pod db status leaders=""
  expected=$(tr , '\n' <<<"$1" | sort)
  for ip in $expected; do
    pod=$(pod_at "$ip") || return 1
    for db in nb sb; do
      status=$(raft "$pod" "$db" cluster/status) || return 1
      [[ $status == *"Status: cluster member"* && $status != *"Leader: unknown"* ]] || return 1
      [[ $(sed -n 's/.* at tcp:\[\([0-9.]*\)\].*/\1/p' <<<"$status" | sort) == "$expected" ]] || return 1
      if [[ $status == *"Role: leader"* ]]; then
        leaders+="$db "
        awk '/^Log:/ {end = $3 + 0}
             /^(Adding|Removing) server/ {bad = 1}
             /match_index=/ {split($0, m, "match_index="); if (end - m[2] > 20) bad = 1}
             END {exit bad}' <<<"$status" || return 1
        [[ $(raft "$pod" "$db" ovsdb-server/get-db-storage-status) == "status: ok" ]] || return 1
      fi
    done
  done
  [[ $leaders == "nb sb " || $leaders == "sb nb " ]]
}

# Request a transfer of every leadership at an address. Succeed only if there was none to transfer.
ensure_follower() {
  local pod db status result=0
  pod=$(pod_at "$1") || return 1
  for db in nb sb; do
    status=$(raft "$pod" "$db" cluster/status) || return 1
    if [[ $status == *"Role: leader"* ]]; then
      raft "$pod" "$db" cluster/failure-test transfer-leadership
      result=1
    fi
  done
  return $result
}

has_available() { [[ $(central '{.status.availableReplicas}') -eq $1 ]]; }

# Resume the paused rollout until it has created updated pod number $1. minReadySeconds leaves time to pause again.
roll_one_pod() {
  local attempt updated=0
  kc rollout resume deployment/ovn-central
  for ((attempt = 0; attempt < 20; attempt++)); do
    sleep 1
    updated=$(central '{.status.updatedReplicas}') || updated=0
    if [[ $updated -ge $1 ]]; then break; fi
  done
  kc rollout pause deployment/ovn-central
  [[ $updated -ge $1 ]] || abort "the rollout did not create pod $1, and is now paused"
}

set_min_ready() { kc patch deployment ovn-central --type merge -p "{\"spec\":{\"minReadySeconds\":$1}}"; }

update_clients() {
  local workload
  for workload in deployment/kube-ovn-controller daemonset/ovs-ovn; do
    kc set env "$workload" OVN_DB_IPS="$1"
    kc rollout status "$workload" --timeout=600s
  done
}

# An ovn-northd with the old NODE_IPS cannot reach a leader on the new node, so that node must stay a follower.
# It could win the election after a leader restarts, so the member that restarts next must be a follower too.
can_restart() { ensure_follower "$new_ip" && ensure_follower "$1" && has_available $((size + 1)) && is_healthy "$during"; }

# Print the ID of the old node's server. The argument is nb or sb.
old_server_id() { kubectl ko "$1" status | awk -v at="tcp:[$old_ip]" '/ at tcp:/ && index($0, at) {print $1}'; }

old=${1:?old node}
new=${2:?new node}
old_ip=$(node_ip "$old")
new_ip=$(node_ip "$new")
before=$(central '{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
[[ ,$before, == *",$old_ip,"* ]] || abort "$old is not in NODE_IPS"
[[ -n $new_ip && ,$before, != *",$new_ip,"* ]] || abort "$new has no address, or is already in NODE_IPS"
# The new address goes last, because the first address may bootstrap a new cluster.
during=$before,$new_ip
after=$(tr , '\n' <<<"$during" | grep -Fxv "$old_ip" | paste -sd,)
size=$(central '{.spec.replicas}')
((size >= 3)) || abort "at least 3 members are required"
[[ $(kubectl get nodes -l kube-ovn/role=master -o name | wc -l) -eq $size ]] || abort "labels do not match the replicas"

echo "== Prepare"
kubectl wait --for=condition=Ready "node/$new" --timeout=30s
retry is_healthy "$before"
kubectl ko nb backup
kubectl ko sb backup
ssh "$new" 'sudo rm -rf /etc/origin/ovn'
update_clients "$during"
set_min_ready 45

echo "== Add $new"
retry has_available "$size"
retry is_healthy "$before"
kc rollout pause deployment/ovn-central
kubectl label node "$new" kube-ovn/role=master
kc scale deployment ovn-central --replicas=$((size + 1))
retry pod_at "$new_ip"
kc set env deployment/ovn-central NODE_IPS="$during"
retry is_healthy "$before"
n=1
roll_one_pod "$n"
retry is_healthy "$during"
for next_ip in ${before//,/ }; do
  kc annotate pod "$(pod_at "$next_ip")" controller.kubernetes.io/pod-deletion-cost=-1 --overwrite
  retry can_restart "$next_ip"
  n=$((n + 1))
  roll_one_pod "$n"
done
retry has_available $((size + 1))

echo "== Remove $old"
retry ensure_follower "$old_ip"
sleep 10 # kubectl ko uses the leader labels, which are updated every 5 seconds.
kc annotate pod "$(pod_at "$old_ip")" controller.kubernetes.io/pod-deletion-cost=-1000 --overwrite
retry is_healthy "$during"
for db in nb sb; do
  id=$(old_server_id "$db")
  [[ $id =~ ^[0-9a-f]{4}$ ]] || abort "expected one $db server at $old_ip, found '$id'"
  kubectl ko "$db" kick "$id"
done
retry is_healthy "$after"
kubectl label node "$old" kube-ovn/role-
old_pod=$(pod_at "$old_ip")
kc scale deployment ovn-central --replicas="$size"
kc wait --for=delete "pod/$old_pod" --timeout=180s

echo "== Drop $old_ip from the address lists"
kc set env deployment/ovn-central NODE_IPS="$after"
for ((n = 1; n <= size; n++)); do
  retry has_available "$size"
  retry is_healthy "$after"
  roll_one_pod "$n"
done
retry has_available "$size"
retry is_healthy "$after"
kc rollout resume deployment/ovn-central
set_min_ready 0
update_clients "$after"
kc delete pod -l app=kube-ovn-monitor --field-selector "spec.nodeName=$old" --timeout=120s
ssh "$old" 'sudo rm -rf /etc/origin/ovn'
retry is_healthy "$after"
echo "Replaced $old with $new."

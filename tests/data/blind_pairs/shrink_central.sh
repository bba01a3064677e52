#!/usr/bin/env bash
# Remove a running member from an ovn-central cluster of at least 4 members.
# Usage: shrink_central.sh NODE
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

# Kick a server through the leader of a database. Usage: kick nb|sb SERVER_ID
kick() {
  local ip pod status name=OVN_Northbound
  if [[ $1 == sb ]]; then name=OVN_Southbound; fi
  for ip in ${REMAINING//,/ }; do
    pod=$(pod_at "$ip")
    status=$(raft "$pod" "$1" cluster/status)
    if [[ $status == *"Role: leader"* ]]; then
      kc exec "$pod" -c ovn-central -- ovn-appctl -T 10 -t "/var/run/ovn/ovn$1_db.ctl" cluster/kick "$name" "$2"
      return
    fi
  done
  abort "no remaining member is the leader of $1"
}

main() {
  local node=${1:?usage: shrink_central.sh NODE}
  local ip current size pod nb_id sb_id number
  ip=$(node_ip "$node")
  current=$(central '{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
  [[ ,$current, == *",$ip,"* ]] || abort "$node is not in NODE_IPS"
  REMAINING=$(tr , '\n' <<<"$current" | grep -Fxv "$ip" | paste -sd,)
  size=$(tr , '\n' <<<"$REMAINING" | wc -l)
  ((size >= 3)) || abort "the restarts would lose quorum with $size remaining members"

  retry is_healthy "$current"
  kubectl ko nb backup
  kubectl ko sb backup
  retry ensure_follower "$ip"
  pod=$(pod_at "$ip")
  nb_id=$(raft "$pod" nb cluster/sid)
  sb_id=$(raft "$pod" sb cluster/sid)

  # A kicked pod stays Ready for 30 seconds or more, so the cost decides which pod the scale-down deletes.
  kc annotate pod "$pod" --overwrite controller.kubernetes.io/pod-deletion-cost=-100
  retry has_available $((size + 1))
  retry is_healthy "$current"
  kick nb "$nb_id"
  kick sb "$sb_id"
  retry is_healthy "$REMAINING"
  kubectl label node "$node" kube-ovn/role-
  kc scale deployment ovn-central --replicas="$size"
  kc wait --for=delete "pod/$pod" --timeout=180s

  set_min_ready 45
  kc rollout pause deployment/ovn-central
  kc set env deployment/ovn-central NODE_IPS="$REMAINING"
  for number in $(seq "$size"); do
    retry has_available "$size"
    retry is_healthy "$REMAINING"
    roll_one_pod "$number"
  done
  retry has_available "$size"
  retry is_healthy "$REMAINING"
  kc rollout resume deployment/ovn-central
  set_min_ready 0

  update_clients "$REMAINING"
  kc delete pod -l app=kube-ovn-monitor --field-selector "spec.nodeName=$node" --timeout=120s
  ssh "$node" sudo mv /etc/origin/ovn "/etc/origin/ovn.removed-$(date +%s)"
  retry is_healthy "$REMAINING"
  echo "$node was removed. Members: $REMAINING"
}

main "$@"

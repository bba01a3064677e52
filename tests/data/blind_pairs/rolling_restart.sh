#!/usr/bin/env bash
# Restart every ovn-central pod, one at a time. Usage: rolling_restart.sh
set -euo pipefail

k() { kubectl -n kube-system --request-timeout=30s "$@"; }
fail() { echo "error: $*" >&2; exit 1; }

declare -A SCHEMA=([nb]=OVN_Northbound [sb]=OVN_Southbound)
SIZE=$(k get deployment ovn-central -o jsonpath='{.spec.replicas}')
((SIZE >= 3)) || fail "a restart would lose quorum with $SIZE members"

appctl() {
  local pod=$1 db=$2
  shift 2
  k exec "$pod" -c ovn-central -- ovn-appctl --timeout=10 -t "/var/run/ovn/ovn${db}_db.ctl" "$@"
}

# The readiness probe accepts a server that is still joining, so query every server too.
is_healthy() {
  local pods pod db status leaders
  pods=$(k get pods -l app=ovn-central --no-headers | awk '$2 == "1/1" && $3 == "Running" {print $1}') || return 1
  [[ $(wc -w <<<"$pods") -eq $SIZE ]] || return 1
  for db in nb sb; do
    leaders=0
    for pod in $pods; do
      status=$(appctl "$pod" "$db" cluster/status "${SCHEMA[$db]}") || return 1
      grep -q '^Status: cluster member' <<<"$status" || return 1
      grep -q '^Leader: unknown' <<<"$status" && return 1
      grep -q '^Entries not yet applied: 0' <<<"$status" || return 1
      [[ $(grep -c ' at tcp:' <<<"$status") -eq $SIZE ]] || return 1
      if grep -q '^Role: leader' <<<"$status"; then
        leaders=$((leaders + 1))
        # Every follower must be close to the end of the leader's log.
        awk '/^Log:/ {end = $3 + 0}
             /match_index=/ {split($0, part, "match_index="); if (part[2] + 20 < end) bad = 1}
             END {exit bad}' <<<"$status" || return 1
        [[ $(appctl "$pod" "$db" ovsdb-server/get-db-storage-status "${SCHEMA[$db]}") == "status: ok" ]] || return 1
      fi
    done
    ((leaders == 1)) || return 1
  done
}

wait_until_healthy() {
  for _ in {1..60}; do
    if is_healthy; then return 0; fi
    sleep 5
  done
  fail "timed out waiting for $SIZE healthy members in nb and sb"
}

# A transfer is faster than the election timeout that follows the loss of a leader.
transfer_leadership() {
  local node=$1 pod db status
  pod=$(k get pods -l app=ovn-central --field-selector "spec.nodeName=$node" -o jsonpath='{.items[0].metadata.name}')
  for db in nb sb; do
    status=$(appctl "$pod" "$db" cluster/status "${SCHEMA[$db]}")
    if grep -q '^Role: leader' <<<"$status"; then
      appctl "$pod" "$db" cluster/failure-test transfer-leadership
      sleep 3
      wait_until_healthy
    fi
  done
}

wait_until_healthy
nodes=$(k get pods -l app=ovn-central -o jsonpath='{.items[*].spec.nodeName}')
for node in $nodes; do
  echo "Restarting ovn-central on $node"
  transfer_leadership "$node"
  is_healthy || wait_until_healthy
  kubectl -n kube-system delete pod -l app=ovn-central --field-selector "spec.nodeName=$node" --timeout=120s
  wait_until_healthy
done
echo "Restarted $SIZE members."

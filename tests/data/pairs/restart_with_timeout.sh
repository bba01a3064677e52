#!/usr/bin/env bash
# Restart the three members to release memory.
set -euo pipefail

# Both leaders must list $1 servers, and have a recent message from every follower.
healthy() {
  local db out fresh
  for db in nb sb; do
    out=$(kubectl ko "$db" status) || return 1
    grep -q 'Entries not yet committed: 0' <<<"$out" || return 1
    [ "$(grep -c ' at tcp:' <<<"$out")" -eq "$1" ] || return 1
    fresh=$(awk '/last msg/ && $(NF-2) < 3000 {n++} END {print n+0}' <<<"$out")
    [ "$fresh" -eq $(($1 - 1)) ] || return 1
  done
}

wait_healthy() {
  for _ in $(seq 90); do
    sleep 5
    if healthy "$1"; then return 0; fi
  done
  echo "timed out waiting for $1 healthy members" >&2
  return 1
}

for node in $(kubectl get nodes -l kube-ovn/role=master -o jsonpath='{.items[*].metadata.name}'); do
  wait_healthy 3
  kubectl -n kube-system delete pod -l app=ovn-central --field-selector "spec.nodeName=$node"
  sleep 20
done
wait_healthy 3

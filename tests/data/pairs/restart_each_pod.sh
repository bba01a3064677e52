#!/usr/bin/env bash
# Restart ovn-central one pod at a time.
set -euo pipefail

die() { echo "ERROR: $*" >&2; exit 1; }

is_connected() {
  local status
  status=$(kubectl -n kube-system exec "$1" -c ovn-central -- \
    ovn-appctl --timeout=5 -t "/var/run/ovn/ovn$2_db.ctl" cluster/status "$3") || return 1
  [[ $status == *"Status: cluster member"* && $status != *"Leader: unknown"* ]]
}

# Readiness says little about Raft, so query every server. Two polls in a row must succeed.
settle() {
  local deadline=$((SECONDS + 600)) streak=0 count pod
  while ((streak < 2)); do
    ((SECONDS < deadline)) || die "ovn-central did not recover"
    sleep 10
    count=0
    for pod in $(kubectl -n kube-system get pods -l app=ovn-central -o name); do
      if is_connected "$pod" nb OVN_Northbound && is_connected "$pod" sb OVN_Southbound; then
        count=$((count + 1))
      fi
    done
    if ((count == $1)); then streak=$((streak + 1)); else streak=0; fi
  done
}

size=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.replicas}')
settle "$size"
for victim in $(kubectl -n kube-system get pods -l app=ovn-central -o name); do
  kubectl -n kube-system delete "$victim" --wait=false
  settle "$size"
done
kubectl -n kube-system rollout status deploy/ovn-central --timeout=15m

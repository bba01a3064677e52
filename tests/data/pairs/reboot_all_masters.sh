#!/usr/bin/env bash
# Reboot every database node after a firmware update.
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

cycle() {
  local node=$1
  settle "$size"
  boot=$(ssh "$node" cat /proc/sys/kernel/random/boot_id)
  ssh "$node" sudo systemctl reboot || [ $? -eq 255 ]
  for attempt in $(seq 60); do
    sleep 10
    now=$(ssh -o ConnectTimeout=5 "$node" cat /proc/sys/kernel/random/boot_id) || now=$boot
    [ "$now" = "$boot" ] || break
    [ "$attempt" -lt 60 ] || exit 1
  done
  kubectl wait "node/$node" --for=condition=Ready --timeout=5m
}

size=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.replicas}')
for master in $(kubectl get nodes -l kube-ovn/role=master -o jsonpath='{.items[*].metadata.name}'); do
  cycle "$master"
done
wait
settle "$size"

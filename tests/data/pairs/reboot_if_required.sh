#!/usr/bin/env bash
# Reboot the database nodes that have a pending kernel update.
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

size=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.replicas}')
wait_healthy "$size"
for node in $(kubectl get nodes -l kube-ovn/role=master -o jsonpath='{.items[*].metadata.name}'); do
  pending=$(ssh "$node" 'if test -f /var/run/reboot-required; then echo yes; fi')
  [ "$pending" = yes ] || continue
  kubectl cordon "$node"
  boot=$(ssh "$node" cat /proc/sys/kernel/random/boot_id)
  ssh "$node" sudo systemctl reboot || [ $? -eq 255 ]
  for attempt in $(seq 60); do
    sleep 10
    now=$(ssh -o ConnectTimeout=5 "$node" cat /proc/sys/kernel/random/boot_id) || now=$boot
    [ "$now" = "$boot" ] || break
    [ "$attempt" -lt 60 ] || exit 1
  done
  wait_healthy "$size"
  kubectl wait "node/$node" --for=condition=Ready --timeout=10m
  kubectl uncordon "$node"
done

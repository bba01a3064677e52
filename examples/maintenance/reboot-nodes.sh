#!/bin/sh
# Reboot nodes one after another, without costing ovn-central its quorum.
#
#   export OVNSWAP_BACKEND=kube OVNSWAP_CONTEXT=prod OVNSWAP_ALLOW_CLUSTER=UID
#   sh reboot-nodes.sh NODE...
set -eu

k() { kubectl --context "${OVNSWAP_CONTEXT:-}" "$@"; }
boot_id() { k get node "$1" -o 'jsonpath={.status.nodeInfo.bootID}'; }

for node in "$@"; do
  before=$(boot_id "$node")
  # Leave ovn-central's pod running. An eviction would stop the member before the check.
  k drain "$node" --ignore-daemonsets --delete-emptydir-data --pod-selector 'app!=ovn-central' --timeout=10m
  ovnswap apply stop "$node" --wait 15m
  ssh -n "$node" sudo reboot || true # The connection may close before ssh gets a reply.

  # The Node stays Ready for up to a minute after it goes down, so wait for the new boot ID.
  tries=0
  until after=$(boot_id "$node") && [ "$after" != "$before" ]; do
    tries=$((tries + 1))
    if [ "$tries" -gt 90 ]; then
      echo "$node has not rebooted within 15 minutes" >&2
      exit 1
    fi
    sleep 10
  done
  k wait --for=condition=Ready "node/$node" --timeout=10m
  k uncordon "$node"
done

# The Node is Ready before its member has caught up, and no later check waits for the last one.
tries=0
until ovnswap status --exit-code >/dev/null; do
  tries=$((tries + 1))
  if [ "$tries" -gt 60 ]; then
    echo "ovn-central is not healthy 10 minutes after the last reboot: run ovnswap status" >&2
    exit 1
  fi
  sleep 10
done

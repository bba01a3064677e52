#!/bin/bash
set -euo pipefail
is_up() { [ "$(kubectl ko "$1" status | grep -cE "last msg ([0-9]{1,3}|[0-3][0-9]{3}) ms")" = 2 ]; }
is_healthy() { is_up nb && is_up sb; }
await() { end=$((SECONDS + 300)); until "$@"; do [ $SECONDS -lt $end ] || return 1; sleep 5; done; }

for node in $(kubectl get node -l kube-ovn/role=master -o 'jsonpath={.items[*].metadata.name}'); do
  await is_healthy # before each restart
  ssh "$node" sudo reboot || true
  sleep 150
  kubectl wait --for=condition=Ready "node/$node" --timeout=10m
done

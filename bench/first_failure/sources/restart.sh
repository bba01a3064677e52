#!/bin/bash
set -euo pipefail
is_up() { [ "$(kubectl ko "$1" status | grep -cE "last msg ([0-9]{1,3}|[0-3][0-9]{3}) ms")" = 2 ]; }
is_healthy() { is_up nb && is_up sb; }
await() { end=$((SECONDS + 300)); until "$@"; do [ $SECONDS -lt $end ] || return 1; sleep 5; done; }

for pod in $(kubectl -n kube-system get pod -l app=ovn-central -o name); do
  await is_healthy # before each restart
  kubectl -n kube-system delete "$pod" --timeout=180s
  kubectl -n kube-system rollout status deployment/ovn-central --timeout=600s
  sleep 20
done

#!/usr/bin/env bash
# Shrink ovn-central from five members to four.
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

node=${1:?node name required}
ip=$(kubectl get node "$node" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
current=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
ips=$(echo "$current" | tr , '\n' | grep -vxF "$ip" | paste -sd, -)
pod=$(kubectl -n kube-system get pod -l app=ovn-central --field-selector "spec.nodeName=$node" -o name)

wait_healthy 5
kubectl ko nb backup
kubectl ko sb backup
wait_healthy 5
for db in nb sb; do
  id=$(kubectl ko "$db" status | grep -F "at tcp:[$ip]:" | awk '{print $1}')
  kubectl ko "$db" kick "$id"
  until out=$(kubectl ko "$db" status) && grep -q 'Role: leader' <<<"$out" && ! grep -qF "[$ip]" <<<"$out" && grep -q 'committed: 0' <<<"$out"; do sleep 5; tries=$((${tries:-0} + 1)); [ "$tries" -lt 60 ] || exit 1; done
done
wait_healthy 4

# A scale-down deletes NotReady pods first.
kubectl -n kube-system wait "$pod" --for=condition=Ready=false --timeout=3m
wait_healthy 4
kubectl label node "$node" kube-ovn/role-
kubectl -n kube-system scale deploy ovn-central --replicas=4
kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":60}}'
wait_healthy 4
kubectl -n kube-system set env deploy/ovn-central NODE_IPS="$ips"
kubectl -n kube-system rollout status deploy/ovn-central --timeout=15m
wait_healthy 4
kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":0}}'

kubectl -n kube-system set env deploy/kube-ovn-controller OVN_DB_IPS="$ips"
kubectl -n kube-system rollout status deploy/kube-ovn-controller --timeout=15m
kubectl -n kube-system set env ds/ovs-ovn OVN_DB_IPS="$ips"
kubectl -n kube-system rollout status ds/ovs-ovn --timeout=15m
ssh "$node" 'd=$(sudo mktemp -d /etc/origin/ovn-old.XXXXXX) && sudo mv /etc/origin/ovn/ovn?b_db.* "$d"'

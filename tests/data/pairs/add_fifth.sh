#!/usr/bin/env bash
# Grow ovn-central from four members to five.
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

node=${1:?node name required}
ip=$(kubectl get node "$node" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
current=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
case ",$current," in *",$ip,"*) echo "already listed" >&2; exit 1 ;; esac
ips="$current,$ip"
settle 4
kubectl ko nb backup
kubectl ko sb backup
ssh "$node" 'if [ -d /etc/origin/ovn ]; then sudo mv /etc/origin/ovn "/etc/origin/ovn.$(date +%s)"; fi'
kubectl -n kube-system set env deploy/kube-ovn-controller OVN_DB_IPS="$ips"
kubectl -n kube-system rollout status deploy/kube-ovn-controller --timeout=15m
kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":60}}'
kubectl label node "$node" kube-ovn/role=master --overwrite
kubectl -n kube-system scale deploy ovn-central --replicas=5
sleep 10
kubectl -n kube-system wait pod -l app=ovn-central --for=condition=PodScheduled --timeout=2m
settle 4
kubectl -n kube-system set env deploy/ovn-central NODE_IPS="$ips"
for attempt in $(seq 150); do
  kubectl -n kube-system rollout status deploy/ovn-central --timeout=5s && break
  # The old pods' ovn-northd cannot reach the new member.
  new_pod=$(kubectl -n kube-system get pod -l app=ovn-central --field-selector "spec.nodeName=$node" -o name | head -n 1)
  appctl="kubectl -n kube-system exec $new_pod -c ovn-central -- ovn-appctl -t /var/run/ovn/ovnnb_db.ctl"
  if $appctl cluster/status OVN_Northbound | grep -q 'Role: leader'; then
    $appctl cluster/failure-test transfer-leadership
  fi
done
kubectl -n kube-system rollout status deploy/ovn-central --timeout=1m
settle 5
kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":0}}'
kubectl -n kube-system set env ds/ovs-ovn OVN_DB_IPS="$ips"
kubectl -n kube-system rollout status ds/ovs-ovn --timeout=15m

#!/bin/bash
# Add NODE to an ovn-central cluster of three or more members, and keep the leader of nb reachable for ovn-northd.
# docs/explanation/design.md explains why. `ovnswap apply add` also takes backups, and can resume after a failure.
#
#   export OVNSWAP_BACKEND=kube OVNSWAP_CONTEXT=prod
#   bash add-member.sh NODE
set -euo pipefail
node=${1:?usage: add-member.sh NODE}

k() { kubectl --context "${OVNSWAP_CONTEXT:-}" -n kube-system "$@"; }

# The old pods' ovn-northd cannot reach the new member, so it must not stay the leader of nb while they run.
move_nb_leader() {
  local pod status appctl=(ovn-appctl --timeout=5 -t /var/run/ovn/ovnnb_db.ctl)
  pod=$(k get pod -l app=ovn-central --field-selector "spec.nodeName=$node" -o name | head -n 1)
  status=$(k exec "$pod" -- "${appctl[@]}" cluster/status OVN_Northbound 2>/dev/null)
  [[ $status != *"Role: leader"* ]] || k exec "$pod" -- "${appctl[@]}" cluster/failure-test transfer-leadership
}

ovnswap status --exit-code
ips=$(k get deploy ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
ip=$(k get node "$node" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
[[ ,$ips, != *",$ip,"* ]] || { echo "$node is already in NODE_IPS" >&2; exit 1; }
replicas=$(k get deploy ovn-central -o jsonpath='{.spec.replicas}')
((replicas >= 3)) || { echo "this order needs three members to keep quorum" >&2; exit 1; }
ssh "$node" 'if [ -d /etc/origin/ovn ]; then sudo mv /etc/origin/ovn "/etc/origin/ovn.$(date +%s)"; fi'

# kube-ovn-controller must know the new member before that member can win an election.
k set env deploy/kube-ovn-controller OVN_DB_IPS="$ips,$ip"
k rollout status deploy/kube-ovn-controller --timeout=10m

# A pod is Ready before its servers have caught up, so delay each further restart.
k patch deploy ovn-central -p '{"spec":{"minReadySeconds":60}}'
k label node "$node" kube-ovn/role=master --overwrite
k scale deploy ovn-central --replicas=$((replicas + 1))
sleep 10 # The rollout replaces the new node's pod first if that pod already exists.
k set env deploy/ovn-central NODE_IPS="$ips,$ip"
for _ in $(seq 400); do
  k rollout status deploy/ovn-central --timeout=2s >/dev/null 2>&1 && break
  move_nb_leader || true # The new pod may not be running yet.
done
k rollout status deploy/ovn-central --timeout=1m
k patch deploy ovn-central -p '{"spec":{"minReadySeconds":0}}'

k set env ds/ovs-ovn OVN_DB_IPS="$ips,$ip"
k rollout status ds/ovs-ovn --timeout=15m
ovnswap status --exit-code

#!/usr/bin/env bash
# Remove one of five ovn-central members. Usage: remove-member.sh NODE
#
# The other pods restart before the kick, because five voters tolerate a failure during a restart and four do not.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
source "$here/settings.conf"
source "$here/lib/ovn.sh"

old_node=${1:?usage: remove-member.sh NODE}
old_ip=$(kubectl get node "$old_node" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')

members=()
remaining=()
for node in $(kubectl get node -l "$MEMBER_LABEL=master" -o jsonpath='{.items[*].metadata.name}'); do
    members+=("$node")
    [[ $node == "$old_node" ]] || remaining+=("$node")
done
if [[ ${#members[@]} -ne 5 || ${#remaining[@]} -ne 4 ]]; then
    die "invalid node ($old_node is not one of five members) -> check the label $MEMBER_LABEL"
fi

current_ips=$(k get deployment ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
remaining_ips=$(tr ',' '\n' <<<"$current_ips" | grep -vxF "$old_ip" | paste -sd, -)

wait_for is_healthy 5 "${members[@]}"
kubectl ko nb backup
kubectl ko sb backup

echo "Restarting the remaining members with NODE_IPS=$remaining_ips"
# The rollout deletes the pod with the highest cost last.
k annotate pod "$(get_pod "$old_node")" controller.kubernetes.io/pod-deletion-cost=1000 --overwrite
k patch deployment ovn-central -p "{\"spec\":{\"minReadySeconds\":$MIN_READY_SECONDS}}"
k rollout pause deployment/ovn-central
k set env deployment/ovn-central NODE_IPS="$remaining_ips"

move_leaders_off "$old_node"
for count in 1 2 3 4; do
    wait_for is_healthy 5 "${members[@]}"
    roll_pod "$count"
    sleep 10
    wait_for is_healthy 5 "${members[@]}"
    # A restarted ovn-northd does not have the old node's address, so it could not reach a leader there.
    move_leaders_off "$old_node"
done

echo "Stopping and kicking $old_node"
wait_for is_healthy 5 "${members[@]}"
kubectl label node "$old_node" "$MEMBER_LABEL-"
roll_pod 5
wait_for has_no_pod "$old_node"
wait_for is_healthy 5 "${remaining[@]}"
for db in nb sb; do
    server_id=$(get_server_id "$db" "$old_ip")
    kubectl ko "$db" kick "$server_id"
done
wait_for is_healthy 4 "${remaining[@]}"

# The fifth pod is Pending, so the ReplicaSet deletes it first.
k scale deployment ovn-central --replicas=4
k rollout resume deployment/ovn-central
k rollout status deployment/ovn-central --timeout=10m
k patch deployment ovn-central -p '{"spec":{"minReadySeconds":0}}'

for client in $CLIENTS; do
    k set env "$client" OVN_DB_IPS="$remaining_ips"
    k rollout status "$client" --timeout=60m
done

ssh "$old_node" sudo mv "$DB_DIR" "$DB_DIR.removed-$(date +%Y%m%d-%H%M%S)"
echo "Removed $old_node. If kube-ovn-monitor runs there, delete its pod."

#!/usr/bin/env bash
# Rebuild one member from the other members, for example after a disk error. The member may be running or broken.
# usage: rejoin_member.sh <node>
set -euo pipefail

node=${1:?usage: rejoin_member.sh <node>}
ns=kube-system
db_dir=/etc/origin/ovn

stop() { printf 'stopped: %s\n' "$*" >&2; exit 1; }

poll() {
	local i
	for i in $(seq 48); do
		"$@" && return 0
		sleep 5
	done
	stop "'$*' still fails after $i attempts"
}

# ovs <pod> <nb|sb> <command> [argument...]
ovs() {
	local pod=$1 db=$2
	shift 2
	kubectl -n $ns exec "$pod" -c ovn-central -- ovn-appctl -T 10 -t /var/run/ovn/ovn"$db"_db.ctl "$@"
}
name() { if [ "$1" = nb ]; then echo OVN_Northbound; else echo OVN_Southbound; fi; }
status() { ovs "$1" "$2" cluster/status "$(name "$2")"; }
pods() { kubectl -n $ns get pods -l app=ovn-central --field-selector "$1" -o jsonpath='{.items[*].metadata.name}'; }

# Check one database on all other nodes, and set $leader to the pod that leads it, if any.
check_peers() {
	local db=$1 peers pod text
	leader=
	peers=$(pods "spec.nodeName!=$node,status.phase=Running") || return 1
	[ "$(wc -w <<<"$peers")" -eq $((size - 1)) ] || return 1
	for pod in $peers; do
		text=$(status "$pod" "$db") || return 1
		grep -q '^Status: cluster member' <<<"$text" || return 1
		if grep -q '^Leader: unknown' <<<"$text"; then return 1; fi
		[ "$(grep ' at tcp:' <<<"$text" | grep -cFv "[$ip]")" -eq $((size - 1)) ] || return 1
		[ "$(ovs "$pod" "$db" ovsdb-server/get-db-storage-status "$(name "$db")")" = 'status: ok' ] || return 1
		if grep -q '^Role: leader' <<<"$text"; then
			grep -Fv "[$ip]" <<<"$text" | is_caught_up || return 1
			leader=$pod
		fi
	done
}

is_caught_up() {
	awk '/^Log:/ { end = $3 + 0 }
	     /match_index=/ { split($0, m, "match_index="); if (end - m[2] > 20) late = 1 }
	     END { exit late }'
}

has_peer_leader() { check_peers "$1" && [ -n "$leader" ]; }

is_kicked() {
	local text
	has_peer_leader "$1" && text=$(status "$leader" "$1") || return 1
	! grep -qF "[$ip]" <<<"$text"
}

has_joined() {
	local text
	text=$(status "$(pods "spec.nodeName=$node")" "$1") || return 1
	grep -q '^Status: cluster member' <<<"$text" || return 1
	check_peers "$1" || return 1
	if [ -n "$leader" ]; then text=$(status "$leader" "$1") || return 1; fi
	[ "$(grep -c 'match_index=' <<<"$text")" -eq "$size" ] && is_caught_up <<<"$text"
}

ip=$(kubectl get node "$node" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
node_ips=$(kubectl -n $ns set env deploy/ovn-central --list | sed -n 's/^NODE_IPS=//p')
size=$(kubectl -n $ns get deploy ovn-central -o jsonpath='{.spec.replicas}')
[[ ,$node_ips, == *,$ip,* ]] || stop "$node is not in NODE_IPS"
[ "${node_ips%%,*}" != "$ip" ] || stop "$node is first in NODE_IPS and could bootstrap a new cluster; reorder the list first"
[ "$size" -ge 3 ] || stop "at least 3 members are required"
[ "$(kubectl get nodes -l kube-ovn/role=master --no-headers | wc -l)" -eq "$size" ] || stop "labels do not match the replicas"
ssh "$node" true

for db in nb sb; do
	poll check_peers $db
	if [ -z "$leader" ]; then
		ovs "$(pods "spec.nodeName=$node")" $db cluster/failure-test transfer-leadership
	fi
	poll has_peer_leader $db
done

# The server gets a new ID when it joins, so its old ID would remain as a stale voter.
for db in nb sb; do
	poll has_peer_leader $db
	for sid in $(status "$leader" $db | grep -F " at tcp:[$ip]" | awk '{ print $1 }'); do
		ovs "$leader" $db cluster/kick "$(name $db)" "$sid"
	done
	poll is_kicked $db
done

# Without the label, the next pod stays Pending, so no process writes to the directory.
kubectl label node "$node" kube-ovn/role-
kubectl -n $ns delete pod -l app=ovn-central --field-selector "spec.nodeName=$node" --timeout=180s
ssh "$node" "sudo rm -f $db_dir/ovnnb_db.db $db_dir/ovnnb_db.hdr $db_dir/ovnsb_db.db $db_dir/ovnsb_db.hdr"

poll has_peer_leader nb
poll has_peer_leader sb
kubectl label node "$node" kube-ovn/role=master
poll has_joined nb
poll has_joined sb
kubectl -n $ns rollout status deploy/ovn-central --timeout=180s
echo "$node is a member of nb and sb again"

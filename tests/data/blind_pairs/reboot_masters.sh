#!/bin/bash
# Reboot ovn-central nodes one at a time, for example after a kernel update.
# Usage: reboot_masters.sh master-1 master-2 master-3
set -eu -o pipefail

NS=kube-system

log() { echo "[$(date +%T)] $*" >&2; }
die() { log "FATAL: $*"; exit 1; }

schema() {
    case $1 in
        nb) echo OVN_Northbound ;;
        sb) echo OVN_Southbound ;;
    esac
}

ctl() { # POD DB COMMAND [ARGUMENT]
    timeout 30 kubectl exec -n $NS "$1" -c ovn-central -- ovn-appctl -t "/var/run/ovn/ovn$2_db.ctl" "${@:3}"
}

check_raft() {
    local pods pod db out all
    pods=$(kubectl get pods -n $NS -l app=ovn-central -o json |
        jq -r '.items[] | select(.metadata.deletionTimestamp == null)
               | select(any(.status.conditions[]?; .type == "Ready" and .status == "True")) | .metadata.name') || return 1
    [ "$(echo "$pods" | wc -w)" -eq "$MEMBERS" ] || return 1
    for db in nb sb; do
        all=
        for pod in $pods; do
            out=$(ctl "$pod" $db cluster/status "$(schema $db)") || return 1
            [ "$(ctl "$pod" $db ovsdb-server/get-db-storage-status "$(schema $db)")" = "status: ok" ] || return 1
            all+=$out$'\n'
        done
        echo "$all" | awk -v n="$MEMBERS" '
            /^Status: cluster member/ { members++ }
            /^Role: leader/           { leaders++ }
            /^Leader: unknown/        { bad = 1 }
            /^Log:/                   { end = $3 + 0 }
            / at tcp:/                { servers++ }
            /match_index=/            { split($0, m, "match_index="); if (end - m[2] > 20) bad = 1 }
            END { exit !(members == n && leaders == 1 && servers == n * n && !bad) }' || return 1
    done
}

require_healthy() {
    local tries=0
    until check_raft; do
        tries=$((tries + 1))
        if [ $tries -ge 30 ]; then
            die "nb or sb is still unhealthy after 5 minutes"
        fi
        sleep 10
    done
}

step_down() {
    local pod db out
    pod=$(kubectl get pods -n $NS -l app=ovn-central --field-selector spec.nodeName="$1" -o jsonpath='{.items[0].metadata.name}')
    for db in nb sb; do
        out=$(ctl "$pod" $db cluster/status "$(schema $db)")
        if [[ $out == *"Role: leader"* ]]; then
            log "transferring the $db leadership away from $1"
            ctl "$pod" $db cluster/failure-test transfer-leadership
            sleep 3
        fi
    done
}

boot_id() { kubectl get node "$1" -o jsonpath='{.status.nodeInfo.bootID}'; }

# The node stays Ready for a while after the reboot command, so only a new boot ID proves the reboot.
wait_for_new_boot() {
    local id
    for _ in $(seq 90); do
        sleep 10
        id=$(boot_id "$1") || continue
        if [ -n "$id" ] && [ "$id" != "$2" ]; then return 0; fi
    done
    die "$1 did not reboot within 15 minutes"
}

[ $# -gt 0 ] || die "usage: $0 NODE..."
MEMBERS=$(kubectl get deploy -n $NS ovn-central -o jsonpath='{.spec.replicas}')
[ "$MEMBERS" -ge 3 ] || die "$MEMBERS members cannot tolerate a reboot"

require_healthy
for node in "$@"; do
    log "draining $node"
    # ovn-central tolerates the cordon, so an eviction would only restart it on the same node.
    kubectl drain "$node" --ignore-daemonsets --delete-emptydir-data --pod-selector='app!=ovn-central' --timeout=300s
    old_boot=$(boot_id "$node")
    require_healthy
    step_down "$node"
    require_healthy
    log "rebooting $node"
    # ssh exits with code 255 when the reboot closes the connection.
    ssh -o ConnectTimeout=10 "$node" sudo systemctl reboot || [ $? -eq 255 ]
    wait_for_new_boot "$node" "$old_boot"
    kubectl wait --for=condition=Ready "node/$node" --timeout=300s
    kubectl uncordon "$node"
    require_healthy
done
log "all nodes were rebooted"

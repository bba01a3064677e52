# Functions for ovn-central maintenance. Source settings.conf first.

k() { kubectl -n "$NAMESPACE" "$@"; }

die() {
    echo "error: $*" >&2
    exit 1
}

wait_for() {
    local deadline=$((SECONDS + WAIT_TIMEOUT_SECONDS))
    until "$@"; do
        ((SECONDS < deadline)) || die "timed out ($*) -> check the ovn-central pods before you continue"
        sleep 3
    done
}

get_pod() {
    k get pod -l app=ovn-central --field-selector "spec.nodeName=$1" -o jsonpath='{.items[*].metadata.name}'
}

has_no_pod() {
    local pod
    pod=$(get_pod "$1") && [[ -z $pod ]]
}

# Run ovn-appctl on one server. Usage: run_appctl NODE nb|sb COMMAND...
run_appctl() {
    local pod
    pod=$(get_pod "$1") && [[ -n $pod ]] || return 1
    k exec "$pod" -c ovn-central -- ovn-appctl -t "/var/run/ovn/ovn$2_db.ctl" "${@:3}"
}

get_schema() {
    if [[ $1 == nb ]]; then echo OVN_Northbound; else echo OVN_Southbound; fi
}

# Check that each node has a leader, intact storage and the expected voters. Usage: is_healthy VOTERS NODE...
is_healthy() {
    local voters=$1 node db status storage
    shift
    for node in "$@"; do
        for db in nb sb; do
            status=$(run_appctl "$node" "$db" cluster/status "$(get_schema "$db")") || return 1
            [[ $status == *"Status: cluster member"* && $status != *"Leader: unknown"* ]] || return 1
            [[ $(grep -c ' at tcp:' <<<"$status") -eq $voters ]] || return 1
            storage=$(run_appctl "$node" "$db" ovsdb-server/get-db-storage-status "$(get_schema "$db")") || return 1
            [[ $storage == "status: ok" ]] || return 1
        done
    done
}

# Print the ID of the server at an address. Usage: get_server_id nb|sb IP
get_server_id() {
    kubectl ko "$1" status | grep -F "at tcp:[$2]:" | awk '{print $1}'
}

move_leaders_off() {
    local db status
    for db in nb sb; do
        status=$(run_appctl "$1" "$db" cluster/status "$(get_schema "$db")")
        if [[ $status == *"Role: leader"* ]]; then
            run_appctl "$1" "$db" cluster/failure-test transfer-leadership
            # On v1.16.2, the former leader's container can restart shortly after a transfer.
            sleep 15
            wait_for is_healthy 5 "$1"
        fi
    done
}

has_updated_pods() {
    [[ $(k get deployment ovn-central -o jsonpath='{.status.updatedReplicas}') == "$1" ]]
}

# Resume the rollout until it has replaced its Nth pod. Usage: roll_pod N
roll_pod() {
    k rollout resume deployment/ovn-central
    wait_for has_updated_pods "$1"
    k rollout pause deployment/ovn-central
}

#!/bin/bash
#
# Add a node to ovn-central.
#
#   grow_central.sh NODE
#
# After a failure, the rollout stays paused so that no further member restarts.

set -o errexit -o nounset -o pipefail

readonly NEW_NODE="${1:?usage: grow_central.sh NODE}"
readonly KUBECTL="kubectl -n kube-system"

function err() {
  echo "grow_central: $*" >&2
  exit 1
}

function wait_for() {
  local description="$1" remaining=75
  shift
  until "$@"; do
    remaining=$((remaining - 1))
    [[ "${remaining}" -gt 0 ]] || err "timed out waiting for ${description}"
    sleep 4
  done
}

function deployment_field() {
  ${KUBECTL} get deploy/ovn-central -o "jsonpath={$1}"
}

function appctl() {
  ${KUBECTL} exec "$1" -c ovn-central -- ovs-appctl --timeout=10 -t "/var/run/ovn/ovn$2_db.ctl" "${@:3}"
}

function raft_status() {
  case "$2" in
    nb) appctl "$1" nb cluster/status OVN_Northbound ;;
    sb) appctl "$1" sb cluster/status OVN_Southbound ;;
  esac
}

# Check that both databases have one leader and $1 members, all of which are Ready and have caught up.
function has_healthy_members() {
  local count="$1" pods pod db report
  [[ "$(deployment_field .status.availableReplicas)" -eq "${count}" ]] || return 1
  pods="$(${KUBECTL} get pod -l app=ovn-central --no-headers | awk '$2 == "1/1" && $3 == "Running" { print $1 }')"
  for db in nb sb; do
    report="$(for pod in ${pods}; do raft_status "${pod}" "${db}"; done)" || return 1
    awk -v n="${count}" '
      /^Status: cluster member/ { members++ }
      /^Role: leader/ { leaders++ }
      /^Leader: unknown/ || /^(Adding|Removing) server/ { bad = 1 }
      /^Log:/ { end = $3 + 0 }
      / at tcp:/ { servers++ }
      /match_index=/ { split($0, m, "match_index="); if (end - m[2] > 20) bad = 1 }
      END { exit !(members == n && leaders == 1 && servers == n * n && !bad) }' <<<"${report}" || return 1
  done
}

function new_pod() {
  ${KUBECTL} get pod -l app=ovn-central --field-selector "spec.nodeName=${NEW_NODE}" -o name | grep .
}

# Request a transfer of each leadership of a pod. Succeed only if the pod had none.
function ensure_follower() {
  local db status result=0
  for db in nb sb; do
    status="$(raft_status "$1" "${db}")" || return 1
    if [[ "${status}" == *"Role: leader"* ]]; then
      appctl "$1" "${db}" cluster/failure-test transfer-leadership
      result=1
    fi
  done
  return "${result}"
}

# An ovn-northd with the old NODE_IPS cannot reach a leader on the new node. That node could also win the election
# after a leader restarts, so both pods must be followers.
function can_restart() {
  ensure_follower "${joined_pod}" && ensure_follower "$1" && has_healthy_members "${total}"
}

function roll_next_pod() {
  updated=$((updated + 1))
  ${KUBECTL} rollout resume deploy/ovn-central
  wait_for "updated pod ${updated}" has_updated_pods "${updated}"
  ${KUBECTL} rollout pause deploy/ovn-central
}

function has_updated_pods() {
  [[ "$(deployment_field .status.updatedReplicas)" -ge "$1" ]]
}

new_ip="$(kubectl get node "${NEW_NODE}" -o json | jq -er '.status.addresses[] | select(.type == "InternalIP").address')"
old_ips="$(deployment_field '.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value')"
[[ ",${old_ips}," != *",${new_ip},"* ]] || err "${NEW_NODE} is already in NODE_IPS"
all_ips="${old_ips},${new_ip}"
members="$(deployment_field .spec.replicas)"
total=$((members + 1))

kubectl wait --for=condition=Ready "node/${NEW_NODE}" --timeout=60s
wait_for "a healthy cluster" has_healthy_members "${members}"
storage="$(kubectl ko nb dbstatus)"
[[ "$(grep -o 'status: .*' <<<"${storage}" | sort -u)" == "status: ok" ]] || err "a server reports a storage error"

# A leftover database or Raft header would keep the server from joining.
ssh "${NEW_NODE}" "sudo rm -f /etc/origin/ovn/ovnnb_db.* /etc/origin/ovn/ovnsb_db.*"

# Update the clients first, so that they can reach the new node if it becomes leader.
clients="$(${KUBECTL} get deploy,ds -o json | jq -er '.items[]
  | select(any(.spec.template.spec.containers[].env[]?; .name == "OVN_DB_IPS"))
  | "\(.kind | ascii_downcase)/\(.metadata.name)"')"
for client in ${clients}; do
  ${KUBECTL} set env "${client}" "OVN_DB_IPS=${all_ips}"
  ${KUBECTL} rollout status "${client}" --timeout=10m
done

${KUBECTL} patch deploy/ovn-central -p '{"spec":{"minReadySeconds":45}}'
${KUBECTL} rollout pause deploy/ovn-central
trap '${KUBECTL} rollout pause deploy/ovn-central 2>/dev/null || true' EXIT
kubectl label node "${NEW_NODE}" kube-ovn/role=master --overwrite
${KUBECTL} scale deploy/ovn-central --replicas="${total}"

# This pod crash-loops with the old NODE_IPS, so the rollout replaces it before any member.
wait_for "a pod on ${NEW_NODE}" new_pod
${KUBECTL} set env deploy/ovn-central "NODE_IPS=${all_ips}"
wait_for "a healthy cluster" has_healthy_members "${members}"
updated=0
roll_next_pod
wait_for "${NEW_NODE} to join" has_healthy_members "${total}"
joined_pod="$(new_pod)"

for member in $(${KUBECTL} get pod -l app=ovn-central --field-selector "spec.nodeName!=${NEW_NODE}" -o name); do
  ${KUBECTL} annotate "${member}" --overwrite controller.kubernetes.io/pod-deletion-cost=-1
  wait_for "a safe restart of ${member}" can_restart "${member}"
  roll_next_pod
done
wait_for "${total} healthy members" has_healthy_members "${total}"

trap - EXIT
${KUBECTL} rollout resume deploy/ovn-central
${KUBECTL} patch deploy/ovn-central -p '{"spec":{"minReadySeconds":0}}'
${KUBECTL} rollout status deploy/ovn-central --timeout=2m
echo "${NEW_NODE} joined nb and sb."

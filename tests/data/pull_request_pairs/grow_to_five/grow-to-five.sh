#!/usr/bin/env bash
#
# Grow ovn-central from three members to five.
#
# Both new members join before an existing member restarts. A restart therefore
# happens only with five voters, which tolerate another failure at the same time.

set -o errexit -o nounset -o pipefail

readonly NEW_NODES=(fabric-d fabric-e)
readonly NEW_IPS="10.31.8.24,10.31.8.25"

kube() {
  kubectl -n kube-system "$@"
}

abort() {
  printf 'grow-to-five: %s\n' "$1" >&2
  exit 1
}

# Print the number of servers in nb and sb that have a leader and list $1 voters.
count_healthy_servers() {
  local pod target status count=0
  for pod in $(kube get pods -l app=ovn-central -o name); do
    for target in "ovnnb_db.ctl OVN_Northbound" "ovnsb_db.ctl OVN_Southbound"; do
      status="$(kube exec "${pod}" -c ovn-central -- \
        ovs-appctl -t "/var/run/ovn/${target% *}" cluster/status "${target#* }" 2>/dev/null)" || continue
      if [[ "${status}" =~ "Status: cluster member" && ! "${status}" =~ "Leader: unknown" ]] &&
        (($(grep -cE '^ +[0-9a-f]{4} \(' <<<"${status}") == $1)); then
        count=$((count + 1))
      fi
    done
  done
  echo "${count}"
}

wait_for_members() {
  local attempt
  for ((attempt = 0; attempt < 90; attempt++)); do
    if (($(count_healthy_servers "$1") == 2 * $1)); then
      return 0
    fi
    sleep 5
  done
  abort "timed out (nb and sb do not have $1 healthy members) -> check the ovn-central logs"
}

wait_for_deployment() {
  kube wait deployment/ovn-central --for="jsonpath={.status.$1}=$2" --timeout=10m
}

main() {
  local current_ips all_ips node ip
  current_ips="$(kube set env deployment/ovn-central --list | sed -n 's/^NODE_IPS=//p')"
  all_ips="${current_ips},${NEW_IPS}"

  wait_for_members 3
  for node in "${NEW_NODES[@]}"; do
    kubectl wait "node/${node}" --for=condition=Ready --timeout=1m
    ip="$(kubectl get node "${node}" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')"
    if [[ ",${NEW_IPS}," != *",${ip},"* || ",${current_ips}," == *",${ip},"* ]]; then
      abort "invalid new node (${node} has ${ip}) -> correct NEW_NODES and NEW_IPS"
    fi
    # A server that finds old files uses them instead of joining.
    ssh "root@${node}" "test ! -e /etc/origin/ovn || mv /etc/origin/ovn /etc/origin/ovn.old-$(date +%s)"
  done
  kubectl ko nb backup
  kubectl ko sb backup

  silence="$(amtool silence add alertname=OvnCentralPodNotReady --duration=1h --comment='Growing ovn-central')"
  trap 'amtool silence expire "${silence}"' EXIT

  # The controller must be able to reach a new member that becomes leader.
  kube set env deployment/kube-ovn-controller "OVN_DB_IPS=${all_ips}"
  kube rollout status deployment/kube-ovn-controller --timeout=10m

  # Scale first. The rollout then replaces the two unavailable pods before any running member.
  wait_for_members 3
  kube patch deployment/ovn-central --patch '{"spec": {"minReadySeconds": 60}}'
  kube scale deployment/ovn-central --replicas=5
  wait_for_deployment replicas 5
  kube set env deployment/ovn-central "NODE_IPS=${all_ips}"
  wait_for_deployment updatedReplicas 1

  # One new node gets a pod with the old NODE_IPS, which crash-loops until the rollout replaces it.
  kubectl label node "${NEW_NODES[@]}" kube-ovn/role=master --overwrite
  wait_for_deployment updatedReplicas 2

  # A pod is Ready while it is still joining, so readiness does not prove that it can vote.
  kube rollout pause deployment/ovn-central
  wait_for_members 5

  # The leader of nb restarts last, because ovn-northd in an old pod cannot reach a leader on a new node.
  kube annotate pods -l ovn-nb-leader=true --overwrite controller.kubernetes.io/pod-deletion-cost=10
  kube rollout resume deployment/ovn-central
  kube rollout status deployment/ovn-central --timeout=20m
  wait_for_members 5
  kube patch deployment/ovn-central --patch '{"spec": {"minReadySeconds": 0}}'

  kube set env daemonset/ovs-ovn "OVN_DB_IPS=${all_ips}"
  kube rollout status daemonset/ovs-ovn --timeout=60m
  echo "ovn-central now runs on ${all_ips}"
}

main "$@"

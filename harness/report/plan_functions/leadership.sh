# Transfer leadership, so that pods and clients can reach both leaders.

transfer_leadership() {
  k exec "$(pod_on "$2")" -c ovn-central -- ovn-appctl \
    -t "/var/run/ovn/ovn$1_db.ctl" cluster/failure-test transfer-leadership \
    >/dev/null 2>&1
}

# keep_together: the old and the new node cannot reach each other. If each leads
# one database, transfer leadership away from the new node.
keep_together() (
  [ -n "$leaving" ] && [ -n "$joining" ] || exit 0
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  case "$nb $sb" in
    "$leaving $joining") transfer_leadership sb "$joining" ;;
    "$joining $leaving") transfer_leadership nb "$joining" ;;
    *) exit 0 ;;
  esac
  echo "the two leaders are on $leaving and $joining, which cannot connect"
)

# keep_nb_listed: keep the leader of nb in every pod's NODE_IPS, and in that of
# the next pod. Otherwise ovn-northd may stall sb, and a pod cannot start if
# OVN_VERSION_COMPATIBILITY is set. Starting pods take precedence. Running pods
# do not count while a server is stopping, because it could become the leader.
# If the leader is missing, transfer leadership, print why and fail.
keep_nb_listed() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  unlisted=$(echo "$rows" | awk -F'|' -v new="$new" '
    function has(list, ip) { return index("," list ",", "," ip ",") }
    function report(count,  node, i, missing, out, listed) {
      for (node in ready) {
        missing = 0
        for (i = 1; i <= count; i++) missing += has(lists[i], ready[node]) == 0
        if (missing) out = out " " node " "; else listed++
      }
      if (listed) print out
      return listed
    }
    $7 == "" && $5 == "True" { ready[$2] = $3; running[$2] = $8 }
    $7 != "" && $5 == "True" { stopping[$2] = 1 }
    $7 == "" && $5 != "True" && has($8, $3) && has(new, $3) { lists[++n] = $8 }
    END {
      if (n == 0) lists[++n] = new
      all = n
      for (node in running) lists[++all] = running[node]
      for (node in stopping) if ((node in ready) == 0) all = n
      if (report(all) == 0) report(n)
    }')
  [ -n "$unlisted" ] || exit 0
  leader=$(ask nb | read_raft leader)
  case $unlisted in
    *" $leader "*) [ -n "$leader" ] || exit 0 ;;
    *) exit 0 ;;
  esac
  transfer_leadership nb "$leader"
  query_failed "nb leader $leader is not in NODE_IPS of every pod"
)

# leads NODE: request a transfer of each database that NODE leads, and print it.
leads() (
  for db in nb sb; do
    [ "$(ask "$db" | read_raft leader)" = "$1" ] || continue
    transfer_leadership "$db" "$1"
    echo "$1 is still the $db leader"
  done
  keep_nb_listed || exit 0
)

# move_leaders NODE: try for 20 seconds to move leadership away from NODE. This
# is optional, because it only saves the clients from waiting for an election.
move_leaders() {
  until_so 20 'a leadership transfer' leads "$1" ||
    say '  Continuing without the transfer, so writes may pause briefly.'
}

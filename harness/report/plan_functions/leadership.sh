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

# unlisted_nodes ROWS IPS [SB_IP]: print the nodes that must not lead nb, or
# nothing if no other node could. ROWS is the output of `pods`, and IPS is the
# Deployment's NODE_IPS. The leader must be in the NODE_IPS of the next pod, and
# of every running pod that lists SB_IP. Starting pods take precedence. Running
# pods do not count while a server is stopping, because it could become the
# leader. The pod on $victim_node is about to be deleted, and is ignored.
unlisted_nodes() {
  echo "$1" | awk -F'|' -v new="$2" -v sb="$3" -v victim="$victim_node" '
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
    victim != "" && $2 == victim { next }
    $7 == "" && $5 == "True" { ready[$2] = $3 }
    $7 == "" && $5 == "True" && (sb == "" || has($8, sb)) { running[$2] = $8 }
    $7 != "" && $5 == "True" { stopping[$2] = 1 }
    $7 == "" && $5 != "True" && has($8, $3) && has(new, $3) { lists[++n] = $8 }
    END {
      if (n == 0) lists[++n] = new
      all = n
      for (node in running) lists[++all] = running[node]
      for (node in stopping) if ((node in ready) == 0) all = n
      if (report(all) == 0) report(n)
    }'
}

# can_postpone_transfer ROWS IPS LEADER_IP: succeed if a pod is starting, while
# IPS, all starting pods and the active ovn-northd list the leader of nb. OVSDB
# could choose a server that is down, and nb would then wait for an election.
can_postpone_transfer() (
  listing=$(echo "$1" | awk -F'|' -v new="$2" -v ip="$3" '
    function has(list) { return index("," list ",", "," ip ",") }
    $7 == "" && $5 == "True" && has($8) { out = out " " $1 }
    $7 == "" && $5 != "True" { if (has($8)) starting++; else blocked++ }
    END { if (starting && blocked == 0 && has(new)) print out }')
  northd_status "$listing" | grep -q active
)

# keep_nb_listed: keep the leader of nb where the pods find it. Otherwise
# ovn-northd may stall sb, and a pod cannot start if OVN_VERSION_COMPATIBILITY
# is set. If the leader is missing, transfer leadership, print why and fail.
keep_nb_listed() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  unlisted=$(unlisted_nodes "$rows" "$new")
  [ -n "$unlisted" ] || exit 0
  leader=$(ask nb | read_raft leader)
  [ -n "$leader" ] || exit 0
  case $unlisted in *" $leader "*) ;; *) exit 0 ;; esac
  # Only an ovn-northd that lists the leader of sb can become the active one.
  sb_ip=$(address_of "$(ask sb | read_raft leader)")
  unlisted=$(unlisted_nodes "$rows" "$new" "${sb_ip:-none}")
  case $unlisted in *" $leader "*) ;; *) exit 0 ;; esac
  can_postpone_transfer "$rows" "$new" "$(address_of "$leader")" && exit 0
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
)

# move_leaders NODE: try for 20 seconds to move leadership away from NODE. This
# is optional, because it only saves the clients from waiting for an election.
# If the successor is not listed, pass the leadership of nb on only once. OVSDB
# may return it to NODE every time, and await_new_pod tries again.
move_leaders() (
  victim_node=$1
  until_so 20 'a leadership transfer' leads "$1" && {
    keep_nb_listed >/dev/null ||
      { sleep 3; until_so 20 'a leadership transfer' leads "$1"; }
  } || say '  Continuing without the transfer, so writes may pause briefly.'
)

# keep_sb_listed: keep the leader of sb where every ovn-northd finds it. An
# ovn-northd that does not list the leader backs off, and can stall sb for up to
# 24 seconds when it is needed. The leader must be in the Deployment's NODE_IPS.
# It must also be in that of every running pod, unless its own pod lists them
# all. Otherwise, transfer leadership and print why.
keep_sb_listed() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  unlisted=$(echo "$rows" | awk -F'|' -v new="$new" '
    function has(list, ip) { return index("," list ",", "," ip ",") }
    $7 == "" && $5 == "True" { address[$2] = $3; list[$2] = $8 }
    END {
      for (node in address) {
        is_missing = lacks_other = 0
        for (other in address) {
          if (has(list[other], address[node]) == 0) is_missing = 1
          if (has(list[node], address[other]) == 0) lacks_other = 1
        }
        if (has(new, address[node]) == 0 || is_missing * lacks_other)
          out = out " " node " "
        else if (is_missing == 0) candidates++
      }
      if (candidates) print out
    }')
  [ -n "$unlisted" ] || exit 0
  replies=$(ask sb)
  leader=$(echo "$replies" | read_raft leader)
  [ -n "$leader" ] || exit 0
  case $unlisted in *" $leader "*) ;; *) exit 0 ;; esac
  echo "sb leader $leader is not in NODE_IPS of every pod"
  # OVSDB could choose a terminating server, or drop a membership change.
  echo "$replies" | awk '
    $1 == "@" { is_terminating = NF > 3 }
    /^(Adding|Removing) server/ || (is_terminating && /^Role:/) { exit 1 }' ||
    exit 0
  transfer_leadership sb "$leader"
)

unlisted_leaders() {
  keep_nb_listed
  keep_sb_listed
}

# list_leaders: move both leaders to members that every pod lists. The number of
# attempts is limited, because older OVS always chooses the same successor.
list_leaders() { try_for 15 unlisted_leaders; }

# pods_by_list complete|incomplete: print the Ready pods whose NODE_IPS lists
# every Ready pod, or those whose NODE_IPS does not. Print nothing while the old
# node's pod is Ready, because the leaders are kept off that node instead.
pods_by_list() (
  rows=$(pods) && new=$(ips) || exit
  echo "$rows" | awk -F'|' -v kind="$1" -v new="$new" '
    function has(list, ip) { return index("," list ",", "," ip ",") }
    $7 == "" && $5 == "True" { name[++n] = $1; address[n] = $3; list[n] = $8 }
    END {
      for (i = 1; i <= n; i++) if (has(new, address[i]) == 0) exit
      for (i = 1; i <= n; i++) {
        actual = "complete"
        for (j = 1; j <= n; j++)
          if (has(list[i], address[j]) == 0) actual = "incomplete"
        if (actual == kind) print name[i]
      }
    }'
)

# northd_status PODS: print the status of the ovn-northd in each of the PODS.
northd_status() (
  for pod in $1; do
    k exec "$pod" -c ovn-central -- ovn-appctl -T 5 -t ovn-northd status
  done 2>/dev/null
)

# requeue_northd INCOMPLETE COMPLETE: move the ovn-northd of each INCOMPLETE pod
# to the end of the queue for the lock. Print a reason to retry unless that of a
# COMPLETE pod is active. The active instance goes last, because every instance
# that gets the lock recomputes sb. Each pod gets a single exec, so that an
# interrupted script cannot leave ovn-northd paused.
requeue_northd() (
  order='' control='ovn-appctl -T 5 -t ovn-northd'
  for pod in $1; do
    case $(northd_status "$pod") in
      *active*) order="$order $pod" ;;
      *) order="$pod $order" ;;
    esac
  done
  for pod in $order; do
    k exec "$pod" -c ovn-central -- sh -c "$control pause; $control resume" \
      >/dev/null || echo "failed to resume ovn-northd in $pod"
  done
  northd_status "$2" | grep -q active || echo 'no updated ovn-northd is active'
)

# leader_among DB NODES: if one of the NODES leads DB, request a transfer and
# print why.
leader_among() (
  leader=$(ask "$1" | read_raft leader)
  [ -n "$leader" ] || query_failed "$1 has no leader"
  case " $2 " in *" $leader "*) ;; *) exit 0 ;; esac
  transfer_leadership "$1" "$leader"
  echo "$leader is still the $1 leader"
)

# move_leader_off DB NODE TIED: move the leadership of DB off NODE, and off the
# TIED nodes if a few transfers achieve that.
move_leader_off() {
  try_for 12 leader_among "$1" "$2 $3"
  until_so 20 'a leadership transfer' leader_among "$1" "$2" 2>/dev/null
}

# transfer_with_handover NODE TIED: move both leaders off NODE while some pods
# lack the new node, or else fail. OVSDB may choose the new node to lead nb, so
# an ovn-northd that lists it must get the lock before nb moves. sb moves first,
# because its new leader grants the lock again.
transfer_with_handover() (
  incomplete=$(pods_by_list incomplete) && [ -n "$incomplete" ] || exit
  complete=$(pods_by_list complete) && [ -n "$complete" ] || exit
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  case " $1 $2 " in *" $nb "* | *" $sb "*) ;; *) exit 1 ;; esac
  move_leader_off sb "$1" "$2" && [ -n "$(northd_status "$complete")" ] || exit
  until_so 20 ovn-northd requeue_northd "$incomplete" "$complete" 2>/dev/null &&
    move_leader_off nb "$1" "$2"
)

# unreachable_leaders: transfer each leadership that a write client cannot
# reach, because its OVN_DB_IPS lacks the leader. Print the transfers.
unreachable_leaders() (
  ip='containers[*].env[?(@.name=="OVN_DB_IPS")].value}{" "}{end}'
  lists=$(
    k get deployment -o "jsonpath={range .items[*]}{.spec.template.spec.$ip"
    k get pod -l app=kube-ovn-controller \
      -o "jsonpath={range .items[*]}{.spec.$ip"
  )
  for db in nb sb; do
    leader=$(ask "$db" | read_raft leader)
    [ -n "$leader" ] || continue
    at=$(address_of "$leader")
    for list in $lists; do
      case ,$list, in *",$at,"*) continue ;; esac
      transfer_leadership "$db" "$leader"
      echo "a client does not list the $db leader $leader"
      break
    done
  done
)

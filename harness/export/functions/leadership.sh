# Transfer leadership, so that pods and clients can reach both leaders.

# keep_together: the old and the new node cannot reach each other. If each leads
# one database, transfer leadership away from the new node.
keep_together() (
  [ -n "${leaving-}" ] && [ -n "${joining-}" ] || exit 0
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  case "$nb $sb" in
    "$leaving $joining") db=sb ;;
    "$joining $leaving") db=nb ;;
    *) exit 0 ;;
  esac
  # Two members never tolerate a failure, so waiting would not be any safer.
  required=required
  [ "$(ask nb | read_raft members | wc -l)" -lt 3 ] || required=''
  transfer_leadership "$db" "$joining" "$required"
  echo "the two leaders are on $leaving and $joining, which cannot connect"
)

# stalled_sb: print a reason if no Ready pod lists both leaders, so that sb
# receives no changes.
stalled_sb() (
  [ -n "$(pods_listing no "$(ready_ips)")" ] || exit 0
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  [ -n "$nb" ] && [ -n "$sb" ] && [ "$nb" != "$sb" ] || exit 0
  [ -n "$(pods_listing yes "$(address_of "$nb") $(address_of "$sb")")" ] ||
    echo "no ovn-northd lists both leaders, $nb and $sb"
)

# end_stall: if sb is stalled, move the leader of nb even if that can cost
# quorum, and print why. Such a loss ends when the former leader has restarted,
# so its pod must be Ready and its sb server must be a live member.
end_stall() (
  why=$(stalled_sb) && [ -n "$why" ] || exit 0
  case $(central '{.spec.paused} {.spec.minReadySeconds}') in
    'true '* | *' 31536000') ;;
    *) exit 0 ;;  # A running rollout may be about to stop another server.
  esac
  leader=$(ask nb | read_raft leader)
  at=$(address_of "$leader")
  case " $(ready_ips)" in *" $at "*) ;; *) exit 0 ;; esac
  member_states sb | grep -qFx "$at live" || exit 0
  transfer_leadership nb "$leader" required || exit 0
  try_for 120 not_back "$leader"
  echo "$why"
)

# end_lasting_stall: like end_stall, but first give a restarting member the time
# to return.
end_lasting_stall() {
  [ -n "$(stalled_sb)" ] || return 0
  try_for 30 stalled_sb
  end_stall
}

# unlisted_nodes ROWS IPS [SB_IP]: print the nodes that must not lead nb, or
# nothing if no other node could. ROWS is the output of `pods`, and IPS is the
# Deployment's NODE_IPS. The leader must be in the NODE_IPS of the next pod, and
# of every running pod that lists SB_IP. Starting pods take precedence. Running
# pods do not count while a server is stopping, because it could become the
# leader.
unlisted_nodes() {
  echo "$1" | awk -F'|' -v new="$2" -v sb="$3" '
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

# can_postpone_transfer ROWS IPS LEADER_IP: succeed if IPS, all starting pods
# and the active ovn-northd list the leader of nb, and a transfer could do harm.
# OVSDB could choose a server that is down. If no pod lists every member, it
# could also choose one that no connected ovn-northd lists.
can_postpone_transfer() (
  case ,$2, in *",$3,"*) ;; *) exit 1 ;; esac
  [ -z "$(blocked_pods "$1" "$3")" ] || exit
  echo "$1" | awk -F'|' '$7 == "" && $5 != "True"' | grep -q . ||
    [ -z "$(pods_listing yes "$(ready_ips)")" ] || exit
  why=$(hand_over_northd leaders) && [ -z "$why" ]
)

# blocked_pods ROWS LEADER_IP: print the starting pods that do not list it.
blocked_pods() {
  echo "$1" | awk -F'|' -v ip="$2" '
    function has(address) { return index("," $8 ",", "," address ",") }
    $7 == "" && $5 != "True" && has($3) && has(ip) == 0 { print $1 }'
}

# is_leader_required: succeed if a pod only starts if it lists the leader of nb.
is_leader_required() (
  variable='{.spec.template.spec.containers[*]'
  variable="$variable.env[?(@.name==\"OVN_VERSION_COMPATIBILITY\")]"
  [ -n "$(central "$variable.value}$variable.valueFrom}")" ]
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
  at=$(address_of "$leader") required=''
  can_postpone_transfer "$rows" "$new" "$at" && exit 0
  # The cluster tolerates a failure again only after a blocked pod has started.
  [ -n "$(blocked_pods "$rows" "$at")" ] && is_leader_required &&
    required=required
  if ! transfer_leadership nb "$leader" "$required"; then
    hand_over_northd leaders >/dev/null  # The leader stays, so move the lock.
    exit 0
  fi
  query_failed "nb leader $leader is not in NODE_IPS of every pod"
)

# not_back NODE: print a reason to wait until the pod on NODE is Ready and nb
# has no member on NODE that is down.
not_back() (
  pods | awk -F'|' -v node="$1" \
    '$2 == node && $7 == "" && $5 != "True" { print $1 " is not Ready" }'
  member_states nb | grep -Fx "$(address_of "$1") down" || true
)

# leader_among NODES: if one of the NODES leads a database, make one transfer
# and print why. sb moves first, because its new leader grants ovn-northd's lock
# again. Give up if the transfer could cost quorum.
leader_among() (
  for db in sb nb; do
    leader=$(ask "$db" | read_raft leader)
    [ -n "$leader" ] || query_failed "$db has no leader"
    case " $1 " in *" $leader "*) break ;; esac
    [ "$db" = sb ] && continue
    # The next pod may need the leader of nb in its NODE_IPS to start.
    is_leader_required || exit 0
    at=$(address_of "$leader")
    case ,$(ips), in *",$at,"*) exit 0 ;; esac
  done
  if can_transfer_stop_leader && [ -z "$(select_databases "$leader")" ]; then
    db=nb leader=$(ask nb | read_raft leader)  # sb has to wait for nb.
  fi
  was_down=$(not_back "$leader")
  transfer_leadership "$db" "$leader" || give_up 'a transfer could cost quorum'
  [ -n "$was_down" ] || try_for 120 not_back "$leader"
  echo "$leader was the $db leader"
)

# move_leaders NODE [TIED]: move both leaders and ovn-northd's lock off NODE,
# while its server still runs. The TIED nodes are avoided too, if a few
# transfers achieve that. A failure only costs the clients one election.
move_leaders() (
  [ -z "$2" ] || try_for 12 leader_among "$1 $2"
  if ! muted until_so 48 'a leadership transfer' leader_among "$1"; then
    say '  Failed to find a suitable leader, so writes may pause briefly.'
    for db in sb nb; do  # Any other leader at least avoids an election.
      [ "$(ask "$db" | read_raft leader)" != "$1" ] ||
        transfer_leadership "$db" "$1"
    done
  fi
  until_so 45 ovn-northd hand_over_northd leaders "$1 $2" 2>/dev/null ||
    try_for 45 hand_over_northd leaders "$1"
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
  why="sb leader $leader is not in NODE_IPS of every pod"
  # OVSDB could choose a terminating server, or drop a membership change.
  echo "$replies" | awk '
    $1 == "@" { is_terminating = NF > 3 }
    /^(Adding|Removing) server/ || (is_terminating && /^Role:/) { exit 1 }' ||
    query_failed "$why"
  ! transfer_leadership sb "$leader" || echo "$why"
)

unlisted_leaders() {
  keep_nb_listed
  keep_sb_listed
}

# list_leaders: move both leaders to members that every pod lists. The number of
# attempts is limited, because older OVS always chooses the same successor.
list_leaders() { try_for 15 unlisted_leaders; }

# unreachable_leaders: transfer each leadership that a write client cannot
# reach, because its OVN_DB_IPS lacks the leader. Also end a stall of sb. Print
# the transfers.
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
      transfer_leadership "$db" "$leader" required
      echo "a client does not list the $db leader $leader"
      break
    done
  done
  end_stall
)

# Check that deleting an ovn-central pod is safe.

# label_problem: fail if a remaining member's node lacks the label, because its
# next pod could not be scheduled. Also fail if an unrelated node has the label,
# because a member's pod could be scheduled there.
label_problem() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  row='{.metadata.name} {.status.addresses[*].address}{";"}'
  nodes=$(kubectl get node -l "$label" \
    -o "jsonpath={range .items[*]}$row{end}" </dev/null) ||
    query_failed 'error: failed to list the nodes'
  program='
    function is_old(ip) { return index(" " old " ", " " ip " ") }
    function is_listed(ip) { return index("," new ",", "," ip ",") }
    $7 == "" && $5 == "True" { occupied[$2] = 1 }
    $7 == "" && $2 && is_listed($3) && is_old($3) == 0 { remains[$2] = 1 }
    END {
      for (i = split(nodes, items, ";") - 1; i > 0; i--) {
        count = split(items[i], words, " ")
        node = words[1]; has_label[node] = 1; known = node in occupied
        for (k = 2; k <= count; k++)
          known += is_listed(words[k]) + is_old(words[k])
        if (known == 0) extra = node
      }
      for (node in remains) if ((node in has_label) == 0) missing = node
      print missing "|" extra
    }'
  found=$(echo "$rows" |
    awk -F'|' -v new="$new" -v old="$old_ips" -v nodes="$nodes" "$program")
  missing=${found%|*} extra=${found#*|}
  [ -z "$missing" ] || give_up "member $missing no longer has the label" \
    "$label (its next pod could not be scheduled) -> restore the label:" \
    "$(restrict_to_cluster "kubectl label --overwrite node $missing $label")"
  # The platform manages such a label, so other nodes may have it.
  case $label in
    ovn.kubernetes.io/*) ;;
    *kubernetes.io/* | *k8s.io/*) exit 0 ;;
  esac
  [ -z "$extra" ] || give_up "$extra has the label $label, but is not a" \
    "member (a member's pod could be scheduled there) -> remove the label:" \
    "$(restrict_to_cluster "kubectl label node $extra ${label%%=*}-")"
)

# restart_problem ROWS: fail if deleting one of the pods in ROWS would lose
# quorum, or if its server could not start again. ROWS is output of `pods`.
restart_problem() (
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  states=$(member_states nb) || query_failed "$states"
  remaining=''
  for row in $(echo "$1" | awk -F'|' '$3 { print $1 "|" $3 }'); do
    pod=${row%|*} ip=${row#*|}
    echo "$states" | cut -d ' ' -f 1 | grep -Fqx "$ip" || continue
    if [ -z "$accept_stall" ] && echo "$states" | loses_quorum "$ip"; then
      give_up "restarting pod $pod would lose quorum (too few other members" \
        'are live) -> run ovnswap status, then create a new plan'
    fi
    case " $old_ips " in *" $ip "*) continue ;; esac
    case ,$new, in *",$ip,"*) remaining="$remaining $pod"; continue ;; esac
    give_up "NODE_IPS of ovn-central is $new, which lacks the member $ip (its" \
      'next pod could not start) -> stop the tool that sets NODE_IPS, and' \
      'restore the value from the plan'
  done
  # shellcheck disable=SC2086 # Split the list into pod names.
  damaged_files $remaining && damaged_leaders $remaining
)

# restart_blocker COMMAND...: print a reason to wait before a pod is deleted.
# COMMAND prints the rows of the pods that may be deleted, or fails with its own
# reason. The servers at $ignored_ip may be down. The health check is
# repeated, because checking a large file can take a minute.
restart_blocker() (
  is_restarting=yes
  require_health
  candidates=$("$@") || query_failed "$candidates"
  label_problem && restart_problem "$candidates" && require_health
)

require_health() {
  why=$(trouble ${ignored_ip:+"$ignored_ip"})
  [ -z "$why" ] || query_failed "$why"
}

# await_restart COMMAND...: wait until restart_blocker finds no problem.
await_restart() { until_so 300 'a safe restart' restart_blocker "$@"; }

# misplaced_leader NODE: print the node of a leader that has to move before the
# pod on NODE is deleted. Print nothing if too few members run for a transfer.
misplaced_leader() (
  [ -n "$1" ] || exit 0
  needed=2
  ! can_transfer_stop_leader || needed=3
  [ "$(member_states nb | grep -c ' live$')" -ge "$needed" ] || exit 0
  for db in sb nb; do
    leader=$(ask "$db" | read_raft leader)
    [ "$leader" != "$1" ] || { echo "$leader"; exit 0; }
  done
  [ -n "$leader" ] && is_leader_required || exit 0
  address=$(address_of "$leader")
  case ,$(ips), in *",$address,"*) ;; *) echo "$leader" ;; esac
)

terms() { for db in nb sb; do ask "$db" | grep '^Term:' | sort -u; done; }

# move_leaders_again NODE LEADER: repeat move_leaders NODE, as soon as a
# transfer from LEADER is safe. Fail if no transfer has an effect, and a later
# one could cost quorum.
move_leaders_again() (
  ! can_transfer_stop_leader || try_for 120 keeps_quorum_without "$2"
  before=$(terms)
  move_leaders "$1"
  [ "$(terms)" = "$before" ] && [ -n "$(misplaced_leader "$1")" ] &&
    is_release_affected && keeps_quorum_without "$2" || exit 0
  fail "LEADERS-LISTED: failed to move the leader off $2 (no transfer had an" \
    "effect, and restarting the pod on $1 could now cost quorum) -> check" \
    "that kubectl exec works in the leader's pod and that no member lags behind"
)

# await_deletion NODE COMMAND...: like await_restart, for the pod on NODE. An
# election during the wait can undo the transfers, so they are repeated. The
# health check comes last.
await_deletion() (
  node=$1
  shift
  for _ in 1 2; do
    await_restart "$@" || exit
    leader=$(misplaced_leader "$node")
    if [ -n "$leader" ]; then
      move_leaders_again "$node" "$leader" || exit
      # OVS 3.1 can pass the leadership between two unsuitable members forever.
      is_release_affected || [ -z "$(misplaced_leader "$node")" ] || break
    elif (is_restarting=yes && require_health) >/dev/null; then
      exit 0
    fi
  done
  await_restart "$@"
)

# has_deletion_cost: succeed on Kubernetes 1.22 or later, where the deletion
# cost decides which pod a rollout deletes. Exit if the version is unknown.
has_deletion_cost() {
  server=$(kubectl version </dev/null | grep Server) ||
    fail 'failed to read the Kubernetes version'
  echo "$server" | grep -Eqv 'v1\.(1[0-9]|2[01])\.'
}

# next_pods [NODE]: print the outdated pods. All of them are checked, because
# any pod that becomes NotReady is deleted first. Fail while a new pod is not
# Ready, or while the pod on NODE could be deleted before the others.
next_pods() (
  rows=$(pods) || query_failed "$rows"
  old=$(old_pods) || query_failed "$old"
  starting=$(echo "$rows" | awk -F'|' -v new="$(ips)" \
    '$2 && $7 == "" && $5 != "True" && $8 "" == new "" { print $1; exit }')
  [ -z "$starting" ] || query_failed "pod $starting is not Ready"
  order=$(echo "$old" | awk -F'|' -v last="$1" '
    $2 == last && last != "" { ready = $5; since = $6; is_found = 1; next }
    { others++ }
    $5 == "True" && (oldest == "" || $6 < oldest) { oldest = $6 }
    END {
      if (is_found == 0 || others == 0) exit
      if (ready != "True") print "first"
      else if (oldest != "" && since >= oldest) print "newer"
    }')
  if [ "$order" = first ] || { [ -n "$order" ] && ! has_deletion_cost; }; then
    query_failed "the pod on $1 could be deleted before the others"
  fi
  echo "$old"
)

# new_node_pod IP: fail unless the rollout deletes a pod that is not a member's
# next, so that the new node at IP joins before any member restarts. The new pod
# must also list the leader of nb.
new_node_pod() (
  keep_nb_listed || exit
  old=$(old_pods) || query_failed "$old"
  members=$(ask nb | read_raft members | tr '\n' ' ')
  echo "$old" | awk -F'|' -v ip="$1" -v members=" $members" '
    $0 == "" || $5 == "True" { next }
    $2 == "" { unscheduled++; next }
    $3 != ip && index(members, " " $3 " ") { at_risk++; next }
    { idle++ }
    END { exit unscheduled == 0 && (at_risk || idle == 0) }' ||
    query_failed 'the rollout would restart a member before the new node joins'
)

# row_of POD: print the row of POD.
row_of() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v pod="$1" '$1 == pod'
)

# Check that deleting an ovn-central pod is safe.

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
    require_listed "$ip" "$new"
    remaining="$remaining $pod"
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
  label_problem && restart_problem "$candidates" && low_disk_space &&
    require_health
)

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

# row_of POD: print the row of POD.
row_of() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v pod="$1" '$1 == pod'
)

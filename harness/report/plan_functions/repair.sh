# Guard the commands that kick and restart a member during a repair.

# has_recovered IP DATABASE...: succeed if the servers at IP are live members
# with intact files, and no stale server ID has their address.
has_recovered() (
  ip=$1
  shift
  for db in "$@"; do
    state=$(member_states "$db" "$ip" | awk -v ip="$ip" '$1 == ip { print $2 }')
    [ "$state" = live ] || exit 1
    ask "$db" ovsdb-server/get-db-storage-status | awk -v ip="$ip" '
      $1 == "@" { at = $2 }
      at == ip && $0 == "status: ok" { is_ok = 1 }
      END { exit is_ok == 0 }' || exit 1
    pod=$(pods | awk -F'|' -v ip="$ip" '$3 == ip && $7 == "" { print $1 }')
    damaged_file "$pod" "$db" >/dev/null || exit 1
  done
  say "  Skipping this step, because $ip has recovered."
)

# repair_kick_blocker nb|sb IP [DOWN_IP...]: print a reason not to kick the
# stale servers at IP now. The servers at the other IPs may be down.
repair_kick_blocker() (
  asked=repair
  why=$(trouble_of "$@")
  [ -z "$why" ] || query_failed "$1: $why"
  states=$(member_states "$@") || query_failed "$states"
  # A live server is kept only if it shares its address with a stale one.
  echo "$states" | awk -v db="$1" -v ip="$2" '
    $1 == ip { here++; kept += $2 == "live"; next }
    { total++; live += $2 == "live" }
    END {
      if (here > 1) { total += kept; live += kept }
      if (live * 2 <= total) print db " would lose quorum"
    }'
)

# repair_restart_blocker IP [DOWN_IP...]: print a reason not to restart the pod
# at IP now. The servers at the other IPs may be down.
repair_restart_blocker() (
  asked=repair
  for db in nb sb; do
    why=$(trouble_of "$db" "$@")
    [ -z "$why" ] || query_failed "$db: $why"
    states=$(member_states "$db" "$@") || query_failed "$states"
    if echo "$states" | loses_quorum "$1"; then
      query_failed "$db would lose quorum"
    fi
  done
)

# repair_kick NODE nb|sb IP [DOWN_IP...] -- COMMAND...: run the COMMAND that
# kicks the stale servers at IP, as soon as that is safe.
repair_kick() (
  node=$1
  shift
  has_recovered "$2" "$1" && exit 0
  if [ "$(ask "$1" | read_raft leader)" = "$node" ]; then
    check_leader_files "$node" || exit
    move_leaders "$node"
  fi
  unless repair_kick_blocker "$@"
)

# repair_restart NODE DATABASES IP [DOWN_IP...] -- COMMAND...: run the COMMAND
# that restarts the pod on NODE, as soon as that is safe.
repair_restart() (
  node=$1 databases=$2
  shift 2
  # shellcheck disable=SC2086 # Split the list into database names.
  has_recovered "$1" $databases && exit 0
  check_leader_files "$node" || exit
  move_leaders "$node"
  unless repair_restart_blocker "$@"
)

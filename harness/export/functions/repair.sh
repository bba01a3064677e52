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

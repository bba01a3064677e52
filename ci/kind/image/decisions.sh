# The logic of the start script, without its side effects. Those are functions (file_state, leads, join_cluster and so on)
# that actions.sh or a test defines. tests/repository/test_lab_start_script.py checks that this file makes the same
# decisions as fake_kube/start_script.py.
#
# ci/kind/release_rules.py generates the release-specific variables, such as GENERATION, GATE_EXACT and PURGE_UNJOINED.
# shellcheck shell=bash

DATABASES=(nb sb)
declare -A SCHEMA=([nb]=OVN_Northbound [sb]=OVN_Southbound)
LOOKUP_ATTEMPTS=7
LOOKUP_PAUSE=10

abort_start() { exit 1; }

abort_with() { say "$1" && abort_start; } # abort_with MESSAGE

# The EXIT trap of the start script. Older releases exit with code 0 even after a failure.
quit() {
  local status=$?
  stop_all
  [ "$KEEPS_EXIT_CODE" = 1 ] || status=0
  exit $status
}

is_usable_id() { [[ $1 == *[!0-]* ]]; } # Succeed if the ID is neither empty nor all zeros.

abort_on_error() { [ -z "$ERROR" ] || { say "$ERROR" && abort_start; }; }

has_complete_header() { [ "$HEADER" = 1 ] && is_usable_id "$HEADER_CID" && is_usable_id "$HEADER_SID"; }

# Succeed if the file that file_state last inspected passes Kube-OVN's check, which fails for a server that has not joined.
is_intact() {
  [ "$KIND" = clustered ] && [ "$JOINED" = 1 ] || return 1
  [ "$HEALTHY" = 1 ] || [[ $ACCEPTS_ZERO_TAIL = 1 && $ZERO_TAIL = 1 ]]
}

uses_tls() { [ "${ENABLE_SSL:-false}" != false ]; }

# Fail if the script cannot connect to any server, because it does not pass its TLS keys to the tools.
can_connect() { [ "$PASSES_TLS_KEYS" = 1 ] || ! uses_tls; }

in_node_ips() { # in_node_ips NODE_IPS OWN
  if [ "$GATE_EXACT" = 1 ]; then
    [[ ",$1," == *",$2,"* ]]
  else
    [[ $1 == *"$2"* ]]
  fi
}

decide() {
  local ips=${NODE_IPS:-} own=${DB_CLUSTER_ADDR:-${POD_IP:-}}
  [ "$GATE_STRIPS_SPACES" = 0 ] || ips=${ips//[[:space:]]/}
  if is_clustered_mode "$ips"; then
    clustered "$ips" "$own"
  else
    NODE_IPS='' # The leader checker has no peers to query.
    standalone
  fi
  serve
}

# Succeed if the servers run as Raft members. In newer releases, the files decide this unless several addresses are listed.
is_clustered_mode() { # is_clustered_mode NODE_IPS
  local db has_raft_files=0 has_standalone_file=0
  if [ "$SELECTS_MODE_BY_FILES" = 0 ]; then
    [ -n "$1" ]
    return
  fi
  [[ -z $1 || ",$1," != *,,* ]] || abort_with "ERROR! NODE_IPS contains an empty address: $1"
  [[ $1 != *,* ]] || return 0
  for db in "${DATABASES[@]}"; do
    file_state "$db"
    case $KIND in
      garbage) abort_with "ERROR! cannot determine the storage model of /etc/ovn/ovn${db}_db.db" ;;
      clustered) has_raft_files=1 ;;
      standalone) has_standalone_file=1 ;;
    esac
    [ "$HEADER" = 0 ] || has_raft_files=1
  done
  [ $has_raft_files = 1 ] || return 1
  [ $has_standalone_file = 0 ] || abort_with "ERROR! NB/SB have mixed storage models; explicit recovery is required"
  [ -n "$1" ] || abort_with "ERROR! existing Raft data requires its Raft addresses or explicit migration to standalone"
}

clustered() { # clustered NODE_IPS OWN
  local own=$2 db ip peers others=()
  if ! in_node_ips "$1" "$own"; then
    say "ERROR! host ip $own not in env NODE_IPS $1"
    abort_start
  fi
  read -ra peers <<<"${1//,/ }"
  for ip in "${peers[@]}"; do
    [ "$ip" = "$own" ] || others+=("$ip")
  done
  stop_all
  for db in "${DATABASES[@]}"; do
    pre_start "$db" "${others[@]}"
  done
  local -A remote
  choose_remotes "$own" "${peers[@]}"
  start_all "${peers[@]}"
}

# Set remote[nb] and remote[sb] to the addresses to join through. Empty values allow this node to bootstrap a cluster.
# Only nb determines whether a cluster already exists.
choose_remotes() { # choose_remotes OWN PEER...
  local own=$1 db first=$2
  shift
  remote=([nb]=$first [sb]=$first)
  if can_connect && find_leader nb "$@"; then
    for db in "${DATABASES[@]}"; do
      ! find_leader "$db" "$@" || remote[$db]=$LEADER
    done
  elif [ "$first" = "$own" ]; then
    remote=([nb]='' [sb]='')
  fi
}

find_leader() { # find_leader DB PEER...: sets LEADER
  local db=$1 ip
  shift
  for ip; do
    if leads "$ip" "$db"; then
      LEADER=$ip
      return 0
    fi
  done
  return 1
}

standalone() {
  local db
  for db in "${DATABASES[@]}"; do
    create_standalone "$db"
    abort_on_error
    start_server "$db" ''
    abort_on_error
  done
  start_northd
}

# Start both servers and northd. As in Kube-OVN, a server that fails to start ends the script only after all were tried.
start_all() { # start_all PEER...
  local db failed=0
  for db in "${DATABASES[@]}"; do
    prepare "$db" "${remote[$db]}"
    if [ -n "$ERROR" ]; then
      failed=1
      say "$ERROR"
      continue
    fi
    start_server "$db" "$([ -n "${remote[$db]}" ] || echo bootstrap)"
    if [ -n "$ERROR" ]; then
      failed=1
      say "$ERROR"
    fi
    await_connected "$db"
  done
  if needs_nb_leader; then
    ERROR='ovn-nbctl: database connection failed (Protocol not available)'
    ! can_connect || set_version_compatibility "$OVN_VERSION_COMPATIBILITY" "$@"
    abort_on_error
  fi
  start_northd "$@"
  if [ -z "${remote[nb]}" ]; then
    ERROR='' REQUIRED_WRITES=$BOOTSTRAP_WRITES
    ! uses_tls || REQUIRED_WRITES=$BOOTSTRAP_WRITES_WITH_TLS
    write_global
    abort_on_error
  fi
  [ $failed = 0 ] || abort_start
}

# Succeed if the script has to write to the leader of nb. With TLS, a node that may bootstrap skips the write.
needs_nb_leader() {
  [ "$SETS_VERSION_COMPATIBILITY" = 1 ] && [ -n "${OVN_VERSION_COMPATIBILITY:-}" ] || return 1
  [ -n "${remote[nb]}" ] || ! uses_tls
}

# Emulate create_cluster or join_cluster from ovs-lib. Both only replace a missing or standalone file.
prepare() { # prepare DB REMOTE
  ERROR=''
  file_state "$1"
  case $KIND,${2:+remote} in
    clustered,* | garbage,*) ;;
    missing,) create_cluster "$1" ;;
    *,) convert_standalone "$1" ;;
    missing,remote) join_cluster "$1" '' '' "$2" ;;
    *) archive_file "$1" && join_cluster "$1" '' '' "$2" ;;
  esac
}

# -- handle a missing or damaged file before any server starts ---------------------------------------------------------

pre_start() { # pre_start DB OTHER...
  local db=$1 missing=0
  shift
  file_state "$db"
  [ "$KIND" != missing ] || missing=1
  if [ "$REJECTS_UNCLUSTERED_FILE" = 1 ] && [[ $KIND = garbage || $KIND = standalone ]]; then
    say "failed to get sid from db file /etc/ovn/ovn${db}_db.db"
    abort_start
  fi
  if [ "$KIND" = garbage ] && [ "$REJECTS_UNREADABLE_FILE" = 1 ]; then
    abort_with "ERROR! cannot read database identity from /etc/ovn/ovn${db}_db.db; preserve it for explicit recovery"
  fi
  if [ "$KIND" = garbage ] && [ "$REPLACES_UNREADABLE_FILE" = 1 ]; then
    say "ovn db file /etc/ovn/ovn${db}_db.db is corrupted"
    archive_file "$db"
    missing=1
  fi
  if [ $missing = 1 ]; then
    [ "$HEADER" = 0 ] || [ "$GENERATION" = no_header ] || restore_from_header "$db" "$@"
  elif [ "$KIND" != clustered ] || is_intact; then
    return 0
  elif [ "$JOINED" = 0 ] && [ -n "$PURGE_UNJOINED" ]; then
    purge "$db"
  elif [ "$REBUILD_NEEDS_QUORUM" = 1 ]; then
    rebuild_with_quorum "$db" "$@"
  else
    repair "$db" "$@"
  fi
}

# Remove a file that has not joined within the release's time limit. The server then joins with a new ID.
# Older scripts keep the saved header, but only use it at a later start.
purge() { # purge DB
  local file=/etc/ovn/ovn${1}_db.db
  [ "$AGE" -ge "$PURGE_UNJOINED" ] || return 0
  if [ "$GENERATION" != live_cid ]; then
    say "ovn db file $file exists for more than 120s, remove it."
    remove_file "$1"
    return
  fi
  say "ovn db file $file exists for more than 120s, archive it."
  archive_file "$1"
  [ "$HEADER" = 0 ] || archive_header "$1"
}

# Repair a file that failed check-cluster, or replace it with a joining file that has the same server ID.
repair() { # repair DB OTHER...
  local db=$1 cid=''
  shift
  if [ "$FIX_CLUSTER" = 1 ] && fix_cluster "$db"; then
    return
  fi
  if [ "$GENERATION" = header ]; then
    [ $# -gt 0 ] || return 0
    if has_complete_header; then
      rejoin "$db" "$@"
      [ -n "$ERROR" ] || return 0
    fi
  fi
  [ "$REBUILD_CLUSTER" = 1 ] || return 0
  if ! is_usable_id "$SID"; then
    say "failed to get sid from db file /etc/ovn/ovn${db}_db.db"
    abort_start
  fi
  if [ "$GENERATION" = live_cid ]; then
    find_cluster_ids "$db" "$@"
    if [ ${#CLUSTER_IDS[@]} != 1 ]; then
      say "failed to get live cluster ID for $db"
      abort_start
    fi
    cid=${CLUSTER_IDS[0]}
  fi
  [ $# -gt 0 ] || return 0
  join_cluster "$db" "$cid" "$SID" "$@"
  [ -z "$ERROR" ] || abort_start
  [ "$GENERATION" != live_cid ] || [ "$HEADER" = 0 ] || archive_header "$db"
}

# Replace a damaged file with a joining file that has the saved IDs, or exit and keep the file. The required number of
# responses depends on the length of NODE_IPS, and not on the Raft configuration.
rebuild_with_quorum() { # rebuild_with_quorum DB OTHER...
  local db=$1 path=/etc/ovn/ovn${1}_db
  shift
  local required=$((($# + 1) / 2 + 1))
  if [ "$HEADER" = 0 ] || [ $# = 0 ]; then
    abort_with "cannot rebuild ${SCHEMA[$db]} from missing raft header or peer addresses"
  fi
  has_complete_header || abort_with "raft header $path.hdr has an invalid cluster or server ID"
  find_cluster_ids "$db" "$@"
  if [ ${#CLUSTER_IDS[@]} -gt 1 ]; then
    say "conflicting live cluster IDs ${CLUSTER_IDS[0]} and ${CLUSTER_IDS[1]} for $db"
  elif [ ${#FOUND[@]} -gt 0 ] && [ ${#FOUND[@]} -lt $required ]; then
    say "only ${#FOUND[@]} of $required required $db peers are reachable"
  fi
  if [ ${#CLUSTER_IDS[@]} != 1 ] || [ ${#FOUND[@]} -lt $required ]; then
    abort_with "no consistent live $db quorum is reachable; keeping $path.db unchanged"
  fi
  if [ "$HEADER_CID" != "${CLUSTER_IDS[0]}" ]; then
    abort_with "raft header cluster ID $HEADER_CID does not match live cluster ID ${CLUSTER_IDS[0]}"
  fi
  rejoin "$db" "$@"
  abort_on_error
  say "rebuilt ${SCHEMA[$db]} with server ID $HEADER_SID; waiting for Raft synchronization"
}

# Query the peers. Set FOUND to the cluster ID in each response, and CLUSTER_IDS to the distinct ones.
find_cluster_ids() { # find_cluster_ids DB OTHER...
  local cid
  live_cluster_ids "$@"
  CLUSTER_IDS=()
  for cid in "${FOUND[@]}"; do
    [[ " ${CLUSTER_IDS[*]} " == *" $cid "* ]] || CLUSTER_IDS+=("$cid")
  done
}

# Try to re-create a missing database file from the saved header.
restore_from_header() { # restore_from_header DB OTHER...
  local db=$1 live=''
  shift
  if [ "$GENERATION" = header ]; then
    [ $# -gt 0 ] || return 0 # A single member ignores its header, and bootstraps an empty cluster.
    ERROR='ovsdb-tool: the saved Raft header lacks the cluster ID or the server ID'
    ! has_complete_header || rejoin "$db" "$@"
    abort_on_error
    return
  fi
  if [ $# = 0 ] || ! is_usable_id "$HEADER_SID"; then
    archive_header "$db"
    return
  fi
  live_cluster_id "$db" "$@"
  if is_usable_id "$HEADER_CID" && { [ -z "$live" ] || [ "$live" = "$HEADER_CID" ]; }; then
    rejoin "$db" "$@"
    [ -n "$ERROR" ] || return 0
    archive_file "$db"
  fi
  if [ -z "$live" ]; then
    say "no reachable $db cluster found; continue with clean bootstrap"
    archive_header "$db"
    return
  fi
  join_cluster "$db" "$live" "$HEADER_SID" "$@"
  [ -z "$ERROR" ] || abort_start
  archive_header "$db"
}

# Set `live` to the cluster ID that the peers report, retrying while none responds. Exit if their IDs conflict.
live_cluster_id() { # live_cluster_id DB OTHER...
  local attempt
  for ((attempt = 0; attempt < LOOKUP_ATTEMPTS; attempt++)); do
    [ $attempt = 0 ] || pause $LOOKUP_PAUSE
    find_cluster_ids "$@"
    if [ ${#CLUSTER_IDS[@]} -gt 1 ]; then
      say "conflicting live cluster IDs ${CLUSTER_IDS[0]} and ${CLUSTER_IDS[1]} for $1"
      abort_start
    fi
    live=${CLUSTER_IDS[0]:-}
    [ -z "$live" ] || return 0
  done
}

# The side effects of the start script: manage the database files, start the local servers and query the other servers.
# A function that can fail sets ERROR to the error message, or to an empty string on success.
# shellcheck shell=bash

. /kube-ovn/raft-files.sh

RUN=/var/run/ovn
LOG=/var/log/ovn
TLS=/var/run/tls
PROTO=tcp SSL=()
if [ "${ENABLE_SSL:-false}" != false ]; then
  PROTO=ssl SSL=(--private-key=$TLS/key --certificate=$TLS/cert --ca-cert=$TLS/cacert)
fi
RAFT_PROTO=$PROTO
[ "$RAFT_USES_TLS" = 1 ] || RAFT_PROTO=tcp
declare -A SCHEMA=([nb]=OVN_Northbound [sb]=OVN_Southbound) PORT=([nb]=6641 [sb]=6642) RAFT_PORT=([nb]=6643 [sb]=6644)

file() { echo "/etc/ovn/ovn$1_db.db"; }
header() { echo "/etc/ovn/ovn$1_db.hdr"; }
socket() { echo "$RUN/ovn$1_db.sock"; }
control() { echo "$RUN/ovn$1_db.ctl"; }
local_address() { echo "${DB_CLUSTER_ADDR:-$POD_IP}"; }
raft_address() { echo "$RAFT_PROTO:[$2]:${RAFT_PORT[$1]}"; } # raft_address DB IP

say() { echo "$(date +%T) $*"; }
pause() { sleep "$1"; }

try_command() { # try_command COMMAND...: if the command fails, set ERROR to its output
  local text
  ERROR=''
  text=$("$@" 2>&1) || ERROR=${text:-exit code $?}
}

# -- files -------------------------------------------------------------------------------------------------------------

file_state() { # file_state DB: sets KIND JOINED AGE HEALTHY ZERO_TAIL SID HEADER HEADER_CID HEADER_SID
  local path check_output
  path=$(file "$1")
  KIND=clustered JOINED=1 AGE=0 HEALTHY=1 ZERO_TAIL=0 SID='' HEADER=0 HEADER_CID='' HEADER_SID=''
  if [ -e "$(header "$1")" ]; then
    HEADER=1
    HEADER_CID=$(read_header_field "$(header "$1")" cluster_id)
    HEADER_SID=$(read_header_field "$(header "$1")" server_id)
  fi
  if [ ! -e "$path" ]; then
    KIND=missing
  elif [ "$(ovsdb-tool db-name "$path" 2>/dev/null)" != "${SCHEMA[$1]}" ]; then
    KIND=garbage
  elif ovsdb-tool db-is-standalone "$path" 2>/dev/null; then
    KIND=standalone
  else
    check_output=$(ovsdb-tool check-cluster "$path" 2>&1) || HEALTHY=0
    [[ $check_output != *"has not joined the cluster"* ]] || JOINED=0
    if [ $HEALTHY = 0 ] && has_zero_tail "$path"; then
      ZERO_TAIL=1
    fi
    AGE=$(age "$path")
    SID=$(ovsdb-tool db-sid "$path" 2>/dev/null)
  fi
}

# Print the age of a file in seconds. If its birth time is unavailable, use the modification time instead. The two are
# the same for a file that has not joined a cluster, because nothing is written to it.
age() {
  local birth_time
  birth_time=$(stat -c %W "$1")
  [[ $birth_time =~ ^[1-9][0-9]*$ ]] || birth_time=$(stat -c %Y "$1")
  echo $(($(date +%s) - birth_time))
}

remove_file() { rm -f "$(file "$1")"; }
archive_file() { move_aside "$(file "$1")"; }
archive_header() { move_aside "$(header "$1")"; }
move_aside() { mv -f "$1" "$1.backup-$(date +%s)-$RANDOM"; }

create_cluster() { # create_cluster DB [CONTENTS]
  local contents=${2:-/usr/share/ovn/ovn-$1.ovsschema}
  try_command ovsdb-tool --election-timer="$ELECTION_MS" create-cluster "$(file "$1")" "$contents" "$(raft_address "$1" "$(local_address)")"
}

create_standalone() {
  ERROR=''
  [ -e "$(file "$1")" ] || try_command ovsdb-tool create "$(file "$1")" "/usr/share/ovn/ovn-$1.ovsschema"
}

convert_standalone() {
  local backup
  backup=$(file "$1").backup-$(date +%s)-$RANDOM
  mv -f "$(file "$1")" "$backup"
  create_cluster "$1" "$backup"
}

join_cluster() { # join_cluster DB CID SID REMOTE...
  local db=$1 cid=$2 sid=$3 ip remotes=()
  shift 3
  for ip; do
    remotes+=("$(raft_address "$db" "$ip")")
  done
  rm -f "$(file "$db")"
  try_command ovsdb-tool ${cid:+--cid="$cid"} join-cluster "$(file "$db")" "${SCHEMA[$db]}" "$(raft_address "$db" "$(local_address)")" "${remotes[@]}"
  [ -n "$ERROR" ] || [ -z "$sid" ] || set_server_id "$(file "$db")" "$sid"
}

rejoin() { # rejoin DB REMOTE...
  local db=$1 cid sid
  shift
  cid=$(read_header_field "$(header "$db")" cluster_id)
  sid=$(read_header_field "$(header "$db")" server_id)
  join_cluster "$db" "$cid" "$sid" "$@"
}

fix_cluster() { remove_unreadable_end "$(file "$1")"; }

# -- other servers -----------------------------------------------------------------------------------------------------

query_server() { # query_server IP DB COLUMN
  local where="[[\"name\",\"==\",\"${SCHEMA[$2]}\"]]"
  timeout 10 ovsdb-client "${SSL[@]}" query "$PROTO:[$1]:${PORT[$2]}" \
    "[\"_Server\",{\"op\":\"select\",\"table\":\"Database\",\"where\":$where,\"columns\":[\"$3\"]}]" 2>/dev/null
}

leads() { [[ $(query_server "$1" "$2" leader) == *'"leader":true'* ]]; } # leads IP DB: succeed if that server is the leader

live_cluster_ids() { # live_cluster_ids DB IP...: set FOUND to the cluster ID of each server that reports one
  local db=$1 ip text
  shift
  FOUND=()
  for ip; do
    text=$(query_server "$ip" "$db" cid)
    [[ $text =~ \"uuid\",\"([0-9a-f-]+)\" ]] || continue
    FOUND+=("${BASH_REMATCH[1]}")
  done
}

# -- local servers -----------------------------------------------------------------------------------------------------

start_server() { # start_server DB BOOTSTRAP
  local bind=0.0.0.0
  [ "${ENABLE_BIND_LOCAL_IP:-true}" != true ] || bind=[$POD_IP]
  rm -f "$(control "$1")" "$(socket "$1")"
  try_command ovsdb-server --detach --monitor --no-chdir -vconsole:emer -vsyslog:off -vfile:info \
    --log-file="$LOG/ovsdb-server-$1.log" --pidfile="$RUN/ovn$1_db.pid" --unixctl="$(control "$1")" \
    --remote="punix:$(socket "$1")" --remote="p$PROTO:${PORT[$1]}:$bind" "${SSL[@]}" "$(file "$1")"
}

await_connected() { ovsdb-client --timeout=30 wait "unix:$(socket "$1")" "${SCHEMA[$1]}" connected >/dev/null 2>&1 || true; }

# Write the option if it is missing or cannot be read. Some releases also read an existing option again and write it.
# All calls are leader-only, so they fail if nb's leader is not among the addresses.
set_version_compatibility() { # set_version_compatibility VALUE IP...
  local value=$1 ip remotes=''
  shift
  for ip; do
    remotes+=,$PROTO:[$ip]:${PORT[nb]}
  done
  local nbctl=(ovn-nbctl "${SSL[@]}" --db="${remotes#,}")
  ERROR=''
  if [[ $("${nbctl[@]}" get NB_Global . options 2>/dev/null) == *version_compatibility=* ]]; then
    [ "$REWRITES_VERSION_COMPATIBILITY" = 1 ] || return 0
    try_command "${nbctl[@]}" get NB_Global . options
    [ -z "$ERROR" ] || return 0
  fi
  try_command "${nbctl[@]}" set NB_Global . options:version_compatibility="$value"
}

start_northd() { # start_northd [IP...]: without addresses, connect to the local sockets
  local db ip
  local -A servers
  for db in nb sb; do
    servers[$db]=''
    for ip; do
      servers[$db]+=,$PROTO:[$ip]:${PORT[$db]}
    done
    servers[$db]=${servers[$db]#,}
  done
  ovn-northd --detach --monitor --no-chdir -vconsole:emer -vsyslog:off -vfile:info --log-file=$LOG/ovn-northd.log \
    "${SSL[@]}" \
    --pidfile=$RUN/ovn-northd.pid --unixctl=$RUN/ovn-northd.ctl --n-threads="${OVN_NORTHD_N_THREADS:-1}" \
    --ovnnb-db="${servers[nb]:-unix:$(socket nb)}" --ovnsb-db="${servers[sb]:-unix:$(socket sb)}" || return
  # As in Kube-OVN, `ovn-appctl -t ovn-northd` must find the socket through the pidfile.
  ln -sf ovn-northd.ctl "$RUN/ovn-northd.$(<$RUN/ovn-northd.pid).ctl"
}

# Create the global row of each database. A call fails immediately if the local server has no leader.
write_global() { # Only a failure in one of the databases in REQUIRED_WRITES sets ERROR.
  try_command ovn-nbctl --no-leader-only --db="unix:$(socket nb)" init -- \
    set NB_Global . options:northd_probe_interval="${OVN_NORTHD_PROBE_INTERVAL:-5000}"
  [ -z "$ERROR" ] || return 0
  try_command ovn-sbctl --no-leader-only --db="unix:$(socket sb)" init
  [[ $REQUIRED_WRITES == *sb* ]] || ERROR=''
}

# Succeed if a daemon is running. The pidfile is on the node, so it may be left over from an earlier container.
is_running() { # is_running ovn-northd|ovnnb_db|ovnsb_db
  local pid name
  read -r pid 2>/dev/null <"$RUN/$1.pid" && read -r name 2>/dev/null <"/proc/$pid/comm" || return 1
  [[ $name == ovn-northd || $name == ovsdb-server ]]
}

stop_all() {
  local name
  for name in ovn-northd ovnnb_db ovnsb_db; do
    [ ! -S $RUN/$name.ctl ] || ovs-appctl -T 5 -t $RUN/$name.ctl exit >/dev/null 2>&1 || true
  done
}

serve() {
  /kube-ovn/leader-checker.sh &
  wait $!
}

#!/usr/bin/env bash
# ovsdb-tool cluster-to-standalone copies a log entry that a later leader overwrote, so the copy loses committed rows.
#
# The script needs bash, ovsdb-server, ovsdb-tool, ovsdb-client and ovs-appctl. The servers use only Unix sockets in a
# temporary directory. Exit code: 1 if the problem occurs, 0 if it does not, 2 if the script could not test it.
set -Eeuo pipefail
trap 'echo "ERROR: line $LINENO failed" >&2; exit 2' ERR
work=$(mktemp -d)
trap 'exec 2>/dev/null; kill -KILL $(jobs -p) || true; wait; rm -rf "$work"' EXIT
cd "$work"
export OVS_RUNDIR=$work
ovsdb-server --version

ctl() { ovs-appctl --timeout=10 -t "$work/$1.ctl" "${@:2}"; }
has_status() { ctl "$1" cluster/status db 2>/dev/null | grep -E "$2" >/dev/null; }
await() { # await COMMAND...: repeat the command until it succeeds
  local deadline=$((SECONDS + 90))
  until "$@"; do
    ((SECONDS < deadline)) || { echo "ERROR: timed out: $*" >&2 && exit 2; }
    sleep 0.1
  done
}
start() {
  ovsdb-server -vconsole:off --log-file="$work/$1.log" --pidfile="$work/$1.pid" --unixctl="$work/$1.ctl" \
    --remote="punix:$work/$1.sock" "$1.db" 2>/dev/null &
  await has_status "$1" '^Status: cluster member'
}
crash() { { kill -KILL "$(<"$1.pid")" && wait "$(<"$1.pid")"; } 2>/dev/null || true; }
insert() { # insert SERVER NAME [SECONDS]: succeed only if the server acknowledges the row
  ovsdb-client --timeout="${3:-20}" --no-leader-only transact "unix:$work/$1.sock" \
    '["db", {"op": "insert", "table": "t", "row": {"name": "'"$2"'"}}]' 2>/dev/null | grep -x '.{"uuid":[^}]*}.' >/dev/null
}
SELECT='["db", {"op": "select", "table": "t", "where": [], "columns": ["name"]}]'
names() { sed 's/"name":"/\n/g' | sed -n '2,$s/".*//p' | sort | xargs; }
rows() { ovsdb-client --timeout=20 --no-leader-only transact "unix:$work/$1.sock" "$SELECT" | names; }

echo '{"name": "db", "tables": {"t": {"columns": {"name": {"type": "string"}}, "indexes": [["name"]]}}}' >schema
ovsdb-tool --election-timer=5000 create-cluster s1.db schema unix:s1.raft
start s1
for server in s2 s3; do
  ovsdb-tool join-cluster $server.db db unix:$server.raft unix:s1.raft
  start $server
done
has_rows() { [ "$(rows "$1")" = "$2" ]; }
has_new_leader() { has_status s2 '^Role: leader' || has_status s3 '^Role: leader'; }
insert s1 a

echo "1. The leader s1 loses its network, appends row b to its own log, and crashes. The client gets no reply."
ctl s1 cluster/failure-test stop-raft-rpc >/dev/null
insert s1 b 4 || true &
await has_status s1 '^Entries not yet committed: 1'
crash s1

echo "2. The client retries row b with the new leader, and then inserts rows c and d."
await has_new_leader
for name in b c d; do
  insert s2 $name
done

echo "3. s1 restarts and catches up. The new leader overwrites its uncommitted entry."
start s1
await has_rows s1 "a b c d"

echo "4. Convert the file of s1."
ovsdb-tool cluster-to-standalone copy.db s1.db
copied=$(ovsdb-tool query copy.db "$SELECT" | names)
echo "   rows on s1:       $(rows s1)"
echo "   rows in the copy: $copied"
if [ "$copied" = "a b c d" ]; then
  echo "OK: the copy has every committed row"
  exit 0
fi
echo "BUG: the copy lacks committed rows, although ovsdb-tool exited with code 0"
exit 1

#!/usr/bin/env bash
# Two successive OVSDB leaders each remove a server. The cluster splits into two halves that both commit.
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
for server in s2 s3 s4; do
  ovsdb-tool join-cluster $server.db db unix:$server.raft unix:s1.raft
  start $server
done
has_rows() { [ "$(rows "$1")" = "$2" ]; }
insert s1 first
for server in s3 s4; do
  ctl $server cluster/failure-test delay-election >/dev/null # This makes s2 the next leader.
done
insert s1 second
for server in s2 s3 s4; do
  await has_rows $server "first second"
done

echo "1. The leader s1 loses its network, appends the removal of s2 to its own log, and crashes."
ctl s1 cluster/failure-test stop-raft-rpc >/dev/null
ctl s1 cluster/kick db unix:s2.raft
crash s1

echo "2. s2 is elected by s3 and s4. s4 crashes before it stores the first entry of the new term."
ctl s4 cluster/failure-test crash-after-receiving-append-request-update >/dev/null
await has_status s2 '^Role: leader'

echo "3. s2 removes s1, although it has not committed an entry in its term. s2 and s3 are now a majority."
ctl s2 cluster/kick db unix:s1.raft
if ! insert s2 via-s2; then
  echo "OK: s2 did not commit with only s3"
  exit 0
fi

echo "4. s1 and s4 restart, partitioned from s2 and s3. They are a majority of the configuration in the log of s1."
await test ! -e s4.pid
mkdir partition
OVS_RUNDIR=$work/partition start s1 # The Raft sockets are relative to this directory.
OVS_RUNDIR=$work/partition start s4
await has_status s1 '^Role: leader'
insert s1 via-s1
insert s2 via-s2-again
for server in s1 s2; do
  echo "   $server: $(ctl $server cluster/status db | grep -E '^(Role|Term):' | xargs), rows: $(rows $server)"
done
echo "BUG: two leaders of one cluster acknowledge different writes"
exit 1

#!/usr/bin/env bash
# Kube-OVN's documented removal kicks one of three members, and then restarts the other two. Each restart costs quorum.
# This script performs the same Raft operations without Kubernetes, and compares them with a restart before the kick.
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

echo '{"name": "db", "tables": {"t": {"columns": {"name": {"type": "string"}}, "indexes": [["name"]]}}}' >schema
ovsdb-tool --election-timer=5000 create-cluster s1.db schema unix:s1.raft
start s1
for server in s2 s3; do
  ovsdb-tool join-cluster $server.db db unix:$server.raft unix:s1.raft
  start $server
done
is_removed() { has_status s1 '^Entries not yet committed: 0' && ! has_status s1 'at unix:s3.raft'; }

echo "1. For comparison, s2 restarts while the cluster has three members."
ctl s2 exit
await test ! -e s2.pid
insert s1 before-kick
echo "   a write was acknowledged while s2 was down"
start s2

echo "2. s3 is kicked (kubectl ko nb kick)."
ctl s1 cluster/kick db unix:s3.raft
await is_removed
insert s1 after-kick

echo "3. s2 restarts again (kubectl set env deployment/ovn-central NODE_IPS=...)."
ctl s2 exit
await test ! -e s2.pid
if insert s1 during-restart 15; then
  echo "OK: a write was acknowledged while s2 was down"
  exit 0
fi
await has_status s1 '^Role: candidate'
echo "   no write was acknowledged for 15 s, and s1 is no longer the leader"
start s2
await insert s1 after-restart
echo "BUG: the database had no quorum until s2 was running again"
exit 1

#!/usr/bin/env bash
# An OVSDB leader accepts the kick of a running server while another server is down, and then loses quorum.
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

echo "1. s2 crashes. s1 and s3 still have quorum."
crash s2
insert s1 before-kick

echo "2. s3 is kicked, as a script does when it does not check the other members."
if ! ctl s1 cluster/kick db unix:s3.raft || insert s1 after-kick 15; then
  echo "OK: the database kept quorum"
  exit 0
fi
has_status s3 '^Role:'
await has_status s1 '^Role: candidate'
echo "   no write was acknowledged for 15 s, although s1 and s3 are running"
echo "BUG: the kick reported success, but the database lost quorum"
exit 1

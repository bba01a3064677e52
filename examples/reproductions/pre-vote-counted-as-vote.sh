#!/usr/bin/env bash
# OVSDB counts a late pre-vote reply as a vote, and elects a leader that lacks a committed row.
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
ovsdb-tool --election-timer=10000 create-cluster s1.db schema unix:s1.raft
start s1
for server in s2 s3; do
  ovsdb-tool join-cluster $server.db db unix:$server.raft unix:s1.raft
  start $server
done
has_rows() { [ "$(rows "$1")" = "$2" ]; }
insert s1 first
await has_rows s2 first
term=$(ctl s1 cluster/status db | sed -n 's/^Term: //p')
next_term=$((term + 1))

echo "1. s2 crashes. The leader s1 commits a row with s3 in term $term."
crash s2
insert s1 committed
echo "   rows on s1: $(rows s1)"

echo "2. s1 shuts down. s3 votes for itself in term $next_term, and crashes before it sends its vote requests."
ctl s3 cluster/failure-test dont-send-vote-request >/dev/null
ctl s1 exit
await has_status s3 "^Term: $next_term$"
crash s3
await test ! -e s1.pid

echo "3. All servers start. s2 is first, so its election timer expires first."
start s2
sleep 4
start s1
start s3
for server in s1 s3; do
  await has_status s2 "^Connections:.* (<-|->)$server( |$)"
done

echo "4. s3 is slow, so its pre-vote reply reaches s2 after s2 has started the election for term $next_term."
kill -STOP "$(<s3.pid)"
has_status s2 '^Role: follower' # The election must not have started yet.
await has_status s2 '^Role: (candidate|leader)'
for _ in {1..15}; do # A release without the bug stays in the pre-vote.
  has_status s2 "^Term: $next_term$" || sleep 0.1
done
kill -CONT "$(<s3.pid)"

await grep -qE "term ($next_term|$((term + 2))|$((term + 3))): elected leader" s1.log s2.log s3.log
if ! grep -o "term $next_term: elected leader.*" s2.log; then
  echo "OK: s2 was not elected"
  exit 0
fi
echo "5. s2 is the leader. s1 and s3 receive its log."
insert s2 later 10 && echo "   s2 acknowledged another row" || echo "   s2 could not commit another row"
echo "   rows on s2: $(rows s2)"
grep -hoE 'truncating .*|assertion .*' s1.log s3.log || true
[[ $(rows s2) != *committed* ]]
echo "BUG: s2 was elected without the committed row"
exit 1

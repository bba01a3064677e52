#!/usr/bin/env bash
# The server that bootstrapped an OVSDB cluster returns with an empty file and its old ID. It receives a snapshot in
# which it is the only member, and elects itself. Set COMPACT=1 to test the workaround.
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
has_rows() { [ "$(rows "$1")" = "$2" ]; }
has_result() { grep -q 'elected leader by 1+ of 1 servers' s1.log || has_rows s1 majority 2>/dev/null; }

echo '{"name": "db", "tables": {"t": {"columns": {"name": {"type": "string"}}, "indexes": [["name"]]}}}' >schema

# s1 rejoins if the leader happens to reach it in time, so try up to three clusters.
for attempt in 1 2 3; do
  ovsdb-tool create-cluster s1.db schema unix:s1.raft
  start s1
  for server in s2 s3; do
    ovsdb-tool join-cluster $server.db db unix:$server.raft unix:s1.raft
    start $server
  done
  cluster_id=$(ovsdb-tool db-cid s1.db)
  server_id=$(ovsdb-tool db-sid s1.db)

  echo "1. s1, which bootstrapped the cluster, crashes. s2 and s3 commit a row."
  crash s1
  await insert s2 majority 5
  for server in s2 s3; do
    await has_rows $server majority
    [ "${COMPACT:-}" != 1 ] || ctl $server ovsdb-server/compact db
  done

  echo "2. s1 stays down until the others try to reconnect only every 8 s."
  for server in s2 s3; do
    await grep -q 's1.raft: continuing to reconnect in the background' $server.log
  done

  echo "3. s1 gets an empty file with its old server ID, as Kube-OVN's start script does for a damaged file."
  # Upstream ovsdb-tool cannot set the ID, so edit the file's only record and compute its checksum again.
  ovsdb-tool --cid="$cluster_id" join-cluster empty.db db unix:s1.raft unix:s2.raft unix:s3.raft
  sed -n "2s/$(ovsdb-tool db-sid empty.db)/$server_id/p" empty.db >record
  { echo "OVSDB CLUSTER $(wc -c <record) $(sha1sum <record | cut -d' ' -f1)" && cat record; } >s1.db
  rm s1.log
  start s1
  await has_result
  if grep -o 'term .*: elected leader by 1+ of 1 servers' s1.log; then
    break
  fi
  echo "   s1 rejoined the cluster"
  if [ $attempt = 3 ]; then
    echo "OK: s1 never elected itself"
    exit 0
  fi
  for server in s1 s2 s3; do
    crash $server
  done
  rm -f ./*.db ./*.log ./*.pid ./*.ctl ./*.raft ./*.sock
done

echo "4. s1 is the leader of a cluster of its own."
insert s1 alone 5
echo "   s1 acknowledged the row 'alone'"
echo "   rows on s1: $(rows s1)"
echo "   rows on s2: $(rows s2)"
has_rows s2 majority
echo "BUG: s1 acknowledged a write that the majority does not have"
exit 1

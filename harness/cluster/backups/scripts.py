"""Shell scripts that copy a database without losing rows, and that restore one.

Every backend and every export runs the same text to copy a database.

``ovsdb-tool cluster-to-standalone`` must never run on a member's own file. It copies every log entry, including those
that a later leader overwrote, and it ignores gaps. OVSDB then stops loading the result at the first constraint
violation, without an error (``ovsdb_file_read__`` in ovsdb/file.c).

The copy functions have no single quotes, so that they fit in ``sh -c '...'``. Each line ends with a separator, so that
:func:`as_one_line` can join the lines.

The restore scripts send a transaction to a server, or put a backup on a node. They read their data from standard input.
An exec cannot signal the end of its input, so an argument gives the length.
"""

from harness.cluster.names import COPY_DIRECTORY

CONVERSION_DIRECTORY = "ovnswap-convert"
"""The temporary directory next to a member's file, in which a recovery converts that file."""

END_RECORD = b'OVSDB JSON 17 03c5d1d426aca0aead4637100a86349e878452ee\n{"EndOfFile":{}}\n'
"""A record that changes a table which no schema has. ovsdb-tool reports it only if all earlier records were loaded."""

END_MESSAGE = "No table named EndOfFile."

CONVERTED_RECORD = b'OVSDB JSON 35 d9c53f361a31cfd8e175149d3eda814f92361a7b\n{"_comment":"verified by ovnswap"}\n'
"""An empty transaction at the end of a backup that was converted by Raft's rules.

Without it, the backup would look like one from ``cluster-to-standalone``, which can contain overwritten entries.
"""

LOAD = r"""load() {
  length=$(wc -c <"$1") || return;
  echo "OVSDB JSON 17 03c5d1d426aca0aead4637100a86349e878452ee" >>"$1";
  echo "{\"EndOfFile\":{}}" >>"$1";
  said=$(ovsdb-tool query "$1" "[]" 2>&1) && code=0 || code=$?;
  truncate -s "$length" "$1" || return;
  case $code:$said in
    *"No table named EndOfFile.") return 0 ;;
    0:*) code=1 said="a transaction violates a constraint" ;;
  esac;
  echo "the copy does not load completely: $said" | cut -c -300 >&2;
  return "$code";
};
"""
"""Defines ``load FILE``, which fails unless OVSDB loads the standalone FILE up to its last record.

It temporarily appends :data:`END_RECORD`, so FILE must be a scratch copy.
"""

# The function prepares NEW.log, a copy of FILE that cluster-to-standalone converts correctly, in these steps:
#
# 1. A record takes two lines. A torn last record is dropped, as a server would do.
# 2. grep lists the Raft indexes. The transaction is the only array in a log entry, so the entry's own index comes
#    before the first bracket or after the last one. That excludes columns with the name "index".
# 3. awk applies Raft's rule (raft_apply_record in ovsdb/raft.c): an entry replaces the entry with the same index and
#    all entries after it. It prints the sed commands that delete these lines, and fails at a gap. A log that ends
#    before INDEX also has a gap. That happens while the disk is full, because the server continues from memory.
# 4. Older releases of ovsdb-tool, including 3.1.0, ignore the new schema in a conversion record. If such a record
#    contains all rows, the log restarts from it, after a header with the new schema.
#
# Uncommitted entries at the end of the log are kept, because the leader may have acknowledged them to a client.
CONVERT = r"""convert() {
  log=$2.log;
  cat "$1" >"$log" || return;
  end=$(($(wc -l <"$log") / 2 * 2));
  key="\"index\":[0-9]+";
  keys="^[{][^[]*$key|${key}[^]]*\$|\"(prev|commit)_index\":[0-9]+";
  LC_ALL=C grep -naoE "$keys" "$log" >"$2.index" ||
    { echo "cannot read the Raft log in $1" >&2; return 1; };
  edits=$(awk -F : -v end="$end" -v need="${3:-0}" "\$1 > end { exit }
    { i = \$0; sub(/.*index.:/, \"\", i); i += 0 }
    /prev_index/ { last = i; next }
    /commit_index/ { if (i <= last) next; i++ }
    i > last + 1 { need = i; exit }
    i <= last { printf \"%d,%dd;\", at[i] - 1, \$1 - 2 }
    { at[i] = \$1; last = i }
    END { if (last < need) { print last + 1; exit 1 } }" "$2.index") ||
    { echo "gap in the Raft log: $1 lacks entry ${edits##*;}" >&2;
      return 1; };
  sed -i "$edits$((end + 1)),\$d" "$log" || return;
  at=$(LC_ALL=C grep -naE "\"data\":[[][{].*[}],[{]" "$log" |
    cut -d : -f 1 | tail -n 1);
  if [ -n "$at" ]; then
    sed -n "${at}p" "$log" | head -c 1000000 |
      sed "s/^[^[]*.//; s/},{.*/}/" >"$2.schema" &&
      ovsdb-tool create-cluster "$2.rest" "$2.schema" tcp:127.0.0.1:1 &&
      tail -n "+$((at - 1))" "$log" >>"$2.rest" &&
      mv "$2.rest" "$log" || return;
  fi;
  ovsdb-tool cluster-to-standalone "$2" "$2.log" && rm "$log" && load "$2";
};
"""
"""Defines ``convert FILE NEW [INDEX]``, which writes the clustered FILE's rows to the standalone NEW, and loads it.

It needs :data:`LOAD`. NEW must be in a scratch directory, because temporary files remain next to it.
"""

TIMER_OPTION = r"""timer_option() {
  ovsdb-tool --help | grep -q election-timer || return 0;
  LC_ALL=C grep -aoE "[{,]\"(prev_)?election_timer\":[1-9][0-9]*" "$1" |
    tail -n 1 | sed "s/.*:/--election-timer=/";
};
"""
"""Defines ``timer_option FILE``, which prints the option that gives a new cluster the election timer of FILE.

It prints nothing if FILE has the default timer, or if OVS is older than 2.16 and lacks the option. Kube-OVN's
start script never sets the timer. Its default of 5 s is compiled into the server.
"""

MAX_SMALL_FILE_KIB = 2 * 1024
"""The largest file whose database may be copied from any server.

A server blocks its main loop while it builds the reply, for about 0.2 s per MiB of nb. A longer pause on the leader,
or on a member that quorum depends on, stalls writes and can cause an election.
"""

SMALL_COPY_TIMEOUT = 5
"""The time in seconds after which the copy of a small database from the server is given up.

A server with uncommitted log entries delays every transaction, even a read (``ovsdb_txn_precheck_prereq`` in
ovsdb/trigger.c). Without quorum it never responds, so the file must be copied before the liveness probe ends the pod.
"""

MAX_SERVER_COPY_KIB = 100 * 1024
"""The largest file whose database is copied from a server that the cluster does not depend on."""

SERVER_COPY_MEMORY_FACTOR = 40
"""The free memory that a copy from the server requires, as a multiple of the size of the database file.

The client is limited to one half. The other half is for the server's reply, which cannot be limited.
"""

DUMP = rf"""dump() (
  [ "$size" -le {MAX_SERVER_COPY_KIB} ] || exit;
  if [ -n "$free" ]; then
    [ "$free" -ge "$(({SERVER_COPY_MEMORY_FACTOR} * size))" ] || exit;
    ulimit -c 0;
    ulimit -v "$((free / 2))";
    ulimit -f "$(($(df --output=avail -B 1K /etc/ovn | tail -n 1)))";
  fi 2>/dev/null;
  socket=unix:/var/run/ovn/ovn$1_db.sock;
  seconds=120; [ "$size" -gt {MAX_SMALL_FILE_KIB} ] || seconds={SMALL_COPY_TIMEOUT};
  ovsdb-client --timeout=$seconds backup "$socket" "$2" >"$3" && load "$3";
);
"""
"""Defines ``dump nb|sb SCHEMA NEW``, which writes the running server's rows to the standalone file NEW, and loads it.

It needs :data:`LOAD`, and the KiB of the database file and of free memory in ``$size`` and ``$free``. It fails without
contacting the server if the container cannot afford the copy. NEW also contains each column's default value, so it can
be much larger than the database file. ``ulimit -f`` counts blocks of 512 bytes, so half of the disk space stays free.
"""

QUERY_SERVER = r"""query_server() {
  socket=unix:/var/run/ovn/ovn$1_db.sock columns="connected index";
  ovsdb-client --timeout=120 -f csv dump $socket _Server Database $columns |
    grep -E "^(true|false),[0-9]+$";
} 2>/dev/null;
"""
"""Defines ``query_server nb|sb``, which prints whether the server is connected to its cluster, and its log index.

An example is ``true,1234`` (ovsdb-server(5), Database table). It prints nothing if the server is down.
"""

SAVE_FILE = rf"""{QUERY_SERVER}save_file() {{
  index=$(query_server "$1" | cut -d , -f 2);
  convert "/etc/ovn/ovn$1_db.db" "$2" "$index" || return;
  echo "{CONVERTED_RECORD.decode().splitlines()[0]}" >>"$2" &&
    echo "{{\"_comment\":\"verified by ovnswap\"}}" >>"$2";
}};
"""
"""Defines ``save_file nb|sb NEW``, which converts the member's file to the backup NEW without blocking the server.

It needs :data:`CONVERT`, and fails if the file lacks an entry that the server has applied.
"""

FREE_MEMORY = r"""free=$(cat /proc/meminfo 2>/dev/null | sed -n "s/^MemAvailable: *//p");
free=${free% kB};
g=/sys/fs/cgroup; m=$g/memory/memory;
max=$(cat $g/memory.max $m.limit_in_bytes 2>/dev/null);
case $max in "" | max) ;; *)
  used=$(cat $g/memory.current $m.usage_in_bytes 2>/dev/null);
  cache=$(cat $g/memory.stat $m.stat 2>/dev/null | grep ^inactive_file);
  cache=${cache#* }; own=$(((max - used + cache) / 1024));
  [ "$own" -gt "$free" ] 2>/dev/null || free=$own ;;
esac;
"""
"""Sets ``$free`` to the KiB of memory that are left in the container or on the node, whichever is less."""

# The temporary copy is stored next to the database, because a pod is evicted if the container uses more than 1 GiB of
# ephemeral-storage (Kube-OVN's charts from v1.14.30, v1.15.3 and v1.16.0).
PRINT_BACKUP = rf"""{LOAD}{DUMP}{CONVERT}{SAVE_FILE}cd /etc/ovn || exit;
file=ovn$1_db.db d={COPY_DIRECTORY};
size=$(du -k "$file" | cut -f 1);
if [ "$(df -B 3K --output=avail . | tail -n 1)" -lt "$size" ]; then
  echo "no room for a copy" >&2; exit 1;
fi;
{FREE_MEMORY}chmod 700 $d 2>/dev/null; rm -rf $d; mkdir $d;
if [ "$size" -le {MAX_SMALL_FILE_KIB} ] && dump "$1" "$2" $d/db; then cat $d/db;
elif (
  ulimit -c 0;
  [ -z "$free" ] || ulimit -v "$((free * 3 / 4 + 1))" 2>/dev/null;
  save_file "$1" $d/new;
); then cat $d/new;
elif query_server "$1" | grep -q ^false && dump "$1" "$2" $d/db; then
  cat $d/db;
else
  echo "warning: saving the clustered file, which is not verified;" >&2;
  echo "to verify and convert it, run: ovnswap convert FILE NEW_FILE" >&2;
  cat "$file";
fi;
code=$?; rm -rf $d; exit $code
"""
"""The script with which exported plans print a backup in an ovn-central container. Its arguments are nb|sb and SCHEMA.

A large database is converted from its file. If that fails, the server is asked only if it is disconnected from its
cluster, because the script cannot tell whether quorum depends on a connected server. The last resort is the member's
own file, which needs no memory. This text replaces ``@PRINT_BACKUP@`` in ``export/functions/backup.sh``.
"""

CHECK_CONVERSION = rf"""{LOAD}{CONVERT}cd "$1" || exit;
d={CONVERSION_DIRECTORY}; size=$(du -k "$2" | cut -f 1);
if [ "$(df -B 3K --output=avail . | tail -n 1)" -lt "$size" ] 2>/dev/null; then
  echo "not enough disk space for two files of $size KiB each" >&2; exit 1;
fi;
chmod 700 $d 2>/dev/null; rm -rf $d; mkdir $d || exit;
trap "rm -rf $d" EXIT; trap "exit 1" HUP INT TERM;
convert "$2" $d/db || exit;
"""
"""A script that converts and loads the clustered file ``$2`` in the directory ``$1``, and leaves that file unchanged.

Commands that are appended to it find the result in ``$d/db``, which is removed on exit. Two files of the original's
size are created, and the same amount of disk space must remain free.
"""

MAX_ARGUMENT_BYTES = 128 * 1024 - 1
"""The longest argument that Linux passes to a program (MAX_ARG_STRLEN, without the terminating null byte)."""

TRANSACTION_MEMORY_FACTOR = 60
"""The free memory that a transaction requires in the server's container, as a multiple of its length.

A server grew by up to 23 times the length. The rest is for the client, and for ovn-northd's copy of the rows.
"""

NOT_SENT = 76
"""The exit code of :data:`TRANSACT` if it sent nothing, because the container lacks memory or python3."""

_SEND_REQUEST = r"""import json, socket, sys
transaction = sys.stdin.buffer.read(int(sys.argv[2]))
server = socket.socket(socket.AF_UNIX)
server.settimeout(60)
server.connect(sys.argv[1])
server.sendall(b"{\"id\":0,\"method\":\"transact\",\"params\":" + transaction + b"}")
text = b""
while True:
    chunk = server.recv(1 << 20)
    if not chunk:
        sys.exit("the server closed the connection")
    text += chunk
    if not chunk.rstrip().endswith(b"}"):
        continue
    try:
        reply = json.loads(text)
    except ValueError:
        continue
    if reply.get("error"):
        sys.exit(json.dumps(reply["error"]))
    print(json.dumps(reply["result"]))
    break
"""

TRANSACT = f"""{FREE_MEMORY}required=$(({TRANSACTION_MEMORY_FACTOR} * $2 / 1024))
if [ "$free" -lt "$required" ] 2>/dev/null; then
  head -c "$2" >/dev/null
  echo "not enough memory for the transaction: $required KiB required, $free KiB free" >&2
  exit {NOT_SENT}
elif [ "$2" -le {MAX_ARGUMENT_BYTES} ]; then
  ovsdb-client --timeout=60 --no-leader-only transact "unix:$1" "$(head -c "$2")"
elif command -v python3 >/dev/null; then
  python3 -c '{_SEND_REQUEST}' "$1" "$2"
else
  head -c "$2" >/dev/null
  echo "python3 not found, which is needed to send a transaction of $2 bytes" >&2
  exit {NOT_SENT}
fi
"""
"""A script that sends a transaction of ``$2`` bytes to the socket ``$1``, and prints the results.

ovsdb-client accepts a transaction only as an argument, so a longer one is sent with Python. Kube-OVN's image contains
Python (dist/images/Dockerfile.base). A truncated transaction is invalid JSON, so the server never applies a part of it.
"""

REPLACE_ROWS = r"""f=$(mktemp) || exit;
trap "rm -f $f" EXIT; trap "exit 1" HUP INT TERM;
head -c "$3" >$f || exit;
[ "$(wc -c <$f)" -eq "$3" ] || { echo "the backup arrived truncated" >&2; exit 1; };
ovsdb-client restore "$1" "$2" <$f
"""
"""A script that replaces all rows of the database ``$2`` at the socket ``$1`` with a backup of ``$3`` bytes.

ovsdb-client seeks in its input, so it cannot read the pipe of ``kubectl exec``. It would also accept a backup that is
truncated between two records.
"""

STAGE = rf"""{TIMER_OPTION}cd "$1" || exit;
d={CONVERSION_DIRECTORY};
chmod 700 $d 2>/dev/null; rm -rf $d; mkdir $d || exit;
trap "rm -rf $d" EXIT; trap "exit 1" HUP INT TERM;
if [ "$(df -B 3 --output=avail . | tail -n 1)" -lt "$4" ] 2>/dev/null; then
  head -c "$4" >/dev/null;
  echo "not enough disk space for two files of $4 bytes each" >&2; exit 1;
fi;
head -c "$4" >$d/backup || exit;
[ "$(wc -c <$d/backup)" -eq "$4" ] || {{ echo "the backup arrived truncated" >&2; exit 1; }};
if [ ! -e "$2" ] && [ -e "$3" ]; then exit 0; fi;
address=$(ovsdb-tool db-local-address "$2") &&
  ovsdb-tool $(timer_option "$2") create-cluster $d/new $d/backup "$address" &&
  chown "$(stat -c %u:%g "$2")" $d/new && mv -f $d/new "$3"
"""
"""A script that stores a backup of ``$4`` bytes as the clustered file ``$3`` in the directory ``$1``.

The new file gets the Raft address, election timer and owner of the member's file ``$2``, which is not changed. If an
interrupted run has already renamed that file, the ``$3`` of the earlier attempt is kept. The text follows the rules of
:mod:`harness.cluster.backups.scripts`, because exported plans contain it.
"""


def as_one_line(script: str) -> str:
    """Join the lines of a script in which each line ends with a separator."""
    return " ".join(line.strip() for line in script.splitlines())

"""The scripts with which a restore sends a transaction to a server, or puts a backup on a node.

They read their data from standard input. An exec cannot signal the end of its input, so an argument gives the length.
"""

from __future__ import annotations

from harness.cluster.backups.copy_scripts import CONVERSION_DIRECTORY, FREE_MEMORY, TIMER_OPTION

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
:mod:`harness.cluster.backups.copy_scripts`, because exported plans contain it.
"""

"""Asks the servers of an ovn-central pod by commands in its container: status, kick, backup.

Always in the pod of the right node, never in one that is labelled as leader, as these labels can be old.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import re
import zlib
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from harness.cluster import Database, Report, backup_file, raft_status
from harness.errors import Inconclusive, OvnswapError
from harness.executor import Reply, said
from harness.executors.kube import pod_exec
from harness.executors.kube.api import Api
from harness.executors.kube.pod_exec import ExecResult, Job, Place, Verdict
from harness.steps.lines import COPY
from harness.util import private_files

ANSWERS_WITHIN = 10
"""Seconds that ovn-appctl waits for a server."""

SLACK = 10.0
"""Seconds in addition for the way to the container and back."""

STATUS_WITHIN = 2 * ANSWERS_WITHIN + SLACK
"""Seconds that a look waits for a server."""

BACKUP_TIMEOUT = 600.0

_ALARM = 142
"""The exit code of ovn-appctl when its time limit is over: 128 + SIGALRM."""

# Images of other makers may lack the first name; both are the same program.
_APPCTL = 'p=$(command -v ovn-appctl || command -v ovs-appctl) || exit 127; exec "$p" "$@"'

# All questions to a server in one exec. A server with damaged storage answers the first one as if it were healthy; an
# old OVS does not know the second, which is no error. A server whose file was replaced goes on with the old one, which
# has no name any more, until it ends.
_STATUS = """p=$(command -v ovn-appctl || command -v ovs-appctl) || exit 127
"$p" -T "$1" -t "$2" cluster/status "$3" || exit
storage=$("$p" -T "$1" -t "$2" ovsdb-server/get-db-storage-status "$3" 2>/dev/null)
case $storage in
  "" | "status: ok") ! ovsdb-tool db-is-standalone "$4" 2>/dev/null || storage="status: $4 is standalone" ;;
esac
echo "$storage"
"""

# Copies lie beside the database, as harness.steps.lines.copied_out says. $1 is the directory for them, and they take
# $size KiB; as much has to be left. Where df is missing there is no look.
_ROOM = """set -e
if [ "$(df -B 2K --output=avail /etc/ovn | tail -n 1)" -lt "$size" ] 2>/dev/null; then
  echo "no room for a copy of $size KiB in /etc/ovn" >&2
  exit 1
fi
rm -rf "$1"
mkdir "$1"
trap 'rm -rf "$1"' EXIT
"""

# ovsdb-tool takes nearly seven times the file's size (measured: 398 MB for 60 MB, OVS 3.1). What the container may have
# is in its cgroup, of version 2 or 1; what the node has left, in /proc. A file that nobody can read limits nothing.
MEMORY = """free=$(cat /proc/meminfo 2>/dev/null | awk '/^MemAvailable:/ { print $2 }')
group=/sys/fs/cgroup
max=$(cat $group/memory.max $group/memory/memory.limit_in_bytes 2>/dev/null)
case $max in
  "" | *[!0-9]*) ;;
  *)
    used=$(cat $group/memory.current $group/memory/memory.usage_in_bytes 2>/dev/null)
    cache=$(cat $group/memory.stat $group/memory/memory.stat 2>/dev/null | awk '/^inactive_file/ { print $2 }')
    own=$(((max - used + cache) / 1024))
    [ "$own" -gt "$free" ] 2>/dev/null || free=$own
    ;;
esac
if [ "$free" -lt "$((7 * size))" ] 2>/dev/null; then
  echo "no memory for a copy, which takes $((7 * size)) KiB: $free KiB are free" >&2
  exit 1
fi
"""

_BACKUP = f"""size=$(du -k "$2" | cut -f 1)
{MEMORY}
{_ROOM}
ovsdb-tool cluster-to-standalone "$1/backup" "$2"
sha256sum < "$1/backup"
gzip -c "$1/backup" | base64
"""

# The end of the input can't be told through an exec, so its length is.
_RESTORE = f"""size=$2
{_ROOM}
head -c "$3" >"$1/backup.gz"
gunzip "$1/backup.gz"
ovsdb-client --timeout=60 restore "$4" "$5" <"$1/backup"
"""

# Configurations in the file, one a line: of the snapshot (prev_servers) or of a later entry, with the entry's index.
# Entries can be long, so the lines are shortened on the node.
_SERVERS = r"""grep -aoE '"(prev_servers|servers)":\{("[0-9a-f-]{36}":("[^"]*"|\{[^{}]*\}),?)*\}' "$1" || true"""

_SID = re.compile(r'"([0-9a-f-]{36})":(?:"([^"]*)"|(\{[^{}]*\}))')


def appctl(database: Database, *command: str) -> list[str]:
    """The command line that asks ``database``'s server in its container."""
    return ["sh", "-c", _APPCTL, "appctl", "-T", str(ANSWERS_WITHIN), "-t", database.control, *command]


def ask(api: Api, place: Place, database: Database, within: float = STATUS_WITHIN) -> Job:
    """Ask for ``cluster/status`` and the state of the storage, without waiting, so that many servers can be asked at
    once."""
    file = f"/etc/ovn/{database.file}"
    command = ["sh", "-c", _STATUS, "status", str(ANSWERS_WITHIN), database.control, database.schema, file]
    return Job(api, place, command, within)


def report(node: str, database: Database, result: ExecResult) -> Report:
    """What the server said of itself, or why it said nothing."""
    if not result.ok:
        return Report(node, database, None, said(result.text))
    text, _, storage = result.printed.partition("\nstatus: ")
    try:
        status = raft_status.parse(text)
        return Report(node, database, replace(status, storage=" ".join(storage.split()) or None))
    except raft_status.StatusError as error:
        return Report(node, database, None, str(error))


def reply(result: ExecResult) -> Reply:
    """A question's answer as an operator would see it."""
    return Reply(0, result.text) if result.ok else Reply(result.code or 1, said(result.text))


def tell(api: Api, place: Place, database: Database, what: str, *command: str) -> Reply:
    """Tell a server to do something, once.

    Raises :class:`Inconclusive` if it is not known whether the server got the command: the exec timed out or broke, or
    ovn-appctl got no answer in time.
    """
    result = pod_exec.run(api, place, appctl(database, *command), ANSWERS_WITHIN + SLACK)
    if result.unknown or (result.verdict is Verdict.NONZERO and result.code == _ALARM):
        raise Inconclusive(
            f"{what} on {place.pod}: {result.error}",
            why="whether the server has heard it is not known",
            todo="look at the status of every member; the same command again goes on from what is there",
        )
    return reply(result)


def run(api: Api, place: Place, *command: str) -> Reply:
    """A command that takes no longer than a question to a server."""
    return reply(pod_exec.run(api, place, command, ANSWERS_WITHIN + SLACK))


def backup(api: Api, place: Place, database: Database, path: Path) -> Reply:
    """Copy the database out as a standalone file to ``path``; its checksum is compared."""
    command = ["sh", "-c", _BACKUP, "backup", f"/etc/ovn/{COPY}", f"/etc/ovn/{database.file}"]
    result = pod_exec.run(api, place, command, BACKUP_TIMEOUT)
    if not result.ok:
        return reply(result)
    checksum, _, body = result.stdout.partition(b"\n")
    try:
        content = gzip.decompress(base64.b64decode(body))
    except (ValueError, OSError, EOFError, zlib.error) as error:
        return Reply(1, f"the copy of {database} from {place.pod} arrived broken: {error}")
    if hashlib.sha256(content).hexdigest() != checksum.split()[0].decode():
        return Reply(1, f"the copy of {database} from {place.pod} arrived with another checksum")
    try:
        private_files.write(path, content)
    except OSError as error:
        raise OvnswapError(f"can't write the backup {path}: {error.strerror}", todo="--backups DIRECTORY") from None
    if wrong := backup_file.damage(path, database):
        return Reply(1, f"the copy of {database} from {place.pod} can't be read: {wrong}")
    return Reply(0, str(path))


def restore(api: Api, place: Place, database: Database, path: Path) -> Reply:
    """Send the backup ``path`` to ``database``'s server, which takes it in one transaction.

    Raises :class:`Inconclusive` if nobody knows whether it has.
    """
    content = gzip.compress(path.read_bytes())
    socket = f"unix:/var/run/ovn/ovn{database}_db.sock"
    size = str(path.stat().st_size // 1024 + 1)
    command = ["sh", "-c", _RESTORE, "restore", f"/etc/ovn/{COPY}", size, str(len(content)), socket, database.schema]
    result = pod_exec.run(api, place, command, BACKUP_TIMEOUT, stdin=content)
    if result.unknown:
        why = "it is one transaction, and whether it took place is not known"
        todo = "look at the rows, then run the same command again"
        raise Inconclusive(f"restoring {database} through {place.pod}: {result.error}", why=why, todo=todo)
    return reply(result)


def configuration(api: Api, place: Place, database: Database) -> Mapping[str, str]:
    """The last configuration in the server's file: full sid -> address; empty if it can't be read.

    It is the latest one, unless its entry was truncated by a new leader (ovsdb/raft.c). It is only used to complete the
    ids of which the leader's status shows four digits.
    """
    found = run(api, place, "sh", "-c", _SERVERS, "servers", f"/etc/ovn/{database.file}")
    return servers_of(found.text.rpartition("\n")[2]) if found.ok else {}


def servers_of(text: str) -> dict[str, str]:
    """Read ``"servers":{...}``: a server is its address, or an object with an address."""
    return {sid: address or json.loads(more).get("address", "") for sid, address, more in _SID.findall(text)}


def release(api: Api, place: Place) -> str:
    """The OVS release of the pod's ovsdb-server; "" if it does not say."""
    match = re.search(r"\(Open vSwitch\) (\d+\.\d+\.\d+)", run(api, place, "ovsdb-server", "--version").text)
    return match[1] if match is not None else ""

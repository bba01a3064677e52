"""Run commands such as status, kick and backup against the servers in an ovn-central container.

Commands always run in the pod on a specific node. Pods are never selected by their leader labels, which can be stale.

Other commands probe the client ports, and set the sb addresses of the running ovn-controllers, in several pods
concurrently.
"""

import base64
import gzip
import hashlib
import json
import re
import shutil
import zlib
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from harness.cluster import Database, Report, raft_status
from harness.cluster.backups import backup_file
from harness.cluster.backups.scripts import CONVERT, DUMP, LOAD, MAX_SMALL_FILE_KIB, QUERY_SERVER, SAVE_FILE, TRANSACT
from harness.cluster.client_port_probes import (
    MAX_SECONDS_PER_MEMBER,
    PROBE_SCRIPT,
    PortProbe,
    add_missing_probes,
    parse_probe,
)
from harness.cluster.failed_queries import report_error
from harness.cluster.file_checks import COMPARE_CLUSTER_IDS, OTHER_CLUSTER
from harness.cluster.kube_ovn_scripts import CHECKSUM_COMMAND, parse_checksums
from harness.cluster.names import COPY_DIRECTORY
from harness.cluster.sizes import extend_timeout
from harness.cluster.switches import build_reconnect_command
from harness.errors import Inconclusive, OvnswapError, StepFailed
from harness.executor import Reply
from harness.executors.backend import strip_tool_output
from harness.executors.kube import pod_exec
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.pod_exec import (
    FREE_MEMORY_SCRIPT,
    LIMIT_MEMORY_SCRIPT,
    ContainerRef,
    ExecJob,
    ExecOutcome,
    ExecResult,
)
from harness.util.output_files import write_private
from harness.util.quoting import quote_path

APPCTL_TIMEOUT = 10
"""The timeout that ovn-appctl uses when waiting for a server, in seconds."""

EXEC_OVERHEAD = 10.0
"""The additional time allowed for the exec round trip, in seconds."""

STATUS_TIMEOUT = 2 * APPCTL_TIMEOUT + EXEC_OVERHEAD
"""The timeout for one server's status query, in seconds."""

BACKUP_TIMEOUT = 600.0

TIMEOUT_EXIT_CODE = 142
"""The exit code of ovn-appctl after a timeout: 128 + SIGALRM."""

_SOCKET_WARNING = "|unixctl|WARN|failed to connect to "

# Third-party images may lack ovn-appctl. ovs-appctl is the same program.
_APPCTL_SCRIPT = 'p=$(command -v ovn-appctl || command -v ovs-appctl) || exit 127; exec "$p" "$@"'

# This script runs all queries for a server in one exec. A server with damaged storage reports a healthy cluster/status,
# so the storage status is queried too. Old OVS releases reject that query with exit code 2. Any other failure leaves
# the storage state unknown, and fails the script. The script also checks whether the file was replaced with a
# standalone database or with the file of another cluster. The server would not notice that, because it keeps using the
# unlinked old file until it exits. If $5 is set, the last line is the size of the file.
_STATUS_SCRIPT = f"""p=$(command -v ovn-appctl || command -v ovs-appctl) || exit 127
raft=$("$p" -T "$1" -t "$2" cluster/status "$3") || exit
echo "$raft"
{COMPARE_CLUSTER_IDS}storage=$("$p" -T "$1" -t "$2" ovsdb-server/get-db-storage-status "$3") || [ "$?" = 2 ] ||
  {{ echo "the storage status query failed" >&2; exit 1; }}
case $storage in
  "" | "status: ok")
    ! ovsdb-tool db-is-standalone "$4" 2>/dev/null || storage="status: $4 is standalone"
    ! has_other_cid "$4" "$raft" "$p" "$2" "$3" || storage="status: $4 {OTHER_CLUSTER}" ;;
esac
echo "$storage"
echo "free: $({{ df -B 1K --output=avail "$4" | tail -n 1; }} 2>/dev/null)"
[ -z "${{5:-}}" ] || echo "size: $({{ wc -c <"$4"; }} 2>/dev/null)"
"""

# This fragment creates the temporary directory $1 for a copy of the database, and removes it on exit. The directory is
# next to the database (see PRINT_BACKUP in _copy_scripts). A conversion creates two files of $size KiB, and a further
# $size KiB must remain free. The space check is skipped if df is missing.
_CHECK_DISK_SPACE = """set -e
if [ "$(df -B 3K --output=avail /etc/ovn | tail -n 1)" -lt "$size" ] 2>/dev/null; then
  echo "not enough disk space for a copy in /etc/ovn: $((3 * size)) KiB required" >&2
  exit 1
fi
chmod 700 "$1" 2>/dev/null || true
rm -rf "$1"
mkdir "$1"
trap 'rm -rf "$1"' EXIT
"""

NO_MEMORY, NO_GUNZIP = 75, 76
"""The exit codes of the backup script if memory is short, and of the restore script if gunzip is missing."""
_OUT_OF_MEMORY = (NO_MEMORY, 134, 137, 139)
"""Exit codes that indicate a lack of memory: ``NO_MEMORY``, or ovsdb-tool dying from SIGABRT, SIGKILL or SIGSEGV."""

# Converting a clustered database file and loading the result takes about ten times the file's size in memory. Exit
# early if less is free, because the attempt would fail and only put the container under memory pressure.
CHECK_MEMORY = f"""{FREE_MEMORY_SCRIPT}
if [ "$free" -lt "$((10 * size))" ] 2>/dev/null; then
  echo "not enough memory to convert the database: $((10 * size)) KiB required, $free KiB free" >&2
  exit {NO_MEMORY}
fi
"""

# Defines pack, which encodes a backup for transfer, and compresses it if the image has gzip. The exit codes in the pipe
# are not checked, because the receiver verifies a checksum.
_COMPRESS_SCRIPT = "pack() { if command -v gzip >/dev/null; then gzip -c; else cat; fi | base64; }"

# The temporary file's name includes the shell's PID. A concurrent backup can therefore make this one fail by deleting
# the directory, but cannot replace its data. $5 is set if the server may be blocked by a large dump.
_BACKUP_SCRIPT = f"""size=$(du -k "$2" | cut -f 1)
{LOAD}{DUMP}{CONVERT}{SAVE_FILE}
{_COMPRESS_SCRIPT}
{FREE_MEMORY_SCRIPT}
{_CHECK_DISK_SPACE}
set +e
if [ -n "$5" ]; then
  dump "$3" "$4" "$1/backup.$$" || exit
elif [ "$size" -gt {MAX_SMALL_FILE_KIB} ] || ! dump "$3" "$4" "$1/backup.$$" 2>/dev/null; then
  rm -f "$1/backup.$$"
  {CHECK_MEMORY}
  {LIMIT_MEMORY_SCRIPT}
  save_file "$3" "$1/backup.$$" || exit
fi
sha256sum < "$1/backup.$$"
pack < "$1/backup.$$"
"""

# This script streams the clustered file without converting it, in constant memory. The server only appends to the file,
# so its first $length bytes are a consistent log. If a compaction replaces the file during the transfer, the receiver
# detects that from the length or the checksum. The header also has the index that the log must reach.
_BACKUP_CLUSTERED = f"""{QUERY_SERVER}index=$(query_server "$2" | cut -d , -f 2)
set -e
{_COMPRESS_SCRIPT}
length=$(wc -c < "$1")
echo "$(head -c "$length" "$1" | sha256sum) ${{index:-0}} $length"
head -c "$length" "$1" | pack
"""

# This script restores a backup that it reads from stdin. An exec cannot signal the end of its input, so $3 gives the
# length in bytes. $6 is "gzip" if the input is compressed.
_RESTORE_SCRIPT = f"""size=$2
{FREE_MEMORY_SCRIPT}
{LIMIT_MEMORY_SCRIPT}
{_CHECK_DISK_SPACE}
head -c "$3" >"$1/input"
[ "$(wc -c <"$1/input")" -eq "$3" ] || {{ echo "the backup arrived truncated" >&2; exit 1; }}
if [ "$6" = gzip ]; then
  command -v gunzip >/dev/null || exit {NO_GUNZIP}
  mv "$1/input" "$1/backup.gz"
  gunzip "$1/backup.gz"
else
  mv "$1/input" "$1/backup"
fi
ovsdb-client --timeout=60 restore "$4" "$5" <"$1/backup"
"""

# This script prints each Raft configuration in the file on its own line, from the snapshot (prev_servers) and from
# later entries. Entries can be large, so they are filtered on the node.
_READ_SERVERS_SCRIPT = (
    FREE_MEMORY_SCRIPT
    + LIMIT_MEMORY_SCRIPT
    + r"""grep -aoE '"(prev_servers|servers)":\{("[0-9a-f-]{36}":("[^"]*"|\{[^{}]*\}),?)*\}' "$1"
"""
)

_SERVER_ENTRY_PATTERN = re.compile(r'"([0-9a-f-]{36})":(?:"([^"]*)"|(\{[^{}]*\}))')

_MAX_CONCURRENT_PODS = 20
"""The limit of concurrent commands. Each one needs a connection through the API server."""

_MAX_ATTEMPTS = 3
_MAX_NAMED_PODS = 10


def appctl_command(database: Database, *command: str) -> list[str]:
    """Return the command line that sends an appctl command to the server of ``database`` in its container."""
    return ["sh", "-c", _APPCTL_SCRIPT, "appctl", "-T", str(APPCTL_TIMEOUT), "-t", database.control, *command]


def start_status_query(
    api: ApiServerClient,
    container: ContainerRef,
    database: Database,
    within: float = STATUS_TIMEOUT,
    *,
    with_size: bool = False,
) -> ExecJob:
    """Start a query for ``cluster/status``, the storage status and, if ``with_size`` is set, the size of the file.

    This returns immediately, so that many servers can be queried concurrently.
    """
    file = f"/etc/ovn/{database.file}"
    command = ["sh", "-c", _STATUS_SCRIPT, "status", str(APPCTL_TIMEOUT), database.control, database.schema, file]
    return ExecJob(api, container, [*command, "size"] if with_size else command, within)


def to_report(node: str, database: Database, result: ExecResult) -> Report:
    """Convert the result of a status query to a report that holds the server's parsed status or an error message."""
    if result.code is None:  # The output of an interrupted command proves nothing, so only Kubernetes can show a stop.
        return Report(node, database, None, result.error, query_failed=result.has_exec_failed)
    if not result.ok:
        return report_error(node, database, _describe_failure(result), has_command_run=not result.has_exec_failed)
    output, _, size = result.stdout_text.partition("\nsize: ")
    file_bytes = int(size) if size.strip().isdecimal() else None
    output, free_label, free_kib = output.partition("\nfree: ")
    free_bytes = int(free_kib) * 1024 if free_kib.strip().isdecimal() else None
    has_df_failed = bool(free_label) and free_bytes is None
    text, _, storage = output.partition("\nstatus: ")
    try:
        status = replace(raft_status.parse(text), storage=" ".join(storage.split()) or None)
    except raft_status.StatusError as error:
        return Report(node, database, None, str(error), query_failed=True, has_command_run=True)
    return Report(node, database, status, file_bytes=file_bytes, free_bytes=free_bytes, has_df_failed=has_df_failed)


def _describe_failure(result: ExecResult) -> str:
    """Return the error of a status query that has exited, without the log lines that ovn-appctl prints before it."""
    if result.code == TIMEOUT_EXIT_CODE:
        return f"ovn-appctl: timed out after {APPCTL_TIMEOUT} s"
    lines = strip_tool_output(result.stderr.decode(errors="replace")).splitlines()
    return "\n".join(line for line in lines if _SOCKET_WARNING not in line) or result.error


def to_reply(result: ExecResult) -> Reply:
    """Convert an exec result to a reply with the output that an operator would see."""
    return Reply(0, result.text) if result.ok else Reply(result.code or 1, strip_tool_output(result.text))


def send_command(api: ApiServerClient, container: ContainerRef, database: Database, what: str, *command: str) -> Reply:
    """Send a command to a server, without retrying.

    Raises :class:`Inconclusive` if it is unknown whether the server received the command. That happens if the exec
    times out or is interrupted, or if ovn-appctl times out.
    """
    result = pod_exec.run(api, container, appctl_command(database, *command), APPCTL_TIMEOUT + EXEC_OVERHEAD)
    if result.is_outcome_unknown or (result.verdict is ExecOutcome.NONZERO and result.code == TIMEOUT_EXIT_CODE):
        raise Inconclusive(
            f"{what} on {container.pod}: {result.error}",
            why="the server may or may not have received the command",
            todo="check every member with ovnswap status, then rerun the command to resume",
        )
    return to_reply(result)


def run(api: ApiServerClient, container: ContainerRef, *command: str) -> Reply:
    """Run a short command in the container, with the same timeout as an appctl command."""
    return to_reply(pod_exec.run(api, container, command, APPCTL_TIMEOUT + EXEC_OVERHEAD))


def backup(
    api: ApiServerClient,
    container: ContainerRef,
    database: Database,
    path: Path,
    scratch: str = COPY_DIRECTORY,
    *,
    file_bytes: int | None = None,
    can_block_server: Callable[[], bool] = lambda: False,
) -> Reply:
    """Copy the database to the local file ``path`` in standalone format, and verify that OVSDB loads all of it.

    The first of these methods that works is used:

    1. The server provides its rows, if the file is small.
    2. The member's file is converted in the container.
    3. The member's file is copied, and converted on this machine. If ovsdb-tool is not installed here, ``path`` is the
       clustered file, which holds the same data but was not loaded.
    4. The server provides its rows, if ``can_block_server`` returns true. This covers a file that has a gap.

    ``scratch`` is the name of the temporary directory in the container. ``file_bytes`` extends the timeouts.
    """
    file, timeout = f"/etc/ovn/{database.file}", extend_timeout(BACKUP_TIMEOUT, file_bytes)

    def run_script(script: str, *arguments: str) -> ExecResult:
        return pod_exec.run(api, container, ["sh", "-c", script, "backup", *arguments], timeout)

    arguments = f"/etc/ovn/{scratch}", file, database.value, database.schema
    result = run_script(_BACKUP_SCRIPT, *arguments, "")
    if result.code in _OUT_OF_MEMORY:
        streamed = run_script(_BACKUP_CLUSTERED, file, database.value)
        return _save_backup(api, container, database, path, streamed, is_clustered=True)
    if result.verdict is ExecOutcome.NONZERO and can_block_server():
        dumped = run_script(_BACKUP_SCRIPT, *arguments, "block")
        result = dumped if dumped.ok else result  # The first error explains what is wrong with the file.
    return _save_backup(api, container, database, path, result, is_clustered=False)


def _save_backup(
    api: ApiServerClient,
    container: ContainerRef,
    database: Database,
    path: Path,
    result: ExecResult,
    *,
    is_clustered: bool,
) -> Reply:
    """Verify the output of a backup script, and write it to ``path``."""
    if not result.ok:
        return to_reply(result)
    header, _, body = result.stdout.partition(b"\n")
    try:
        content = base64.b64decode(body)
        content = gzip.decompress(content) if content.startswith(b"\x1f\x8b") else content
    except (ValueError, OSError, EOFError, zlib.error) as error:
        return Reply(1, f"the {database} backup from {container.pod} was corrupted in transit: {error}")
    fields = header.decode(errors="replace").split()
    if fields[:1] != [hashlib.sha256(content).hexdigest()] or (is_clustered and fields[-1] != str(len(content))):
        errors = result.stderr.decode(errors="replace").strip()
        return Reply(1, f"the {database} backup from {container.pod} failed checksum verification {errors}".rstrip())
    if is_clustered:
        content = backup_file.without_partial_record(content)
    try:
        write_private(path, content)
    except OSError as error:
        raise OvnswapError(
            f"cannot write the backup {path}: {error.strerror}",
            todo="free up space, or choose another directory with --backups",
        ) from None
    if damage := backup_file.find_damage(path, database):
        return Reply(1, f"the {database} backup from {container.pod} is unreadable: {damage}")
    if is_clustered and shutil.which("ovsdb-tool") is None:
        todo = f"install ovsdb-tool, then run: ovnswap convert {quote_path(path)} NEW_FILE"
        api.notify(f"warning: {path} is a clustered file, and was not verified -> {todo}")
    elif is_clustered and (error_text := backup_file.convert_to_standalone(path, int(fields[-2]))):
        return Reply(1, f"the {database} file from {container.pod} cannot be converted: {error_text}")
    return Reply(0, str(path))


def restore(api: ApiServerClient, container: ContainerRef, database: Database, path: Path) -> Reply:
    """Restore the backup ``path`` through the server of ``database``, which applies it in one transaction.

    Raises :class:`Inconclusive` if it is unknown whether the transaction was committed.
    """
    plain = path.read_bytes()
    socket = f"unix:/var/run/ovn/ovn{database}_db.sock"
    size = str(path.stat().st_size // 1024 + 1)
    for encoding, content in (("gzip", gzip.compress(plain)), ("plain", plain)):
        arguments = f"/etc/ovn/{COPY_DIRECTORY}", size, str(len(content)), socket, database.schema, encoding
        result = pod_exec.run(
            api, container, ["sh", "-c", _RESTORE_SCRIPT, "restore", *arguments], BACKUP_TIMEOUT, stdin=content
        )
        if result.code != NO_GUNZIP:
            break
    if result.is_outcome_unknown:
        why = "the restore is a single transaction, which may or may not have been committed"
        todo = "run ovnswap resume, then check the contents of the database"
        raise Inconclusive(f"restoring {database} through {container.pod}: {result.error}", why=why, todo=todo)
    return to_reply(result)


def restore_rows(api: ApiServerClient, container: ContainerRef, database: Database, transaction: bytes) -> Reply:
    """Send the transaction of a restore to the server of ``database``, and return its results as JSON.

    Raises :class:`Inconclusive` if it is unknown whether the transaction was committed.
    """
    command = ["sh", "-c", TRANSACT, "sh", f"/var/run/ovn/ovn{database}_db.sock", str(len(transaction))]
    result = pod_exec.run(api, container, command, BACKUP_TIMEOUT, stdin=transaction)
    if result.verdict is ExecOutcome.NOT_STARTED:
        raise StepFailed(
            f"exec failed in {container.pod}: {result.text}", why="no row was changed", todo="rerun this command"
        )
    if result.is_outcome_unknown:
        why = "the restore is a single transaction, which may or may not have been committed"
        todo = "run ovnswap resume, then check the contents of the database"
        raise Inconclusive(f"restoring {database} through {container.pod}: {result.error}", why=why, todo=todo)
    return to_reply(result)


def read_configuration(api: ApiServerClient, container: ContainerRef, database: Database) -> Mapping[str, str]:
    """Return the last Raft configuration in the server's file as full server ID -> address, or {} if it is unreadable.

    This is the current configuration unless a new leader truncated its entry (ovsdb/raft.c). It is used only to expand
    the four-digit server IDs in the leader's status.
    """
    result = run(api, container, "sh", "-c", _READ_SERVERS_SCRIPT, "servers", f"/etc/ovn/{database.file}")
    return parse_servers(result.text.rpartition("\n")[2]) if result.ok else {}


def parse_servers(text: str) -> dict[str, str]:
    """Parse ``"servers":{...}``, in which each value is either an address or an object that contains an address."""
    return {
        sid: address or json.loads(details).get("address", "")
        for sid, address, details in _SERVER_ENTRY_PATTERN.findall(text)
    }


def read_ovs_version(api: ApiServerClient, container: ContainerRef) -> str:
    """Return the OVS version of the pod's ovsdb-server, or "" if it cannot be determined."""
    match = re.search(r"\(Open vSwitch\) (\d+\.\d+\.\d+)", run(api, container, "ovsdb-server", "--version").text)
    return match[1] if match is not None else ""


def read_script_checksums(api: ApiServerClient, container: ContainerRef) -> dict[str, str] | None:
    """Return the checksums of the scripts in the pod's image, or None if they cannot be read."""
    result = pod_exec.run(api, container, CHECKSUM_COMMAND, APPCTL_TIMEOUT + EXEC_OVERHEAD)
    return parse_checksums("\n".join((result.stdout_text, result.stderr.decode(errors="replace"), result.error)))


def probe_from_containers(api: ApiServerClient, containers: Mapping[str, ContainerRef | None]) -> tuple[PortProbe, ...]:
    """Probe the ports between ``containers``, with one concurrent exec in each. The keys are the nodes' addresses."""
    command = ("sh", "-c", PROBE_SCRIPT, "client-ports", *containers)
    timeout = EXEC_OVERHEAD + MAX_SECONDS_PER_MEMBER * len(containers)
    jobs = {
        address: pod_exec.ExecJob(api, container, command, timeout)
        for address, container in containers.items()
        if container is not None
    }
    errors = dict.fromkeys(containers, "no ovn-central container is running")
    probes: list[PortProbe] = []
    for address, job in jobs.items():
        result = job.result()
        probes += filter(None, map(parse_probe, result.stdout_text.splitlines()))
        errors[address] = "the script printed no result" if result.ok else to_reply(result).text
    return add_missing_probes(probes, errors)


def reconnect(
    api: ApiServerClient, containers: Sequence[ContainerRef], addresses: Sequence[str], check_lock: Callable[[], None]
) -> Reply:
    """Run the command in ``containers``, and report those in which it keeps failing."""
    command = build_reconnect_command(addresses)
    pending = list(containers)
    for _ in range(_MAX_ATTEMPTS):
        jobs = _start_jobs(api, pending, command, check_lock)
        pending = [container for container, job in jobs if not job.result().ok]
    text = f"{len(containers) - len(pending)} of {len(containers)} running ovs-ovn pods list a surviving member"
    if pending:
        names = ", ".join(container.pod for container in pending[:_MAX_NAMED_PODS])
        if len(pending) > _MAX_NAMED_PODS:
            names += f" and {len(pending) - _MAX_NAMED_PODS} more"
        text += f"; NOT RECONNECTED until the rollout replaces them: {names}"
    return Reply(0, text)


def _start_jobs(
    api: ApiServerClient, containers: Sequence[ContainerRef], command: Sequence[str], check_lock: Callable[[], None]
) -> Iterator[tuple[ContainerRef, ExecJob]]:
    """Yield one job per container. The caller waits for each job, which limits the number of running jobs."""
    running: deque[tuple[ContainerRef, ExecJob]] = deque()
    for container in containers:
        if len(running) == _MAX_CONCURRENT_PODS:
            yield running.popleft()
        check_lock()
        running.append((container, pod_exec.ExecJob(api, container, command, APPCTL_TIMEOUT + EXEC_OVERHEAD)))
    yield from running

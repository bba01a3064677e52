"""Steps that restore a backup and keep the UUID of every row.

:class:`RestoreBackup` applies a small difference to the running database. For a large difference, :class:`StageBackup`
puts the backup on a node, and the steps of a recovery bootstrap a new cluster from it.
"""

import hashlib
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any, ClassVar, cast, override

from harness.cluster import CENTRAL, ClusterView, Database, Fact
from harness.cluster.backups.backup_file import (
    FORMAT_SUFFIXES,
    INSTALLATION_ID_OPTION,
    MAX_BACKUP_BYTES,
    check_readable,
    decompress,
    detect_compression,
)
from harness.cluster.backups.row_difference import DatabaseRows, RowComparison, RowDifference, read_rows
from harness.cluster.backups.scripts import NOT_SENT, REPLACE_ROWS, STAGE, as_one_line
from harness.cluster.backups.sources import select_sources
from harness.errors import Inconclusive, OvnswapError, Refused, StepFailed
from harness.executor import Capability, Executor, Reply, RowAccess
from harness.procedures.rules.base import Problem
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import PlanPhase, Step, require_node_arguments
from harness.procedures.steps.command_lines import CommentedCommand, CommentKind, StepCommand
from harness.procedures.steps.waits import sleep_for
from harness.util.quoting import clean, quote_path, word

_CONFLICT_ERRORS = ("constraint violation", "referential integrity violation")
"""The errors with which OVSDB rejects a restore that conflicts with a newer write. It has then changed nothing.

"duplicate uuid" is not among them. A server that loses leadership executes its pending transactions again, even if the
new leader commits them (``ovsdb_trigger_try`` in ovsdb/trigger.c).
"""

_MAX_COPIES = 3
"""How often an online restore copies the database before it gives up."""

_MAX_ATTEMPTS_PER_COPY = 30

_READ_BACK_DELAY = 2.0
"""The time that the followers get to apply the transaction, in seconds."""


def max_blocking_seconds(view: ClusterView, database: Database) -> float:
    """Return the time for which a transaction may block the servers of ``database``, which must have a leader.

    A leader sends a heartbeat after a third of the election timer, so followers tolerate a pause of two thirds. The
    limit is half of that, because the estimate may be too low.
    """
    leader = view.leader(database)
    assert leader is not None, "the caller has checked that there is a leader"
    return leader[1].election_timer / 1000 / 3


def compare_with_backup(
    executor: Executor, view: ClusterView, database: Database, file: str, digest: str
) -> RowDifference:
    """Copy the running database, and return its difference from the backup ``file`` with the checksum ``digest``.

    Raise :class:`Refused` if the backup is from another installation or has another schema, or if no member is known to
    have the current rows. Raise :class:`StepFailed` if no member can be copied.
    """
    return _copy_and_compare(executor, view, database, file, digest).summarize()


def _copy_and_compare(
    executor: Executor, view: ClusterView, database: Database, file: str, digest: str
) -> RowComparison:
    current, backup = _copy_rows(executor, view, database), _read_backup_rows(file, digest)
    _require_same_installation(view, file, backup.installation_id, current.installation_id)
    _require_same_schema(view, database, file, backup, current)
    return RowComparison(current, backup)


def _copy_rows(executor: Executor, view: ClusterView, database: Database) -> DatabaseRows:
    for node in select_sources(view, database):
        if (copy := executor.backup(database, node)).ok:
            return read_rows(Path(copy.text))
    raise StepFailed(f"failed to copy {database}: {copy.text}", why="no row was changed", todo="rerun this command")


@lru_cache(maxsize=1)
def _read_backup_rows(file: str, digest: str) -> DatabaseRows:
    """Read the backup once for all comparisons of a restore. ``digest`` only identifies the cached result."""
    return read_rows(Path(file))


def _require_same_installation(view: ClusterView, file: str, backup_id: str, current_id: str) -> None:
    if not backup_id or not current_id or backup_id == current_id:
        return
    set_identity = f"ovn-nbctl set NB_Global . options:{INSTALLATION_ID_OPTION}={word(backup_id)}"
    set_identity = command_lines.in_pod(view, command_lines.find_leader_pod_name(view, Database.NB), set_identity)
    raise Refused(
        f"{file} belongs to a different cluster: "
        f"its {INSTALLATION_ID_OPTION} is {backup_id}, but this cluster's is {current_id}",
        why="restoring it would replace this cluster's data",
        todo="use a backup of this cluster. If the databases were re-created after a total loss, ovn-northd "
        f"has generated a new {INSTALLATION_ID_OPTION}. In that case, "
        f"restore the old value: {set_identity}; then rerun this command",
    )


def _require_same_schema(
    view: ClusterView, database: Database, file: str, backup: DatabaseRows, current: DatabaseRows
) -> None:
    # The suggested conversion must use the running server's schema. The schema file that OVN installs has
    # ephemeral columns, which clustered databases lack.
    schema, socket = f"ovn-{database}.ovsschema", f"unix:/var/run/ovn/ovn{database}_db.sock"
    pod = next((pod.name for pod in view.pods_of(CENTRAL) if pod.ready), None) or command_lines.placeholder("POD")
    get = command_lines.in_pod(view, pod, f"ovsdb-client --no-leader-only get-schema {socket} {database.schema}")
    commands, plain = _build_decompression(file, detect_compression(Path(file)))
    conversion = f"ovsdb-tool convert {plain} {schema} {quote_path(f'{file}.converted')}"
    convert = " && ".join([*commands, command_lines.with_private_files(conversion)])
    todo = f"convert it: {get} >{schema} && {convert}, then restore the converted file"
    backup_version, current_version = backup.schema.get("version"), current.schema.get("version")
    if backup_version != current_version:
        seen = f"{file} has schema version {backup_version}, but {database} has {current_version}"
        raise Refused(seen, why="the backup was created by a different OVN release", todo=todo)
    if differing := sorted({name for name, _ in backup.describe_columns() ^ current.describe_columns()}):
        more = f" and {len(differing) - 1} more" if len(differing) > 1 else ""
        seen = f"{file} and {database} have the same schema version, but differ in {differing[0]}{more}"
        raise Refused(seen, why="the server would reject the backup", todo=todo)


def _build_decompression(file: str, program: str | None = None) -> tuple[list[str], str]:
    """Return the shell commands that decompress ``file`` if necessary, and the quoted path of the result.

    By default, the suffix selects ``program``, because a step's commands must be the same on every machine.
    """
    if program is None:
        program = FORMAT_SUFFIXES.get(Path(file).suffix, "")
    if not program:
        return [], quote_path(file)
    plain = quote_path(f"{file}.decompressed")
    # With -f, both programs copy a file that is not compressed despite its name.
    return [f"(umask 077; {program} -dcf {quote_path(file)} >{plain})"], plain


@contextmanager
def _open_unchanged_backup(file: str, digest: str) -> Iterator[Path]:
    """Yield the decompressed backup, if it is still the one that was verified when the plan was built."""
    with decompress(Path(file), MAX_BACKUP_BYTES) as plain:
        check_readable(plain)
        with plain.open("rb") as backup:
            current_digest = hashlib.file_digest(backup, "sha256").hexdigest()
        if current_digest != digest:
            raise Refused(
                f"{file} has changed since the plan was created",
                todo=f"generate the plan again: ovnswap plan restore {quote_path(file)}",
            )
        yield plain


@dataclass(frozen=True)
class CompareBackup(Step):
    """Check that the backup comes from this installation and has the database's schema, and report the difference."""

    database: Database
    file: str
    digest: str
    stored_as = ("CompareBackup", "database", "file", "digest")
    read_only: ClassVar[bool] = True
    heading = "compare the backup with the running {0.database}"
    done = "the backup and the database have the same mac_prefix, and you have compared their row counts"
    unseen = True

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        table = "NB_Global" if self.database is Database.NB else "SB_Global"
        query = f'["{self.database.schema}",{{"op":"select","table":"{table}","where":[],"columns":["options"]}}]'
        current = command_lines.run_on_leader(
            view, self.database, f"ovn-{self.database}ctl get {table} . options:mac_prefix"
        )
        decompression, plain = _build_decompression(self.file)
        commands = [f"ovsdb-tool query {plain} {word(query)}", current]
        if decompression:  # The step must fail if the decompressed file is incomplete.
            commands = [" && ".join([*decompression, *commands])]
        instruction = "check that this value matches the backup"
        return (*commands[:-1], CommentedCommand(commands[-1], instruction, CommentKind.INSTRUCTION))

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        if view.leader(self.database) is None:
            why = "a backup is restored through the leader"
            return Problem(
                f"{self.database} has no leader",
                why=why,
                todo="run ovnswap status and fix the problems it reports first",
            )
        return None

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        with _open_unchanged_backup(self.file, self.digest):
            if executor.name == "sim":
                return Reply(0, "skipped: the simulator has no real rows to compare")
        return Reply(0, str(compare_with_backup(executor, view, self.database, self.file, self.digest)))


@dataclass(frozen=True)
class RestoreBackup(Step):
    """Write the rows that differ from the backup to the running database, in a single transaction.

    Every row keeps its UUID, and equal rows are not touched. Rows that other clients create or delete after the step
    has copied the database stay that way. The step is refused if the transaction could cause an election.

    :class:`Refused` and :class:`StepFailed` mean that no row was changed. If the transaction may have been committed,
    the step never sends it again, and every failure is :class:`Inconclusive`.

    The printed command is ``ovsdb-client restore``, which instead re-creates every row with a new UUID.
    """

    database: Database
    file: str
    digest: str
    stored_as = ("RestoreBackup", "database", "file", "digest")
    heading = "restore {0.database} from the backup"
    undone = "run ovnswap plan restore FILE with the backup of {0.database} that this plan took earlier"
    done = "{0.database} contains the data from {0.file}"
    only_if = (
        "you accept that this command, unlike ovnswap apply, re-creates every row. That can interrupt the traffic of "
        "all pods, and causes elections from about 30 MiB. A plan with --offline avoids both"
    )
    unseen = True
    phase = PlanPhase.RECOVER

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        socket = f"unix:/var/run/ovn/ovn{self.database}_db.sock"
        restore = command_lines.in_pod(view, command_lines.find_leader_pod_name(view, self.database), "")
        restore = restore.replace("kubectl exec", "kubectl exec -i", 1).rstrip()
        _, plain = _build_decompression(self.file)
        arguments = f'{socket} {self.database.schema} "$(wc -c <{plain})"'
        return (f"{restore} sh -c {word(as_one_line(REPLACE_ROWS))} sh {arguments} <{plain}",)

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        return Problem(f"{self.database} has no leader") if view.leader(self.database) is None else None

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        leader = view.leader(self.database)
        assert leader is not None, "blocked() saw a leader in this view"
        with _open_unchanged_backup(self.file, self.digest) as plain:
            if Capability.REAL_ROWS not in executor.capabilities:
                self._require_response(executor.restore(self.database, leader[0], plain))
                return Reply(0, "restored: this backend cannot apply a difference, so it replaced all rows")
        limit = max_blocking_seconds(view, self.database)
        for _ in range(_MAX_COPIES):
            comparison, view = self._compare(executor, view)
            difference = comparison.summarize()
            if not difference.tables:
                return Reply(0, str(difference))
            if difference.blocking_seconds > limit:
                raise Refused(
                    f"the difference is too large for one transaction: {difference}",
                    why=f"blocking the servers for about {difference.blocking_seconds:.1f} s could cause an election",
                    todo=self._offline_advice,
                )
            node = (view.leader(self.database) or leader)[0]
            can_select = difference.blocking_seconds + comparison.select_seconds <= limit
            conflict, superseded = self._commit(executor, node, comparison, _MAX_ATTEMPTS_PER_COPY if can_select else 1)
            if not conflict:
                remark = self._verify(executor, leader[1].cluster_id, comparison, superseded)
                return Reply(0, f"restored: {difference}{remark}")
        raise StepFailed(
            f"{self.title}: another client kept making conflicting changes",
            why=f"the server rejected the transaction, so no row was changed; {conflict}",
            todo=f"rerun this command. If it fails again, {self._offline_advice}",
        )

    def _compare(self, executor: Executor, view: ClusterView) -> tuple[RowComparison, ClusterView]:
        """Return the differing rows and a new view, because a large copy takes minutes."""
        try:
            return _copy_and_compare(executor, view, self.database, self.file, self.digest), executor.view()
        except Refused, StepFailed:
            raise
        except OvnswapError as error:
            raise StepFailed(error.seen, why="no row was changed", todo=error.todo) from error

    def _commit(self, executor: Executor, node: str, comparison: RowComparison, attempts: int) -> tuple[str, set[str]]:
        """Commit the transaction. Return the conflict that prevented this or "", and the UUIDs of the omitted rows.

        A row cannot return if a client has taken its name since the copy. A rejected attempt reveals these rows, so the
        next one follows immediately. The first attempt does not read the names, because that scans whole tables.
        """
        superseded: set[str] = set()
        for attempt in range(attempts):
            transaction = comparison.build_transaction(superseded, select_keys=attempt > 0)
            results, conflict = self._send(executor, node, transaction)
            if not conflict:
                break
            found = comparison.find_superseded(results)
            if attempt > 0 and found <= superseded:
                break
            superseded |= found
        return conflict, superseded

    def _send(self, executor: Executor, node: str, transaction: bytes) -> tuple[list[Any], str]:
        """Return the results, and the conflict if the server rejected the transaction. Both cases have exit code 0."""
        try:
            reply = cast(RowAccess, executor).restore_rows(self.database, node, transaction)
        except Inconclusive as error:
            raise self._build_inconclusive(error.seen) from error
        if reply.code == NOT_SENT:
            raise Refused(reply.text, why="no row was changed", todo=self._offline_advice)
        self._require_response(reply)
        try:
            results = json.loads(reply.text)
            failure = next((result for result in results if result and "error" in result), None)
            if failure is None:
                return results, ""
            message = clean(f"{failure['error']}: {failure.get('details', '')}"[:300])
        except ValueError, TypeError:
            raise self._build_inconclusive(f"invalid response: {clean(reply.text[:200])}") from None
        if failure["error"] not in _CONFLICT_ERRORS:
            raise self._build_inconclusive(message)
        return results, message

    def _verify(
        self, executor: Executor, cluster_id: str | None, comparison: RowComparison, superseded: set[str]
    ) -> str:
        """Check that the servers serve the restored rows. Return a remark on those that other clients overrode."""
        why = "the leader acknowledged the transaction"
        try:
            sleep_for(executor, _READ_BACK_DELAY, "the followers to apply the transaction")
            view = executor.view()
            served = _copy_rows(executor, view, self.database)
        except OvnswapError as error:
            raise self._build_inconclusive(f"failed to verify the result: {error.seen}", why) from error
        if any(status.cluster_id != cluster_id for _, status in view.leaders(self.database)):
            raise self._build_inconclusive(f"the cluster ID of {self.database} changed during the restore", why)
        if not comparison.is_applied(served, superseded):
            why += ", so another client may have reverted it"
            raise self._build_inconclusive(f"{self.database} does not serve the restored rows", why)
        if unrestored := comparison.find_unrestored(served):
            return f"; newer writes override {len(unrestored)} of these rows, such as {unrestored[0]}"
        return ""

    @property
    def _offline_advice(self) -> str:
        return f"restore it while {CENTRAL} is stopped: ovnswap apply restore {quote_path(self.file)} --offline"

    def _require_response(self, reply: Reply) -> None:
        if not reply.ok:
            raise self._build_inconclusive(reply.text)

    def _build_inconclusive(self, problem: str, why: str = "") -> Inconclusive:
        return Inconclusive(
            f"{self.title}: {problem}",
            why=why or "the restore is a single transaction, so it was applied either completely or not at all",
            todo="run the remaining steps: ovnswap resume; "
            f"then check which rows still differ: ovnswap plan restore {quote_path(self.file)}",
        )


@dataclass(frozen=True)
class StageBackup(Step):
    """Store the backup as a clustered file next to the database on ``node``, from which :class:`FoundCluster` starts.

    The running server and its file are not affected.
    """

    database: Database
    file: str
    digest: str
    node: str
    directory: str
    stored_as = ("StageBackup", "database", "file", "digest", "node", "directory")
    heading = "copy the backup of {0.database} to {0.node}"
    undone = "delete {0.directory}/{0.staged_name} on {0.node}"
    done = "{0.directory}/{0.staged_name} exists on {0.node}"
    on_node = True
    unseen = True
    phase = PlanPhase.PREPARE

    @property
    def staged_name(self) -> str:
        """The name of the file on the node. It identifies the backup, so that an interrupted restore can resume."""
        return f"ovnswap-restore-{self.database}-{self.digest[:12]}.db"

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        directory = word(self.directory) if view.knows(Fact.DIRECTORY) else command_lines.placeholder("DIRECTORY")
        _, file = _build_decompression(self.file)
        arguments = f'{directory} {self.database.file} {word(self.staged_name)} "$(wc -c <{file})"'
        where = (
            f"on {clean(self.node)}, in a container of the {CENTRAL} image with the database directory and the backup"
        )
        return (
            CommentedCommand(f"sh -c {word(as_one_line(STAGE))} sh {arguments} <{file}", where, CommentKind.LOCATION),
        )

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        with _open_unchanged_backup(self.file, self.digest) as plain:
            reply = executor.stage_backup(self.database, self.node, plain, self.staged_name)
        return self.accepted(reply, "fix this error, then rerun this command", "the step changes no database file")

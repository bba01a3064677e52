"""FILES-INTACT: restart a server only if it can start from its file.

A file can become damaged after the preflight checks. For example, a follower whose disk was full for a while looks
healthy again, but its file has a gap. Kube-OVN's start script replaces such a file with an empty one that has the same
server ID. The server then votes without its log, and it can elect itself if the leader's snapshot lists no other
member. Either can lose acknowledged writes.

A check that does not finish causes only a warning, because the other members keep their copies of the data, and a
restart is often needed to finish or roll back a change.

The check is not in ``Step.guards``. A step's action runs it as late as possible, after its leadership transfers.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.cluster import (
    DATABASES,
    ClusterView,
    Database,
    Pod,
    Report,
    health,
)
from harness.cluster.backups.scripts import FREE_MEMORY, as_one_line
from harness.cluster.file_checks import OTHER_CLUSTER, has_other_cluster_id
from harness.cluster.preflight import FILE_NOT_VERIFIED, Acceptance
from harness.errors import StepFailed
from harness.executor import Executor
from harness.procedures.rules.base import Precondition
from harness.procedures.rules.printed import (
    RuleCheck,
    format_test,
)
from harness.procedures.steps import command_lines
from harness.procedures.steps.waits import waiting_for
from harness.procedures.steps.warnings import report_warning

RULE = Precondition(
    "FILES-INTACT",
    "A rollout restarts a remaining member, or a leadership transfer risks a restart, only if that member's database "
    "files are intact.",
    apply="Runs ovsdb-tool check-cluster at the start, and before each restart or transfer that can cause one.",
    guide="Checks the files at the start, and shows the check before each restart or transfer that can cause one.",
    script="Runs ovsdb-tool check-cluster at the start, and before each restart or transfer that can cause one.",
    commands="Run ovsdb-tool check-cluster before each restart or transfer that can cause one.",
    script_functions=(
        "damaged_file",
        "node_of",
        "unverified_file",
        "damaged_files",
        "damaged_leader",
        "damaged_leaders",
        "check_leader_files",
        "damaged_members",
    ),
)

_CHECK_FILES = rf"""{FREE_MEMORY}[ -z "$free" ] || {{ ulimit -c 0; ulimit -v "$((free * 3 / 4 + 1))"; }} 2>/dev/null;
for db in @DATABASES@; do
  for try in 1 2 3; do
    error=$(ovsdb-tool check-cluster "/etc/ovn/ovn${{db}}_db.db" 2>&1 >/dev/null) && code=0 && break;
    code=1;
    case $error in *"all logs are empty"*) code=0; break ;; esac;
  done;
  [ "$code" = 0 ] || {{ echo "$db: $error" | cut -c -300; exit 1; }};
done
"""
"""A script that verifies the database files in a pod.

The memory limit makes ovsdb-tool fail instead of triggering the OOM killer. A record that is being written looks
truncated, so a rejected file is checked again. A file with a snapshot and no log entries is valid.
"""


@dataclass(frozen=True)
class UnverifiedFile:
    """A member's file whose check did not finish."""

    node: str
    database: Database
    path: str
    cause: str

    @property
    def problem(self) -> str:
        return f"failed to verify the {self.database} file on {self.node}: {self.cause}"

    @property
    def acceptance(self) -> Acceptance:
        return Acceptance(FILE_NOT_VERIFIED, self.node)


def require_intact_files(executor: Executor, view: ClusterView, pod: Pod) -> None:
    """Raise :class:`StepFailed` if a running member in ``pod`` could not start from its file.

    Report a warning for each check that does not finish.
    """
    for file in check_files(executor, view, pod, DATABASES):
        warn_about(file)


def require_leader_files(executor: Executor, view: ClusterView, node: str) -> None:
    """Make the check of :func:`require_intact_files` before a transfer that can restart the leader on ``node``.

    A database from which the node was kicked is left out, because a repair may have renamed that file already.
    """
    if (pod := view.central_pod(node)) is None:
        return
    databases = [database for database in DATABASES if pod.address in health.member_hosts(view, database)]
    for file in check_files(executor, view, pod, databases):
        warn_about(file)


def is_member_report(report: Report) -> bool:
    return report.status is not None and report.status.is_member


def check_files(executor: Executor, view: ClusterView, pod: Pod, databases: Sequence[Database]) -> list[UnverifiedFile]:
    """Check the files of ``databases`` in ``pod``. Raise :class:`StepFailed` for damage, and return the unverified."""
    reports = [report for report in view.reports if report.node == pod.node and report.database in databases]
    for report in reports:
        if has_other_cluster_id(report.status):
            raise StepFailed(
                f"the {report.database} file on {report.node} {OTHER_CLUSTER}",
                why=f"its next restart can split {report.database}",
                todo="run ovnswap status, fix the problems it reports, then rerun this command",
            )
    errors: dict[Database, str] = {}
    unverified = []
    # Check both files before failing, because a full disk damages both.
    for report in filter(is_member_report, reports):
        database, node = report.database, report.node
        with waiting_for(f"the check of the {database} file on {node}"):
            error = executor.file_damage(database, node)
        if error:
            errors[database] = error
        elif error is None:
            cause = executor.last_file_check_error(database, node) or "the check did not finish"
            unverified.append(UnverifiedFile(node, database, f"{view.directory}/{database.file}", cause))
    if not errors:
        return unverified
    compactions = (f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}" for database in errors)
    commands = " and ".join(f"`{command_lines.in_pod(view, pod.name, command)}`" for command in compactions)
    raise StepFailed(
        "; ".join(f"the {database} file on {pod.node} is damaged: {error}" for database, error in errors.items()),
        why="the server runs from memory, and its next restart could lose acknowledged writes",
        todo=f"make the server rewrite its file with {commands}, then rerun this command",
    )


def warn_about(file: UnverifiedFile) -> None:
    report_warning(
        f"{file.problem} (if the file is damaged, a restart can lose acknowledged writes) -> copy {file.path} to a "
        "machine with enough free memory, and run ovsdb-tool check-cluster on the copy"
    )


def are_files_intact(view: ClusterView, pod: str, databases: Sequence[Database] = DATABASES) -> str:
    """Return a test that the files of ``databases`` in ``pod`` pass ``ovsdb-tool check-cluster``."""
    script = _CHECK_FILES.replace("@DATABASES@", " ".join(database.value for database in databases))
    return command_lines.in_pod(view, pod, f"sh -c '{as_one_line(script)}'")


def print_check(rule: Precondition, view: ClusterView, pod: Pod) -> RuleCheck:
    """Return the printed check of the files in ``pod``. It names ``rule``, because REMAINING-FILES uses it too."""
    return format_test(
        rule,
        are_files_intact(view, pod.name),
        f"check the database files on {pod.node}",
        f"the files on {pod.node} are damaged or could not be checked, so a restart could lose writes -> "
        f"run ovnswap check with the arguments of this plan, and see ovnswap explain {RULE.id}",
    )

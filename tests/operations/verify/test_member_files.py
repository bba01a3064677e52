"""``verify`` checks the database files of the members, and its advice fixes a damaged one."""

import json
import re
import shlex
from contextlib import ExitStack, closing

import pytest

from harness.cluster import DATABASES, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube import pod_exec
from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.runner.bootstrap_snapshots import compact_bootstrap_snapshots
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.operations.operators import Operators
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
APPLY = ("--yes", "--no-write-probe")
DAMAGED, CHECK = "file-check-failed", "MEMBER-FILES"


@pytest.fixture
def start(tmp_path, monkeypatch):
    with ExitStack() as labs:

        def start(members=3):
            spec = ClusterSpec(members=members, spares=1, versions=Versions((1, 34), "v1.15.8", "3.5.4"))
            lab = labs.enter_context(closing(Lab(spec, Tape(seed=23), since=0.0)))
            lab.sleep(60)
            return Operators(lab, tmp_path, monkeypatch)

        yield start


def damage_files(lab, count=1):
    """Fill the disks of ``count`` followers for a moment, one after the other. Return their nodes."""
    leaders = {lab.view().leader(database)[0] for database in DATABASES}
    nodes = [node.name for node in lab.view().labelled() if node.name not in leaders][:count]
    client = lab.client()
    client.start()
    for node in nodes:
        for kind in ("disk-full", "mend"):
            lab.inject(Fault(FaultKind(kind), (node,)))
            lab.sleep(8)
    client.stop()
    assert len(nodes) == count
    assert all(any(lab.file_damage(database, node) for database in DATABASES) for node in nodes)
    return nodes


def verify(operators):
    """Return the exit code and the checks, by ID."""
    result = operators.type("verify", "-o", "json")
    return result.exit_code, {check["id"]: check for check in json.loads(result.stdout)["checks"]}


def assert_verified(operators):
    code, checks = verify(operators)
    assert (code, checks[CHECK]["verdict"]) == (ExitCode.OK, "ok")
    assert operators.type("verify").stdout.startswith("healthy\n")
    members = operators.lab.view().labelled()
    assert not any(operators.lab.file_damage(database, node.name) for database in DATABASES for node in members)


def run_printed(operators, output, subcommand, *options):
    """Run the first ``ovnswap SUBCOMMAND`` in ``output`` with the printed arguments, and return its output."""
    arguments = shlex.split(re.search(rf"ovnswap ({subcommand} .*?--kubeconfig \S+?config)", output)[1])
    result = ovnswap(*arguments, *options, env={"XDG_STATE_HOME": str(operators.state)})
    assert result.exit_code == ExitCode.OK, result.output
    return result.stdout


def test_verify_passes_with_intact_files(start):
    assert_verified(start())


def test_verify_passes_after_printed_repair_of_damaged_member(start):
    operators = start()
    (node,) = damage_files(operators.lab)
    assert operators.type("status", "--exit-code").exit_code == ExitCode.OK, "only a file check finds the damage"
    code, checks = verify(operators)
    assert (code, checks[DAMAGED]["verdict"]) == (ExitCode.FAILED, "refused")
    assert node in checks[DAMAGED]["seen"]
    assert CHECK not in checks
    plan = run_printed(operators, operators.type("verify").stdout, "plan")
    run_printed(operators, plan, "apply", "--yes")
    assert_verified(operators)


@pytest.mark.parametrize(("members", "count"), [(2, 1), (3, 2)])
def test_verify_passes_after_printed_commands_if_quorum_needs_damaged_member(start, members, count):
    operators = start(members)
    nodes = damage_files(operators.lab, count)
    damaged = [
        (database, node) for database in DATABASES for node in nodes if operators.lab.file_damage(database, node)
    ]
    result = operators.type("verify")
    assert result.exit_code == ExitCode.FAILED
    commands = re.findall(r"(?m)^ +\d+\. (.*)$", result.stdout)
    assert len(commands) == 2 * len(damaged)
    for command in commands:
        assert run_command(operators.lab, command).code == 0, command
    assert_verified(operators)


def test_apply_does_not_vouch_for_files_that_were_damaged_after_last_restart(start):
    operators, damaged = start(), []
    compact_bootstrap_snapshots(operators.lab, operators.lab.view())  # A later compaction would rewrite the file.
    operators.before("set_aside", lambda: damaged or damaged.extend(damage_files(operators.lab)))
    result = operators.type("apply", "replace", C, "--with", D, *APPLY)
    assert (result.exit_code, len(damaged)) == (ExitCode.OK, 1), result.output
    (end,) = re.findall(r"(?m)^end: .*", result.stdout)
    assert "labels" in end
    assert "file" not in end
    code, checks = verify(operators)
    assert (code, checks["MEMBERS"]["verdict"], checks[DAMAGED]["verdict"]) == (ExitCode.FAILED, "ok", "refused")


def test_verify_advises_fixing_damage_before_resuming(start):
    operators = start()
    assert operators.type("apply", "add", D, *APPLY, "--until", "pause ovn-central").exit_code == ExitCode.STOPPED_SAFE
    damage_files(operators.lab, 2)
    code, checks = verify(operators)
    assert (code, checks["RUN"]["verdict"]) == (ExitCode.FAILED, "refused")
    assert any("ovsdb-server/compact" in command for command in checks[DAMAGED]["commands"])


@pytest.mark.parametrize(
    "failure",
    [
        ExecResult(ExecOutcome.NONZERO, 134, b"", b"virtual memory exhausted"),
        ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "403 Forbidden"),
    ],
    ids=["out of memory", "forbidden"],
)
def test_verify_warns_if_file_check_cannot_run(start, monkeypatch, failure):
    operators, original = start(), pod_exec.run
    pod = operators.lab.view().central_pod(B).name

    def run(api, container, command, *rest, **options):
        is_failing = container.pod == pod and CHECK_FILE_SCRIPT in command
        return failure if is_failing else original(api, container, command, *rest, **options)

    monkeypatch.setattr(pod_exec, "run", run)
    code, checks = verify(operators)
    assert (code, checks[CHECK]["verdict"], checks["file-not-verified"]["verdict"]) == (ExitCode.OK, "warn", "warn")
    assert B in checks[CHECK]["seen"]
    assert operators.type("verify").stdout.startswith(f"healthy as far as checked: {CHECK} ")


def test_files_of_stopped_member_do_not_count_as_checked(start):
    operators = start()
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
    operators.lab.sleep(60)
    code, checks = verify(operators)
    assert (code, checks[CHECK]["verdict"]) == (ExitCode.FAILED, "warn")
    assert C in checks[CHECK]["seen"]


def test_explain_knows_every_id_of_verify(start):
    for check_id in (*verify(start())[1], "MEMBERS"):
        assert ovnswap("explain", check_id).exit_code == ExitCode.OK, check_id

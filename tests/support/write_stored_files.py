"""Write one file of each kind that users store, to the current directory.

``record_release.py`` runs this script with the code and the test support of the release that it records.
"""

import json
import socket
from collections.abc import Iterator
from contextlib import chdir, closing, contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from harness import executors
from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.procedures.plan import load
from harness.procedures.steps import Backup
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.operations.operators import LEASE, Operators

OLD_NODE, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
RELEASES = Versions((1, 30), "v1.14.41", "3.5")
RELEASE_OPTIONS = [word for option in RELEASES.options().items() for word in option]
THREE_MEMBERS = ClusterSpec(members=3, spares=1, versions=RELEASES)
INTERRUPTED_RUNS = {"replace": ("replace", OLD_NODE, "--with", SPARE), "reconcile": ("remove", OLD_NODE, "--reconcile")}
"""The arguments of each run that is killed between the kicks from nb and sb."""
GATE = ("gate", "changed.json", "--against", "base.json", "--runs", "1", "--replays", "0", "--jobs", "1", "-o", "json")
"""The command that compares the two plans in the recorded project."""
OWN_PROCEDURE = """\
from harness import MemberChange
from harness.procedures.steps import Sleep


def remove(view, name, options):
    change = MemberChange(view, old=name, options=options)
    blocks = change.remove_member(), change.restart_central(), change.update_clients(), change.finish()
    return change.plan(change.start(), Sleep(1), *blocks)
"""
OWN_OPTIONS = ("--procedure", "stored_procedure:remove", "--yes")


def run(*arguments: str, exit_code: int = 0) -> str:
    result = ovnswap(*arguments)
    assert result.exit_code == exit_code, result.output
    return result.stdout


@contextmanager
def open_cluster(state: Path) -> Iterator[Operators]:
    """Provide a simulated cluster for ``--backend kube``. Its commands keep their run directories in ``state``."""
    with (
        closing(executors.create("sim", THREE_MEMBERS)) as lab,
        pytest.MonkeyPatch.context() as patch,
        TemporaryDirectory() as scratch,
    ):
        operators = Operators(lab, Path(scratch), patch)
        operators.state = state.absolute()
        yield operators


def interrupt_run(operators: Operators, name: str, arguments: tuple[str, ...]) -> None:
    """Apply ``arguments`` to the initial cluster of the run ``name``, and kill the command before its second kick."""
    if name == "reconcile":  # The record has the option only if there was something to reconcile.
        operators.lab.label_node(SPARE, *THREE_MEMBERS.label)
    operators.killed_at("from sb", "apply", *arguments, "--yes")


def write_lease(operators: Operators, path: Path) -> None:
    path.write_text(json.dumps(operators.lab.kube.store.get(*LEASE), indent=1), encoding="utf-8")


def write_runs() -> None:
    """Write the Lease and the run directory of each interrupted run, and of a finished one."""
    for name, arguments in INTERRUPTED_RUNS.items():
        with open_cluster(Path("runs", name)) as operators:
            interrupt_run(operators, name, arguments)
            write_lease(operators, operators.state / "lease.json")
    with open_cluster(Path("runs", "finished")) as operators:
        result = operators.type("apply", "remove", OLD_NODE, "--yes")
        assert result.exit_code == 0, result.output
        write_lease(operators, operators.state / "lease.json")


def write_resumed_run() -> None:
    """Write a user's procedure, and the Lease and run directories of a change that was stopped twice."""
    Path("stored_procedure.py").write_text(OWN_PROCEDURE, encoding="utf-8")
    with open_cluster(Path("runs", "resumed")) as operators:
        stop_own_procedure(operators)
        write_lease(operators, operators.state / "lease.json")


def stop_own_procedure(operators: Operators) -> None:
    for arguments in (("apply", "remove", OLD_NODE, "--until", "6"), ("resume", "--until", "9")):
        result = operators.type(*arguments, *OWN_OPTIONS)
        assert result.exit_code == ExitCode.STOPPED_SAFE, result.output


def write_backups() -> None:
    with TemporaryDirectory() as state, open_cluster(Path(state)) as operators:
        client = operators.lab.client()  # ovnswap refuses to back up an empty database.
        client.start()
        operators.lab.sleep(1)
        client.stop()
        result = operators.type("backup", "--backups", "backups")
        assert result.exit_code == 0, result.output


def write_cluster_file() -> None:
    """Write a cluster file, with the status and a YAML plan that the release derives from it."""
    with closing(executors.create("sim", THREE_MEMBERS)) as lab, TemporaryDirectory() as scratch:
        (tools := Path(scratch, "tools")).mkdir()
        Path("cluster.txt").write_text(create_fake_kubectl(lab, tools).collect().stdout, encoding="utf-8")
    run("status", "cluster.txt", "-o", "json", "-f", "status.json")
    run("plan", "remove", OLD_NODE, "cluster.txt", "-f", "plan.yaml")


def write_rehearsals() -> None:
    """Write a receipt for ``remove.json``, and a run whose replay command has a schedule."""
    with TemporaryDirectory() as report:
        run("rehearse", "remove.json", "--faults", "lost-answer", "--jobs", "1", "--report", report)
        Path("receipt.json").write_bytes(Path(report, "receipt.json").read_bytes())
    run("rehearse", "remove", OLD_NODE, "--replay-schedule", "tape/1; pct3 7", "-o", "json", "-f", "replay.json")


def write_replays() -> None:
    """Write the file from which ``ovnswap replay`` repeats a failed run of the gate."""
    with TemporaryDirectory() as report:
        run("gate", "documented-remove.json", *GATE[4:], "--report", report, exit_code=1)
        Path("replays.json").write_bytes(Path(report, "replays.json").read_bytes())


def write_project() -> None:
    """Write ``ovnswap.toml``, and an approval for a plan that has lost its backups."""
    with TemporaryDirectory() as scratch:
        run("init", scratch, *RELEASE_OPTIONS[:4])
        config = Path(scratch, "ovnswap.toml").read_text(encoding="utf-8")
    Path("project").mkdir()
    with chdir("project"):
        Path("ovnswap.toml").write_text(config, encoding="utf-8")
        run("plan", "remove", OLD_NODE, "--backend", "sim", "-f", "base.json")
        base = load(Path("base.json").read_text(encoding="utf-8"))
        changed = replace(base, steps=tuple(step for step in base.steps if not isinstance(step, Backup)))
        Path("changed.json").write_text(json.dumps(changed.as_dict(), indent=1), encoding="utf-8")
        digest = json.loads(run(*GATE, exit_code=1))["subjects"][0]["against"]["approvalDigest"]
        Path("gate-approvals.txt").write_text(f"{digest} reviewed\n", encoding="utf-8")
        run(*GATE)


if __name__ == "__main__":
    socket.gethostname = lambda: "operator-laptop"
    write_project()
    write_runs()
    write_resumed_run()
    write_backups()
    write_cluster_file()
    write_rehearsals()
    write_replays()

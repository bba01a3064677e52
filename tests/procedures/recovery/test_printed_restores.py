"""Run the commands that ovnswap prints if no server runs, or if no member has a usable database file."""

import re
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.sim.restored_rows import apply_restores
from tests.support.truth.printed_commands import (
    CENTRAL,
    YES,
    A,
    B,
    C,
    create_environment,
    find_kubectl_command,
    read_rows,
    run_printed,
)

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("release", "fault", "is_stopped"),
    [
        ("v1.12.28", FaultKind.NB_DAMAGED, False),
        ("v1.12.28", FaultKind.WIPE, True),
        ("v1.16.2", FaultKind.NB_DAMAGED, True),
        ("v1.16.2", FaultKind.WIPE, True),
    ],
)
def test_empty_bootstrap_and_restore_bring_back_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str, fault: FaultKind, is_stopped: bool
) -> None:
    """The pods of the old release crash-loop on a damaged file. Newer ones would bootstrap an empty nb themselves."""
    environment = create_environment(tmp_path, monkeypatch, release)
    lab, rows = environment.lab, read_rows(environment.lab)
    assert environment.run_cli("backup", "--backups", str(tmp_path / "saved")).code == ExitCode.OK
    if is_stopped:
        run_printed(lab, f"kubectl scale {CENTRAL} --replicas=0", "sleep 60")
    lab.inject(Fault(fault, (A, B, C)))
    if not is_stopped:
        lab.inject(Fault(FaultKind.CRASH, (A, B, C)))
        lab.sleep(45.0)
    *commands, restore = re.findall(r"(?m)^  \d+\. (.*)", environment.run_cli("apply", "recover", *YES).err)
    run_printed(lab, *commands)
    assert "ovnswap plan restore FILE" in restore
    (backup,) = tmp_path.glob(f"saved/*/*/{Database.NB.file}")
    for verb, options in (("plan", ()), ("apply", YES)):
        result = environment.run_cli(verb, "restore", str(backup), *options)
        assert result.code == ExitCode.OK, result.out + result.err
    lab.sleep(120.0)
    assert environment.problems() == []
    restored = apply_restores(lab.machines.require_machine(A).server(Database.NB).rows())
    assert rows[Database.NB]
    assert rows[Database.NB] <= set(restored)


def test_printed_scale_up_restarts_cluster_that_pasted_output_shows_at_zero(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment = create_environment(tmp_path, monkeypatch)
    lab, rows = environment.lab, read_rows(environment.lab)
    run_printed(lab, f"kubectl scale {CENTRAL} --replicas=0", "sleep 60")
    (tmp_path / "cluster.txt").write_text(environment.capture_output())
    error = environment.run_cli("status", str(tmp_path / "cluster.txt")).err
    run_printed(lab, find_kubectl_command(error), "sleep 300")
    assert environment.problems() == []
    assert all(rows[database] <= kept for database, kept in read_rows(lab).items())

"""The advice for a node that was removed manually, and that still has its database files."""

import json
import random
import re
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from tests.support.truth.console import run_on_node
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment
from tests.support.truth.faults import left_files

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(3, RESERVE_MACHINES, V1_17_6)
FIRST, SECOND, FORMER = SPEC.node_names()[:3]
YES = ("--yes", "--no-write-probe")


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CliEnvironment:
    environment = CliEnvironment(SPEC, 1, tmp_path, monkeypatch)
    client = environment.lab.client()
    client.start(skips_idle_writes=True)
    environment.lab.sleep(30.0)
    client.stop()
    assert left_files(environment, FORMER, random.Random(1))
    return environment


def diagnose_with_listing(environment: CliEnvironment) -> dict[str, dict]:
    """Return the findings, by ID, for pasted output that includes a listing of the former member's directory."""
    path, listing = environment.folder / "cluster.txt", run_on_node(environment.lab, FORMER, "ls /etc/origin/ovn").out
    path.write_text(f"{environment.capture_output()}$ ssh {FORMER} ls /etc/origin/ovn\n{listing}")
    findings = json.loads(environment.run_cli("status", str(path), "-o", "json").out)["findings"]
    return {finding["id"]: finding for finding in findings}


def test_directory_listing_leads_to_comparison_instead_of_moving_files(environment: CliEnvironment) -> None:
    commands = "\n".join(diagnose_with_listing(environment)["FILES"]["commands"])
    assert "ovnswap collect --node-files" in commands
    assert " mv " not in commands


def test_advice_keeps_rows_of_single_member_if_listed_files_are_outdated(environment: CliEnvironment) -> None:
    lab = environment.lab
    assert environment.run_cli("apply", "remove", SECOND, "--accept-stall", *YES).code == 0
    client = lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(30.0)
    client.stop()
    rows = {database: lab.rows(database, FIRST) for database in DATABASES}
    assert all(rows.values())
    advice = diagnose_with_listing(environment)["LAST-COPY"]["todo"]
    compare, keep = re.findall(r"ovnswap (apply recover [^.]+)", advice)
    assert keep in environment.run_cli(*compare.split(), *YES).err
    assert environment.run_cli(*keep.split(), *YES).code == 0
    assert not {"LAST-COPY", "FILES"} & set(diagnose_with_listing(environment))
    assert all(rows[database] <= lab.rows(database, FIRST) for database in DATABASES)


@pytest.mark.parametrize(
    "faults", [[FaultKind.WIPE], [FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED]], ids=["no files", "damaged files"]
)
def test_recovery_from_former_member_is_suggested_before_empty_databases(
    environment: CliEnvironment, faults: list[FaultKind]
) -> None:
    lab = environment.lab
    rows = {database: lab.rows(database, FIRST) for database in DATABASES}
    assert all(rows.values())
    lab.scale(CENTRAL, 0)
    lab.sleep(60.0)
    for kind in faults:
        lab.inject(Fault(kind, (FIRST, SECOND)))
    advice = environment.run_cli("apply", "recover", *YES).err.partition(" -> ")[2]
    assert advice.index("ovnswap plan recover --copy NODE") < advice.index("bootstrap empty databases")
    result = environment.run_cli("apply", "recover", "--copy", FORMER, *YES)
    assert result.code == 0, result.err
    assert all(rows[database] <= lab.rows(database, FORMER) for database in DATABASES)


def test_replacing_former_member_with_itself_suggests_adding_it(environment: CliEnvironment) -> None:
    result = environment.run_cli("plan", "replace", FORMER, "--with", FORMER)
    assert (result.code, result.err.strip().endswith(f"ovnswap plan add {FORMER}")) == (2, True), result.err
    assert environment.run_cli("plan", "add", FORMER, "--accept-stall").code == 0


def test_machine_with_only_copy_may_reboot_but_not_be_deleted(environment: CliEnvironment) -> None:
    lab = environment.lab
    lab.scale(CENTRAL, 0)
    lab.sleep(60.0)
    lab.inject(Fault(FaultKind.WIPE, (FIRST, SECOND)))
    lab.scale(CENTRAL, 2)
    lab.sleep(400.0)
    assert [lab.rows(database, FIRST) for database in DATABASES] == [frozenset()] * 2
    checks = json.loads(environment.run_cli("check", "stop", FORMER, "--permanent", "-o", "json").out)["checks"]
    assert [check["id"] for check in checks if check["verdict"] == "refused"] == ["LAST-COPY"]
    assert environment.run_cli("check", "stop", FORMER).code == 0

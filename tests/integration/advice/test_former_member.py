"""The advice for a node that was removed manually, and that still has its database files."""

from __future__ import annotations

import json
import random
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, DATABASES, Versions
from harness.cluster.spec import ClusterSpec
from tests.support.truth.console import run_on_node
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment
from tests.support.truth.faults import left_files

SPEC = ClusterSpec(3, RESERVE_MACHINES, Versions((1, 30), "v1.13.15", "3.5"))
FIRST, SECOND, FORMER = SPEC.node_names()[:3]


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CliEnvironment:
    environment = CliEnvironment(SPEC, 1, tmp_path, monkeypatch)
    client = environment.lab.client()
    client.start(sparing=True)
    environment.lab.sleep(30.0)
    client.stop()
    assert left_files(environment, FORMER, random.Random(1))
    return environment


def test_directory_listing_leads_to_comparison_instead_of_moving_files(environment: CliEnvironment) -> None:
    path, listing = environment.folder / "cluster.txt", run_on_node(environment.lab, FORMER, "ls /etc/origin/ovn").out
    path.write_text(f"{environment.capture_output()}$ ssh {FORMER} ls /etc/origin/ovn\n{listing}")
    findings = json.loads(environment.run_cli("status", str(path), "-o", "json").out)["findings"]
    (commands,) = ("\n".join(finding["commands"]) for finding in findings if finding["id"] == "FILES")
    assert "ovnswap collect --node-files" in commands
    assert " mv " not in commands


def test_recovery_from_former_member_is_suggested_before_empty_databases(environment: CliEnvironment) -> None:
    lab = environment.lab
    rows = {database: lab.rows(database, FIRST) for database in DATABASES}
    assert all(rows.values())
    lab.scale(CENTRAL, 0)
    lab.sleep(60.0)
    for node in (FIRST, SECOND):
        assert run_on_node(lab, node, "rm /etc/origin/ovn/ovn*").code == 0
    advice = environment.run_cli("plan", "recover").err.partition(" -> ")[2]
    assert advice.index("ovnswap plan recover --copy NODE") < advice.index("bootstrap empty databases")
    result = environment.run_cli("apply", "recover", "--copy", FORMER, "--yes", "--no-write-probe")
    assert result.code == 0, result.err
    assert all(rows[database] <= lab.rows(database, FORMER) for database in DATABASES)


def test_replacing_former_member_with_itself_suggests_adding_it(environment: CliEnvironment) -> None:
    result = environment.run_cli("plan", "replace", FORMER, "--with", FORMER)
    assert (result.code, result.err.strip().endswith(f"ovnswap plan add {FORMER}")) == (2, True), result.err
    assert environment.run_cli("plan", "add", FORMER, "--accept-stall").code == 0

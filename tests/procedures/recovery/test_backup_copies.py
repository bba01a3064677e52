"""Tests for listing and recovering from database copies that are not in use: set-aside files and backups."""

import json
import re
from dataclasses import replace

import pytest

from ci.pinned import V1_13_15, V1_17_6
from harness.cluster import Database
from harness.cluster.faults import FaultKind
from harness.cluster.spec import ClusterSpec
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment
from tests.support.truth.faults import FAULT_INJECTORS, inject

pytestmark = pytest.mark.slow

NB, YES = Database.NB, ("--yes", "--no-write-probe")
SPEC = ClusterSpec(3, RESERVE_MACHINES, V1_17_6)
A, B, C = NODES = SPEC.node_names()[:3]


@pytest.fixture
def environment(request, tmp_path, monkeypatch) -> CliEnvironment:
    return CliEnvironment(replace(SPEC, versions=getattr(request, "param", V1_17_6)), 1, tmp_path, monkeypatch)


def write_rows(environment: CliEnvironment) -> set[str]:
    client = environment.lab.client()
    client.start(skips_idle_writes=True)
    environment.lab.sleep(60.0)
    return set(client.stop().acknowledged(NB))


@pytest.mark.sampled("recoveries from a file", 2)
@pytest.mark.parametrize("killed", [0, *range(3, 12)])
def test_recover_can_use_renamed_old_database_file_although_cluster_has_leader(
    killed: int, environment: CliEnvironment
) -> None:
    """If ``killed`` is nonzero, the run is killed at the start of that step and then resumed."""
    lab, earlier_rows = environment.lab, write_rows(environment)
    leader, status = lab.view().leader(NB)
    node = next(member for member in lab.view().labelled()[1:] if member.name != leader)
    lab.kick(NB, leader, status.entry_at(node.address)[0].sid4)
    lab.sleep(30.0)
    assert environment.run_cli("apply", "repair", node.name, *YES).code == 0
    newer = write_rows(environment)
    (name,) = re.findall(rf"(?m)^({node.name}/ovnnb_db\.db\.aside-\S+)", environment.run_cli("status", "-v").out)
    unknown_file_result = environment.run_cli("apply", "recover", "--copy", f"{node.name}/other", *YES)
    assert unknown_file_result.code == 2
    assert name.partition("/")[2] in unknown_file_result.err
    if killed:
        assert environment.run_until_killed(killed, "apply", "recover", "--copy", name)
    result = environment.run_cli(*(["resume"] if killed else ["apply", "recover", "--copy", name]), *YES)
    assert result.code == 0, result.err
    assert not environment.problems()
    assert all(earlier_rows <= lab.rows(NB, member) and not newer & lab.rows(NB, member) for member in NODES)
    cluster = lab.view().cluster_id(NB)
    environment.run_cli("apply", "recover", "--copy", name, *YES)
    assert lab.view().cluster_id(NB) == cluster, "repeating the command should not rebuild the cluster again"


# Later releases restart two rival leaders, so the leader that the test selects could be that of either cluster.
@pytest.mark.parametrize("environment", [V1_13_15], ids=["v1.13.15"], indirect=True)
def test_recover_backs_up_second_cluster_and_later_suggests_that_backup_if_all_files_are_lost(
    environment: CliEnvironment,
) -> None:
    lab = environment.lab
    inject(environment, FaultKind.NODE_DOWN, B, C)
    FAULT_INJECTORS["wiped"](environment, A, None)
    lab.sleep(240.0)
    rows = write_rows(environment)
    inject(environment, FaultKind.NODE_UP, B, C)
    lab.sleep(120.0)
    result = environment.run_cli("apply", "recover", "--copy", lab.view().leader(NB)[0], *YES)
    assert result.code == 0, result.err
    count, path = re.search(rf"backup: +(\d+) rows of nb from {A}, saved in (\S+)", result.out).groups()
    assert 0 < len(rows) <= int(count) <= len(rows) + 3, "the count may include up to 3 rows written by Kube-OVN"
    copies = json.loads(environment.run_cli("status", "-o", "json").out)["copies"]
    assert any(copy["name"].endswith(path) for copy in copies if copy["name"] and copy["database"] == "nb")
    FAULT_INJECTORS["scaled"](environment, A, None)
    lab.sleep(60.0)
    inject(environment, FaultKind.WIPE, B, C)
    inject(environment, FaultKind.NODE_DOWN, A)
    lab.sleep(60.0)
    assert re.search(r"\bnb\b[^/]*\S+ovnnb_db", environment.run_cli("apply", "recover", "--gone", A, *YES).err)

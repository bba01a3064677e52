"""A node whose files were not read may have the only copy, so no change drops it without the operator's consent."""

import json

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

FIRST, SECOND, HOLDER, SPARE = ClusterSpec(members=3, spares=1, versions=V1_17_6).node_names()
YES = ("--yes", "--no-write-probe")
REPLACE = ("apply", "replace", HOLDER, "--with", SPARE, *YES)


def inject(operators: Operators, kind: FaultKind, *nodes: str, wait: float = 0) -> None:
    for node in nodes:
        operators.lab.inject(Fault(kind, (node,)))
    operators.lab.sleep(wait)


def write_rows(operators: Operators) -> set[str]:
    """Write some rows, and let the pods age, so that their readiness could count as evidence."""
    client = operators.lab.client()
    client.start()
    operators.lab.sleep(10)
    rows = set(client.stop().acknowledged(Database.NB))
    operators.lab.sleep(150)
    assert rows
    return rows


def read_rows(operators: Operators) -> set[str]:
    return set(operators.lab.rows(Database.NB, operators.lab.view().leader(Database.NB)[0]))


def bootstrap_empty_cluster(operators: Operators) -> set[str]:
    """Leave the only copy on ``HOLDER``, which is down. Return its rows."""
    rows = write_rows(operators)
    inject(operators, FaultKind.NODE_DOWN, HOLDER, wait=5)
    inject(operators, FaultKind.WIPE, FIRST, SECOND)
    inject(operators, FaultKind.CRASH, FIRST, SECOND, wait=200)
    assert rows.isdisjoint(read_rows(operators))
    return rows


def read_first_finding(operators: Operators) -> dict:
    return json.loads(operators.type("status", "-o", "json").stdout)["findings"][0]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_replacement_of_only_copy_needs_option_that_names_node(operators: Operators, is_deleted: bool) -> None:
    bootstrap_empty_cluster(operators)
    name = operators.lab.view().node(HOLDER).address if is_deleted else HOLDER
    if is_deleted:
        operators.lab.delete_node(HOLDER)
        operators.lab.sleep(90)
    finding, replace = read_first_finding(operators), ("apply", "replace", name, "--with", SPARE, *YES)
    assert finding["id"] == "second-cluster"
    assert f"plan replace {name} --with {SPARE} --accept-finding file-not-verified:{name}" in finding["todo"]
    assert operators.type(*replace).exit_code == ExitCode.REFUSED
    assert operators.type("apply", "remove", name, "--accept-stall", "--reconcile", *YES).exit_code == ExitCode.REFUSED
    assert operators.type(*replace, "--accept-finding", f"file-not-verified:{FIRST}").exit_code == ExitCode.REFUSED
    result = operators.type(*replace, "--accept-finding", f"file-not-verified:{name}")
    assert result.exit_code == 0, result.output
    assert operators.type("status", "--exit-code").exit_code == 0


def test_starting_node_with_only_copy_leads_back_to_its_rows(operators: Operators) -> None:
    rows = bootstrap_empty_cluster(operators)
    inject(operators, FaultKind.NODE_UP, HOLDER, wait=90)
    assert f"recover --copy {HOLDER}" in read_first_finding(operators)["todo"]
    assert operators.type("apply", "recover", "--copy", HOLDER, *YES).exit_code == 0
    assert rows <= read_rows(operators)


@pytest.mark.parametrize("has_pod", [False, True])
def test_replacement_is_refused_if_only_copy_is_on_ready_node_without_server(
    operators: Operators, has_pod: bool
) -> None:
    bootstrap_empty_cluster(operators)
    if not has_pod:
        operators.lab.label_node(HOLDER, operators.lab.label[0], None)
    inject(operators, FaultKind.NODE_UP, HOLDER, wait=60)
    if has_pod:
        inject(operators, FaultKind.PAUSE, HOLDER, wait=50)
    assert HOLDER not in dict(operators.lab.view().statuses(Database.NB))
    result = operators.type(*REPLACE)
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert "LAST-COPY" in result.output


@pytest.mark.parametrize("history", ["still a member", "kicked manually", "kicked by a killed run"])
def test_dead_node_is_replaced_without_option_if_cluster_has_its_data(operators: Operators, history: str) -> None:
    lab = operators.lab
    # Without aged pods, only the run's record can explain the missing member.
    rows = write_rows(operators) if history != "kicked by a killed run" else set()
    inject(operators, FaultKind.NODE_DOWN, HOLDER, wait=60)
    if history == "kicked manually":
        for database in DATABASES:
            leader, status = lab.view().leader(database)
            assert lab.kick(database, leader, status.entry_at(lab.view().node(HOLDER).address)[0].sid4).ok
        lab.sleep(20)
    elif history == "kicked by a killed run":
        operators.killed_at("unlabel", *REPLACE)
    is_member = bool(lab.view().leader(Database.NB)[1].entry_at(lab.view().node(HOLDER).address))
    assert is_member == (history == "still a member")
    result = operators.type(*REPLACE)
    assert result.exit_code == 0, result.output
    assert rows <= read_rows(operators)

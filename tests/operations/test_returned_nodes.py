"""A resumed recovery creates no second cluster and loses no rows if its lost nodes return after data was replaced."""

import pytest

from harness.cluster import DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from tests.support.cli import error_message
from tests.support.operations.operators import Operators
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C = names_of(3)
YES = ("--yes", "--no-write-probe")
RECOVER = ("apply", "recover", "--gone", A, "--gone", C, *YES)
Rows = dict[Database, set[str]]


def switch(operators: Operators, kind: FaultKind, *nodes: str) -> None:
    for node in nodes:
        operators.lab.inject(Fault(kind, (node,)))
    operators.lab.sleep(120)


def lose_quorum(operators: Operators, *, is_survivor_behind: bool) -> Rows:
    """Write rows, power off A and C, and return the acknowledged rows."""
    lab = operators.lab
    lab.choose_leader(A)
    if is_survivor_behind:
        lab.inject(Fault(FaultKind.PARTITION, (B,)))
    client = lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(20)
    history = client.stop()
    lab.sleep(5)
    rows = {database: set(history.acknowledged(database)) for database in DATABASES}
    for database in DATABASES:
        assert rows[database]
        assert (rows[database] <= lab.rows(database, B)) is not is_survivor_behind
    switch(operators, FaultKind.NODE_DOWN, A, C)
    lab.inject(Fault(FaultKind.HEAL, ()))
    return rows


def assert_one_cluster_has(operators: Operators, rows: Rows) -> None:
    operators.lab.sleep(60)
    view = operators.lab.view()
    assert health.all_problems(view) == []
    for database in DATABASES:
        ((leader, _),) = view.leaders(database)
        assert rows[database] <= operators.lab.rows(database, leader)


@pytest.mark.parametrize("returned", [(), (A,), (A, C)], ids=["none", "one", "both"])
def test_resume_finishes_rebuild_after_nb_was_replaced(operators: Operators, returned: tuple[str, ...]) -> None:
    rows = lose_quorum(operators, is_survivor_behind=False)
    operators.killed_at("bootstrap sb", *RECOVER)
    switch(operators, FaultKind.NODE_UP, *returned)
    result = operators.type("resume", *YES)
    assert result.exit_code == ExitCode.OK, result.output
    assert_one_cluster_has(operators, rows)


@pytest.mark.parametrize("returned", [(A,), (A, C)], ids=["one", "both"])
@pytest.mark.parametrize("step", ["bootstrap sb", "scale ovn-central"])
def test_resume_keeps_newer_rows_of_returned_node(operators: Operators, step: str, returned: tuple[str, ...]) -> None:
    rows = lose_quorum(operators, is_survivor_behind=True)
    operators.killed_at(step, *RECOVER)
    switch(operators, FaultKind.NODE_UP, *returned)
    result = operators.type("resume", *YES)
    assert result.exit_code == ExitCode.OK, result.output
    assert_one_cluster_has(operators, rows)


@pytest.mark.parametrize("copy", [A, B], ids=["returned", "survivor"])
def test_resume_asks_for_copy_if_new_cluster_runs_and_returned_node_is_ahead(operators: Operators, copy: str) -> None:
    rows = lose_quorum(operators, is_survivor_behind=True)
    operators.killed_at("reset", *RECOVER)
    switch(operators, FaultKind.NODE_UP, A, C)
    asked = operators.type("resume", *YES)
    assert asked.exit_code == ExitCode.USAGE, asked.output
    assert f"--copy {copy}" in error_message(asked)
    if copy == B:
        rows = {database: set(operators.lab.rows(database, B)) for database in DATABASES}
    result = operators.type("apply", "recover", "--copy", copy, *YES)
    assert result.exit_code == ExitCode.OK, result.output
    assert_one_cluster_has(operators, rows)

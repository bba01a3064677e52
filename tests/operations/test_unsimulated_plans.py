"""A plan that cannot be simulated starts only if the operator accepts the reason."""

import json
import re
import shlex
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster
from harness.cluster import CENTRAL
from harness.cluster.preflight import Acceptance, parse_acceptance
from harness.cluster.sizes import DatabaseSizes
from harness.errors import BadInput, ExitCode
from harness.operations.replan import replan
from harness.procedures.request import PlanRequest
from harness.rehearsal.durations import MAX_SIMULATED_MEMBERS, MAX_SIMULATED_MIB
from tests.support.cli import ovnswap
from tests.support.operations.operators import Operators
from tests.support.paths import TRANSCRIPTS_DIR
from tests.support.views import B

HUGE = DatabaseSizes(nb=30, sb=MAX_SIMULATED_MIB + 1)


def open_lab(**fields):
    return closing(create_cluster("sim", ClusterSpec(versions=V1_17_6, **fields)))


def with_size(view, mib):
    return replace(view, reports=tuple(replace(report, file_bytes=mib << 20) for report in view.reports))


def list_refusals(view, *accepted, has_started=False):
    view = replace(view, accepted=tuple(Acceptance("SIMULATION", limit) for limit in accepted))
    plan = replan(PlanRequest("guarded", "remove", B), None, view, lambda _node: None, has_started=has_started)
    return [check.id for check in plan.refusals]


@pytest.fixture(scope="module")
def view():
    with open_lab() as lab:
        return lab.view()


def test_huge_database_is_refused_unless_its_size_is_accepted(view):
    huge = with_size(view, HUGE.sb)

    assert list_refusals(huge) == list_refusals(huge, "cluster-state") == ["SIMULATION"]
    assert list_refusals(huge, "database-size") == []


def test_resumed_run_of_huge_database_needs_no_acceptance(view):
    assert list_refusals(with_size(view, HUGE.sb), has_started=True) == []


@pytest.mark.slow
def test_acceptance_does_not_cover_stall_that_was_simulated():
    with open_lab(sizes=DatabaseSizes(nb=30, sb=600)) as lab:
        assert list_refusals(lab.view(), "database-size") == ["SIMULATION"]


def test_guarded_plan_finishes_partial_change_without_acceptance_only_if_databases_are_small():
    with open_lab() as lab:
        lab.pause(CENTRAL)
        lab.label_node(B, lab.view().label[0], None)
        lab.sleep(5)
        partial = lab.view()

    assert list_refusals(partial) == []
    assert list_refusals(with_size(partial, 300)) == ["SIMULATION"]
    assert list_refusals(with_size(partial, 300), "cluster-state") == []


@pytest.mark.slow
def test_printed_option_turns_refusal_into_conditional_go(tmp_path, monkeypatch):
    with open_lab(sizes=HUGE) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        refused = operators.type("check", "remove", B, "-o", "json")
        (refusal,) = (check for check in json.loads(refused.stdout)["checks"] if check["verdict"] == "refused")
        option = shlex.split(refusal["todo"][refusal["todo"].index("--accept-finding") :])

        accepted = operators.type("check", "remove", B, *option)

    assert (refused.exit_code, refusal["id"], accepted.exit_code) == (ExitCode.REFUSED, "SIMULATION", ExitCode.OK)
    assert "not simulated" in " ".join(accepted.stdout.split("\n\n")[0].split())


@pytest.mark.slow
def test_too_many_members_are_refused_unless_accepted():
    with open_lab(members=MAX_SIMULATED_MEMBERS + 1) as lab:
        crowded = lab.view()

    assert (list_refusals(crowded), list_refusals(crowded, "member-count")) == (["SIMULATION"], [])


def test_acceptance_applies_to_cluster_file(tmp_path):
    text = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text()
    path = tmp_path / "cluster.txt"
    path.write_text(re.sub(r"\d+(?= \w{3} +\d+ \S+ ovnsb_db\.db\n)", str(HUGE.sb << 20), text))
    command = "plan", "remove", B, str(path)

    assert ovnswap(*command).exit_code == ExitCode.REFUSED
    assert ovnswap(*command, "--accept-finding", "SIMULATION:database-size").exit_code == ExitCode.OK


@pytest.mark.parametrize("value", ["SIMULATION", "SIMULATION:stall"])
def test_only_limits_of_simulator_can_be_accepted(value):
    with pytest.raises(BadInput):
        parse_acceptance(value)

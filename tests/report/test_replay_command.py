"""Tests that a replay command omits a stated setting only if ovnswap.toml gives the run the same value."""

from dataclasses import replace

import pytest

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.gate.scripts import SCRIPT_REQUEST
from harness.project.config import Statement
from harness.project.stated_cluster import StatedCluster
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.report.rehearsal.text import replay_command

STATED = Statement(kube_ovn="v1.15.24", kubernetes="1.33", ovs="3.5.4", members=4, arguments=("east",), stubs=("page",))
SPEC = ClusterSpec(members=4, spares=1, versions=Versions((1, 33), "v1.15.24", "3.5.4"))
ARGUMENTS = ReplayArguments("swap.sh", arguments=("east",), stubs=("page",))
DOWN, WIPE = ("node-loss", "n2"), ("wipe", "n3")


def list_options(stated: Statement = STATED, spec: ClusterSpec = SPEC, arguments: ReplayArguments = ARGUMENTS) -> str:
    case = Case(SCRIPT_REQUEST, spec, (PlannedFault.parse("1:before:crash@n1"),))
    options = StatedCluster("ovnswap.toml", stated).list_options()
    command = replay_command(case, replace(arguments, stated_options=options))
    return command.removeprefix("ovnswap rehearse swap.sh --as-is").replace(" --at 1:before:crash@n1", "").strip()


def test_replay_command_has_only_options_that_differ() -> None:
    assert list_options() == list_options(replace(STATED, max_stall=30)) == ""
    assert list_options(spec=replace(SPEC, members=3)) == "--members 3"
    assert list_options(replace(STATED, kubernetes="1.34")) == "--kubernetes 1.33 --kube-ovn v1.15.24 --ovs 3.5.4"
    assert list_options(arguments=replace(ARGUMENTS, arguments=("west",))) == "-- west"


def test_replay_command_keeps_order_of_initial_faults() -> None:
    stated = replace(STATED, down="n2")
    assert list_options(stated, replace(SPEC, begin=(WIPE, DOWN))) == "--initial-fault wipe@n3"
    assert list_options(stated, replace(SPEC, begin=(DOWN, WIPE))).count("--initial-fault") == 2


@pytest.mark.parametrize(
    ("stated", "arguments"),
    [
        pytest.param(STATED, replace(ARGUMENTS, arguments=()), id="arguments"),
        pytest.param(STATED, replace(ARGUMENTS, stubs=()), id="stub"),
        pytest.param(replace(STATED, down="n2"), ARGUMENTS, id="down"),
        pytest.param(replace(STATED, new_nodes=("n5",)), replace(ARGUMENTS, new_nodes=("n5", "n6")), id="new nodes"),
        pytest.param(replace(STATED, members=None), replace(ARGUMENTS, cluster_files=("a.txt",)), id="cluster file"),
    ],
)
def test_replay_command_ignores_file_that_would_change_run(stated: Statement, arguments: ReplayArguments) -> None:
    assert "--no-config --kubernetes 1.33" in list_options(stated, arguments=arguments)

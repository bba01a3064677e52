"""A node whose name looks like an IP address is treated like any other node."""

import json
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness import scenario
from harness.cluster import DATABASES, health, run_record
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, Refused
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.rollback import format_reverse_commands
from harness.procedures.diagnosis.advice_commands import pod_on
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RemoveChassis
from harness.rehearsal.rebind import initial_member_count
from tests.support.cli import ovnswap
from tests.support.operations.operators import LEASE, Operators

pytestmark = pytest.mark.slow

ADDRESSES = tuple(f"192.168.7.{number}" for number in range(21, 25))
PUBLIC_ADDRESSES = tuple(f"198.51.100.{number}" for number in range(41, 45))
YES = ("--yes", "--no-write-probe")


@pytest.fixture(params=[ADDRESSES, PUBLIC_ADDRESSES], ids=["own-address", "other-address"])
def names(request):
    return request.param


@pytest.fixture
def lab(names):
    spec = ClusterSpec(members=3, spares=1, versions=V1_16_2, nodes=tuple(zip(names, ADDRESSES, strict=True)))
    with closing(SimulatedExecutor(spec)) as lab:
        lab.sleep(30)
        yield lab


@pytest.fixture
def operators(lab, tmp_path, monkeypatch):
    return Operators(lab, tmp_path, monkeypatch)


def plan_change(lab, *arguments, **options):
    return build_plan(PlanRequest("guarded", *arguments, **options), lab.view(), lab.files)


def assert_members(lab, addresses):
    for database in DATABASES:
        assert set(health.member_hosts(lab.view(), database)) == set(addresses)


def test_unattended_removal_removes_node(lab, names, operators):
    result = operators.type("apply", "remove", names[1], "--unattended", *YES)
    assert result.exit_code == 0, result.output
    assert_members(lab, (ADDRESSES[0], ADDRESSES[2]))
    assert names[1] not in [node.name for node in lab.view().labelled()]


@pytest.mark.parametrize("is_old_record", [False, True])
def test_abort_rolls_back_replacement(lab, names, operators, is_old_record):
    stopped = operators.type("apply", "replace", names[1], "--with", names[3], *YES, "--until", "pause ovn-central")
    assert stopped.exit_code == ExitCode.STOPPED_SAFE, stopped.output
    assert "abort --rollback" in stopped.output
    if is_old_record:
        records = run_record.load(lab.kube.store.get(*LEASE)["metadata"]["annotations"][run_record.ANNOTATION])
        operators.edit_lock({"runs": run_record.dump(replace(item, is_named_by_address=False) for item in records)})
    assert "abort --rollback" in operators.type("status").output
    result = operators.type("abort", "--rollback", *YES)
    assert result.exit_code == 0, result.output
    assert_members(lab, ADDRESSES[:3])


def test_saved_plan_keeps_its_rollback_and_cluster_size(lab, names):
    for arguments in (("remove", names[1]), ("add", names[3]), ("replace", names[1], names[3])):
        saved = load(json.dumps(plan_change(lab, *arguments).as_dict()), "plan.json")
        assert format_reverse_commands(saved, "rollback.md")
        assert initial_member_count(saved) == 3


def test_member_without_node_has_no_rollback_and_keeps_stored_format(lab, names):
    scenario.power_off(lab, names[1])
    lab.delete_node(names[1])
    lab.sleep(120)
    plan = plan_change(lab, "remove", ADDRESSES[1])
    assert plan.as_dict()["old"] == {"node": ADDRESSES[1], "address": ADDRESSES[1]}
    assert not format_reverse_commands(plan, "rollback.md")


def test_status_advises_replacing_dead_node(lab, names, operators):
    scenario.power_off(lab, names[1])
    lab.sleep(400)
    assert f"replace {names[1]} --with" in " ".join(operators.type("status").output.split())


@pytest.mark.parametrize("verb", ["repair", "remove"])
def test_plan_resolves_name_to_address_of_its_node(lab, names, verb):
    lab.inject(Fault(FaultKind.WIPE, (names[1],)))
    lab.inject(Fault(FaultKind.CRASH, (names[1],)))
    lab.sleep(120)
    target = plan_change(lab, verb, names[1]).target
    assert (target.node, target.address) == (names[1], ADDRESSES[1])


def test_printed_commands_select_by_name_only_if_node_exists(lab, names):
    view = lab.view()
    assert f"spec.nodeName={names[3]}" in pod_on(view, names[3])
    assert "status.podIP=192.168.7.99" in pod_on(view, "192.168.7.99")
    assert "find Chassis" in RemoveChassis(names[1]).commands(view)[0]
    assert "find Encap" in RemoveChassis("192.168.7.99").commands(view)[0]


def test_resumed_removal_is_refused_if_recorded_address_names_another_node(lab, names):
    with pytest.raises(Refused, match=names[1]):
        plan_change(lab, "remove", "deleted-node", node_address=names[1])


def test_exported_script_passes_lint(operators, names, tmp_path):
    script = str(tmp_path / "plan.sh")
    assert operators.type("plan", "replace", names[1], "--with", names[3], "-f", script).exit_code == 0
    result = ovnswap("lint", script)
    assert result.exit_code == 0, result.output

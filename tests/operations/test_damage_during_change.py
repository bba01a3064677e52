"""Tests for a damaged file while NODE_IPS is longer than the member list, which prevents a rebuild since v1.16.18."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_15_39, V1_16_24, V1_17_6
from harness import ClusterSpec, Fault, FaultKind
from harness.cluster import health
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.runner import Runner
from tests.support.operations.operators import Operators
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
OPTIONS = ("--yes", "--no-write-probe")


def has_note(plan):
    return any("cannot rebuild" in note for note in plan.notes)


@pytest.mark.parametrize(
    ("verb", "members", "release", "expected"),
    [
        ("replace", 3, "v1.17.6", True),
        ("replace", 3, "v1.16.18", True),
        ("replace", 3, "v1.16.17", False),
        ("replace", 3, "v1.15.39", False),
        ("replace", 5, "v1.17.6", False),
        ("add", 3, "v1.17.6", True),
        ("add", 4, "v1.17.6", False),
        ("remove", 3, "v1.17.6", True),
        ("remove", 4, "v1.17.6", True),
        ("remove", 5, "v1.17.6", False),
    ],
)
def test_plan_states_whether_change_prevents_rebuild(verb, members, release, expected):
    view = healthy(members, 1).kube_ovn(release).view()
    spare = view.nodes[-1].name
    nodes = {"add": (spare,), "remove": (B,), "replace": (B, spare)}[verb]
    assert has_note(getattr(guarded, verb)(view, *nodes)) is expected


def damage(lab, node):
    """Damage a file, and wait until the liveness probe has restarted its container."""
    assert lab.inject(Fault(FaultKind.SB_TRUNCATED, (node,)))
    lab.sleep(300.0)
    assert lab.view().central_pod(node).restarts


@pytest.mark.slow
@pytest.mark.sampled("damage during a change", 5)
@pytest.mark.parametrize(("stop", "is_in_window"), [(9, False), (12, True), (16, False), (23, True), (26, False)])
@pytest.mark.parametrize("versions", [V1_17_6, V1_16_24, V1_15_39], ids=lambda versions: versions.kube_ovn)
def test_damaged_member_stays_down_only_with_four_addresses_and_three_members(versions, stop, is_in_window):
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=versions))) as lab:
        plan = guarded.replace(lab.view(), C, D)
        Runner(lab, replace(plan, steps=plan.steps[:stop])).run()
        damage(lab, B)
        assert lab.view().central_pod(B).ready is not (is_in_window and has_note(plan))


@pytest.mark.slow
@pytest.mark.sampled("damage during a change", 5)
@pytest.mark.parametrize("ending", [("resume",), ("abort", "--rollback")], ids=["resume", "rollback"])
@pytest.mark.parametrize("stop", [12, 23])
def test_repair_succeeds_during_stopped_replacement(stop, ending, tmp_path, monkeypatch):
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=V1_17_6))) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        operators.type("apply", "replace", C, "--with", D, *OPTIONS, "--until", str(stop))
        damage(lab, B)
        refused = operators.type("resume", *OPTIONS)
        assert refused.exit_code != ExitCode.OK
        assert f"repair {B}" in refused.output

        repaired = operators.type("apply", "repair", B, *OPTIONS)
        assert repaired.exit_code == ExitCode.OK, repaired.output
        assert "ovnswap resume" in repaired.output

        ended = operators.type(*ending, *OPTIONS)
        assert ended.exit_code == ExitCode.OK, ended.output
        view = lab.view()
        assert {view.name_at(host) for host in health.all_member_hosts(view)} == {A, B, D if "resume" in ending else C}

"""The building blocks are the phases of the guarded plan, and reject every combination that would be unsafe."""

import random
import re
from contextlib import closing
from dataclasses import replace

import pytest

from harness import ClusterSpec, MemberChange, Tape, create_cluster, scenario
from harness.cluster import CENTRAL, DATABASES, health
from harness.errors import ExitCode
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.procedures import guarded, steps
from harness.procedures.phases import list_phases
from harness.runner.runner import Runner
from tests.support.cli import ovnswap
from tests.support.paths import ROOT
from tests.support.views import A, C, D, healthy

IP_C = healthy(3).address(C)
VERBS = ("remove", "add", "replace")
ORDER = ("start", "join_member", "remove_member", "restart_central", "update_clients", "finish")
GUIDE = (ROOT / "docs" / "how-to" / "write-a-procedure.md").read_text(encoding="utf-8")
DOCUMENTED = re.search(r"(?s)`procs/team.py`:\n\n```python\n(.*?)```", GUIDE)[1]


def select_nodes(verb, old, new):
    return {"remove": {"old": old}, "add": {"new": new}, "replace": {"old": old, "new": new}}[verb]


def build_marked_plan(view, nodes, options=None):
    """Return a plan in which each block is followed by a command with the block's name."""
    change = MemberChange(view, **nodes, options=options)
    unused = {"join_member": "new" not in nodes, "remove_member": "old" not in nodes}
    parts = []
    for name in ORDER:
        if not unused.get(name):
            parts += [getattr(change, name)(), steps.RunCommand(name, ["true"])]
    return change.plan(*parts)


def list_steps_before(plan, name):
    return plan.steps[: plan.steps.index(steps.RunCommand(name, ["true"]))]


@pytest.mark.parametrize("members", [3, 5])
@pytest.mark.parametrize("verb", VERBS)
def test_blocks_have_guarded_steps_and_reach_their_results_on_every_release(verb, members):
    for versions in VERSION_PROFILES:
        spec = ClusterSpec(members=members, spares=1, versions=versions)
        with closing(create_cluster("sim", spec)) as cluster:
            view = cluster.view()
        nodes = select_nodes(verb, C, spec.node_names()[-1])

        plan, reference = build_marked_plan(view, nodes), getattr(guarded, verb)(view, *nodes.values())

        assert tuple(step for step in plan.steps if not isinstance(step, steps.RunCommand)) == reference.steps
        assert (plan.checks, plan.notes) == (reference.checks, reference.notes)
        assert all(step.read_only or isinstance(step, steps.Backup) for step in list_steps_before(plan, "start"))
        if plan.new:
            *_, last = until_join = list_steps_before(plan, "join_member")
            assert last == steps.AwaitVoter(plan.new.node, plan.new.address) or last.newcomer == plan.new.address
            assert not any(isinstance(step, steps.Remove) for step in until_join)
        if plan.old:
            removal = {steps.Unlabel(C, view.label[0]), *(steps.Remove(db, plan.old.address) for db in DATABASES)}
            assert removal <= set(list_steps_before(plan, "remove_member"))
        assert steps.ResumeRollout(CENTRAL) in list_steps_before(plan, "restart_central")
        assert steps.RestartOutdated("ovs-ovn") not in list_steps_before(plan, "restart_central")
        assert steps.RestartOutdated("ovs-ovn") in list_steps_before(plan, "update_clients")


@pytest.mark.parametrize("seed", range(9))
def test_blocks_keep_quorum_and_run_each_command_once(seed):
    choices = random.Random(seed)
    spec = ClusterSpec(members=choices.choice((3, 5)), spares=1, versions=choices.choice(VERSION_PROFILES))
    *members, spare = spec.node_names()
    nodes = select_nodes(VERBS[seed % 3], choices.choice(members), spare)
    with closing(create_cluster("sim", spec, Tape(seed=seed))) as cluster:
        plan = build_marked_plan(cluster.view(), nodes)

        outcome = scenario.swap(cluster, plan)

        scenario.assert_end(outcome)
        scenario.assert_quorum_never_lost(outcome)
        commands = [step.title for step in plan.steps if isinstance(step, steps.RunCommand)]
        assert [call.title for call in scenario.command_calls(cluster)] == commands
        expected = spec.members + ("new" in nodes) - ("old" in nodes)
        assert [len(health.member_hosts(cluster.view(), db)) for db in DATABASES] == [expected, expected]


def test_plan_notes_kick_of_dead_node_before_join():
    plan = build_marked_plan(healthy(3, 1).kill(C).view(), {"old": C, "new": D})

    assert steps.Remove("sb", IP_C) in list_steps_before(plan, "join_member")
    assert "is kicked during join_member()" in plan.notes[-1]


def test_options_reach_blocks():
    plan = build_marked_plan(healthy(3).view(), {"old": C}, guarded.PlanOptions(at_once=3))

    assert steps.RestartOutdated("ovs-ovn", 3) in plan.steps


@pytest.mark.parametrize(
    ("names", "message"),
    [
        (ORDER[1:], "start() is missing"),
        ((*ORDER[:4], "finish"), "update_clients() is missing"),
        ((*ORDER, "restart_central"), "restart_central() is repeated"),
        (("start", "remove_member", "join_member", *ORDER[3:]), "remove_member() cannot precede join_member()"),
    ],
)
def test_plan_rejects_wrong_sequence_of_blocks(names, message):
    change = MemberChange(healthy(3, 1).view(), old=C, new=D)

    with pytest.raises(ValueError, match=re.escape(message)):
        change.plan(*(getattr(change, name)() for name in names))


def plan_with_part(part, position):
    change = MemberChange(healthy(3, 1).view(), old=C, new=D)
    parts = [getattr(change, name)() for name in ORDER]
    return change.plan(*parts[:position], part, *parts[position:])


@pytest.mark.parametrize(
    ("part", "position", "message"),
    [
        (steps.Kick("nb", IP_C), 1, "Kick cannot be combined"),
        (steps.Scale(CENTRAL, 2), 6, "Scale cannot be combined"),
        (steps.DeletePod(C, IP_C), 2, "DeletePod cannot be combined"),
        (steps.DeletePods(CENTRAL), 6, "DeletePods cannot be combined"),
        (steps.RestartRollout("Deployment", CENTRAL), 5, "RestartRollout cannot be combined"),
        (steps.DrainNode(C, IP_C), 1, "DrainNode cannot precede finish()"),
        (steps.RemoveChassis(A), 6, "not the old node"),
        ([steps.Sleep(1)], 1, "unpack a list"),
        (MemberChange.finish, 1, "call it: finish("),
    ],
)
def test_plan_rejects_part_that_interferes(part, position, message):
    with pytest.raises(ValueError, match=re.escape(message)):
        plan_with_part(part, position)


@pytest.mark.parametrize(
    ("step", "position"),
    [(steps.Cordon(C), 0), (steps.Backup("nb"), 2), (steps.Sleep(5), 3), (steps.DrainNode(C, IP_C), 6)],
)
def test_plan_accepts_independent_step(step, position):
    assert any(planned is step for planned in plan_with_part(step, position).steps)


def test_change_rejects_missing_node_and_block_of_other_change():
    view = healthy(3, 1).view()
    removal = MemberChange(view, old=C)

    with pytest.raises(ValueError, match="no node to change"):
        MemberChange(view)
    with pytest.raises(ValueError, match="expected a node name, got Node"):
        MemberChange(view, old=view.node(C))
    with pytest.raises(ValueError, match="has no new="):
        removal.plan(*(getattr(removal, name)() for name in ORDER))
    with pytest.raises(ValueError, match="another MemberChange"):
        removal.plan(removal.start(), MemberChange(view, new=D).join_member())


def test_command_reports_misuse_with_its_location(tmp_path, monkeypatch):
    (tmp_path / "blocks_misused.py").write_text(DOCUMENTED.replace("change.update_clients(),", ""))
    monkeypatch.chdir(tmp_path)

    result = ovnswap("plan", "blocks_misused:replace", C, "--with", D, "--backend", "sim")

    assert result.exit_code == ExitCode.USAGE
    assert "update_clients() is missing at blocks_misused.py:7" in " ".join(result.stderr.split())


@pytest.mark.slow
@pytest.mark.parametrize("verb", VERBS)
def test_documented_procedure_passes_quick_gate(verb, tmp_path, monkeypatch):
    # The guide derives the other two verbs by omitting a node and its block.
    omitted = {
        "remove": r", new=new|, new\b|change\.join_member\(\),",
        "add": r"old=old, |\bold, |change\.remove_member\(\),",
        "replace": "^$",
    }
    code = re.sub(omitted[verb], "", DOCUMENTED).replace("def replace", f"def {verb}")
    (tmp_path / f"blocks_{verb}.py").write_text(code)
    monkeypatch.chdir(tmp_path)

    result = ovnswap("gate", f"blocks_{verb}:{verb}", "--depth", "quick", "--jobs", "1")

    assert result.exit_code == 0, result.output


@pytest.mark.parametrize("verb", VERBS)
def test_rest_of_plan_keeps_its_safe_points_and_phases_after_every_stop(verb):
    with closing(create_cluster("sim", ClusterSpec(members=3, spares=1), Tape(seed=5))) as lab:
        start = lab.view()
        plan = build_marked_plan(start, select_nodes(verb, C, D))
        plan = replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.RunCommand)))
        views = {}

        def record_view(progress):
            if progress.kind in ("done", "skipped"):
                views[progress.number] = lab.view()

        Runner(lab, plan, watch=record_view).run()

    safe_points = plan.find_safe_points(start)
    assert len(views) == len(plan.steps)
    for number in range(1, len(plan.steps)):
        rest = replace(plan, steps=plan.steps[number:], reviewed=plan)
        assert list_phases(rest) == list_phases(plan)[number:]
        if safe_points[number]:
            assert rest.find_safe_points(views[number]) == safe_points[number:], f"stopped after step {number}"

"""Tests that a failure names a documented bug or limit only if its events match it, and that the link exists."""

import re
from contextlib import closing

import pytest

from ci.pinned import V1_13_OVS_3_1
from fake_raft.messages import AddServerReply, AppendRequest, VoteRequest
from harness import Fault, FaultKind, create_cluster, scenario
from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import raft_address
from harness.cluster.runs.quorum import QuorumSample
from harness.cluster.spec import ClusterSpec
from harness.cluster.view import Versions
from harness.errors import ExitCode
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.runner.explain import known_issues
from harness.runner.explain.known_issues import (
    CHECKER_DELETED_DATABASE,
    CHECKER_STOPPED_MEMBER,
    DISK_LOST_BEFORE_KICK,
    LEADS_ALONE,
    LEFT_TOO_EARLY,
    OVERLAPPING_CHANGES,
    PRE_VOTE_COUNTED,
    SECOND_CLUSTER,
    STUCK_JOINING,
    KnownIssue,
    match_lost_disk,
)
from harness.tape import Edit, Tape
from tests.support.cli import ovnswap
from tests.support.paths import ROOT
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
NB = Database.NB
KNOWN_ISSUES = [value for value in vars(known_issues).values() if isinstance(value, KnownIssue)]


def create_lab(kube_ovn="v1.16.2", ovs="3.5.4", *, edits=(), **options):
    spec = ClusterSpec(versions=Versions((1, 36), kube_ovn, ovs), **options)
    return closing(create_cluster("sim", spec, tape=Tape(edits=edits)))


def list_named_issues(text):
    return [issue for issue in KNOWN_ISSUES if str(issue) in " ".join(text.split())]


@pytest.mark.parametrize(
    ("kind", "node", "downtime", "expected"),
    [
        (FaultKind.NB_DAMAGED, A, 40, [LEADS_ALONE]),
        (FaultKind.WIPE, A, 0, [SECOND_CLUSTER]),
        (FaultKind.WIPE, C, 0, []),
    ],
)
def test_failed_scenario_names_only_matching_issue(kind, node, downtime, expected):
    with create_lab() as cluster:
        with scenario.observe(cluster, settle=False) as observation:
            cluster.inject(Fault(FaultKind.NODE_DOWN if downtime else FaultKind.CRASH, (node,)))
            cluster.inject(Fault(kind, (node,)))
            cluster.sleep(downtime)
            cluster.inject(Fault(FaultKind.NODE_UP, (node,)))
            cluster.sleep(90)
        with pytest.raises(AssertionError) as raised:
            scenario.assert_end(observation.outcome)
    assert list_named_issues(str(raised.value)) == expected


@pytest.mark.slow
def test_rehearsal_names_limit_for_disk_lost_before_kick():
    spec = ClusterSpec(versions=Versions((1, 36), "v1.16.2", "3.5.4"))
    fault = PlannedFault.parse(f"11:tolerance=0:wipe@{B}")
    run = single_run.run(Case(PlanRequest("guarded", "remove", C), spec, (fault,)))
    assert list_named_issues("\n".join(run.explanation.lines())) == [DISK_LOST_BEFORE_KICK]


@pytest.mark.parametrize(
    ("at", "node", "expected"), [(5, B, None), (15, B, DISK_LOST_BEFORE_KICK), (15, C, None), (25, B, None)]
)
def test_limit_applies_only_between_stop_and_kick_of_old_member(at, node, expected):
    cluster = healthy(3)
    hosts = tuple(map(cluster.address, (A, B, C)))
    states = ((0, hosts, hosts), (10, hosts, hosts[:2]), (20, hosts[:2], hosts[:2]))
    samples = [QuorumSample(time, Database.NB, members, frozenset(running)) for time, members, running in states]
    faults = [(at, Fault(FaultKind.WIPE, (node,)))]
    evidence = {"departing": hosts[2], "had_lone_leader": False, "has_second_cluster": False}
    assert match_lost_disk(faults, samples, cluster.view(), **evidence) == expected


def inject(cluster, kind, *nodes):
    assert cluster.inject(Fault(kind, nodes))


def name_issues(cluster, drill):
    """Return the issues that the failure of ``drill`` names. A final mistake makes it fail on every release."""
    with scenario.observe(cluster, settle=False) as observation:
        drill(cluster)
        cluster.pause(CENTRAL)
    with pytest.raises(AssertionError) as raised:
        scenario.assert_end(observation.outcome)
    return list_named_issues(str(raised.value))


def drop_nb_messages(cluster, should_drop):
    """Drop each message of nb for whose source node, target node and type ``should_drop`` returns true."""
    names = {raft_address(node.address, NB.raft_port): node.name for node in cluster.view().nodes}
    cluster.machines.world.network.drop = lambda source, target, message: (
        source in names and should_drop(names[source], names[target], type(message))
    )


def get_server(cluster, node):
    return cluster.machines.find_by_name(node).server(NB)


def kick(cluster, node, *, via):
    assert cluster.kick(NB, via, raft_address(cluster.spec.address(node), NB.raft_port)).ok


def answer_pre_vote_after_restart(cluster):
    """Let C restart in a later term, and answer a pre-vote of B, whose log is behind."""
    drop_nb_messages(cluster, lambda _, target, kind: kind is VoteRequest or (kind is AppendRequest and target == B))
    cluster.sleep(3)
    assert cluster.move_leadership(NB, A).ok
    cluster.sleep(3)
    inject(cluster, FaultKind.CRASH, C)
    cluster.wait(lambda: get_server(cluster, C), 60, "the restart")
    drop_nb_messages(cluster, lambda source, _, kind: kind is VoteRequest and source != B)
    cluster.sleep(10)


def lose_reply_to_join(cluster):
    drop_nb_messages(cluster, lambda _source, _target, kind: kind is AddServerReply)
    cluster.label_node(D, *cluster.spec.label)
    cluster.scale(CENTRAL, 4)
    cluster.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(map(cluster.spec.address, (A, B, C, D))))
    cluster.sleep(60)


def join_while_partitioned(cluster):
    inject(cluster, FaultKind.NB_CUT, D)
    lose_reply_to_join(cluster)
    assert cluster.status(NB, D).status.status == "joining cluster"


def leave_while_member_is_down(cluster):
    inject(cluster, FaultKind.NODE_DOWN, C)
    get_server(cluster, B).leave()
    cluster.sleep(20)


def lose_leader_after_leave(cluster):
    leave_while_member_is_down(cluster)
    inject(cluster, FaultKind.NODE_DOWN, A)
    inject(cluster, FaultKind.NODE_UP, C)
    cluster.sleep(40)


def kick_on_successive_leaders(cluster):
    def should_drop(source, target, kind):
        is_rival = kind is VoteRequest and source != B
        return A in (source, target) or is_rival or (kind is not VoteRequest and target == C)

    drop_nb_messages(cluster, should_drop)
    kick(cluster, D, via=A)
    cluster.wait(lambda: get_server(cluster, B).is_leader, 60, "the second leader")
    kick(cluster, C, via=B)
    cluster.sleep(2)


def elect_first_leader_again(cluster):
    kick_on_successive_leaders(cluster)
    drop_nb_messages(cluster, lambda source, target, _: {source, target} not in ({A, C}, {B, D}))
    cluster.sleep(40)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("drill", "ovs", "members", "expected"),
    [
        (answer_pre_vote_after_restart, "3.5.2", 3, [PRE_VOTE_COUNTED]),
        (answer_pre_vote_after_restart, "3.5.3", 3, []),
        (lose_reply_to_join, "3.1.4", 3, [STUCK_JOINING]),
        (lose_reply_to_join, "3.1.5", 3, []),
        (join_while_partitioned, "3.1.4", 3, []),
        (lose_leader_after_leave, "3.5.0", 3, [LEFT_TOO_EARLY]),
        (lose_leader_after_leave, "3.5.1", 3, []),
        (leave_while_member_is_down, "3.5.0", 3, []),
        (elect_first_leader_again, "3.5.4", 4, [OVERLAPPING_CHANGES]),
        (kick_on_successive_leaders, "3.5.4", 4, []),
    ],
)
def test_scenario_names_ovs_bug_only_if_it_occurred(drill, ovs, members, expected):
    with create_lab("v1.13.15", ovs, members=members, spares=1) as cluster:
        assert name_issues(cluster, drill) == expected


def kick_before_updating_list(cluster):
    scenario.kick(cluster, C)
    cluster.sleep(30)


DELETING_RELEASES = [("v1.16.1", [CHECKER_DELETED_DATABASE]), ("v1.16.2", [])]


@pytest.mark.parametrize(("release", "expected"), DELETING_RELEASES)
def test_scenario_names_deletion_by_leader_checker(release, expected):
    with create_lab(release) as cluster:
        assert name_issues(cluster, kick_before_updating_list) == expected


def test_python_error_gets_no_known_issue():
    def fail_after_bug(cluster):
        kick_before_updating_list(cluster)
        raise KeyError

    with create_lab("v1.16.1") as cluster, pytest.raises(KeyError) as raised, scenario.observe(cluster):
        fail_after_bug(cluster)
    assert list_named_issues(*raised.value.__notes__) == []


@pytest.mark.parametrize(
    ("release", "is_member_down", "expected"),
    [("v1.16.2", True, [CHECKER_STOPPED_MEMBER]), ("v1.16.2", False, []), ("v1.16.3", True, [])],
)
def test_scenario_names_checker_exit_only_for_quorum_loss_that_it_caused(release, is_member_down, expected):
    with create_lab(release, edits=(Edit("kube: leader checker polls", 1, 10),)) as cluster:
        with scenario.observe(cluster, settle=False) as observation:
            if is_member_down:
                inject(cluster, FaultKind.NODE_DOWN, C)
            cluster.sleep(10)
            cluster.move_leadership(Database.SB, A)
            cluster.sleep(60)
            inject(cluster, FaultKind.NODE_DOWN, A, B)
        assert bool(observation.outcome.lab_events) is (release == "v1.16.2")
        with pytest.raises(AssertionError) as raised:
            scenario.assert_quorum_never_lost(observation.outcome)
    assert list_named_issues(str(raised.value)) == expected


@pytest.mark.parametrize("earlier_fault", [None, FaultKind.SLOW_START])
def test_explanation_of_checker_exit_includes_own_transfer(earlier_fault):
    with create_lab(edits=(Edit("kube: leader checker polls", 1, 10),)) as cluster:
        with scenario.observe(cluster, settle=False) as observation:
            if earlier_fault is not None:
                inject(cluster, earlier_fault, A)
            inject(cluster, FaultKind.NODE_DOWN, C)
            cluster.sleep(10)
            cluster.move_leadership(Database.SB, A)
            cluster.sleep(60)
        with pytest.raises(AssertionError) as raised:
            scenario.assert_quorum_never_lost(observation.outcome)
    assert "sb leader to transfer leadership" in str(raised.value)
    assert FaultKind.NODE_DOWN.value in str(raised.value)
    assert FaultKind.SLOW_START.value not in str(raised.value), "a slow start cannot stop a running server"


# -- Scripts and runbooks --

SPEC = ClusterSpec(versions=V1_13_OVS_3_1)
KICKS = "".join(f"kubectl ko {db} kick {raft_address(SPEC.address(C), db.raft_port)}\n" for db in Database)
REMOVAL = f"""\
kubectl label node {C} kube-ovn/role-
kubectl -n kube-system scale deployment ovn-central --replicas=2
kubectl -n kube-system set env deployment/ovn-central NODE_IPS={SPEC.address(A)},{SPEC.address(B)}
"""
EARLY_KICK = f"{KICKS}sleep 60\n{REMOVAL}"
FILES = {"remove.sh": f"#!/bin/bash\n{EARLY_KICK}", "remove.md": f"# Remove a node\n\n```bash\n{EARLY_KICK}```\n"}
ONE_RUN = ("--runs", "1", "--jobs", "1")


@pytest.mark.slow
@pytest.mark.parametrize(("release", "expected"), DELETING_RELEASES)
@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("form", ["text", "json"])
@pytest.mark.parametrize(
    "command",
    [("gate", "--replays", "0", *ONE_RUN), ("rehearse", "--as-is", *ONE_RUN), ("rehearse", "--as-is", "--seed", "1")],
)
def test_report_of_script_names_issue_and_still_fails(tmp_path, command, form, name, release, expected):
    (path := tmp_path / name).write_text(FILES[name])
    result = ovnswap(*command, str(path), "--kube-ovn", release, "--kubernetes", "1.36", "-o", form)
    assert (result.exit_code, list_named_issues(result.stdout)) == (ExitCode.FAILED, expected), result.output


@pytest.mark.slow
@pytest.mark.parametrize(("node", "expected"), [(A, [SECOND_CLUSTER]), (B, [])])
def test_rehearsal_of_script_names_consequence_of_lost_disk(tmp_path, node, expected):
    (path := tmp_path / "label.sh").write_text(f"#!/bin/bash\nkubectl label node {B} rack=two\nsleep 60\n")
    releases = ("--kube-ovn", "v1.13.15", "--kubernetes", "1.36")
    result = ovnswap("rehearse", "--as-is", str(path), *releases, "--at", f"1:after:wipe@{node}")
    assert (result.exit_code, list_named_issues(result.stdout)) == (ExitCode.FAILED, expected), result.output


@pytest.mark.parametrize(("is_removal", "expected"), [(True, [DISK_LOST_BEFORE_KICK]), (False, [])])
def test_departing_member_is_inferred_without_plan(is_removal, expected):
    def lose_disk_while_member_is_down(cluster):
        cluster.pause(CENTRAL)
        if is_removal:
            cluster.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(map(SPEC.address, (A, B))))
        scenario.power_off(cluster, C)
        inject(cluster, FaultKind.WIPE, B)
        inject(cluster, FaultKind.CRASH, B)
        cluster.sleep(30)

    with create_lab() as cluster:
        assert name_issues(cluster, lose_disk_while_member_is_down) == expected


@pytest.mark.parametrize("issue", KNOWN_ISSUES, ids=lambda issue: issue.link.partition("#")[2])
def test_known_issue_links_to_existing_section(issue):
    path, anchor = issue.link.split("#")
    headings = re.findall(r"(?m)^#+ (.*)", (ROOT / path).read_text())
    assert anchor in {heading.lower().replace(" ", "-") for heading in headings}

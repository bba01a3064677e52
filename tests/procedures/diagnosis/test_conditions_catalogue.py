"""Tests that each diagnosed condition is detected in isolation and is not confused with similar situations."""

import re
from dataclasses import replace
from types import ModuleType

import pytest

from harness.cli import suggestions
from harness.cli.suggestions import find_commands
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.advice.search import diagnose
from harness.procedures.diagnosis import CATALOGUE, Condition, advice_commands, conditions
from tests.support.diagnosis_cases import (
    NB,
    POSITIVE_CASES,
    SB,
    SIMILAR_CASES,
    A,
    B,
    C,
    kicked,
    with_last_contact,
    without_reports,
)
from tests.support.messages import mentions, numbers_in
from tests.support.views import healthy

BY_ID = {condition.id: condition for condition in CATALOGUE}


def findings(name: str) -> tuple[Check, ...]:
    return diagnose(*POSITIVE_CASES[name]())


@pytest.mark.parametrize("members", [1, 2, 3, 5])
def test_healthy_cluster_has_no_findings(members: int) -> None:
    assert diagnose(healthy(members, 1).view()) == ()


@pytest.mark.slow
@pytest.mark.parametrize("name", BY_ID)
def test_each_unhealthy_condition_produces_only_its_own_finding(name: str) -> None:
    checks = findings(name)
    # An incomplete or reverted change also causes drift.
    others = {"HALFWAY", "DRIFT"} if name in ("HALFWAY", "old-configuration") else set()
    others |= {"ALIVE"} if name == "controller-may-hang" else set()  # The hang needs a lost member.
    assert {check.id for check in checks} == {name, *others}, [check.seen for check in checks]
    for check in (finding for finding in checks if finding.id == name):
        assert (check.verdict == REFUSED) == BY_ID[name].blocks_plans
        assert check.why
        assert check.todo
        assert check.evidence or name in ("VERSION", "DRIFT", "HALFWAY", "PODS"), "the finding must cite evidence"


@pytest.mark.slow
@pytest.mark.parametrize("name", BY_ID)
def test_similar_situation_does_not_produce_wrong_finding(name: str) -> None:
    situation, instead = SIMILAR_CASES[name]
    checks = diagnose(*situation())
    assert {check.id for check in checks} == ({instead} if instead else set()), [check.seen for check in checks]


@pytest.mark.slow
@pytest.mark.parametrize("name", BY_ID)
def test_destructive_advice_never_targets_leader(name: str) -> None:
    view, _ = POSITIVE_CASES[name]()
    needed = {pair[0] for database in (*view._leader_cache,) if (pair := view.leader(database)) is not None}
    for check in findings(name):
        for command in (*check.commands, *re.findall(r"ovnswap \w+ (?:remove|replace) \S+", check.todo)):
            harmful = re.search(r"cluster/kick|delete pod|\bmv\b|\brm\b|(plan|apply) (remove|replace)", command)
            for node in needed if harmful else ():
                pod = view.central_pod(node)
                names = {node, *([pod.name] if pod is not None else [])}
                target = command.split()[-1]
                assert target not in names, command


@pytest.mark.parametrize("node", ["172.18.0.9", "nowhere"])
def test_kubectl_command_is_not_mistaken_for_ovnswap_command(node: str) -> None:
    """The node has no known pod, so the command looks it up. Cluster arguments must not be appended to it."""
    command = advice_commands.query_status(healthy(3).view(), NB, node)
    assert "--field-selector" in command
    assert suggestions.add_cluster_arguments(command) == command
    assert not list(find_commands(command))


@pytest.mark.parametrize(
    ("view", "databases"),
    [
        (lambda: kicked(kicked(healthy(3), B), C).view(), ["nb", "sb"]),
        (lambda: without_reports(healthy(3).half_removed(B).half_removed(C).view(), NB, B, C), ["nb"]),
    ],
    ids=["in both", "in one"],
)
def test_advice_keeps_files_if_responding_cluster_may_be_new(view, databases: list[str]) -> None:
    """The only responding server is a single-member cluster, so the two servers outside it may have the real data."""
    checks = diagnose(view())
    assert [(check.id, check.databases[0]) for check in checks] == [("second-cluster", name) for name in databases]
    for check in checks:
        assert mentions(check.seen, "new", A, B, C)
        assert check.forbids_all
        assert all("db-cid" in command for command in check.commands)


def test_isolated_server_does_not_imply_quorum_loss_if_others_were_not_queried() -> None:
    """The other members have Ready pods, so the queried server may be the only one that is partitioned."""
    alone = with_last_contact(healthy(3).leaderless(NB), A, sd64b=90_000, s4984=90_000)
    assert {check.id for check in diagnose(without_reports(alone.view(), NB, B, C))} == {"leader-not-asked"}


def test_quorum_advice_names_only_member_that_still_has_data() -> None:
    """One member has lost its files and is rejoining. The node of another member is down, but its pod was Ready."""
    cluster = healthy(3).leaderless(NB).leaderless(SB).put_node(C, ready=False)
    view = without_reports(without_reports(cluster.view(), NB, C), SB, C)
    rejoining = {
        "status": "joining cluster",
        "leader": "unknown",
        "cluster_id": None,
        "servers": (),
        "nickname": "9f9f",
    }
    reports = [
        replace(report, status=replace(report.status, server_id=f"9f9f{report.status.server_id[4:]}", **rejoining))
        if report.node == B and report.status is not None
        else report
        for report in view.reports
    ]
    checks = diagnose(replace(view, reports=tuple(reports)))
    assert len(checks) == 2, "nb and sb each have a finding"
    for check in checks:
        assert check.id == "majority-away"
        assert f"missing: {B}, {C}" in check.seen
        advice = check.todo.partition("ovnswap plan")[0]
        assert (mentions(advice, C), mentions(advice, B)) == (True, False)
        assert check.todo.endswith(f"ovnswap plan recover --gone {C}")


@pytest.mark.parametrize(("term", "elections"), [(9, []), (4213, [4206])])
def test_advice_for_isolated_candidate_suggests_waiting_only_if_term_is_low(term: int, elections: list[int]) -> None:
    cluster = healthy(3).tell(NB, C, role="candidate", leader="unknown", term=term)
    [check] = diagnose(cluster.view())
    assert numbers_in(check.todo) == [6641, 6642, 6643, 6644, *elections]
    assert mentions(check.todo.lower(), "wait") == (not elections)
    assert mentions(check.todo, "172.18.0.5", 6643)


def test_catalogue_has_unique_ids_and_test_cases_for_all_conditions() -> None:
    assert len(BY_ID) == len(CATALOGUE)
    modules = [module for module in vars(conditions).values() if isinstance(module, ModuleType)]
    defined = {value.id for module in modules for value in vars(module).values() if isinstance(value, Condition)}
    assert set(POSITIVE_CASES) == set(SIMILAR_CASES) == set(BY_ID) == defined

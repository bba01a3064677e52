"""Tests that a failure names a documented bug or limit only if its events match it, and that the link exists."""

import re
from contextlib import closing

import pytest

from harness import Fault, FaultKind, create_cluster, scenario
from harness.cluster import Database
from harness.cluster._runs.quorum import QuorumSample
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.runner._explain.known_issues import DISK_LOST_BEFORE_KICK, LEADS_ALONE, SECOND_CLUSTER, find_known_issue
from tests.support.cli import ovnswap
from tests.support.paths import ROOT
from tests.support.views import healthy, names_of

A, B, C = names_of(3)
KNOWN_ISSUES = (LEADS_ALONE, SECOND_CLUSTER, DISK_LOST_BEFORE_KICK)


def list_named_issues(text):
    return [issue for issue in KNOWN_ISSUES if issue in " ".join(text.split())]


@pytest.mark.parametrize(
    ("kind", "node", "downtime", "expected"),
    [
        (FaultKind.NB_DAMAGED, A, 40, [LEADS_ALONE]),
        (FaultKind.WIPE, A, 0, [SECOND_CLUSTER]),
        (FaultKind.WIPE, C, 0, []),
    ],
)
def test_failed_scenario_names_only_matching_issue(kind, node, downtime, expected):
    with closing(create_cluster("sim", ClusterSpec(versions=TODAY))) as cluster:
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
    releases = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.36")
    result = ovnswap("rehearse", "remove", C, *releases, "--at", f"11:tolerance=0:wipe@{B}")
    assert (result.exit_code, list_named_issues(result.output)) == (ExitCode.FAILED, [DISK_LOST_BEFORE_KICK])


@pytest.mark.parametrize(
    ("at", "node", "expected"), [(5, B, ""), (15, B, DISK_LOST_BEFORE_KICK), (15, C, ""), (25, B, "")]
)
def test_limit_applies_only_between_stop_and_kick_of_old_member(at, node, expected):
    cluster = healthy(3)
    hosts = tuple(map(cluster.address, (A, B, C)))
    states = ((0, hosts, hosts), (10, hosts, hosts[:2]), (20, hosts[:2], hosts[:2]))
    samples = [QuorumSample(time, Database.NB, members, frozenset(running)) for time, members, running in states]
    faults = [(at, Fault(FaultKind.WIPE, (node,)))]
    evidence = {"departing": hosts[2], "had_lone_leader": False, "has_second_cluster": False}
    assert find_known_issue(faults, samples, cluster.view(), **evidence) == expected


@pytest.mark.parametrize("issue", KNOWN_ISSUES)
def test_known_issue_links_to_existing_section(issue):
    path, anchor = re.search(r"\((docs/\S+)#(\S+)\)$", issue).groups()
    headings = re.findall(r"(?m)^#+ (.*)", (ROOT / path).read_text())
    assert anchor in {heading.lower().replace(" ", "-") for heading in headings}

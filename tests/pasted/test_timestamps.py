"""Tests for input from different points in time.

Newer output takes precedence. If the order is unknown, the less healthy state is used.
"""

import json
from dataclasses import replace
from datetime import datetime

import pytest

from harness.cluster import ClusterView, Database, MemberStatus, PeerConnection, ServerEntry, health
from harness.cluster.raft_status import render
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text, parse_timestamp
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from tests.support.messages import mentions
from tests.support.pasted.outputs import ADDRESSES, POD_TABLE, PODS, SB, SIDS, deployment, server

NB = Database.NB
A, B, C = ADDRESSES
SB_STATUS = SB.replace("(self) next_index=41", "(self) next_index=2")


def leader(node: str, *unresponsive: str, age_ms: int = 1_800_000, **changes: object) -> tuple[str, MemberStatus]:
    """Return the status of a leader on ``node`` that has lost contact with the other nodes given."""
    status = server(NB, node, node, **changes)
    lost = {SIDS[NB][name] for name in unresponsive}
    entries = [entry._replace(next_index=2) if entry.is_self else entry for entry in status.servers]
    entries = [entry._replace(last_msg_ms=age_ms) if entry.nickname in lost else entry for entry in entries]
    links = [entry for entry in status.connections if entry.nickname not in lost]
    links += [PeerConnection(name, outgoing=True, connected=False) for name in sorted(lost)]
    return node, replace(status, servers=tuple(entries), connections=tuple(links))


def follower(node: str, leader_node: str = A, **changes: object) -> tuple[str, MemberStatus]:
    return node, server(NB, node, leader_node, **changes)


def single_member_leader(node: str, **changes: object) -> tuple[str, MemberStatus]:
    """Return the status of a server that bootstrapped a new cluster with itself as the only member."""
    status = server(NB, node, node, **{"term": 1, "log_end": 3, "connections": (), **changes})
    return node, replace(status, servers=tuple(entry for entry in status.servers if entry.is_self))


def build_session(*responses: tuple[str, MemberStatus | str]) -> str:
    """Return a terminal session that queries the nb server on each given node, in order."""
    template = (
        "$ kubectl -n kube-system exec {} -- ovn-appctl -t /run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound\n{}"
    )
    return "".join(
        template.format(PODS[node], response if isinstance(response, str) else render(response))
        for node, response in responses
    )


def add_timestamps(hour: int, text: str) -> str:
    return "".join(f"2031-05-04T{hour:02}:00:00Z {line}\n" for line in text.splitlines())


def read_view(*texts: str) -> ClusterView:
    return read_cluster([Text(f"file {n}", text) for n, text in enumerate([POD_TABLE, *texts, SB_STATUS])]).view


CONNECTION_REFUSED = (B, 'ovn-appctl: cannot connect to "/run/ovn/ovnnb_db.ctl" (Connection refused)\n')
HEALTHY_LEADER = leader(A)
LEADER_WITHOUT_C = leader(A, C)
NEXT_TERM = {"term": 4, "log_end": 55}

HEALTHY_CASES = {
    "leader changed": [build_session(HEALTHY_LEADER, leader(B, **NEXT_TERM))],
    "leader changed, files in reverse order": [build_session(leader(B, **NEXT_TERM)), build_session(HEALTHY_LEADER)],
    "followers of the previous leader": [
        build_session(HEALTHY_LEADER, follower(B), follower(C), leader(B, **NEXT_TERM))
    ],
    "unresponsive member responds later": [build_session(LEADER_WITHOUT_C, follower(C))],
    "leader regains contact": [build_session(LEADER_WITHOUT_C, HEALTHY_LEADER)],
    "statuses without commands": [render(LEADER_WITHOUT_C[1]) + render(HEALTHY_LEADER[1])],
    "newer file listed first": [
        add_timestamps(12, build_session(HEALTHY_LEADER)),
        add_timestamps(11, build_session(LEADER_WITHOUT_C)),
    ],
    "timestamped log, newer part first": [
        add_timestamps(12, build_session(HEALTHY_LEADER)) + add_timestamps(11, build_session(LEADER_WITHOUT_C))
    ],
    "time from date command": [
        "$ date -u +%FT%TZ\n2031-05-04T12:00:00Z\n" + build_session(HEALTHY_LEADER),
        add_timestamps(11, build_session(LEADER_WITHOUT_C)),
    ],
    "stopped server is back": [build_session(CONNECTION_REFUSED, HEALTHY_LEADER)],
    "bootstrapped server has rejoined": [build_session(single_member_leader(C), HEALTHY_LEADER)],
}


@pytest.mark.parametrize("texts", HEALTHY_CASES.values(), ids=HEALTHY_CASES)
def test_resolved_problem_is_not_reported(texts: list[str]) -> None:
    view = read_view(*texts)
    assert health.problems(view, NB) == []
    assert health.live_hosts(view, NB) == {*ADDRESSES.values()}
    assert {check.id for check in diagnose(view)} <= {"storage-not-asked"}


LOST_MEMBER_CASES = {
    "responded earlier": [build_session(follower(C), LEADER_WITHOUT_C)],
    "order unknown": [build_session(follower(C)), build_session(LEADER_WITHOUT_C)],
    "order unknown, files reversed": [build_session(LEADER_WITHOUT_C), build_session(follower(C))],
    "one command queried every server": [
        f"pod/{PODS[A]} nb\n{render(LEADER_WITHOUT_C[1])}pod/{PODS[C]} nb\n{render(follower(C)[1])}"
    ],
    "conflicting leader statuses": [build_session(HEALTHY_LEADER), build_session(LEADER_WITHOUT_C)],
    "former leader": [build_session(leader(C, log_end=30), leader(A, C, **NEXT_TERM))],
    "former leader, order unknown": [build_session(leader(A, C, **NEXT_TERM)), build_session(leader(C, log_end=30))],
    "server has stopped": [build_session(HEALTHY_LEADER, (C, CONNECTION_REFUSED[1]))],
    "timestamped log, newer part first": [
        add_timestamps(12, build_session(LEADER_WITHOUT_C)) + add_timestamps(11, build_session(follower(C)))
    ],
    "bootstrapped own cluster": [build_session(leader(A, C, age_ms=64_000), single_member_leader(C))],
    "bootstrapped own cluster, then unresponsive": [build_session(single_member_leader(C), LEADER_WITHOUT_C)],
    "bootstrapped own cluster, separate files": [
        build_session(single_member_leader(C)),
        build_session(leader(A, C, term=1)),
    ],
    "bootstrapped own cluster, leader not queried": [build_session(follower(B), single_member_leader(C))],
}


@pytest.mark.parametrize("texts", LOST_MEMBER_CASES.values(), ids=LOST_MEMBER_CASES)
def test_member_that_stopped_participating_is_not_counted_as_alive(texts: list[str]) -> None:
    view = read_view(*texts)
    assert health.live_hosts(view, NB) == {ADDRESSES[A], ADDRESSES[B]}
    assert view.leader(NB)[0] == A
    refusals = {check.id for check in build_plan(PlanRequest("guarded", "remove", B), view, {}.get).refusals}
    assert "Q-STRICT" in refusals
    findings = {check.id: check for check in diagnose(view)}
    assert {"ALIVE", "starts-anew", "leader-not-asked"}.intersection(findings)
    assert all(ADDRESSES[B] not in check.hosts for check in findings.values()), (
        "no finding may name the healthy follower"
    )


def test_server_that_bootstrapped_own_cluster_is_diagnosed() -> None:
    for before in (LEADER_WITHOUT_C, leader(A, C, term=1)):
        [finding] = [
            check
            for check in diagnose(read_view(build_session(before, single_member_leader(C))))
            if check.id != "storage-not-asked"
        ]
        assert finding.id == "starts-anew"
        assert finding.hosts == (ADDRESSES[C],)
        assert mentions(finding.seen, A, "nb", "leader")
        assert finding.todo.endswith(f"ovnswap plan repair {C}")
        assert mentions(finding.todo.lower(), "wait")


def test_rebuilt_database_supersedes_old_one_despite_lower_term() -> None:
    """A new cluster starts again at term 1, with a short log."""
    ids = {"cluster_id": "77770000-1111-4222-8333-444455556666", "term": 2, "log_end": 9}
    node, status = leader(B, **ids)
    new = {sid: f"9{sid[1:]}" for sid in SIDS[NB].values()}
    text = render(status)
    for old, other in new.items():
        text = text.replace(old, other)
    view = read_view(build_session(HEALTHY_LEADER, follower(B), follower(C), (node, text)))
    assert view.leader(NB)[0] == B
    assert health.problems(view, NB) == []


def test_leader_status_from_before_membership_change_is_reported_as_outdated() -> None:
    """One member lost its disk and rejoined with a new server ID."""
    node, status = follower(C, log_end=42)
    joined = ServerEntry("dddd", "dddd", f"tcp:[{ADDRESSES[B]}]:6643")
    later = replace(
        status,
        servers=(*status.servers, joined),
        connections=(*status.connections, PeerConnection("dddd", outgoing=True)),
    )
    view = read_view(build_session(HEALTHY_LEADER, (node, later)))
    assert {check.id for check in diagnose(view)} - {"storage-not-asked"} == {"leader-not-asked", "GHOST"}
    assert {entry.sid4 for entry in health.members(view, NB)} == {*SIDS[NB].values(), "dddd"}


def test_later_timestamped_object_takes_precedence() -> None:
    def deployment_at(hour: int, address: str) -> str:
        item = {**deployment(), "metadata": {"name": "ovn-central", "namespace": "kube-system"}}
        return f"2031-05-04T{hour}:00:00Z\n" + json.dumps(item, indent=4).replace(ADDRESSES[C], address)

    view = read_view(deployment_at(12, ADDRESSES[C]), deployment_at(11, "10.44.0.99"), build_session(HEALTHY_LEADER))
    assert set(view.node_ips) == {*ADDRESSES.values()}


def test_storage_error_is_kept_after_server_becomes_unresponsive() -> None:
    view = read_view(build_session(follower(C, storage="ovsdb error: inconsistent data"), LEADER_WITHOUT_C))
    assert "inconsistent-data" in {check.id for check in diagnose(view)}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Sat Mar  7 01:00:00 PM UTC 2026", "2026-03-07T13:00:00Z"),
        ("Sat 07 Mar 2026 12:30:00 AM UTC", "2026-03-07T00:30:00Z"),
        ("Sat Mar  7 13:00:00 UTC 2026", "2026-03-07T13:00:00Z"),
    ],
)
def test_parse_timestamp_accepts_12_hour_and_24_hour_clocks(text: str, expected: str) -> None:
    assert parse_timestamp(text) == datetime.fromisoformat(expected).timestamp()

"""Fast regression tests for safety fixes that otherwise only long random runs would cover."""

import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, Database
from harness.cluster.database_copy import reason_to_keep_files
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.cluster.status_precedence import is_responsive
from harness.executor import LabExecutor
from harness.export.script import required_functions
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.last_copy_kept import refuse_last_copy
from harness.rehearsal.case import Case
from harness.rehearsal.verdict import Oracle, Verdict

SPEC = ClusterSpec(members=3, versions=V1_17_6)


@pytest.fixture
def cluster() -> Iterator[LabExecutor]:
    with closing(executors.create("sim", SPEC)) as lab:
        yield lab


@pytest.mark.parametrize(("available", "waits"), [(2, True), (3, False)])
def test_script_waits_for_min_ready_seconds_if_deployment_status_lags(available: int, waits: bool) -> None:
    """Just after a pod becomes Ready, neither readyReplicas nor availableReplicas counts it."""
    stubs = f"""
    central() {{ case $1 in *spec.replicas*) echo 3 ;; *) echo {available} ;; esac; }}
    sleep() {{ echo "$1"; }}
    """
    script = required_functions(["settle"]) + stubs + "settle"
    result = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True, timeout=60)
    assert result.stdout.split() == (["30"] if waits else [])


def test_follower_is_responsive_if_its_connection_has_no_server_id(cluster: LabExecutor) -> None:
    """A connection that was opened before the server joined keeps the ID 0000."""
    _, leader = cluster.view().leader(Database.NB)
    follower = next(entry for entry in leader.servers if entry.nickname != leader.nickname)
    others = tuple(link for link in leader.connections if link.nickname != follower.nickname)
    unnamed = tuple(link._replace(nickname="0000") for link in leader.connections if link not in others)
    assert is_responsive(replace(leader, connections=others + unnamed), follower)
    assert not is_responsive(replace(leader, connections=others), follower)


def test_file_is_not_treated_as_last_copy_just_because_view_is_outdated(cluster: LabExecutor) -> None:
    leader, _ = cluster.view().leader(Database.NB)
    node = next(name for name in SPEC.node_names() if name != leader)
    cluster.inject(Fault(FaultKind.PAUSE, (node,)))
    outdated_view = cluster.view()
    cluster.inject(Fault(FaultKind.RESUME, (node,)))
    client = cluster.client()
    client.start()
    cluster.sleep(20)
    client.stop()
    cluster.inject(Fault(FaultKind.CRASH, (node,)))  # Files are read only while their server is down.
    assert reason_to_keep_files(outdated_view, cluster.files, node, DATABASES)
    refuse_last_copy(cluster, outdated_view, node, DATABASES)


def test_refused_run_counts_as_stuck_if_followers_still_name_paused_leader(cluster: LabExecutor) -> None:
    request = PlanRequest("guarded", "remove", SPEC.node_names()[2])
    oracle = Oracle(Case(request, SPEC), cluster)
    client = cluster.client()
    client.start()
    cluster.sleep(10)
    history = client.stop()
    leader, _ = cluster.view().leader(Database.NB)
    cluster.inject(Fault(FaultKind.PAUSE, (leader,)))
    oracle.record_outcome("refused", "no leader", 0)
    verdict, reasons = oracle.verdict([True], history, lambda: build_plan(request, cluster.view(), cluster.files))
    assert verdict is Verdict.STUCK, reasons

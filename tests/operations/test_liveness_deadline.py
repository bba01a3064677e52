"""Tests for large databases under the probes of the current Kube-OVN releases: the time limit and the memory."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_15_39, V1_16_2, V1_16_24, V1_17_6
from harness import ClusterSpec, Fault, FaultKind
from harness.cluster import CENTRAL
from harness.cluster.costs import peak_memory_mib
from harness.cluster.liveness_probe import get_default_probe, read_liveness_probe
from harness.cluster.sizes import DatabaseSizes
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.procedures.diagnosis.conditions.size import detect_short_liveness_probe
from tests.support.operations.advised_commands import run_commands
from tests.support.views import names_of

*_, MEMBER, SPARE = names_of(4)


def create_lab(versions, sb_mib):
    spec = ClusterSpec(spares=1, versions=versions, sizes=DatabaseSizes(100, sb_mib), election_timer_ms=60_000)
    return closing(SimulatedExecutor(spec))


def count_restarts_of_new_pod(lab, *, joins):
    if joins:
        lab.inject(Fault(FaultKind.WIPE, (MEMBER,)))
    lab.delete_pod(lab.view().central_pod(MEMBER).name)
    lab.sleep(300.0)
    return lab.view().central_pod(MEMBER).restarts


@pytest.mark.parametrize("versions", [V1_15_39, V1_16_24, V1_17_6], ids=lambda versions: versions.kube_ovn)
def test_default_probe_is_that_of_lab(versions):
    with create_lab(versions, 100) as lab:
        assert lab.view().workload(CENTRAL).settings.liveness_probe == get_default_probe(versions.kube_ovn)


@pytest.mark.parametrize(
    ("versions", "sb_mib", "count"), [(V1_16_24, 400, 0), (V1_16_24, 600, 1), (V1_17_6, 600, 0), (V1_17_6, 1000, 1)]
)
@pytest.mark.parametrize("shows_probes", [True, False])
def test_warning_appears_if_start_takes_half_of_deadline(versions, sb_mib, count, shows_probes):
    with create_lab(versions, sb_mib) as lab:
        view = lab.view()
    if not shows_probes:
        view = replace(view, workloads=tuple(replace(workload, settings=None) for workload in view.workloads))
    warnings = list(detect_short_liveness_probe.detect(view))
    assert len(warnings) == count
    assert all(warning in guarded.add(view, SPARE).checks for warning in warnings)


def test_startup_probe_takes_precedence_over_liveness_probe():
    container = {"livenessProbe": {"periodSeconds": 15}, "startupProbe": {"periodSeconds": 5, "failureThreshold": 61}}
    probe = read_liveness_probe(container)
    assert (probe.field, probe.deadline) == ("startupProbe", 300)


@pytest.mark.slow
@pytest.mark.parametrize(("versions", "is_killed"), [(V1_16_24, True), (V1_16_2, False)])
def test_slow_join_is_killed_if_probe_checks_files(versions, is_killed):
    with create_lab(versions, 3000) as lab:
        assert bool(count_restarts_of_new_pod(lab, joins=True)) is is_killed


@pytest.mark.slow
@pytest.mark.parametrize("joins", [True, False])
def test_probe_advice_removes_warning_and_lets_pod_start(joins):
    with create_lab(V1_16_24, 3000) as lab:
        (warning,) = detect_short_liveness_probe.detect(lab.view())
        run_commands(lab, warning.commands)
        assert not list(detect_short_liveness_probe.detect(lab.view()))
        assert count_restarts_of_new_pod(lab, joins=joins) == 0
        assert lab.view().central_pod(MEMBER).ready


@pytest.mark.parametrize(("release", "expected"), [("v1.16.17", 2970), ("v1.16.18", 4970), ("", 4970)])
def test_peak_memory_includes_two_probes_if_they_read_files(release, expected):
    assert peak_memory_mib(DatabaseSizes(nb=10, sb=100), release) == expected

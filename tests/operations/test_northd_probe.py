"""A run raises ovn-northd's probe interval for a large database, and restores it however the run ends."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, Fault, FaultKind, create_cluster, run, scenario
from harness.cluster import CENTRAL, Database, northd, saved_fields
from harness.cluster.costs import expected_download_seconds
from harness.cluster.sizes import DatabaseSizes
from harness.errors import ExitCode
from harness.executor import Reply
from harness.procedures import guarded, steps
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.runner.northd_probe import ProbeOverride
from tests.support.operations.operators import Operators
from tests.support.views import A, B

REMOVE = ("apply", "remove", B, "--yes", "--max-stall", "600")


def open_lab(sb_mib=110):
    return closing(create_cluster("sim", ClusterSpec(versions=V1_17_6, sizes=DatabaseSizes(12, sb_mib))))


def read_state(lab):
    """Return the interval in nb, and the value that is saved in the annotation."""
    view = lab.view()
    reply = lab.read_northd_probe(view.leader(Database.NB)[0])
    assert reply.ok, reply.text
    return northd.parse_probe_interval(reply.text), view.workload(CENTRAL).saved.get(saved_fields.NORTHD_PROBE)


def create_override(lab):
    messages = []
    return ProbeOverride(ExecutorWrapper(lab), messages.append), messages


@pytest.mark.slow
def test_every_pod_of_run_restarts_with_interval_that_outlasts_download():
    with open_lab() as lab:
        intervals, download = [], expected_download_seconds(lab.view())

        def watch(progress):
            if progress.kind == "started" and isinstance(progress.step, steps.RollNextPod):
                intervals.append(read_state(lab)[0])

        run(lab, guarded.remove(lab.view(), B), watch=watch)

        assert 2 * northd.DEFAULT_PROBE_INTERVAL_MS < download * 1000 < min(intervals)
        assert read_state(lab) == (northd.DEFAULT_PROBE_INTERVAL_MS, None)


@pytest.mark.parametrize(("original", "saved"), [(2000, 2000), (None, 0)])
def test_later_run_restores_original_value_or_absence_of_option(original, saved):
    with open_lab() as lab:
        lab.set_northd_probe(A, original)
        create_override(lab)[0].raise_if_needed(lab.view())
        raised = read_state(lab)
        assert raised[0] > northd.DEFAULT_PROBE_INTERVAL_MS
        assert raised[1] == saved

        later, _ = create_override(lab)
        later.adopt(lab.view())
        later.raise_if_needed(lab.view())
        assert read_state(lab) == raised
        later.restore()

        assert read_state(lab) == (original, None)


@pytest.mark.parametrize(("sb_mib", "interval"), [(20, 5000), (110, 180_000), (110, 0)])
def test_interval_is_unchanged_if_it_is_long_enough(sb_mib, interval):
    with open_lab(sb_mib) as lab:
        lab.set_northd_probe(A, interval)
        override, messages = create_override(lab)

        override.raise_if_needed(lab.view())
        override.restore()

        assert (read_state(lab), messages) == ((interval, None), [])


def test_interval_is_raised_only_after_it_was_read(monkeypatch):
    with open_lab() as lab:
        override, messages = create_override(lab)
        with monkeypatch.context() as patch:
            patch.setattr(lab, "read_northd_probe", lambda _node: Reply(1, "timed out"))
            override.raise_if_needed(lab.view())
        assert (read_state(lab), len(messages)) == ((5000, None), 1)

        override.raise_if_needed(lab.view())

        assert read_state(lab)[0] > 5000


def test_annotation_remains_if_interval_cannot_be_restored(monkeypatch):
    with open_lab() as lab:
        override, messages = create_override(lab)
        override.raise_if_needed(lab.view())
        monkeypatch.setattr(lab, "set_northd_probe", lambda *_: Reply(1, "database connection failed"))

        override.restore()

        assert read_state(lab)[1] == 5000
        assert messages[-1].startswith("warning")


@pytest.mark.slow
def test_simulated_northd_notices_frozen_leader_later_with_longer_interval():
    def measure_stall(interval):
        with closing(create_cluster("sim", ClusterSpec(versions=V1_17_6))) as lab:
            lab.set_northd_probe(A, interval)
            lab.control_northd(A, *northd.REQUEUE)
            with scenario.observe(lab, settle=False) as observation:
                lab.sleep(5)
                lab.inject(Fault(FaultKind.NODE_DOWN, (A,)))
                lab.sleep(200)
            return observation.outcome.stall(Database.SB)

    assert measure_stall(5000) < 60 < measure_stall(40_000)


@pytest.mark.slow
@pytest.mark.parametrize("command", [("resume",), ("abort",), ("abort", "--rollback")], ids=" ".join)
def test_next_command_restores_interval_of_killed_run(command, tmp_path, monkeypatch):
    with open_lab() as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        operators.killed_at("pause ovn-central", *REMOVE)
        assert read_state(lab)[0] > read_state(lab)[1] == 5000

        result = operators.type(*command, "--yes")

        assert result.exit_code == ExitCode.OK, result.output
        assert read_state(lab) == (5000, None)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("original", [1500, None])
def test_override_changes_and_restores_option_on_real_server(original):
    with closing(create_cluster("ovsdb", ClusterSpec(members=1, versions=V1_17_6))) as lab:
        assert lab.set_northd_probe(A, original).ok
        view = lab.view()
        large = replace(view, reports=tuple(replace(report, file_bytes=400 << 20) for report in view.reports))
        override, _ = create_override(lab)

        override.raise_if_needed(large)
        assert read_state(lab)[0] > expected_download_seconds(large) * 1000

        override.restore()
        assert read_state(lab) == (original, None)

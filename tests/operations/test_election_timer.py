"""Tests that a run raises the election timer of a large database, and restores it however the run ends."""

import json
from contextlib import closing

import pytest

from harness.cluster import CENTRAL, Database, Versions
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executor import Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.runner import run
from harness.runner.election_timers import TimerOverride
from harness.tape import Tape
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow
OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD, "--with", NEW)


def create_lab(sb_mib=126, tape=None):
    # Since OVS 3.3, a leader sends heartbeats during a download, so a database of this size needs no longer timer.
    spec = ClusterSpec(spares=1, versions=Versions((1, 30), "v1.13.15", "3.1.5"), sizes=DatabaseSizes(10, sb_mib))
    return closing(SimulatedExecutor(spec, tape))


def timers(lab):
    """Return the timers of nb and sb on the leaders, and the number of values that are saved in annotations."""
    view = lab.view()
    saved = [name for name in view.workload(CENTRAL).saved if "timer" in name]
    return *(view.leader(database)[1].election_timer for database in Database), len(saved)


def replace_and_count_terms(lab):
    """Replace a node. Return the number of new terms in sb, and the longest timer of each database."""
    term, seen = lab.view().leader(Database.SB)[1].term, set()

    def watch(_progress):
        seen.update((db, status.election_timer) for db in Database for _, status in lab.view().statuses(db))

    run(lab, guarded.replace(lab.view(), OLD, NEW), watch=watch)
    longest = [max(timer for other, timer in seen if other is db) for db in Database]
    return lab.view().leader(Database.SB)[1].term - term, longest


def test_longer_timer_prevents_elections_during_replacement(monkeypatch):
    with create_lab() as lab:
        terms, (nb, sb) = replace_and_count_terms(lab)
        assert (nb, timers(lab)) == (5000, (5000, 5000, 0))
        assert sb > 15_000
    monkeypatch.setattr(TimerOverride, "raise_if_needed", lambda _self, view: view)
    with create_lab() as lab:
        assert replace_and_count_terms(lab)[0] > terms


def test_timer_is_unchanged_if_database_is_small_enough():
    with create_lab(sb_mib=20) as lab:
        assert replace_and_count_terms(lab)[1] == [5000, 5000]


@pytest.fixture
def operators(tmp_path, monkeypatch):
    with create_lab() as lab:
        yield Operators(lab, tmp_path, monkeypatch)


def test_stopped_run_restores_timer(operators):
    result = operators.type(*REPLACE, "--yes", "--until", "pause ovn-central")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert "raised the election timer of sb" in result.output
    assert timers(operators.lab) == (5000, 5000, 0)


@pytest.mark.parametrize(
    ("step", "command"),
    [
        ("scale ovn-central to 4", ("abort",)),
        ("from sb", ("abort", "--yes")),
        ("scale ovn-central to 4", ("abort", "--rollback", "--yes")),
        ("roll pod 3", ("resume", "--yes")),
        ("confirm addresses", ("resume", "--yes")),
    ],
    ids=["abort at safe point", "abort", "rollback", "resume", "nothing left to resume"],
)
def test_next_command_restores_timer_of_killed_run(operators, step, command):
    operators.killed_at(step, *REPLACE, "--yes")
    assert timers(operators.lab)[1] > 5000
    findings = json.loads(operators.type("status", "-o", "json").stdout)["findings"]
    assert "election-timer-overridden" in [finding["id"] for finding in findings]
    result = operators.type(*command)
    assert result.exit_code == ExitCode.OK, result.output
    assert timers(operators.lab) == (5000, 5000, 0)


@pytest.mark.parametrize("sb_mib", [20, 126])
def test_northd_handover_adds_no_transfers_of_sb(sb_mib, monkeypatch):
    def count_terms():
        terms = []
        for seed in range(4):
            with create_lab(sb_mib, Tape(seed=seed)) as lab:
                terms.append(replace_and_count_terms(lab)[0])
        return terms

    with_handover = count_terms()
    monkeypatch.setattr(SimulatedExecutor, "control_northd", lambda *_: Reply(1, "cannot connect"))
    assert with_handover == count_terms()

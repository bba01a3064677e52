"""Tests that shards and Dask workers together run the same cases as one process."""

import json
from collections import Counter

import pytest

from bench.first_failure.bugs import BUGS
from harness.errors import BadInput
from harness.gate.settings import CaseSelection, GateSettings, Shard
from harness.gate.stage_runner import StageRunner
from harness.gate.stages import build_plan_stages
from harness.gate.subject import built_in_subjects
from harness.rehearsal.depth import Depth
from tests.support.cli import error_of, ovnswap
from tests.support.gate import succeed

pytestmark = pytest.mark.slow

(SUBJECT,) = built_in_subjects("guarded:add", (2,))
FAULTS = ("crash", "lost-answer", "template")
ONE_CLUSTER = ("--members", "3", "--kubernetes", "1.36", "--kube-ovn", "v1.16.2", "--replays", "0", "-o", "json")


def list_cases(shard, **settings):
    selection, cases = CaseSelection(FAULTS, shard), []
    stages = build_plan_stages(SUBJECT, SUBJECT.select_clusters()[:2], selection=selection)
    runner = StageRunner(stages, GateSettings(budget=None, selection=selection, **settings), lambda *_: None, 0.0)
    runner.run_cases(lambda started: (cases.append(case) or succeed(case) for case in started))
    return cases, runner.result(SUBJECT, "")


def test_shards_run_each_case_once_and_only_repeat_first_run():
    (first, *others), whole = list_cases(Shard(), depth=Depth.FULL)
    shards = [list_cases(Shard(number, 3), depth=Depth.FULL) for number in (1, 2, 3)]
    assert all(cases[0] == first and len(cases) > len(others) // 4 for cases, _ in shards)
    assert Counter(case for cases, _ in shards for case in cases[1:]) == Counter(others)
    assert sum(result.coverage[1] for _, result in shards) == whole.coverage[1] == whole.coverage[0]


@pytest.mark.parametrize("text", ["0/4", "5/4", "1", "1/0", "a/b", "1/257", "", "１/４"])
def test_invalid_shard_is_rejected(text):
    assert "--shard" in error_of(ovnswap("gate", "guarded:add", "--shard", text), BadInput).seen


def test_unknown_fault_type_is_rejected():
    assert "crsh" in error_of(ovnswap("gate", "guarded:add", "--faults", "crash,crsh"), BadInput).seen


def count_failures(*arguments):
    result = ovnswap("gate", *arguments, *ONE_CLUSTER)
    (data,) = json.loads(result.stdout)["subjects"]
    return Counter({story["what"]: story["count"] for story in data["stories"]}), data


@pytest.fixture
def blind_restart(tmp_path):
    (bug,) = (bug for bug in BUGS if bug.name == "restart: no check")
    return str(tmp_path / bug.write(tmp_path)), "--faults", "restart", "--depth", "full"


def test_shards_find_same_failures_as_one_process(blind_restart):
    expected, _ = count_failures(*blind_restart, "--jobs", "1")
    shards = [count_failures(*blind_restart, "--jobs", "1", "--shard", f"{number}/2") for number in (1, 2)]
    assert expected
    assert sum((failures for failures, _ in shards), Counter()) == expected
    assert [data["shard"] for _, data in shards] == ["1/2", "2/2"]


@pytest.mark.needs_libraries
def test_dask_finds_same_failures_as_one_process(blind_restart):
    distributed = pytest.importorskip("distributed", reason="no Dask here: pip install 'ovnswap[cluster]'")
    plan = ("bench.first_failure.sources.plain:remove", "--faults", "operator-dies", "--runs", "12")
    script = (*blind_restart[:3], "--runs", "8")
    with distributed.LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address=None) as cluster:
        for arguments in (plan, script):
            expected, local = count_failures(*arguments, "--jobs", "1")
            failures, remote = count_failures(*arguments, "--dask", cluster.scheduler_address)
            assert failures == expected != Counter()
            assert [stage["tried"] for stage in remote["stages"]] == [stage["tried"] for stage in local["stages"]]


def test_gate_is_inconclusive_if_no_selected_fault_applies_to_script(blind_restart):
    result = ovnswap("gate", blind_restart[0], "--faults", "operator-dies", "--jobs", "1", *ONE_CLUSTER[:-2])
    assert (result.exit_code, "--faults" in result.stdout) == (7, True)

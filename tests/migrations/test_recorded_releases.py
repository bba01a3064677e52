"""Stored plans, exports, schedules and corpus files keep the releases that they were made for."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from harness import tape
from harness.cli.inputs.rehearsal_lab import find_recorded_releases
from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest
from harness.rehearsal import corpus
from harness.rehearsal.case import Case
from tests.support.cli import OLD_NODE, SIM, ovnswap
from tests.support.released_files import RELEASED_DIR

OLD = Versions((1, 20), "v1.13.15", "3.1")
CHOSEN = Versions((1, 28), "v1.14.0", "3.5")
OLD_PLAN = load((RELEASED_DIR / "49d622e" / "remove.json").read_text(encoding="utf-8"))


def test_plan_without_releases_gets_those_of_its_time() -> None:
    assert find_recorded_releases(OLD_PLAN, b"", None) == OLD


@pytest.mark.parametrize("releases", [CHOSEN, None])
def test_new_plan_is_not_mistaken_for_old_one(releases: Versions | None) -> None:
    assert load(json.dumps(replace(OLD_PLAN, lab=releases).as_dict())).lab == releases


@pytest.mark.parametrize("path", ["49d622e/plan.md", "ea76eb52/plan.sh", "60444799/plan.md", "60444799/plan.sh"])
def test_export_without_releases_gets_those_of_its_time(path: str) -> None:
    assert find_recorded_releases(None, (RELEASED_DIR / path).read_bytes(), None) == OLD


def test_old_runbook_that_sets_deletion_cost_does_not_get_kubernetes_without_it() -> None:
    runbook = (RELEASED_DIR / "49d622e" / "plan.md").read_bytes() + b"controller.kubernetes.io/pod-deletion-cost"
    assert find_recorded_releases(None, runbook, None) is None


@pytest.mark.parametrize("form", ["md", "sh"])
def test_new_export_records_its_releases(form: str) -> None:
    options = [word for option in CHOSEN.options().items() for word in option]
    result = ovnswap("plan", "remove", OLD_NODE, *SIM, *options, "-o", form)
    assert result.exit_code == ExitCode.OK, result.output
    assert find_recorded_releases(None, result.stdout.encode(), None) == CHOSEN
    assert find_recorded_releases(None, result.stdout.replace("\n", "\r\n").encode(), None) == CHOSEN


def test_other_runbook_records_no_releases() -> None:
    assert find_recorded_releases(None, b"#!/bin/sh\nkubectl get pod\n", None) is None


def test_old_schedule_gets_releases_of_its_plan_or_of_its_time() -> None:
    assert find_recorded_releases(None, b"", "tape/1; random 7") == OLD
    assert find_recorded_releases(replace(OLD_PLAN, lab=CHOSEN), b"", "tape/1; random 7") == CHOSEN


def test_new_schedule_records_releases_of_its_run() -> None:
    case = Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(versions=CHOSEN), seed=7, depth=3)
    assert find_recorded_releases(OLD_PLAN, b"", str(case.source)) == CHOSEN
    assert tape.parse(str(case.source)) == tape.ScheduleSource(7, 3)


def test_schedule_may_omit_releases() -> None:
    assert find_recorded_releases(None, b"", "tape/2; random 7") is None


@pytest.mark.parametrize("releases", ["releases", "releases 1.28", "releases new,v1.14.0,3.5"])
def test_parse_rejects_invalid_releases(releases: str) -> None:
    with pytest.raises(BadInput, match="KUBERNETES,KUBE_OVN,OVS"):
        tape.parse(f"tape/2; {releases}; happy")


def read_corpus_releases(path: Path, version: int, cluster: dict[str, str]) -> Versions:
    replay = {"kind": "rehearsal", "on": ["sim"], "verb": "remove", "node": OLD_NODE, "guarded": {"ends": ["done"]}}
    entry = {
        "format": version,
        "title": "",
        "sources": ["x"],
        "foundBy": "",
        "replays": [replay | {"cluster": cluster}],
    }
    path.write_text(json.dumps(entry), encoding="utf-8")
    return corpus.read(path).replays[0].procedure_replays[0].case.spec.versions


def test_old_corpus_file_gets_missing_releases_of_its_time(tmp_path: Path) -> None:
    assert read_corpus_releases(tmp_path / "a.json", 1, {"kubeOvn": "v1.16.1"}) == replace(OLD, kube_ovn="v1.16.1")


def test_new_corpus_file_must_name_its_releases(tmp_path: Path) -> None:
    cluster = {"kubernetes": "1.28", "kubeOvn": "v1.14.0"}
    assert read_corpus_releases(tmp_path / "a.json", 2, cluster | {"ovs": "3.5"}) == CHOSEN
    with pytest.raises(BadInput, match="'ovs'"):
        read_corpus_releases(tmp_path / "a.json", 2, cluster)

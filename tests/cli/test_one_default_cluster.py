"""Tests that no route passes a procedure on an older release than the default one."""

from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_15
from harness import ClusterSpec, ClusterView, Plan, create_cluster, procedures, scenario
from harness.cluster import DATABASES
from harness.errors import ExitCode
from harness.procedures import steps
from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
ROUTES = [
    ("--no-faults",),
    ("--no-faults", "--seed", "12"),
    ("--at", "3:after:delay@sb-leader"),
    ("--replay-schedule", "tape/2; random 5"),
]


def replace_keeping_headers(view: ClusterView, old: str, new: str) -> Plan:
    """Replace a node, but leave its Raft headers. Only Kube-OVN v1.14.25 and later write them."""
    plan = procedures.guarded.replace(view, old, new)
    edited: list[steps.Step] = []
    for step in plan.steps:
        if isinstance(step, steps.ClearFiles) and step.node == old:
            edited += [steps.RemoveFile(old, step.directory, database.file) for database in DATABASES]
        else:
            edited.append(step)
    return Plan("", plan.verb, plan.old, plan.new, tuple(edited))


def rehearse(*options: str) -> tuple[int, str]:
    result = ovnswap("rehearse", f"{__name__}:replace_keeping_headers", OLD, "--with", NEW, *options)
    return result.exit_code, result.output


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("route", ROUTES, ids=" ".join)
def test_rehearsal_finds_remaining_headers_on_default_release(route: tuple[str, ...]) -> None:
    code, output = rehearse(*route)
    assert code == ExitCode.FAILED, output
    assert ".hdr" in output


@pytest.mark.parametrize("route", ROUTES, ids=" ".join)
def test_rehearsal_passes_if_stated_release_has_no_headers(route: tuple[str, ...]) -> None:
    Path("ovnswap.toml").write_text('[cluster]\nkube-ovn = "v1.13.15"\n')
    code, output = rehearse(*route)
    assert code == ExitCode.OK, output


def run_scenario(spec: ClusterSpec) -> None:
    with closing(create_cluster("sim", spec)) as cluster:
        scenario.assert_end(scenario.swap(cluster, replace_keeping_headers(cluster.view(), OLD, NEW)))


def test_scenario_finds_remaining_headers_only_on_default_release() -> None:
    spec = ClusterSpec(spares=1)
    run_scenario(replace(spec, versions=V1_13_15))
    with pytest.raises(AssertionError, match=r"\.hdr"):
        run_scenario(spec)

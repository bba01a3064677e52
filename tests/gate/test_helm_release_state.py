"""Tests for upgrades whose effect depends on the installed release: its field owners, revisions and stored values."""

import re
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.runbooks.execution.result import INTERPRETED
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow

OK, FAILED, INCONCLUSIVE = ExitCode.OK, ExitCode.FAILED, ExitCode.INCONCLUSIVE
NEW, OLD = TODAY.kube_ovn, "v1.12.30"
SPEC = ClusterSpec(versions=TODAY, spares=1)
WITH_VARIABLE = V1_16_2.kube_ovn
"""A release whose charts still have OVN_VERSION_COMPATIBILITY."""
NEVER_UPGRADED = replace(SPEC, versions=V1_16_2)
UPGRADED = replace(NEVER_UPGRADED, version_compatibility="24.03")
NODES, (A, B, C, D) = SPEC.node_names(), SPEC.addresses()
KUBECTL = "kubectl -n kube-system"
ROLLOUT = f"{KUBECTL} rollout status deploy/ovn-central --timeout=10m"
DELETE = f"{KUBECTL} delete pod -l app=ovn-central --field-selector spec.nodeName={NODES[0]}\n{ROLLOUT}"
EDIT = f"{KUBECTL} set env deploy/ovn-central -c ovn-central NODE_IPS={C},{A},{B}\n{ROLLOUT}"
PREPARE_SPARE = f"ssh {NODES[3]} rm -rf /etc/origin/ovn\nkubectl label node {NODES[3]} kube-ovn/role=master"


def upgrade(*addresses: str, release: str = NEW, chart: str = "kube-ovn") -> str:
    key = "MASTER_NODES" if chart == "kube-ovn" else "masterNodes"
    members = "\\,".join(addresses or (A, B, C))
    return f"helm upgrade cni kubeovn/{chart} -n kube-system --version {release} --reuse-values --set '{key}={members}'"


upgrade_with_variable = partial(upgrade, release=WITH_VARIABLE)


def write(directory: Path, commands: str, name: str = "change.sh") -> Path:
    is_script = name.endswith(".sh")
    text = f"#!/bin/bash\nset -euo pipefail\n{commands}\n" if is_script else f"# Upgrade\n\n```sh\n{commands}\n```\n"
    (directory / name).write_text(text)
    return directory / name


def gate(path: Path, *cluster: str):
    options = ("--runs", "1", "--jobs", "1", "--replays", "0", "--max-stall", "60")
    return ovnswap("gate", str(path), *(cluster or ("--kube-ovn", NEW)), *options)


def collect(directory: Path, spec: ClusterSpec) -> str:
    (directory / "kubectl").mkdir()
    with closing(SimulatedExecutor(spec)) as cluster:
        (directory / "cluster.txt").write_text(create_fake_kubectl(cluster, directory / "kubectl").collect().stdout)
    return str(directory / "cluster.txt")


def on_release(spec: ClusterSpec, release: str) -> ClusterSpec:
    return replace(spec, versions=replace(TODAY, kube_ovn=release))


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--server-side=false", OK),
        ("--server-side true --force-conflicts", OK),
        ("--server-side=true", INCONCLUSIVE),
        ("--server-side=false --force-conflicts", INCONCLUSIVE),
    ],
)
def test_gate_accepts_server_side_only_if_it_matches_lab(tmp_path: Path, options: str, code: ExitCode) -> None:
    result = gate(write(tmp_path, f"{EDIT}\n{upgrade(B, C, A)} {options}\n{ROLLOUT}"))
    assert result.exit_code == code, result.output


def test_gate_fails_wrong_list_with_accepted_server_side(tmp_path: Path) -> None:
    result = gate(write(tmp_path, f"{upgrade(B)} --server-side=false\n{ROLLOUT}"))
    assert result.exit_code == FAILED, result.output


CONFLICT, SERVER_SIDE, REVISION = "no Helm 4 conflict", "server-side apply", "last Helm revision"
KNOWN = replace(SPEC, has_tls=False)


@pytest.mark.parametrize(
    ("spec", "commands", "stated"),
    [
        (KNOWN, upgrade(), []),
        (KNOWN, f"{EDIT}\n{upgrade()}", [CONFLICT]),
        (KNOWN, f"{EDIT}\n{upgrade()} --server-side=false", []),
        (KNOWN, f"{EDIT}\n{upgrade()} --server-side=true --force-conflicts", []),
        (KNOWN, f"{upgrade()} --force-conflicts", [SERVER_SIDE]),
        (KNOWN, f"{upgrade()} --atomic", [REVISION]),
        (KNOWN, f"{upgrade()} --rollback-on-failure", [REVISION]),
        (KNOWN, f"{upgrade()} --wait", []),
        (KNOWN, f"{upgrade()}\n{upgrade()} --atomic", []),
        (SPEC, upgrade(), []),
        (NEVER_UPGRADED, upgrade_with_variable(), ["no restart by Helm"]),
        (NEVER_UPGRADED, upgrade_with_variable(chart="kube-ovn-v2"), []),
        (NEVER_UPGRADED, f"{upgrade_with_variable(C, B, A)} --server-side=false", []),
        (UPGRADED, upgrade_with_variable(), []),
        (on_release(SPEC, OLD), upgrade(release=OLD), ["stored replicaCount"]),
        (on_release(SPEC, OLD), f"{upgrade(release=OLD)} --set replicaCount=3", []),
    ],
)
def test_run_lists_only_assumptions_that_apply(
    tmp_path: Path, spec: ClusterSpec, commands: str, stated: list[str]
) -> None:
    run = run_script(write(tmp_path, f"{commands}\n{ROLLOUT}"), spec, execution_method=INTERPRETED)
    assert (run.code, run.failures, run.refused) == (0, (), ()), run.output
    assert [assumption.abbreviation for assumption in run.helm_assumptions] == stated


def test_pass_prints_conflict_and_rollback_under_limits(tmp_path: Path) -> None:
    result = gate(write(tmp_path, f"{upgrade(C, B, A)} --atomic --timeout 10m\n{ROLLOUT}"))
    assert result.exit_code == OK, result.output
    limits = "".join(line for line in result.stdout.splitlines() if line.startswith("limits:"))
    assert "conflict" in limits
    assert "rollback" in limits or "revision" in limits


@pytest.mark.parametrize(
    ("spec", "commands", "code"),
    [
        (UPGRADED, f"{upgrade_with_variable()} --wait && {DELETE}", FAILED),
        (UPGRADED, f"{upgrade_with_variable()} --wait\n{ROLLOUT}\n{DELETE}", OK),
        (UPGRADED, f"{upgrade_with_variable(chart='kube-ovn-v2')} --wait && {DELETE}", OK),
        (NEVER_UPGRADED, f"{upgrade_with_variable()} --wait && {DELETE}", OK),
    ],
    ids=["restarted", "awaited", "chart-v2", "never-upgraded"],
)
@pytest.mark.parametrize("name", ["change.sh", "change.md"])
def test_gate_simulates_restart_by_unchanged_upgrade(
    tmp_path: Path, name: str, spec: ClusterSpec, commands: str, code: ExitCode
) -> None:
    """The deletion follows ``&&``, because the last restart ends while a runbook's operator reads Helm's output."""
    result = gate(write(tmp_path, commands, name), collect(tmp_path, spec))
    assert result.exit_code == code, result.output


@pytest.mark.parametrize(
    ("release", "commands", "value"),
    [
        (NEW, upgrade(), "24.03"),
        (WITH_VARIABLE, upgrade_with_variable(), ""),
        ("v1.13.0", upgrade(release="v1.13.0"), ""),
        (OLD, upgrade(release=OLD), "24.03"),
        (WITH_VARIABLE, f"{upgrade_with_variable()} --atomic --timeout 3s || true", "24.03"),
        (
            WITH_VARIABLE,
            f"{upgrade_with_variable()}\n{ROLLOUT}\n{upgrade_with_variable(C, B, A)} --atomic --timeout 3s || true",
            "",
        ),
    ],
    ids=["without-variable", "with-variable", "first-that-empties", "v1.12", "rolled-back", "rolled-back-to-empty"],
)
def test_upgrade_and_rollback_set_version_compatibility(
    tmp_path: Path, release: str, commands: str, value: str
) -> None:
    query = f"{KUBECTL} get deploy ovn-central -o json | grep -A1 '\"OVN_VERSION_COMPATIBILITY\"'"
    run = run_script(
        write(tmp_path, f"{commands}\n{query}"), on_release(UPGRADED, release), execution_method=INTERPRETED
    )
    assert (run.code, run.refused) == (0, ()), run.output
    assert re.findall(r'"value": "(.+)"', run.output) == ([value] if value else [])


def test_upgrade_changes_list_and_variable_in_one_rollout(tmp_path: Path) -> None:
    query = f"{KUBECTL} get replicaset -l app=ovn-central -o name"
    run = run_script(
        write(tmp_path, f"{upgrade_with_variable(C, B, A)}\n{ROLLOUT}\n{query}"), UPGRADED, execution_method=INTERPRETED
    )
    assert run.output.count("replicaset.apps/ovn-central-") == 2, run.output


@pytest.mark.parametrize(
    ("commands", "code"),
    [
        (upgrade(release=OLD).replace(" --reuse-values", ""), FAILED),
        (upgrade(release=OLD).replace("--reuse-values", "--set replicaCount=3"), OK),
        (upgrade(release=OLD), OK),
        (f"{PREPARE_SPARE}\n{upgrade(A, B, C, D, release=OLD)}", INCONCLUSIVE),
        (f"{PREPARE_SPARE}\n{upgrade(A, B, C, D, release=OLD)} --set replicaCount=4", OK),
    ],
    ids=["default", "passed", "stored", "stored-is-too-low", "raised"],
)
def test_gate_checks_replica_count_of_v1_12(tmp_path: Path, commands: str, code: ExitCode) -> None:
    result = gate(write(tmp_path, f"{commands}\n{ROLLOUT}"), "--kube-ovn", OLD)
    assert result.exit_code == code, result.output
    assert code == OK or "replicaCount" in result.output


@pytest.mark.parametrize(
    ("spec", "command", "code"),
    [
        (UPGRADED, upgrade_with_variable(A, B, C, D), OK),
        (replace(UPGRADED, chart_v2=True), upgrade_with_variable(A, B, C, D, chart="kube-ovn-v2"), OK),
        (on_release(SPEC, OLD), f"{upgrade(A, B, C, D, release=OLD)} --set replicaCount=4", OK),
        (on_release(SPEC, OLD), upgrade(A, B, C, D, release=OLD), INCONCLUSIVE),
        (UPGRADED, upgrade_with_variable(A, B, C), FAILED),
    ],
    ids=["chart-v1", "chart-v2", "v1.12", "v1.12-with-stored-count", "old-list"],
)
def test_gate_checks_upgrade_right_after_apply(tmp_path: Path, spec: ClusterSpec, command: str, code: ExitCode) -> None:
    commands = f"ovnswap apply add {NODES[3]} --backend kube --context lab --yes\n{command}"
    result = gate(write(tmp_path, commands), collect(tmp_path, spec))
    assert result.exit_code == code, result.output

"""Tests that the gate passes a ``helm upgrade`` only if it has checked the options, the TLS setting and the chart."""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps import UpgradeChart
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

OK, FAILED, INCONCLUSIVE = ExitCode.OK, ExitCode.FAILED, ExitCode.INCONCLUSIVE
SPEC = ClusterSpec(versions=TODAY, spares=1)
NODES, ADDRESSES = SPEC.node_names(), SPEC.addresses()
HELM = f"helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system --version {TODAY.kube_ovn}"
ROLLOUT = "kubectl -n kube-system rollout status deploy/ovn-central --timeout=10m"
ALL, ONE = f"MASTER_NODES: {','.join(ADDRESSES[:3])}\n", f"MASTER_NODES: {ADDRESSES[1]}\n"
REORDER = f"{HELM} --reuse-values --set 'MASTER_NODES={ADDRESSES[1]}\\,{ADDRESSES[0]}\\,{ADDRESSES[2]}'"
ADD = (
    f"ssh {NODES[3]} rm -rf /etc/origin/ovn\nkubectl label node {NODES[3]} kube-ovn/role=master\n{HELM} --reuse-values"
)
FILES = {"all.yaml": ALL, "one.yaml": ONE, "tls.yaml": f"{ALL}networking: {{ENABLE_SSL: true}}\n"}
EXECUTION_METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=(in_a_sandbox, needs_kubectl))]


def write(directory: Path, text: str, name: str = "change.sh", files: Mapping[str, str] = FILES) -> str:
    content = f"#!/bin/bash\nset -euo pipefail\n{text}\n" if name.endswith(".sh") else text
    for file, data in {**files, name: content}.items():
        (directory / file).parent.mkdir(exist_ok=True)
        (directory / file).write_text(data)
    return str(directory / name)


def gate(path: str, *options: str):
    cluster = options or ("--kube-ovn", TODAY.kube_ovn)
    return ovnswap("gate", path, *cluster, "--runs", "1", "--jobs", "1", "--replays", "0", "--max-stall", "60")


def collect(directory: Path, *, has_tls: bool) -> str:
    with closing(SimulatedExecutor(SPEC)) as cluster:
        (directory / "kubectl").mkdir()
        text = create_fake_kubectl(cluster, directory / "kubectl").collect().stdout
    if has_tls:
        text = text.replace("tcp:[", "ssl:[").replace('"ENABLE_SSL","value":"false"', '"ENABLE_SSL","value":"true"')
    (directory / "cluster.txt").write_text(text)
    return str(directory / "cluster.txt")


@pytest.mark.parametrize(
    ("has_tls", "options", "code"),
    [
        (True, "-f all.yaml", FAILED),
        (True, "--reuse-values --set networking.ENABLE_SSL=false", FAILED),
        (True, "-f tls.yaml", OK),
        (True, "-f all.yaml --reuse-values", OK),
        (False, "-f tls.yaml", FAILED),
        (False, "-f all.yaml", OK),
    ],
)
@pytest.mark.parametrize("name", ["change.sh", "change.md"])
def test_gate_compares_tls_with_cluster_file(tmp_path: Path, name: str, has_tls: bool, options: str, code) -> None:
    commands = f"{HELM} {options}\n{ROLLOUT}"
    path = write(tmp_path, commands if name.endswith(".sh") else f"# Upgrade\n\n```sh\n{commands}\n```\n", name)
    cluster_file = collect(tmp_path, has_tls=has_tls)
    result = gate(path, cluster_file)
    assert result.exit_code == code, result.output
    assert ("turns TLS" in result.output) is (code == FAILED)
    assert "without TLS" not in result.output
    linted = ovnswap("lint", path, cluster_file)
    assert linted.exit_code == code, linted.output


def test_tls_is_not_blamed_after_unsupported_command(tmp_path: Path) -> None:
    path = write(tmp_path, f"helm get values kube-ovn >/tmp/now.yaml || true\n{HELM} -f /tmp/now.yaml -f all.yaml")
    run = run_script(Path(path), replace(SPEC, has_tls=True))
    assert (run.failures, run.harmful_upgrade) == ((), None)
    assert any(command.decides for command in run.refused)


@pytest.mark.parametrize(
    ("command", "stated"),
    [
        (f"{HELM} -f all.yaml --reuse-values", ()),
        (f"{HELM} -f all.yaml", ("TLS", "--reuse-values")),
        (f"{HELM.partition(' --version')[0]} -f all.yaml --reuse-values", ("--version",)),
        ("helm upgrade kube-ovn ./kube-ovn.tgz -f all.yaml --reset-then-reuse-values", ("values.yaml",)),
    ],
)
def test_pass_states_only_assumptions_that_apply(tmp_path: Path, command: str, stated: tuple[str, ...]) -> None:
    result = gate(write(tmp_path, command))
    assert result.exit_code == OK, result.output
    limits = "".join(line for line in result.stdout.splitlines() if line.startswith("limits:"))
    assert tuple(word for word in ("TLS", "--reuse-values", "--version", "values.yaml") if word in limits) == stated


DELETE = f"kubectl -n kube-system delete pod -l app=ovn-central --field-selector spec.nodeName={NODES[0]}\n{ROLLOUT}"
ROLL_BACK = "helm rollback kube-ovn -n kube-system"
ON_REQUEST = f'[ -z "${{UNDO:-}}" ] || {ROLL_BACK}'


@pytest.mark.parametrize(
    ("commands", "code"),
    [
        (f"{REORDER} --wait\n{DELETE}", FAILED),
        (f"{REORDER} --wait\n{ROLLOUT}\n{DELETE}", OK),
        (f"{REORDER} --wait --force-conflicts\n{DELETE}", OK),
        (f"{REORDER} --wait --timeout 5s", FAILED),
        (f"{REORDER} --atomic --timeout 10m", OK),
        (f"{ADD} --wait --timeout 1h\n{ROLLOUT}", OK),
        (f"{ADD} --atomic --timeout 1h\n{ROLLOUT}", INCONCLUSIVE),
        (f"{ADD} --rollback-on-failure", INCONCLUSIVE),
        (f"{ADD}\n{ROLLOUT}\n{ON_REQUEST}", INCONCLUSIVE),
        (f"{ADD}\n{ROLLOUT}\n{ROLL_BACK}", INCONCLUSIVE),
        (f"# Never run {ROLL_BACK}.\n{ADD}\n{ROLLOUT}", OK),
        (f"{REORDER}\n{ROLLOUT}\n{ON_REQUEST}", OK),
        (f"{REORDER} --force\n{ROLLOUT}", INCONCLUSIVE),
        (f"{REORDER} --sleep-longer\n{ROLLOUT}", INCONCLUSIVE),
        (f"{REORDER} --force=false --install --history-max 3 --cleanup-on-fail\n{ROLLOUT}", OK),
        (ADD.replace("kube-ovn kubeovn/kube-ovn", "ovn-metrics acme/kube-ovn-metrics"), INCONCLUSIVE),
    ],
)
def test_gate_models_option_or_is_inconclusive(tmp_path: Path, commands: str, code: ExitCode) -> None:
    result = gate(write(tmp_path, commands), collect(tmp_path, has_tls=False))
    assert result.exit_code == code, result.output


@pytest.mark.parametrize(
    ("rollback", "code"), [(f"```sh\n{ROLL_BACK}\n```", INCONCLUSIVE), (f"Do not run `{ROLL_BACK}`.", OK)]
)
def test_runbook_with_helm_rollback_section_does_not_pass(tmp_path: Path, rollback: str, code: ExitCode) -> None:
    text = f"# Add a node\n\n```sh\n{ADD}\n{ROLLOUT}\n```\n\n# Rollback\n\n{rollback}\n"
    result = gate(write(tmp_path, text, "add.md"))
    assert result.exit_code == code, result.output


@pytest.mark.parametrize("prefix", ["", f"ssh {NODES[0]} "])
@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
def test_timeout_rolls_back_in_cluster_namespace(tmp_path: Path, execution_method: str, prefix: str) -> None:
    upgrade = REORDER.replace("kube-system", "net")
    upgrade = f'{prefix}"{upgrade} --atomic --timeout 5s"' if prefix else f"{upgrade} --atomic --timeout 5s"
    query = "kubectl -n net get deploy ovn-central -o json | grep -A1 '\"NODE_IPS\"'"
    path = Path(write(tmp_path, f'{upgrade} || echo "code $?"\n{query}'))
    run = run_script(path, replace(SPEC, namespace="net"), execution_method=execution_method)
    assert (run.code, run.refused) == (0, ()), run.output
    assert "code 1" in run.output
    assert ",".join(ADDRESSES[:3]) in run.output


def test_wait_ends_if_deadline_is_between_clock_ticks(tmp_path: Path) -> None:
    """The simulator's clock counts microseconds, so it cannot advance by the last part of this timeout."""
    run = run_script(
        Path(write(tmp_path, f"{REORDER} --wait --timeout 3.0000001s")), SPEC, execution_method=INTERPRETED
    )
    assert run.code == 1
    assert "context deadline exceeded" in run.output


@pytest.mark.parametrize(
    ("name", "values", "options", "code"),
    [
        ("kube-ovn", ONE, "--set a=1", FAILED),
        ("kube-ovn", ONE, "-f all.yaml", OK),
        ("kube-ovn", ONE, "--reuse-values", OK),
        ("kube-ovn", ALL, "--set a=1", OK),
        ("kube-ovn", f"{ALL}OVN_DIR: /srv/ovn\n", "--set a=1", INCONCLUSIVE),
        ("ovn-dashboards", ALL, "--set a=1", INCONCLUSIVE),
    ],
)
def test_gate_reads_local_chart(tmp_path: Path, name: str, values: str, options: str, code: ExitCode) -> None:
    chart = {"network/Chart.yaml": f"name: {name}\nversion: {TODAY.kube_ovn}\n", "network/values.yaml": values}
    path = write(tmp_path, f"helm upgrade kube-ovn ./network {options}\n{ROLLOUT}", files=FILES | chart)
    result = gate(path, collect(tmp_path, has_tls=False))
    assert result.exit_code == code, result.output


def write_runbook(directory: Path, shown: str, command: str) -> str:
    text = f"# Upgrade\n\nSave these values:\n\n```yaml\n{shown}```\n\n```sh\n{command}\n{ROLLOUT}\n```\n"
    return write(directory, text, "upgrade.md")


@pytest.mark.parametrize("form", ["{}  # This takes a while.", "sudo {}", "helm repo update && {}"])
@pytest.mark.parametrize(("shown", "code"), [(ONE, FAILED), (ALL, OK)], ids=["one", "all"])
def test_shown_values_apply_to_every_form_of_command(tmp_path: Path, form: str, shown: str, code: ExitCode) -> None:
    path, cluster_file = (
        write_runbook(tmp_path, shown, form.format(f"{HELM} -f all.yaml")),
        collect(tmp_path, has_tls=False),
    )
    result = gate(path, cluster_file)
    assert result.exit_code == code, result.output
    assert ovnswap("lint", path, cluster_file).exit_code == code


@pytest.mark.parametrize(("file", "is_stated"), [("one.yaml", True), ("all.yaml", False)])
def test_pass_names_file_that_conflicts_with_shown_values(tmp_path: Path, file: str, is_stated: bool) -> None:
    result = gate(write_runbook(tmp_path, ALL, f"{HELM} -f {file}"))
    assert result.exit_code == OK, result.output
    assert any(line.startswith("limits:") and file in line for line in result.stdout.splitlines()) is is_stated


@pytest.mark.parametrize("addresses", [(), (ADDRESSES[1], ADDRESSES[0], ADDRESSES[2])], ids=["labels", "list"])
@pytest.mark.parametrize("chart_v2", [False, True])
def test_printed_upgrade_keeps_tls_and_stored_values(tmp_path: Path, chart_v2: bool, addresses) -> None:
    spec = replace(SPEC, chart_v2=chart_v2, has_tls=True)
    with closing(SimulatedExecutor(spec)) as cluster:
        (command,) = UpgradeChart(addresses).commands(cluster.view())
    assert ("kubeovn/kube-ovn-v2 " in command) is chart_v2
    run = run_script(Path(write(tmp_path, f"{command}\n{ROLLOUT}")), spec)
    assert (run.code, run.failures, run.refused) == (0, (), ())
    # Only the reordered list changes a field, which another manager may own.
    assert [assumption.abbreviation for assumption in run.helm_assumptions] == (
        ["no Helm 4 conflict"] if addresses else []
    )

"""Follow the first advice of the ``platform-label`` refusal, with the node selectors of three platforms."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from tests.support.messages import mentions
from tests.support.truth.advice_follower import parse_command
from tests.support.truth.console import run_command
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment, Lock
from tests.support.truth.plan_executor import Watch

pytestmark = pytest.mark.slow

ROLE = "node-role.kubernetes.io/control-plane"
SPEC = ClusterSpec(3, 1 + RESERVE_MACHINES, Versions((1, 32), "v1.15.26", "3.5"))
A, B, C, D = SPEC.node_names()[:4]
TALOS = replace(SPEC, label=(ROLE, ""), placement="affinity", directory="/var/lib/ovn")
PLATFORMS = {
    # cozystack/cozystack: packages/system/kubeovn/values.yaml
    "cozystack": replace(TALOS, namespace="cozy-kubeovn"),
    # harvester/kubeovn-operator: config/samples/kubeovn.io_v1_configuration.yaml
    "harvester": replace(SPEC, label=(ROLE, "true")),
    # super-phenix/superphenix: components/system/superphenix-system/values.yaml
    "superphenix": replace(
        TALOS, chart_v2=True, version_compatibility="25.03", versions=Versions((1, 32), "v1.16.0", "3.5")
    ),
}


@pytest.mark.parametrize("platform", PLATFORMS)
def test_first_route_replaces_node_although_platform_restores_label(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, platform: str
) -> None:
    environment = CliEnvironment(PLATFORMS[platform], 1, tmp_path, monkeypatch)
    lab, restorations = environment.lab, []
    lab.label_node(D, *lab.spec.label)
    lab.client().start(skips_idle_writes=True)
    watch, steps = Watch(lab), [""]
    monkeypatch.setattr(Lock, "current_step", property(lambda _: steps[-1], lambda _, step: steps.append(step)))

    def act_as_platform_and_operator() -> None:
        """Restore the label, and do the manual tasks for which the removal waits."""
        node = lab.view().node(A)
        if node is None:
            return
        if ROLE not in node.labels:
            restorations.append(lab.now())
            lab.label_node(A, *lab.spec.label)
        step = steps[-1]
        if "drain" in step:
            lab.cordon(A, True)
        elif "stop and clean" in step and node.ready:
            lab.stop_machine(A)
        elif "delete" in step and not node.ready:
            lab.delete_node(A)

    lab.watches.append(act_as_platform_and_operator)
    refusal = environment.run_cli("plan", "replace", A, "--with", D)
    assert refusal.code == ExitCode.REFUSED
    first_route = refusal.err.partition("platform-label")[2].partition("kubectl label")[0]
    commands = [parse_command(first_route[match.start() :]) for match in re.finditer("ovnswap plan", first_route)]
    assert [command[2] for command in commands] == ["add", "remove"]
    for command in commands:
        assert environment.run_cli(*command[1:]).code == ExitCode.OK
        result = environment.run_cli("apply", *command[2:], "--yes", "--no-write-probe")
        assert result.code == ExitCode.OK, result.out + result.err
    history = lab.client().stop()
    lab.sleep(60.0)
    assert restorations
    assert lab.view().node(A) is None
    assert (environment.members(), environment.problems(), watch.lost) == ([B, C, D], [], {})
    for database in DATABASES:
        assert history.acknowledged(database)
        assert set(history.acknowledged(database)) <= lab.rows(database, D)


@pytest.mark.parametrize("value", ["kubernetes-worker", None])
def test_plan_and_check_warn_only_if_new_node_has_another_label_value(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, value: str | None
) -> None:
    """Charmed Kubernetes selects a label that names the application on each node."""
    key = "juju-application"
    environment = CliEnvironment(replace(SPEC, label=(key, "kubernetes-control-plane")), 1, tmp_path, monkeypatch)
    environment.lab.label_node(D, key, value)
    for command in ("plan", "check"):
        result = environment.run_cli(command, "replace", C, "--with", D)
        assert result.code == ExitCode.OK
        assert mentions(result.out, "label-in-use") == mentions(result.out, f"{key}={value}") == (value is not None)
    printed = environment.run_cli("plan", "add", D, "--commands").out.replace("\\\n", "")
    (line,) = re.findall(rf"kubectl label node {D} .*", printed)
    assert ("--overwrite" in line) == (value is not None)
    assert run_command(environment.lab, line).code == 0


def test_plan_add_prints_chart_instruction_as_prose(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environment = CliEnvironment(TALOS, 1, tmp_path, monkeypatch)
    checks = json.loads(environment.run_cli("plan", "add", D, "-o", "json").out)["checks"]
    (todo,) = (check["todo"] for check in checks if check["id"] == "platform-label")
    assert todo[todo.index("MASTER_NODES_LABEL") :] in " ".join(environment.run_cli("plan", "add", D).out.split())

"""Tests that the commands give the installer the list that the cluster really ends with."""

import json
import re

import pytest

from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.operations.operators import Operators
from tests.support.views import names_of

_, OLD, _, NEW = names_of(4)
REPLACE = ("replace", OLD, "--with", NEW)
CONFIRMED = ("--yes", "--no-write-probe")

pytestmark = pytest.mark.slow


def find_reminders(output: str) -> list[tuple[str, ...]]:
    """Return the addresses of each reminder in a run's output."""
    lists = re.findall(r"(?m)^next: .*?(172\.[\d.,]*\d).*ovnswap explain installer", output)
    return [tuple(addresses.split(",")) for addresses in lists]


@pytest.mark.parametrize(
    ("label", "tool"), [("argocd.argoproj.io/instance", "Argo CD"), ("helm.toolkit.fluxcd.io/name", "Flux"), ("a", "")]
)
def test_check_gives_list_and_makes_go_depend_on_sync_tool(operators: Operators, label: str, tool: str) -> None:
    operators.lab.kube.store.patch("Deployment", "kube-system", "ovn-central", {"metadata": {"labels": {label: "x"}}})
    result = operators.type("check", *REPLACE)
    assert result.exit_code == 0, result.output
    assert result.stdout.startswith(f"GO if {tool}" if tool else "GO:")
    notes = json.loads(operators.type("check", *REPLACE, "-o", "json").stdout)["installerNotes"]
    assert len(notes["before"]) == bool(tool)
    assert "172.18.0.3,172.18.0.5,172.18.0.6" in notes["after"][0]
    assert all(note in result.stdout for note in (*notes["before"], *notes["after"]))

    worker = operators.type("check", "remove", NEW, "--from-kubernetes").stdout
    assert worker.startswith("GO:")
    assert "ovnswap explain installer" not in worker


def test_apply_of_saved_plan_ends_with_list(operators: Operators, tmp_path) -> None:
    path = str(tmp_path / "plan.json")
    operators.type("plan", *REPLACE, "-f", path)
    result = operators.type("apply", path, *CONFIRMED)
    assert result.exit_code == 0, result.output
    assert find_reminders(result.stdout) == [operators.lab.view().node_ips]


def test_stopped_run_has_no_reminder(operators: Operators) -> None:
    result = operators.type("apply", *REPLACE, *CONFIRMED, "--until", "4")
    assert result.stdout.startswith("stopped"), result.output
    assert find_reminders(result.output) == []


@pytest.mark.parametrize("step", ["from sb", "confirm addresses, replicas"])
@pytest.mark.parametrize(("command", "member"), [("resume", NEW), ("abort --rollback", OLD)])
def test_continued_run_ends_with_actual_list(operators: Operators, step: str, command: str, member: str) -> None:
    operators.killed_at(step, "apply", *REPLACE, *CONFIRMED)
    result = operators.type(*command.split(), *CONFIRMED)
    assert result.exit_code == 0, result.output
    view = operators.lab.view()
    assert view.node(member).address in view.node_ips
    assert find_reminders(result.output) == [view.node_ips]


@pytest.mark.parametrize("command", ["plan", "check"])
def test_helm_command_has_context_only_if_cluster_is_named(operators: Operators, tmp_path, command: str) -> None:
    labels = {"app.kubernetes.io/managed-by": "Helm"}
    annotations = {"meta.helm.sh/release-name": "overlay", "meta.helm.sh/release-namespace": "releases"}
    metadata = {"labels": labels, "annotations": annotations}
    operators.lab.kube.store.patch("Deployment", "kube-system", "ovn-central", {"metadata": metadata})
    (tmp_path / "cluster.txt").write_text(create_fake_kubectl(operators.lab, tmp_path).collect(timeout=300).stdout)
    outputs = operators.type(command, *REPLACE), ovnswap(command, *REPLACE, str(tmp_path / "cluster.txt"))
    live, from_file = (re.search("(?m)^note: +(helm upgrade .*) --kube-context (.*)", item.stdout) for item in outputs)
    assert live[1] == from_file[1]
    assert re.match(r"helm upgrade overlay kubeovn/\S+ -n releases ", live[1])
    assert live[2].startswith("lab --kubeconfig ")
    assert from_file[2].startswith('"${CONTEXT:?')


@pytest.mark.parametrize("command", ["plan", "apply", "guide", "resume", "abort --rollback"])
def test_command_prints_helm_advice_once(operators: Operators, command: str) -> None:
    labels = {"app.kubernetes.io/managed-by": "Helm"}
    operators.lab.kube.store.patch("Deployment", "kube-system", "ovn-central", {"metadata": {"labels": labels}})
    if command in ("plan", "guide"):
        result = operators.type(command, *REPLACE, stdin="r\n" * 80)
    elif command == "apply":
        result = operators.type(command, *REPLACE, *CONFIRMED)
    else:
        operators.killed_at("from sb", "apply", *REPLACE, *CONFIRMED)
        result = operators.type(*command.split(), *CONFIRMED)
    assert result.exit_code == 0, result.output
    output = " ".join(result.output.split())
    assert (output.count("helm upgrade"), output.count("ovnswap explain installer")) == (1, 1)

"""Tests that generated commands query the cluster for facts that the input lacks, instead of guessing them."""

import json
import os
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import ClusterView, Fact
from harness.export.commands import NODE_LABEL_TEMPLATE, build_step_commands, rollback_commands, step_command_lines
from harness.export.markdown import render_runbook
from harness.procedures import documented, guarded
from harness.procedures.rules.printed import RuleCheck
from harness.procedures.steps import ClearFiles, Label, Step, Unlabel
from harness.procedures.steps.command_lines import on_node
from tests.support.messages import mentions
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)


def view_without(*facts: Fact) -> ClusterView:
    return replace(healthy(3, 1).view(), unknown=frozenset(facts))


def command_lines(view: ClusterView, kind: type) -> list[str]:
    """Return the commands of the steps of type ``kind`` in a replacement, without the checks of the safety rules."""
    steps = guarded.replace(view, C, D).steps
    by_step = zip(steps, build_step_commands(steps, view), strict=True)
    every_line = [line for step, lines in by_step if isinstance(step, kind) for line in lines]
    return [str(line) for line in every_line if not isinstance(line, RuleCheck)]


def test_commands_look_up_unknown_node_label_and_verify_labeled_nodes() -> None:
    view = view_without(Fact.LABEL)
    lines = [*command_lines(view, Label), *command_lines(view, Unlabel)]
    assert [line.partition(" $")[0] for line in lines if line.startswith("kubectl label")] == [
        f"kubectl label node {D}",
        f"kubectl label node {C}",
    ]
    waits = [line.partition("  # ")[2] for line in lines if line.startswith("kubectl get")]
    assert [re.findall(r"kube-ovn-[\w-]+", wait) for wait in waits] == [[A, B, C, D], [A, B, D]]
    steps = guarded.replace(view, C, D).steps
    everything = [line for step_lines in step_command_lines(steps, view) for line in step_lines]
    assert not any("kube-ovn/role" in line for line in (*everything, *rollback_commands(steps, view)))
    for step_lines in step_command_lines(steps, view):
        looked_up = [
            line.startswith("label=$(") for line in step_lines if "$label" in line or line.startswith("label=")
        ]
        assert looked_up[:1] in ([], [True]), "each step must query the label before using it"


def test_known_label_is_used_directly() -> None:
    view = view_without(Fact.DIRECTORY)
    assert command_lines(view, Label) == [f"kubectl label node {D} kube-ovn/role=master"]


RENAMED = (
    "cd {} && for f in ovnnb_db.db ovnnb_db.hdr ovnsb_db.db ovnsb_db.hdr; "
    "do [ ! -e $f ] || mv $f $f.aside-$(date +%s); done"
)


def test_clear_files_does_not_guess_unknown_directory() -> None:
    lines = command_lines(view_without(Fact.DIRECTORY), ClearFiles)
    assert len(lines) == 2
    assert all(mentions(line.partition("  # ")[2], node) for line, node in zip(lines, (D, C), strict=True))
    assert not any("/etc/origin" in line or line.startswith("rm") for line in lines)
    assert command_lines(view_without(Fact.LABEL), ClearFiles)[0] == on_node(
        D, "172.18.0.6", RENAMED.format("/etc/origin/ovn")
    )


def test_runbook_with_commands_that_look_up_unknown_values_can_be_read_back() -> None:
    from harness.runbooks.reader import read_saved_plan

    view = view_without(*Fact)
    plan = guarded.replace(view, C, D)
    runbook = render_runbook(plan, plan.forecast(view), view)
    saved = read_saved_plan(runbook.encode(), "plan.md")
    assert saved is not None
    assert saved[0].steps == plan.steps


def test_documented_commands_are_unchanged_if_facts_are_unknown() -> None:
    view = view_without(*Fact)
    lines = [line for step_lines in step_command_lines(documented.remove(view, C).steps, view) for line in step_lines]
    assert f"kubectl label node {C} kube-ovn/role-" in lines
    assert "rm -rf /etc/origin/ovn" in lines


SELECTED = {"nodeSelector": {"kubernetes.io/os": "linux", "kube-ovn/role": "master"}}
EXPRESSION = {"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}
TERMS = {"nodeSelectorTerms": [{"matchExpressions": [EXPRESSION]}]}
PREFERRED = {
    "nodeSelector": {"kubernetes.io/os": "linux"},
    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": TERMS}},
}


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
@pytest.mark.parametrize(
    ("placed", "label"),
    [(SELECTED, "kube-ovn/role=master"), (PREFERRED, "node-role.kubernetes.io/control-plane=")],
    ids=["selector", "affinity"],
)
def test_kubectl_templates_find_label_and_directory_in_deployment(
    placed: dict[str, object], label: str, tmp_path: Path
) -> None:
    """``--local`` makes kubectl evaluate the templates on a file, without contacting a cluster."""
    volume = {"name": "host-config-ovn", "hostPath": {"path": "/var/lib/ovn"}}
    pod = {"containers": [{"name": "ovn-central", "image": "x"}], "volumes": [volume], **placed}
    labels = {"app": "ovn-central"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "ovn-central"}, "spec": spec}
    (tmp_path / "deployment.json").write_text(json.dumps(deployment), encoding="utf-8")

    def printed(form: str) -> str:
        command = ["kubectl", "annotate", "--local", "-f", "deployment.json", "a=b", "-o", form]
        env = {**os.environ, "KUBECONFIG": os.devnull}
        return subprocess.run(command, cwd=tmp_path, env=env, check=True, capture_output=True, text=True).stdout

    assert printed(f"go-template={NODE_LABEL_TEMPLATE}").split() == [label]
    (line, _) = command_lines(view_without(Fact.DIRECTORY), ClearFiles)
    form = line.partition(" -o ")[2].partition("  # ")[0].strip("'").removeprefix("jsonpath='")
    assert printed(f"jsonpath={form}") == RENAMED.format("/var/lib/ovn") + "\n"


def test_commands_avoid_ko_plugin_outside_kube_system() -> None:
    """``kubectl ko`` only looks for pods in kube-system."""
    view = replace(healthy(3).view(), namespace="cozy-kubeovn")
    for plan in (guarded.remove(view, C), documented.remove(view, C)):
        everything = [line for step_lines in step_command_lines(plan.steps, view) for line in step_lines]
        assert not any("kubectl ko" in line for line in everything)
        assert any("-l ovn-nb-leader=true" in line and "cluster/status OVN_Northbound" in line for line in everything)
    assert any("cluster/kick OVN_Southbound" in line for line in everything)


def test_no_built_in_step_hides_command_objects_by_overriding_commands() -> None:
    """Exports would otherwise miss a pod deletion, and print it without the checks of the safety rules."""
    kinds = [Step]
    for kind in kinds:
        kinds += [child for child in kind.__subclasses__() if child.__module__.startswith("harness.")]
    with_objects = [kind for kind in kinds if kind.build_commands is not Step.build_commands]
    assert with_objects
    assert [kind for kind in with_objects if kind.commands is not Step.commands] == []


def test_commands_of_step_are_plain_strings() -> None:
    view = healthy(3, 1).view()
    commands = [command for step in guarded.replace(view, C, D).steps for command in step.commands(view)]
    assert {type(command) for command in commands} == {str}

"""The Helm command in a plan's notes names the cluster's release, and can be copied into a shell."""

import json
import re
import shlex
import subprocess
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, installers
from harness.cluster.names import MONITOR
from harness.cluster.workload_fields import HelmAnnotations, read_helm_annotations
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures import guarded
from harness.procedures.notes import add_installer_notes
from harness.procedures.plan import NoteTiming, load, select_tasks
from harness.report.layout import wrap_if_prose, wrap_text
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
LIST = "172.18.0.3,172.18.0.4,172.18.0.6"
V1_LIST, V2_LIST = "MASTER_NODES=" + LIST.replace(",", "\\,"), f"masterNodes={{{LIST}}}"
OWNER = HelmAnnotations("overlay", "releases")
REUSE, RESET_THEN_REUSE = "--reuse-values", "--reset-then-reuse-values"


def create_view(release="v1.16.2", *, chart="", tool=installers.HELM, owner=OWNER, **central):
    """Return a view. ``chart`` is v2 for the labels of that chart, or else the name that ovs-ovn states."""
    cluster = healthy(3, 1).put_workload(CENTRAL, managed_by=tool, helm=owner, **central)
    metadata = {"annotations": {"chart-version": chart}, "labels": {"helm.sh/chart": chart}}
    cluster.put_workload("ovs-ovn", helm=read_helm_annotations(metadata))
    view = cluster.view()
    labels = {"app.kubernetes.io/part-of": "kube-ovn"} if chart == "v2" else {}
    pods = tuple(replace(pod, labels={**pod.labels, **labels}) for pod in view.pods)
    return replace(view, pods=pods, versions=replace(view.versions, kube_ovn=release))


def find_command(text):
    (command,) = set(re.findall(r"helm upgrade [^`\n]*", text))
    return command


def run_command(command, **variables):
    """Return the arguments that a shell passes to Helm, or None if it does not start Helm."""
    script = f'helm() {{ printf "%s\\n" "$@"; }}; {command}'
    result = subprocess.run(["/bin/sh", "-c", script], env=variables, capture_output=True, text=True, check=False)
    return result.stdout.splitlines() or None


def list_notes(view, **options):
    return select_tasks(guarded.replace(view, C, D, guarded.PlanOptions(**options)).tasks, NoteTiming.AFTER)


@pytest.mark.parametrize(
    ("release", "annotation", "chart", "version", "option", "assignments"),
    [
        ("v1.16.2", "kube-ovn-v1.16.2", "kube-ovn", "v1.16.2", REUSE, [V1_LIST]),
        ("v1.16.2", "kube-ovn-v1.15.24", "kube-ovn", "v1.15.24", REUSE, [V1_LIST]),
        ("v1.16.2", "v2", "kube-ovn-v2", "v1.16.2", RESET_THEN_REUSE, [V2_LIST]),
        ("v1.15.5", "kube-ovn-v2-1.15.5", "kube-ovn-v2", "1.15.5", RESET_THEN_REUSE, [V2_LIST]),
        ("v1.15.24", "kube-ovn-v2-v1.16.2", "kube-ovn-v2", "v1.16.2", REUSE, [V2_LIST]),
        ("v1.13.15", "", "kube-ovn", "v1.13.15", REUSE, [V1_LIST]),
        ("v1.12.35", "", "kube-ovn", "v1.12.35", REUSE, [V1_LIST, "replicaCount=3"]),
    ],
)
def test_command_names_installed_release(release, annotation, chart, version, option, assignments):
    command = find_command(list_notes(create_view(release, chart=annotation))[-1])
    values = [word for assignment in assignments for word in ("--set", assignment)]
    assert run_command(command, CONTEXT="east") == [
        *("upgrade", "overlay", f"kubeovn/{chart}", "-n", "releases", "--version", version, option),
        *("--no-hooks", *values, "--kube-context", "east"),
    ]


def test_command_for_chart_v2_with_custom_label_resets_defaults_despite_other_image():
    view = create_view("v1.15.24", chart="kube-ovn-v2-v1.16.2")
    installed = installers.find_installed_chart(replace(view, label=("example.org/ovn", "true")))
    assert (installed.version, installed.reuse_option) == ("v1.16.2", RESET_THEN_REUSE)


def require_label(operator):
    values = {"values": ["master"]} if operator == "In" else {}
    terms = [{"matchExpressions": [{"key": "kube-ovn/role", "operator": operator, **values}]}]
    return {
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    }


@pytest.mark.parametrize(
    ("release", "chart", "operator", "has_list"),
    [
        ("v1.15.39", "v2", "Exists", True),
        ("v1.16.22", "v2", "Exists", True),
        ("v1.16.23", "v2", "Exists", False),
        ("v1.17.3", "v2", "Exists", True),
        ("v1.17.4", "v2", "Exists", False),
        ("v1.18.0", "v2", "Exists", False),
        ("", "v2", "Exists", False),
        ("v1.17.4", "v2", "In", True),
        ("v1.17.4", "kube-ovn-v1.17.4", "Exists", True),
    ],
)
@pytest.mark.parametrize("tool", [installers.HELM, installers.FLUX])
def test_advice_has_list_unless_it_changes_node_affinity(tool, release, chart, operator, has_list):
    plan = guarded.replace(create_view(release, chart=chart, tool=tool, placing=require_label(operator)), C, D)
    setting = plan.tasks[-1 if tool == installers.HELM else 0].text
    assert (LIST in setting.replace("\\", "")) == has_list


@pytest.mark.parametrize("has_same_affinity", [True, False])
def test_command_has_list_if_affinity_does_not_come_from_labels(has_same_affinity):
    view = create_view("v1.17.6", chart="v2", placing=require_label("Exists"))
    placing = require_label("Exists") if has_same_affinity else {"nodeSelector": {"kubernetes.io/os": "linux"}}
    monitor = replace(view.workload(CENTRAL), name=MONITOR, app=MONITOR, env={}, placing=placing)
    command = list_notes(replace(view, workloads=(*view.workloads, monitor)))[-1]
    assert ("masterNodes=" if has_same_affinity else V2_LIST) in run_command(command, CONTEXT="east")


@pytest.mark.parametrize("chart", ["kube-ovn-v1.16.2", "v2"])
def test_advice_is_one_short_note_and_command(chart):
    advice, _ = list_notes(create_view(chart=chart, sets_version_compatibility=False))
    assert len(wrap_text(advice, "next:    ")) <= 7


def test_command_does_not_run_until_every_unknown_part_is_set():
    notes = list_notes(create_view("", owner=HelmAnnotations()))
    variables = {"RELEASE": "r", "RELEASE_NAMESPACE": "n", "CHART": "c", "CHART_VERSION": "1", "CONTEXT": "east"}
    command = find_command(notes[-1])
    for missing in variables:
        assert run_command(command, **{name: value for name, value in variables.items() if name != missing}) is None
        assert missing == "CONTEXT" or re.search(rf"\b{missing}\b", notes[-2])
    assert {V1_LIST, V2_LIST, "replicaCount=3", "kubeovn/c"} <= set(run_command(command, **variables))


@pytest.mark.parametrize("text", ["--post-renderer=x", "a b", "$(id)", "a\nb", ""])
def test_invalid_annotations_are_unknown(text):
    keys = ("meta.helm.sh/release-name", "meta.helm.sh/release-namespace")
    annotations = {**dict.fromkeys(keys, text), "chart-version": f"kube-ovn-{text}"}
    assert read_helm_annotations({"annotations": annotations}) == HelmAnnotations()


@pytest.mark.parametrize(
    ("release", "chart", "is_set", "is_named"),
    [
        ("v1.16.2", "kube-ovn-v1.16.2", True, True),
        ("v1.16.2", "kube-ovn-v1.16.2", None, True),
        ("v1.16.2", "kube-ovn-v1.16.2", False, False),
        ("v1.12.35", "kube-ovn-v1.12.35", True, False),
        ("v1.15.4", "v2", False, True),
        ("v1.15.4", "v2", True, False),
        ("v1.15.5", "v2", False, False),
    ],
)
def test_notes_name_restart_if_chart_changes_version_compatibility(release, chart, is_set, is_named):
    notes = list_notes(create_view(release, chart=chart, sets_version_compatibility=is_set))
    assert any("OVN_VERSION_COMPATIBILITY" in note for note in notes) == is_named


@pytest.mark.parametrize(
    ("release", "chart", "is_set", "is_node_down", "runs_hooks", "has_second_run"),
    [
        ("v1.15.4", "v2", False, False, True, True),
        ("v1.15.4", "v2", False, True, False, True),
        ("v1.15.4", "v2", True, False, False, False),
        ("v1.15.5", "v2", False, False, False, False),
        ("v1.14.20", "kube-ovn-v1.14.20", False, False, False, False),
        ("", "", None, False, False, True),
    ],
)
def test_command_runs_hooks_only_if_they_must_and_can_end_compatibility_mode(
    release, chart, is_set, is_node_down, runs_hooks, has_second_run
):
    view = create_view(release, chart=chart, sets_version_compatibility=is_set)
    worker = replace(view.node(D), name="worker", address="172.18.0.99", ready=not is_node_down)
    *notes, command = list_notes(replace(view, nodes=(*view.nodes, worker)))
    assert ("--no-hooks" not in command) == runs_hooks
    assert any("--no-hooks" in note for note in notes) == has_second_run


@pytest.mark.parametrize("is_deferred", [True, False])
def test_notes_name_restart_of_ovs_ovn_only_if_it_was_deferred(is_deferred):
    notes = list_notes(create_view(), defer_ovs_restart=is_deferred)
    assert any("ovs-ovn" in note for note in notes) == is_deferred


@pytest.mark.parametrize("has_dpdk", [True, False])
def test_notes_name_restart_of_dpdk_daemonset(has_dpdk):
    view = create_view()
    if has_dpdk:
        dpdk = replace(view.workload("ovs-ovn"), name="ovs-ovn-dpdk", app="ovs-dpdk", env={})
        view = replace(view, workloads=(*view.workloads, dpdk))
    assert any("ovs-ovn-dpdk" in note for note in list_notes(view)) == has_dpdk


@pytest.mark.parametrize("tool", [installers.ARGO, installers.FLUX])
@pytest.mark.parametrize("release", ["v1.12.35", "v1.13.15"])
def test_sync_tool_gets_settings_instead_of_command(tool, release):
    text = " ".join(list_notes(create_view(release, tool=tool)))
    assert "helm upgrade" not in text
    assert ("remediateLastFailure" in text) == (tool == installers.FLUX)
    assert ("replicaCount: 3" in text) == (release == "v1.12.35")


@pytest.mark.parametrize("chart", ["kube-ovn-v1.16.2", "v2"])
def test_exports_and_wrapped_output_have_same_command_on_one_line(chart):
    view = create_view(chart=chart)
    plan = guarded.replace(view, C, D)
    command = find_command(plan.notes[-1])
    script = render_script(plan, plan.forecast(view), view)
    messages = [shlex.split(line)[1] for line in script.splitlines() if line.startswith("  say ") and "helm" in line]
    texts = [
        script.partition("# digest:")[0],
        "\n".join(messages),
        render_runbook(plan, plan.forecast(view), view),
        "\n".join(wrap_text(plan.notes[-1], width=30)),
        "\n".join(wrap_if_prose(f"next:    {plan.notes[-1]}")),
    ]
    assert [find_command(text) for text in texts] == [command] * len(texts)


@pytest.mark.parametrize("start", ["Helm manages Kube-OVN: set", "Helm manages Kube-OVN. Add"])
def test_saved_plan_loses_earlier_helm_advice(start):
    view = create_view()
    plan = guarded.replace(view, C, D)
    data = plan.as_dict()
    data["notes"] = [plan.notes[0], f"{start} --set=MASTER_NODES, and --force-conflicts"]
    del data["installerNotes"]
    assert add_installer_notes(view, load(json.dumps(data))).notes == plan.notes


def test_revert_prevention_advice_has_complete_command():
    advice = installers.revert_prevention_advice(create_view().workload(CENTRAL), LIST)
    arguments = run_command(find_command(advice), CHART="kube-ovn", CHART_VERSION="v1.16.2", CONTEXT="east")
    assert {"overlay", RESET_THEN_REUSE, V1_LIST, V2_LIST} <= set(arguments)

"""Tests for the notes that keep Kube-OVN's installer from reverting a plan."""

import json
import re
import subprocess
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL
from harness.cluster.run_record import RunRecord
from harness.errors import BadInput
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.manual import Kind, load_entries
from harness.operations.replan import replan
from harness.procedures import documented, guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.notes import add_installer_notes, add_stop_notes
from harness.procedures.plan import Plan, Target, load
from harness.procedures.request import PlanRequest, build_plan
from harness.report.layout import wrap_text
from tests.support.paths import ROOT
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
IP_A, IP_B, IP_C, IP_D = (f"172.18.0.{number}" for number in (3, 4, 5, 6))
LINK = "ovnswap explain installer"
TOOLS = ("", "Helm", "Argo CD", "Flux")
EXTENSION = """
import dataclasses
from harness.procedures import guarded

def replace(view, old, new):
    plan = guarded.replace(view, old, new)
    return dataclasses.replace(plan, notes=(*plan.notes, "call the network team"))
"""


def no_files(_node):
    return None


def managed_view(tool):
    return healthy(3, 1).put_workload(CENTRAL, managed_by=tool).view()


def find_advice(plan):
    """Return the address lists and single addresses of each note that links to the table of installers."""
    return [re.findall(r"172\.[\d.,]*\d", note) for note in plan.notes if LINK in note]


@pytest.mark.parametrize("procedure", [guarded, documented], ids=["guarded", "documented"])
@pytest.mark.parametrize(
    ("verb", "nodes", "members", "changed", "risk"),
    [
        ("remove", (A,), (IP_B, IP_C), IP_A, "bootstrap"),
        ("add", (D,), (IP_A, IP_B, IP_C, IP_D), IP_D, "quorum"),
        ("replace", (A, D), (IP_B, IP_C, IP_D), IP_A, "bootstrap"),
    ],
)
def test_change_gives_list_and_risk_for_unknown_installer(procedure, verb, nodes, members, changed, risk):
    plan = getattr(procedure, verb)(managed_view(""), *nodes)
    assert find_advice(plan) == [[",".join(members), changed]]
    assert risk in plan.notes[-1]


@pytest.mark.parametrize("tool", TOOLS)
def test_list_of_steps_names_only_managing_tool(tool):
    function = PythonProcedure("tests.data.low_level.replacement", "replace", str(ROOT))
    plan = build_plan(PlanRequest(str(function), "replace", B, D, function=function), managed_view(tool), no_files)
    assert find_advice(plan) == [[f"{IP_A},{IP_C},{IP_D}", IP_B]]
    assert set(re.findall(r"\b(?:Helm|Argo CD|Flux)\b", " ".join(plan.notes))) == {tool} - {""}


def test_extension_of_guarded_plan_has_each_note_once(tmp_path):
    (tmp_path / "installer_extension.py").write_text(EXTENSION)
    function, view = PythonProcedure("installer_extension", "replace", str(tmp_path)), managed_view("Helm")
    plan = build_plan(PlanRequest(str(function), "replace", B, D, function=function), view, no_files)
    assert sorted(plan.notes) == sorted([*guarded.replace(view, B, D).notes, "call the network team"])


@pytest.mark.parametrize(
    ("procedure", "advice"), [("guarded", [IP_A, IP_B, IP_C]), ("documented", [f"{IP_A},{IP_B},{IP_C}"])]
)
def test_recovery_gives_list_and_one_suspension(procedure, advice):
    view = healthy(3).put_workload(CENTRAL, managed_by="Flux").kill(B).kill(C).view()
    plan = build_plan(PlanRequest(procedure, "recover", "", gone=(B, C)), view, no_files)
    assert find_advice(plan) == [advice]
    assert " ".join(plan.notes).count("spec.suspend") == 1


@pytest.mark.parametrize(
    "change",
    [
        PlanRequest("guarded", "repair", C),
        PlanRequest("documented", "repair", C),
        PlanRequest("guarded", "remove", D, from_kubernetes=True),
    ],
)
def test_plan_that_keeps_members_running_has_no_note(change):
    view = healthy(3, 1).put_workload(CENTRAL, managed_by="Flux").half_removed(C).view()
    plan = build_plan(change, view, no_files)
    assert plan.steps
    assert not re.search("Flux|installer", json.dumps(plan.as_dict()))


def test_repair_that_stops_central_gives_its_new_order():
    view = healthy(2).put_workload(CENTRAL, managed_by="Flux").half_removed(A).view()
    plan = build_plan(PlanRequest("guarded", "repair", A, accept_stall=True), view, no_files)
    assert steps.StopCentral((), ()) in plan.steps
    assert find_advice(plan) == [[f"{IP_B},{IP_A}"]]


def test_note_about_probe_interval_has_command_for_namespace_on_one_line():
    view = replace(managed_view(""), namespace="network", northd_probe_ms=60_000)
    plan = add_stop_notes(view, Plan("guarded", "recover", None, None, (steps.StopCentral(("nb",), ()),)))
    assert any(re.search(r"kubectl exec -n network .*=60000", line) for line in wrap_text(plan.notes[0]))


def test_kick_without_address_update_omits_kicked_member():
    plan = build_plan(PlanRequest("careless", "kick", B), managed_view(""), no_files)
    assert find_advice(plan) == [[f"{IP_A},{IP_C}", IP_B]]


@pytest.mark.parametrize(
    ("record", "has_note"),
    [
        (RunRecord("1", "restore", "file", "nb", method="offline"), True),
        (RunRecord("1", "restore", "file", "nb", method="online"), False),
        (RunRecord("1", "repair", A, accept_stall=True), True),
        (RunRecord("1", "repair", A), False),
        (RunRecord("1", "recover", ""), True),
    ],
)
def test_last_steps_have_note_if_interrupted_run_stopped_central(record, has_note):
    rest = Plan("guarded", record.verb, None, Target(A, IP_A), (steps.AwaitInOrder(),))
    plan = add_installer_notes(replace(managed_view(""), unfinished_run=record), rest)
    assert find_advice(plan) == [[f"{IP_A},{IP_B},{IP_C}"]] * has_note


@pytest.mark.parametrize("tool", TOOLS)
@pytest.mark.parametrize("is_from_earlier_release", [False, True])
def test_saved_plan_keeps_digest_and_gets_current_notes(tool, is_from_earlier_release):
    view = managed_view(tool)
    data = guarded.replace(view if is_from_earlier_release else managed_view("Helm"), B, D).as_dict()
    if is_from_earlier_release:
        del data["installerNotes"]
        data["notes"] = [note for note in data["notes"] if LINK not in note]
    saved = load(json.dumps(data))
    plan = replan(replace(PlanRequest.from_plan(saved), saved=saved), saved, view, no_files)
    assert plan.digest == data["digest"]
    assert plan.notes == guarded.replace(view, B, D).notes


@pytest.mark.parametrize("value", [None, ["a"], {"after": "a"}, {"after": [1]}, {"during": []}])
def test_load_rejects_invalid_installer_notes(value):
    data = guarded.add(managed_view(""), D).as_dict()
    with pytest.raises(BadInput, match="installerNotes"):
        load(json.dumps({**data, "installerNotes": value}))


@pytest.mark.parametrize("is_finished", [True, False])
def test_script_prints_usable_helm_option_only_after_last_step(is_finished):
    view = managed_view("Helm")
    plan = guarded.remove(view, A)
    script = render_script(plan, plan.forecast(view), view)
    say = re.search(r"(?m)^say\(\).*", script)[0]
    setup = f"{say}; note() {{ :; }}; unpin_cluster() {{ :; }}; next={len(plan.steps) + is_finished}\n"
    ending = script[script.rindex('[ "$next" -le') :]
    printed = subprocess.run(["sh", "-c", setup + ending], capture_output=True, text=True, check=True).stderr
    assert (rf"--no-hooks --set 'MASTER_NODES={IP_B}\,{IP_C}'" in printed) == is_finished
    assert (LINK in printed) == is_finished


def test_runbook_ends_with_list_and_keeps_backslash_in_code():
    view = managed_view("Helm")
    plan = guarded.remove(view, A)
    ending = render_runbook(plan, plan.forecast(view), view).rpartition("Done when")[2]
    assert LINK in ending
    assert rf"'MASTER_NODES={IP_B}\,{IP_C}'" in re.search("`helm upgrade .*`", ending)[0]


def test_link_leads_to_list_of_installers():
    section = load_entries(Kind.TOPIC)["installer"].details
    assert {"Helm", "install.sh", "kubespray", "kubeasz", "KubeKey"} <= set(re.findall(r"(?m)^- `?([\w.]+)", section))

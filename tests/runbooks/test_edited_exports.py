"""An exported plan gets a verdict after any edit, and the verdict accounts for the edit."""

import json
import re
from collections.abc import Iterator
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors import create
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures import steps
from harness.procedures.request import PlanRequest, build_plan
from harness.runbooks.formats import exported_plans
from tests.support.cli import ovnswap

OLD, NEW = "kube-ovn-control-plane3", "kube-ovn-control-plane4"
ONE_RUN = ("--runs", "1", "--jobs", "1", "--replays", "0", "--kubernetes", "1.20", "--ovs", "3.1")
ONE_RUN += ("--kube-ovn", "v1.13.15")
BACKUP = ">ovnnb_db.db.$(date +%Y%m%d-%H%M%S).backup)"
"""The end of the command that backs up nb."""


@cache
def export(form: str) -> str:
    """Render the export directly, because ``ovnswap plan`` would also simulate its commands."""
    with closing(create("sim", ClusterSpec(spares=1, versions=V1_17_6))) as lab:
        view = lab.view()
        plan = build_plan(PlanRequest("guarded", "replace", OLD, NEW), view, lab.files)
    return (render_script if form == "sh" else render_runbook)(plan, plan.forecast(view), view)


def edit(form: str, old: str, new: str) -> str:
    """Return the export with the last occurrence of ``old`` replaced, ignoring the rollback hints."""
    text = re.sub(r"(?m)^(?:- Rollback|# +undo).*\n", "", export(form))
    before, found, after = text.rpartition(old)
    assert found
    return before + new + after


def read(text: str) -> exported_plans.ParsedExport:
    parsed = exported_plans.read_export(text, None)
    assert parsed is not None
    return parsed


def gate(path: Path) -> dict[str, Any]:
    result = ovnswap("gate", str(path), *ONE_RUN, "-o", "json", "--report", str(path.parent / "report"))
    (subject,) = json.loads(result.stdout)["subjects"]
    assert result.exit_code == (ExitCode.FAILED if subject["verdict"] == "failed" else ExitCode.OK)
    return subject


@pytest.mark.parametrize(
    ("form", "old", "new", "added"),
    [
        ("md", "--replicas=3", "--replicas=2", steps.Scale("ovn-central", 2)),
        ("md", "--replicas=4", "--replicas=5", steps.Scale("ovn-central", 5)),
        ("md", f"node {OLD} kube-ovn/role-", f"node {NEW} kube-ovn/role-", steps.Unlabel(NEW, "kube-ovn/role")),
        ("md", BACKUP, f"{BACKUP}\nsleep 2m", steps.Sleep(120)),
        ("md", BACKUP, f"{BACKUP}\n```\n  ~~~\n  sleep 7\n  ~~~\n```", steps.Sleep(7)),
        ("md", "## 3. ", "## Wait\n```\nsleep 9\n```\n## 3. ", steps.Sleep(9)),
        ("sh", "scale_in 3", "scale_in 2", steps.ScaleIn("ovn-central", 2)),
        ("sh", "--replicas=4", "--replicas=5", steps.Scale("ovn-central", 5)),
    ],
)
def test_edited_command_becomes_step(form: str, old: str, new: str, added: steps.Step) -> None:
    plan, lines, unclear = read(edit(form, old, new))
    assert not unclear
    assert [step for step in plan.steps if step not in (plan.exported_steps or ())] == [added]
    assert len(lines) == len(plan.steps)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (BACKUP, f"{BACKUP}  \n# Keep the file for a week.\n\necho done"),
        ("## 3. ", "## Notes\nAsk the network team first.\n## 3. "),
        ("daemonset/ovs-ovn -n kube-system\n", "daemonset/ovs-ovn -n kube-system --timeout=10m\n"),
    ],
)
def test_harmless_edit_keeps_steps(old: str, new: str) -> None:
    plan, _, unclear = read(edit("md", old, new))
    assert (plan.steps, unclear) == (plan.exported_steps, [])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (BACKUP, f"{BACKUP}\nrm -rf /etc/origin/ovn"),
        (BACKUP, f"{BACKUP}\necho >/etc/origin/ovn/ovnnb_db.db"),
        (BACKUP, f"{BACKUP}; kubectl delete deployment ovn-central"),
        ("-v n=3 ", "-v n=2 "),
        ("exit 1; exit all == 0", "exit 0; exit all == 0"),
        ("-n kube-system ovn-central --replicas=4", "-n default ovn-central --replicas=4"),
        ('NODE_IPS="172.18.0.3,', 'NODE_IPS="172.18.0.33,'),
        ("## 3. ", "## Also\nRun `kubectl delete node x` now.\n## 3. "),
    ],
)
def test_edit_with_unknown_effect_is_reported_as_unrecognized(old: str, new: str) -> None:
    assert len(read(edit("md", old, new))[2]) == 1


def single_edits(text: str) -> Iterator[str]:
    """Yield ``text`` with each command line deleted, cut in half, and with its last number or word changed."""
    lines, inside = text.splitlines(), False
    for index, line in enumerate(lines):
        inside ^= line.startswith("```")
        if inside and not line.startswith("```") and line not in lines[:index]:
            changed = (re.sub(r"\d(?=\D*$)", "7", line), re.sub(r"[a-z](?=[^a-z]*$)", "Q", line))
            if line.startswith("  -e "):  # The cluster check may name any cluster, so another ID is a valid edit.
                changed = changed[1:]
            for replacement in {"", line[: len(line) // 2], *changed} - {line}:
                yield "\n".join([*lines[:index], replacement, *lines[index + 1 :]])


@pytest.mark.slow
def test_no_edit_of_mutating_command_is_ignored() -> None:
    original = read(export("md"))[0].steps
    for text in single_edits(export("md")):
        plan, _, unclear = read(text)
        assert unclear or plan.steps != original


@pytest.mark.parametrize("form", ["md", "sh"])
def test_gate_fails_export_with_edit_that_is_not_understood(form: str, tmp_path: Path) -> None:
    path = tmp_path / f"plan.{form}"
    path.write_text(edit(form, "--replicas=4", "--replicas=four"))
    subject = gate(path)
    assert subject["verdict"] == "failed"
    (finding,) = subject["findings"]
    assert finding["rule"] == "NOT-UNDERSTOOD"
    assert "kubectl scale" in path.read_text().splitlines()[finding["line"] - 1]


@pytest.mark.parametrize("verb", ["null", "[]", '"add", "new": null'])
def test_gate_fails_export_with_damaged_plan_comment(verb: str, tmp_path: Path) -> None:
    path = tmp_path / "plan.md"
    path.write_text(edit("md", '"verb": "replace"', f'"verb": {verb}'))
    assert gate(path)["verdict"] == "failed"


def test_lint_reports_wrong_replica_count_at_edited_line(tmp_path: Path) -> None:
    path = tmp_path / "plan.md"
    path.write_text(edit("md", "--replicas=3", "--replicas=2"))
    result = ovnswap("lint", str(path), "-o", "json")
    lines = {finding["rule"]: finding["line"] for finding in json.loads(result.stdout)["findings"]}
    assert result.exit_code == ExitCode.FAILED
    assert "NOT-UNDERSTOOD" not in lines
    assert "--replicas=2" in path.read_text().splitlines()[lines["REPLICAS"] - 1]


@pytest.mark.slow
def test_gate_runs_edited_replica_count(tmp_path: Path) -> None:
    path = tmp_path / "plan.md"
    path.write_text(edit("md", "--replicas=3", "--replicas=2"))
    subject = gate(path)
    assert subject["verdict"] == "failed"
    assert "calm" in subject["stories"][0]["stages"]

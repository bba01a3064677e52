"""Step titles select a step in ``--until``, and identify one in a stored run record, also in their earlier wording."""

import json
import re
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, Database, run_record
from harness.cluster.run_record import STOPPED
from harness.errors import BadInput
from harness.operations import connection, incomplete_change
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import guarded, steps
from harness.procedures.steps import (
    AwaitPodOn,
    Label,
    RolloutStatus,
    Unlabel,
    from_dict,
)
from tests.support.released_files import RELEASED_DIR
from tests.support.views import healthy

OLD, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
RUNBOOKS = [RELEASED_DIR / release / "plan.md" for release in ("49d622e", "56302ce", "c1bc667d", "10adf100")]
SECTION = re.compile(r"^## \d+\. (.+)\n<!-- ovnswap step (\{.*\}) -->$", re.MULTILINE)


def upgrade_title(title: str) -> str:
    return run_record.from_dict({"run_id": "run", "verb": "add", "node": SPARE, "step": title}).step


@pytest.mark.parametrize("runbook", RUNBOOKS, ids=lambda path: path.parent.name)
def test_migration_gives_released_waits_their_current_titles(runbook: Path) -> None:
    sections = SECTION.findall(runbook.read_text())
    assert sections
    for title, data in sections:
        step = from_dict({key: value for key, value in json.loads(data).items() if key != "seal"})
        assert not step.read_only or upgrade_title(title) == step.title


@pytest.mark.parametrize(
    ("title", "step"),
    [
        ("await NotReady on a", steps.AwaitNotReady("a")),
        ("see whether a comes back by itself", steps.AwaitReturn("a", "10.0.0.1", ("nb",))),
        ("await a's vote in nb and sb", steps.AwaitVoter("a", "10.0.0.1")),
        ("compare the backup with nb as it is", steps.CompareBackup(Database.NB, "nb.db", "00")),
        ("replace sb's rows by the backup", steps.RestoreBackup(Database.SB, "sb.db", "00")),
    ],
)
def test_migration_rewords_old_title_and_keeps_current_one(title: str, step: steps.Step) -> None:
    assert upgrade_title(f"3/9 {title}") == upgrade_title(f"3/9 {step.title}") == f"3/9 {step.title}"


@pytest.mark.parametrize(("node", "is_address_only"), [("10.0.0.1", True), ("fd00::1", True), ("node-1", False)])
def test_record_without_address_field_knows_deleted_node_by_its_name(node: str, is_address_only: bool) -> None:
    assert run_record.from_dict({"run_id": "run", "verb": "remove", "node": node}).is_address_only is is_address_only


def test_until_option_prefers_whole_title_to_later_partial_match() -> None:
    view = healthy(3).view()
    plan = replace(
        guarded.remove(view, OLD), steps=(Label("a", "kube-ovn/role", "master"), Unlabel("a", "kube-ovn/role"))
    )
    for until, stops in (("label a", True), ("unlabel", False)):
        control = RunControl(plan, StopConditions(until=until), lambda _line: None)
        assert not control.before(1, view)
        assert bool(control.before(2, view)) is stops


@pytest.mark.parametrize("until", ["wait for the rollout of OVN-central", "wait for the rollout"])
def test_until_option_stops_after_step_with_whole_or_partial_title(until: str) -> None:
    view = healthy(3).view()
    plan = guarded.remove(view, OLD)
    number = plan.steps.index(RolloutStatus("Deployment", CENTRAL)) + 1
    control = RunControl(plan, StopConditions(until=until), lambda _line: None)
    assert not control.before(number, view)
    assert control.before(number + 1, view)


@pytest.mark.parametrize("until", ["await rollout", "0", "999"])
def test_until_option_rejects_unknown_step(until: str) -> None:
    with pytest.raises(BadInput):
        RunControl(guarded.remove(healthy(3).view(), OLD), StopConditions(until=until), lambda _line: None)


@pytest.mark.parametrize(
    ("title", "can_resume"),
    [(f"await a pod on {SPARE}", False), (AwaitPodOn(SPARE).title, False), ("check nb and sb on every member", True)],
    ids=["legacy title", "current title", "step that no longer waits"],
)
def test_stored_record_identifies_step_that_timed_out(
    title: str, can_resume: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    stored = {"run_id": "run", "verb": "add", "node": SPARE, "state": STOPPED}
    record = run_record.from_dict(stored | {"said": f"waited 120 s for {title}: no pod yet"})
    monkeypatch.setattr(connection, "read_lock", lambda _executor: (None, (record,)))
    view = healthy(3, 1).label(SPARE).view()  # The run has labeled the node before it waits for a pod.
    change = incomplete_change.unfinished_change(SimpleNamespace(files=lambda _node: None), view)
    assert change is not None
    assert change.goes_on is can_resume


@pytest.mark.parametrize(("key", "suffix"), [("kube-ovn/role", ""), ("example.org/muted", " (example.org/muted)")])
def test_label_title_has_only_unusual_key(key: str, suffix: str) -> None:
    for step, title in ((Label("a", key, "yes"), "label a"), (Unlabel("a", key), "unlabel a")):
        assert step.title == title + suffix

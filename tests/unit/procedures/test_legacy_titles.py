"""The step titles of earlier releases still work in ``--until`` and in stored run records."""

from __future__ import annotations

import json
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, Database
from harness.cluster.run_record import STOPPED, RunRecord
from harness.errors import BadInput
from harness.operations import connection, history
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import guarded
from harness.procedures.steps import (
    AwaitPodOn,
    ConfirmAddresses,
    Label,
    RolloutStatus,
    SetAside,
    SetEnv,
    Unlabel,
    from_dict,
)
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.procedures.steps.legacy_titles import LEGACY_HEADINGS, find_step_number, format_legacy_title
from tests.support.released_files import RELEASED_DIR
from tests.support.views import healthy

OLD, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
RUNBOOKS = [RELEASED_DIR / release / "plan.md" for release in ("49d622e", "56302ce", "c1bc667d", "10adf100")]
SECTION = re.compile(r"^## \d+\. (.+)\n<!-- ovnswap step (\{.*\}) -->$", re.MULTILINE)


@pytest.mark.parametrize("runbook", RUNBOOKS, ids=lambda path: path.parent.name)
def test_legacy_titles_match_released_runbook(runbook: Path) -> None:
    sections = SECTION.findall(runbook.read_text())
    assert sections
    for title, data in sections:
        step = from_dict({key: value for key, value in json.loads(data).items() if key != "seal"})
        assert format_legacy_title(step) == title


def test_legacy_headings_name_existing_step_classes() -> None:
    assert LEGACY_HEADINGS.keys() <= STEP_CLASSES_BY_NAME.keys()


def test_step_lookup_prefers_exact_legacy_title_to_later_partial_match() -> None:
    steps = (SetEnv("Deployment", CENTRAL, "NODE_IPS", ()), ConfirmAddresses(()))
    assert find_step_number(steps, "node_ips of OVN-central") == 1
    assert find_step_number(steps, "NODE_IPS") == 2


def test_step_lookup_prefers_partial_legacy_title_to_partial_current_title() -> None:
    steps = (SetAside(Database.NB, OLD, "172.18.0.4", "/etc/origin/ovn"), SetEnv("Deployment", CENTRAL, "NODE_IPS", ()))
    assert find_step_number(steps, "set") == 1
    assert find_step_number(steps, "set NODE_IPS") == 2


@pytest.mark.parametrize("until", ["await rollout of ovn-central", "await rollout", "wait for the rollout"])
def test_until_option_stops_after_same_step_with_legacy_or_current_title(until: str) -> None:
    view = healthy(3).view()
    plan = guarded.remove(view, OLD)
    number = plan.steps.index(RolloutStatus("Deployment", CENTRAL)) + 1
    control = RunControl(plan, StopConditions(until=until), lambda _line: None)
    assert not control.before(number, view)
    assert control.before(number + 1, view)


@pytest.mark.parametrize("until", ["await nothing", "0", "999"])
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
    record = RunRecord("run", "add", SPARE, state=STOPPED, said=f"waited 120 s for {title}: no pod yet")
    monkeypatch.setattr(connection, "read_lock", lambda _executor: (None, (record,)))
    view = healthy(3, 1).label(SPARE).view()  # The run has labeled the node before it waits for a pod.
    change = history.unfinished_change(SimpleNamespace(files=lambda _node: None), view)
    assert change is not None
    assert change.goes_on is can_resume


@pytest.mark.parametrize(("key", "suffix"), [("kube-ovn/role", ""), ("example.org/muted", " (example.org/muted)")])
def test_label_title_has_only_unusual_key_and_keeps_legacy_title(key: str, suffix: str) -> None:
    for step, title in ((Label("a", key, "yes"), "label a"), (Unlabel("a", key), "unlabel a")):
        assert (step.title, format_legacy_title(step)) == (title + suffix, title)

"""The header of plan.sh lists the safety rules that the script does not enforce."""

from __future__ import annotations

from harness.procedures import guarded
from harness.procedures.safety_rules import LAST_COPY_KEPT, RULES, NotEnforced
from harness.report.plan_script import render_script
from tests.support.views import healthy


def test_header_names_only_unenforced_rules() -> None:
    view = healthy(3).view()
    plan = guarded.remove(view, view.labelled()[-1].name)
    header = render_script(plan, plan.forecast(view), view).partition("\n\n")[0]
    named = [rule for rule in RULES if rule.id in header]
    assert LAST_COPY_KEPT in named
    assert all(isinstance(rule.script, NotEnforced) for rule in named)

"""A resumed ``plan.sh`` makes no change if the members have changed since it was exported."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.export.script import render_script
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import run
from harness.tape import Tape
from tests.support.operations.backend_adapter import RECENT
from tests.support.truth.lab import Lab
from tests.support.truth.terminal import Terminal
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D, E = names_of(5)


def create_plan(lab: Lab, *words: str) -> Plan:
    return build_plan(PlanRequest("guarded", *words), lab.view(), lab.files)


@pytest.mark.parametrize("other_change", [("add", E), ("remove", B), ()], ids=["added", "removed", "unchanged"])
def test_resumed_script_continues_only_if_members_are_unchanged(other_change: tuple[str, ...], tmp_path: Path) -> None:
    with closing(Lab(ClusterSpec(members=3, spares=2, versions=RECENT), Tape(seed=8))) as lab:
        lab.sleep(60)
        plan, view = create_plan(lab, "add", D), lab.view()
        (tmp_path / "plan.sh").write_text(render_script(plan, plan.forecast(view), view))
        with Terminal(lab, tmp_path) as terminal:
            terminal.run(["sh", "plan.sh"], go=0)
            (number,) = re.findall(r"run: sh plan.sh (\d+)", terminal.screen)
            if other_change:
                run(lab, create_plan(lab, *other_change))
            before = lab.view()
            code = terminal.run(["sh", "plan.sh", number], go=1 if other_change else 1000)
        after = lab.view()
        if not other_change:
            assert code == 0, terminal.screen
            assert after.node(D).address in after.node_ips
            return
        assert code == 1
        assert view.node(other_change[1]).address in terminal.screen.rpartition("NOT DONE")[2]
        assert after.workload(CENTRAL) == before.workload(CENTRAL)
        assert after.labelled() == before.labelled()
        assert lab.notes == [], "the refused script should not record a run"

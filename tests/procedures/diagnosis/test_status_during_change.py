"""Tests that ``status`` gives no conflicting advice while an operator runs a plan's commands manually."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.report.status import build_status_report
from harness.report.status_text import headline
from harness.runner import Runner


@pytest.mark.slow
@pytest.mark.parametrize("verb", ["replace", "add", "remove"])
def test_status_reports_manual_run_as_incomplete_change(verb: str) -> None:
    spec = ClusterSpec(members=4 if verb == "remove" else 3, spares=1, versions=V1_17_6)
    _, old, *_, new = spec.node_names()
    request = PlanRequest("guarded", verb, new if verb == "add" else old, new if verb == "replace" else "")
    headlines, changes = [], []
    with closing(executors.create("sim", spec)) as lab:

        def look(progress) -> None:
            if progress.kind == "done" and lab.view().workload(CENTRAL).paused:
                report = build_status_report(lab.view())
                assert not report.is_safe_to_change
                headlines.append(headline(report))
                changes.append(report.change)

        Runner(lab, build_plan(request, lab.view(), lab.files), watch=look).run()
    for change, (first, _, next_line, *commands) in zip(changes, headlines, strict=True):
        assert first.endswith(change.seen)
        assert not change.live
        assert next_line.startswith("next: ")
        assert not next_line.startswith("next: ovnswap"), "the operator must not be sent straight to a command"
        assert not commands
    # Once every pod lists the new node, the rest of a replacement is a removal.
    endings = (f"ovnswap plan {request.quoted_arguments}", f"ovnswap plan remove {old}")
    assert headlines[1][2].endswith(endings[0])
    assert all(lines[2].endswith(endings) for lines in headlines[1:])

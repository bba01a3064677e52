"""The advice for a running server with a damaged file states when the liveness probe restarts that server."""

from dataclasses import replace

import pytest

from harness.cluster.file_checks import with_file_damage
from harness.procedures.diagnosis.conditions.symptoms import file_check_failed
from tests.support.messages import numbers_in
from tests.support.views import C, healthy


@pytest.mark.parametrize(
    ("release", "seconds"), [("v1.16.17", []), ("v1.15.39", [75]), ("v1.16.24", [75]), ("v1.17.6", [150])]
)
def test_finding_has_deadline_only_if_probes_check_files(release: str, seconds: list[int]) -> None:
    view = healthy(3).kube_ovn(release).view()
    reports = (report if report.node == C else with_file_damage(report, "End of file") for report in view.reports)
    finding, *_ = file_check_failed.detect(replace(view, reports=tuple(reports)))
    assert numbers_in(finding.why) == seconds
    assert ("liveness probe" in finding.todo) is bool(seconds)

"""Tests for the Prometheus format, and for the metric names in the documentation and the alert rules."""

import re
from dataclasses import replace

from harness.report.prometheus import METRICS, format_metrics
from harness.report.status import build_status_report
from tests.support.metrics import CLUSTER_FILES, RULES, export, names, values
from tests.support.paths import ROOT
from tests.support.views import healthy


def test_label_values_are_escaped() -> None:
    node = 'a\\"} 1\novnswap_injected 1\n# ü'
    view = healthy(3).view()
    renamed = replace(view, reports=(replace(view.reports[0], node=node), *view.reports[1:]))
    metrics = format_metrics(renamed, build_status_report(view), None)
    assert values(metrics, "ovnswap_raft_leader_info", "node")[node] == 1
    assert names(metrics) <= {*METRICS}


def test_documented_metrics_and_labels_match_output() -> None:
    page = (ROOT / "docs" / "how-to" / "monitor.md").read_text(encoding="utf-8")
    rows = re.findall(r"(?m)^\| `(ovnswap_\w+)` \|([^|]*)\|", page)
    samples = re.findall(r"(?m)^(\w+)(\S*) ", export(CLUSTER_FILES / "nb-damaged.txt").stdout)
    documented = {name: {*re.findall(r"\w+", labels)} for name, labels in rows}
    assert documented == {name: {*re.findall(r'(\w+)="', labels)} for name, labels in samples}
    assert {*documented} == {*METRICS}
    rules = "".join(path.read_text() for path in RULES.parent.glob("*alerts.yaml"))
    assert {*re.findall(r"(?m)^\| `(Ovn\w+)`", page)} == {*re.findall(r"alert: (\w+)", rules)}


def test_rules_use_only_existing_metrics() -> None:
    for path in RULES.parent.glob("alerts*.yaml"):
        assert set() < {*re.findall(r"\bovnswap_\w+", path.read_text())} <= {*METRICS}

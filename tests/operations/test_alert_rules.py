"""Check the output of ``ovnswap status -o prometheus`` and the shipped alert rules with promtool."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.procedures.diagnosis import CATALOGUE
from harness.report.prometheus import format_metrics
from harness.report.status import build_status_report
from tests.support.api_server import DEPLOYMENT
from tests.support.cli import OLD_NODE
from tests.support.metrics import CLUSTER_FILES, RULES, TIMESTAMP, export, live_cluster, respond_as_healthy_cluster
from tests.support.operations.operators import Operators
from tests.support.paths import ROOT
from tests.support.views import healthy

PROMTOOL = shutil.which("promtool", path=f"{os.environ['PATH']}{os.pathsep}{ROOT / '.make' / 'bin'}")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(PROMTOOL is None, reason="needs promtool: run ci/setup.sh tests")]

Alerts = list[tuple[str, str]]
"""The name and the ``database`` label of each alert."""


def for_both_databases(name: str) -> Alerts:
    return [(name, "nb"), (name, "sb")]


NO_TOLERANCE = for_both_databases("OvnDatabaseCannotTolerateFailure")
COLLECTION_FAILED = [("OvnswapCollectionFailed", "")]
BLOCKED, DATA_AT_RISK = ("OvnDatabaseBlockingFinding", ""), ("OvnDatabaseDataAtRisk", "")
CRITICAL_IDS = ("second-cluster", "two-leaders", "inconsistent-data", "LAST-COPY", "client-cannot-connect")
EXPECTED_ALERTS: dict[str, Alerts] = {
    "healthy": [],
    "degraded": [*NO_TOLERANCE, BLOCKED],
    "no-quorum": [*for_both_databases("OvnDatabaseNoQuorum"), BLOCKED],
    "all-down": [*for_both_databases("OvnDatabaseNoQuorum"), BLOCKED],
    "inconsistent-data": [DATA_AT_RISK, BLOCKED],
    "duplicate-member": [("OvnDatabaseStaleMember", "nb"), ("OvnDatabaseCannotTolerateFailure", "nb"), BLOCKED],
    "deleted-node": [*for_both_databases("OvnDatabaseStaleMember"), *NO_TOLERANCE, BLOCKED],
    "follower-not-queried": [*COLLECTION_FAILED, BLOCKED],
    "leader-not-queried": [*COLLECTION_FAILED, BLOCKED],
    "failed": COLLECTION_FAILED,
}


@pytest.fixture(scope="module")
def outputs(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Return the command's output for each case of :data:`EXPECTED_ALERTS`."""
    results = {
        "degraded": export("--initial-fault", f"node-loss@{OLD_NODE}"),
        "deleted-node": export("--initial-fault", f"node-deleted@{OLD_NODE}"),
        "no-quorum": export(CLUSTER_FILES / "majority-lost.txt"),
        "duplicate-member": export(CLUSTER_FILES / "nb-damaged.txt"),
    }
    with live_cluster(tmp_path_factory.mktemp("cluster")) as (server, options):
        results["healthy"] = export(*options)
        server.exec = respond_as_healthy_cluster(storage="ovsdb error: inconsistent data")
        results["inconsistent-data"] = export(*options)
        server.exec = respond_as_healthy_cluster(3)
        results["follower-not-queried"] = export(*options)
        server.exec = respond_as_healthy_cluster(1)
        results["leader-not-queried"] = export(*options)
        server.exec = lambda socket, _command: socket.fail("container not running")
        results["all-down"] = export(*options)
        del server.objects[DEPLOYMENT]
        results["failed"] = export(*options)
    return {name: result.stdout for name, result in results.items()}


def run_promtool(*arguments: object, stdin: str = "") -> None:
    command = [str(PROMTOOL), *map(str, arguments)]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def to_series(metrics: str, instance: str = "a", *, is_refreshed: bool = True) -> list[dict[str, str]]:
    """Convert the output to 30 minutes of scrapes. Replace the timestamp, because promtool starts at time 0."""
    series = []
    for line in metrics.splitlines():
        if not line.startswith("#"):
            selector, _, value = line.rpartition(" ")
            name, _, labels = selector.removesuffix("}").partition("{")
            samples = f"0+{60 * is_refreshed}x30" if name == TIMESTAMP else f"{value}+0x30"
            series.append({"series": f'{name}{{job="node",instance="{instance}",{labels}}}', "values": samples})
    return series


def assert_alerts(series: list[dict[str, str]], alerts: Alerts, directory: Path) -> None:
    """Check that exactly ``alerts`` are firing after 20 minutes."""
    samples = [
        {"labels": f'{{alertname="{name}"' + (f',database="{database}"}}' if database else "}"), "value": 1}
        for name, database in alerts
    ]
    assert_query(series, 'count by (alertname, database) (ALERTS{alertstate="firing"})', "20m", samples, directory)


def assert_query(series: list[dict[str, str]], query: str, at: str, samples: Sequence[object], directory: Path) -> None:
    """Evaluate the shipped rules on ``series``, and check that ``query`` returns ``samples`` at the time ``at``."""
    check = {"expr": query, "eval_time": at, "exp_samples": samples}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    (path := directory / "test.yaml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}))
    run_promtool("test", "rules", path)


@pytest.mark.parametrize("name", ["alerts", "backup_alerts"])
def test_shipped_rule_tests_pass(name: str) -> None:
    run_promtool("check", "rules", RULES.with_name(f"{name}.yaml"))
    run_promtool("test", "rules", RULES.with_name(f"{name}_test.yaml"))


def test_backup_rules_select_shipped_cronjob() -> None:
    manifests = yaml.safe_load_all((ROOT / "examples" / "in-cluster" / "backup.yaml").read_text())
    names = {manifest["metadata"]["name"] for manifest in manifests if manifest["kind"] == "CronJob"}
    assert set(re.findall(r'cronjob="([^"]+)"', RULES.with_name("backup_alerts.yaml").read_text())) == names


def test_every_blocking_finding_raises_alert(tmp_path: Path) -> None:
    """Simulate one cluster for each condition, whose metrics contain only that finding."""
    view, series, expected = healthy(3).view(), [], []
    report = build_status_report(view)
    for condition in CATALOGUE:
        finding = Check(condition.id, REFUSED if condition.blocks_plans else WARN, "")
        metrics = format_metrics(view, replace(report, findings=(finding,)), datetime.now(UTC))
        for item in to_series(metrics):
            series.append({**item, "series": item["series"].replace("{", f'{{cluster="{condition.id}",', 1)})
        expected += [(condition.id, "warning")] * condition.blocks_plans
    expected += [(name, "critical") for name in CRITICAL_IDS]
    samples = [{"labels": f'{{cluster="{name}",severity="{severity}"}}', "value": 1} for name, severity in expected]
    assert_query(series, 'count by (cluster, severity) (ALERTS{alertstate="firing"})', "20m", samples, tmp_path)


def test_split_brain_raises_critical_alert_within_two_minutes(operators: Operators, tmp_path: Path) -> None:
    first = operators.lab.view().labelled()[0].name
    for kind in (FaultKind.WIPE, FaultKind.CRASH):
        operators.lab.inject(Fault(kind, (first,)))
    operators.lab.sleep(120.0)
    assert len({status.cluster_id for _, status in operators.lab.view().statuses(Database.NB)}) == 2
    series = to_series(operators.type("status", "-o", "prometheus").stdout)
    query = 'count by (id) (ALERTS{alertstate="firing",alertname="OvnDatabaseDataAtRisk",severity="critical"})'
    assert_query(series, query, "2m", [{"labels": '{id="second-cluster"}', "value": 1}], tmp_path)


def test_blocking_findings_raise_alert_only_if_they_outlast_change(tmp_path: Path) -> None:
    first = {"series": 'ovnswap_findings{id="ROLLOUT",verdict="refused"}', "values": "1x9 stale"}
    second = {"series": 'ovnswap_findings{id="PODS",verdict="refused"}', "values": "_x10 1x20"}
    timestamp = {"series": TIMESTAMP, "values": "0+60x30"}
    assert_alerts([timestamp, first], [], tmp_path)
    assert_alerts([timestamp, first, second], [BLOCKED], tmp_path)


@pytest.mark.parametrize("case", EXPECTED_ALERTS)
def test_output_is_valid_and_raises_expected_alerts(case: str, outputs: Mapping[str, str], tmp_path: Path) -> None:
    run_promtool("check", "metrics", stdin=outputs[case])
    assert_alerts(to_series(outputs[case]), EXPECTED_ALERTS[case], tmp_path)


def test_healthy_output_raises_alert_if_not_refreshed(outputs: Mapping[str, str], tmp_path: Path) -> None:
    assert_alerts(to_series(outputs["healthy"], is_refreshed=False), [("OvnswapCollectionStale", "")], tmp_path)


def test_missing_output_raises_alert(tmp_path: Path) -> None:
    assert_alerts([], [("OvnswapCollectionAbsent", "")], tmp_path)


def test_only_newest_output_raises_alerts(outputs: Mapping[str, str], tmp_path: Path) -> None:
    old = [series for case in EXPECTED_ALERTS for series in to_series(outputs[case], case, is_refreshed=False)]
    assert_alerts([*old, *to_series(outputs["degraded"])], EXPECTED_ALERTS["degraded"], tmp_path)

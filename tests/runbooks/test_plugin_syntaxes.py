"""A runbook gets the same result from ``lint`` in both syntaxes of ``kubectl ko``."""

import json
from pathlib import Path

import pytest

from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

RUNBOOK = """\
# Drop a member
```
kubectl ko {backup}
kubectl ko {health}
kubectl ko {nbctl} show
kubectl ko {db}nb status
kubectl ko {db}nb kick <ID>
kubectl ko {db}sb status
kubectl ko {db}sb kick <ID>
kubectl label node <node> kube-ovn/role-
kubectl -n kube-system scale deployment ovn-central --replicas=2
```
"""
OLD = {"db": "", "backup": "nb backup", "health": "nb dbstatus", "nbctl": "nbctl"}
NEW = {"db": "db ", "backup": "db nb backup --output north.db", "health": "db health", "nbctl": "exec nbctl --"}


def test_lint_reports_same_findings_for_both_syntaxes(tmp_path: Path) -> None:
    results = []
    for syntax in (OLD, NEW):
        (path := tmp_path / "drop.md").write_text(RUNBOOK.format(**syntax))
        result = ovnswap("lint", str(path), "-o", "json")
        findings = {(finding["rule"], finding["line"]) for finding in json.loads(result.stdout)["findings"]}
        results.append((result.exit_code, findings))
    assert results[0] == results[1]
    assert "KICK-UNCONFIRMED" in {rule for rule, _ in results[1][1]}

"""Tests that each lint rule reports its mistake at the right line, and accepts a correct runbook."""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import ClusterView
from harness.errors import BadInput
from harness.export.markdown import render_runbook
from harness.runbooks import reader
from harness.runbooks.lint import RULES, LintFinding, lint
from harness.runbooks.lint.plan_rules import PLAN_RULES
from tests.support.cli import error_message, error_of, ovnswap
from tests.support.documented_runbooks import PAGES, build_page
from tests.support.lint_samples import ADD_RUNBOOK
from tests.support.messages import mentions
from tests.support.runbook_samples import C, D, plans
from tests.support.views import healthy

REMOVAL = """\
# take it out
```
kubectl ko nb backup
kubectl ko sb backup
kubectl ko nb status
kubectl ko nb kick <ID>
kubectl ko nb status
kubectl ko sb status
kubectl ko sb kick <ID>
kubectl ko sb status
kubectl label node <node> kube-ovn/role-
kubectl wait pod/<POD> --for=condition=Ready=false
kubectl scale deployment ovn-central --replicas=4
kubectl set env deployment/ovn-central NODE_IPS=172.18.0.3,172.18.0.4,172.18.0.6,172.18.0.7
kubectl rollout status deployment/ovn-central
kubectl set env daemonset/ovs-ovn OVN_DB_IPS=172.18.0.3,172.18.0.4,172.18.0.6,172.18.0.7
kubectl set env deployment/kube-ovn-controller OVN_DB_IPS=172.18.0.3,172.18.0.4,172.18.0.6,172.18.0.7
kubectl rollout status deployment/kube-ovn-controller
ssh <node> rm -rf /etc/origin/ovn
```
"""
LEAVE = "kubectl exec <POD> -- ovs-appctl -t ovnsb_db cluster/leave OVN_Southbound"
BASELINE_RULES = {"KICK-HEALTH"}
"""Rules that the sample runbooks violate, because they do not check every member before the first kick."""


def lint_text(text: str, view: ClusterView, node: str) -> list[LintFinding]:
    (parsed,) = reader.read_runbook(text.encode(), "a.md", view, node)
    return list(lint(parsed, view))


def drop_lines(text: str, *fragments: str) -> str:
    lines = text.splitlines(keepends=True)
    for fragment in fragments:
        assert any(fragment in line for line in lines), fragment
        lines = [line for line in lines if fragment not in line]
    return "".join(lines)


def move_line(text: str, fragment: str, before: str) -> str:
    """Move the first line that contains the second argument above the first line that contains ``before``."""
    lines = text.splitlines(keepends=True)
    line = next(line for line in lines if fragment in line)
    lines.remove(line)
    lines.insert(next(index for index, other in enumerate(lines) if before in other), line)
    return "".join(lines)


def test_sample_runbooks_have_no_findings_except_incomplete_health_check_before_kick() -> None:
    assert {finding.rule for finding in lint_text(REMOVAL, healthy(5, 1).view(), C)} == BASELINE_RULES
    assert lint_text(ADD_RUNBOOK, healthy(3, 1).view(), D) == []


def test_lint_counts_ovsdb_client_backup_as_backup() -> None:
    text = REMOVAL
    for name, schema in (("nb", "OVN_Northbound"), ("sb", "OVN_Southbound")):
        backup = f"kubectl exec <POD> -- ovsdb-client backup unix:/var/run/ovn/ovn{name}_db.sock {schema} >{name}.db"
        text = text.replace(f"kubectl ko {name} backup", backup)
    assert {finding.rule for finding in lint_text(text, healthy(5, 1).view(), C)} == BASELINE_RULES


REMOVAL_MISTAKES = [
    ("ONE-DATABASE", drop_lines(REMOVAL, "sb kick"), 6),
    ("NO-KICK", drop_lines(REMOVAL, "nb kick", "sb kick"), 17),
    ("WRONG-SERVER", REMOVAL.replace("sb kick <ID>", "sb kick tcp:[172.18.0.4]:6644"), 9),
    ("ID-UNSEEN", move_line(REMOVAL, "nb kick", "nb status"), 5),
    (
        "ID-UNSEEN",
        REMOVAL.replace("nb kick <ID>\nkubectl ko nb status\nkubectl ko sb", "nb kick <ID>\nkubectl ko nb", 1),
        8,
    ),
    ("KICK-UNCONFIRMED", drop_lines(REMOVAL, "nb status"), 5),
    ("KICK-UNCONFIRMED", REMOVAL.replace("kubectl ko sb kick <ID>\n", "kubectl ko sb kick <ID>\n" * 2), 9),
    ("KICK-UNCONFIRMED", REMOVAL.replace("sb kick <ID>\nkubectl ko sb status", "sb kick <ID>"), 9),
    ("KICK-UNCONFIRMED", REMOVAL.replace("kubectl ko sb kick <ID>\nkubectl ko sb status", LEAVE), 9),
    ("SCALE-EARLY", drop_lines(REMOVAL, "kubectl wait"), 12),
    ("SCALE-EARLY", REMOVAL.replace("kubectl wait pod/<POD> --for=condition=Ready=false", "sleep 10"), 13),
    ("LABEL-KEPT", drop_lines(REMOVAL, "kubectl label"), 12),
    ("LABEL-KEPT", move_line(REMOVAL, "kubectl label", "ssh"), 12),
    ("NO-SCALE", drop_lines(REMOVAL, "kubectl scale"), 18),
    ("REPLICAS", REMOVAL.replace("--replicas=4", "--replicas=3"), 13),
    ("ENV-BEFORE-SCALE", move_line(REMOVAL, "kubectl scale", "rollout status"), 13),
    ("NODE-IPS", REMOVAL.replace("NODE_IPS=172.18.0.3,", "NODE_IPS="), 14),
    ("NODE-IPS", REMOVAL.replace("NODE_IPS=", "NODE_IPS=172.18.0.5,"), 14),
    ("NODE-IPS", drop_lines(REMOVAL, " NODE_IPS"), 18),
    ("NO-ROLLOUT-STATUS", drop_lines(REMOVAL, "rollout status deployment/ovn-central"), 14),
    ("ROLLOUT-UNAWAITED", drop_lines(REMOVAL, "rollout status deployment/kube-ovn-controller"), 17),
    (
        "ROLLOUT-UNAWAITED",
        move_line(REMOVAL, "status deployment/kube-ovn-controller", "set env deployment/kube-ovn-controller"),
        18,
    ),
    ("FILES-EARLY", move_line(REMOVAL, "ssh", "sb kick"), 9),
    ("FILES-EARLY", move_line(REMOVAL, "ssh", "kubectl label"), 11),
    ("FILES-WRONG-NODE", REMOVAL.replace("ssh <node>", "ssh kube-ovn-control-plane"), 19),
    ("FILES-LEFT", drop_lines(REMOVAL, "ssh"), 18),
    ("CLIENTS-FORGOTTEN", drop_lines(REMOVAL, "daemonset/ovs-ovn"), 18),
    ("CLIENTS-FORGOTTEN", REMOVAL.replace("ovs-ovn OVN_DB_IPS=172.18.0.3,", "ovs-ovn OVN_DB_IPS="), 16),
    ("CLIENTS-AT-ONCE", REMOVAL.replace("ssh", "kubectl delete pod -l app=ovs\nssh"), 19),
    ("MEMBERS-AT-ONCE", REMOVAL.replace("ssh", "kubectl delete pod -l app=ovn-central\nssh"), 19),
    ("MEMBERS-AT-ONCE", REMOVAL.replace("ssh", "kubectl scale deploy ovn-central --replicas=0\nssh"), 19),
    (
        "MEMBERS-AT-ONCE",
        REMOVAL.replace("ssh", "kubectl get pod -l app=ovn-central -o name | xargs kubectl delete\nssh"),
        19,
    ),
    ("SLEEP", REMOVAL.replace("ssh", "sleep 90\nssh"), 19),
    ("NO-BACKUP", drop_lines(REMOVAL, "backup"), 1),
    ("NODE-GONE", REMOVAL.replace("kubectl ko sb kick", "kubectl delete node <node>\nkubectl ko sb kick"), 9),
    ("CHART-LATER", REMOVAL.replace("ssh", "helm upgrade kube-ovn kubeovn/kube-ovn\nssh"), 19),
    ("HEADER-LEFT", REMOVAL.replace("rm -rf /etc/origin/ovn", "rm /etc/origin/ovn/ovnsb_db.db"), 19),
    ("NOT-UNDERSTOOD", REMOVAL.replace("ssh", "frobnicate\nssh"), 19),
]


@pytest.mark.slow
@pytest.mark.parametrize(("rule", "text", "line"), REMOVAL_MISTAKES)
def test_lint_reports_mistake_in_removal(rule: str, text: str, line: int) -> None:
    lines = [finding.line for finding in lint_text(text, healthy(5, 1).view(), C) if finding.rule == rule]
    assert lines == [line]


@pytest.mark.parametrize(("hosts", "is_reported"), [("3467", False), ("34567", True), ("7643", True)])
def test_chart_upgrade_after_removal_is_reported_only_if_list_differs(hosts: str, is_reported: bool) -> None:
    members = "\\,".join(f"172.18.0.{host}" for host in hosts)
    upgrade = f"helm upgrade kube-ovn kubeovn/kube-ovn --reuse-values --set 'MASTER_NODES={members}'"
    findings = lint_text(REMOVAL.replace("ssh", f"{upgrade}\nssh"), healthy(5, 1).view(), C)
    assert ("CHART-LATER" in {finding.rule for finding in findings}) == is_reported


ADDITION_MISTAKES = [
    ("ADD-HEALTH", drop_lines(ADD_RUNBOOK, "nb status"), 6),
    (
        "NEW-FIRST",
        ADD_RUNBOOK.replace("NODE_IPS=172", "NODE_IPS=172.18.0.6,172").replace(
            "5,172.18.0.6\nkubectl roll", "5\nkubectl roll"
        ),
        9,
    ),
    ("FIRST-MOVED", ADD_RUNBOOK.replace("NODE_IPS=172.18.0.3,172.18.0.4", "NODE_IPS=172.18.0.4,172.18.0.3"), 9),
    ("FILES-LEFT", move_line(ADD_RUNBOOK, "ssh", "kubectl scale"), 7),
    ("FILES-LEFT", drop_lines(ADD_RUNBOOK, "ssh"), 12),
    ("ENV-BEFORE-SCALE", move_line(ADD_RUNBOOK, "kubectl scale", "rollout status"), 8),
    ("LABEL-LATE", move_line(ADD_RUNBOOK, "kubectl scale", "kubectl label"), 7),
    ("REPLICAS", ADD_RUNBOOK + "9. kubectl scale deployment ovn-central --replicas=0\n", 15),
]


@pytest.mark.parametrize(("rule", "text", "line"), ADDITION_MISTAKES)
def test_lint_reports_mistake_in_addition(rule: str, text: str, line: int) -> None:
    lines = [finding.line for finding in lint_text(text, healthy(3, 1).view(), D) if finding.rule == rule]
    assert lines == [line]


def test_missing_steps_are_not_reported_if_unknown_script_could_perform_them() -> None:
    text = drop_lines(drop_lines(REMOVAL, " NODE_IPS"), "kubectl scale").replace("ssh", "/opt/site/install-cni.sh\nssh")
    rules = {finding.rule for finding in lint_text(text, healthy(5, 1).view(), C)}
    assert "NOT-UNDERSTOOD" in rules
    assert not rules & {"NODE-IPS", "NO-SCALE"}


def test_lint_checks_runbook_that_only_restarts_ovn_central() -> None:
    text = "```\nkubectl rollout restart deployment/ovn-central\nkubectl rollout status deployment/ovn-central\n```\n"
    assert [finding.rule for finding in lint_text(text, healthy(3).view(), C)] == ["NO-BACKUP", "RETURN-UNSEEN"]


def test_lint_reports_every_workload_with_outdated_ovn_db_ips() -> None:
    view = healthy(5, 1).view()
    (controller,) = (workload for workload in view.workloads if workload.name == "kube-ovn-controller")
    extended_view = replace(view, workloads=(*view.workloads, replace(controller, name="ovn-ic-controller")))
    forgotten = [
        finding.seen for finding in lint_text(REMOVAL, extended_view, C) if finding.rule == "CLIENTS-FORGOTTEN"
    ]
    assert [mentions(seen, "OVN_DB_IPS", "deployment/ovn-ic-controller") for seen in forgotten] == [True]


@pytest.mark.slow
def test_exported_addition_that_restarts_controller_passes_strict_lint(tmp_path: Path) -> None:
    path, release = tmp_path / "add.md", ("--kube-ovn", "v1.16.4")
    assert ovnswap("plan", "add", D, "--backend", "sim", *release, "-f", str(path)).exit_code == 0
    assert "kubectl delete pod -n kube-system -lapp=kube-ovn-controller" in path.read_text()
    result = ovnswap("lint", str(path), "--strict", *release)
    assert result.exit_code == 0, result.output


@pytest.mark.parametrize("page", PAGES)
def test_lint_reports_known_hazards_of_documented_procedure(page: str) -> None:
    view = healthy(3, 1).view()
    removal, _ = reader.read_runbook(build_page(page).encode(), page, view, C)
    rules = [finding.rule for finding in lint(removal, view)]
    assert rules == ["NO-BACKUP", "KICK-HEALTH", "SCALE-EARLY", "STALL", "CLIENTS-AT-ONCE"]


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in plans() if name != "page"])
def test_exported_guarded_plans_have_no_findings(name: str) -> None:
    view, plan = plans()[name]
    assert lint_text(render_runbook(plan, plan.forecast(view), view), view, "") == []


@pytest.mark.parametrize(
    ("data", "line", "pattern"),
    [
        (b"\r\n".join, 1, "4 lines .*carriage return"),
        (lambda lines: b"\n".join([*lines[:2], lines[2] + b"\r", *lines[3:]]), 3, "1 line .*carriage return"),
        (lambda lines: b"\n".join(lines).decode().encode("utf-16"), 1, "UTF-16"),
        (lambda lines: b"\xef\xbb\xbf" + b"\n".join(lines), 1, "byte order mark"),
    ],
)
def test_windows_encoding_is_reported_for_scripts_only(
    data: Callable[[list[bytes]], bytes], line: int, pattern: str
) -> None:
    script = b"#!/bin/sh\nkubectl label node $NODE kube-ovn/role-\nkubectl ko nb backup\nkubectl ko sb backup\n"
    view = healthy(3).view()
    for name, expected in (("a.sh", [(line, True)]), ("page.md", [])):
        content = data(script.removeprefix(b"#!" * (name == "page.md")).split(b"\n"))
        (parsed,) = reader.read_runbook(content, name, view, C)
        findings = [
            (finding.line, finding.seen) for finding in lint(parsed, view) if finding.rule == "SAVED-FOR-WINDOWS"
        ]
        assert [(number, bool(re.search(pattern, seen))) for number, seen in findings] == expected


REPAIR = """\
```
kubectl ko nb backup
kubectl ko nb status
kubectl ko sb status
kubectl ko nb kick <ID>
kubectl ko nb status
ssh <node> mv /etc/origin/ovn/ovnnb_db.db /etc/origin/ovn/ovnnb_db.hdr /tmp
kubectl delete pod <POD>
kubectl ko nb status
```
"""


FOR_EACH_POD = "for P in $(kubectl get pod -l app=ovn-central -o name); do"
QUERY_STATUS = "kubectl exec $P -- ovs-appctl -t /run/ovn/ovn{}_db.ctl cluster/status OVN_{}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("check", "is_sufficient"),
    [
        ("kubectl ko {db} status | grep -q 'status: ok' || exit 1", False),
        ("kubectl ko {db} status | grep -q 'Status: cluster member' || exit 1", False),
        ("if ! kubectl ko {db} status; then exit 1; fi", False),
        ("until kubectl ko {db} status | grep -w ok; do sleep 1; done", False),
        ("kubectl ko {db} status | grep 'last msg' || exit 1", False),
        ("kubectl ko {db} status | grep -E 'last msg [0-9]{{5,}} ms' && exit 1", True),
        ("kubectl ko {db} status | grep -c 'last msg .... ms' | grep -qx 2 || exit 1", True),
        ("until kubectl ko {db} status | grep -cE 'last msg .{{1,4}} ms' | grep -qx 2; do sleep 5; done", True),
        (f"{FOR_EACH_POD} {QUERY_STATUS} | grep -q 'Status: cluster member' || exit 1; done", True),
        (f"{FOR_EACH_POD} {QUERY_STATUS}; done", False),
    ],
)
def test_health_check_must_cover_every_member(check: str, is_sufficient: bool) -> None:
    names = {"nb": "Northbound", "sb": "Southbound"}
    checks = "\n".join(check.format(db, name, db=db) for db, name in names.items())
    view = healthy(3).view()
    text = f"#!/bin/bash\n{checks}\nkubectl ko nb kick 172.18.0.5\nkubectl label node {C} kube-ovn/role-\n"
    (parsed,) = reader.read_runbook(text.encode(), "a.sh", view, C)
    assert parsed.unclear == ()
    assert ("KICK-HEALTH" in {finding.rule for finding in lint(parsed, view)}) is not is_sufficient


def test_repair_is_not_linted_as_removal() -> None:
    """A kicked server rejoins after its pod restarts, so its label and address must stay."""
    view = healthy(3).view()
    other = view.central_pod("kube-ovn-control-plane2")
    assert other is not None
    (parsed,) = reader.read_runbook(REPAIR.encode(), "a.md", view, C)
    assert (parsed.verb, parsed.unclear, {finding.rule for finding in lint(parsed, view)}) == (
        "repair",
        (),
        {*BASELINE_RULES, "NO-BACKUP"},  # The runbook backs up only nb.
    )
    mistakes = [
        ("HEADER-LEFT", REPAIR.replace(" /etc/origin/ovn/ovnnb_db.hdr", ""), 7),
        ("RETURN-UNSEEN", REPAIR.replace("<POD>\nkubectl ko nb status", "<POD>"), 8),
        ("FILES-EARLY", REPAIR.replace("ovnnb_db.db", "ovnsb_db.db"), 7),
        ("STALL", REPAIR.replace("<POD>", other.name), 8),
    ]
    for rule, text, line in mistakes:
        assert (rule, line) in {(finding.rule, finding.line) for finding in lint_text(text, view, C)}, rule


@pytest.mark.parametrize(
    ("key", "extra_command", "is_reported"),
    [
        ("node-role.kubernetes.io/control-plane", "", True),
        ("node-role.kubernetes.io/master", "", True),
        ("topology.kubernetes.io/zone", "", True),
        ("node-role.kubernetes.io/control-plane", "kubectl delete node <node>\n", False),
        ("kube-ovn/role", "", False),
    ],
)
def test_lint_reports_removal_of_label_that_platform_would_add_back(
    key: str, extra_command: str, is_reported: bool
) -> None:
    view = replace(healthy(5, 1).view(), label=(key, ""))
    text = REMOVAL.replace("kube-ovn/role", key).replace("ssh", f"{extra_command}ssh")
    assert ("LABEL-RETURNS" in {finding.rule for finding in lint_text(text, view, C)}) is is_reported


RECOVERY = """\
#!/bin/bash
# nb has permanently lost quorum; recover from the copy on kube-ovn-control-plane
kubectl scale deployment ovn-central --replicas=0
ssh kube-ovn-control-plane ovsdb-tool cluster-to-standalone /tmp/nb.db /etc/origin/ovn/ovnnb_db.db
{}
ssh kube-ovn-control-plane mv /tmp/nb.db /etc/origin/ovn/ovnnb_db.db
kubectl scale deployment ovn-central --replicas={}
"""


@pytest.mark.parametrize(
    ("cleanup", "replicas", "nodes_with_files"),
    [
        ("ssh kube-ovn-control-plane rm /etc/origin/ovn/ovnnb_db.db", 3, f"kube-ovn-control-plane2 and {C}"),
        (
            f"for n in kube-ovn-control-plane {C}; do ssh $n mv /etc/origin/ovn /root; done",
            3,
            "kube-ovn-control-plane2",
        ),
        (
            f"for n in kube-ovn-control-plane kube-ovn-control-plane2 {C}; do ssh $n mv /etc/origin/ovn /root; done",
            3,
            "",
        ),
        ("ssh kube-ovn-control-plane rm /etc/origin/ovn/ovnnb_db.db", 1, ""),
        ("rm /etc/origin/ovn/ovnnb_db.db", 3, ""),
    ],
)
def test_lint_reports_old_files_left_by_recovery(cleanup: str, replicas: int, nodes_with_files: str) -> None:
    view = healthy(3).view()
    (parsed,) = reader.read_runbook(RECOVERY.format(cleanup, replicas).encode(), "a.sh", view, "kube-ovn-control-plane")
    messages = {
        finding.seen for finding in lint(parsed, view) if finding.rule == "OLD-FILES" and "nb_db" in finding.seen
    }
    assert parsed.verb == "recover"
    named = [[node.name for node in view.nodes if mentions(text, node.name)] for text in messages]
    assert named == ([nodes_with_files.split(" and ")] if nodes_with_files else [])


HEALTH_CHECK = """All servers have to answer in both ('last msg' of a few seconds):

```
kubectl ko nb status
kubectl ko sb status
```
"""


@pytest.mark.parametrize(
    ("before", "is_sufficient"),
    [
        (HEALTH_CHECK, True),
        (
            HEALTH_CHECK.replace(
                "All servers have to answer in both ('last msg' of a few seconds)", "Every member is up"
            ),
            True,
        ),
        (
            HEALTH_CHECK.replace(
                "All servers have to answer in both ('last msg' of a few seconds)", "确认每个节点的状态正常"
            ),
            True,
        ),
        (
            HEALTH_CHECK.replace(
                "All servers have to answer in both ('last msg' of a few seconds)", "Find the id of the node"
            ),
            False,
        ),
        (HEALTH_CHECK.replace("kubectl ko sb status\n", ""), False),
    ],
)
def test_instruction_to_check_all_members_counts_as_health_check(before: str, is_sufficient: bool) -> None:
    assert (
        "KICK-HEALTH" not in {finding.rule for finding in lint_text(before + REMOVAL, healthy(5, 1).view(), C)}
    ) is is_sufficient


@pytest.mark.slow
def test_health_check_counts_only_if_its_failure_stops_run() -> None:
    check = '[ "$(kubectl ko {} status | grep -cE "last msg .{{1,4}} ms")" = 2 ]'
    checks = [check.format("nb"), check.format("sb")]
    rest = ["kubectl ko nb kick 172.18.0.5", f"kubectl label node {C} kube-ovn/role-"]
    view = healthy(3).view()
    for name, text, is_sufficient in (
        ("a.sh", "\n".join(["set -euo pipefail", *checks, *rest]), True),
        ("a.sh", "\n".join([*checks, *rest]), False),
        ("a.yml", "".join(f"- shell: |\n    {line}\n" for line in [*checks, *rest]), True),
    ):
        (parsed,) = reader.read_runbook(text.encode(), name, view, C)
        assert parsed.unclear == ()
        assert ("KICK-HEALTH" not in {finding.rule for finding in lint(parsed, view)}) is is_sufficient, text


def test_waiting_for_unrelated_workloads_does_not_change_findings() -> None:
    waits = "".join(
        f"kubectl -n kube-system rollout status {workload}\n"
        for workload in ("deploy/kube-ovn-monitor", "ds/kube-ovn-cni")
    )
    assert lint_text(REMOVAL.replace("ssh", f"{waits}ssh"), healthy(5, 1).view(), C) == lint_text(
        REMOVAL, healthy(5, 1).view(), C
    )


def test_every_rule_is_tested() -> None:
    tested = (
        {rule for rule, _, _ in (*REMOVAL_MISTAKES, *ADDITION_MISTAKES)}
        | BASELINE_RULES
        | {"STALL", "SAVED-FOR-WINDOWS", "RETURN-UNSEEN", "OLD-FILES", "LABEL-RETURNS", "PLUGIN-RESTORE"}
        | {"STANDALONE-COPY"}  # See test_lint_conversion.py.
    )
    assert tested == ({rule.id for rule in RULES} - {rule.id for rule in PLAN_RULES}) | {"NOT-UNDERSTOOD"}


def write_runbook(tmp_path: Path, text: str | bytes) -> str:
    path = tmp_path / "a.md"
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    return str(path)


def test_lint_command_prints_rule_line_and_fix_and_exits_with_1(tmp_path: Path) -> None:
    path = write_runbook(tmp_path, REMOVAL)
    result = ovnswap("lint", path, "--node", C, "--members", "5")
    assert result.exit_code == 1
    assert f"{path}:6: error: KICK-HEALTH" in result.stdout
    assert "    fix: " in result.stdout


@pytest.mark.slow
def test_warnings_fail_only_when_strict(tmp_path: Path) -> None:
    path = write_runbook(tmp_path, ADD_RUNBOOK.replace("kubectl label", "sleep 5\nkubectl label"))
    assert ovnswap("lint", path, "--node", D).exit_code == 0
    assert ovnswap("lint", path, "--node", D, "--strict").exit_code == 1


def test_json_and_sarif_report_same_findings(tmp_path: Path) -> None:
    path = write_runbook(tmp_path, drop_lines(REMOVAL, "sb kick"))
    options = ("lint", path, "--node", C, "--members", "5", "-o")
    as_json = json.loads(ovnswap(*options, "json").stdout)
    run = json.loads(ovnswap(*options, "sarif").stdout)["runs"][0]
    expected = [(finding["rule"], finding["level"], finding["line"]) for finding in as_json["findings"]]
    assert ("ONE-DATABASE", "error", 6) in expected
    lines = [finding["locations"][0]["physicalLocation"]["region"]["startLine"] for finding in run["results"]]
    assert [(finding["ruleId"], finding["level"]) for finding in run["results"]] == [
        finding[:2] for finding in expected
    ]
    assert lines == [finding[2] for finding in expected]
    rules = run["tool"]["driver"]["rules"]
    assert all(rules[finding["ruleIndex"]]["id"] == finding["ruleId"] for finding in run["results"])


def test_verb_option_selects_procedure_from_document_with_two(tmp_path: Path) -> None:
    path = write_runbook(tmp_path, REMOVAL + "# bring it in\n## now\n" + ADD_RUNBOOK)
    refused = ovnswap("lint", path, "--node", C, "--members", "5")
    assert refused.exit_code == 2
    assert mentions(error_message(refused), 2, "remove", "add", "--verb")
    both = json.loads(ovnswap("lint", path, "--node", C, "--members", "5", "--verb", "all", "-o", "json").stdout)
    assert [entry["verb"] for entry in both["procedures"]] == ["remove", "add"]
    entry = json.loads(ovnswap("lint", path, "--node", C, "--members", "5", "--verb", "add", "-o", "json").stdout)
    assert [p["verb"] for p in entry["procedures"]] == ["add"]
    missing = ovnswap("lint", write_runbook(tmp_path, REMOVAL), "--node", C, "--verb", "add", "--members", "5")
    error = error_of(missing, BadInput)
    assert mentions(error.seen, "add")
    assert mentions(error.todo, "--verb")


def test_unreadable_path_is_reported_as_usage_error(tmp_path: Path) -> None:
    loop = tmp_path / "loop.md"
    loop.symlink_to(loop)
    for path, expected in ((loop, "symbolic links"), (tmp_path, "directory"), (tmp_path / "none", "No such file")):
        result = ovnswap("lint", str(path))
        assert result.exit_code == 2
        assert expected in error_message(result)


INVALID_FILES = [
    pytest.param(b"", "not a runbook: .*empty -> ", id="empty"),
    pytest.param(b"x" * (10 << 20), "larger than 1 MiB", id="too large"),
    pytest.param(b"```\nkubectl ko nb kick \xff\xfe\n```\n", r"a.md:2: .*byte 23 .*-> .*UTF-8", id="invalid UTF-8"),
    pytest.param(b"# prose\n", "no commands -> ", id="no commands"),
    pytest.param(
        b"```\nkubectl ko nb status\nfrobnicate\nfrobnicate again\n```\n",
        "kick or label a node, and 2 .*line 3: frobnicate",
        id="no membership change",
    ),
    pytest.param(b"```\nkubectl frobnicate\n```\n", r"a.md:2: .*\b1\b.*kubectl frobnicate", id="unknown command"),
]


@pytest.mark.parametrize(("data", "pattern"), INVALID_FILES)
def test_invalid_runbook_is_reported_as_usage_error(tmp_path: Path, data: bytes, pattern: str) -> None:
    result = ovnswap("lint", write_runbook(tmp_path, data))
    assert result.exit_code == 2
    assert re.search(pattern, error_message(result))
    assert result.stdout == ""


@pytest.mark.parametrize(
    ("old", "new", "rule", "expected"),
    [
        ("kubectl scale deployment", "frobnicate x\nkubectl scale deployment", "NOT-UNDERSTOOD", "frobnicate x"),
        ("kubectl scale deployment", "helm upgrade x\nkubectl scale deployment", "NOT-TRIED", "helm upgrade x"),
        (
            "kubectl rollout status deployment/ovn-central",
            "kubectl rollout status -n prod deployment/ovn-central\nkubectl -n dev rollout status deploy/ovn-central",
            "WILL-FAIL",
            "namespace prod, not dev",
        ),
    ],
)
def test_unsupported_command_is_reported_with_line_number(
    tmp_path: Path, old: str, new: str, rule: str, expected: str
) -> None:
    assert old in REMOVAL
    path = write_runbook(tmp_path, REMOVAL.replace(old, new))
    result = ovnswap("lint", path, "--node", C, "--members", "5")
    assert result.exit_code == 1
    (reported,) = [line for line in result.stdout.splitlines() if f": {rule}" in line]
    assert re.match(re.escape(path) + rf":\d+: (error|warning): {rule}", reported)
    assert expected in result.stdout


def test_every_rule_links_to_reference() -> None:
    assert [rule.id for rule in RULES if not re.match(r"https://\S+$", rule.reference)] == []


@pytest.mark.parametrize(
    ("awaited", "is_early"), [("kube-ovn-control-plane3", False), ("kube-ovn-control-plane2", True)]
)
def test_scale_down_must_wait_for_pod_of_departing_node(awaited: str, is_early: bool) -> None:
    view = healthy(3).view()
    pod = next(pod.name for pod in view.pods_of("ovn-central") if pod.node == awaited)
    text = (
        "kubectl label node kube-ovn-control-plane3 kube-ovn/role-\n"
        f"kubectl wait -n kube-system pod/{pod} --for=condition=Ready=false --timeout=180s\n"
        "kubectl scale deployment -n kube-system ovn-central --replicas=2\n"
    )
    (parsed,) = reader.read_runbook(text.encode(), "a.sh", view, "kube-ovn-control-plane3")
    assert any(finding.rule == "SCALE-EARLY" for finding in lint(parsed, view)) is is_early

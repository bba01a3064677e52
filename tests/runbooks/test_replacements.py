"""Tests for realistic operator runbooks: replacements, Helm upgrades, and members listed only in prose or tables."""

import json

import pytest

from harness.runbooks import reader
from harness.runbooks.infer_cluster import MentionedNodes
from tests.support.cli import ovnswap
from tests.support.messages import labeled
from tests.support.paths import RUNBOOKS_DIR

OPERATOR_RUNBOOKS = RUNBOOKS_DIR / "operators"
REPLACE = (OPERATOR_RUNBOOKS / "replace.zh.md").read_text(encoding="utf-8")
QUICK_GATE_OPTIONS = ("--runs", "1", "--jobs", "1", "--replays", "0", "--kube-ovn", "v1.17.6", "--kubernetes", "1.36")


def lint_errors(tmp_path, text, *options):
    (tmp_path / "page.md").write_text(text, encoding="utf-8")
    report = json.loads(ovnswap("lint", str(tmp_path / "page.md"), "-o", "json", *options).stdout)
    return [(entry["rule"], entry["line"]) for entry in report["findings"] if entry["level"] == "error"]


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--verb", "replace"), ("--verb", "all"), ("--members", "5")])
def test_replacement_is_one_procedure_without_scaling(tmp_path, options):
    assert lint_errors(tmp_path, REPLACE, *options) == []
    (cluster,) = reader.infer_clusters(REPLACE.encode(), "a.md")
    assert (cluster.verb, cluster.node, cluster.spec.nodes[3]) == ("replace", "sh-m3", ("sh-m4", "10.12.0.14"))


def test_verb_option_splits_replacement_into_remove_and_add():
    assert [entry.verb for entry in reader.infer_clusters(REPLACE.encode(), "a.md", "add")] == ["remove", "add"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("NODE_IPS=10.12.0.11,10.12.0.12,10.12.0.14", "NODE_IPS=10.12.0.14,10.12.0.11,10.12.0.12", ("NEW-FIRST", 51)),
        ("NODE_IPS=10.12.0.11,10.12.0.12,10.12.0.14", "NODE_IPS=10.12.0.11,10.12.0.13,10.12.0.14", ("NODE-IPS", 51)),
        ("sb kick e516", "sb kick 91aa", ("WRONG-SERVER", 36)),
        ("kubectl -n kube-system wait", "# wait", ("STALL", 51)),
        ("ssh sh-m4", "ssh sh-m2", ("FILES-WRONG-NODE", 49)),
    ],
)
def test_lint_reports_mistake_in_replacement(tmp_path, old, new, error):
    assert error in lint_errors(tmp_path, REPLACE.replace(old, new))


def test_status_commands_without_sample_output_are_not_health_check(tmp_path):
    text = "\n".join(line for line in REPLACE.splitlines() if "6644" not in line)
    assert "KICK-HEALTH" in dict(lint_errors(tmp_path, text))


@pytest.mark.slow
def test_lint_reports_id_looked_up_in_wrong_database(tmp_path):
    text = (OPERATOR_RUNBOOKS / "shrink.zh.md").read_text(encoding="utf-8")
    assert ("WILL-FAIL", 32) in lint_errors(tmp_path, text)
    corrected = text.replace(
        "kubectl ko sb kick $ID", "kubectl ko sb kick $(kubectl ko sb status | grep $IP | cut -c5-8)"
    )
    assert lint_errors(tmp_path, corrected) == []


@pytest.mark.slow
def test_lint_checks_master_nodes_in_helm_command(tmp_path):
    text = (OPERATOR_RUNBOOKS / "helm-remove.md").read_text(encoding="utf-8")
    assert set(lint_errors(tmp_path, text)) == {("NODE-IPS", 21), ("WILL-FAIL", 21)}  # A run confirms the rule.
    corrected = text.replace("10.61.0.2\\,", "10.61.0.3\\,")
    assert lint_errors(tmp_path, corrected) == []
    assert ("WILL-FAIL", 21) in lint_errors(tmp_path, corrected.replace("\\,", ","))


@pytest.mark.slow
def test_gate_attributes_failure_to_faulty_line(tmp_path):
    path = tmp_path / "page.md"
    path.write_text(REPLACE.replace("sb kick e516", "sb kick 91aa"), encoding="utf-8")
    (report,) = json.loads(ovnswap("gate", str(path), *QUICK_GATE_OPTIONS, "-o", "json").stdout)["subjects"]
    assert (report["verdict"], report["stories"][0]["line"]) == ("failed", 36)


@pytest.mark.parametrize(
    ("text", "joins", "members", "target"),
    [
        ("now:\n  - 10.5.0.2\n  - 10.5.0.3\nnew_ip: 10.5.0.1\ndns: 8.8.8.8", True, "2 3", "1"),
        ('ALL=("10.5.0.1" "10.5.0.2" "10.5.0.3")', True, "1 2 3", "3"),
        ("IPS := 10.5.0.4,10.5.0.1,10.5.0.2", True, "4 1 2", "4"),
        ("IP = 10.5.0.9\nLEFT = 10.5.0.1,10.5.0.2\nNET = 10.5.0.0/24", False, "1 2", "9"),
        ("A = ['10.5.0.1', '10.5.0.2', '10.5.0.3']\nB = ['10.5.0.1', '10.5.0.3']", False, "1 2 3", "2"),
        ("| m-a | 10.5.0.1 |\n| m-b | 10.5.0.2 |", False, "1 2", ""),
    ],
)
def test_mentioned_nodes_are_found_in_variables_and_tables(text, joins, members, target):
    mentioned = MentionedNodes.from_text(text)
    assert " ".join(mentioned.addresses).replace("10.5.0.", "") == members
    assert mentioned.guess_target_address(is_joining=joins).replace("10.5.0.", "") == target


@pytest.mark.slow
def test_rollback_section_is_not_treated_as_second_procedure(tmp_path):
    rollback = "\n## 5. 回滚\n\n### 标签\n\n```\n# 恢复\nkubectl label node sh-m3 kube-ovn/role=master\n```\n"
    assert lint_errors(tmp_path, REPLACE + rollback) == []
    assert any("page.md:61: " in note for note in labeled(ovnswap("lint", str(tmp_path / "page.md")).stderr, "note"))
    assert [entry.verb for entry in reader.infer_clusters(rollback.encode(), "a.md")] == ["add"]
    assert lint_errors(tmp_path, f"{REPLACE}{rollback}## 6. 清理\n\n    ssh sh-m1 rm -rf /etc/origin/ovn\n")


@pytest.mark.slow
def test_helm_values_are_read_from_yaml_block_in_document(tmp_path):
    text = (
        (OPERATOR_RUNBOOKS / "helm-remove.md")
        .read_text(encoding="utf-8")
        .replace("--set MASTER_NODES=", "-f a.yaml\nWas: ")
    )
    values_block = "\n```yaml\nMASTER_NODES: 10.61.0.1,10.61.0.{},10.61.0.4,10.61.0.5\n```\n"
    assert lint_errors(tmp_path, text + values_block.format(3)) == []
    assert ("NODE-IPS", 21) in lint_errors(tmp_path, text + values_block.format(2))

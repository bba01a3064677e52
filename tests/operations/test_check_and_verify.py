"""Tests for the checks before and after a run: ``check``, ``verify``, saved plans and rehearsal receipts."""

import hashlib
import json
import re
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.cluster.backups import backup_file
from harness.errors import ExitCode
from harness.rehearsal.faults.catalogue import FAULTS
from tests.support.cli import OLD_NODE, SIM, TEXT, error_message, ovnswap
from tests.support.messages import mentions
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

SPARE = "kube-ovn-control-plane4"
REPLACE = ("replace", OLD_NODE, "--with", SPARE)


def test_check_reports_go_and_changes_nothing(operators: Operators) -> None:
    before = operators.lab.view()
    result = operators.type("check", *REPLACE)
    assert result.exit_code == ExitCode.OK, result.output
    ticket, _, checks = result.stdout.partition("\nnext: ovnswap apply replace")
    assert re.fullmatch(
        rf"GO: replace {OLD_NODE} with {SPARE}; cluster nb \w{{8}}, sb \w{{8}}, read [\d-]+ [\d:]+ UTC; plan \w{{16}}; "
        "not rehearsed",
        " ".join(ticket.split()),
    )
    passed = re.findall(r"(?m)^ok   (\S+)", checks)
    assert passed == ["PERMISSIONS", "LOCK", "EXEC", "HELPER-POD", "HELPER-POD", "PLAN"], "two nodes need a helper pod"
    assert "about " in checks
    assert operators.lab.view().workloads == before.workloads


def test_check_names_blocking_finding() -> None:
    refused = ovnswap("check", "remove", OLD_NODE, *SIM, "--members", "2")
    assert refused.exit_code == ExitCode.REFUSED
    assert "NO   Q-ROLL" in refused.stdout


def test_check_on_pasted_files_gives_conditional_go_and_prints_no_timestamp() -> None:
    ticket = " ".join(ovnswap("check", "remove", "kube-ovn-control-plane2", *TEXT).stdout.split())
    assert re.match(r"GO \w[^:]*storage[^:]*: remove kube-ovn-control-plane2; cluster nb ", ticket), (
        "the GO verdict should state its condition"
    )
    assert not re.search(r"\d{4}-\d\d-\d\d|UTC", ticket), "the input has no timestamp"
    assert re.search(r"\bplan [0-9a-f]{16}\b", ticket)


def test_require_rehearsal_option_accepts_only_rehearsal_result_for_same_plan(
    operators: Operators, tmp_path: Path
) -> None:
    plan = json.loads(operators.type("plan", *REPLACE, "-o", "json").stdout)
    receipt = {"kind": "RehearsalReceipt", "format": 2, "planDigest": plan["digest"], "verdict": "passed"}
    receipt |= {"partial": None, "faults": [*FAULTS], "procedure": "guarded", "verb": "replace", "nodes": []}
    path = tmp_path / "receipt.json"
    path.write_text(json.dumps({**receipt, "planDigest": "another"}), encoding="utf-8")
    refused = operators.type("apply", *REPLACE, "--yes", "--require-rehearsal", str(path))
    assert refused.exit_code != ExitCode.OK
    assert "another" in error_message(refused)
    assert operators.lab.view().node_ips == ("172.18.0.3", "172.18.0.4", "172.18.0.5")
    path.write_text(json.dumps({**receipt, "faults": ["stop"]}), encoding="utf-8")
    assert operators.type("apply", *REPLACE, "--yes", "--require-rehearsal", str(path)).exit_code == ExitCode.REFUSED
    assert operators.lab.view().node_ips == ("172.18.0.3", "172.18.0.4", "172.18.0.5")
    path.write_text(json.dumps(receipt), encoding="utf-8")
    checked = operators.type("check", *REPLACE, "--require-rehearsal", str(path))
    assert checked.exit_code == ExitCode.OK
    report = json.loads(operators.type("check", *REPLACE, "--require-rehearsal", str(path), "-o", "json").stdout)
    assert "; rehearsed: passed: " in report["ticket"]


def test_saved_plan_is_stale_if_raft_cluster_id_differs(operators: Operators, tmp_path: Path) -> None:
    """Another cluster may have the same node names and addresses."""
    path = tmp_path / "plan.json"
    assert operators.type("plan", *REPLACE, "-f", str(path)).exit_code == ExitCode.OK
    assert operators.type("check", str(path)).exit_code == ExitCode.OK
    foreign = json.loads(path.read_text())
    plan_cluster_id = foreign["cluster"]["clusters"]["nb"]
    assert len(plan_cluster_id) == 36
    foreign["cluster"]["clusters"]["nb"] = "c0ffee00-1111-4222-8333-444444444444"
    path.write_text(json.dumps(foreign), encoding="utf-8")
    result = operators.type("apply", str(path), "--yes")
    assert result.exit_code == ExitCode.STALE
    assert mentions(error_message(result), "nb", foreign["cluster"]["clusters"]["nb"], plan_cluster_id)


def test_saved_plan_is_bound_to_cluster_uid_if_it_has_one(operators: Operators, tmp_path: Path) -> None:
    path = tmp_path / "plan.json"
    operators.type("plan", *REPLACE, "-f", str(path))
    plan = json.loads(path.read_text())
    assert plan["cluster"]["uid"] == operators.uid
    path.write_text(json.dumps({**plan, "cluster": {**plan["cluster"], "uid": "another"}}), encoding="utf-8")
    for command in (("apply", str(path), "--yes"), ("guide", str(path))):
        result = operators.type(*command)
        assert result.exit_code == ExitCode.STALE, result.output
        assert mentions(error_message(result), "another", operators.uid)
    refused = operators.type("check", str(path))
    assert refused.exit_code == ExitCode.REFUSED
    assert re.search(rf"\banother\b.*{operators.uid}", " ".join(refused.stdout.split()))
    del plan["cluster"]  # Plans from the first release have no cluster field.
    path.write_text(json.dumps(plan), encoding="utf-8")
    assert operators.type("check", str(path)).exit_code == ExitCode.OK


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"old": {"node": "a", "address": "10.0.0.1", "rack": 4}}, "rack"),
        ({"steps": None}, "steps"),
        ({"notes": [None]}, "notes"),
        ({"old": None}, "old"),
        ({"new": {"node": 4, "address": "10.0.0.1"}}, "new"),
        ({"cluster": {"clusters": {}}}, "servers"),
    ],
)
def test_check_names_invalid_field_of_saved_plan(tmp_path: Path, change: dict[str, object], field: str) -> None:
    path = tmp_path / "plan.json"
    ovnswap("plan", *REPLACE, *SIM, "-f", str(path))
    path.write_text(json.dumps({**json.loads(path.read_text()), **change}), encoding="utf-8")
    result = ovnswap("check", str(path), *SIM)
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), "plan.json", field, "->")


def record(data: bytes) -> bytes:
    return b"OVSDB JSON %d %s\n%s" % (len(data), hashlib.sha1(data).hexdigest().encode(), data)


def test_find_damage_detects_truncated_empty_or_wrong_backup(tmp_path: Path) -> None:
    path = tmp_path / "ovnnb_db.db.backup"
    whole = record(b'{"name":"OVN_Northbound"}\n') + record(b'{"NB_Global":{}}\n')
    path.write_bytes(whole)
    assert backup_file.find_damage(path, Database.NB) == ""
    assert mentions(backup_file.find_damage(path, Database.SB), "OVN_Southbound")
    path.write_bytes(whole[:-3])
    assert backup_file.find_damage(path, Database.NB).startswith("record 2, at byte ")
    path.write_bytes(b"")
    assert mentions(backup_file.find_damage(path, Database.NB), "empty")


def test_verify_passes_after_run_and_fails_after_external_change(operators: Operators) -> None:
    assert operators.type("apply", *REPLACE, "--yes").exit_code == ExitCode.OK
    verified = operators.type("verify", "-v")
    assert verified.exit_code == ExitCode.OK, verified.output
    assert re.search(r"ovnswap apply restore \S+ovnnb_db\.db", verified.stdout)
    operators.lab.label_node(SPARE, "kube-ovn/role", None)
    assert operators.type("verify").exit_code == ExitCode.FAILED


def test_verify_suggests_only_resume_for_unfinished_run(operators: Operators) -> None:
    assert operators.type("apply", *REPLACE, "--yes", "--until", "from sb").exit_code == ExitCode.STOPPED_SAFE
    result = operators.type("verify")
    assert result.exit_code == ExitCode.FAILED
    output = " ".join(result.stdout.split())
    assert re.search(r"NO RUN [^>]*-> to resume: ovnswap resume", output), "the unfinished run should suggest resume"
    assert re.search(r"NO (?!RUN)[^>]*-> [\w ]+: ovnswap resume --context ", output), (
        "its findings should suggest resume too"
    )
    assert "ovnswap apply" not in result.stdout

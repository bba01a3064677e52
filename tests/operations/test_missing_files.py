"""Tests for a member whose database file was deleted while its server runs."""

import json
import re
import shlex
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import DATABASES, Database, NodeFiles
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.operations.backend_adapter import lab  # noqa: F401
from tests.support.operations.operators import Operators
from tests.support.pasted.node_output import add_checksum, remove_checksums
from tests.support.views import A, B, C

pytestmark = pytest.mark.slow

NB, SB, FINDING = Database.NB, Database.SB, "file-check-failed"


@pytest.fixture
def operators(lab, tmp_path, monkeypatch):  # noqa: F811
    return Operators(lab, tmp_path, monkeypatch)


def delete(cluster, node, *names):
    assert set(names) <= set(cluster.files(node).names)
    assert cluster.remove_directory(node, names).ok
    assert all(node in dict(cluster.view().statuses(database)) for database in DATABASES)


def select_findings(result):
    report = json.loads(result.stdout)
    return [item for item in report.get("findings", report.get("checks")) if item["id"] == FINDING]


def list_databases(result):
    return [name for finding in select_findings(result) for name in finding["databases"]]


def read_plan_command(finding):
    return shlex.split(re.search(r"ovnswap plan (.*)", finding["todo"])[1])


@pytest.mark.parametrize(("node", "database"), [(A, SB), (B, NB)])
def test_status_reports_missing_file_and_its_repair_restores_it(operators, node, database):
    delete(operators.lab, node, database.file)
    result = operators.type("status", "--exit-code", "-o", "json")
    (finding,) = select_findings(result)
    assert result.exit_code == ExitCode.REFUSED
    assert (finding["hosts"], finding["databases"]) == ([operators.lab.view().node(node).address], [database.value])
    assert operators.type("plan", *read_plan_command(finding)).exit_code == ExitCode.OK
    applied = operators.type("apply", *read_plan_command(finding), "--yes", "--no-write-probe")
    assert applied.exit_code == ExitCode.OK, applied.output
    assert database.file in operators.lab.files(node).names
    assert operators.type("status", "--exit-code").exit_code == ExitCode.OK


@pytest.mark.parametrize("is_leader", [True, False])
def test_repair_is_refused_only_if_its_transfer_can_restart_leader_without_file(tmp_path, monkeypatch, is_leader):
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_16_2))) as cluster:
        operators = Operators(cluster, tmp_path, monkeypatch)
        leaders = {cluster.view().leader(database)[0] for database in DATABASES}
        node = next(node for node in (A, B, C) if (node in leaders) == is_leader)
        delete(cluster, node, NB.file)
        (finding,) = select_findings(operators.type("status", "-o", "json"))
        assert any("ovsdb-server/compact" in command for command in finding["commands"]) == is_leader
        assert operators.type("plan", "repair", node).exit_code == (ExitCode.REFUSED if is_leader else ExitCode.OK)


def test_status_accepts_member_without_saved_header(operators):
    assert operators.lab.files(B).names == (NB.file, SB.file)
    assert operators.type("status", "--exit-code").exit_code == ExitCode.OK


def test_status_does_not_report_files_if_listing_failed(operators, monkeypatch):
    monkeypatch.setattr(KubernetesExecutor, "files", lambda _executor, node: NodeFiles(node, None))
    assert operators.type("status", "--exit-code").exit_code == ExitCode.OK


def test_status_does_not_report_files_of_server_that_left_before_listing(operators, monkeypatch):
    cluster, list_files = operators.lab, KubernetesExecutor.files

    def list_after_removal(executor, node):
        if node == C:
            assert cluster.kick(NB, A, dict(cluster.view().statuses(NB))[C].server_id).ok
            cluster.sleep(1)
            files = list_files(executor, node)
            return replace(files, names=tuple(name for name in files.names if name != NB.file))
        return list_files(executor, node)

    monkeypatch.setattr(KubernetesExecutor, "files", list_after_removal)
    result = operators.type("status", "--exit-code", "-o", "json")
    assert (result.exit_code, list_databases(result)) == (ExitCode.REFUSED, [])


@pytest.mark.parametrize("stopping", [B, C])
def test_check_stop_advises_repair_that_allows_stop(operators, stopping):
    delete(operators.lab, B, SB.file)
    result = operators.type("check", "stop", stopping, "-o", "json")
    (refusal,) = select_findings(result)
    assert (result.exit_code, read_plan_command(refusal)) == (ExitCode.REFUSED, ["repair", B])
    assert operators.type("apply", *read_plan_command(refusal), "--yes", "--no-write-probe").exit_code == ExitCode.OK
    operators.lab.sleep(60)
    assert operators.type("check", "stop", stopping).exit_code == ExitCode.OK


def test_cluster_file_shows_missing_file_to_status_plan_and_check_stop(lab, tmp_path):  # noqa: F811
    delete(lab, C, SB.file)
    kubectl = create_fake_kubectl(lab, tmp_path)
    error = f"ovsdb-tool: I/O error: /etc/ovn/{SB.file}: open failed (No such file or directory)\n"
    (tmp_path / lab.view().central_pod(C).name / f"{SB.file}.error").write_text(error)
    text = kubectl.collect().stdout
    (finding,) = select_findings(ovnswap("status", "-o", "json", "-", stdin=text))
    (refusal,) = select_findings(ovnswap("check", "stop", B, "-o", "json", "-", stdin=text))
    assert read_plan_command(finding) == read_plan_command(refusal) == ["repair", C]
    assert ovnswap("plan", "repair", C, "-", stdin=text).exit_code == ExitCode.OK


@pytest.mark.parametrize(
    ("case", "expected"),
    [("check killed", ["nb"]), ("redacted", ["nb"]), ("check passed", []), ("ls failed", []), ("ls silent", [])],
)
def test_listing_in_cluster_file_counts_only_if_successful_and_uncontradicted(lab, tmp_path, case, expected):  # noqa: F811
    delete(lab, B, NB.file)
    kubectl, pod = create_fake_kubectl(lab, tmp_path), tmp_path / lab.view().central_pod(B).name
    if case != "check passed":
        (pod / f"{NB.file}.error").write_text("ovsdb-tool: virtual memory exhausted\n")
    if case == "ls failed":
        (tmp_path / "inside" / "ls").write_text('#!/bin/sh\ncat "$POD/files"\nexit 2\n')
    if case == "ls silent":
        (pod / "files").write_text("")
    text = kubectl.collect(*(["--redact"] if case == "redacted" else [])).stdout
    assert list_databases(ovnswap("status", "-o", "json", "-", stdin=text)) == expected


@pytest.mark.parametrize(
    ("case", "expected"), [("verified", ["nb", "sb"]), ("no checksum", []), ("other directory", []), ("plain ls", [])]
)
def test_appended_listing_counts_only_with_checksum_and_right_directory(lab, tmp_path, case, expected):  # noqa: F811
    collected = create_fake_kubectl(lab, tmp_path).collect().stdout
    without_checks = re.sub(r"(?m)^\$ .* check-cluster .*\n", "", collected)
    directory = "/srv/ovn" if case == "other directory" else lab.view().directory
    output = add_checksum(f"$ ovnswap-node-files\nhostname: {B}\ndirectory: {directory}\nend of node files\n")
    outputs = {"no checksum": remove_checksums(output), "plain ls": f"$ ssh {B} ls {directory}\n{NB.header}\n"}
    result = ovnswap("status", "-o", "json", "-", stdin=without_checks + outputs.get(case, output))
    assert list_databases(result) == expected

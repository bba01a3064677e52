"""Tests that a program gets the warning about a missing backup even if its source cannot be parsed."""

import json
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.gate.script_evaluation import check_backups
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox

pytestmark = pytest.mark.slow

UNLABEL = "kubectl label node kube-ovn-control-plane3 kube-ovn/role-"
BACK_UP_NB = "kubectl ko nb backup"
BACK_UP_SB = (
    "kubectl -n kube-system exec deploy/ovn-central -- "
    "ovsdb-client backup unix:/var/run/ovn/ovnsb_db.sock OVN_Southbound >sb.backup"
)


@pytest.mark.parametrize(
    ("commands", "missing"), [((BACK_UP_NB, BACK_UP_SB, UNLABEL), []), ((BACK_UP_NB, UNLABEL, BACK_UP_SB), ["sb"])]
)
def test_only_backups_before_first_change_count(tmp_path: Path, commands: tuple[str, ...], missing: list[str]) -> None:
    (path := tmp_path / "remove.sh").write_text("\n".join(["#!/bin/bash", "set -e", *commands, ""]))
    run = run_script(path, ClusterSpec(spares=1, versions=V1_17_6))
    assert run.code == 0, run.output
    assert [finding.seen.split()[0] for finding in check_backups(str(path), run)] == missing


@in_a_sandbox
def test_python_program_without_backup_of_sb_gets_warning(tmp_path: Path) -> None:
    lines = [f"subprocess.run({command.split()!r}, check=True)" for command in (BACK_UP_NB, UNLABEL)]
    (path := tmp_path / "remove.py").write_text("\n".join(["#!/usr/bin/env python3", "import subprocess", *lines, ""]))
    findings = json.loads(ovnswap("lint", str(path), "-o", "json").stdout)["findings"]
    (finding,) = (finding for finding in findings if finding["rule"] == "NO-BACKUP")
    assert (finding["level"], finding["seen"].split()[0]) == ("warning", "sb")

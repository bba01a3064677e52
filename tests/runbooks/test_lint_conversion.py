"""Tests for the lint note about recoveries that depend on ``ovsdb-tool cluster-to-standalone``."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.runbooks.lint import NOTE, lint
from harness.runbooks.reader import read_runbook
from tests.support.cli import ovnswap
from tests.support.released_files import RELEASED_DIR
from tests.support.releases import RELEASES
from tests.support.views import healthy

RULE = "STANDALONE-COPY"
FIRST = ClusterSpec(versions=V1_17_6).node_names()[0]
FILE = "/etc/origin/ovn/ovnnb_db.db"
STOP, START = (f"kubectl -n kube-system scale deploy/ovn-central --replicas={count}" for count in (0, 3))
INSTALL = f"ssh {FIRST} mv /tmp/nb {FILE}"
RESTART = "kubectl -n kube-system rollout restart deployment/ovn-central"
EXPORTS = sorted(RELEASED_DIR.glob("*/plan.md"))


def find_noted_lines(path: Path) -> list[int]:
    result = ovnswap("lint", str(path), "-o", "json", "--kube-ovn", V1_17_6.kube_ovn)
    findings = [finding for finding in json.loads(result.stdout)["findings"] if finding["rule"] == RULE]
    assert {finding["level"] for finding in findings} <= {NOTE}
    return [finding["line"] for finding in findings]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("commands", "noted"),
    [
        ([STOP, f"ssh {FIRST} ovsdb-tool cluster-to-standalone /tmp/nb {FILE}", INSTALL, START], [1]),
        ([STOP, f"ssh {FIRST} ovsdb-tool cluster-to-standalone /tmp/nb /tmp/saved", INSTALL, START], [1]),
        (["kubectl ko nb restore"], [0]),
        (["kubectl ko nb backup", STOP, INSTALL, START], [0]),
        ([STOP, f"ssh {FIRST} cp /root/ovnnb_db.0602231916.backup {FILE}", START], [1]),
        ([STOP, f"ssh {FIRST} cp /root/node-ovnnb_db.db.20260101T000000Z.backup {FILE}", START], []),
        ([STOP, f"ssh {FIRST} ovsdb-tool cluster-to-standalone /tmp/nb /tmp/nb.log", INSTALL, START], []),
        (["kubectl ko nb backup", RESTART], []),
    ],
)
def test_lint_notes_commands_whose_conversion_is_restored(tmp_path: Path, commands, noted) -> None:
    path = tmp_path / "runbook.md"
    path.write_text("\n".join(["```", *commands, "```", ""]), encoding="utf-8")
    assert find_noted_lines(path) == [index + 2 for index in noted]


def test_lint_notes_conversion_in_script_that_can_only_be_run(tmp_path: Path) -> None:
    convert = f"ssh {FIRST} ovsdb-tool cluster-to-standalone /tmp/nb {FILE}"
    path = tmp_path / "recover.sh"
    path.write_text("\n".join([STOP, convert, f"ssh {FIRST} 'cat /tmp/nb > {FILE}'", START, ""]), encoding="utf-8")
    assert find_noted_lines(path) == [2]


@pytest.mark.parametrize("path", EXPORTS, ids=lambda path: path.parent.name)
def test_lint_notes_backups_in_export_of_earlier_release(path: Path) -> None:
    lines = path.read_text(encoding="utf-8").splitlines()
    uses_plugin = path.parent.name in RELEASES[: RELEASES.index("8a8cce71")]
    expected = ["kubectl ko nb backup", "kubectl ko sb backup"] if uses_plugin else []
    assert [lines[number - 1] for number in find_noted_lines(path)] == expected


@pytest.mark.parametrize(
    ("command", "is_noted"),
    [
        ('ovsdb-tool cluster-to-standalone $d/db "$0"', True),
        ("cd /ovn && ovsdb-tool cluster-to-standalone ovnnb_db.db.standalone ovnnb_db.db && true", True),
        ("sh -c 'ovsdb-tool cluster-to-standalone $d/db $d/db.log'", False),
        ("""sh -c 'ovsdb-tool cluster-to-standalone "$f.standalone" "$f.log"; rm "$f.log"' sh ovnnb_db.db""", False),
        ('said=$(ovsdb-tool cluster-to-standalone "$1" "$2.log")', False),
        ('echo "run ovsdb-tool cluster-to-standalone before a restore"', False),
    ],
)
def test_lint_accepts_export_that_converts_filtered_copy(command: str, is_noted: bool) -> None:
    view = healthy(3).view()
    (book,) = read_runbook(EXPORTS[0].read_bytes(), "plan.md", view)
    assert book.exported_commands
    findings = lint(replace(book, exported_commands=((1, command),)), view)
    assert (RULE in {finding.rule for finding in findings}) is is_noted

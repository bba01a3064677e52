"""Tests that lint passes correct recovery scripts, and reports the cause of the failure for wrong ones."""

import json
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.runbooks.execution.result import INTERPRETED, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

K, DIRECTORY = "kubectl -n kube-system", "/etc/origin/ovn"
FIRST, SECOND, THIRD = ClusterSpec(versions=V1_13_OVS_3_1).node_names()
STOP = [f"{K} scale deploy/ovn-central --replicas=0", f"{K} wait pod -l app=ovn-central --for=delete --timeout=90s"]
START = [f"{K} scale deploy/ovn-central --replicas=3", f"{K} rollout status deploy/ovn-central --timeout=600s"]
OLD_RELEASE = ("--kube-ovn", V1_13_OVS_3_1.kube_ovn)


def build_recovery(
    copy: str, node: str = FIRST, clear: tuple[str, ...] = (FIRST, SECOND, THIRD), databases: str = "nb sb"
) -> list[str]:
    """Return a script that rebuilds ``databases`` on ``node``. ``copy`` installs the file {0} as {1}."""
    files = [(f"/tmp/{db}.copy", f"{DIRECTORY}/ovn{db}_db.db") for db in databases.split()]
    return [
        *STOP,
        *(f"ssh {node} ovsdb-tool cluster-to-standalone {saved} {live}" for saved, live in files),
        *(f"ssh {name} rm -rf {DIRECTORY}/ovnnb_db.db {DIRECTORY}/ovnsb_db.db" for name in clear),
        *(f"ssh {node} '{copy.format(saved, live)}'" for saved, live in files),
        *START,
    ]


def write(folder: Path, lines: list[str], name: str = "rebuild.sh") -> Path:
    (folder / name).write_text("\n".join(lines) + "\n", encoding="utf-8")
    return folder / name


def lint(path: Path, *options: str) -> tuple[int, dict[str, Any]]:
    result = ovnswap("lint", str(path), "-o", "json", *options)
    return result.exit_code, json.loads(result.stdout)


def list_findings(report: dict[str, Any], level: str = "error") -> list[tuple[str, int]]:
    return [(finding["rule"], finding["line"]) for finding in report["findings"] if finding["level"] == level]


def run(folder: Path, lines: list[str]) -> ScriptRun:
    return run_script(write(folder, lines), ClusterSpec(versions=V1_13_OVS_3_1), execution_method=INTERPRETED)


@pytest.mark.parametrize("copy", ["mv -f {} {}", "cp {} {}", "install -o root -m 0600 {} {}"])
def test_lint_passes_recovery_that_overwrites_old_files(tmp_path: Path, copy: str) -> None:
    code, report = lint(write(tmp_path, build_recovery(copy, clear=(SECOND, THIRD))), *OLD_RELEASE)
    assert (code, list_findings(report)) == (ExitCode.OK, [])


def test_lint_reports_old_files_if_copy_goes_to_another_directory(tmp_path: Path) -> None:
    lines = build_recovery("mv {} {}", clear=(SECOND,))
    lines.insert(2, f"ssh {THIRD} cp {DIRECTORY}/ovnnb_db.db /tmp/ovnnb_db.db")
    findings = lint(write(tmp_path, lines), *OLD_RELEASE)[1]["findings"]
    assert [mentions(finding["seen"], THIRD) for finding in findings if finding["rule"] == "OLD-FILES"] == [True, True]


@pytest.mark.parametrize("copy", ["install -D {} {}", "cat {} > {}", "ln {} {}"])
def test_run_passes_recovery_with_any_copy_command(tmp_path: Path, copy: str) -> None:
    result = run(tmp_path, build_recovery(copy))
    assert (result.code, result.failures, result.refused) == (0, (), ())


@pytest.mark.parametrize("copy", ["dd if={} of={}", "rsync -a {} {}"])
def test_unsupported_copy_command_is_reported_instead_of_failure(tmp_path: Path, copy: str) -> None:
    result = run(tmp_path, build_recovery(copy))
    assert result.failures == ()
    assert [(command.line, command.decides) for command in result.refused] == [(8, True), (9, True)]


@pytest.mark.parametrize(("node", "copy"), [(SECOND, "cp {} {}"), (THIRD, "install {} {}"), (THIRD, "cat {} > {}")])
def test_run_blames_copy_that_is_not_on_first_node(tmp_path: Path, node: str, copy: str) -> None:
    result = run(tmp_path, ["sleep 10", *build_recovery(copy, node)])
    assert result.line == 9
    assert mentions(result.failures[0], FIRST)
    assert mentions(result.failures[0], node)
    assert result.mistake is not None
    assert result.failures[0] == result.mistake.description


def test_run_passes_recovery_that_discards_sb_but_not_one_that_discards_nb(tmp_path: Path) -> None:
    assert run(tmp_path, ["sleep 10", *build_recovery("mv {} {}", databases="nb")]).failures == ()
    assert run(tmp_path, ["sleep 10", *build_recovery("mv {} {}", databases="sb")]).judged.end.lost


@pytest.mark.parametrize(
    ("name", "lines", "line"),
    [
        ("restore.sh", ["kubectl ko nb restore"], 1),
        ("restore.sh", ["set -e", "sleep 10", "sudo kubectl ko nb restore", START[1]], 3),
        ("restore.md", ["# Restore nb", "", "```", "kubectl ko nb restore", "```"], 4),
    ],
)
def test_lint_understands_plugin_restore(tmp_path: Path, name: str, lines: list[str], line: int) -> None:
    path = write(tmp_path, lines, name)
    code, report = lint(path, *OLD_RELEASE)
    assert (code, list_findings(report, "warning")) == (ExitCode.OK, [("PLUGIN-RESTORE", line)])
    code, report = lint(path)
    assert (code, list_findings(report)) == (ExitCode.FAILED, [("WILL-FAIL", line)])


@pytest.mark.parametrize("remove", ["rm -f {}", "mv {} /tmp", "sh -c 'rm -f {}'"])
def test_lint_without_release_fails_script_that_needs_old_release(tmp_path: Path, remove: str) -> None:
    lines = build_recovery("mv {} {}", clear=())
    command = remove.format("/etc/ovn/ovnnb_db.db /etc/ovn/ovnsb_db.db")
    pod = f"$({K} get pod -l app=ovs --field-selector spec.nodeName=$node -o name)"
    lines.insert(4, f"for node in {SECOND} {THIRD}; do {K} exec {pod} -- {command}; done")
    path = write(tmp_path, ["sleep 10", *lines])
    code, report = lint(path, *OLD_RELEASE)
    assert (code, report["kubeOvnReleases"]) == (ExitCode.OK, [V1_13_OVS_3_1.kube_ovn])
    code, report = lint(path)
    assert (code, list_findings(report)) == (ExitCode.FAILED, [("WILL-FAIL", 6)])


def test_clean_report_names_release(tmp_path: Path) -> None:
    lines = [
        line.replace("ovnsb_db.db", "ovnsb_db.db /etc/origin/ovn/*.hdr") if " rm " in line else line
        for line in build_recovery("mv {} {}")
    ]
    result = ovnswap("lint", str(write(tmp_path, lines)))
    assert result.exit_code == ExitCode.OK, result.output
    assert mentions(result.stdout, TODAY.kube_ovn)

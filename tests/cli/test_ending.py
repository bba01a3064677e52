"""The gate and a rehearsal keep their result if a report cannot be written, and leave no old report after an error."""

import json
from pathlib import Path

import pytest
from click.testing import Result

from harness.cli import controller_gate, ending
from harness.cli.gate_output import REPORT_FILES
from harness.cli.inputs import programs
from harness.cli.output import ReaderGone
from harness.errors import ExitCode
from harness.gate.controllers import campaign
from harness.gate.result import ControllerReport
from harness.rehearsal import receipt
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.full_disk import full_disk

RELEASES = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.36")
SHORT = ("--runs", "1", "--jobs", "1", *RELEASES)
GATE = ("--members", "3", "--replays", "0", "--faults", "crash", *SHORT)
REHEARSE = ("rehearse", "remove", OLD_NODE, "--faults", "crash", *SHORT)
REPORT = ("--report", "out")
HARMFUL = "#!/bin/bash\nkubectl delete pods -n kube-system --selector app=ovn-central\n"
HARMLESS = f"#!/bin/bash\nkubectl label node {OLD_NODE} checked=yes\n"
USER_FILES = dict.fromkeys((*REPORT_FILES, "report.txt", "report.html", "receipt.json"), "### My notes\n")
USER_FILES["junit.xml"] = '<?xml version="1.0"?>\n<testsuites name="pytest tests"/>\n'


@pytest.fixture(autouse=True)
def _work_in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    for directory in ("out", "runbooks"):
        Path(directory).mkdir()
    Path("runbooks/restart.sh").write_text(HARMFUL)


def read_reports() -> dict[str, str]:
    return {path.name: path.read_text() for path in Path("out").iterdir()}


def run_with_full_disk(*arguments: str) -> Result:
    with full_disk():
        return ovnswap(*arguments)


@pytest.mark.slow
@pytest.mark.parametrize("subject", ["runbooks/restart.sh", "runbooks"])
def test_failed_gate_keeps_verdict_if_no_output_can_be_written(subject: str) -> None:
    result = run_with_full_disk("gate", subject, *GATE, *REPORT, "--summary", "job.md", "-f", "result.txt")
    assert result.exit_code == ExitCode.FAILED, result.output
    assert "verdict: failed" in result.stdout
    assert all(name in result.stderr for name in ("gate.txt", "job.md", "result.txt"))


@pytest.mark.slow
def test_passed_gate_prints_verdict_and_writes_summary_but_fails_without_report() -> None:
    Path("label.sh").write_text(HARMLESS)
    Path("out/gate.json").mkdir()
    result = ovnswap("gate", "label.sh", *GATE, *REPORT, "--summary", "job.md")
    assert result.exit_code == ExitCode.USAGE, result.output
    assert "verdict: passed" in result.stdout
    assert "passed" in Path("job.md").read_text()


@pytest.mark.slow
@pytest.mark.parametrize("options", [SHORT, ("--no-faults", *RELEASES)], ids=["faults", "one run"])
def test_script_rehearsal_prints_result_if_file_cannot_be_written(options: tuple[str, ...]) -> None:
    result = run_with_full_disk("rehearse", "runbooks/restart.sh", "--as-is", *options, "-o", "json", "-f", "x")
    assert result.exit_code == ExitCode.FAILED, result.output
    assert json.loads(result.stdout)


@pytest.mark.slow
def test_mutants_replace_old_report_and_keep_result_on_full_disk() -> None:
    Path("label.sh").write_text(HARMLESS)
    command = ("gate", "label.sh", "--mutants", "--members", "3", *SHORT, *REPORT, "-o", "json")
    first = ovnswap(*command)
    assert json.loads(read_reports()["gate.json"]) == json.loads(first.stdout)
    second = run_with_full_disk(*command, "-f", "result.json")
    assert (second.exit_code, json.loads(second.stdout)["kind"]) == (first.exit_code, "MutationScore")
    assert read_reports() == {}


@pytest.mark.parametrize("report", [REPORT, ()])
def test_failed_controller_keeps_verdict_if_logs_and_report_cannot_be_written(
    monkeypatch: pytest.MonkeyPatch, report: tuple[str, ...]
) -> None:
    def fail(_controller: object, _names: object, settings: campaign.CampaignSettings, _: object) -> ControllerReport:
        logs = {settings.log_directory / "reboot.log": "output"}
        return ControllerReport("true", ExitCode.FAILED, ("failed: true: 1 event",), {}, logs)

    monkeypatch.setattr(programs, "unavailable_reason", lambda: "")
    monkeypatch.setattr(controller_gate.campaign, "gate_controller", fail)
    Path("state").touch()
    assert ovnswap("gate", "--controller", "true", *REPORT).exit_code == ExitCode.FAILED
    result = run_with_full_disk("gate", "--controller", "true", *report)
    assert (result.exit_code, result.stdout.partition(":")[0]) == (ExitCode.FAILED, "failed"), result.output
    assert set(read_reports()) == {"reboot.log", *(() if report else REPORT_FILES[:-1])}


def test_reports_are_written_if_stdout_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    def close_pipe(*_: object, **__: object) -> None:
        raise ReaderGone

    monkeypatch.setattr(ending, "write_with_fallback", close_pipe)
    with pytest.raises(ReaderGone):
        ending.finish(ExitCode.OK, "result", None, writers=[Path("out/gate.txt").touch])
    assert read_reports() == {"gate.txt": ""}


@pytest.mark.slow
@pytest.mark.parametrize("subject", ["runbooks/restart.sh", "runbooks"])
def test_gate_error_leaves_no_old_report(subject: str) -> None:
    assert ovnswap("gate", subject, *GATE, *REPORT).exit_code == ExitCode.FAILED
    assert set(read_reports()) == set(REPORT_FILES)
    Path("ovnswap.toml").write_text("[")
    assert ovnswap("gate", subject, *GATE, *REPORT).exit_code == ExitCode.USAGE
    assert read_reports() == {}


@pytest.mark.slow
def test_rehearsal_error_leaves_only_receipt() -> None:
    assert ovnswap("plan", "remove", OLD_NODE, "--backend", "sim", *RELEASES, "-f", "plan.json").exit_code == 0
    assert ovnswap(*REHEARSE, *REPORT).exit_code == ExitCode.OK
    before = read_reports()
    ovnswap("rehearse", "plan.json", "--check", "out/receipt.json", *REPORT)
    ovnswap("rehearse", "plan.json", "--no-faults", *REPORT)
    ovnswap("rehearse", "runbooks/restart.sh", "--as-is", *REPORT)
    assert read_reports() == before
    for arguments in (("missing.json",), ("remove", "missing"), ("replace", OLD_NODE)):
        for name, text in before.items():
            Path("out", name).write_text(text)
        assert ovnswap("rehearse", *arguments, *REPORT).exit_code == ExitCode.USAGE
        assert read_reports() == {"receipt.json": before["receipt.json"]}


@pytest.mark.slow
def test_failed_rehearsal_revokes_only_receipt_of_its_plan_on_full_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    assert ovnswap(*REHEARSE, *REPORT).exit_code == ExitCode.OK
    monkeypatch.setattr(receipt, "decide_verdict", lambda *_, **__: receipt.FAILED)
    other_plan = [word.replace(OLD_NODE, "kube-ovn-control-plane") for word in REHEARSE]
    for command, remaining in ((other_plan, {"receipt.json"}), (REHEARSE, set())):
        result = run_with_full_disk(*command, *REPORT, "-o", "json")
        assert (result.exit_code, set(read_reports())) == (ExitCode.FAILED, remaining), result.output


@pytest.mark.parametrize("command", ["gate", "rehearse"])
def test_error_keeps_user_files_with_names_of_reports(command: str) -> None:
    for name, text in USER_FILES.items():
        Path("out", name).write_text(text)
    assert ovnswap(command, "missing.sh", *REPORT).exit_code == ExitCode.USAGE
    assert read_reports() == USER_FILES

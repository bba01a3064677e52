"""A command's output does not overwrite its inputs or a kubeconfig."""

import json
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from harness.errors import BadInput, ExitCode
from tests.support.cli import error_of, ovnswap
from tests.support.paths import TRANSCRIPTS_DIR

KUBECONFIGS = {
    "yaml": "apiVersion: v1\nclusters: []\nkind: Config\n",
    "json": json.dumps({"apiVersion": "v1", "kind": "Config"}),
    "fragment": "users:\r\n- name: admin\r\n",
}
RUNBOOK = "kubectl get node\n"
SIM = "--backend sim"


@pytest.fixture(autouse=True)
def use_temporary_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def assert_refused(command_line: str, name: str, text: str) -> None:
    path = Path(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode())
    result = ovnswap(*shlex.split(command_line))
    assert path.read_bytes() == text.encode()
    assert result.exit_code == ExitCode.USAGE
    error = error_of(result, BadInput)
    assert path.name in error.seen
    assert "overwrite" in error.why


@pytest.mark.parametrize("form", KUBECONFIGS)
def test_output_does_not_overwrite_kubeconfig_in_any_format(form: str) -> None:
    assert_refused(f"status {SIM} -f config", "config", KUBECONFIGS[form])


@pytest.mark.parametrize(
    "command_line",
    [
        f"status {SIM} -o prometheus -f config",
        "collect -f config",
        f"apply remove kube-ovn-control-plane2 {SIM} --report config",
        f"apply remove kube-ovn-control-plane2 {SIM} --journal config",
        "gate guarded:add --runs 1 --summary config",
    ],
)
def test_output_option_does_not_change_kubeconfig(command_line: str) -> None:
    assert_refused(command_line, "config", KUBECONFIGS["yaml"])


@pytest.mark.parametrize(
    ("command_line", "name"),
    [
        ("lint steps.sh -f steps.sh", "steps.sh"),
        ("gate steps.sh --runs 1 -f ./steps.sh", "steps.sh"),
        ("gate steps.sh --runs 1 --summary steps.sh", "steps.sh"),
        ("gate summary.md --runs 1 --report .", "summary.md"),
        ("gate guarded:add --runs 1 --against old.sh -f old.sh", "old.sh"),
        ("gate guarded:add --runs 1 --corpus corpus -f corpus/entry.json", "corpus/entry.json"),
        ("gate ours.steps:add --runs 1 -f ours/steps.py", "ours/steps.py"),
        ("gate --controller 'sh controller.sh' --runs 1 -f controller.sh", "controller.sh"),
        ("lab --report steps.sh -- sh steps.sh", "steps.sh"),
        (f"plan restore nb.backup {SIM} -f nb.backup", "nb.backup"),
        (f"apply remove kube-ovn-control-plane2 {SIM} --journal journal -f journal", "journal"),
        (f"apply remove kube-ovn-control-plane2 {SIM} --require-rehearsal receipt --journal receipt", "receipt"),
        ("history ./journal --report journal", "journal"),
        ("history run1 -f state/ovnswap/run1/journal.jsonl", "state/ovnswap/run1/journal.jsonl"),
    ],
)
def test_output_does_not_overwrite_input(command_line: str, name: str) -> None:
    assert_refused(command_line, name, RUNBOOK)


def test_plan_does_not_overwrite_python_procedure(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(Path.cwd())
    source = (TRANSCRIPTS_DIR.parents[2] / "examples" / "procedures" / "maintenance.py").read_text(encoding="utf-8")
    assert_refused(f"plan add spare --procedure my_steps:add {SIM} -f my_steps.py", "my_steps.py", source)


def test_output_does_not_overwrite_new_journal() -> None:
    result = ovnswap(*f"apply remove kube-ovn-control-plane2 {SIM} --journal run -f ./run".split())
    assert "--journal" in error_of(result, BadInput).seen
    assert not Path("run").exists()


def test_output_in_manifests_directory_replaces_earlier_output_but_not_manifest() -> None:
    command_line = "gate missing.sh --manifests . -f"
    assert_refused(f"{command_line} rbac.yaml", "rbac.yaml", "kind: Role\nmetadata: {name: ours}\n")
    Path("gate.json").write_text('{"kind": "Gate"}', encoding="utf-8")
    # The gate checks its output first, so this error shows that it has accepted the output.
    assert "missing.sh" in error_of(ovnswap(*command_line.split(), "gate.json"), BadInput).seen


def test_redact_does_not_overwrite_original() -> None:
    text = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text(encoding="utf-8")
    assert_refused("collect --redact cluster.txt -f cluster.txt", "cluster.txt", text)


@pytest.mark.parametrize(
    ("command_line", "name"),
    [("apply plan.json -f plan.json", "plan.json"), ("rehearse receipt.json --runs 1 --report .", "receipt.json")],
)
def test_output_does_not_overwrite_saved_plan(command_line: str, name: str) -> None:
    plan = ovnswap("plan", "remove", "kube-ovn-control-plane2", "--backend", "sim", "-o", "json").stdout
    assert_refused(f"{command_line} {SIM}", name, plan)


def test_output_does_not_overwrite_input_through_link() -> None:
    Path("link").symlink_to("steps.sh")
    assert_refused("lint link -f steps.sh", "steps.sh", RUNBOOK)


@pytest.mark.slow
def test_output_does_not_overwrite_file_on_stdin() -> None:
    text = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_bytes()
    Path("cluster.txt").write_bytes(text)
    with Path("cluster.txt").open("rb") as stdin:
        command = [sys.executable, "-m", "harness", "collect", "--redact", "-", "-f", "cluster.txt"]
        assert subprocess.run(command, stdin=stdin, capture_output=True, check=False).returncode == ExitCode.USAGE
    assert Path("cluster.txt").read_bytes() == text


@pytest.mark.slow
@pytest.mark.parametrize(
    "command_line",
    [
        f"status {SIM} -o json -f json",
        f"status {SIM} -o yaml -f sim",
        "collect --context prod -f prod",
        "explain LEADER -f LEADER",
        f"plan remove kube-ovn-control-plane2 {SIM} -o yaml -f kube-ovn-control-plane2",
    ],
)
def test_output_replaces_earlier_output_named_like_argument(command_line: str) -> None:
    for _ in range(2):
        assert ovnswap(*command_line.split()).exit_code == ExitCode.OK

"""Tests that bad input causes a one-line error and the right exit code, without a traceback or output on stdout."""

import gzip
import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness import executors
from harness.errors import BadInput, ExitCode
from tests.support.cli import OLD_NODE, PAGE, SIM, STATUS, TEXT, error_message, error_of, ovnswap, start_process
from tests.support.messages import mentions
from tests.support.paths import ROOT
from tests.support.released_files import RELEASED_DIR

PODS = str(PAGE / "pods.txt")
NB, SB = ("--status", str(PAGE / "nb.txt")), ("--status", str(PAGE / "sb.txt"))
REMOVE = ("plan", "remove", OLD_NODE)

SAVED = str(next((RELEASED_DIR / "plans").glob("*.json")))

INVALID_ARGUMENTS = [
    (("lint", SAVED), "is a saved plan, not a runbook"),
    (("plan", "remove", "nowhere", *TEXT), "node nowhere not found -> choose from: kube-ovn-control-plane, "),
    (("plan", "remove", "Bad_Name;rm", *TEXT), "invalid node name"),
    (("plan", "remove", "two\nlines\x1b[31m", *TEXT), "invalid node name"),
    (("plan", "remove", "", *TEXT), "invalid node name"),
    (("plan", "replace", OLD_NODE, "--with", OLD_NODE, *TEXT), "cannot replace itself"),
    (("plan", "remove", "kube-ovn-control-plane4", *SIM), "is not an ovn-central member"),
    (("plan", "add", OLD_NODE, "--procedure", "documented", *TEXT), "is already in NODE_IPS"),
    (("plan", "remov", OLD_NODE), "No such command 'remov'"),
    (("rehearse", "remov", OLD_NODE), "No such command 'remov'. (Did you mean one of: 'recover', 'remove'?)"),
    (("rehearse", "plan.jsn"), "'plan.jsn' is not an existing file or one of "),
    (("apply", "plan.jsn"), "'plan.jsn' is not an existing file or one of "),
    (("plan", "remove"), "Missing argument 'NODE'"),
    (("plan", "replace", OLD_NODE, *TEXT), "Missing option '--with' -> add --with NEW;"),
    (("plan", "replace", OLD_NODE, "other"), "Missing option '--with' -> add --with other;"),
    (
        ("plan", "remove", PODS, OLD_NODE),
        f"{OLD_NODE} was not found -> put the node before the file: {OLD_NODE} {PODS}",
    ),
    (
        ("plan", "remove", PODS, NB[1]),
        f"{PODS} is a file -> put the node before the file: NODE {PODS}",
    ),
    (("check", "add", PODS, NB[1]), f"{PODS} is a file -> put the node before the file: NODE {PODS}"),
    (
        ("plan", "remove", OLD_NODE, "other-node", PODS),
        "file other-node not found -> check the path. If other-node is a node",
    ),
    (("status", PODS, OLD_NODE), f"file {OLD_NODE} not found -> check the path. If {OLD_NODE} is a node"),
    (("plan", "remove", OLD_NODE, "--procedure", "careful", *TEXT), "'careful' is not one of 'guarded', 'documented'"),
    ((*REMOVE, "--pods", PODS), "--pods requires --status"),
    ((*REMOVE, *NB, *SB), "--status requires --pods"),
    ((*REMOVE, "--pods", PODS, *NB), "no sb status"),
    ((*REMOVE, *TEXT, *SIM), "--pods and --backend sim cannot be combined"),
    (("apply", "remove", OLD_NODE, *TEXT), "needs a cluster or a lab"),
    ((*REMOVE, "--backend", "kube", "--members", "3"), "--members has no effect with --backend kube"),
    ((*REMOVE, "--backend", "kube", "--pods", PODS), "--pods and --backend kube cannot be combined"),
    ((*REMOVE, *SIM, "--context", "x"), "--context has no effect with --backend sim"),
    ((*REMOVE, *TEXT, "--allow-cluster", "x"), "--allow-cluster has no effect with input files"),
    (("rehearse", "remove", OLD_NODE, "--backend", "kind"), "--runs N"),
    ((*REMOVE, "--backend", "cloud"), "'cloud' is not one of"),
    ((*REMOVE, *SIM, "--time-scale", "1"), "--time-scale has no effect with --backend sim"),
    ((*REMOVE, "--backend", "ovsdb", "--seed", "1"), "--seed has no effect with --backend ovsdb"),
    ((*REMOVE, *TEXT, "--members", "5"), "--members has no effect with input files"),
    ((*REMOVE, *SIM, "--namespace", "x"), "--namespace has no effect with --backend sim"),
    ((*REMOVE, *SIM, "--members", "0"), "0 is not in the range"),
    ((*REMOVE, *SIM, "--kubernetes", "new"), "invalid Kubernetes version 'new'"),
    ((*REMOVE, *SIM, "--kubernetes", "1.19"), "no profile for Kubernetes 1.19"),
    ((*REMOVE, *SIM, "--kube-ovn", "latest"), "not a Kube-OVN release: 'latest'"),
    ((*REMOVE, *SIM, "--ovs", "two"), "not an OVS release: 'two'"),
    ((*REMOVE, *TEXT, "--node-ips", "172.18.0.3,here"), "--node-ips: 'here' is not an IP address"),
    ((*REMOVE, *TEXT, "-f", "/"), "cannot write /: it is a directory"),
    ((*REMOVE, *TEXT, "-f", "/nowhere/plan.json"), "cannot write /nowhere/plan.json: /nowhere is not a directory"),
    (("apply", "remove", OLD_NODE, *SIM, "--journal", "/proc/journal"), "cannot write the journal /proc/journal"),
    ((*REMOVE, "--pods", "/nowhere/pods", *NB, *SB), "--pods /nowhere/pods: No such file or directory"),
    ((*REMOVE, "--pods", "/", *NB, *SB), "--pods /: Is a directory"),
    ((*REMOVE, "--pods", PODS, "--status", "/"), "--status /: Is a directory"),
    ((*REMOVE, "--pods", "-", "--status", "-"), "stdin is empty"),
    ((*REMOVE, "--pods", PODS, "--status", "-"), "--status stdin is empty"),
    ((*REMOVE, "--pods", PODS, "--status", PODS), "no nb status"),
    ((*REMOVE, "--pods", NB[1], *NB, *SB), "no ovn-central pod found"),
    (("apply", "/nowhere/plan.json", *SIM), "plan /nowhere/plan.json: No such file or directory"),
    (("apply", "/", *SIM), "plan /: Is a directory"),
    (("apply", PODS, *SIM), "pods.txt is not a plan"),
    (("apply", "README.md"), "README.md is not a plan"),
]


@pytest.mark.parametrize(
    ("arguments", "expected"),
    INVALID_ARGUMENTS,
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else None,
)
def test_invalid_arguments_cause_one_line_usage_error(arguments: tuple[str, ...], expected: str) -> None:
    result = ovnswap(*arguments)
    assert expected in error_message(result)
    assert result.exit_code == ExitCode.USAGE
    assert result.stdout == ""


PAGE_PODS = Path(PODS).read_text(encoding="utf-8")
PAGE_NB = Path(NB[1]).read_text(encoding="utf-8")
LINE = next(line for line in PAGE_PODS.splitlines() if "crmfp" in line)

INVALID_INPUTS = [
    (PAGE_PODS + LINE.replace("crmfp", "other"), PAGE_NB, "node kube-ovn-control-plane2 has two ovn-central pods"),
    (PAGE_PODS.replace("172.18.0.5", "172.18.0.500"), PAGE_NB, "invalid IP address '172.18.0.500'"),
    (PAGE_PODS.replace("kube-ovn-control-plane3", "node$(reboot)"), PAGE_NB, "invalid node name 'node$(reboot)'"),
    (PAGE_PODS.replace("97-2cdhg", "97-`id`"), PAGE_NB, "invalid pod name"),
    (PAGE_PODS, PAGE_NB.replace("Term: 1\n", "Term: one\n"), "line 9: invalid 'Term:' line"),
    (PAGE_PODS, PAGE_NB.replace("Role: leader\n", ""), "line "),
    (PAGE_PODS, PAGE_NB[:300], "line "),
    (
        PAGE_PODS,
        'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (No such file or directory)\n',
        "returned an error",
    ),
    (PAGE_PODS, "\x00\x01\x02", "invalid NUL character"),
    (PAGE_PODS, "   \n\n", "is empty"),
    ("", PAGE_NB, "is empty"),
]


@pytest.mark.parametrize(
    ("pods", "nb", "expected"), INVALID_INPUTS, ids=[expected for _, _, expected in INVALID_INPUTS]
)
def test_parse_error_names_input_file(pods: str, nb: str, expected: str, tmp_path: Path) -> None:
    (tmp_path / "pods").write_text(pods, encoding="utf-8")
    (tmp_path / "nb").write_text(nb, encoding="utf-8")
    options = ("--pods", str(tmp_path / "pods"), "--status", str(tmp_path / "nb"), *SB)
    result = ovnswap(*REMOVE, *options)
    line = error_message(result)
    assert expected in line
    assert " -> " in line, "the error should suggest a fix"
    assert result.exit_code == ExitCode.USAGE
    assert str(tmp_path) in line


def test_status_suggests_extracting_compressed_file(tmp_path: Path) -> None:
    (tmp_path / "cluster.gz").write_bytes(gzip.compress(PAGE_NB.encode()))
    line = error_message(ovnswap("status", str(tmp_path / "cluster.gz")))
    assert "binary file" in line
    assert "gunzip" in line
    assert line.isascii()


def test_plan_rejects_file_with_invalid_utf8(tmp_path: Path) -> None:
    (tmp_path / "nb").write_bytes(b"1b9a\nName: \xff\xfe")
    result = ovnswap(*REMOVE, "--pods", PODS, "--status", str(tmp_path / "nb"))
    assert mentions(str(error_of(result, BadInput)), f"{tmp_path / 'nb'}:2", "invalid UTF-8")
    assert result.exit_code == ExitCode.USAGE


def test_status_reads_file_saved_by_powershell(tmp_path: Path) -> None:
    """PowerShell's ``>`` writes UTF-16 with a byte order mark and CRLF line endings."""
    path = tmp_path / "pods"
    path.write_bytes(PAGE_PODS.replace("\n", "\r\n").encode("utf-16"))
    assert ovnswap("status", "--pods", str(path), *NB, *SB).stdout == ovnswap("status", *TEXT).stdout


def test_plan_is_refused_without_leader() -> None:
    candidate = (STATUS / "candidate-no-quorum.txt").read_text(encoding="utf-8")
    candidate = candidate.replace("[::1]:6645", "[172.18.0.3]:6643").replace("[::1]:6646", "[172.18.0.4]:6643")
    candidate = candidate.replace("Servers:\n", "Servers:\n    9e20 (9e20 at tcp:[172.18.0.5]:6643)\n")
    candidate = candidate.replace("(->0000)", "(->0000) (->9e20)")
    southbound = candidate.replace("OVN_Northbound", "OVN_Southbound").replace(":6643", ":6644")
    result = ovnswap(*REMOVE, "--pods", PODS, "--status", "-", stdin=candidate + "# sb\n" + southbound)
    assert result.exit_code == ExitCode.REFUSED, result.stderr
    assert "REFUSED LEADER: nb has no leader" in result.stdout
    status = ovnswap("status", "--pods", PODS, "--status", "-", stdin=candidate + "# sb\n" + southbound).stdout
    assert status.startswith("NOT safe to work")
    assert mentions(status.splitlines()[0], "nb", "leader")
    assert mentions(status, "ovnswap explain leader-not-asked")


@pytest.mark.parametrize(
    "change",
    [
        lambda data: data["steps"].pop(),
        lambda data: data["steps"][4].update(node="kube-ovn-control-plane"),
        lambda data: data["steps"][0].update(step="Reboot"),
        lambda data: data.update(kind="Status"),
        lambda data: data.update(apiVersion="ovnswap/v9"),
        lambda data: data.pop("digest"),
        lambda data: data.update(steps="all"),
        lambda data: data.update(procedure="documented"),
    ],
    ids=["step missing", "another node", "unknown step", "kind", "version", "no digest", "steps", "procedure"],
)
def test_apply_rejects_manually_edited_plan(change, tmp_path: Path) -> None:
    data = json.loads(ovnswap(*REMOVE, *SIM, "-o", "json").stdout)
    change(data)
    (tmp_path / "plan.json").write_text(json.dumps(data), encoding="utf-8")
    result = ovnswap("apply", str(tmp_path / "plan.json"), *SIM)
    assert result.exit_code == ExitCode.USAGE
    assert str(tmp_path) in error_message(result)


@pytest.mark.parametrize("introduction", ["", "restore the copy: "])
def test_error_lists_each_step_of_fix_on_own_line(introduction: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_arguments: object, **_options: object) -> None:
        raise BadInput("problem", why="cause", todo=f"{introduction}(1) kubectl get node; (2) kubectl get pod")

    monkeypatch.setattr(executors, "create", fail)
    message, *steps = ovnswap(*REMOVE, *SIM).stderr.splitlines()
    assert message.startswith(f"ovnswap: problem (cause) -> {introduction.strip()}")
    assert steps == ["  1. kubectl get node", "  2. kubectl get pod"]


def test_internal_error_is_reported_in_one_line(monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(*_arguments: object, **_options: object) -> None:
        raise ZeroDivisionError("of all things")

    monkeypatch.setattr(executors, "create", broken)
    result = ovnswap(*REMOVE, *SIM)
    assert result.exit_code == 70
    assert mentions(error_message(result), "ZeroDivisionError: of all things", "ovnswap --debug")


@pytest.mark.slow
def test_debug_option_prints_traceback() -> None:
    script = (
        "import harness.executors, harness.cli.app\n"
        "def broken(*a, **o): raise ZeroDivisionError('of all things')\n"
        "harness.executors.create = broken\n"
        "harness.cli.app.cli(['--debug', 'status', '--backend', 'sim'])\n"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, cwd=ROOT, check=False)
    assert done.returncode == 70
    assert "Traceback" in done.stderr
    assert "ovnswap: internal error: ZeroDivisionError: of all things" in done.stderr
    assert "ovnswap --debug" not in done.stderr


@pytest.mark.slow
def test_command_without_arguments_prints_help(tmp_path: Path) -> None:
    for arguments in ((), ("plan",), ("apply",)):
        child = start_process(*arguments, state=tmp_path)
        out, err = child.communicate(timeout=60)
        assert (child.returncode, out) == (ExitCode.USAGE, "")
        assert err.startswith("Usage: ovnswap")

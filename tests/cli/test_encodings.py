"""Tests that every reader of users' files decodes them strictly, and that commands do not skip an undecodable file."""

import gzip
import random
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.emulator.helm.command import HelmError, UnsupportedHelmInput
from harness.emulator.helm.values import parse_values_file
from harness.errors import BadInput, ExitCode
from harness.executors.kube import kubeconfig
from harness.gate.baselines.approvals import parse_approvals
from harness.gate.changed_files import FileReaders
from harness.gate.controllers.controller import load_manifests
from harness.operations.replan import read_receipt_file
from harness.procedures.plan import load
from harness.project.config import load_config
from harness.runbooks.execution.program import PreparedProgram
from harness.runbooks.formats import source_file
from harness.util.decoding import UndecodableFile
from harness.util.files import TextFiles
from tests.support.cli import OLD_NODE, TEXT, error_of, ovnswap
from tests.support.paths import TRANSCRIPTS_DIR

CLUSTER = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text(encoding="utf-8")
KICK = "$ kubectl ko sb kick 77aa\nstarted removal\n"
RESTART = "kubectl -n kube-system rollout restart deployment/ovn-central"
SITE = "Malm\u00f6"
KUBECONFIG = f"""kind: Config
contexts: [{{name: {SITE}, context: {{cluster: c}}}}]
clusters: [{{name: c, cluster: {{server: "https://127.0.0.1:1"}}}}]
"""
READERS: dict[str, tuple[str, Callable[[Path], object]]] = {
    "pasted.txt": (f"# {SITE}\n{KICK}", lambda path: TextFiles().read(str(path), "")),
    "page.md": (f"# {SITE}\n1. {RESTART}\n", lambda path: source_file.decode(path.read_bytes(), path.name)),
    "run.sh": (f"echo {SITE}\n{RESTART}\n", lambda path: PreparedProgram.from_file(path, ClusterSpec()).file_contents),
    "ovnswap.toml": (f'[procedures."run.sh"]\narguments = ["{SITE}"]\n', load_config),
    "receipt.json": (f'{{"site": "{SITE}"}}\n', read_receipt_file),
    "values.yaml": (f"site: {SITE}\n", lambda path: parse_values_file(path.name, path.read_bytes())),
    "approvals": (f"{'c' * 16} {SITE}\n", lambda path: parse_approvals(path.read_bytes())),
    "kubeconfig": (KUBECONFIG, lambda path: kubeconfig.load(path, SITE).name),
    "map.yaml": (f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\ndata: {{site: {SITE}}}\n", load_manifests),
}
READ_BY_OTHER_TOOLS = ("run.sh", "values.yaml")


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    save("run.sh", RESTART.encode())


def save(name: str, data: bytes) -> str:
    Path(name).write_bytes(data)
    return name


def run_status(path: str) -> int:
    return ovnswap("status", path, "--exit-code").exit_code


@pytest.mark.parametrize("name", READERS)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-32", "cp1252"])
def test_reader_returns_exact_text_or_names_file_and_line(name: str, encoding: str) -> None:
    text, read = READERS[name]
    path = Path(save(name, text.encode(encoding)))
    if encoding.startswith("utf-8") or (encoding == "utf-16" and name not in READ_BY_OTHER_TOOLS):
        assert SITE in str(read(path))
    else:
        with pytest.raises((UndecodableFile, UnsupportedHelmInput), match=rf"{re.escape(name)}\S*:\d: .*UTF-8"):
            read(path)


@pytest.mark.parametrize("name", READERS)
def test_reader_neither_crashes_nor_replaces_bytes_of_damaged_file(name: str) -> None:
    (text, read), rng, accepted = READERS[name], random.Random(name), 0
    for _ in range(150):
        data = bytearray(text.encode(rng.choice(["utf-8", "utf-8", "utf-8-sig", "utf-16"])))
        start = rng.choice([len(data), rng.randrange(len(data))])
        inserted = rng.choice([b"", b"\n", b"\0", b"\xff\xfe", b"\xc3", b"# ok", rng.randbytes(2)])
        data[start : start + rng.randrange(3)] = inserted
        try:
            result = read(Path(save(name, bytes(data))))
        except BadInput, HelmError:
            continue
        accepted += 1
        assert not re.search(r"\ufffd|\\x00|\x00", str(result)), data
    assert accepted


@pytest.mark.parametrize("padding", ["", "\n"])
def test_status_rejects_utf8_appended_to_utf16_cluster_file(padding: str) -> None:
    name = save("mixed.txt", CLUSTER.encode("utf-16") + (KICK + padding).encode())
    error = error_of(ovnswap("status", name), UndecodableFile)
    assert error.seen.startswith(f"mixed.txt:{CLUSTER.count('\n') + 1}: ")
    assert error.exit_code == ExitCode.USAGE


def test_status_reads_text_appended_in_same_encoding() -> None:
    assert run_status(save("a.txt", CLUSTER.encode("utf-16"))) == ExitCode.OK
    assert run_status(save("a.txt", (CLUSTER + KICK).encode("utf-16"))) == ExitCode.REFUSED


def test_status_reads_cluster_file_whose_log_line_ends_inside_character() -> None:
    log = b"$ kubectl -n kube-system logs ovn-central-0 -c ovn-central --tail=40\nlog: caf\xc3\n"
    assert run_status(save("a.txt", CLUSTER.encode() + log)) == ExitCode.OK


def test_status_skips_archive_in_directory_but_not_undecodable_text() -> None:
    Path("input").mkdir()
    save("input/cluster.txt", CLUSTER.encode())
    save("input/logs.gz", gzip.compress(b"logs"))
    assert run_status("input") == ExitCode.OK
    save("input/later.txt", f"# {SITE}\n{KICK}".encode("cp1252"))
    assert error_of(ovnswap("status", "input"), UndecodableFile).seen.startswith("input/later.txt:1: ")


@pytest.mark.parametrize(
    "data", [f"{CLUSTER}# {SITE}\n".encode("cp1252"), KUBECONFIG.encode("utf-16")], ids=["cluster file", "kubeconfig"]
)
def test_output_does_not_overwrite_protected_file_in_other_encoding(data: bytes) -> None:
    assert "overwrite" in error_of(ovnswap("status", *TEXT, "-f", save("kept", data)), BadInput).why
    assert Path("kept").read_bytes() == data


@pytest.mark.parametrize("command", ["lint", "gate", "gate --as-is", "rehearse --as-is"])
def test_command_does_not_run_script_in_code_page(command: str) -> None:
    save("run.sh", f"#!/bin/bash\necho {SITE}\n{RESTART}\n".encode("cp1252"))
    assert error_of(ovnswap(*command.split(), "run.sh"), UndecodableFile).seen.startswith("run.sh:2: ")


def test_gate_rejects_utf16_script_that_lint_reports() -> None:
    save("run.sh", f"#!/bin/bash\n{RESTART}\n".encode("utf-16"))
    assert "UTF-16" in error_of(ovnswap("gate", "run.sh", "--runs", "1", "--jobs", "1"), UndecodableFile).seen
    assert "SAVED-FOR-WINDOWS" in ovnswap("lint", "run.sh").stdout


@pytest.mark.parametrize("command", ["lint", "gate"])
def test_command_rejects_runbook_with_undecodable_helm_values(command: str) -> None:
    save("values.yaml", f"site: {SITE}\n".encode("cp1252"))
    save("page.md", b"1. `helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system -f values.yaml`\n")
    assert error_of(ovnswap(command, "page.md"), UndecodableFile).seen.startswith("values.yaml:1: ")


def test_earlier_plan_opens_with_invalid_bytes_only_in_names_of_its_inputs() -> None:
    plan = ovnswap("plan", "remove", OLD_NODE, save("site.txt", CLUSTER.encode()), "-o", "json").stdout
    data = plan.encode().replace(b"site.txt", b"malm\xf6.txt")
    assert load(TextFiles().read(save("plan.json", data), ""), "plan.json").digest == load(plan, "plan.json").digest
    with pytest.raises(UndecodableFile):
        TextFiles().read(save("plan.json", data.replace(b"guarded", b"gu\xe4rded")), "")


def test_program_gets_undecodable_data_file_unchanged_but_no_such_script() -> None:
    path = Path(save("run.sh", f"cat sites.csv\n. ./lib.sh\n{RESTART}\n".encode()))
    save("sites.csv", SITE.encode("cp1252"))
    program = PreparedProgram.from_file(path, ClusterSpec())
    assert "sites.csv" in program.visible_paths.keys() - program.file_contents.keys()
    save("lib.sh", f"echo {SITE}\n".encode("cp1252"))
    with pytest.raises(UndecodableFile, match=r"lib\.sh:1: "):
        PreparedProgram.from_file(path, ClusterSpec())
    assert FileReaders(["run.sh"]).find("lib.sh") == ["run.sh"]


@pytest.mark.parametrize("command", ["gate", "gate --as-is", f"rehearse --as-is --node {OLD_NODE}"])
@pytest.mark.parametrize("line_end", ["\r\n", "\r"])
def test_command_rejects_script_with_carriage_returns(command: str, line_end: str) -> None:
    save("run.sh", f"#!/bin/bash{line_end}{RESTART}{line_end}".encode())
    error = error_of(ovnswap(*command.split(), "run.sh", "--runs", "1", "--jobs", "1"), UndecodableFile)
    assert re.match(r"run.sh:1: .*carriage return", error.seen)


@pytest.mark.parametrize("name", ["run.sh", "page.md"])
def test_lint_names_cause_if_lines_end_only_with_carriage_return(name: str) -> None:
    save(name, f"# Restart\r{RESTART}\r".encode())
    assert "carriage return" in error_of(ovnswap("lint", name), UndecodableFile).seen


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("page.md", f"# Restart\r\n1. {RESTART}\r\n"),
        ("run.py", "print(1)\r\n"),
        ("run.sh", f"printf 'wait\r'\n{RESTART}\n"),
    ],
)
def test_line_ending_check_accepts_carriage_returns_that_do_no_harm(name: str, text: str) -> None:
    source_file.require_unix_line_endings(text.encode(), name)
    assert source_file.decode(text.encode(), name) == text.replace("\r\n", "\n")

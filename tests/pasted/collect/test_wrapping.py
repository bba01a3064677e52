"""Tests that neither the text around a cluster file nor its path changes a result."""

import os
import re
import time
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.collect import collection_time, is_cluster_file, script
from harness.pasted.collect.redaction import redact
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.cli import PAGE, error_of, ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.collect.wrappings import WRAPPINGS, choose_wrappings, wrap

pytestmark = pytest.mark.slow

FIRST, SECOND = "kube-ovn-control-plane", "kube-ovn-control-plane2"
COMMANDS = (("status",), ("plan", "remove", SECOND), ("check", "stop", SECOND))
ALLOWED = ("healthy", "no end marker")
REFUSED = ("damaged", "old", "truncated", "truncated, no end marker", "denied")


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    with closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=V1_17_6))) as lab:
        healthy = create_fake_kubectl(lab, tmp_path_factory.mktemp("healthy")).collect().stdout
    check = re.findall(r".* check-cluster .*sb_db.db\n", healthy)[1]
    error = "ovsdb-tool: syntax error: /etc/ovn/ovnsb_db.db: parse error at offset 912 in header line"
    damaged = healthy.replace(check, f"{check}{error}\n")
    unmarked = healthy.replace(", with end marker", "").removesuffix("# end of ovnswap cluster file\n")
    denial = r'\1 sh\nerror: Error from server (Forbidden): cannot create resource "pods/exec"\n'
    return {
        "healthy": healthy,
        "no end marker": unmarked,
        "damaged": damaged,
        "old": re.sub(r"(?m)^\d{4}-\d\d-\d\dT", "2020-01-01T", healthy, count=1),
        "truncated": healthy[: healthy.rindex("Servers:")],
        "truncated, no end marker": unmarked[: unmarked.rindex("$ kubectl", 0, unmarked.rindex("Servers:"))],
        "denied": re.sub(r"(?s)(-c ovn-central --) .*?check-cluster \S+sb_db.db\n", denial, healthy, count=1),
    }


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run_commands(text):
    """Return each command's exit code, JSON and messages, with line numbers counted from the header."""
    Path("cluster.txt").write_text(text)
    offset = text.count("\n", 0, text.index("# ovnswap"))
    results = []
    for command in COMMANDS:
        result = ovnswap(*command, "cluster.txt", "-o", "json")
        output = " ".join((result.stdout + result.stderr).split())
        output = re.sub(r'(line"?:? )(\d+)', lambda match: f"{match[1]}{int(match[2]) - offset}", output)
        results.append((result.exit_code, output))
    return results


@pytest.mark.parametrize("kind", [*ALLOWED, *REFUSED])
def test_wrapping_changes_no_result(kind, files):
    expected = run_commands(files[kind])
    assert expected[-1][0] == (ExitCode.OK if kind in ALLOWED else ExitCode.REFUSED)
    cases = choose_wrappings(kind)
    different = [names for names in cases if run_commands(wrap(files[kind], names)) != expected]
    assert not different, f"{len(different)} of {len(cases)}: {different}"


def check_stop(node, *texts):
    paths = [Path(f"input{number}.txt") for number in range(len(texts))]
    for path, text in zip(paths, texts, strict=True):
        path.write_text(text)
    return ovnswap("check", "stop", node, *map(str, paths)).exit_code


@pytest.mark.core
def test_blank_line_keeps_age_and_file_checks(files):
    assert check_stop(SECOND, "\n" + files["healthy"]) == ExitCode.OK
    assert ovnswap("status", "-", stdin="\n" + files["old"]).stdout.split()[1:3] == ["days", "ago:"]


@pytest.mark.parametrize("name", ["fence", "GitHub", "quote"])
@pytest.mark.parametrize("kind", ALLOWED)
def test_kick_after_wrapped_file_is_still_read(kind, name, files):
    kick = "$ kubectl ko nb kick 1b9a\nstarted removal\n"
    assert check_stop(SECOND, wrap(files[kind] + kick, [name])) == ExitCode.REFUSED
    assert check_stop(SECOND, wrap(files[kind], [name]) + kick) == ExitCode.REFUSED


def test_file_check_counts_only_in_newest_collection(files):
    check = re.search(r".* check-cluster .*\n", files["healthy"])[0]
    unchecked = files["healthy"].replace(check, "")
    for texts in ([unchecked], [unchecked, check], [check + unchecked], [unchecked + files["old"]]):
        assert check_stop(FIRST, *texts) == ExitCode.REFUSED
        assert check_stop(SECOND, *texts) == ExitCode.OK
    assert check_stop(FIRST, unchecked + check) == ExitCode.OK


@pytest.mark.parametrize("name", WRAPPINGS)
def test_wrapped_file_is_not_runbook(name, files):
    assert is_cluster_file(wrap(files["healthy"], [name]).encode("utf-16"))


@pytest.mark.parametrize("length", [1, 3])
@pytest.mark.parametrize("name", ["fence", "spaces", "ticket"])
@pytest.mark.parametrize("step", ["kubectl ko nb status", "$ kubectl get node -o wide"])
def test_runbook_that_quotes_header_is_not_cluster_file(step, name, length, files):
    quote = "".join(files["healthy"].splitlines(keepends=True)[:length])
    runbook = f"# Removal\n\nThe file starts with:\n\n{wrap(quote, [name])}\nThen run:\n\n```\n{step}\n```\n"
    assert not is_cluster_file(runbook)
    assert collection_time(runbook) is None


def test_mention_or_appendix_is_not_cluster_file(files):
    mention = "Look for `# ovnswap cluster file, version 1, with end marker` in it.\n"
    assert not is_cluster_file(mention)
    assert not is_cluster_file(script())
    assert not is_cluster_file("kubectl ko nb kick 1b9a\n" + wrap(files["healthy"], ["fence"]))
    assert check_stop(SECOND, files["healthy"] + mention) == ExitCode.OK


def test_redact_accepts_prefixes_but_not_surrounding_text(files):
    healthy = files["healthy"]
    assert redact(healthy, "input") in redact(wrap(healthy, ["fence", "GitHub"]), "input")
    with pytest.raises(BadInput, match="line 1 "):
        redact(wrap(healthy, ["prompt"]), "input")
    with pytest.raises(BadInput, match="line 1 "):
        redact(wrap(healthy.replace("$ date", "$ gdate"), ["GitHub"]), "input")


def test_redact_rejects_directory_with_several_files(files):
    for name in ALLOWED:
        Path(name).write_text(files[name])
    assert "several" in error_of(ovnswap("collect", "--redact", "."), BadInput).seen


def test_reading_time_is_linear(files):
    def measure(scale):
        padding = "Downloading the tools\n" * 500 * scale
        text = wrap(padding + files["healthy"] * scale + padding, ["quote", "GitHub"])
        start = time.process_time()
        read_cluster([Text("cluster.txt", text)])
        return time.process_time() - start

    assert measure(10) < 30 * measure(1)


@pytest.mark.parametrize(
    "command",
    [
        *COMMANDS,
        ("lint", str(PAGE / "remove.txt"), "--node", SECOND),
        ("rehearse", "remove", SECOND, "--no-faults"),
        ("collect", "--redact"),
        pytest.param(("lab",), marks=pytest.mark.needs_system),
    ],
    ids=lambda command: command[0],
)
def test_commands_accept_same_paths(command, files):
    text = wrap(files["healthy"], ["fence"])
    Path("saved").mkdir()
    for name in ("state.txt", "state.TXT", "state", "saved/state.txt"):
        Path(name).write_text(text)
    reader, writer = os.pipe()
    with os.fdopen(writer, "w") as pipe:
        pipe.write(text)
    suffix = ("--", "true") if command == ("lab",) else ()
    with os.fdopen(reader):
        paths = ("state.txt", "state.TXT", "state", "saved", "-", f"/dev/fd/{reader}")
        results = {path: ovnswap(*command, path, *suffix, stdin=text if path == "-" else "") for path in paths}
    expected = results["state.txt"].exit_code
    assert expected not in (ExitCode.USAGE, ExitCode.REFUSED), results["state.txt"].output
    assert not {path: result.stderr for path, result in results.items() if result.exit_code != expected}


def test_gate_reads_directory_and_stdin(files):
    Path("saved").mkdir()
    Path("saved/state").write_text(files["truncated"])
    for path in ("saved", "-"):  # The refusal shows that the input was read, and saves the runs.
        assert "truncated" in error_of(ovnswap("gate", "guarded", path, stdin=files["truncated"])).seen


def test_check_stop_never_takes_node_for_file(files):
    for name in (SECOND, "state"):
        Path(name).write_text(files["healthy"])
    assert ovnswap("check", "stop", FIRST, SECOND, "state").exit_code == ExitCode.REFUSED
    assert ovnswap("check", "stop", SECOND, "state").exit_code == ExitCode.OK
    assert f"./{SECOND}" in error_of(ovnswap("check", "stop", FIRST, SECOND), BadInput).todo
    Path("misspelled").mkdir()
    assert "./misspelled" in error_of(ovnswap("check", "stop", FIRST, "misspelled", "state"), BadInput).todo

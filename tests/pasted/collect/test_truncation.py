"""Tests for cluster files that collect.sh did not finish, and for complete files that only look different."""

import json
import os
import re
import shutil
import signal
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode, Refused
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.collect.redaction import redact
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.diagnosis import findings
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.paths import TRANSCRIPTS_DIR

pytestmark = pytest.mark.slow

MEMBER, WORKER = "kube-ovn-control-plane", "kube-ovn-control-plane4"
END = "# end of ovnswap cluster file\n"


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory):
    with closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=V1_17_6))) as lab:
        return create_fake_kubectl(lab, tmp_path_factory.mktemp("cluster"))


@pytest.fixture(scope="module")
def full(kubectl):
    return kubectl.collect().stdout


@pytest.fixture
def run(tmp_path):
    def run(command, *contents):
        paths = [tmp_path / f"cluster{number}.txt" for number in range(len(contents))]
        for path, content in zip(paths, contents, strict=True):
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return ovnswap(*command.split(), *map(str, paths))

    return run


def list_cuts(text):
    """Return the offsets of the start and the middle of each command, and of its output."""
    starts = [match.start() for match in re.finditer(r"(?m)^(?:\$ |# end)", text)]
    cuts = set(starts)
    for start, end in zip(starts, [*starts[1:], len(text)], strict=True):
        output = text.index("\n", start) + 1
        cuts |= {start + 4, (start + output) // 2, output, (output + end) // 2}
    return sorted(cuts - {len(text)})


def before_last_check(text):
    text = without_port_checks(text)
    return text[: text.rindex("\n$ kubectl") + 1]


def without_port_checks(text):
    """Remove the checks of the client ports, which no release without end markers has written."""
    return re.sub(r"(?m)^\$ .* list-dbs MEMBERS\n(from .*\n)*", "", text)


def without_markers(text):
    return without_port_checks(text).replace(", with end marker", "").replace(END, "")


def backdate(text):
    return re.sub(r"(?m)^\d{4}(?=-\d\d-\d\dT)", "2020", text, count=1)


def test_every_cut_is_refused_and_reported(full):
    for cut in list_cuts(full)[1:]:
        texts = [Text("cluster.txt", full[:cut])]
        with pytest.raises(Refused, match=r"cluster.txt, line \d+: the cluster file is truncated"):
            read_cluster(texts)
        try:
            view = read_cluster(texts, partly=True).view
        except Refused:
            assert full[:cut].count("Cluster ID:") <= 1, "status must show the servers that responded"
        else:
            blocking = [finding.id for finding in findings(view) if finding.verdict == "refused"]
            assert blocking in (["truncated-input"], ["truncated-input", "partly-told"]), cut


def test_complete_collection_replaces_every_cut(full):
    expected = findings(read_cluster([Text("cluster.txt", full)]).view)
    for cut in list_cuts(full):
        view = read_cluster([Text("cluster.txt", backdate(full)[:cut] + full)]).view
        assert findings(view) == expected, cut


@pytest.mark.parametrize(
    "command",
    [
        *(f"check stop {MEMBER}", f"check stop {WORKER}", f"check stop --permanent {WORKER}"),
        *(f"check remove {MEMBER}", f"plan remove {MEMBER}", f"rehearse remove {MEMBER} --no-faults"),
    ],
)
def test_command_refuses_truncated_file(command, full, run):
    result = run(command, before_last_check(full))
    assert result.exit_code == ExitCode.REFUSED
    assert "truncated" in result.stderr


def test_status_shows_truncated_file_as_unsafe(full, run):
    output = run("status", full.removesuffix(END)).stdout
    assert output.startswith("NOT safe to work")
    assert "172.18.0.5" in output


RESAVED = {
    "CRLF": lambda text: text.replace("\n", "\r\n"),
    "BOM": lambda text: text.encode("utf-8-sig"),
    "UTF-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "trailing spaces": lambda text: text.replace("\n", "  \n"),
    "no final line break": str.rstrip,
    "indented": lambda text: re.sub(r"(?m)^", "    ", text),
    "quoted": lambda text: re.sub(r"(?m)^", "> ", text),
    "fenced": lambda text: f"Hello\n```\n{text}```\n",
    "other addresses": lambda text: text.replace("172.18.", "10.7."),
    "redacted": lambda text: redact(text, "cluster.txt"),
    "edited": lambda text: re.sub(r"\$ .* ls -lnA .*\n(?:[-t].*\n)*", "# checked\n", text),
    "appended text": lambda text: f"{text}$ uptime\n 10:00:00 up 3 days\n",
}


@pytest.mark.parametrize("change", RESAVED)
@pytest.mark.parametrize("convert", [str, without_markers])
def test_status_tells_resaved_file_from_truncated_file(change, convert, full, run):
    assert run("status", RESAVED[change](convert(full))).stdout.startswith("safe to work")
    assert "is truncated" in run("status", RESAVED[change](convert(before_last_check(full)))).stdout


def test_node_files_do_not_complete_truncated_file(full, run):
    output = f"$ ovnswap-node-files\nhostname: {WORKER}\ndirectory: /etc/origin/ovn\nend of node files\n"
    assert run("status", full + output).stdout.startswith("safe to work")
    assert "cluster file is truncated" in run("status", before_last_check(full)[:-30] + output).stdout


@pytest.mark.parametrize("is_reversed", [False, True])
@pytest.mark.parametrize("is_one_file", [False, True])
def test_newest_collection_must_be_complete(is_reversed, is_one_file, full, run):
    def check(*parts):
        parts = parts[::-1] if is_reversed else parts
        return run(f"check stop {MEMBER}", *(["".join(parts)] if is_one_file else parts))

    cut = full[: full.rindex("Servers:") + 30]
    assert check(full, backdate(cut)).exit_code == ExitCode.OK
    assert check(full, cut).exit_code == ExitCode.OK
    assert "truncated" in check(backdate(full), cut).stderr


def test_collection_that_failed_at_its_start_outdates_earlier_one(full, run):
    assert "truncated" in run(f"check stop {MEMBER}", full + full.partition("\n")[0]).stderr


def test_change_after_replaced_collection_is_still_read(full, run):
    kick = "$ kubectl -n kube-system exec ovn-central-a -- ovn-appctl -t nb.ctl cluster/kick OVN_Northbound 1b9a\n"
    assert "outdated" in run("status", full + backdate(before_last_check(full)) + kick).stdout


def test_file_of_earlier_release_is_refused_if_queries_are_missing(full):
    for text in (without_markers(full), (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text()):
        read_cluster([Text("cluster.txt", text)])
        for command in re.finditer(r"(?m)^\$ ", text):
            with pytest.raises((Refused, BadInput)):
                read_cluster([Text("cluster.txt", text[: command.start()])])


def test_truncated_file_of_outage_gives_diagnosis_and_recovery_plan(tmp_path, run):
    lost = [f"{MEMBER}2", f"{MEMBER}3"]
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, tuple(lost)))
        lab.sleep(20)
        cut = create_fake_kubectl(lab, tmp_path).collect().stdout.removesuffix(END)
    ids = [finding["id"] for finding in json.loads(run("status -o json", cut).stdout)["findings"]]
    assert ids[0] == "truncated-input"
    assert any(name.startswith("majority-") for name in ids), ids
    recover = f"plan recover --gone {lost[0]} --gone {lost[1]}"
    assert "explain truncated-input" in " ".join(run(recover, cut).stderr.split())
    result = run(recover, cut[cut.index("\n") + 1 : cut.rindex("\n$ ") + 1])
    assert result.exit_code == ExitCode.OK, result.output


@pytest.mark.parametrize("options", [(), ("--redact",)])
@pytest.mark.parametrize("shell", [name for name in ("dash", "bash") if shutil.which(name)])
def test_script_writes_no_end_marker_after_ctrl_c(shell, options, kubectl):
    assert kubectl.collect(*options, shell=(shell,)).stdout.endswith(END)
    os.mkfifo(pipe := next(kubectl.path.glob("ovn-central-*")) / "hangs")
    env = {"PATH": f"{kubectl.path / 'bin'}:{os.environ['PATH']}"}
    command = [shell, kubectl.path / "collect.sh", *options]
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
        with pipe.open("w"):  # This returns when the query of the pod has started.
            pipe.unlink()
            os.killpg(process.pid, signal.SIGINT)
        output, _ = process.communicate()
    assert process.returncode != 0
    assert END not in output

"""The offline image's replacements for Kube-OVN's additions to ovsdb-tool, tested on real database files."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from ci.kind import release_rules
from ci.pinned import V1_17_6
from fake_kube.profile import kube_ovn_profile
from tests.support.paths import ROOT

TOOL = shutil.which("ovsdb-tool")
pytestmark = [pytest.mark.real_ovsdb, pytest.mark.skipif(TOOL is None, reason="needs ovsdb-tool")]

IMAGE = ROOT / "ci" / "kind" / "image"
CID, SID = "c1c1c1c1-0000-4000-8000-000000000001", "5a5a5a5a-0000-4000-8000-000000000002"
LOCAL, REMOTE = "tcp:127.0.0.1:1", "tcp:127.0.0.1:2"
PARTIAL_RECORD = b"OVSDB CLUSTER 11 " + b"0" * 40 + b'\n{"term"'


def run(directory: Path, script: str) -> subprocess.CompletedProcess[str]:
    """Run ``script`` with the functions of ``raft-files.sh``, and with the image's tool as the command ``patched``."""
    prelude = '. ./raft-files.sh; patched() { bash patched-ovsdb-tool.sh "$@"; }\n'
    return subprocess.run(["bash", "-c", prelude + script], cwd=directory, capture_output=True, text=True, check=False)


@pytest.fixture
def database(tmp_path: Path) -> Path:
    """Return the file ``db`` of a new cluster, in a directory that also has the image's scripts."""
    for name in ("raft-files.sh", "patched-ovsdb-tool.sh"):
        text = (IMAGE / name).read_text().replace("/kube-ovn/", "./").replace("/usr/bin/ovsdb-tool", str(TOOL))
        (tmp_path / name).write_text(text)
    rules = release_rules.variables(kube_ovn_profile(V1_17_6.kube_ovn))
    (tmp_path / "profile.sh").write_text(release_rules.format_assignments(rules))
    result = run(tmp_path, f"patched -vconsole:off create-cluster db {IMAGE}/local-config.ovsschema {LOCAL}")
    assert result.returncode == 0, result.stderr
    return tmp_path / "db"


def test_create_cluster_uses_election_timer_of_kube_ovn(database: Path) -> None:
    assert b'"election_timer":5000' in database.read_bytes()


@pytest.mark.parametrize(
    ("tail", "expected"),
    [
        (bytes(4096), True),
        (bytes(1), True),
        (b"", False),
        (bytes(9) + b"x", False),
        (PARTIAL_RECORD + bytes(99), False),
    ],
    ids=["zeros", "one zero", "no tail", "zeros and data", "partial record and zeros"],
)
def test_has_zero_tail_accepts_only_zeros_and_keeps_file(database: Path, tail: bytes, expected: bool) -> None:
    content = database.read_bytes() + tail
    database.write_bytes(content)
    assert (run(database.parent, "has_zero_tail db").returncode == 0) is expected
    assert database.read_bytes() == content


@pytest.mark.parametrize("command", ["has_zero_tail db", "patched fix-cluster db"])
def test_wrong_checksum_before_tail_is_rejected(database: Path, command: str) -> None:
    database.write_bytes(database.read_bytes().replace(b"Local_Config", b"Other_Config") + bytes(99))
    assert run(database.parent, command).returncode == 1


@pytest.mark.parametrize("tail", [bytes(4096), PARTIAL_RECORD, PARTIAL_RECORD + b":1}"], ids=["zeros", "cut", "no LF"])
def test_fix_cluster_removes_unreadable_end(database: Path, tail: bytes) -> None:
    intact = database.read_bytes()
    database.write_bytes(intact + tail)
    assert run(database.parent, "patched check-cluster db").returncode == 1
    assert run(database.parent, "patched fix-cluster db").returncode == 0
    assert database.read_bytes() == intact


@pytest.mark.parametrize(
    "arguments", ["rejoin-cluster new hdr", f"--cid {CID} --sid {SID} join-cluster new OVN_Northbound"]
)
def test_joining_file_gets_requested_ids(database: Path, arguments: str) -> None:
    script = f"""format_header OVN_Northbound {CID} {SID} >hdr
    patched {arguments} {LOCAL} {REMOTE} && for field in name cid sid; do ovsdb-tool db-$field new; done"""
    assert run(database.parent, script).stdout.split() == ["OVN_Northbound", CID, SID]
    header = json.loads(database.with_name("hdr").read_text())
    assert (header["cluster_id"], header["server_id"]) == (CID, SID)


def test_rejoin_cluster_rejects_header_without_ids(database: Path) -> None:
    result = run(database.parent, f"touch hdr; patched rejoin-cluster new hdr {LOCAL} {REMOTE}")
    assert (result.returncode, "lacks the cluster ID" in result.stderr) == (1, True)
    assert not database.with_name("new").exists()

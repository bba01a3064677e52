"""Test ``python -m ci.upstream.scripts`` on real servers, with a repository of small scripts of our own."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from ci.upstream.checkout import Checkout
from ci.upstream.scripts import __main__
from ci.upstream.scripts.pod import PROGRAMS
from ci.upstream.scripts.record import Record
from ci.upstream.scripts.states import ProbeState, StartState
from tests.support.git_project import needs_git

pytestmark = needs_git
needs_sandbox = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, PROGRAMS)), reason="needs root, OVN and bubblewrap"
)

START_SCRIPT = """set -e
nb=/etc/ovn/ovnnb_db
ovsdb-tool fix-cluster /etc/ovn/ovnsb_db.db || exit 3
mv $nb.db $nb.db.old
ovsdb-tool rejoin-cluster $nb.db $nb.hdr "tcp:[$POD_IP]:6643" "tcp:[${NODE_IPS#*,}]:6643"
/kube-ovn/kube-ovn-leader-checker
"""
PROBE = "ovn-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound | grep 'Role: leader'"
STARTS = {
    "files=garbage,late-gap headers=foreign,none nodes=self,follower": (
        "serving; joining foreign cluster with old ID through follower + archive + header; shortened"
    ),
    "files=missing,early-gap headers=none,none nodes=self,follower": "exit 3; missing; kept",
}
PROBES = {"servers=leader,leader files=intact,intact": True, "servers=candidate,leader files=intact,intact": False}
LEADER_CHECKER = "pkg/ovn_leader_checker/ovn.go"


def commit(repository: Path, files: dict[str, str], *tags: str) -> None:
    for name, content in files.items():
        (repository / name).parent.mkdir(parents=True, exist_ok=True)
        (repository / name).write_text(content, encoding="utf-8")
    git = ["git", "-C", str(repository), "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for arguments in (["init", "-b", "master"], ["add", "."], ["commit", "-m", "test"], *(["tag", t] for t in tags)):
        subprocess.run([*git, *arguments], capture_output=True, check=True)


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(__main__, "RECORD_PATH", tmp_path / "record.json")
    monkeypatch.setattr(__main__, "list_start_states", lambda: [StartState.parse(text) for text in STARTS])
    monkeypatch.setattr(__main__, "list_probe_states", lambda: [ProbeState.parse(text) for text in PROBES])
    files = {"dist/images/start-db.sh": START_SCRIPT, "dist/images/ovn-healthcheck.sh": PROBE, LEADER_CHECKER: "old"}
    commit(tmp_path / "clone", files, "v1.14.0", "v1.17.6")
    return tmp_path / "clone"


@needs_sandbox
@pytest.mark.real_ovsdb
def test_command_records_real_outcomes_and_fails_if_model_disagrees(repository: Path) -> None:
    assert __main__.main([str(repository), "--record"]) == 1
    record = Record.read(__main__.RECORD_PATH)
    (observation,) = record.observations.values()
    assert list(record.scripts) == ["v1.14.0", "v1.17.6", "master"]
    assert {str(state): str(outcome) for state, outcome in observation.starts.items()} == STARTS
    assert {str(state): result for state, result in observation.probes.items()} == PROBES


@needs_sandbox
@pytest.mark.real_ovsdb
def test_command_fails_if_new_tag_has_unknown_leader_checker(
    repository: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(__main__, "list_disagreements", lambda observation, profile: [])
    assert __main__.main([str(repository), "--record"]) == 0
    commit(repository, {LEADER_CHECKER: "new"}, "v1.17.99")
    assert __main__.main([str(repository), "--record", "v1.17.99", "master"]) == 1
    (change,) = (line for line in capsys.readouterr().out.splitlines() if LEADER_CHECKER in line)
    assert change.startswith("v1.17.99 ")


@needs_sandbox
@pytest.mark.real_ovsdb
def test_command_records_nothing_if_script_cannot_run(repository: Path) -> None:
    commit(repository, {"dist/images/start-db.sh": "missing-program || exit 1"})
    with pytest.raises(RuntimeError, match="missing-program"):
        __main__.main([str(repository), "--record", "master"])
    assert not __main__.RECORD_PATH.exists()


def test_command_rejects_directory_without_tags_and_unknown_revision(repository: Path, tmp_path: Path) -> None:
    for arguments in ([str(tmp_path / "missing")], [str(repository), "v1.13.0"]):
        with pytest.raises(SystemExit, match="2"):
            __main__.main(arguments)


def test_newest_releases_include_new_patches_and_branches(repository: Path) -> None:
    commit(repository, {"README": ""}, "v1.13.99", "v1.14.100", "v1.17.10", "v1.18.0")
    assert Checkout(repository).list_newest_releases() == ["v1.14.100", "v1.17.10", "v1.18.0"]

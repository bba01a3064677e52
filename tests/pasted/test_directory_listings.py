"""Tests for reading the output of the real GNU and BusyBox ``ls``."""

import json
import re

import pytest

from harness.cluster import DATABASES, Database
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.pasted.real_listings import RECORDING, SIZES, UNKNOWN_UNIT, generate_listings

PODS = """$ kubectl -n kube-system get pod -o wide
NAME                     READY   STATUS             RESTARTS   AGE   IP          NODE
ovn-central-5d4b8-k2x7p  0/1     CrashLoopBackOff   7          9d    192.0.2.11  alpha
"""
LIST = "ssh alpha ls -l /etc/origin/ovn"
ENTRY = "-rw-r----- 1 ovn ovn 5120 Mar  2 09:06 ovnnb_db.db"


def read(command: str, output: str) -> KnownCluster:
    return read_cluster([Text("input", f"{PODS}$ {command}\n{output}")])


def check_listings(listings: dict[str, str]) -> None:
    assert any("月" in output for output in listings.values()), "the locales had no effect"
    for command, output in listings.items():
        cluster = read(f"ssh alpha {command} /etc/origin/ovn", output)
        assert (cluster.files["alpha"].names, cluster.view.remarks) == (tuple(sorted(SIZES)), ()), command
        skipped = [database.file for database in DATABASES if command.endswith(UNKNOWN_UNIT)]
        assert [line.text.split()[-1] for line in cluster.unread] == skipped, command
        tolerance = 0.06 if re.search(r"-lh|--si|MB", command) else 0
        has_sizes = not command.endswith((UNKNOWN_UNIT, "-C", "-m"))
        for database in DATABASES:
            expected = pytest.approx(SIZES[database.file], rel=tolerance) if has_sizes else None
            assert cluster.view.file_bytes(database) == expected, command


@pytest.mark.slow
def test_recorded_listings_give_same_names_and_sizes() -> None:
    check_listings(json.loads(RECORDING.read_text("utf-8")))


@pytest.mark.needs_system
def test_listings_of_installed_programs_give_same_names_and_sizes(tmp_path) -> None:
    check_listings(generate_listings(tmp_path, ("zh_CN", "fr_FR")))


@pytest.mark.parametrize(
    ("command", "line"),
    [
        (LIST, "-????????? ? ? ? ?            ? ovnnb_db.db"),
        (LIST, ENTRY.replace("ovn ovn", "ovn domain users")),
        (LIST, ENTRY.removesuffix(" ovnnb_db.db")),
        (LIST, "lrwxrwxrwx 1 ovn ovn 11 Mar  2 09:06 ovnnb_db.db -> /data/nb.db"),
        (LIST, "ls: 无法打开目录 '/etc/origin/ovn': 权限不够"),
        (LIST, "sudo: a password is required"),
        (f"{LIST} | grep nb", ENTRY),
        ("ls -l /etc/origin/ovn", ENTRY),
    ],
)
def test_line_that_was_not_read_is_named(command: str, line: str) -> None:
    cluster = read(command, f"{line}\n")
    assert [item.line for item in cluster.unread] == [5]
    assert cluster.view.file_bytes(Database.NB) is None

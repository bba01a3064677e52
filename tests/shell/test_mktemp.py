"""The lab's mktemp creates its file where the real program does."""

import asyncio
import re
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, create_cluster
from harness.emulator.clock import LabClock
from harness.emulator.nodes.containers import Containers
from harness.shell.interpreter import Input, Streams


def run_on_node(script, *arguments):
    """Return the exit code and the output of ``script`` on the first node of a new lab."""
    output = bytearray()
    with closing(create_cluster("sim", ClusterSpec(members=1, versions=V1_16_2))) as cluster:
        containers = Containers(cluster, LabClock(cluster))
        shell = containers.node_shell(cluster.spec.node_names()[0])
        streams = Streams(output.extend, bytearray().extend, Input())
        code = asyncio.run(containers.run(shell, ["sh", "-c", script, "sh", *arguments], streams))
    return code, output.decode().strip()


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", r"/base/tmp\.\w{10}"),
        ("-d $PWD/sub/old.XXXX", r"/base/sub/old\.\w{4}"),
        ("XaXXX.db", r"Xa\w{3}\.db"),
        ("-p sub", r"sub/tmp\.\w{10}"),
        ("--tmpdir=sub --suffix=.gz nbXXX", r"sub/nb\w{3}\.gz"),
        ("-t nb.XXX", r"/base/nb\.\w{3}"),
        ("nb.XX", ""),
        ("-d missing/XXX", ""),
        ("aXXX bXXX", ""),
    ],
)
def test_path_matches_that_of_real_program(tmp_path, arguments, expected):
    script = f'mkdir -p "$1/sub"; cd "$1"; export TMPDIR="$1"; f=$(mktemp {arguments}) && [ -e "$f" ] && echo "$f"'
    real = subprocess.run(["sh", "-c", script, "sh", tmp_path], capture_output=True, text=True, check=False)
    code, path = run_on_node(script, "/base")

    assert re.fullmatch(expected, real.stdout.strip().replace(str(tmp_path), "/base"))
    assert re.fullmatch(expected, path)
    assert code == real.returncode


@pytest.mark.parametrize(("parent", "expected"), [("/var/backups", "ovnnb_db.db"), ("/etc/origin/ovn", "")])
def test_copy_survives_only_outside_deleted_directory(parent, expected):
    script = 'd=$(mktemp -d "$1/old.XXXXXX"); cp /etc/origin/ovn/ovnnb_db.db "$d"; rm -rf /etc/origin/ovn; ls "$d"'

    assert run_on_node(script, parent)[1] == expected


def test_existing_file_is_not_reused():
    assert run_on_node('a=$(mktemp); b=$(mktemp); rm "$a"; echo kept >"$b"; c=$(mktemp); cat "$b"') == (0, "kept")

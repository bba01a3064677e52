"""Tests for the options of cp, install and find in the lab's shell."""

from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.runbooks.execution.result import INTERPRETED
from harness.runbooks.execution.script_run import run_script


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("cp d e 2>/dev/null; echo $?; [ -e e ] || echo missing", "1 missing"),
        ("cp -r d e; ls e", "a b"),
        ("install -m 640 -t /var/tmp d/a d/b; ls /var/tmp", "a b"),
        ("install -d -m 750 e; install -D d/a e/f/g; ls e/f", "g"),
        (r"find d -type f -exec mv {} {}.old \; ; ls d", "a.old b.old"),
        ("find d -type f -exec echo all {} +", "all d/a d/b"),
        ("mkdir -m 700 e; ls -d e 700 2>/dev/null", "e"),
        ("echo x | gzip >e.gz; gunzip -c e.gz; gunzip -k e.gz; ls e*", "x e e.gz"),
        ("seq 40 | base64 -w 0 | wc -l", "0"),
        ("A=1; export A; env -u A sh -c 'echo ${A-unset}'", "unset"),
        ("bash -o errexit -c 'false; echo continued'; echo $?", "1"),
        ("date -Iseconds | cut -c 11,20-", "T+00:00"),
    ],
)
def test_file_tool_behaves_like_coreutils(tmp_path: Path, command: str, expected: str) -> None:
    (tmp_path / "files.sh").write_text(f"cd /tmp; mkdir d; touch d/a d/b\n{command}\n", encoding="utf-8")
    assert (
        run_script(tmp_path / "files.sh", ClusterSpec(versions=V1_17_6), execution_method=INTERPRETED).output.split()
        == expected.split()
    )

"""Tests that the lab's tar behaves like GNU tar, and that it has the real effect on a node's database files."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures import steps
from harness.runbooks.execution.result import INTERPRETED, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.shell.execution import interpret, run_in_bash

pytestmark = pytest.mark.slow

needs_tar = pytest.mark.skipif(
    not all(map(shutil.which, ("bash", "tar", "gzip", "bzip2", "xz"))), reason="needs GNU tar, gzip, bzip2 and xz"
)

NODE = "kube-ovn-control-plane3"
FILES = "mkdir -p etc/ovn/sub out; echo nb >etc/ovn/nb.db; echo sb >etc/ovn/sb.db; echo log >etc/ovn/sub/x.log\n"
COMMANDS = """
tar czf a.tgz -C etc ovn; tar tzf a.tgz | sort
tar cfz a.tgz etc/ovn/; tar tf a.tgz | sort
tar -czvf a.tgz -C etc/ovn . | sort; tar -tf a.tgz | sort
tar -C etc -C ovn -cf a.tar nb.db sb.db; tar -tvf a.tar | awk '{print $3, $6}'
tar cf a.tar -C etc/ovn nb.db -C sub x.log; tar tf a.tar
tar --create --gzip --file=a.tgz --directory etc ovn; tar --list --file a.tgz ovn/sub | sort
tar cjpf a.tbz etc; tar tjf a.tbz | sort; tar tzf a.tbz
tar cJf a.txz --numeric-owner etc; tar tf a.txz | sort
tar caf a.tar.gz etc; gzip -t a.tar.gz; echo $?; gunzip -t a.tar.gz; echo $?; tar cf b.tar etc; gzip -t b.tar
tar czf a.tgz --exclude='*.log' --exclude sb.db etc; tar tf a.tgz | sort
tar czf a.tgz --exclude=ovn/sub etc; tar tf a.tgz | sort
tar czf - etc/ovn/*.db >a.tgz; tar tzf - <a.tgz; tar t <a.tgz
tar czf a.tgz etc/ovn/nb.db missing; echo $?; tar tf a.tgz
tar czf a.tgz etc; tar tf a.tgz etc/missing
tar czf a.tgz etc; head -c 40 a.tgz >b.tgz; gzip -t b.tgz; echo $?; tar tzf b.tgz >/dev/null
tar czf missing/a.tgz etc
tar cf /dev/null etc
tar czf a.tgz
tar tzf missing.tgz
seq 500 >text; tar tf text
cd out; tar cf ../a.tar ../etc/ovn/nb.db; tar tf ../a.tar
tar czf a.tgz -C etc ovn; tar xzvf a.tgz -C out | sort; cat out/ovn/nb.db
tar czf a.tgz etc; tar xf a.tgz -C out --strip-components=2 etc/ovn/sb.db
tar czf a.tgz etc; tar xOf a.tgz etc/ovn/sb.db; tar xf a.tgz -C missing
tar cf a.tar etc; echo new >etc/ovn/nb.db; tar xf a.tar; cat etc/ovn/nb.db
tar cf - etc/ovn | tar -xmf - -C out
tar czf a.tgz --remove-files -C etc ovn; tar tf a.tgz | sort
tar czf a.tgz etc/ovn/nb.db --remove-files
""".strip().splitlines()


@needs_tar
@pytest.mark.parametrize("command", COMMANDS)
def test_tar_matches_gnu_tar(command: str, tmp_path: Path) -> None:
    script = f"{FILES}({command})\necho exit $?; find etc out | sort"
    assert interpret(script) == run_in_bash(script, tmp_path)


@needs_tar
def test_gnu_tar_reads_archive_of_lab(tmp_path: Path) -> None:
    encoded = interpret(f"{FILES}tar czf - -C etc ovn | base64").output
    subprocess.run("base64 -d | tar xzf -", shell=True, input=encoded, text=True, cwd=tmp_path, check=True, timeout=60)
    assert sorted(os.listdir(tmp_path / "ovn")) == ["nb.db", "sb.db", "sub"]
    assert (tmp_path / "ovn/nb.db").read_text() == "nb\n"


@pytest.mark.parametrize(
    "command",
    [
        *("tar rf a.tar etc", "tar cf a.tar -T list", "tar cf a.tar etc -C out", "tar --zstd -cf a.tar etc"),
        *("tar cf a.tar --remove-files --exclude nb.db etc", "tar cf etc/a.tar --remove-files etc"),
        *("tar xf missing.tar", "tar cf a.tar etc; tar xkf a.tar"),
    ],
)
def test_other_forms_of_tar_are_unsupported(command: str) -> None:
    assert interpret(FILES + command).unsupported


def run_on_lab(tmp_path: Path, commands: str, node: str = "") -> ScriptRun:
    (path := tmp_path / "archive.sh").write_text(f"#!/bin/bash\nset -e\n{commands}\n")
    return run_script(path, ClusterSpec(versions=V1_17_6), execution_method=INTERPRETED, node=node)


def test_archive_of_database_directory_does_no_harm(tmp_path: Path) -> None:
    archive = f"ssh {NODE} sudo tar czf /var/backups/ovn.tgz -C /etc/origin ovn"
    run = run_on_lab(tmp_path, f"{archive}\nssh {NODE} tar tzf /var/backups/ovn.tgz")
    assert (run.code, run.refused, run.failures) == (0, (), ())
    assert {"ovn/ovnnb_db.db", "ovn/ovnsb_db.db"} <= set(run.output.split())


def test_remove_files_deletes_database_files(tmp_path: Path) -> None:
    run = run_on_lab(tmp_path, f"ssh {NODE} tar czf /tmp/ovn.tgz --remove-files -C /etc/origin ovn")
    removed = [(step.node, step.file) for _, step in run.made if isinstance(step, steps.RemoveFile)]
    assert removed == [(NODE, "ovnnb_db.db"), (NODE, "ovnsb_db.db")]


def test_extraction_restores_database_file(tmp_path: Path) -> None:
    database = "/etc/origin/ovn/ovnnb_db.db"
    commands = f"tar czf /tmp/nb.tgz {database}; rm {database}; tar xf /tmp/nb.tgz -C /; ovsdb-tool db-name {database}"
    run = run_on_lab(tmp_path, f"ssh {NODE} '{commands}'")
    assert (run.code, run.output.split()) == (0, ["OVN_Northbound"])


@pytest.mark.parametrize(
    "command",
    [
        "tar czf /tmp/ovn.tgz --remove-files /etc/origin/ovn",
        f"ssh {NODE} tar czf /tmp/ovn.tgz --remove-files --zstd /etc/origin/ovn",
        f"ssh {NODE} tar xzf /var/backups/nightly.tgz -C /etc/origin",
    ],
)
def test_unsupported_tar_that_changes_files_is_never_skipped(command: str, tmp_path: Path) -> None:
    run = run_on_lab(tmp_path, command, node=NODE)
    assert any(refused.changes and refused.what.startswith("tar ") for refused in run.refused)

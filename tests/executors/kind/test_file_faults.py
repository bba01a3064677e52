"""Tests for the faults that change database files on kind nodes. A fake Docker runs the node's commands locally."""

import subprocess
from pathlib import Path

import pytest

from harness.cluster.faults import Fault, FaultKind
from harness.executors.kind import faults

HEADER = b"OVSDB CLUSTER 3 aa\n{}\n"
LOG = HEADER + b'OVSDB CLUSTER 11 bb\n{"term":1}\n'


class Node:
    """A node whose pod records each script, together with the size that the nb file has at that time."""

    def __init__(self, directory: Path) -> None:
        self.nb, self.sb = directory / "ovnnb_db.db", directory / "ovnsb_db.db"
        self.has_pod = True
        self.pod_scripts: list[tuple[str, int]] = []
        self._injector = faults.KindFaults(str(directory), str, self._run_in_pod)

    def inject(self, kind: FaultKind) -> bool:
        assert kind in faults.SUPPORTED_FAULTS
        return self._injector.inject(Fault(kind, ("a",)))

    def _run_in_pod(self, _node: str, script: str) -> bool:
        self.pod_scripts.append((script, self.nb.stat().st_size))
        return self.has_pod


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    def docker(*command: str) -> subprocess.CompletedProcess[str]:
        assert command[:2] == ("exec", "a")
        return subprocess.run(command[2:], capture_output=True, text=True, check=False)

    monkeypatch.setattr(faults, "docker", docker)
    return Node(tmp_path)


@pytest.mark.parametrize("kind", [FaultKind.NB_TRUNCATED, FaultKind.SB_TRUNCATED])
def test_truncation_replaces_one_file_and_spares_open_copy(node: Node, kind: FaultKind) -> None:
    cut, other = (node.nb, node.sb) if kind is FaultKind.NB_TRUNCATED else (node.sb, node.nb)
    cut.write_bytes(LOG)
    other.write_bytes(LOG)
    with cut.open("rb") as open_copy:
        assert node.inject(kind)
        assert open_copy.read() == LOG
    assert (cut.read_bytes(), other.read_bytes()) == (LOG[:-7], LOG)


def test_truncation_has_no_effect_without_record_after_header(node: Node) -> None:
    node.nb.write_bytes(HEADER)
    assert not node.inject(FaultKind.NB_TRUNCATED)
    assert not node.inject(FaultKind.SB_TRUNCATED)
    assert (node.nb.read_bytes(), node.sb.exists()) == (HEADER, False)


def test_zero_tail_changes_files_between_kill_and_restart(node: Node) -> None:
    node.nb.write_bytes(LOG)
    node.sb.write_bytes(LOG)
    assert node.inject(FaultKind.ZERO_TAIL)
    assert node.nb.read_bytes() == node.sb.read_bytes() == LOG + bytes(4096)
    assert node.pod_scripts == [(faults.KILL_SERVERS_SCRIPT, len(LOG)), ("kill 1", len(LOG) + 4096)]


def test_zero_tail_needs_file_but_no_pod(node: Node) -> None:
    node.has_pod = False
    assert not node.inject(FaultKind.ZERO_TAIL)
    node.nb.write_bytes(LOG)
    assert node.inject(FaultKind.ZERO_TAIL)
    assert (node.nb.read_bytes(), node.sb.exists()) == (LOG + bytes(4096), False)

"""The lab's gzip and tar stop decompressing at the size limit."""

import base64
import io
import tarfile

import pytest

from harness.shell import compression
from tests.support.shell.execution import ShellResult, interpret

LIMIT = 1 << 20
COMMANDS = [
    ("gzip", "gunzip a.gz"),
    ("gzip", "gunzip -t a.gz"),
    ("gzip", "gzip -dc a.gz >/dev/null"),
    ("gzip", "tar xzf a.gz"),
    ("bzip2", "tar tf a.gz"),
    ("xz", "tar xJf a.gz"),
]


@pytest.fixture(autouse=True)
def low_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(compression, "MAX_FILE_TREE_BYTES", LIMIT)


def build_archive(name: str, size: int) -> bytes:
    """Return a compressed archive of one empty file, padded with zeros to ``size`` bytes."""
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        archive.addfile(tarfile.TarInfo("empty"))
    return compression.COMPRESSIONS[name].compress(packed.getvalue().ljust(size, b"\0"))


def run_on(content: bytes, command: str) -> ShellResult:
    return interpret(f"echo {base64.b64encode(content).decode()} | base64 -d >a.gz\n{command}")


@pytest.mark.parametrize(("name", "command"), COMMANDS)
def test_command_reads_data_at_limit(name: str, command: str) -> None:
    assert run_on(build_archive(name, LIMIT), command).code == 0


@pytest.mark.parametrize(("name", "command"), COMMANDS)
def test_command_stops_before_end_of_oversized_data(name: str, command: str) -> None:
    # A command that read to the end would report the missing bytes instead of the limit.
    truncated = build_archive(name, 3 * LIMIT)[:-4]
    assert "larger than 1 MiB" in " ".join(run_on(truncated, command).unsupported)


@pytest.mark.parametrize("command", ["gunzip a.gz", "gunzip -t a.gz", "gzip -dc a.gz"])
def test_command_fails_on_truncated_data(command: str) -> None:
    assert run_on(build_archive("gzip", LIMIT)[:-4], command) == ShellResult(1, "")

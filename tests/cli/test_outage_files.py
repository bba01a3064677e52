"""Tests that ``status`` reads the damaged logs and the attachments of an outage, but no damaged status."""

import io
import shutil
import zipfile

import pytest

from harness.errors import ExitCode
from tests.support.cli import PAGE, error_message, ovnswap

INFO = b"2031-05-04T11:22:33.000Z|00007|reconnect|INFO|tcp:172.18.0.4:6643: connected\n"
ERROR = b"2031-05-04T11:25:00.000Z|00001|ovsdb_log|ERR|ovnnb_db.db: write failed (No space left on device)\n"


@pytest.fixture
def incident(tmp_path):
    for name in ("pods.txt", "nb.txt", "sb.txt"):
        shutil.copy(PAGE / name, tmp_path)
    return tmp_path


def create_document():
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("content.xml", "<p>Timeline</p>")
    return content.getvalue()


def test_status_reads_log_with_nul_bytes_like_intact_log(incident):
    def read_status(log):
        (incident / "ovsdb-server-nb.log").write_bytes(log)
        return ovnswap("status", str(incident)).stdout

    damaged = read_status(INFO[:50] + bytes(4000) + ERROR + bytes(90))
    assert "No space left on device" in damaged
    assert damaged == read_status(INFO[:50] + b"\n" + ERROR)


def test_status_skips_truncated_file_but_not_log(incident):
    (incident / "ovsdb-server-nb.log").write_bytes(INFO)
    (incident / "later.txt").write_text((incident / "nb.txt").read_text()[:300])
    result = ovnswap("status", str(incident))
    assert "later.txt" in result.stderr
    assert "ovsdb-server-nb.log" not in result.stderr
    assert (
        ovnswap("status", str(incident / "later.txt"), str(incident / "ovsdb-server-nb.log")).exit_code
        == ExitCode.USAGE
    )


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("timeline.odt", create_document()),
        ("graph.avif", b"\0\0\0\x1cftypavif\0\0\0\x01\xff"),
        ("Thumbs.db", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(16)),
        ("graph.png", b"\x89PNG\r\n"),
    ],
)
def test_status_lists_attachment_in_directory_as_skipped(incident, name, content):
    (incident / name).write_bytes(content)
    result = ovnswap("status", "--exit-code", str(incident))
    assert result.exit_code == ExitCode.OK, result.output
    assert name in "".join(result.stdout.partition("skipped:")[2].split())
    assert name in "".join(ovnswap("status", "-o", "json", str(incident)).stderr.split())
    assert ovnswap("status", str(incident), str(incident / name)).exit_code == ExitCode.USAGE


@pytest.mark.parametrize("name", ["later.txt", "later", "nb.status"])
@pytest.mark.parametrize(
    "damage",
    [
        lambda text: text.encode("utf-16-le"),
        lambda text: "\u8282\u70b9\n".encode("gbk") + text.encode(),
        lambda text: text[:200].encode() + bytes(4000),
        lambda text: bytes(len(text)),
        lambda text: b"\x01\0\n" + text.encode(),
    ],
    ids=["no byte order mark", "code page", "zeroed end", "zeroed", "control characters"],
)
def test_status_refuses_unreadable_status_in_directory(incident, name, damage):
    (incident / name).write_bytes(damage((incident / "nb.txt").read_text()))
    result = ovnswap("status", str(incident))
    assert (result.exit_code, result.stdout) == (ExitCode.USAGE, "")
    assert name in error_message(result)

"""Read the records in ``tests/data/released``, whose README describes them."""

import hashlib
import tarfile
import tempfile
from contextlib import suppress
from pathlib import Path

from tests.support.paths import RELEASE_RECORDS_DIR, ROOT


def read_archive(path: Path) -> dict[str, bytes]:
    """Return the content of each file in a tar archive, by path."""
    with tarfile.open(path) as archive:
        return {member.name: file.read() for member in archive if (file := archive.extractfile(member))}


def _unpack_archives() -> Path:
    """Unpack each archive into a directory with its name, once for all test processes, and return their parent."""
    archives = sorted(RELEASE_RECORDS_DIR.glob("*.tar.xz"))
    digest = hashlib.sha256(b"".join(path.name.encode() + path.read_bytes() for path in archives)).hexdigest()
    target = ROOT / ".make" / "released" / digest[:12]
    if target.exists():
        return target
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
        unpacked = Path(scratch, "files")
        for archive in archives:
            for name, content in read_archive(archive).items():
                path = unpacked / archive.name.removesuffix(".tar.xz") / name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
        with suppress(OSError):  # Another process has finished first.
            unpacked.rename(target)
    assert target.is_dir(), f"could not unpack {RELEASE_RECORDS_DIR} into {target}"
    return target


RELEASED_DIR = _unpack_archives()
"""The unpacked files. Tests need them during collection, so this cannot be a fixture. Do not change them."""

"""Write files so that a failure, such as a full disk, leaves either the old content or the complete new content.

Every function raises OSError with the name of the file that the caller asked for.
"""

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

PRIVATE_MODE = 0o600


def encode_output(content: str | bytes) -> bytes:
    r"""Encode text as UTF-8. A file name's invalid bytes become escapes such as ``\udce9``, which JSON reads back."""
    return content.encode(errors="backslashreplace") if isinstance(content, str) else content


@contextmanager
def naming_file(path: Path) -> Iterator[None]:
    """Name ``path`` in an OSError. A failed write names no file, and the name of a temporary file is of no use."""
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, error.strerror or str(error), str(path)) from None


def write_atomically(path: Path, content: str | bytes, *, mode: int | None = PRIVATE_MODE) -> None:
    """Replace ``path`` with a new file. If ``mode`` is None, the umask decides the permissions."""
    temporary = path.with_name(f".ovnswap-{os.urandom(8).hex()}")
    with naming_file(path):
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666 if mode is None else mode)
        try:
            with open(descriptor, "wb") as file:
                file.write(encode_output(content))
                file.flush()
                os.fsync(descriptor)
                if mode is not None:
                    os.fchmod(descriptor, mode)
            os.replace(temporary, path)
        except BaseException:
            temporary.unlink(missing_ok=True)
            raise


def write_private(path: Path, content: str | bytes) -> None:
    """Write a file that only its owner can read, and create its directory if needed."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomically(path, content)


def write_user_file(path: Path, content: str | bytes, *, is_private: bool = False) -> None:
    """Write a file that the user named. An existing file keeps its links, owner and permissions."""
    target = Path(os.path.realpath(path))
    with naming_file(path):
        try:
            status = path.stat()
        except FileNotFoundError:
            write_atomically(target, content, mode=PRIVATE_MODE if is_private else None)
            return
        if not stat.S_ISREG(status.st_mode):
            path.write_bytes(encode_output(content))
            return
        if _can_replace(path, status):
            try:
                write_atomically(target, content, mode=stat.S_IMODE(status.st_mode))
            except OSError as error:
                # The directory may be read-only, or the file may be mounted into a container.
                if error.errno not in (errno.EACCES, errno.EPERM, errno.EROFS, errno.EBUSY):
                    raise
            else:
                return
        _overwrite(path, encode_output(content), status.st_size)


def append_text(path: Path, content: str | bytes) -> None:
    """Append all of ``content`` to ``path``, or none of it."""
    with naming_file(path), path.open("ab", buffering=0) as file:
        size, unwritten = os.fstat(file.fileno()).st_size, memoryview(encode_output(content))
        try:
            while unwritten:
                unwritten = unwritten[file.write(unwritten) :]
        except OSError:
            with suppress(OSError):  # A pipe or device cannot be truncated.
                file.truncate(size)
            raise


def _can_replace(path: Path, status: os.stat_result) -> bool:
    """Return whether a new file can take the place of ``path`` without any difference other than its content."""
    # /dev/stdout can lead to a regular file, to which the shell would keep writing after it was replaced.
    is_descriptor = path.absolute().parent in (Path("/dev"), Path("/dev/fd"), Path("/proc/self/fd"))
    is_own = (status.st_uid, status.st_gid) == (os.geteuid(), os.getegid())
    return not is_descriptor and is_own and status.st_nlink == 1 and os.access(path, os.W_OK)


def _overwrite(path: Path, data: bytes, old_size: int) -> None:
    """Write ``data`` in place. The part that needs more disk space comes first, so that its failure loses nothing."""
    append_text(path, data[old_size:])
    with path.open("r+b") as file:
        file.write(data[:old_size])
        file.truncate(len(data))

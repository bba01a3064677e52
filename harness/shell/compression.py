"""The compression formats of the lab's gzip and tar, and decompression within the size limit of a simulated machine."""

import bz2
import gzip
import io
import lzma
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from harness.shell.filesystem import MAX_FILE_TREE_BYTES
from harness.shell.interpreter import TooLong


class Compression(NamedTuple):
    magic: bytes
    suffixes: tuple[str, ...]
    compress: Callable[[bytes], bytes]
    open: Callable[[io.BytesIO], io.BufferedIOBase]

    def decompress(self, content: bytes) -> bytes:
        """Return the original data. Raise :class:`TooLong` as soon as it is too large for a simulated machine."""
        with self.open(io.BytesIO(content)) as stream:
            data = stream.read(MAX_FILE_TREE_BYTES + 1)
        if len(data) > MAX_FILE_TREE_BYTES:
            raise TooLong(f"the decompressed data is larger than {MAX_FILE_TREE_BYTES >> 20} MiB")
        return data


GZIP = Compression(b"\x1f\x8b", (".gz", ".tgz"), partial(gzip.compress, mtime=0), gzip.open)
COMPRESSIONS = {
    "gzip": GZIP,
    "bzip2": Compression(b"BZh", (".bz2", ".tbz", ".tbz2"), bz2.compress, bz2.open),
    "xz": Compression(b"\xfd7zXZ", (".xz", ".txz"), partial(lzma.compress, preset=0), lzma.open),
}

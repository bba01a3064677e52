"""Add and remove the checksum of node-files.sh, without using the reader's code."""

import hashlib
import re


def add_checksum(output: str) -> str:
    """Return the ``output`` for one node with the checksum of its current content."""
    heading, *body, _ = output.splitlines()
    covered = "".join(f"{line.strip()}\n" for line in body if not line.startswith("log:"))
    checksum = hashlib.sha256(covered.encode()).hexdigest()[:16]
    return "\n".join([heading, *body, f"end of node files, checksum {checksum}\n"])


def remove_checksums(text: str) -> str:
    """Return ``text`` as the script of ovnswap 0.4 would have printed it."""
    return re.sub(r"(?<=end of node files),.*", "", text)

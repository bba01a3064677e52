"""The sources of a node's list of database files, which differ in what they prove."""

from __future__ import annotations

from enum import Enum


class FileSource(Enum):
    """The origin of a :class:`harness.cluster.NodeFiles`.

    ``VERIFIED``: an executor, or output of node-files.sh whose checksum matches. The list is complete.
    ``UNCHECKED``: consistent output of node-files.sh that has no checksum.
    ``LISTING``: the output of ``ls``. It shows that a file exists, but a lost line would go unnoticed.
    """

    VERIFIED = "verified"
    UNCHECKED = "unchecked"
    LISTING = "listing"

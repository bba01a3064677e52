"""Decode users' files and standard input. A file is UTF-8, unless its byte order mark selects UTF-16.

No encoding is guessed and no byte is replaced, because a misread name or a dropped line can change a verdict. The
output of remote programs does not pass through this module.
"""

from __future__ import annotations

import re

import webencodings

from harness.errors import BadInput

_SAVE_AS_UTF8 = "save the file as UTF-8; if it is an archive, extract it (tar xf, gunzip, unzip)"
_REPAIR_UTF16 = "delete any unreadable text, save the file as UTF-8, and then add that text again"
_ASCII_WORDS = re.compile(rb"[a-z]{3} [ -~\r\n]{8}")
"""Matches words in UTF-8. In UTF-16, each of these characters would have a zero byte next to it."""

_COLLECTION = re.compile(rb"(?ms)^# ovnswap cluster file, version .*?(?:^# end of ovnswap cluster file|\Z)")
_QUOTED_OUTPUT = re.compile(
    rb"(?m)^(?:log: |error: |ovsdb-tool: |\d{4}-\d\d-\d\dT[\d:.]+Z\||from \S+ to \S+ port |[-a-z][-rwxsStT]{9}).*"
)
"""Matches a line in which collect.sh quotes a log, an error message or a directory entry."""


class UndecodableFile(BadInput):
    """A file is not valid text in a supported encoding."""


def decode_text(data: bytes, name: str) -> str:
    """Return the text of the file ``name``, without its byte order mark. Raise :class:`UndecodableFile`."""
    return _decode(data, name)[0]


def decode_utf8(data: bytes, name: str) -> str:
    """Return the text of a file that another program reads, such as bash or Helm. Raise :class:`UndecodableFile`.

    The lab must pass on the same bytes, so the byte order mark of UTF-8 is kept, and UTF-16 is rejected.
    """
    if _decode(data, name)[1] != "utf-8":
        why = "bash, Helm and other tools expect UTF-8"
        raise UndecodableFile(f"{name}:1: the file is encoded as UTF-16", why=why, todo="save the file as UTF-8")
    return data.decode()


def preview_text(data: bytes) -> str:
    """Return approximate text for classifying or searching a file that may be binary or incomplete.

    Never parse, run or save the result.
    """
    text: str = webencodings.decode(data, "utf-8", errors="replace")[0]
    return text


def sanitize_quoted_output(data: bytes) -> bytes:
    """Return ``data`` with valid text in the lines where a cluster file quotes a remote program.

    collect.sh copies such output as it is, and shortens it to a number of bytes, which can split a character. The file
    must open anyway. All other lines are left for :func:`decode_text` to check.
    """
    if data.isascii() and b"\0" not in data:
        return data

    def sanitize(line: re.Match[bytes]) -> bytes:
        return line[0].decode(errors="replace").replace("\0", "").encode()

    return _COLLECTION.sub(lambda collection: _QUOTED_OUTPUT.sub(sanitize, collection[0]), data)


def _decode(data: bytes, name: str) -> tuple[str, str]:
    """Return the text of a file and the name of its encoding."""
    try:
        text, encoding = webencodings.decode(data, "utf-8", errors="strict")
    except UnicodeDecodeError as error:
        raise _describe_invalid_byte(error, len(data), name) from None
    # UTF-16 without a byte order mark is often valid UTF-8, but then it is full of NUL characters.
    if (position := text.find("\0")) >= 0:
        line = text.count("\n", 0, position) + 1
        why = "it may be a binary file, UTF-32, or UTF-16 without a byte order mark"
        raise UndecodableFile(f"{name}:{line}: invalid NUL character", why=why, todo=_SAVE_AS_UTF8)
    if encoding.name != "utf-8":
        _reject_appended_utf8(text, encoding.name, name)
    return text, encoding.name


def _describe_invalid_byte(error: UnicodeDecodeError, size: int, name: str) -> UndecodableFile:
    line = error.object[: error.start].decode(error.encoding).count("\n") + 1
    offset = size - len(error.object) + error.start  # The decoder did not receive the byte order mark.
    if error.encoding == "utf-8":
        why = "it may be a binary file, UTF-16 without a byte order mark, or use a code page such as Windows-1252"
        return UndecodableFile(f"{name}:{line}: invalid UTF-8 at byte {offset}", why=why, todo=_SAVE_AS_UTF8)
    why = "the file is truncated, or text in another encoding was appended"
    return UndecodableFile(f"{name}:{line}: invalid UTF-16 at byte {offset}", why=why, todo=_REPAIR_UTF16)


def _reject_appended_utf8(text: str, encoding: str, name: str) -> None:
    """Raise :class:`UndecodableFile` if a UTF-16 file contains UTF-8, which ``>>`` appends in a Unix shell.

    The decoder accepts such text, because it reads each pair of bytes as one character above U+00FF. At the end of a
    file, the last character therefore always reveals it. Elsewhere, only its words distinguish it from Chinese text.
    """
    lines = text.split("\n")
    for number, line in enumerate(lines, 1):
        has_unreadable_end = number == len(lines) and line[-1:] > "\xff"
        if has_unreadable_end or _ASCII_WORDS.search(line.encode(encoding)):
            why = "text in another encoding, such as UTF-8, seems to have been appended"
            raise UndecodableFile(f"{name}:{number}: unreadable text in a UTF-16 file", why=why, todo=_REPAIR_UTF16)

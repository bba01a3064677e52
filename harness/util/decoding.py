"""Decode users' files and standard input. A file is UTF-8, unless its byte order mark selects UTF-16.

No encoding is guessed and no byte is replaced, because a misread name or a dropped line can change a verdict. The
only exception is a line of a log or of a program's error, which an outage often damages.
"""

import re
from codecs import BOM_UTF16_BE, BOM_UTF16_LE

import webencodings

from harness.errors import BadInput

_SAVE_AS_UTF8 = "save the file as UTF-8; if it is an archive, extract it (tar xf, gunzip, unzip)"
_REPLACE_DAMAGED = "if it is damaged, create it again or leave it out"
_REPAIR_UTF16 = "delete any unreadable text, save the file as UTF-8, and then add that text again"
_APPENDED_UTF8 = re.compile(rb"[a-z]{3} [ -~\r\n]{8}|[ -~]{3}[^\0]{0,8}\n\Z")
"""Matches words, or the end of a last line, in UTF-8. In UTF-16, each ASCII character has a zero byte next to it."""

_LOG_ENTRY = rb"(?:\d{4}-\d\d-\d\dT[\d:.]+(?:Z\||\S{1,6} std(?:out|err) )|[IWEF]\d{4} [\d:.]+ +\d+ )"
"""Matches the start of an entry in the log of OVS, of a container runtime, or of Kube-OVN."""
_QUOTED_OUTPUT = re.compile(
    rb"(?:[-\d:.TZ]*+\0++)?"  # The rest of an interrupted entry.
    rb"(?:log: |error: |ovsdb-tool: |from \S+ to \S+ port |[-a-z][-rwxsStT]{9}|(?:[\w\[][^\s\0]* ){0,4}%b)" % _LOG_ENTRY
)
"""Matches a line of a log, an error message or a directory entry. A log can have prefixes, such as the pod's name."""
_LOST_LINE_BREAK = re.compile(rb"(?<=[^\0])\0++(?=%b)" % _LOG_ENTRY)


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
    """Return ``data`` with valid text in the lines of logs, error messages and directory listings.

    A power loss leaves NUL bytes in a log, and ``tail -c`` or ``cut`` can split a character. Such a file must open
    anyway. All other lines, such as those of a status, are left for :func:`decode_text` to check.
    """
    if data.isascii() and b"\0" not in data:
        return data
    if data.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):
        return data  # The program that converted the output has already replaced its invalid bytes.
    lines = data.split(b"\n")
    is_output = [_QUOTED_OUTPUT.match(line) is not None for line in lines]
    if len(lines) > 1:
        is_output[0] |= is_output[1] and lines[0][:1] >= b"\x80"  # The log starts within a character.
        is_output[-1] |= is_output[-2] and _is_lost_end(lines[-1])
    return b"\n".join(_sanitize(line) if is_quoted else line for line, is_quoted in zip(lines, is_output, strict=True))


def _is_lost_end(line: bytes) -> bool:
    """Check whether ``line`` has only NUL bytes, apart from the start of a timestamp."""
    return re.fullmatch(rb"[-\d:.TZ]*\0+", line) is not None


def _sanitize(line: bytes) -> bytes:
    # After a power loss, the server continues its log after the NUL bytes, without ending the interrupted line.
    return _LOST_LINE_BREAK.sub(b"\n", line).replace(b"\0", b"").decode(errors="replace").encode()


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
        todo = f"{_SAVE_AS_UTF8}; {_REPLACE_DAMAGED}"
        raise UndecodableFile(f"{name}:{line}: invalid NUL character", why=why, todo=todo)
    if encoding.name != "utf-8":
        _reject_appended_utf8(data, encoding.name, name)
    return text, encoding.name


def _describe_invalid_byte(error: UnicodeDecodeError, size: int, name: str) -> UndecodableFile:
    line = error.object[: error.start].decode(error.encoding).count("\n") + 1
    offset = size - len(error.object) + error.start  # The decoder did not receive the byte order mark.
    if error.encoding == "utf-8":
        why = "it may be a binary file, UTF-16 without a byte order mark, or use a code page such as Windows-1252"
        return UndecodableFile(f"{name}:{line}: invalid UTF-8 at byte {offset}", why=why, todo=_SAVE_AS_UTF8)
    why = "the file is truncated, or text in another encoding was appended"
    return UndecodableFile(f"{name}:{line}: invalid UTF-16 at byte {offset}", why=why, todo=_REPAIR_UTF16)


def _reject_appended_utf8(data: bytes, encoding: str, name: str) -> None:
    """Raise :class:`UndecodableFile` if a UTF-16 file contains UTF-8, which ``>>`` appends in a Unix shell.

    The decoder accepts such text, because it reads each pair of bytes as one Chinese character. An appended command or
    status would then be ignored without notice.
    """
    if (match := _APPENDED_UTF8.search(data)) is not None:
        line = data[: match.start()].decode(encoding, errors="ignore").count("\n") + 1
        why = "text in another encoding, such as UTF-8, seems to have been appended"
        raise UndecodableFile(f"{name}:{line}: unreadable text in a UTF-16 file", why=why, todo=_REPAIR_UTF16)

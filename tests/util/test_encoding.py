"""Tests for decoding users' files: each file is read exactly, or is rejected with its name, the place and the cause."""

import random
import re
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE

import pytest

from harness.util.decoding import UndecodableFile, decode_text, decode_utf8, sanitize_quoted_output

TEXT = "ctl-a 10.44.0.21\nm\u00fcde \u5220\u9664\u8282\u70b9\u4e0a\u7684\u6570\u636e\u5e93 \U0001f680\n"
MARKS = {"utf-8": BOM_UTF8, "utf-16-le": BOM_UTF16_LE, "utf-16-be": BOM_UTF16_BE}
UTF16 = ["utf-16-le", "utf-16-be"]
HEADER = b"# ovnswap cluster file, version 1, with end marker\n"
END = b"# end of ovnswap cluster file\n"


def with_mark(text: str, encoding: str) -> bytes:
    return MARKS[encoding] + text.encode(encoding)


@pytest.mark.parametrize("data", [TEXT.encode(), *(with_mark(TEXT, encoding) for encoding in MARKS)])
def test_decode_text_honors_byte_order_mark(data: bytes) -> None:
    assert decode_text(data, "a.txt") == TEXT


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        (b"one\nm\xfcde\n", "a.txt:2: invalid UTF-8 at byte 5"),
        (BOM_UTF8 + b"one\nm\xfcde\n", "a.txt:2: invalid UTF-8 at byte 8"),
        (with_mark("a\nb\n", "utf-16-le") + b"c", "a.txt:3: invalid UTF-16 at byte 10"),
        (with_mark("a\n", "utf-16-be") + b"\xdc\x00\x00\n", "a.txt:2: invalid UTF-16 at byte 6"),
        ("one\n".encode("utf-16-le"), "a.txt:1: invalid NUL character"),
        ("one\n".encode("utf-32"), "a.txt:1: invalid NUL character"),
        (b"one\n" + "two\n".encode("utf-16-le"), "a.txt:2: invalid NUL character"),
    ],
)
def test_decode_text_names_file_place_and_cause(data: bytes, problem: str) -> None:
    with pytest.raises(UndecodableFile) as raised:
        decode_text(data, "a.txt")
    assert raised.value.seen == problem


@pytest.mark.parametrize("encoding", UTF16)
@pytest.mark.parametrize("appended", ["yes\n", "$ reboot\n\n", "ERROR 423\n", "caf\u00e9\n"])
def test_decode_text_rejects_utf8_at_end_of_utf16(encoding: str, appended: str) -> None:
    with pytest.raises(UndecodableFile, match=r"a\.txt:3: unreadable text"):
        decode_text(with_mark(TEXT, encoding) + appended.encode(), "a.txt")


@pytest.mark.parametrize("encoding", UTF16)
@pytest.mark.parametrize("ending", ["\u91cd\u542f\u5b8c\u6210", "\u8282\u70b9\u4e0a", "\u276f", "\U0001f680"])
def test_decode_text_accepts_utf16_that_ends_without_line_break(encoding: str, ending: str) -> None:
    assert decode_text(with_mark(TEXT + ending, encoding), "a.txt") == TEXT + ending


@pytest.mark.parametrize("encoding", UTF16)
def test_decode_text_rejects_utf8_command_inside_utf16(encoding: str) -> None:
    data = with_mark(TEXT, encoding) + b"$ kubectl drain ctl-a\n" + "done\n".encode(encoding)
    with pytest.raises(UndecodableFile, match=r"a\.txt:3: unreadable text"):
        decode_text(data, "a.txt")


def test_decode_utf8_keeps_bytes_and_rejects_utf16() -> None:
    assert decode_utf8(with_mark(TEXT, "utf-8"), "a.sh").encode() == with_mark(TEXT, "utf-8")
    with pytest.raises(UndecodableFile, match="encoded as UTF-16"):
        decode_utf8(with_mark(TEXT, "utf-16-le"), "a.sh")


@pytest.mark.parametrize(
    "start",
    [
        b"log: ",
        b"error: ",
        b"ovsdb-tool: ",
        b"2031-05-04T11:22:33Z|00001|",
        b"ovn-central-5c ovn-central 2031-05-04T11:22:33.5Z|00001|",
        b"2031-05-04T11:22:33.123456789+08:00 stdout F ",
        b"E0504 11:22:33.000001      17 ovn.go:12] ",
        b"from 10.0.0.1 to 10.0.0.2 port 6641: blocked: ",
        b"-rw-r----- 1 0 0 9 May  4 11:22 ",
    ],
)
def test_remote_output_is_sanitized_in_any_file(start: bytes) -> None:
    for before, after in ((b"", b""), (HEADER, END), (HEADER + END, b"")):
        sanitized = sanitize_quoted_output(before + start + b"\0caf\xc3\n" + after)
        assert sanitized == before + start + "caf\ufffd\n".encode() + after


ENTRY = b"2031-05-04T11:22:33.000Z|00007|raft|ERR|broken\n"


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (bytes(900) + ENTRY, ENTRY),
        (ENTRY + bytes(900) + ENTRY, ENTRY * 2),
        (ENTRY + bytes(900), ENTRY),
        (ENTRY + ENTRY[:9] + bytes(900), ENTRY + ENTRY[:9]),
        (ENTRY[:9] + bytes(900) + ENTRY, ENTRY[:9] + b"\n" + ENTRY),
        (ENTRY[:40] + bytes(900) + ENTRY, ENTRY[:40] + b"\n" + ENTRY),
        (b"\xa9 rest\n" + ENTRY, "\ufffd rest\n".encode() + ENTRY),
        (BOM_UTF8 + ENTRY * 2, BOM_UTF8 + ENTRY * 2),
    ],
)
def test_damaged_log_keeps_each_entry_on_its_own_line(data: bytes, expected: bytes) -> None:
    assert sanitize_quoted_output(data) == expected


@pytest.mark.parametrize(
    "data",
    [
        HEADER + b"# caf\xe9\n" + END,
        b"Role: lea" + bytes(900) + ENTRY,
        b"Role: leader\n" + bytes(900),
        b"2031-05-04T11:22:33Z Role: le\xe9der\n",
        ENTRY + "$ reboot\r\n".encode("utf-16-le"),
        ENTRY + bytes(900) + b"\nRole: leader\n",
    ],
)
def test_other_damaged_text_is_rejected(data: bytes) -> None:
    with pytest.raises(UndecodableFile):
        decode_text(sanitize_quoted_output(data), "a.txt")


@pytest.mark.parametrize("seed", range(4))
def test_decode_text_never_alters_or_drops_bytes(seed: int) -> None:
    rng, accepted = random.Random(seed), 0
    for _ in range(1000):
        data = bytearray(with_mark(TEXT, rng.choice(list(MARKS))) if rng.random() < 0.75 else TEXT.encode())
        start = rng.randrange(len(data) + 1)
        data[start : start + rng.randrange(3)] = rng.randbytes(rng.randrange(3))
        try:
            text = decode_text(bytes(data), "a.txt")
        except UndecodableFile as error:
            assert re.match(r"a\.txt:[1-4]: ", error.seen)  # noqa: PT017
        else:
            accepted += 1
            assert data in (text.encode(), *(with_mark(text, encoding) for encoding in MARKS))
    assert 100 < accepted < 900

"""Recognize the files that a backup job keeps next to its backups, such as checksums, markers and logs.

A failed job can leave an empty file, zeros or an error message under any name. A file without OVSDB content is
therefore a destroyed backup, unless its name or its content shows that it has another purpose.
"""

import re

_COMPRESSION_SUFFIXES = re.compile(r"(?:\.(?:gz|xz|zst|bz2|lz4))+$")
_BACKUP_SUFFIXES = (".backup", ".bak", ".db", ".dump")
_DATABASE_WORD = re.compile(r"(?:ovn)?(?:[ns]b(?:db)?|(?:north|south)(?:bound)?)")

_CHECKSUM_WORDS = ("sha", "md", "sum", "sums", "shasum", "checksum", "checksums", "sfv", "sig", "asc", "minisig")
_LOG_WORDS = ("log", "logs", "jsonl", "err", "error", "errors", "stderr", "prom", "metrics", "stats", "count", "gauge")
_MARKER_WORDS = (
    *("ok", "done", "success", "complete", "completed", "finished", "failed", "failure", "started", "running"),
    *("ready", "uploaded", "verified", "marker", "flag", "stamp", "timestamp", "status", "lock", "pid", "tag"),
)
_DOCUMENT_WORDS = (
    *("readme", "notes", "manifest", "meta", "metadata", "info", "version", "html", "pdf", "csv", "yaml", "yml"),
    *("toml", "ini", "conf", "cfg", "env", "sh", "py", "pem", "crt", "key", "hdr", "schema", "ovsschema"),
)
_SIDECAR_WORDS = frozenset((*_CHECKSUM_WORDS, *_LOG_WORDS, *_MARKER_WORDS, *_DOCUMENT_WORDS))
"""The last word in the name of a sidecar file. Digits do not count, so ``sha`` covers ``nb.backup.sha256``."""

_SINGLE_VALUE = re.compile(rb"[\w./:+-]*\d[\w./:+-]*\s*")
"""A counter, a time or the name of the newest backup. An error message has several words."""
_CHECKSUM_LINE = re.compile(rb"[0-9a-f]{32,128} [ *]")
_MAX_VALUE_BYTES = 256


def is_sidecar(name: str, beginning: bytes) -> bool:
    """Check whether the file ``name``, whose decompressed content starts with ``beginning``, is not a backup."""
    name = _COMPRESSION_SUFFIXES.sub("", name.lower())
    if name.endswith(_BACKUP_SUFFIXES):
        return False
    stem, _, suffix = name.rpartition(".")
    if suffix in ("json", "txt"):
        # A backup is JSON text, so a job may give it one of these suffixes too.
        is_readable = beginning.lstrip().startswith((b"{", b"[")) if suffix == "json" else any(beginning.strip())
        return is_readable or stem.endswith(_BACKUP_SUFFIXES) or _has_sidecar_name(stem)
    return _has_sidecar_name(name) or _has_sidecar_content(beginning)


def _has_sidecar_name(name: str) -> bool:
    words = re.findall(r"[a-z]+", name)
    if words and words[-1] in _SIDECAR_WORDS:
        return True
    names_database = any(map(_DATABASE_WORD.fullmatch, words))
    return name.startswith((".", "last")) and not names_database  # Such as .gitkeep and last_upload.


def _has_sidecar_content(beginning: bytes) -> bool:
    if beginning.startswith(b"#!") or _CHECKSUM_LINE.match(beginning):
        return True
    return len(beginning) <= _MAX_VALUE_BYTES and _SINGLE_VALUE.fullmatch(beginning) is not None

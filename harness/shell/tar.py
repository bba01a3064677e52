"""GNU tar for the lab's shell. It creates, lists and extracts archives of regular files and directories."""

import io
import lzma
import posixpath
import re
import tarfile
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import NamedTuple

from harness.shell.compression import COMPRESSIONS
from harness.shell.errors import Unknown
from harness.shell.filesystem import FILE_NOT_FOUND_MESSAGE, NoFile, as_bytes
from harness.shell.interpreter import ProgramCall

_FATAL_EXIT_CODE = 2
_LONG_NAMES = {
    "a": "auto-compress",
    "c": "create",
    "C": "directory",
    "f": "file",
    "h": "dereference",
    "j": "bzip2",
    "J": "xz",
    "m": "touch",
    "O": "to-stdout",
    "p": "preserve-permissions",
    "t": "list",
    "v": "verbose",
    "x": "extract",
    "z": "gzip",
}
_VALUED_OPTIONS = frozenset({"directory", "exclude", "file", "strip-components", "warning"})
_METADATA_OPTIONS = frozenset(
    {"acls", "no-same-owner", "numeric-owner", "one-file-system", "same-owner", "selinux", "sparse", "xattrs"}
)
"""Options that have no effect, because the lab's files have no owners, attributes or holes."""
_OPTIONS = frozenset({*_LONG_NAMES.values(), *_VALUED_OPTIONS, *_METADATA_OPTIONS, "remove-files"})


class _UnsupportedTar(Unknown):
    """An unsupported form of tar. Unlike a plain :class:`Unknown`, it is never skipped as a read-only command."""


class _Operand(NamedTuple):
    """A file name on the command line, with the ``-C`` and ``--exclude`` options that precede it."""

    name: str
    directory: str
    excluded: tuple[str, ...]


@dataclass(slots=True)
class _Arguments:
    options: dict[str, str] = field(default_factory=dict)
    operands: list[_Operand] = field(default_factory=list)
    directory: str = "."
    excluded: tuple[str, ...] = ()

    @property
    def archive(self) -> str:
        return self.options.get("file", "-")


async def tar(call: ProgramCall) -> int:
    """Implement ``tar -c``, ``tar -t`` and ``tar -x``."""
    arguments = _parse_arguments(call)
    options = arguments.options.keys()
    if len(options & {"create", "list", "extract"}) != 1 or len(options & COMPRESSIONS.keys()) > 1:
        raise reject_tar(call)
    # GNU tar ignores an option that follows the last file name, and reports that as an error.
    if arguments.operands and arguments.operands[-1][1:] != (arguments.directory, arguments.excluded):
        raise reject_tar(call)
    try:
        if "create" in options:
            return _create(call, arguments)
        return await _read(call, arguments)
    except NoFile as problem:
        return call.fail(f"{arguments.archive}: Cannot open: {problem}", _FATAL_EXIT_CODE, cause=problem)


def reject_tar(call: ProgramCall) -> Unknown:
    """Return the error that reports the tar command ``call`` as unsupported."""
    removes_files = any(word.startswith("--rem") for word in call.words)
    return (_UnsupportedTar if removes_files else Unknown)(f"tar {' '.join(call.words)}: not supported by the lab")


def _parse_arguments(call: ProgramCall) -> _Arguments:
    arguments = _Arguments()
    for name, value in _split_words(call.words):
        if not name:
            arguments.operands.append(_Operand(value, arguments.directory, arguments.excluded))
        elif name not in _OPTIONS or (name in _VALUED_OPTIONS and not value):
            raise reject_tar(call)
        elif name == "directory":
            arguments.directory = posixpath.join(arguments.directory, value)
        elif name == "exclude":
            arguments.excluded += (value,)
        else:
            arguments.options[name] = value
    return arguments


def _split_words(words: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the long name and the value of each option. The name of an operand is ""."""
    remaining = iter(words)
    if words and not words[0].startswith("-"):
        # In the traditional style, such as `tar cfz FILE`, the values follow the whole group of letters.
        for letter in next(remaining):
            name = _LONG_NAMES.get(letter, letter)
            yield name, next(remaining, "") if name in _VALUED_OPTIONS else ""
    for word in remaining:
        if word == "--":
            yield from (("", operand) for operand in remaining)
        elif word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            yield name, next(remaining, "") if name in _VALUED_OPTIONS and not equals else value
        elif word.startswith("-"):
            for offset, letter in enumerate(word[1:], start=2):
                name = _LONG_NAMES.get(letter, letter)
                if name in _VALUED_OPTIONS:
                    yield name, word[offset:] or next(remaining, "")
                    break
                yield name, ""
        else:
            yield "", word


def _is_excluded(name: str, patterns: Sequence[str]) -> bool:
    """Return whether a pattern matches any sequence of whole components of the path ``name``."""
    return any(fnmatchcase(f"/{name}/", f"*/{pattern}/*") for pattern in patterns)


def _strip_unsafe_prefix(name: str) -> str:
    """Return ``name`` without the leading part that would lead out of the target directory."""
    return re.sub(r"^(?:.*/)?\.\.(?:/|$)", "", name).lstrip("/") or "."


# -- creating ---------------------------------------------------------------------------------------------------------


def _create(call: ProgramCall, arguments: _Arguments) -> int:
    files, options = call.shell.files, arguments.options
    if not arguments.operands:
        return call.fail("Cowardly refusing to create an empty archive", _FATAL_EXIT_CODE)
    if "remove-files" in options and arguments.excluded:
        raise reject_tar(call)
    code, packed, archived = 0, io.BytesIO(), list[str]()
    log = call.streams.err if arguments.archive == "-" else call.streams.out
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for operand in arguments.operands:
            if not files.exists(top := posixpath.join(operand.directory, operand.name)):
                code = call.fail(f"{operand.name}: Cannot stat: {FILE_NOT_FOUND_MESSAGE}", _FATAL_EXIT_CODE)
                continue
            archived.append(top)
            for name in _walk(call, operand, operand.name.rstrip("/") or "/"):
                path = posixpath.join(operand.directory, name)
                _add_entry(call, archive, _strip_unsafe_prefix(name), path)
                if "verbose" in options:
                    log(f"{name}/\n".encode() if files.is_folder(path) else f"{name}\n".encode())
    if "remove-files" in options and (code or _contains(call, archived, arguments.archive)):
        raise reject_tar(call)
    content = _compress(packed.getvalue(), options, arguments.archive)
    if arguments.archive == "-":
        call.streams.out(content)
    elif arguments.archive != "/dev/null":
        files.write(arguments.archive, content)
    if "remove-files" in options:
        for path in filter(files.exists, archived):
            files.remove(path)
    return code


def _contains(call: ProgramCall, directories: Sequence[str], path: str) -> bool:
    absolute = call.shell.files.absolute
    return path != "-" and any(absolute(path).startswith(f"{absolute(top).rstrip('/')}/") for top in directories)


def _walk(call: ProgramCall, operand: _Operand, name: str) -> Iterator[str]:
    """Yield ``name`` and the names of everything below it, except for the excluded files."""
    if _is_excluded(name, operand.excluded):
        return
    yield name
    if call.shell.files.is_folder(path := posixpath.join(operand.directory, name)):
        for child in call.shell.files.names(path):
            yield from _walk(call, operand, posixpath.join(name, child))


def _add_entry(call: ProgramCall, archive: tarfile.TarFile, name: str, path: str) -> None:
    entry = tarfile.TarInfo(name)
    if call.shell.files.is_folder(path):
        entry.type, entry.mode = tarfile.DIRTYPE, 0o755
        archive.addfile(entry)
        return
    content = as_bytes(call.shell.files.read(path))
    entry.size = len(content)
    call.shell.check_size_limits(entry.size // 16)
    archive.addfile(entry, io.BytesIO(content))


def _compress(content: bytes, options: Mapping[str, str], archive: str) -> bytes:
    for name, compression in COMPRESSIONS.items():
        if name in options or ("auto-compress" in options and archive.endswith(compression.suffixes)):
            return compression.compress(content)
    return content


# -- listing and extracting -------------------------------------------------------------------------------------------


async def _read(call: ProgramCall, arguments: _Arguments) -> int:
    files, options = call.shell.files, arguments.options
    if "remove-files" in options or len({operand.directory for operand in arguments.operands}) > 1:
        raise reject_tar(call)
    if "extract" in options and arguments.archive != "-" and not files.is_file(arguments.archive):
        raise reject_tar(call)  # A real node may have this archive, and its files may replace the databases.
    content = await call.streams.read() if arguments.archive == "-" else as_bytes(files.read(arguments.archive))
    if "extract" in options and not files.is_folder(arguments.directory):
        return call.fail(f"{arguments.directory}: Cannot open: {FILE_NOT_FOUND_MESSAGE}", _FATAL_EXIT_CODE)
    try:
        entries = _unpack(call, _decompress(content, arguments))
    except tarfile.TarError, OSError, EOFError, ValueError, lzma.LZMAError, zlib.error:
        return call.fail("This does not look like a tar archive", _FATAL_EXIT_CODE)
    code, requested_names = 0, [operand.name.rstrip("/") for operand in arguments.operands]
    for entry, data in entries:
        is_requested = not requested_names or any(_is_below(entry.name, name) for name in requested_names)
        if not is_requested or _is_excluded(entry.name, arguments.excluded):
            continue
        if "list" in options:
            call.write_lines([_describe_entry(entry) if "verbose" in options else _format_name(entry)])
        else:
            code = _extract(call, arguments, entry, data) or code
    for name in requested_names:
        if not any(_is_below(entry.name, name) for entry, _ in entries):
            code = call.fail(f"{name}: Not found in archive", _FATAL_EXIT_CODE)
    return code


def _is_below(name: str, top: str) -> bool:
    return f"{name}/".startswith(f"{top}/")


def _decompress(content: bytes, arguments: _Arguments) -> bytes:
    """Apply the compression option. Without one, GNU tar detects the format of a file, but not that of a pipe."""
    for name, compression in COMPRESSIONS.items():
        if name in arguments.options:
            return compression.decompress(content)
    for compression in COMPRESSIONS.values():
        if arguments.archive != "-" and content.startswith(compression.magic):
            return compression.decompress(content)
    return content


def _unpack(call: ProgramCall, content: bytes) -> list[tuple[tarfile.TarInfo, bytes]]:
    entries = []
    with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
        for entry in archive:
            if not entry.isfile() and not entry.isdir():
                raise Unknown(f"tar with the link or device {entry.name}: not supported by the lab")
            call.shell.check_size_limits(entry.size // 16)
            packed_file = archive.extractfile(entry)
            entries.append((entry, b"" if packed_file is None else packed_file.read()))
    return entries


def _format_name(entry: tarfile.TarInfo) -> str:
    return f"{entry.name}/" if entry.isdir() else entry.name


def _describe_entry(entry: tarfile.TarInfo) -> str:
    """Return a line of ``tar -tv``. Only the type, the size and the name are simulated."""
    mode = "drwxr-xr-x" if entry.isdir() else "-rw-r--r--"
    return f"{mode} root/root {entry.size:9} 1970-01-01 00:00 {_format_name(entry)}"


def _extract(call: ProgramCall, arguments: _Arguments, entry: tarfile.TarInfo, data: bytes) -> int:
    files, options = call.shell.files, arguments.options
    if ".." in entry.name.split("/"):
        return call.fail(f"{entry.name}: Member name contains '..'", _FATAL_EXIT_CODE)
    if "to-stdout" in options:
        call.streams.out(data)
        return 0
    components = entry.name.strip("/").split("/")[int(options.get("strip-components", 0)) :]
    if not components:
        return 0
    if "verbose" in options:
        call.write_lines([_format_name(entry)])
    path = posixpath.join(arguments.directory, *components)
    folder = path if entry.isdir() else posixpath.dirname(path)
    try:
        if not files.is_folder(folder):
            files.make_folder(folder)
        if entry.isfile():
            files.write(path, data)
    except NoFile as problem:
        return call.fail(f"{entry.name}: Cannot open: {problem}", _FATAL_EXIT_CODE, cause=problem)
    return 0

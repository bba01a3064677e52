"""The lab's programs that list, copy, compress and remove files."""

import hashlib
import posixpath
import re
import zlib
from collections.abc import Mapping
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from itertools import count

from harness.shell.compression import GZIP
from harness.shell.errors import Unknown
from harness.shell.filesystem import NoFile, as_bytes, as_prefix
from harness.shell.interpreter import ProgramCall
from harness.shell.options import parse_options

DISK_SIZE_KIB = 100 << 20
"""The disk size of each node, in KiB."""

_MKTEMP_TEMPLATE = re.compile(r"(?P<prefix>.*?)(?P<random>X{3,})(?P<suffix>[^X/]*)")


_FILE_OPTIONS = {
    "cp": (
        "r|R|recursive|a|archive n|no-clobber t|target-directory=",
        "f|force v|verbose p preserve=? reflink=? sparse=",
    ),
    "install": ("d|directory D t|target-directory=", "g|group= m|mode= o|owner= p|preserve-timestamps v|verbose"),
    "mv": ("n|no-clobber t|target-directory=", "f|force v|verbose"),
    "rm": ("f|force r|R|recursive", "v|verbose one-file-system preserve-root"),
}
"""The implemented and the ignored options of the programs that copy, move and remove files."""


def parse_file_arguments(call: ProgramCall) -> tuple[dict[str, str], list[str]]:
    """Return the options and paths of ``cp``, ``install``, ``mv`` or ``rm``."""
    known, ignored = _FILE_OPTIONS[call.name]
    return parse_options(call.name, call.words, known, ignored=ignored)


async def ls(call: ProgramCall) -> int:
    options, paths = parse_options(
        call.name,
        call.words,
        "a|all A|almost-all d|directory l",
        ignored="1 h|human-readable n|numeric-uid-gid color=?",
    )
    files, code = call.shell.files, 0
    for path in paths or ["."]:
        if files.is_file(path) or ("d" in options and files.is_folder(path)):
            names = [path]
        else:
            try:
                names = files.names(path)
            except NoFile as problem:
                code = call.fail(f"cannot access '{path}': {problem}", 2, cause=problem)
                continue
            if not {"a", "A"} & options.keys():
                names = [name for name in names if not name.startswith(".")]
            if len(paths) > 1:
                call.write(f"{path}:\n")
        for name in names:
            full_path = path if path == name else posixpath.join(path, name)
            if "l" in options and files.is_folder(full_path):
                call.write("drwxr-xr-x 2 nobody nogroup     4096 ")
            elif "l" in options:
                call.write(f"-rw-r----- 1 nobody nogroup {len(as_bytes(files.read(full_path))):8} ")
            call.write(f"{name}\n")
    return code


async def cat(call: ProgramCall) -> int:
    code = 0
    for path in parse_options(call.name, call.words)[1] or ["-"]:
        try:
            call.streams.out(await read_input(call, [path]))
        except NoFile as problem:
            code = call.fail(str(problem), cause=problem)
    return code


async def rm(call: ProgramCall) -> int:
    options, paths = parse_file_arguments(call)
    files, code = call.shell.files, 0
    for path in paths:
        if not files.exists(path):
            code = code if "f" in options else call.fail(f"cannot remove '{path}': No such file or directory")
        elif files.is_folder(path) and "r" not in options:
            code = call.fail(f"cannot remove '{path}': Is a directory")
        elif files.absolute(path) == "/":
            code = call.fail("it is dangerous to operate recursively on '/'")
        else:
            files.remove(path)
    return code


async def mv(call: ProgramCall) -> int:
    """Implement ``mv``, ``cp`` and ``install``. Modes and owners are ignored, because the lab's files have none."""
    options, paths = parse_file_arguments(call)
    if call.name == "install" and paths and options.keys() & {"d", "D"}:
        for folder in paths if "d" in options else [options.get("t") or posixpath.dirname(paths[-1])]:
            call.shell.files.make_folder(folder)
        if "d" in options:
            return 0
    target = options["t"] if "t" in options else paths.pop() if len(paths) > 1 else ""
    if not target or not paths:
        return call.fail("missing file operand")
    if len(paths) > 1 and not call.shell.files.is_folder(target):
        return call.fail(f"target '{target}' is not a directory")
    if "n" in options and any(
        call.shell.files.exists(call.shell.files.find_destination(path, target)) for path in paths
    ):
        # The exit code for a skipped file depends on the release of coreutils.
        raise Unknown(f"{call.name} -n with an existing destination: not supported by the lab")
    code, action = 0, "move" if call.name == "mv" else "copy"
    is_recursive = call.name == "mv" or "r" in options
    for path in paths:
        if call.shell.files.is_folder(path) and not is_recursive:
            code = call.fail(f"{'-r not specified; ' * (call.name == 'cp')}omitting directory '{path}'")
            continue
        try:
            getattr(call.shell.files, action)(path, target)
        except NoFile as problem:
            code = call.fail(f"cannot {action} '{path}' to '{target}': {problem}", cause=problem)
    return code


async def ln(call: ProgramCall) -> int:
    _, paths = parse_options(call.name, call.words, ignored="v|verbose")
    if len(paths) != 2:
        raise Unknown(f"ln {' '.join(call.words)}: not supported by the lab")
    try:
        call.shell.files.link(*paths)
    except NoFile as problem:
        return call.fail(f"failed to create hard link '{paths[1]}' => '{paths[0]}': {problem}", cause=problem)
    return 0


async def mkdir(call: ProgramCall) -> int:
    options, paths = parse_options(call.name, call.words, "p|parents", ignored="m|mode= v|verbose")
    for path in paths:
        if call.shell.files.is_folder(path) and "p" not in options:
            return call.fail(f"cannot create directory '{path}': File exists")
        call.shell.files.make_folder(path)
    return 0


async def touch(call: ProgramCall) -> int:
    for path in parse_options(call.name, call.words, ignored="a m")[1]:
        if not call.shell.files.is_file(path):
            call.shell.files.write(path, b"")
    return 0


async def stat(call: ProgramCall) -> int:
    """Implement ``stat -c %u:%g``. All files have the same owner."""
    options, paths = parse_options(call.name, call.words, "c|format=")
    if options != {"c": "%u:%g"}:
        raise Unknown(f"stat {' '.join(call.words)}: not supported by the lab")
    for path in paths:
        if not call.shell.files.exists(path):
            return call.fail(f"cannot statx '{path}': No such file or directory")
        call.write("65534:65534\n")
    return 0


async def mktemp(call: ProgramCall) -> int:
    """Implement ``mktemp``. A counter replaces the random characters, so that runs are reproducible."""
    options, templates = parse_options(
        call.name, call.words, "d|directory u|dry-run p= tmpdir=? t suffix=", ignored="q|quiet"
    )
    template = templates[0] if templates else "tmp.XXXXXXXXXX"
    match = _MKTEMP_TEMPLATE.fullmatch(template)
    if match is None or len(templates) > 1:
        return call.fail("too many templates" if match else f"too few X's in template '{template}'")
    parent = ""
    if not templates or options.keys() & {"p", "t", "tmpdir"}:
        parent = options.get("p") or options.get("tmpdir") or call.shell.variables.get("TMPDIR") or "/tmp"
    prefix, suffix = posixpath.join(parent, match["prefix"]), match["suffix"] + options.get("suffix", "")
    candidates = (f"{prefix}{number:0{len(match['random'])}d}{suffix}" for number in count())
    files = call.shell.files
    path = next(candidate for candidate in candidates if not files.exists(candidate))
    if "u" in options:
        return call.write_lines([path])
    if not files.is_folder(posixpath.dirname(path)):
        return call.fail(f"failed to create '{path}': No such file or directory")
    if "d" in options:
        files.make_folder(path)
    else:
        files.write(path, b"")
    return call.write_lines([path])


async def find(call: ProgramCall) -> int:
    """Implement ``find PATH [-mindepth N] [-maxdepth N] [-name PATTERN] [-type TYPE] [-exec ... {} +|;]``."""
    args, start = list(call.words), []
    while args and not args[0].startswith("-"):
        start.append(args.pop(0))
    filters: dict[str, str] = {}
    exec_args: list[str] = []
    runs_per_file = False
    while args:
        word = args.pop(0)
        if word == "-exec":
            end = next((n for n, arg in enumerate(args) if arg in ("+", ";")), None)
            if end is None:
                return call.fail("missing argument to `-exec'")
            exec_args, runs_per_file, args = args[:end], args[end] == ";", args[end + 1 :]
        elif word in ("-mindepth", "-maxdepth", "-name", "-type") and args:
            filters[word] = args.pop(0)
        else:
            raise Unknown(f"find {word}: not supported by the lab")
    matches = [path for top in start or ["."] for path in _walk_directory(call, top, 0, filters)]
    if exec_args and runs_per_file:
        for path in matches:  # With `-exec ... ;`, a failing command does not change the exit code of find.
            await call.shell.call([word.replace("{}", path) for word in exec_args], call.streams)
        return 0
    if exec_args:
        index = exec_args.index("{}") if "{}" in exec_args else len(exec_args)
        return (
            await call.shell.call([*exec_args[:index], *matches, *exec_args[index + 1 :]], call.streams)
            if matches
            else 0
        )
    return call.write_lines(matches)


def _walk_directory(call: ProgramCall, path: str, depth: int, filters: Mapping[str, str]) -> list[str]:
    files, matches = call.shell.files, []
    kind = "d" if files.is_folder(path) else "f"
    is_match = fnmatchcase(posixpath.basename(path), filters.get("-name", "*")) and filters.get("-type", kind) == kind
    if depth >= int(filters.get("-mindepth", 0)) and is_match:
        matches.append(path)
    if kind == "d" and depth < int(filters.get("-maxdepth", 20)):
        matches += [
            child for name in files.names(path) for child in _walk_directory(call, f"{path}/{name}", depth + 1, filters)
        ]
    return matches


async def read_input(call: ProgramCall, paths: list[str], limit: int = 0) -> bytes:
    """Read and concatenate the files, or read standard input. Raise NoFile with the name of an unreadable file.

    If ``limit`` is positive, the bytes after that position may be missing.
    """
    serialize = partial(as_prefix, count=limit) if limit > 0 else as_bytes
    content = b""
    for path in paths or ["-"]:
        call.shell.check_stream_size(len(content))
        try:
            content += serialize(call.shell.files.read(path)) if path != "-" else await call.streams.read()
        except NoFile as problem:
            raise NoFile(f"{path}: {problem}") from None
    return content


async def checksum(call: ProgramCall) -> int:
    """Implement ``sha256sum`` and ``md5sum``."""
    for path in parse_options(call.name, call.words)[1] or ["-"]:
        content = await read_input(call, [path])
        call.write(f"{hashlib.new(call.name.removesuffix('sum'), content).hexdigest()}  {path}\n")
    return 0


async def gzip_(call: ProgramCall) -> int:
    """Implement ``gzip -c``, ``gzip -dc`` and ``gzip -t``."""
    options, paths = parse_options(
        call.name,
        call.words,
        "c|stdout d|decompress t|test",
        ignored="1 2 3 4 5 6 7 8 9 best fast k|keep n|no-name q|quiet",
    )
    if "t" in options:
        return max([await _test_gzip_file(call, path) for path in paths or ["-"]])
    if paths and "c" not in options:
        raise Unknown("gzip without -c: not supported by the lab")
    content = await read_input(call, paths)
    result = (
        _decompress_gzip(call, content, paths[0] if paths else "stdin") if "d" in options else GZIP.compress(content)
    )
    if result is None:
        return 1
    call.streams.out(result)
    return 0


async def _test_gzip_file(call: ProgramCall, path: str) -> int:
    return int(_decompress_gzip(call, await read_input(call, [path]), path) is None)


def _decompress_gzip(call: ProgramCall, content: bytes, name: str) -> bytes | None:
    """Return the original data of the file ``name``, or print an error and return None."""
    if not content.startswith(GZIP.magic):
        call.fail(f"{name}: not in gzip format")
        return None
    try:
        return GZIP.decompress(content)
    except OSError, EOFError, zlib.error:
        call.fail(f"{name}: invalid compressed data")
        return None


async def gunzip(call: ProgramCall) -> int:
    """Implement ``gunzip [-k] FILE.gz``, ``gunzip -c`` and ``gunzip -t``."""
    options, paths = parse_options(call.name, call.words, "c|stdout k|keep t|test", ignored="f|force q|quiet")
    files = call.shell.files
    if options.keys() & {"c", "t"} or not paths:
        return await gzip_(replace(call, words=["-t" if "t" in options else "-dc", "--", *paths]))
    for path in paths:
        content = await read_input(call, [path])
        if not path.endswith(".gz"):
            return call.fail(f"{path}: not in gzip format")
        if (original := _decompress_gzip(call, content, path)) is None:
            return 1
        files.write(path.removesuffix(".gz"), original)
        if "k" not in options:
            files.remove(path)
    return 0


async def df(call: ProgramCall) -> int:
    """Implement ``df``. A disk is half full, unless the fault disk-full has filled it."""
    options, paths = parse_options(
        call.name, call.words, "h|human-readable B|block-size= output=?", ignored="k P|portability"
    )
    paths = paths or ["/"]
    free_kib = {path: 0 if call.shell.files.resolve(path)[0].is_full() else DISK_SIZE_KIB // 2 for path in paths}
    if options.get("output") == "avail":
        block_kib = int(options.get("B", "1K").removesuffix("K"))
        return call.write_lines(["Avail", *(free_kib[path] // block_kib for path in paths)])
    if options.keys() & {"output", "B"}:
        raise Unknown(f"df {' '.join(call.words)}: not supported by the lab")
    call.write(f"Filesystem {'Size' if 'h' in options else '1K-blocks'} Used Available Use% Mounted on\n")
    for path in paths:
        used_kib = DISK_SIZE_KIB - free_kib[path]
        sizes = (f"{kib >> 20}G" if "h" in options else str(kib) for kib in (DISK_SIZE_KIB, used_kib, free_kib[path]))
        call.write(f"/dev/sda1 {' '.join(sizes)} {100 * used_kib // DISK_SIZE_KIB}% {path}\n")
    return 0


async def truncate(call: ProgramCall) -> int:
    """Implement ``truncate -s BYTES`` for shortening an existing file."""
    options, paths = parse_options(call.name, call.words, "s=")
    if not options.get("s", "").isdecimal() or len(paths) != 1:
        raise Unknown(f"truncate {' '.join(call.words)}: not supported by the lab")
    call.shell.files.write(paths[0], (await read_input(call, paths))[: int(options["s"])])
    return 0


async def du(call: ProgramCall) -> int:
    """Implement ``du`` for files, with sizes in KiB."""
    options, paths = parse_options(call.name, call.words, "h|human-readable", ignored="k s|summarize")
    unit = "K" if "h" in options else ""
    for path in paths:
        try:
            content = await read_input(call, [path])
        except NoFile as problem:
            return call.fail(f"cannot access '{path}': {problem}", cause=problem)
        call.write(f"{-(-len(content) // 4096) * 4}{unit}\t{path}\n")
    return 0


async def basename(call: ProgramCall) -> int:
    """Implement ``basename``, ``dirname``, ``realpath`` and ``readlink -f``."""
    resolves_links = call.name in ("readlink", "realpath")
    options, (path, *end) = parse_options(call.name, call.words, "f|canonicalize|e|m" if resolves_links else "")
    if call.name == "readlink" and not options:
        raise Unknown("readlink without -f: not supported by the lab")
    if call.name == "basename":
        return call.write_lines([posixpath.basename(path.rstrip("/")).removesuffix("".join(end))])
    return call.write_lines(
        [posixpath.dirname(path) or "." if call.name == "dirname" else call.shell.files.absolute(path)]
    )

"""Common Unix file tools, text tools and shell builtins for the lab's shell.

Each program supports the options that are common in runbooks.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import posixpath
import re
import shlex
import zlib
from collections.abc import Callable, Mapping
from copy import copy
from dataclasses import replace
from datetime import datetime
from fnmatch import fnmatchcase
from functools import partial
from itertools import groupby, takewhile
from typing import Any

from harness.addons.lab.protocols import Sleep
from harness.addons.lab.shell._awk.compiler import compile_program
from harness.addons.lab.shell._awk.parser import check_assignable, unescape_string
from harness.addons.lab.shell._awk.runtime import AwkState
from harness.addons.lab.shell._grep import compile_grep_patterns, run_grep
from harness.addons.lab.shell._sed import StreamEditor, parse_sed_script
from harness.addons.lab.shell.expressions import apply_printf, to_number, translate_posix_regex, unescape
from harness.addons.lab.shell.filesystem import NoFile, as_bytes, as_prefix
from harness.addons.lab.shell.interpreter import (
    Ended,
    Input,
    LoopControl,
    ProgramCall,
    Returned,
    Shell,
    ShellProgram,
    Unknown,
)
from harness.addons.lab.shell.tar import tar

DISK_SIZE_KIB = 100 << 20
"""The disk size of each node, in KiB."""

GZIP_MAGIC = b"\x1f\x8b"
"""The magic number of a gzip file."""


def split_options(argv: list[str], valued: str = "", plain: str | None = None) -> tuple[dict[str, str], list[str]]:
    """Split arguments into options, keyed by letter or long name, and positional arguments.

    ``valued`` lists the letters that take a value. The values of a repeated option are joined with newlines. If
    ``plain`` is given, raise :class:`Unknown` for any option that is in neither ``valued`` nor ``plain``.
    """
    options: dict[str, str] = {}
    rest: list[str] = []
    remaining = iter(argv)
    for word in remaining:
        if word == "--":
            rest += remaining
        elif word.startswith("--"):
            name, _, value = word[2:].partition("=")
            options[name] = value
        elif word.startswith("-") and len(word) > 1:
            for offset, letter in enumerate(word[1:], start=2):
                if letter in valued:
                    before = f"{options[letter]}\n" if letter in options else ""
                    options[letter] = before + (word[offset:] or next(remaining, ""))
                    break
                options[letter] = ""
        else:
            rest.append(word)
    if plain is not None and {*options} - {*valued, *plain}:
        raise Unknown(f"{' '.join(argv)}: options not supported by the lab")
    return options, rest


# -- files ------------------------------------------------------------------------------------------------------------


async def ls(call: ProgramCall) -> int:
    options, paths = split_options(call.words)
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
    for path in split_options(call.words)[1] or ["-"]:
        try:
            call.streams.out(await _read_input(call, [path]))
        except NoFile as problem:
            code = call.fail(str(problem), cause=problem)
    return code


async def rm(call: ProgramCall) -> int:
    options, paths = split_options(call.words)
    files, code = call.shell.files, 0
    for path in paths:
        if not files.exists(path):
            code = code if "f" in options else call.fail(f"cannot remove '{path}': No such file or directory")
        elif files.is_folder(path) and not {"r", "R", "recursive"} & options.keys():
            code = call.fail(f"cannot remove '{path}': Is a directory")
        elif files.absolute(path) == "/":
            code = call.fail("it is dangerous to operate recursively on '/'")
        else:
            files.remove(path)
    return code


async def mv(call: ProgramCall) -> int:
    """Implement ``mv``, ``cp`` and ``install``. Modes and owners are ignored, because the lab's files have none."""
    options, paths = split_options(call.words, valued="gmot" if call.name == "install" else "t")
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
    code, action = 0, "move" if call.name == "mv" else "copy"
    is_recursive = call.name == "mv" or bool(options.keys() & {"a", "r", "R", "archive", "recursive"})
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
    options, paths = split_options(call.words)
    if options or len(paths) != 2:
        raise Unknown(f"ln {' '.join(call.words)}: not supported by the lab")
    try:
        call.shell.files.link(*paths)
    except NoFile as problem:
        return call.fail(f"failed to create hard link '{paths[1]}' => '{paths[0]}': {problem}", cause=problem)
    return 0


async def mkdir(call: ProgramCall) -> int:
    options, paths = split_options(call.words)
    for path in paths:
        if call.shell.files.is_folder(path) and "p" not in options:
            return call.fail(f"cannot create directory '{path}': File exists")
        call.shell.files.make_folder(path)
    return 0


async def touch(call: ProgramCall) -> int:
    for path in split_options(call.words)[1]:
        if not call.shell.files.is_file(path):
            call.shell.files.write(path, b"")
    return 0


async def stat(call: ProgramCall) -> int:
    """Implement ``stat -c %u:%g``. All files have the same owner."""
    options, paths = split_options(call.words, valued="c")
    if options != {"c": "%u:%g"}:
        raise Unknown(f"stat {' '.join(call.words)}: not supported by the lab")
    for path in paths:
        if not call.shell.files.exists(path):
            return call.fail(f"cannot statx '{path}': No such file or directory")
        call.write("65534:65534\n")
    return 0


async def mktemp(call: ProgramCall) -> int:
    options, _ = split_options(call.words, valued="pt")
    number = sum(name.startswith("tmp.") for name in call.shell.files.names("/tmp"))
    path = f"/tmp/tmp.{number:010d}"
    if "d" in options:
        call.shell.files.make_folder(path)
    elif "u" not in options:
        call.shell.files.write(path, b"")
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


# -- text -------------------------------------------------------------------------------------------------------------


async def _read_input(call: ProgramCall, paths: list[str], limit: int = 0) -> bytes:
    """Read and concatenate the files, or read standard input. Raise NoFile with the name of an unreadable file.

    If ``limit`` is positive, the bytes after that position may be missing.
    """
    serialize = partial(as_prefix, count=limit) if limit > 0 else as_bytes
    content = b""
    for path in paths or ["-"]:
        try:
            content += serialize(call.shell.files.read(path)) if path != "-" else await call.streams.read()
        except NoFile as problem:
            raise NoFile(f"{path}: {problem}") from None
    return content


async def _read_lines(call: ProgramCall, paths: list[str]) -> list[str]:
    text = (await _read_input(call, paths)).decode(errors="replace")
    return text.removesuffix("\n").split("\n") if text else []


async def grep(call: ProgramCall) -> int:
    options, rest = split_options(call.words, "eABm", "EFPGvcoqiwxsahn")
    options |= {"egrep": {"E": ""}, "fgrep": {"F": ""}}.get(call.name, {})
    if "e" not in options and not rest:
        return call.fail("usage: grep [OPTION]... PATTERNS [FILE]...", 2)
    regex = compile_grep_patterns((options["e"] if "e" in options else rest.pop(0)).split("\n"), options)
    try:
        files = [await _read_lines(call, [path]) for path in rest or ["-"]]
    except NoFile as problem:
        if rest[1:]:
            raise Unknown("grep with several files, one of which is missing: not supported by the lab") from None
        return call.fail(str(problem), 2, cause=problem)
    if files[1:] and "q" not in options and ("h" not in options or options.keys() & {*"ABcmn"}):
        raise Unknown("grep with several files: not supported by the lab")
    lines = [line for file in files for line in file]
    matches, output = run_grep(regex, lines, options)
    if matches and options.keys() & {"q", "m"}:
        call.shell.watcher.taken = sum(len(line) + 1 for line in lines[: matches[-1] + 1])
    call.write_lines(output)
    return int(not matches)


async def sed(call: ProgramCall) -> int:
    """Implement the sed commands ``s``, ``p``, ``d`` and ``q``, with addresses and blocks that are not nested."""
    options, rest = split_options(call.words, "e", "nEri")
    commands = parse_sed_script(options["e"] if "e" in options else rest.pop(0))
    has_backup_suffix = any(re.match("-[nEr]*i.", word) for word in call.words)
    if has_backup_suffix or rest[1:] or ("i" in options and not rest):
        raise Unknown(f"sed {' '.join(call.words)[:80]}: not supported by the lab")
    try:
        text = (await _read_input(call, rest)).decode(errors="replace")
    except NoFile as problem:
        return call.fail(f"can't read {problem}", 2, cause=problem)
    editor = StreamEditor(commands, bool({"E", "r"} & options.keys()), call.shell.check_size_limits)
    output = editor.edit(text, is_quiet="n" in options)
    if "i" in options:
        call.shell.files.write(rest[0], output.encode())
    else:
        call.write(output)
    return 0


async def awk(call: ProgramCall) -> int:
    options, (text, *paths) = split_options(call.words, "Fv", "")
    variables = {"FS": unescape_string(options.get("F", " "))}
    for assignment in options["v"].split("\n") if "v" in options else ():
        name, separator, value = assignment.partition("=")
        check_assignable(name if separator else "")
        variables[name] = unescape_string(value)
    if any("=" in path for path in paths):
        raise Unknown("an assignment after the awk program: not supported by the lab")
    program, state = compile_program(text), AwkState(variables, call.shell.check_size_limits)
    lines = []
    try:
        for path in (paths or ["-"]) if program.reads_input else ():
            lines += await _read_lines(call, [path])
    except NoFile as problem:
        return call.fail(f"cannot open {problem}", 2, cause=problem)
    code, exited_at = program.run(state, lines)
    if exited_at is not None:
        call.shell.watcher.taken = sum(len(line) + 1 for line in lines[:exited_at])
    call.write("".join(state.printed))
    return code


_ALLOWED_JQ_WORDS = re.compile(
    "add|all|and|any|as|contains|elif|else|empty|end|endswith|first|from_entries|has|if|index|join|keys|last|length|map"
    "|max|min|not|null|or|select|sort|sort_by|split|startswith|test|then|to_entries|tonumber|tostring|true|false|unique"
)
"""The allowed jq keywords and builtins. They always terminate, and cannot read the host's files or environment."""


async def jq(call: ProgramCall) -> int:
    """Run a filter with the jq library.

    The library cannot be interrupted, so only short filters whose values cannot grow much are accepted.
    """
    args, variables = list(call.words), dict[str, object]()
    while flag := next((word for word in args if word in ("--arg", "--argjson")), ""):
        _, name, value = (args.pop(index) for index in [args.index(flag)] * 3)
        variables[name] = value if flag == "--arg" else json.loads(value)
    options, (text, *paths) = split_options(args, "", "rceM")
    code = re.sub(r'"(?:[^"\\]|\\[^(])*"', "", text)
    identifiers = re.findall(
        r"(?<![\w.$])[A-Za-z_]\w*\b(?!:)|\$ENV|\$__|\*|\.\.|(?<![\w.])(?:env|input|import|include|def)", code
    )
    if (
        not all(map(_ALLOWED_JQ_WORDS.fullmatch, identifiers))
        or len(re.findall(r"[+,;]|\\\(| as |join|tostring", code)) > 6
    ):
        raise Unknown(f"jq {text[:80]}: not supported by the lab")
    import jq as jq_library

    try:
        values = jq_library.compile(text, args=variables).input_text((await _read_input(call, paths)).decode()).all()
    except ValueError as error:
        return call.fail(f"error: {error}", 5)
    style: dict[str, Any] = {"separators": (",", ":")} if "c" in options else {"indent": 2}
    for result in values:
        call.write_lines(
            [result if "r" in options and isinstance(result, str) else json.dumps(result, ensure_ascii=False, **style)]
        )
    return 0 if "e" not in options else 4 if not values else int(values[-1] is None or values[-1] is False)


async def cut(call: ProgramCall) -> int:
    """Implement ``cut -c LIST`` and ``cut -f LIST [-d DELIMITER]``."""
    options, paths = split_options(call.words, "cdf", "")
    delimiter = "" if "c" in options else options.get("d", "\t")
    ranges = [item.partition("-") for item in (options.get("c") or options.get("f", "")).split(",")]
    spans = [(int(low or 1), int(high or (1e9 if dash else low))) for low, dash, high in ranges]
    for line in (await _read_input(call, paths)).decode(errors="replace").splitlines():
        parts = line.split(delimiter) if delimiter else list(line)
        selected = [part for n, part in enumerate(parts, start=1) if any(low <= n <= high for low, high in spans)]
        call.write(f"{delimiter.join(selected) if delimiter in line else line}\n")
    return 0


async def head(call: ProgramCall) -> int:
    """Implement ``head`` and ``tail``."""
    options, paths = split_options([re.sub(r"^-(\d+)$", r"-n\1", word) for word in call.words], "nc", "q")
    amount, is_head = options.get("c") or options.get("n") or "10", call.name == "head"
    count = int(amount)
    is_prefix = is_head and "c" in options
    if is_prefix and not paths:
        content = await call.streams.read(count) if count else b""
    else:
        content = await _read_input(call, paths, count if is_prefix else 0)
    part = slice(count) if is_head else slice(count - 1 if amount[0] == "+" else -abs(count) or len(content), None)
    call.streams.out(output := content[part] if "c" in options else b"".join(content.splitlines(keepends=True)[part]))
    if is_head and output != content:
        call.shell.watcher.taken = len(output)
    return 0


async def wc(call: ProgramCall) -> int:
    options, paths = split_options(call.words)
    content = await _read_input(call, paths)
    numbers = {"l": content.count(b"\n"), "w": len(content.split()), "c": len(content)}
    return call.write_lines([" ".join(str(numbers[flag]) for flag in numbers if flag in options or not options)])


async def sort(call: ProgramCall) -> int:
    options, paths = split_options(call.words, "tk", "runV")
    lines = await _read_lines(call, paths)
    if {"n", "u"} <= options.keys():  # Only the first line with each number is kept.
        lines = [*{to_number(line): line for line in reversed(lines)}.values()]
    lines.sort()
    if "V" in options:
        lines.sort(key=lambda line: re.sub(r"\d+", lambda digits: digits[0].zfill(20), line))
    lines.sort(key=to_number if "n" in options else lambda _: 0)
    lines = lines[::-1] if "r" in options else lines
    if "k" in options:
        _sort_by_keys(lines, options)
    return call.write_lines(dict.fromkeys(lines) if "u" in options else lines)


def _sort_by_keys(lines: list[str], options: Mapping[str, str]) -> None:
    """Implement ``sort -t SEPARATOR -k FIELD,FIELD[r]...``. Lines with equal keys keep their order."""
    for key in reversed(options["k"].split("\n")):
        match = re.fullmatch(r"(\d+),(\d+)(r?)", key)
        if match is None or not options.get("t") or options.keys() & {"u", "n", "V"}:
            raise Unknown(f"sort -k {key}: not supported by the lab")
        fields = slice(int(match[1]) - 1, int(match[2]))
        keys = {line: options["t"].join(line.split(options["t"])[fields]) for line in lines}
        lines.sort(key=keys.__getitem__, reverse=bool(match[3]) or "r" in options)


async def uniq(call: ProgramCall) -> int:
    return call.write_lines(
        (line for line, _ in groupby(await _read_lines(call, split_options(call.words, "", "")[1])))
    )


async def paste(call: ProgramCall) -> int:
    options, paths = split_options(call.words, "d", "s")
    lines = await _read_lines(call, paths)
    return call.write_lines([options.get("d", "\t").join(lines)] if "s" in options else lines)


async def seq(call: ProgramCall) -> int:
    *leading, last = map(int, call.words)
    first, step = [*leading, 1, 1][:2]
    numbers = range(first, last + (1 if step > 0 else -1), step)
    call.shell.check_size_limits(8 * len(numbers))
    return call.write_lines(numbers)


async def tee(call: ProgramCall) -> int:
    (options, paths), files = split_options(call.words, "", "a"), call.shell.files
    call.streams.out(content := await call.streams.read())
    for path in (path for path in paths if not path.startswith("/dev/")):
        before = as_bytes(files.read(path)) if "a" in options and files.is_file(path) else b""
        call.shell.check_size_limits(len(content) // 16)
        files.write(path, before + content)
    return 0


async def tr(call: ProgramCall) -> int:
    options, rest = split_options(call.words, "", "ds")
    text, ascii_chars = (await call.streams.read()).decode(errors="replace"), "".join(map(chr, range(128)))
    spans = r"\[:\w+:\]|[^-]-[^-]"
    old, new = (
        re.sub(
            spans,
            lambda span: "".join(re.findall(translate_posix_regex(f"[{span[0]}]"), ascii_chars)),
            unescape(charset),
        )
        for charset in [*rest, ""][:2]
    )
    text = text.translate(str.maketrans(old, new.ljust(len(old), new[-1])[: len(old)]) if new else {})
    text = text.translate(dict.fromkeys(map(ord, old * ("d" in options))))
    call.write(re.sub(rf"([{re.escape(new or old)}])\1+", r"\1", text) if "s" in options else text)
    return 0


async def checksum(call: ProgramCall) -> int:
    """Implement ``sha256sum`` and ``md5sum``."""
    for path in split_options(call.words)[1] or ["-"]:
        content = await _read_input(call, [path])
        call.write(f"{hashlib.new(call.name.removesuffix('sum'), content).hexdigest()}  {path}\n")
    return 0


async def gzip_(call: ProgramCall) -> int:
    """Implement ``gzip -c``, ``gzip -dc`` and ``gzip -t``."""
    options, paths = split_options(call.words)
    if options.keys() & {"t", "test"}:
        return max([await _test_gzip_file(call, path) for path in paths or ["-"]])
    if paths and "c" not in options:
        raise Unknown("gzip without -c: not supported by the lab")
    content = await _read_input(call, paths)
    if "d" not in options:
        content = gzip.compress(content, mtime=0)
    elif content[:2] == GZIP_MAGIC:
        content = gzip.decompress(content)
    else:
        return call.fail(f"{paths[0] if paths else 'stdin'}: not in gzip format")
    call.streams.out(content)
    return 0


async def _test_gzip_file(call: ProgramCall, path: str) -> int:
    content = await _read_input(call, [path])
    if content[:2] != GZIP_MAGIC:
        return call.fail(f"{path}: not in gzip format")
    try:
        gzip.decompress(content)
    except (OSError, EOFError, zlib.error):
        return call.fail(f"{path}: invalid compressed data")
    return 0


async def gunzip(call: ProgramCall) -> int:
    """Implement ``gunzip FILE.gz`` and ``gunzip -t``."""
    files = call.shell.files
    if "t" in split_options(call.words)[0]:
        return await gzip_(call)
    for path in split_options(call.words)[1]:
        content = await _read_input(call, [path])
        if content[:2] != GZIP_MAGIC or not path.endswith(".gz"):
            return call.fail(f"{path}: not in gzip format")
        files.write(path.removesuffix(".gz"), gzip.decompress(content))
        files.remove(path)
    return 0


async def df(call: ProgramCall) -> int:
    """Implement ``df``. Every disk is reported as half full."""
    options, paths = split_options(call.words, valued="B")
    if options.get("output") == "avail":
        return call.write_lines(["Avail", DISK_SIZE_KIB // 2 // int(options.get("B", "1K").removesuffix("K"))])
    size, half = (
        (f"{DISK_SIZE_KIB >> 20}G", f"{DISK_SIZE_KIB >> 21}G")
        if "h" in options
        else (DISK_SIZE_KIB, DISK_SIZE_KIB // 2)
    )
    call.write(f"Filesystem {'Size' if 'h' in options else '1K-blocks'} Used Available Use% Mounted on\n")
    return call.write_lines(f"/dev/sda1 {size} {half} {half} 50% {path}" for path in paths or ["/"])


async def truncate(call: ProgramCall) -> int:
    """Implement ``truncate -s BYTES`` for shortening an existing file."""
    options, paths = split_options(call.words, "s", "")
    if not options.get("s", "").isdecimal() or len(paths) != 1:
        raise Unknown(f"truncate {' '.join(call.words)}: not supported by the lab")
    call.shell.files.write(paths[0], (await _read_input(call, paths))[: int(options["s"])])
    return 0


async def du(call: ProgramCall) -> int:
    """Implement ``du`` for files, with sizes in KiB."""
    for path in split_options(call.words)[1]:
        try:
            content = await _read_input(call, [path])
        except NoFile as problem:
            return call.fail(f"cannot access '{path}': {problem}", cause=problem)
        call.write(f"{-(-len(content) // 4096) * 4}\t{path}\n")
    return 0


async def base64_(call: ProgramCall) -> int:
    options, paths = split_options(call.words, valued="w")
    content = await _read_input(call, paths)
    call.streams.out(base64.b64decode(content) if "d" in options else base64.encodebytes(content))
    return 0


# -- shell builtins ---------------------------------------------------------------------------------------------------


async def echo(call: ProgramCall) -> int:
    flags = "".join(flag_args := [*takewhile(re.compile(r"-[neE]+").fullmatch, call.words)])
    text = " ".join(call.words[len(flag_args) :])
    call.write((unescape(text) if "e" in flags else text) + "\n" * ("n" not in flags))
    return 0


async def printf(call: ProgramCall) -> int:
    name = call.words[1] if call.words[0] == "-v" else ""
    template, *values = call.words[2 if name else call.words[0] == "--" :]
    count, text = len(values), apply_printf(unescape(template), values)
    while 0 < len(values) < count:
        text += apply_printf(unescape(template), values)
        call.shell.check_size_limits(0, len(text))
    call.shell.variables |= {name: text} if name else {}
    call.write("" if name else text)
    return 0


async def read(call: ProgramCall) -> int:
    """Implement ``read``, ``mapfile`` and ``readarray``."""
    is_line, shell, source = call.name == "read", call.shell, call.streams.read
    options, names = split_options(call.words, "apnt" * is_line, "rst")
    line, end, rest = (content := await source()).partition(b"\n")
    text, separators = line.decode(errors="replace"), shell.variables.get("IFS", " \t\n")
    if not is_line:
        lines = content.decode(errors="replace").splitlines(keepends="t" not in options)
        shell.arrays[[*names, "MAPFILE"][0]] = {str(index): value for index, value in enumerate(lines)}
        return 0
    if "r" not in options and "\\" in text:
        raise Unknown("read without -r, with a backslash in its input: not supported by the lab")
    if isinstance(source, Input):
        source.left = rest
    blanks, others = "".join(filter(str.isspace, separators)), re.escape(re.sub(r"\s", "", separators))
    between = "|".join([rf"[{blanks}\0]*[{others}\0][{blanks}\0]*", rf"[{blanks}\0]+"])
    stripped = text.strip(blanks)
    parts = re.split(between, stripped)
    if not parts[-1]:  # A separator ends a field, so no empty field follows the last one.
        parts.pop()
    if "a" in options:
        shell.arrays[options["a"]] = {str(index): value for index, value in enumerate(parts)}
    elif not names:
        shell.variables["REPLY"] = text
    else:
        if len(parts) > len(names):  # The last variable gets the rest of the line.
            parts = re.split(between, stripped, maxsplit=len(names) - 1) if names[1:] else [stripped]
        shell.variables |= zip(names, [*parts, *[""] * len(names)], strict=False)
    return int(not end)


async def test(call: ProgramCall) -> int:
    args = call.words[:-1] if call.name == "[" else call.words
    try:
        return int(not _evaluate_test(call, args))
    except KeyError:
        raise Unknown(f"test {' '.join(args)}: not supported by the lab") from None
    except ValueError:
        return call.fail(f"{' '.join(args)}: unexpected operator", 2)


def _evaluate_test(call: ProgramCall, args: list[str]) -> bool:
    for connector, combine in (("-o", any), ("-a", all)):
        if connector in args[1:-1]:
            index = args.index(connector)
            if args[:index] in (["-n"], ["-z"]):  # The connector may be the operand, depending on what follows it.
                raise KeyError(connector)
            return combine([_evaluate_test(call, args[:index]), _evaluate_test(call, args[index + 1 :])])
    files = call.shell.files
    if args[:1] == ["!"]:
        return not _evaluate_test(call, args[1:])
    if len(args) < 2:
        return bool(args and args[0])
    if len(args) == 2:
        if args[0] in ("-n", "-z"):  # The text may be too long for a file name.
            return bool(args[1]) is (args[0] == "-n")
        if not args[0].startswith("-"):
            raise ValueError(args[0])
        if not args[1]:  # The lab would resolve an empty path to the working directory.
            return False
        exists = files.exists(args[1])
        results = {"-d": files.is_folder(args[1]), "-e": exists}
        results |= dict.fromkeys(("-r", "-w", "-x"), exists) | dict.fromkeys(("-f", "-S"), files.is_file(args[1]))
        if args[0] == "-s":
            return results["-d"] or (results["-f"] and files.read(args[1]) != b"")
        return args[0] not in ("-t", "-L") and results[args[0]]
    left, operator, right = args
    if operator in ("=", "==", "!="):
        return (left == right) is (operator != "!=")
    order = (int(left) > int(right)) - (int(left) < int(right))
    return order in {"-eq": (0,), "-ne": (-1, 1), "-lt": (-1,), "-gt": (1,), "-le": (-1, 0), "-ge": (0, 1)}[operator]


async def true(_call: ProgramCall) -> int:
    return 0


async def false(_call: ProgramCall) -> int:
    return 1


async def set_(call: ProgramCall) -> int:
    shell, args = call.shell, list(call.words)
    while args and re.fullmatch(r"[-+][a-zA-Z]+", args[0]):
        word = args.pop(0)
        long = args.pop(0) if "o" in word else ""
        flags = {
            *word[1:],
            {"errexit": "e", "nounset": "u", "allexport": "a", "errtrace": "E", "noglob": "f"}.get(long, long),
        }
        shell.options = shell.options | flags if word[0] == "-" else shell.options - flags
    if args:
        shell.parameters = args[args[0] == "--" :]
    return 0


async def exit_(call: ProgramCall) -> int:
    """Implement ``exit`` and ``return``."""
    raise (Ended if call.name == "exit" else Returned)(
        int(call.words[0]) % 256 if call.words else call.shell.last_exit_code
    )


async def loop_control(call: ProgramCall) -> int:
    raise LoopControl(call.name, *map(int, call.words[:1]))


async def exec_(call: ProgramCall) -> int:
    raise Ended(await call.shell.call(call.words, call.streams))


async def command(call: ProgramCall) -> int:
    """Implement ``command``, ``builtin``, ``which`` and ``type``."""
    names = split_options(call.words)[1]
    if call.name in ("command", "builtin") and call.words[0] != "-v":
        return await call.shell.call(call.words, call.streams, functions=False)
    available = [name for name in names if name in call.shell.programs or name in call.shell.functions]
    if len(available) < len(names) and not call.shell.place and call.shell.frames[-1:] and call.shell.frames[-1].line:
        raise Unknown(f"cannot determine whether {names[0]} is installed")
    return call.write_lines(f"/usr/bin/{name}" for name in available) or int(len(available) < len(names))


async def cd(call: ProgramCall) -> int:
    target = call.words[-1] if call.words else "/root"
    if not call.shell.files.is_folder(target):
        return call.fail(f"can't cd to {target}", 2)
    call.shell.files.cwd = call.shell.files.absolute(target)
    return 0


async def pwd(call: ProgramCall) -> int:
    return call.write_lines([call.shell.files.cwd])


async def xargs(call: ProgramCall) -> int:
    args = list(call.words)
    index = next(
        (
            index
            for index, word in enumerate(args)
            if word[0] != "-" and args[index - 1 : index] not in _XARGS_VALUE_OPTIONS
        ),
        len(args),
    )
    options, args = split_options(args[:index], "InL", "rt")[0], args[index:] or ["echo"]
    text, count = (await call.streams.read()).decode(), int(options.get("n") or options.get("L") or 0)
    items = [line.lstrip() for line in text.splitlines() if line.strip()] if "I" in options else shlex.split(text)
    if "I" in options:
        commands = [[word.replace(options["I"], item) for word in args] for item in items]
    elif "L" in options:
        rows = re.sub(r"[ \t]\n", " ", text).splitlines()  # A trailing blank continues the line.
        rows = [row for row in rows if row.strip()]
        commands = [args + shlex.split(" ".join(rows[index : index + count])) for index in range(0, len(rows), count)]
        commands = commands or [args] * ("r" not in options)
    else:
        commands = [
            args + items[index : index + (count or len(items))] for index in range(0, len(items), count or 1 << 30)
        ]
        commands = commands or [args] * ("r" not in options)
    codes = [await call.shell.call(argv, replace(call.streams, read=Input()), functions=False) for argv in commands]
    return 123 * any(codes)


_XARGS_VALUE_OPTIONS = (["-I"], ["-n"], ["-L"])


async def sudo(call: ProgramCall) -> int:
    """Implement ``sudo``, ``env``, ``flock`` and similar wrappers by running the wrapped command.

    Privileges and locks are not needed, because the script is the only user and runs as root.
    """
    args, inner = call.words, call.shell.create_subshell()
    valued = ("-u", "-g", "-w", "-E") if call.name == "flock" else ("-u", "-g") if call.name == "sudo" else ("-n",)
    while args and (args[0].startswith("-") or "=" in args[0]):
        inner.variables |= [args[0].partition("=")[::2]] * (args[0][0] != "-")
        args = args[2 if args[0] in valued else 1 :]
    args = args[call.name == "flock" :]
    if not args:
        exported = (name for name in inner.variables if call.name == "env" and name not in inner.unexported_variables)
        return call.write_lines(f"{name}={inner.variables[name]}" for name in exported)
    return await inner.call(["sh", *args] if args[0] == "-c" else args, call.streams, functions=False)


async def trap(call: ProgramCall) -> int:
    text, *signals = call.words
    call.shell.traps = {
        **call.shell.traps,
        **{{"0": "EXIT"}.get(signal, signal): text.strip("-") for signal in signals},
    }
    return 0


async def shift(call: ProgramCall) -> int:
    count, before = int(call.words[0]) if call.words else 1, call.shell.parameters
    call.shell.parameters = before[count * (count <= len(before)) :]
    return int(count > len(before))


async def basename(call: ProgramCall) -> int:
    """Implement ``basename``, ``dirname``, ``realpath`` and ``readlink -f``."""
    path, *end = split_options(call.words)[1]
    if call.name == "basename":
        return call.write_lines([posixpath.basename(path.rstrip("/")).removesuffix("".join(end))])
    return call.write_lines(
        [posixpath.dirname(path) or "." if call.name == "dirname" else call.shell.files.absolute(path)]
    )


async def source(call: ProgramCall) -> int:
    """Implement ``source`` and ``eval``."""
    if call.name == "eval":
        return await call.shell.include(" ".join(call.words), call.streams)
    if not call.shell.files.is_file(call.words[0]):
        raise Unknown(f"{call.words[0]}: file not found in the script's directory or repository")
    text = (await _read_input(call, call.words[:1])).decode(errors="replace")
    try:
        return await call.shell.include(text, call.streams, (call.shell.files.absolute(call.words[0]), 1))
    except Returned as returned:
        return returned.code


async def inner_shell(call: ProgramCall) -> int:
    """Start a child shell for ``sh -c TEXT [NAME [ARGUMENTS]]``, ``sh FILE`` or a script on standard input."""
    args, flags, origin, outer = list(call.words), "", ("", 0), call.shell
    while args and re.fullmatch(r"-[a-z]+|--|pipefail", args[0]) and "c" not in flags:
        flags += args.pop(0).replace("pipefail", "P")
    if "c" in flags:
        text, name, rest = args[0], args[1] if len(args) > 1 else call.name, args[2:]
    elif args and "s" not in flags:
        try:
            text, name, rest = as_bytes(outer.files.read(args[0])).decode(errors="replace"), args[0], args[1:]
        except NoFile as problem:
            raise Unknown(f"{args[0]}: {problem}") from None
        origin = outer.files.absolute(name), 1
    else:
        text, name, rest = (await call.streams.read()).decode(errors="replace"), call.name, args
    variables = {name: value for name, value in outer.variables.items() if name not in outer.unexported_variables}
    inner = Shell(
        outer.programs, copy(outer.files), variables, outer.record_unsupported, rest, name=name, watcher=outer.watcher
    )
    inner.options = frozenset({"pipefail" if flag == "P" else flag for flag in flags})
    inner.place, inner.frames, inner.loops, inner.captured = outer.place, outer.frames, outer.loops, outer.captured
    inner.is_sub = outer.is_sub or not origin[1]
    return await inner.run(text, call.streams, origin)


def standard_programs(sleep: Sleep, host: str, date: Callable[[], str]) -> dict[str, ShellProgram]:
    """Return the standard programs of a container on the node ``host``, by name."""

    async def wait(call: ProgramCall) -> int:
        match = re.fullmatch(r"(\d*\.?\d+)([smhd]?)|infinity", call.words[0] if call.words else "")
        if match is None:
            return call.fail(f"invalid time interval '{' '.join(call.words)}'")
        units = {"m": 60, "h": 3600, "d": 86400}
        await sleep(float(match[1]) * units.get(match[2], 1) if match[1] else 1e9)
        return 0

    async def hostname(call: ProgramCall) -> int:
        return call.write_lines([host])

    async def now(call: ProgramCall) -> int:
        moment = datetime.fromisoformat(date().replace("Z", "+00:00"))
        if re.search(r"(?:^| )--?[drfs]", " ".join(call.words)):
            raise Unknown(f"date {' '.join(call.words)}: not supported by the lab")
        template = next((word[1:] for word in call.words if word.startswith("+")), "%a %b %e %H:%M:%S UTC %Y")
        template = template.replace("%s", str(int(moment.timestamp()))).replace("%N", "000000000")
        return call.write_lines([moment.strftime(template)])

    async def whoami(call: ProgramCall) -> int:
        return call.write_lines([0 if call.words == ["-u"] else "root"])

    programs = {name.rstrip("_"): program for name, program in _PROGRAMS.items()}
    return programs | {"date": now, "hostname": hostname, "sleep": wait, "whoami": whoami, "id": whoami}


_PROGRAMS: Mapping[str, ShellProgram] = {
    **{
        program.__name__: program
        for program in (ls, cat, rm, ln, mkdir, touch, stat, mktemp, find, tar, df, du, gunzip, truncate)
    },
    **{
        program.__name__: program
        for program in (sed, awk, jq, cut, wc, sort, uniq, paste, seq, tee, tr, echo, printf, base64_)
    },
    **{program.__name__: program for program in (false, set_, exec_, cd, pwd, trap, shift, xargs)},
    **dict.fromkeys(("sh", "bash", "dash"), inner_shell),
    **dict.fromkeys(("grep", "egrep", "fgrep"), grep),
    **dict.fromkeys(("mv", "cp", "install"), mv),
    **dict.fromkeys(("head", "tail"), head),
    **dict.fromkeys(("read", "mapfile", "readarray"), read),
    **dict.fromkeys(("source", ".", "eval"), source),
    **dict.fromkeys(("exit", "return"), exit_),
    **dict.fromkeys(("command", "builtin", "which", "type"), command),
    **dict.fromkeys(("sudo", "nohup", "env", "time", "nice", "flock"), sudo),
    **dict.fromkeys(("break", "continue"), loop_control),
    **dict.fromkeys(("sha256sum", "md5sum"), checksum),
    **dict.fromkeys(("true", "sync", ":", "chown", "chmod", "logger", "umask", "clear"), true),
    **dict.fromkeys(("basename", "dirname", "realpath", "readlink"), basename),
    **dict.fromkeys(("test", "["), test),
    "gzip": gzip_,
}

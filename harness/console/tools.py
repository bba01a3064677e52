"""The small programs that every container has: files, text, and what a shell's scripts lean on.

Each knows the options that people use in an ovn-central container; others it refuses as the program would.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import io
import posixpath
import re
import tarfile
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from fnmatch import fnmatchcase

from harness.console.cluster import Sleep
from harness.console.files import NoFile, as_bytes
from harness.console.shell import Call, Ended, LoopControl, Program, Unknown

DISK = 100 << 20
"""KiB of each node's disk."""

GZIPPED = b"\x1f\x8b"
"""How such a file begins."""


def parted(words: list[str], valued: str = "") -> tuple[dict[str, str], list[str]]:
    """(options by their letter or long name, the other words). ``valued`` are letters that take a value."""
    options: dict[str, str] = {}
    rest: list[str] = []
    left = iter(words)
    for word in left:
        if word == "--":
            rest += left
        elif word.startswith("--"):
            name, _, value = word[2:].partition("=")
            options[name] = value
        elif word.startswith("-") and len(word) > 1:
            for at, letter in enumerate(word[1:], start=2):
                if letter in valued:
                    options[letter] = word[at:] or next(left, "")
                    break
                options[letter] = ""
        else:
            rest.append(word)
    return options, rest


# -- files ------------------------------------------------------------------------------------------------------------


async def ls(call: Call) -> int:
    options, paths = parted(call.words)
    files, code = call.shell.files, 0
    for path in paths or ["."]:
        if files.is_file(path) or ("d" in options and files.is_folder(path)):
            names = [path]
        else:
            try:
                names = files.names(path)
            except NoFile as problem:
                code = call.fail(f"cannot access '{path}': {problem}", 2)
                continue
            if not {"a", "A"} & options.keys():
                names = [name for name in names if not name.startswith(".")]
            if len(paths) > 1:
                call.say(f"{path}:\n")
        for name in names:
            call.say(f"{_long(call, path, name)}{name}\n" if "l" in options else f"{name}\n")
    return code


def _long(call: Call, folder: str, name: str) -> str:
    path = folder if folder == name else posixpath.join(folder, name)
    if call.shell.files.is_folder(path):
        return "drwxr-xr-x 2 nobody nogroup     4096 "
    size = len(as_bytes(call.shell.files.read(path)))
    return f"-rw-r----- 1 nobody nogroup {size:8} "


async def cat(call: Call) -> int:
    _, paths = parted(call.words)
    if not paths:
        call.streams.out(await call.streams.read())
        return 0
    code = 0
    for path in paths:
        try:
            call.streams.out(as_bytes(call.shell.files.read(path)) if path != "-" else await call.streams.read())
        except NoFile as problem:
            code = call.fail(f"{path}: {problem}")
    return code


async def rm(call: Call) -> int:
    options, paths = parted(call.words)
    files, code = call.shell.files, 0
    for path in paths:
        if not (files.is_file(path) or files.is_folder(path)):
            code = code if "f" in options else call.fail(f"cannot remove '{path}': No such file or directory")
        elif files.is_folder(path) and not {"r", "R", "recursive"} & options.keys():
            code = call.fail(f"cannot remove '{path}': Is a directory")
        elif files.whole(path) == "/":
            code = call.fail("it is dangerous to operate recursively on '/'")
        else:
            files.remove(path)
    return code


async def _moved(call: Call, act: str) -> int:
    options, paths = parted(call.words, valued="t")
    target = options["t"] if "t" in options else paths.pop() if len(paths) > 1 else ""
    if not target or not paths:
        return call.fail("missing file operand")
    if len(paths) > 1 and not call.shell.files.is_folder(target):
        return call.fail(f"target '{target}' is not a directory")
    code = 0
    for path in paths:
        try:
            getattr(call.shell.files, act)(path, target)
        except NoFile as problem:
            code = call.fail(f"cannot {act} '{path}' to '{target}': {problem}")
    return code


async def mv(call: Call) -> int:
    return await _moved(call, "move")


async def cp(call: Call) -> int:
    return await _moved(call, "copy")


async def ln(call: Call) -> int:
    options, paths = parted(call.words)
    if options or len(paths) != 2:
        raise Unknown(f"ln {' '.join(call.words)}: not in this lab")
    try:
        call.shell.files.link(*paths)
    except NoFile as problem:
        return call.fail(f"failed to create hard link '{paths[1]}' => '{paths[0]}': {problem}")
    return 0


async def mkdir(call: Call) -> int:
    options, paths = parted(call.words)
    for path in paths:
        if call.shell.files.is_folder(path) and "p" not in options:
            return call.fail(f"cannot create directory '{path}': File exists")
        call.shell.files.make_folder(path)
    return 0


async def touch(call: Call) -> int:
    for path in parted(call.words)[1]:
        if not call.shell.files.is_file(path):
            call.shell.files.write(path, b"")
    return 0


async def stat(call: Call) -> int:
    """Whose a file is: the same for all."""
    options, paths = parted(call.words, valued="c")
    if options != {"c": "%u:%g"}:
        raise Unknown(f"stat {' '.join(call.words)}: not in this lab")
    for path in paths:
        if not (call.shell.files.is_file(path) or call.shell.files.is_folder(path)):
            return call.fail(f"cannot statx '{path}': No such file or directory")
        call.say("65534:65534\n")
    return 0


async def mktemp(call: Call) -> int:
    options, _ = parted(call.words, valued="pt")
    number = sum(name.startswith("tmp.") for name in call.shell.files.names("/tmp"))
    path = f"/tmp/tmp.{number:010d}"
    if "d" in options:
        call.shell.files.make_folder(path)
    elif "u" not in options:
        call.shell.files.write(path, b"")
    call.say(f"{path}\n")
    return 0


async def find(call: Call) -> int:
    """``find PATH [-mindepth N] [-maxdepth N] [-name PATTERN] [-exec ... {} +|;]``."""
    words, start = list(call.words), []
    while words and not words[0].startswith("-"):
        start.append(words.pop(0))
    given: dict[str, str] = {}
    act: list[str] = []
    while words:
        word = words.pop(0)
        if word == "-exec":
            end = next((n for n, one in enumerate(words) if one in ("+", ";")), None)
            if end is None:
                return call.fail("missing argument to `-exec'")
            act, words = words[:end], words[end + 1 :]
        elif word in ("-mindepth", "-maxdepth", "-name", "-type") and words:
            given[word] = words.pop(0)
        else:
            raise Unknown(f"find {word}: not in this lab")
    found = [path for one in start or ["."] for path in _below(call, one, 0, given)]
    if act:
        at = act.index("{}") if "{}" in act else len(act)
        return await call.shell.call([*act[:at], *found, *act[at + 1 :]], call.streams) if found else 0
    call.say("".join(f"{path}\n" for path in found))
    return 0


def _below(call: Call, path: str, depth: int, given: Mapping[str, str]) -> list[str]:
    files, found = call.shell.files, []
    kind = "d" if files.is_folder(path) else "f"
    fits = fnmatchcase(posixpath.basename(path), given.get("-name", "*")) and given.get("-type", kind) == kind
    if depth >= int(given.get("-mindepth", 0)) and fits:
        found.append(path)
    if kind == "d" and depth < int(given.get("-maxdepth", 20)):
        found += [one for name in files.names(path) for one in _below(call, f"{path}/{name}", depth + 1, given)]
    return found


async def tar(call: Call) -> int:
    """What ``kubectl cp`` asks for: ``tar cf - PATH`` and ``tar -xmf - -C PATH``."""
    words = [word if word.startswith("-") or number else f"-{word}" for number, word in enumerate(call.words)]
    options, paths = parted(words, valued="fC")
    files = call.shell.files
    if options.get("f") != "-":
        raise Unknown("tar with a file: not in this lab")
    if "c" in options:
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for path in (one for top in paths for one in _below(call, top, 0, {"-type": "f"})):
                content = as_bytes(files.read(path))
                entry = tarfile.TarInfo(path.lstrip("/"))
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
        call.streams.out(packed.getvalue())
        return 0 if packed.tell() else call.fail("nothing to pack")
    with tarfile.open(fileobj=io.BytesIO(await call.streams.read())) as archive:
        for entry in archive:
            packed_file = archive.extractfile(entry)
            path = posixpath.join(options.get("C") or "/", entry.name)
            if packed_file is None:
                files.make_folder(path)
            else:
                files.write(path, packed_file.read())
    return 0


# -- text -------------------------------------------------------------------------------------------------------------


async def _input(call: Call, paths: list[str]) -> bytes:
    """Of the files, or of whatever is piped in. Raises NoFile, with the file's name."""
    if not paths:
        return await call.streams.read()
    found = b""
    for path in paths:
        try:
            found += as_bytes(call.shell.files.read(path)) if path != "-" else await call.streams.read()
        except NoFile as problem:
            raise NoFile(f"{path}: {problem}") from None
    return found


def _pattern(text: str, *, extended: bool, fixed: bool = False) -> str:
    """A pattern of grep or sed as Python has it."""
    if fixed:
        return re.escape(text)
    text = re.sub(r"\[:(alnum|alpha|digit|space):\]", lambda one: _CLASSES[one[1]], text)
    return (
        text if extended else re.sub(r"\\?([|(){}+?])", lambda one: one[1] if len(one[0]) > 1 else f"\\{one[1]}", text)
    )


_CLASSES = {"alnum": "A-Za-z0-9", "alpha": "A-Za-z", "digit": "0-9", "space": r"\s"}


async def grep(call: Call) -> int:
    options, rest = parted(call.words, valued="eABCm")
    if "e" in options:
        rest.insert(0, options["e"])
    if not rest:
        return call.fail("usage: grep [OPTION]... PATTERNS [FILE]...", 2)
    try:
        text = (await _input(call, rest[1:])).decode(errors="replace")
        wanted = re.compile(
            _pattern(rest[0], extended="E" in options, fixed="F" in options), re.I if "i" in options else 0
        )
    except NoFile as problem:
        return call.fail(str(problem), 2)
    except re.error as error:
        return call.fail(str(error), 2)
    lines = [line for line in text.splitlines() if (wanted.search(line) is None) == ("v" in options)]
    if "q" not in options:
        if "c" in options:
            call.say(f"{len(lines)}\n")
        elif "o" in options:
            call.say("".join(f"{one[0]}\n" for line in lines for one in wanted.finditer(line)))
        else:
            call.say("".join(f"{line}\n" for line in lines))
    return int(not lines)


async def sed(call: Call) -> int:
    """``s/OLD/NEW/[g]``, and ``-n '/WORD/p'``."""
    options, rest = parted(call.words, valued="e")
    script = options["e"] if "e" in options else rest.pop(0) if rest else ""
    try:
        lines = (await _input(call, rest)).decode(errors="replace").splitlines()
    except NoFile as problem:
        return call.fail(f"can't read {problem}", 2)
    extended = bool({"E", "r"} & options.keys())
    change = re.fullmatch(r"s(.)(.*)\1(.*)\1(g?)", script)
    shown = re.fullmatch(r"/(.*)/p", script)
    if change is not None:
        new = re.sub(r"(?<!\\)&", r"\\g<0>", change[3])
        old = _pattern(change[2], extended=extended)
        lines = [re.sub(old, new, line, count=0 if change[4] else 1) for line in lines]
    elif shown is not None and "n" in options:
        lines = [line for line in lines if re.search(_pattern(shown[1], extended=extended), line)]
    else:
        raise Unknown(f"sed {script}: not in this lab")
    call.say("".join(f"{line}\n" for line in lines))
    return 0


async def awk(call: Call) -> int:
    """``{print $1, $2}``, with ``-F`` and a word that lines must have."""
    options, rest = parted(call.words, valued="F")
    script = re.fullmatch(r"\s*(?:/(.*)/)?\s*\{\s*print\s*(.*?)\s*;?\s*\}\s*", rest[0] if rest else "")
    fields = re.findall(r"\$(\d+|NF)", script[2]) if script is not None else []
    if script is None or re.sub(r"[\s,]|\$(\d+|NF)", "", script[2]):
        raise Unknown(f"awk {' '.join(rest[:1])}: not in this lab")
    text = (await _input(call, rest[1:])).decode(errors="replace")
    for line in text.splitlines():
        if script[1] and not re.search(script[1], line):
            continue
        parts = line.split(options["F"]) if options.get("F") else line.split()
        values = [line, *parts]
        wanted = [len(parts) if one == "NF" else int(one) for one in fields]
        call.say(" ".join(values[n] if n < len(values) else "" for n in wanted) + "\n" if fields else f"{line}\n")
    return 0


async def cut(call: Call) -> int:
    """``-c LIST``, or ``-f LIST`` with ``-d``."""
    options, paths = parted(call.words, valued="cdf")
    sign = "" if "c" in options else options.get("d", "\t")
    ranges = [one.partition("-") for one in (options.get("c") or options.get("f", "")).split(",")]
    spans = [(int(low or 1), int(high or (1e9 if dash else low))) for low, dash, high in ranges]
    for line in (await _input(call, paths)).decode(errors="replace").splitlines():
        parts = line.split(sign) if sign else list(line)
        kept = [part for n, part in enumerate(parts, start=1) if any(low <= n <= high for low, high in spans)]
        call.say(f"{sign.join(kept) if sign in line else line}\n")
    return 0


async def _ends(call: Call, *, first: bool) -> int:
    words = [f"-n{word[1:]}" if re.fullmatch(r"-\d+", word) else word for word in call.words]
    options, paths = parted(words, valued="nc")
    if first and "c" in options and not paths:
        size = int(options["c"])
        call.streams.out((await call.streams.read(size))[:size] if size else b"")
        return 0
    try:
        lines = (await _input(call, paths)).splitlines(keepends=True)
    except NoFile as problem:
        return call.fail(f"cannot open {problem}")
    if "c" in options:
        size, content = int(options["c"]), b"".join(lines)
        call.streams.out(content[:size] if first else content[-size:] if size else b"")
        return 0
    count = int(options.get("n") or 10)
    call.streams.out(b"".join(lines[:count] if first else lines[-count:] if count else []))
    return 0


async def head(call: Call) -> int:
    return await _ends(call, first=True)


async def tail(call: Call) -> int:
    return await _ends(call, first=False)


async def wc(call: Call) -> int:
    options, paths = parted(call.words)
    content = await _input(call, paths)
    numbers = {"l": content.count(b"\n"), "w": len(content.split()), "c": len(content)}
    call.say(" ".join(str(numbers[one]) for one in numbers if one in options or not options) + "\n")
    return 0


async def sort(call: Call) -> int:
    options, paths = parted(call.words, valued="k")
    lines = sorted((await _input(call, paths)).decode(errors="replace").splitlines(), reverse="r" in options)
    call.say("".join(f"{line}\n" for line in (dict.fromkeys(lines) if "u" in options else lines)))
    return 0


async def tr(call: Call) -> int:
    options, rest = parted(call.words)
    text = (await call.streams.read()).decode(errors="replace")
    old = rest[0].encode().decode("unicode_escape") if rest else ""
    if "d" in options:
        call.say("".join(sign for sign in text if sign not in old))
    elif len(rest) == 2:
        new = rest[1].encode().decode("unicode_escape")
        call.say(text.translate(str.maketrans(old, (new + new[-1:] * len(old))[: len(old)])))
    return 0


async def checksum(call: Call) -> int:
    """sha256sum and md5sum."""
    paths = parted(call.words)[1]
    for path in paths or ["-"]:
        try:
            content = await _input(call, [path])
        except NoFile as problem:
            return call.fail(str(problem))
        call.say(f"{hashlib.new(call.name.removesuffix('sum'), content).hexdigest()}  {path}\n")
    return 0


async def zipped(call: Call) -> int:
    """``gzip -c``, and ``gzip -dc``."""
    options, paths = parted(call.words)
    if paths and "c" not in options:
        raise Unknown("gzip without -c: not in this lab")
    content = await _input(call, paths)
    if "d" not in options:
        content = gzip.compress(content, mtime=0)
    elif content[:2] == GZIPPED:
        content = gzip.decompress(content)
    else:
        return call.fail(f"{paths[0] if paths else 'stdin'}: not in gzip format")
    call.streams.out(content)
    return 0


async def gunzip(call: Call) -> int:
    """``gunzip FILE.gz``."""
    files = call.shell.files
    for path in parted(call.words)[1]:
        try:
            content = as_bytes(files.read(path))
        except NoFile as problem:
            return call.fail(f"{path}: {problem}")
        if content[:2] != GZIPPED or not path.endswith(".gz"):
            return call.fail(f"{path}: not in gzip format")
        files.write(path.removesuffix(".gz"), gzip.decompress(content))
        files.remove(path)
    return 0


async def df(call: Call) -> int:
    """Half of each disk is free."""
    options, paths = parted(call.words, valued="B")
    if options.get("output") == "avail":
        block = int(options.get("B", "1K").removesuffix("K"))
        call.say(f"Avail\n{DISK // 2 // block}\n")
        return 0
    size, half, head = (
        (f"{DISK >> 20}G", f"{DISK >> 21}G", "Size") if "h" in options else (DISK, DISK // 2, "1K-blocks")
    )
    call.say(f"Filesystem {head} Used Available Use% Mounted on\n")
    call.say("".join(f"/dev/sda1 {size} {half} {half} 50% {path}\n" for path in paths or ["/"]))
    return 0


async def du(call: Call) -> int:
    """Of files, in KiB."""
    for path in parted(call.words)[1]:
        try:
            content = await _input(call, [path])
        except NoFile as problem:
            return call.fail(f"cannot access '{path}': {problem}")
        call.say(f"{-(-len(content) // 4096) * 4}\t{path}\n")
    return 0


async def base64_(call: Call) -> int:
    options, paths = parted(call.words, valued="w")
    content = await _input(call, paths)
    call.streams.out(base64.b64decode(content) if "d" in options else base64.encodebytes(content))
    return 0


# -- the shell's own --------------------------------------------------------------------------------------------------


async def echo(call: Call) -> int:
    newline = call.words[:1] != ["-n"]
    call.say(" ".join(call.words if newline else call.words[1:]) + "\n" * newline)
    return 0


async def printf(call: Call) -> int:
    form, values = call.words[0].encode().decode("unicode_escape"), call.words[1:]
    holes = len(re.findall(r"%[sd]", form))
    form = re.sub(r"%[sd]", "%s", form)
    if not holes:
        call.say(form.replace("%%", "%"))
    for at in range(0, max(len(values), 1) if holes else 0, max(holes, 1)):
        call.say(form % tuple([*values[at : at + holes], *[""] * holes][:holes]))
    return 0


async def test(call: Call) -> int:
    words = call.words[:-1] if call.name == "[" else call.words
    try:
        return int(not _holds(call, words))
    except (KeyError, ValueError):
        return call.fail(f"{' '.join(words)}: unexpected operator", 2)


def _holds(call: Call, words: list[str]) -> bool:
    for joint, every in (("-o", any), ("-a", all)):
        if joint in words[1:-1]:
            at = words.index(joint)
            return every([_holds(call, words[:at]), _holds(call, words[at + 1 :])])
    files = call.shell.files
    if words[:1] == ["!"]:
        return not _holds(call, words[1:])
    if len(words) < 2:
        return bool(words and words[0])
    if len(words) == 2:
        there = files.is_file(words[1]) or files.is_folder(words[1])
        known = {"-n": bool(words[1]), "-z": not words[1], "-d": files.is_folder(words[1]), "-e": there}
        known |= dict.fromkeys(("-f", "-r", "-s", "-S", "-w"), files.is_file(words[1])) | {"-x": there}
        return known[words[0]]
    left, how, right = words
    if how in ("=", "==", "!="):
        return (left == right) is (how != "!=")
    if how == "=~":
        return re.search(right, left) is not None
    order = (int(left) > int(right)) - (int(left) < int(right))
    return order in {"-eq": (0,), "-ne": (-1, 1), "-lt": (-1,), "-gt": (1,), "-le": (-1, 0), "-ge": (0, 1)}[how]


async def true(_call: Call) -> int:
    return 0


async def false(_call: Call) -> int:
    return 1


async def set_(call: Call) -> int:
    call.shell.errexit = call.shell.errexit or any(re.fullmatch(r"-\w*e\w*", word) for word in call.words)
    return 0


async def exit_(call: Call) -> int:
    raise Ended(int(call.words[0]) if call.words else call.shell.last)


async def loop_control(call: Call) -> int:
    """``break`` and ``continue``, of the innermost loop."""
    raise LoopControl(call.name)


async def exec_(call: Call) -> int:
    raise Ended(await call.shell.call(call.words, call.streams))


async def command(call: Call) -> int:
    """``command -v``, ``which`` and ``type``."""
    names = parted(call.words)[1]
    if call.name == "command" and "-v" not in call.words:
        return await call.shell.call(call.words, call.streams)
    found = [name for name in names if name in call.shell.programs]
    call.say("".join(f"/usr/bin/{name}\n" for name in found))
    return int(len(found) < len(names))


async def cd(call: Call) -> int:
    target = call.words[0] if call.words else "/root"
    if not call.shell.files.is_folder(target):
        return call.fail(f"can't cd to {target}", 2)
    call.shell.files.here = call.shell.files.whole(target)
    return 0


async def pwd(call: Call) -> int:
    call.say(f"{call.shell.files.here}\n")
    return 0


async def xargs(call: Call) -> int:
    words, read = call.words[call.words[:1] == ["-r"] :], (await call.streams.read()).decode().split()
    if not words or words[0].startswith("-"):
        raise Unknown(f"xargs {' '.join(call.words)}: not in this lab (xargs [-r] COMMAND is)")
    return await call.shell.call([*words, *read], call.streams) if read or words == call.words else 0


async def sudo(call: Call) -> int:
    """Everybody is root here."""
    words = call.words
    while words and words[0].startswith("-"):
        words = words[2 if words[0] in ("-u", "-g") else 1 :]
    return await call.shell.call(words, call.streams) if words else 1


async def trap(call: Call) -> int:
    if len(call.words) > 1 and "EXIT" in call.words[1:]:
        call.shell.at_end = "" if call.words[0] == "-" else call.words[0]
    return 0


async def env(call: Call) -> int:
    call.say("".join(f"{name}={value}\n" for name, value in call.shell.variables.items()))
    return 0


async def shift(call: Call) -> int:
    del call.shell.parameters[: int(call.words[0]) if call.words else 1]
    return 0


async def basename(call: Call) -> int:
    call.say(f"{getattr(posixpath, call.name)(call.words[0])}\n")
    return 0


async def inner_shell(call: Call) -> int:
    """``sh -c TEXT [NAME [WORDS]]``, ``sh FILE``, or a script that is piped in."""
    words = list(call.words)
    errexit = False
    while words and re.fullmatch(r"-[a-z]+", words[0]) and "c" not in words[0]:
        errexit |= "e" in words.pop(0)
    if words and words[0].startswith("-") and "c" in words[0]:
        errexit |= "e" in words[0]
        text, name, rest = words[1], words[2] if len(words) > 2 else call.name, words[3:]
    elif words:
        try:
            text, name, rest = as_bytes(call.shell.files.read(words[0])).decode(errors="replace"), words[0], words[1:]
        except NoFile as problem:
            return call.fail(f"{words[0]}: {problem}", 127)
    else:
        text, name, rest = (await call.streams.read()).decode(errors="replace"), call.name, []
    inner = replace(
        call.shell,
        variables=dict(call.shell.variables),
        functions={},
        parameters=rest,
        name=name,
        errexit=errexit,
        at_end="",
    )
    return await inner.run(text, call.streams)


def usual(sleep: Sleep, host: str, date: Callable[[], str]) -> dict[str, Program]:
    """The programs of a container on the node ``host``."""

    async def wait(call: Call) -> int:
        found = re.fullmatch(r"(\d*\.?\d+)([smhd]?)|infinity", call.words[0] if call.words else "")
        if found is None:
            return call.fail(f"invalid time interval '{' '.join(call.words)}'")
        units = {"m": 60, "h": 3600, "d": 86400}
        await sleep(float(found[1]) * units.get(found[2], 1) if found[1] else 1e9)
        return 0

    async def hostname(call: Call) -> int:
        call.say(f"{host}\n")
        return 0

    async def now(call: Call) -> int:
        moment = datetime.fromisoformat(date().replace("Z", "+00:00"))
        form = next((word[1:] for word in call.words if word.startswith("+")), "%a %b %e %H:%M:%S UTC %Y")
        form = form.replace("%s", str(int(moment.timestamp()))).replace("%N", "000000000")
        call.say(f"{moment.strftime(form)}\n")
        return 0

    async def whoami(call: Call) -> int:
        call.say("root\n")
        return 0

    own = {name.rstrip("_"): program for name, program in _NAMED.items()}
    return own | {"date": now, "hostname": hostname, "sleep": wait, "whoami": whoami}


_NAMED: Mapping[str, Program] = {
    **{one.__name__: one for one in (ls, cat, rm, mv, cp, ln, mkdir, touch, stat, mktemp, find, tar)},
    **{one.__name__: one for one in (df, du, gunzip)},
    **{one.__name__: one for one in (grep, sed, awk, cut, head, tail, wc, sort, tr, echo, printf, base64_)},
    **{one.__name__: one for one in (test, true, false, set_, exit_, exec_, command, cd, pwd, trap, env, shift, sudo)},
    **dict.fromkeys(("sh", "bash", "dash"), inner_shell),
    **dict.fromkeys(("which", "type"), command),
    "nohup": sudo,
    "xargs": xargs,
    **dict.fromkeys(("break", "continue"), loop_control),
    **dict.fromkeys(("sha256sum", "md5sum"), checksum),
    **dict.fromkeys(("sync", ":", "export", "unset", "chown", "chmod"), true),
    **dict.fromkeys(("basename", "dirname"), basename),
    "[": test,
    "gzip": zipped,
}

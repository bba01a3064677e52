"""The lab's programs that search, edit and format text.

grep selects and formats lines as GNU grep does.
"""

import base64
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from typing import Any

lazy import jq as jq_library

from harness.shell.awk.compiler import compile_program
from harness.shell.awk.parser import check_assignable, unescape_string
from harness.shell.awk.runtime import AwkState
from harness.shell.errors import Unknown
from harness.shell.expressions import to_number, unescape
from harness.shell.file_tools import read_input
from harness.shell.filesystem import NoFile, as_bytes
from harness.shell.interpreter import ProgramCall
from harness.shell.options import parse_options
from harness.shell.regex import find_matches, translate_posix_regex
from harness.shell.sed import StreamEditor, parse_sed_script


async def _read_lines(call: ProgramCall, paths: list[str]) -> list[str]:
    text = (await read_input(call, paths)).decode(errors="replace")
    return text.removesuffix("\n").split("\n") if text else []


async def grep(call: ProgramCall) -> int:
    options, rest = parse_options(call.name, call.words, "e= A= B= m= E F P G v c o q i w x s a h n")
    options |= {"egrep": {"E": ""}, "fgrep": {"F": ""}}.get(call.name, {})
    if "e" not in options and not rest:
        return call.fail("usage: grep [OPTION]... PATTERNS [FILE]...", 2)
    regex = _compile_grep_patterns((options["e"] if "e" in options else rest.pop(0)).split("\n"), options)
    try:
        files = [await _read_lines(call, [path]) for path in rest or ["-"]]
    except NoFile as problem:
        if rest[1:]:
            raise Unknown("grep with several files, one of which is missing: not supported by the lab") from None
        return call.fail(str(problem), 2, cause=problem)
    if files[1:] and "q" not in options and ("h" not in options or options.keys() & {*"ABcmn"}):
        raise Unknown("grep with several files: not supported by the lab")
    lines = [line for file in files for line in file]
    matches, output = _run_grep(regex, lines, options)
    if matches and options.keys() & {"q", "m"}:
        call.shell.watcher.taken = sum(len(line) + 1 for line in lines[: matches[-1] + 1])
    call.write_lines(output)
    return int(not matches)


async def sed(call: ProgramCall) -> int:
    """Implement the sed commands ``s``, ``p``, ``d`` and ``q``, with addresses and blocks that are not nested."""
    options, rest = parse_options(call.name, call.words, "e= n E r i")
    commands = parse_sed_script(options["e"] if "e" in options else rest.pop(0))
    has_backup_suffix = any(re.match("-[nEr]*i.", word) for word in call.words)
    if has_backup_suffix or rest[1:] or ("i" in options and not rest):
        raise Unknown(f"sed {' '.join(call.words)[:80]}: not supported by the lab")
    try:
        text = (await read_input(call, rest)).decode(errors="replace")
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
    options, (text, *paths) = parse_options(call.name, call.words, "F= v=")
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
    options, (text, *paths) = parse_options(call.name, args, "r c e M")
    code = re.sub(r'"(?:[^"\\]|\\[^(])*"', "", text)
    identifiers = re.findall(
        r"(?<![\w.$])[A-Za-z_]\w*\b(?!:)|\$ENV|\$__|\*|\.\.|(?<![\w.])(?:env|input|import|include|def)", code
    )
    if (
        not all(map(_ALLOWED_JQ_WORDS.fullmatch, identifiers))
        or len(re.findall(r"[+,;]|\\\(| as |join|tostring", code)) > 6
    ):
        raise Unknown(f"jq {text[:80]}: not supported by the lab")
    try:
        values = _compile_jq(text, json.dumps(variables)).input_text((await read_input(call, paths)).decode()).all()
    except ValueError as error:
        return call.fail(f"error: {error}", 5)
    style: dict[str, Any] = {"separators": (",", ":")} if "c" in options else {"indent": 2}
    for result in values:
        call.write_lines(
            [result if "r" in options and isinstance(result, str) else json.dumps(result, ensure_ascii=False, **style)]
        )
    return 0 if "e" not in options else 4 if not values else int(values[-1] is None or values[-1] is False)


@lru_cache(maxsize=64)  # Compiling takes longer than running a filter, and a polling loop repeats its filters.
def _compile_jq(text: str, variables_json: str) -> Any:
    return jq_library.compile(text, args=json.loads(variables_json))


async def cut(call: ProgramCall) -> int:
    """Implement ``cut -c LIST`` and ``cut -f LIST [-d DELIMITER]``."""
    options, paths = parse_options(call.name, call.words, "c= d= f=")
    delimiter = "" if "c" in options else options.get("d", "\t")
    ranges = [item.partition("-") for item in (options.get("c") or options.get("f", "")).split(",")]
    spans = [(int(low or 1), int(high or (1e9 if dash else low))) for low, dash, high in ranges]
    for line in (await read_input(call, paths)).decode(errors="replace").splitlines():
        parts = line.split(delimiter) if delimiter else list(line)
        selected = [part for n, part in enumerate(parts, start=1) if any(low <= n <= high for low, high in spans)]
        call.write(f"{delimiter.join(selected) if delimiter in line else line}\n")
    return 0


async def head(call: ProgramCall) -> int:
    """Implement ``head`` and ``tail``."""
    options, paths = parse_options(call.name, [re.sub(r"^-(\d+)$", r"-n\1", word) for word in call.words], "n= c= q")
    amount, is_head = options.get("c") or options.get("n") or "10", call.name == "head"
    count = int(amount)
    is_prefix = is_head and "c" in options
    if is_prefix and not paths:
        content = await call.streams.read(count) if count else b""
    else:
        content = await read_input(call, paths, count if is_prefix else 0)
    part = slice(count) if is_head else slice(count - 1 if amount[0] == "+" else -abs(count) or len(content), None)
    call.streams.out(output := content[part] if "c" in options else b"".join(content.splitlines(keepends=True)[part]))
    if is_head and output != content:
        call.shell.watcher.taken = len(output)
    return 0


async def wc(call: ProgramCall) -> int:
    options, paths = parse_options(call.name, call.words, "l|lines w|words c|bytes")
    content = await read_input(call, paths)
    numbers = {"l": content.count(b"\n"), "w": len(content.split()), "c": len(content)}
    return call.write_lines([" ".join(str(numbers[flag]) for flag in numbers if flag in options or not options)])


async def sort(call: ProgramCall) -> int:
    options, paths = parse_options(call.name, call.words, "t= k= r u n V")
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
        (line for line, _ in groupby(await _read_lines(call, parse_options(call.name, call.words)[1])))
    )


async def paste(call: ProgramCall) -> int:
    options, paths = parse_options(call.name, call.words, "d= s")
    lines = await _read_lines(call, paths)
    return call.write_lines([options.get("d", "\t").join(lines)] if "s" in options else lines)


async def seq(call: ProgramCall) -> int:
    *leading, last = map(int, call.words)
    first, step = [*leading, 1, 1][:2]
    numbers = range(first, last + (1 if step > 0 else -1), step)
    call.shell.check_size_limits(8 * len(numbers))
    return call.write_lines(numbers)


async def tee(call: ProgramCall) -> int:
    (options, paths), files = parse_options(call.name, call.words, "a"), call.shell.files
    call.streams.out(content := await call.streams.read())
    for path in (path for path in paths if not path.startswith("/dev/")):
        before = as_bytes(files.read(path)) if "a" in options and files.is_file(path) else b""
        call.shell.check_size_limits(len(content) // 16)
        files.write(path, before + content)
    return 0


async def tr(call: ProgramCall) -> int:
    options, rest = parse_options(call.name, call.words, "d s")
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


async def base64_(call: ProgramCall) -> int:
    options, paths = parse_options(call.name, call.words, "d|decode w|wrap=")
    content = await read_input(call, paths)
    if "d" in options:
        call.streams.out(base64.b64decode(content))
    elif options.get("w") == "0":
        call.streams.out(base64.b64encode(content))
    elif "w" in options:
        raise Unknown(f"base64 -w {options['w']}: not supported by the lab")
    else:
        call.streams.out(base64.encodebytes(content))
    return 0


def _compile_grep_patterns(patterns: Sequence[str], options: Mapping[str, str]) -> re.Pattern[str]:
    r"""Combine ``patterns`` into one regular expression. With ``-P``, the group ``kept`` is the part after ``\K``."""
    has_back_reference = "F" not in options and any(re.search(r"\\\d", pattern) for pattern in patterns)
    is_perl_only = "P" in options and (patterns[1:] or "[:" in patterns[0] or {"K", "|"} <= {*patterns[0]})
    if len(options.keys() & {*"EFPG"}) > 1 or (patterns[1:] and has_back_reference) or is_perl_only:
        raise Unknown(f"grep {' '.join(patterns)[:80]}: not supported with these options by the lab")
    if "F" in options:
        text = "|".join(map(re.escape, patterns))
    elif "P" in options:
        before, _, kept = patterns[0].rpartition(r"\K")
        text = f"{before}(?P<kept>{kept})"
    else:
        text = "|".join(translate_posix_regex(pattern, extended="E" in options) for pattern in patterns)
    re.compile(text)  # The template must not complete unbalanced parentheses.
    template = "^(?:{})$" if "x" in options else r"(?<!\w)(?:{})(?!\w)" if "w" in options else "{}"
    return re.compile(template.format(text), re.IGNORECASE if "i" in options else 0)


def _run_grep(regex: re.Pattern[str], lines: Sequence[str], options: Mapping[str, str]) -> tuple[list[int], list[str]]:
    """Return the indexes of the selected lines, and the lines to print."""
    limit = int(options.get("m", len(lines) + 1))
    if limit < 1:
        raise Unknown(f"grep -m {limit}: not supported by the lab")
    matches = [index for index, line in enumerate(lines) if (regex.search(line) is None) == ("v" in options)]
    matches = matches[: 1 if "q" in options else limit]
    if options.keys() & {"q", "c"}:
        return matches, [] if "q" in options else [str(len(matches))]
    is_binary = "a" not in options and any("\0" in line for line in lines)
    if is_binary or ("o" in options and options.keys() & {*"ABv"}):
        raise Unknown("grep on binary data, or grep -o with -A, -B or -v: not supported by the lab")
    return matches, list(_format_lines(regex, lines, matches, options))


def _format_lines(
    regex: re.Pattern[str], lines: Sequence[str], matches: Sequence[int], options: Mapping[str, str]
) -> Iterator[str]:
    before, after = int(options.get("B", 0)), int(options.get("A", 0))
    selected, end = set(matches), 0
    for match in matches:
        start = max(match - before, end)
        if 0 < end < start and options.keys() & {"A", "B"}:
            yield "--"
        end = min(match + after + 1, len(lines))
        for index in range(start, end):
            prefix = f"{index + 1}{':' if index in selected else '-'}" if "n" in options else ""
            if "o" not in options:
                yield prefix + lines[index]
            elif "P" in options:
                yield from (prefix + part["kept"] for part in regex.finditer(lines[index]) if part["kept"])
            else:
                yield from (prefix + part[0] for part in find_matches(regex, lines[index]) if part[0])

"""The builtins of the lab's shell, and the programs that have no effect in the lab."""

import re
from itertools import takewhile

from harness.shell.errors import Unknown
from harness.shell.expressions import apply_printf, unescape
from harness.shell.file_tools import read_input
from harness.shell.interpreter import Ended, Input, LoopControl, ProgramCall, Returned
from harness.shell.options import parse_options


async def echo(call: ProgramCall) -> int:
    flags = "".join(flag_args := [*takewhile(re.compile(r"-[neE]+").fullmatch, call.words)])
    text = " ".join(call.words[len(flag_args) :])
    call.write((unescape(text) if "e" in flags else text) + "\n" * ("n" not in flags))
    return 0


async def printf(call: ProgramCall) -> int:
    options, (template, *values) = parse_options(call.name, call.words, "v=", stop_at_operand=True)
    name = options.get("v", "")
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
    options, names = parse_options(call.name, call.words, "a= p= n= t= r s" if is_line else "t")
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


NO_OP_OPTIONS = {
    "chmod": "R|recursive f|silent|quiet v|verbose c|changes reference= r w x",  # `chmod -x` removes a permission.
    "chown": "R|recursive f|silent|quiet v|verbose c|changes reference= h|no-dereference",
    "clear": "x",
    "logger": "t|tag= p|priority= s|stderr i id=?",
    "sync": "d|data f|file-system",
    "umask": "",
}
"""The programs that have no effect in the lab, with their options."""


async def do_nothing(call: ProgramCall) -> int:
    parse_options(call.name, call.words, ignored=NO_OP_OPTIONS[call.name])
    return 0


async def false(_call: ProgramCall) -> int:
    return 1


SHELL_FLAGS = "aefuvxBEhHmT"
"""The flags of ``set`` and ``sh`` that the interpreter implements, or that do not affect which commands run."""
_FLAGS_BY_NAME = {
    "allexport": "a",
    "errexit": "e",
    "errtrace": "E",
    "noglob": "f",
    "nounset": "u",
    "pipefail": "pipefail",
    "functrace": "T",
    "histexpand": "H",
    "history": "history",
    "monitor": "m",
    "verbose": "v",
    "xtrace": "x",
}


class _UnsupportedShellOption(Unknown):
    """An unsupported shell option. Unlike a plain :class:`Unknown`, it is never skipped as a read-only command."""


def find_shell_flag(program: str, name: str) -> str:
    """Return the flag that ``-o NAME`` sets."""
    if name not in _FLAGS_BY_NAME:
        raise _UnsupportedShellOption(f"{program} -o {name}: option not supported by the lab")
    return _FLAGS_BY_NAME[name]


async def set_(call: ProgramCall) -> int:
    shell, args = call.shell, list(call.words)
    while args and args[0].startswith(("-", "+")) and args[0] != "--":
        word = args.pop(0)
        flags = {*word[1:]} - {"o"}
        if len(word) == 1 or flags - {*SHELL_FLAGS}:
            raise _UnsupportedShellOption(f"set {word}: option not supported by the lab")
        if "o" in word:
            flags.add(find_shell_flag("set", args.pop(0)))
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
    _, argv = parse_options(call.name, call.words, stop_at_operand=True)
    raise Ended(await call.shell.call(argv, call.streams))


async def command(call: ProgramCall) -> int:
    """Implement ``command``, ``builtin``, ``which`` and ``type``."""
    ignored = {"command": "p", "type": "p P"}.get(call.name, "")
    known = "v" if call.name == "command" else ""
    options, names = parse_options(call.name, call.words, known, ignored=ignored, stop_at_operand=True)
    if call.name in ("command", "builtin") and "v" not in options:
        return await call.shell.call(names, call.streams, functions=False)
    available = [name for name in names if name in call.shell.programs or name in call.shell.functions]
    if len(available) < len(names) and not call.shell.place and call.shell.frames[-1:] and call.shell.frames[-1].line:
        raise Unknown(f"cannot determine whether {names[0]} is installed")
    return call.write_lines(f"/usr/bin/{name}" for name in available) or int(len(available) < len(names))


async def cd(call: ProgramCall) -> int:
    _, paths = parse_options(call.name, call.words, ignored="L P")
    target = paths[-1] if paths else "/root"
    if not call.shell.files.is_folder(target):
        return call.fail(f"can't cd to {target}", 2)
    call.shell.files.cwd = call.shell.files.absolute(target)
    return 0


async def pwd(call: ProgramCall) -> int:
    parse_options(call.name, call.words, ignored="L P")
    return call.write_lines([call.shell.files.cwd])


async def trap(call: ProgramCall) -> int:
    _, (text, *signals) = parse_options(call.name, call.words, stop_at_operand=True)
    call.shell.traps = {
        **call.shell.traps,
        **{{"0": "EXIT"}.get(signal, signal): text.strip("-") for signal in signals},
    }
    return 0


async def shift(call: ProgramCall) -> int:
    count, before = int(call.words[0]) if call.words else 1, call.shell.parameters
    call.shell.parameters = before[count * (count <= len(before)) :]
    return int(count > len(before))


async def source(call: ProgramCall) -> int:
    """Implement ``source`` and ``eval``."""
    if call.name == "eval":
        return await call.shell.include(" ".join(call.words), call.streams)
    if not call.shell.files.is_file(call.words[0]):
        raise Unknown(f"{call.words[0]}: file not found in the script's directory or repository")
    text = (await read_input(call, call.words[:1])).decode(errors="replace")
    try:
        return await call.shell.include(text, call.streams, (call.shell.files.absolute(call.words[0]), 1))
    except Returned as returned:
        return returned.code

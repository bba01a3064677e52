"""The table of the standard Unix programs in the lab's shell, and those that run another command, such as ``sudo``.

Each program declares the options that are common in runbooks, and declines all others (see ``options.py``).
"""

import re
import shlex
from collections.abc import Callable, Mapping
from copy import copy
from dataclasses import replace
from datetime import datetime

from harness.shell.errors import Unknown
from harness.shell.file_tools import (
    basename,
    cat,
    checksum,
    df,
    du,
    find,
    gunzip,
    gzip_,
    ln,
    ls,
    mkdir,
    mktemp,
    mv,
    rm,
    stat,
    touch,
    truncate,
)
from harness.shell.filesystem import NoFile, as_bytes
from harness.shell.interpreter import Input, ProgramCall, Shell, ShellProgram, Sleep
from harness.shell.options import parse_options
from harness.shell.shell_builtins import (
    NO_OP_OPTIONS,
    SHELL_FLAGS,
    cd,
    command,
    do_nothing,
    echo,
    exec_,
    exit_,
    false,
    find_shell_flag,
    loop_control,
    printf,
    pwd,
    read,
    set_,
    shift,
    source,
    test,
    trap,
    true,
)
from harness.shell.tar import tar
from harness.shell.text_tools import awk, base64_, cut, grep, head, jq, paste, sed, seq, sort, tee, tr, uniq, wc

_ISO_DATE_FORMATS = {
    **dict.fromkeys(("", "date"), "+%Y-%m-%d"),
    **dict.fromkeys(("s", "sec", "seconds"), "+%Y-%m-%dT%H:%M:%S+00:00"),
}


def standard_programs(sleep: Sleep, host: str, date: Callable[[], str]) -> dict[str, ShellProgram]:
    """Return the standard programs of a container on the node ``host``, by name."""

    async def wait(call: ProgramCall) -> int:
        _, durations = parse_options(call.name, call.words)
        if durations[1:]:
            raise Unknown("sleep with several durations: not supported by the lab")
        match = re.fullmatch(r"(\d*\.?\d+)([smhd]?)|infinity", "".join(durations))
        if match is None:
            return call.fail(f"invalid time interval '{' '.join(call.words)}'")
        units = {"m": 60, "h": 3600, "d": 86400}
        await sleep(float(match[1]) * units.get(match[2], 1) if match[1] else 1e9)
        return 0

    async def hostname(call: ProgramCall) -> int:
        if parse_options(call.name, call.words, ignored="s|short f|fqdn")[1]:
            raise Unknown(f"hostname {' '.join(call.words)}: not supported by the lab")
        return call.write_lines([host])

    async def now(call: ProgramCall) -> int:
        moment = datetime.fromisoformat(date().replace("Z", "+00:00"))
        options, operands = parse_options(call.name, call.words, "I|iso-8601=?", ignored="u|utc|universal")
        default = _ISO_DATE_FORMATS.get(options["I"], "") if "I" in options else "+%a %b %e %H:%M:%S UTC %Y"
        template = operands[0] if operands else default
        if not template.startswith("+"):
            raise Unknown(f"date {' '.join(call.words)}: not supported by the lab")
        template = template.replace("%s", str(int(moment.timestamp()))).replace("%N", "000000000")
        return call.write_lines([moment.strftime(template[1:])])

    async def whoami(call: ProgramCall) -> int:
        options, _ = parse_options(call.name, call.words, "u|user g|group n|name" if call.name == "id" else "")
        return call.write_lines([0 if options and "n" not in options else "root"])

    programs = {name.rstrip("_"): program for name, program in _PROGRAMS.items()}
    return programs | {"date": now, "hostname": hostname, "sleep": wait, "whoami": whoami, "id": whoami}


async def xargs(call: ProgramCall) -> int:
    options, args = parse_options(
        call.name, call.words, "I= L= n|max-args= r|no-run-if-empty", ignored="t|verbose", stop_at_operand=True
    )
    args = args or ["echo"]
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


_WRAPPER_OPTIONS = {
    "env": ("i|ignore-environment u|unset=", ""),
    "flock": ("", "n|nb|nonblock x|e|exclusive s|shared u|unlock o|close w|wait|timeout= E|conflict-exit-code="),
    "nice": ("", "n|adjustment="),
    "nohup": ("", ""),
    "sudo": (
        "i|login s|shell v|validate",
        "n|non-interactive E preserve-env=? H|set-home S|stdin k|reset-timestamp p|prompt= u|user= g|group=",
    ),
    "time": ("", "p"),
}
"""The implemented and the ignored options of each wrapper. The sandbox's ``sudo`` accepts the same options."""


async def sudo(call: ProgramCall) -> int:
    """Implement ``sudo``, ``env``, ``flock`` and similar wrappers by running the wrapped command.

    Privileges and locks are not needed, because the script is the only user and runs as root.
    """
    known, ignored = _WRAPPER_OPTIONS[call.name]
    options, args = parse_options(call.name, call.words, known, ignored=ignored, stop_at_operand=True)
    inner = call.shell.create_subshell()
    if call.name == "env":
        for name in [*inner.variables] if "i" in options else options.get("u", "").split():
            inner.unset(name)
    elif call.name == "flock":
        args = ["sh", "-c", *args[2:]] if args[1:2] in (["-c"], ["--command"]) else args[1:]
    elif "v" in options and args:
        raise Unknown("sudo -v with a command: not supported by the lab")
    elif options.keys() & {"i", "s"}:
        args = args or ["sh"]  # The shell reads its commands from standard input.
        if "i" in options:
            inner.files.cwd = "/root"
    while args and re.match(r"\w+=", args[0]):
        name, _, value = args.pop(0).partition("=")
        inner.variables[name] = value
        inner.unexported_variables -= {name}
    if not args:
        exported = (name for name in inner.variables if call.name == "env" and name not in inner.unexported_variables)
        return call.write_lines(f"{name}={inner.variables[name]}" for name in exported)
    return await inner.call(args, call.streams, functions=False)


async def inner_shell(call: ProgramCall) -> int:
    """Start a child shell for ``sh -c TEXT [NAME [ARGUMENTS]]``, ``sh FILE`` or a script on standard input."""
    known = " ".join([*SHELL_FLAGS, "c", "s", "o="])
    flags, args = parse_options(call.name, call.words, known, ignored="i l|login noprofile norc", stop_at_operand=True)
    named_flags = [find_shell_flag(call.name, name) for name in flags.pop("o", "").split()]
    origin, outer = ("", 0), call.shell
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
    inner.options = frozenset({*flags, *named_flags})
    inner.place, inner.frames, inner.loops, inner.captured = outer.place, outer.frames, outer.loops, outer.captured
    inner.is_sub = outer.is_sub or not origin[1]
    return await inner.run(text, call.streams, origin)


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
    **dict.fromkeys(("true", ":"), true),
    **dict.fromkeys(NO_OP_OPTIONS, do_nothing),
    **dict.fromkeys(("basename", "dirname", "realpath", "readlink"), basename),
    **dict.fromkeys(("test", "["), test),
    "gzip": gzip_,
}

"""The table of the standard Unix programs in the lab's shell.

Each program declares the options that are common in runbooks, and declines all others (see ``options.py``).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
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
from harness.shell.interpreter import ProgramCall, ShellProgram, Sleep
from harness.shell.options import parse_options
from harness.shell.shell_builtins import (
    NO_OP_OPTIONS,
    cd,
    command,
    do_nothing,
    echo,
    exec_,
    exit_,
    false,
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
from harness.shell.wrappers import inner_shell, sudo, xargs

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

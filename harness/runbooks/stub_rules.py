"""Decide which programs can be stubbed. A stub must not hide a change to the cluster from the lab."""

import asyncio
import posixpath
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from harness.emulator.operator_shell import NODE_PROGRAMS
from harness.emulator.sandbox.bubblewrap import EXTERNAL_PROGRAMS, WRAPPER_PROGRAMS
from harness.emulator.stubs import Stub, get_stubs
from harness.errors import BadInput
from harness.runbooks.formats.source_file import find_called_files, read_script
from harness.runbooks.unreached import find_changing_commands, find_effects
from harness.shell.cmdline import detect
from harness.shell.cmdline.normalize import KUBECTL_PROVIDERS
from harness.shell.coreutils import standard_programs
from harness.shell.errors import MissingProgram
from harness.util.phrases import join_names

_NAME = re.compile(r"\w[\w.+-]{0,99}", re.ASCII)
_CLUSTER_TOOL = re.compile(r"kubectl-.*|ovnswap|ovsdb-.*|ov[sn]-\w*ctl|k|dd|shred|ip|init|helmfile|tofu")
_RUNS_COMMANDS = re.compile(r"python[\d.]*|perl|ruby|node|[kz]sh|make|watch|parallel|busybox")
_LAUNCHERS = (
    *("anacron", "at", "batch", "crontab", "systemd-run"),
    *("daemonize", "dtach", "screen", "start-stop-daemon", "tmux"),
    *("chroot", "chrt", "ionice", "nsenter", "systemd-inhibit", "taskset", "unshare"),
    *("doas", "pkexec", "run0", "runuser", "setpriv", "sg", "su"),
    *("clush", "parallel-ssh", "pdsh", "pssh", "sshpass"),
)
"""Programs that run a command later, in the background, in another environment, as another user or on other hosts."""
_SHELL_BUILTINS = (
    "declare",
    "export",
    "getopts",
    "let",
    "local",
    "popd",
    "pushd",
    "readonly",
    "shopt",
    "unset",
    "wait",
)
_SANDBOX_HELPERS = ("lacking", "limited_kubectl", "long_sleep", "long_ssh")


def parse_stubs(values: Iterable[str]) -> tuple[Stub, ...]:
    """Parse the values of ``--stub``, and return the stubs by name. Raise :class:`BadInput` for an invalid value."""
    stubs: dict[str, Stub] = {}
    for value in values:
        path, _, output = value.partition("=")
        name = posixpath.basename(path)
        if not _NAME.fullmatch(name) or " " in path or re.search("[\0\ud800-\udfff]", output):
            raise BadInput(
                f"invalid --stub {value!r}",
                why="expected a program name without arguments, and optionally = and text",
                todo="for example: --stub amtool=silence-1",
            )
        if reason := _explain_refusal(name):
            todo = "stub only programs that the cluster does not notice"
            if name in _LAUNCHERS:
                todo = _advise_on_launchers([name])
            raise BadInput(f"cannot stub {name}", why=reason, todo=todo)
        if stubs.setdefault(name, Stub(name, output)).output != output:
            raise BadInput(f"--stub {name} has two different outputs", todo="remove one of them")
    return tuple(stubs[name] for name in sorted(stubs))


def _explain_refusal(name: str) -> str:
    """Return why the program ``name`` cannot be stubbed, or "" if it can."""
    if name == "curl":  # Scripts use it for alerts and chat messages.
        return ""
    if name in (*WRAPPER_PROGRAMS, *_LAUNCHERS) or _RUNS_COMMANDS.fullmatch(name):
        return "it runs other commands, which may change the cluster"
    if name in (*standard_programs(asyncio.sleep, "", str), *_SHELL_BUILTINS, *_SANDBOX_HELPERS):
        return "the lab provides it"
    is_listed = name in (*EXTERNAL_PROGRAMS, *NODE_PROGRAMS, *KUBECTL_PROVIDERS)
    if is_listed or _CLUSTER_TOOL.fullmatch(name) or detect.starts_with_command(f"{name} ARGUMENT"):
        return "it can change the cluster or its nodes"
    return ""


def check_stubbed_files(path: Path, stubs: Sequence[Stub]) -> None:
    """Raise :class:`BadInput` if a stub replaces the script ``path``, or a file it calls that changes the cluster."""
    names = {stub.name for stub in stubs}
    if path.name in names:
        raise BadInput(f"cannot stub {path.name}", why="it is the file under test", todo="remove that --stub")
    sources, texts = find_called_files(path, read_script(path))
    for relative, text in texts.items():
        name = posixpath.basename(relative)
        if name in names and (commands := find_changing_commands(sources.get(relative, path.parent / relative), text)):
            raise BadInput(
                f"cannot stub {name}",
                why=f"it changes the cluster: {commands[0].text[:120]}",
                todo="stub the missing programs that it calls instead",
            )


def _advise_on_launchers(names: Iterable[str]) -> str:
    return (
        f"to test the command, run it directly, without {join_names(map(repr, names))} (for example: ssh NODE COMMAND)"
    )


def suggest_stubs(programs: Iterable[MissingProgram]) -> str:
    """Return advice on the missing ``programs``, or "" if there is none.

    A stub for a program that runs another command would hide that command, so the advice is to run it directly.
    """
    names, launchers = set[str](), set[str]()
    for program in programs:
        name = posixpath.basename(program.name)
        # A program probably runs a command that it receives as its arguments.
        may_run_change = bool(find_effects(" ".join(program.arguments))) and not _explain_refusal(name)
        if name in _LAUNCHERS or may_run_change:
            launchers.add(name)
        else:
            names.add(name)
    if launchers:
        return _advise_on_launchers(sorted(launchers))
    names -= {stub.name for stub in get_stubs()}
    options = [f"--stub {name}" for name in sorted(names) if _NAME.fullmatch(name) and not _explain_refusal(name)]
    if not options:
        return ""
    subject = "this program does" if len(options) == 1 else "these programs do"
    effect = "a stub hides any such change; NAME=OUTPUT sets the output"
    return f"if {subject} not change the cluster, add {' '.join(options)} ({effect})"

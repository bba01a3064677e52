"""The lab's wrappers for kubectl, ssh and sleep. Durations are in simulated time, and ssh connects to lab nodes.

Simulated time runs at ``SPEED`` times wall-clock time. In a sandbox, ``SPEED`` is 0 and the lab signals when a wait
ends.
"""

import getopt
import os
import re
import socket
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NoReturn

SPEED = float(os.environ.get("OVNSWAP_LAB_SPEED", "0"))
UNITS = {"": 1, "ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
LONG_TIMEOUT = "3600s"
REBOOT = re.compile(r"(sudo )?(systemctl )?reboot")
"""A command of Ansible's raw module that must run on the node itself."""
_POWER_PROGRAM_PATH = re.compile(
    r"(?<![\w/])(?:/usr(?:/local)?)?/s?bin/(reboot|shutdown|poweroff|halt|init|systemctl)\b"
)
_BOOT_ID, _BOOT_ID_COPY = "/proc/sys/kernel/random/boot_id", "/run/boot_id"
_REBOOT_REQUIRED = ("/run/reboot-required", "/var/run/reboot-required")
_UNREACHABLE = 255
"""The exit code with which ssh reports a failed connection."""
_SSH_USER_SETTING = re.compile(r'(?i)^\s*User[\s=]+"?([^\s"]+)')
_SSH_OPTIONS = "46AaCKknqTtvXxYyB:b:c:E:e:F:I:i:J:l:m:O:o:p:S:"
_UNSUPPORTED_SSH_SETTING = re.compile(
    r"(?i)\s*(ForkAfterAuthentication|HostName|LocalCommand|RemoteCommand|SessionType|StdinNull)\b"
)
"""A copy of the interpreter's rule in ``operator_shell.py``, which this module cannot import."""


def alarm(word: str, seconds: float, lines: Iterable[object] = ()) -> socket.socket:
    """Return a socket that becomes readable after ``seconds`` of simulated time.

    ``word`` is ``sleep`` if the caller is only waiting, or ``limit`` for the timeout of a running operation.
    It is ``pause`` for a sleep that the script itself requests, at the call stack ``lines``.
    """
    connection = socket.create_connection(("127.0.0.1", int(os.environ["OVNSWAP_LAB_CLOCK"])), None)
    connection.sendall(f"{word} {seconds:f} {' '.join(map(str, lines))}\n".encode())
    return connection


def wait(seconds: float, word: str = "sleep", lines: Iterable[object] = ()) -> None:
    if SPEED:
        time.sleep(seconds / SPEED)
    else:
        with alarm(word, seconds, lines) as connection:
            connection.recv(1)


def read(text: str) -> float:
    """Parse a duration such as ``1m30s`` into seconds."""
    return sum(float(number) * UNITS[unit] for number, unit in re.findall(r"([\d.]+)(ms|s|m|h|d|)", text) if number)


def sleep() -> None:
    if any(word.startswith("-") and word != "--" for word in sys.argv[1:]):
        _decline("sleep", "it accepts no options", 1)
    wait(sum(map(read, sys.argv[1:])), "pause", os.environ.get("OVNSWAP_LINES", "").split())


def note(*words: str) -> None:
    """Log a user's command for the practice report. Do not log the commands that it starts."""
    if SPEED and "OVNSWAP_LAB_INSIDE" not in os.environ:
        os.environ["OVNSWAP_LAB_INSIDE"] = "1"
        with open(f"{os.environ['OVNSWAP_LAB']}/typed", "ab") as log:
            log.write(b"".join(os.fsencode(word) + b"\0" for word in (f"{time.time():f}", str(len(words)), *words)))


def tell(lines: Iterable[object], *words: str, how: str = "call") -> None:
    """Report a sandboxed script's next command ``words`` and its call stack ``lines`` to the lab.

    Pass ``how="lacking"`` to report that the command's program is not installed, or ``how="unsupported"`` if the lab
    cannot run it for another reason. With ``how="unmatched"``, the word is the host pattern of a skipped play.
    """
    with socket.create_connection(("127.0.0.1", int(os.environ["OVNSWAP_LAB_CLOCK"])), None) as lab:
        text = f"{how} {len(words)} {' '.join(map(str, lines))}\n" + "".join(f"{word}\0" for word in words)
        lab.sendall(text.encode())
        lab.recv(1)


def with_limit(words: list[str], change: Callable[[str], str]) -> int:
    """Apply ``change`` to the value of ``--timeout`` in place. Return the index where kubectl's own arguments end."""
    end = words.index("--") if "--" in words else len(words)
    for number, word in enumerate(words[:end]):
        if word.startswith("--timeout="):
            words[number] = f"--timeout={change(word[10:])}"
        elif word == "--timeout" and number + 1 < end:
            words[number + 1] = change(words[number + 1])
    return end


def kubectl() -> None:
    """Run kubectl in a practice session, with ``--timeout`` converted from simulated time to wall-clock time."""
    program, args = os.environ["OVNSWAP_LAB_KUBECTL"], sys.argv[1:]
    note(*args)
    with_limit(args, lambda text: f"{read(text) / SPEED:.3f}s" if read(text) else text)
    os.execv(program, [program, *args])


def limited_kubectl() -> None:
    """Run kubectl in a sandbox. Give it a long timeout, and enforce the requested one in simulated time."""
    import select
    import subprocess

    program, args, limits = os.environ["OVNSWAP_LAB_KUBECTL"], sys.argv[1:], list[float]()

    def capture_timeout(text: str) -> str:
        limits.append(read(text))
        return LONG_TIMEOUT

    end = with_limit(args, capture_timeout)
    if not limits and "wait" in args[:end]:
        limits.append(30.0)
        args.insert(end, f"--timeout={LONG_TIMEOUT}")
    if not any(limits):
        os.execv(program, [program, *args])
    # The pipe closes when kubectl exits. Some builds of Python, such as conda-forge's, have no os.pidfd_open.
    ended, held_by_kubectl = os.pipe()
    running = subprocess.Popen([program, *args], pass_fds=[held_by_kubectl])
    os.close(held_by_kubectl)
    timer = alarm("limit", limits[-1])
    ready, _, _ = select.select([timer.fileno(), ended], [], [])
    if ended not in ready:
        running.terminate()
        running.wait()
        sys.exit("error: timed out waiting for the condition")
    sys.exit(running.wait())


def _decline(program: str, reason: str, code: int) -> NoReturn:
    """Report that the lab does not support the arguments of the running ``program``, and exit with ``code``."""
    if not SPEED:
        tell(os.environ.get("OVNSWAP_LINES", "").split(), program, *sys.argv[1:], how="unsupported")
    sys.stderr.write(f"{program}: not supported by the lab ({reason})\n")
    sys.exit(code)


def parse_ssh_arguments(words: list[str]) -> tuple[set[str], list[str]]:
    """Return the options of ssh, and the destination followed by the command. Options may follow the destination.

    The destination is ``USER@NODE`` if an option names the user. Raise :class:`getopt.GetoptError` for an unsupported
    option.
    """
    before, operands = getopt.getopt(words, _SSH_OPTIONS)
    after, command = getopt.getopt(operands[1:], _SSH_OPTIONS)
    users = [value for option, value in before + after if option == "-l"]
    for option, value in before + after:
        if option == "-o" and _UNSUPPORTED_SSH_SETTING.match(value):
            raise getopt.GetoptError(f"option -o {value} not recognized")
        if option == "-o":
            users += _SSH_USER_SETTING.findall(value)
    if users and operands:
        operands[0] = f"{users[0]}@{operands[0].rpartition('@')[2]}"
    return {option for option, _ in before + after}, operands[:1] + command


def ssh() -> None:
    """Run a command on a lab node. Options that only affect the connection are ignored."""
    note("ssh", *sys.argv[1:])
    try:
        letters, args = parse_ssh_arguments(sys.argv[1:])
    except getopt.GetoptError as error:
        _decline("ssh", error.msg, _UNREACHABLE)
    if "-O" in letters:  # Ansible queries its shared connection after a reboot, but the lab has none.
        sys.exit(_UNREACHABLE)
    if "-n" in letters:
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    if not args:
        sys.exit("usage: ssh [USER@]NODE COMMAND")
    args += [] if args[1:] or SPEED else ["sh"]  # Without a command, read a script from standard input.
    program, node = os.environ["OVNSWAP_LAB_KUBECTL"] if SPEED else "kubectl", args[0].rpartition("@")[2]
    on_nodes = [program, "exec", "-n", "ovnswap-nodes"]
    if "ANSIBLE_INVENTORY" in os.environ and not REBOOT.fullmatch(" ".join(args[1:])):
        # Ansible reuses its connection, so a pending shutdown does not lock its user out.
        sys.exit(_run_ansible_task(node, [*on_nodes, node, "--"], " ".join(args[1:])))
    reads = ["-i"] if SPEED or not os.path.samestat(os.fstat(0), os.stat(os.devnull)) else []
    shell = [*reads, args[0], "--", "sh", "-c", " ".join(args[1:])] if args[1:] else ["-it", args[0], "--", "bash"]
    os.execvp(program, [*on_nodes, *shell])


def _run_ansible_task(node: str, on_node: list[str], command: str) -> int:
    """Run an Ansible ``command`` with local copies of the node's boot files. Fail like ssh if the node is down."""
    import fcntl
    import subprocess

    with open("/run/lock/ovnswap-node", "w") as lock:
        # All nodes share the paths of the copies. If a task calls ssh itself, its parent already holds the lock.
        if "OVNSWAP_LAB_NODE" not in os.environ:
            fcntl.flock(lock, fcntl.LOCK_EX)
        os.environ["OVNSWAP_LAB_NODE"] = node
        query = [*on_node, "cat", _BOOT_ID]
        boot_id = subprocess.run(query, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=False).stdout
        if not boot_id:
            return _UNREACHABLE
        Path(_BOOT_ID_COPY).write_bytes(boot_id)
        query = [*on_node, "cat", _REBOOT_REQUIRED[0]]
        request = subprocess.run(query, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False).stdout
        for path in map(Path, _REBOOT_REQUIRED):
            if request:
                path.write_text(request)
            else:
                path.unlink(missing_ok=True)
        command = _POWER_PROGRAM_PATH.sub(r"/lab/programs/\1", command)
        return by_ansible(on_node, command.replace(_BOOT_ID, _BOOT_ID_COPY))


def by_ansible(on_node: list[str], command: str) -> int:
    """Run an Ansible ``command`` locally, because simulated nodes have no Python.

    Create a local placeholder for each file in the node's database directory. After the command, apply any deletions
    and renames of the placeholders to the node.
    """
    import shutil
    import subprocess

    directory = Path(os.environ["OVNSWAP_LAB_DIRECTORY"])
    listing = subprocess.run([*on_node, "ls", str(directory)], capture_output=True, text=True, check=False)
    names = listing.stdout.split()
    directory.mkdir(parents=True, exist_ok=True)
    for name in names:
        (directory / name).write_text(name)
    os.environ["OVNSWAP_LAB_HERE"] = ""
    code = subprocess.run(["sh", "-c", command], check=False).returncode
    remaining = {path.read_text(): path for path in directory.glob("*") if path.is_file()}
    for name in names:
        if name not in remaining:
            subprocess.run([*on_node, "rm", "-rf", str(directory / name)], check=True)
        elif remaining[name].name != name:
            subprocess.run([*on_node, "mv", str(directory / name), str(remaining[name])], check=True)
    shutil.rmtree(directory, ignore_errors=True)
    return code

"""An in-process operator shell whose kubectl, helm and ssh commands act on a simulated cluster.

The shell starts no processes, and scripts cannot open files on the host. A script can access only the in-memory files
that it is given.
"""

import posixpath
import re
import shlex
from collections.abc import Coroutine, Mapping, Sequence
from dataclasses import replace
from functools import partial
from importlib import resources
from typing import Any

from fake_kube.api_errors import Refusal
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import Over, ScriptClock
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kubectl import InProcessKubectl, NeedsRealKubectl
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE, REBOOT_REQUIRED_FILE, Containers, NotRunning
from harness.emulator.ovnswap_program import run_ovnswap
from harness.emulator.script_paths import SCRIPT_ROOT, choose_script_directory, join_path
from harness.emulator.workloads import targets_absent_application
from harness.shell.cmdline.normalize import split_by_target
from harness.shell.coreutils import standard_programs
from harness.shell.errors import MissingProgram, Unknown, UnsupportedRequest
from harness.shell.filesystem import FileTree, Mount, ProcessFiles
from harness.shell.interpreter import Input, ProgramCall, Shell, ShellHooks, ShellProgram
from harness.shell.options import parse_options
from harness.shell.tar import reject_tar
from harness.util.kubectl_arguments import parse_kubectl_arguments

HOME, CONTAINER_DB_DIRECTORY = SCRIPT_ROOT, "/etc/ovn"
"""The directory of the script and its files, and the database directory in an ovn-central container."""
STANDARD_DIRECTORIES = ("/var/tmp", "/var/log", "/var/lock", "/var/run", "/var/backups", "/run/lock")
"""Empty directories that scripts expect on any machine."""
NODE_PROGRAMS = ("cp", "install", "ls", "mv", "ovsdb-tool", "rm", "unlink")
"""Programs that run on the nodes in ``OperatorShell.here``, instead of locally, if they use the database directory."""
DEFAULT_VARIABLES = {"PATH": "/usr/bin:/bin", "USER": "root", "UID": "0", "EUID": "0", "HOSTNAME": "lab"}
_CLIENT_OPTIONS = ("context", "kubeconfig", "namespace", "request-timeout")
_EXEC_OPTIONS = (*_CLIENT_OPTIONS, "as", "cluster", "container", "pod-running-timeout", "quiet", "stdin", "tty", "user")
_IGNORED_SSH_OPTIONS = "4 6 A a C K k q T t v X x Y y B= b= c= E= e= F= I= i= J= m= p= S="
"""The options that only affect how ssh connects. The sandbox's ``ssh`` accepts the same options."""
_UNSUPPORTED_SSH_SETTING = re.compile(
    r"(?im)^\s*(ForkAfterAuthentication|HostName|LocalCommand|RemoteCommand|SessionType|StdinNull)\b"
)
"""The settings of ``ssh -o`` that change which command runs, or where and how it runs."""
_SSH_USER_SETTING = re.compile(r'(?im)^\s*User[\s=]+"?([^\s"]+)')


def run_to_completion(work: Coroutine[Any, Any, int]) -> int:
    """Run a coroutine without an event loop and return its result. It may wait only for the cluster's clock."""
    try:
        while True:
            work.send(None)
    except StopIteration as stop:
        return int(stop.value)


def _raise_unsupported(request: UnsupportedRequest) -> None:
    raise Unknown(str(request))


def _format_call_stack(call: ProgramCall, omitted_file: str = "") -> list[str]:
    """Return the line numbers of the call stack, innermost first, followed by their file names."""
    frames = dict.fromkeys(frame[:2] for frame in call.shell.frames if frame.line and frame.node.type == "command")
    if omitted_file:
        frames = {frame: None for frame in frames if posixpath.basename(frame[0]) != omitted_file}
    return [*(str(line) for _, line in frames), *(file for file, _ in frames)]


class OperatorShell(ShellHooks):
    """An operator's shell session. Commands that need a real program raise :class:`Unknown`.

    ``texts`` holds the files by their path relative to ``home``, the initial working directory. ``here`` lists the
    nodes on which the commands run. ``namespace`` is kubectl's default namespace.
    """

    def __init__(self, changes: ChangeLog, texts: Mapping[str, str], here: Sequence[str], namespace: str) -> None:
        super().__init__()
        assert isinstance(changes.clock, ScriptClock), "only the script clock works without an event loop"
        self.changes, self.cluster, self.clock, self._namespace = changes, changes.cluster, changes.clock, namespace
        self.containers = Containers(self.cluster, self.clock, lambda: changes.call, power=changes.power)
        self.objects = LabObjects(self.cluster, self.clock)
        self.objects.report_unsupported = self.containers.record_unsupported
        self.in_process_kubectl = InProcessKubectl(changes, self.objects, self.containers, alone=True)
        self._files, self._in_program = FileTree(), False
        self.home = choose_script_directory(texts)
        for folder in (self.home, *STANDARD_DIRECTORIES):
            self._files.make_folder(folder)
        for name, text in texts.items():
            self._files.write(join_path(self.home, name), text.encode())
        self.clients: dict[str, ShellProgram] = {"kubectl": self._kubectl, "ssh": self._ssh, "timeout": self._timeout}
        self.clients |= {"helm": self._script, "kubectl-ko": self._plugin, "ovnswap": self._ovnswap}
        self.clients["talosctl"] = self._script
        programs = standard_programs(self.clock.sleep, "lab", lambda: self.clock.stamp(self.cluster.kube.now()))
        self.shell = Shell(
            programs | self.clients, ProcessFiles(self._files), {"HOME": "/root"}, _raise_unsupported, watcher=self
        )
        self._start_time = self.cluster.now()
        self.move(here, self.home)

    def move(self, here: Sequence[str], folder: str) -> None:
        """Move the session to the nodes ``here``, with ``folder`` as the working directory."""
        self.here, directory = here, self.cluster.spec.directory
        tree = self.containers.node_files(here[0]) if self.cluster.machines.find_by_name(here[0]) else FileTree()
        mounts = [Mount(path, tree, directory) for path in (directory, CONTAINER_DB_DIRECTORY)]
        mounts.append(Mount(REBOOT_REQUIRED_FILE, tree, REBOOT_REQUIRED_FILE))
        self.shell.files = ProcessFiles(self._files, mounts)
        self.shell.files.cwd = folder

    def missing(self, shell: Shell, name: str) -> str:
        if name in ("RANDOM", "BASH_VERSION", "BASH_VERSINFO", "FUNCNAME", "BASH_COMMAND", "BASH_LINENO", "_"):
            raise Unknown(f"${name}: not supported by the built-in shell")
        return DEFAULT_VARIABLES.get(name) or super().missing(shell, name)

    async def call(self, call: ProgramCall, program: ShellProgram | None) -> int:
        shell, directory = call.shell, self.cluster.spec.directory
        if (name := posixpath.basename(call.name)) in self.containers.stubs:
            call_stack = _format_call_stack(call, omitted_file=name)
            self.changes.record_stub_call([name, *call.words], call_stack, is_remote=bool(shell.place))
        if shell.place:
            return await super().call(call, program)
        argv = [call.name, *(word.replace(CONTAINER_DB_DIRECTORY, directory) for word in call.words)]
        in_directory = f"{shell.files.cwd.replace(CONTAINER_DB_DIRECTORY, directory)}/".startswith(f"{directory}/")
        if call.name in NODE_PROGRAMS and (in_directory or any(directory in word for word in argv)):
            return await self.run_on_nodes(call, f"cd {directory} && " * in_directory + shlex.join(argv))
        if call.name == "tar" and (in_directory or any(posixpath.dirname(directory) in word for word in argv)):
            raise reject_tar(call)  # Without ssh, a change to the node's files would not be recorded.
        if program is None and "/" in call.name and shell.files.is_file(call.name):
            if not re.match(rb"#!.*\b(?:ba)?sh\n|(?!#!)", bytes(shell.files.read(call.name))):  # type: ignore[arg-type]
                raise Unknown(f"{call.name} is not a shell script")
            return await shell.call(["bash", call.name, *call.words], call.streams, functions=False)
        if call.name == "lacking" and self._in_program:  # The lab's own scripts call this to refuse a command.
            raise Unknown(f"{shlex.join(call.words)}: not supported by the lab")
        if program is None:
            self.changes.missing_programs.append(MissingProgram(call.name, tuple(call.words)))
            raise Unknown(f"{call.name}: program not available in the built-in shell")
        started_at = self.cluster.now()
        code = await program(call)
        if call.name == "sleep" and not self._in_program:
            self.changes.record_sleep(round(self.cluster.now() - started_at, 3), _format_call_stack(call))
        shell.variables["SECONDS"] = str(int(self.cluster.now() - self._start_time))
        return code

    async def run_on_nodes(self, call: ProgramCall, text: str) -> int:
        for node in self.here:
            if code := await self._ssh(replace(call, words=["-n", node, text])):
                return code
        return 0

    def _record_command(self, call: ProgramCall, argv: Sequence[str]) -> None:
        if not self._in_program:
            self.changes.record_command(argv, _format_call_stack(call))

    async def _script(self, call: ProgramCall) -> int:
        if call.name in ("helm", "talosctl"):
            self._record_command(call, [call.name, *call.words])
        text = resources.files("harness.emulator").joinpath("programs", call.name).read_text(encoding="utf-8")
        text, inner = text.replace("kube-system", self.cluster.spec.namespace), call.shell.create_subshell()
        inner.variables |= {"OVNSWAP_LAB_HERE": self.here[0], "OVNSWAP_LAB_CLOCK": "played"}
        before, self._in_program = self._in_program, True
        try:
            return await inner.call(["sh", "-c", text, call.name, *call.words], call.streams, functions=False)
        finally:
            self._in_program = before

    async def _plugin(self, call: ProgramCall) -> int:
        """Run ``kubectl-ko`` like ``kubectl ko``, so that its changes are attributed to the line that calls it."""
        return await self._kubectl(replace(call, name="kubectl", words=["ko", *call.words]))

    async def _ovnswap(self, call: ProgramCall) -> int:
        self._record_command(call, ["ovnswap", *call.words])
        code, output = await run_ovnswap(self.changes, call.words)
        call.write(output)
        return code

    async def _timeout(self, call: ProgramCall) -> int:
        match = re.fullmatch(r"(\d+)([smh]?)", call.words[0])
        if match is None:
            raise Unknown(f"timeout {call.words[0]}: not supported by the lab")
        before = self.clock.until
        self.clock.until = min(before, self.cluster.now() + int(match[1]) * {"m": 60, "h": 3600}.get(match[2], 1))
        try:
            return await call.shell.create_subshell().call(call.words[1:], call.streams, functions=False)
        except Over:
            if self.clock.until == before or self.clock.stopped():
                raise
            return 124
        finally:
            self.clock.until = before

    async def _kubectl(self, call: ProgramCall) -> int:
        if call.words[:1] == ["ovnswap"]:
            return await self._ovnswap(replace(call, words=call.words[1:]))
        parsed = [*parse_kubectl_arguments(call.words)]
        names = [part for part in parsed if isinstance(part, str)]
        options = {part.name: part for part in parsed if not isinstance(part, str)}
        self._record_command(call, ["kubectl", *call.words])
        if names[:1] == ["ko"] and (names[2:3] not in (["status"], ["kick"]) or len(names) != 3 + ("kick" in names)):
            return await self._script(replace(call, name="kubectl-ko", words=call.words[call.words.index("ko") + 1 :]))
        namespace = options["namespace"].value if "namespace" in options else self._namespace
        if names[:1] == ["exec"] and names[2:3] == ["--"] and names[3:]:
            if options.keys() - {*_EXEC_OPTIONS}:
                raise Unknown(f"kubectl {shlex.join(call.words)}: requires the real kubectl")
            # The container gets a pipe, even if kubectl reads a file.
            source = Input(read_more=call.streams.read) if "stdin" in options else Input()
            inside = replace(call, words=names[3:], streams=replace(call.streams, read=source))
            namespace_args = ("-n", namespace) * ("namespace" in options)
            return await self._remote(inside, ("kubectl", *namespace_args, "exec", names[1], "--"), namespace, names[1])
        option_args = [word for name, part in options.items() if name not in _CLIENT_OPTIONS for word in part.typed]
        argv, code = ["kubectl", *names, *option_args, "-n", namespace], 0
        for command in [argv] if "delete" in names else split_by_target(argv):
            if targets_absent_application(self.cluster.kube, command[1:]):
                self.clock.begin_request()
                continue
            try:
                self.changes.check_connection()
                result = await self.in_process_kubectl.run(command[1:])
            except Refusal as refusal:
                call.streams.err(f"{refusal}\n".encode())
                return 1
            except NeedsRealKubectl:
                raise Unknown(f"kubectl {shlex.join(call.words)}: requires the real kubectl") from None
            call.streams.out(result.out + result.later)
            call.streams.err(result.err)
            self.paused, code = len(result.out) * bool(result.later), code or result.code
        return code

    async def _ssh(self, call: ProgramCall) -> int:
        options, host, text = _parse_ssh_command(call.words)
        source = Input(b"" if "n" in options else await call.streams.read())
        node = host.rpartition("@")[2]
        self._record_command(call, [NODE_SHELL_NAMESPACE, node, text])
        try:
            self.containers.log_in(host)
        except NotRunning as problem:
            self.clock.begin_request()  # Time must pass, or a loop that retries the login would never end.
            return call.fail(str(problem))
        remote = replace(call, words=["sh", "-c", text or "sh"], streams=replace(call.streams, read=source))
        return await self._remote(remote, ("ssh", node), NODE_SHELL_NAMESPACE, node)

    def shell_in(self, namespace: str, name: str) -> tuple[str, Shell]:
        """Return the name of a pod or node and a shell in it. Raise :class:`NotRunning` or Refusal on failure."""
        if namespace != NODE_SHELL_NAMESPACE:
            pod = self.in_process_kubectl.pod(namespace, name)
            return pod["metadata"]["name"], self.containers.container_shell(pod, "")
        self.clock.begin_request()
        self.clock.begin_request()
        return name, self.containers.node_shell(name)

    async def _remote(self, call: ProgramCall, prefix: tuple[str, ...], namespace: str, name: str) -> int:
        try:
            name, shell = self.shell_in(namespace, name)
        except (NotRunning, Refusal) as problem:
            return call.fail(str(problem))
        except NeedsRealKubectl:
            raise Unknown(f"kubectl exec {name}: requires the real kubectl") from None
        if prefix[0] == "ssh":
            shell.programs = {**shell.programs, **self.clients}
        outer = call.shell
        shell = replace(shell, watcher=self, place=prefix, frames=outer.frames, loops=outer.loops, is_sub=True)
        shell.captured = outer.captured or outer.tested
        try:
            code = await self.in_process_kubectl.run_in(name, shell, call.words, call.streams)
        except Refusal as refusal:
            return call.fail(str(refusal))
        return 126 if code is None else code


def parse_ssh_arguments(words: Sequence[str]) -> tuple[str, str]:
    """Split the arguments of ``ssh`` into ``[USER@]NODE`` and the remote command."""
    _, host, text = _parse_ssh_command(words)
    return host, text


def _parse_ssh_command(words: Sequence[str]) -> tuple[dict[str, str], str, str]:
    """Return the options, ``[USER@]NODE`` and the remote command. Options may follow the destination."""
    parse = partial(parse_options, "ssh", known="n l= o=", ignored=_IGNORED_SSH_OPTIONS, stop_at_operand=True)
    before, operands = parse(words)
    if not operands:
        raise Unknown("ssh without a destination: not supported by the lab")
    after, command = parse(operands[1:])
    for options in (before, after):
        if setting := _UNSUPPORTED_SSH_SETTING.search(options.get("o", "")):
            raise Unknown(f"ssh -o {setting[1]}: option not supported by the lab")
    options, destination = before | after, operands[0]
    settings = f"{before.get('o', '')}\n{after.get('o', '')}"
    if users := [*options.get("l", "").split(), *_SSH_USER_SETTING.findall(settings)]:
        destination = f"{users[0]}@{destination.rpartition('@')[2]}"
    return options, destination, " ".join(command)

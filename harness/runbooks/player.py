"""Interpret a runbook or script in the operator's shell of a simulated cluster.

The interpreter also models the operator, who fills in placeholders and logs in to the machines that the runbook names.
The operator polls the status until a kicked server is gone, and stops at a failing command after a fault.
"""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, Database, health
from harness.cluster.addresses import host_of
from harness.emulator.change_log import ChangeLog
from harness.emulator.helm.upgrade import replace_member_list
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE
from harness.emulator.operator_shell import (
    CONTAINER_DB_DIRECTORY,
    DEFAULT_VARIABLES,
    NODE_PROGRAMS,
    OperatorShell,
    parse_ssh_arguments,
    run_to_completion,
)
from harness.emulator.stubs import Stub, replace_stubbed_files
from harness.runbooks.formats.hosts import EVERY_MEMBER, TARGET_NODE
from harness.runbooks.formats.source_file import (
    PLACEHOLDER_CLOSE,
    PLACEHOLDER_OPEN,
    Heading,
    SourceCommand,
    decode_placeholders,
    encode_placeholders,
)
from harness.runbooks.name_mapping import NEW_NODE_PLACEHOLDER, ExampleCluster
from harness.runbooks.operator_checks import CHANGING_COMMAND, CHECK_ALL_MEMBERS, REMOVES_MEMBER, TOLERATED_ERROR
from harness.shell.cmdline import bash_grammar
from harness.shell.cmdline.effects import is_irrelevant_command
from harness.shell.cmdline.normalize import normalize_command, strip_wrappers
from harness.shell.errors import Unknown
from harness.shell.interpreter import Ended, Input, ProgramCall, Shell, ShellProgram, Streams
from harness.shell.options import parse_options

READING_SECONDS = 15
"""The time that an operator takes to read each command's output, in simulated seconds."""
MEMBER_TIMEOUT_SECONDS = 120.0
"""The time that the operator waits for an unresponsive member, in simulated seconds."""
MAX_OUTPUT_BYTES = 20_000
"""The number of trailing bytes of a script's output to keep."""
_SHELL_COMMAND_PATTERN = r"(?:/bin/|/usr/bin/)?(?:ba)?sh(?: -[il]+)*"
_OPENS_SHELL = re.compile(
    r"kubectl exec (\S+)(?: "
    rf"--)? {_SHELL_COMMAND_PATTERN}|(?:docker|podman|nerdctl|c(?:ric)?tl|ctr) .* {_SHELL_COMMAND_PATTERN}"
)
_PLACEHOLDER_PATTERN = re.compile(f"{PLACEHOLDER_OPEN}([^{PLACEHOLDER_CLOSE}]*){PLACEHOLDER_CLOSE}")
_SUBSTITUTED_PROGRAMS = (
    "kubectl",
    "helm",
    "talosctl",
    "ovnswap",
    "grep",
    "awk",
    "sed",
    "cd",
    *NODE_PROGRAMS,
    "ovs-appctl",
    "ovn-appctl",
)
"""Programs in whose arguments placeholders are replaced by values. Other programs receive them unchanged."""
_EXIT_GUARDS = ("list", "if_statement", "command")
"""The statements that explain an ``exit``: ``CHECK || exit``, ``if CHECK``, and the call of a function that exits."""


def is_piped_to_commands(shell: Shell) -> bool:
    """Return whether the current command is in a pipeline that turns output into further commands."""
    pipes = (bash_grammar.node_source(frame.node) for frame in shell.frames if frame.node.type == "pipeline")
    return any(re.search(r"\| *(?:xargs|while|(?:ba)?sh)\b", pipe) for pipe in pipes)


def _unwrap_missing_program(call: ProgramCall) -> list[str]:
    """Return the command that a wrapper or an alias runs. Return any other command unchanged."""
    if call.name == "timeout":  # Only the operator's machine and the nodes have this program.
        ignored = "k|kill-after= s|signal= foreground preserve-status"
        return parse_options(call.name, call.words, ignored=ignored, stop_at_operand=True)[1][1:]
    if call.name == "watch":
        ignored = "n|interval= d|differences=? t|no-title c|color x|exec"
        return parse_options(call.name, call.words, ignored=ignored, stop_at_operand=True)[1]
    return strip_wrappers([call.name, *call.words])


def _find_exit_site(shell: Shell) -> list[tuple[str, int]]:
    """Return the call stack of the exiting statement. For ``exit``, start at the check or call that led to it."""
    frames = shell.frames
    if re.match(r"exit\b", bash_grammar.node_source(frames[0].node)):
        callers = [frame for frame in frames[1:] if frame.node.type in _EXIT_GUARDS]
        frames = (*callers, frames[0])
    return [(frame.file, frame.line) for frame in frames if frame.line]


class RunbookInterpreter(OperatorShell):
    """An interpreter for the runbook or script ``name``, whose content is ``text``.

    ``texts`` holds the content of the files that it calls. Placeholders such as ``<node>`` refer to the node ``node``.
    ``page`` is true for a runbook that an operator follows manually, and false for a script.
    """

    def __init__(
        self,
        changes: ChangeLog,
        name: str,
        text: str,
        texts: Mapping[str, str],
        node: str,
        *,
        page: bool,
        stubs: Sequence[Stub] = (),
    ) -> None:
        texts = replace_stubbed_files(texts, stubs)
        spec, self.text = changes.cluster.spec, "\n".join([text, *texts.values()])
        self._pods, name = ExampleCluster.from_runbook((), text, name).pods, name.rpartition("/")[2]
        names_namespace = re.search(rf"kubectl\b.* (?:-n|--namespace)|{spec.namespace}", self.text)
        super().__init__(
            changes, {name: text, **texts}, spec.node_names()[:1], "default" if names_namespace else spec.namespace
        )
        self.containers.stubs = {stub.name: stub.run for stub in stubs}
        self.shell.programs = {**self.containers.stubs, **self.shell.programs}
        self.node, self.page, self.file = node, page, f"{self.home}/{name}"
        self.printed, self.terminal = bytearray(), Input()
        self.streams = Streams(self._print, self._print, self.terminal)
        self.locations: list[tuple[str, bool]] = [("", False)]
        """The stack of places in which commands run, as (node or pod names, whether it is a pod) pairs.

        The first entry holds the machines that the runbook's text names. Each ``ssh`` or ``kubectl exec`` that opens an
        interactive shell adds an entry.
        """
        self._kicked, self._is_unattended, self._faults = "", False, len(self.cluster.fired())
        self._abort_code = 0
        """The exit code of the failed command that made the simulated operator abandon the runbook, or 0."""
        self.shell.name, self.line = self.file, 1
        self.pace, self.lenient = float(READING_SECONDS), False
        """``pace`` is the operator's pause after each command, in simulated seconds.

        If ``lenient`` is set, scripts may also have placeholders, and unsupported read-only commands are skipped.
        """
        self.paused_seconds = 0.0
        """The total of the operator's pauses so far."""
        self.ignored_exit_line = 0
        """The line of the first failing ``exit`` that was ignored in lenient mode, or 0.

        A script may exit before its first change because it asks for confirmation or expects a broken cluster. The
        interpreter continues past that exit, so that the rest of the script can be checked.
        """
        self.exit_site: list[tuple[str, int]] = []
        """The call stack of the statement that made a script exit, as (file, line) pairs with the innermost first."""
        self._last_exit: Ended | None = None
        self._removes_member = False
        self._is_check_requested = False
        """Whether the text above the current command tells the operator to check every member."""
        self._inspected_databases = set[str]()
        """The databases whose status the operator has seen."""

    @property
    def _has_fault(self) -> bool:
        return len(self.cluster.fired()) > self._faults or self.changes.failed_calls > 0

    def _print(self, output: bytes) -> None:
        self.printed += output
        del self.printed[:-MAX_OUTPUT_BYTES]

    def interpret(self, parts: Sequence[SourceCommand | Heading], arguments: Sequence[str] = ()) -> int:
        """Run ``parts`` and return the exit code.

        A runbook fails only if the simulated operator abandons it. The exit code of its last command is ignored,
        because that is often a grep that is expected to match nothing.
        """
        commands = (part.text for part in parts if isinstance(part, SourceCommand))
        self._removes_member = any(map(REMOVES_MEMBER.search, commands))
        fills = self.lenient and not self.page
        self.shell.parameters = [
            self.placeholder_value(argument[1:-1]) if fills and argument[:1] == "<" else argument
            for argument in arguments
        ]
        return run_to_completion(self.shell.run_to_exit(self._run_parts(parts), self.streams))

    async def _run_parts(self, parts: Sequence[SourceCommand | Heading]) -> int:
        for part in parts:
            await self.run_part(part)
        return self._abort_code if self.page else self.shell.last_exit_code

    async def run_part(self, part: SourceCommand | Heading) -> None:
        if isinstance(part, Heading):
            return
        before, self._is_unattended = self.shell, part.runs_in_own_shell
        if part.runs_in_own_shell:
            self.shell = replace(before.create_subshell(), options=frozenset("e"), is_sub=False)
        if part.prose.strip():
            self._is_check_requested = CHECK_ALL_MEMBERS.search(part.prose) is not None
        if self.page:
            self.paused_seconds += self.pace
            await self.clock.sleep(self.pace)
            self.locations[0] = part.host or part.mentioned_hosts, False
            self.locations[1:] = [location for location in self.locations[1:] if location[1] or not part.host]
            self._enter_location(self.shell.files.cwd)
        try:
            await self.shell.include(self.prepared(part.text), self.streams, (self.file, part.line))
        finally:
            self.shell = before

    def prepared(self, text: str) -> str:
        return encode_placeholders(text) if self.page or self.lenient else text

    def missing(self, shell: Shell, name: str) -> str:
        """Return the value to use for the unset variable ``name``.

        In a runbook, an unset variable that stands for a node, pod or address is treated as a placeholder.
        """
        if self.lenient and name in DEFAULT_VARIABLES:
            return DEFAULT_VARIABLES[name]
        return self.placeholder(name) if self.page or self.lenient else super().missing(shell, name)

    def placeholder(self, name: str) -> str:
        is_set = re.search(rf"(?<![\w$-]){name}\+?=(?![\"{{]*\$\{{?{name}\b)|\b(?:for|read\b.*) {name}\b", self.text)
        is_given = re.search(rf"\b(?:kubectl|ssh|helm|ov[sn]-appctl) [^|;&\n]*\$\{{?{name}\b", self.text)
        is_cluster_object = re.search(r"(?i)node|host|pod|addr|(?:^|_)i[pd]s?$", name) or is_given
        if not is_set and re.search("(?i)(?:node|host|pod|master|member)s$", name):
            raise Unknown(f"${name} is never set, so the nodes or pods that it refers to are unknown")
        return (
            f"{PLACEHOLDER_OPEN}{name}{PLACEHOLDER_CLOSE}"
            if is_cluster_object and not is_set and not re.search("OPT|ARG|FLAG|DRY", name)
            else ""
        )

    def fail(self, shell: Shell, error: Exception) -> int:
        is_fault_free = self.lenient and not self.page and not self._has_fault
        has_started = any(change.number and "backup" not in change.typed for change in self.changes.requests)
        if is_fault_free and not has_started and isinstance(error, Ended) and error.code and not shell.is_sub:
            self.ignored_exit_line = self.ignored_exit_line or shell.frames[-1].line
            return error.code
        # An exit passes through each enclosing statement. The code of an EXIT trap has no line, and only cleans up.
        is_new_exit = isinstance(error, Ended) and error is not self._last_exit and shell.frames[-1].line > 0
        if isinstance(error, Ended) and is_new_exit and not self.page:
            self._last_exit, self.exit_site = error, _find_exit_site(shell)
        if not isinstance(error, Ended) and self.line == 1:
            self.line = next((frame.line for frame in shell.frames if frame.file == self.file and frame.line), 1)
        raise error

    # Tracking where commands run.

    def _enter_location(self, folder: str) -> None:
        (location, is_pod), spec = self.locations[-1], self.cluster.spec
        names = spec.node_names()[: spec.members] if EVERY_MEMBER in location else location.split(",")
        nodes = []
        for name in names:
            pod, machine = (
                self.cluster.kube.pods.get(name.removeprefix("pod/")),
                self.cluster.machines.find_by_address(name),
            )
            if is_pod:
                nodes.append((pod and pod.node) or self._pods.get(name, self.node))
            else:
                nodes.append(machine.name if machine else self.node if name in ("", TARGET_NODE) else name)
        self.move(nodes, folder)

    def shell_in(self, namespace: str, name: str) -> tuple[str, Shell]:
        is_node = namespace == NODE_SHELL_NAMESPACE
        return super().shell_in(namespace, self._substitute_placeholders(["ssh" if is_node else "exec", name])[1])

    def _handle_shell_switch(self, call: ProgramCall) -> bool:
        """Handle a runbook command that only opens or closes a shell, and return whether ``call`` was one."""
        words, is_typed = [call.name, *call.words], call.streams.read is self.terminal and not self._is_unattended
        opened = _OPENS_SHELL.fullmatch(" ".join(normalize_command(words)))
        if self.locations[-1][1] and (call.name in self.clients or self.cluster.spec.directory in " ".join(words)):
            # This command cannot run in a container, so assume that the operator has left the pod's shell.
            self.locations.pop()
        if is_typed and opened:
            self.locations.append((opened[1] or f"{PLACEHOLDER_OPEN}POD{PLACEHOLDER_CLOSE}", True))
        elif is_typed and call.name == "ssh" and not parse_ssh_arguments(call.words)[1]:
            self.locations.append((parse_ssh_arguments(call.words)[0].rpartition("@")[2], False))
        elif words in (["exit"], ["logout"]) and len(call.shell.frames) == 1:
            del self.locations[max(1, len(self.locations) - 1) :]
        else:
            return False
        self._enter_location(self.home)
        return True

    # Running commands.

    async def call(self, call: ProgramCall, program: ShellProgram | None) -> int:
        if self._abort_code:
            raise Ended(self._abort_code)  # Raise again, because the previous exception may have ended only a subshell.
        words = _unwrap_missing_program(call) if program is None else [call.name, *call.words]
        if self.page and words[:1] == ["kubectl"] and {"get", "logs"} & {*words} and "--" not in words:
            # Drop the watch and follow options, because an operator would press Ctrl-C after reading the output.
            words = [word for word in words if word not in ("-w", "--watch", "-f", "--follow")]
        if words != [call.name, *call.words]:
            return await call.shell.call(words or [":"], call.streams, functions=False)
        if self.page and not call.shell.place and self._handle_shell_switch(call):
            return 0
        try:
            return await self.run(call, program)
        except Unknown as unknown:
            is_used = call.shell.tested or call.shell.captured or is_piped_to_commands(call.shell)
            if (
                not self.lenient
                or type(unknown) is not Unknown
                or is_used
                or not is_irrelevant_command([*map(decode_placeholders, words)])
            ):
                raise
            return 0

    async def run(self, call: ProgramCall, program: ShellProgram | None) -> int:
        shell, words = call.shell, [call.name, *call.words]
        if call.name in _SUBSTITUTED_PROGRAMS and "--" not in words[3:]:
            call = replace(call, words=(words := self._substitute_placeholders(words))[1:])
        if self.page and not shell.place and call.name == "cd":
            shell.files.make_folder(words[-1])
        stops_machine = call.name == "shutdown" or "reboot" in words[:2]
        is_remote = self.locations[-1][0] or call.name.endswith("-appctl") or stops_machine
        if self.page and not shell.place and is_remote and (program is None or call.name in NODE_PROGRAMS):
            remote_command = f"cd {shell.files.cwd} && " * (shell.files.cwd != self.home) + shlex.join(words)
            code = await self.run_on_nodes(
                call, remote_command.replace(CONTAINER_DB_DIRECTORY, self.cluster.spec.directory)
            )
        else:
            code = await super().call(call, program)
        if self.page and code and self.printed.endswith(b"No route to host\n"):
            raise Ended(code)  # The operator stops if the machine that holds the files is unreachable.
        if call.name in (*self.clients, *NODE_PROGRAMS) and self.page and not self._is_unattended:
            await self.react_to_result(call, program, code)
        return code

    async def react_to_result(self, call: ProgramCall, program: ShellProgram | None, code: int) -> None:
        """Model the operator's reaction to a command. After a kick, poll the status until the server is gone.

        If a fault was injected, the operator abandons the runbook in three cases. The kicked server is still listed.
        Or the operator checks the members, and one of them stays unresponsive. Or a command fails and the runbook does
        not handle the failure. Without a fault, only a failed check, a rejected change or a wait that times out stops
        the operator.
        """
        text = " ".join(call.words) * (call.name == "kubectl")
        if re.search(r"\bkick ", text):
            self._kicked = call.words[-1]
        for turn in range(60 if self._kicked and re.search(r"[ns]b status|cluster/status", text) else 0):
            output = bytearray()
            await self.clock.sleep(5 * bool(turn))
            code = await super().call(replace(call, streams=Streams(output.extend, output.extend, Input())), program)
            if self._kicked.encode() not in output:
                break
            code = 1
        is_refusal = call.name == "ovnswap"  # An operator heeds a NO-GO, whatever its reason.
        if status_match := re.search(r"([ns])b status|cluster/status OVN_([NS])", text):
            self._inspected_databases.add((status_match[1] or status_match[2]).lower())
            if self._is_checking_members() and not self._are_all_members_up():
                code = code or int(not await self.clock.within(MEMBER_TIMEOUT_SECONDS, self._are_all_members_up))
                # Without a leader, the status may only confirm the outage that the runbook is meant to fix.
                is_refusal = all(map(self.cluster.view().leader, Database))
        if code and not call.shell.tested and (self._has_fault or is_refusal or self._is_fatal_error(call)):
            self._abort_code = code

    def _is_fatal_error(self, call: ProgramCall) -> bool:
        """Return whether the failed command ``call`` is a wait that timed out, or a change that was rejected."""
        error = self.printed.rstrip().rpartition(b"\n")[2].decode(errors="replace")
        if "timed out waiting for the condition" in error:
            return True
        is_change = re.match(CHANGING_COMMAND, " ".join([call.name, *call.words])) is not None
        return is_change and call.streams.err == self._print and re.search(TOLERATED_ERROR, error) is None

    def _is_checking_members(self) -> bool:
        """Return whether the operator waits for every member. After a fault, that is implied until the first kick."""
        has_seen_both = len(self._inspected_databases) == len(Database)
        return has_seen_both and (self._is_check_requested or (self._has_fault and not self._kicked))

    def _are_all_members_up(self) -> bool:
        """Return whether every member is active in both databases, except one that the runbook kicks."""
        view = self.cluster.view()
        # A new node may have the label long before it joins, and the status does not list it until then.
        hosts = {host for database in Database for host in health.member_hosts(view, database)}
        stay = {node.name for node in view.labelled() if node.address in hosts or not hosts}
        if self._removes_member:
            stay.discard(self.node)
        return all(stay <= {name for name, status in view.statuses(db) if status.is_member} for db in Database)

    def _substitute_placeholders(self, argv: list[str]) -> list[str]:
        """Return ``argv`` with placeholders substituted, and the file's pod names replaced by the lab's."""
        substituted = list(argv)
        for at, word in enumerate(argv):
            before = " ".join(normalize_command(argv[:at]))
            substituted[at] = _PLACEHOLDER_PATTERN.sub(
                lambda match: self.placeholder_value(match[1], f"{before} {word[: match.start()]}"),  # noqa: B023
                word,
            )
            if argv[0] == "helm" and PLACEHOLDER_OPEN in word:
                substituted[at] = replace_member_list(substituted[at], self.placeholder_value("", "_IPS=").split(","))
            elif "_IPS=" in word and PLACEHOLDER_OPEN in word:
                substituted[at] = f"{word.partition('=')[0]}={self.placeholder_value('', '_IPS=')}"
            pod = re.fullmatch(rf"(?:pod/)?({CENTRAL}-[\w-]+)", word)
            if pod and pod[1] in self.text and pod[1] not in self.cluster.kube.pods:
                substituted[at] = word.replace(pod[1], self._pod_on(self._pods.get(pod[1], self.node)))
        return substituted

    def _pod_on(self, node: str) -> str:
        return next((pod.name for pod in self.cluster.kube.pods_of(CENTRAL) if pod.node == node), "none")

    def placeholder_value(self, name: str, before: str = "") -> str:
        """Return the value of the placeholder ``name``.

        ``before`` is the command text that precedes the placeholder.
        """
        spec, view = self.cluster.spec, self.cluster.view()
        spares = spec.node_names()[spec.members :]
        node = (
            spares[0]
            if spares and self.node not in spares and NEW_NODE_PLACEHOLDER.fullmatch(decode_placeholders(f"<{name}>"))
            else self.node
        )
        kicked = re.search(r"([ns])b kick $|kick OVN_([NS])\w+ $", before)
        if kicked:
            statuses = view.statuses(Database(f"{(kicked[1] or kicked[2]).lower()}b"))
            servers = (server for _, status in statuses for server in status.servers)
            return next((server.sid4 for server in servers if host_of(server.address) == spec.address(node)), "none")
        listed = [member.address for member in view.labelled()]
        for prefix_pattern, name_pattern, value in (
            ("_IPS=", "$^", ",".join(listed)),
            ("replicas[= ]", "$^", str(len(listed))),
            ("-n |--namespace[= ]", "^ns$|namespace", spec.namespace),
            (r"exec |\bpo(?:ds?)?[ /]", "pod", self._pod_on(node)),
            ("$^", "dir|path", spec.directory),
            ("$^", "ip|addr|地址", spec.address(node)),
        ):
            if re.search(f"(?:{prefix_pattern})\\Z", before or " ") or re.search(name_pattern, name, re.IGNORECASE):
                return value
        return node

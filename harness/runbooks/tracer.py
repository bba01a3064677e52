"""Interpret a runbook and record its commands, from which lint derives the steps.

Tracing continues after a failure, and breaks out of loops that would wait forever. In a dry run, the commands change
nothing and take no simulated time. A dry run shows which cluster a file refers to. It also shows whether a script
checks its results: one that does would not continue after a kick that had no effect, or while a member is down.
"""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.addresses import find_addresses
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import Over, ScriptClock
from harness.emulator.nodes.backends import prepare
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE
from harness.emulator.operator_shell import CONTAINER_DB_DIRECTORY, DEFAULT_VARIABLES, HOME, NODE_PROGRAMS
from harness.emulator.stubs import Stub
from harness.executors.sim.executor import SimulatedExecutor
from harness.runbooks import command_table
from harness.runbooks.command_table import (
    DATABASE_FILE_NAMES,
    READ_ONLY_VERBS,
    ParsedLine,
    RunbookCommand,
    UnrecognizedLine,
)
from harness.runbooks.formats.source_file import Heading, SourceCommand, decode_placeholders, encode_placeholders
from harness.runbooks.player import RunbookInterpreter, is_piped_to_commands
from harness.runbooks.stub_rules import suggest_stubs
from harness.shell import interpreter
from harness.shell.cmdline import bash_grammar
from harness.shell.cmdline.arguments import APPLIES_CHANGE
from harness.shell.cmdline.effects import is_filter, is_irrelevant_command
from harness.shell.cmdline.normalize import normalize_command, split_by_target
from harness.shell.errors import MissingProgram, Unknown
from harness.shell.file_tools import parse_file_arguments
from harness.shell.filesystem import FileTree
from harness.shell.interpreter import Ended, Endless, LoopControl, Shell, ShellProgram
from harness.util.quoting import NODE_CONDITION

MAX_COMMANDS = 1000
"""The maximum number of commands to record. A long runbook has about 50."""
MAX_LOOP_REPEATS, MAX_LOOP_SECONDS, MAX_TRACE_SECONDS = 3, 300.0, 7200.0
"""The limits of a trace.

A loop is abandoned once it has repeated a command more than ``MAX_LOOP_REPEATS`` times and for more than
``MAX_LOOP_SECONDS`` simulated seconds. The whole trace ends after ``MAX_TRACE_SECONDS`` simulated seconds.
"""
_MAX_IGNORED_FAILURES = 30
"""The number of times that the tracer ignores the same failure in a loop. It exceeds the number of nodes in a lab."""
DETECTION_SECONDS = 60.0
"""The time for Kubernetes and Raft to detect that a member is down, in simulated seconds."""
_MUTATING_PROGRAMS = (
    "kubectl",
    "helm",
    "talosctl",
    "sleep",
    *NODE_PROGRAMS,
    "ln",
    "tar",
    "gzip",
    "tee",
    "chmod",
    "chown",
    "find",
    "sed",
)
"""The interpreter's programs that may change something."""
_NODE_NAME = re.compile(r"(?:^| |nodeName=)(?!ov[ns]|kube-(?:ovn$|system))([a-z][a-z.]*[\d-][\w.-]*)(?= |,|$)")
_HARMLESS_PATH = re.compile(
    r"/(?:tmp|var/(?:tmp|log|lock|backups?)|root|home|usr/local|etc/cni|mnt|backups?)/.+"
    r"|(?!(?:ovn(?:[ns]b_db\.\w+)?|\.+)$)[\w.-]+"
)
"""Paths that never hold a server's databases."""


def _is_ignored(words: list[str]) -> bool:
    """Check whether a command is irrelevant to the procedure. Lint must know about backups and confirmations."""
    parsed = command_table.parse_command(words, 0, "") if "ovsdb-client" in words else ""
    is_step = isinstance(parsed, RunbookCommand) and parsed.verb in ("backup", "removed")
    return not is_step and (is_irrelevant_command(words) or is_filter(words))


class _TooManyCommands(Endless):
    """The file runs more commands than the tracer records."""

    advice = "move each procedure to a file of its own, or shorten its loops"


class TraceInput(NamedTuple):
    """The file to trace.

    Attributes:
        whole: The file's full text.
        parts: Its commands and headings.
        beside: The text of the files that it calls, by name.
        page: Whether it is a runbook that an operator follows manually, rather than a script.
    """

    name: str
    whole: str
    parts: Sequence[SourceCommand | Heading]
    beside: Mapping[str, str]
    page: bool
    stubs: tuple[Stub, ...] = ()


@dataclass(slots=True)
class TracedCommand:
    """A recorded command, heading or unrecognized line.

    Attributes:
        found: The parsed command, heading or line.
        key: Identifies the command across different traces.
        at: The simulated time at which the command first ran.
        tested: Whether the script branches on the command's exit code.
        looped: Whether the command ran inside a loop.
        times: The number of times that the loop ran the command.
        held: Whether the script exited at this command or kept repeating it.
    """

    found: ParsedLine
    key: tuple[object, ...] = ()
    at: float = 0.0
    tested: bool = False
    looped: bool = False
    times: int = 1
    held: bool = False


class CommandTracer(RunbookInterpreter):
    """An interpreter that appends each command to ``records``.

    ``uses_responses`` is true if the script used the output or exit code of a command. Such a script may run different
    commands on another cluster.
    """

    def __init__(self, changes: ChangeLog, text: TraceInput, node: str, *, dry: bool) -> None:
        super().__init__(changes, text.name, text.whole, text.beside, node, page=text.page, stubs=text.stubs)
        self.records, self.uses_responses, self.clock.frozen = list[TracedCommand](), False, dry
        self.clock.until, self.clock.max_wait = self.cluster.now() + MAX_TRACE_SECONDS, MAX_LOOP_SECONDS
        self._part, self._muted, self._kicks, self._changed = SourceCommand(1, ""), False, 0, False
        self._since: dict[tuple[object, ...], TracedCommand] = {}
        """The commands recorded since the last change to the cluster.

        They are used to detect a loop that repeats them.
        """
        self._last: TracedCommand | None = None
        self._command_count = self._part_start = 0
        """The number of commands in the finished parts, and the index of the current part's first record."""
        self._ids: dict[str, str] = {}
        self._ignored_failures = Counter[tuple[int, ...]]()
        self._picked = ""
        """The node name or address that the script most recently searched for, with grep, awk, sed or a kubectl query.
        """
        spec = self.cluster.spec
        # Create the database and header files on every node, so that commands that move or remove them succeed.
        for name in spec.node_names():
            for file in DATABASE_FILE_NAMES:
                FileTree.write(self.containers.nodes.files(name), f"{spec.directory}/{file}", b"")

    def prepared(self, text: str) -> str:
        return encode_placeholders(text)

    def missing(self, shell: Shell, name: str) -> str:
        return DEFAULT_VARIABLES.get(name) or self.placeholder(name)

    async def react_to_result(self, call: interpreter.ProgramCall, program: ShellProgram | None, code: int) -> None:
        """Do nothing. The operator's checks are added later, when the recorded commands are converted to steps."""

    async def run_part(self, part: SourceCommand | Heading) -> None:
        if isinstance(part, Heading):
            self.records.append(TracedCommand(part))
            return
        self._part, mark, frozen, first = part, len(self.records), self.clock.frozen, part.text.partition("\n")[0]
        self._part_start = mark
        self.clock.frozen |= bool(part.aside)
        if self.page:
            self._since.clear()
        try:
            with suppress(*[Ended] * self.page, LoopControl):
                await super().run_part(part)
        except Over as over:
            if not over.args:
                self._record_unrecognized(self.shell, "commands that finish within two hours")
            raise
        recorded, self.clock.frozen = [entry.found for entry in self.records[mark:]], frozen
        self._command_count += 0 if part.aside else len(recorded)
        if part.aside:
            is_mutating = any(
                not isinstance(entry, RunbookCommand) or entry.verb not in READ_ONLY_VERBS for entry in recorded
            )
            mention = UnrecognizedLine(part.line, part.text, part.aside, is_mention=True)
            self.records[mark:] = [TracedCommand(mention)] * is_mutating
        elif (
            self.page
            and recorded[1:]
            and first == part.text
            and all(isinstance(entry, UnrecognizedLine) for entry in recorded)
        ):
            # The line is not shell code, so report it only once.
            self.records[mark:] = [TracedCommand(replace(recorded[0], text=first))]

    def fail(self, shell: Shell, error: Exception) -> int:
        if isinstance(error, Ended):
            if shell.is_sub or not error.code:
                raise error
            if self._last is not None:
                self._last.held = True
            self._leave_failing_loop(shell)
            return error.code
        if self._muted:
            raise error
        if isinstance(error, Endless):
            line, text = self._current_line(shell)
            stop = UnrecognizedLine(
                line,
                text.partition("\n")[0],
                error.advice,
                is_interpreter_limit=not isinstance(error, _TooManyCommands),
                exceeded_limit=str(error),
            )
            self.records.append(TracedCommand(stop))
            raise Over(error)
        self._record_unrecognized(shell, f"a command that the interpreter supports ({error})")
        self._leave_failing_loop(shell)
        return 2

    def _leave_failing_loop(self, shell: Shell) -> None:
        """Break out of a loop that repeats only because the tracer ignores an ``exit`` or an unsupported command."""
        lines = tuple(frame.line for frame in shell.frames)
        self._ignored_failures[lines] += 1
        if shell.loops and self._ignored_failures[lines] > _MAX_IGNORED_FAILURES:
            raise LoopControl("break")

    def _current_line(self, shell: Shell) -> tuple[int, str]:
        """Return the number and text of the main file's line that ``shell`` is running.

        Inside a wrapper function that only forwards its arguments, return the line that called the wrapper.
        """
        frames = [candidate for candidate in shell.frames if candidate.file == self.file and candidate.line]
        candidates = frames[:1] + [candidate for candidate in frames[1:] if candidate.node.type == "command"]
        frame = next(
            (
                candidate
                for candidate in candidates
                if not re.search(r"\$\{?[@*]", bash_grammar.node_source(candidate.node))
            ),
            candidates and candidates[-1],
        )
        return (
            (frame.line, decode_placeholders(bash_grammar.node_source(frame.node)))
            if frame
            else (self._part.line, self._part.text)
        )

    def _record_unrecognized(self, shell: Shell, expected: str) -> None:
        line, text = self._current_line(shell)
        if not any(isinstance(record.found, UnrecognizedLine) and record.found.line == line for record in self.records):
            self.records.append(TracedCommand(UnrecognizedLine(line, text.partition("\n")[0], expected)))

    def shell_in(self, namespace: str, name: str) -> tuple[str, Shell]:
        """Open a shell in the pod or node ``name``. If the lab has no such pod or node, use the target node or its pod.

        An unknown name belongs to another cluster, or is a mistake that is reported when commands are converted to
        steps.
        """
        if namespace != NODE_SHELL_NAMESPACE:
            is_pod = name.removeprefix("pod/") in self.cluster.kube.pods or name.startswith(("deploy", CENTRAL))
            return super().shell_in(self.cluster.spec.namespace, name if is_pod else self._pod_on(self.node))
        return super().shell_in(namespace, name if self._has_node(name) else self.node)

    def _has_node(self, node: str) -> bool:
        return bool(self.cluster.machines.find_by_name(node) or self.cluster.machines.find_by_address(node))

    async def call(self, call: interpreter.ProgramCall, program: ShellProgram | None) -> int:
        code = await super().call(call, program)
        # Unsupported commands are assumed to succeed, but a loop over options ends only when getopts fails.
        return 1 if call.name == "getopts" else code

    async def run(self, call: interpreter.ProgramCall, program: ShellProgram | None) -> int:
        if call.name == "kubectl-ko" and program is self.clients["kubectl-ko"]:  # The rules only know `kubectl ko`.
            return await self.run(replace(call, name="kubectl", words=["ko", *call.words]), self.clients["kubectl"])
        if call.name == "kubectl" and call.words[:2] == ["ovnswap", "apply"]:
            return await self.run(replace(call, name="ovnswap", words=call.words[1:]), self.clients["ovnswap"])
        shell, text = call.shell, decode_placeholders(" ".join(call.words))
        if call.name in ("grep", "egrep", "awk", "sed") or "nodeName=" in text or re.search(r"get nodes? ", text):
            names = _NODE_NAME.findall(text)
            addresses = find_addresses(re.sub(r"""\\(?=[.\[\]])|["'/]""", " " * ("\\" not in text), text))
            self._picked, last = [*addresses, *names, self._picked][0], self._last and self._last.found
            if self._last and isinstance(last, RunbookCommand) and last.verb == "status" and addresses:
                self._last.found = replace(last, parts={**last.parts, "id": addresses[0]})
        if call.name == "cd" and call.words:
            shell.files.make_folder(self._substitute_placeholders(["cd", call.words[-1]])[1])
        # Answer a `read` prompt as an operator would: with a placeholder for a name, or else with a confirmation.
        if call.name == "read" and call.streams.read is self.terminal:
            asks_for_name = re.search(r"(?i)node|host|pod|addr|(?:\b|_)i[pd]$", "".join(call.words[-1:]))
            confirmation = "yes" if re.search(r"= ['\"]?yes", self.text) else "y"
            self.terminal.left = encode_placeholders(
                f"<{call.words[-1]}>\n" if asks_for_name else f"{confirmation}\n"
            ).encode()
        # Exported runbooks verify the machine's address with `ip addr show to`. Print a line so that this check passes.
        if [call.name, *call.words[:3]] == ["ip", "addr", "show", "to"]:
            return await shell.call(["echo", "eth0"], call.streams)
        is_file = program is None and "/" in call.name and shell.files.is_file(call.name)
        is_mutating = call.name in _MUTATING_PROGRAMS or call.name not in self.shell.programs
        is_mutating |= APPLIES_CHANGE.match(f"{call.name} {text}") is not None
        is_exec = call.name == "kubectl" and {"exec", "--"} <= {*normalize_command([call.name, *call.words])}
        if self._muted or is_file or not is_mutating or is_exec:
            return await super().run(call, program)
        normalized = [command for words in self._normalize_call(call) for command in self._split_and_generalize(words)]
        changes = [self._hear(call, words) for words in normalized if not _is_ignored(words)]
        is_redirected = call.streams.out != self.streams.out and (
            "e" in shell.options or not self.page or is_piped_to_commands(shell)
        )
        self.uses_responses |= call.name != "sleep" and (
            shell.tested or shell.captured or (is_redirected and call.name in self.clients)
        )
        waits = bool({"wait", "rollout"} & {*call.words[:4]}) and (self._changed or call.name == "ovsdb-client")
        is_missing_node = (
            shell.place[:1] == ("ssh",) and call.name in NODE_PROGRAMS and not self._has_node(shell.place[1])
        )
        if (self.clock.frozen and (any(changes) or waits)) or (is_missing_node and any(changes)):
            return 0
        if not changes and normalized and call.name in self.clients:
            self._hear(call, normalized[0], quiet=True)
        self._muted = True
        try:
            return await super().run(call, program)
        except Unknown as unknown:
            if isinstance(unknown, Endless) or (not any(changes) and shell.captured):
                raise
            return 0
        finally:
            self._muted = False

    def _normalize_call(self, call: interpreter.ProgramCall) -> list[list[str]]:
        """Rewrite a command as the operator would run it from the workstation, for example with ``ssh NODE`` in front.

        Return one command for each machine and each affected path. Commands that cannot affect the cluster are dropped.
        """
        if call.name == "install":  # It copies files like cp, unless -d makes it create directories.
            options, operands = parse_file_arguments(call)
            operands += [options["t"]] if "t" in options else []
            return [] if "d" in options else self._normalize_call(replace(call, name="cp", words=operands))
        words, files = [decode_placeholders(word) for word in (call.name, *call.words)], call.shell.files
        if call.name in ("kubectl", "helm", "sleep"):
            return [words]
        locations, in_pod = [[decode_placeholders(word) for word in call.shell.place]], self.locations[-1][1]
        conditions = (NODE_CONDITION.search(bash_grammar.node_source(entry.node)[:99]) for entry in call.shell.frames)
        if machine := next(filter(None, conditions), None):
            locations = [["ssh", machine[1]]]
        elif not call.shell.place and self.locations[-1][0]:
            names = decode_placeholders(self.locations[-1][0]).split(",")
            locations = [["kubectl", "exec", entry, "--"] if in_pod else ["ssh", entry] for entry in names]
        control = next((at for at, word in enumerate(words) if word.endswith("-appctl")), None)
        if control is not None and "cluster/" in " ".join(words) and locations[0][:1] != ["kubectl"]:
            # Only cluster/leave depends on which server receives the command.
            hosts = [location[1] if location and "cluster/leave" in words else "<>" for location in locations]
            pods = dict.fromkeys("<POD>" if host[0] == "<" else f"<POD@{host}>" for host in hosts)
            return [["kubectl", "exec", pod, "--", "ovs-appctl", *words[control + 1 :]] for pod in pods]
        paths = [word for word in self._substitute_placeholders([call.name, *call.words])[1:] if word[:1] != "-"]
        paths = [path if files.cwd in (HOME, self.home, "/root", "/") else files.absolute(path) for path in paths]
        if call.name not in ("rm", "unlink", "mv", "cp") or not paths:
            if _is_ignored(words):
                return []
            return [
                [*location, *words] if "exec" in location or call.name == "ovsdb-tool" else words
                for location in locations
            ]
        target = [paths.pop()] if call.name in ("mv", "cp") else []
        for folder in (self.cluster.spec.directory, CONTAINER_DB_DIRECTORY):
            if {*paths} >= {f"{folder}/{name}" for name in DATABASE_FILE_NAMES} and locations[0][:1] != ["kubectl"]:
                paths = [folder]
        per_path = ([call.name, path, *target] if target else ["rm", "-rf", path] for path in paths)
        harmful = (call.name != "cp" and not _HARMLESS_PATH.fullmatch(path) for path in paths)
        relevant = [
            entry
            for entry, harms in zip(per_path, harmful, strict=True)
            if harms or command_table.installs_database_file(entry)
        ]
        if relevant and call.name != "unlink":
            parse_file_arguments(call)  # With an unsupported option, such as --help, the command may not be a step.
        return [[*location, *entry] for location in locations for entry in relevant]

    def _split_and_generalize(self, words: list[str]) -> list[list[str]]:
        """Split a kubectl command into one command per object, and remove the names that exist only in this lab.

        Server IDs are replaced by addresses, and ovn-central pod names by ``<POD@node>``.
        """
        view, text = self.cluster.kube, " ".join(normalize_command(words))
        if words[0] != "kubectl":
            return [words]
        arguments = {word.removeprefix("pod/") for word in words}
        for app in (CENTRAL, "ovs", "kube-ovn-controller"):
            pods = {pod.name for pod in view.pods_of(app)}
            if text.startswith("kubectl delete") and len(pods) > 1 and pods <= arguments:
                return [["kubectl", "delete", "pod", "-l", f"app={app}"]]
        names = {pod.name: f"<POD@{pod.node}>" for pod in view.pods_of(CENTRAL) if pod.name not in self.text}
        if re.match(r"kubectl exec \S+ -- (?:rm|mv|cp) ", text):  # Scripts also reach the files through ovs-ovn pods.
            names |= {pod.name: f"<POD@{pod.node}>" for pod in view.pods_of("ovs")}
            words = [word.removeprefix("pod/") for word in words]
        if re.search(r"\bkick\b", text):
            cluster_view = self.cluster.view()
            servers = (
                server for db in DATABASES for _, status in cluster_view.statuses(db) for server in status.servers
            )
            self._ids |= {server.sid4: server.address for server in servers if server.sid4 not in self.text}
            names |= self._ids
        words = [re.sub(r"[\w-]+$", lambda name: names.get(name[0], name[0]), word) for word in words if word]
        missing_argument = re.search(r"( kick(?: OVN_\w+)?| delete pod)$", text.strip())
        if missing_argument and self.clock.frozen and self._picked:
            # The argument is missing because the script searched for a node that this lab does not have. Use the name
            # or address that it searched for.
            words.append(f"<POD@{self._picked}>" if "pod" in missing_argument[1] else self._picked)
        return split_by_target(words)

    def _hear(self, call: interpreter.ProgramCall, words: list[str], *, quiet: bool = False) -> bool:
        """Record a command unless a loop repeats it. Return whether it changes the cluster."""
        shell, (line, text) = call.shell, self._current_line(call.shell)
        parsed = command_table.parse_command(words, line, text, self._part.prose, shell=shell)
        verb = "list" if quiet else parsed.verb if isinstance(parsed, RunbookCommand) else ""
        changes = verb not in (*READ_ONLY_VERBS, "sleep", "rollout", "unready", "removed")
        lines = tuple(frame.line for frame in shell.frames)
        key, now = (lines, verb, isinstance(parsed, RunbookCommand) and parsed["db"], self._kicks), self.cluster.now()
        if shell.loops and (record := self._since.get((lines, *words))):
            record.times += 1
            self._last = self._last if verb == "sleep" else record
            if record.times > MAX_LOOP_REPEATS and (self.clock.frozen or now - record.at > MAX_LOOP_SECONDS):
                record.held = True
                raise LoopControl("break")
            return changes
        # Headings and mentions are recorded too, but do not count as commands.
        if self._command_count + len(self.records) - self._part_start >= MAX_COMMANDS:
            raise _TooManyCommands(f"the file runs more than {MAX_COMMANDS:,} commands")
        output = tuple(output_line for _, output_line in self._part.output)
        seen = self._part.is_output_checked or (self.page and not self._is_unattended)
        if isinstance(parsed, str) and (advice := suggest_stubs([MissingProgram(call.name)])):
            parsed += f"; {advice}"
        entry = (
            UnrecognizedLine(line, text, parsed)
            if isinstance(parsed, str)
            else replace(parsed, output=output, seen=seen)
        )
        tested = shell.tested or ("e" in shell.options and call.streams.out != self.streams.out and not shell.captured)
        record = TracedCommand(entry, key, now, tested, bool(shell.loops))
        pauses = verb == "sleep" and shell.loops and self._last is not None and self._last.looped and self._last.tested
        self.records += [record] * (not quiet and not pauses)
        if changes:
            self._since.clear()
            self._changed |= verb != "backup"
            self._kicks += verb in ("kick", "leave")
        self._since[lines, *words], self._last = record, self._last if verb == "sleep" else record
        return changes


def _trace_branches(
    text: TraceInput, spec: ClusterSpec, node: str, *, dry: bool, down: str = ""
) -> tuple[list[TracedCommand], bool]:
    """Trace the file once for each branch of its ``case "$1"``, or once if it has none.

    Return the recorded commands, and whether they depend on the cluster's responses. ``down`` is a node to stop first.
    """
    with closing(executors.create("sim", spec)) as cluster:
        assert isinstance(cluster, SimulatedExecutor), "scripts are traced only on the sim backend"
        prepare(cluster, 30.0)
        if down:
            cluster.inject(Fault(FaultKind.NODE_DOWN, (down,)))
            cluster.sleep(DETECTION_SECONDS)
        changes, records, uses_responses = ChangeLog(cluster, ScriptClock(cluster)), list[TracedCommand](), False
        for line, arguments in find_script_branches(text.whole) if not text.page else [(0, [])]:
            tracer = CommandTracer(changes, text, node, dry=dry)
            tracer.records += [TracedCommand(Heading(line, arguments[0]))] if line else []
            values = [
                tracer.placeholder_value(argument[1:-1]) if argument[0] == "<" else argument for argument in arguments
            ]
            with suppress(Over):
                tracer.interpret(text.parts, values)
            records, uses_responses = records + tracer.records, uses_responses or tracer.uses_responses or bool(values)
        return records, uses_responses


def find_script_branches(text: str) -> list[tuple[int, list[str]]]:
    """Return the line number and the script arguments that select each branch of the script's ``case "$1"``.

    The other arguments are placeholders such as ``<node>``. A script without branches has one entry, with line 0.
    """
    functions = r"^(?:function +)?(?!main\b)[\w-]+ *\(\) *\{(?:[^\n]*\}[ \t]*$|.*?^\})"
    # In functions, single quotes and comments, $1 is not the script's argument.
    outside = re.sub(rf"(?ms){functions}|'[^'\n]*'|\\\$|^ *#[^\n]*", "", text)
    count = max(map(int, re.findall(r"\$\{?([1-9])", outside)), default=int('in "$@"' in outside))
    names = {int(at): name for name, at in re.findall(r"(\w+)=\"?\$\{?([1-9])", outside)}
    arguments = [f"<{names.get(at, 'node' if at == 1 or 'case' in outside else 'new')}>" for at in range(1, count + 1)]
    chosen = re.search(rf"(?s)\bcase +\"?\$\{{?(?:1|{names.get(1, 1)})\b.*?\besac\b", text) if count else None
    items = re.finditer(r"(?m)(?:^|;;| in) *[\"']?(\w[\w-]*)[\"']?(?: *\|[^()\n]*)?\)", chosen[0] if chosen else "")
    script_branches = [
        (text.count("\n", 0, chosen.start() + match.end()) + 1, [match[1], *arguments[1:]]) for match in items if chosen
    ]
    return script_branches or [(0, arguments)]


def trace_commands(
    text: TraceInput, spec: ClusterSpec, node: str, *, dry: bool, down: bool = True
) -> tuple[list[ParsedLine], bool]:
    """Return the commands that the file runs, and whether they depend on the cluster's responses.

    The file runs on a simulation of the cluster ``spec``, with ``node`` as its target. The verb of each status command
    is replaced according to how the script uses the result. ``gone`` and ``joined`` mean that the script waits for a
    server to leave or join. ``healthy`` means that it stops unless all members are healthy. ``answers`` means that it
    stops unless one member responds.
    """
    records, uses_responses = _trace_branches(text, spec, node, dry=True)
    held = {record.key for record in records if record.held or record.times > 1}
    remaining, stops = [name for name in spec.node_names()[: spec.members] if name != node], set[object]()
    if uses_responses and remaining and down:
        stops = {
            record.key for record in _trace_branches(text, spec, node, dry=True, down=remaining[-1])[0] if record.held
        }
        stops -= {record.key for record in records if record.times > 1}
    if uses_responses and not dry:
        records = _trace_branches(text, spec, node, dry=False)[0]
    parsed, changed, kicked, pods = list[ParsedLine](), "", dict[str, str](), set[tuple[str, str]]()
    for record in records:
        call = record.found
        parsed.append(call)
        if not isinstance(call, RunbookCommand):
            changed, kicked = ("", {}) if isinstance(call, Heading) and not text.page else (changed, kicked)
        elif call.verb in ("kick", "leave", "label", "unlabel", "pod", "restart", "scale"):
            changed, kicked[call["db"]] = call.verb, call["id"] or call["pod"]
        elif (
            changed in ("", "unlabel")
            and not any(kicked)
            and record.key in stops
            and call.verb in (*READ_ONLY_VERBS, "rollout")
        ):
            is_repeated = isinstance(last := [None, *parsed][-2], RunbookCommand) and last.verb == "healthy"
            parsed[-1:] = [replace(call, verb="healthy", parts={"db": str(db)}) for db in Database if not is_repeated]
        elif call.verb == "status":
            pods |= {(call["db"], call["pod"])} if call.seen and call["pod"] else set()
            is_everywhere = call["pod"] and sum(db == call["db"] for db, _ in pods) >= spec.members > 1
            if changed in ("kick", "leave") and call["db"] in kicked and record.key in held:
                parsed[-1] = replace(call, verb="gone", parts={"id": kicked[call["db"]], **call.parts})
            elif changed not in ("", "kick", "leave", "unlabel") and record.looped and record.tested and call["id"]:
                parsed[-1] = replace(call, verb="joined")
            elif record.tested or (is_everywhere and not changed):
                parsed[-1] = replace(call, verb="answers" if record.tested else "healthy")
    return parsed, uses_responses

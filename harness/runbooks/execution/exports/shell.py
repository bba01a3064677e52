"""The shell in which an export runs. Its changes and waits pass through the rehearsal's session.

Each command that changes the cluster is described as an executor call, so that properties and faults apply to it.
"""

import json
import posixpath
import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.cluster import DATABASES, ClusterView, Database, run_record
from harness.cluster.backups.backup_file import INSTALLATION_ID_OPTION
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import ScriptClock
from harness.emulator.kubectl import format_objects
from harness.emulator.nodes.database_files import build_backup
from harness.emulator.operator_shell import OperatorShell, run_to_completion
from harness.errors import Inconclusive, StepFailed
from harness.executor import Executor, Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.commands import NODE_LABEL_TEMPLATE
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.runner.session import ObservedExecutor
from harness.shell.errors import Unknown
from harness.shell.interpreter import WORK_BUDGET, Input, ProgramCall, ShellProgram, Streams
from harness.shell.shell_builtins import true
from harness.util.kubectl_arguments import parse_kubectl_arguments

_POLL_SECONDS = 2.0
"""The simulated seconds between two observations of the cluster by the rehearsal."""
_BUDGET_SECONDS = 120.0
"""The simulated seconds after which the interpreter's work budget is renewed."""
_CONFIRMATION = b"go\n"
_INSTALLATION_ID = "02:5a:00"
"""The ID that the simulated database and its backup report, because an operator compares them before a restore."""
_CHANGING_PROGRAMS = ("ovn-appctl", "ovs-appctl", "ovsdb-client", "mv", "rm")

type Change = tuple[str, tuple[object, ...]]
"""The name of the executor method that has the same effect as a command, and its arguments."""
_KINDS = {"deploy": "Deployment", "deployment": "Deployment", "ds": "DaemonSet", "daemonset": "DaemonSet"}


class _SessionClock(ScriptClock):
    """A clock that waits through the session, so that faults are injected and other operators act meanwhile."""

    session: ObservedExecutor

    def __init__(self, cluster: SimulatedExecutor) -> None:
        super().__init__(cluster)
        self._next_poll = 0.0

    def begin_request(self) -> None:
        self.repeat_count = 0  # An export sleeps between polls, so its repeated requests need not be slowed down.
        super().begin_request()

    def _run(self, seconds: float, max_step: float) -> None:
        while seconds > 0:
            self.session.sleep(min(seconds, _POLL_SECONDS))
            seconds -= _POLL_SECONDS
            if self.session.now() >= self._next_poll:
                self._next_poll = self.session.now() + _POLL_SECONDS
                self.session.wait(lambda: True, _POLL_SECONDS, "one poll")


async def _query_backup(call: ProgramCall) -> int:
    """Emulate the ``ovsdb-tool query`` that prints the installation ID of a backup."""
    match call.words:
        case ["query", file, query] if '"op":"select"' in query and '"columns":["options"]' in query:
            call.shell.files.read(file)
            row = {"options": ["map", [[INSTALLATION_ID_OPTION, _INSTALLATION_ID]]]}
            return call.write_lines([json.dumps([{"rows": [row]}])])
    raise Unknown(f"ovsdb-tool {' '.join(call.words)}: not supported by the lab")


async def _copy_uncompressed(call: ProgramCall) -> int:
    """Emulate ``gzip -dcf`` and ``xz -dcf``, which copy a file that is not compressed."""
    if call.words[:1] != ["-dcf"]:
        raise Unknown(f"{call.name} {' '.join(call.words)}: not supported by the lab")
    return await call.shell.call(["cat", *call.words[1:]], call.streams)


class ExportShell(OperatorShell):
    """An operator's terminal. ``output`` has its text, and ``on_prompt`` is called before a prompt is confirmed.

    It also implements the kubectl commands that exports use and that the lab otherwise leaves to the real kubectl.
    """

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._session_clock = _SessionClock(cluster)
        super().__init__(ChangeLog(cluster, self._session_clock), {}, cluster.spec.node_names()[:1], "default")
        self.output = bytearray()
        self.on_prompt: Callable[[], None] = lambda: None
        self._files.make_folder("/dev")
        self._files.write("/dev/tty", _CONFIRMATION)
        # The terminal has no pasted input for dd to discard.
        self.shell.programs = {**self.shell.programs, **dict.fromkeys(("stty", "dd", "uname"), true)}
        self.restore_error = "the command did not run"
        """The reason why no ``ovsdb-client restore`` has succeeded, or "" if one has."""
        self._is_in_change = False
        self._budget_renewed_at = cluster.now()

    def provide_backup(self, database: Database, file: str) -> None:
        """Put a simulated backup at the path ``file``, and add the local programs with which a restore reads it.

        The simulator has no tables, so the backup has no rows. Its size then does not matter, and it is not compressed.
        """
        self._files.make_folder(posixpath.dirname(file))
        self._files.write(file, build_backup(database, ()))
        local = {"ovsdb-tool": _query_backup, "gzip": _copy_uncompressed, "xz": _copy_uncompressed}
        self.shell.programs = {**self.shell.programs, **local}

    def attach(self, session: ObservedExecutor) -> None:
        self._session_clock.session = session

    def run(self, text: str) -> int:
        """Run ``text`` and return its exit code. Raise :class:`Unknown` if the lab does not support a command."""
        self.work = WORK_BUDGET
        code = run_to_completion(self.shell.include(text, Streams(self.output.extend, self.output.extend, Input())))
        for command in self.containers.unknown:
            raise Unknown(str(command))
        return code

    async def call(self, call: ProgramCall, program: ShellProgram | None) -> int:
        # The step's timeout already limits a script that waits, so only work without waiting counts as endless.
        if self.cluster.now() >= self._budget_renewed_at + _BUDGET_SECONDS:
            self.work, self._budget_renewed_at = WORK_BUDGET, self.cluster.now()
        source = call.streams.read
        if call.name == "read" and isinstance(source, Input) and source.left == _CONFIRMATION:
            self.on_prompt()
        is_id_query = call.words[:1] == ["get"] and call.words[2:] == [".", f"options:{INSTALLATION_ID_OPTION}"]
        if call.shell.place and call.name in ("ovn-nbctl", "ovn-sbctl") and is_id_query:
            return call.write_lines([f'"{_INSTALLATION_ID}"'])
        change = None
        if call.shell.place and call.name in _CHANGING_PROGRAMS:
            change = _describe_remote_command(call.name, call.words, call.shell.place, self.cluster.view())
        elif call.name == "kubectl":
            change = _describe_kubectl(call.words)
        run = super().call
        if change is None or self._is_in_change:
            return await run(call, program)
        return self._report_change(change, call, lambda buffered: run(buffered, program))

    def _report_change(self, change: Change, call: ProgramCall, run: Callable[[ProgramCall], Awaitable[int]]) -> int:
        """Run the command ``call`` as a change of the session, and return its exit code."""
        out, err, codes = bytearray(), bytearray(), list[int]()

        async def run_buffered() -> int:
            return await run(replace(call, streams=Streams(out.extend, err.extend, call.streams.read)))

        def apply() -> Reply:
            codes.append(run_to_completion(run_buffered()))
            if change[0] == "restore":
                self.restore_error = (err.decode(errors="replace").strip() or "it timed out") if codes[0] else ""
            return Reply(codes[0], out.decode(errors="replace"))

        self._is_in_change = True
        try:
            self._session_clock.session.perform(CommandCall(change, apply))
        except Inconclusive:  # An injected fault has dropped the response.
            return call.fail("Unable to connect to the server: i/o timeout")
        finally:
            self._is_in_change = False
        call.streams.out(bytes(out))
        call.streams.err(bytes(err))
        return codes[0]

    async def _kubectl(self, call: ProgramCall) -> int:
        parts = [*parse_kubectl_arguments(call.words)]
        options = {part.name: part.value for part in parts if not isinstance(part, str)}
        output = options.get("output", "")
        match [part for part in parts if isinstance(part, str)]:
            case ["version"]:
                return call.write_lines(["Server Version: v{}.{}.0".format(*self.cluster.spec.versions.kubernetes)])
            case ["config", "current-context" | "view"]:
                return call.write_lines(["lab"])
            case ["auth", "can-i", *_]:
                return call.write_lines(["yes"])
            case ["get" | "annotate", "lease", run_record.LEASE, *_]:  # The run record does not affect the databases.
                return 0
            case ["exec", "--", *_]:  # The lookup of the pod found nothing.
                return call.fail("error: pod, type/name or --filename must be specified")
            case ["exec", first, second, *_] if first.startswith("pod/") and second.startswith("pod/"):
                # Two pods have a leader label. Most kubectl releases ignore the second name.
                return await self._kubectl(replace(call, words=[word for word in call.words if word != second]))
            case ["rollout", "status", workload] if options.get("watch") == "false":
                return self._print_rollout_status(call, workload)
            case ["get", *_] if output == f"go-template={NODE_LABEL_TEMPLATE}":
                call.write("{}={} ".format(*self.cluster.spec.label))
                return 0
            case ["get", kinds] if "," in kinds and output.startswith("jsonpath="):
                return await self._print_several_kinds(call, kinds, options)
            case ["get", first, *others] if "/" in first and others:
                return await self._get_each(call, [first, *others])
            case ["annotate", "pod", *edits] if "selector" in options:
                return await self._annotate_pods(call, edits, options)
        words = [re.sub(r"^jsonpath=(?=[^{])", 'jsonpath={""}', word) for word in call.words if word != "--show-labels"]
        return await super()._kubectl(replace(call, words=words))

    def _print_rollout_status(self, call: ProgramCall, workload: str) -> int:
        self.clock.begin_request()
        try:
            return call.write_lines([self._session_clock.session.rollout_status(*workload.split("/", 1)).message])
        except StepFailed as error:
            return call.fail(error.seen)

    async def _list_objects(self, call: ProgramCall, kind: str, options: dict[str, str]) -> list[dict[str, Any]]:
        out = bytearray()
        words = ["get", kind, "-o", "json"]
        words += [
            f"--{name}={options[name]}" for name in ("namespace", "selector", "field-selector") if name in options
        ]
        await super()._kubectl(replace(call, words=words, streams=replace(call.streams, out=out.extend)))
        items: list[dict[str, Any]] = json.loads(out)["items"]
        return items

    async def _print_several_kinds(self, call: ProgramCall, kinds: str, options: dict[str, str]) -> int:
        items = [item for kind in kinds.split(",") for item in await self._list_objects(call, kind, options)]
        call.write(format_objects(options["output"], items, single=False))
        return 0

    async def _get_each(self, call: ProgramCall, names: list[str]) -> int:
        words = [word for word in call.words if word not in names]
        return max([await self._kubectl(replace(call, words=[*words, name])) for name in names])

    async def _annotate_pods(self, call: ProgramCall, edits: list[str], options: dict[str, str]) -> int:
        code = 0
        for pod in await self._list_objects(call, "pod", options):
            metadata = pod["metadata"]
            words = ["annotate", "pod", metadata["name"], "-n", metadata["namespace"], "--overwrite", *edits]
            code = await call.shell.call(["kubectl", *words], call.streams) or code
        return code


class CommandCall(ExecutorCall[Reply]):
    """A change that passes through the executor's wrappers like any other, but is made by the callback ``run``."""

    __slots__ = ("_run",)

    def __init__(self, change: Change, run: Callable[[], Reply]) -> None:
        self.method_name, self.arguments = change
        self._run = run

    def apply_to(self, executor: Executor) -> Reply:
        return executor.perform(self) if isinstance(executor, ExecutorWrapper) else self._run()


def _describe_kubectl(words: Sequence[str]) -> Change | None:
    """Return the change that kubectl makes with the arguments ``words``, or None if no executor method matches."""
    parsed = [*parse_kubectl_arguments(words)]
    options = {part.name: part.value for part in parsed if not isinstance(part, str)}
    names = [part for part in parsed if isinstance(part, str)]
    # Split KIND/NAME, which is the second or third word. Later words, such as labels, may also contain a slash.
    at = 2 if names[:1] in (["set"], ["rollout"]) else 1
    names[at : at + 1] = names[at].split("/", 1) if names[at:] else []
    match names:
        case ["ko", database, "kick", server]:
            return "kick", (next(db for db in DATABASES if db.value == database), "", server)
        case ["label" | "annotate" as verb, "node" | "pod" as kind, name, edit] if (verb == "label") is (
            kind == "node"
        ):
            key, equals, value = edit.partition("=")
            return f"{verb}_{kind}", (name, key, value) if equals else (name, key.removesuffix("-"), None)
        case ["delete", "pod" | "node" as kind, name]:
            return f"delete_{kind}", (name,)
        case ["delete", "pod"] if options.get("selector", "").startswith("app=") and "field-selector" not in options:
            return "delete_pods", (options["selector"].removeprefix("app="),)
        case ["cordon" | "uncordon" as verb, node]:
            return "cordon", (node, verb == "cordon")
    return _describe_workload_change(names, options)


def _describe_workload_change(names: Sequence[str], options: dict[str, str]) -> Change | None:
    match names:
        case ["scale", _, workload] if options.get("replicas", "").isdecimal():
            return "scale", (workload, int(options["replicas"]))
        case ["set", "env", kind, workload, assignment] if kind in _KINDS:
            return "set_env", (_KINDS[kind], workload, *assignment.partition("=")[::2])
        case ["rollout", "pause" | "resume" as verb, _, workload]:
            return verb, (workload,)
        case ["rollout", "restart", kind, workload] if kind in _KINDS:
            return "restart_rollout", (_KINDS[kind], workload)
        case ["patch", kind, workload] if kind in _KINDS:
            with suppress(ValueError, LookupError, TypeError):
                spec = json.loads(options["patch"])["spec"]
                if "paused" in spec:  # This also starts or ends a hold of the rollout.
                    return "pause" if spec["paused"] else "resume", (workload,)
                return "patch_rollout", (workload, spec["minReadySeconds"])
    return None


def _describe_remote_command(name: str, words: Sequence[str], place: Sequence[str], view: ClusterView) -> Change | None:
    """Return the change that the program ``name`` makes in a pod or on a node, or None.

    ``place`` is the command that reached the pod or node: ``ssh NODE`` or ``kubectl exec POD --``.
    """
    if place[0] == "ssh":
        node = place[1]
    else:
        node = next((pod.node or "" for pod in view.pods if pod.name == place[-2].removeprefix("pod/")), "")
    text = " ".join(words)
    for database in DATABASES:
        if name.endswith("-appctl") and f"cluster/kick {database.schema} " in text:
            return "kick", (database, node, words[-1])
        if name == "ovsdb-client" and "restore" in words and database.schema in words:
            return "restore", (database, node, Path("/dev/stdin"))
        # A transfer has no effect on a follower, and printed commands send it without knowing the leader.
        is_leader = any(leader == node for leader, _ in view.leaders(database))
        if name.endswith("-appctl") and is_leader and re.search(rf"{database}_db\.ctl .*transfer-leadership", text):
            return "move_leadership", (database, node)
        sources = words[:-1] if name == "mv" else words if name == "rm" else ()
        if any(path.rpartition("/")[2] == database.file for path in sources):
            # A member's file is renamed only by a repair or recovery, which keeps it as a copy.
            return "set_aside" if name == "mv" and view.leader(database) is None else "remove_directory", (
                node,
                (database.file,),
            )
    return None

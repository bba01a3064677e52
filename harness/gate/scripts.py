"""A script or runbook that runs in a lab: its cluster, its faults, and the requirements for testing it."""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import product
from pathlib import Path

from harness.cluster.procedure_names import ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.stubs import Stub, get_stubs, use_stubs
from harness.errors import BadInput
from harness.gate.bash_check import BashCheck, is_sandbox_required
from harness.gate.bash_comparison import HAS_PLACEHOLDERS, check_against_bash
from harness.gate.script_evaluation import (
    OnlySkippedChanges,
    has_only_skipped_changes,
)
from harness.gate.script_nodes import check_initial_faults, discover_cluster
from harness.gate.subject import Subject
from harness.procedures.request import PlanRequest
from harness.rehearsal import workers
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue
from harness.rehearsal.search.fault_plans import order_in_rounds
from harness.rehearsal.worker_pool import is_cancelled, never
from harness.runbooks import reader
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.execution.worker_use import may_depend_on_workers
from harness.runbooks.formats.source_file import decode, interpreter_command, read_bytes, require_unix_line_endings
from harness.runbooks.infer_cluster import InferredCluster
from harness.runbooks.player import READING_SECONDS
from harness.runbooks.runbook import RunbookProblem
from harness.runbooks.stub_rules import suggest_stubs
from harness.runbooks.tracer import find_script_branches
from harness.util.decoding import decode_text
from harness.util.phrases import count_noun
from harness.util.progress import Notify, discard
from harness.util.quoting import clean

FAULTS = tuple(
    name for name, fault in catalogue.FAULTS.items() if not (fault.operator_fault or fault.loses_stored_data)
)
"""The node faults to inject. Loss of persisted data is excluded, because Raft gives no guarantees in that case."""

NO_PROGRAM = re.compile(
    r"(?m).*(?:: (?:command )?not found$|No module named|resolve module|Error: open "
    r"|: line \d+: .*: No such file or directory).*"
)
NOT_INSTALLED = re.compile(r"(?m)^(?:/script/|\S*bash: line \d+: ).*: command not found$")
NO_MANIFEST = re.compile(r'.*the path ".*" does not exist.*')
MISSING_DEPENDENCY = re.compile(
    rf"{NO_PROGRAM.pattern}|^(?:(?:ba)?sh|sed|python3?|error): .*[Nn]o such file or directory.*"
)
"""Output that indicates that a script needs a program or file that the lab does not have."""
_STATE_INPUTS = (
    "if it needs arguments, pass them after --, or state them for the gate in ovnswap.toml. If it needs your node "
    "names, pass a cluster file with --from"
)
FAILED_CALL = "failed-call"
"""The fault that makes one call of the script fail."""

SCRIPT_REQUEST = PlanRequest(ProcedureName.SCRIPT, "run", "")
type RerunCallback = Callable[[ClusterSpec, int], ScriptRun]
"""A callback that reruns the program on the given cluster without faults.

The second argument is the number of cluster changes after which to stop the program, or 0 to let it finish.
"""


@dataclass(frozen=True, slots=True)
class Script:
    """A script or runbook to run, with its arguments.

    Attributes:
        data: The content to run, such as one procedure of a runbook.
        execution_method: Whether the file must run in the built-in interpreter or in a sandbox, or "" to allow either.
        home: The cluster and node that the file was written for, if test cases may use a different cluster and node.
        stubs: The stubbed programs. They are stored because the script may run in a worker process.
    """

    path: Path
    arguments: Sequence[str] = ()
    data: bytes = b""
    execution_method: str = ""
    home: InferredCluster | None = None
    stubs: tuple[Stub, ...] = field(default_factory=get_stubs)

    @classmethod
    def from_program(cls, subject: Subject) -> Script:
        """Return the script for a ``subject`` that runs as written, or for the node that a rehearsal has selected."""
        path, given = Path(subject.file), subject.replay_arguments
        if given is not None and given.node:
            return cls.from_procedure(path, subject.data, given.verb)
        execution_method = SANDBOX if given is not None and given.uses_sandbox else ""
        return cls(path, subject.arguments, subject.data, execution_method, stubs=subject.stubs)

    @classmethod
    def from_selection(
        cls, path: Path, arguments: Sequence[str], *, verb: str, node: str, uses_sandbox: bool
    ) -> Script:
        """Return the script in ``path``, or only its procedure for ``verb``. With a ``node``, it can be retargeted."""
        data = read_bytes(path)
        if node:
            require_unix_line_endings(data, str(path))
            return cls.from_procedure(path, data, verb)
        part = reader.extract_procedure(data, str(path), verb) if verb else b""
        return cls(path, arguments, part, SANDBOX if uses_sandbox else "")

    @classmethod
    def from_procedure(cls, path: Path, data: bytes, verb: str) -> Script:
        """Return a script that runs the file's procedure for the operation ``verb``, such as ``remove``.

        The script runs in the built-in interpreter. If ``verb`` is empty, the file's first procedure is used. The node
        that the file names is replaced by the target node of each test case. Raise :class:`BadInput` if the file has no
        such procedure.
        """
        written = reader.infer_clusters(data, str(path), verb)
        home = next((candidate for candidate in written if verb in ("", candidate.verb)), None)
        if home is None:
            raise BadInput(f"{path} has no procedure to {verb or 'change'} a node", todo="omit --verb and --node")
        if interpreter_command(path, text := decode(data, str(path)))[:1] in (["bash"], ["sh"]):
            script_branches = find_script_branches(text)
            return cls(
                path, dict(script_branches).get(home.line, script_branches[0][1]), text.encode(), INTERPRETED, home
            )
        return cls(
            path,
            (),
            reader.extract_procedure(text.encode(), str(path), home.verb) if written[1:] else text.encode(),
            INTERPRETED,
            home,
        )

    def run(self, case: Case, stopped: Callable[[], bool] = is_cancelled, last: int = 0) -> ScriptRun:
        """Run the script on the cluster of the test case ``case``, with that case's faults.

        If ``last`` is not 0, the script is terminated after that many changes to the cluster.
        """
        data, spec, node = self.data, case.spec, case.request.node
        if self.home is not None:
            text, spec = self.home.retarget(data.decode(), spec, node)
            data = text.encode()

        def run_on(lab: ClusterSpec) -> ScriptRun:
            with use_stubs(self.stubs):
                return run_script(
                    *(self.path, lab, case.planned_faults, case.seed, stopped),
                    arguments=self.arguments, moved=case.moved, data=data, last=last, node=node,
                    execution_method=self.execution_method, pace=case.pace or READING_SECONDS, max_stall=case.max_stall,
                )  # fmt: skip

        # A run without faults has all workers, so it shows every timeout that their number exceeds.
        sampled = self._omit_workers(case, spec, data) if case.planned_faults else spec
        if sampled.omitted_workers is not None:
            with suppress(BadInput):  # The error may concern an omitted worker. Otherwise, it is raised again below.
                run = run_on(sampled)
                if run.stopped or not may_depend_on_workers(run, sampled.omitted_workers):
                    return run
        return run_on(spec)

    def _omit_workers(self, case: Case, spec: ClusterSpec, data: bytes) -> ClusterSpec:
        """Return ``spec`` without the workers that are not named, if the interpreter can run the script."""
        if not workers.has_many_workers(spec) or self.execution_method == SANDBOX:
            return spec
        text = decode(data or read_bytes(self.path), str(self.path))
        if interpreter_command(self.path, text)[:1] not in ([], ["bash"], ["sh"]):
            return spec
        named = workers.list_words(" ".join([text, *self.arguments])) | workers.list_named_nodes(case)
        # A runbook that does not name the node to add gets the last one.
        return workers.omit_workers(spec, named | {spec.node_names()[-1]})

    def run_checked(self, case: Case, stopped: Callable[[], bool]) -> tuple[Script, ScriptRun, BashCheck | None]:
        """Run the fault-free ``case``. If the interpreter ran a shell script, check its result against real bash.

        Return the script to use for all further runs, the run to evaluate, and the result of the check, if any.
        """
        first = self.run(case, stopped)
        text = decode_text(self.data or read_bytes(self.path), str(self.path))
        is_shell_script = interpreter_command(self.path, text)[:1] in (["bash"], ["sh"])
        if is_shell_script and self.home is not None:
            return self, first, HAS_PLACEHOLDERS
        if not is_shell_script or first.execution_method != INTERPRETED or first.stopped:
            return self, first, None
        in_sandbox = replace(self, execution_method=SANDBOX)
        first, check = check_against_bash(first, partial(in_sandbox.run, case), stopped)
        return in_sandbox if is_sandbox_required(check) else self, first, check

    def make_rerun_callback(self, case: Case, stopped: Callable[[], bool] = never) -> RerunCallback:
        """Return a callback that reruns ``case`` without its faults."""
        return lambda spec, last: self.run(replace(case, spec=spec, planned_faults=()), stopped, last)


def require_lab_dependencies(subject: Subject, fault_free: ScriptRun) -> None:
    """Raise :class:`BadInput` if the program needs a program, file or object that the lab does not have.

    Programs and files are detected from the error messages in the output of the run ``fault_free``. An object is
    missing if the lab never had it, unless the program suppresses that error because the object is optional. An error
    cannot explain damage that preceded it, so it does not invalidate such a run.
    """
    output = fault_free.output
    if fault_free.has_harmed_cluster and fault_free.output_before_damage is not None:
        output = fault_free.output_before_damage
    pattern = (
        NOT_INSTALLED if fault_free.refused else NO_PROGRAM if fault_free.has_harmed_cluster else MISSING_DEPENDENCY
    )
    missing = pattern.search(output) or NO_MANIFEST.search(output)
    errors = [missing[0].strip()] if missing else []
    if not (fault_free.refused or fault_free.has_harmed_cluster):
        errors += [error for error in fault_free.unknown_objects if error in fault_free.output]
    if errors:
        raise BadInput(
            f"{subject.file} needs a program, file or object that the lab does not have",
            why=errors[0],
            todo=suggest_stubs(fault_free.missing_programs),
        )


def require_changes(path: Path, fault_free: ScriptRun) -> None:
    """Raise :class:`BadInput` if the run ``fault_free`` changed nothing, because there is then nothing to test."""
    if has_only_skipped_changes(fault_free) and not fault_free.failures:
        raise OnlySkippedChanges(path, fault_free)
    if not fault_free.changes and (fault_free.code or not fault_free.failures):
        ending = "did not finish" if fault_free.code is None else f"exited with code {fault_free.code}"
        is_playbook = "PLAY RECAP" in fault_free.output  # The lab prints the failed task or unmatched group last.
        output = (
            fault_free.output.strip().rpartition("\n")[2] if is_playbook else fault_free.last_error or fault_free.output
        )
        why = " ".join(output.split())[-200:] or "it printed nothing"
        advice = f"correct the command with this error; {_STATE_INPUTS}" if fault_free.last_error else _STATE_INPUTS
        todo = suggest_stubs(fault_free.missing_programs) or ("" if is_playbook else advice)
        seen = f"{path} made no changes to the lab's cluster and {ending}"
        raise BadInput(seen, why=why, todo=todo, kind=RunbookProblem.NO_EFFECT if fault_free.code == 0 else None)


def build_script_case(
    path: Path,
    spec: ClusterSpec,
    seed: int | None,
    arguments: Sequence[str],
    verb: str = "",
    notify: Notify = discard,
    *,
    is_size_stated: bool = False,
    new_nodes: Sequence[str] = (),
) -> Case:
    """Return a test case on the cluster that the script was written for, or on ``spec`` if that cannot be inferred.

    A script may compute node names at run time, so it is also run to discover them. If it uses a node that the lab
    lacks, it is rerun on a lab with that node. ``verb`` selects one procedure of a runbook. See
    :func:`infer_program_cluster` for ``is_size_stated``. ``new_nodes`` has the stated new nodes, as ``NAME[=ADDRESS]``.
    """
    inferred = discover_cluster(path, spec, arguments, verb, is_size_stated=is_size_stated, new_nodes=new_nodes)
    check_initial_faults(inferred, path)
    if inferred is not spec:
        notify(f"using a simulated cluster with the nodes from {path.name}: {', '.join(inferred.node_names())}")
    return Case(SCRIPT_REQUEST, inferred, seed=seed)


def enumerate_script_faults(
    spec: ClusterSpec, changes: int, additional: Sequence[PlannedFault] = ()
) -> list[PlannedFault]:
    """Return all single faults for a script that makes ``changes`` changes to the cluster ``spec``.

    Each node fault is injected on each member before the script starts, and before, during and after each change. The
    call that makes each change fails once, and so does the call after it. The list is ordered so that its first entries
    already cover all changes and as many fault types as possible. It includes the ``additional`` faults.
    """
    members = spec.node_names()[: spec.members]
    points = [(0, Position.BEFORE)]
    points += product(range(1, changes + 1), (Position.BEFORE, Position.DURING, Position.AFTER))
    planned_faults = [PlannedFault(*point, fault, node) for point in points for fault in FAULTS for node in members]
    planned_faults += [PlannedFault(*point, FAILED_CALL) for point in points if point[1] is not Position.DURING]
    cases = [Case(SCRIPT_REQUEST, spec, (planned_fault,)) for planned_fault in (*planned_faults, *additional)]
    ordered = [case.planned_faults[0] for case in order_in_rounds(cases)]
    # A member that is already down exposes a script without health checks, so even the shortest list tries that.
    # Use two members, because one of them may be the node that the script removes.
    down = [PlannedFault(0, Position.BEFORE, "node-loss", node) for node in members[1:3]]
    return list(dict.fromkeys([*down, *_select_one_fault_per_change(ordered), *ordered]))


def _select_one_fault_per_change(faults: Sequence[PlannedFault]) -> list[PlannedFault]:
    """Return the first of ``faults`` at each change of a script.

    The script's first change comes first. The others stay shuffled, so that a few runs spread over a long script.
    """
    by_change: dict[int, PlannedFault] = {}
    for fault in faults:
        if fault.step > 0:
            by_change.setdefault(fault.step, fault)
    return sorted(by_change.values(), key=lambda fault: fault.step != 1)


def summarize_run(ran: ScriptRun) -> str:
    """Summarize a run in one line."""
    if ran.stopped:
        return "interrupted"
    changes = (
        f"{count_noun(len(ran.changes), 'change')}, exit code {ran.code}" if ran.code is not None else "did not finish"
    )
    if ran.failures:
        return f"{changes}: {clean(ran.failures[0])}"
    if skipped := ran.describe_skipped_command():
        return f"{changes}: inconclusive, because the lab cannot run {clean(skipped)}"
    return f"{changes}: the cluster is healthy"


def find_causing_change(spec: ClusterSpec, ran: ScriptRun, again: RerunCallback) -> RecordedRequest | None:
    """Return the cluster change that caused the fault-free run ``ran`` to fail, or None if there is no candidate.

    The run's events usually show that change. If they do not, and quorum was lost, the callback ``again`` reruns the
    program on the cluster ``spec``, stopping one script line earlier each time, up to three times. The result is the
    earliest change after which quorum is still lost.
    """
    blame, blamed = ran.blame, ran.suspect_change
    if blame is None or blame.is_traced or blamed is None or not ran.has_lost_quorum:
        return blamed
    for _ in range(3):
        before = [
            change
            for change in ran.changes[: blamed.number]
            if (change.file, change.line) != (blamed.file, blamed.line)
        ]
        if not before or not again(spec, before[-1].number).has_lost_quorum:
            break
        blamed = before[-1]
    return blamed


def infer_program_lab(subject: Subject, notify: Notify = discard) -> ClusterSpec:
    """Return the cluster that the user has stated for ``subject``, with the nodes that the program names."""
    verb = subject.verb if subject.shares_file else ""
    path, is_size_stated = Path(subject.file), bool(subject.stated_members)
    return build_script_case(
        path,
        subject.base,
        None,
        subject.arguments,
        verb,
        notify,
        is_size_stated=is_size_stated,
        new_nodes=subject.new_nodes,
    ).spec

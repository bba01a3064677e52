"""One run of a script as it is: in a sandbox, on a fresh lab, with what goes wrong meanwhile."""

from __future__ import annotations

import hashlib
import math
import os
import re
import shlex
import shutil
import time
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from pathlib import Path

from harness import executors, runbook
from harness.cluster import DATABASES, Database
from harness.cluster.faults import ENDS, PROPERTIES, Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.recording import Kind, Margin, Recording
from harness.cluster.spec import ClusterSpec
from harness.console.requests import Asked
from harness.console.times import Times
from harness.errors import BadInput, WaitTimeout
from harness.executors.ovsdb import run_directories
from harness.executors.sim.executor import SimulatedExecutor
from harness.gate.verdict import LONGEST_STALL, Refused
from harness.lab_api import sandbox
from harness.lab_api.driven import DrivenTimes
from harness.lab_api.folders import KUBECONFIG, own
from harness.lab_api.practice import Judged, Practice, prepare
from harness.lab_api.refused import judged as judged_refusal
from harness.lab_api.server import ApiServer
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.fault_catalogue import named, other_end
from harness.rehearsal.lab_setup import go_wrong, move
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.runbook import clusters, markdown_page
from harness.runbook.places import EVERY, OWN
from harness.runbook.source_file import Typed, command_of
from harness.runbook.written_files import places
from harness.tape import Tape

AGE = 300.0
"""Cluster seconds that the cluster has run when the script begins: each hour would cost a third of a second."""
LONGEST = 3600.0
"""Cluster seconds after which a script is ended."""
ENDED_AFTER = 900.0
"""Seconds of ours after which it is ended: only one that never waits comes so far, or a machine that is very busy."""
MOMENT = 2.0
"""Cluster seconds after a change at which a fault comes "during" it."""
NOTICED = 60.0
"""Cluster seconds after which Kubernetes knows what a fault has done: a node is given up after 40."""
INSTALL = {
    "ansible-playbook": "python3 -m venv ansible && ansible/bin/pip install ansible kubernetes; "
    "PATH=$PATH:$PWD/ansible/bin",
    "make": "apt-get install make",
}
WORD = r"[\w-]{3,}"
TAKES = 1.0
"""Cluster seconds that a server needs at least to end."""
GROUPS = ("masters", "master", "control_plane", "kube_control_plane", "kube_master", "ovn_central")
"""Of an Ansible inventory: those that have every member."""
_HERE = re.compile(r"\b(kubectl|ssh)\b")
"""Programs that the lab's nodes do not have: what is typed with them on a node works here, too."""
READS = 15
"""Cluster seconds that somebody who types a page's commands takes for each answer."""
RECOVERS = 300.0
"""Cluster seconds in which pods may become Ready again when a fault is over."""
LARGEST = 20_000
"""Characters of what it printed that are kept, the last ones."""


@dataclass(frozen=True, slots=True)
class Ran:
    """``code``: the script's exit code, None if it was ended. ``changes`` are what it changed, in order."""

    code: int | None
    output: str
    changes: tuple[Asked, ...]
    """With the line of the script from which each was asked for first, if that is known."""
    judged: Judged
    hurt: bool
    stopped: bool
    """Whether it was ended because nobody waits for it any more: then nothing is wrong with it."""
    leaderless: tuple[str, ...] = ()
    """The databases that had no leader when it began, or that it builds anew."""
    refused: tuple[Refused, ...] = ()
    """What the lab could not do for it."""
    waits: int = 0
    """The line that it waited at when it was ended; 0 if it ended by itself, or nobody knows."""
    misled: float = math.inf
    """When it first went on by an answer that no cluster gives: only what was wrong before counts."""

    @property
    def faults(self) -> tuple[str, ...]:
        """What is wrong with it, the worst first; () if nothing is."""
        if self.stopped:
            return ()
        end = self.judged.end
        found = [*end.lost]
        if not self.hurt:
            lowest = self.judged.lowest.items()
            found += [
                f"{name} loses its majority" for name, value in lowest if value < 0 and name not in self.leaderless
            ]
        if self.misled < math.inf:
            margins = self.judged.recording.margins.values()
            before = any(one.servers in NO_MAJORITY and one.at <= self.misled for of in margins for one in of)
            return tuple(found) if before else ()
        half_way = self.leaderless if self.hurt and self.code else ()  # a recovery that its author can go on with
        awaited = [f"{database} has no leader" for database in half_way]
        found += [*end.violations, *(one for one in end.problems if one not in awaited)]
        if self.code is None and (found or not self.hurt):  # with a node that stays away, waiting does no harm
            found.append("the script does not end")
        if self.code and not self.hurt and not self.refused:
            found.append(f"the script ends with exit code {self.code}, though nothing went wrong")
        return tuple(found)

    @property
    def harm(self) -> bool:
        """Whether something is wrong with the cluster."""
        return any(not one.startswith("the script ") for one in self.faults)

    @property
    def stall(self) -> tuple[float, str] | None:
        """When writes stop for too long in a run that is in order without a fault, and for how long, in words."""
        databases = () if self.hurt or self.leaderless or self.faults else DATABASES
        stalls = [(b - a, a, db) for db in databases for a, b in self.judged.history.stalls(db, LONGEST_STALL)]
        seconds, at, database = max(stalls, default=(0.0, 0.0, None))
        return (at, f"{database}: writes stop for {seconds:.0f} s") if database else None

    @property
    def story(self) -> tuple[tuple[float, str], ...]:
        """What it changed and what the cluster did, each with its time."""
        words = {said(one): one.at for one in reversed(self.changes)}  # one command may delete several pods
        told = [(at, text) for text, at in words.items()]
        told += [(mark.at, mark.words) for mark in self.judged.recording.marks if mark.kind is Kind.FAULT]
        for database, margins in self.judged.recording.margins.items():
            for before, one in pairwise(margins):
                lost = one.servers in NO_MAJORITY
                if lost != (before.servers in NO_MAJORITY):
                    told.append((one.at, f"{database}: {'no majority' if lost else 'a majority again'}"))
        told += [self.stall] if self.stall else []
        return tuple(sorted(told))

    @property
    def line(self) -> int:
        """From where the change was asked for that came before the first thing that is wrong; 0 if nothing tells."""
        bad = [at for at, words in self.story if words.endswith(": no majority") and not self.leaderless]
        bad += [float(when[1]) for fault in self.faults if (when := re.match(r"\w+: (\d+) s: ", fault))]
        bad += [self.stall[0] + 2 * TAKES] if self.stall else []  # the next write waits
        before = [one for one in self.changes if one.at <= min(bad, default=math.inf) - TAKES]
        return next((one.lines[0] for one in reversed(before or self.changes) if one.lines), 0)

    def summary(self, case: Case) -> RunSummary:
        """The same as of a procedure's run."""
        history, recording = self.judged.history, self.judged.recording
        lowest = min(self.judged.lowest.values(), default=0)
        unsafe = self.judged.end.lost or self.judged.end.violations or (lowest < 0 and not self.leaderless)
        verdict = Verdict.REFUSED if self.code and (self.hurt or self.faults) else Verdict.DONE
        if self.harm or (self.code is None and self.faults):
            verdict = Verdict.UNSAFE if unsafe else Verdict.STUCK
        stalls = (history.longest_stall(Database.NB), history.longest_stall(Database.SB))
        return RunSummary(
            case=case,
            verdict=verdict,
            reasons=self.faults,
            ends=(str(self.code),),
            stalls=stalls,
            at_zero=_lasted(recording, (0,)),
            without=_lasted(recording, NO_MAJORITY),
            lowest=lowest,
            story=self.story,
            digest=hashlib.sha256(repr((case, self.story)).encode()).hexdigest()[:16],
            cpu=0.0,
        )


NO_MAJORITY = (None, *range(-9, 0))
"""Servers that could still fail: None if nobody answers."""


def said(asked: Asked) -> str:
    """A change in words."""
    where = f"line {asked.lines[0]}: " if asked.lines else ""
    return where + (asked.typed or f"{asked.what} by {asked.by}")


def _lasted(recording: Recording, spare: Container[int | None]) -> float:
    """Cluster seconds for which a database had so many servers to ``spare``."""

    def of(margins: Sequence[Margin]) -> float:
        ends = [*(one.at for one in margins[1:]), recording.ended]
        return sum(end - one.at for one, end in zip(margins, ends, strict=True) if one.servers in spare)

    return max(map(of, recording.margins.values()), default=0.0)


def script_of_page(content: str, name: str, node: str, members: Sequence[str]) -> tuple[str, list[int]]:
    """What a page says to type, as one script, and the page's line for each of its lines. Raises :class:`BadInput` if
    that is nothing.

    Files of databases are those of the nodes that the words above a command name, or of ``node``.
    """
    typed = [one for one in markdown_page.parts(content) if isinstance(one, Typed) and not one.aside]
    if not typed:
        raise BadInput(f"{name} has no commands", todo="begin a script with #!/bin/bash, or call it NAME.sh")
    found = [(0, line) for line in own("person.sh").splitlines()]
    for one in typed:
        where = {"": node, OWN: node, EVERY: " ".join(members)}.get(one.above, one.above.replace(",", " "))
        text, on_node = one.text, one.host and not _HERE.search(one.text)
        if on_node:
            text = f"ssh {shlex.quote(one.host)} {shlex.quote(one.text)}"
        found.append((one.line, f"export OVNSWAP_LAB_HERE={shlex.quote(one.host or where)}; sleep {READS}"))
        found += [(one.line + at * (not on_node), line) for at, line in enumerate(text.split("\n"))]
    found.append(
        (0, "builtin exit 0")
    )  # its last command may be a look that finds nothing: that is no error of the page
    return "\n".join(line for _, line in found) + "\n", [number for number, _ in found]


def home_of(path: Path, spec: ClusterSpec, arguments: Sequence[str] = ()) -> ClusterSpec:
    """The cluster that the script or page ``path`` is written for, with its names, addresses and ids; ``spec`` for a
    script that names none, and where it is somebody's cluster already. ``arguments`` may name them, too."""
    homes = _homes(path, arguments) if not spec.nodes else []
    if not homes:
        return spec
    first = homes[0].spec
    nodes = dict(zip(first.addresses(), first.node_names(), strict=True))
    for one in homes[1:]:
        if one.named and one.node not in nodes.values():
            unnamed = [at for at in first.addresses()[: first.members] if nodes[at] == at and one.verb != "add"]
            nodes[unnamed[-1] if unnamed else clusters.free([*nodes])] = one.node
    found = tuple((name, address) for address, name in nodes.items())
    return replace(first, nodes=found, spares=len(found) - first.members, versions=spec.versions, begin=spec.begin)


def _homes(path: Path, arguments: Sequence[str] = (), content: str = "") -> list[runbook.WrittenFor]:
    """``content``: what counts of it, if not all."""
    content, name = content or _read(path), path.name
    command = command_of(path, content)
    for number, word in enumerate(arguments, 1):
        content = re.sub(rf"\$(?:{number}\b|\{{{number}\b[^}}]*\}})", word, content)
    if command and command[0].startswith("python"):
        content, name = _called(content), f"{name}.sh"
    with suppress(*([BadInput] if command else [])):  # a program need not be understood to be run
        return runbook.written_for(content.encode(), name)
    return []


def _called(content: str) -> str:
    """The commands that a Python program has as texts, or as lists of words, as lines of a shell script."""
    joined = re.sub(r"""(["']),\s*\1""", " ", content)
    return "".join(f"{line}\n" for line in re.findall(r"""\bkubectl [^"'\n]*""", joined))


def _read(path: Path) -> str:
    return path.read_bytes().decode(errors="replace")  # with its carriage returns, which bash takes for words


def run(
    path: Path,
    spec: ClusterSpec,
    hits: Sequence[PlannedFault] = (),
    seed: int | None = None,
    stopped: Callable[[], bool] = lambda: False,
    *,
    arguments: Sequence[str] = (),
    moved: bool = False,
    data: bytes = b"",
) -> Ran:
    """Run the script ``path`` with ``arguments`` until it ends or ``stopped``. The steps of ``hits`` are its changes,
    from 1; ``moved``: another member than the first of NODE_IPS leads; ``data``: the part of a page that is typed.

    Raises :class:`BadInput` where there is no sandbox: then nothing is run.
    """
    sandbox.require()
    content = data.decode(errors="replace") or _read(path)
    command = command_of(path, content)
    members, numbers = spec.node_names()[: spec.members], None
    here, anew = members[0], False
    if not command:
        homes = _homes(path, content=content)
        anew = bool(homes) and homes[0].verb == "recover"
        usual = members[0 if anew else -1]
        here = next((one.node for one in homes if one.node in spec.node_names()), usual)
        content, numbers = script_of_page(content.replace("\r\n", "\n"), path.name, here, members)
        command = ["bash", "/script/page.sh"]
    command += arguments
    if shutil.which(command[0]) is None:
        raise BadInput(f"{path} needs {command[0]}, which is not here", todo=INSTALL.get(command[0], "install it"))
    with stage(spec, seed, moved=moved) as lab:
        (lab.folder / "script").write_text(content, encoding="utf-8")
        leaderless = tuple(str(database) for database in DATABASES if lab.cluster.view().leader(database) is None)
        _hurt(lab.server, lab.cluster, hits)
        code = _follow(lab, command, stopped, here, beside(path, content))
        lab.server.do(partial(mend, lab.cluster, lab.times, hits))
        judged = lab.server.do(partial(lab.books.end, finished=not hits or code == 0))
        changes = tuple(_placed(one, content.splitlines()) for one in lab.server.asked if one.number)
        if numbers is not None:
            changes = tuple(replace(one, lines=tuple(numbers[at - 1] for at in one.lines)) for one in changes)
        lines = content.splitlines()
        noted = lab.server.unknown
        missing = [_placed(Asked(at, what, "", 0, *by), lines) for what in noted for by, at in noted[what].items()]
        refused = [judged_refusal(one, lines, shell=command[0] in ("bash", "sh")) for one in missing]
        for at, one in enumerate(missing):
            if code and (not hits or one.typed == lab.server.call[0]):  # ended by it, as with set -e
                refused[at] = replace(refused[at], decides=True)
        misled = min((one.at for one, was in zip(missing, refused, strict=True) if was.decides), default=math.inf)
        if numbers is not None:
            refused = [replace(one, line=numbers[one.line - 1] if one.line else 0) for one in refused]
        if anew or any(places(one.typed.split() or [""]) for one in changes):
            leaderless = tuple(map(str, DATABASES))  # who builds them anew from a copy has to stop them
        over = code is None and stopped()
        last = _placed(Asked(0.0, "", "", 0, *lab.server.call), lines).lines if code is None else ()
        waits = next(iter(last), 0)
        if numbers is not None and waits:
            waits = numbers[waits - 1]
        return Ran(code, lab.printed(), changes, judged, bool(hits), over, leaderless, tuple(refused), waits, misled)


@dataclass(frozen=True, slots=True)
class Stage:
    """A fresh lab in which programs can run in sandboxes. ``folder`` is for this run alone."""

    folder: Path
    cluster: SimulatedExecutor
    times: Times
    server: ApiServer
    books: Practice
    boxes: list[sandbox.Sandbox] = field(default_factory=list)

    def begin(self, box: sandbox.Sandbox) -> None:
        """Let a program run that goes to this lab."""
        self.server.answer_on(*box.sockets)
        self.boxes.append(box)
        if isinstance(self.times, DrivenTimes):
            self.times.version = lambda: self.server.objects.news
            self.times.connected = lambda: self.server.connections > 0
            self.times.watched = lambda: bool(self.server.objects.watched)
            self.times.rests = self._rest
        box.begin()

    def _rest(self) -> int | None:
        """See :meth:`harness.lab_api.sandbox.Sandbox.rests`."""
        turns = [box.rests() if box.process.poll() is None else None for box in self.boxes]
        return None if None in turns or not turns else sum(filter(None, turns))

    def printed(self) -> str:
        return (self.folder / "output").read_text(encoding="utf-8", errors="replace")[-LARGEST:]


@contextmanager
def stage(
    spec: ClusterSpec,
    seed: int | None,
    timed: Callable[[SimulatedExecutor], Times] = DrivenTimes,
    *,
    moved: bool = False,
) -> Iterator[Stage]:
    """``timed`` makes the clock; ``moved``: another member than the first of NODE_IPS leads."""
    cluster = executors.create("sim", spec, tape=Tape(seed=seed))
    assert isinstance(cluster, SimulatedExecutor), "it is of the backend sim"
    run_directories.sweep()
    folder = run_directories.make_run_directory()
    try:
        (folder / "inventory").write_text(inventory(spec), encoding="utf-8")
        prepare(cluster, AGE)
        if moved:
            move(cluster)
        go_wrong(cluster, spec)
        times = timed(cluster)
        with closing(cluster), closing(ApiServer(cluster, times=times)) as server:
            server.write_kubeconfig(folder / KUBECONFIG, port=sandbox.API)
            (folder / "output").touch()
            yield Stage(folder, cluster, times, server, server.do(lambda: Practice(cluster, times)))
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _placed(asked: Asked, script: Sequence[str]) -> Asked:
    """``asked`` with the line that asked for it first: not one of a function that only hands its arguments on. Where
    nobody has told the line, it is the one that has most of the words."""
    lines = [number for number in asked.lines if 0 < number <= len(script)]
    lines.sort(key=lambda number: re.search(r"\$\{?[@*]", script[number - 1]) is not None)
    if not lines:
        words, verb = set(re.findall(WORD, f"{asked.what} {asked.typed}")), asked.by.rpartition(" ")[2]
        said = [set(re.findall(WORD, line.partition("#")[0])) for line in script]
        alike = [(at, one) for at, one in enumerate(said, 1) if one & words]
        scores = [(verb in one, len(one & words) - len(one - words), -at) for at, one in alike]
        lines = [-max(scores)[2]] if scores else []
    return replace(asked, lines=tuple(lines))


def inventory(spec: ClusterSpec) -> str:
    """The cluster's nodes for Ansible, the members in groups of the usual names too."""
    members = "\n".join(spec.node_names()[: spec.members])
    groups = "\n".join(f"[{name}]\n{members}" for name in GROUPS)
    return "\n".join(
        [*spec.node_names(), groups, "[all:vars]", "ansible_python_interpreter={{ ansible_playbook_python }}", ""]
    )


def beside(path: Path, content: str) -> dict[str, Path]:
    """Files and directories below that of the script ``path`` which it names, or which such a file names: a library,
    manifests, templates. Hidden ones are none of them."""
    root, found, texts = path.parent.resolve(), dict[str, Path](), [content]
    there = {one.name for one in root.iterdir() if not one.name.startswith(".")} - {path.name}
    while texts:
        for word in set(re.findall(r"\w[\w./-]*", texts.pop())):
            parts = Path(word).parts
            for name in ("/".join(parts[at:]) for at, part in enumerate(parts) if part in there):
                one = (root / name).resolve()
                if name not in found and root in one.parents and os.access(one, os.R_OK) and "/." not in f"/{name}":
                    found[name] = one
                    texts += [_read(one)] if one.is_file() and one.stat().st_size < LARGEST else []
    return found


def _follow(
    lab: Stage, command: list[str], stopped: Callable[[], bool], here: str, others: Mapping[str, Path]
) -> int | None:
    """Run the script in the lab's folder, typed on the node ``here`` and with ``others`` beside it, to its end; None if
    it has to be ended."""
    shown = [word for name, one in others.items() for word in ("--ro-bind", str(one), f"/script/{name}")]
    shown += ["--ro-bind", str(lab.folder / "script"), f"/script/{Path(command[1]).name}", "--chdir", "/script"]
    shown += ["--setenv", "OVNSWAP_LAB_DIRECTORY", lab.cluster.spec.directory, "--setenv", "OVNSWAP_LAB_HERE", here]
    with (lab.folder / "output").open("wb") as output:
        with sandbox.opened(lab.folder, command, shown, output.fileno()) as box:
            lab.begin(box)
            until = time.monotonic() + ENDED_AFTER
            while (code := box.process.poll()) is None:
                if stopped() or time.monotonic() > until or lab.cluster.now() > LONGEST:
                    break
                time.sleep(0.02)
        lab.boxes.clear()
    return code


def _hurt(server: ApiServer, cluster: SimulatedExecutor, hits: Sequence[PlannedFault]) -> None:
    def come(position: Position, asked: Asked) -> None:
        for hit in hits:
            if (hit.step, hit.position) == (asked.number, position):
                inject(cluster, hit, 0.0)
            elif (hit.step, hit.position, position) == (asked.number, Position.DURING, Position.AFTER):
                inject(cluster, hit, MOMENT)

    server.before_change = partial(come, Position.BEFORE)
    server.after_change = partial(come, Position.AFTER)


def inject(cluster: SimulatedExecutor, hit: PlannedFault, wait: float) -> None:
    """Let it come in ``wait`` cluster seconds."""
    for after, kind in named(hit.trouble).faults:
        fault = _fault(cluster, hit, kind)
        if not all(fault.nodes):
            continue  # nobody is at the other end
        if wait + after:
            cluster.arm(FaultPlan((TimedFault(wait + after, fault),)))
        else:
            cluster.inject(fault)


def _fault(cluster: SimulatedExecutor, hit: PlannedFault, kind: FaultKind) -> Fault:
    if kind is FaultKind.HEAL:
        return Fault(kind)
    nodes = (hit.node, other_end(hit.node, cluster.view())) if kind is FaultKind.BRIDGE else (hit.node,)
    return Fault(kind, nodes)


def mend(cluster: SimulatedExecutor, times: Times, hits: Sequence[PlannedFault]) -> None:
    """Wait until nothing more comes, end what lasts, and let machines and pods that restart come back."""
    for hit in hits:
        times.skip(MOMENT + named(hit.trouble).lasts)
        lasting = [PROPERTIES[kind].ended_by for _, kind in named(hit.trouble).faults]
        for end in ENDS:
            if end in lasting:
                cluster.inject(_fault(cluster, hit, end))
    if hits:
        times.skip(NOTICED)

    def back() -> bool:
        there = [pod for pod in cluster.view().pods if hits or pod.node is not None]
        return all(machine.powered for machine in cluster.machines) and all(pod.ready for pod in there)

    with suppress(WaitTimeout):
        cluster.wait(back, RECOVERS, "pods to be Ready")

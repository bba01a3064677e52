"""Runs ``ovnswap`` commands with ``--backend kube`` against a simulated cluster.

The commands use the Kubernetes executor and its lock. ``backend_adapter`` connects the executor to the lab.
"""

import json
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from harness.cli import change_output
from harness.cluster import Database
from harness.executor import Reply
from harness.executors.kube import executor, lease, logs, ovsdb_commands, pod_exec
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.executors.sim.executor import SimulatedExecutor
from harness.rehearsal.durations import UNKNOWN_DURATIONS
from harness.runner import Progress
from tests.support.api_server import kubeconfig
from tests.support.cli import ovnswap
from tests.support.operations.backend_adapter import LabApi, LabJob, finished_job, use_lab_clock

LEASE = "Lease", "kube-system", lease.LEASE_NAME


class GlobalRows:
    """Emulates the write probe's transactions on NB_Global and SB_Global, which simulated servers do not have.

    ``keys`` maps each column of NB_Global to its entries. SB_Global shows the same ``options``.
    """

    def __init__(self) -> None:
        self.keys: dict[str, dict[str, str]] = {"external_ids": {"vendor": "kube-ovn"}, "options": {}}
        self.writes = 0
        self.stuck = False
        self.is_northd_stuck = False

    def answer(self, command: Sequence[str]) -> Reply:
        if self.stuck or "stopwatch/show" in command:
            return Reply(142, "")
        operation, *waits = (json.loads(word)[1] for word in command if word.startswith("["))
        if operation["op"] == "select":
            (column,) = operation["columns"]
            return Reply(0, json.dumps([{"rows": [{column: ["map", [*map(list, self.keys[column].items())]]}]}]))
        for column, how, (_, what) in operation["mutations"]:
            for entry in what:
                if how == "delete":
                    self.keys[column].pop(entry, None)
                else:
                    self.keys[column].setdefault(*entry)
                    self.writes += 1
        return Reply(142, "") if waits and self.is_northd_stuck else Reply(0, '[{"count":1}]')


class Killed(BaseException):
    """Simulates SIGKILL within the test's process."""


class Operators:
    """Runs commands against ``lab`` in this process. ``opened`` records the API client of each command."""

    def __init__(self, lab: SimulatedExecutor, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.lab = lab
        self.rows = GlobalRows()
        self.emulates_probe = True
        """Whether ``rows`` responds to the write probe, instead of the simulated servers."""
        self.answer_ports: Callable[[str, bytes], Reply] | None = None
        """The handler of transactions on ports. nb has no switches unless ``pod_ports`` sets it."""
        self.runs_status_script = False
        """Whether status queries run ovnswap's script in the emulated shell, which also reads the files."""
        self.state = folder / "state"
        self.opened: list[LabApi] = []
        self._monkeypatch = monkeypatch
        self._api = LabApi(lab)
        self.uid = self._api.read("core", "read_namespace", "kube-system")["metadata"]["uid"]
        self._named = ("--context", "lab", "--allow-cluster", self.uid)
        self._named += ("--kubeconfig", str(kubeconfig(folder / "config", "http://127.0.0.1:1")))
        use_lab_clock(lab, monkeypatch)
        monkeypatch.setattr(executor, "ApiServerClient", self._connect)
        # Estimating durations simulates the plan, which would double the time of each test.
        monkeypatch.setattr(change_output, "estimate_durations", lambda *_: UNKNOWN_DURATIONS)
        monkeypatch.setattr(logs, "read_previous", lambda _api, place, lines: lab.previous_log(place.pod, lines))
        for module in (pod_exec, ovsdb_commands):
            monkeypatch.setattr(module, "ExecJob", self._job)

    def _connect(self, connection: Any, **_options: Any) -> LabApi:
        self.opened.append(self._api.another())
        self.opened[-1].transport = connection.transport  # Command steps get a kubeconfig that is built from it.
        return self.opened[-1]

    def _job(self, api: LabApi, place: pod_exec.ContainerRef, command: Sequence[str], *rest: Any) -> Any:
        """Run an exec command. Status queries bypass the emulated shell, which makes runs several times faster."""
        if command[3:4] == ["ports"] and self.answer_ports is not None:
            reply = self.answer_ports(place.pod, rest[1])
        elif self.emulates_probe and ("transact" in command or "stopwatch/show" in command):
            reply = self.rows.answer(command)
        elif tuple(command[:2]) == ("ovsdb-client", "query"):
            reply = Reply(1, "simulated servers have no tables")
        elif self.runs_status_script:
            return LabJob(api, place, command, *rest)
        elif command[3:4] == ["status"] and not api.takes and (pod := self.lab.kube.pods.get(place.pod)) is not None:
            database = next(database for database in Database if database.schema in command)
            reply = self.lab.status_text(database, pod.node)
            reply = Reply(0, f"{reply.text}\nstatus: ok\n") if reply.ok and "\nstatus: " not in reply.text else reply
            if reply.ok and self.lab.machines.require_machine(pod.node).full:
                reply = Reply(0, f"{reply.text.rstrip()}\nfree: 0\n")
            if reply.ok and (sizes := self.lab.spec.sizes) is not None:
                reply = Reply(0, f"{reply.text.rstrip()}\nsize: {sizes.of(database) << 20}\n")
        else:
            return LabJob(api, place, command, *rest)
        if reply.ok:
            return finished_job(ExecResult(ExecOutcome.DONE, 0, reply.text.encode(), b""))
        return finished_job(ExecResult(ExecOutcome.NONZERO, reply.code, b"", reply.text.encode()))

    def type(self, *arguments: str, stdin: str = "") -> Result:
        """Run a command against the lab, adding ``--backend kube`` if the command has that option."""
        backend = ("--backend", "kube") if arguments[0] in ("apply", "status", "plan", "check", "guide") else ()
        return ovnswap(*arguments, *backend, *self._named, stdin=stdin, env={"XDG_STATE_HOME": str(self.state)})

    def before(self, change: str, act: Callable[[], object]) -> None:
        """Call ``act`` before each call of the executor method named ``change``."""
        method = getattr(KubernetesExecutor, change)

        def later(*arguments: Any) -> Any:
            act()
            return method(*arguments)

        self._monkeypatch.setattr(KubernetesExecutor, change, later)

    def edit_lock(self, notes: dict[str, str], **spec: Any) -> None:
        """Patch the Lease directly. ``notes`` are annotations without the ``ovnswap/`` prefix."""
        annotations = {f"ovnswap/{key}": value for key, value in notes.items()}
        self.lab.kube.store.patch(*LEASE, {"metadata": {"annotations": annotations}, "spec": spec})

    def killed_at(self, step: str | int, *arguments: str) -> None:
        """Run a command and kill it at the start of a step. ``step`` is its number, or a part of its title.

        The lock is left behind, as it would be after SIGKILL.
        """

        class Killer(nullcontext):
            def margins(self, _values: object) -> None:
                return

            def __call__(self, progress: Progress) -> None:
                is_selected = step == progress.number if isinstance(step, int) else step in progress.step.title
                if progress.kind == "started" and is_selected:
                    raise Killed

        with pytest.MonkeyPatch.context() as patch:
            # Only stop the renewals, because a killed process cannot release its lock.
            patch.setattr(lease.LeaseLock, "release", lambda lock: lock._stop.set())
            patch.setattr(change_output, "create_reporter", lambda *_: Killer())
            ended = self.type(*arguments)
        assert "ovnswap: internal error: Killed: " in ended.stderr, ended.output
        self.edit_lock({"pid": str(2**22 + 1)})  # This PID is above the Linux maximum, so the holder appears dead.

"""Run the ovnswap CLI against a simulated cluster, using the executor for real clusters."""

import os
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from harness.cli import change_output
from harness.cli.app import INTERNAL_ERROR_EXIT_CODE, cli
from harness.cli.commands import plan
from harness.cli.options.run_values import RunOptions
from harness.cluster import CENTRAL, DATABASES, Report, health, run_record
from harness.cluster.addresses import split_list
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors import kube
from harness.executors.kube import discovery, lease, node_directory, ovsdb_commands, pod_exec
from harness.executors.kube import executor as kube_executor
from harness.executors.sim import client, database_files
from harness.procedures.steps.kubectl_ko import find_leader_pod
from harness.rehearsal.durations import UNKNOWN_DURATIONS
from harness.tape import Tape
from tests.support.operations.backend_adapter import START_TIME, LabApi, LabJob
from tests.support.truth.address_lists import is_acceptable_list
from tests.support.truth.lab import Lab
from tests.support.truth.pasting import OutputCapturer

UID = "11111111-2222-3333-4444-555555555555"
WAIT_SECONDS = 60.0
"""Simulated seconds that the operator waits when advised to, and between status checks."""
RESERVE_MACHINES = 3
"""The number of reserve machines. They are powered off and have no Node object until the operator needs one."""


class Stuck(Exception):
    """The operator cannot continue. ``kind`` is the outcome of the run."""

    def __init__(self, kind: str, why: str) -> None:
        super().__init__(why)
        self.kind = kind


class Lock:
    """An in-memory Lease that stores the run records. It is never contended."""

    stop_requested_by = current_step = ""

    def __init__(self, environment: CliEnvironment, run_id: str) -> None:
        self._environment = environment
        self.run_id = run_id

    @property
    def runs(self) -> tuple[Any, ...]:
        return self._environment.runs

    def save_record(self, record: Any) -> None:
        self.save_runs(run_record.upsert_record(self.runs, record))

    def save_runs(self, runs: tuple[Any, ...]) -> None:
        self._environment.runs = runs

    def is_taken_over(self) -> bool:
        return False

    def check(self) -> None:
        return

    def refresh(self) -> None:
        return

    def release(self) -> None:
        return


class Executor(kube_executor.KubernetesExecutor):
    """A Kubernetes executor that queries the simulated servers directly, which is much faster than a shell."""

    environment: CliEnvironment

    def require(self, *_roles: str) -> None:
        return

    def acquire(self, run_id: str, *, outwait_holder: bool = False) -> None:
        self.lock = Lock(self.environment, run_id)

    def ask(self, pods: Any) -> tuple[Report, ...]:
        return tuple(self._query_directly(database, node) for database in DATABASES for node in sorted(pods))

    def status(self, database: Any, node: str) -> Report:
        if self._find_container(node) is None:
            return Report(node, database, None, f"no ovn-central container runs on {node}")
        return self._query_directly(database, node)

    def _query_directly(self, database: Any, node: str) -> Report:
        report = self.environment.lab.status(database, node)
        return replace(report, status=replace(report.status, storage="ok")) if report.status is not None else report


class Killed(BaseException):
    """Simulates SIGKILL. It is a BaseException, so that ordinary error handling does not catch it."""


class Killer:
    """A progress reporter that raises :class:`Killed` when the given step starts."""

    def __init__(self, step: int) -> None:
        self._step = step

    def __enter__(self) -> Killer:
        return self

    def __exit__(self, *_error: object) -> None:
        return

    def margins(self, _values: object) -> None:
        return

    def __call__(self, progress: Any) -> None:
        if progress.kind == "started" and progress.number == self._step:
            raise Killed


@dataclass
class CliResult:
    code: int
    out: str
    err: str


class CliEnvironment:
    """A simulated cluster that the CLI can connect to, together with the true state of its machines."""

    def __init__(self, spec: ClusterSpec, seed: int, folder: Path, patch: pytest.MonkeyPatch) -> None:
        for module, name, seconds in (
            (client, "WRITE_INTERVAL", 8.0),
            (client, "RETRY_DELAY", 4.0),
            (kube_executor, "POLL_INTERVAL", 6.0),
        ):
            patch.setattr(module, name, seconds)  # Less frequent writes and polls are sufficient, and save CPU time.
        # Run IDs need a counter here, because many commands start in the same process and the same second.
        runs: list[RunOptions] = []

        def run_id(run: RunOptions, backend: str) -> str:
            if not runs or runs[-1] is not run:
                runs.append(run)
            return f"{backend}-{run.stamp}{len(runs)}"

        patch.setattr(RunOptions, "run_id", run_id)
        self.lab = Lab(spec, Tape(seed=seed))
        self.folder = folder
        self.runs: tuple[Any, ...] = ()
        self.lost_machines: set[str] = set()
        """The machines that are permanently lost."""
        self.powered_off: set[str] = set()
        """The machines that are off, but can be powered on."""
        self.deletes_damaged_files = False
        """Whether a fault that would damage a file deletes it, so that the server rejoins with a new ID."""
        self.removable_members: set[str] = set()
        """The members that the advice may remove, because their disk is lost or their removal had started."""
        self.original_names = {machine.address: machine.name for machine in self.lab.machines}
        """The name of the machine that had each address at the start."""
        lab = self.lab
        clock = SimpleNamespace(
            sleep=lab.sleep, monotonic=lab.now, time_ns=lambda: round((START_TIME + lab.kube.now()) * 1e9)
        )
        for name, value, *modules in (
            ("time", clock, kube_executor, node_directory),
            ("ExecJob", LabJob, pod_exec, ovsdb_commands),
            ("connect", self._connect, kube),
            ("read_holder_and_runs", lambda *_: (None, self.runs), lease),
            ("read", lambda *_: None, lease),
            ("estimate_durations", lambda *_: UNKNOWN_DURATIONS, change_output, plan),
            ("fsync", lambda _file: None, os),
        ):
            for module in modules:
                patch.setattr(module, name, value)
        self.rows_ever_seen: dict[tuple[Any, str | None], frozenset[str]] = {}
        """All rows that were ever seen in a database file, by database and cluster ID."""
        self._api = LabApi(lab)
        self._reserve = list(spec.node_names()[-RESERVE_MACHINES:])
        for name in self._reserve:
            lab.inject(Fault(FaultKind.NODE_DOWN, (name,)))
            lab.delete_node(name)

    def _connect(self, *_: Any, backups: Path | None = None, may_create_pods: bool = False, **_more: Any) -> Executor:
        installation = discovery.find(self._api, UID, self.lab.spec.namespace)
        self._api.has_sent_change = False
        Executor.environment = self
        return Executor(self._api, installation, backups=backups or self.folder, may_create_pods=may_create_pods)

    @property
    def _env(self) -> dict[str, str]:
        settings = {"BACKEND": "kube", "CONTEXT": "lab", "ALLOW_CLUSTER": UID}
        variables = {f"OVNSWAP_{name}": value for name, value in settings.items()}
        return variables | {"XDG_STATE_HOME": str(self.folder), "KUBECONFIG": str(self.folder / "none")}

    def record_rows(self) -> None:
        """Record the rows in each database file, to detect a second cluster whose writes cannot be merged."""
        for machine in self.lab.machines:
            for database, disk in machine.disks.items():
                known = self.rows_ever_seen.get((database, disk.cid), frozenset())
                self.rows_ever_seen[database, disk.cid] = known | frozenset(database_files.rows([disk]))

    def run_cli(self, *arguments: str) -> CliResult:
        """Run an ovnswap command."""
        self.record_rows()
        result = CliRunner(env=self._env).invoke(cli, list(arguments), input="")
        if result.exception is not None and not isinstance(result.exception, SystemExit):
            raise result.exception
        # The CLI turns an unexpected exception into this exit code.
        if result.exit_code == INTERNAL_ERROR_EXIT_CODE and Killed.__name__ not in result.stderr:
            raise RuntimeError(f"ovnswap {' '.join(arguments)}: {result.stderr.strip().splitlines()[-1]}")
        return CliResult(result.exit_code, result.stdout, result.stderr)

    def capture_output(self) -> str:
        """Return the output that an operator would paste: the object lists and the status of each leader."""
        view, capturer = self.lab.view(), OutputCapturer(self.lab)
        commands = ["kubectl get node -o wide --show-labels", "kubectl -n kube-system get pod -o wide"]
        commands.append("kubectl -n kube-system get deployment,daemonset -o json")
        commands += [f"kubectl ko {db} status" for db in DATABASES if find_leader_pod(view, db) is not None]
        return "".join(f"$ {line}\n{capturer.capture(line).text}" for line in commands)

    def capture_directories(self) -> str:
        """Return a listing of the database directory of each Ready ovn-central pod, as ``ovnswap collect`` does."""
        executor = self._connect()
        listings = (executor.files(pod.node) for pod in executor.view().pods_of(CENTRAL) if pod.ready)
        return "".join(
            f"$ ssh {files.node} ls /etc/origin/ovn\n" + "".join(f"{name}\n" for name in files.names)
            for files in listings
        )

    def run_until_killed(self, step: int, *arguments: str) -> bool:
        """Run a command and kill it when ``step`` starts. Return False if it finished before that step."""
        before, change_output.create_reporter = change_output.create_reporter, lambda *_: Killer(step)
        try:
            with suppress(Killed):
                self.run_cli(*arguments, "--yes", "--no-write-probe")
        finally:
            change_output.create_reporter = before
        return bool(self.runs) and self.runs[-1].state == run_record.RUNNING

    def add_machine(self) -> str:
        """Power on a reserve machine and return its name."""
        if not self._reserve:
            raise Stuck("too-long", "no reserve machines are left")
        name = self._reserve.pop(0)
        self.lab.inject(Fault(FaultKind.NODE_UP, (name,)))
        self.lab.sleep(30.0)
        return name

    # -- The true state of the cluster --

    def members(self) -> list[str]:
        """Return the names of the nodes in NODE_IPS, in that order."""
        view = self.lab.view()
        return [node.name for address in view.node_ips if (node := view.node_at(address)) is not None]

    def spares(self) -> list[str]:
        view = self.lab.view()
        used_addresses = health.all_member_hosts(view) | set(view.node_ips)
        return [
            n.name
            for n in view.nodes
            if n.address not in used_addresses and n.ready and n.name not in self.lost_machines
        ]

    def members_by_database(self) -> dict[str, set[str]]:
        """Return the names of the member nodes of each database."""
        view = self.lab.view()
        return {str(db): {view.name_at(host) for host in health.member_hosts(view, db)} for db in DATABASES}

    def problems(self) -> list[str]:
        """Return the cluster's problems according to the simulator."""
        view, problems = self.lab.view(), []
        listed = set(view.node_ips)
        labelled = {node.address for node in view.labelled()}
        for database in DATABASES:
            if view.leader(database) is None:
                problems.append(f"{database} has no leader")
                continue
            problems += map(str, health.problems(view, database))
            hosts = set(health.member_hosts(view, database))
            if hosts != listed:
                problems.append(f"{database} has {len(hosts)} members, NODE_IPS {len(listed)} addresses")
        if labelled != listed:
            problems.append(f"the label is on {len(labelled)} nodes, NODE_IPS has {len(listed)}")
        ready = {pod.node for pod in view.pods_of(CENTRAL) if pod.ready and not pod.terminating}
        for address in view.node_ips:
            node = view.node_at(address)
            if node is None or node.name not in ready:
                problems.append(f"no healthy pod at {node.name if node else address}")
        central = view.workload(CENTRAL)
        if central is not None and central.replicas != len(listed):
            problems.append(f"replicas {central.replicas}, {len(listed)} members")
        if central is not None and central.paused:
            problems.append("ovn-central's rollout is paused")
        for workload in view.workloads:
            value = workload.env.get("OVN_DB_IPS")
            if value is not None and not is_acceptable_list(workload.kind, split_list(value), listed):
                problems.append(f"OVN_DB_IPS of {workload.name} differs from NODE_IPS")
        return problems

    def fingerprint(self) -> tuple[object, ...]:
        """Return a fingerprint of the cluster state, which changes if a command has an effect."""
        view = self.lab.view()
        entries = tuple(
            (*sorted(entry.sid4 for entry in health.members(view, database)), view.leader(database) is None)
            for database in DATABASES
        )
        pods = tuple(sorted((pod.node or "", pod.ready) for pod in view.pods_of(CENTRAL)))
        loads = tuple(
            (workload.name, tuple(sorted(workload.env.items())), workload.replicas, workload.paused)
            for workload in view.workloads
        )
        nodes = tuple((node.name, node.ready, node.unschedulable, tuple(sorted(node.labels))) for node in view.nodes)
        files = tuple((m.name, m.file_names()) for m in self.lab.machines)
        return entries, pods, loads, nodes, files, len(self.runs) and self.runs[-1].state

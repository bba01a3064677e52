"""A cluster whose installer runs again after a finished change, and an operator who follows ``ovnswap status``.

The operator uses only the CLI and a shell. The checks read the servers directly, and do not use the diagnosis.
"""

import json
import os
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from harness import scenario
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, run_record
from harness.cluster.addresses import host_of
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.emulator import workspace
from harness.emulator.nodes import backends
from harness.emulator.server.app import ApiServer
from harness.errors import ExitCode
from harness.executor import LabExecutor
from harness.executors.kube import executor, node_directory
from harness.procedures.request import PlanRequest, build_plan, record_fields_for_plan
from harness.procedures.steps import nodes
from harness.scenario import session
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import Lab
from tests.support.truth.advice_follower import OVNSWAP_COMMAND, last_error, parse_advice, parse_command
from tests.support.truth.console import ShellResult, run_command
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment, CliResult

MAX_ROUNDS = 6


@dataclass
class Site:
    """A cluster, with the functions that run ovnswap and shell commands against it."""

    cluster: LabExecutor
    run_cli: Callable[..., CliResult]
    run_shell: Callable[[str], ShellResult]
    transcript: list[str] = field(default_factory=list)

    def apply(self, *arguments: str) -> None:
        result = self.run_cli("apply", *arguments, "--yes", "--no-write-probe")
        assert result.code == 0, "\n".join((*self.transcript, result.out, result.err))

    def finish_change(self, verb: str, node: str, spare: str = "") -> None:
        """Make a recorded change. With real servers, ``apply`` takes minutes, so run its plan directly."""
        request = PlanRequest("guarded", verb, node, spare, accept_stall=True)
        if self.cluster.name == "sim":
            self.apply(*shlex.split(request.quoted_arguments))
            return
        plan = build_plan(request, self.cluster.view(), self.cluster.files)
        scenario.swap(self.cluster, plan)
        record = run_record.RunRecord("1", **record_fields_for_plan(plan), state=run_record.DONE)
        metadata = {"name": run_record.LEASE, "annotations": {run_record.ANNOTATION: run_record.dump([record])}}
        lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": {}}
        self._run_line(f"echo {shlex.quote(json.dumps(lease))} | kubectl create -n kube-system --validate=false -f -")

    def list_findings(self) -> list[dict]:
        result = self.run_cli("status", "-o", "json")
        assert result.code == 0, result.err
        return json.loads(result.out)["findings"]

    def follow_status(self) -> None:
        """Run the printed advice until ``status`` reports no blocking problem. Every command must succeed."""
        for _ in range(MAX_ROUNDS):
            result = self.run_cli("status", "--exit-code")
            self.transcript.append(result.out)
            if result.code == 0:
                return
            advice = parse_advice(result.out)[0]
            inline = OVNSWAP_COMMAND.search(advice.text)
            for line in advice.commands or ([advice.text[inline.start() :]] if inline else []):
                self._run_line(line)
            self.cluster.sleep(45.0)
        raise AssertionError("\n".join((*self.transcript, "the advice did not make the cluster healthy")))

    def _run_plan(self, arguments: list[str]) -> None:
        """Apply a suggested plan. If it is refused, apply the first plan that the refusal suggests, and try again."""
        result = self.run_cli("apply", *arguments, "--yes", "--no-write-probe")
        for _ in range(MAX_ROUNDS):
            error = last_error(result.err)
            if result.code != ExitCode.REFUSED or not (match := OVNSWAP_COMMAND.search(error)):
                break
            self.transcript.append(error)
            self.apply(*parse_command(error[match.start() :])[2:])
            result = self.run_cli("apply", *arguments, "--yes", "--no-write-probe")
        assert result.code == 0, "\n".join((*self.transcript, result.out, result.err))

    def _run_line(self, line: str) -> None:
        self.transcript.append(f"$ {line}")
        if line.startswith("ovnswap "):
            self._run_plan(parse_command(line)[2:])
            return
        result = self.run_shell(line)
        assert result.code == 0, "\n".join((*self.transcript, result.out))
        self.cluster.sleep(45.0 if re.search("  # .*until", line) else 3.0)


def create_simulated_site(spec: ClusterSpec, seed: int, folder: Path, patch: pytest.MonkeyPatch) -> Site:
    environment = CliEnvironment(replace(spec, spares=spec.spares + RESERVE_MACHINES), seed, folder, patch)
    return Site(environment.lab, environment.run_cli, lambda line: run_command(environment.lab, line))


@contextmanager
def serve_site(cluster: LabExecutor, folder: Path, patch: pytest.MonkeyPatch) -> Iterator[Site]:
    """Serve a cluster of real servers on loopback, for the kube backend and the real kubectl."""
    patch.setenv("XDG_STATE_HOME", str(folder))
    patch.setattr(executor, "POLL_INTERVAL", 0.7)
    patch.setattr(node_directory, "RETRY_DELAY", 0.2)
    patch.setattr(nodes, "PROPAGATION_DELAY", 0.2)
    speed = 1 / cluster.spec.time_scale
    backends.prepare(cluster)
    with closing(ApiServer(cluster, speed)) as server, workspace.state_directory(server) as state:
        variables = workspace.build_environment(state, speed, {"PATH": os.environ["PATH"], "HOME": str(folder)})
        lab = Lab(cluster, server, state, variables)
        settings = {
            "KUBECONFIG": str(lab.kubeconfig),
            "OVNSWAP_BACKEND": "kube",
            "OVNSWAP_CONTEXT": CONTEXT,
            "OVNSWAP_ALLOW_CLUSTER": server.cluster_uid(),
        }

        def run_cli(*arguments: str) -> CliResult:
            result = ovnswap(*arguments, env=settings)
            return CliResult(result.exit_code, result.stdout, result.stderr)

        def run_shell(line: str) -> ShellResult:
            process = lab.type(line)
            return ShellResult(process.returncode, process.stdout + process.stderr)

        yield Site(cluster, run_cli, run_shell)


def rerun_installer(cluster: LabExecutor, installed: ClusterView) -> None:
    """Reapply the labels, replicas and address lists of ``installed``. Like kubespray, remove no label."""
    for node in installed.labelled():
        cluster.label_node(node.name, *installed.label)
    cluster.scale(CENTRAL, len(installed.node_ips))
    for workload in installed.workloads:
        for name in ("NODE_IPS", "OVN_DB_IPS"):
            if name in workload.env:
                cluster.set_env(workload.kind, workload.name, name, workload.env[name])


def make_leader(cluster: LabExecutor, database: Database, node: str) -> None:
    """Force elections until ``node`` wins. In OVS 3.1, leadership transfers alternate between the same two servers."""
    for _ in range(20):
        if (leader := scenario.leader(cluster, database)) == node:
            return
        assert cluster.inject(Fault(FaultKind.PAUSE, (leader,)))
        scenario.leader(cluster, database)
        assert cluster.inject(Fault(FaultKind.RESUME, (leader,)))
        session.wait_until_healthy(cluster)
    raise AssertionError(f"{node} did not become the leader of {database}")


def read_rows(cluster: LabExecutor, database: Database, names: list[str]) -> set[str]:
    """Return the rows that any running server on these nodes has."""
    return {row for name in names for row in cluster.rows(database, name) or ()}


def assert_original_cluster(
    cluster: LabExecutor, installed: ClusterView, names: list[str], rows: dict[Database, set[str]]
) -> None:
    """Assert that exactly these nodes run the original clusters with all ``rows``, and that every list names them."""

    def are_deleted_pods_gone() -> bool:
        return not any(pod.terminating for pod in cluster.view().pods_of(CENTRAL))

    # Kubernetes can take over a minute to remove the object of a pod that the last rollout replaced.
    cluster.wait(are_deleted_pods_gone, 120.0, "the deleted ovn-central pods to disappear")
    view = cluster.view()
    hosts = sorted(view.node(name).address for name in names)
    for database in DATABASES:
        assert rows[database]
        for name in names:
            status = cluster.status(database, name).status
            assert status is not None, f"{database} on {name} is down"
            assert (status.status, status.has_leader) == ("cluster member", True)
            assert status.cluster_id == installed.cluster_id(database)
            assert sorted(host_of(entry.address) for entry in status.servers) == hosts
            missing = rows[database] - cluster.rows(database, name)
            assert not missing, f"{database} on {name} lacks the rows {sorted(missing)}"
    assert sorted(node.address for node in view.labelled()) == hosts
    assert sorted((pod.address, pod.ready) for pod in view.pods_of(CENTRAL)) == [(host, True) for host in hosts]
    for owner in (*view.workloads, *(pod for pod in view.pods if pod.active)):
        if listed := owner.env.get("NODE_IPS") or owner.env.get("OVN_DB_IPS"):
            assert sorted(listed.split(",")) == hosts, owner

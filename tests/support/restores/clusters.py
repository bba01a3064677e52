"""A lab with application pods that ``ovnswap`` commands reach through ``--backend kube``."""

import re
import shutil
from contextlib import closing, contextmanager

import pytest

from harness.cluster import CENTRAL, Database
from harness.cluster.faults import Fault, FaultKind
from harness.errors import WaitTimeout
from harness.executors.kube import executor, node_directory
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps import nodes
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import start_lab
from tests.support.operations.operators import Operators
from tests.support.operations.pod_ports import RealPodPorts, SimulatedPodPorts

REAL_SPEED = 5.0

needs_ovsdb_tool = pytest.mark.skipif(shutil.which("ovsdb-tool") is None, reason="ovsdb-tool is not installed")
"""A restore verifies its backup with ovsdb-tool, also in the simulator."""


class Cluster:
    """A lab and its application pods. The function ``run_command`` runs ovnswap against it."""

    def __init__(self, lab, ports, folder, run_command):
        self.lab, self.ports, self.folder = lab, ports, folder
        self.nodes = lab.spec.node_names()
        self.down = set()
        self._run_command = run_command

    def run(self, *arguments):
        is_change = arguments[0] in ("apply", "resume", "abort")
        return self._run_command(*map(str, arguments), *(("--yes", "--no-write-probe") if is_change else ()))

    def sleep(self, seconds):
        self.lab.sleep(seconds)

    def wait(self, condition, reason):
        try:
            return self.lab.wait(condition, 600, reason)
        except WaitTimeout as error:
            pods = self.lab.view().pods_of(CENTRAL)
            states = [(pod.node, pod.reason, pod.restarts, self.lab.previous_log(pod.name, 4).text) for pod in pods]
            raise AssertionError(f"{error}; pods: {states}") from None

    def inject(self, kind, node):
        self.lab.inject(Fault(FaultKind(kind), (node,)))
        if kind == "node-down":
            self.down.add(node)
        elif kind == "node-up":
            self.down.discard(node)

    def scale(self, replicas):
        """Scale ovn-central as another client would, and return whether that changed it."""
        with self.lab.guard():
            store, name = self.lab.kube.store, ("Deployment", "kube-system", CENTRAL)
            before = store.get(*name)["spec"]["replicas"]
            store.patch(*name, {"spec": {"replicas": replicas}})
        return before != replicas

    def back_up(self, name="backups", database=Database.NB):
        result = self.run("backup", "--backups", self.folder / name)
        assert result.exit_code == 0, result.output
        return next((self.folder / name).glob(f"*/*/{database.file}"))

    def find_leaders(self, database=Database.NB):
        """Return the leader of each cluster ID, according to the servers' own output."""
        outputs = {node: self.lab.status_text(database, node).text for node in self.nodes if node not in self.down}
        leaders = {node: text for node, text in outputs.items() if "\nRole: leader" in text}
        return {re.search(r"Cluster ID: \w+ \((\S+)\)", text)[1]: node for node, text in leaders.items()}

    def read_ports(self):
        """Return the IP address of each pod's port on the leader, or None if there is no leader."""
        try:
            ports = self.ports.read_ports(next(iter(self.find_leaders().values())))
        except OSError, StopIteration:
            return None
        return {name.removesuffix(".default"): addresses.split()[1] for name, addresses in ports.items()}


@contextmanager
def open_simulated_cluster(spec, seed, folder, patch):
    with closing(SimulatedExecutor(spec, Tape(seed=seed))) as lab:
        operators = Operators(lab, folder, patch)
        yield Cluster(lab, SimulatedPodPorts(operators), folder, operators.type)


@contextmanager
def open_real_cluster(spec, _seed, folder, patch):
    """Yield a cluster of real servers. The executor's timeouts use the lab's faster clock."""
    patch.setattr(node_directory, "RETRY_DELAY", 0.2)
    patch.setattr(nodes, "PROPAGATION_DELAY", 0.2)
    patch.setattr(executor, "POLL_INTERVAL", 0.4)
    wait = executor.KubernetesExecutor.wait
    patch.setattr(
        executor.KubernetesExecutor,
        "wait",
        lambda self, condition, timeout, reason: wait(self, condition, timeout / REAL_SPEED, reason),
    )
    with start_lab(folder, spec, REAL_SPEED, "ovsdb") as lab:
        named = {"BACKEND": "kube", "CONTEXT": CONTEXT, "ALLOW_CLUSTER": lab.server.cluster_uid()}
        env = {f"OVNSWAP_{name}": value for name, value in named.items()} | {"XDG_STATE_HOME": str(folder)}

        def run_command(*arguments):
            return ovnswap(*arguments, "--kubeconfig", str(lab.kubeconfig), env=env)

        yield Cluster(lab.cluster, RealPodPorts(lab.cluster), folder, run_command)

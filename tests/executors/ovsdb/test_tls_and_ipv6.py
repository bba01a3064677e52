"""Tests of real three-member clusters that use TLS or IPv6, started by the start script of the kind image.

All servers run in a private network namespace, whose loopback device has the addresses of the three nodes.
"""

import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from ci.kind import release_rules
from ci.pinned import V1_17_6
from fake_kube.profile import kube_ovn_profile
from harness.cluster import DATABASES, ClusterView, Database, Report, health, raft_status
from harness.procedures.steps.raft import Remove
from tests.support.paths import ROOT
from tests.support.views import Cluster, healthy

IMAGE = ROOT / "ci" / "kind" / "image"

REQUIRED_PROGRAMS = ("ip", "openssl", "ovsdb-server", "ovn-northd", "ovn-nbctl")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real_ovsdb,
    pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root"),
    pytest.mark.skipif(not all(map(shutil.which, REQUIRED_PROGRAMS)), reason=f"needs {', '.join(REQUIRED_PROGRAMS)}"),
]

TIMEOUT = 120.0
"""Timeout in seconds for any expected event, with a margin for a busy machine."""

FAMILIES: dict[str, Callable[[int], str]] = {"ipv4": lambda i: f"10.9.0.{i + 1}", "ipv6": lambda i: f"fd00::{i + 1}"}


@dataclass
class Node:
    """A node's start script, with local directories in place of the pod's volumes."""

    directory: Path
    address: str
    namespace: str
    process: subprocess.Popen[bytes] | None = None

    def start(self, node_ips: str, keys: Path | None) -> None:
        for name in ("run", "etc", "log", "image"):
            (self.directory / name).mkdir(parents=True)
        paths = {"/kube-ovn/": "image/", "/var/run/ovn": "run", "/etc/ovn": "etc", "/var/log/ovn": "log"}
        for path in IMAGE.glob("*.sh"):
            text = path.read_text(encoding="utf-8").replace("/var/run/tls", str(keys))
            for inside, outside in paths.items():
                text = text.replace(inside, f"{self.directory}/{outside}")
            (self.directory / "image" / path.name).write_text(text, encoding="utf-8")
            (self.directory / "image" / path.name).chmod(0o755)
        rules = release_rules.variables(kube_ovn_profile(V1_17_6.kube_ovn), election_ms=1000)
        (self.directory / "image" / "profile.sh").write_text(release_rules.format_assignments(rules), encoding="utf-8")
        env = {"NODE_IPS": node_ips, "POD_IP": self.address, "ENABLE_SSL": "true" if keys else "false"}
        with (self.directory / "out").open("wb") as out:
            self.process = subprocess.Popen(
                ["ip", "netns", "exec", self.namespace, "bash", str(self.directory / "image" / "start-db.sh")],
                env={**os.environ, **env, "OVN_RUNDIR": f"{self.directory}/run", "OVS_RUNDIR": f"{self.directory}/run"},
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                start_new_session=True,
            )

    def appctl(self, database: Database, *args: str) -> subprocess.CompletedProcess[str]:
        control = self.directory / "run" / Path(database.control).name
        command = ["ovs-appctl", "-T", "10", "-t", str(control), *args]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)

    def report(self, name: str, database: Database) -> Report:
        result = self.appctl(database, "cluster/status", database.schema)
        if result.returncode != 0:
            return Report(name, database, None, result.stderr)
        return Report(name, database, raft_status.parse(result.stdout))

    def stop(self) -> None:
        if self.process is not None:
            self.process.terminate()
            self.process.wait(60)
            with suppress(ProcessLookupError):  # The leader checker outlives the start script.
                os.killpg(self.process.pid, signal.SIGKILL)


@dataclass
class RealCluster:
    """Three nodes, and a healthy cluster view whose server statuses are replaced with those of the real servers."""

    nodes: dict[str, Node]
    base_cluster: Cluster

    def view(self) -> ClusterView:
        reports = [node.report(name, database) for database in DATABASES for name, node in self.nodes.items()]
        return replace(self.base_cluster.view(), reports=tuple(reports))

    def wait(self, condition: Callable[[ClusterView], bool], description: str) -> ClusterView:
        deadline = time.monotonic() + TIMEOUT
        while not condition(view := self.view()):
            assert time.monotonic() < deadline, f"timed out waiting for {description}: {view.reports}"
            time.sleep(0.1)
        return view


def create_tls_keys(directory: Path) -> Path:
    """Create a CA and one certificate for all servers, as in the kube-ovn-tls Secret."""
    directory.mkdir()
    req = ["openssl", "req", "-newkey", "rsa:2048", "-nodes"]
    sign = ["openssl", "x509", "-req", "-in", "request", "-CA", "cacert"]
    commands = (
        [*req, "-x509", "-subj", "/CN=authority", "-keyout", "authority", "-out", "cacert"],
        [*req, "-subj", "/CN=ovn", "-keyout", "key", "-out", "request"],
        [*sign, "-CAkey", "authority", "-set_serial", "1", "-out", "cert"],
    )
    for command in commands:
        subprocess.run(command, cwd=directory, check=True, capture_output=True, timeout=60)
    return directory


@pytest.fixture(params=["ipv4-ssl", "ipv6-tcp", "ipv6-ssl"])
def cluster(request: pytest.FixtureRequest) -> Iterator[RealCluster]:
    family, scheme = request.param.split("-")
    base_cluster = healthy(3, address=FAMILIES[family])
    name = f"ovnswap-{os.getpid()}"
    with tempfile.TemporaryDirectory(prefix="ovn6-") as short:  # Socket paths have a length limit.
        directory = Path(short)
        keys = create_tls_keys(directory / "tls") if scheme == "ssl" else None
        nodes = {n.name: Node(directory / str(i), n.address, name) for i, n in enumerate(base_cluster.nodes)}
        subprocess.run(["ip", "netns", "add", name], check=True, timeout=60)
        try:
            ip = ["ip", "-n", name]
            for node in nodes.values():
                subprocess.run([*ip, "address", "add", node.address, "dev", "lo"], check=True, timeout=60)
            subprocess.run([*ip, "link", "set", "lo", "up"], check=True, timeout=60)
            for node in nodes.values():
                node.start(",".join(other.address for other in nodes.values()), keys)
            yield RealCluster(nodes, base_cluster)
        finally:
            for node in nodes.values():
                node.stop()
            subprocess.run(["ip", "netns", "delete", name], check=True, timeout=60)


def test_cluster_forms_and_removes_member_with_tls_or_ipv6(
    cluster: RealCluster, request: pytest.FixtureRequest
) -> None:
    scheme = "ssl" if "ssl" in request.node.name else "tcp"

    addresses = sorted(node.address for node in cluster.nodes.values())

    def is_healthy(view: ClusterView) -> bool:
        return all(
            not health.problems(view, database) and list(health.member_hosts(view, database)) == addresses
            for database in DATABASES
        )

    view = cluster.wait(is_healthy, "a healthy three-member cluster")
    for database in DATABASES:
        entries = view.leader(database)[1].servers
        assert {entry.address for entry in entries} == {f"{scheme}:[{a}]:{database.raft_port}" for a in addresses}
    old_node = next(node for name, node in cluster.nodes.items() if name != view.leader(Database.NB)[0])
    step = Remove(Database.NB, old_node.address)
    assert step.blocked(view) is None
    kick = step.commands(view)[0].partition(" cluster/kick ")[2].split()
    result = cluster.nodes[view.leader(Database.NB)[0]].appctl(Database.NB, "cluster/kick", *kick)
    assert "started removal" in result.stdout + result.stderr

    def is_removed(view: ClusterView) -> bool:
        rest = [s for _, s in view.statuses(Database.NB) if old_node.address not in s.address]
        out = len(rest) == 2 and all(len(status.servers) == 2 for status in rest)
        return out and not health.problems(view, Database.NB, ignore=(old_node.address,))

    cluster.wait(is_removed, "both remaining members to apply the removal")

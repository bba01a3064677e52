"""Tests of the check of the client ports with real servers, the real ovsdb-client and a real firewall."""

import json
import shutil
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster
from harness.cluster import DATABASES, health
from harness.cluster.client_port_probes import PROBE_SCRIPT, PortState, parse_probe
from harness.cluster.faults import Fault, FaultKind
from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
from harness.errors import ExitCode
from harness.executor import Capability
from harness.executors.kube import ovsdb_commands
from harness.runner import runner
from tests.support.cli import error_message, ovnswap
from tests.support.messages import mentions
from tests.support.operations.operators import Operators
from tests.support.operations.scaled_time import scale_min_ready_wait
from tests.support.operations.step_hooks import call_before_steps
from tests.support.operations.synchronous_probe import use_synchronous_probe

pytestmark = pytest.mark.slow
OWN, PEER = "127.0.0.2", "127.0.0.3"
OPEN, BLOCKED, UNKNOWN = PortState.OPEN, PortState.BLOCKED, PortState.UNKNOWN
ISOLATE = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child")

# This runs in its own namespaces, so its firewall, its /run and its servers end with it.
SERVE = f"""set -e
ip link set lo up
mount -t tmpfs none /run
mkdir /run/tls
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ovn -keyout /run/tls/key -out /run/tls/cert 2>/dev/null
cp /run/tls/cert /run/tls/cacert
scheme=ptcp tls=
[ "$ENABLE_SSL" = false ] || scheme=pssl tls='-p /run/tls/key -c /run/tls/cert -C /run/tls/cacert'
echo '{{"name": "Test", "tables": {{}}}}' >/run/schema
for ip in {OWN} {PEER}; do
  ovsdb-tool create /run/$ip.db /run/schema
  remotes="--remote=$scheme:6641:$ip --remote=$scheme:6642:$ip"
  ovsdb-server --detach --no-chdir --unixctl=/run/$ip.ctl $remotes $tls /run/$ip.db
done >/dev/null 2>&1
eval "$1"
sh -c "$2" sh {OWN} {PEER}
iptables -L INPUT -v -x -n
"""
TO_SB = f"iptables -A INPUT -d {PEER} -p tcp --dport 6642"
REJECT_ONCE = f"{TO_SB} --syn -m statistic --mode nth --every 1000 --packet 0 -j REJECT --reject-with tcp-reset"


def can_isolate():
    has_tools = all(map(shutil.which, ("unshare", "ip", "iptables", "openssl")))
    return has_tools and subprocess.run([*ISOLATE, "true"], capture_output=True, check=False).returncode == 0


needs_namespaces = pytest.mark.skipif(not can_isolate(), reason="needs root, iptables, iproute2 and openssl")


def probe_peer(setup, *, uses_tls):
    """Return the states of the peer's two ports, and the number of packets that the firewall has matched."""
    command = ["env", f"ENABLE_SSL={str(uses_tls).lower()}", f"POD_IP={OWN}", *ISOLATE, "sh", "-c", SERVE, "sh"]
    lines = subprocess.check_output([*command, setup, PROBE_SCRIPT], text=True).splitlines()
    probes = [probe for probe in map(parse_probe, lines) if probe is not None]
    assert [(probe.target, probe.port) for probe in probes] == [(OWN, 6641), (OWN, 6642), (PEER, 6641), (PEER, 6642)]
    states = [probe.state for probe in probes if probe.target == PEER]
    return states, sum(int(line.split()[0]) for line in lines if "dpt:" in line)


@needs_namespaces
@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.unsampled
@pytest.mark.parametrize("uses_tls", [False, True], ids=["tcp", "tls"])
@pytest.mark.parametrize(
    ("firewall", "sb_state"),
    [
        pytest.param(f"{TO_SB} -j ACCEPT", OPEN, id="accepted"),
        pytest.param(f"{TO_SB} -j DROP", BLOCKED, id="dropped"),
        pytest.param(f"{TO_SB} -j REJECT", BLOCKED, id="rejected"),
        pytest.param(REJECT_ONCE, OPEN, id="second-attempt"),
    ],
)
def test_probe_reports_only_port_that_firewall_blocks(firewall, sb_state, uses_tls):
    states, matched_packets = probe_peer(firewall, uses_tls=uses_tls)
    assert states == [OPEN, sb_state]
    assert matched_packets


@needs_namespaces
@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("setup", ["rm /run/tls/key", "mount --bind /dev/null $(command -v ovsdb-client)"])
def test_probe_does_not_blame_firewall_if_pod_cannot_connect_at_all(setup):
    assert probe_peer(setup, uses_tls=True)[0] == [UNKNOWN, UNKNOWN]


def shorten_port_check(patch, lab):
    """Once the new node has joined, wait less for its ports. The firewall drops packets, so each attempt times out."""
    if len(health.all_member_hosts(lab.view())) > lab.spec.members:
        patch.setattr(runner, "PRECONDITION_TIMEOUT", 15.0)
        patch.setattr(ovsdb_commands, "PROBE_SCRIPT", PROBE_SCRIPT.replace("seconds in 2 8", "seconds in 4"))


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.timeout(900)
def test_replacement_stops_before_kick_and_finishes_after_ports_are_opened(tmp_path, monkeypatch):
    spec = ClusterSpec(members=3, spares=1, versions=V1_17_6)
    scale_min_ready_wait(monkeypatch, spec.time_scale)
    monkeypatch.setattr("harness.executors.kube.executor.POLL_INTERVAL", 0.5)
    *members, new = spec.node_names()
    with closing(create_cluster("ovsdb", spec)) as lab, closing(ApiServer(lab)) as api:
        if Capability.PARTITIONS not in lab.capabilities:
            pytest.skip("needs network namespaces")
        api.write_kubeconfig(tmp_path / "config")
        env = {"OVNSWAP_BACKEND": "kube", "OVNSWAP_ALLOW_CLUSTER": api.cluster_uid(), "XDG_STATE_HOME": str(tmp_path)}

        def run(*words):
            return ovnswap(*words, "--kubeconfig", str(tmp_path / "config"), "--context", KUBECONFIG_NAME, env=env)

        def write_row():
            client = lab.client()
            client.start()
            lab.wait(lambda: all(map(client.history().acknowledged, DATABASES)), 300, "a row in nb and sb")
            client.stop()

        write_row()
        assert lab.inject(Fault(FaultKind.CLIENT_CUT, (new,)))
        with monkeypatch.context() as patch:
            call_before_steps(patch, lambda *_: shorten_port_check(patch, lab))
            result = run("apply", "replace", members[1], "--with", new, "--yes")
        assert result.exit_code == ExitCode.NEEDS_ATTENTION, result.output
        assert mentions(error_message(result), new, 6641, 6642, "firewall")
        assert {spec.address(name) for name in members} <= health.all_member_hosts(lab.view())
        write_row()

        assert lab.inject(Fault(FaultKind.HEAL))
        result = run("resume", "--yes")
        assert result.exit_code == ExitCode.OK, result.output
        checks = json.loads(run("verify", "-o", "json").stdout)["checks"]
        assert {check["id"]: check["verdict"] for check in checks}["CLIENT-PORTS"] == "ok"
        write_row()


def test_apply_fails_if_write_probe_never_reaches_sb(tmp_path, monkeypatch):
    """Every ovn-northd is paused before the last step, so Raft and the ports are healthy.

    The cluster is simulated. ``test_write_probe.py`` checks that the probe detects a real ovn-northd that is paused.
    """
    spec = ClusterSpec(members=3, spares=1, versions=V1_17_6)
    with closing(create_cluster("sim", spec)) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        use_synchronous_probe(operators, monkeypatch)

        def pause_northd(number, total, _title):
            for node in spec.node_names() if number == total else ():
                assert lab.control_northd(node, "pause").ok

        call_before_steps(monkeypatch, pause_northd)
        result = operators.type("apply", "add", spec.node_names()[-1], "--yes", "-o", "json")
    assert result.stdout, result.stderr
    end = json.loads(result.stdout)["end"]
    assert (result.exit_code, end["inOrder"], end["problems"]) == (ExitCode.FAILED, False, [])
    (violation,) = end["violations"]
    assert mentions(violation, "L1", "sb")

"""Tests for the shell in simulated containers and nodes."""

import asyncio
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import pytest

from ci.pinned import V1_16_24, V1_17_6
from fake_kube.objects import uid
from fake_kube.resources import PODS
from harness import executors
from harness.cluster import CENTRAL, Database
from harness.cluster.backups import backup_file
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import chassis_delete_command
from harness.emulator.clock import LabClock
from harness.emulator.kube.objects import LabObjects
from harness.emulator.nodes.containers import Containers, NotRunning
from harness.emulator.nodes.ovn_tools import _CONTROL_COMMAND_ARGUMENT_COUNTS
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps import FoundCluster
from harness.shell import interpreter
from harness.shell.interpreter import Streams
from harness.util.quoting import restrict_to_node
from tests.support.messages import mentions

NB_SOCKET = "-t /var/run/ovn/ovnnb_db.ctl"


class ShellResult(NamedTuple):
    code: int | None
    out: str
    err: str


class InstantClock(LabClock):
    """A clock whose sleeps advance simulated time without waiting."""

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        self._cluster.sleep(seconds)


class CentralShell:
    """Shell access to the first node and to its ovn-central container."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self.cluster = cluster
        self.times = InstantClock(cluster, wall=lambda: 1e9)
        self.containers = Containers(cluster, self.times)
        self.objects = LabObjects(cluster, self.times)
        self.node = cluster.spec.node_names()[0]

    def run(self, *arguments: str, stdin: bytes = b"", node: str = "") -> ShellResult:
        """Run a command in the ovn-central container, or directly on ``node`` if one is given."""
        out, err = bytearray(), bytearray()

        async def read(_enough: int = 0) -> bytes:
            return stdin

        pod = next(pod.name for pod in self.cluster.kube.pods_of(CENTRAL) if pod.node == self.node)
        self.objects.refresh()
        item = self.objects.get(PODS, "kube-system", pod)
        target_shell = self.containers.node_shell(node) if node else self.containers.container_shell(item, "")
        code = asyncio.run(self.containers.run(target_shell, list(arguments), Streams(out.extend, err.extend, read)))
        return ShellResult(code, out.decode(), err.decode())

    def sh(self, text: str, *arguments: str) -> ShellResult:
        return self.run("sh", "-c", text, "sh", *arguments)


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedExecutor]:
    result = executors.create("sim", ClusterSpec(versions=V1_17_6))
    assert isinstance(result, SimulatedExecutor)
    yield result
    result.close()


@pytest.fixture
def inside(cluster: SimulatedExecutor) -> CentralShell:
    return CentralShell(cluster)


@pytest.mark.parametrize(
    ("text", "out"),
    [
        ('a=1 b=2; echo "$a  $b ${a} $(echo x) $((a + b))"', "1  2 1 x 3\n"),
        ('a=1; echo "$ $a costs 5$ or $"', "$ 1 costs 5$ or $\n"),
        ("for i in a b; do echo $i; done", "a\nb\n"),
        ('x="a b"; for i in $x; do echo "$i"; done; for i in "$x"; do echo "$i"; done', "a\nb\na b\n"),
        (
            "x=ovnnb_db.db; echo ${x%.db} ${x#ovn} ${#x} ${y:-none} ${x/db/DB}",
            "ovnnb_db nb_db.db 11 none ovnnb_DB.db\n",
        ),
        ("n=0; while [ $n -lt 3 ]; do n=$((n + 1)); done; echo $n", "3\n"),
        ("if ls /nowhere 2>/dev/null; then echo yes; else echo no; fi", "no\n"),
        ("if ! echo x | grep -q x; then echo no; else echo yes; fi", "yes\n"),
        ("set -e; ! echo x | grep x | grep -q y; ! echo x | grep -q x; echo on", "on\n"),
        ("case abc in x*) echo 1;; a*) echo 2;; esac", "2\n"),
        ('f() { echo "$1-$#"; }; f a b', "a-2\n"),
        ("echo one >/tmp/f; echo two >>/tmp/f; cat /tmp/f; rm /tmp/f", "one\ntwo\n"),
        ("cat <<END\nx $HOME\nEND", "x \n"),
        ("printf '%s=%s\\n' a 1 b 2 | sort -r", "b=2\na=1\n"),
        ("ls /etc/ovn/*.db | grep -c nb", "1\n"),
        ("false || echo so; true && echo too", "so\ntoo\n"),
        ("trap 'echo end' EXIT; echo first", "first\nend\n"),
        ("for i in 1 2 3 4; do [ $i = 2 ] && continue; [ $i = 4 ] && break; echo $i; done", "1\n3\n"),
        ("a=1 b=2  # two\nc=3 \\\n d=4 env | grep [cd]=; echo $a$b$c", "c=3\nd=4\n12\n"),
        ("set -e; false; echo not", ""),
        ("echo a:b:c | cut -d: -f2-; echo abcdef | cut -c-2,5; echo ab | cut -d: -f2", "b:c\nabe\nab\n"),
        ("cd /tmp && echo $PWD && [ ! -e $(mktemp -u) ] && echo free", "/tmp\nfree\n"),
        (
            "echo x | gzip -c | gzip -dc; echo y >/tmp/f; du -k /tmp/f; df --output=avail / | tail -n 1; rm /tmp/f",
            "x\n4\t/tmp/f\n52428800\n",
        ),
        ("echo a b c | awk '{print $3, $1}'; echo k=v | sed 's/=.*/=x/'", "c a\nk=x\n"),
    ],
)
def test_shell_script_prints_expected_output(inside: CentralShell, text: str, out: str) -> None:
    assert inside.sh(text).out == out


def test_restore_commands_of_kube_backend_work(inside: CentralShell) -> None:
    """The commands mirror those in harness/executors/kube/ovsdb_commands.py."""
    space_check = '[ "$(df -B 2K --output=avail /etc/ovn | tail -n 1)" -lt 90 ] && exit 1; mkdir /etc/ovn/copy'
    client = "ovsdb-client --timeout=60 restore unix:/var/run/ovn/ovnnb_db.sock OVN_Northbound"
    restore_commands = (
        f"head -c 9999 >/etc/ovn/copy/b.gz; gunzip /etc/ovn/copy/b.gz; {client} </etc/ovn/copy/b; echo $?"
    )
    backup = "ovsdb-client backup unix:/var/run/ovn/ovnnb_db.sock OVN_Northbound"
    assert inside.sh(f"{space_check}; {backup} | gzip -c | ({restore_commands}); rm -r /etc/ovn/copy").out == "0\n"


def test_unsupported_command_fails_and_is_recorded(inside: CentralShell) -> None:
    assert inside.sh("vim x").code == 127
    assert inside.run("vim").code is None
    assert inside.sh("ovn-nbctl lr-list").code == 2
    from_shell, direct, nbctl = map(str, inside.containers.unknown)
    assert (from_shell, direct) == ("vim x: program not available", "vim: program not available")
    assert nbctl.startswith("ovn-nbctl lr-list: ")
    assert mentions(nbctl, "show", "get-connection", "chassis-del")


def test_infinite_loop_is_aborted(inside: CentralShell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(interpreter, "MAX_LOOP_ITERATIONS", 50)
    result = inside.sh("while true; do :; done")
    assert (result.code, result.out) == (2, "")
    assert mentions(result.err, "sh", "loop")


def test_sleep_advances_simulated_time(inside: CentralShell) -> None:
    before = inside.cluster.now()
    assert inside.sh("sleep 1m").code == 0
    assert inside.cluster.now() == pytest.approx(before + 60)


def test_database_file_keeps_identity_when_moved_and_restored(inside: CentralShell) -> None:
    machine = inside.cluster.machines.find_by_name(inside.node)
    assert machine is not None
    disk = machine.disks[Database.SB]
    remaining = "ovnnb_db.db\novnnb_db.hdr\novnsb_db.hdr\n"
    assert inside.sh("mv /etc/ovn/ovnsb_db.db /tmp/; ls /etc/ovn").out == remaining
    assert Database.SB not in machine.disks
    assert inside.run("ls", "/etc/origin/ovn", node=inside.node).out == remaining, (
        "the node and the container share the directory"
    )
    assert inside.sh("mv /tmp/ovnsb_db.db /etc/ovn").code == 0
    assert machine.disks[Database.SB] is disk


def test_database_file_can_be_restored_through_stdin(inside: CentralShell) -> None:
    content = inside.run("cat", "/etc/ovn/ovnsb_db.db").out
    name = inside.sh("ovsdb-tool db-sid /etc/ovn/ovnsb_db.db").out
    assert inside.run("sh", "-c", "cat >/etc/ovn/ovnsb_db.db", stdin=content.encode()).code == 0
    assert inside.sh("ovsdb-tool db-sid /etc/ovn/ovnsb_db.db").out == name


def write_rows(cluster: SimulatedExecutor, node: str) -> frozenset[str]:
    """Let a client write for ten seconds, and return the nb rows on ``node``."""
    client = cluster.client()
    client.start()
    cluster.sleep(10)
    client.stop()
    rows = cluster.rows(Database.NB, node)
    assert rows
    return rows


def test_bootstrap_command_of_recover_plan_creates_new_cluster(inside: CentralShell) -> None:
    directory = inside.cluster.spec.directory
    step = FoundCluster(Database.SB, inside.node, "172.18.0.3", directory)
    old = inside.run("ovsdb-tool", "db-cid", "/etc/ovn/ovnsb_db.db").out
    (line,) = step.commands(inside.cluster.view())
    assert inside.run("sh", "-c", line, node=inside.node) == (0, "", "")
    assert inside.run("ovsdb-tool", "db-cid", "/etc/ovn/ovnsb_db.db").out != old
    backup_path = inside.sh(f"ls /etc/ovn/ovnsb_db.db.last-copy-{old[:8]}-*").out.strip()
    assert inside.run("ovsdb-tool", "db-cid", backup_path).out == old
    assert inside.run("mv", backup_path, "/etc/ovn/ovnsb_db.db").code == 0


def test_standalone_copy_becomes_new_cluster_on_restart_before_v1_17() -> None:
    with closing(executors.create("sim", ClusterSpec(members=1, versions=V1_16_24))) as cluster:
        assert isinstance(cluster, SimulatedExecutor)
        inside = CentralShell(cluster)
        machine = cluster.machines.require_machine(inside.node)
        rows, old = write_rows(cluster, inside.node), machine.disks[Database.NB].cid
        convert_in_place = "cluster-to-standalone /tmp/s /etc/ovn/ovnnb_db.db && mv /tmp/s /etc/ovn/ovnnb_db.db"
        assert inside.sh(f"ovsdb-tool {convert_in_place}; ovsdb-tool db-is-standalone /etc/ovn/ovnnb_db.db").code == 0
        cluster.inject(Fault(FaultKind.CRASH, (inside.node,)))
        cluster.wait(lambda: cluster.rows(Database.NB, inside.node) == rows, 60, "the rows to be there")
        assert machine.disks[Database.NB].cid != old


def test_standalone_copy_is_readable_by_real_ovsdb_tool(inside: CentralShell, tmp_path: Path) -> None:
    copy = tmp_path / "nb.db"
    copy.write_text(inside.sh("ovsdb-tool cluster-to-standalone /tmp/s /etc/ovn/ovnnb_db.db && cat /tmp/s").out)
    assert backup_file.find_damage(copy, Database.NB) == ""
    if shutil.which("ovsdb-tool"):
        every_row = '["OVN_Northbound", {"op":"select", "table":"Address_Set", "where":[]}]'
        arguments = ["ovsdb-tool", "query", str(copy), every_row]
        result = subprocess.run(arguments, capture_output=True, text=True, check=True)
        assert '"rows":[' in result.stdout


@pytest.mark.skipif(shutil.which("ovsdb-tool") is None, reason="ovsdb-tool is not installed")
def test_show_log_matches_real_ovsdb_tool(inside: CentralShell, tmp_path: Path) -> None:
    write_rows(inside.cluster, inside.node)
    copy = tmp_path / "nb.db"
    copy.write_text(inside.run("cat", "/etc/ovn/ovnnb_db.db").out)
    real_output = subprocess.run(["ovsdb-tool", "show-log", str(copy)], capture_output=True, text=True, check=True)
    assert inside.run("ovsdb-tool", "show-log", "/etc/ovn/ovnnb_db.db").out == real_output.stdout


def test_appctl_output_imitates_ovsdb_server(inside: CentralShell) -> None:
    assert "Role: " in inside.sh(f"ovn-appctl {NB_SOCKET} cluster/status OVN_Northbound").out
    assert inside.sh(f"ovs-appctl {NB_SOCKET} cluster/cid OVN_Northbound").out.count("-") == 4
    assert inside.sh(f"ovn-appctl {NB_SOCKET} cluster/status nb") == (
        2,
        "",
        "unknown cluster\novn-appctl: /var/run/ovn/ovnnb_db.ctl: server returned an error\n",
    )
    assert "not a valid command" in inside.sh(f"ovn-appctl {NB_SOCKET} cluster/stats x").err
    assert "cannot connect" in inside.sh("ovn-appctl -t /var/run/ovn/other.ctl version").err
    assert inside.sh("ovn-nbctl --no-leader-only get-connection").out == 'read-write role="" ptcp:6641:[::]\n'


def test_compaction_needs_no_database_name() -> None:
    compact = f"ovn-appctl {NB_SOCKET} ovsdb-server/compact"
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as cluster:
        inside = CentralShell(cluster)
        assert inside.sh(f"{compact} OVN_Southbound").code == 2
        assert inside.sh(compact) == (0, "", "")


@pytest.mark.slow
@pytest.mark.usefixtures("real_ovsdb")
def test_appctl_accepts_as_many_arguments_as_real_server(inside: CentralShell) -> None:
    def find_count_error(output: str) -> list[str]:
        return re.findall(r"command .* arguments", output)

    with closing(executors.create("ovsdb", ClusterSpec(members=1, spares=0))) as cluster:
        real = CentralShell(cluster)
        for verb in _CONTROL_COMMAND_ARGUMENT_COUNTS:
            for count in range(4):
                command = f"ovn-appctl {NB_SOCKET} {verb}" + " other" * count
                assert find_count_error(inside.sh(command).err) == find_count_error(real.sh(command).err), command


def test_appctl_times_out_on_paused_server(inside: CentralShell) -> None:
    machine = inside.cluster.machines.find_by_name(inside.node)
    assert machine is not None
    server = machine.server(Database.NB)
    assert server is not None
    server.pause()
    try:
        assert inside.sh(f"ovn-appctl -T 5 {NB_SOCKET} cluster/status OVN_Northbound").code == 142
    finally:
        server.unpause()


def test_backup_of_paused_server_fails_after_requested_timeout() -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as cluster:
        inside, started = CentralShell(cluster), cluster.now()
        cluster.machines.find_by_name(inside.node).server(Database.NB).pause()
        result = inside.sh("ovsdb-client --timeout=5 backup unix:/var/run/ovn/ovnnb_db.sock OVN_Northbound")
        assert (result.code, cluster.now() - started) == (142, pytest.approx(5, abs=1))


def test_appctl_fails_if_paused_server_is_killed(monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as cluster:
        inside = CentralShell(cluster)
        server = cluster.machines.find_by_name(inside.node).server(Database.NB)
        server.pause()
        monkeypatch.setattr(cluster, "sleep", lambda _seconds: server.kill())
        result = inside.sh(f"ovn-appctl -T 5 {NB_SOCKET} cluster/status OVN_Northbound")
    assert result.code == 1
    assert "transaction error" in result.err


def test_unknown_node_is_unreachable(inside: CentralShell) -> None:
    with pytest.raises(NotRunning, match="Could not resolve"):
        inside.containers.node_shell("nobody")


def test_date_supports_format_strings(inside: CentralShell) -> None:
    assert inside.run("date", "+%s").out.strip().isdigit()
    assert inside.run("date", "+%F", node=inside.node).out == "2001-09-09\n"


def test_command_restricted_to_one_node_has_no_effect_on_other_node(inside: CentralShell) -> None:
    first, last = inside.node, inside.cluster.spec.node_names()[2]
    line = restrict_to_node(inside.cluster.kube.nodes[last].address, "rm -rf /etc/origin/ovn")
    assert inside.run("sh", "-c", line, node=first) == (0, "wrong node\n", "")
    assert inside.run("sh", "-c", line, node=last) == (0, "", "")
    assert inside.run("ls", "/etc/origin/ovn", node=first).code == 0
    assert inside.run("ls", "/etc/origin/ovn", node=last).code != 0


def test_commands_for_removing_node_from_kubernetes_work(inside: CentralShell) -> None:
    """``remove --from-kubernetes`` stops the node's kubelet and deletes its chassis."""
    last = inside.cluster.spec.node_names()[-1]
    assert inside.run("sh", "-c", "crictl rm -f $(crictl ps -q --name openvswitch)", node=last).code == 0
    assert inside.run("systemctl", "stop", "kubelet", node=last).code == 0
    inside.cluster.sleep(60)
    assert not inside.cluster.kube.nodes[last].ready
    assert inside.run("ls", "/", node=last).code == 0
    assert inside.run(*chassis_delete_command(last)).out == f"{uid('chassis', last)}\n"
    assert inside.run(*chassis_delete_command(last)) == (0, "", "")
    assert last not in inside.sh("ovn-sbctl --no-leader-only show").out
    assert inside.run("systemctl", "start", "kubelet", node=last).code == 0


@pytest.mark.parametrize("overwrite", ["cp /tmp/text", "cat /tmp/text >"])
def test_overwriting_database_with_text_is_recorded_as_unsupported(inside: CentralShell, overwrite: str) -> None:
    assert inside.run("sh", "-c", "cp /tmp/missing /tmp/text").code == 1
    assert not inside.containers.unknown, "a missing file is an ordinary error"
    assert inside.run("sh", "-c", f"echo text >/tmp/text; {overwrite} /etc/ovn/ovnnb_db.db").code == 1
    assert len(inside.containers.unknown) == 1

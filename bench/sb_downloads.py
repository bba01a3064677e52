"""Count the full downloads of sb by real ovn-controllers during a replacement, with and without --defer-ovs-restart.

Run ``python -m bench.sb_downloads ROOT`` as root. bench/README.md explains how to create ROOT. Each run takes about six
minutes in real time.

Every node has a real switch with a dummy datapath and one port. Its ovn-controller restarts whenever the node gets a
new ovs-ovn pod, with that pod's OVN_DB_IPS. The downloads are counted in the controllers' JSON-RPC logs: a server
answers ``monitor_cond_since`` with ``false`` if it sends all rows, and with ``true`` if it sends only recent changes.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bench.large_database import client, databases
from bench.large_database.cluster import start_cluster
from harness.cluster import Database, Pod
from harness.executors.base_runtime import CLIENT
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.procedures import guarded
from harness.runner import run

MONITOR_REPLY = re.compile(r":6642: received reply, result=\[(true|false),")


class Chassis:
    """The processes of one node's ovs-ovn pod. They run in the lab's client namespace."""

    def __init__(self, lab: OvsdbExecutor, stack: ExitStack, root: Path, number: int) -> None:
        self._lab, self._stack = lab, stack
        self._directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self._socket = f"unix:{self._directory}/db.sock"
        self._pod = ""
        self._controller: subprocess.Popen[bytes] | None = None
        file = str(self._directory / "conf.db")
        subprocess.run(["ovsdb-tool", "create", file, root / "usr/share/openvswitch/vswitch.ovsschema"], check=True)
        self._start("ovsdb-server", file, f"--remote=p{self._socket}")
        self._configure("init")
        for setting in (f"system-id=node{number}", "ovn-encap-type=geneve", f"ovn-encap-ip=127.0.1.{number + 1}"):
            self._configure(f"set Open_vSwitch . external_ids:{setting}")
        self._configure("set Open_vSwitch . external_ids:ovn-remote-probe-interval=10000")
        self._configure("add-br br-int -- set-fail-mode br-int secure -- add-port br-int pod")
        self._configure(f"set Interface pod external_ids:iface-id=web-{number:010}.team-0")
        self._start("ovs-vswitchd", self._socket, "--enable-dummy=override", "--disable-system")

    def _configure(self, command: str) -> None:
        options = f"--db={self._socket}", "--retry", "--no-wait", "--timeout=60", "-vconsole:err"
        subprocess.run(["ovs-vsctl", *options, *command.split()], check=True)

    def _start(self, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        variables = ("OVS_RUNDIR", "OVN_RUNDIR", "OVS_SYSCONFDIR", "OVN_SYSCONFDIR")
        process = self._lab._spawner.start(
            [program, *arguments, "-vsyslog:off", f"--log-file={self._directory}/{program}.log"],
            network=self._lab._network.namespace(CLIENT),
            environment=dict.fromkeys(variables, str(self._directory)),
        )
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process

    def follow(self, pod: Pod) -> None:
        """Restart ovn-controller if ``pod`` is new."""
        if pod.name == self._pod:
            return
        if self._controller is not None:
            self._controller.kill()
            self._controller.wait()
        remotes = ",".join(f"tcp:{address}:6642" for address in pod.env["OVN_DB_IPS"].split(","))
        self._configure(f'set Open_vSwitch . external_ids:ovn-remote="{remotes}"')
        self._pod, self._controller = pod.name, self._start("ovn-controller", self._socket, "-vjsonrpc:file:dbg")

    def count_traffic(self) -> Counter[str]:
        """Return the downloads, the incremental resynchronizations and the bytes from sb so far."""
        counts = Counter[str]()
        with (self._directory / "ovn-controller.log").open(errors="replace") as log:
            for line in log:
                counts["bytes"] += len(line.partition(":6642: received ")[2])
                if reply := MONITOR_REPLY.search(line):
                    counts["incremental" if reply[1] == "true" else "full"] += 1
        return counts


def wait_for_controllers(lab: OvsdbExecutor, count: int, sequence: int) -> None:
    """Set nb_cfg to ``sequence``, and wait until ``count`` ovn-controllers have installed its flows."""
    directory = str(lab.machines.require_machine(lab.spec.node_names()[1]).run)
    update = {"op": "update", "table": "NB_Global", "where": [], "row": {"nb_cfg": sequence}}
    lab.wait(lambda: client.transact(directory, "nb", update), 60.0, "nb to accept a write")
    select = {"op": "select", "table": "Chassis_Private", "where": [["nb_cfg", "==", sequence]]}

    def read_rows() -> list[Any]:
        return list(next(client.request(directory, "sb", "transact", select))["result"][0]["rows"])

    lab.wait(lambda: len(read_rows()) == count, 300.0, "every ovn-controller to catch up")


def measure(root: Path, files: Path, *, defer: bool) -> str:
    """Replace the first member while a client writes, and return a row of the result table."""
    with start_cluster(files, root, northd_probe_ms=180_000) as cluster, ExitStack() as stack:
        lab, names = cluster.lab, cluster.lab.spec.node_names()
        cluster.set_election_timer(5000)
        nodes = {name: Chassis(lab, stack, root, number) for number, name in enumerate(names)}

        def follow_pods(_progress: object = None) -> None:
            pods = [pod for pod in lab.view().pods_of("ovs") if pod.active]
            for name, chassis in nodes.items():
                if len(here := [pod for pod in pods if pod.node == name]) == 1:
                    chassis.follow(here[0])

        def count_traffic(sequence: int) -> Counter[str]:
            follow_pods()
            wait_for_controllers(lab, len(nodes), sequence)
            return sum((chassis.count_traffic() for chassis in nodes.values()), Counter[str]())

        before = count_traffic(1)
        if before["full"] < len(nodes):
            raise SystemExit("the logs do not show the initial downloads, so later ones would be missed too")
        directories = [lab.machines.require_machine(name).run for name in names[:4]]
        command = [sys.executable, client.__file__, *map(str, directories)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL):
            options = guarded.PlanOptions(defer_ovs_restart=defer)
            run(lab, guarded.replace(lab.view(), names[0], names[3], options), watch=follow_pods)
        counts = count_traffic(2) - before
    cells = ("deferred" if defer else "default", len(nodes), counts["full"], counts["incremental"])
    return f"| {' | '.join(map(str, cells))} | {counts['bytes'] / 1e6:.1f} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("root", type=Path, help="the directory with the unpacked OVS and OVN packages")
    parser.add_argument("--ports", type=int, default=1000)
    options = parser.parse_args()
    os.environ["PATH"] = f"{options.root / 'bin'}:{os.environ['PATH']}"
    with tempfile.TemporaryDirectory() as directory:
        files = Path(directory) / "databases"
        databases.build(files, options.root / "usr/share/ovn", options.ports)
        print(f"sb has {(files / Database.SB.file).stat().st_size / 1e6:.1f} MB")
        print("| Restart | ovn-controllers | Full downloads | Incremental resynchronizations | MB received |")
        for defer in (True, False):
            print(measure(options.root, files, defer=defer), flush=True)


if __name__ == "__main__":
    main()

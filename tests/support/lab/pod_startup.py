"""Measure how long new pods wait for an address during a member replacement, using the real kube-ovn-controller.

    python -m tests.support.lab.pod_startup DIRECTORY guarded|documented lab|real

DIRECTORY must contain ``kube-ovn-controller``, ``start-controller.sh`` and ``kube-ovn-crd.yaml`` from a Kube-OVN
release. The matching OVN version must be installed (25.03 for v1.16, as in Debian trixie).

The members are real ovsdb-server processes in a lab that runs in real time. Each controller pod in the lab is backed by
a controller process. With ``real``, these processes and the new pods use a real API server (see ``ci/kubernetes.sh``).
With ``lab``, they use the lab's. The script needs root, because it runs in its own network namespace.
"""

import os
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from kubernetes import client, config, watch
from urllib3.exceptions import ProtocolError

from ci.pinned import V1_16_2
from harness import runner, scenario
from harness.cluster import Database, kube_objects
from harness.cluster.spec import ClusterSpec
from harness.emulator import workspace
from harness.emulator.nodes import backends
from harness.emulator.server.app import ApiServer
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.procedures import documented, guarded
from tests.support.lab import real_kubernetes

ALLOCATED = "ovn.kubernetes.io/allocated"
"""The annotation that the controller sets on a pod after it has assigned an address and created the port in nb."""
POD_INTERVAL = 2.0
"""The number of seconds between two new pods."""
PROCEDURES = {"guarded": (guarded, runner.Pace()), "documented": (documented, scenario.CAREFUL_PACE)}
LOGS = Path("/var/log/kube-ovn")
ISOLATION_SCRIPT = f'ip link set lo up; mount -t tmpfs none /var/log; mkdir {LOGS}; ISOLATED=1 exec "$@"'
START_TIME = time.monotonic()


def report(*arguments):
    print(f"{time.monotonic() - START_TIME:5.0f} s:", *arguments, flush=True)


class NewPods:
    """Test pods, with the time at which each was created and the number of seconds it waited for an address.

    The pods are never scheduled, because the controller does not need them to have a node.
    """

    def __init__(self, core):
        self._core, self.created_at, self.waits = core, {}, {}
        threading.Thread(target=self._watch, daemon=True).start()

    def create(self):
        name = f"new-{len(self.created_at)}"
        self.created_at[name] = time.monotonic()
        spec = {"schedulerName": "nobody", "containers": [{"name": "a", "image": "a"}]}
        self._core.create_namespaced_pod("default", {"metadata": {"name": name}, "spec": spec})

    def create_until(self, stop):
        while not stop.wait(POD_INTERVAL):
            self.create()

    def all_have_address(self):
        return len(self.waits) == len(self.created_at)

    def _watch(self):
        with suppress(ProtocolError):  # The API server has shut down.
            for event in watch.Watch().stream(self._core.list_namespaced_pod, "default"):
                meta = event["object"].metadata
                if (meta.annotations or {}).get(ALLOCATED) == "true":
                    self.waits.setdefault(meta.name, time.monotonic() - self.created_at[meta.name])


def emulate_kubelet(lab, directory, kubeconfig, stop):
    """Keep one controller process running for each controller pod, with that pod's OVN_DB_IPS."""
    running, started = {}, 0
    while not stop.wait(0.3):
        pods = {pod.name: pod for pod in running_controller_pods(lab)}
        for name in running.keys() - pods.keys():
            running.pop(name).terminate()
            report("stopped", name)
        for name, pod in pods.items():
            if name not in running or running[name].poll() is not None:
                report("restarted" if name in running else "started", name, pod.env["OVN_DB_IPS"])
                pod_env = {
                    "PATH": os.environ["PATH"],
                    "OVN_DB_IPS": lab._network.to_real_addresses(pod.env["OVN_DB_IPS"]),
                }
                pod_env |= {"KUBECONFIG": kubeconfig}
                pod_env |= {"POD_NAME": name, "POD_NAMESPACE": "kube-system", "NODE_NAME": pod.node}
                started += 1
                arguments = [
                    "setpriv",
                    "--pdeathsig",
                    "KILL",
                    "bash",
                    "start-controller.sh",
                    f"--kubeconfig={kubeconfig}",
                ]
                arguments.append(f"--pprof-port={10700 + started}")
                with Path(os.environ.get("TMPDIR", "/tmp"), f"{name}.log").open("ab") as log:
                    options = {
                        "cwd": directory,
                        "env": pod_env,
                        "stdout": log,
                        "stderr": log,
                        "start_new_session": True,
                    }
                    running[name] = subprocess.Popen(arguments, **options)


def running_controller_pods(lab):
    with lab.guard():
        items = lab.kube.store.list("Pod", "kube-system")
    for item in items:
        is_controller = item["metadata"]["labels"].get("app") == "kube-ovn-controller"
        if (
            is_controller
            and kube_objects.is_container_running(item, "kube-ovn-controller")
            and "deletionTimestamp" not in item["metadata"]
        ):
            env = kube_objects.container_environment(item["spec"], "kube-ovn-controller")
            yield SimpleNamespace(name=item["metadata"]["name"], node=item["spec"]["nodeName"], env=env)


def measure(directory, procedure_name, api):
    with ExitStack() as stack:
        real = stack.enter_context(real_kubernetes.start_api_server()) if api == "real" else None
        spec = ClusterSpec(spares=1, versions=replace(V1_16_2, kubernetes=(1, 34)), time_scale=1.0)
        lab = stack.enter_context(closing(OvsdbExecutor(spec, loopback=True)))
        backends.prepare(lab)
        server = None if real else stack.enter_context(closing(ApiServer(lab, 1.0)))
        kubeconfig = real.config if real else stack.enter_context(workspace.state_directory(server)) / "kubeconfig"
        kubectl = [
            real_kubernetes.INSTALL_DIR / "bin/kubectl",
            "--kubeconfig",
            kubeconfig,
            "create",
            "--validate=false",
        ]
        subprocess.run([*kubectl, "-f", directory / "kube-ovn-crd.yaml"], check=True, stdout=subprocess.DEVNULL)
        stop, done = threading.Event(), threading.Event()
        stack.callback(stop.set)
        stack.callback(done.set)
        threading.Thread(target=emulate_kubelet, args=(lab, directory, kubeconfig, stop), daemon=True).start()
        pods = NewPods(client.CoreV1Api(config.new_client_from_config(str(kubeconfig))))
        pods.create()
        lab.wait(pods.all_have_address, 300.0, "the controller to serve a pod")
        procedure, pace = PROCEDURES[procedure_name]
        old = scenario.target(lab, "leads-both")
        plan = procedure.replace(lab.view(), old, lab.view().nodes[-1].name)
        creator = threading.Thread(target=pods.create_until, args=(done,), daemon=True)
        creator.start()
        report("starting the replacement")
        outcome = scenario.swap(lab, plan, pace=pace)
        done.set()
        creator.join()
        lab.wait(pods.all_have_address, 600.0, "the controller to serve all pods")
        report(
            "creation time:wait",
            *(f"{at - START_TIME:.0f}:{pods.waits[name]:.1f}" for name, at in pods.created_at.items()),
        )
        waits = sorted([*map(pods.waits.get, pods.created_at)][1:])
        report(f"{len(waits)} pods; median wait {waits[len(waits) // 2]:.2f} s, longest {waits[-1]:.1f} s")
        report(f"{sum(wait > 5 for wait in waits)} waited over 5 s; longest write stall {outcome.stall():.1f} s")
        address = lab._network.to_real_addresses(lab.view().node(lab.view().leader(Database.NB)[0]).address)
        ports = subprocess.check_output(["ovn-nbctl", f"--db=tcp:{address}:6641", "lsp-list", "ovn-default"], text=True)
        assert [name for name in pods.created_at if f"({name}.default)" not in ports] == []
        scenario.assert_end(outcome)
        report("every pod has a port in nb, and the cluster is healthy")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[2] not in PROCEDURES or sys.argv[3] not in ("lab", "real"):
        sys.exit(__doc__)
    if os.environ.get("ISOLATED") != "1":
        command = [sys.executable, *sys.orig_argv[1:]]
        os.execvp("unshare", ["unshare", "--net", "--mount", "sh", "-ec", ISOLATION_SCRIPT, "sh", *command])
    assert len(Path("/proc/net/route").read_text().splitlines()) <= 1, (
        "refusing to run: the network namespace is not isolated"
    )
    measure(Path(sys.argv[1]).resolve(), *sys.argv[2:])

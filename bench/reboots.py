"""Reboot each member of a kind lab, with and without ``ovnswap apply stop``, and measure the write stalls in nb.

Run ``ci/lab.sh up``, then ``python bench/reboots.py KUBECONFIG CONTEXT``. A reboot is ``docker kill`` followed by
``docker start``, so the context must be that of a kind cluster. Both rounds wait for ``ovnswap check stop``.

The writer is ``ovn-nbctl`` on this machine, and shares no code with ovnswap.
"""

import argparse
import subprocess
import sys
import threading
import time
from itertools import pairwise

DOWNTIME = 30.0
WRITE_INTERVAL = 0.2


def run(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def write_to_leader(address: str, acknowledged: list[float], stop: threading.Event) -> None:
    """Write to the server at ``address`` whenever it is the leader, and record the time of each acknowledgement."""
    command = ["ovn-nbctl", f"--db=tcp:{address}:6641", "--timeout=1", "set", "NB_Global", "."]
    while not stop.wait(WRITE_INTERVAL):
        written = subprocess.run([*command, f"external_ids:bench={time.time()}"], capture_output=True, check=False)
        if written.returncode == 0:
            acknowledged.append(time.monotonic())


def longest_gap(acknowledged: list[float], start: float, end: float) -> float:
    times = [start, *sorted(at for at in acknowledged if start < at < end), end]
    return max(later - earlier for earlier, later in pairwise(times))


def reboot(node: str, command: str, cluster: list[str], acknowledged: list[float]) -> float:
    """Run ``ovnswap COMMAND stop``, reboot the node, and return the longest stall until it has started again."""
    ovnswap = [sys.executable, "-m", "harness"]
    run(*ovnswap, "check", "stop", node, "--wait=10m", "--backend=kube", *cluster)
    start = time.monotonic()
    if command == "apply":
        print(run(*ovnswap, "apply", "stop", node, "--wait=10m", "--backend=kube", *cluster), file=sys.stderr)
    run("docker", "kill", node)
    time.sleep(DOWNTIME)
    run("docker", "start", node)
    stall = longest_gap(acknowledged, start, time.monotonic())
    if command == "apply":  # A kind node has the boot ID of the host, so the reservation does not end by itself.
        run(*ovnswap, "check", "stop", node, "--wait=10m", "--backend=kube", *cluster)
        run(*ovnswap, "lock", "release", f"--run-id=stop-{node}", *cluster)
    return stall


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kubeconfig")
    parser.add_argument("context")
    options = parser.parse_args()
    if not options.context.startswith("kind-"):
        parser.error("the context must be that of a kind cluster, because its nodes are powered off")
    cluster = [f"--kubeconfig={options.kubeconfig}", f"--context={options.context}"]
    uid = run("kubectl", *cluster, "get", "namespace", "kube-system", "-o=jsonpath={.metadata.uid}")
    template = "-o=jsonpath={range .items[*]}{.spec.nodeName} {.status.hostIP}{'\\n'}{end}"
    pods = run("kubectl", *cluster, "-n=kube-system", "get", "pod", "-l=app=ovn-central", template)
    members = dict(sorted(line.split() for line in pods.splitlines()))
    acknowledged: list[float] = []
    stop = threading.Event()
    for address in members.values():
        threading.Thread(target=write_to_leader, args=(address, acknowledged, stop)).start()
    try:
        for command in ("check", "apply"):
            for node in members:
                stall = reboot(node, command, [*cluster, f"--allow-cluster={uid}"], acknowledged)
                print(f"{command} stop {node}: longest stall {stall:.1f} s", flush=True)
    finally:
        stop.set()
    return 0


if __name__ == "__main__":
    raise SystemExit(main())

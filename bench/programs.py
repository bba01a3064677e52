"""Measure the cost of running a script in the sandbox: ``python bench/programs.py [RUNS [TREE...]]`` (default: 5 runs).

The benchmark prints the CPU time of one fault-free run, for this process and for all processes that the script starts.
It also prints the resulting runs per minute on one core. TREE is another checkout to compare with. The checkouts
alternate, so that other load on the machine affects them equally.
"""

from __future__ import annotations

import ctypes
import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

HERE = Path(__file__).parents[1]
SUBREAPER = 36
"""PR_SET_CHILD_SUBREAPER from prctl(2). With it, the CPU time of orphaned sandbox processes is also counted."""
SCRIPT = """\
#!/bin/bash
# Add kube-ovn-control-plane4 to the cluster, then remove kube-ovn-control-plane3.
set -eu
N="kubectl -n kube-system"
OLD=kube-ovn-control-plane3 NEW=kube-ovn-control-plane4
ip() { kubectl get node "$1" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}'; }
OLD_IP=$(ip $OLD) NEW_IP=$(ip $NEW)
sid() { kubectl ko "$1" status | grep "at tcp:.$OLD_IP" | awk '{print $1}'; }
set_ips() {
  $N set env deployment/ovn-central NODE_IPS="$1"
  $N rollout status deployment/ovn-central --timeout=10m
  for w in daemonset/ovs-ovn deployment/kube-ovn-controller; do
    $N set env $w OVN_DB_IPS="$1"
    $N rollout status $w
  done
}
$N get pod -o wide
kubectl ko nb backup
kubectl ko sb backup
IPS=$($N get deployment ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
ssh $NEW rm -rf /etc/origin/ovn
kubectl label node $NEW kube-ovn/role=master
$N scale deployment ovn-central --replicas=4
set_ips "$IPS,$NEW_IP"
for db in nb sb; do
  until kubectl ko $db status | grep -q "$NEW_IP"; do sleep 2; done
done
for db in nb sb; do
  kubectl ko $db kick "$(sid $db)"
  while kubectl ko $db status | grep -q "$OLD_IP"; do sleep 2; done
done
kubectl label node $OLD kube-ovn/role-
POD=$($N get pod -l app=ovn-central --field-selector spec.nodeName=$OLD -o name)
$N wait "$POD" --for=condition=Ready=false --timeout=180s || true
$N scale deployment ovn-central --replicas=3
set_ips "$(echo "$IPS,$NEW_IP" | tr , '\\n' | grep -vx "$OLD_IP" | paste -sd,)"
ssh $OLD rm -rf /etc/origin/ovn
"""


def run() -> str:
    """Run the script once, and return the CPU milliseconds of this process and of its children."""
    from harness.cluster.spec import ClusterSpec
    from harness.runbooks.execution import script_run

    ctypes.CDLL(None).prctl(SUBREAPER, 1, 0, 0, 0)
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "swap.sh")
        path.write_text(SCRIPT, encoding="utf-8")
        before = os.times()
        result = script_run.run_script(path, ClusterSpec(spares=1))
    if result.code or result.failures:
        sys.exit(f"the script failed with exit code {result.code}: {result.failures}")
    with suppress(ChildProcessError):
        while True:
            os.wait()
    cost = [after - earlier for after, earlier in zip(os.times()[:4], before, strict=False)]
    return f"{(cost[0] + cost[1]) * 1000:.0f} {(cost[2] + cost[3]) * 1000:.0f}"


def main(runs: int, trees: list[Path]) -> None:
    costs_by_tree: dict[Path, list[tuple[int, ...]]] = {tree: [] for tree in trees}
    for _ in range(runs):
        for tree, costs in costs_by_tree.items():
            command = [sys.executable, str(Path(__file__)), "run"]
            process = subprocess.run(
                command, env={**os.environ, "PYTHONPATH": str(tree)}, stdout=subprocess.PIPE, check=True
            )
            costs.append(tuple(map(int, process.stdout.split())))
    for tree, costs in costs_by_tree.items():
        own, others = min(costs, key=sum)
        per_minute = 60000 / (own + others)
        print(f"{tree}: {own + others} ms per run ({own} simulator, {others} subprocesses), {per_minute:.0f} runs/min")


if __name__ == "__main__":
    if sys.argv[1:] == ["run"]:
        print(run())
    else:
        main(int([*sys.argv, "5"][1]) if sys.argv[1:] else 5, [HERE, *map(Path, sys.argv[2:])])

"""Tests of the write stall after a script stops the node that holds ovn-northd's lock. All nodes are simulated."""

import json

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

FIRST, SECOND = ClusterSpec(versions=V1_16_2).node_names()[:2]
GIVE_LOCK_TO_SECOND = f"""set -e
in_pod() {{
  pod=$(kubectl -n kube-system get pod -l app=ovn-central --field-selector "spec.nodeName=$1" -o name)
  shift
  kubectl -n kube-system exec "$pod" -- "$@"
}}
in_pod {FIRST} ovn-appctl -t ovn-northd pause
in_pod {FIRST} ovn-appctl -t ovn-northd resume
in_pod {SECOND} ovn-appctl -t ovn-northd status | grep -q active
"""
RECONNECT = f"in_pod {FIRST} ovn-appctl -t /var/run/ovn/ovnsb_db.ctl ovsdb-server/reconnect"


@pytest.mark.parametrize(
    ("commands", "shortest", "longest"),
    [
        (f"ssh {SECOND} systemctl reboot", 0, 3),
        (f"ssh {SECOND} shutdown -r now", 0, 3),
        (f"ssh {SECOND} init 6", 0, 3),
        (f"ssh {SECOND} reboot", 0, 3),
        (f"ssh {SECOND} reboot -f", 59, 63),  # The node is back after a minute.
        (f"ssh {SECOND} reboot -f; sleep 15; {RECONNECT}", 15, 25),
    ],
    ids=["systemctl", "shutdown", "init", "reboot", "forced", "forced with reconnect"],
)
def test_only_forced_reboot_of_lock_holder_stalls_sb(tmp_path, commands, shortest, longest):
    script = tmp_path / "job.sh"
    script.write_text(f"{GIVE_LOCK_TO_SECOND}{commands}\nsleep 150\n")
    result = ovnswap("rehearse", str(script), "--as-is", "--no-faults", "--kube-ovn", "v1.16.2", "-o", "json")
    report = json.loads(result.stdout)
    assert report["ends"] == "done", result.output
    assert shortest <= report["longestStallSeconds"]["sb"] <= longest

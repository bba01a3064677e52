"""Sample runbooks, and a helper that parses them into plans."""

from collections.abc import Sequence

from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.procedures import documented, guarded
from harness.procedures.plan import Plan
from harness.runbooks.command_table import ParsedLine
from harness.runbooks.formats.source_file import Heading, SourceCommand
from harness.runbooks.tracer import TraceInput, trace_commands
from tests.support.views import healthy

A, B, C, D = ("kube-ovn-control-plane", *(f"kube-ovn-control-plane{n}" for n in (2, 3, 4)))
SCRIPT = """\
#!/bin/bash
set -euo pipefail
NODE=$1   # who leaves
IP=172.18.0.5
# ids first
ID=$(kubectl ko nb status | grep "$IP" | awk '{print $1}')
kubectl ko nb kick "$ID" && sleep 5
ID=$(kubectl ko sb status | grep "$IP" | awk '{print $1}')
kubectl ko sb kick ${ID}
kubectl label node "$NODE" kube-ovn/role-
kubectl scale deployment/ovn-central --replicas 2 -n kube-system
kubectl -n kube-system set env deploy/ovn-central \\
  NODE_IPS=172.18.0.3,172.18.0.4
kubectl rollout status deployment ovn-central -n kube-system --timeout=5m
echo "now the files"
ssh root@$NODE rm -rf /etc/origin/ovn
"""


def plans() -> dict[str, tuple[ClusterView, Plan]]:
    three, dead, five = healthy(3, 1).view(), healthy(3, 1).kill(C).view(), healthy(5).view()
    return {
        "remove": (three, guarded.remove(three, B)),
        "add": (three, guarded.add(three, D)),
        "replace": (three, guarded.replace(three, A, D)),
        "replace dead": (dead, guarded.replace(dead, C, D)),
        "five": (five, guarded.remove(five, A)),
        "page": (three, documented.remove(three, C)),
    }


def trace_parts(parts: Sequence[SourceCommand | Heading], shell: bool) -> list[ParsedLine]:
    """Dry-run ``parts`` on the default cluster, and return the commands, headings and unrecognized lines."""
    spec = ClusterSpec(spares=1)
    full_text = "\n".join(part.text for part in parts)
    return trace_commands(TraceInput("runbook", full_text, parts, {}, not shell), spec, spec.node_names()[2], dry=True)[
        0
    ]

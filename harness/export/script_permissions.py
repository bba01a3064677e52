"""Derive the RBAC permissions that an exported script checks before its first change.

A permission is written as ``VERB:RESOURCE``. The suffix ``@cluster`` marks one that is not limited to Kube-OVN's
namespace. Writing the Lease is not required, because the script only warns if it cannot record its progress.
"""

from __future__ import annotations

import re

_ALWAYS = "list:pods get:pods create:pods/exec get:deployments.apps get:leases.coordination.k8s.io"
_PERMISSIONS_BY_COMMAND = {
    r"get node": "list:nodes@cluster",
    r"(?:label|cordon|drain)": "get:nodes@cluster patch:nodes@cluster",
    r"delete node": "delete:nodes@cluster",
    r"drain": "list:pods@cluster create:pods/eviction@cluster",
    r"annotate pod": "patch:pods",
    r"delete pod": "delete:pods",
    r"(?:wait|delete pod)": "watch:pods",
    r"scale": "patch:deployments.apps/scale",
    r"(?:patch|set env|rollout (?:pause|resume|restart)) deployment": "patch:deployments.apps",
    r"(?:set env|rollout restart) daemonset": "get:daemonsets.apps patch:daemonsets.apps",
    r"get deployment,daemonset": "list:deployments.apps list:daemonsets.apps",
    r"rollout status deployment": "list:deployments.apps watch:deployments.apps",
    r'rollout status "?daemonset': "list:daemonsets.apps watch:daemonsets.apps",
}


def find_permissions(code: str) -> list[str]:
    """Return the permissions that the kubectl commands in the shell ``code`` need."""
    code = re.sub(r"(?m)^ *#.*\n", "", code)
    needed = _ALWAYS.split()
    for command, permissions in _PERMISSIONS_BY_COMMAND.items():
        if re.search(rf"\b(?:kubectl|k) {command}\b", code):
            needed += permissions.split()
    return [*dict.fromkeys(needed)]

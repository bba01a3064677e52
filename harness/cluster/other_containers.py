"""The address variables in the containers of a pod template that do not use them.

Since kubectl 1.22, ``kubectl set env`` without ``-c`` also sets a variable in each init container. The Kube-OVN
documentation and the exports of ovnswap before 0.8.0 use that form. The copy has no effect on the servers, but a
rollout replaces every pod in which it differs from the template.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

ADDRESS_VARIABLES = ("NODE_IPS", "OVN_DB_IPS")

OtherAddresses = Mapping[str, Mapping[str, str]]
"""The address variables of each container and init container except the main one, by the container's name."""


def read_other_addresses(pod_spec: Mapping[str, Any], main: str) -> OtherAddresses:
    """Return the address variables of the containers in ``pod_spec`` that are not named ``main``."""
    return {
        container["name"]: {
            variable["name"]: variable.get("value", "")
            for variable in container.get("env") or ()
            if variable["name"] in ADDRESS_VARIABLES
        }
        for container in (*(pod_spec.get("initContainers") or ()), *pod_spec["containers"])
        if container["name"] != main
    }


def have_same_addresses(pod: OtherAddresses | None, template: OtherAddresses | None) -> bool:
    """Check whether a pod has its template's addresses. Containers that a webhook has added to the pod are ignored."""
    if pod is None or template is None:
        return True
    return all(pod.get(name, {}) == variables for name, variables in template.items())


def with_variable(containers: OtherAddresses | None, variable: str, value: str) -> OtherAddresses | None:
    """Return the result of setting ``variable`` in each of the ``containers``."""
    if containers is None or variable not in ADDRESS_VARIABLES:
        return containers
    return {name: {**variables, variable: value} for name, variables in containers.items()}

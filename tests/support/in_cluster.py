"""Loads the manifests in ``examples/in-cluster``, and derives the command line and environment of their pods."""

from collections.abc import Mapping
from itertools import product
from string import Template
from typing import Any

import yaml

from harness.errors import ExitCode
from tests.support.paths import ROOT

Object = dict[str, Any]
Grant = tuple[str, str, str]
"""A verb, a resource and an API group."""

EXAMPLES = ROOT / "examples" / "in-cluster"
FILES = {"backup": ("backup.yaml",), "status": ("status.yaml",), "replace": ("replace-rbac.yaml", "replace.yaml")}
"""The files of each workload, in the order in which they are applied."""

NAMESPACE = "kube-system"
VARIABLES = {
    "IMAGE": "ovnswap:test",
    "JOB_NAME": "ovnswap-replace",
    "OLD_NODE": "kube-ovn-control-plane2",
    "NEW_NODE": "kube-ovn-control-plane4",
}


def render(workload: str, **variables: str) -> str:
    """Return the workload's manifests after substituting the variables, as envsubst does."""
    text = "---\n".join((EXAMPLES / name).read_text(encoding="utf-8") for name in FILES[workload])
    return Template(text).substitute(VARIABLES | variables)


def load(workload: str, **variables: str) -> list[Object]:
    """Return the workload's objects. The last one is its Job or CronJob."""
    return list(yaml.safe_load_all(render(workload, **variables)))


def job_spec(workload: str) -> Object:
    spec = load(workload)[-1]["spec"]
    return spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec


def pod_spec(workload: str) -> Object:
    return job_spec(workload)["template"]["spec"]


def grants(workload: str) -> set[Grant]:
    """Return every permission in the workload's roles."""
    rules = [rule for item in load(workload) for rule in item.get("rules", ())]
    return {grant for rule in rules for grant in product(rule["verbs"], rule["resources"], rule["apiGroups"])}


def settings(uid: str, host: str, port: int) -> dict[str, str]:
    """Return the data of the ConfigMap ``ovnswap``, which the user creates."""
    return {"cluster-uid": uid, "api-server-host": host, "api-server-port": str(port)}


def command(workload: str, config: Mapping[str, str], node: str, root: str) -> tuple[list[str], dict[str, str]]:
    """Return the arguments and environment of the workload's container on ``node``, with its volumes under ``root``."""
    (container,) = pod_spec(workload)["containers"]
    environment = {}
    for variable in container["env"]:
        match variable:
            case {"value": value}:
                environment[variable["name"]] = root + value if value.startswith("/") else value
            case {"valueFrom": {"configMapKeyRef": {"name": "ovnswap", "key": key}}}:
                environment[variable["name"]] = config[key]
            case _:
                assert variable["valueFrom"] == {"fieldRef": {"fieldPath": "spec.nodeName"}}
                environment[variable["name"]] = node
    return [argument.replace("=/", f"={root}/") for argument in container["args"]], environment


FINAL_EXIT_CODES = (ExitCode.FAILED, ExitCode.USAGE, ExitCode.REFUSED, ExitCode.STOPPED_SAFE)
"""The exit codes after which a supervisor must not retry.

A retry would hide a failed final check, repeat an invalid or refused request, or override a requested stop.
"""

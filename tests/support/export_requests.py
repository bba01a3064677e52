"""Derive the API requests of an export from its kubectl commands, and compare them with ``ci/rbac.yaml``.

This shares no code with the list of permissions that ``plan.sh`` checks.
"""

import re

import yaml

from tests.support.paths import ROOT

EXPORT_ONLY_PERMISSIONS = (
    ("watch", "pods", ""),
    ("watch", "deployments", "apps"),
    ("watch", "daemonsets", "apps"),
    ("patch", "deployments/scale", "apps"),
    ("patch", "leases", "coordination.k8s.io"),
)
"""The verb, resource and group of each permission in the role ovnswap-operate that ``apply`` does not need."""
_RESOURCES = {
    **{kind: f"{kind}s" for kind in ("pod", "node", "namespace")},
    **{kind: f"{kind}s.apps" for kind in ("deployment", "daemonset")},
    "lease": "leases.coordination.k8s.io",
}
_VERBS = {
    "annotate": "get patch",
    "label": "get patch",
    "patch": "get patch",
    "set env": "get patch",
    "rollout pause": "get patch",
    "rollout resume": "get patch",
    "rollout restart": "get patch",
    "rollout status": "get list watch",
    "wait": "list watch",
    "delete": "delete list",
    "describe": "get",
}
_EXEC = ("get pods", "create pods/exec", "get pods/exec")
_FIXED_REQUESTS = {
    **dict.fromkeys(("version", "config", "auth"), ()),
    "exec": _EXEC,
    "cp": _EXEC,
    "ko": ("list pods", *_EXEC),
    "logs": ("get pods/log",),
    "scale": ("get deployments.apps", "patch deployments.apps/scale"),
    "create": ("create leases.coordination.k8s.io",),
    "uncordon": ("get nodes", "patch nodes"),
    "drain": ("patch nodes", "list pods", "get daemonsets.apps", "create pods/eviction"),
}
_COMMAND = re.compile(
    r"""(?:^|[;|&({!`'"]|\b(?:do|then|else|if|until|while|pinned|step \d+ '[^']*'|--)) *(?:kubectl|k) """
    r"""(?:-n \S+ )?((?:set|rollout) \w+|[a-z]+)\b((?: [^\s;|&)]+)*)""",
    re.MULTILINE,
)
_MESSAGES = re.compile(r"(?m)^ *#.*\n|'kubectl (?:failed|exec failed)[^']*'")


def find_requests(code: str) -> set[str]:
    """Return each ``VERB RESOURCE`` that the shell ``code`` needs. Raise KeyError for an unknown kubectl command."""
    requests: set[str] = set()
    for verb, rest in _COMMAND.findall(_MESSAGES.sub("", re.sub(r"\\\n *", "", code))):
        if verb in _FIXED_REQUESTS:
            requests.update(_FIXED_REQUESTS[verb])
            continue
        target, *more = (word.strip("\"'") for word in re.sub(r" --overwrite| -n \S+", "", rest).split())
        kinds, _, name = target.partition("/")
        for kind in ("deployment", "daemonset") if kinds == "$1" else kinds.split(","):
            is_named = bool(name) or kinds == "$1" or any(not word.startswith("-") for word in more[:1])
            verbs = ["get" if is_named else "list"] if verb == "get" else _VERBS[verb].split()
            requests.update(f"{each} {_RESOURCES[kind]}" for each in verbs)
            if (verb, kind) == ("delete", "pod"):
                requests.add("watch pods")  # kubectl waits for the deletion.
    return requests


def list_granted(*roles: str) -> set[str]:
    """Return each ``VERB RESOURCE`` that the shipped ``roles`` allow."""
    granted = set()
    for item in yaml.safe_load_all((ROOT / "ci" / "rbac.yaml").read_text(encoding="utf-8")):
        for rule in item.get("rules", ()) if item["metadata"]["name"] in roles else ():
            for resource in rule["resources"]:
                name, slash, subresource = resource.partition("/")
                full_name = ".".join(filter(None, (name, *rule["apiGroups"]))) + slash + subresource
                granted.update(f"{verb} {full_name}" for verb in rule["verbs"])
    return granted

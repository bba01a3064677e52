"""Detect workloads that can act on their node.

The lab never runs a pod's command. A Job that reboots its node would therefore succeed without any effect, so the lab
reports such a workload as an unsupported change. Exemptions depend on the command, because any pod can have any label.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from enum import Enum, auto

from fake_kube.objects import Object
from harness.util.tagged_text import tag

_POD_SPEC_PATHS = {
    "Pod": ("spec",),
    "CronJob": ("spec", "jobTemplate", "spec", "template", "spec"),
    **dict.fromkeys(
        ("DaemonSet", "Deployment", "Job", "ReplicaSet", "ReplicationController", "StatefulSet"),
        ("spec", "template", "spec"),
    ),
}
_HARMLESS_CAPABILITIES = frozenset(
    (
        *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "IPC_LOCK", "KILL", "MKNOD", "NET_BIND_SERVICE"),
        *("NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT", "SYS_NICE", "SYS_RESOURCE"),
    )
)
"""The default capabilities of container runtimes, and those that only raise a container's own limits."""
_SOCKET_PATH = re.compile(r"/|/var|(?:/var)?/run(?:/.*)?|.*\.sock(?:et)?")
"""A host path that may contain a socket, such as that of containerd or D-Bus. A read-only mount does not block it."""

_SHELLS = ("sh", "ash", "bash", "dash")
_BASE_IMAGES = ("alpine", "busybox", "debian", "netshoot", "pause", "ubuntu")
"""Images whose default command is a shell or only waits. The entrypoint of any other image is unknown."""
_IDLE_STATEMENT = re.compile(
    r"(?:(?:while|do|exec) )*(?:(?:/usr)?/bin/)?"
    r"(?:(?:sleep|tail|ping|echo|exit)(?: .*)?|true|:|cat|wait|done|/?pause|trap (?::|'exit(?: 0)?')(?: \w+)+)"
)
_KUBE_OVN_STATEMENT = re.compile(
    r"/kube-ovn/(?:start[\w-]*\.sh|install-cni\.sh|[\w-]*healthcheck(?:\.sh)?|kube-ovn-pinger)(?: .*)?"
    r"|chown -R \w+: .*|chmod \+t /usr/local/sbin|iptables -V|ln -sf \S+ /usr/local/sbin/\w+"
)
"""The commands of Kube-OVN's own containers and probes, and those of its init container ``hostpath-init``."""


class SkippedWorkload(Enum):
    """The tag of the message about a workload that the lab does not simulate."""

    ACTS_ON_NODE = auto()


def describe_node_access(item: Object, previous: Object | None = None) -> str:
    """Return why the object ``item`` cannot be simulated, or "" if it runs no unknown command with access to a node.

    If ``item`` replaces the object ``previous``, ignore the commands that already had that access.
    """
    known = [*_find_node_commands(previous)] if previous is not None else []
    for container, access, command in _find_node_commands(item):
        if (container, access, command) not in known:
            return tag(
                f"{item['kind'].lower()}/{item['metadata']['name']} can act on its node (container {container} "
                f"{access}), but the lab does not run pod commands; to test the command, run it with ssh",
                SkippedWorkload.ACTS_ON_NODE,
            )
    return ""


def _find_node_commands(item: Object) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the container's name, its access to the node, and the command, for each command that is not exempt."""
    if item["kind"] not in _POD_SPEC_PATHS:
        return
    pod = item
    for key in _POD_SPEC_PATHS[item["kind"]]:
        pod = pod.get(key) or {}
    may_be_kube_ovn = item["kind"] in ("DaemonSet", "Deployment")
    for key in ("initContainers", "containers", "ephemeralContainers"):
        for container in pod.get(key) or ():
            access = _describe_access(pod, container)
            for command in _list_commands(container) if access else ():
                if not _is_exempt(command, may_be_kube_ovn=may_be_kube_ovn):
                    yield container.get("name", ""), access, command


def _describe_access(pod: Object, container: Object) -> str:
    """Describe a setting that lets ``container`` act on its node, or return "" if it has none."""
    context = container.get("securityContext") or {}
    if context.get("privileged"):
        return "is privileged"
    if pod.get("hostPID"):
        return "uses hostPID"
    for added in (context.get("capabilities") or {}).get("add") or ():
        capability = added.upper().removeprefix("CAP_")
        is_confined = capability == "NET_ADMIN" and not pod.get("hostNetwork")
        if capability not in _HARMLESS_CAPABILITIES and not is_confined:
            return f"adds the capability {capability}"
    paths = {volume.get("name"): volume["hostPath"] for volume in pod.get("volumes") or () if volume.get("hostPath")}
    for mount in container.get("volumeMounts") or ():
        if (source := paths.get(mount.get("name"))) is None:
            continue
        path = posixpath.normpath(posixpath.join(source.get("path") or "/", mount.get("subPath") or ""))
        if not mount.get("readOnly") or source.get("type") == "Socket" or _SOCKET_PATH.fullmatch(path):
            return f"mounts the hostPath {path}"
    return ""


def _list_commands(container: Object) -> Iterator[list[str]]:
    """Yield the main command of ``container``, followed by those of its probes and lifecycle hooks."""
    command = [*(container.get("command") or ()), *(container.get("args") or ())]
    image = re.split(r"[:@]", posixpath.basename(container.get("image") or ""))[0]
    if command or image not in _BASE_IMAGES:
        yield command
    probes = (container.get(name) for name in ("livenessProbe", "readinessProbe", "startupProbe"))
    for handler in (*probes, *(container.get("lifecycle") or {}).values()):
        if isinstance(handler, dict) and handler.get("exec"):
            yield [*(handler["exec"].get("command") or ())]


def _is_exempt(command: Sequence[str], *, may_be_kube_ovn: bool) -> bool:
    """Return whether ``command`` only idles, runs ``ovnswap status``, or belongs to Kube-OVN."""
    if not command:
        return False  # The image's entrypoint is unknown.
    arguments = command[1:] if posixpath.basename(command[0]) == "ovnswap" else command
    if "status" in arguments[:1] and "--backend=kube" in arguments:
        return True  # The entrypoint of ovnswap's image is ovnswap, so its manifests have only arguments.
    for statement in _split_statements(command):
        is_kube_ovn = may_be_kube_ovn and _KUBE_OVN_STATEMENT.fullmatch(statement)
        if not (is_kube_ovn or _IDLE_STATEMENT.fullmatch(statement)):
            return False
    return True


def _split_statements(command: Sequence[str]) -> list[str]:
    """Return the statements that ``command`` runs.

    A shell without a script has none. It could get commands through ``kubectl attach``, which the lab rejects.
    """
    if posixpath.basename(command[0]) not in _SHELLS:
        return [" ".join(command)]
    script = " ".join(word for word in command[1:] if not re.fullmatch(r"-[-a-z]*", word))
    # Also split at redirections and substitutions, so that `echo b >/proc/sysrq-trigger` does not count as idle.
    parts = re.split(r"[;&|\n<>`(]", re.sub(r"\d?> ?(?:/dev/null|&\d)(?![^\s;&|])", "", script))
    return [" ".join(part.split()) for part in parts if part.strip()]

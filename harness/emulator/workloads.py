"""Detect the workloads that the lab cannot simulate: other versions, other applications and unknown commands.

The lab never runs a pod's command, and a pod needs no privilege to reach the API server or the databases. A Job that
deletes every member would succeed without any effect, so the lab reports each command that is not known to be harmless.
"""

import posixpath
import re
from collections.abc import Callable, Iterator, Sequence

from fake_kube.cluster import Cluster
from fake_kube.objects import Object
from fake_kube.store import WatchEvent
from harness.cluster import CENTRAL
from harness.cluster.names import CONTROLLER, get_chart_container
from harness.shell.cmdline.effects import describe_version_change, find_other_workloads

_WORKLOAD_KINDS = ("Deployment", "DaemonSet")

_POD_SPEC_PATHS = {
    "Pod": ("spec",),
    "CronJob": ("spec", "jobTemplate", "spec", "template", "spec"),
    **dict.fromkeys(
        ("DaemonSet", "Deployment", "Job", "ReplicaSet", "ReplicationController", "StatefulSet"),
        ("spec", "template", "spec"),
    ),
}
_SHELLS = ("sh", "ash", "bash", "dash")
_BASE_IMAGES = ("alpine", "busybox", "debian", "kube-ovn", "netshoot", "nginx", "pause", "ubuntu")
"""Images that run their arguments as a command, and only wait without any. Any other entrypoint is unknown."""
_IDLE_STATEMENT = re.compile(
    r"(?:(?:while|do|exec) )*(?:(?:/usr)?/bin/)?"
    r"(?:(?:sleep|tail|ping|echo|exit)(?: .*)?|true|:|cat|wait|done|/?pause|trap (?::|'exit(?: 0)?')(?: \w+)+)"
)
_KUBE_OVN_WORKLOAD = re.compile(rf"{CENTRAL}|(?:ovs-ovn|kube-ovn|ovn-ic)(?:-.*)?")
_KUBE_OVN_STATEMENT = re.compile(
    r"/kube-ovn/(?:start[\w-]*\.sh|install-cni\.sh|[\w-]*healthcheck(?:\.sh)?|kube-ovn-[a-z]+)(?: .*)?"
    r"|chown -R \w+: .*|chmod \+t /usr/local/sbin|iptables -V|ln -sf \S+ /usr/local/sbin/\w+"
)
"""The commands of Kube-OVN's own containers and probes, and those of its init container ``hostpath-init``."""


def watch_image_changes(kube: Cluster, report: Callable[[str], None]) -> None:
    """Call ``report`` with a description whenever a client gives a Kube-OVN workload or pod another image.

    Watching the store covers every command and client library, and also a workload that is deleted and created again.
    Call this before the first client connects, while the cluster has only Kube-OVN's workloads.
    """
    workloads = [item for kind in _WORKLOAD_KINDS for item in kube.store.list(kind, kube.namespace)]
    installed = {item["metadata"]["name"]: _list_images(item) for item in workloads}
    installed_images = {image for images in installed.values() for image in images}

    def check(event: WatchEvent) -> None:
        item, before = event.item, event.before
        if event.kind == "DELETED" or item["kind"] not in (*_WORKLOAD_KINDS, "Pod"):
            return
        name = item["metadata"]["name"]
        if item["kind"] == "Pod":
            # A new pod has the image of its workload, whose change is already reported.
            if before is None or not installed_images.intersection(_list_images(before)):
                return
        elif name not in installed or item["metadata"].get("namespace") != kube.namespace:
            return
        known_images = _list_images(before) if before is not None else installed[name]
        for image in _list_images(item):
            if image not in known_images:
                report(describe_version_change(f"the image of {item['kind'].lower()}/{name}", image))

    kube.store.watchers.append(check)


def _list_images(item: Object) -> list[str]:
    pod = item["spec"] if item["kind"] == "Pod" else item["spec"]["template"]["spec"]
    return [container.get("image", "") for key in ("containers", "initContainers") for container in pod.get(key) or ()]


def targets_absent_application(kube: Cluster, arguments: Sequence[str]) -> bool:
    """Return whether a kubectl command is for another application, which exists in a real cluster but not in the lab.

    The caller lets such a command succeed, because NotFound would stop a correct script. A workload that the script
    has created exists in the lab, so its commands run normally.
    """
    targets = find_other_workloads(arguments)
    if targets is None:
        return False
    existing = set(kube.nodes)  # A script that passes a node's name instead of a pod's must still fail.
    for kind in (*_WORKLOAD_KINDS, "StatefulSet", "Pod"):
        for item in kube.store.list(kind, targets.namespace) if kind in kube.store.resources else ():
            existing |= {item["metadata"]["name"], *(item["metadata"].get("labels") or {}).values()}
    return existing.isdisjoint(targets.names)


def describe_unknown_command(item: Object, previous: Object | None = None) -> str:
    """Return why the object ``item`` cannot be simulated, or "" if all of its commands are harmless.

    If ``item`` replaces the object ``previous``, ignore the commands that were already there.
    """
    known = [*_find_unknown_commands(previous)] if previous is not None else []
    for container, command in _find_unknown_commands(item):
        if (container, command) not in known:
            return (
                f"{item['kind'].lower()}/{item['metadata']['name']} may change the cluster, but the lab does not run "
                f"pod commands (container {container}: {command[:80]}); to test the command, run it directly"
            )
    return ""


def _find_unknown_commands(item: Object) -> Iterator[tuple[str, str]]:
    """Yield the container's name and a description of the command, for each command that may not be harmless."""
    if item["kind"] not in _POD_SPEC_PATHS:
        return
    pod = item
    for key in _POD_SPEC_PATHS[item["kind"]]:
        pod = pod.get(key) or {}
    name = item["metadata"]["name"]
    is_kube_ovn = item["kind"] in ("DaemonSet", "Deployment") and _KUBE_OVN_WORKLOAD.fullmatch(name) is not None
    is_simulated = is_kube_ovn and name in (CENTRAL, CONTROLLER, "ovs-ovn")
    for key in ("initContainers", "containers", "ephemeralContainers"):
        for container in pod.get(key) or ():
            container_name = container.get("name", "")
            command = [*(container.get("command") or ()), *(container.get("args") or ())]
            if is_simulated and container_name == get_chart_container(name) and command:
                # The lab keeps simulating Kube-OVN's program, so an idle command in its place is not harmless.
                has_start_script = any(map(_KUBE_OVN_STATEMENT.fullmatch, _split_statements(command)))
                is_harmless = has_start_script and _is_harmless(command, is_kube_ovn=True)
            else:
                is_harmless = _has_harmless_main_command(container, command, is_kube_ovn=is_kube_ovn)
            if not is_harmless:
                yield container_name, " ".join(command) or f"the entrypoint of {container['image']}"
            for handler in _list_handler_commands(container):
                if not _is_harmless(handler, is_kube_ovn=is_kube_ovn):
                    yield container_name, " ".join(handler)


def _has_harmless_main_command(container: Object, command: Sequence[str], *, is_kube_ovn: bool) -> bool:
    """Check ``command``, which consists of the container's command and arguments, together with its entrypoint."""
    image = re.split(r"[:@]", posixpath.basename(container.get("image") or ""))[0]
    if not command:
        return not image or image in _BASE_IMAGES  # Only a patch for an existing container has no image.
    # The entrypoint of ovnswap's image is ovnswap, so its manifests have only arguments. The image can have any name.
    arguments = command[1:] if posixpath.basename(command[0]) == "ovnswap" else command
    if arguments[:1] in (["status"], ["backup"]) and "--context=in-cluster" in arguments:
        return True
    is_entrypoint_known = bool(container.get("command")) or image in _BASE_IMAGES or is_kube_ovn
    return is_entrypoint_known and _is_harmless(command, is_kube_ovn=is_kube_ovn)


def _list_handler_commands(container: Object) -> Iterator[list[str]]:
    """Yield the commands of the probes and lifecycle hooks of ``container``."""
    probes = (container.get(name) for name in ("livenessProbe", "readinessProbe", "startupProbe"))
    for handler in (*probes, *(container.get("lifecycle") or {}).values()):
        if isinstance(handler, dict) and (command := (handler.get("exec") or {}).get("command")):
            yield [*command]


def _is_harmless(command: Sequence[str], *, is_kube_ovn: bool) -> bool:
    """Return whether ``command`` only idles. A workload of Kube-OVN may also run its own commands."""
    return all(
        _IDLE_STATEMENT.fullmatch(statement) or (is_kube_ovn and _KUBE_OVN_STATEMENT.fullmatch(statement))
        for statement in _split_statements(command)
    )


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

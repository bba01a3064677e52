"""Emulate the system tools on a lab node.

``systemctl`` and ``crictl`` restart the node, its kubelet and its containers. ``ip`` lets a script verify that it runs
on the correct node.
"""

import re
from functools import partial

from fake_kube.objects import uid
from harness.cluster.faults import Fault, FaultKind
from harness.emulator.nodes.power import NodePower, decline, power_programs
from harness.emulator.protocols import LabCluster
from harness.shell.interpreter import ProgramCall, ShellProgram
from harness.shell.options import parse_options

_IGNORED_SYSTEMCTL_OPTIONS = (
    "f|force i|ignore-inhibitors check-inhibitors= message= l|full system no-ask-password no-block no-pager no-wall"
)
_SYSTEMCTL_FORMS = "reboot, poweroff, daemon-reload, stop|start|restart|is-active kubelet and restart containerd"
_INACTIVE_EXIT_CODE = 3
_CRICTL_CONNECTION_OPTIONS = "r|runtime-endpoint= i|image-endpoint= c|config= t|timeout="
_CRICTL_FORMS = "ps [-q] [--name NAME], stop ID and rm [-f] ID"
_NAME_FILTER = re.compile(r"\^?[\w.|-]*\$?")
"""The regular expressions for ``crictl ps --name`` that mean the same in Go and in Python."""


def system_programs(cluster: LabCluster, node: str, power: NodePower | None = None) -> dict[str, ShellProgram]:
    """Return the system tools of ``node``, by name. Pass ``power`` to share pending shutdowns between shells."""
    power = power or NodePower(cluster)
    address = next(machine.address for machine in cluster.machines if machine.name == node)
    return {
        "systemctl": partial(_run_systemctl, cluster, power, node),
        "crictl": partial(_run_crictl, cluster, node),
        "ip": partial(_run_ip_command, address),
        **power_programs(power, node),
    }


async def _run_systemctl(cluster: LabCluster, power: NodePower, node: str, call: ProgramCall) -> int:
    options, operands = parse_options("systemctl", call.words, "now q|quiet", ignored=_IGNORED_SYSTEMCTL_OPTIONS)
    match [word.removesuffix(".service") for word in operands]:
        case ["reboot" | "poweroff" | "halt" as verb]:
            power.stop(node, reboots=verb == "reboot")
        case ["daemon-reload"] | ["restart", "containerd" | "crio"]:
            pass  # Containers keep running (KillMode=process in containerd.service).
        case ["stop" | "start" | "restart" as verb, "kubelet"]:
            _control_kubelet(cluster, node, verb)
        case ["disable" | "enable" as verb, "kubelet"] if "now" in options:
            _control_kubelet(cluster, node, "stop" if verb == "disable" else "start")
        case ["is-active", "kubelet"]:
            is_stopped = cluster.kube.is_kubelet_stopped(node)
            if "q" not in options:
                call.write("inactive\n" if is_stopped else "active\n")
            return _INACTIVE_EXIT_CODE if is_stopped else 0
        case _:
            raise decline("systemctl", call, _SYSTEMCTL_FORMS)
    return 0


def _control_kubelet(cluster: LabCluster, node: str, verb: str) -> None:
    if verb == "stop":
        cluster.inject(Fault(FaultKind.KUBELET_STOP, (node,)))
    elif cluster.kube.is_kubelet_stopped(node):
        cluster.inject(Fault(FaultKind.KUBELET_START, (node,)))
    elif verb == "restart":
        with cluster.guard():
            cluster.kube.restart_kubelet(node)


async def _run_crictl(cluster: LabCluster, node: str, call: ProgramCall) -> int:
    """List or stop containers. Stopping affects only ovn-central containers, which the kubelet then restarts."""
    _, command = parse_options("crictl", call.words, ignored=_CRICTL_CONNECTION_OPTIONS, stop_at_operand=True)
    match command:
        case ["ps", *words]:
            return _list_containers(cluster, node, call, words)
        case ["stop", *words]:
            _, ids = parse_options("crictl stop", words, ignored="t|timeout=")
            can_stop = True
        case ["rm", *words]:
            options, ids = parse_options("crictl rm", words, "f|force")
            can_stop = "f" in options
        case _:
            raise decline("crictl", call, _CRICTL_FORMS)
    if not ids or not all(ids):
        raise decline("crictl", call, _CRICTL_FORMS)
    with cluster.guard():
        for container_id, pod in _find_running_pods(cluster, node).items():
            if not container_id.startswith(tuple(ids)):  # The runtime accepts a prefix of an ID.
                continue
            if not can_stop:
                return call.fail(f'container "{container_id}" is running, please stop it first')
            container = cluster.machines.containers.get(pod)
            if container is not None and not container.has_exited:
                container.crash()
    return 0


def _list_containers(cluster: LabCluster, node: str, call: ProgramCall, words: list[str]) -> int:
    # The lab keeps no exited containers, so --all lists the same ones.
    options, operands = parse_options("crictl ps", words, "q|quiet name= s|state=", ignored="a|all")
    name_filter = options.get("name", "")
    if operands or options.get("s", "running").lower() != "running" or not _NAME_FILTER.fullmatch(name_filter):
        raise decline("crictl", call, _CRICTL_FORMS)
    lines = [] if "q" in options else ["CONTAINER      STATE    NAME"]
    with cluster.guard():
        for container_id, pod in _find_running_pods(cluster, node).items():
            name = str(cluster.kube.pods[pod].item["spec"]["containers"][0]["name"])
            if re.search(name_filter, name):
                lines.append(container_id if "q" in options else f"{container_id}  Running  {name}")
    call.write_lines(lines)
    return 0


def _find_running_pods(cluster: LabCluster, node: str) -> dict[str, str]:
    """Return the names of the running pods on ``node``, by the ID of their container."""
    running = (pod.name for pod in cluster.kube.pods.values() if pod.node == node and pod.running)
    return {uid("container", name).replace("-", "")[:13]: name for name in running}


async def _run_ip_command(address: str, call: ProgramCall) -> int:
    _, operands = parse_options("ip", call.words)
    match operands:
        case ["a" | "addr" | "address", "show"]:
            is_selected = True
        case ["a" | "addr" | "address", "show", "to", requested_address] if "/" not in requested_address:
            is_selected = requested_address == address
        case _:
            raise decline("ip", call, "ip addr show [to ADDRESS]")
    if is_selected:
        call.write(f"2: eth0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500\n    inet {address}/24 scope global eth0\n")
    return 0

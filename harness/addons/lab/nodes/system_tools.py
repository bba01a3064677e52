"""Emulate the system tools on a lab node.

``systemctl`` and ``crictl`` restart the node, its kubelet and its containers. ``ip`` lets a script verify that it runs
on the correct node.
"""

from __future__ import annotations

import re
import shlex
from functools import partial

from fake_kube.objects import uid
from harness.addons.lab.protocols import LabCluster
from harness.addons.lab.shell.coreutils import split_options
from harness.addons.lab.shell.interpreter import ProgramCall, ShellProgram, Unknown
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault

REBOOT_DURATION = 60.0
"""The downtime of a rebooting machine, in simulated seconds."""


def system_programs(cluster: LabCluster, node: str) -> dict[str, ShellProgram]:
    """Return the system tools of ``node``, by name."""
    kube = cluster.kube

    async def systemctl(call: ProgramCall) -> int:
        options, args = split_options(call.words)
        verb, units = (args or [""])[0], [word.removesuffix(".service") for word in args[1:]]
        verb = {"disable": "stop", "enable": "start"}.get(verb, verb) if "now" in options else verb
        if verb in ("reboot", "poweroff", "halt"):
            return power(back=verb == "reboot")
        if verb == "daemon-reload" or (verb == "restart" and units in (["containerd"], ["crio"])):
            return 0  # Containers keep running (KillMode=process in containerd.service).
        if units != ["kubelet"] or verb not in ("stop", "start", "restart"):
            raise Unknown(
                f"systemctl {' '.join(call.words)}: not supported by the lab (try reboot, or stop|start kubelet)"
            )
        if verb == "stop":
            cluster.inject(Fault(FaultKind.KUBELET_STOP, (node,)))
        elif kube.is_kubelet_stopped(node):
            cluster.inject(Fault(FaultKind.KUBELET_START, (node,)))
        elif verb == "restart":
            with cluster.guard():
                kube.restart_kubelet(node)
        return 0

    def power(*, back: bool) -> int:
        """Power off the machine immediately. If ``back`` is set, power it on after :data:`REBOOT_DURATION` seconds."""
        if back:
            cluster.arm(FaultPlan((TimedFault(REBOOT_DURATION, Fault(FaultKind.NODE_UP, (node,))),)))
        cluster.inject(Fault(FaultKind.NODE_DOWN, (node,)))
        return 0

    async def reboot(call: ProgramCall) -> int:
        return power(back=call.name == "reboot" or bool({"-r", "6"}.intersection(call.words)))

    async def crictl(call: ProgramCall) -> int:
        """List or stop containers. Stopping affects only ovn-central containers, which the kubelet then restarts."""
        options, args = split_options(shlex.split(re.sub(r"(--\w+) (?=\w)", r"\1=", shlex.join(call.words))), "o")
        verb, ids = (args or [""])[0], args[1:]
        if verb not in ("ps", "stop", "rm") or bool(ids) is (verb == "ps"):
            raise Unknown(f"crictl {' '.join(call.words)}: the lab supports only ps [--name=NAME], stop ID and rm ID")
        with cluster.guard():
            running = [pod for pod in kube.pods.values() if pod.node == node and pod.running]
            pods_by_id = {uid("container", pod.name).replace("-", "")[:13]: pod for pod in running}
            names = {
                container_id: str(pod.item["spec"]["containers"][0]["name"]) for container_id, pod in pods_by_id.items()
            }
            if verb == "ps":
                matching = {
                    container_id: name for container_id, name in names.items() if options.get("name", "") in name
                }
                lines = [*matching] if "q" in options else ["CONTAINER      STATE    NAME"]
                lines += (
                    []
                    if "q" in options
                    else [f"{container_id}  Running  {name}" for container_id, name in matching.items()]
                )
                call.write_lines(lines)
            for container_id in ids if verb == "stop" or "f" in options else ():
                container = (
                    cluster.machines.containers.get(pods_by_id[container_id].name)
                    if container_id in pods_by_id
                    else None
                )
                if container is not None and not container.has_exited:
                    container.crash()
        return 0

    address = next(machine.address for machine in cluster.machines if machine.name == node)
    power_commands = dict.fromkeys(("reboot", "shutdown", "poweroff", "halt", "init"), reboot)
    return {"systemctl": systemctl, "crictl": crictl, "ip": partial(_run_ip_command, address), **power_commands}


async def _run_ip_command(address: str, call: ProgramCall) -> int:
    if call.words[:2] not in (["addr", "show"], ["a", "show"], ["address", "show"]):
        raise Unknown(f"ip {' '.join(call.words)}: the lab supports only ip addr show [to ADDRESS]")
    if call.words[2:] in ([], ["to", address]):
        call.write(f"2: eth0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500\n    inet {address}/24 scope global eth0\n")
    return 0

"""Run the probe of the client ports in the ovn-central pods of a real cluster."""

from __future__ import annotations

from collections.abc import Mapping

from harness.cluster.client_ports.probes import PortProbe, add_missing_probes
from harness.cluster.client_ports.script import MAX_SECONDS_PER_MEMBER, PROBE_SCRIPT, parse_probe
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.pod_exec import ContainerRef


def probe_from_containers(api: ApiServerClient, containers: Mapping[str, ContainerRef | None]) -> tuple[PortProbe, ...]:
    """Probe the ports between ``containers``, with one concurrent exec in each. The keys are the nodes' addresses."""
    command = ("sh", "-c", PROBE_SCRIPT, "client-ports", *containers)
    timeout = ovsdb_commands.EXEC_OVERHEAD + MAX_SECONDS_PER_MEMBER * len(containers)
    jobs = {
        address: pod_exec.ExecJob(api, container, command, timeout)
        for address, container in containers.items()
        if container is not None
    }
    errors = dict.fromkeys(containers, "no ovn-central container is running")
    probes: list[PortProbe] = []
    for address, job in jobs.items():
        result = job.result()
        probes += filter(None, map(parse_probe, result.stdout_text.splitlines()))
        errors[address] = "the script printed no result" if result.ok else ovsdb_commands.to_reply(result).text
    return add_missing_probes(probes, errors)

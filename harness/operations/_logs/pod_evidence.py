"""Read the server logs and check the certificates of running ovn-central pods, with one exec for each pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from harness.cluster import DATABASES, Pod
from harness.cluster.logs import certificates
from harness.cluster.logs.evidence import ChainCheck

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

TIMEOUTS = (5.0, 20.0)
"""The seconds to wait in each attempt. A busy cluster needs more time, and is the one whose logs matter most."""

LOG_FILES = tuple(f"/var/log/ovn/ovsdb-server-{database}.log" for database in DATABASES)
_HEADING = "== "
_LOG_COMMANDS = {file: f"tail -n 1000 {file} 2>/dev/null | grep -E '[|](WARN|ERR|EMER)[|]'" for file in LOG_FILES}
"""Commands that print the recent warnings and errors of each server. A missing file counts as empty."""
_TLS_COMMANDS = {
    "date": certificates.DATE_COMMAND,
    "chain": f"{certificates.CHAIN_COMMAND} 2>&1",
    "future chain": f"{certificates.FUTURE_CHAIN_COMMAND} 2>&1",
    "digest": certificates.DIGEST_COMMAND,
}


class PodOutput(NamedTuple):
    """The output of each command in ``pod``, by its name. ``error`` is the reason why the exec failed, or ""."""

    pod: Pod
    sections: dict[str, str]
    error: str = ""

    def parse_chains(self) -> Iterator[ChainCheck]:
        digest = certificates.parse_bundle_digest(self.sections.get("digest", ""))
        for name, is_future in (("chain", False), ("future chain", True)):
            output = self.sections.get(name, "")
            chain = certificates.parse_chain_check(output, self.pod.name, str(self.pod.node), is_future=is_future)
            if chain is not None:
                yield chain._replace(bundle=digest)


def build_script(*, uses_tls: bool) -> str:
    """Return a shell script that prints the output of each command below a heading."""
    commands = _LOG_COMMANDS | (_TLS_COMMANDS if uses_tls else {})
    return "".join(f"echo '{_HEADING}{name}'; {command}; " for name, command in commands.items()) + "true"


def split_output(output: str) -> dict[str, str]:
    """Return the parts of the output of :func:`build_script`, by their heading."""
    parts = (part.partition("\n") for part in f"\n{output}".split(f"\n{_HEADING}")[1:])
    return {name: text for name, _, text in parts}


def read_pods(executor: KubernetesExecutor, pods: Sequence[Pod], *, uses_tls: bool) -> list[PodOutput]:
    """Run the script in all ``pods`` concurrently, and once more in those where the exec has failed."""
    from harness.executors.kube.pod_exec import ContainerRef, ExecJob  # The Kubernetes client is optional.

    installation, command = executor.installation, ("sh", "-c", build_script(uses_tls=uses_tls))
    outputs: dict[str, PodOutput] = {}
    remaining = pods
    for timeout in TIMEOUTS:
        containers = (ContainerRef(installation.namespace, pod.name, installation.container) for pod in remaining)
        jobs = [ExecJob(executor.api, container, command, timeout) for container in containers]
        for pod, job in zip(remaining, jobs, strict=True):
            result = job.result()
            if result.ok:
                outputs[pod.name] = PodOutput(pod, split_output(result.stdout_text))
            else:
                outputs[pod.name] = PodOutput(pod, {}, result.text or "the exec failed")
        remaining = [output.pod for output in outputs.values() if output.error]
    return list(outputs.values())

"""Emulate ``helm upgrade`` of the Kube-OVN chart on a lab node, on behalf of the script ``programs/helm``."""

import base64
import re
from collections.abc import Iterator, Mapping, Sequence

from fake_kube.profile import kube_ovn_profile
from fake_kube.start_script import VERSION_COMPATIBILITY
from harness.cluster import CENTRAL, ClusterView, kube_objects
from harness.cluster.addresses import join_list
from harness.cluster.installers import CHART_V1, CHART_V2
from harness.cluster.workload_fields import ADDRESS_VARIABLES
from harness.emulator.helm.command import (
    POLL_SECONDS,
    FieldConflicts,
    HelmError,
    RejectedByHelm,
    Strategy,
    UnsupportedHelmInput,
    Wait,
    parse_helm_command,
)
from harness.emulator.helm.upgrade import Assumption, ChartUpgrade, read_upgrade
from harness.emulator.helm.values import SHOWN_VALUES_VARIABLE
from harness.emulator.protocols import LabCluster
from harness.procedures.steps import UpgradeChart
from harness.shell.errors import Unknown
from harness.shell.interpreter import ProgramCall, Sleep

START = "--continue=start"
WAIT, ROLL_BACK, WAIT_FOR_ROLLBACK = "--continue=wait", "--continue=rollback", "--continue=wait-for-rollback"
"""The last argument with which ``programs/helm`` requests each part of an upgrade."""
_DEPLOYED = "STATUS: deployed"
"""The line with which Helm confirms that it has stored the revision."""
_LIST = "list --all-namespaces"

_NO_FIELD_CONFLICT = Assumption("assumes that Helm 4 finds no conflict with manual changes", "no Helm 4 conflict")
_SERVER_SIDE_RELEASE = Assumption(
    "assumes that Helm 4 installed the release with server-side apply", "server-side apply"
)
_CURRENT_REVISION = Assumption("assumes that a Helm rollback restores the current members", "last Helm revision")
_STORED_REPLICA_COUNT = Assumption("assumes that the stored replicaCount matches the members", "stored replicaCount")
_NO_RESTART = Assumption(f"assumes that {VERSION_COMPATIBILITY} is empty; pass a cluster file", "no restart by Helm")


def is_read_only_request(description: str) -> bool:
    """Return whether ``description``, as in the change log, is a run of the node's ``helm`` that changes nothing."""
    if (match := re.fullmatch(r"exec in \S+: helm (.*)", description, re.DOTALL)) is None:
        return False
    try:
        return match[1] in (WAIT, WAIT_FOR_ROLLBACK, _LIST) or parse_helm_command(match[1].split()).is_read_only
    except HelmError:
        return False


class _UpgradeFailed(Exception):
    """The upgrade ends with Helm's exit code 1 and this message."""


class HelmRelease:
    """The Helm release of a lab's Kube-OVN. Like Helm, it stores the values of the last successful upgrade.

    ``assumptions`` collects what the upgrades had to assume about the real release.
    """

    def __init__(self, cluster: LabCluster, sleep: Sleep) -> None:
        self._cluster, self._sleep = cluster, sleep
        self.assumptions: tuple[Assumption, ...] = ()
        self._last_upgrade: ChartUpgrade | None = None
        # The revision that a rollback restores does not include later changes with kubectl or ovnswap.
        self._stored_addresses = cluster.spec.addresses()[: cluster.spec.members]
        self._stored_compatibility = cluster.spec.version_compatibility
        self._revision, self._status = 1, "deployed"
        self._started: tuple[ChartUpgrade, tuple[str, ...]] | None = None
        """The upgrade that is in progress, and the addresses that it has set."""

    async def run_helm(self, call: ProgramCall) -> int:
        """Run one part of an upgrade for ``programs/helm``, and print the argument for the next part, or the result.

        A command such as ``ssh NODE helm upgrade`` runs all parts. It has no files, and its input may be a terminal.
        """
        if call.words == _LIST.split():
            return call.write_lines(self._format_list())
        try:
            if call.words[-1:] == [START]:
                part = self._start(call, call.words[:-1], _unpack_files(await call.streams.read()))
            elif call.words in ([WAIT], [ROLL_BACK], [WAIT_FOR_ROLLBACK]):
                part = await self._continue(call.words[0])
            else:
                part = self._start(call, call.words, {})
                while part in (WAIT, ROLL_BACK, WAIT_FOR_ROLLBACK):
                    part = await self._continue(part)
        except _UpgradeFailed as error:
            call.streams.err(f"Error: UPGRADE FAILED: {error}\n".encode())
            return 1
        except RejectedByHelm as error:
            return call.fail(str(error))
        except UnsupportedHelmInput as error:
            raise Unknown(str(error)) from None
        return call.write_lines([part] if part else [])

    def _format_list(self) -> list[str]:
        """Return the table of ``helm list``. The lab does not record the time of a revision."""
        spec = self._cluster.spec
        version, chart = spec.versions.kube_ovn, CHART_V2 if spec.chart_v2 else CHART_V1
        fields = {
            "NAME": "kube-ovn",
            "NAMESPACE": spec.namespace,
            "REVISION": str(self._revision),
            "UPDATED": "1970-01-01 00:00:00 +0000 UTC",
            "STATUS": self._status,
            "CHART": f"{chart}-{version}",
            "APP VERSION": version.removeprefix("v"),
        }
        return ["\t".join(fields), "\t".join(fields.values())]

    def _start(self, call: ProgramCall, arguments: Sequence[str], files: Mapping[str, bytes]) -> str:
        """Rewrite the address lists, the replica count and OVN_VERSION_COMPATIBILITY. Return the next part or result.

        Any other change is recorded as unsupported.
        """
        command = parse_helm_command(arguments)
        if command.is_read_only:
            return ""
        if not command.upgrades_kube_ovn:
            raise Unknown(f"helm {' '.join(arguments)}: the lab supports only upgrades of the Kube-OVN chart")
        shown_values = files.get(f"${SHOWN_VALUES_VARIABLE}", b"").decode(errors="replace")
        upgrade = read_upgrade(command, files.get, shown_values).after(self._last_upgrade)
        view, has_tls = self._cluster.view(), self._cluster.spec.has_tls
        step = UpgradeChart(upgrade.addresses)
        addresses = step.find_addresses(view)
        change = upgrade.describe_unsimulated(view, has_tls=has_tls, installed_replicas=self._cluster.spec.members)
        if change := change or upgrade.describe_unsafe_rollback(addresses, self._stored_addresses):
            call.shell.record_unsupported(change)
        self.assumptions = tuple(dict.fromkeys((*self.assumptions, *self._list_assumptions(upgrade, view, addresses))))
        self._revision, self._status = self._revision + 1, "failed"
        step.act(self._cluster, view)
        if self._empties_compatibility(upgrade):
            self._set_compatibility("")
        if upgrade.wait.strategy is Strategy.NONE:
            self._store_revision(upgrade, addresses)
            return _DEPLOYED
        self._started = upgrade, addresses
        return WAIT

    def _list_assumptions(
        self, upgrade: ChartUpgrade, view: ClusterView, addresses: tuple[str, ...]
    ) -> Iterator[Assumption]:
        """Yield the assumptions of ``upgrade``, which is about to set ``addresses`` on the cluster ``view``."""
        spec = self._cluster.spec
        yield from upgrade.list_assumptions(has_tls=spec.has_tls)
        if upgrade.field_conflicts is FieldConflicts.OVERWRITTEN_OR_REJECTED:
            yield _SERVER_SIDE_RELEASE
        # Server-side apply reports a conflict only for a field whose value changes.
        if upgrade.field_conflicts is FieldConflicts.POSSIBLE and _changes_lists_or_replicas(view, addresses):
            yield _NO_FIELD_CONFLICT
        if upgrade.relies_on_stored_replica_count(view.versions.kube_ovn):
            yield _STORED_REPLICA_COUNT
        if self._last_upgrade is not None:
            return  # The procedure has created the last revision itself, so its content is known.
        if upgrade.wait.rolls_back:
            yield _CURRENT_REVISION
        # Only a lab that is built from a real cluster knows about TLS. Other labs leave the variable empty by default.
        is_assumed_empty = spec.has_tls is None and not spec.version_compatibility
        restarts_anyway = tuple(view.node_ips) != addresses
        if is_assumed_empty and self._empties_compatibility(upgrade) and not restarts_anyway:
            yield _NO_RESTART

    def _empties_compatibility(self, upgrade: ChartUpgrade) -> bool:
        release = self._cluster.spec.versions.kube_ovn
        # The charts lost the variable together with the start script, so later upgrades do not change it.
        return kube_ovn_profile(release).sets_version_compatibility and upgrade.empties_version_compatibility(release)

    def _set_compatibility(self, value: str) -> None:
        """Set OVN_VERSION_COMPATIBILITY in ovn-central. A new value restarts every member."""
        with self._cluster.guard():
            central = self._cluster.kube.deployments.get(CENTRAL)
            # The lab omits an empty variable, so setting it to "" again would start a rollout that Helm does not start.
            is_changed = central is not None and central.env.get(VERSION_COMPATIBILITY, "") != value
        if is_changed:
            self._cluster.set_env("deployment", CENTRAL, VERSION_COMPATIBILITY, value)

    def _store_revision(self, upgrade: ChartUpgrade, addresses: tuple[str, ...]) -> None:
        self._last_upgrade, self._stored_addresses = upgrade, addresses
        self._status = "deployed"
        if self._empties_compatibility(upgrade):
            self._stored_compatibility = ""

    async def _continue(self, part: str) -> str:
        """Run ``part`` of the upgrade that is in progress, and return the next part or the result."""
        if self._started is None:
            raise Unknown(f"helm {part}: not supported by the lab")
        upgrade, addresses = self._started
        if part == ROLL_BACK:
            UpgradeChart(self._stored_addresses).act(self._cluster, self._cluster.view())
            if self._empties_compatibility(upgrade):
                self._set_compatibility(self._stored_compatibility)
            return WAIT_FOR_ROLLBACK
        is_ready = await self._wait_until_ready(upgrade.wait)
        if part == WAIT_FOR_ROLLBACK:
            self._revision, self._status = self._revision + 1, "deployed" if is_ready else "failed"
            result = "has been rolled back" if is_ready else "its rollback has timed out too"
            raise _UpgradeFailed(f"the release timed out, and {result}")
        if is_ready:
            self._store_revision(upgrade, addresses)
            return _DEPLOYED
        if upgrade.wait.rolls_back:
            return ROLL_BACK
        raise _UpgradeFailed(f"context deadline exceeded (--timeout {upgrade.wait.timeout:g}s)")

    async def _wait_until_ready(self, wait: Wait) -> bool:
        deadline = self._cluster.now() + wait.timeout
        while not self._are_workloads_ready(wait):
            remaining = deadline - self._cluster.now()
            await self._sleep(max(0.0, min(POLL_SECONDS, remaining)))
            # Do not compare the clock with the deadline again, because rounding can leave it just short forever.
            if remaining <= POLL_SECONDS:
                return self._are_workloads_ready(wait)
        return True

    def _are_workloads_ready(self, wait: Wait) -> bool:
        """Check the workloads that have the addresses. An upgrade in the lab changes no others."""
        kube = self._cluster.kube
        with self._cluster.guard():
            for kind, workloads in (("Deployment", kube.deployments), ("DaemonSet", kube.daemonsets)):
                for workload in workloads.values():
                    if workload.env.keys().isdisjoint(ADDRESS_VARIABLES):
                        continue
                    pods = (pod for pod in kube.pods_of(workload.app) if pod.active and pod.ready)
                    updated = sum(pod.template.digest == workload.template_hash for pod in pods)
                    if not wait.is_ready(kube_objects.parse_workload(kind, workload.item, ""), updated):
                        return False
        return True


def _changes_lists_or_replicas(view: ClusterView, addresses: tuple[str, ...]) -> bool:
    """Return whether a chart with the members ``addresses`` differs from the workloads in ``view``."""
    listed = join_list(addresses)
    for workload in view.workloads:
        if any(workload.env.get(variable, listed) != listed for variable in ADDRESS_VARIABLES):
            return True
        if workload.name == CENTRAL and workload.replicas != len(addresses):
            return True
    return False


def _unpack_files(data: bytes) -> Mapping[str, bytes]:
    """Return the files that ``programs/helm`` sends. Each has a line ``:NAME``, followed by its content in Base64."""
    files: dict[str, bytes] = {}
    for section in f"\n{data.decode(errors='replace')}".split("\n:")[1:]:
        name, _, content = section.partition("\n")
        try:
            files.setdefault(name, base64.b64decode(content))
        except ValueError:
            raise Unknown("helm: the lab does not support this standard input") from None
    return files

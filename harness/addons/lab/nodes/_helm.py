"""Emulate ``helm upgrade`` of the Kube-OVN chart on a lab node, on behalf of the script ``programs/helm``."""

from __future__ import annotations

import base64
from collections.abc import Mapping

from harness.addons.cmdline._helm.charts import ChartUpgrade, read_upgrade
from harness.addons.cmdline._helm.command import parse_helm_command
from harness.addons.cmdline._helm.errors import RejectedByHelm, UnsupportedHelmInput
from harness.addons.cmdline._helm.values import SHOWN_VALUES_VARIABLE
from harness.addons.lab.protocols import LabCluster
from harness.addons.lab.shell.interpreter import ProgramCall, Unknown
from harness.procedures.steps import UpgradeChart


class HelmRelease:
    """The Helm release of a lab's Kube-OVN. Like Helm, it stores the values of the last upgrade."""

    def __init__(self, cluster: LabCluster) -> None:
        self._cluster = cluster
        self._last_upgrade: ChartUpgrade | None = None

    async def run_helm(self, call: ProgramCall) -> int:
        """Rewrite the address lists and the replica count, and record any other change as unsupported."""
        try:
            command = parse_helm_command(call.words)
            if not command.upgrades_kube_ovn:
                raise Unknown(f"helm {' '.join(call.words)}: the lab supports only upgrades of the Kube-OVN chart")
            if command.is_read_only:
                return 0
            # With `ssh NODE helm`, standard input may be a terminal, so read it only if the command needs files.
            needs_files = command.has_values_file or command.get_all("set-file")
            files = _unpack_files(await call.streams.read() if needs_files else b"")
            shown_values = files.get(f"${SHOWN_VALUES_VARIABLE}", b"").decode(errors="replace")
            upgrade = read_upgrade(command, files.get, shown_values).after(self._last_upgrade)
        except RejectedByHelm as error:
            return call.fail(str(error))
        except UnsupportedHelmInput as error:
            raise Unknown(str(error)) from None
        view = self._cluster.view()
        if change := upgrade.describe_unsimulated(view):
            call.shell.record_unsupported(change)
        self._last_upgrade = upgrade
        UpgradeChart(upgrade.addresses).act(self._cluster, view)
        return 0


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

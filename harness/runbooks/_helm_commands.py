"""Read a ``helm upgrade`` command for lint, which may not have the files that the command uses."""

from __future__ import annotations

from dataclasses import replace

from harness.emulator.helm.chart_source import CHART_FILES
from harness.emulator.helm.charts import ChartUpgrade, read_upgrade
from harness.emulator.helm.command import parse_helm_command
from harness.emulator.helm.values import SHOWN_VALUES_VARIABLE
from harness.shell.filesystem import NoFile, as_bytes
from harness.shell.interpreter import Shell


def read_traced_upgrade(arguments: list[str], shell: Shell | None) -> ChartUpgrade | None:
    """Read an upgrade of Kube-OVN that runs in ``shell``. Raise :class:`HelmError` if it cannot be read.

    Return None for another Helm command, or if the member list may be in a file that ``shell`` does not have. Only a
    run in the lab can check such a command.
    """
    command = parse_helm_command(arguments)
    if not command.upgrades_kube_ovn or command.is_read_only:
        return None
    missing = list[str]()
    chart_files = [f"{command.chart}/{name}" for name in CHART_FILES]

    def read_file(name: str) -> bytes | None:
        try:
            if shell is not None:
                return as_bytes(shell.files.read(name))
        except NoFile:
            pass
        if name in chart_files:
            return None
        missing.append(name)
        return b""

    shown_values = shell.variables.get(SHOWN_VALUES_VARIABLE, "") if shell is not None else ""
    upgrade = read_upgrade(command, read_file, shown_values)
    if not missing:
        return upgrade
    # A missing file may override the other files, but not the options or the values that the runbook shows.
    upgrade = read_upgrade(command, lambda name: read_file(name) if name in chart_files else b"", shown_values)
    return replace(upgrade, keeps_installation=True) if upgrade.addresses else None

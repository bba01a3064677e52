"""Run the gate on a controller, print its progress and save the logs of failed runs."""

from __future__ import annotations

from collections.abc import Sequence

from harness.addons.controllers import campaign
from harness.addons.controllers.single_run import Controller
from harness.addons.gate.program_result import ControllerReport
from harness.cli.output import make_directory, print_message, write_atomically


def run_controller_gate(
    controller: Controller, names: Sequence[str], settings: campaign.CampaignSettings
) -> ControllerReport:
    """Test ``controller`` with the events ``names``. Create the log directory only if a run failed."""
    result = campaign.gate_controller(controller, names, settings, print_message)
    if result.logs:
        make_directory(settings.log_directory)
    for path, output in result.logs.items():
        write_atomically(path, output)
    return result

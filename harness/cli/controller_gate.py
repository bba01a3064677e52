"""Run the gate on a controller, print its progress and save the logs of failed runs."""

from collections.abc import Sequence
from dataclasses import replace

lazy from harness.cli.output import print_message
lazy from harness.gate.controllers import campaign
lazy from harness.gate.controllers.controller import Controller
lazy from harness.gate.result import ControllerReport
lazy from harness.report.rehearsal.lab import format_uncopied, list_script_remarks, serialize_uncopied
lazy from harness.util.output_files import write_private


def run_controller_gate(
    controller: Controller, names: Sequence[str], settings: campaign.CampaignSettings
) -> ControllerReport:
    """Test ``controller`` with the events ``names``. Create the log directory only if a run failed."""
    result = campaign.gate_controller(controller, names, settings, print_message)
    for path, output in result.logs.items():
        try:
            write_private(path, output)
        except OSError as error:  # The verdict matters more than its logs.
            print_message(f"note: cannot write {path}: {error.strerror}")
    caveats = (f"{remark.label}: {remark.text}" for remark in list_script_remarks([settings.spec.versions]))
    lines = (*result.lines, *format_uncopied(settings.spec), *caveats)
    return replace(result, lines=lines, data={**result.data, **serialize_uncopied(settings.spec)})

"""Decide whether a failure after a single fault is exempt from failing the gate."""

from __future__ import annotations

from harness.addons.gate._exemptions import find_single_fault_exemption
from harness.addons.gate.result import FailureMode
from harness.rehearsal.control_run import Controls


def find_exemption(failure: FailureMode, verb: str, controls: Controls | None = None) -> str:
    """Return why the shortest run of ``failure`` is exempt, or "" if it counts against the procedure.

    The result does not apply to the other runs of ``failure``, because the gate decides for each run. ``controls``
    caches the control runs, so pass the same object for all failures.
    """
    return find_single_fault_exemption(failure.shortest_run, verb, controls or Controls())

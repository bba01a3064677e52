"""The IDs of the preflight checks whose result depends on a plan's steps, and not only on the cluster."""

from __future__ import annotations

from harness.cluster.preflight import OK, Check
from harness.procedures.plan import Plan
from harness.procedures.planning.validation import QUORUM_FORECAST

SIMULATION, STALL, STEP_ADDRESS, FILES_KEPT = "SIMULATION", "STALL", "STEP-ADDRESS", "FILES-KEPT"
"""The IDs of the checks that a user's plan gets before it starts.

``STALL`` is a warning that records ``--accept-stall`` in a saved plan.
"""

_REPEATED_IDS = (QUORUM_FORECAST, SIMULATION, STALL, STEP_ADDRESS, FILES_KEPT)
"""The checks that need only the steps and the cluster, so that they can be repeated for a saved plan."""
_ORDER_DEPENDENT_IDS = ("Q-ROLL", "Q-STRICT", "FIRST", "VERSION")
"""The checks of the guarded plan whose success says nothing about other steps."""


def applies_to_other_steps(check: Check) -> bool:
    """Return whether the result of ``check`` remains valid if the steps of its plan are replaced."""
    if check.verdict == OK:
        return check.id not in (*_REPEATED_IDS, *_ORDER_DEPENDENT_IDS)
    return check.id != STALL


def find_permanent_refusals(saved_plan: Plan) -> tuple[Check, ...]:
    """Return the refusals that keep blocking a saved plan, because ovnswap cannot repeat those checks."""
    return tuple(check for check in saved_plan.refusals if check.id not in _REPEATED_IDS)

"""Format the exposures of a gate result as text and as JSON data."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from harness.gate._exposure import ClusterExposure
from harness.rehearsal.case import Case
from harness.report.rehearsal_parts.exposure_text import exposure_data, exposure_facts


def format_exposures(exposures: Sequence[ClusterExposure]) -> Iterator[tuple[str, str]]:
    """Yield the (label, text) pairs that describe each exposure."""
    for item in exposures:
        yield from exposure_facts(item.exposure, item.cost, item.variant.description)


def serialize_exposures(exposures: Sequence[ClusterExposure], replay: Callable[[Case], str]) -> list[dict[str, Any]]:
    """Return the exposures as JSON data. ``replay`` returns the replay command of a case."""
    return [
        {"cluster": str(item.variant), **(exposure_data(item.exposure, item.cost, replay) or {})} for item in exposures
    ]

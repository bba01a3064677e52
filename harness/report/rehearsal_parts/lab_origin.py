"""The information about a lab's input files that a report needs in addition to the lab's specification."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True)
class LabOrigin:
    """The age and the gaps of the files that a lab was modeled on.

    Attributes:
        collected_at: The time at which the newest cluster file was collected, or None if no file records it.
        assumptions: One sentence for each value that was assumed because the files lack it.
        is_stated: Whether ovnswap.toml supplied the lab's defaults.
    """

    collected_at: datetime | None = None
    assumptions: tuple[str, ...] = ()
    is_stated: bool = False


UNKNOWN_ORIGIN = LabOrigin()

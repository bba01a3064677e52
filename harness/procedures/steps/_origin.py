"""Find the line of the user's code that created a step, so that a failure can point to it."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

_FORWARDING_MODULES = ("dataclasses", "copy")
"""The modules that construct a step on behalf of their caller, as ``dataclasses.replace`` does."""


@dataclass(frozen=True, slots=True)
class StepOrigin:
    """The file and line that created a step. It prints as ``runbooks/ours.py:23``."""

    file: str
    line: int

    def __str__(self) -> str:
        path, directory = Path(self.file), Path.cwd()
        return f"{path.relative_to(directory) if path.is_relative_to(directory) else path}:{self.line}"


def find_origin() -> StepOrigin | None:
    """Return the line that is constructing a step, or None if it is in ovnswap. Call this from ``__post_init__``."""
    frame: FrameType | None = sys._getframe(3)  # Skip this function, __post_init__ and __init__.
    while frame is not None and frame.f_globals.get("__name__") in _FORWARDING_MODULES:
        frame = frame.f_back
    if frame is None or str(frame.f_globals.get("__name__")).partition(".")[0] == "harness":
        return None
    return StepOrigin(frame.f_code.co_filename, frame.f_lineno)

"""Templates for failure messages whose details, such as row counts, differ between runs.

A rehearsal groups failed runs by their message, without these details. Each template both formats a message and
recognizes it, so a change of wording does not affect the grouping.

A field cannot serve this purpose, because it is lost when the message is embedded in another one, such as a step's
timeout error.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from string import Formatter

_FIELD_PATTERNS = {"count": r"\d+", "seconds": r"\d+", "row": r"\w+", "details": ".*"}


@dataclass(frozen=True, slots=True)
class FailureTemplate:
    """A failure message with placeholders, and the fixed ``summary`` that replaces it when runs are grouped.

    ``template`` is a format string. Its placeholders must be keys of ``_FIELD_PATTERNS``.
    """

    template: str
    summary: str

    def format(self, **fields: object) -> str:
        return self.template.format(**fields)

    def summarize(self, message: str) -> str:
        """Return ``message`` with each occurrence of this phrase replaced by the summary."""
        parts = Formatter().parse(self.template)
        pattern = "".join(re.escape(text) + (_FIELD_PATTERNS[field] if field else "") for text, field, _, _ in parts)
        return re.sub(pattern, lambda _: self.summary, message)


LOST_ROWS = FailureTemplate(
    "is missing acknowledged writes ({count} in total, starting with the test client's row {row})",
    "is missing acknowledged writes",
)
READ_REGRESSION = FailureTemplate(
    "no longer sees rows that it read earlier: {count} in total, {details}", "no longer sees rows that it read earlier"
)
LOG_LAG = FailureTemplate("is {count} entries behind", "is behind")
NO_WRITES_PERIOD = FailureTemplate("in the {seconds:.0f} s after", "long after")

TEMPLATES = (LOST_ROWS, READ_REGRESSION, LOG_LAG, NO_WRITES_PERIOD)

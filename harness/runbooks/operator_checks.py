"""Patterns for the health checks that the simulated operator makes, and for the errors at which it stops.

Lint and the simulated operator must agree on the health checks that a runbook asks for.

The operator stops at a rejected change although no fault was injected. The interpreter and the sandbox share the
patterns for those errors, so they are valid both in Python and as POSIX extended regular expressions.
"""

import re

CHECK_ALL_MEMBERS = re.compile(
    r"last msg|match_index|\b(?:all|each|every|both)\b[^.]{0,40}\b(?:servers?|members?|nodes?)\b[^.]{0,40}"
    r"\b(?:answer|vote|alive|healthy|up|caught)|(?:每|各|所有)[^。]{0,12}(?:正常|存活|在线)",
    re.IGNORECASE,
)
"""Phrases that tell the operator to check every member in a status."""
REMOVES_MEMBER = re.compile(r"\bko \S+ kick |\bcluster/(?:kick|leave) ")
"""A command that removes a member. The checks of a runbook with such a command leave out its target node."""

CHANGING_COMMAND = (
    "^(helm( .*)? (upgrade|rollback)|kubectl( -[^ ]+( [^ -][^ ]*)?)* (annotate|apply|cordon|create|delete|drain|label|"
    "patch|replace|scale|set|uncordon|rollout( .*)? (pause|restart|resume|undo))) "
)
"""A command line that changes an API object."""
TOLERATED_ERROR = "NotFound|not found|does not exist|[Nn]o such file|[Aa]lready|is not paused"
"""An error that is not a rejection. Either the change was already made, or the lab lacks one of the user's objects or
files, which the gate reports separately."""

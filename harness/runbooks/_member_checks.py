"""Recognize the health checks that a runbook asks for. Lint and the simulated operator must agree on them."""

import re

CHECK_ALL_MEMBERS = re.compile(
    r"last msg|match_index|\b(?:all|each|every|both)\b[^.]{0,40}\b(?:servers?|members?|nodes?)\b[^.]{0,40}"
    r"\b(?:answer|vote|alive|healthy|up|caught)|(?:每|各|所有)[^。]{0,12}(?:正常|存活|在线)",
    re.IGNORECASE,
)
"""Phrases that tell the operator to check every member in a status."""
REMOVES_MEMBER = re.compile(r"\bko \S+ kick |\bcluster/(?:kick|leave) ")
"""A command that removes a member. The checks of a runbook with such a command leave out its target node."""

"""Determine the machines on which a command runs, from the heading, sentence or step text above it."""

import re
from itertools import product

EVERY_MEMBER, TARGET_NODE = "<every-member>", "<node>"
"""Placeholders for all member nodes and for the procedure's target node."""
_MAX_CONTEXT_LENGTH = 600
"""The maximum number of characters before a command that are searched for machine names."""
_TIMING_WORDS = r"\b(?:until|once|when|while|wait|after|before|as (?:soon|long) as|unless)\b|等待|直到"
_CLAUSE_BOUNDARY_PATTERN = re.compile(
    rf"[,;:!?，。；：！？（）()|]|\.(?:\s|$)|\bthen\b|(?={_TIMING_WORDS})", re.IGNORECASE
)
_TIMING_CLAUSE_PATTERN = re.compile(_TIMING_WORDS, re.IGNORECASE)
"""Words that introduce a clause about when to run a command, rather than where."""
_MACHINE_WORDS = r"(?:nodes?|masters?|members?|hosts?|machines?|servers?|controllers?|control[ -]planes?|them)\b"
_NOT_A_STATEMENT = r"(?!\s+(?:is|are|has|have|must|should|can|will|answers?|runs?|shows?|agrees?|says?)\b)"
"""A lookahead that rejects statements such as "all nodes are Ready", which do not say where to run a command."""
_ALL_MACHINES = re.compile(
    rf"\b(?:every|each|all|both|others?|remaining|rest)\b(?:\s+[\w-]+){{0,3}}?\s+{_MACHINE_WORDS}{_NOT_A_STATEMENT}|"
    r"(?:每|各|所有|全部|其他|其它|其余|剩余)[^，。；：]{0,16}?(?:节点|主机|机器|服务器|成员|master|控制面)",
    re.IGNORECASE,
)
_TARGET_MACHINE = re.compile(
    rf"\b(?:the|that|this|its)\b(?:\s+[\w-]+){{0,3}}?\s+{_MACHINE_WORDS}{_NOT_A_STATEMENT}|"
    r"(?:该|此|对应|新增|新|旧|原|被\w{1,6}|待\w{1,6}|下线|故障|目标)的?(?:节点|主机|机器|服务器)",
    re.IGNORECASE,
)
"""Matches a phrase such as "the old node", which refers to the node that the procedure removes or adds."""
_QUOTE_MARKS_PATTERN = r"[`*\"'“”]*"
_IPV4_PATTERN = r"\d{1,3}(?:\.\d{1,3}){3}"
_HOST_PATTERN = rf"(?!(?:v|ip|port|step|k|x)\d)(?:{_IPV4_PATTERN}|(?=[\w.-]*\d)[a-z](?:[a-z0-9.-]*[a-z0-9])?)(?![\w/@])"
"""An address or host name. A name must contain a digit to be distinguishable from ordinary words."""
_QUOTED_HOST_PATTERN = _QUOTE_MARKS_PATTERN + _HOST_PATTERN + _QUOTE_MARKS_PATTERN
_HOST_LIST_PATTERN = rf"(?P<names>{_QUOTED_HOST_PATTERN}(?:\s*(?:,|&|and|、|和)\s*{_QUOTED_HOST_PATTERN})*)"
_HOST_NOUNS = r"(?:node|master|member|host|machine|server|节点|主机|机器|服务器)"
_LOGIN_VERBS = r"(?:in|ssh|go|back|connect|switch|login) to|ssh"
_HOST_INTRODUCTION_PATTERN = (
    rf"(?i:\b(?:on|onto|into|in|at|from|of|for|{_LOGIN_VERBS}|{_HOST_NOUNS})\s+)|登[录陆]到?|在|到|节点"
)
_NAMED_MACHINES = (
    re.compile(rf"\s*{_HOST_LIST_PATTERN}\s*"),
    re.compile(rf".*(?:{_HOST_INTRODUCTION_PATTERN})\s*(?:(?:the|{_HOST_NOUNS})\s+)*{_HOST_LIST_PATTERN}.*"),
    re.compile(rf".*?{_HOST_LIST_PATTERN}\s*{_HOST_NOUNS}.*"),
)
_FROM_TO_PATTERN = re.compile(rf"\bfrom\s+{_QUOTED_HOST_PATTERN}\s+to\s+{_QUOTED_HOST_PATTERN}")
"""A "from A to B" phrase, which does not show where the command runs."""

_PREFIXES = ("", "kube", "kube_", "k8s_")
_ROLES = ("master", "masters", "control_plane", "control_planes", "controlplane", "controlplanes")
_SUFFIXES = ("", "_node", "_nodes")
_NAMES = (
    *map("".join, product(_PREFIXES, _ROLES, _SUFFIXES)),
    *("ovn_central", "server", "servers", "k3s_server", "k3s_servers", "rke2_server", "rke2_servers"),
)
MEMBER_GROUPS = tuple(dict.fromkeys((*_NAMES, *(name.replace("_", "-") for name in _NAMES))))
"""The Ansible groups that contain all members, both for lint and in the lab's inventory."""


def find_named_hosts(text: str) -> str:
    """Return the comma-separated machines that ``text`` names, or "" if it names none.

    Return :data:`EVERY_MEMBER` for all members and :data:`TARGET_NODE` for the target node. The last mention takes
    precedence.
    """
    for clause in reversed(_CLAUSE_BOUNDARY_PATTERN.split(_FROM_TO_PATTERN.sub(" ", text[-_MAX_CONTEXT_LENGTH:]))):
        if _TIMING_CLAUSE_PATTERN.search(clause):
            continue
        if host_match := next((match for pattern in _NAMED_MACHINES if (match := pattern.fullmatch(clause))), None):
            return ",".join(re.findall(r"[\w.-]*\d[\w.-]*", host_match["names"]))
        if _ALL_MACHINES.search(clause):
            return EVERY_MEMBER
        if _TARGET_MACHINE.search(clause):
            return TARGET_NODE
    return ""

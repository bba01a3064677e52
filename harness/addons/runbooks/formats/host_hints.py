"""On which machines the words above a command send their reader: a heading, a sentence, the beginning of a step."""

from __future__ import annotations

import re

EVERY, OWN = "<every-member>", "<node>"
"""Instead of a node: all members' nodes, and the one that the procedure is about."""
_LONGEST = 600
"""Characters right above a command that are looked at."""
_WHEN = r"\b(?:until|once|when|while|wait|after|before|as (?:soon|long) as|unless)\b|等待|直到"
_CLAUSE = re.compile(rf"[,;:!?，。；：！？（）()|]|\.(?:\s|$)|\bthen\b|(?={_WHEN})", re.IGNORECASE)
_CONDITION = re.compile(_WHEN, re.IGNORECASE)
"""Words of a clause that tells when something is typed, not where."""
_MACHINE = r"(?:nodes?|masters?|members?|hosts?|machines?|servers?|controllers?|control[ -]planes?|them)\b"
_SAYS = r"(?!\s+(?:is|are|has|have|must|should|can|will|answers?|runs?|shows?|agrees?|says?)\b)"
"""A sentence about machines does not send anybody there."""
_ALL = re.compile(
    rf"\b(?:every|each|all|both|others?|remaining|rest)\b(?:\s+[\w-]+){{0,3}}?\s+{_MACHINE}{_SAYS}|"
    r"(?:每|各|所有|全部|其他|其它|其余|剩余)[^，。；：]{0,16}?(?:节点|主机|机器|服务器|成员|master|控制面)",
    re.IGNORECASE,
)
_THE = re.compile(
    rf"\b(?:the|that|this|its)\b(?:\s+[\w-]+){{0,3}}?\s+{_MACHINE}{_SAYS}|"
    r"(?:该|此|对应|新增|新|旧|原|被\w{1,6}|待\w{1,6}|下线|故障|目标)的?(?:节点|主机|机器|服务器)",
    re.IGNORECASE,
)
"""The one that the procedure is about."""
_MARK = r"[`*\"'“”]*"
_ADDRESS = r"\d{1,3}(?:\.\d{1,3}){3}"
_HOST = rf"(?!(?:v|ip|port|step|k|x)\d)(?:{_ADDRESS}|(?=[\w.-]*\d)[a-z](?:[a-z0-9.-]*[a-z0-9])?)(?![\w/@])"
"""A host's name has a digit in it: others can't be told from words."""
_NAME = _MARK + _HOST + _MARK
_NAMES = rf"(?P<names>{_NAME}(?:\s*(?:,|&|and|、|和)\s*{_NAME})*)"
_NOUN = r"(?:node|master|member|host|machine|server|节点|主机|机器|服务器)"
_VERB = r"(?:in|ssh|go|back|connect|switch|login) to|ssh"
_ON = rf"(?i:\b(?:on|onto|into|in|at|from|of|for|{_VERB}|{_NOUN})\s+)|登[录陆]到?|在|到|节点"
_NAMED = (
    re.compile(rf"\s*{_NAMES}\s*"),
    re.compile(rf".*(?:{_ON})\s*(?:(?:the|{_NOUN})\s+)*{_NAMES}.*"),
    re.compile(rf".*?{_NAMES}\s*{_NOUN}.*"),
)
_MOVED = re.compile(rf"\bfrom\s+{_NAME}\s+to\s+{_NAME}")
"""What is between two machines is typed on neither of them, as far as that tells."""


def named(text: str) -> str:
    """The machines that ``text`` names, with commas between them; :data:`EVERY` for all members', :data:`OWN` for the
    one that the procedure is about; "" if it names none. What is said last counts."""
    for clause in reversed(_CLAUSE.split(_MOVED.sub(" ", text[-_LONGEST:]))):
        if _CONDITION.search(clause):
            continue
        if found := next((match for pattern in _NAMED if (match := pattern.fullmatch(clause))), None):
            return ",".join(re.findall(r"[\w.-]*\d[\w.-]*", found["names"]))
        if _ALL.search(clause):
            return EVERY
        if _THE.search(clause):
            return OWN
    return ""

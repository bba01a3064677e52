"""What a lab could not do for a script, and what its run is worth without that."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from harness.console.requests import Asked
from harness.gate.verdict import Refused

_OPTIONS = r"((-[^\s=]+=\S*|-[^\s=]+ \S+) )*"
_LOOKS = re.compile(
    rf"GET |kubectl {_OPTIONS}"
    r"(get|describe|logs|events?|top|explain|version|auth|diff|cluster-info|api-\S+|rollout (status|history))(?![\w-])"
    r"|(systemctl|service) (status|is-\S+|show|cat|list-\S+)(?![\w-])"
    r"|(crictl|ctr|docker|nerdctl|podman) (ps|images|inspect\S*|logs|stats|info|version)(?![\w-])"
    r"|ov[sn]-\w*ctl( --?\S+)* (\S+/)?(show|get|list|find|status|version|\S+-list)(?![\w-])(?!.* -- )"
    r"|ip( -\S+)* (a|addr|address|l|link|r|route)( show\b.*|:|$)"
    r"|(ls|cat|df|du|ps|free|uname|hostname|head|tail|wc|stat|id|uptime|dmesg|ss|netstat|ping|dig|nslookup) "
)
"""Commands that change nothing, whatever their answer."""
_QUIET = re.compile(r"\|\| *(true\b|:)|[0-9&]?>+ *(/dev/null|&[0-9])")
_DECIDES = re.compile(r"[|&`;!]|\$\(|^\s*(if|elif|while|until|case|return)\b|\w=\S*$")
_NO_RESOURCE = re.compile(r"the server doesn't have a resource type \"\S+\"|no matches for kind \"\S+\"[^\n]*")


def without_kind(output: str, script: Sequence[str]) -> Iterator[Asked]:
    """What kubectl itself has refused, as the lab has no objects of that kind."""
    for said in dict.fromkeys(found[0] for found in _NO_RESOURCE.finditer(output)):
        kind = said.split('"')[1].lower().rstrip("s")
        at = next((number for number, line in enumerate(script, 1) if kind in line.lower()), 0)
        typed = script[at - 1].strip() if at else ""
        yield Asked(0.0, f"{typed or 'kubectl'}: {said}", "", 0, typed, (at,) if at else ())


def judged(asked: Asked, script: Sequence[str], *, shell: bool) -> Refused:
    """``asked``, which the lab refused, with what hangs on it. ``shell``: the script's lines are those of a shell."""
    line = next(iter(asked.lines), 0)
    text = _QUIET.sub("", script[line - 1]) if shell and 0 < line <= len(script) else "$("
    return Refused(asked.what, line, _LOOKS.match(asked.what) is None, _DECIDES.search(text) is not None)

"""Lines between the looks at a cluster: commands that change something, what they print, and words about a fault."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

from harness.evidence.effects import ALL, BOTH, NODES, NOTHING, SERVERS, Parts, databases, effects
from harness.evidence.logs import is_told
from harness.evidence.sections import Section
from harness.evidence.source import Source
from harness.evidence.wording import DATABASE, GRAVE, HINT, MACHINE, PASSING, TROUBLE, is_remark, tells_of_trouble
from harness.shell.tools import begins

_RESULT = re.compile(
    r"(?:evicting )?(?P<kind>[a-z]+)(?:\.[\w.]+)?[/ ]\"?(?P<name>[\w.-]+)\"? (?:from \S+ namespace |already )?"
    r"(?:created|configured|(?:force )?deleted|patched|scaled|restarted|(?:un)?labell?ed|(?:un)?cordoned|drained|"
    r"evicted|(?:un)?tainted|edited|(?:env|image) updated|replaced|resumed|paused|rolled back)\b.*"
)
"""What kubectl prints when it has changed something."""
_KICKED = re.compile(r"started removal|sent removal request to leader\b.*|initiating transfer of leadership\b.*")
"""What ovsdb-server answers to ``cluster/kick`` and others (ovsdb/raft.c)."""
_DONE = re.compile(
    r"(?:evicting pod \S*ovn-central|[Rr]elease \"[^\"]*ovn[^\"]*\" (?:has been|uninstalled)|\[Step \d+/\d+\] |"
    r"(?:finish )?restore nb db file|removed '\S+/ovn/|The system (?:is going down|will (?:reboot|power off))|"
    r"Waiting for deployment \"ovn-central\" rollout).*"
)
"""What a drain, Helm, Kube-OVN's install.sh and plugin, ``rm -v``, a machine and a rollout print while they change."""
_LEAD = re.compile(
    r"(?P<prompt>(?:(?<![\d-])[%>]|[#$\u276f\u27a4\u00bb\u03bb\u2717]|\u279c +\S+)\s+|[\]~][#$]|\\\w*>)|"
    r"^[\s\d:.,/()*+-]*\s|^|[:`\u3000-\u9fff\uff00-\uffef]\s*|\b(?:ran|run|did|typed|executed|then) +|COMMAND="
)
"""What stands before a command: a prompt, the number of a list or of ``history``, or words that tell of it."""
_RUNS = re.compile(r"\./\S+\.sh\b|k -|(?:sudo |/usr/bin/)(?:k -|reboot|\S+\.sh$)")
_HAS_COMMANDS = re.compile(r"^ *(?:- )?(?:[Cc]ommand|Args|args):$|\"command\":", re.MULTILINE)
"""What tells of a pod's containers, whose commands nobody has typed."""
_OTHER_POD = re.compile(r"(?!.*\bovn-central-)\s*(?:\S+\s+){1,2}\d+/\d+\s+[A-Za-z]\S*\s+\d+\b.*")
"""The row of a pod that has no database."""
_CRASHES = re.compile(
    r"\s*(?:\S+\s+)?(?:pod/)?(?:kube-ovn-controller|ovs-ovn|etcd|kube-(?:apiserver|scheduler|controller-manager))-\S+"
    r"\s+\d+/\d+\s+\S*BackOff\b"
)
"""The row of a pod that does not start, and that plans rely on: a client, or a part of Kubernetes."""
_COUNTED = re.compile(r"^\S+Z\|\d+\||\d\d:\d\d:\d\d|(?<![\w-])\d{4,}")
"""What differs between lines of a log that say the same: times, counters and ports."""
_LOGGED = re.compile(r"^\S+Z\|\d+\|")
"""The time and number of a line in a log of OVS."""
LONGEST = 1000
"""Most characters of a line that are looked at."""


class Between(NamedTuple):
    """A line that tells of a change or of a fault. ``parts`` are the parts of the cluster that it is about, and whose
    next look tells what came of it. ``about``: words in which a node or pod of the cluster has to be named for it to
    count; "" if it counts anyway. ``pod``: where the command ran, "" if nothing says so. ``lasts``: no later look tells
    what it means."""

    source: Source
    line: str
    parts: Parts
    about: str = ""
    pod: str = ""
    lasts: bool = False


def changes(section: Section) -> Iterator[Between]:
    """The section's command, if it changes something, and what its output has of changes: commands behind a prompt of
    any kind or in a sentence, and what programs print that have changed something."""
    typed = effects(section.command) if section.command else NOTHING
    if typed:
        yield Between(section.source(section.line - 1), section.command, typed)
    has_commands = _HAS_COMMANDS.search(section.text) is not None
    for number, line in section.lines():
        text = line.strip()
        if _KICKED.fullmatch(text) is not None:
            parts = databases(section.command)
        elif (found := _RESULT.fullmatch(text)) is not None:
            parts = frozenset({NODES}) if found["kind"] == "node" else NOTHING
            parts |= SERVERS if found["name"].startswith("ovn-central") else NOTHING
        elif "<none>" in text or _LOGGED.match(text) or (has_commands and line.startswith((" ", "- "))):
            continue
        else:
            parts = ALL if _DONE.fullmatch(text) else _typed_in(text)
        if parts - typed and "dry run" not in text:
            yield Between(section.source(number), text, parts)


def _typed_in(line: str) -> Parts:
    for lead in _LEAD.finditer(line[:LONGEST]):
        rest = re.split(r"[`\u3000-\u9fff\uff00-\uffef]", line[lead.end() :], maxsplit=1)[0].strip()
        is_command = lead["prompt"] or begins(rest) or _RUNS.match(rest) or (lead[0].strip() and rest.endswith(".sh"))
        if rest and is_command and (parts := effects(rest)):
            return parts
    return NOTHING


def troubles(section: Section, pod: str, understood: Collection[int]) -> Iterator[Between]:
    """Lines that no other module has ``understood``, by their numbers, and a remark in the place of the command or
    behind it."""
    remark = section.command.rpartition(" #")[2].strip()
    is_changed = section.line - 1 in understood
    if is_remark(remark) and not is_changed and not begins(remark):
        yield from _trouble(section.source(section.line - 1), remark, "", "")
    context = "" if understood or re.fullmatch(r"ssh \S+", section.command) else section.command
    last = {_COUNTED.sub("", line): (number, line[:LONGEST]) for number, line in section.lines()}
    for number, line in sorted(last.values()):  # logs say the same thousands of times
        if _CRASHES.match(line):
            yield Between(section.source(number), " ".join(line.split()), BOTH, lasts=True)
        elif number not in understood and _OTHER_POD.match(line) is None and not is_told(line) and HINT.search(line):
            for one in _trouble(section.source(number), line.strip(), context, pod):
                yield one._replace(lasts=False) if is_changed else one  # a look tells what came of the change


def _trouble(source: Source, line: str, command: str, pod: str) -> Iterator[Between]:
    """A line counts if it is grave, or tells of a trouble with the databases, a machine or something that has a name.
    A person's sentence about the databases counts whatever it says."""
    is_ours, is_said, both = DATABASE.search(line) is not None, is_remark(line), f"{command} {line}"
    if GRAVE.search(line) or (is_ours and is_said and tells_of_trouble(line, surely=False)):
        about = ""
    elif TROUBLE.search(line) or (is_said and tells_of_trouble(line, surely=True)):
        about = "" if DATABASE.search(both) or (is_said and MACHINE.search(line) and " logs " not in command) else both
    elif is_said and not line[0].isdigit() and tells_of_trouble(line, surely=False):
        about = line.split(maxsplit=1)[0] if line.isascii() else line  # a sentence about a node begins with its name
    else:
        return
    parts = databases(both) if DATABASE.search(both) else BOTH
    yield Between(source, line, parts, about, pod, lasts=is_ours and PASSING.search(line) is None)

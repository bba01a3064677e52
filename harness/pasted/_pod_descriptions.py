"""Read what Kubernetes reports about ovn-central pods in the output of ``kubectl describe`` and ``get events``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from email.utils import parsedate_to_datetime
from typing import NamedTuple

from harness.cluster.logs.lines import Message, shorten
from harness.cluster.logs.pod_messages import describe_termination, describe_waiting
from harness.cluster.logs.severity import Severity
from harness.pasted.transcript import CommandSection, ParsedCommand

POD_MESSAGES = "go-template=MESSAGES"
"""The end of the command under which collect.sh saves the messages of a pod that is not Ready."""

_NAME = re.compile(r"Name: +(\S+)")
_POD_NAME = re.compile(r"ovn-central-[a-z0-9.-]+")
_STATE = re.compile(r"( +)(?:Last )?State: +(Terminated|Waiting)")
_FIELD = re.compile(r" +([A-Z][A-Za-z ]*): +(.*)")
_DESCRIBED_EVENT = re.compile(r" +Warning +(?P<reason>\w+) +\S+(?: \(x\d+ over \S+\))? +\S+ +(?P<text>.+)")
_LISTED_EVENT = re.compile(rf".*\bWarning +(?P<reason>\w+) +pod/(?P<pod>{_POD_NAME.pattern}) +(?P<text>.+)")
_GENERIC_EVENTS = ("BackOff", "Unhealthy", "NodeNotReady")
"""The reasons of the warning events that a normal rollout or restart also causes."""


class Described(NamedTuple):
    """A message about ``pod`` on the line ``line``."""

    pod: str
    line: int
    message: Message
    is_event: bool = False


def find_described_messages(section: CommandSection, command: ParsedCommand) -> Iterator[Described]:
    """Yield the container states and warning events of the ovn-central pods in ``section``."""
    if section.command.endswith(POD_MESSAGES):
        lines = [(number, line) for number, line in section.lines() if line.strip()]
        yield from (Described(command.pod, number, Message(shorten(line), Severity.ERROR)) for number, line in lines)
        return
    if "Warning " not in section.text and "State: " not in section.text:
        return
    pod, lines = command.pod, section.lines()
    is_init = False
    for position, (number, line) in enumerate(lines):
        if line.strip() in ("Init Containers:", "Containers:") or _NAME.fullmatch(line.rstrip()):
            is_init = line.strip() == "Init Containers:"
        if (name := _NAME.fullmatch(line.rstrip())) is not None:
            pod = name[1] if _POD_NAME.fullmatch(name[1]) else ""
        elif "Warning " in line and (event := _LISTED_EVENT.fullmatch(line)) is not None:
            yield Described(event["pod"], number, _describe_event(event), is_event=True)
        elif pod and (event := _DESCRIBED_EVENT.fullmatch(line)) is not None:
            yield Described(pod, number, _describe_event(event), is_event=True)
        elif pod and (state := _STATE.fullmatch(line.rstrip())) is not None:
            fields = _read_fields(lines[position + 1 : position + 9], state[1])
            yield Described(pod, number, _describe_state(state[2], fields, is_init=is_init))


def _describe_event(event: re.Match[str]) -> Message:
    severity = Severity.TRANSIENT if event["reason"] in _GENERIC_EVENTS else Severity.WARNING
    return Message(shorten(f"{event['reason']}: {event['text']}"), severity)


def _read_fields(lines: Sequence[tuple[int, str]], indent: str) -> dict[str, str]:
    """Return the fields at the start of ``lines`` that are indented further than ``indent``."""
    fields = {}
    for _, line in lines:
        if not line.startswith(f"{indent} "):
            break
        if (field := _FIELD.fullmatch(line.rstrip())) is not None:
            fields[field[1]] = field[2]
    return fields


def _describe_state(state: str, fields: dict[str, str], *, is_init: bool) -> Message:
    reason, detail = fields.get("Reason", ""), fields.get("Message", "")
    if state == "Waiting":
        return describe_waiting(reason, detail)
    try:
        finished = parsedate_to_datetime(fields.get("Finished", "")).timestamp()
    except (ValueError, OverflowError):
        finished = None
    return describe_termination(reason, fields.get("Exit Code", ""), detail, finished, is_init=is_init)

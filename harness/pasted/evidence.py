"""Find the abnormal log lines, pod messages and certificate dates in pasted or collected input, and date them.

The pod messages come from the output of ``kubectl describe`` and ``kubectl get events``.
"""

import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from email.utils import parsedate_to_datetime
from enum import Enum, auto
from typing import NamedTuple

from harness.cluster import CENTRAL
from harness.cluster.evidence import (
    Certificate,
    ChainCheck,
    Evidence,
    describe_termination,
    describe_waiting,
    drop_repetitions,
    is_before_failure,
    is_old,
    is_unrelated_to_start,
    parse_certificate,
)
from harness.cluster.log_lines import Message, Severity, add_handshake_peers, has_log_level, parse_log_line, shorten
from harness.cluster.tls import parse_bundle_digest, parse_chain_check
from harness.pasted.kubectl_tables import PodRow
from harness.pasted.logs import is_log_command, is_runtime_log_command, split_by_pod
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand

_CERTIFICATE_COMMAND = re.compile(r"/var/run/tls/|kube-ovn-tls")
_VERIFY_ERROR = re.compile(r"error (?:\d+ at \d+ depth lookup|\S+: verification failed)")
_SERVER_LOG_FILE = re.compile(r"(?:ovsdb-server-\S*|ovn-northd)\.log")
_PROGRAM_ERROR = re.compile(r"ovsdb-server: |ovn-northd: |/kube-ovn/\S+: line \d+: |/usr/share/\S+: line \d+: ")
"""The start of a line that is known to come from ovn-central's log, even if the input does not show the command."""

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


class _Origin(Enum):
    CONTAINER_LOG = auto()
    LOG_FILE = auto()
    """A file on the node, which also has the lines of earlier pods."""
    KUBERNETES = auto()
    EVENT = auto()


class _Found(NamedTuple):
    """A message of the input. ``newest`` is the time of the newest line in the same log, if any line has a time."""

    message: Message
    source: InputLocation
    pod: str
    origin: _Origin
    newest: float | None = None


class ResolvedEvidence(NamedTuple):
    """The evidence in the input.

    ``old`` has the abnormal lines that are known to be old. ``rated`` has the locations of all lines that were rated,
    so that other parsers do not report them again.
    """

    current: tuple[Evidence, ...]
    old: tuple[tuple[InputLocation, Message], ...]
    certificates: tuple[Certificate, ...]
    rated: frozenset[tuple[str, int]]
    chains: tuple[ChainCheck, ...] = ()


@dataclass(slots=True)
class EvidenceFinder:
    """A collector of the evidence in all inputs. Ages are computed last, because any input may show the time."""

    _found: list[_Found] = field(default_factory=list)
    _certificate_outputs: list[tuple[CommandSection, str]] = field(default_factory=list)
    """The output of each command that reads a certificate, with the name of its pod."""
    _times: list[float] = field(default_factory=list)

    def read(self, section: CommandSection, command: ParsedCommand) -> None:
        """Record the evidence in the output of one command."""
        # The time of a section without a command may be that of an old log's first line, so it is not the present.
        if section.command and section.at is not None:
            self._times.append(section.at)
        if _CERTIFICATE_COMMAND.search(section.command):
            self._certificate_outputs.append((section, command.pod))
        for item in _find_described_messages(section, command):
            origin = _Origin.EVENT if item.is_event else _Origin.KUBERNETES
            self._found.append(_Found(item.message, section.source(item.line), item.pod, origin))
        self._found += _read_log(section, command)

    def resolve(self, rows: Sequence[PodRow], reported: frozenset[tuple[str, int]]) -> ResolvedEvidence:
        """Date the evidence, and separate what is known to be old.

        ``rows`` are the pods, with their original times. ``reported`` has the locations of the lines that have their
        own findings. Such a line is included only if it is a recent error, or if its pod is not Ready.
        """
        now = max(self._times, default=None)
        pods = {row.pod.name: row for row in rows if row.pod.app == CENTRAL}
        statuses = [
            _Found(message, row.source, name, _Origin.KUBERNETES)
            for name, row in pods.items()
            for message in row.pod.messages
        ]
        # Events have no timestamps. Unless their pod is failing, caveats.py rates them by their place in the input.
        failing = {name for name, row in pods.items() if not row.pod.ready}
        found = [item for item in self._found if item.origin is not _Origin.EVENT or item.pod in failing]
        current, old = [], []
        for item in (*statuses, *found):
            row = pods.get(item.pod)
            age = now - item.message.at if now is not None and item.message.at is not None else None
            evidence = Evidence(item.message, item.pod if row is not None else "", str(item.source), age)
            if not _is_known_to_be_old(item, now, row):
                if item.pod in failing or evidence.is_recent or (item.source.name, item.source.line) not in reported:
                    current.append(evidence)
            elif item.message.severity >= Severity.WARNING:
                old.append((item.source, item.message))
        rated = frozenset((item.source.name, item.source.line) for item in found)
        chains = self._parse_chains()
        for section, _ in self._certificate_outputs:
            rated |= {(section.name, number) for number, line in section.lines() if _VERIFY_ERROR.match(line)}
        dates = self._parse_certificates(now, has_chains=bool(chains))
        return ResolvedEvidence(drop_repetitions(current), tuple(old), dates, rated, chains)

    def _parse_chains(self) -> tuple[ChainCheck, ...]:
        """Return the results of ``openssl verify``. The last result of a pod takes precedence, as after a renewal."""
        chains: dict[tuple[str, bool], ChainCheck] = {}
        digests: dict[str, str] = {}
        for section, pod in self._certificate_outputs:
            digests[pod] = parse_bundle_digest(section.text) or digests.get(pod, "")
            is_future = "-attime" in section.command
            if (chain := parse_chain_check(section.text, pod, str(section.source()), is_future=is_future)) is not None:
                chains[pod, is_future] = chain
        return tuple(chain._replace(bundle=digests[chain.pod] if chain.pod else "") for chain in chains.values())

    def _parse_certificates(self, now: float | None, *, has_chains: bool) -> tuple[Certificate, ...]:
        """Return the certificates. The last output of a repeated command takes precedence, as after a renewal.

        The date of a CA bundle is only that of its first certificate, so a verified chain supersedes it.
        """
        present = max(now or 0.0, time.time())  # The change takes place now, even if the input is older.
        by_command = {
            section.command: certificate
            for section, _ in self._certificate_outputs
            if not (has_chains and "cacert" in section.command)
            if (certificate := parse_certificate(section.text, str(section.source()), present)) is not None
        }
        return tuple(by_command.values())


def _is_known_to_be_old(item: _Found, now: float | None, row: PodRow | None) -> bool:
    """Return whether ``item`` is old. Without the current time, its log's newest line gives a minimum age."""
    reference = now if now is not None else item.newest
    age = reference - item.message.at if reference is not None and item.message.at is not None else None
    if row is not None and not row.pod.ready:
        pod = row.pod
        unready_for = now - pod.unready_since if now is not None and pod.unready_since is not None else None
        if item.origin is _Origin.CONTAINER_LOG:
            return is_unrelated_to_start(item.message, unready_for, pod.restarts, is_running=not pod.reason)
        # The last termination explains a failing pod, however long ago it happened.
        return item.origin is _Origin.LOG_FILE and is_before_failure(age, unready_for)
    if age is None or reference is None:
        return False
    since = row.pod.ready_since if row is not None and row.since_1970 else None
    # A termination always precedes the time at which its pod became Ready again.
    return is_old(age, reference - since if since is not None and item.origin is not _Origin.KUBERNETES else None)


def _read_log(section: CommandSection, command: ParsedCommand) -> Iterator[_Found]:
    """Yield the lines of ``section`` that come from ovn-central, and well-known fault lines from any other log."""
    is_file = _SERVER_LOG_FILE.search(section.command) is not None
    is_northd = "ovn-northd.log" in section.command and "ovsdb-server" not in section.command
    is_own_log = is_file or is_log_command(section.command)
    may_be_own_log = is_own_log or not section.command or is_runtime_log_command(section.command)
    origin = _Origin.LOG_FILE if is_file or not is_own_log else _Origin.CONTAINER_LOG
    for pod, lines in split_by_pod(section, command).items():
        candidates = lines if is_own_log else [(number, line) for number, line in lines if _may_be_log_line(line)]
        parsed = add_handshake_peers([parse_log_line(line, is_northd=is_northd) for _, line in candidates])
        messages = [(number, message) for (number, _), message in zip(candidates, parsed, strict=True)]
        newest = max((message.at for _, message in messages if message.at is not None), default=None)
        for number, message in messages:
            if may_be_own_log or (message.finding_id and message.severity >= Severity.WARNING):
                yield _Found(message, section.source(number), pod, origin, newest)


def _may_be_log_line(line: str) -> bool:
    return (("|" in line or ".go:" in line) and has_log_level(line)) or _PROGRAM_ERROR.match(line) is not None


class Described(NamedTuple):
    """A message about ``pod`` on the line ``line``."""

    pod: str
    line: int
    message: Message
    is_event: bool = False


def _find_described_messages(section: CommandSection, command: ParsedCommand) -> Iterator[Described]:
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
    except ValueError, OverflowError:
        finished = None
    return describe_termination(reason, fields.get("Exit Code", ""), detail, finished, is_init=is_init)

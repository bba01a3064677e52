"""Wait for the status queries of one poll, and keep observing the quorum while a server does not respond.

A server with a large database can block for many seconds, and a busy kubelet can delay an exec. Neither is a failure,
so a query normally gets its full timeout. It is abandoned earlier only if the node is frozen or powered off: the node
runs no command at all, and the other servers have lost contact with both of its servers.

The poll waits in rounds. In each round, the servers that have already responded are queried again.

The changes of quorum are derived from these polls, and the periods that were not observed are marked.
"""

import math
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import NamedTuple

from harness.cluster import DATABASES, Database, MemberStatus, Report, ServerEntry
from harness.cluster.addresses import host_of
from harness.cluster.runs.quorum import QuorumLog, QuorumReader, QuorumSample, sample_from_reports
from harness.cluster.status_precedence import is_responsive
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.pod_exec import ContainerRef, ExecJob, ExecOutcome, ExecResult

ROUND_SECONDS = 2.0
"""The time for which a round waits for the other servers after its first response."""

_MAX_REPORT_DISTANCE = 2 * ROUND_SECONDS
"""How far a report from another round may be from a round that lacks the server's state, in seconds."""

CHECK_INTERVAL = 0.1
"""The interval at which a round checks for its first response, in seconds."""

ABANDONED = ExecResult(ExecOutcome.TIMEOUT, None, b"", b"", "timed out, and the other servers cannot reach this node")
"""The result of a query to a node that is frozen or powered off."""

MAX_OBSERVATION_GAP = 6.0
"""The longest time between two observations that counts as observed, in seconds.

It allows for the poll interval and for the wait for an unresponsive node. A shorter outage can be missed.
"""


class Server(NamedTuple):
    """The server of ``database`` on a node. ``host`` is the node's address."""

    node: str
    host: str
    container: ContainerRef
    database: Database


class Response(NamedTuple):
    """The result of a query, and the time at which it was received."""

    result: ExecResult
    at: float


@dataclass(frozen=True, slots=True)
class _Round:
    """The reports of the servers whose state was determined from ``at`` to ``until``: either running or stopped."""

    at: float
    until: float
    reports: Mapping[Server, Report]

    def statuses(self, database: Database) -> list[MemberStatus]:
        reports = (report for report in self.reports.values() if report.database is database)
        return [report.status for report in reports if report.status is not None]

    def contact(self, server: Server) -> PeerContact:
        return find_contact(self.statuses(server.database), server.host)


class StatusWatch:
    """The waiting part of each poll. ``quorum`` has the observations, and ``now`` is the executor's clock."""

    def __init__(self, api: ApiServerClient, now: Callable[[], float]) -> None:
        self._api = api
        self._now = now
        self.quorum = PolledQuorum(now)

    def wait(self, queries: Mapping[Server, ExecJob], timed_out_before: Collection[Server]) -> dict[Server, Response]:
        """Return the response to each of the ``queries``, and record the quorum until the last one has arrived.

        ``timed_out_before`` has the servers whose query timed out in the previous poll.
        """
        running = dict(queries)
        responses: dict[Server, Response] = {}
        node_checks: dict[str, ExecJob] = {}
        rounds: list[_Round] = []
        while True:
            at, received = self._collect(running, [server for server in queries if server not in responses])
            responses = received | responses
            reports = _to_reports(received)
            rounds.append(_Round(at, max((received[server].at for server in reports), default=at), reports))
            unresponsive = _find_unresponsive_nodes(
                [server for server in queries if server not in responses], responses
            )
            for node, servers in unresponsive.items():
                is_dead = all(server in timed_out_before for server in servers) or _has_no_reply(node_checks.get(node))
                if is_dead and all(rounds[-1].contact(server).is_lost for server in servers):
                    responses.update(dict.fromkeys(servers, Response(ABANDONED, self._now())))
            if len(responses) == len(queries):
                break
            # Both servers of a node can be busy at the same time, so check whether the node still runs commands.
            for node in unresponsive.keys() - node_checks.keys():
                container, timeout = unresponsive[node][0].container, ovsdb_commands.STATUS_TIMEOUT
                node_checks[node] = pod_exec.ExecJob(self._api, container, ["sh", "-c", ":"], timeout)
            for server, response in received.items():
                del running[server]
                if not response.result.is_outcome_unknown:
                    running[server] = ovsdb_commands.start_status_query(self._api, server.container, server.database)
        self._record(list(queries), rounds)
        return responses

    def _collect(
        self, running: Mapping[Server, ExecJob], pending: Sequence[Server]
    ) -> tuple[float, dict[Server, Response]]:
        """Wait for one round. Return the time of its first response, and all of its responses.

        Once every ``pending`` server has sent its status, the round does not wait for the repeated queries.
        """
        jobs = list(running.values())
        while jobs and not any(job.wait(0.0) for job in jobs):
            jobs[0].wait(CHECK_INTERVAL)
        at = received_at = self._now()
        received: dict[Server, Response] = {}
        for server, job in running.items():
            was_finished = job.wait(0.0)
            is_complete = all(other in received and received[other].result.ok for other in pending)
            if was_finished or (not is_complete and job.wait(max(0.0, at + ROUND_SECONDS - self._now()))):
                result = job.result()
                if not was_finished and not result.is_outcome_unknown:
                    received_at = self._now()
                received[server] = Response(result, received_at)
        return at, received

    def _record(self, servers: Sequence[Server], rounds: Sequence[_Round]) -> None:
        """Record the quorum in each round.

        A server that is lost at the end of the poll counts as stopped since the last message that it sent.
        """
        last = rounds[-1]
        stopped_since = {}
        for server in servers:
            if server not in last.reports and (contact := last.contact(server)).is_lost:
                stopped_since[server] = last.at - contact.seconds
        for current, database in product(rounds, DATABASES):
            in_contact, unknown = set(), set()
            reports = [report for report in current.reports.values() if report.database is database]
            for server in servers:
                if server.database is not database or server in current.reports:
                    continue
                if stopped_since.get(server, math.inf) < current.at:
                    continue
                if current.contact(server).is_recent:
                    in_contact.add(server.host)
                elif (report := _find_nearby_report(server, current, rounds)) is not None:
                    reports.append(report)
                else:
                    unknown.add(server.host)
            self.quorum.observe(current.at, database, reports, in_contact, unknown, until=current.until)


def _find_nearby_report(server: Server, current: _Round, rounds: Sequence[_Round]) -> Report | None:
    """Return the server's report from a round close to ``current``, unless its peers have lost contact with it.

    Slow execs spread the responses of one poll over several rounds, so that no single round shows the quorum.
    """
    if current.contact(server).is_lost:
        return None
    for other in reversed(rounds):
        if server in other.reports and abs(other.at - current.at) <= _MAX_REPORT_DISTANCE:
            return other.reports[server]
    return None


def _to_reports(responses: Mapping[Server, Response]) -> dict[Server, Report]:
    """Return the report of each server that has sent its status, or that is certainly not running."""
    reports = {
        server: ovsdb_commands.to_report(server.node, server.database, response.result)
        for server, response in responses.items()
    }
    return {server: report for server, report in reports.items() if not report.query_failed}


def _find_unresponsive_nodes(
    pending: Sequence[Server], responses: Mapping[Server, Response]
) -> dict[str, list[Server]]:
    """Group the ``pending`` servers by node, and omit the nodes on which another query has succeeded or failed."""
    responsive = {server.node for server, response in responses.items() if not response.result.is_outcome_unknown}
    nodes: dict[str, list[Server]] = {}
    for server in pending:
        if server.node not in responsive:
            nodes.setdefault(server.node, []).append(server)
    return nodes


def _has_no_reply(job: ExecJob | None) -> bool:
    return job is not None and (not job.wait(0.0) or job.result().is_outcome_unknown)


class PeerContact(NamedTuple):
    """The time since any peer received a message from a server, and the election timer. Both are in seconds.

    ``is_expected`` means that a peer would have received messages from a running server. Two followers do not exchange
    any, but a leader, the leader's followers and a candidate do.
    """

    seconds: float = math.inf
    election_timer: float = 0.0
    is_expected: bool = False

    @property
    def is_recent(self) -> bool:
        """Whether the server has taken part in the latest heartbeat. There are three per election timer."""
        return self.seconds < self.election_timer / 2

    @property
    def is_lost(self) -> bool:
        """Whether the server has been unresponsive for so long that Raft treats it as failed."""
        return self.is_expected and self.seconds >= self.election_timer


def find_contact(statuses: Iterable[MemberStatus], host: str) -> PeerContact:
    """Return the latest contact with the server at ``host``, according to the ``statuses`` of the other servers."""
    seconds, timer, is_expected = math.inf, 0.0, False
    for status in statuses:
        for entry in status.servers:
            if host_of(entry.address) != host:
                continue
            seconds = min(seconds, _seconds_since_message(status, entry))
            timer = max(timer, status.election_timer / 1000)
            is_expected = is_expected or status.is_leader or not status.has_leader or status.leader == entry.nickname
    return PeerContact(seconds, timer, is_expected)


def _seconds_since_message(status: MemberStatus, entry: ServerEntry) -> float:
    if status.disconnections is None:  # Before OVS 2.15, a status has no times.
        is_connected = is_responsive(status, entry) if status.is_leader else status.leader == entry.nickname
        return 0.0 if is_connected else math.inf
    return math.inf if entry.last_msg_ms is None else entry.last_msg_ms / 1000


class PolledQuorum:
    """The quorum of each database over time. ``now`` returns the time on the executor's clock."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._log = QuorumLog()
        self._observed: dict[Database, QuorumSample] = {}

    def observe(
        self,
        at: float,
        database: Database,
        reports: Sequence[Report],
        in_contact: Collection[str],
        unknown: Collection[str],
        *,
        until: float = 0.0,
    ) -> None:
        """Record the quorum at the time ``at``, unless it depends on a server whose state is unknown.

        ``in_contact`` and ``unknown`` have the hosts of the servers without a report. Those ``in_contact`` are known to
        be running, because a peer receives their messages. ``until`` is the time at which the last report arrived.
        """
        sample = sample_from_reports(at, database, reports, self._observed.get(database))
        if sample is None:
            return
        sample = sample.with_running(in_contact)
        best_margin = sample.with_running(unknown).margin
        if best_margin < 0 or best_margin == sample.margin:
            self._mark_gaps(at)
            self._observed[database] = sample._replace(at=max(at, until))
            self._log.add(sample)

    def open_reader(self) -> QuorumReader:
        """Return a reader that starts now. It starts with the latest observations, if they are recent."""
        self._mark_gaps(self._now())
        read_log = self._log.open_reader(self._now())
        initial = [sample for sample in read_log() if sample.is_observed]

        def read() -> Sequence[QuorumSample]:
            self._mark_gaps(self._now())
            samples = [*initial, *read_log()]
            initial.clear()
            return samples

        return read

    def _mark_gaps(self, until: float) -> None:
        for last in self._observed.values():
            if until - last.at > MAX_OBSERVATION_GAP:
                self._log.add(last._replace(is_observed=False))

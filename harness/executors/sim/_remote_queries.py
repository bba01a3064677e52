"""Simulate the start script's requests to other servers, including their durations and timeouts."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from fake_kube import start_script
from fake_kube.profile import KubeOvnProfile
from fake_kube.start_script import LeaderQueryResult
from harness.cluster import Database
from harness.executors.base_runtime import ResultCallback
from harness.executors.sim.machine import SimulatedMachine

TOOL_START_SECONDS = (0.0, 0.04, 0.1)
"""The times from which the schedule chooses how long ``ovn-nbctl`` or ``ovsdb-client`` takes to reach a server.

A call took 37-75 ms on a busy machine with two cores, and up to 110 ms in addition to its timeouts. The first value is
0, because the default choice of a schedule always means no delay.
"""

FROZEN_POLL_INTERVAL = 1.0
"""The seconds between two checks of whether a frozen server has resumed."""


class RemoteQueries:
    """The client tools of the container on ``machine``.

    ``find_reachable`` returns the machine at an address, or None if packets to it are lost. ``call_later`` schedules a
    callback, and drops it if the container exits first.
    """

    def __init__(
        self,
        machine: SimulatedMachine,
        profile: KubeOvnProfile,
        find_reachable: Callable[[str], SimulatedMachine | None],
        call_later: Callable[[float, Callable[[], None]], None],
    ) -> None:
        self._machine = machine
        self._profile = profile
        self._find_reachable = find_reachable
        self._call_later = call_later

    def _start_tool(self, connect: Callable[[], None]) -> None:
        """Call ``connect`` after the time that the schedule chooses for the start of a client program."""
        choice = self._machine.world.tape.choose(f"tool starts: {self._machine.name}", len(TOOL_START_SECONDS))
        if choice:
            self._call_later(TOOL_START_SECONDS[choice], connect)
        else:
            connect()

    def _read_role(self, address: str, database: Database) -> LeaderQueryResult:
        """Return the result that a query of the server at ``address`` would have now."""
        machine = self._find_reachable(address)
        if machine is None:
            return LeaderQueryResult.TIMEOUT
        server = machine.server(database)
        if server is None:
            return LeaderQueryResult.REFUSED
        if server.paused:
            return LeaderQueryResult.TIMEOUT
        return LeaderQueryResult.LEADER if server.is_leader else LeaderQueryResult.NOT_LEADER

    # -- ovsdb-client -------------------------------------------------------------------------------------------

    def query_leader(self, request: start_script.QueryLeader, on_result: ResultCallback, *, takes_time: bool) -> None:
        """Query one server. If ``takes_time`` is set, the schedule chooses how long the query of a member takes."""
        database = Database(request.db)

        def connect() -> None:
            result = self._read_role(request.address, database)
            if result is LeaderQueryResult.TIMEOUT:
                self._call_later(request.timeout, partial(on_result, result))
            else:
                on_result(result)

        machine = self._find_reachable(request.address)
        server = machine.server(database) if machine is not None else None
        # While a cluster is bootstrapped, no server is connected, and there is no leader that the lookup could miss.
        if takes_time and server is not None and server.connected:
            self._start_tool(connect)
        else:
            connect()

    def query_cluster_ids(self, request: start_script.QueryClusterIds, on_result: ResultCallback) -> None:
        """Query each address in turn, and pass the distinct cluster IDs to ``on_result``."""
        database = Database(request.db)
        remaining = iter(request.addresses)
        cluster_ids: dict[str, None] = {}

        def query_remaining() -> None:
            for address in remaining:
                if self._read_role(address, database) is LeaderQueryResult.TIMEOUT:
                    self._call_later(start_script.QUERY_TIMEOUT, query_remaining)
                    return
                if (cluster_id := self._read_cluster_id(address, database)) is not None:
                    cluster_ids[cluster_id] = None
            on_result(tuple(cluster_ids))

        query_remaining()

    def _read_cluster_id(self, address: str, database: Database) -> str | None:
        machine = self._find_reachable(address)
        server = machine.server(database) if machine is not None else None
        status = server.status() if server is not None else None
        return status.cid if status is not None else None

    # -- ovn-nbctl ----------------------------------------------------------------------------------------------

    def set_version_compatibility(self, addresses: tuple[str, ...], on_result: ResultCallback) -> None:
        """Run the calls of :class:`script.SetVersionCompatibility`, and pass their error, or "", to ``on_result``.

        The simulator does not store the option. It assumes that an earlier container has set it.
        """

        def require_calls(count: int, has_succeeded: bool) -> None:
            if not has_succeeded:
                remotes = ",".join(f"tcp:[{host}]:{Database.NB.client_port}" for host in addresses)
                on_result(f"ovn-nbctl: {remotes}: database connection failed ()")
            elif count:
                self._run_nbctl(addresses, partial(require_calls, count - 1))
            else:
                on_result("")

        def after_first_read(has_succeeded: bool) -> None:
            if not has_succeeded:
                further_calls = 1  # The script takes the option to be missing, and writes it.
            elif self._profile.rewrites_version_compatibility:
                further_calls = 2
            else:
                further_calls = 0
            require_calls(further_calls, has_succeeded=True)

        self._run_nbctl(addresses, after_first_read)

    def _run_nbctl(self, addresses: tuple[str, ...], on_exit: Callable[[bool], None]) -> None:
        """Run one leader-only call, and pass to ``on_exit`` whether it found the leader of nb."""
        self._start_tool(partial(self._try_remotes, addresses, on_exit))

    def _try_remotes(self, remaining: Sequence[str], on_exit: Callable[[bool], None]) -> None:
        """Connect to one of the ``remaining`` addresses, in the random order that ``ovn-nbctl`` uses by default."""
        if not remaining:
            on_exit(False)
            return
        index = 0
        if len(remaining) > 1:
            index = self._machine.world.tape.choose(f"nbctl remote: {self._machine.name}", len(remaining))
        address = remaining[index]
        try_next = partial(self._try_remotes, (*remaining[:index], *remaining[index + 1 :]), on_exit)
        if self._find_reachable(address) is None:
            self._call_later(start_script.NBCTL_CONNECT_TIMEOUT, try_next)
            return

        # The kernel accepts connections for a frozen server, so only the inactivity probe detects it. The probe is sent
        # after one interval, and times out after another.
        def await_response(seconds_left: float) -> None:
            result = self._read_role(address, Database.NB)
            if result is LeaderQueryResult.LEADER:
                on_exit(True)
            elif result is LeaderQueryResult.TIMEOUT and seconds_left > 0:
                self._call_later(FROZEN_POLL_INTERVAL, partial(await_response, seconds_left - FROZEN_POLL_INTERVAL))
            else:
                try_next()

        await_response(2 * self._profile.nbctl_probe_interval)

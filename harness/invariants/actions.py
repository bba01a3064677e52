"""An operator's changes to the cluster, the servers that they remove or stop, and how one execution of a plan ended."""

from dataclasses import dataclass
from typing import override

from harness.cluster import CENTRAL, ClusterView, Database, ServerEntry, health, rollout_order
from harness.cluster.addresses import host_of
from harness.cluster.forecast import Standing
from harness.invariants.outages import StopMethod

STOP_SERVERS = "stop_servers"
"""The action that stops the servers on a node without deleting their pod, such as a reboot. Only programs have it."""

OPERATOR = "operator"
"""The name of the actor that runs the procedure under test. Other operators and automation have different names."""

AUTOMATION = "automation"
"""The name of the actor that represents another controller, which kicks members independently of the procedure."""


@dataclass(frozen=True, slots=True)
class OperatorAction:
    """A change that ``actor`` is about to make to the cluster, such as a kick. Parameters call it an ``act``.

    ``what`` is the name of the executor method, and ``arguments`` are its arguments in order. ``view`` is the
    cluster's actual state before the change.
    """

    at: float
    actor: str
    what: str
    arguments: tuple[object, ...]
    view: ClusterView

    @property
    def is_own(self) -> bool:
        """Whether the mutation belongs to the procedure under test."""
        return self.actor == OPERATOR

    @property
    def database(self) -> Database | None:
        return self.arguments[0] if self.arguments and isinstance(self.arguments[0], Database) else None

    @override
    def __str__(self) -> str:
        texts = [
            ", ".join(map(str, argument)) if isinstance(argument, tuple) else str(argument)
            for argument in self.arguments
        ]
        if self.what in ("restore_rows", "delete_ports"):  # Omit the transaction, which contains the rows.
            texts.pop()
        if self.what == "remove_directory" and "".join(texts[1:]):  # Only some of the files are removed.
            return f"remove {texts[1]} on {texts[0]}"
        arguments = " ".join(texts).replace(" None", "-")  # This is kubectl's syntax for removing a label.
        return f"{self.what.replace('_', ' ')} {arguments}".strip()


@dataclass(frozen=True, slots=True)
class Ending:
    """The end of one execution of a plan.

    ``how`` is done, refused, stopped or died, and ``reason`` explains it. ``acts`` is the number of changes sent to
    the cluster, and ``view`` is the cluster's current state. ``leaves`` is the address that the procedure removes, and
    ``comes`` is the address that it adds. Each is "" if there is none.
    """

    at: float
    how: str
    acts: int
    view: ClusterView
    leaves: str = ""
    comes: str = ""
    reason: str = ""


def kicked_server(act: OperatorAction) -> ServerEntry | None:
    """Return the configured server that the kick ``act`` targets by ID, ID prefix or address.

    Return None if no server or more than one server matches.
    """
    assert act.database is not None, "a kick must specify a database"
    text = str(act.arguments[2])
    servers = health.members(act.view, act.database)
    exact = [entry for entry in servers if entry.address == text]
    matches = exact or [entry for entry in servers if entry.sid4.startswith(text[:4])]
    return matches[0] if len(matches) == 1 else None


def kicked_host(act: OperatorAction) -> str | None:
    """Return the host of :func:`kicked_server`, or None."""
    entry = kicked_server(act)
    return host_of(entry.address) if entry is not None else None


def kicks_stale_member(act: OperatorAction) -> bool:
    """Check whether the kick ``act`` targets a stale member that shares its host with another configured server."""
    server = kicked_server(act)
    if server is None or act.database is None:
        return False
    configured, stale = health.stale_members_at(act.view, act.database, host_of(server.address))
    return server in stale and len(configured) > 1


def current_standing(view: ClusterView, database: Database) -> Standing:
    live = health.live_hosts(view, database) if view.leader(database) else health.running_hosts(view, database)
    return Standing(health.member_hosts(view, database), live)


def predict_standing(action: OperatorAction, database: Database, now: Standing) -> Standing | None:
    """Return the members and live servers after ``action``, or None if it neither stops nor removes a server."""
    if action.what == "kick" and action.database is database:
        entry = kicked_host(action)
        if entry is None:
            return None
        hosts = list(now.members)
        hosts.remove(entry)
        return Standing(tuple(hosts), now.live)
    down = find_stopped_hosts(action)
    return Standing(now.members, now.live - down) if down & set(now.members) & now.live else None


def find_stop_method(action: OperatorAction) -> StopMethod | None:
    """Return how ``action`` can stop servers, or None if it cannot."""
    if action.what == STOP_SERVERS:
        return StopMethod.SHUTDOWN
    if action.what == "kick":
        return None if kicks_stale_member(action) else StopMethod.DIRECT
    if action.what in ("delete_pod", "delete_pods", "remove_directory"):
        return StopMethod.DIRECT if find_stopped_hosts(action) else None
    if action.what in ("resume", "scale", "set_env", "restart_rollout") and CENTRAL in action.arguments[:2]:
        return StopMethod.CONTROLLER
    return None


def find_stopped_hosts(action: OperatorAction) -> frozenset[str]:
    """Return the hosts whose servers ``action`` stops."""
    view = action.view
    central = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.address]
    if action.what == "delete_pod":
        return frozenset(pod.address or "" for pod in central if pod.name == action.arguments[0])
    if action.what == "resume" and action.arguments[0] == CENTRAL and (workload := view.workload(CENTRAL)) is not None:
        victim = rollout_order.next_victim(view, workload)
        return frozenset(() if victim is None or victim.address is None else (victim.address,))
    if action.what == "delete_pods" and action.arguments[0] == CENTRAL:
        return frozenset(pod.address or "" for pod in central)
    if action.what in ("remove_directory", STOP_SERVERS):
        node = view.node(str(action.arguments[0]))
        return frozenset((node.address,)) if node is not None else frozenset()
    return _find_first_restart(view) if _starts_rollout(action) else frozenset()


def _find_first_restart(view: ClusterView) -> frozenset[str]:
    """Return the host whose pod a new rollout deletes first, but only while a member is down.

    If all members are running, P2 checks the actual result of the rollout, which needs no prediction.
    """
    if not any(health.is_down(view, host) for host in health.all_member_hosts(view)):
        return frozenset()
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    first = min(pods, key=lambda pod: rollout_order.deletion_sort_key(view, pod), default=None)
    return frozenset((first.address,)) if first is not None and first.ready and first.address else frozenset()


def _starts_rollout(action: OperatorAction) -> bool:
    """Check whether ``action`` changes the pod template of ovn-central while its rollout is not paused."""
    if action.what not in ("set_env", "restart_rollout") or action.arguments[1] != CENTRAL:
        return False
    central = action.view.workload(CENTRAL)
    if central is None or not central.is_resumed or central.available < central.replicas:
        return False  # A rollout deletes no Ready pod while another pod is unavailable.
    return action.what == "restart_rollout" or central.env.get(str(action.arguments[2])) != action.arguments[3]

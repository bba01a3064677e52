"""Conditions for running servers that cannot connect to each other because of TLS."""

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, installers
from harness.cluster.kube_ovn_releases import keeps_raft_on_tcp
from harness.cluster.preflight import Check
from harness.cluster.running_releases import find_central_releases
from harness.cluster.tls import is_tls_enabled
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.servers import configured_servers
from harness.procedures.diagnosis.stray_servers import other_scheme


def _protocol_mismatch(view: ClusterView) -> tuple[str, tuple[str, ...]]:
    """Return the protocol that a new server would use, and the databases whose members use a different one.

    The protocol is "" if there is no mismatch.
    """
    has_tls = is_tls_enabled(view)
    stays_on_tcp = all(map(keeps_raft_on_tcp, find_central_releases(view) or ("",)))
    if has_tls is None or (has_tls and stays_on_tcp):
        return "", ()
    own = "ssl" if has_tls else "tcp"
    names = tuple(str(db) for db in DATABASES if other_scheme(view, db, own))
    return own if names else "", names


@condition("tls-off", suppressed_ids=("majority-away", "LEADER", "ALIVE", "PODS", "ROLLOUT"))
def tls_off(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that TLS was disabled although the members use it. One finding covers both databases.

    The finding replaces the general findings about unresponsive members, because it is their cause.
    """
    own, names = _protocol_mismatch(view)
    if own == "tcp":
        yield Observation(
            f"TLS is disabled, but the members of {' and '.join(names)} use ssl: addresses, "
            "so a restarted server cannot connect",
            f"ENABLE_SSL of {CENTRAL} was set to false after the databases were created; "
            "each pod restart disconnects another member",
            "do not restart any pod; set ENABLE_SSL back to true for all Kube-OVN workloads, and the members will "
            f"reconnect without data loss. With Helm, {installers.describe_helm_value(installers.TLS_VALUE, 'true')}",
            evidence=(f"ENABLE_SSL of {CENTRAL}: false", f"{' and '.join(names)}: members at ssl: addresses"),
            databases=names,
            forbids_all=True,
        )


@condition("tls-rotation", suppressed_ids=("ALIVE",))
def detect_tls_rotation(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member that has a Ready pod but no TLS connection to its leader."""
    for database in DATABASES:
        pair = view.leader(database)
        if pair is None or not pair[1].address.startswith("ssl:"):
            continue
        up = {connection.nickname for connection in pair[1].connections if connection.connected}
        for server in configured_servers(view, database):
            runs = server.node is not None and server.node.ready and server.pod is not None and server.pod.ready
            if server.entry.is_self or not runs or server.entry.nickname in up or not pair[1].connections:
                continue
            yield Observation(
                f"the {database} servers on {pair[0]} and {server.name} are running but have no TLS connection "
                "to each other",
                "after a certificate renewal, nodes can have different certificates for up to two minutes",
                "wait two minutes, then check the status again; if the problem persists, "
                "compare the certificates on both nodes",
                tuple(
                    advice_commands.in_pod(view, node, "sha256sum /var/run/tls/cacert /var/run/tls/cert")
                    for node in (pair[0], server.name)
                ),
                (f"{database} status of {pair[0]}: Connections: shows no connection to {server.entry.nickname}",),
                (server.host,),
                (database.value,),
                forbids_all=True,
            )


@condition("tls-switched", has_plan_check=True)
def tls_switched(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that TLS was enabled although the members use plain TCP. One finding covers both databases.

    Only plans in which a server joins or rejoins are refused.
    """
    own, names = _protocol_mismatch(view)
    if own == "ssl":
        yield Observation(
            f"a new server could not join, because it would use TLS and the members of {' and '.join(names)} "
            "use plain TCP",
            f"ENABLE_SSL of {CENTRAL} was set to true after the databases were created, "
            "and existing servers keep their tcp: addresses",
            "set ENABLE_SSL back to false for all Kube-OVN workloads. With Helm, "
            f"{installers.describe_helm_value(installers.TLS_VALUE, 'false')}. To keep TLS, "
            "rebuild the databases: ovnswap explain tls-switched",
            evidence=(f"ENABLE_SSL of {CENTRAL}: true", f"{' and '.join(names)}: members at tcp: addresses"),
            databases=names,
        )

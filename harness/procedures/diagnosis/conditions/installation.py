"""Conditions for unsupported installation modes of ovn-central, and for OVS releases with known bugs."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Report
from harness.cluster.installation import CONTAINER_DIRECTORY
from harness.cluster.kube_ovn_releases import parse_release
from harness.cluster.preflight import Check
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.running_releases import find_central_releases
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.conditions.wrong_values import UNEXPLAINED_STATE
from harness.procedures.diagnosis.servers import pods_are_listed
from harness.procedures.diagnosis.standalone_mode import (
    CONVERSION,
    find_standalone_host,
    format_conversion,
    keeps_standalone_files,
)
from harness.procedures.steps.command_lines import set_env_command
from harness.util.quoting import word


@condition(
    "unsupported-mode", suppressed_ids=("DRIFT", "HALFWAY", "LEADER", "ALIVE", "no-leader", "no-answer", "label")
)
def detect_unsupported_mode(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report an ovn-central workload that is installed in a mode that no procedure supports."""
    central = view.workload(CENTRAL)
    if central is not None and central.unsupported and UNEXPLAINED_STATE not in central.unsupported[3:]:
        seen, why, todo, *other = central.unsupported
        yield replace(Observation(seen, why, todo, evidence=(central.ref,), forbids_all=True), id="".join(other))


@condition("standalone-database", suppressed_ids=("LEADER", "ALIVE", "HALFWAY", "DRIFT", "PODS", "unsupported-mode"))
def detect_standalone_database(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each database for which every responding server says that it is not clustered."""
    if (central := view.workload(CENTRAL)) is not None and central.strategy == "Recreate":
        return  # This is a single-replica installation without Raft (OVN_CENTRAL_MODE=single in the chart's values).
    for database in DATABASES:
        reports = [report for report in view.reports if report.database is database]
        unclustered = [report for report in reports if report.status is None and has_no_cluster(report.error)]
        if not unclustered or any(report.status is not None for report in reports):
            continue
        if host := find_standalone_host(view):
            yield _single_node_finding(view, database, unclustered, host)
        elif not view.node_ips and pods_are_listed(view):
            yield _empty_node_ips_finding(view, database, unclustered)
        else:
            yield _standalone_finding(view, database, unclustered)


def _single_node_finding(view: ClusterView, database: Database, unclustered: Sequence[Report], host: str) -> Check:
    """Return the finding for a release that runs standalone databases on a single node."""
    return Observation(
        f"{database} is a standalone database, because {CENTRAL} has only one node",
        "this is normal for a single node since Kube-OVN v1.17.0, but ovnswap's plans need a Raft cluster",
        f"no action is needed unless you want to add a node or restore a backup. In that case, {CONVERSION}",
        format_conversion(view, host),
        tuple(f"{database} server on {report.node}: {report.error}" for report in unclustered),
        databases=(database.value,),
        forbids_all=True,
    )


def _standalone_finding(view: ClusterView, database: Database, unclustered: Sequence[Report]) -> Check:
    """Return the finding for servers that are not clustered, or ask for the Deployment if that may be intended."""
    names = ", ".join(report.node for report in unclustered)
    if not view.knows(Fact.LABEL) and [pod.ready for pod in view.pods_of(CENTRAL) if pod.active] == [True]:
        # The only server is healthy and the input lacks the Deployment, so this may be a single-replica installation.
        return Observation(
            f"{database} is not clustered, and its only server, on {names}, is Ready",
            "this is normal in single-replica mode (OVN_CENTRAL_MODE=single); otherwise a recovery is incomplete",
            "add the Deployment to the input, so that ovnswap can determine the mode",
            (f"kubectl get deployment {CENTRAL} {advice_commands.kubectl_with_namespace(view)} -o yaml",),
            databases=(database.value,),
            forbids_all=True,
        )
    file = f"{CONTAINER_DIRECTORY}/{database.file}"
    return Observation(
        f"{database} is not running as a clustered database on {names}",
        "a standalone database has no replicas and no members to change",
        "back up the file and check whether it is standalone; in a recovery, "
        "the first node in NODE_IPS bootstraps a cluster from its standalone file when its pod starts"
        + (", provided that NODE_IPS has several entries" if keeps_standalone_files(view) else ""),
        tuple(
            advice_commands.in_pod(view, report.node, f"sh -c 'ovsdb-tool db-is-standalone {file} && echo standalone'")
            for report in unclustered
        ),
        tuple(f"{database} server on {report.node}: {report.error}" for report in unclustered),
        databases=(database.value,),
        forbids_all=True,
    )


def _empty_node_ips_finding(view: ClusterView, database: Database, unclustered: Sequence[Report]) -> Check:
    """Return the finding for an empty NODE_IPS, which makes the start script run standalone databases."""
    addresses = [pod.address for pod in view.pods_of(CENTRAL) if pod.active and pod.address]
    others = (
        ". Each pod has its own data and only that of the first address is kept, "
        "so check which node has the correct data"
    )
    value = word(f"NODE_IPS={','.join(addresses)}")
    commands: tuple[str, ...] = (set_env_command(view, "Deployment", CENTRAL, value),)
    if len(addresses) > 1:
        # Since v1.15.18 and v1.16.3, standalone pods are Ready. A rollout would replace only one of them, which takes
        # another one for the leader and never joins.
        at = advice_commands.kubectl_with_namespace(view)
        commands = (
            f"kubectl scale deployment/{CENTRAL} {at} --replicas=0",
            f"kubectl wait pod {at} -l app={CENTRAL} --for=delete --timeout=5m",
            *commands,
            f"kubectl scale deployment/{CENTRAL} {at} --replicas={len(addresses)}",
        )
    central = view.workload(CENTRAL)
    by = central.managed_by if central is not None else ""
    values = (
        ". Also set MASTER_NODES in the chart's values (masterNodes in chart v2), "
        f"because {by} derives NODE_IPS from it"
    )
    return Observation(
        f"{database} is a standalone database, because NODE_IPS of deployment/{CENTRAL} is empty",
        "the start script needs NODE_IPS to create a cluster",
        "set NODE_IPS, so that the start script converts the database to a cluster"
        + others * (len(addresses) > 1)
        + values * bool(by),
        commands,
        tuple(f"{database} server on {report.node}: {report.error}" for report in unclustered),
        databases=(database.value,),
        forbids_all=True,
    )


# -- ovsdb-server releases --


class OvsBug(NamedTuple):
    """A known OVS bug: its description, the commit that fixed it, and each branch's first fixed release.

    ``images`` is a range of Kube-OVN 1.x releases, as (minor, patch) pairs. Their images may report a fixed OVS
    version although they lack the fix. ``introduced`` is the first OVS release with the bug. ``needs_manual_change`` is
    false if the bug can also affect ovnswap's procedures and an idle cluster.
    """

    description: str
    commit: str
    fixed: tuple[tuple[int, int, int], ...]
    images: tuple[tuple[int, int], tuple[int, int]] = ((0, 0), (0, 0))
    introduced: tuple[int, int, int] = (0, 0, 0)
    needs_manual_change: bool = True


OVS_BUGS = (
    OvsBug(
        "a server can never join again after an interrupted join",
        "999ba294f",
        ((2, 13, 7), (2, 14, 5), (2, 15, 4), (2, 16, 3), (2, 17, 1), (3, 0, 0)),
    ),
    OvsBug(
        "a member can get stuck in the joining state, and joining a large database can fail",
        "af5a99737",
        ((2, 17, 10), (3, 0, 7), (3, 1, 5), (3, 2, 3), (3, 3, 1), (3, 4, 0)),
        ((12, 5), (12, 11)),
    ),
    OvsBug(
        "cluster/leave can cause quorum loss while another member is down",
        "9d15da43b",
        ((3, 3, 5), (3, 4, 3), (3, 5, 1), (3, 6, 0)),
        ((13, 4), (13, 7)),
    ),
    OvsBug(
        "a pre-vote can count as a real vote, so an outdated server can become leader and lose acknowledged writes",
        "5f12cd410",
        ((3, 3, 8), (3, 4, 5), (3, 5, 3), (3, 6, 2), (3, 7, 0)),
        ((14, 15), (14, 20)),
        introduced=(3, 3, 0),
        needs_manual_change=False,
    ),
)
"""Known bugs from the history of ovsdb/raft.c. The fixed releases come from the tags that contain each commit.

Kube-OVN builds the tip of an OVS branch (dist/images/Dockerfile.base). OVS gives a branch the next version number as
soon as it has made a release ("Prepare for 3.3.5."). An image can therefore report a version without containing all of
that version's fixes.
"""


def is_affected(release: tuple[int, int, int], fault: OvsBug, kube_ovn: str = "") -> bool:
    """Return whether the OVS ``release`` has the bug ``fault``, or may have it in the image of release ``kube_ovn``.

    If the fix was not backported to the branch of ``release``, the release is affected if its branch is older than the
    first branch that had the fix from the start.
    """
    if release < fault.introduced:
        return False
    branch = next((fixed for fixed in fault.fixed if fixed[:2] == release[:2]), None)
    if release == branch and fault.images[0] <= parse_release(kube_ovn) <= fault.images[1] != (0, 0):
        return True
    return release < branch if branch is not None else release < fault.fixed[-1]


@condition("ovs-release", blocks_plans=False)
def detect_known_ovs_bugs(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn about known bugs in the OVS release. This requires the patch version, such as 3.1.0 instead of 3.1."""
    match = re.fullmatch(r"v?(\d+)\.(\d+)\.(\d+)(?:\D.*)?", view.versions.ovs)
    if match is None:
        return
    release = int(match[1]), int(match[2]), int(match[3])
    images = find_central_releases(view) or ("",)
    bugs = [bug for bug in OVS_BUGS if any(is_affected(release, bug, image) for image in images)]
    if bugs:
        why = "ovnswap's procedures are not affected, but manual changes may be"
        if not all(bug.needs_manual_change for bug in bugs):
            why = "in rare cases, a server that restarts during an election can trigger data loss with any procedure"
        yield Observation(
            f"OVS {view.versions.ovs} has {'known Raft bugs' if len(bugs) > 1 else 'a known Raft bug'}: "
            f"{'; '.join(bug.description for bug in bugs)}",
            why,
            "upgrade Kube-OVN when convenient, because its image includes OVS",
            evidence=tuple(f"fixed in openvswitch/ovs {bug.commit}" for bug in bugs),
        )

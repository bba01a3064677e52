"""Describe the Helm command that follows a change: why it is needed, what the operator fills in, and what restarts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.addresses import join_list
from harness.cluster.helm_upgrade import (
    CHART_V1,
    CHART_V2,
    CONTEXT_OPTION,
    REPOSITORY,
    InstalledChart,
    find_installed_chart,
    format_upgrade,
)
from harness.cluster.other_containers import ADDRESS_VARIABLES
from harness.cluster.ovs_restart.unused_lists import DPDK_DAEMONSET
from harness.procedures import steps

_PURPOSE = (
    "run the Helm command below right after the change. It stores the member list, and keeps all other values. "
    "Without it, a rollback restores the list of Helm's last revision, as a failed --atomic upgrade does. "
    "If Helm reports a conflict, the list does not match the cluster, so do not force the upgrade"
)
_RESULT = (
    "the list is stored only if the Helm command prints STATUS: deployed. If the command fails, Helm's next upgrade "
    "restores the old list, even if Helm shows the new values. Fix the cause, and rerun the command until it succeeds"
)
_HOOKS_RUN = (
    "the Helm command runs the chart's hook, which ends OVN's compatibility mode, but fails while a node is down. "
    "In that case, add --no-hooks, and run the command again without it once every node is Ready"
)
_HOOKS_PENDING = (
    f"with chart {CHART_V2} before v1.15.5, the Helm command can start OVN's compatibility mode. "
    "To end that mode, run the command again without --no-hooks once every node is Ready"
)
_POSTPONEMENT = "To postpone a restart, postpone the command, and do not upgrade or roll back the release until then"


def describe_helm_upgrade(view: ClusterView, members: Sequence[str], planned: Sequence[steps.Step]) -> Iterator[str]:
    """Yield the notes for a cluster with ``members`` after the steps ``planned``. The last one is the command."""
    installed = find_installed_chart(view)
    central = view.workload(CENTRAL)
    is_set = central.sets_version_compatibility if central is not None else None
    needs_hook = installed.may_start_compatibility_mode(is_set=is_set)
    # Storing the list is more urgent, so the hook runs only if it is likely to be needed and can succeed.
    runs_hooks = needs_hook and bool(installed.version) and all(node.ready for node in view.nodes)
    yield _PURPOSE
    yield _RESULT
    if needs_hook:
        yield _HOOKS_RUN if runs_hooks else _HOOKS_PENDING
    yield _describe_restarts(view, installed, members, planned, is_set=is_set)
    yield _describe_source(installed)
    yield f"{format_upgrade(installed, members, runs_hooks=runs_hooks)} {CONTEXT_OPTION}"


def _describe_restarts(
    view: ClusterView,
    installed: InstalledChart,
    members: Sequence[str],
    planned: Sequence[steps.Step],
    *,
    is_set: bool | None,
) -> str:
    """Return the note about restarts. ``is_set`` is whether ovn-central has a value for OVN_VERSION_COMPATIBILITY."""
    restarts = []
    if installed.may_change_version_compatibility(is_set=is_set):
        is_certain = is_set is not None and bool(installed.chart and installed.version)
        cause = f"{'because' if is_certain else 'if'} the chart changes OVN_VERSION_COMPATIBILITY"
        restarts.append(f"{CENTRAL} without ovnswap's checks, {cause}")
    if outdated := _list_outdated_workloads(view, members, planned):
        restarts.append(f"{' and '.join(outdated)}, because the run does not give them this exact list")
    # No plan updates this DaemonSet, and a view does not have its list.
    if view.workload(DPDK_DAEMONSET) is not None:
        restarts.append(f"{DPDK_DAEMONSET} if it has another list, which interrupts the traffic of each DPDK node")
    if not restarts:
        return "the Helm command restarts no pod, unless Helm reverts a manual change of a workload"
    return f"the Helm command restarts the pods of {'. It also restarts '.join(restarts)}. {_POSTPONEMENT}"


def _list_outdated_workloads(view: ClusterView, members: Sequence[str], planned: Sequence[steps.Step]) -> list[str]:
    """Return the workloads whose template the upgrade changes, such as an ovs-ovn whose restart was deferred."""
    lists = {
        workload.name: workload.env[variable]
        for workload in view.workloads
        for variable in ADDRESS_VARIABLES
        if variable in workload.env
    }
    for step in planned:
        if isinstance(step, steps.SetEnv) and step.variable in ADDRESS_VARIABLES:
            lists[step.workload] = join_list(step.addresses)
        elif isinstance(step, steps.UpgradeChart):
            lists.clear()
    # Another order of the same addresses also changes the template.
    return [name for name, listed in lists.items() if listed != join_list(tuple(members))]


def _describe_source(installed: InstalledChart) -> str:
    """Return the note about the parts of the command that the cluster does not show."""
    variables = {
        "RELEASE": installed.release_name,
        "RELEASE_NAMESPACE": installed.release_namespace,
        f"CHART ({CHART_V1} or {CHART_V2})": installed.chart,
        "CHART_VERSION": installed.version,
    }
    # An upgrade with another chart would replace the release's objects, and the values would have other keys.
    sentences = [
        "compare the Helm command with the release's chart and version (helm list --all-namespaces)",
        f"It assumes a chart repository named {REPOSITORY}",
        "If Kube-OVN is a subchart, set the list in its parent instead",
    ]
    if unknown := [name for name, value in variables.items() if not value]:
        sentences.append(f"Set these shell variables from that output: {', '.join(unknown)}")
    if not installed.chart:
        sentences.append("The command has the keys of both charts, and each chart ignores the other's")
    return ". ".join(sentences)

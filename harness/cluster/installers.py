"""Detect whether Helm, Argo CD or Flux manages Kube-OVN, and build the commands that keep it from reverting a change.

These tools revert manual changes. Helm does so at the next upgrade. Argo CD and Flux do so within minutes, even during
a run.

The ``helm upgrade`` command stores a member list in Kube-OVN's release, and changes no other value. Each of Kube-OVN's
two charts silently ignores the other's keys, so advice about a Helm value always names both.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from harness.cluster.addresses import split_list
from harness.cluster.kube_ovn_releases import ignores_version_compatibility, parse_release
from harness.cluster.names import MONITOR
from harness.cluster.view import CENTRAL, ClusterView, Workload
from harness.cluster.workload_fields import HelmAnnotations, read_node_affinity_terms
from harness.util.quoting import word

CHART_V1, CHART_V2 = "kube-ovn", "kube-ovn-v2"
REPOSITORY = "kubeovn"
"""The name that Kube-OVN's installation guide gives to its chart repository."""
CONTEXT_OPTION = '--kube-context "${CONTEXT:?set it to the kubeconfig context}"'
"""The option that selects the cluster. The command line replaces it if it knows the context."""
REUSE_VALUES, RESET_THEN_REUSE_VALUES = "--reuse-values", "--reset-then-reuse-values"

_DEFAULT_LABEL_KEY = "kube-ovn/role"
_CHART_V2_LABEL = "app.kubernetes.io/part-of"
_FIRST_RELEASE_WITH_CHART_V2 = (14, 0)
_FIRST_RELEASE_WITHOUT_REPLICA_COUNT = (13, 0)
_FIRST_CHART_V1_THAT_EMPTIES_COMPATIBILITY = (13, 0)
_FIRST_CHART_V2_WITH_STORED_COMPATIBILITY = (15, 5)
_FIRST_CHART_V2_PATCHES_WITH_EXACT_AFFINITY = {16: 23, 17: 4}
"""The first patch of each release line in which ``masterNodes`` changes the node affinity. Later lines all do."""

TLS_VALUE = "networking.ENABLE_SSL (chart v2: networking.enableSsl)"
MEMORY_LIMIT_VALUE = "ovn-central.limits.memory (chart v2: central.resources.limits.memory)"
NORTHD_PROBE_INTERVAL_VALUE = "networking.OVN_NORTHD_PROBE_INTERVAL (chart v2: central.ovnNorthdProbeInterval)"
NODE_LABEL_VALUE = "MASTER_NODES_LABEL (chart v2: the map masterNodesLabels)"

ARGO, FLUX, HELM = "Argo CD", "Flux", "Helm"

_TOOLS_BY_KEY_PREFIX = {
    "argocd.argoproj.io/": ARGO,
    "helm.toolkit.fluxcd.io/": FLUX,
    "kustomize.toolkit.fluxcd.io/": FLUX,
}
"""The label and annotation prefixes that identify each tool.

See "Resource Tracking" in the Argo CD documentation, and "Kustomization" and "Helm Releases" in that of Flux.
"""
_TOOLS_BY_FIELD_MANAGER = {"argocd": ARGO, "kustomize-controller": FLUX, "helm-controller": FLUX}
"""The prefixes of each tool's manager name in ``managedFields``."""
_INSTANCE_LABEL = "app.kubernetes.io/instance"
"""The tracking label of Argo CD before version 3. Kube-OVN's charts do not set it."""

_SUSPEND_ADVICE = {
    ARGO: "disable automatic sync of the Argo CD application, also in any parent application or ApplicationSet",
    FLUX: "set spec.suspend to true in the Flux HelmRelease or Kustomization, also in any parent Kustomization",
}


@dataclass(frozen=True, slots=True)
class InstalledChart:
    """Kube-OVN's Helm release. A field is "" if it is unknown."""

    release_name: str = ""
    release_namespace: str = ""
    chart: str = ""
    version: str = ""
    may_have_older_defaults: bool = False
    """Whether the release may use the defaults of an earlier chart version, as it does after ``--reuse-values``."""

    @property
    def reuse_option(self) -> str:
        """The option with which an upgrade keeps the release's other values.

        ``--reuse-values`` also keeps the defaults that the release was installed with, but passes a stored null to the
        templates. Chart v2 copies whole maps into its workloads, so a null that has removed the default node label
        becomes a requirement that no node meets. ``--reset-then-reuse-values`` removes such a key again, but takes the
        defaults of the named chart. Chart v1 has no need for that, and would lose an edited values.yaml.
        """
        if self.chart not in (CHART_V2, "") or self.may_have_older_defaults:
            return REUSE_VALUES
        return RESET_THEN_REUSE_VALUES

    @property
    def may_need_replica_count(self) -> bool:
        """Whether the chart may take the replica count from ``replicaCount``. Later charts ignore that value."""
        # An unknown version parses as (0, 0).
        return self.chart != CHART_V2 and parse_release(self.version) < _FIRST_RELEASE_WITHOUT_REPLICA_COUNT

    def may_change_version_compatibility(self, *, is_set: bool | None) -> bool:
        """Check whether an upgrade to the same version may change OVN_VERSION_COMPATIBILITY in ovn-central.

        ``is_set`` is whether the variable has a value, or None if that is unknown.
        """
        if ignores_version_compatibility(self.version):
            return False  # These charts do not have the variable.
        release = parse_release(self.version)
        # Chart v1 sets it only in an upgrade to another version, and the next upgrade empties it.
        is_recent = not self.version or release >= _FIRST_CHART_V1_THAT_EMPTIES_COMPATIBILITY
        if self.chart != CHART_V2 and is_recent and is_set is not False:
            return True
        return self.may_start_compatibility_mode(is_set=is_set)

    def may_start_compatibility_mode(self, *, is_set: bool | None) -> bool:
        """Check whether an upgrade to the same version may limit ovn-northd to the flows of an older OVN release.

        Only the chart's post-upgrade hook ends that mode. ``is_set`` is whether OVN_VERSION_COMPATIBILITY has a value.
        """
        # Early versions of chart v2 leave the variable empty at the installation, and set it in every upgrade.
        is_early = parse_release(self.version) < _FIRST_CHART_V2_WITH_STORED_COMPATIBILITY
        return self.chart in (CHART_V2, "") and is_early and is_set is not True


def find_installed_chart(view: ClusterView) -> InstalledChart:
    """Return what ``view`` shows about the Helm release of ovn-central."""
    central = view.workload(CENTRAL)
    owner = central.helm if central is not None else HelmAnnotations()
    stated = next((workload.helm for workload in view.workloads if workload.helm.chart), HelmAnnotations())
    # A chart's default image has the chart's version. The stated version takes precedence, because a value can select
    # another image.
    version = stated.chart_version or view.versions.kube_ovn
    # Another image can also be the default that an upgrade with --reuse-values has kept. In chart v2, such an upgrade
    # works only if no null has removed the default label.
    has_other_image = parse_release(version) != parse_release(view.versions.kube_ovn)
    return InstalledChart(
        release_name=owner.release_name,
        release_namespace=owner.release_namespace,
        chart=stated.chart or _infer_chart(view),
        version=version,
        may_have_older_defaults=has_other_image and view.label[0] == _DEFAULT_LABEL_KEY,
    )


def would_list_change_affinity(view: ClusterView) -> bool:
    """Check whether the chart finds the members by label, and would change their node affinity if it got a list.

    Without ``masterNodes``, recent versions of chart v2 let an empty value in ``masterNodesLabels`` match every value.
    With it, they require the empty value itself (central-deployment.yaml). The affinity then changes, which restarts
    every member, and excludes the nodes whose label has another value.
    """
    installed, central = find_installed_chart(view), view.workload(CENTRAL)
    if central is None or installed.chart != CHART_V2 or not _may_require_exact_labels(installed.version):
        return False
    if not any(expression["operator"] == "Exists" for expression in _list_affinity_expressions(central)):
        return False
    monitor = view.workload(MONITOR)
    if monitor is None or not monitor.placing:
        return True
    # The chart applies masterNodesLabels to kube-ovn-monitor too. If that does not require the label, ovn-central has
    # the user's own affinity, which applies only if the values already have a list.
    keys = [expression["key"] for expression in _list_affinity_expressions(monitor)]
    return view.label[0] in (*keys, *(monitor.placing.get("nodeSelector") or {}))


def _list_affinity_expressions(workload: Workload) -> list[Mapping[str, Any]]:
    terms = read_node_affinity_terms(workload.placing) or []
    return [expression for term in terms for expression in term.get("matchExpressions") or []]


def _may_require_exact_labels(version: str) -> bool:
    minor, patch = parse_release(version)
    first_patches = _FIRST_CHART_V2_PATCHES_WITH_EXACT_AFFINITY
    if minor in first_patches:
        return patch >= first_patches[minor]
    # An unknown version parses as (0, 0).
    return minor == 0 or minor > max(first_patches)


def _infer_chart(view: ClusterView) -> str:
    if any(_CHART_V2_LABEL in pod.labels for pod in view.pods_of(CENTRAL)):
        return CHART_V2
    if view.versions.kube_ovn and parse_release(view.versions.kube_ovn) < _FIRST_RELEASE_WITH_CHART_V2:
        return CHART_V1
    # A missing label proves nothing, because older cluster files omit it.
    return ""


def format_upgrade(installed: InstalledChart, addresses: Sequence[str], *, runs_hooks: bool = False) -> str:
    """Return the command that sets the member list to ``addresses``. Without any, the chart uses the labeled nodes.

    The chart's hooks are skipped by default. They prepare a change of the version, and need the ovs-ovn pod of every
    node. While a node is down, they fail, and Helm then keeps the old list for its next upgrade.

    An unknown part becomes a shell variable, and the shell refuses the command until that variable is set.
    """
    release = _quote_or_require(installed.release_name, "RELEASE")
    chart = _quote_or_require(installed.chart, "CHART")
    namespace = _quote_or_require(installed.release_namespace, "RELEASE_NAMESPACE")
    version = _quote_or_require(installed.version, "CHART_VERSION")
    # Without these options, Helm would select the newest chart and reset every other value, including TLS.
    options = [f"--version {version}", installed.reuse_option]
    if not runs_hooks:
        options.append("--no-hooks")
    options += [f"--set {word(assignment)}" for assignment in list_assignments(installed, addresses)]
    return f"helm upgrade {release} {REPOSITORY}/{chart} -n {namespace} {' '.join(options)}"


def list_assignments(installed: InstalledChart, addresses: Sequence[str]) -> list[str]:
    """Return the arguments of ``--set``. If the chart is unknown, set both keys, because each ignores the other's."""
    assignments = []
    if installed.chart != CHART_V2:
        # Helm splits an argument at unescaped commas.
        assignments.append("MASTER_NODES=" + "\\,".join(addresses))
    if installed.chart in (CHART_V2, ""):
        assignments.append(f"masterNodes={{{','.join(addresses)}}}" if addresses else "masterNodes=")
    if addresses and installed.may_need_replica_count:
        assignments.append(f"replicaCount={len(addresses)}")
    return assignments


def _quote_or_require(value: str, variable: str) -> str:
    return word(value) if value else f'"${{{variable}:?}}"'


def describe_helm_value(keys: str, value: object) -> str:
    """Return the instruction to change one Helm value. An upgrade that passes only that value resets all others."""
    return f"set {keys} to {value}, and keep all other values"


def find_managing_tool(metadata: Mapping[str, Any]) -> str:
    """Return the tool that manages an object, or "" if the metadata does not identify one."""
    labels: Mapping[str, str] = metadata.get("labels") or {}
    marks = (*labels, *(metadata.get("annotations") or {}))
    writers = [str(entry.get("manager", "")) for entry in metadata.get("managedFields") or []]
    for known, keys in ((_TOOLS_BY_KEY_PREFIX, marks), (_TOOLS_BY_FIELD_MANAGER, writers)):
        for prefix, name in known.items():
            if any(key.startswith(prefix) for key in keys):
                return name
    by = str(labels.get("app.kubernetes.io/managed-by", ""))
    return ARGO if _INSTANCE_LABEL in labels and by != HELM else by


def describe_external_change(workload: Workload | None) -> str:
    """Return a clause that explains a change to ``workload`` during a run. For Argo CD and Flux, include the fix."""
    by = workload.managed_by if workload is not None else ""
    return (
        f"{by} reverted the change; {_SUSPEND_ADVICE[by]}, then resume the run"
        if by in _SUSPEND_ADVICE
        else "another client or an earlier step has changed it"
    )


def conflict_remediation(metadata: Mapping[str, Any]) -> str:
    """Return the suggested fix for an object that was modified during a run."""
    return (
        f"{_SUSPEND_ADVICE.get(find_managing_tool(metadata), 'find out which user or tool changed it')}, "
        "then rerun this command"
    )


def describe_suspension(workload: Workload) -> str:
    """Return the instruction to suspend the tool that would restore the replica count of ``workload``."""
    unknown = "suspend any tool that restores its replica count, such as Argo CD or Flux"
    return _SUSPEND_ADVICE.get(workload.managed_by, unknown)


def revert_prevention_advice(workload: Workload, addresses: str, *, discovers_members: bool = False) -> str:
    """Explain how to keep the managing tool from reverting a change to ``addresses``. Return "" for no known tool.

    Every rendering of the chart regenerates NODE_IPS, OVN_DB_IPS and the replica count (``kubeovn.ovnCentralNodeIPs``,
    ``nodeCount``). Argo CD uses ``helm template``, which cannot look up nodes. Without an explicit list, it renders one
    replica and no addresses. ``discovers_members`` is the result of :func:`would_list_change_affinity`.
    """
    by = workload.managed_by
    if by in _SUSPEND_ADVICE:
        if discovers_members:
            task = "leave masterNodes unset, because it would change the node affinity of ovn-central"
        else:
            task = f"set MASTER_NODES (masterNodes in chart v2) to {addresses} in the values of Kube-OVN's chart"
        return (
            f"{by} would revert this change during the run. Before the run, {_SUSPEND_ADVICE[by]}. Afterwards, {task}, "
            f"then re-enable {by}"
        )
    if by != HELM:
        return ""
    installed = InstalledChart(workload.helm.release_name, workload.helm.release_namespace, version=workload.release)
    return f"right after the change, run: {format_upgrade(installed, split_list(addresses))} {CONTEXT_OPTION}"

"""Compare the lab's workloads with those that a chart renders."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from ci.upstream.chart_facts import REFUSAL_PREFIX, Facts, extract_facts
from ci.upstream.chart_rendering import Rendering
from ci.upstream.chart_variants import VARIANTS, Variant
from fake_kube.kube_ovn import (
    CENTRAL,
    CNI,
    CONTROLLER,
    IC_CONTROLLER,
    MONITOR,
    OVS_DAEMONSET,
    OVS_DPDK,
    PINGER,
    auxiliary_workloads,
    workloads,
)
from fake_kube.objects import Object
from fake_kube.profile import MASTER_BRANCH, kube_ovn_profile
from fake_kube.start_script import VERSION_COMPATIBILITY
from harness.cluster.installers import CHART_V2, InstalledChart
from harness.cluster.kube_ovn_releases import parse_release
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY


@dataclass(frozen=True, slots=True)
class Difference:
    """A fact in which a workload of the lab differs from the chart's."""

    variant: str
    workload: str
    fact: str
    in_chart: Any
    in_lab: Any

    def __str__(self) -> str:
        return f"{self.workload} {self.fact}: the chart has {self.in_chart!r}, and the lab has {self.in_lab!r}"


@dataclass(frozen=True, slots=True)
class Simplification:
    """A deliberate difference from the charts. ``last_release`` limits it to that release and earlier ones."""

    workloads: tuple[str, ...]
    facts: tuple[str, ...]
    reason: str
    last_release: str = ""

    def covers(self, difference: Difference, revision: str) -> bool:
        is_later = not is_release(revision) or parse_release(revision) > parse_release(self.last_release)
        if self.last_release and is_later:
            return False
        return difference.workload in self.workloads and difference.fact in self.facts


SIMPLIFICATIONS = (
    Simplification(
        (OVS_DAEMONSET, OVS_DPDK, CONTROLLER, CNI, PINGER, MONITOR),
        ("livenessProbe",),
        "Only the probes of ovn-central can fail in a lab.",
    ),
    Simplification(
        (OVS_DAEMONSET, CONTROLLER, IC_CONTROLLER, CNI, PINGER, MONITOR),
        ("readinessProbe",),
        "Plans wait for Ready pods, so these delays and timeouts change only the duration of a run.",
    ),
    Simplification(
        (OVS_DPDK, MONITOR),
        ("databaseDirectory",),
        "ovnswap reads the mounts of a real pod, and uses a helper pod if none has the directory.",
    ),
    Simplification((PINGER,), ("hostNetwork",), "The lab has no pod network."),
    Simplification((CNI,), ("initContainers",), "No procedure edits this workload, and ipsec-cleanup is not modeled."),
    Simplification(("kubectl-ko-node-agent",), ("exists",), "The lab's kubectl ko runs in the pods of ovn-central."),
    Simplification(
        (IC_CONTROLLER,), ("nodeSelector",), "These charts ignore a custom label for this workload.", "v1.14.3"
    ),
    Simplification(
        (OVS_DPDK,), ("labels", "selector"), "The selector of chart v2 does not match its own pods.", "v1.14.15"
    ),
)


def list_unexpected(chart: str, revision: str, rendering: Rendering) -> list[Difference]:
    """Return the differences that are not among the :data:`SIMPLIFICATIONS`."""
    differences = compare(chart, revision, rendering)
    if not is_release(revision) and has_refused_layout(rendering):
        # The lab cannot model this layout before it is released, so only the refusal is checked.
        differences = (difference for difference in differences if difference.workload != CENTRAL)
    return [
        difference
        for difference in differences
        if not any(simplification.covers(difference, revision) for simplification in SIMPLIFICATIONS)
    ]


def has_refused_layout(rendering: Rendering) -> bool:
    """Check whether ovn-central has a container for each database, and ovnswap refuses it in every variant."""
    all_facts = [rendered.get(CENTRAL) for rendered in rendering.values()]
    return all(
        facts is not None and "ovn-nb" in facts["containers"] and facts["readByOvnswap"].startswith(REFUSAL_PREFIX)
        for facts in all_facts
    )


def is_release(revision: str) -> bool:
    return parse_release(revision) != (0, 0)


def compare(chart: str, revision: str, rendering: Rendering) -> Iterator[Difference]:
    """Yield every difference, including the deliberate ones. A revision that is not a release is modeled as master."""
    for variant in VARIANTS:
        rendered = rendering[variant.name]
        lab = _describe_lab(chart, revision if is_release(revision) else MASTER_BRANCH, variant)
        for name in sorted(rendered.keys() | lab.keys()):
            if name not in rendered or name not in lab:
                yield Difference(variant.name, name, "exists", name in rendered, name in lab)
                continue
            for fact, value in rendered[name].items():
                if value != lab[name][fact]:
                    yield Difference(variant.name, name, fact, value, lab[name][fact])


def build_lab_workloads(chart: str, release: str, variant: Variant) -> list[Object]:
    """Return the workloads of a lab with the settings of ``variant``."""
    profile, is_v2 = kube_ovn_profile(release), chart == CHART_V2
    items = workloads(
        profile,
        len(variant.addresses),
        ",".join(variant.addresses),
        variant.label,
        extra_workloads=variant.has_extra_workloads,
        directory=variant.directory,
        chart_v2=is_v2,
    )
    items += auxiliary_workloads(profile, variant.label, chart_v2=is_v2)
    for item in items:
        item["metadata"]["namespace"] = variant.namespace
        # Only the lab on kind uses TLS. Like this loop, it changes the variable in the workloads that have it.
        for variable in item["spec"]["template"]["spec"]["containers"][0]["env"]:
            if variable["name"] == "ENABLE_SSL" and variant.has_tls:
                variable["value"] = "true"
    return items


def _describe_lab(chart: str, release: str, variant: Variant) -> dict[str, Facts]:
    facts = {item["metadata"]["name"]: extract_facts(item) for item in build_lab_workloads(chart, release, variant)}
    # A lab takes this variable from its spec, so compare the value that ovnswap expects in a new installation.
    if kube_ovn_profile(release).sets_version_compatibility:
        starts_empty = InstalledChart(chart=chart, version=release).may_start_compatibility_mode(is_set=False)
        has_value = chart == CHART_V2 and not starts_empty
        facts[CENTRAL][VERSION_COMPATIBILITY] = CHART_V2_VERSION_COMPATIBILITY if has_value else ""
    return facts

"""The conditions for an nb that has lost, or may have lost, the ports of the cluster."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import ClusterView, Database
from harness.cluster.preflight import Check
from harness.cluster.symptoms import SymptomKind
from harness.procedures.diagnosis.base import Files, Observation, condition


@condition("empty-nb")
def detect_empty_nb(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that nb has no ports, although Kubernetes shows allocated interfaces."""
    for symptom in view.symptoms:
        if symptom.kind is SymptomKind.EMPTY_NB:
            yield Observation(
                f"nb is empty: {symptom.line}",
                "the members have probably lost their files and started a new database, so pods have no network",
                "keep the files of former members; to get the data back: ovnswap plan recover --copy NODE, or "
                "ovnswap plan restore FILE. If no copy exists, restart kube-ovn-controller, which rebuilds most rows",
                evidence=(f"{symptom.place}: no logical switch has a port",),
                databases=(Database.NB.value,),
            )


@condition("ports-not-checked", blocks_plans=False)
def detect_unread_ports(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn that the query for an empty nb failed."""
    for symptom in view.symptoms:
        if symptom.kind is SymptomKind.UNREAD_PORTS:
            yield Observation(
                f"ports NOT CHECKED: {symptom.line}",
                "an empty nb would not be detected",
                "run the command again, or run ovnswap verify",
                evidence=(f"{symptom.place}: {symptom.line}",),
            )

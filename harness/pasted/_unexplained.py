"""Describe input that was parsed, but that cannot be combined into one cluster."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Fact, Workload
from harness.errors import BadInput, OvnswapError
from harness.pasted.facts import PastedFacts
from harness.pasted.installation import DEFAULT_DATABASE_DIRECTORY, DEFAULT_NODE_LABEL
from harness.pasted.merge import KnownCluster, merge_facts
from harness.procedures.diagnosis.conditions.wrong_values import UNEXPLAINED_STATE

_ADVICE = (
    "if the cluster was changing, or the input is from different times, capture it again. "
    "Otherwise, find the cause in the output of these commands"
)


def describe_unexplained(facts: PastedFacts, namespace: str | None, error: BadInput) -> KnownCluster:
    """Return a cluster that has only the Raft statuses in ``facts``, and a blocking finding that reports ``error``."""
    namespace = namespace or next(iter(facts.namespaces), None)
    empty = ClusterView(0.0, namespace or "kube-system", DEFAULT_NODE_LABEL, DEFAULT_DATABASE_DIRECTORY, (), (), (), ())
    cluster = KnownCluster(replace(empty, unknown=frozenset(Fact), from_input=True))
    with suppress(OvnswapError):
        cluster = merge_facts(PastedFacts(answers=facts.answers, storage=facts.storage), namespace, None, partly=True)
    unsupported = (error.seen, explain_error(facts, error), _ADVICE, UNEXPLAINED_STATE)
    central = cluster.view.workload(CENTRAL) or Workload("Deployment", CENTRAL, CENTRAL, 0, {}, 0, 0, 0, 0)
    return replace(cluster, view=replace(cluster.view, workloads=(replace(central, unsupported=unsupported),)))


def explain_error(facts: PastedFacts, error: BadInput) -> str:
    """Return the cause of ``error``, followed by the first request that failed during the collection."""
    causes = [error.why] if error.why else []
    causes += [f"{failure.source} reports: {failure.error}" for failure in facts.failed_requests[:1]]
    return "; ".join(causes) or "cause unknown"

"""Every condition, by what it is about. Their order here is that of the findings: the most dangerous first."""

from harness.diagnosis.base import Condition
from harness.diagnosis.conditions import (
    between,
    dropped,
    installation,
    kubelet,
    majority,
    nodes,
    of_plans,
    outside,
    ovs_release,
    partly_told,
    storage,
    tls,
)

CATALOGUE: tuple[Condition, ...] = (
    *(outside.LAST, between.CHANGED, majority.LOST, outside.SECOND_CLUSTER),
    *(majority.AWAY, majority.NO_ANSWER, majority.NOT_ASKED, majority.ALONE, majority.RIVAL),
    *(installation.STANDALONE, installation.UNSUPPORTED),
    *(storage.REPLACED, storage.INCONSISTENT, storage.DISK_FULL, storage.DAMAGED, dropped.CONDITION),
    *(outside.ONE_DATABASE, outside.JOINING, tls.OFF, tls.ROTATION, tls.SWITCHED, majority.LEADER, of_plans.GHOST),
    *(nodes.MOVED, nodes.GONE, nodes.DRAINED, kubelet.SILENT, kubelet.NO_POD),
    *(outside.KICKED, outside.ANEW, of_plans.ALIVE, nodes.UNLISTED),
    *(majority.CONNECTION, majority.NORTHD, of_plans.HALFWAY, nodes.LABEL, nodes.CLOSED),
    *(of_plans.PODS, of_plans.ROLLOUT, partly_told.CONDITION, between.NOT_UNDERSTOOD, of_plans.DRIFT),
    *(storage.NOT_ASKED, storage.STALE, of_plans.VERSION, ovs_release.CONDITION),
)

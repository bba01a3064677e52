"""The catalogue of Raft conformance cases. ``labels.py`` lists the behaviors that it must cover.

Case names are keys in the recordings and in the failure corpus, so do not rename them.
"""

from tests.support.conformance.catalogue import join, kick, overlap, partition, restart, samples, subtle, upstream
from tests.support.conformance.catalogue.case import FAMILIES, Case, ExpectedReply, expect, ignore_reply

CASES: tuple[Case, ...] = (
    *kick.CASES,
    *join.CASES,
    *restart.CASES,
    *partition.CASES,
    *overlap.CASES,
    *samples.CASES,
    *subtle.CASES,
    *upstream.CASES,
)

__all__ = ["CASES", "FAMILIES", "Case", "ExpectedReply", "expect", "ignore_reply"]

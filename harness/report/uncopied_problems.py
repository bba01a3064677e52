"""Format the problems of the user's cluster that its lab does not have."""

from __future__ import annotations

from harness.cluster.spec import ClusterSpec
from harness.report.rehearsal_parts.brief import Remark
from harness.util.quoting import clean

UNCOPIED_LABEL = "not copied to the lab"


def describe_uncopied(spec: ClusterSpec) -> list[str]:
    return [clean(f"{finding}: {description}") for finding, description in spec.uncopied_problems]


def list_uncopied_remarks(spec: ClusterSpec) -> list[Remark]:
    return [
        Remark("warning", clean(f"{UNCOPIED_LABEL}: {finding}: {description}"), f"{UNCOPIED_LABEL}: {finding}")
        for finding, description in spec.uncopied_problems
    ]


def format_uncopied(spec: ClusterSpec) -> list[str]:
    return [f"{remark.label}: {remark.text}" for remark in list_uncopied_remarks(spec)]


def serialize_uncopied(spec: ClusterSpec) -> dict[str, object]:
    return {"notCopied": [{"id": finding, "seen": description} for finding, description in spec.uncopied_problems]}

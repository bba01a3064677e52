"""The lab for a program that the gate runs as a whole."""

from __future__ import annotations

from pathlib import Path

from harness.cluster.spec import ClusterSpec
from harness.gate.script_campaign import build_script_case
from harness.gate.subject import Subject
from harness.util.progress import Notify, discard


def infer_program_lab(subject: Subject, notify: Notify = discard) -> ClusterSpec:
    """Return the cluster that the user has stated for ``subject``, with the nodes that the program names."""
    verb = subject.verb if subject.shares_file else ""
    path, is_size_stated = Path(subject.file), bool(subject.stated_members)
    return build_script_case(
        path,
        subject.base,
        None,
        subject.arguments,
        verb,
        notify,
        is_size_stated=is_size_stated,
        new_nodes=subject.new_nodes,
    ).spec

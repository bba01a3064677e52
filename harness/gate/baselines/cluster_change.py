"""Move a case to the cluster that the base commit states, so that the base does not run with the new settings."""

from __future__ import annotations

from dataclasses import dataclass, replace

from harness.cluster import Versions
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.gate.cluster_matrix import with_installation_settings
from harness.rehearsal.case import Case
from harness.util.phrases import count_noun


@dataclass(frozen=True, slots=True)
class ClusterSettings:
    """The cluster on which one commit gates a procedure.

    Attributes:
        profiles: The releases that decide the verdict.
        copy: The lab that copies the cluster file, if there is one.
        initial_faults: The (fault, node) pairs from that file and from the key ``down``.
        members: The stated size, if there is one.
    """

    profiles: tuple[Versions, ...]
    copy: ClusterSpec | None = None
    initial_faults: tuple[tuple[str, str], ...] = ()
    members: int | None = None

    @property
    def member_names(self) -> frozenset[str]:
        """The members in the cluster file. The set is empty without such a file."""
        return frozenset(self.copy.node_names()[: self.copy.members] if self.copy else ())


@dataclass(frozen=True, slots=True)
class ClusterChange:
    """A pull request's change of the stated cluster. ``old_sizes`` are the sizes on which the base was gated."""

    old: ClusterSettings
    new: ClusterSettings
    old_sizes: tuple[int, ...]

    def explain_mismatch(self, case: Case) -> str:
        """Return why the base's cluster has no counterpart of ``case``, or "" if it has one."""
        if self.old.members != self.new.members and case.spec.members not in self.old_sizes:
            return f"the base was not gated with {count_noun(case.spec.members, 'member')}"
        if self.old.member_names != self.new.member_names:
            return "the base was gated with other node names"
        if self.old.copy is None or not self._runs_on_copy(case):
            return ""
        targets = (case.request.node, case.request.spare, *(fault.node for fault in case.planned_faults))
        for node in (*targets, *(node for _, node in case.spec.begin)):
            if node in case.spec.node_names() and node not in self.old.copy.node_names():
                return f"the base's cluster has no node {node}"
        return ""

    def translate(self, case: Case) -> Case:
        """Return ``case`` on the base's cluster, or unchanged if it has no counterpart there."""
        if self.explain_mismatch(case):
            return case
        spec, old_copy = case.spec, self.old.copy
        hazards = [fault for fault in spec.begin if fault not in self.new.initial_faults]
        begin = (*hazards, *self.old.initial_faults)
        if _is_program_case(case):
            spec = replace(spec, begin=begin)
        elif old_copy is not None and self._runs_on_copy(case):
            spec = replace(old_copy, begin=begin)
        elif old_copy is not None:  # A known failure from the corpus has its own nodes.
            spec = with_installation_settings(old_copy, spec)
        return replace(case, spec=replace(spec, versions=self._select_old_versions(case.spec.versions)))

    def _runs_on_copy(self, case: Case) -> bool:
        return self.new.copy is not None and case.spec.nodes == self.new.copy.nodes and not _is_program_case(case)

    def _select_old_versions(self, versions: Versions) -> Versions:
        """Return ``versions`` with each release that the pull request introduces replaced by the base's first one."""
        for component in ("kubernetes", "kube_ovn", "ovs"):
            old, new = ([getattr(row, component) for row in side.profiles] for side in (self.old, self.new))
            release = getattr(versions, component)
            if release in new and release not in old:
                versions = replace(versions, **{component: old[0]})
        return versions


def _is_program_case(case: Case) -> bool:
    """Return whether ``case`` runs a program as written. Each version of a program infers its own lab."""
    return case.request.procedure == ProcedureName.SCRIPT and not case.request.node

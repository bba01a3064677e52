"""Move a case to the cluster that its base states, and a fault to the same position in the base."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from difflib import SequenceMatcher
from itertools import product

from harness.cluster import Versions
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.gate.cluster_matrix import with_installation_settings
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.util.phrases import count_noun


def map_faults(
    faults: Sequence[PlannedFault],
    steps: Sequence[str],
    baseline_steps: Sequence[str],
    *,
    first_step: int,
    times: Sequence[float] = (),
) -> list[tuple[PlannedFault, ...]]:
    """Return each placement of ``faults`` in the baseline that corresponds to their placement in the procedure.

    ``steps`` and ``baseline_steps`` describe the steps of a plan, or the changes of a script. ``first_step`` is the
    step number of a fault that precedes the whole procedure. ``times`` has the time of each of a script's changes.
    """
    return list(
        product(*(_map_fault(fault, steps, baseline_steps, first_step=first_step, times=times) for fault in faults))
    )


def _map_fault(
    fault: PlannedFault, steps: Sequence[str], baseline_steps: Sequence[str], *, first_step: int, times: Sequence[float]
) -> list[PlannedFault]:
    if fault.step == first_step and fault.position is Position.BEFORE:
        return [fault]
    index = fault.step - 1
    for _, start, end, old_start, old_end in SequenceMatcher(a=steps, b=baseline_steps, autojunk=False).get_opcodes():
        if not start <= index < end:
            continue
        if end - start == old_end - old_start:  # The step is unchanged, or was edited in place.
            return [replace(fault, step=old_start + index - start + 1)]
        # The step may be an edited one, counted from either end of the edit.
        counterparts = (old_start + (index - start), old_end - (end - index))
        candidates = [replace(fault, step=old + 1) for old in counterparts if old_start <= old < old_end]
        # It may also be new. Its place in the baseline is then a gap, which can contain a check or a wait.
        if old_start == 0:
            candidates.append(PlannedFault(first_step, Position.BEFORE, fault.fault_name, fault.node))
        else:
            delay = times[index] - times[start - 1] if times and fault.node else 0.0
            candidates.append(PlannedFault(old_start, Position.AFTER, fault.fault_name, fault.node, delay=delay))
        if old_end < len(baseline_steps):
            candidates.append(PlannedFault(old_end + 1, Position.BEFORE, fault.fault_name, fault.node))
        return list(dict.fromkeys(candidates))
    # A script can make more changes after a fault than in its fault-free run.
    return [replace(fault, step=fault.step - len(steps) + len(baseline_steps))]


def change_lab(case: Case, lab: ClusterSpec, base_lab: ClusterSpec) -> Case:
    """Return ``case``, which was derived from the cluster ``lab``, with the settings in which ``base_lab`` differs.

    Everything that the case adds to its lab stays, such as the releases, the leaders and the hazard.
    """
    differences = {
        field.name: getattr(base_lab, field.name)
        for field in fields(ClusterSpec)
        if getattr(case.spec, field.name) == getattr(lab, field.name)
    }
    hazards = [fault for fault in case.spec.begin if fault not in lab.begin]
    begin = tuple(dict.fromkeys([*hazards, *base_lab.begin]))
    return replace(case, spec=replace(replace(case.spec, **differences), versions=case.spec.versions, begin=begin))


def pair_nodes(lab: ClusterSpec, base_lab: ClusterSpec) -> dict[str, str]:
    """Map each member and each spare node of ``lab`` to the one at the same position in ``base_lab``, if any."""
    names, base_names = lab.node_names(), base_lab.node_names()
    members = zip(names[: lab.members], base_names[: base_lab.members], strict=False)
    spares = zip(names[lab.members :], base_names[base_lab.members :], strict=False)
    return dict([*members, *spares])


def list_affected_nodes(case: Case) -> list[str]:
    """Return the nodes that ``case`` selects as leaders or for a fault."""
    with_faults = [*(node for _, node in case.spec.begin), *(fault.node for fault in case.planned_faults)]
    return [node for node in (*case.spec.leaders, *with_faults) if node in case.spec.node_names()]


def rename_affected_nodes(case: Case, names: Mapping[str, str]) -> Case:
    """Return ``case`` with ``names`` applied to the nodes of :func:`list_affected_nodes`."""
    spec = replace(
        case.spec,
        leaders=tuple(names.get(node, node) for node in case.spec.leaders),
        begin=tuple((fault, names.get(node, node)) for fault, node in case.spec.begin),
    )
    planned_faults = tuple(replace(fault, node=names.get(fault.node, fault.node)) for fault in case.planned_faults)
    return replace(case, spec=spec, planned_faults=planned_faults)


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
        for node in (case.request.node, case.request.spare, *list_affected_nodes(case)):
            if node in case.spec.node_names() and node not in self.old.copy.node_names():
                return f"the base's cluster has no node {node}"
        return ""

    def translate(self, case: Case) -> Case:
        """Return ``case`` with the base's releases and cluster file, or unchanged if it has no counterpart there."""
        if self.explain_mismatch(case):
            return case
        old_copy, new_copy = self.old.copy, self.new.copy
        if old_copy is not None and new_copy is not None and not _is_program_case(case):
            if self._runs_on_copy(case):
                case = change_lab(case, new_copy, old_copy)
            else:  # A known failure from the corpus has its own nodes.
                case = replace(case, spec=with_installation_settings(old_copy, case.spec))
        return replace(case, spec=replace(case.spec, versions=self._select_old_versions(case.spec.versions)))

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

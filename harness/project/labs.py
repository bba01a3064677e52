"""Give the labs of the Python API the cluster that the project's ovnswap.toml states."""

from dataclasses import replace
from functools import wraps
from pathlib import Path
from typing import Any

from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.executors.spec_support import check_references, require_supported
from harness.procedures.plan import Plan
from harness.project.find import find_config
from harness.rehearsal import campaign
from harness.rehearsal.lab_setup import apply_initial_faults
from harness.tape import Tape
lazy from harness.project.stated_cluster import load_stated_cluster


def read_default_cluster() -> ClusterSpec:
    """Return the stated cluster, or else one with the newest examined releases. Raise BadInput for an invalid file."""
    if (path := find_config(Path.cwd())) is None:
        return ClusterSpec()
    return load_stated_cluster(path).read_spec()


def with_stated_releases(spec: ClusterSpec) -> ClusterSpec:
    """Return ``spec`` with the stated releases, unless it was created with versions of its own."""
    return spec.with_default_versions(read_default_cluster().versions)


def create_cluster(backend: str, spec: ClusterSpec, tape: Tape | None = None, *, keep: bool = False) -> LabExecutor:
    """Create a lab in the state that ``spec`` describes, including its leaders and the nodes that are down.

    If ``spec`` sets no versions, it gets the stated ones. See :func:`harness.executors.create` for the other arguments.
    """
    spec = with_stated_releases(spec)
    check_references(spec)
    require_supported(backend, spec)
    lab = executors.create(backend, spec, tape, keep=keep)
    try:
        apply_initial_faults(lab, spec)
    except BaseException:
        lab.close()
        raise
    return lab


@wraps(campaign.rehearse)
def rehearse(plan: Plan, *, cluster: ClusterSpec | None = None, **options: Any) -> campaign.Rehearsal:
    # As on the command line, the releases of a saved plan take precedence over the stated ones.
    default = read_default_cluster()
    if plan.lab is not None:
        default = replace(default, versions=plan.lab)
    lab = default if cluster is None else cluster.with_default_versions(default.versions)
    return campaign.rehearse(plan, cluster=lab, **options)

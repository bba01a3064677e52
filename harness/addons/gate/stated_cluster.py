"""The cluster that ovnswap.toml states, for the scenarios and the commands other than the gate."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.addons.gate.config import ALL_USES, MAX_CONFIG_BYTES, SCOPE_KEY, GateConfig, Statement, load_config
from harness.cluster import Versions
from harness.cluster.spec import TODAY, ClusterSpec
from harness.cluster.version_overrides import override_versions
from harness.errors import BadInput, OvnswapError
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_SCOPE_SETTING = re.compile(rb"(?im)appl\w*[-_ ]?to\b|=\s*.all.\s*$")
"""The setting ``applies-to = "all"`` in an invalid file, even if the setting itself is misspelled."""


@dataclass(frozen=True, slots=True)
class _Releases:
    """The stated releases, which take precedence over those in a cluster file."""

    kubernetes: str | None
    kube_ovn: str | None
    ovs: str | None
    namespace: str | None = None
    node_ips: str | None = None
    time_scale: float = ClusterSpec().time_scale


@dataclass(frozen=True, slots=True)
class StatedCluster:
    """The table ``[cluster]`` of the file ``name``, with the settings of one procedure applied.

    The ``file`` of ``statement`` is relative to the current directory.
    """

    name: str
    applies_to_all: bool
    statement: Statement

    def read_spec(self) -> ClusterSpec:
        """Return a copy of the cluster file, or else a lab of the stated size with the stated or newest releases."""
        stated = self.statement
        if stated.file is None:
            versions = override_versions(TODAY, stated.kubernetes, stated.kube_ovn, stated.ovs)
            return ClusterSpec(members=stated.members or ClusterSpec().members, versions=versions)
        from harness.addons.pasted.cluster_spec import spec_from_files  # The parsers load slowly.

        self.check_file()
        return spec_from_files((stated.file,), _Releases(stated.kubernetes, stated.kube_ovn, stated.ovs)).spec

    def check_file(self) -> None:
        if self.statement.file is not None and not Path(self.statement.file).exists():
            todo = f"correct the key file in {self.name}, or run: ovnswap collect | sh >FILE"
            raise BadInput(f"cluster file {self.statement.file} not found", todo=todo)

    def describe_use(self, values: Mapping[str, object]) -> str:
        """Return the line that reports which ``values`` a run takes from the file. The keys are fields of a table."""
        formats: dict[str, Callable[[Any], str]] = {
            "file": lambda name: f"a copy of the cluster in {name}",
            "members": lambda count: count_noun(count, "member"),
            "kube_ovn": "Kube-OVN {}".format,
            "kubernetes": "Kubernetes {}".format,
            "ovs": "OVS {}".format,
            "max_stall": "stalls of up to {:g} s".format,
        }
        parts = [describe(values[key]) for key, describe in formats.items() if values.get(key) is not None]
        if not (self.statement.file or self.statement.kube_ovn or values.get("kube_ovn")):
            parts.append("no Kube-OVN release is stated, so the default is the newest examined one")
        return clean(f"using {self.name}: {', '.join(parts) or 'options override the stated cluster'}")

    def describe_mismatch(
        self, tested: Versions, members: int | None = None, *, kube_ovn: bool = True, kubernetes: bool = True
    ) -> str:
        """Return a note if the lab is not the stated cluster, or else "". The flags select the releases to compare."""
        stated, has_file = self.statement, self.statement.file is not None
        try:
            versions = self.read_spec().versions
        except OvnswapError:  # Only the gate uses this cluster file, and it reports the error.
            return ""
        differences = []
        if members is not None and stated.members not in (None, members):
            differences.append(f"{count_noun(members, 'member')} instead of {stated.members}")
        if kube_ovn and (stated.kube_ovn or has_file) and tested.kube_ovn != versions.kube_ovn:
            differences.append(f"Kube-OVN {tested.kube_ovn} instead of {versions.kube_ovn}")
        if kubernetes and (stated.kubernetes or has_file) and tested.kubernetes != versions.kubernetes:
            differences.append("Kubernetes {}.{} instead of {}.{}".format(*tested.kubernetes, *versions.kubernetes))
        if not differences:
            return ""
        fix = f'to test the stated cluster, add {SCOPE_KEY} = "{ALL_USES}" at the top of {self.name}'
        return clean(f"note: this tests {' and '.join(differences)}; {fix}")


def load_stated_cluster(path: Path, procedure: str = "") -> StatedCluster | None:
    """Return the cluster that the file ``path`` states for ``procedure``, which is a file or a procedure's name.

    Return None if the file is invalid and applies only to the gate, because no other command used to read it.
    """
    try:
        config = load_config(path)
    except BadInput:
        with suppress(OSError), path.open("rb") as file:
            if _SCOPE_SETTING.search(file.read(MAX_CONFIG_BYTES).replace(b"\0", b"")):
                raise
        return None
    return StatedCluster(config.locate(path.name), config.applies_to_all, _combine_tables(config, procedure))


def _combine_tables(config: GateConfig, name: str) -> Statement:
    cluster, procedure = config.cluster, config.find_procedure(name) if name else Statement()
    if procedure.file:  # The procedure's own cluster file replaces the whole stated cluster.
        cluster = Statement(file=procedure.file, max_stall=cluster.max_stall)
    return replace(
        procedure,
        kube_ovn=cluster.kube_ovn,
        kubernetes=cluster.kubernetes,
        ovs=cluster.ovs,
        file=config.locate(cluster.file) if cluster.file else None,
        members=procedure.members or cluster.members,
        max_stall=procedure.max_stall or cluster.max_stall,
    )

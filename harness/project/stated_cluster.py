"""The cluster that ovnswap.toml states, and the settings of each procedure."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from itertools import chain
from pathlib import Path
from typing import Any

from harness.cluster.spec import TODAY, ClusterSpec, override_versions
from harness.errors import BadInput
from harness.project.config import GateConfig, Statement, load_config
from harness.project.find import CONFIG_FILE
from harness.runbooks.stub_rules import parse_stubs
from harness.util.phrases import count_noun
from harness.util.quoting import clean
lazy from harness.pasted.cluster_spec import spec_from_files

_POWERED_OFF = "node-loss"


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
    statement: Statement

    def read_spec(self) -> ClusterSpec:
        """Return a copy of the cluster file, or else a lab of the stated size with the stated or newest releases."""
        stated = self.statement
        if stated.file is None:
            versions = override_versions(TODAY, stated.kubernetes, stated.kube_ovn, stated.ovs)
            return ClusterSpec(members=stated.members or ClusterSpec().members, versions=versions)
        self.check_file()
        return spec_from_files((stated.file,), _Releases(stated.kubernetes, stated.kube_ovn, stated.ovs)).spec

    def check_file(self) -> None:
        if self.statement.file is not None and not Path(self.statement.file).exists():
            todo = f"correct the key file in {self.name}, or run: ovnswap collect | sh >FILE"
            raise BadInput(f"cluster file {self.statement.file} not found", todo=todo)

    def list_options(self) -> tuple[tuple[str, ...], ...]:
        """Return the options of ``ovnswap rehearse`` that have the same effect as the file, each with its values."""
        stated = self.statement
        options = [tuple(chain.from_iterable(self.read_spec().versions.options().items()))]
        if stated.members:
            options.append(("--members", str(stated.members)))
        elif stated.file:
            options.append(("--from", stated.file))
        if stated.max_stall:
            options.append(("--max-stall", f"{stated.max_stall:g}"))
        options += [("--stub", str(stub)) for stub in parse_stubs(stated.stubs)]
        options += [("--new-node", node) for node in stated.new_nodes]
        if stated.down:
            options.append(("--initial-fault", f"{_POWERED_OFF}@{stated.down}"))
        if stated.arguments:
            options.append(("--", *stated.arguments))
        return tuple(options)

    def describe_use(self, values: Mapping[str, object]) -> str:
        """Return the line that reports which ``values`` a run takes from the file. The keys are fields of a table."""
        formats: dict[str, Callable[[Any], str]] = {
            "file": lambda name: f"a copy of the cluster in {name}",
            "members": lambda count: count_noun(count, "member"),
            "kube_ovn": "Kube-OVN {}".format,
            "kubernetes": "Kubernetes {}".format,
            "ovs": "OVS {}".format,
        }
        parts = [describe(values[key]) for key, describe in formats.items() if values.get(key) is not None]
        if not (self.statement.file or self.statement.kube_ovn or values.get("kube_ovn")):
            parts.append("no Kube-OVN release is stated, so the default is the newest examined one")
        return clean(f"using {self.name}: {', '.join(parts) or 'options override the stated cluster'}")


def load_stated_cluster(path: Path, procedure: str = "") -> StatedCluster:
    """Return the cluster that the file ``path`` states for ``procedure``, which is a file or a procedure's name."""
    return select_stated_cluster(load_config(path), procedure)


def select_stated_cluster(config: GateConfig, procedure: str = "") -> StatedCluster:
    """Return the cluster that the loaded file ``config`` states for ``procedure``."""
    name = config.locate(config.path.name if config.path else CONFIG_FILE)
    return StatedCluster(name, _combine_tables(config, procedure))


def override_procedure_settings(stated: Statement, options: Statement) -> Statement:
    """Return ``stated`` with the arguments, stubs, new nodes and stall limit of the command line's ``options``."""
    overridden = {stub.partition("=")[0] for stub in options.stubs}
    return replace(
        stated,
        arguments=options.arguments or stated.arguments,
        stubs=(*(stub for stub in stated.stubs if stub.partition("=")[0] not in overridden), *options.stubs),
        new_nodes=options.new_nodes or stated.new_nodes,
        max_stall=options.max_stall or stated.max_stall,
    )


def with_member_down(spec: ClusterSpec, member: str | None) -> ClusterSpec:
    """Return ``spec`` with ``member``, the value of the key ``down``, powered off from the start."""
    if member is None or member in spec.down or (_POWERED_OFF, member) in spec.begin:
        return spec
    return replace(spec, begin=(*spec.begin, (_POWERED_OFF, member)))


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

"""The options of ``ovnswap gate``, and the values that ovnswap.toml supplies for them."""

import os
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from harness.cli.options.values import ClusterOptions, OptionGroup, selected_versions
from harness.errors import BadInput
from harness.util.files import display_name
lazy from harness.cli.inputs.files import expand_directories
lazy from harness.cli.options.budget import parse_duration
lazy from harness.cli.output import (
    print_message,
)
lazy from harness.cluster import Versions
lazy from harness.cluster.preflight import Acceptance
lazy from harness.cluster.running_releases import accept_scripts
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.gate.baselines.read_files import hash_file
lazy from harness.gate.cluster_matrix import DEFAULT_SPEC, VERSION_PROFILES
lazy from harness.gate.settings import GateSettings
lazy from harness.pasted.cluster_spec import spec_from_files
lazy from harness.project.config import GateConfig, Statement, load_config
lazy from harness.project.find import CONFIG_FILE, find_config, list_config_directories
lazy from harness.project.stated_cluster import (
    StatedCluster,
    override_procedure_settings,
    select_stated_cluster,
    with_member_down,
)
lazy from harness.rehearsal.depth import Depth
lazy from harness.report.rehearsal.lab import format_uncopied


@dataclass(frozen=True, slots=True)
class GateOptions(OptionGroup):
    """The options of ``ovnswap gate``: what to test, on which clusters, and where to write the result."""

    against: str | None
    node: str
    verb: str | None
    members: int | None
    froms: tuple[str, ...]
    kubernetes: str | None
    kube_ovn: str | None
    ovs: str | None
    time_budget: str | None
    depth: Depth
    runs: int | None
    jobs: int | None
    replays: int
    time_scale: float
    corpus: Path | None
    mutants: bool
    as_is: bool
    controller: str | None
    manifests: Path | None
    fault: str | None
    strict: bool
    sandbox: bool
    report: Path | None
    job_summary: Path | None
    form: str
    path: Path | None
    details: bool
    arguments: tuple[str, ...] = ()
    """The arguments after ``--``."""
    profiles: tuple[Versions, ...] = ()
    """The combinations of releases that decide the verdict."""
    accept_stall: bool = False
    faults: str | None = None
    shard: str | None = None
    dask: str | None = None
    stub: tuple[str, ...] = ()
    config: Path | None = None
    max_stall: float | None = None
    other_profiles: tuple[Versions, ...] = ()
    """The combinations of releases that can only add warnings."""
    user_cluster: ClusterSpec | None = None
    """The lab that copies the cluster in ``froms``."""
    new_nodes: tuple[str, ...] = ()
    """The new nodes from the procedure's table, as ``NAME`` or ``NAME=ADDRESS``."""
    down: str | None = None
    """The member that is down from the start, according to the procedure's table."""
    stated_options: tuple[tuple[str, ...], ...] = ()
    """The options that a replay command can omit, because ``ovnswap rehearse`` reads them from ovnswap.toml."""
    base_reference: str | None = None
    """The Git commit that ``--base`` names."""
    accepted: tuple[Acceptance, ...] = ()
    """The values of ``--accept-finding``."""

    @property
    def program_lab(self) -> ClusterSpec:
        """The lab for programs: a copy of the user's cluster, or else the default lab with one spare node."""
        members = self.members or DEFAULT_SPEC.members
        spec = self.user_cluster or replace(DEFAULT_SPEC, members=members, spares=1, versions=self.profiles[0])
        return with_member_down(spec, self.down)

    @property
    def has_stated_nodes(self) -> bool:
        return bool(self.new_nodes or self.down)

    @property
    def cluster(self) -> ClusterOptions:
        return ClusterOptions(
            kubernetes=self.kubernetes, kube_ovn=self.kube_ovn, ovs=self.ovs, time_scale=self.time_scale
        )

    @property
    def budget_seconds(self) -> float | None:
        """The timeout in seconds, or None if ``--time-budget`` is not set or is ``all``."""
        return None if self.time_budget is None or self.time_budget == "all" else parse_duration(self.time_budget)

    def apply_releases(self, settings: GateSettings) -> GateSettings:
        """Return ``settings`` with the releases of these options."""
        return replace(settings, profiles=self.profiles or settings.profiles, other_profiles=self.other_profiles)

    def reject_depth(self, mode: str) -> None:
        """Raise :class:`BadInput` if a depth was selected, because the flag ``mode`` has its own list of cases."""
        if self.depth is not Depth.STANDARD:
            raise BadInput(f"--depth has no effect with {mode}", todo="remove the option, or use --runs")

    def reject_options(self, mode: str, *names: str) -> None:
        """Raise :class:`BadInput` if an option in ``names`` is set. These have no effect with the flag ``mode``."""
        if option := next((name for name in names if getattr(self, name)), None):
            todo = "remove --as-is" if mode == "--as-is" else "remove the option"
            raise BadInput(f"--{option.replace('_', '-')} has no effect with {mode}", todo=todo)


def load_gate_config(options: GateOptions) -> GateConfig:
    """Return the configuration that ``--config`` names, or else the one in the repository, if any."""
    path = options.config or find_config(Path.cwd())
    if path is None:
        return GateConfig()
    config = load_config(path)
    print_message(f"using {config.locate(path.name)}")
    config.check_tables()
    return config


def find_ignored_config(options: GateOptions, config: GateConfig, root: Path) -> Path | None:
    """Return the configuration of the project in ``root``, if the gate uses another one without being told to."""
    if options.config is not None or (nearest := find_config(root.resolve())) is None:
        return None
    return None if config.path is not None and nearest.samefile(config.path) else Path(os.path.relpath(nearest))


class OptionResolver:
    """Completes the command line's ``options`` for each procedure.

    An option overrides the procedure's table in ``config``, which overrides the table of the cluster.
    """

    def __init__(self, options: GateOptions, config: GateConfig) -> None:
        if options.froms and (options.members or options.mutants):
            option = "--members" if options.members else "--mutants"
            why = "the input files define the cluster"
            raise BadInput(f"{option} has no effect with --from", why=why, todo="remove the option")
        self._options, self._config = options, config
        self._read_cluster = cache(_read_cluster)  # The input may be stdin, which can be read only once.
        self._list_options = cache(StatedCluster.list_options)

    def resolve(self, name: str) -> GateOptions:
        """Return the options for the gate's argument ``name``."""
        options = self._resolve(self._config, name)
        if self._config.path is None or self._options.config or self._options.froms:
            return options  # A replay would read another file, or must ignore the stated cluster.
        return replace(options, stated_options=self._list_options(select_stated_cluster(self._config, name)))

    def resolve_in_base(self, name: str, base: Path, previous_name: str) -> GateOptions:
        """Return the options that ``name`` had under ``previous_name`` in ``base``, the copy of the base commit.

        The command line applies to both commits. So does a file that the base lacks, which comes from the CI job.
        """
        config = _load_base_config(self._options.config, base)
        if config is None:
            config, previous_name = self._config, name
        return self._resolve(config, previous_name, base)

    def _resolve(self, config: GateConfig, name: str, base: Path | None = None) -> GateOptions:
        options = self._options
        overrides = Statement(arguments=options.arguments, stubs=options.stub, max_stall=options.max_stall)
        stated = override_procedure_settings(select_stated_cluster(config, name).statement, overrides)
        options = replace(
            options,
            arguments=stated.arguments,
            stub=stated.stubs,
            max_stall=stated.max_stall,
            new_nodes=stated.new_nodes,
            down=stated.down,
        )
        if not options.froms:  # A cluster file on the command line replaces the whole stated cluster.
            # The stated OVS belongs to the stated Kube-OVN release.
            is_other_release = bool(options.kube_ovn and stated.kube_ovn and options.kube_ovn != stated.kube_ovn)
            options = replace(
                options,
                members=options.members or stated.members,
                kubernetes=options.kubernetes or stated.kubernetes,
                kube_ovn=options.kube_ovn or stated.kube_ovn,
                ovs=options.ovs or (None if is_other_release else stated.ovs),
                froms=(stated.file,) if stated.file else (),
            )
        if base is not None:
            options = replace(options, froms=tuple(_select_base_copy(file, base) for file in options.froms))
        if not self._options.froms and options.froms and not Path(options.froms[0]).exists():
            todo = f"correct the key file in {CONFIG_FILE}, or run: ovnswap collect | sh >FILE"
            raise BadInput(f"cluster file {options.froms[0]} not found", todo=todo)
        if not options.froms:
            return _with_default_releases(options)
        spec = self._read_cluster(options.froms, options.cluster, select_stated_cluster(config))
        spec = replace(spec, versions=accept_scripts(spec.versions, options.accepted))
        if options.members or options.mutants:  # Another size needs other nodes, but keeps the releases.
            return replace(options, froms=(), profiles=(spec.versions,))
        return replace(options, profiles=(spec.versions,), user_cluster=spec)


def _load_base_config(selected: Path | None, base: Path) -> GateConfig | None:
    """Return the configuration in ``base``, with paths as in the current directory.

    Return None if ``base`` lacks the file ``selected`` that ``--config`` names.
    """
    paths = [selected] if selected else [parent / CONFIG_FILE for parent in list_config_directories(Path.cwd())]
    for path in paths:
        if (copy := base / os.path.relpath(path)).exists():
            return replace(load_config(copy), path=path)
    return None if selected else GateConfig()


def _select_base_copy(name: str, base: Path) -> str:
    """Return the copy of the file ``name`` in ``base`` if it exists and differs, or else ``name``."""
    copy = base / os.path.relpath(name)
    return str(copy) if copy.is_file() and hash_file(copy) != hash_file(Path(name)) else name


def _with_default_releases(options: GateOptions) -> GateOptions:
    """Return ``options`` with the releases to test. The newest examined release replaces each unstated one."""
    profiles = tuple(dict.fromkeys(selected_versions(options.cluster, profile) for profile in VERSION_PROFILES))
    if options.strict:
        return replace(options, profiles=profiles)
    return replace(options, profiles=profiles[:1], other_profiles=profiles[1:])


def _read_cluster(files: tuple[str, ...], overrides: ClusterOptions, stated: StatedCluster) -> ClusterSpec:

    cluster = spec_from_files(expand_directories(files), overrides, lambda: stated.read_spec().versions)
    print_message(f"on: labs modeled on the cluster in {', '.join(map(display_name, files))}")
    for assumption in cluster.assumptions:
        print_message(f"assumed: {assumption}")
    for line in format_uncopied(cluster.spec):
        print_message(line)
    return cluster.spec

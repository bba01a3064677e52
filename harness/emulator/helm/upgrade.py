"""Derive the effect of a ``helm upgrade`` of Kube-OVN on ovn-central from the command's values."""

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.addresses import split_list
from harness.cluster.health import majority
from harness.cluster.installers import RESET_THEN_REUSE_VALUES, REUSE_VALUES
from harness.emulator.helm.chart import (
    CHART_V1,
    CHART_V2,
    DEFAULT_DIRECTORY,
    DEFAULT_LABEL,
    DEFAULT_NAMESPACE,
    DEFAULT_REPLICA_COUNT,
    IMAGE_DEFAULTS,
    IMAGE_TAG,
    OLD_CHART_RELEASES,
    REPLICA_COUNT,
    ChartKeys,
    ChartSource,
    read_chart,
)
from harness.emulator.helm.command import (
    FieldConflicts,
    HelmCommand,
    RejectedByHelm,
    Wait,
    read_field_conflicts,
    read_wait,
)
from harness.emulator.helm.values import FileReader, list_overridden_files, merge_values, read_values
from harness.shell.cmdline.effects import describe_chart_change
from harness.shell.errors import KnownHarm

_MEMBER_ASSIGNMENT = re.compile(rf"\b({CHART_V1.members}|{CHART_V2.members})=(?:\{{[^}}]*\}}|(?:\\.|[^,])*)")
_IMAGE_PARTS = ("tag", "registry", "repository")
_ABSENT = sentinel("_ABSENT")

type _Settings = dict[tuple[str, ...], object]
"""Values that are not maps, by their path."""


@dataclass(frozen=True, slots=True)
class Assumption:
    """A fact about the real release that the simulation could not check. A short report uses the ``abbreviation``."""

    text: str
    abbreviation: str


@dataclass(frozen=True, slots=True)
class ChartUpgrade:
    """An upgrade of Kube-OVN with the user's ``values``, which do not include the chart's defaults.

    ``keeps_installation`` is true if Helm also reuses the values that were stored before the procedure started. These
    are assumed to describe the cluster as it is, and to contain no member list.
    """

    command: HelmCommand
    values: dict[str, Any]
    keeps_installation: bool
    chart: ChartSource
    wait: Wait
    chart_values: dict[str, Any]
    """The defaults that apply from a local chart's values.yaml."""
    overridden_files: tuple[str, ...] = ()
    """The values files that conflict with a runbook's code block."""
    field_conflicts: FieldConflicts = field(default=FieldConflicts.POSSIBLE, kw_only=True)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The member list, or () if the chart uses the labeled nodes."""
        return _read_members(self._merged_values, self.chart.keys)

    @property
    def _merged_values(self) -> dict[str, Any]:
        return merge_values(self.chart_values, self.values)

    @property
    def _reuse_option(self) -> str:
        """The option that messages recommend. ``InstalledChart.reuse_option`` explains the choice."""
        return RESET_THEN_REUSE_VALUES if self.chart.keys is CHART_V2 else REUSE_VALUES

    def after(self, previous: ChartUpgrade | None) -> ChartUpgrade:
        """Return this upgrade with the values that it reuses from the ``previous`` upgrade in the same procedure."""
        if previous is None or not self.keeps_installation:
            return self
        values, chart_values = merge_values(previous.values, self.values), self.chart_values
        if self.command.is_enabled("reuse-values"):
            # With this option, the stored values also replace the chart's defaults, so a null cannot delete them.
            values |= {key: stored for key, stored in previous.values.items() if values[key] is None}
            chart_values = previous.chart_values
        return replace(self, values=values, chart_values=chart_values, keeps_installation=previous.keeps_installation)

    def empties_version_compatibility(self, release: str) -> bool:
        """Return whether the upgrade empties ovn-central's OVN_VERSION_COMPATIBILITY on the Kube-OVN ``release``.

        Since v1.13.0, chart v1 gives the variable a value only in an upgrade to another chart version, which the lab
        does not simulate (``kubeovn.ovn.versionCompatibility`` in templates/_helpers.tpl). Chart v2 takes it from a
        value, and the chart of v1.12 from the update strategy of ovs-ovn, so both keep it.
        """
        return self.chart.keys is CHART_V1 and not self._has_replica_count(release)

    def describe_unsimulated(
        self, view: ClusterView, *, has_tls: bool | None = None, installed_replicas: int | None = None
    ) -> str | KnownHarm:
        """Describe a change that the lab cannot simulate on the cluster ``view``, or return "" if there is none.

        ``has_tls`` is whether the real cluster uses TLS, or None if that is unknown. A lab itself never does.
        ``installed_replicas`` is the replica count before the procedure started, if ``view`` is from a later time.
        """
        return (
            self._describe_tls_change(has_tls)
            or describe_chart_change(self._list_versions(), view.versions.kube_ovn)
            or self._describe_wrong_replica_count(view, installed_replicas)
            or self._describe_stored_null(view)
            or next(self._describe_changes(self.chart.keys, view), "")
        )

    def describe_unsafe_rollback(self, members: Collection[str], earlier_members: Collection[str]) -> str:
        """Describe an automatic rollback from ``members`` to other ``earlier_members``, or return "" if there is none.

        The simulated rollout may end in time, but a real one includes ovs-ovn on every node.
        """
        if not self.wait.rolls_back or set(members) == set(earlier_members):
            return ""
        option = "--atomic" if self.command.is_enabled("atomic") else "--rollback-on-failure"
        return (
            f"{option} is not simulated across a change of members (after a timeout, Helm restores the old NODE_IPS "
            "but not the Raft members, which can cost quorum) -> use --wait, and undo a change with ovnswap plan"
        )

    def list_assumptions(self, *, has_tls: bool | None) -> Iterator[Assumption]:
        """Yield the assumptions of a simulation of this upgrade. ``has_tls`` is as in :meth:`describe_unsimulated`."""
        if has_tls is None and self._find_tls() is not None:
            yield Assumption("assumes a cluster without TLS; pass a cluster file to check that", "assumes no TLS")
        if not self.keeps_installation:
            option = self._reuse_option
            yield Assumption(f"assumes that no stored Helm value is lost without {option}", f"no {option}")
        if not (self.chart.is_local or self.chart.release or any(self.command.get_all("version")[-1:])):
            yield Assumption("assumes that the newest chart is installed, because --version is missing", "no --version")
        if self.chart.is_local and self.chart.values is None and not _keeps_old_defaults(self.command):
            yield Assumption(f"assumes that {self.command.chart} has the default values.yaml", "values.yaml not read")
        for name in self.overridden_files:
            yield Assumption(f"uses a code block's values, which conflict with {name}", f"code block overrides {name}")

    def relies_on_stored_replica_count(self, release: str) -> bool:
        """Return whether the number of replicas comes from a value that was stored before the procedure started."""
        if not (self._has_replica_count(release) and self.keeps_installation):
            return False
        return self._look_up_changed(REPLICA_COUNT, DEFAULT_REPLICA_COUNT) is _ABSENT

    def _has_replica_count(self, release: str) -> bool:
        return self.chart.keys is CHART_V1 and release.startswith(OLD_CHART_RELEASES)

    def _describe_wrong_replica_count(self, view: ClusterView, installed_replicas: int | None) -> str | KnownHarm:
        """Describe a replica count that differs from the length of the member list, or return "" if they match."""
        name, release = REPLICA_COUNT, view.versions.kube_ovn
        if not self._has_replica_count(release):
            return ""
        central = view.workload(CENTRAL)
        current_replicas = len(view.labelled()) if central is None else central.replicas
        value = _look_up(self._merged_values, name)
        if self.relies_on_stored_replica_count(release):
            origin, value = "stored", current_replicas if installed_replicas is None else installed_replicas
        elif value in (_ABSENT, None):
            origin, value = "default", DEFAULT_REPLICA_COUNT
        else:
            origin = "Helm"
        replicas, member_count = _format_value(value), len(self.addresses or view.labelled())
        if replicas == str(member_count):
            return ""
        setting, fix = (
            f"the {origin} value {name}={replicas}",
            f"set {name} to {member_count}, and keep all other values",
        )
        # Lint does not follow label changes here, so only an explicit list proves how many members remain.
        quorum = majority(min(member_count, current_replicas))
        if self.addresses and replicas in map(str, range(quorum)):
            why = f"the chart of {release} scales ovn-central to {replicas} of {member_count} members, below quorum"
            return KnownHarm(f"{setting} stops members", why, fix, setting="replica count")
        cause = f"the chart of {release} uses it although the list has {member_count} members"
        return f"{setting} is not simulated ({cause}) -> {fix}"

    def _describe_stored_null(self, view: ClusterView) -> str:
        """Describe an upgrade that passes the null for chart v2's default label to the templates, or return ""."""
        default_key, _ = DEFAULT_LABEL
        # Helm merges maps, so values select another label only with a null for the default key.
        if self.chart.keys is not CHART_V2 or view.label[0] == default_key or not _keeps_old_defaults(self.command):
            return ""
        cause = f"a stored null for {default_key} in {CHART_V2.label} makes {CENTRAL} unschedulable"
        return f"{REUSE_VALUES} is not simulated with a custom node label ({cause}) -> use {RESET_THEN_REUSE_VALUES}"

    def _find_tls(self) -> object:
        """Return the value of the chart's switch for TLS, or None if the installed value stays."""
        value = self._look_up_changed(self.chart.keys.tls, default=False)
        if value is _ABSENT:
            return None if self.keeps_installation else False
        return False if value is None else value

    def _describe_tls_change(self, has_tls: bool | None) -> str | KnownHarm:
        name, value = self.chart.keys.tls, self._find_tls()
        if value is None or value is bool(has_tls) or (value == "true" and has_tls):
            return ""
        if has_tls is None or not isinstance(value, bool):
            cause = "the cluster is assumed not to use TLS" if has_tls is None else "expected true or false"
            fix = "pass a cluster file" if has_tls is None else "remove the quotes"
            return f"the Helm value {name}={_format_value(value)} is not simulated ({cause}) -> {fix}"
        why = "a restarted member cannot connect to the others with another protocol, so the rollout loses quorum"
        fix = f"set {name}={_format_value(has_tls)}, or omit that value and add {self._reuse_option}"
        return KnownHarm(f"the upgrade turns TLS {'on' if value else 'off'}", why, fix)

    def _look_up_changed(self, name: str, default: object) -> object:
        """Return the user's value ``name``, or else a local chart's unless that is still the ``default``.

        An unchanged default does not show whether a stored value overrides it.
        """
        value = _look_up(self._merged_values, name)
        is_from_chart = value is not _ABSENT and _look_up(self.values, name) is _ABSENT
        return _ABSENT if is_from_chart and _normalize(value) == _normalize(default) else value

    def _list_versions(self) -> list[str]:
        """Return the chart versions and the parts of image names that the upgrade selects."""
        versions, values = [*self.command.get_all("version")[-1:], self.chart.release], self._merged_values
        defaults = {IMAGE_TAG: _ABSENT, **IMAGE_DEFAULTS}
        for name, default in defaults.items():
            value = _look_up(values, name)
            if value not in (_ABSENT, default):
                versions.append(_format_value(value) or '""')
        parts = zip(_IMAGE_PARTS, defaults.values(), strict=True)
        for section, (part, default) in product(self.chart.keys.images, parts):
            value = _look_up(values, f"{section}.{part}")
            if value not in (_ABSENT, None, "", default):  # An empty value selects the global one.
                versions.append(_format_value(value))
        return [version for version in versions if version]

    def _describe_changes(self, keys: ChartKeys, view: ClusterView) -> Iterator[str]:
        """Describe each value that differs from the cluster's, other than the member list and the images."""
        installation = _describe_installation(keys, view.namespace, view.directory, view.label)
        defaults = _describe_installation(keys, DEFAULT_NAMESPACE, DEFAULT_DIRECTORY, DEFAULT_LABEL)
        for name, current in installation.items():
            base = current if self.keeps_installation else defaults[name]
            value = self._look_up_changed(name, defaults[name])
            if _normalize(_override(base, value)) == _normalize(current):
                continue
            cause = f"the cluster has {_format_value(current)}"
            if value is _ABSENT:
                fix = f"pass the current value, or add {self._reuse_option}"
                yield f"resetting the Helm value {name} to its default is not simulated ({cause}) -> {fix}"
            else:
                fix = "if your cluster already has this value, pass a cluster file, or else test on a real cluster"
                yield f"the Helm value {name}={_format_value(value)} is not simulated ({cause}) -> {fix}"
        for name, value in self._list_changed_settings(keys, view):
            yield (
                f"the Helm value {name}={_format_value(value)} is not simulated (it changes how ovn-central runs) -> "
                f"if the release already has this value, omit it and add {self._reuse_option}, "
                "or else test on a real cluster"
            )

    def _list_changed_settings(self, keys: ChartKeys, view: ClusterView) -> Iterator[tuple[str, object]]:
        """Yield the name and value of each setting of ovn-central that differs from the chart's default."""
        defaults: _Settings = {}
        settings: _Settings = {}
        values = self._merged_values
        for name, default in keys.get_defaults(view.versions.kube_ovn).items():
            path = tuple(name.split("."))
            defaults |= _flatten(default, path)
            settings |= _flatten(_override(default, _look_up(values, name)), path)
        settings |= _flatten(values.get(keys.central), (keys.central,))
        harmless = tuple(f"{keys.central}.{name}." for name in keys.harmless)
        for path in defaults | settings:
            name = ".".join(path)
            if defaults.get(path) != settings.get(path) and not f"{name}.".startswith(harmless):
                yield name, settings.get(path)
        if keys is not CHART_V1:
            return
        has_clients = any("OVN_DB_IPS" in workload.env for workload in view.workloads)
        mode = values.get("installMode", "full")
        if mode != "full" and (has_clients or mode != "controlPlaneOnly"):
            yield "installMode", mode


def read_upgrade(command: HelmCommand, read_file: FileReader, shown_values: str = "") -> ChartUpgrade:
    """Read an upgrade of Kube-OVN. Raise :class:`HelmError` if Helm would reject it, or if its effect is unknown."""
    command.check_options()
    if len(command.operands) != len(("upgrade", "RELEASE", "CHART")):
        cause = f"it has {len(command.operands) - 1}"
        raise RejectedByHelm('"helm upgrade" requires 2 arguments', cause, "pass only the release and the chart")
    wait, chart = read_wait(command), read_chart(command, read_file)
    values = read_values(command, read_file, shown_values)
    upgrade = ChartUpgrade(
        command,
        values,
        keeps_installation=command.reuses_stored_values(has_values=bool(values)),
        chart=chart,
        wait=wait,
        # With --reuse-values, Helm also keeps the defaults of the installed chart.
        chart_values={} if _keeps_old_defaults(command) else chart.values or {},
        overridden_files=tuple(list_overridden_files(command, read_file, shown_values)),
        field_conflicts=read_field_conflicts(command),
    )
    _read_members(merge_values(upgrade.chart_values, values), chart.keys)  # This raises if the list is invalid.
    return upgrade


def _keeps_old_defaults(command: HelmCommand) -> bool:
    return command.is_enabled("reuse-values") and not command.is_enabled("reset-values")


def has_central_values(values: Mapping[str, Any]) -> bool:
    """Return whether ``values`` has a key that affects ovn-central in either chart."""
    names = [
        name
        for keys in (CHART_V1, CHART_V2)
        for name in (keys.members, keys.directory, keys.label, keys.tls, keys.central, *keys.defaults)
    ]
    return any(_look_up(values, name) not in (_ABSENT, None) for name in (*names, IMAGE_TAG))


def replace_member_list(argument: str, addresses: Sequence[str]) -> str:
    """Replace the member list in an argument of ``--set`` with ``addresses``. Both charts accept escaped commas."""
    return _MEMBER_ASSIGNMENT.sub(lambda match: f"{match[1]}=" + "\\,".join(addresses), argument)


def _read_members(values: Mapping[str, Any], keys: ChartKeys) -> tuple[str, ...]:
    members = values.get(keys.members)
    if not members:
        return ()
    if keys is CHART_V2 and isinstance(members, list):
        return split_list(",".join(_format_value(item) for item in members if item is not None))
    if not isinstance(members, str):
        fix = "pass one string" if keys is CHART_V1 else "pass a list"
        example = f"'{keys.members}=A\\,B'"
        raise RejectedByHelm(f"invalid Helm value {keys.members}", "wrong type for value", f"{fix}, such as {example}")
    return split_list(members)


def _describe_installation(keys: ChartKeys, namespace: str, directory: str, label: tuple[str, str]) -> dict[str, Any]:
    """Return the values that make the chart use a namespace, a database directory and a node label."""
    selector = dict([label]) if keys is CHART_V2 else "=".join(label)
    return {"namespace": namespace, keys.directory: directory, keys.label: selector}


def _look_up(values: Mapping[str, Any], name: str) -> object:
    """Return the value ``name``, ``_ABSENT`` if it is not set, or None if a section above it is not a map."""
    value: object = values
    for key in name.split("."):
        if not isinstance(value, Mapping):
            return None
        if key not in value:
            return _ABSENT
        value = value[key]
    return value


def _override(default: object, value: object) -> object:
    """Return the value that a template receives if the chart has ``default`` and the user passes ``value``."""
    if isinstance(default, dict) and isinstance(value, dict):
        return merge_values(default, value)
    return default if value is _ABSENT else value


def _flatten(value: object, path: tuple[str, ...] = ()) -> _Settings:
    """Return the values in ``value`` as text, because a template prints 3 and "3" alike."""
    if isinstance(value, dict):
        return {name: text for key, item in value.items() for name, text in _flatten(item, (*path, key)).items()}
    if value in (None, []):  # An empty string is significant, for example as the value of a node label.
        return {}
    # The charts test some switches with `if`, which treats the string "false" as true.
    return {path: '"false"' if value == "false" else _format_value(value)}


def _normalize(value: object) -> _Settings:
    """Return a directory or a label in a comparable form. A final ``/`` or ``=`` does not change its meaning."""
    return _flatten(value.rstrip("/=") if isinstance(value, str) else value)


def _format_value(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, sort_keys=True)

"""Derive the effect of a ``helm upgrade`` of Kube-OVN on ovn-central from the command's values."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any

from harness.addons.cmdline._helm import chart_keys
from harness.addons.cmdline._helm.chart_keys import CHART_V1, CHART_V2, ChartKeys
from harness.addons.cmdline._helm.command import HelmCommand
from harness.addons.cmdline._helm.errors import RejectedByHelm, UnsupportedHelmInput
from harness.addons.cmdline._helm.values import FileReader, read_values
from harness.addons.cmdline._helm.values_file import merge_values
from harness.addons.cmdline._version_changes import describe_chart_change, find_release
from harness.cluster import ClusterView
from harness.cluster.addresses import split_list

_CHART_NAME = re.compile(r"(?:^|/)kube-ovn(?P<v2>-v2)?(?:-v?\d[^/]*|[:@][^/]*|\.tgz)?/*$")
_MEMBER_ASSIGNMENT = re.compile(rf"\b({CHART_V1.members}|{CHART_V2.members})=(?:\{{[^}}]*\}}|(?:\\.|[^,])*)")
_IMAGE_PARTS = ("tag", "registry", "repository")
_ABSENT = object()

_Settings = dict[tuple[str, ...], object]
"""Values that are not maps, by their path."""


@dataclass(frozen=True, slots=True)
class ChartUpgrade:
    """An upgrade of Kube-OVN with the user's ``values``, which do not include the chart's defaults.

    ``keeps_installation`` is true if Helm also reuses the values that were stored before the procedure started. These
    are assumed to describe the cluster as it is, and to contain no member list.
    """

    command: HelmCommand
    values: dict[str, Any]
    addresses: tuple[str, ...]
    """The member list, or () if the chart uses the labeled nodes."""
    keeps_installation: bool

    def after(self, previous: ChartUpgrade | None) -> ChartUpgrade:
        """Return this upgrade with the values that it reuses from the ``previous`` upgrade in the same procedure."""
        if previous is None or not self.keeps_installation:
            return self
        values = merge_values(previous.values, self.values)
        if self.command.is_enabled("reuse-values"):
            # With this option, the stored values also replace the chart's defaults, so a null cannot delete them.
            values |= {key: stored for key, stored in previous.values.items() if values[key] is None}
        addresses = self.addresses
        # The other chart ignores the stored list, because it has another name for it.
        if not addresses and any(
            _has_same_members(values, previous, keys) for keys in _list_possible_charts(self.command)
        ):
            addresses = previous.addresses
        return ChartUpgrade(self.command, values, addresses, keeps_installation=previous.keeps_installation)

    def describe_unsimulated(self, view: ClusterView) -> str:
        """Describe a change that the lab cannot simulate on the cluster ``view``, or return "" if there is none."""
        if version_change := describe_chart_change(self._list_versions(), view.versions.kube_ovn):
            return version_change
        changes = (
            change for keys in _list_possible_charts(self.command) for change in self._describe_changes(keys, view)
        )
        return next(changes, "")

    def _list_versions(self) -> list[str]:
        """Return the chart versions and the parts of image names that the upgrade selects."""
        versions = self.command.get_all("version")[-1:]
        if find_release(self.command.chart):  # A packaged chart has its version in its name.
            versions.append(self.command.chart)
        defaults = {chart_keys.IMAGE_TAG: _ABSENT, **chart_keys.IMAGE_DEFAULTS}
        for name, default in defaults.items():
            value = _look_up(self.values, name)
            if value not in (_ABSENT, default):
                versions.append(_format_value(value) or '""')
        sections = [section for keys in _list_possible_charts(self.command) for section in keys.images]
        for section, (part, default) in product(sections, zip(_IMAGE_PARTS, defaults.values(), strict=True)):
            value = _look_up(self.values, f"{section}.{part}")
            if value not in (_ABSENT, None, "", default):  # An empty value selects the global one.
                versions.append(_format_value(value))
        return [version for version in versions if version]

    def _describe_changes(self, keys: ChartKeys, view: ClusterView) -> Iterator[str]:
        """Describe each value that differs from the cluster's, other than the member list and the images."""
        installation = _describe_installation(keys, view.namespace, view.directory, view.label)
        defaults = _describe_installation(
            keys, chart_keys.DEFAULT_NAMESPACE, chart_keys.DEFAULT_DIRECTORY, chart_keys.DEFAULT_LABEL
        )
        for name, current in installation.items():
            base, value = current if self.keeps_installation else defaults[name], _look_up(self.values, name)
            if _normalize(_override(base, value)) == _normalize(current):
                continue
            cause = f"the cluster has {_format_value(current)}"
            if value is _ABSENT:
                fix = "pass the current value, or add --reuse-values"
                yield f"resetting the Helm value {name} to its default is not simulated ({cause}) -> {fix}"
            else:
                fix = "if your cluster already has this value, pass a cluster file, or else test on a real cluster"
                yield f"the Helm value {name}={_format_value(value)} is not simulated ({cause}) -> {fix}"
        for name, value in self._list_changed_settings(keys, view):
            yield (
                f"the Helm value {name}={_format_value(value)} is not simulated (it changes how ovn-central runs) -> "
                "if the release already has this value, omit it and add --reuse-values, or else test on a real cluster"
            )

    def _list_changed_settings(self, keys: ChartKeys, view: ClusterView) -> Iterator[tuple[str, object]]:
        """Yield the name and value of each setting of ovn-central that differs from the chart's default."""
        defaults, settings = _Settings(), _Settings()
        for name, default in keys.defaults.items():
            path = tuple(name.split("."))
            defaults |= _flatten(default, path)
            settings |= _flatten(_override(default, _look_up(self.values, name)), path)
        settings |= _flatten(self.values.get(keys.central), (keys.central,))
        harmless = tuple(f"{keys.central}.{name}." for name in keys.harmless)
        for path in defaults | settings:
            name = ".".join(path)
            if defaults.get(path) != settings.get(path) and not f"{name}.".startswith(harmless):
                yield name, settings.get(path)
        if keys is not CHART_V1:
            return
        has_clients = any("OVN_DB_IPS" in workload.env for workload in view.workloads)
        mode = self.values.get("installMode", "full")
        if mode != "full" and (has_clients or mode != "controlPlaneOnly"):
            yield "installMode", mode
        # Only the chart of v1.12 sets the replica count independently of the member list.
        replicas = self.values.get("replicaCount")
        member_count = len(self.addresses or view.labelled())
        if view.versions.kube_ovn.startswith("v1.12.") and replicas not in (None, member_count, str(member_count)):
            yield "replicaCount", replicas


def read_upgrade(command: HelmCommand, read_file: FileReader, shown_values: str = "") -> ChartUpgrade:
    """Read an upgrade of Kube-OVN. Raise :class:`HelmError` if Helm would reject it, or if its values are unknown."""
    for name in command.list_unknown_options():
        raise UnsupportedHelmInput(f"unknown Helm option '{name}'", "Helm 3.19 and 4.2 lack it", "correct or remove it")
    if command.get_all("post-renderer"):
        cause = "it can change any manifest"
        raise UnsupportedHelmInput("--post-renderer is not simulated", cause, "test this upgrade on a real cluster")
    if len(command.operands) != len(("upgrade", "RELEASE", "CHART")):
        cause = f"it has {len(command.operands) - 1}"
        raise RejectedByHelm('"helm upgrade" requires 2 arguments', cause, "pass only the release and the chart")
    values = read_values(command, read_file, shown_values)
    if not _CHART_NAME.search(command.chart) and values.keys() & {"kube-ovn", "kube-ovn-v2"}:
        problem = f"cannot read the values of {command.chart}"
        raise UnsupportedHelmInput(problem, "Kube-OVN is a subchart", "test this upgrade on a real cluster")
    is_reusing = command.reuses_stored_values(has_values=bool(values))
    return ChartUpgrade(command, values, _read_addresses(command, values), keeps_installation=is_reusing)


def has_central_values(values: Mapping[str, Any]) -> bool:
    """Return whether ``values`` has a key that affects ovn-central in either chart."""
    names = [
        name
        for keys in (CHART_V1, CHART_V2)
        for name in (keys.members, keys.directory, keys.label, keys.central, *keys.defaults)
    ]
    return any(_look_up(values, name) not in (_ABSENT, None) for name in (*names, chart_keys.IMAGE_TAG))


def replace_member_list(argument: str, addresses: Sequence[str]) -> str:
    """Replace the member list in an argument of ``--set`` with ``addresses``. Both charts accept escaped commas."""
    return _MEMBER_ASSIGNMENT.sub(lambda match: f"{match[1]}=" + "\\,".join(addresses), argument)


def _list_possible_charts(command: HelmCommand) -> tuple[ChartKeys, ...]:
    """Return the chart that the command names, or both if it is a copy under another name."""
    match = _CHART_NAME.search(command.chart)
    if match is None:
        return CHART_V1, CHART_V2
    return (CHART_V2,) if match["v2"] else (CHART_V1,)


def _has_same_members(values: Mapping[str, Any], previous: ChartUpgrade, keys: ChartKeys) -> bool:
    """Return whether ``values`` still has the member list that the upgrade ``previous`` passed to a chart."""
    return bool(values.get(keys.members)) and values[keys.members] == previous.values.get(keys.members)


def _read_addresses(command: HelmCommand, values: Mapping[str, Any]) -> tuple[str, ...]:
    lists = {_read_members(values, keys) for keys in _list_possible_charts(command)} - {()}
    if len(lists) > 1:
        raise UnsupportedHelmInput(
            f"cannot identify the chart {command.chart}",
            f"{CHART_V1.members} and {CHART_V2.members} list different members",
            "remove the value that your chart does not use",
        )
    return lists.pop() if lists else ()


def _read_members(values: Mapping[str, Any], keys: ChartKeys) -> tuple[str, ...]:
    members = values.get(keys.members)
    if not members:
        return ()
    if keys is CHART_V2 and isinstance(members, list):
        return split_list(",".join(_format_value(item) for item in members if item is not None))
    if not isinstance(members, str):
        fix = "pass one string" if keys is CHART_V1 else "pass a list"
        example = f"--set '{keys.members}=A\\,B'"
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

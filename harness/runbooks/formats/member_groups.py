"""The names of Ansible inventory groups that contain all members, for lint and for the lab's inventory."""

from __future__ import annotations

from itertools import product

_PREFIXES = ("", "kube", "kube_", "k8s_")
_ROLES = ("master", "masters", "control_plane", "control_planes", "controlplane", "controlplanes")
_SUFFIXES = ("", "_node", "_nodes")
_NAMES = (
    *map("".join, product(_PREFIXES, _ROLES, _SUFFIXES)),
    *("ovn_central", "server", "servers", "k3s_server", "k3s_servers", "rke2_server", "rke2_servers"),
)
MEMBER_GROUPS = tuple(dict.fromkeys((*_NAMES, *(name.replace("_", "-") for name in _NAMES))))

"""What the API of a lab asks of the cluster behind it.

Kubernetes' objects are modelled in every lab. What runs on the nodes, and the files there, may be real.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from typing import Any, Protocol

from fake_kube.cluster import Cluster
from harness.addons.lab.shell.filesystem import Tree
from harness.addons.lab.shell.interpreter import Program
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.executors.base_runtime import BaseRuntime

Sleep = Callable[[float], Awaitable[None]]
"""Lets cluster seconds pass."""


class LabCluster(LabExecutor, Protocol):
    """A cluster with a modelled Kubernetes."""

    spec: ClusterSpec
    kube: Cluster

    @property
    def machines(self) -> BaseRuntime[Any, Any]: ...

    def guard(self) -> AbstractContextManager[object]:
        """Held while ``kube`` is read or changed."""


class Nodes(Protocol):
    """The nodes on which commands are typed."""

    def files(self, node: str) -> Tree:
        """What lies on the node."""

    def new_files(self) -> Tree:
        """The files of a container that has just begun."""

    def programs(self, node: str, sleep: Sleep) -> dict[str, Program]:
        """Those of OVN and OVS, as they answer on the node."""

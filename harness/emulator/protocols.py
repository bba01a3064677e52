"""The interfaces that the lab's API server requires from its backend.

Kubernetes objects are always simulated. The processes and files on the nodes may be real.
"""

from contextlib import AbstractContextManager
from typing import Any, Protocol

from fake_kube.cluster import Cluster
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.executors.base_runtime import BaseRuntime
from harness.shell.filesystem import FileTree
from harness.shell.interpreter import ShellProgram, Sleep


class LabCluster(LabExecutor, Protocol):
    """A cluster with a simulated Kubernetes."""

    spec: ClusterSpec
    kube: Cluster

    @property
    def machines(self) -> BaseRuntime[Any, Any]: ...

    def guard(self) -> AbstractContextManager[object]:
        """Return the context manager to hold while reading or changing ``kube``."""


class Nodes(Protocol):
    """The nodes on which commands run."""

    def files(self, node: str) -> FileTree:
        """Return the file tree of a node."""

    def new_files(self) -> FileTree:
        """Return the initial file tree of a new container."""

    def programs(self, node: str, sleep: Sleep) -> dict[str, ShellProgram]:
        """Return the OVN and OVS programs of a node, by name."""

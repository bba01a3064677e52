"""The fields of the steps that the guards read. A rule cannot import the step classes, which import the rules."""

from __future__ import annotations

from typing import Protocol

from harness.cluster import (
    Database,
)


class NodeStep(Protocol):
    """A step that acts on one node."""

    node: str
    address: str


class ServerStep(Protocol):
    """A step that acts on the server of one database."""

    database: Database
    address: str


class RollStep(Protocol):
    """The fields of ``RollNextPod``, which documents them."""

    number: int
    total: int
    last: str
    newcomer: str
    leaver: str
    accept_stall: bool


class DepartureStep(Protocol):
    """A step that knows the address of the old node."""

    leaver: str


class ScaleStep(Protocol):
    """A step that sets the replica count of a Deployment."""

    workload: str
    replicas: int

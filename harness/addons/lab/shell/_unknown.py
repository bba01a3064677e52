"""The error with which the lab's shell declines a command, so that the script runs in the sandbox instead."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class MissingProgram:
    """The tag of an unsupported command whose program does not exist on the lab's nodes or in its containers."""

    name: str
    arguments: str = ""


class Unknown(Exception):
    """A feature that the lab's shell or one of its programs does not support."""

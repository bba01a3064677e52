"""The error with which the lab's shell declines a command, so that the script runs in the sandbox instead."""


class Unknown(Exception):
    """A feature that the lab's shell or one of its programs does not support."""

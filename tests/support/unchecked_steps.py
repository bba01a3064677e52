"""Create steps with arbitrary arguments, as a saved plan or a runbook can contain them."""

import inspect

from harness.procedures.steps import Step, from_dict


def build_unchecked_step(cls: type[Step], /, *arguments: object, **options: object) -> Step:
    """Return ``cls(*arguments, **options)`` without the argument checks that apply to a user's code."""
    bound = inspect.signature(cls).bind(*arguments, **options)
    bound.apply_defaults()
    return from_dict({"step": cls.__name__, **bound.arguments})

"""Preferred names for options and option values. The names from earlier releases keep working."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import click

ROLE_ALIASES = {"old-node": "leaver", "new-node": "newcomer"}
"""Maps the preferred name of a role in ``rehearse --at`` to the name that rehearsals use and store."""

LAB_FAULT_ALIASES = {"clear": "mend"}
"""Maps the preferred name of a fault in ``lab fault`` to its ``FaultKind`` value."""


def variable_name(prefix: str, flag: str) -> str:
    """Return the environment variable for ``flag``, such as ``OVNSWAP_TIME_SCALE`` for ``--time-scale``."""
    return f"{prefix}_{flag.removeprefix('--').replace('-', '_').upper()}"


class AliasedOption(click.Option):
    """An option that also reads the environment variable that corresponds to its preferred name.

    click derives the variable from the Python parameter name, which matches the option's old name. Without this class,
    only the old variable would work.
    """

    def resolve_envvar_value(self, ctx: click.Context) -> str | None:
        prefix = ctx.auto_envvar_prefix
        value = os.environ.get(variable_name(prefix, self.opts[0])) if prefix else None
        return value or super().resolve_envvar_value(ctx)


def aliased_option(preferred: str, legacy: str, parameter: str, **settings: Any) -> Callable[[Any], Any]:
    """Declare an option that has a ``preferred`` name and a ``legacy`` name.

    Help shows the preferred name first. If the environment variables of both names are set, the preferred one wins.
    """
    return click.option(preferred, legacy, parameter, cls=AliasedOption, **settings)

"""Preferred names for options and option values. The names from earlier releases keep working."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import click

from harness.cli.help_text import ALL_HELP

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

    def get_help_record(self, ctx: click.Context) -> tuple[str, str] | None:
        """Return the option's line in the help. Only ``--help-all`` shows the old name."""
        record = super().get_help_record(ctx)
        if record is None or ctx.meta.get(ALL_HELP):
            return record
        names, description = record
        return names.replace(f", {self.opts[1]}", ""), description


def aliased_option(preferred: str, legacy: str, parameter: str, **settings: Any) -> Callable[[Any], Any]:
    """Declare an option that has a ``preferred`` name and a ``legacy`` name.

    If the environment variables of both names are set, the preferred one takes precedence.
    """
    return click.option(preferred, legacy, parameter, cls=AliasedOption, **settings)

"""Distinguish an option that the user has set from one that has its default value."""

from __future__ import annotations

import click
from click.core import ParameterSource


def is_option_set(context: click.Context, parameter: str) -> bool:
    """Return whether the value comes from the command line, the environment or ovnswap.toml."""
    sources = (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT, ParameterSource.DEFAULT_MAP)
    return context.get_parameter_source(parameter) in sources

"""Distinguish an option that the user has set from one that has its default value."""

from __future__ import annotations

import click
from click.core import ParameterSource


def is_option_set(context: click.Context, parameter: str) -> bool:
    return context.get_parameter_source(parameter) in (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT)

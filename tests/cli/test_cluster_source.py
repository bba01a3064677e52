"""Tests for the choice of a command's cluster from its options."""

import click
import pytest
from click.core import ParameterSource

from harness.cli.commands.status import status
from harness.cli.inputs.cluster_source import ClusterSource


@pytest.mark.parametrize("backend", ["sim", "kube"])
def test_empty_files_argument_does_not_conflict_with_backend(backend: str) -> None:
    """Click 8.2 reports the command line as the source of [FILE]... even if no file is given."""
    context: click.Context = status.make_context("status", ["--backend", backend])
    context.set_parameter_source("files", ParameterSource.COMMANDLINE)
    source = ClusterSource.from_context(context)
    assert (source.backend, source.files) == (backend, ())

"""The option ``--stub`` of ``lint``, ``gate`` and ``rehearse``."""

from collections.abc import Iterable, Sequence
from pathlib import Path

import click

lazy from harness.emulator.stubs import Stub, use_stubs
lazy from harness.runbooks.stub_rules import check_stubbed_files, parse_stubs

stub_option = click.option(
    "--stub",
    multiple=True,
    metavar="NAME[=OUTPUT]",
    help="Replace a program that a script or runbook calls with a stub that prints OUTPUT and succeeds. "
    "Programs that change the cluster cannot be stubbed. Repeatable.",
)


def select_stubs(context: click.Context, values: Sequence[str], files: Iterable[str]) -> None:
    """Validate the stubs ``values`` for the scripts among ``files``, and use the stubs until the command ends."""
    if stubs := load_stubs(values, files):
        context.with_resource(use_stubs(stubs))


def load_stubs(values: Sequence[str], files: Iterable[str]) -> tuple[Stub, ...]:
    """Parse the ``values`` of ``--stub``, and validate them for the scripts among ``files``."""
    if not values:
        return ()
    stubs = parse_stubs(values)
    for path in filter(Path.is_file, map(Path, files)):
        check_stubbed_files(path, stubs)
    return stubs

"""``ovnswap init``: add example scenarios and a CI workflow to a repository."""

from __future__ import annotations

from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.output import print_message
from harness.errors import BadInput
from harness.util.shipped import shipped_path

EXAMPLE_SCENARIOS = ("test_replace.py", "test_remove_property.py")
WORKFLOW_PATH = ".github/workflows/ovnswap-gate.yaml"


@click.command(cls=SectionCommand)
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False), default=".")
def init(directory: Path) -> None:
    """Add example scenarios and a CI workflow to a repository.

    The workflow runs the scenarios and gates changed runbooks and procedures. Existing files are never overwritten.
    """
    if not directory.is_dir():
        raise BadInput(f"{directory} is not a directory", todo="pass the root directory of your repository")
    files = {
        **{f"scenarios/{name}": shipped_path(f"examples/scenarios/{name}").read_bytes() for name in EXAMPLE_SCENARIOS},
        WORKFLOW_PATH: shipped_path("ci/github/gate.yaml").read_bytes(),
        "ci/gate.sh": shipped_path("ci/gate.sh").read_bytes(),
    }
    for name, text in files.items():
        path = directory / name
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("xb") as file:
                file.write(text)
            if path.suffix == ".sh":
                path.chmod(0o755)
        except FileExistsError:
            print_message(f"already exists, not changed: {path}")
        except OSError as error:
            raise BadInput(f"cannot write {path}: {error.strerror or error}", todo="choose another directory") from None
        else:
            click.echo(f"written: {path}")
    click.echo("next: pytest scenarios/   (requires: pip install pytest hypothesis)")
    click.echo(f"      put your runbooks and procedures in runbooks/, and set OVNSWAP in {WORKFLOW_PATH}")

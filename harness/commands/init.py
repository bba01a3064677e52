"""``ovnswap init``: what a repository needs for scenarios of its own and for the gate."""

from __future__ import annotations

from pathlib import Path

import click

from harness.commands.help_text import SectionCommand
from harness.commands.output import say
from harness.errors import BadInput
from harness.util.shipped import shipped

SCENARIO = '''\
"""A node is replaced while a client writes. `pytest scenarios/` runs it in the simulator; with
`--ovn-backend ovsdb` on real ovsdb-server processes."""

from harness import scenario
from harness.procedures import guarded


def test_a_node_is_replaced_and_no_write_is_lost(ovn):
    cluster = scenario.cluster(ovn, members=3, spares=1)
    view = cluster.view()
    leaver, spare = scenario.labelled(cluster)[-1], view.nodes[-1].name
    outcome = scenario.swap(cluster, guarded.replace(view, leaver, spare))
    scenario.assert_end(outcome)
    assert outcome.worst_margin >= 0, "a majority was there all along"
'''
WORKFLOW = ".github/workflows/ovnswap-gate.yaml"


@click.command(cls=SectionCommand)
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False), default=".")
def init(directory: Path) -> None:
    """Write a first scenario and a workflow for the gate, with its script, into a repository.

    Nothing that is there already is changed.
    """
    if not directory.is_dir():
        raise BadInput(f"{directory} is no directory", todo="name that of your repository")
    files = {
        "scenarios/test_replace.py": SCENARIO.encode(),
        WORKFLOW: shipped("ci/github/gate.yaml").read_bytes(),
        "ci/gate.sh": shipped("ci/gate.sh").read_bytes(),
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
            say(f"kept as it is: {path}")
        except OSError as error:
            raise BadInput(f"can't write {path}: {error.strerror or error}", todo="name another directory") from None
        else:
            click.echo(f"written: {path}")
    click.echo("next: pytest scenarios/   (pip install pytest)")
    click.echo(f"      put your runbooks into runbooks/, and say in {WORKFLOW} where CI gets ovnswap from")

"""``ovnswap collect``: print a script that saves a cluster's state for use on a machine without kubectl access."""

from __future__ import annotations

from pathlib import Path

import click

from harness.addons.pasted.collect import redact, script
from harness.cli.help_text import SectionCommand
from harness.cli.inputs.files import TextFiles, name_of
from harness.cli.output import check_writable, write
from harness.errors import BadInput


@click.command(cls=SectionCommand)
@click.option("-n", "--namespace", metavar="NAME", help="Kube-OVN's namespace; the script finds it.")
@click.option("--context", "kube_context", metavar="NAME", help="Of the kubeconfig; the script takes the current one.")
@click.option(
    "--redact",
    "file",
    metavar="FILE",
    help="Print this cluster's file, instead, with other names and addresses: every command reads it as before.",
)
@click.option("-f", "--file", "path", type=click.Path(path_type=Path), metavar="PATH", help="Write there.")
def collect(namespace: str | None, kube_context: str | None, file: str | None, path: Path | None) -> None:
    """Print a shell script that reads a cluster with kubectl, and changes nothing.

    \b
    ovnswap collect >collect.sh      here
    sh collect.sh >cluster.txt       where kubectl is
    ovnswap status cluster.txt       here; plan, apply, rehearse, lint and gate take the file, too
    """
    check_writable(path, replaces_cluster=True)
    if file is None:
        write(script(namespace=namespace or "", context=kube_context or ""), path)
        return
    if namespace or kube_context:
        raise BadInput("--redact asks no cluster", todo="leave -n and --context out")
    write(redact(TextFiles().read(file, "--redact"), name_of(file)), path)

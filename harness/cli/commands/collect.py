"""``ovnswap collect``: print a script that saves a cluster's state for use on a machine without kubectl access."""

from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.errors import BadInput
from harness.util.files import TextFiles, display_name
lazy from harness.cli.inputs.files import expand_directories
lazy from harness.cli.output import check_writable, write
lazy from harness.pasted.collect import node_script, script
lazy from harness.pasted.collect.redaction import redact


@click.command(cls=SectionCommand)
@click.option("-n", "--namespace", metavar="NAME", help="Kube-OVN's namespace. Default: detected by the script.")
@click.option("--context", "kube_context", metavar="NAME", help="The kubeconfig context. Default: the current one.")
@click.option(
    "--redact",
    "file",
    metavar="FILE",
    help="Instead of the script, print this cluster file with names and addresses anonymized. "
    "All commands can still read it.",
)
@click.option(
    "--node-files",
    is_flag=True,
    help="Instead, print a read-only script to run on a node. It describes the database files if no pod can read them.",
)
@click.option(
    "-f",
    "--file",
    "path",
    type=click.Path(path_type=Path),
    metavar="PATH",
    help="Write to this file instead of stdout.",
)
def collect(
    namespace: str | None, kube_context: str | None, file: str | None, path: Path | None, node_files: bool = False
) -> None:
    """Print a read-only shell script that saves a cluster's state with kubectl.

    \b
    ovnswap collect >collect.sh      create the script
    sh collect.sh >cluster.txt       run it on a machine with kubectl access
    ovnswap status cluster.txt       read the result

    plan, check, apply, rehearse, lint and gate also accept the file.
    """
    check_writable(path, replaces_cluster=True)
    if node_files:
        if namespace or kube_context or file is not None:
            raise BadInput("-n, --context and --redact have no effect with --node-files", todo="remove them")
        write(node_script(), path)
        return
    if file is None:
        write(script(namespace=namespace or "", context=kube_context or ""), path)
        return
    if namespace or kube_context:
        raise BadInput("-n and --context have no effect with --redact", todo="remove them")
    file, *others = expand_directories([file])
    if others:
        raise BadInput("--redact takes one file, but the directory has several", todo="pass the cluster file itself")
    write(redact(TextFiles().read(file, "--redact"), display_name(file)), path)

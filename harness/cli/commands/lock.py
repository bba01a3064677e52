"""``ovnswap lock``: show which run holds a cluster's lock, or release the lock of a dead run."""

from __future__ import annotations

import click

from harness.cli.help_text import SectionGroup
from harness.cli.inputs import kubeconfig as cluster
from harness.cli.options.common import kubeconfig_options, namespace_option, together
from harness.cli.options.values import ClusterOptions
from harness.cli.output import say, write
from harness.operations import connection


@click.group(cls=SectionGroup)
def lock() -> None:
    """See, and take back, the lock that a run holds on a cluster.

    It is a Lease beside ovn-central. A run renews it, and gives it back in the end; of a run that was killed it expires
    after a minute.
    """


_options = together(kubeconfig_options, namespace_option)


@lock.command()
@_options
def show(**values: object) -> None:
    """Say who holds the lock, on which host, at which step."""
    with cluster.opened(ClusterOptions.of(values)) as executor:
        holder = connection.lock_of(executor)[0]
    write(holder.words() if holder is not None else "nobody holds the lock", None)


@lock.command()
@click.option("--run-id", required=True, metavar="ID", help="The run that holds it, as `ovnswap lock show` says.")
@_options
def release(run_id: str, **values: object) -> None:
    """Take the lock from a run that is dead. Its next change, should it live, is refused."""
    with cluster.opened(ClusterOptions.of(values)) as executor:
        from harness.executors.kube import lease

        holder = lease.release(executor.api, executor.installation.namespace, run_id)
    say(f"released: it was held by {holder.words()}")

"""``ovnswap lock``: show which run holds a cluster's lock, or release the lock of a dead run."""

import click

from harness.cli.help_text import SectionGroup
from harness.cli.options.common import combine_options, kubeconfig_options, namespace_option
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cli.output import print_message, write
lazy from harness.executors.kube import lease
lazy from harness.operations import connection


@click.group(cls=SectionGroup)
def lock() -> None:
    """Show or release the lock that a run holds on a cluster.

    The lock is a Lease in ovn-central's namespace. A run renews it while it works, and releases it at the end. If the
    run is killed, the lock expires after one minute.
    """


_options = combine_options(kubeconfig_options, namespace_option)


@lock.command()
@_options
def show(**values: object) -> None:
    """Show the lock holder: its user, host and current step."""
    with kubeconfig.open_cluster(ClusterOptions.from_params(values)) as executor:
        holder = connection.read_lock(executor)[0]
    write(holder.describe() if holder is not None else "the cluster is not locked", None, folds=True)


@lock.command()
@click.option("--run-id", required=True, metavar="ID", help="The run that holds the lock, from `ovnswap lock show`.")
@_options
def release(run_id: str, **values: object) -> None:
    """Release the lock of a run that has died.

    If the run is still alive, its next change to the cluster is refused.
    """
    with kubeconfig.open_cluster(ClusterOptions.from_params(values)) as executor:
        holder = lease.release(executor.api, executor.installation.namespace, run_id)
    print_message(f"released the lock held by {holder.describe()}")

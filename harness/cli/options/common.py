"""Options that several subcommands share."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import click
from click.shell_completion import CompletionItem

from harness import executors
from harness.cli.help_text import KUBE, LAB, TEXTS
from harness.cli.options.completion import members
from harness.cli.output import AS_YAML
from harness.cluster.spec import ClusterSpec

Decorator = Callable[[Any], Any]
DEFAULTS = ClusterSpec()
PATH = click.Path(path_type=Path)
FILE = click.Path(path_type=Path, dir_okay=False)
DIRECTORY = click.Path(path_type=Path, file_okay=False)


def together(*options: Decorator) -> Decorator:
    """Combine ``options`` into one decorator. The help lists them in the given order."""

    def add(function: Any) -> Any:
        for option in reversed(options):
            function = option(function)
        return function

    return add


def section(title: str, *options: Decorator) -> Decorator:
    """Return a decorator that adds ``options`` under the help heading ``title``."""

    def add(function: Any) -> Any:
        there = len(getattr(function, "__click_params__", ()))
        function = together(*options)(function)
        for option in function.__click_params__[there:]:
            option.section = title
        return function

    return add


def shared_option(*names: str, **settings: Any) -> Decorator:
    """Declare an option whose environment variable, such as OVNSWAP_BACKEND, is the same in every subcommand."""
    long = next(name for name in names if name.startswith("--"))
    variable = "OVNSWAP_" + long.removeprefix("--").replace("-", "_").upper()
    return click.option(*names, envvar=variable, **settings)


from_option = shared_option(
    "--from",
    "froms",
    metavar="FILE",
    multiple=True,
    help="The file of a cluster (see `ovnswap collect`), or what kubectl printed: statuses, listings, objects, logs, "
    "in any number and order; - reads stdin. FILE may also stand last, without --from.",
)


def _text_options(*, hidden: bool = False) -> Decorator:
    """Declare a separate option for each kind of kubectl output.

    If ``hidden`` is set, the options are omitted from the help and accepted only to produce a clear error message.
    """
    option = partial(shared_option, hidden=hidden)
    return together(
        option("--pods", metavar="FILE", help="What `kubectl -n kube-system get pod -o wide` printed; - reads stdin."),
        option(
            "--status",
            "status_files",
            metavar="FILE",
            multiple=True,
            help="What `kubectl ko nb status` and `kubectl ko sb status` printed, of any servers, in one file or "
            "several (repeat the option); - reads stdin.",
        ),
        option(
            "--nodes",
            metavar="FILE",
            help="What `kubectl get node -o wide --show-labels` printed: needed for nodes that run no ovn-central.",
        ),
        option("--node-ips", metavar="A,B,C", help="NODE_IPS of deployment/ovn-central, in its order."),
        option(
            "-n",
            "--namespace",
            metavar="NAME",
            help="Kube-OVN's namespace. Default: kube-system; --backend kube finds it.",
        ),
    )


_backend = shared_option(
    "--backend",
    type=click.Choice((*executors.LAB_BACKENDS, *executors.CLUSTER_BACKENDS)),
    help="kube: your cluster. sim, ovsdb, kind: a lab. Default, without files: sim.",
)

_lab = together(
    shared_option("--members", type=click.IntRange(1, 9), default=3, show_default=True, help="Nodes with ovn-central."),
    shared_option(
        "--spares", type=click.IntRange(0, 9), default=1, show_default=True, help="Nodes without ovn-central."
    ),
    shared_option(
        "--seed", type=int, help="sim: draw delays and orders from this seed; without it nothing bad happens."
    ),
    shared_option(
        "--begin",
        metavar="FAULT@NODE",
        multiple=True,
        help="What has gone wrong already, such as wipe@NODE or node-loss@NODE (repeat it for more). The names "
        "are those of `rehearse --faults`, and nb-damaged, sb-damaged, kicked, node-deleted, new-address.",
    ),
    shared_option("--kubernetes", metavar="1.20", help="Kubernetes release (1.22 knows pod-deletion-cost)."),
    shared_option("--kube-ovn", metavar="v1.13.15", help="Kube-OVN release."),
    shared_option("--ovs", metavar="3.1", help="sim: the OVS release whose raft is modelled."),
    shared_option(
        "--time-scale",
        type=click.FloatRange(0.01, 10),
        default=DEFAULTS.time_scale,
        show_default=True,
        help="ovsdb: real seconds for one cluster second.",
    ),
)

kubeconfig_options = together(
    shared_option("--context", "kube_context", metavar="NAME", help="The context of the kubeconfig; none is assumed."),
    shared_option(
        "--allow-cluster", metavar="UID", help="The cluster that is meant, by the UID of its namespace kube-system."
    ),
    shared_option("--kubeconfig", type=PATH, metavar="FILE", help="Default: KUBECONFIG, ~/.kube/config."),
)


def _sources(*, texts: bool, kubeconfig: bool = True) -> Decorator:
    """Declare the options that select a cluster. Those for kubectl output are hidden unless ``texts`` is set."""
    text = section(TEXTS, _text_options(hidden=not texts))
    real = [section(KUBE, kubeconfig_options)] if kubeconfig else []
    return together(section("Which cluster", from_option, _backend), text, *real, section(LAB, _lab))


source_options = _sources(texts=True)
"""The options that select a cluster from files, a lab or a kubeconfig."""

lab_options = _sources(texts=False, kubeconfig=False)
"""The options for a lab, which may copy a cluster file. Text options are accepted only to give a clear error."""

run_options = _sources(texts=False)
"""The options that select a lab or a real cluster. Files and text options work as in :data:`lab_options`."""

namespace_option = click.option("-n", "--namespace", metavar="NAME", help="Kube-OVN's namespace. Default: found.")

cluster_options = together(namespace_option, kubeconfig_options)
"""The options that select a real cluster from a kubeconfig."""


def file_names(_context: click.Context, _parameter: click.Parameter, beginning: str) -> list[CompletionItem]:
    return [CompletionItem(beginning, type="file")]


files_argument = click.argument("files", metavar="[FILE]...", nargs=-1, shell_complete=file_names)
"""Trailing file arguments, which are equivalent to ``--from``."""


def _as_json(context: click.Context, _parameter: click.Parameter, form: str | None) -> str | None:
    if form != "yaml":
        return form
    context.meta[AS_YAML] = True
    return "json"


def output_options(*forms: str) -> Decorator:
    """Declare ``-f``, and ``-o`` with the formats ``forms``. YAML is added if JSON is one of them."""
    choice = click.Choice((*forms, *(["yaml"] if "json" in forms else [])))
    return together(
        shared_option("-o", "--output", "form", type=choice, callback=_as_json, help=f"Default: {forms[0]}."),
        shared_option("-f", "--file", "path", type=PATH, metavar="PATH", help="Write there, not to stdout."),
    )


details_option = click.option("-v", "--verbose", "details", is_flag=True, help="Show all details.")

recovery_options = together(
    click.option(
        "--gone",
        multiple=True,
        metavar="NODE",
        shell_complete=members,
        help="The disk of this member is lost for good, and it will never come back (repeat it for more).",
    ),
    click.option(
        "--copy",
        default="",
        metavar="NODE",
        shell_complete=members,
        help="Take the copy on NODE, or NODE/FILE. Default: the one that goes furthest.",
    ),
)
"""The options of ``recover``: the permanently lost nodes, and the node whose copy is used."""

removal_options = click.option(
    "--from-kubernetes",
    is_flag=True,
    help="Go on when NODE is out of both databases: drain it, stop it, and delete its chassis and its Node object.",
)
"""The option that also removes the node from Kubernetes."""

acceptance_options = together(
    click.option(
        "--accept-stall", is_flag=True, help="Allow restarts in a two-member cluster, each of which stops writes."
    ),
    click.option(
        "--mend",
        is_flag=True,
        help="Also put right what others have left half done: labels, NODE_IPS, replicas, ids of old servers. Only "
        "while nobody else changes the cluster.",
    ),
)
"""The options that a refusal may suggest in order to allow a change."""


class ProcedureName(click.ParamType):  # type: ignore[type-arg]  # Older click releases have no type parameter.
    """An option value that is either the name of a built-in procedure or ``package.module:function``."""

    name = "procedure"

    def __init__(self, *built_in: str) -> None:
        self.built_in = built_in

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        from harness.procedures.plan import is_python_procedure  # Most commands start without the planner.

        if value not in self.built_in and not is_python_procedure(value):
            self.fail(f"{value!r} is not one of {', '.join(map(repr, self.built_in))}, or MODULE:FUNCTION.", param, ctx)
        return value

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        return [CompletionItem(name) for name in self.built_in if name.startswith(incomplete)]


procedure_options = together(
    click.option(
        "--procedure",
        type=ProcedureName("guarded", "documented"),
        metavar="guarded|documented|MODULE:FUNCTION",
        default="guarded",
        show_default=True,
        help="guarded: keeps quorum, or refuses to start. documented: the steps in the Kube-OVN documentation. "
        "MODULE:FUNCTION: your own Python function, imported from the current directory.",
    ),
    acceptance_options,
    click.option(
        "--agents-at-once",
        type=click.IntRange(1, 10_000),
        metavar="N",
        help="Restart ovs-ovn on so many nodes at a time, where it does not roll by itself (Kube-OVN before v1.12.1). "
        "Default: on one in 50.",
    ),
)
"""The options that select and configure the procedure."""

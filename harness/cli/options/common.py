"""Options that several subcommands share."""

import math
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import click
from click.shell_completion import CompletionItem

from harness import executors
from harness.cli.options.completion import complete_members
from harness.cluster.preflight import ACCEPT_OPTION, Acceptance, parse_acceptance
from harness.cluster.spec import ClusterSpec
lazy from harness.cli.help_text import KUBE_SECTION, LAB_SECTION, PASTED_OUTPUT_SECTION
lazy from harness.cli.output import AS_YAML
lazy from harness.procedures.plan import is_python_procedure

type Decorator = Callable[[Any], Any]
DEFAULT_SPEC = ClusterSpec()
PATH = click.Path(path_type=Path)
FILE = click.Path(path_type=Path, dir_okay=False)
DIRECTORY = click.Path(path_type=Path, file_okay=False)


def combine_options(*options: Decorator) -> Decorator:
    """Combine ``options`` into one decorator. The help lists them in the given order."""

    def add(function: Any) -> Any:
        for option in reversed(options):
            function = option(function)
        return function

    return add


def help_section(title: str, *options: Decorator) -> Decorator:
    """Return a decorator that adds ``options`` under the help heading ``title``."""

    def add(function: Any) -> Any:
        existing = len(getattr(function, "__click_params__", ()))
        function = combine_options(*options)(function)
        for option in function.__click_params__[existing:]:
            option.section = title
        return function

    return add


def shared_option(*names: str, **settings: Any) -> Decorator:
    """Declare an option whose environment variable, such as OVNSWAP_BACKEND, is the same in every subcommand."""
    (long_name,) = (name.removeprefix("--") for name in names if name.startswith("--"))
    return click.option(*names, envvar=f"OVNSWAP_{long_name.replace('-', '_').upper()}", **settings)


from_option = shared_option(
    "--from",
    "froms",
    metavar="FILE",
    multiple=True,
    help="A cluster file (see `ovnswap collect`) or saved kubectl output: statuses, listings, objects or logs, in "
    "any order. Repeatable. Use - for stdin. You can also pass FILE as the last argument, without --from.",
)


def _text_options(*, hidden: bool = False) -> Decorator:
    """Declare a separate option for each kind of kubectl output.

    If ``hidden`` is set, the options are omitted from the help and accepted only to produce a clear error message.
    """
    option = partial(shared_option, hidden=hidden)
    return combine_options(
        option("--pods", metavar="FILE", help="Output of `kubectl -n kube-system get pod -o wide`. Use - for stdin."),
        option(
            "--status",
            "status_files",
            metavar="FILE",
            multiple=True,
            help="Output of `cluster/status` or `kubectl ko` for nb and sb, from any number of servers. "
            "Repeatable. Use - for stdin.",
        ),
        option(
            "--nodes",
            metavar="FILE",
            help="Output of `kubectl get node -o wide --show-labels`. Required for nodes without an ovn-central pod.",
        ),
        option(
            "--node-ips", metavar="A,B,C", help="The value of NODE_IPS in deployment/ovn-central, in the same order."
        ),
        option(
            "-n",
            "--namespace",
            metavar="NAME",
            help="Kube-OVN's namespace. Default: kube-system, or auto-detected with --backend kube.",
        ),
    )


_backend_option = shared_option(
    "--backend",
    type=click.Choice((*executors.LAB_BACKENDS, *executors.CLUSTER_BACKENDS)),
    help="kube: your real cluster. sim, ovsdb, kind: a temporary lab. "
    "apply requires it, and check requires it or files. Other commands default to sim.",
)

_lab_options = combine_options(
    shared_option(
        "--members",
        type=click.IntRange(1, 9),
        default=3,
        show_default=True,
        help="Number of nodes that run ovn-central.",
    ),
    shared_option(
        "--spares",
        type=click.IntRange(0, 9),
        default=1,
        show_default=True,
        help="Number of spare nodes without ovn-central.",
    ),
    shared_option(
        "--seed",
        type=int,
        help="sim: randomize delays and event order with this seed. Default: fixed, fault-free timing.",
    ),
    shared_option(
        "--initial-fault",
        metavar="FAULT@NODE",
        multiple=True,
        help="Start the lab with this fault, such as wipe@NODE or node-loss@NODE. Repeatable. "
        "FAULT is a node fault, or a fault that `ovnswap explain faults` marks as only for this option.",
    ),
    shared_option("--kubernetes", metavar="RELEASE", help="Kubernetes release, such as 1.34."),
    shared_option("--kube-ovn", metavar="RELEASE", help="Kube-OVN release, such as v1.15.24. Also selects its OVS."),
    shared_option("--ovs", metavar="RELEASE", help="sim: the OVS release whose Raft behavior is simulated."),
    shared_option(
        "--time-scale",
        type=click.FloatRange(0.01, 10),
        default=DEFAULT_SPEC.time_scale,
        show_default=True,
        help="ovsdb: real seconds per cluster second.",
    ),
)

kubeconfig_options = combine_options(
    shared_option(
        "--context",
        "kube_context",
        metavar="NAME",
        help="The kubeconfig context. Required for a real cluster; the current context is never assumed.",
    ),
    shared_option(
        "--allow-cluster",
        metavar="UID",
        help="The UID of the cluster's kube-system namespace, to confirm that this is the intended cluster.",
    ),
    shared_option(
        "--kubeconfig", type=PATH, metavar="FILE", help="The kubeconfig file. Default: $KUBECONFIG or ~/.kube/config."
    ),
)


def _build_source_options(*, texts: bool, kubeconfig: bool = True) -> Decorator:
    """Declare the options that select a cluster.

    The options for saved kubectl output, such as ``--pods``, are hidden from the help unless ``texts`` is true.
    """
    text = help_section(PASTED_OUTPUT_SECTION, _text_options(hidden=not texts))
    real = [help_section(KUBE_SECTION, kubeconfig_options)] if kubeconfig else []
    return combine_options(
        help_section("Cluster selection", from_option, _backend_option),
        text,
        *real,
        help_section(LAB_SECTION, _lab_options),
    )


source_options = _build_source_options(texts=True)
"""The options that select a cluster from files, a lab or a kubeconfig."""

lab_options = _build_source_options(texts=False, kubeconfig=False)
"""The options that configure a lab, which may copy the cluster in a ``--from`` file.

``--pods`` and similar options are hidden. They are accepted only so that the command can reject them with a clear
error.
"""

run_options = _build_source_options(texts=False)
"""The options that select a lab or a real cluster.

``--from`` names a cluster for a lab to copy. ``--pods`` and similar options are hidden, and only produce an error.
"""

namespace_option = click.option(
    "-n", "--namespace", metavar="NAME", help="Kube-OVN's namespace. Default: auto-detected."
)

cluster_options = combine_options(namespace_option, kubeconfig_options)
"""The options that select a real cluster from a kubeconfig."""


def file_names(_context: click.Context, _parameter: click.Parameter, prefix: str) -> list[CompletionItem]:
    return [CompletionItem(prefix, type="file")]


files_argument = click.argument("files", metavar="[FILE]...", nargs=-1, shell_complete=file_names)
"""Trailing file arguments, which are equivalent to ``--from``."""


def _as_json(context: click.Context, _parameter: click.Parameter, output_format: str | None) -> str | None:
    if output_format != "yaml":
        return output_format
    context.meta[AS_YAML] = True
    return "json"


def output_options(*forms: str) -> Decorator:
    """Declare ``-f``, and ``-o`` with the formats ``forms``. YAML is added if JSON is one of them."""
    choice = click.Choice((*forms, *(["yaml"] if "json" in forms else [])))
    return combine_options(
        shared_option(
            "-o", "--output", "form", type=choice, callback=_as_json, help=f"Output format. Default: {forms[0]}."
        ),
        shared_option("-f", "--file", "path", type=PATH, metavar="PATH", help="Write to this file instead of stdout."),
    )


details_option = click.option("-v", "--verbose", "details", is_flag=True, help="Show all details.")

recovery_options = combine_options(
    click.option(
        "--gone",
        multiple=True,
        metavar="NODE",
        shell_complete=complete_members,
        help="Declare that this member's disk is permanently lost. Repeatable.",
    ),
    click.option(
        "--copy",
        default="",
        metavar="NODE",
        shell_complete=complete_members,
        help="Recover from the database copy on NODE, or from NODE/FILE. Default: the most up-to-date copy.",
    ),
)
"""The options of ``recover``: the permanently lost nodes, and the node whose copy is used."""

removal_options = click.option(
    "--from-kubernetes",
    is_flag=True,
    help="After NODE has left both databases, wait for you to drain it, stop it and delete its Node object. "
    "Also delete its chassis.",
)
"""The option that also removes the node from Kubernetes."""

acceptance_options = combine_options(
    click.option(
        "--accept-stall",
        is_flag=True,
        help="Accept a temporary quorum loss, as in each restart of two members.",
    ),
    click.option(
        "--reconcile",
        is_flag=True,
        help="Also fix inconsistencies left by an incomplete change: labels, NODE_IPS, replica count and stale "
        "server IDs. Use it only while nothing else is changing the cluster.",
    ),
)
"""The options that allow a change which the preflight checks would otherwise refuse.

When a check refuses a change, its message suggests the matching option.
"""


class ProcedureName(click.ParamType):  # type: ignore[type-arg]  # Older click releases have no type parameter.
    """An option value that is either the name of a built-in procedure or ``package.module:function``."""

    name = "procedure"

    def __init__(self, *built_in: str) -> None:
        self.built_in = built_in

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if value not in self.built_in and not is_python_procedure(value):
            self.fail(f"{value!r} is not one of {', '.join(map(repr, self.built_in))}, or MODULE:FUNCTION.", param, ctx)
        return value

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        return [CompletionItem(name) for name in self.built_in if name.startswith(incomplete)]


procedure_options = combine_options(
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
        "--ovs-batch-size",
        type=click.IntRange(1, 10_000),
        metavar="N",
        help="Delete N ovs-ovn pods at a time if Kubernetes does not replace them: with OnDelete, or without maxSurge "
        "while a node is down. No effect on a DaemonSet with maxSurge. Default: 2% of the nodes.",
    ),
)
"""The options that select and configure the procedure."""


class _AcceptanceText(click.types.StringParamType):
    def split_envvar_value(self, rv: str) -> Sequence[str]:
        """Split the environment variable into lines, because a message contains spaces."""
        return [line for line in rv.splitlines() if line.strip()]


def _parse(_context: click.Context, _parameter: click.Parameter, values: tuple[str, ...]) -> tuple[Acceptance, ...]:
    return tuple(map(parse_acceptance, values))


accept_option = shared_option(
    ACCEPT_OPTION,
    "accepted",
    type=_AcceptanceText(),
    metavar="ID:TEXT",
    multiple=True,
    callback=_parse,
    help="Accept a risk: recent-error:TEXT for errors that contain TEXT, file-not-verified:NODE, "
    "low-disk-space:NODE, unknown-scripts:FINGERPRINT or SIMULATION:LIMIT. Repeatable.",
)


def _reject_nan(_context: click.Context, _parameter: click.Parameter, value: float | None) -> float | None:
    if value is not None and math.isnan(value):  # It passes the range check, and no stall would exceed it.
        raise click.BadParameter("expected a number of seconds")
    return value


max_stall_option = click.option(
    "--max-stall",
    type=click.FloatRange(1, 3600),
    callback=_reject_nan,
    metavar="SECONDS",
    help="Fail a simulation in which writes stop for longer without a fault. "
    "Default: 18 s, without ovn-northd's back-off.",
)

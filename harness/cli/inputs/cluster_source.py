"""Determine where a command's cluster comes from: pasted output, standard input, a kubeconfig or a lab.

:mod:`.snapshot` reads that cluster, and :mod:`.new_cluster` creates the lab.
"""

import io
import os
import select
import stat
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from harness import executors
from harness.errors import BadInput
from harness.util.files import display_name
lazy from harness.cli import suggestions
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.inputs.files import expand_directories, has_path_syntax, list_attachments
lazy from harness.cli.inputs.stated_cluster import apply_lab_defaults
lazy from harness.cli.options.values import ClusterOptions, selected_versions
lazy from harness.cli.output import print_message
lazy from harness.cluster import Versions
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.pasted.cluster_spec import spec_from_files
lazy from harness.rehearsal.faults.initial import parse

DEFAULT_BACKEND = "sim"
"""The backend used if no cluster is specified.

The simulator is a safe default, because it cannot affect a real cluster and every command prints its backend.
"""

TEXT_OPTIONS = ("froms", "pods", "status_files", "nodes", "node_ips", "namespace")
LAB_OPTIONS = ("members", "spares", "seed", "ovs", "time_scale", "initial_fault")
_USER_SOURCES = (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT)
SIM_OPTIONS = ("seed", "ovs")
OVSDB_OPTIONS = ("time_scale",)

NO_SEED_DESCRIPTION = "default timing (no --seed)"

FLAGS_BY_PARAMETER = {
    "froms": "--from",
    "status_files": "--status",
    "kube_context": "--context",
}

IDLE_TIMEOUT = 10
"""The seconds after which an idle pipe is ignored. Parent processes often leave an unused pipe open."""


@dataclass(frozen=True, slots=True)
class ClusterSource:
    """The validated options that select a cluster."""

    options: ClusterOptions
    backend: str | None
    files: tuple[str, ...] = ()
    """The ``--from`` files, which describe either the cluster itself or the model for a lab."""
    unnamed: bool = False
    """Whether neither a cluster nor a lab was specified, so :data:`DEFAULT_BACKEND` provides an example."""
    recorded: Versions | None = None
    """The releases of a saved plan or schedule."""
    is_stated: bool = False
    """Whether ovnswap.toml supplies the lab's defaults."""
    stated_file: str = ""
    """The cluster file from ovnswap.toml that the lab copies. If the lab is modified, it is also in ``files``."""
    attachments: tuple[str, ...] = ()
    """The binary files that were skipped in the input directories."""

    @classmethod
    def from_context(
        cls,
        context: click.Context,
        *,
        modifies_cluster: bool = False,
        pipes: bool = False,
        recorded: Versions | None = None,
    ) -> ClusterSource:
        """Determine the source of the cluster from the command's options. Raises :class:`BadInput` if they conflict.

        Args:
            modifies_cluster: Whether the command modifies the cluster. If so, files can only describe the cluster that
                a lab copies.
            pipes: Whether to read the cluster from stdin if no other source is specified.
            recorded: The releases of a saved plan or schedule, which take precedence over those in ovnswap.toml.
        """
        options = ClusterOptions.from_params(context.params)
        origins = {name: context.get_parameter_source(name) for name in context.params}
        specified = {name for name, origin in origins.items() if origin is ParameterSource.COMMANDLINE}
        if not options.files:
            specified.discard("files")  # Before 8.3, click reports the command line as the source of an empty argument.
        specified |= {"froms"} if "files" in specified else set()
        is_lab = any(origins.get(name) in _USER_SOURCES for name in LAB_OPTIONS)
        paths = (*options.froms, *options.files)
        files = expand_directories(paths)
        options, backend = replace(options, froms=files), options.backend
        text = [name for name in TEXT_OPTIONS if getattr(options, name) and name != "namespace"]
        if modifies_cluster and files:
            text = [name for name in text if name not in ("froms", "node_ips")]
        cluster_flags = [name for name in kubeconfig.KUBECONFIG_PARAMETERS if name in specified]
        if (
            cluster_flags
            and not specified & {"backend", *LAB_OPTIONS, *text}
            and backend not in executors.CLUSTER_BACKENDS
        ):
            context_flag = [] if options.kube_context else ["--context", "NAME"]
            problem = f"{_flag_for_parameter(cluster_flags[0])} requires --backend kube"
            raise BadInput(problem, todo=suggestions.current_command_with("--backend", "kube", *context_flag))
        has_no_source = backend is None and not is_lab and not {*text} - {"node_ips"} and not files
        if pipes and has_no_source and has_input():
            text, files = ["froms", *text], ("-",)
        if backend and text:
            if "backend" not in specified and specified.intersection(text):
                backend = None  # The command line takes precedence over the environment.
            elif "backend" in specified and not specified.intersection(text):
                text, files = [], ()
            else:
                problem = f"{_flag_for_parameter(text[0])} and --backend {backend} cannot be combined"
                raise BadInput(problem, todo="specify either input files or a backend")
        if modifies_cluster and text == ["node_ips"]:
            raise BadInput("--node-ips has no effect without --from", todo="remove the option, or add --from FILE")
        if modifies_cluster and text:
            todo = "use --backend sim, ovsdb or kube, or pass the output to ovnswap plan"
            raise BadInput("this command needs a cluster or a lab, not saved kubectl output", todo=todo)
        unnamed = backend is None and not is_lab and not text and not files
        if backend is None and not text:
            backend = DEFAULT_BACKEND
        _check_compatible(
            specified - {"froms", "node_ips", "namespace"} if modifies_cluster and files else specified, backend, text
        )
        source = cls(options, backend, files, unnamed, recorded, attachments=list_attachments(paths))
        suggestions.set_current_cluster(source._selection_arguments(specified))
        return source._with_stated_cluster(context, modifies_cluster=modifies_cluster)

    def _with_stated_cluster(self, context: click.Context, *, modifies_cluster: bool) -> ClusterSource:
        """Return this source with the recorded and stated values, if it is a lab that no input files describe."""
        if self.backend is None or self.is_cluster or self.files:
            return self
        file = apply_lab_defaults(context, self.backend, self.recorded)
        files = (file,) if file and modifies_cluster else ()
        options = replace(ClusterOptions.from_params(context.params), froms=files)
        return replace(self, options=options, files=files, is_stated=file is not None, stated_file=file or "")

    def _selection_arguments(self, specified: set[str]) -> suggestions.ClusterArguments:
        """Return the arguments that select the same cluster in the commands that messages suggest.

        A command such as ``apply`` cannot act on files. If the cluster was read from files, such commands get the
        placeholder ``--context NAME``.
        """
        options = self.options
        if self.is_cluster:
            return suggestions.real_cluster_arguments(options)

        def given(*names: str) -> list[str]:
            values = ((name, getattr(options, name)) for name in names if name in specified)
            pairs = (
                (name, item) for name, value in values for item in (value if isinstance(value, tuple) else (value,))
            )
            return [word for name, item in pairs for word in (_flag_for_parameter(name), str(item))]

        paths = filter(None, (*self.files, options.pods, *options.status_files, options.nodes))
        files = [suggestions.name_input_file(path) for path in paths]
        text = [*given("node_ips", "namespace", "kubernetes", "kube_ovn"), *files]
        if self.backend is None:
            unnamed = suggestions.real_cluster_arguments(ClusterOptions(kube_context="NAME"))
            # The Helm command has its own placeholder, which the shell refuses.
            return replace(unnamed, for_read_commands=text, for_helm=())
        backend, lab = ["--backend", self.backend], [*given(*LAB_OPTIONS), *text]
        for_read_commands = lab if self.backend == DEFAULT_BACKEND else [*backend, *lab]
        return suggestions.ClusterArguments(text if files else for_read_commands, [*backend, *lab])

    def require_cluster(self) -> None:
        """Raise :class:`BadInput` if no cluster or lab was specified, because a verdict on an example is useless."""
        if self.unnamed:
            raise self.missing_cluster_error("no cluster specified")

    def require_backend(self) -> None:
        """Raise :class:`BadInput` without ``--backend``. A change of a temporary lab would look like a real one."""
        if self.options.backend is None:
            extend = suggestions.current_command_with
            todo = (
                f"to change your cluster: {extend('--backend', 'kube', '--context', 'NAME')}; "
                f"to try it in a temporary lab: {extend('--backend', 'sim')}"
            )
            raise BadInput("missing option --backend", why="no cluster was changed", todo=todo)

    def missing_cluster_error(self, problem: str) -> BadInput:
        """Return an error that explains how to specify a cluster."""
        by_file, by_context = self._commands_for_user_cluster()
        todo = (
            f"pass a cluster file (see ovnswap collect -h): {by_file}; or connect directly: {by_context}; "
            "or use --backend sim for a simulated cluster"
        )
        return BadInput(problem, todo=todo)

    def _commands_for_user_cluster(self) -> tuple[str, str]:
        """Return two variants of the current command for the user's own cluster: by file and by kubeconfig context."""
        extend = suggestions.current_command_with
        return extend("cluster.txt"), extend("--backend", "kube", "--context", self.options.kube_context or "NAME")

    def example_lines(self) -> list[str]:
        """Return the notice to print above example output, or an empty list if a cluster was specified."""
        if not self.unnamed:
            return []
        by_file, by_context = self._commands_for_user_cluster()
        return [
            "example: this is a simulated cluster, not yours. To read your cluster:",
            "         ovnswap collect >collect.sh; sh collect.sh >cluster.txt",
            f"         {by_file}",
            f"or:      {by_context}",
        ]

    def check_node(self, node: str) -> None:
        """Raise :class:`BadInput` if the argument ``node`` is really an input file.

        This happens if the user omits the node name, or puts it after the file. A file may also happen to have the name
        of a node. That is accepted if a cluster was specified, all input files exist, and the name has no directory
        part or text file extension.
        """
        missing = [path for path in self.files if path != "-" and not Path(path).exists()]
        is_text = has_path_syntax(node)
        if not (missing and node and Path(node).is_dir()) and not (
            (self.unnamed or missing or is_text) and Path(node).is_file()
        ):
            return
        if missing:
            raise BadInput(
                f"{node} is not a node, and the file {missing[0]} was not found",
                todo=f"put the node before the file: {missing[0]} {node}",
            )
        raise BadInput(f"missing node name: {node} is a file", todo=f"put the node before the file: NODE {node}")

    @property
    def is_cluster(self) -> bool:
        """Return whether the source is a real cluster."""
        return self.backend in executors.CLUSTER_BACKENDS

    def spec(self) -> ClusterSpec:
        """Return the specification of the requested lab."""
        options = self.options
        if self.stated_file:
            spec = spec_from_files((self.stated_file,), options).spec
            return replace(spec, begin=tuple(dict.fromkeys((*spec.begin, *self.initial_faults()))))
        return ClusterSpec(
            members=options.members,
            spares=options.spares,
            versions=selected_versions(options),
            time_scale=options.time_scale,
            begin=self.initial_faults(),
        )

    def initial_faults(self) -> tuple[tuple[str, str], ...]:
        """Parse the ``--initial-fault`` options. Raises :class:`BadInput` for an invalid fault."""
        if not self.options.initial_fault:
            return ()

        return tuple(parse(text) for text in self.options.initial_fault)

    def describe(self) -> str:
        """Return a human-readable description of the source."""
        names = ", ".join(map(display_name, self.files)) or self.stated_file
        if self.backend is None:
            return names or "pasted output"
        if self.is_cluster:
            return f"kube (real cluster): context {self.options.kube_context or 'not specified'}"
        if names:
            return f"{self.backend} (lab) modeled on the cluster in {names}"
        spec = self.spec()
        kubernetes = ".".join(map(str, spec.versions.kubernetes))
        parts = [f"{spec.members} member{'s' * (spec.members != 1)}, {spec.spares} spare{'s' * (spec.spares != 1)}"]
        parts += [f"Kubernetes {kubernetes}", f"Kube-OVN {spec.versions.kube_ovn}"]
        parts += [f"initial fault {fault} on {node}" for fault, node in spec.begin]
        if self.backend == "sim":
            seed = self.options.seed
            parts += [f"OVS {spec.versions.ovs}", NO_SEED_DESCRIPTION if seed is None else f"seed {seed}"]
            return f"sim (simulated lab): {', '.join(parts)}"
        parts.append(f"time scale {spec.time_scale:g}")
        return f"{self.backend} (lab with real ovsdb-server processes): {', '.join(parts)}"

    @property
    def lab_description(self) -> str:
        """Return a short description of the lab, or "" if the source is not a lab."""
        if self.backend is None or self.is_cluster:
            return ""
        return "a simulated lab" if self.backend == "sim" else f"a lab on the {self.backend} backend"


def _flag_for_parameter(name: str) -> str:
    return FLAGS_BY_PARAMETER.get(name, "--" + name.replace("_", "-"))


def _check_compatible(specified: set[str], backend: str | None, text: Sequence[str]) -> None:
    """Raise :class:`BadInput` if a required input is missing or an option has no effect with this source."""
    for name in ("pods", "status_files") if backend is None and "froms" not in text else ():
        if name not in text:
            command = "kubectl -n kube-system get pod -o wide" if name == "pods" else "cluster/status for nb and sb"
            raise BadInput(
                f"{_flag_for_parameter(text[0])} requires {_flag_for_parameter(name)}",
                todo=f"add {_flag_for_parameter(name)} FILE with the output of: {command}",
            )
    if backend is None:
        unsupported = [*LAB_OPTIONS, *kubeconfig.KUBECONFIG_PARAMETERS]
    elif backend in executors.CLUSTER_BACKENDS:
        unsupported = [*(name for name in TEXT_OPTIONS if name != "namespace"), *LAB_OPTIONS, "kubernetes", "kube_ovn"]
    else:
        unsupported = [
            *TEXT_OPTIONS,
            *(OVSDB_OPTIONS if backend == "sim" else SIM_OPTIONS),
            *kubeconfig.KUBECONFIG_PARAMETERS,
        ]
    source = "input files" if backend is None else f"--backend {backend}"
    for name in unsupported:
        if name in specified:
            raise BadInput(f"{_flag_for_parameter(name)} has no effect with {source}", todo="remove the option")


def has_input() -> bool:
    """Return whether stdin is a file or pipe that contains text. The text remains available for reading.

    Terminals, /dev/null, sockets and closed descriptors do not count as input, because cron, CI and services start
    programs with them.
    """
    stream: Any = sys.stdin and sys.stdin.buffer
    if isinstance(stream, io.BytesIO):  # An in-process caller supplied the input.
        return bool(stream.getvalue()[stream.tell() :].strip())
    try:
        kind = os.fstat(stream.fileno()).st_mode if stream else 0
        while stat.S_ISREG(kind) or (stat.S_ISFIFO(kind) and _becomes_readable(stream)):
            part = stream.peek(1)
            if not part or part.strip():
                return bool(part)
            stream.read(len(part))  # Skip whitespace, which may be the only input.
    except OSError:  # A replacement for stdin that has no file descriptor, as in tests, also raises this.
        pass
    return False


def _becomes_readable(pipe: io.BufferedReader) -> bool:
    """Return whether ``pipe`` has data or reaches end of file within :data:`IDLE_TIMEOUT` seconds."""
    if select.select([pipe], [], [], 1)[0]:
        return True
    print_message(f"waiting up to {IDLE_TIMEOUT} s for standard input")
    if select.select([pipe], [], [], IDLE_TIMEOUT - 1)[0]:
        return True
    print_message(
        "note: ignoring standard input, because no data arrived; pass - as the file name to wait indefinitely"
    )
    return False

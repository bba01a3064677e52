"""``ovnswap lab``: a simulated cluster with a Kubernetes API, for practice."""

import importlib.util
import os
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import cast

import click
from click.core import ParameterSource
lazy from rich.live import Live
lazy from rich.text import Text

from harness.cli.help_text import SectionGroup
from harness.cli.options.common import FILE, PATH, lab_options
from harness.errors import BadInput, ExitCode
from harness.util import extras
from harness.util.files import TextFiles
from harness.util.quoting import clean
from harness.util.signals import handle_signals
lazy from harness.cli.inputs import new_cluster
lazy from harness.cli.inputs.cluster_source import NO_SEED_DESCRIPTION, ClusterSource
lazy from harness.cli.inputs.files import is_existing_input
lazy from harness.cli.inputs.lab_spec import build_lab_spec
lazy from harness.cli.options.run_values import reconstruct_command
lazy from harness.cli.output import can_redraw, check_writable, print_message, progress_console, write
lazy from harness.cluster.faults import FaultKind
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.emulator import machine_events, practice, practice_report, running_labs, workspace
lazy from harness.emulator.nodes import backends
lazy from harness.emulator.protocols import LabCluster
lazy from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
lazy from harness.emulator.workspace import create_marker, terminate_descendants
lazy from harness.executor import LabExecutor
lazy from harness.operations.incomplete_change import describe_unfinished_run
lazy from harness.report.layout import wrap_text
lazy from harness.report.page import render
lazy from harness.report.rehearsal.lab import UNCOPIED_LABEL, describe_uncopied
lazy from harness.report.wording import INCONCLUSIVE_OUTCOME

COMMAND = "harness.lab.command"
"""The key in click's ``Context.meta`` for the command after ``--``."""

POLL_INTERVAL = 1.0
"""The polling interval in seconds for ``status --watch`` and ``event --wait``."""

EXIT_GRACE_PERIOD = 2.0
"""The seconds to wait for the user's command to exit after each signal, before sending a stronger one."""


BACKENDS = ("sim", "ovsdb")
"""The backends that ``ovnswap lab`` supports. Both use a simulated Kubernetes."""

REQUIRED_PACKAGES = ("aiohttp", "trustme")
BASHRC_TEMPLATE = """[ -r ~/.bashrc ] && . ~/.bashrc
{exports}
PATH=$OVNSWAP_LAB/bin:$PATH
PS1='(lab) \\w\\$ '
"""


class _LabGroup(SectionGroup):
    """A group that treats everything after ``--`` as a command to run in the lab, even a subcommand's name."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if "--" in args:
            separator = args.index("--")
            ctx.meta[COMMAND], args = args[separator + 1 :], args[:separator]
        takes_value = {
            name
            for parameter in self.params
            if isinstance(parameter, click.Option) and not parameter.is_flag
            for name in parameter.opts
        }
        arguments: list[str] = []
        for word in args:
            previous = arguments[-1] if arguments else ""
            is_value = previous in takes_value and (previous != "--game-day" or word.isdigit())
            if not is_value and word not in self.commands and is_existing_input(word):
                arguments.append("--from")  # Treat a bare file name as the value of --from.
            arguments.append(word)
        return super().parse_args(ctx, arguments)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args[0] not in self.commands:
            ctx.fail(
                f"file {args[0]!r} not found -> to run a command in the lab, put it after --: ovnswap lab -- {args[0]}"
            )
        return super().resolve_command(ctx, args)


@click.group(cls=_LabGroup, invoke_without_command=True, subcommand_metavar="[status|fault|event|-- COMMAND...]")
@lab_options
@click.option(
    "--speed",
    type=click.FloatRange(0.1, 100),
    default=1.0,
    show_default=True,
    help="Cluster seconds per real second. `sleep` and kubectl's --timeout use cluster time.",
)
@click.option(
    "--game-day",
    type=click.IntRange(0),
    is_flag=False,
    flag_value=0,
    metavar="[SEED]",
    help="Inject a random fault at a random time. The same SEED reproduces the same fault.",
)
@click.option(
    "--report",
    type=FILE,
    metavar="FILE.html",
    help="Write an HTML report with your commands and a timeline of the cluster's state.",
)
@click.option(
    "--exit-code",
    "judged",
    is_flag=True,
    help="Exit with code 1 if the cluster is unhealthy at the end, or 7 if the lab skipped a change.",
)
@click.pass_context
def lab(
    context: click.Context, /, speed: float, game_day: int | None, report: Path | None, judged: bool, **_: object
) -> None:
    """Practice with kubectl on a temporary cluster of simulated or real OVSDB servers.

    This opens a shell in which ssh, kubectl and other tools that read KUBECONFIG connect to the lab. With COMMAND, it
    runs that command instead, and returns its exit code. The lab listens on 127.0.0.1 and is removed on exit. ovnswap
    then reports lost writes, write stalls and the lowest fault tolerance.

    In another terminal, use `ovnswap lab status --watch` to monitor the lab, `ovnswap lab fault KIND NODE` to inject a
    fault, or `ovnswap lab event` to replace machines.
    """
    if context.invoked_subcommand is not None:
        return
    source = ClusterSource.from_context(context, modifies_cluster=True)
    if source.backend not in BACKENDS:
        raise BadInput(
            f"ovnswap lab does not support the {source.backend} backend", todo="use --backend sim or --backend ovsdb"
        )
    if source.backend == "ovsdb":
        speed_source, scale_source = map(context.get_parameter_source, ("speed", "time_scale"))
        if speed_source is scale_source is ParameterSource.COMMANDLINE:
            why = "one is the inverse of the other"
            raise BadInput("--speed and --time-scale cannot be combined", why=why, todo="remove one of them")
        if speed_source is not ParameterSource.COMMANDLINE and scale_source is not ParameterSource.DEFAULT:
            speed = 1 / source.options.time_scale
        source = replace(source, options=replace(source.options, time_scale=1 / speed))
    command: Sequence[str] = context.meta.get(COMMAND, ())
    if COMMAND in context.meta and not command:
        raise BadInput("missing command after --", todo="for example: ovnswap lab -- kubectl get node")
    check_writable(report)
    if missing := [name for name in REQUIRED_PACKAGES if importlib.util.find_spec(name) is None]:
        raise BadInput(f"ovnswap lab requires the Python package {missing[0]}", todo=extras.install_command("lab"))
    if shutil.which("kubectl") is None:
        print_message("note: kubectl not found; on Debian, install the package kubernetes-client")
    if game_day == 0:
        game_day = context.params["game_day"] = int.from_bytes(os.urandom(2), "big") + 1
    spec = build_lab_spec(context, source)
    replay_command = _build_replay_command(context, source, spec)
    replay_command += ["--", *command] if command else []
    description = source.describe()
    if game_day is not None:
        description = f"{description.removesuffix(NO_SEED_DESCRIPTION)}game day (a random fault will be injected)"
    with new_cluster.open_lab(source, spec) as cluster:
        code, cluster_code = _run_practice_session(
            cluster, description, command, speed, game_day, report, shlex.join(replay_command)
        )
    context.exit(code or (cluster_code if judged else ExitCode.OK))


@lab.command()
@click.option("--watch", is_flag=True, help="Refresh continuously until you press Ctrl-C.")
def status(watch: bool) -> None:
    """Show the running lab's members, fault tolerance and client writes."""
    folder = running_labs.find_running_lab(os.environ)

    def fetch_status() -> list[str]:
        return list(running_labs.send_request(folder, "status", {})["lines"])

    if not watch:
        write("\n".join(fetch_status()), None)
        return
    # On a terminal, redraw the status in place. Its last line describes the test client's writes, and is kept visible
    # if the terminal is too small. Otherwise, print the status whenever the other lines change.
    console = progress_console()
    if can_redraw(console):
        with Live(console=console, auto_refresh=False, screen=True) as live:
            while True:
                *shown, client = (Text(line).wrap(console, console.width) for line in fetch_status())
                above = [row for lines in shown for row in lines][: console.height - len(client)]
                live.update(Text("\n").join([*above, *client]), refresh=True)
                time.sleep(POLL_INTERVAL)
    previous: list[str] = []
    while True:
        lines = fetch_status()
        if lines[:-1] != previous:
            write("\n".join([*lines, ""]), None)
        previous = lines[:-1]
        time.sleep(POLL_INTERVAL)


@lab.command()
@click.argument("kind")
@click.argument("nodes", nargs=-1, metavar="[NODE]...")
def fault(kind: str, nodes: tuple[str, ...]) -> None:
    """Inject a fault into the running lab.

    KIND is crash, node-down, node-up, pause, partition, clients-only, kubelet-stop, kubelet-start or another fault
    type. clients-only blocks ports 6641 and 6642, and nb-only and sb-only block one Raft port each. `heal` ends all
    network faults. `clear` ends the slow-start, readiness, full-disk, slow-disk and lost-sync faults of the given
    nodes.
    """
    request = {"fault": FaultKind.MEND.value if kind == "clear" else kind, "nodes": nodes}
    changed = running_labs.send_request(running_labs.find_running_lab(os.environ), "fault", request)["changed"]
    print_message(
        f"done: {' '.join((kind, *nodes))}"
        if changed
        else "no effect: the lab was already in that state, or no server runs on the node"
    )


@lab.command()
@click.argument("name", required=False)
@click.option("--from", "file", type=PATH, metavar="FILE.toml", help="Read custom events from this file.")
@click.option("--wait", is_flag=True, help="Wait until the event finishes, and print each step.")
def event(name: str | None, file: Path | None, wait: bool) -> None:
    """Start an infrastructure event in the running lab.

    Examples are a rolling replacement of the control plane, or a machine that fails and whose Node is deleted. The
    event runs in the background, in cluster time. Without NAME, this lists the available events.
    """
    path = file or machine_events.BUILTIN_EVENTS
    text = TextFiles().read(str(path), "--from")
    events = machine_events.parse_events(text, path.name)
    if name is None and not wait:
        write("\n".join(line for key, event in events.items() for line in wrap_text(event.says, f"{key:12} ")), None)
        return
    folder = running_labs.find_running_lab(os.environ)
    request = {"name": name or "", "text": text, "source": path.name}
    response, printed = running_labs.send_request(folder, "event", request), 0
    while True:
        for line in response["lines"]:
            print_message(line)
        printed += len(response["lines"])
        if response["over"] or not wait:
            return
        time.sleep(POLL_INTERVAL)
        response = running_labs.send_request(folder, "event", {"since": printed})


def _build_replay_command(context: click.Context, source: ClusterSource, spec: ClusterSpec) -> list[str]:
    """Return a command that creates the same lab, even if the defaults or ovnswap.toml change."""

    command = shlex.split(reconstruct_command(context))
    if source.stated_file:
        command += ["--from", source.stated_file]
    elif not source.files and "--members" not in command:
        command += ["--members", str(spec.members)]
    releases = spec.versions.options(ovs=source.backend == "sim").items()
    return command + [word for option, release in releases if option not in command for word in (option, release)]


def _run_practice_session(
    lab: LabExecutor,
    description: str,
    command: Sequence[str],
    speed: float,
    game_day: int | None,
    report: Path | None,
    replay_command: str,
) -> tuple[int, ExitCode]:
    """Run a shell or command in the lab, then report the outcome.

    Return the command's exit code and the one that --exit-code selects for the cluster's final state.
    """
    lab = cast(LabCluster, lab)  # Both BACKENDS implement this protocol.
    backends.prepare(lab)
    with closing(ApiServer(lab, speed)) as server, workspace.state_directory(server) as folder:
        session = server.call_between_requests(lambda: practice.PracticeSession(lab, server.clock))
        server.lab_endpoints |= {
            "status": lambda _request: session.status(describe_unfinished_run),
            "fault": session.inject_fault,
            "event": session.infrastructure.handle_request,
        }
        if game_day is not None:
            server.call_between_requests(lambda: session.schedule_game_day_fault(game_day))
        print_message(f"on: {description}; the lab is removed when you exit")
        # Make ovnswap commands in the lab's shell use the lab, even if the user's environment selects another cluster.
        # An empty value counts as unset.
        variables = {"BACKEND": "kube", "CONTEXT": KUBECONFIG_NAME, "KUBECONFIG": "", "NAMESPACE": ""}
        # An exported script accepts the cluster in OVNSWAP_LAB_UID, even if its plan is for another cluster.
        variables["ALLOW_CLUSTER"] = variables["LAB_UID"] = server.cluster_uid()
        environment = workspace.build_environment(folder, speed, os.environ)
        environment |= {f"OVNSWAP_{name}": value for name, value in variables.items()}
        code = _run(command or _shell_command(folder, environment), environment)
        command_lines = [
            practice_report.timed_command(server.cluster_time(entry.at), entry.words)
            for entry in workspace.read_command_log(folder)
        ]
        changes = server.call_between_requests(lambda: bool(server.requests or lab.fired()))
        server.close()
        result = practice_report.with_skipped_changes(session.end(), server.unsupported_requests)
        if server.unsupported_requests:
            print_message("note: the lab could not run the following:")
        for request in server.unsupported_requests:
            print_message(f"  {request}")
    if changes or not command:
        for text in practice_report.summary_lines(
            result, command_lines, practice_report.client_changes(server.requests)
        ):
            print_message(text)
    if game_day is not None:
        fault_status = (
            "was injected"
            if any(done == session.game_day_fault for _, done, _ in lab.fired())
            else "was not injected yet"
        )
        print_message(f"game day: {session.game_day_fault} {fault_status}; to replay: {replay_command}")
    if report is not None:
        limits = [("skipped by the lab", clean(request)) for request in server.unsupported_requests]
        limits += [(UNCOPIED_LABEL, problem) for problem in describe_uncopied(lab.spec)]
        page = practice_report.build_report(result, command_lines, description, replay_command, limits=limits)
        try:
            write(render(page), report, is_private=True)
        except BadInput as error:
            print_message(f"note: {error.seen}")
    exit_codes = {"done": ExitCode.OK, INCONCLUSIVE_OUTCOME: ExitCode.INCONCLUSIVE}
    return code, exit_codes.get(result.recording.verdict, ExitCode.FAILED)


def _shell_command(folder: Path, environment: Mapping[str, str]) -> list[str]:
    """Return the command that starts a shell in the lab. For bash, also print how to join from another terminal."""
    print_message("kubectl, ssh NODE and ovnswap now connect to the lab; type exit to leave")
    shell = os.environ.get("SHELL") or "/bin/sh"
    if Path(shell).name != "bash":
        return [shell]
    variables = sorted(name for name in environment if name.startswith(("OVNSWAP_", "KUBE", "NO_PROXY")))
    exports = "\n".join(f"export {name}={shlex.quote(environment[name])}" for name in variables)
    settings = folder / "bashrc"
    settings.write_text(BASHRC_TEMPLATE.format(exports=exports), encoding="utf-8")
    print_message(f"to join from another terminal: bash --rcfile {shlex.quote(str(settings))}")
    return [shell, "--rcfile", str(settings), "-i"]


def _run(command: Sequence[str], environment: Mapping[str, str]) -> int:
    """Run ``command`` and return its exit code. Ctrl-C is handled by the command.

    Terminate all of its descendants before returning. Once the lab's programs are removed, a surviving script would
    find the real ssh in its PATH.
    """
    marker = create_marker()
    running: subprocess.Popen[bytes] | None = None
    with handle_signals(lambda _number, _frame: None, (signal.SIGINT,)):  # Leave SIGINT to the command.
        try:
            deferred_signals: list[
                int
            ] = []  # Defer SIGTERM and SIGHUP until Popen returns, or the new process would be orphaned.
            with handle_signals(
                lambda number, _frame: deferred_signals.append(number), (signal.SIGTERM, signal.SIGHUP)
            ):
                running = subprocess.Popen(command, env={**environment, marker: "1"})
            for deferred in deferred_signals:
                signal.raise_signal(deferred)
            code = running.wait()
        except OSError as error:
            raise BadInput(f"cannot run {command[0]}: {error.strerror}", todo="check the command after --") from None
        finally:
            with handle_signals(lambda _number, _frame: None):  # A second signal must not skip the cleanup.
                if running is not None and (survivors := terminate_descendants(running, marker, EXIT_GRACE_PERIOD)):
                    pids = ", ".join(map(str, sorted(survivors)))
                    print_message(f"warning: failed to terminate PID {pids}, whose ssh can now reach real machines")
    return code if code >= 0 else 128 - code

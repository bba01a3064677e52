"""Generate the text that an operator might paste: a random selection of command output, with altered formatting."""

import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from harness.cluster import DATABASES, Database
from harness.pasted.transcript import Text
from harness.procedures.steps.kubectl_ko import find_leader_pod
from tests.support.truth.conditions import members
from tests.support.truth.console import START_TIME, run_command
from tests.support.truth.lab import Lab
from tests.support.truth.random_choices import RandomChoices
from tests.support.truth.situations import Capture, Output, Situation


@dataclass(frozen=True)
class Pasted:
    """The input for ovnswap.

    Attributes:
        shows: The kinds of output in the input.
        form: A description of the formatting.
        bare_errors: The output of the status queries that failed, if the input does not have their commands.
    """

    texts: tuple[Text, ...]
    shows: frozenset[str]
    form: str
    namespace: str | None
    bare_errors: tuple[str, ...]


INTERRUPT_AFTER = 3
"""The simulated seconds after which the operator interrupts a command that hangs."""


class OutputCapturer:
    """Runs read-only commands on a cluster and captures their output."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab

    def capture(self, command: str, *shows: str) -> Output:
        # A query of a paused server never returns, so the operator interrupts it.
        timeout = f"timeout {INTERRUPT_AFTER} " if command.startswith(("kubectl exec", "kubectl ko")) else ""
        text = run_command(self._lab, timeout + command).out
        return Output(command, text, frozenset(shows) if text.strip() else frozenset())

    def query_server(self, database: Database, node: str) -> Output:
        """Query the status of the server on ``node`` with ``kubectl exec``."""
        pod = self._lab.view().central_pod(node)
        name = pod.name if pod is not None else "ovn-central-0"
        where = f"-n {self._lab.spec.namespace} {name} -c ovn-central"
        command = f"kubectl exec {where} -- ovn-appctl -t {database.control} cluster/status {database.schema}"
        is_leader = any(node == name for name, _ in self._lab.view().leaders(database))
        output = self.capture(command, f"{database} {'leader' if is_leader else 'follower'}", f"{database} {node}")
        return _require_status(output)


def _require_status(output: Output) -> Output:
    """Return ``output``, with an empty ``shows`` if the command did not print a server status."""
    return output if "Cluster ID:" in output.text else replace(output, shows=frozenset())


def capture_random_outputs(lab: Lab, draw: RandomChoices) -> Capture:
    """Capture the output of a random set of commands, in random order."""
    captured = outputs(lab, draw)
    return Capture(lab.now(), tuple(draw.shuffle("order of outputs", captured)))


def outputs(lab: Lab, draw: RandomChoices) -> list[Output]:
    capturer = OutputCapturer(lab)
    namespace = lab.spec.namespace
    captured = []
    if draw.percent("pods", 95):
        form = draw.choice("pods as", ("-o wide | grep central", "-o wide", "-o wide", "-A", "-o json", "-o yaml"))
        where = "-A -o wide" if form == "-A" else f"-n {namespace} {form}"
        captured.append(
            capturer.capture(
                f"kubectl get pod {where}", "pods", *(["images"] if form in ("-o json", "-o yaml") else [])
            )
        )
    for database in DATABASES:
        captured += _statuses(lab, capturer, database, draw)
    if draw.percent("nodes", 55):
        form = draw.choice(
            "nodes as", ("-o wide --show-labels", "-o wide --show-labels", "-o wide", "-o json", "-o yaml")
        )
        captured.append(
            capturer.capture(f"kubectl get node {form}", "nodes", *(["labels"] if form != "-o wide" else []))
        )
    if draw.percent("workloads", 45):
        form = draw.choice("workloads as", ("yaml", "json"))
        captured.append(capturer.capture(f"kubectl -n {namespace} get deployment,daemonset -o {form}", "workloads"))
    if draw.percent("version", 15):
        captured.append(capturer.capture("kubectl version"))
    return captured


def _statuses(lab: Lab, capturer: OutputCapturer, database: Database, draw: RandomChoices) -> list[Output]:
    source = draw.choice("status of", ("ko", "ko", "ko", "ko", "all", "all", "leader", "follower"))
    view = lab.view()
    nodes = [pod.node for pod in view.pods_of("ovn-central") if pod.node and pod.phase == "Running"]
    nodes = list(dict.fromkeys(nodes)) or members(lab)
    leaders = [node for node, _ in view.leaders(database)]
    if source == "ko" and lab.spec.namespace == "kube-system" and find_leader_pod(view, database) is not None:
        pod = find_leader_pod(view, database)
        assert pod is not None
        role = "leader" if pod.node in leaders else "follower"
        shows = (f"{database} {role}", f"{database} {pod.node}", f"{database}-storage-{pod.node}")
        return [_require_status(capturer.capture(f"kubectl ko {database} status", *shows))]
    if source == "follower":
        others = [node for node in nodes if node not in leaders]
        return [capturer.query_server(database, draw.choose_by_position("follower", others or nodes))]
    if source == "all" or not leaders:
        return [capturer.query_server(database, node) for node in nodes]
    return [capturer.query_server(database, leaders[0])]


def paste(situation: Situation, *, plain: bool = False) -> Pasted:
    """Return the text that an operator might paste. If ``plain`` is set, do not alter its formatting."""
    draw, namespace = situation.draw, situation.lab.spec.namespace
    now = capture_random_outputs(situation.lab, draw)
    one_log = draw.percent("one log", 40)
    prompt = draw.choice("prompt", ("root@jump:~# ", "$ ", "[ops@bastion ~]$ ")) if one_log else ""
    form = "plain" if plain else draw.choice("form", ("plain", "plain", "plain", *FORMS))
    shows = frozenset(word for output in now.outputs for word in output.shows)
    is_over = situation.kind == "healthy again"
    captures = (*(_drop_unrepeated_outputs(capture, shows, is_over=is_over) for capture in situation.earlier), now)
    texts, order = (
        _combine_captures(situation, captures, prompt) if situation.earlier else (_format_capture(now, prompt), "")
    )
    form = "plain" if "times" in order else form
    texts = [FORMS[form](text) if form in FORMS else text for text in texts]
    shows_namespace = one_log or any(namespace in output.text for capture in captures for output in capture.outputs)
    explicit_namespace = None if shows_namespace or namespace == "kube-system" else namespace
    files = tuple(Text(f"file{number}.txt", text) for number, text in enumerate(texts, 1))
    bare_errors = () if one_log else tuple(error for capture in captures for error in _list_status_errors(capture))
    return Pasted(files, shows, form + " log" * one_log + order, explicit_namespace, bare_errors)


def _list_status_errors(capture: Capture) -> list[str]:
    return [output.text for output in capture.outputs if " cluster/status " in output.command and not output.shows]


def _format_capture(capture: Capture, prompt: str) -> list[str]:
    """Format a capture as one terminal log, or as one file per command if ``prompt`` is empty."""
    if not prompt:
        return [output.text for output in capture.outputs]
    return ["".join(f"{prompt}{output.command}\n{output.text}" for output in capture.outputs) + prompt.rstrip() + "\n"]


def _drop_unrepeated_outputs(earlier: Capture, shows: frozenset[str], *, is_over: bool) -> Capture:
    """Remove the outputs from an earlier capture that ovnswap could not recognize as outdated.

    These are the object lists that the later capture, described by ``shows``, does not repeat. If the earlier problem
    ``is_over``, they also include the statuses of servers that were not queried again.
    """

    def stays(output: Output) -> bool:
        if "Cluster ID:" not in output.text:
            return output.shows <= shows
        return not is_over or any(word in shows for word in output.shows if not word.endswith("follower"))

    return replace(earlier, outputs=tuple(filter(stays, earlier.outputs)))


def _combine_captures(situation: Situation, captures: Sequence[Capture], prompt: str) -> tuple[list[str], str]:
    """Combine two captures. Return the texts and a description of how their order can be determined.

    The captures either follow each other in one log, or are shuffled and have timestamps. They are shuffled without
    timestamps only if the cluster was healthy at first, and then only the server statuses are repeated.
    """
    draw = RandomChoices(situation.number, situation.draw.search, prefix="combined ")
    if situation.kind != "healthy again" and not prompt and draw.percent("without times", 40):
        statuses = [output.text for output in captures[0].outputs if "Cluster ID:" in output.text]
        return draw.shuffle("order", [*statuses, *_format_capture(captures[1], prompt)]), ", two captures"
    if prompt and draw.percent("in order", 60):
        return [
            "".join(text for capture in captures for text in _format_capture(capture, prompt))
        ], ", two consecutive captures"
    texts = []
    for capture in draw.shuffle("order of looks", captures):
        date = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(START_TIME + capture.at))
        date_command = f"{prompt}date -u +%FT%TZ\n" if prompt else ""
        texts += [f"{date_command}{date}\n{text}" for text in _format_capture(capture, prompt)]
    texts = ["".join(texts)] if prompt else draw.shuffle("order", texts)
    return texts, ", two captures with times"


# -- Formatting changes caused by copying and pasting --


def _colorize(text: str) -> str:
    """Highlight addresses as ``grep --color=always`` does."""
    return re.sub(r"(\d+\.\d+\.\d+\.\d+)", "\x1b[01;31m\x1b[K\\1\x1b[m\x1b[K", text, count=3)


def _add_timestamps(text: str) -> str:
    return "".join(
        f"[2026-03-14 09:{26 + n // 60 % 30}:{n % 60:02}] {line}\n" for n, line in enumerate(text.splitlines())
    )


def _wrap_lines(text: str) -> str:
    """Wrap lines as a terminal with 120 columns does."""
    out = []
    for line in text.splitlines():
        out += [line[at : at + 120] for at in range(0, len(line), 120)] or [""]
    return "\n".join(out) + "\n"


FORMS: dict[str, Callable[[str], str]] = {
    "windows": lambda text: text.replace("\n", "\r\n"),
    "quoted": lambda text: "".join(f"> {line}\n" for line in text.splitlines()),
    "indented": lambda text: "".join(f"    {line}\n" for line in text.splitlines()),
    "fenced": lambda text: f"```\n{text}```\n",
    "no-break blanks": lambda text: text.replace("   ", " \u00a0 "),
    "colours": _colorize,
    "time stamps": _add_timestamps,
    "wrapped": _wrap_lines,
}

"""Run an operator's shell commands on a simulated cluster, using the lab's shell and an extended kubectl.

An unsupported command raises :class:`Unknown`, so that a test cannot pass by skipping a command that ovnswap printed.
"""

import json
import re
import shlex
from dataclasses import replace
from typing import NamedTuple

import yaml

from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import Over, ScriptClock
from harness.emulator.kubectl import GAP, format_objects
from harness.emulator.operator_shell import OperatorShell, run_to_completion
from harness.errors import StepFailed
from harness.export.commands import NODE_LABEL_TEMPLATE
from harness.shell.errors import Unknown
from harness.shell.interpreter import Endless, Streams, read_nothing
from harness.util.kubectl_arguments import parse_kubectl_arguments
from tests.support.fake_kube.commands import Kubectl
from tests.support.truth.lab import Lab

__all__ = ["START_TIME", "Endless", "ShellResult", "Unknown", "run_command", "run_on_node"]

START_TIME = 1_773_480_000
"""The Unix time at which every simulation starts."""
LINE_TIMEOUT, WAIT_TIMEOUT, WATCH_SECONDS = 3600.0, 600.0, 60.0
"""The time limits, in seconds, for a command line, for a kubectl command that waits, and for ``kubectl --watch``."""
MAX_LOG_LINES = 1000


class ShellResult(NamedTuple):
    code: int
    out: str


def run_command(lab: Lab, text: str, timeout: float = LINE_TIMEOUT) -> ShellResult:
    """Run ``text`` on the operator's machine. Raise :class:`Endless` on timeout. Variables persist between calls."""
    shell = lab.shell = lab.shell or ExtendedShell(lab)
    shell.clock.until, out = lab.now() + timeout, bytearray()
    shell.containers.unknown.clear()
    try:
        code = run_to_completion(shell.shell.run(text, Streams(out.extend, out.extend, read_nothing)))
    except Over:
        raise Endless("the command timed out") from None
    for command in shell.containers.unknown:
        raise Unknown(str(command))
    # Use the error prefixes of the real kubectl.
    output = out.decode().replace("kubectl: error dialing", "Error from server: error dialing")
    return ShellResult(code, output.replace("kubectl: unable to", "error: unable to"))


def run_on_node(lab: Lab, node: str, text: str) -> ShellResult:
    """Run ``text`` in a shell on ``node``."""
    return run_command(lab, shlex.join(["ssh", "-n", node, text]))


class Clock(ScriptClock):
    """A clock that reports the lab's age. Requests take no time, so that captured output shows a single moment."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        self._lab = lab

    def now(self) -> float:
        return START_TIME + self._lab.now()

    def to_wall_time(self, at: float) -> float:
        return self.now() - self._lab.age(at)

    def begin_request(self) -> None:
        return

    async def within(self, seconds, is_over) -> bool:
        return await super().within(min(seconds, WAIT_TIMEOUT), is_over)


class ExtendedShell(OperatorShell):
    """The lab's shell, extended with the kubectl commands that normally require the real kubectl."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(ChangeLog(lab, Clock(lab)), {}, lab.spec.node_names()[:1], "default")
        self._lab, original_programs = lab, self.containers.nodes.programs

        def programs(node: str, sleep):
            """Return the OVN programs, with an ovn-appctl that reports the databases in ``lab.damaged``."""
            node_programs = original_programs(node, sleep)

            async def appctl(call) -> int:
                damaged_queries = {
                    ("ovsdb-server/get-db-storage-status", db.schema) for db, at in lab.damaged if at == node
                }
                if tuple(call.words[-2:]) in damaged_queries:
                    call.write("status: ovsdb error: inconsistent data\n")
                    return 0
                return await node_programs["ovn-appctl"](call)

            return node_programs | {"ovn-appctl": appctl}

        self.containers.nodes.programs = programs

    async def _kubectl(self, call) -> int:  # noqa: PLR0912, PLR0915 - one case per command
        parts = [*parse_kubectl_arguments(call.words)]
        names = [part for part in parts if isinstance(part, str)]
        options = {part.name: part for part in parts if not isinstance(part, str)}
        form, lab = options["output"].value if "output" in options else "", self._lab

        codes = [0]

        async def run_kubectl(*words: str, without: tuple[str, ...] = ()) -> str:
            """Run kubectl with ``words`` and the current options, except those in ``without``. Return its output."""
            kept, out = (
                [word for name, one in options.items() if name not in without for word in one.typed],
                bytearray(),
            )
            streams = replace(call.streams, out=out.extend)
            codes.append(await self._kubectl(replace(call, words=[*words, *kept], streams=streams)))
            return out.decode()

        match names:
            case ["version"]:
                call.write("Client Version: v1.32.3\nServer Version: v{}.{}.0\n".format(*lab.versions.kubernetes))
            case ["config", "current-context"]:
                call.write("lab\n")
            case ["config", "view"]:
                call.write("current-context: lab\n")
            case ["logs", pod] if "previous" in options:
                reply = lab.previous_log(pod, int(options["tail"].value) if "tail" in options else MAX_LOG_LINES)
                call.write(reply.text + "\n")
                return reply.code
            case ["logs" | "cp" | "describe", *_]:
                pass
            case ["exec", "--", *_]:  # The pod lookup found nothing, because the new leader has no label yet.
                call.streams.err(b"error: pod, type/name or --filename must be specified\n")
                return 1
            case ["exec", first, second, *_] if first.startswith("pod/") and second.startswith("pod/"):
                # Two pods have a leader label. Most kubectl releases ignore the second name.
                return await self._kubectl(replace(call, words=[word for word in call.words if word != second]))
            case ["set", "image", workload, assignment]:
                container, _, image = assignment.partition("=")
                patch = {"spec": {"template": {"spec": {"containers": [{"name": container, "image": image}]}}}}
                call.write(await run_kubectl("patch", workload, "-p", json.dumps(patch)))
            case ["rollout", "undo", workload]:
                Kubectl(lab.kube).undo(workload.partition("/")[2])
            case ["rollout", "status", workload] if "watch" in options:
                kind, _, name = workload.partition("/")
                try:
                    call.write(lab.rollout_status(kind, name).message + "\n")
                except StepFailed as error:
                    return call.fail(error.seen)
            case ["auth", "can-i", *_]:
                call.write("yes\n")
            case ["create"]:  # The script creates the Lease that stores the run records.
                lab.notes.append("")
            case ["get", "lease", _] if "ovnswap/expires" in form:
                lease = lab.kube.store.find("Lease", lab.spec.namespace, "ovnswap")
                call.write(format_objects(form, [lease], single=True) if lease is not None else "")
            case [verb, "lease", _, *notes]:
                lab.notes += [note.partition("=")[2] for note in notes if lab.notes and verb == "annotate"]
                call.write("".join(lab.notes[-1:]))
                return int(not lab.notes and "ignore-not-found" not in options)
            case ["annotate", "pod", *changes] if "selector" in options:
                for pod in (await run_kubectl("get", "pod", "-o", "name", without=("overwrite",))).split():
                    call.write(await run_kubectl("annotate", pod, *changes, without=("selector",)))
            case ["get", *_] if "watch" in options:
                lab.sleep(WATCH_SECONDS)
            case ["get", *_] if form == f"go-template={NODE_LABEL_TEMPLATE}":
                call.write("{}={} ".format(*lab.label))
            case ["get", *_] if re.match(r"jsonpath=[^{]", form):
                call.write(await run_kubectl(*names, "-o", form.replace("=", '={""}', 1), without=("output",)))
            case ["get", *_] if form == "yaml":
                data = json.loads(await run_kubectl(*names, "-o", "json", without=("output",)))
                text = yaml.dump(data, Dumper=yaml.CSafeDumper, width=1000)
                call.write(re.sub(r"""(?m)(?<= )'([^'"\\\n]*)'$""", r'"\1"', text))  # kubectl uses double quotes.
            case ["get", kinds] if "," in kinds and form.startswith("json"):
                lists = [await run_kubectl("get", kind, "-o", "json", without=("output",)) for kind in kinds.split(",")]
                call.write(
                    format_objects(form, [one for text in lists for one in json.loads(text)["items"]], single=False)
                )
            case ["get", first, *others] if "/" in first and others and not form:
                call.write(
                    "".join(
                        [
                            await run_kubectl("get", first),
                            *[await run_kubectl("get", one, "--no-headers") for one in others],
                        ]
                    )
                )
            case ["get", *_] if "show-labels" in options:
                items = json.loads(await run_kubectl(*names, "-o", "json", without=("output", "show-labels")))["items"]
                labels = (",".join(map("=".join, sorted(one["metadata"]["labels"].items()))) for one in items)
                rows = (await run_kubectl(*names, without=("show-labels",))).splitlines()
                width = max(map(len, rows)) + GAP
                call.write(
                    "".join(f"{row:{width}}{last}\n" for row, last in zip(rows, ("LABELS", *labels), strict=True))
                )
            case _:
                return await super()._kubectl(call)
        return max(codes)

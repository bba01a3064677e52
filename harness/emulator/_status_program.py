"""``ovnswap status`` in a script or runbook, which prints the real command's report for the lab's current state."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from harness.emulator.change_log import ChangeLog
from harness.errors import BadInput, ExitCode
from harness.procedures.steps.client_ports import add_port_probes
from harness.report import json_data, text
from harness.report.status import IncompleteChange, StatusReport, build_status_report
from harness.shell.cmdline.ovnswap_syntax import CLUSTER_OPTIONS, split_arguments
from harness.shell.errors import Unknown

# --accept-finding concerns logs and file checks, which this program does not read.
_OPTIONS = {*CLUSTER_OPTIONS, "--exit-code", "--output", "--verbose", "--accept-finding"}
_FORMATS = ("text", "wide", "json")


def run_status(changes: ChangeLog, words: Sequence[str]) -> tuple[int, str]:
    """Return the exit code and the output of ``ovnswap WORDS``. Raise :class:`Unknown` for an unsupported argument."""
    arguments, options = split_arguments(words)
    form = options.get("--output", "text")
    unsupported = [*sorted(options.keys() - _OPTIONS), *arguments[1:]]
    if form not in _FORMATS:
        unsupported.append(f"--output {form}")
    if unsupported:
        raise Unknown(f"ovnswap {shlex.join(words)}: the lab does not support {unsupported[0]}")
    require_kube_backend(options.get("--backend", "kube"))
    report = _build_report(changes)
    if form == "json":
        output = json_data.dump(json_data.status_data(report, "the lab", ()))
    else:
        output = "\n".join(text.status_lines(report, wide=form == "wide" or "--verbose" in options))
    is_refused = "--exit-code" in options and not report.is_safe_to_change
    return int(ExitCode.REFUSED if is_refused else ExitCode.OK), output.rstrip("\n") + "\n"


def require_kube_backend(backend: str) -> None:
    """Raise :class:`BadInput` for a backend that would check a temporary, healthy lab on the user's machine."""
    if backend != "kube":
        raise BadInput(f"--backend {backend} does not check your cluster", todo="use --backend kube")


def _build_report(changes: ChangeLog) -> StatusReport:
    view = add_port_probes(changes.cluster, changes.cluster.view())
    files = {node.name: changes.cluster.files(node.name) for node in view.nodes}
    change = None
    if (request := changes.stopped_request) is not None:
        nodes = (request.node, request.spare)
        change = IncompleteChange(f"{request.description}; stopped", "ovnswap resume", nodes=nodes)
    return build_status_report(view, files, change)

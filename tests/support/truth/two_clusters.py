"""A terminal whose kubectl can reach two simulated clusters, and selects one through the kubeconfig."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from fake_kube import cluster
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.tape import Tape
from tests.support.truth.console import ShellResult
from tests.support.truth.lab import Lab
from tests.support.truth.terminal import Terminal

KUBECTL = """#!/bin/sh
context=$(cat "${{KUBECONFIG:-{at}/kubeconfig}}") && [ -n "$context" ] || exit 1
[ "$1" != config ] || {{ echo "$context"; exit; }}
exec '{at}/stub/kubectl' "$context" "$@"
"""
"""A kubectl whose kubeconfig contains only the name of a cluster."""
MKTEMP = """#!/bin/sh
PATH=${{PATH#*:}} TMPDIR='{at}/tmp' exec mktemp
"""


def create_other_lab(nodes: tuple[tuple[str, str], ...] = ()) -> Lab:
    """Return a lab with its own UID and Raft cluster IDs. By default, its nodes equal those of any other lab."""
    spec = ClusterSpec(spares=1, nodes=nodes, clusters=(("nb", "11112222"), ("sb", "33334444")), versions=V1_17_6)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cluster, "uid", partial(cluster.uid, "other"))
        lab = Lab(spec, Tape(seed=3))
    lab.sleep(60.0)
    return lab


def read_uid(lab: SimulatedExecutor) -> str:
    return lab.kube.store.get("Namespace", "", "kube-system")["metadata"]["uid"]


class TwoClusterTerminal(Terminal):
    """A terminal with the contexts ``planned`` and ``other``.

    Attributes:
        labs: The cluster that each context leads to.
        other_calls: The kubectl calls that reached the other cluster.
        before_call: A hook that receives each kubectl command line. It can return a result to replace the call.
    """

    def __init__(self, planned: Lab, other: Lab, path: Path, context: str) -> None:
        super().__init__(planned, path)
        self.labs, self._other = {"planned": planned, "other": other}, other
        self.other_calls: list[list[str]] = []
        self.before_call: Callable[[str], ShellResult | None] = lambda _: None
        for name in ("stub", "tmp"):
            (path / name).mkdir()
        (path / "bin" / "kubectl").rename(path / "stub" / "kubectl")
        for name, text in (("kubectl", KUBECTL), ("mktemp", MKTEMP)):
            (path / "bin" / name).write_text(text.format(at=path))
            (path / "bin" / name).chmod(0o755)
        self.use_context(context)

    def use_context(self, name: str) -> None:
        (self.path / "kubeconfig").write_text(name)

    def _run_request(self, arguments: list[str]) -> ShellResult:
        if arguments[0] == "kubectl":
            context = arguments.pop(1)
            if (result := self.before_call(" ".join(arguments))) is not None:
                return result
            self.lab = self.labs[context]
            if self.lab is self._other:
                self.other_calls.append(arguments[1:])
        return super()._run_request(arguments)

"""Compare two ways to let pods start when OVN_VERSION_COMPATIBILITY is set: ``python bench/nb_leader.py [SEEDS]``.

``transfer`` is what ovnswap does: it runs the usual plan and keeps the leader of nb at an address that starting pods
list. ``order`` never transfers leadership for that purpose. It runs the best plan in which every pod that a step
starts lists every live member. The old node leads both databases at the start of each run.
"""

import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from statistics import mean
from unittest import mock

from harness.cluster import CENTRAL, ClusterView, Database, nb_leader
from harness.cluster.forecast import Forecast
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, TODAY, ClusterSpec
from harness.errors import OvnswapError
from harness.lab import Lab
from harness.procedures import guarded
from harness.procedures.planning.order import model, search, to_steps
from harness.runner import Runner
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.scenario import target
from harness.tape import Tape

CHANGES = (("replace", 3), ("remove", 3), ("remove", 4), ("replace", 5), ("remove", 5))


class AlwaysListed(search.OrderSearch):
    """A search that only starts pods whose NODE_IPS contains every live member of nb."""

    def list_moves(self, state: model.ModelState) -> list[model.ModelStep]:
        moves = super().list_moves(state)
        everyone = state.nb | self.target_members
        if state.paused and everyone != state.listed and state.nb == state.sb:
            moves.append(
                self._apply_command(model.ModelCommand(model.CommandKind.LIST, everyone), state, listed=everyone)
            )
        return [move for move in moves if self._lists_all_members(state, move.state)]

    def _lists_all_members(self, before: model.ModelState, after: model.ModelState) -> bool:
        live = self.find_live(after)
        started = (pod for node, pod in enumerate(after.pods) if pod != before.pods[node] and live >> node & 1)
        return not any(live & after.nb & ~pod for pod in started)


@dataclass
class Result:
    """Measurements of one run, in simulated seconds."""

    finished: bool = True
    seconds: float = 0.0
    no_quorum: float = 0.0
    no_tolerance: float = 0.0
    stall: float = 0.0
    failed_starts: int = 0


class Meter(ExecutorWrapper):
    """An executor wrapper that accumulates the measurements in ``result`` at every poll."""

    def __init__(self, lab: object, result: Result) -> None:
        super().__init__(lab)  # type: ignore[arg-type]
        self.result = result
        self._restarts: dict[str, int] = {}
        self._last = self.now()

    def view(self) -> ClusterView:
        view = self.inner.view()
        margin, elapsed, self._last = Forecast.from_view(view).worst_margin, view.at - self._last, view.at
        self.result.seconds += elapsed
        self.result.no_quorum += elapsed * (margin < 0)
        self.result.no_tolerance += elapsed * (margin == 0)
        for pod in nb_leader.starting_pods(view):
            if pod.app == CENTRAL and nb_leader.node_ips_of(pod) == view.node_ips:
                self._restarts[pod.name] = pod.restarts
        self.result.failed_starts = sum(self._restarts.values())
        return view


def run(design: str, verb: str, members: int, seed: int) -> Result:
    """Run one change and return its measurements."""
    spec = ClusterSpec(members, 1, TODAY, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
    result, options = Result(), guarded.PlanOptions(accept_stall=True)
    with Lab("sim").closing(spec, Tape(seed=seed)) as lab, ExitStack() as patches:
        if design == "order":
            patches.enter_context(mock.patch.object(to_steps, "OrderSearch", AlwaysListed))
            patches.enter_context(mock.patch.object(nb_leader, "is_required_at_start", return_value=False))
        old, view = target(lab, "leads-both"), lab.view()
        new = spec.node_names()[-1]
        plan = guarded.remove(view, old, options) if verb == "remove" else guarded.replace(view, old, new, options)
        client = lab.client()
        client.start()
        try:
            Runner(Meter(lab, result), plan).run()
        except OvnswapError as error:
            print(f"{design} {verb} {members}, seed {seed}: {error}", file=sys.stderr)
            result.finished = False
        result.stall = client.stop().longest_stall(Database.NB)
    return result


def rows(seeds: int) -> Iterator[str]:
    """Yield the lines of a Markdown table."""
    yield "| change | design | finished | duration | no quorum | tolerates no failure | longest stall | failed starts |"
    yield "|---|---|---:|---:|---:|---:|---:|---:|"
    for verb, members in CHANGES:
        for design in ("transfer", "order"):
            results = [run(design, verb, members, seed) for seed in range(seeds)]
            means = (
                mean(getattr(result, name) for result in results) for name in ("seconds", "no_quorum", "no_tolerance")
            )
            cells = [f"{verb}, {members} members", design, f"{sum(result.finished for result in results)} of {seeds}"]
            cells += [f"{value:.0f} s" for value in means]
            cells += [
                f"{max(result.stall for result in results):.1f} s",
                str(sum(result.failed_starts for result in results)),
            ]
            yield f"| {' | '.join(cells)} |"


if __name__ == "__main__":
    for line in rows(int(sys.argv[1]) if len(sys.argv) > 1 else 20):
        print(line, flush=True)

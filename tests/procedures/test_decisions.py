"""Golden tests for the decisions of steps, plans and advice on unhealthy clusters.

The tables are in ``tests/data/transcripts/decisions``. Each case is a line ``QUESTION | CLUSTER``, followed by its
indented result. ``tests/support/cluster_descriptions.py`` defines the cluster syntax. To add a case, write its line,
run this file with OVN_REWRITE=1, and review the recorded result. Each case is the simplest one that detects a mutant.
"""

import argparse
import re
from functools import partial, partialmethod

import pytest

from harness.cluster import CENTRAL, DATABASES, RolloutStatus
from harness.cluster.forecast import Forecast
from harness.errors import Inconclusive, OvnswapError, WaitTimeout
from harness.executor import Capability, Reply
from harness.procedures.advice.search import build_plan_with_remedies, diagnose, needs_remedy
from harness.procedures.planning.order import from_view, search, to_steps
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from tests.support.cluster_descriptions import AT, NAMES, abbreviate_addresses, build_cluster
from tests.support.golden import check
from tests.support.paths import TRANSCRIPTS_DIR
from tests.support.unchecked_steps import build_unchecked_step

pytestmark = pytest.mark.slow

# -- steps: ``STEP(FIELDS).METHOD | CLUSTER => CLUSTER => ...`` --------------------------------------------------------


class ScriptedExecutor:
    """An executor that records calls and steps through a sequence of cluster states.

    Each mutation and each unsuccessful poll advances to the next state. A wait times out in the last state.
    """

    name = "kube"
    clock = 0.0

    def __init__(self, scenes):
        self.scenes, self.done = list(scenes), []
        self.capabilities = {Capability.NODE_COMMANDS} if scenes[0].is_lab else set()

    def view(self):
        return self.scenes[0].view

    def now(self):
        return self.clock

    def sleep(self, seconds):
        self.clock += seconds
        if not self.done:  # Later sleeps are the pauses between the polls of a transfer.
            self._change("sleep", seconds)

    def files(self, node):
        return self.scenes[0].files(node)

    def file_damage(self, _database, _node):
        return ""

    def status(self, database, node):
        return self.view().report(database, node)

    def status_text(self, database, node):
        return Reply(1, self.scenes[0].answer) if self.scenes[0].answer else Reply(0, f"{database} on {node}")

    def rollout_status(self, _kind, workload):
        return RolloutStatus(not self.view().workload(workload).paused, "rolled out")

    def configuration(self, database, node):
        scene = self.scenes[0]
        return {check.sid: check.address for check in scene.cluster.raft[database].servers if node not in scene.unseen}

    def wait(self, condition, timeout, reason):
        while True:
            is_last = len(self.scenes) == 1
            if result := condition():
                return result
            if is_last:
                self.done.append(f"times out after {timeout:g} s waiting for {reason}")
                raise WaitTimeout(reason, timeout)
            self.done.append(f"waits for {reason}")
            self.scenes = self.scenes[1:] or self.scenes

    def _change(self, what, *words, **options):
        self.done.append(" ".join(map(str, (what, *words, *options.values()))))
        assert len(self.done) < 20, "the step must terminate"
        answer, self.scenes = self.scenes[0].answer, self.scenes[1:] or self.scenes
        if answer == "nothing":
            raise Inconclusive("no answer")
        return ("one", "two") if what == "delete_pods" else Reply(1, answer) if answer else Reply(0, "ok")

    def __getattr__(self, what):
        return partialmethod(ScriptedExecutor._change, what).__get__(self)


def evaluate_step(written, method, scenes):
    names = {
        **{name: partial(build_unchecked_step, cls) for name, cls in STEP_CLASSES_BY_NAME.items()},
        **{name: name for name in NAMES},
        **{db.value: db for db in DATABASES},
        "central": CENTRAL,
    }
    step = eval(re.sub(r"@(\w)", lambda result: repr(AT[result[1]]), written), names)
    view = scenes[0].view
    if method in ("act", "tend", "act_on_an_old_look"):
        executor = ScriptedExecutor(scenes[method == "act_on_an_old_look" :])
        try:
            reply = (step.while_waiting if method == "tend" else step.act)(executor, view)
        except OvnswapError as error:
            return [*executor.done, format_result(error)]
        except WaitTimeout:
            return executor.done
        return [*executor.done, *([f"reply {reply.code}: {reply.text}"] if reply else [])] or ["nothing"]
    if method == "after":
        return [format_objects(step.after(view))]
    if method == "impact":
        impact = step.impact(Forecast.from_view(view))
        return [f"tolerates: {format_margins(impact.during)} during, {format_margins(impact.after)} after"]
    more = {"idle": {"files": scenes[0].files}, "called": {"first": False}}.get(method, {})
    result = getattr(step, method)(view, **more)
    return list(result) if isinstance(result, tuple) else [format_result(result)]


def format_result(found):
    """Format a problem, check or error as ``problem -> fix``. Convert any other value with ``str``."""
    if not hasattr(found, "seen"):
        return str(found)
    kind = type(found).__name__ if isinstance(found, OvnswapError) else "fatal" * getattr(found, "fatal", False)
    return f"{kind}: " * bool(kind) + " -> ".join(filter(None, (found.seen, found.todo)))


def format_margins(forecast):
    return " and ".join(f"{db} {forecast.standing(db).margin}" for db in DATABASES)


def format_objects(view):
    pods = (
        f"{pod.node or 'no node'} {pod.env['NODE_IPS']}"
        + (f" Ready since {pod.ready_since}" if pod.ready else "")
        + "".join(f" cost {cost}" for cost in pod.annotations.values())
        for pod in view.pods_of(CENTRAL)
    )
    central, labelled = view.workload(CENTRAL), "".join(node.name for node in view.labelled())
    return f"label on {labelled}; {central and central.replicas} replicas; pods: {'; '.join(pods)}"


# -- plans: ``PART of plan WORDS | CLUSTER`` ---------------------------------------------------------------------------

REQUEST_PARSER = argparse.ArgumentParser()
REQUEST_PARSER.add_argument("verb")
REQUEST_PARSER.add_argument("node", nargs="?", default="")
REQUEST_PARSER.add_argument("--with", dest="spare", default="")
REQUEST_PARSER.add_argument("--copy", default="")
REQUEST_PARSER.add_argument("--gone", action="append", default=[])
REQUEST_PARSER.add_argument("--agents-at-once", dest="at_once", type=int, default=0)
REQUEST_PARSER.add_argument("--procedure", default="guarded")
REQUEST_PARSER.add_argument("--mend", dest="reconcile", action="store_true")
for flag in ("--accept-stall", "--from-kubernetes"):
    REQUEST_PARSER.add_argument(flag, action="store_true")


def parse_request(arguments):
    values_by_name = vars(REQUEST_PARSER.parse_args(re.sub(r"@(\w)", lambda result: AT[result[1]], arguments).split()))
    return PlanRequest(
        **{
            "node": values_by_name.pop("node") + values_by_name.pop("copy"),
            "gone": tuple(values_by_name.pop("gone")),
            **values_by_name,
        }
    )


def format_step(step):
    """Format a step, omitting fields that have their default value or are the same in every plan."""
    values_by_name = {
        name: value for name, value in step.as_dict().items() if name not in ("directory", "key", "value", "kind")
    }
    values = (value for name, value in values_by_name.items() if value not in ("", [], getattr(type(step), name, "")))
    name, *fields = (" ".join(value) if isinstance(value, list) else str(value) for value in values)
    return f"{name}({', '.join(fields)})"


PARTS = {
    "steps": lambda plan, _view: ["; ".join(map(format_step, plan.steps)) or "none"],
    "order": lambda plan, _view: [plan.order or "none"],
    "notes": lambda plan, _view: list(plan.notes) or ["none"],
    "verdicts": lambda plan, _view: [
        ", ".join(" ".join((check.id, check.verdict, *check.hosts)) for check in plan.checks if check.verdict != "ok")
        or "ok"
    ],
    "passed": lambda plan, _view: [", ".join(check.id for check in plan.checks if check.verdict == "ok") or "none"],
    "command": lambda plan, _view: [PlanRequest.from_plan(plan).quoted_arguments],
    "rests": lambda plan, view: [
        (
            f"now: {plan.is_safe_to_leave(view)}; "
            f"after steps {[at for at, safe in enumerate(plan.find_safe_points(view)) if safe]}"
        )
    ],
}
"""Formatters for the parts of a plan. Any other part name is treated as a check ID."""


def evaluate_plan(part, arguments, scene):
    try:
        plan = (build_plan_with_remedies if part == "advice" else build_plan)(
            parse_request(arguments), scene.view, scene.files
        )
    except OvnswapError as error:
        return [format_result(error)]
    return format_plan_part(plan, part, scene.view)


def format_plan_part(plan, part, view):
    if part in PARTS:
        return PARTS[part](plan, view)
    if part == "advice":
        return format_advice(plan.refusals)
    return [
        f"{check.verdict}: {'; '.join((format_result(check), *check.commands))}"
        for check in plan.checks
        if check.id == part
    ] or ["-"]


def format_advice(checks):
    return [*dict.fromkeys(f"{check.id}: {'; '.join((check.todo, *check.commands))}" for check in checks)] or ["none"]


# -- the search for an order: ``moves to MEMBERS [kept] [deletes] [unsteered] [careless] | CLUSTER`` -------------------


def format_moves(members, options, view):
    """List the possible next commands with their ``OrderCost`` and the resulting pods and NODE_IPS."""
    after = tuple(AT[name] for name in members)
    initial = from_view.build_initial_model(view, after)
    hosts, first = initial.hosts, initial.state

    def names(mask):
        return "".join(view.name_at(host) for at, host in enumerate(hosts) if mask >> at & 1)

    dead = sum(1 << at for at, host in enumerate(hosts) if not getattr(view.node_at(host), "ready", False))
    kinds = "unsteered" not in options, "deletes" in options, "careless" not in options
    first = first._replace(kept="kept" in options)
    change = search.OrderSearch(first, sum(1 << hosts.index(host) for host in after), dead, *kinds)
    result = []
    for (verb, what), state, cost in change.list_moves(first):
        target = names(1 << what) if verb in to_steps.NODE_COMMANDS else what if verb.name == "SCALE" else names(what)
        pods = " ".join(f"{names(1 << at)}:{names(env)}" for at, env in enumerate(state.pods) if env)
        effects = f" pods {pods}" * (state.pods != first.pods) + f" nb {names(state.nb)}" * (state.nb != first.nb)
        result.append(f"{verb.name} {target}".strip() + f" {'/'.join(map(str, cost))}{effects}")
    return ["; ".join(result) or "none"]


def evaluate_case(case):
    question, clusters = case.split(" | ")
    scenes = [build_cluster(description) for description in clusters.split(" => ")]
    first, *rest = question.split()
    if first == "status":  # The advice of ``ovnswap status``. The suffix ``during a run`` is optional.
        view = scenes[0].view
        files = {node.name: scenes[0].files(node.name) for node in view.nodes}
        result = format_advice(filter(needs_remedy, diagnose(view, files, begun=bool(rest))))
    elif first == "moves":
        result = format_moves(rest[1], rest[2:], scenes[0].view)
    elif " of plan " in question:
        result = evaluate_plan(*question.split(" of plan "), scenes[0])
    else:
        result = evaluate_step(*question.rsplit(".", 1), scenes)
    return "".join(f"    {line}\n" for line in abbreviate_addresses("\n".join(result)).replace("\0", "").splitlines())


@pytest.mark.unsampled
@pytest.mark.parametrize("table", sorted(path.name for path in (TRANSCRIPTS_DIR / "decisions").glob("*.txt")))
def test_decisions_match_golden_table(table):
    intent, *lines = (TRANSCRIPTS_DIR / "decisions" / table).read_text(encoding="utf-8").splitlines()
    cases = [line for line in lines if not line.startswith(" ")]
    check(f"decisions/{table}", intent.removeprefix("# "), "".join(f"{case}\n{evaluate_case(case)}" for case in cases))

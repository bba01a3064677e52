"""Tests that inject interference at a random step of a change, using the Kubernetes executor on a simulated cluster.

Writes must continue, no row may be lost, and rerunning the command must finish a stopped run.
"""

import re
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import NothingToDo
from harness.executors.backend import ApiRequestError
from harness.executors.kube import lease
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.operations import apply
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import ResumeRollout, RollNextPod
from harness.runner import Progress
from harness.runner.session import MonitoredExecutor
from tests.support.cli import error_message
from tests.support.operations.backend_adapter import RECENT, connect_kube_executor
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

NODE = "kube-ovn-control-plane"
CHANGES = ((3, "add", f"{NODE}4", ""), (3, "replace", f"{NODE}3", f"{NODE}4"), (4, "remove", f"{NODE}4", ""))
STALL = 30.0
"""A write stall, in seconds, that is too long to be explained by an election."""
SLOW_SB_STALL = 120.0
"""The limit for sb if each poll takes 15 s. The runner needs several polls to move an nb leader that northd lacks."""
Undo = Callable[[], object]


def patch_deployment(lab: SimulatedExecutor, **spec: Any) -> None:
    lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": spec}, manager="kubectl")


def image(lab: SimulatedExecutor, _real: KubernetesExecutor) -> Undo:
    box = lab.kube.store.get("Deployment", "kube-system", CENTRAL)["spec"]["template"]["spec"]["containers"][0]

    def change(name: str) -> None:
        patch_deployment(lab, template={"spec": {"containers": [{"name": CENTRAL, "image": name}]}})

    change("kubeovn/kube-ovn:v1.16.2")
    return lambda: change(box["image"])


def pause(lab: SimulatedExecutor, _real: KubernetesExecutor) -> Undo:
    patch_deployment(lab, paused=True)
    return lambda: None


def resume(lab: SimulatedExecutor, _real: KubernetesExecutor) -> Undo:
    patch_deployment(lab, paused=False)
    return lambda: None


def label(lab: SimulatedExecutor, _real: KubernetesExecutor) -> Undo:
    key, value = lab.view().label
    lab.label_node(f"{NODE}2", key, None)
    return lambda: lab.label_node(f"{NODE}2", key, value)


def slow(_lab: SimulatedExecutor, real: KubernetesExecutor) -> Undo:
    real.api.takes = {f"{NODE}2": 15.0}  # type: ignore[attr-defined]
    return lambda: setattr(real.api, "takes", {})


def lock(_lab: SimulatedExecutor, real: KubernetesExecutor) -> Undo:
    lease.release(real.api, real.installation.namespace, real.lock.run_id)
    return lambda: None


def clock(_lab: SimulatedExecutor, real: KubernetesExecutor) -> Undo:
    now = real.api.server_now
    real.api.server_now = lambda: now() + timedelta(seconds=70)  # type: ignore[method-assign]
    return lambda: setattr(real.api, "server_now", now)


def refusing(status: int, seconds: float) -> Callable[[SimulatedExecutor, KubernetesExecutor], Undo]:
    """Return an interference that fails patches with ``status`` for ``seconds``. Status 0 fails all requests."""

    def begin(lab: SimulatedExecutor, real: KubernetesExecutor) -> Undo:
        original, until = real.api.request, lab.now() + seconds

        def request(api: str, method: str, *args: Any, **options: Any) -> Any:
            if lab.now() < until and (not status or method.startswith("patch")):
                lab.sleep(0.1)
                raise ApiRequestError(status, "no answer", sent=False)
            return original(api, method, *args, **options)

        real.api.request = request  # type: ignore[method-assign]
        return lambda: lab.sleep(max(0.0, until - lab.now()))

    return begin


KINDS = {
    "image": image,
    "pause": pause,
    "resume": resume,
    "label": label,
    "slow": slow,
    "lock": lock,
    "clock": clock,
    "conflicts": refusing(409, 20.0),
    "api-outage": refusing(0, 120.0),
}


def choose_by_fraction(search, options: Sequence[Any]) -> Any:
    """Choose among the steps of a plan. The state stores a fraction, which stays valid if the plan changes."""
    return options[int(search.rng.random() * len(options))]


@pytest.mark.search("interference", sample=9, new=9, at_least={"injected": 0.75})
def test_change_finishes_despite_interference(search, tmp_path: Path) -> None:
    interfere = KINDS[search.cycle("interference", list(KINDS))]
    members, verb, node, spare = search.rng.choice(CHANGES)
    request, undo, ends = PlanRequest("guarded", verb, node, spare), [], []
    spec = ClusterSpec(members=members, spares=1, versions=RECENT)
    with closing(SimulatedExecutor(spec)) as lab:
        lab.client().start()
        while "done" not in ends and len(ends) < 4:
            with pytest.MonkeyPatch.context() as patch:
                real = connect_kube_executor(lab, tmp_path, patch)
                plan = build_plan(request, real.view(), real.files)
                if plan.refusals and "--reconcile" in plan.refusals[0].todo:
                    plan = build_plan(replace(request, reconcile=True), real.view(), real.files)
                released = next(n for n, step in enumerate(plan.steps, 1) if isinstance(step, ResumeRollout))
                at = choose_by_fraction(search, range(2, released)) if not ends else 0

                def watch(now: Progress, at: int = at, real: KubernetesExecutor = real) -> None:
                    if now.kind == "started" and now.number == at:
                        undo.append(interfere(lab, real))

                attempt = MonitoredExecutor(real, plan=plan).attempt(plan, watch=watch)
                ends.append(attempt.outcome if attempt.outcome == "done" else attempt.reason)
                if attempt.outcome != "done":
                    lab.sleep(300.0)  # An operator needs time to notice that the run has stopped.
                    undo_interference(undo)
                real.lock.release()
        has_finished = ends[-1] == "done"
        if has_finished:
            with pytest.raises(NothingToDo):
                build_plan(request, lab.view(), lab.files)
        assert_unharmed(lab, interfere, has_finished=has_finished)
        search.count(injected=undo)
        search.expect(undo, "the interference was never injected")
        search.expect(has_finished, f"the change did not finish: {ends}")


def undo_interference(undo: list[Undo]) -> None:
    """End the interference, unless the run stopped before it was injected."""
    if undo:
        undo[0]()


def assert_unharmed(lab: SimulatedExecutor, interference: object, *, has_finished: bool) -> None:
    """Check the writes and the rows. If ovnswap reported success, also check that the cluster is healthy."""
    view, central = lab.view(), lab.view().workload(CENTRAL)
    if has_finished:
        assert health.all_problems(view) == []
        assert central is not None
        assert (central.paused, central.replicas) == (False, len(view.node_ips))
    lab.sleep(60.0)
    history = lab.client().stop()
    for database in DATABASES:
        limit = SLOW_SB_STALL if interference is slow and database is Database.SB else STALL
        assert history.stalls(database, limit) == ()
        if has_finished:
            nodes = [member.name for member in view.labelled()]
        else:
            # During a change, a labeled node may not have joined yet.
            leader = lab.view().leader(database)
            assert leader is not None, f"{database} has no leader"
            nodes = [leader[0]]
        kept = [lab.rows(database, node) or frozenset() for node in nodes]
        assert all(rows.issuperset(history.acknowledged(database)) for rows in kept)


@pytest.mark.search("interference-after-kill", sample=6, new=18, at_least={"injected": 0.75})
def test_killed_run_is_resumed_or_rolled_back_despite_interference(
    search, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The stored states have the option's name from the time when they were recorded.
    command = search.cycle("command", ["resume", "abort --back"]).replace("--back", "--rollback")
    interfere = KINDS[search.cycle("interference", list(KINDS))]
    flags, undo, prepare = ("--yes", "--no-write-probe"), [], apply.acquire_lock
    members, verb, node, spare = search.rng.choice((*CHANGES, (5, "replace", f"{NODE}5", f"{NODE}6")))
    with closing(SimulatedExecutor(ClusterSpec(members=members, spares=1, versions=RECENT))) as lab:
        operators, request = Operators(lab, tmp_path, monkeypatch), PlanRequest("guarded", verb, node, spare)
        before, steps = (
            {member.name for member in lab.view().labelled()},
            build_plan(request, lab.view(), lab.files).steps,
        )
        title = choose_by_fraction(search, [step.title for step in steps if isinstance(step, RollNextPod)])
        lab.client().start()
        operators.killed_at(title, "apply", *request.subject.split(), *flags)
        at = search.rng.randrange(2, 6)

        def interfered(real: KubernetesExecutor, *arguments: Any, **options: Any) -> lease.LeaseLock:
            def begins(lock: lease.LeaseLock, text: str) -> None:
                step.fset(lock, text)
                if text.startswith(f"{at}/") and not undo:
                    undo.append(interfere(lab, real))

            monkeypatch.setattr(lease.LeaseLock, "current_step", property(step.fget, begins))
            return prepare(real, *arguments, **options)

        step = lease.LeaseLock.current_step
        monkeypatch.setattr(apply, "acquire_lock", interfered)
        ended = operators.type(*command.split(), *flags)
        search.count(injected=undo)
        search.expect(undo, f"{ended.output}\n{command}: the interference was never injected")
        if ended.exit_code:
            lab.sleep(300.0)  # An operator needs time to notice that the run has stopped.
            undo_interference(undo)
            is_through = "all steps completed" in error_message(ended)  # Only the final check failed.
            ended = operators.type("status") if is_through else operators.type(*command.split(), *flags)
        has_finished = ended.exit_code == 0
        if has_finished:
            after = before if command != "resume" else before ^ {node, spare} - {""}
            assert {lab.view().name_at(host) for host in health.all_member_hosts(lab.view())} == after
        assert_unharmed(lab, interfere, has_finished=has_finished)
        assert "internal error" not in ended.stderr, ended.output
        search.expect(has_finished, f"{ended.output}\n{command} did not finish: exit code {ended.exit_code}")


def wipe(lab: SimulatedExecutor, node: str) -> None:
    for kind in (FaultKind.WIPE, FaultKind.CRASH):
        lab.inject(Fault(kind, (node,)))


@pytest.mark.parametrize(
    ("command", "step", "cut_off"),
    [
        (("add", f"{NODE}6"), "wait for the kube-ovn-controller", ""),
        (("repair", f"{NODE}2"), "remove the old sb", ""),
        (("repair", f"{NODE}2"), "remove the old sb", "restart the pod"),
    ],
    ids=["add", "repair", "recovery cut off"],
)
def test_suggested_commands_fix_second_cluster_bootstrapped_during_run(
    command: tuple[str, str], step: str, cut_off: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first node leads nb when it loses its disk, so its start script finds no leader to join.

    The release keeps both clusters running. Since v1.14.21, the leader checker restarts their leaders.
    """
    versions = replace(RECENT, kube_ovn="v1.14.20")
    with closing(SimulatedExecutor(ClusterSpec(members=5, spares=1, versions=versions))) as lab:
        operators, flags = Operators(lab, tmp_path, monkeypatch), ("--yes", "--no-write-probe")
        if command[0] == "repair":
            wipe(lab, command[1])
            lab.sleep(120.0)
        operators.killed_at(step, "apply", *command, *flags)
        while (leader := lab.view().leader(Database.NB)[0]) != NODE:
            lab.move_leadership(Database.NB, leader)
            lab.sleep(10.0)
        lab.client().start()  # Write rows to both clusters.
        lab.sleep(10.0)
        earlier = {database: lab.client().history().acknowledged(database) for database in DATABASES}
        wipe(lab, NODE)
        lab.sleep(120.0)
        lab.client().stop()
        refused = error_message(operators.type("resume", *flags))
        advice = re.search(r"ovnswap plan (recover --copy [\w-]+)", refused)
        assert advice is not None, refused
        recover = ("apply", *advice[1].split(), *flags)
        if cut_off:
            operators.killed_at(cut_off, *recover)
        assert error_message(operators.type(*recover)).startswith("ovnswap: failed: "), (
            "the original change should still be incomplete"
        )
        assert " ".join(command) in operators.type("status").stdout
        done = operators.type("apply", *command, *flags)
        assert done.exit_code == 0, done.output
        assert health.all_problems(lab.view()) == []
        assert len(health.members(lab.view(), Database.NB)) == len(lab.view().node_ips) == 5 + (command[0] == "add")
        for database, rows in earlier.items():  # Only writes to the second cluster may be lost.
            assert frozenset() < set(rows) <= lab.rows(database, NODE)

"""Check that following the advice of ``ovnswap status`` fixes simulated clusters with one to three faults.

    python -m tests.support.truth.advice --runs 150 --seed 1
    python -m tests.support.truth.advice --show 17           # Print the event log of one state.
    python -m tests.support.truth.advice --state "3+1@v1.16.4 wiped:1" --draw 1
    python -m tests.support.truth.advice --outages 4 --text  # Every fourth state is a total outage.

A state has the form ``MEMBERS+SPARES@RELEASE FAULT:NODE...``, where NODE is a node number. A result shows each fault
as ``FAULT:NODE=CHOICES``, with its random choices and the seconds until the next event. That form replays the run with
``--state`` and ``--draw SEED``, whatever the generator does. Each run has one outcome:

    healthy           The advice fixed the cluster.
    loop              The same advice was given three times for an unchanged cluster.
    too-long          The limit on rounds, time or new machines was reached.
    false-safe        ``status`` reports no problem, but the cluster is unhealthy or the controller cannot write.
    repeated-request  ``status`` asked for the same input twice.
    unclear-advice    The advice is missing, or contains a placeholder that the operator cannot fill in.
    unknown-command   The advice contains a command that the simulated shell does not support.
    no-copy           ``status`` reports that every copy of a database is lost.
    crash             An unexpected exception was raised.

Lost rows, a removed healthy member and a loss of quorum are damage. A loss of quorum does not count if ovnswap
announced it for the action that was running. Damage is exempt only if it also occurs in a control run, in which the
operator does nothing.
The exit code is 1 if there is damage, or an outcome other than healthy and no-copy.
"""

import argparse
import logging
import random
import sys
import tempfile
import traceback
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError, WaitTimeout
from tests.support.truth.advice_damage import DamageCheck, exempt_damage, rows_on_disk
from tests.support.truth.advice_follower import AdviceFollower, RunOutcome
from tests.support.truth.current_releases import CURRENT_FAULTS, with_current_release
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment, Stuck
from tests.support.truth.fault_choices import FaultChoices
from tests.support.truth.faults import FAULT_INJECTORS
from tests.support.truth.outages import OUTAGES
from tests.support.truth.upgrades import UPGRADES, with_upgrade
from tests.support.truth.wrong_values import WRONG_VALUES

ALL_FAULTS = FAULT_INJECTORS | OUTAGES | WRONG_VALUES | UPGRADES | CURRENT_FAULTS
SETTLE_SECONDS = 180.0
"""Simulated seconds that an unhealthy cluster gets to settle before its final state is checked."""


def random_state(number: int, *, outage: bool = False) -> tuple[str, random.Random]:
    """Generate a random state from the seed ``number``. Return it with the generator for all further choices.

    If ``outage`` is set, the state starts with a fault that affects every member.
    """
    rng = random.Random(number)
    members = rng.choice((1, 2, 3, 3, 3, 3, 3, 4, 5, 5))
    spares = rng.choice((0, 1, 1, 2))
    release = rng.choice(("v1.13.15", "v1.13.15", "v1.14.25", "v1.16.4"))
    count = rng.choice((1, 1, 2, 2, 3))
    names = rng.sample(list(FAULT_INJECTORS), count)
    if outage:
        names = [rng.choice(list(OUTAGES)), *names[2:]]
    faults = [f"{name}:{rng.randint(1, members)}" for name in names]
    return " ".join([f"{members}+{spares}@{release}", *faults]), rng


def random_state_of_any_release(number: int) -> tuple[str, random.Random]:
    """Generate a state like :func:`random_state`. Two of three seeds get a current release."""
    state, rng = random_state(number)
    return (with_current_release(state, rng) if number % 3 else state), rng


def run_state(
    number: int,
    state: str = "",
    *,
    use_pasted_input: bool = False,
    outage: bool = False,
    upgrade: bool = False,
    is_current: bool = False,
    deletes_damaged_files: bool = False,
    rng: random.Random | None = None,
) -> RunOutcome:
    """Follow the advice for ``state``, or for a random state if it is empty. ``number`` is the seed.

    If ``use_pasted_input`` is set, ``status`` and ``plan`` read pasted output instead of connecting to the cluster.
    If ``upgrade`` is set, the cluster has a release with a known bug, an unfinished upgrade, or both.
    If ``is_current`` is set, the cluster has a current release, and may get one of the faults that concern those.
    ``rng`` makes the choices that ``state`` leaves open.
    """
    if not state:
        state, rng = random_state(number, outage=outage)
    rng = rng or random.Random(number)
    state = with_upgrade(state, rng) if upgrade else state
    state = with_current_release(state, rng) if is_current else state
    with tempfile.TemporaryDirectory(prefix="advice-") as folder, pytest.MonkeyPatch.context() as patch:

        def create_environment(spec: ClusterSpec) -> CliEnvironment:
            environment = CliEnvironment(spec, number, Path(folder), patch)
            environment.deletes_damaged_files = deletes_damaged_files
            return environment

        def follow_advice(environment: CliEnvironment, outcome: RunOutcome) -> None:
            AdviceFollower(environment, outcome, use_pasted_input=use_pasted_input).run()

        def do_nothing(environment: CliEnvironment, control: RunOutcome) -> None:
            control.first_change_at = environment.lab.now()  # Every loss of quorum counts in a control run.
            environment.lab.sleep(max(60.0, outcome.seconds))

        outcome = _run_state(number, state, rng, create_environment, operate=follow_advice)
        if outcome.damage:
            control = _run_state(number, outcome.state, rng, create_environment, operate=do_nothing)
            exempt_damage(outcome, control)
        return outcome


def _run_state(
    number: int,
    state: str,
    rng: random.Random,
    create_environment: Callable[[ClusterSpec], CliEnvironment],
    *,
    operate: Callable[[CliEnvironment, RunOutcome], None],
) -> RunOutcome:
    """Inject the faults, call ``operate`` and evaluate the result."""
    outcome = RunOutcome(number, state)
    size, *faults = state.split()
    size, _, release = size.partition("@")
    members, _, spares = size.partition("+")
    spec = ClusterSpec(
        int(members), int(spares or 0) + RESERVE_MACHINES, Versions((1, 30), release or "v1.13.15", "3.5")
    )
    environment = create_environment(spec)
    lab = environment.lab
    client = lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(30.0)
    before, names = client.history(), spec.node_names()
    faults = [inject_fault(environment, item, names, rng, outcome) for item in faults]
    outcome.state = " ".join([state.split(maxsplit=1)[0], *faults])
    damage_check = DamageCheck(environment, before)
    try:
        operate(environment, outcome)
        outcome.kind = "healthy"
    except Stuck as stuck:
        outcome.kind, outcome.cause = stuck.kind, str(stuck)
    except Exception as error:
        where = traceback.extract_tb(error.__traceback__)[-1]
        outcome.kind, outcome.cause = (
            "crash",
            f"{type(error).__name__}: {error} ({Path(where.filename).name}:{where.lineno})",
        )
        outcome.events += traceback.format_exc().splitlines()[-12:]
    # Check this now, because Kube-OVN may still bootstrap empty databases, to which the client then writes.
    if outcome.kind == "no-copy" and all(rows_on_disk(environment, database) for database in DATABASES):
        outcome.damage.append("status advised bootstrapping empty databases, although copies of both exist")
    lab.watches.clear()
    outcome.seconds = lab.now() - damage_check.started_at
    lab.sleep(SETTLE_SECONDS if environment.problems() else 30.0)
    outcome.remaining_problems = environment.problems()
    history = client.stop()
    lab.sleep(5.0)
    damage_check.evaluate(outcome, history)
    if outcome.kind == "healthy" and outcome.remaining_problems:
        outcome.kind, outcome.cause = "false-safe", "; ".join(outcome.remaining_problems[:3])
    return outcome


def inject_fault(
    environment: CliEnvironment, fault: str, names: Sequence[str], rng: random.Random, outcome: RunOutcome
) -> str:
    """Inject the fault ``NAME:NODE[=CHOICES]``, then wait for a random time. Return the fault with all its choices."""
    fault, _, stored = fault.partition("=")
    name, _, at = fault.partition(":")
    lab, choices = environment.lab, FaultChoices(rng, stored)
    if name not in ALL_FAULTS:
        raise ValueError(f"unknown fault {name} in the state -> use one of: {', '.join(ALL_FAULTS)}")
    lab.view()  # An operator would check the cluster before changing it.
    try:
        description = ALL_FAULTS[name](environment, names[int(at or 1) - 1], choices)
    except (OvnswapError, WaitTimeout) as error:
        outcome.events.append(f"[{lab.now():.0f} s] FAULT ({name} failed: {error})")
    else:
        outcome.events.append(f"[{lab.now():.0f} s] FAULT {description or f'({name} does not apply)'}")
        lab.sleep(choices.choice((5.0, 30.0, 90.0, 300.0)))
    return f"{fault}={','.join(choices.recorded)}"


def main() -> int:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=f"faults: {' '.join(ALL_FAULTS)}", formatter_class=formatter
    )
    parser.add_argument("--runs", type=int, default=150)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--show", type=int, help="run the state with this seed and print its event log")
    parser.add_argument("--state", help="run this state instead of random ones")
    parser.add_argument("--draw", type=int, default=0, help="the seed to use with --state")
    parser.add_argument("--text", action="store_true", help="give pasted output to status and plan")
    parser.add_argument(
        "--outages", type=int, default=0, metavar="N", help="start every Nth state with a fault on every member"
    )
    parser.add_argument("--upgrades", action="store_true", help="use affected releases and unfinished upgrades")
    parser.add_argument("--current", action="store_true", help="use the current releases and their faults")
    parser.add_argument("--stories", action="store_true", help="print the event log of each failed run")
    options = parser.parse_args()
    logging.disable(logging.CRITICAL)
    numbers = [options.show] if options.show is not None else range(options.seed, options.seed + options.runs)
    outcomes = []
    for number in [options.draw] if options.state else numbers:
        outage = options.outages > 0 and number % options.outages == 0
        outcome = run_state(
            number,
            options.state or "",
            use_pasted_input=options.text,
            outage=outage,
            upgrade=options.upgrades,
            is_current=options.current,
        )
        outcomes.append(outcome)
        is_single_run = options.show is not None or options.state
        if is_single_run or (options.stories and (outcome.kind != "healthy" or outcome.damage)):
            print("\n".join(outcome.events))
        if is_single_run or outcome.kind != "healthy" or outcome.damage:
            print(outcome.summary(), flush=True)
    successes = [run for run in outcomes if run.kind == "healthy" and not run.damage]
    print(
        f"outcomes: {dict(Counter(run.kind for run in outcomes))}; "
        f"with damage: {sum(bool(run.damage) for run in outcomes)}"
    )
    print(f"runs in which a suggested command was refused: {sum(bool(run.refusals) for run in outcomes)}")
    print(f"successful runs by number of rounds: {dict(sorted(Counter(run.rounds for run in successes).items()))}")
    print(f"requests to the operator: {dict(Counter(request for run in outcomes for request in run.requests))}")
    first = next((f"{run.number} [{run.state}] {run.kind}" for run in outcomes if run not in successes), "none")
    print(f"{len(successes)} of {len(outcomes)} clusters became healthy without damage; first failure: {first}")
    return int(any(run.find_inexcusable() or run.list_signatures() for run in outcomes))


if __name__ == "__main__":
    sys.exit(main())

"""The properties that ovnswap's verdicts must have on every procedure. Each check returns a word for its outcome."""

from __future__ import annotations

import json
import random
import shlex
from contextlib import closing
from dataclasses import replace

from harness.cluster import Database
from harness.cluster.spec import EXAMPLE_VERSIONS, TODAY, ClusterSpec
from harness.procedures.plan import load
from harness.procedures.python_procedure import PythonProcedure
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import forked_runs, single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun, Verdict
from tests.support.cli import ovnswap
from tests.support.generated import procedures
from tests.support.generated.oracle import FileOracle

PACES = (0.0, 7.0, 45.0, 240.0)
MEASUREMENT_ERROR = 0.5
"""The seconds by which two measurements of an outage may differ, because a record takes time to reach each file."""


def build_case(seed: int) -> Case:
    """Return the fault-free case of the procedure ``seed``, on a cluster that the seed selects too."""
    choices, verb = random.Random(f"cluster {seed}"), procedures.verb_of(seed)
    members = choices.choice((3, 3, 4, 5))
    spec = ClusterSpec(members=members, spares=1, versions=choices.choice((EXAMPLE_VERSIONS, TODAY)))
    old, new = choices.choice(spec.node_names()[:members]), spec.node_names()[members]
    node, spare = {"remove": (old, ""), "add": (new, ""), "replace": (old, new)}[verb]
    name = procedures.name_of(seed)
    return Case(PlanRequest(name, verb, node, spare, function=PythonProcedure.from_argument(name)), spec)


def _plan(case: Case):
    with closing(open_lab(case)) as lab:
        return build_plan(case.wanted, lab.view(), lab.files)


def _choose_fault_cases(seed: int, count: int) -> list[Case]:
    choices, case = random.Random(f"faults {seed}"), build_case(seed)
    step_count, cases = len(_plan(case).steps), []
    for fault in choices.sample(list(FAULTS.values()), count):
        node = choices.choice(case.spec.node_names()) if fault.hands is None else ""
        position = choices.choice((Position.BEFORE, Position.DURING, Position.AFTER))
        cases.append(replace(case, hits=(PlannedFault(choices.randint(1, step_count), position, fault.name, node),)))
    return cases


def _run_with_oracle(case: Case):
    """Return the run's summary, and the seconds without quorum and the lost rows according to the oracle."""
    tape = case.tape()
    with closing(open_lab(case, tape=tape)) as lab:
        oracle, run = FileOracle(lab), RehearsalRun(case, lab, tape)
        run.execute()
        summary = run.summary(0.0)
        lost = oracle.find_lost_rows(Database.NB, run.history.acknowledged(Database.NB))
    return summary, oracle.seconds_without_quorum, lost


def check_forked_runs_match_fresh_runs(seed: int) -> str:
    cases, forked = _choose_fault_cases(seed, 3), {}
    forked_runs.run(cases, forked, lambda: False)
    for case, summary in forked.items():
        assert replace(summary, cpu=0.0) == replace(single_run.run(case), cpu=0.0), case.hits
    return "compared" if forked else "not forked"


def check_replay_command_matches_gate(seed: int) -> str:
    gate = ovnswap("gate", procedures.name_of(seed), "--runs", "12", "--jobs", "1", "--replays", "0", "-o", "json")
    (subject,) = json.loads(gate.stdout)["subjects"]
    for failure in subject["stories"]:
        replay = ovnswap(*shlex.split(failure["replay"])[1:], "-o", "json")
        assert replay.exit_code != 0, failure["replay"]
        run = json.loads(replay.stdout)
        # The gate rewords the reason of a refused run, so compare the step and the cause that stopped it instead.
        detail = "explanation" if failure["ends"] == "refused" else "reasons"
        assert (run["ends"], run[detail]) == (failure["ends"], failure[detail]), (run, failure)
    return "replayed" if subject["stories"] else f"{subject['verdict']} without a failed run"


def check_saved_plan_matches_function(seed: int) -> str:
    case = replace(build_case(seed), pace=random.Random(f"pace {seed}").choice(PACES))
    saved = load(json.dumps(_plan(case).as_dict()), "plan.json")
    from_function = single_run.run(case)
    from_file = single_run.run(replace(case, wanted=PlanRequest.from_fixed_plan(saved)))
    first, second = ((run.verdict, run.without, run.lowest) for run in (from_function, from_file))
    assert first == second, (case.pace, from_function.reasons, from_file.reasons)
    return from_function.verdict.value


def check_oracle_finds_nothing_in_passed_run(seed: int) -> str:
    outcomes = []
    paced = replace(build_case(seed), pace=random.Random(f"pace {seed}").choice(PACES))
    for case in (paced, *_choose_fault_cases(seed, 2)):
        summary, seconds, lost = _run_with_oracle(case)
        details = (case.hits, case.pace, summary.verdict, summary.reasons, summary.without, seconds)
        if summary.verdict is not Verdict.VOID:
            assert summary.verdict is Verdict.UNSAFE or not lost, details
            # A fault may exempt an outage, but the run must still report it.
            assert summary.has_failed or summary.without >= seconds - MEASUREMENT_ERROR, details
        if not case.hits:
            assert summary.verdict is Verdict.UNSAFE or not seconds, details
            outcomes.append("lost rows" if lost else "lost quorum" if seconds else "no loss")
    return outcomes[0]


def check_go_implies_quorum(seed: int) -> str:
    case = build_case(seed)
    versions = [word for pair in case.spec.versions.options().items() for word in pair]
    lab = ["--backend", "sim", "--members", str(case.spec.members), "--spares", "1", *versions]
    check = ovnswap("check", *case.wanted.arguments, *lab)
    assert check.exit_code in (0, 3), check.output
    if check.exit_code:
        return "NO-GO"
    summary, seconds, lost = _run_with_oracle(case)
    assert not seconds, summary.reasons
    assert not lost, summary.reasons
    return "GO"


CHECKS = (
    check_forked_runs_match_fresh_runs,
    check_replay_command_matches_gate,
    check_saved_plan_matches_function,
    check_oracle_finds_nothing_in_passed_run,
    check_go_implies_quorum,
)

"""The properties that ovnswap's verdicts must have on every procedure.

Each check takes one state of a search, and returns a word for its outcome.
"""

import json
import random
import shlex
from contextlib import closing
from dataclasses import replace

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from ci.searches.state import SearchCase
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import forked_runs, single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun, RunSummary, Verdict
from tests.support.cli import ovnswap
from tests.support.generated import procedures
from tests.support.generated.oracle import FileOracle

VERSIONS = {"example": V1_13_OVS_3_1, "today": V1_16_2}
"""Stored states contain these keys, so their values must not change."""
PACES = (0.0, 7.0, 45.0, 240.0)
MEASUREMENT_ERROR = 0.5
"""The seconds by which two measurements of an outage may differ, because a record takes time to reach each file."""


def build_case(seed: int) -> Case:
    """Return the fault-free case of the procedure ``seed``, on a cluster that the seed selects too."""
    return _to_case(procedures.name_of(seed), procedures.verb_of(seed), _generate_cluster(seed))


def load_case(search: SearchCase) -> Case:
    """Return the fault-free case of a state."""
    name, verb = _load_procedure(search)
    return _to_case(name, verb, search.keep("cluster", lambda: _generate_cluster(search.seed)))


def _load_procedure(search: SearchCase) -> tuple[str, str]:
    """Return the name and the verb of the state's procedure."""
    recipe = search.keep("procedure", lambda: procedures.generate(search.seed))
    return procedures.register(recipe), recipe["verb"]


def _load_pace(search: SearchCase) -> float:
    return search.keep("pace", lambda: random.Random(f"pace {search.seed}").choice(PACES))


def _generate_cluster(seed: int):
    choices = random.Random(f"cluster {seed}")
    members = choices.choice((3, 3, 4, 5))
    return {"members": members, "versions": choices.choice(list(VERSIONS)), "old_node": choices.randrange(members)}


def _to_case(name: str, verb: str, cluster) -> Case:
    spec = ClusterSpec(members=cluster["members"], spares=1, versions=VERSIONS[cluster["versions"]])
    old, new = spec.node_names()[cluster["old_node"]], spec.node_names()[spec.members]
    node, spare = {"remove": (old, ""), "add": (new, ""), "replace": (old, new)}[verb]
    return Case(PlanRequest(name, verb, node, spare, function=PythonProcedure.from_argument(name)), spec)


def _plan(case: Case):
    with closing(open_lab(case)) as lab:
        return build_plan(case.request, lab.view(), lab.files)


def _generate_faults(seed: int, count: int, case: Case, step_count: int) -> list[str]:
    choices, faults = random.Random(f"faults {seed}"), []
    for fault in choices.sample(list(FAULTS.values()), count):
        node = choices.choice(case.spec.node_names()) if fault.operator_fault is None else ""
        position = choices.choice((Position.BEFORE, Position.DURING, Position.AFTER))
        faults.append(str(PlannedFault(choices.randint(1, step_count), position, fault.name, node)))
    return faults


def _load_fault_cases(search: SearchCase, count: int) -> list[Case]:
    case = load_case(search)
    step_count = len(_plan(case).steps)
    faults = map(
        PlannedFault.parse, search.keep("faults", lambda: _generate_faults(search.seed, count, case, step_count))
    )
    # The plan may have become shorter since the state was stored.
    return [replace(case, planned_faults=(replace(fault, step=min(fault.step, step_count)),)) for fault in faults]


def _assert_same_safety(first: RunSummary, second: RunSummary) -> None:
    """Check that two runs of the same case agree on safety and on passing. Otherwise one verdict is too good."""
    details = (first.case.planned_faults, first.case.pace, first.verdict, first.reasons, second.verdict, second.reasons)
    assert (first.verdict is Verdict.UNSAFE) == (second.verdict is Verdict.UNSAFE), details
    assert first.has_failed == second.has_failed, details


def _run_with_oracle(case: Case):
    """Return the run's summary, and the seconds without quorum and the lost rows according to the oracle."""
    tape = case.tape()
    with closing(open_lab(case, tape=tape)) as lab:
        oracle, run = FileOracle(lab), RehearsalRun(case, lab, tape)
        run.execute()
        summary = run.summary(0.0)
        lost = oracle.find_lost_rows(Database.NB, run.history.acknowledged(Database.NB))
    return summary, oracle.seconds_without_quorum, lost


def check_forked_runs_match_fresh_runs(search: SearchCase) -> str:
    cases, forked = _load_fault_cases(search, 3), {}
    forked_runs.run(cases, forked, lambda: False)
    for case, summary in forked.items():
        fresh = single_run.run(case)
        _assert_same_safety(summary, fresh)
        is_same = replace(summary, cpu=0.0) == replace(fresh, cpu=0.0)
        search.expect(is_same, f"the forked run differs from the fresh run with {case.planned_faults[0]}")
    return "compared" if forked else "not forked"


def check_replay_command_matches_gate(search: SearchCase) -> str:
    name, _ = _load_procedure(search)
    gate = ovnswap("gate", name, "--runs", "12", "--jobs", "1", "--replays", "0", "-o", "json")
    (subject,) = json.loads(gate.stdout)["subjects"]
    for failure in subject["stories"]:
        replay = ovnswap(*shlex.split(failure["replay"])[1:], "-o", "json")
        assert replay.exit_code != 0, failure["replay"]
        run = json.loads(replay.stdout)
        # The gate rewords the reason of a refused run, so compare the step and the cause that stopped it instead.
        detail = "explanation" if failure["ends"] == "refused" else "reasons"
        assert (run["ends"] == "unsafe") == (failure["ends"] == "unsafe"), (run, failure)
        in_replay, in_gate = (run["ends"], run[detail]), (failure["ends"], failure[detail])
        search.expect(in_replay == in_gate, f"the replay reports {in_replay}, but the gate reports {in_gate}")
    return "replayed" if subject["stories"] else f"{subject['verdict']} without a failed run"


def check_saved_plan_matches_function(search: SearchCase) -> str:
    case = replace(load_case(search), pace=_load_pace(search))
    saved = load(json.dumps(_plan(case).as_dict()), "plan.json")
    from_function = single_run.run(case)
    from_file = single_run.run(replace(case, request=PlanRequest.from_fixed_plan(saved)))
    first, second = ((run.verdict, run.without, run.lowest) for run in (from_function, from_file))
    _assert_same_safety(from_function, from_file)
    search.expect(first == second, f"the function has the result {first}, but its saved plan has {second}")
    return from_function.verdict.value


def check_oracle_finds_nothing_in_passed_run(search: SearchCase) -> str:
    outcomes = []
    paced = replace(load_case(search), pace=_load_pace(search))
    for case in (paced, *_load_fault_cases(search, 2)):
        summary, seconds, lost = _run_with_oracle(case)
        details = (case.planned_faults, case.pace, summary.verdict, summary.reasons, summary.without, seconds)
        if summary.verdict is not Verdict.VOID:
            assert summary.verdict is Verdict.UNSAFE or not lost, details
            # A fault may exempt an outage, but the run must still report it.
            assert summary.has_failed or summary.without >= seconds - MEASUREMENT_ERROR, details
        if not case.planned_faults:
            assert summary.verdict is Verdict.UNSAFE or not seconds, details
            outcomes.append("lost rows" if lost else "lost quorum" if seconds else "no loss")
    return outcomes[0]


def check_go_implies_quorum(search: SearchCase) -> str:
    case = load_case(search)
    versions = [word for pair in case.spec.versions.options().items() for word in pair]
    lab = ["--backend", "sim", "--members", str(case.spec.members), "--spares", "1", *versions]
    check = ovnswap("check", *case.request.arguments, *lab)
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

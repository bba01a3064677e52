"""Evaluate ovnswap's findings and plan for one situation against the true state of the cluster."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from ci.searches.state import SearchCase
from harness.cluster.preflight import Check
from harness.errors import BadInput, NothingToDo
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.report.status import build_status_report
from tests.support.truth.conditions import ClusterProblem, evidence_sets, members, spares
from tests.support.truth.pasting import Pasted, capture_random_outputs, paste
from tests.support.truth.plan_executor import PlanResult, measure_damage, run_plan_commands
from tests.support.truth.situations import Situation, situation

MISSING_DATA_FINDINGS = frozenset({"leader-not-asked", "storage-not-asked"})
"""The IDs of findings that report missing information instead of a problem."""


@dataclass
class Evaluation:
    """The evaluated response of ovnswap to the pasted output of one situation.

    Attributes:
        unread: The error with which ovnswap rejected the input, if it did.
        named: The problems that a finding reports.
        missed: The problems that the input shows, but no finding reports.
        false: The findings that match no real problem.
    """

    situation: Situation
    pasted: Pasted
    known: KnownCluster | None = None
    input_error: str = ""
    is_input_incomplete: bool = False
    """Whether the input was rejected and does lack required output."""
    findings: tuple[Check, ...] = ()
    reported: list[ClusterProblem] = field(default_factory=list)
    missed: list[ClusterProblem] = field(default_factory=list)
    false: list[Check] = field(default_factory=list)
    request: PlanRequest | None = None
    plan: Plan | None = None
    verdict: str = ""
    """The plan's verdict: ``allowed``, ``refused``, ``refused without cause``, or ``none`` if no plan was built."""
    why: str = ""
    plan_result: PlanResult | None = None
    """The result of running the plan, or None if it was not run."""


def evaluate_situation(
    number: int, kind: str = "", *, plain: bool = False, run_plan: bool = True, search: SearchCase | None = None
) -> Evaluation:
    """Generate a situation and evaluate ovnswap's response. If ``run_plan`` is set, also run a plan that is allowed."""
    current = situation(number, kind, capture_random_outputs, search=search)
    pasted = paste(current, plain=plain)
    # Choose the request first, so that the choices of a state do not depend on whether ovnswap accepts the input.
    evaluation = Evaluation(current, pasted, request=choose_request(current))
    try:
        evaluation.known = read_cluster(pasted.texts, namespace=pasted.namespace)
    except BadInput as error:
        evaluation.input_error, evaluation.is_input_incomplete = str(error), is_input_incomplete(pasted)
        return evaluation
    view, files = evaluation.known.view, evaluation.known.files
    evaluation.findings = tuple(dict.fromkeys([*diagnose(view, files), *build_status_report(view, files).findings]))
    evaluate_findings(evaluation)
    evaluate_plan(evaluation)
    if evaluation.verdict == "allowed" and run_plan:
        evaluation.plan_result = _run_with_control(evaluation, number, kind)
    return evaluation


def _run_with_control(evaluation: Evaluation, number: int, kind: str) -> PlanResult:
    """Run the plan. Ignore damage to a database that is also damaged in a control run without the plan."""
    assert evaluation.plan is not None
    assert evaluation.known is not None
    current, started = evaluation.situation, evaluation.situation.lab.now()
    writes = any(problem.loses_writes for problem in current.wrong)
    dying = [word for problem in current.wrong if problem.condition == "full disk" for word in problem.keywords]
    plan_result = run_plan_commands(
        current.lab, evaluation.plan, evaluation.known.view, loses_writes=writes, dying=dying
    )
    if not plan_result.broken:
        return plan_result
    control = situation(number, kind, capture_random_outputs, search=current.draw.search).lab
    damage, _ = measure_damage(
        control, lambda: control.sleep(current.lab.now() - started), loses_writes=writes, dying=dying
    )
    databases = {item[:2] for item in damage}
    return replace(plan_result, broken=tuple(item for item in plan_result.broken if item[:2] not in databases))


def is_input_incomplete(pasted: Pasted) -> bool:
    """Return whether the input lacks the pod list or a database's status, or has objects broken by line wrapping."""
    if "wrapped" in pasted.form and any("apiVersion" in text.content for text in pasted.texts):
        return True
    return "pods" not in pasted.shows or not {"nb", "sb"} <= {word.partition(" ")[0] for word in pasted.shows}


def evaluate_findings(evaluation: Evaluation) -> None:
    current = evaluation.situation
    texts = [_text(check) for check in evaluation.findings if check.id not in MISSING_DATA_FINDINGS]
    asks_others = any(check.id == "leader-not-asked" for check in evaluation.findings)
    for problem in current.wrong:
        if any(_is_about(text, problem) for text in texts):
            evaluation.reported.append(problem)
        elif is_visible(problem, evaluation.pasted.shows) and not (
            asks_others and problem.shown_by in (evidence_sets("follower"), evidence_sets("leader"))
        ):
            evaluation.missed.append(problem)
    evaluation.false = [check for check in evaluation.findings if not is_justified(check, current.wrong, evaluation)]


def _text(check: Check) -> str:
    return f"{check.seen} {check.why} {check.todo}"


def _is_about(text: str, problem: ClusterProblem) -> bool:
    return not problem.keywords or any(word in text for word in problem.keywords)


def is_visible(problem: ClusterProblem, shows: frozenset[str]) -> bool:
    """Whether the pasted text shows the condition ``problem``."""
    available = {word.replace(" ", "-") for word in shows} | {word.partition(" ")[2] for word in shows if " " in word}
    return any(required <= available for required in problem.shown_by)


def is_justified(check: Check, problems: Iterable[ClusterProblem], evaluation: Evaluation) -> bool:
    """Return whether a finding or a refusal is justified by the cluster's real problems."""
    if check.id == "VERSION":
        return (
            evaluation.known is None
            or not evaluation.known.view.versions.kube_ovn
            or (check.verdict == "warn" and evaluation.known.view.versions.kube_ovn == "v1.16.4")
            or any("release" in w.condition for w in problems)
        )
    if check.id in MISSING_DATA_FINDINGS:
        return True
    if check.id == "not-understood" and _quotes_only_bare_errors(check, evaluation.pasted):
        return True
    return any(problem.has_broad_effects or _is_about(_text(check), problem) for problem in problems)


def _quotes_only_bare_errors(check: Check, pasted: Pasted) -> bool:
    """Return whether each line that ``check`` quotes is a real error that was pasted without its command.

    Such an error does not show which server was queried, so ovnswap cannot know whether the problem still exists.
    """
    quoted = [evidence.partition(": ")[2] for evidence in check.evidence]
    return bool(quoted) and all(any(line in error for error in pasted.bare_errors) for line in quoted)


def choose_request(current: Situation) -> PlanRequest:
    draw, member_names, free = current.draw, members(current.lab), spares(current.lab)
    verbs = ("remove", "remove", "replace", "replace", "add") if free else ("remove",)
    # After an interrupted change, the spare nodes depend on the order of the plan's steps.
    verb = draw.choose_by_position("verb", verbs) if current.own else draw.choice("verb", verbs)
    affected = [
        name for problem in current.wrong for name in problem.nodes if current.lab.view().node(name) is not None
    ]
    affected_members = [name for name in affected if name in member_names]
    targets_affected = draw.percent("affected node", 50, applies=bool(affected_members))
    node = draw.choose_by_position("requested node", affected_members if targets_affected else member_names)
    if current.own and draw.percent("go on", 50):
        node, free = current.own[0], [*current.own[1:], *free]
    return PlanRequest("guarded", verb, free[0] if verb == "add" else node, free[0] if verb == "replace" else "")


def evaluate_plan(evaluation: Evaluation) -> None:
    current, known, request = evaluation.situation, evaluation.known, evaluation.request
    assert known is not None
    assert request is not None
    member_names = members(current.lab)
    try:
        evaluation.plan = build_plan(request, known.view, (known.files or {}).get)
    except (NothingToDo, BadInput) as error:
        evaluation.verdict, evaluation.why = "none", str(error)
        return
    refusals = evaluation.plan.refusals
    if not refusals:
        evaluation.verdict = "allowed"
        return
    expected_checks = {"Q-ROLL", "Q-STRICT"} if len(member_names) < 4 else set()
    expected_checks |= (
        {"Q-PLAN"} if len(member_names) < 3 else set()
    )  # If the release is unknown, the plan may need extra restarts.
    reasons = [
        check for check in refusals if check.id in expected_checks or is_justified(check, current.wrong, evaluation)
    ]
    evaluation.verdict = "refused" if reasons else "refused without cause"
    evaluation.why = "; ".join(f"{check.id}: {check.seen}" for check in refusals)

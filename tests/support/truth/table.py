"""Run many situations, and count the reported, missed and false findings and the results of the plans."""

from collections import Counter
from collections.abc import Iterable
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from functools import partial

from tests.support.truth.answers import Evaluation, evaluate_situation


@dataclass(frozen=True)
class Result:
    """A summary of one situation's evaluation that can be sent between processes."""

    number: int
    kind: str
    form: str
    unread: str = ""
    asks: bool = False
    named: tuple[str, ...] = ()
    missed: tuple[str, ...] = ()
    false: tuple[str, ...] = ()
    plan: str = ""
    why: str = ""
    broken: tuple[str, ...] = ()
    stopped: str = ""
    error: str = ""


def result(number: int, kind: str = "", *, plain: bool = False, run_plan: bool = True) -> Result:
    """Run one situation and return its summary."""
    try:
        evaluation = evaluate_situation(number, kind, plain=plain, run_plan=run_plan)
    except Exception as error:  # Report the error as a result, so that the remaining situations still run.
        return Result(number, kind, "", error=f"{type(error).__name__}: {error}")
    return summarize(evaluation)


def summarize(evaluation: Evaluation) -> Result:
    plan_result = evaluation.plan_result
    plan, why = evaluation.verdict, evaluation.why
    leaves = {evaluation.plan.old.node} if evaluation.plan is not None and evaluation.plan.old is not None else set()
    against = [w.condition for w in evaluation.situation.wrong if w.blocks_changes and not set(w.nodes) <= leaves]
    if (
        plan == "allowed"
        and against
        and not (plan_result is not None and plan_result.stopped and plan_result.only_looked)
    ):
        why = f"allowed despite {', '.join(against)}"
        plan = "allowed wrongly"
    elif plan_result is not None and plan_result.broken:
        plan = "allowed wrongly"
    elif plan_result is not None and plan_result.stopped:
        plan = "allowed and stopped" if evaluation.situation.wrong else "allowed and stuck"
    return Result(
        number=evaluation.situation.number,
        kind=evaluation.situation.kind,
        form=evaluation.pasted.form,
        unread=evaluation.input_error,
        asks=evaluation.is_input_incomplete,
        named=tuple(problem.condition for problem in evaluation.reported),
        missed=tuple(problem.condition for problem in evaluation.missed),
        false=tuple(f"{check.id}: {check.seen}" for check in evaluation.false),
        plan=plan,
        why=why,
        broken=plan_result.broken if plan_result is not None else (),
        stopped=plan_result.stopped if plan_result is not None else "",
    )


def results(numbers: Iterable[int], jobs: int = 1, **options: bool | str) -> Iterable[Result]:
    """Yield the result of each situation, in the order of ``numbers``."""
    run = partial(result, **options)  # type: ignore[arg-type]
    if jobs == 1:
        yield from map(run, numbers)
        return
    with ProcessPoolExecutor(jobs) as pool:
        yield from pool.map(run, numbers, chunksize=8)


PLANS = (
    "refused",
    "none",
    "refused without cause",
    "allowed",
    "allowed and stopped",
    "allowed and stuck",
    "allowed wrongly",
)


COLUMNS = ("incomplete", "rejected", "reported", "missed", "false", *PLANS, "error")


@dataclass
class Table:
    """Result counts by kind of situation. ``mistakes`` has one line for each incorrect response."""

    of_kind: Counter[str] = field(default_factory=Counter)
    cells: Counter[tuple[str, str]] = field(default_factory=Counter)
    mistakes: list[str] = field(default_factory=list)

    def add(self, summary: Result) -> None:
        self.of_kind[summary.kind] += 1
        self.cells.update({(summary.kind, column): 1 for column in result_columns(summary)})
        if mistakes := describe_mistakes(summary):
            self.mistakes.append(mistakes)

    def count(self, *columns: str) -> int:
        """Return the sum of ``columns``, or the total number of situations if none are given."""
        return (
            sum(n for (_, column), n in self.cells.items() if column in columns)
            if columns
            else sum(self.of_kind.values())
        )

    def lines(self) -> list[str]:
        """Format the table as Markdown."""
        out = [f"| kind | situations | {' | '.join(COLUMNS)} |", "|---" * (len(COLUMNS) + 2) + "|"]
        for kind in sorted(self.of_kind):
            out.append(self._row(kind, self.of_kind[kind], [self.cells[kind, column] for column in COLUMNS]))
        total = [sum(self.cells[kind, column] for kind in self.of_kind) for column in COLUMNS]
        return [*out, self._row("**all**", sum(self.of_kind.values()), total)]

    @staticmethod
    def _row(name: str, count: int, cells: list[int]) -> str:
        return f"| {name} | {count} | {' | '.join(str(cell or '') for cell in cells)} |"


def result_columns(summary: Result) -> list[str]:
    """Return the columns in which a result is counted."""
    if summary.error:
        return ["error"]
    if summary.unread:
        return ["incomplete" if summary.asks else "rejected"]
    own = summary.kind if summary.kind in (*summary.named, *summary.missed) else ""
    columns = [summary.plan, *(["false"] if summary.false else [])]
    if own or summary.named or summary.missed:
        columns.append("reported" if (own in summary.named if own else summary.named) else "missed")
    return columns


def describe_mistakes(summary: Result) -> str:
    """Describe the mistakes in ovnswap's response, or return "" if there are none."""
    mistakes = [f"input rejected: {summary.unread}"] if summary.unread and not summary.asks else []
    mistakes += [f"error: {summary.error}"] if summary.error else []
    mistakes += [f"missed: {', '.join(summary.missed)}"] if summary.missed else []
    mistakes += [f"false: {'; '.join(summary.false)}"] if summary.false else []
    if summary.plan not in ("", "refused", "none", "allowed", "allowed and stopped"):
        mistakes.append(f"{summary.plan}: {summary.why} {'; '.join(summary.broken)} {summary.stopped}")
    return f"{summary.number} {summary.kind} ({summary.form}): {' | '.join(mistakes)}" if mistakes else ""

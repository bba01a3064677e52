"""Compare the real and simulated outcomes of a case with each other and with the expected replies."""

import random
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from itertools import chain

from fake_raft import by_version
from tests.support.conformance.backends.fake import FakeRaftBackend, SeededChoices, SyntheticNames
from tests.support.conformance.backends.protocol import Names
from tests.support.conformance.backends.real import RealRaftBackend
from tests.support.conformance.catalogue.case import ALL, FAMILIES, Case
from tests.support.conformance.interpreter import run_script
from tests.support.conformance.language import Outcome, View

MAX_DELAYS = (0.02, 0.1, 0.5, 1.5)
"""The maximum delays, in seconds, between two operations of a slow run."""

MIN_RUNS = 6
"""The minimum number of simulator runs to check, even for a deterministic case."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The mismatches of one case. An empty string means that there is none.

    ``fake`` and ``real`` compare each backend with the expected replies. ``agree`` compares the two backends.
    """

    case: str
    family: str
    fake: str
    real: str
    agree: str

    @property
    def passed(self) -> bool:
        return not (self.fake or self.real or self.agree)


def family_of(version: str) -> str:
    """Return the release family of an OVS version. Fail for a release that is between two families."""
    name = by_version(version).name
    assert name in FAMILIES, f"the catalogue has no expected replies for {version}"
    return name


def simulated_outcomes(case: Case, release: str, names: Names | None = None) -> Iterator[Outcome]:
    """Yield the outcome of the default run, then of seeded runs. Half of those use fixed network and disk delays."""
    server_names = names or SyntheticNames()
    yield run_script(FakeRaftBackend(server_names, release), case.script)
    for seed in range(case.max_runs - 1):
        yield run_script(
            FakeRaftBackend(server_names, release, SeededChoices(seed, fixed_latency=seed % 2 == 1)), case.script
        )


def slow_outcomes(case: Case, release: str, names: Names) -> Iterator[Outcome]:
    """Yield the outcomes of runs with random delays between operations, as on a busy machine."""
    for seed in range(case.max_runs):
        rng = random.Random(seed)
        backend = FakeRaftBackend(names, release, SeededChoices(seed, fixed_latency=seed % 2 == 1))
        max_delay = MAX_DELAYS[seed % len(MAX_DELAYS)]
        yield run_script(backend, case.script, lambda w=backend, c=rng, m=max_delay: w.run(c.uniform(0.0, m)))  # type: ignore[misc]


def find_unexpected_reply(case: Case, outcome: Outcome, family: str) -> str:
    """Describe the first reply that the case does not allow, or return an empty string."""
    for index, allowed in case.allowed(family).items():
        if outcome.replies[index] not in allowed:
            return f"{case.script[index]} replied {outcome.replies[index]!r}, not {' or '.join(map(repr, allowed))}"
    return ""


@cache
def check_simulator(case: Case, release: str) -> str:
    """Describe a reply that the simulator wrongly gives or never gives, or return an empty string.

    Run the case until every allowed reply has occurred, at least ``MIN_RUNS`` and at most ``case.max_runs`` times.
    """
    family = family_of(release)
    missing = {(index, reply) for index, replies in case.allowed(family).items() for reply in replies}
    for count, outcome in enumerate(simulated_outcomes(case, release), start=1):
        mismatch = find_unexpected_reply(case, outcome, family)
        if mismatch:
            return mismatch
        missing -= {(index, reply) for index, reply in missing if outcome.replies[index] == reply}
        if count >= MIN_RUNS and not missing:
            return ""
    return "; ".join(f"{case.script[index]} never replied {reply!r}" for index, reply in sorted(missing))


def comparable(case: Case, outcome: Outcome) -> tuple[object, ...]:
    """Return the parts of an outcome that must be equal on both backends."""
    replies = tuple("" if index in case.ignored_indexes else reply for index, reply in enumerate(outcome.replies))
    return (replies, tuple((name, comparable_view(case, view)) for name, view in outcome.servers))


def comparable_view(case: Case, view: View) -> View:
    """Return the part of a server's final state that the case compares."""
    if case.end == ALL:
        return view
    configuration = tuple(member.partition(" ")[0] for member in view.members)
    return View(view.process, members=configuration, rows=view.rows)


def find_difference(case: Case, real: Outcome, release: str, names: Names) -> str:
    """Return an empty string if any simulator run matches the real outcome, including the slow runs.

    Otherwise, describe how the real outcome differs from the default run.
    """
    expected = comparable(case, real)
    default_outcome: Outcome | None = None
    for outcome in chain(simulated_outcomes(case, release, names), slow_outcomes(case, release, names)):
        default_outcome = default_outcome or outcome
        if comparable(case, outcome) == expected:
            return ""
    assert default_outcome is not None
    lines = [
        f"{operation}: real {real_value!r}, fake {fake_value!r}"
        for index, (operation, real_value, fake_value) in enumerate(
            zip(case.script, real.replies, default_outcome.replies, strict=True)
        )
        if real_value != fake_value and index not in case.ignored_indexes
    ]
    views = {name: comparable_view(case, view) for name, view in default_outcome.servers}
    real_value = {name: comparable_view(case, view) for name, view in real.servers}
    lines += [
        f"{name}: real {view}, fake {views.get(name)}" for name, view in real_value.items() if views.get(name) != view
    ]
    return f"not among {case.max_runs} runs of the simulator; the default run differs in: " + "; ".join(lines)


def compare(case: Case, backend: RealRaftBackend, version: str) -> Verdict:
    """Run a case on real servers and compare the outcome with the expected replies and the simulator."""
    outcome = run_script(backend, case.script)
    real = find_unexpected_reply(case, outcome, family_of(version))
    return Verdict(
        case.name,
        family_of(version),
        check_simulator(case, version),
        real,
        find_difference(case, outcome, version, backend),
    )

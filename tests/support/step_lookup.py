"""Helpers that find steps by title, so that tests do not depend on step numbers, which change with the plan."""

import json
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache

from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.procedures.steps import from_dict
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.lab_setup import open_lab
from tests.support.cli import ovnswap


def number(titles: Sequence[str], title_part: str) -> int:
    """Return the number of the first step whose title contains ``title_part``.

    The prefix "last " selects the last match.
    """
    matches = [at for at, title in enumerate(titles, 1) if title_part.removeprefix("last ") in title]
    assert matches, f"no step {title_part!r} among {titles}"
    return matches[-1 if title_part.startswith("last ") else 0]


def _numbered(titles: Sequence[str], fault: str) -> str:
    title_part, _, rest = fault.partition(":")
    return f"{number(titles, title_part)}:{rest}"


def with_fault(case: Case, fault: str) -> Case:
    """Return ``case`` with a fault whose step is given by title, such as ``from nb:before:crash@NODE``."""
    with closing(open_lab(case)) as lab:
        titles = [step.title for step in build_plan(case.request, lab.view(), lab.files).steps]
    return replace(case, planned_faults=(PlannedFault.parse(_numbered(titles, fault)),))


@cache
def titles_of(*command: str) -> list[str]:
    """Return the step titles of ``ovnswap plan COMMAND``."""
    return [from_dict(step).title for step in json.loads(ovnswap("plan", *command, "-o", "json").stdout)["steps"]]


def at(fault: str, *command: str) -> tuple[str, str]:
    """Return the ``--at`` option of ``ovnswap rehearse COMMAND`` for a fault whose step is given by title."""
    return "--at", _numbered(titles_of(*command), fault)


def build_plan_of(case: Case) -> Plan:
    """Return the plan that ``case`` runs in its first attempt."""
    with closing(open_lab(replace(case, planned_faults=()))) as lab:
        return build_plan(case.request, lab.view(), lab.files)

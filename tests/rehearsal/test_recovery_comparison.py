"""Compare the documented recovery with the guarded one, and check the table on the evidence page.

Regenerate the table with ``OVN_REWRITE=1 pytest tests/rehearsal/test_recovery_comparison.py``.
"""

import re

import pytest

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import NothingToDo
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from tests.support.cli import error_of, ovnswap
from tests.support.golden import REWRITE
from tests.support.messages import mentions
from tests.support.paths import ROOT

EVIDENCE = ROOT / "docs" / "explanation" / "evidence.md"
SECONDS_PER_STEP = 15.0
"""Cluster seconds between steps. The documented procedure has no waits of its own."""

ROWS = (
    ("wipe", "v1.13.15", "Two of three disks are empty"),
    ("wipe", "v1.16.2", "Two of three disks are empty"),
    ("nb-damaged", "v1.13.15", "Two of three nb files are damaged, and sb is healthy"),
)


def rehearse_recovery(procedure: str, fault: str, release: str) -> str:
    """Rehearse a recovery and return its verdict with the first violated invariant."""
    begin = tuple((fault, f"kube-ovn-control-plane{number}") for number in (2, 3))
    spec = ClusterSpec(members=3, begin=begin, versions=Versions((1, 20), release, "3.1"))
    summary = single_run.run(Case(PlanRequest(procedure, "recover", ""), spec, pace=SECONDS_PER_STEP))
    broken = "".join(f" ({reason.partition(':')[0]})" for reason in summary.reasons[:1])
    return f"{summary.verdict.value}{broken}"


def test_documented_recovery_has_nothing_to_do_on_healthy_cluster() -> None:
    assert mentions(error_of(ovnswap("plan", "recover", "--procedure", "documented"), NothingToDo).seen, "nb", "sb")


@pytest.mark.slow
def test_evidence_table_matches_rehearsed_recoveries() -> None:
    lines = ["| Damage | Kube-OVN | Documented recovery | `ovnswap apply recover` |\n", "|---|---|---|---|\n"]
    for fault, release, description in ROWS:
        ends = " | ".join(rehearse_recovery(procedure, fault, release) for procedure in ("documented", "guarded"))
        lines.append(f"| {description} (`{fault}`) | {release} | {ends} |\n")
    text = EVIDENCE.read_text(encoding="utf-8")
    pattern = re.compile(r"(?<=<!-- recoveries -->\n).*?(?=<!-- end -->)", re.DOTALL)
    expected = pattern.sub(lambda _: "".join(lines), text)
    if REWRITE:
        EVIDENCE.write_text(expected, encoding="utf-8")
    assert "<!-- recoveries -->" in text
    assert REWRITE or expected == text

"""Follow the advice of ``ovnswap status`` through outages on the newest release of each maintained Kube-OVN branch."""

import pytest

from ci.pinned import V1_15_39, V1_16_24, V1_17_6
from harness.cluster.faults import FaultKind
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.verdict import Verdict
from tests.support.truth.advice import ALL_FAULTS, run_state
from tests.support.truth.faults import inject

pytestmark = pytest.mark.slow

VERSIONS = {versions.kube_ovn: versions for versions in (V1_15_39, V1_16_24, V1_17_6)}
FIRST, SECOND, THIRD = ClusterSpec(versions=V1_17_6).node_names()
OUTAGES = (
    "3+1@{} damaged:1=nb-damaged,90",
    "3+1@{} two-damaged:1=nb-truncated,sb-truncated,300",
    "3+1@{} two-damaged:2=nb-damaged,sb-damaged,300",
    "3+1@{} two-damaged:1=nb-truncated,nb-truncated,300",
    "3+1@{} all-zero-tails:1=300",
    "3+1@{} all-sb-damaged:1=90",
    "3+1@{} empty-address:1=300",
    "2+1@{} truncated:1=nb-truncated,300",
    "1+1@{} truncated:1=nb-truncated,300",
    "1+1@{} readdressed:1=90",
    "1+1@{} standalone-file:1=90",
)


def assert_advice_succeeds(state: str, *, is_pasted: bool = False) -> int:
    """Assert that the advice fixes ``state`` without losing rows or members, and return the number of rounds."""
    outcome = run_state(1, state, use_pasted_input=is_pasted)
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])
    assert not outcome.remaining_problems
    return outcome.rounds


@pytest.mark.sampled("outages on current releases", 8)
@pytest.mark.parametrize("source", ["live", "pasted"])
@pytest.mark.parametrize("release", VERSIONS)
@pytest.mark.parametrize("state", OUTAGES)
def test_advice_ends_outage(state: str, release: str, source: str) -> None:
    assert_advice_succeeds(state.format(release), is_pasted=source == "pasted")


@pytest.mark.core
def test_advice_ends_outage_if_each_database_is_damaged_on_another_node() -> None:
    assert assert_advice_succeeds("3+1@v1.17.6 two-damaged:1=nb-truncated,sb-damaged,300")


@pytest.mark.sampled("rejected zero tails", 3)
@pytest.mark.parametrize(
    ("state", "source"), [("3+1@v1.16.18", "pasted"), ("3+1@v1.17.1", "live"), ("1+1@v1.16.20", "live")]
)
def test_advice_keeps_all_rows_if_release_rejects_files_that_end_in_zeros(state: str, source: str) -> None:
    assert assert_advice_succeeds(f"{state} all-zero-tails:1=300", is_pasted=source == "pasted")


@pytest.mark.sampled("three damaged files", 2)
@pytest.mark.parametrize("sb_node", [FIRST, THIRD], ids=["other node", "source of nb"])
def test_advice_ends_outage_if_nb_is_lost_and_one_sb_file_is_unreadable(sb_node: str, monkeypatch) -> None:
    def damage_files(environment, _node, _rng) -> str:
        inject(environment, FaultKind.NB_DAMAGED, FIRST, SECOND)
        inject(environment, FaultKind.SB_DAMAGED, sb_node)
        inject(environment, FaultKind.CRASH, FIRST, SECOND, THIRD)
        return "three files are unreadable"

    monkeypatch.setitem(ALL_FAULTS, "three-files", damage_files)
    assert assert_advice_succeeds("3+1@v1.17.6 three-files:1=300")


def test_advice_converts_new_standalone_databases_of_only_member() -> None:
    assert assert_advice_succeeds("1+1@v1.17.6 wiped:1=90")


@pytest.mark.sampled("recoveries on current releases", 6)
@pytest.mark.parametrize("release", VERSIONS)
@pytest.mark.parametrize("fault", ["wipe", "node-loss", "nb-deleted", "sb-deleted"])
def test_recovery_completes_after_two_members_fail(fault: str, release: str) -> None:
    spec = ClusterSpec(begin=((fault, SECOND), (fault, THIRD)), versions=VERSIONS[release])
    request = PlanRequest("guarded", "recover", "", gone=(SECOND, THIRD) if fault == "node-loss" else ())
    summary = single_run.run(Case(request, spec))
    assert summary.verdict is Verdict.DONE, summary.reasons


@pytest.mark.parametrize("versions", [V1_16_24, V1_17_6], ids=lambda versions: versions.kube_ovn)
def test_repair_replaces_unreadable_file(versions) -> None:
    spec = ClusterSpec(begin=(("nb-damaged", SECOND),), versions=versions)
    summary = single_run.run(Case(PlanRequest("guarded", "repair", SECOND), spec))
    assert summary.verdict is Verdict.DONE, summary.reasons

"""The gate plays pages with faults, as it plays scripts."""

import json
import shlex

import pytest
from support_cli import ROOT, ovnswap
from support_lab import needs_kubectl
from test_gate_programs import RECOVERY, in_a_sandbox
from test_runbook import seed

from harness.cluster.spec import TODAY, ClusterSpec
from harness.lab_api import scripts
from harness.rehearsal.case import PlannedFault

PAGES = ROOT / "tests" / "runbooks" / "operators"
FEW = ("--runs", "1", "--jobs", "1", "--replays", "0", "--kube-ovn", "v1.13.15", "--kubernetes", "1.20", "--ovs", "3.1")


def gated(page, *options):
    (found,) = json.loads(ovnswap("gate", str(page), *FEW, "-o", "json", *options).stdout)["subjects"]
    return found


def hurt(fault, page=PAGES / "replace.zh.md", way=scripts.PLAYED):
    home = scripts.home_of(page, ClusterSpec(spares=1, versions=TODAY))
    return scripts.run(page, home, [PlannedFault.parse(fault)], way=way)


def test_a_right_page_is_played_with_a_fault_and_its_steps_go_on():
    found = gated(PAGES / "replace.zh.md")
    assert (found["verdict"], found["verb"], found["notRun"]) == ("passed", "replace", None)
    assert found["way"].startswith("played in 2 of ")
    assert {stage["name"]: stage["tried"] for stage in found["stages"]}.items() >= {"faults": 2, "pairs": 1}.items()


def test_the_story_of_a_play_tells_why_a_release_loses_the_majority():
    """Kube-OVN v1.15.9 does not bear a kick before NODE_IPS is changed."""
    told = ovnswap("rehearse", str(PAGES / "replace.zh.md"), "--as-is", "--calm", "--kube-ovn", "v1.15.9").stdout
    assert "the leader checker ends its pod: nb: 2 servers, 3 in NODE_IPS" in told


def test_a_play_shows_what_comes_behind_a_line_at_which_the_steps_end():
    """The page kicks in sb by the id of nb, and its reader types on."""
    (story,) = gated(PAGES / "shrink.zh.md")["stories"]
    assert story["what"].endswith("does not answer")
    assert story["replay"].startswith(f"ovnswap rehearse {PAGES / 'shrink.zh.md'} --as-is")


def test_a_procedure_among_others_is_played_on_its_own_cluster(tmp_path):
    (page := tmp_path / "page.md").write_bytes(seed("replace-ovn-central-node.en.md"))
    assert gated(page, "--verb", "add")["way"].startswith("played in 2 of ")
    story = gated(page, "--verb", "remove")["stories"][0]
    again = ovnswap(*shlex.split(story["replay"])[1:])
    assert (again.exit_code, "loses its majority" in again.stdout, "how:     played" in again.stdout) == (1, True, True)


def test_a_page_that_is_an_example_for_another_size_says_that_it_is_not_played():
    found = gated(PAGES.parent / "steps.md", "--members", "5")
    assert (found["way"], found["notRun"]) == (None, "its names are an example's on this cluster")


@pytest.mark.parametrize(
    ("fault", "way"),
    [
        ("5:before:nb-only@sh-m1", scripts.PLAYED),
        ("6:before:node-loss@sh-m2", scripts.PLAYED),
        pytest.param("6:before:node-loss@sh-m2", scripts.SANDBOX, marks=[in_a_sandbox, needs_kubectl]),
    ],
)
def test_after_a_fault_the_reader_stops_at_a_command_that_fails(fault, way):
    """With the lost node the reader stops between the two kicks: the server that is left over is no harm."""
    ran = hurt(fault, way=way)
    assert (ran.code, ran.faults) == (1, ())
    assert not any("label" in one.typed for one in ran.changes)


def test_a_page_that_hides_its_failures_does_harm_with_a_fault(tmp_path):
    lines = (PAGES / "replace.zh.md").read_text().splitlines()
    hidden = (f"{line} || true" if line.startswith(("kubectl", "POD=")) else line for line in lines)
    (page := tmp_path / "page.md").write_text("\n".join(hidden))
    assert hurt("6:before:node-loss@sh-m2", page).harm


@pytest.fixture
def recovery(tmp_path):
    (page := tmp_path / "lost.md").write_text(RECOVERY)
    return page


def test_a_full_disk_does_not_cost_the_copy_that_a_recovery_has_put_in_place(recovery):
    fault = PlannedFault.parse("2:after:disk-full@kube-ovn-control-plane")
    assert scripts.run(recovery, ClusterSpec(), [fault], way=scripts.PLAYED).faults == ()


def test_nobody_writes_to_the_cluster_that_a_recovery_is_for(recovery):
    """Else the copy of a follower may lack the last write."""
    ran = scripts.run(recovery, ClusterSpec(), seed=1, moved=True, way=scripts.PLAYED)
    writes = ran.judged.history.writes
    assert ran.faults == ()
    assert writes
    assert max(one.invoked for one in writes) < ran.changes[0].at - 10

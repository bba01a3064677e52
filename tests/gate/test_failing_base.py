"""Gate pull requests with ``gate --base`` on a base that already fails. Most tests select one fault type."""

import re
import shlex
from dataclasses import replace

import pytest

from harness.gate.baselines.approvals import PullRequestApproval, add_expired_approvals
from harness.gate.result import FAILED, group_failures
from harness.gate.settings import CaseSelection, GateSettings, PullRequest, Shard
from harness.gate.stage_runner import build_empty_result
from harness.gate.subject import Subject
from harness.invariants import Violation
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.verdict import Verdict
from tests.support.cli import ovnswap
from tests.support.gate import succeed
from tests.support.pull_requests import create_repository

pytestmark = [pytest.mark.slow, pytest.mark.needs_system]

RELEASES = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--members", "3")
NODE_LOSS = ("--faults", "node-loss")
FEW_RUNS = (*NODE_LOSS, "--runs", "3")
"""These runs include the first faults of the list, which reveal a missing health check."""
ONE_RUN = ("--faults", "stop", "--runs", "1")
CHECK = 'ovnswap check stop "$node" --backend kube\n'
DELETE = 'kubectl -n kube-system delete pod -l app=ovn-central --field-selector "spec.nodeName=$node"\n'
CORRECT = f"""#!/bin/bash
set -euo pipefail
. "$(dirname "$0")/timing.env"
node=kube-ovn-control-plane3
{CHECK}{DELETE}sleep "$PAUSE"
"""
UNCHECKED = CORRECT.replace(CHECK, "")
"""This script fails only if another member is down."""
PAUSE_ROLLOUT = "kubectl -n kube-system rollout pause deployment/ovn-central\n"
LEFT_PAUSED = CORRECT + PAUSE_ROLLOUT
"""This script fails without a fault."""
ANNOTATE = "kubectl annotate node kube-ovn-control-plane2 maintenance=yes\n"
DELETE_ALL = "kubectl -n kube-system delete pod -l app=ovn-central\n"
WIPE = f"""#!/bin/bash
for node in kube-ovn-control-plane kube-ovn-control-plane2 kube-ovn-control-plane3; do
  ssh "$node" 'sudo rm -f /etc/origin/ovn/ovn*'
done
{DELETE_ALL}"""
DOCUMENTED = """from dataclasses import replace

from harness.procedures import documented

from .rules import SKIPPED


def remove(view, name):
    plan = documented.remove(view, name)
    return replace(plan, steps=tuple(step for step in plan.steps if SKIPPED not in step.title))
"""
RULES = 'SKIPPED = "nothing"\n'
SCRIPT = "runbooks/restart.sh"


def create_base(tmp_path, script, files=None):
    return create_repository(
        tmp_path, {SCRIPT: script, "runbooks/timing.env": "PAUSE=60\n", **(files or {})}, *RELEASES
    )


def gate(repository, code, *options):
    process = repository.run_gate(*options)
    assert process.returncode == code, process.stdout + process.stderr
    repository.output = process.stdout
    return repository.read_results()[0]


def approve(repository):
    (digest,) = re.findall(r"(?m)^ *([0-9a-f]{16})$", repository.output)
    (repository.project / "gate-approvals.txt").write_text(f"{digest} Ticket 12\n")


def read_visible_summary(repository):
    return re.sub(r"(?s)<details>.*?</details>", "", (repository.root.parent / "summary.md").read_text())


@pytest.mark.parametrize("base", [UNCHECKED, LEFT_PAUSED], ids=["with-fault", "without-fault"])
def test_failure_is_inherited_although_change_numbers_shift(base, tmp_path):
    repository = create_base(tmp_path, base)
    repository.edit(SCRIPT, "node=", f"{ANNOTATE}node=")
    result = gate(repository, 0, *NODE_LOSS)
    assert result["coverage"]["cellsTried"] == result["coverage"]["cells"] > 0
    replay = f"ovnswap replay {result['pullRequest']['inherited'][0]['id']}"
    assert replay in repository.output
    assert replay in read_visible_summary(repository).partition("[!WARNING]")[2]


@pytest.mark.essential
def test_inherited_fault_free_failure_does_not_hide_bug_that_needs_fault(tmp_path):
    repository = create_base(tmp_path, LEFT_PAUSED)
    repository.edit(SCRIPT, CHECK, "")
    result = gate(repository, 1, *FEW_RUNS)
    assert result["pullRequest"]["inherited"]
    assert (result["stories"][0]["verdict"], result["stories"][0]["stages"]) == ("unsafe", ["faults"])


def test_report_blames_new_bug_instead_of_worse_inherited_one(tmp_path):
    repository = create_base(tmp_path, f"#!/bin/bash\n{DELETE_ALL}sleep 90\n")
    repository.edit(SCRIPT, "sleep 90\n", "sleep 90\nkubectl -n kube-system rollout pause deployment/ovn-central\n")
    failure = gate(repository, 1, *ONE_RUN)["stories"][0]
    assert (failure["line"], failure["what"][:3]) == (4, "P13")


@pytest.mark.parametrize(("added", "code"), [("# Reviewed.\n", 0), ("kubectl cordon kube-ovn-control-plane\n", 1)])
def test_code_after_inherited_exit_does_not_pass_untested(added, code, tmp_path):
    repository = create_base(tmp_path, f"{CORRECT}false\necho finished\n")
    repository.edit(SCRIPT, "echo finished", f"{added}echo finished")
    gate(repository, code, *ONE_RUN)


@pytest.mark.essential
def test_lost_write_is_neither_inherited_nor_approved(tmp_path):
    repository = create_base(tmp_path, WIPE)
    repository.edit(SCRIPT, "for node", "# Reviewed.\nfor node")
    result = gate(repository, 1, *ONE_RUN)["pullRequest"]
    assert (result["inherited"], result["approvalDigest"]) == ([], None)


LIBRARY = """reset_member() {
  ssh "$1" 'sudo rm -f /etc/origin/ovn/ovn*'
}
kick() { kubectl ko "$1" kick "$2"; }
"""
SOURCE = '. "$(dirname "$0")/lib.sh"\n'
RESET = '[ -z "${RESET:-}" ] || reset_member "$node"\n'


@pytest.mark.parametrize(
    ("old", "new", "untested"),
    [
        (RESET, f"{ANNOTATE}{RESET}", []),
        (RESET, f'{RESET}[ -z "${{ALL:-}}" ] || reset_member kube-ovn-control-plane\n', [f"{SCRIPT}:10"]),
        (RESET, f'{RESET}[ -z "${{ID:-}}" ] || kick nb "$ID"\n', ["runbooks/lib.sh:4", f"{SCRIPT}:10"]),
        (DELETE, f'{ANNOTATE}[ -z "${{NOW:-}}" ] || {DELETE}', [f"{SCRIPT}:7"]),
    ],
    ids=["harmless", "second-call", "call-of-unused-function", "command-no-longer-runs"],
)
def test_unreached_branch_is_inherited_but_new_one_is_not(old, new, untested, tmp_path):
    repository = create_base(tmp_path, CORRECT + SOURCE + RESET, {"runbooks/lib.sh": LIBRARY})
    repository.edit(SCRIPT, old, new)
    process = repository.run_gate(*ONE_RUN)
    result = repository.read_results()[0]["pullRequest"]
    assert (process.returncode != 0, [text.split()[0] for text in result["untested"]]) == (bool(untested), untested)
    assert "runbooks/lib.sh:2 did not run" in read_visible_summary(repository).partition("[!WARNING]")[2]


@pytest.mark.parametrize(("added", "code"), [("# Reviewed.\n", 0), (PAUSE_ROLLOUT, 7)], ids=["comment", "hidden-bug"])
def test_command_that_is_not_simulated_does_not_hide_later_edit(added, code, tmp_path):
    repository = create_base(tmp_path, f"{CORRECT}kubectl ko reload || true\necho finished\n")
    repository.edit(SCRIPT, "echo finished", f"{added}echo finished")
    assert bool(gate(repository, code, *ONE_RUN)["pullRequest"]["approvalDigest"]) == bool(code)


@pytest.mark.essential
def test_imperfect_script_is_imported_with_one_approval(tmp_path):
    repository = create_base(tmp_path, CORRECT, {"runbooks/lib.sh": LIBRARY})
    script = UNCHECKED.replace("control-plane3", "control-plane2") + SOURCE + RESET
    (repository.project / "runbooks/new.sh").write_text(script)
    repository.commit()
    options = (*NODE_LOSS, "--max-stall", "3")
    gate(repository, 1, *options)
    listed = read_visible_summary(repository).partition("an approval would accept:")[2]
    for problem in ("even without a fault", "such as with node-loss", "runbooks/lib.sh:2 did not run"):
        assert problem in listed
    approve(repository)
    result = gate(repository, 0, *options)["pullRequest"]
    assert (len(result["approved"]), len(result["approvedUntested"])) == (2, 2)


def test_approval_accepts_failures_of_all_shards_until_read_file_is_edited(tmp_path):
    (timing := tmp_path / "timing.env").write_text("PAUSE=60\n")
    (path := tmp_path / "restart.sh").write_text(UNCHECKED)
    subject = Subject(path.name, "remove", file=str(path), data=path.read_bytes())

    def fail_in_shard(number, verdict, approvals):
        pull_request = PullRequest(approvals)
        settings = GateSettings(pull_request=pull_request, selection=CaseSelection(shard=Shard(number, 2)))
        case = Case(PlanRequest("guarded", "remove", "old"), seed=number)
        run = replace(succeed(case), verdict=verdict, problems=(Violation(f"P{number}", "details"),))
        failures = group_failures([("schedules", subject.select_clusters()[0], run)])
        result = replace(build_empty_result(subject, settings, 0), failures=failures)
        approval = PullRequestApproval(subject, replace(subject, data=CORRECT.encode()), settings)
        return add_expired_approvals([approval.apply(result)], pull_request)[0]

    approvals = {fail_in_shard(1, Verdict.UNSAFE, {}).approval_digest: "Ticket 12"}
    for number, verdict in ((1, Verdict.UNSAFE), (2, Verdict.STUCK)):
        result = fail_in_shard(number, verdict, approvals)
        assert (len(result.approved_failures), result.failures) == (1, ())
    timing.write_text("PAUSE=50\n")
    result = fail_in_shard(1, Verdict.UNSAFE, approvals)
    assert (result.verdict, result.expired_approvals) == (FAILED, ("Ticket 12",))


def test_failure_that_changed_arguments_cause_is_not_inherited(tmp_path):
    config = f'[procedures."{SCRIPT}"]\narguments = ["kube-ovn-monitor"]\n'
    script = CORRECT + 'kubectl -n kube-system delete pod -l "app=$1"\n'
    repository = create_base(tmp_path, script, {"ovnswap.toml": config})
    repository.edit("ovnswap.toml", "kube-ovn-monitor", "ovn-central")
    assert gate(repository, 1, *ONE_RUN, *RELEASES)["pullRequest"]["approvalDigest"]


@pytest.mark.parametrize(("pause", "code"), [("50", 0), ("0", 1)])
def test_lower_fault_tolerance_is_difference(pause, code, tmp_path):
    repository = create_base(
        tmp_path, f"{CORRECT}node=kube-ovn-control-plane4\n{DELETE}".replace("delete", "delete --wait=false")
    )
    repository.edit("runbooks/timing.env", "60", pause)
    result = gate(repository, code, *ONE_RUN, "--members", "5")
    assert (result["stories"], len(result["against"]["worse"])) == ([], code)


@pytest.mark.parametrize(
    ("module", "skipped", "code"),
    [(".rules", "no step", 0), (".rules", "ovs-ovn", 1), ("runbooks.rules", "ovs-ovn", 1)],
    ids=["harmless", "harmful", "absolute-import"],
)
def test_unsafe_python_procedure_does_not_hide_wrong_final_state(module, skipped, code, tmp_path):
    files = {"runbooks/shrink.py": DOCUMENTED.replace(".rules", module), "runbooks/rules.py": RULES}
    repository = create_repository(tmp_path, files, *RELEASES)
    repository.edit("runbooks/rules.py", "nothing", skipped)
    result = gate(repository, code, "--faults", "crash", "--runs", "4")
    failures = result["stories"] if code else result["pullRequest"]["inherited"]
    assert failures[0]["verdict"] == "unsafe"


def test_summary_starts_with_failure_line_fix_and_working_replay(tmp_path, monkeypatch):
    repository = create_base(tmp_path, CORRECT, {"runbooks/first.sh": CORRECT})
    repository.edit("runbooks/first.sh", "node=", "# Reviewed.\nnode=")
    repository.edit(SCRIPT, CHECK, "")
    gate(repository, 1, *FEW_RUNS)
    failure = repository.read_results()[1]["stories"][0]
    lead = read_visible_summary(repository).partition("first.sh")[0]
    assert lead.partition("### ")[2].startswith(f"{SCRIPT}: failed")
    assert f"{SCRIPT}:5" in lead
    assert failure["explanation"]["fix"] in lead
    assert not re.search(r"\bDB\b|\b0 s", lead)
    monkeypatch.chdir(repository.project)
    assert ovnswap(*shlex.split(re.search(r"```sh\novnswap (.*)", lead)[1])).exit_code == 1


def test_cases_depend_on_neither_base_nor_workers_nor_timeout(tmp_path):
    repository = create_base(tmp_path, CORRECT)
    repository.edit(SCRIPT, "node=", f"{ANNOTATE}node=")
    first = gate(repository, 0, "--faults", "crash")
    repository.git("update-ref", "refs/remotes/origin/main", "HEAD")
    repository.edit(SCRIPT, "node=", "# Reviewed.\nnode=")
    second = gate(repository, 0, "--faults", "crash", "--jobs", "2", "--time-budget", "1h")
    assert first["pullRequest"]["casesDigest"] == second["pullRequest"]["casesDigest"]


def test_scheduled_search_fails_for_unchanged_procedure(tmp_path):
    repository = create_base(tmp_path, LEFT_PAUSED)
    short = "--runs 1 --jobs 1 --replays 0"
    process = repository.run_workflow(job_name="search", options=short)
    verdicts = {result["subject"]: result["verdict"] for result in repository.read_results()}
    assert (process.returncode, verdicts[SCRIPT], verdicts["runbooks.ours:remove"]) == (1, "failed", "passed")

"""``ovnswap replay`` repeats a failed run from the state directory, or from a report on another machine."""

import json
import re
import shutil
import socket
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.cli import replay_records
from harness.cluster.spec import ClusterSpec
from harness.procedures import steps
from harness.procedures.plan import Plan, Target
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.replay import compute_run_id
from harness.tape import Edit
from tests.support.cli import OLD_NODE, TEXT, error_message, ovnswap
from tests.support.paths import ROOT

SAME_TRACE = "the trace is the same"
GATE = ("--runs", "1", "--replays", "0", "--jobs", "1", "--report", "out")
REHEARSE = ("--runs", "4", "--faults", "crash", "--jobs", "1", "--report", "out")
FUNCTION = """\
import dataclasses
from harness.procedures import guarded, steps

def remove(view, name):
    plan = guarded.remove(view, name)
    kicks = [step for step in plan.steps if isinstance(step, steps.Remove)]
    return dataclasses.replace(plan, steps=tuple(step for step in plan.steps if step not in kicks[1:]))
"""
SCRIPT = """\
#!/bin/bash
notify "$1"
kubectl -n kube-system scale deployment ovn-central --replicas="$1"
"""


@pytest.fixture(autouse=True)
def _enter_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(sys, "path", list(sys.path))
    yield
    sys.modules.pop("no_kicks", None)


@pytest.fixture
def change_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """Return a function that keeps only the report, as ``download``, in a new directory with an empty state."""

    def change() -> None:
        shutil.copytree("out", tmp_path / "laptop" / "download")
        monkeypatch.chdir(tmp_path / "laptop")
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "other-state"))
        shutil.rmtree(tmp_path / "project")
        sys.modules.pop("no_kicks", None)

    return change


def read_gate_failure() -> dict[str, Any]:
    failures: list[dict[str, Any]] = json.loads(Path("out/gate.json").read_text())["subjects"][0]["stories"]
    assert failures, Path("out/gate.txt").read_text()
    return failures[0]


def assert_same_trace(failure: dict[str, Any], *options: str) -> None:
    result = ovnswap("replay", failure["id"], "--report", "download", "-o", "json", *options)
    assert (result.exit_code, SAME_TRACE in result.stderr) == (1, True), result.output
    assert json.loads(result.stdout)["digest"] == failure["digest"]


def store_run(**changes: Any) -> str:
    """Store a run in the state directory and in ``out``, and return its ID."""
    request = PlanRequest("guarded", "remove", OLD_NODE)
    run = single_run.run(replace(Case(request, ClusterSpec(spares=1)), **changes))
    Path("out").mkdir(exist_ok=True)
    replay_records.save_records([(run, ReplayArguments(request.subject))], Path("out"))
    return compute_run_id(run)


def edit_record(edit: Callable[[dict[str, Any]], object]) -> None:
    data = json.loads(Path("out/replays.json").read_text())
    edit(data["runs"][0])
    Path("out/replays.json").write_text(json.dumps(data))


@pytest.mark.slow
def test_rehearsal_replays_from_copied_report_without_cluster_files(change_machine: Callable[[], None]) -> None:
    files = [shutil.copy(name, ".") for name in TEXT[1::2]]
    rehearsal = ovnswap("rehearse", "remove", OLD_NODE, "--procedure", "documented", *files, *REHEARSE, "-o", "json")
    failure = json.loads(rehearsal.stdout)["failing"][0]
    for name in ("report.txt", "report.html"):
        assert f"ovnswap replay {failure['id']}" in Path("out", name).read_text()
    assert SAME_TRACE in ovnswap("replay").stderr
    change_machine()
    assert "not found" in error_message(ovnswap("replay", failure["id"]))
    assert_same_trace(failure)
    for run_id in set(re.findall(r"ovnswap replay (\w+)", Path("download/report.html").read_text())):
        assert SAME_TRACE in ovnswap("replay", run_id, "--report", "download").stderr


@pytest.mark.slow
def test_gated_function_replays_only_with_code_that_user_names(change_machine: Callable[[], None]) -> None:
    Path("no_kicks.py").write_text(FUNCTION)
    gate = ovnswap("gate", "no_kicks:remove", "--members", "3", *GATE, "-o", "github")
    failure = read_gate_failure()
    command = f"ovnswap replay {failure['id']}"
    assert any(command in line for line in gate.stdout.splitlines() if line.startswith("::error"))
    for name in ("gate.txt", "gate.html", "junit.xml", "summary.md"):
        assert command in Path("out", name).read_text(), name
    last = ovnswap("replay")
    assert (last.exit_code, failure["id"] in last.stderr, "fix: kick" in last.stdout) == (1, True, True), last.output

    change_machine()
    named = ("replay", "--report", "download", "--procedure", "no_kicks:remove")
    assert "cannot import no_kicks" in error_message(ovnswap(*named))
    Path("no_kicks.py").write_text(FUNCTION)
    assert "--procedure no_kicks:remove" in error_message(ovnswap(*named[:3]))
    assert "no_kicks" not in sys.modules
    assert_same_trace(failure, *named[3:])

    sys.modules.pop("no_kicks")
    Path("no_kicks.py").write_text(FUNCTION.replace("kicks[1:]", "()"))
    fixed = ovnswap(*named)
    assert (fixed.exit_code, "has changed" in fixed.stderr, "trace differs" in fixed.stderr) == (0, True, True)


@pytest.mark.slow
def test_gated_script_replays_with_its_arguments_and_stubs(change_machine: Callable[[], None]) -> None:
    Path("shrink.sh").write_text(SCRIPT)
    ovnswap("gate", "shrink.sh", "--stub", "notify", *GATE, "--", "1")
    failure = read_gate_failure()
    assert SAME_TRACE in ovnswap("replay", failure["id"][:5]).stderr
    change_machine()
    named = ("replay", "--report", "download", "--procedure", "shrink.sh")
    assert "shrink.sh not found" in error_message(ovnswap(*named))
    Path("shrink.sh").write_text(SCRIPT)
    assert "--procedure shrink.sh" in error_message(ovnswap(*named[:3]))
    assert_same_trace(failure, *named[3:])
    assert "has changed" not in ovnswap(*named).stderr
    Path("shrink.sh").write_text(SCRIPT.replace('="$1"', "=0"))
    assert "has changed" in ovnswap(*named).stderr


@pytest.mark.slow
@pytest.mark.parametrize("name", ["plan.json", "plan.sh"])
def test_gated_plan_replays_without_its_file(name: str, change_machine: Callable[[], None]) -> None:
    ovnswap("plan", "remove", OLD_NODE, "--backend", "sim", "--procedure", "documented", "--accept-stall", "-f", name)
    ovnswap("gate", name, *GATE)
    failure = read_gate_failure()
    change_machine()
    assert_same_trace(failure)
    if name == "plan.sh":  # The run of an unedited JSON plan does not depend on the file.
        assert "missing or has changed" in ovnswap("replay", "--report", "download").stderr
        marker, records = Path("marker").absolute(), Path("download/replays.json")
        original = records.read_text()
        for command in (f"/bin/touch {marker}", f"echo x >{marker}"):
            records.write_text(original.replace("\\nns=", f"\\n{command}; ns="))
            assert str(marker) in records.read_text()
            assert ovnswap("replay", "--report", "download").exit_code == 1
            assert not marker.exists()
        # An added line moves the steps away from their recorded lines.
        records.write_text(original.replace("\\nns=", "\\ntrue\\nns="))
        assert "damaged" in error_message(ovnswap("replay", "--report", "download"))


def test_recorded_plan_does_not_run_its_programs() -> None:
    marker = Path("marker").absolute()
    step = steps.RunCommand("create the marker", ("touch", str(marker)))
    plan = Plan("runbook", "remove", Target(OLD_NODE, "172.18.0.4"), None, (step,))
    store_run(request=PlanRequest.from_fixed_plan(plan))
    result = ovnswap("replay", "--report", "out")
    assert SAME_TRACE in result.stderr
    assert step.name in result.stdout
    assert not marker.exists()


def test_replay_ignores_configured_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    step = steps.RunCommand("list the pods", ("kubectl", "get", "pods"))
    plan = Plan("runbook", "remove", Target(OLD_NODE, "172.18.0.4"), None, (step,))
    store_run(request=PlanRequest.from_fixed_plan(plan))
    marker, kubectl = Path("marker").absolute(), Path("kubectl").absolute()
    kubectl.write_text(f"#!/bin/sh\n: >{marker}\n")
    kubectl.chmod(0o755)
    with socket.create_server(("127.0.0.1", 0)) as server:
        config = {
            "current-context": "mock",
            "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "mock"}}],
            "clusters": [{"name": "mock", "cluster": {"server": f"http://127.0.0.1:{server.getsockname()[1]}"}}],
            "users": [{"name": "mock", "user": {}}],
        }
        Path("kubeconfig").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(Path("kubeconfig").absolute()))
        monkeypatch.setenv("PATH", str(kubectl.parent), prepend=":")
        monkeypatch.setenv("OVNSWAP_BACKEND", "kube")
        assert SAME_TRACE in ovnswap("replay", "--report", "out").stderr
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
    assert not marker.exists()


def test_first_stored_format_opens_whole() -> None:
    """A renamed field of a case needs a migration. Never regenerate the file."""
    directory = ROOT / "tests/data/replays/format-1"
    stored = json.loads((directory / "replays.json").read_text())["runs"][0]
    case = replay_records.find_record(stored["id"], directory).case
    assert (case.request.node, case.seed, case.spec.spares) == (OLD_NODE, 4, 1)
    assert list(map(str, case.planned_faults)) == ["5:during:crash@nb-leader"]


def test_record_keeps_faults_and_schedule() -> None:
    fault = PlannedFault.parse("5:during:crash@nb-leader")
    run_id = store_run(planned_faults=(fault,), seed=4, depth=2, edits=(Edit("unused", 1, 2),), pace=2.0, moved=True)
    assert SAME_TRACE in ovnswap("replay", run_id).stderr
    edit_record(lambda run: run["case"].update(planned_faults=[]))
    assert "trace differs" in ovnswap("replay", "--report", "out").stderr


@pytest.mark.parametrize(
    "edit",
    [
        lambda run: run.pop("case"),
        lambda run: run.update(backend="kube"),
        lambda run: run.update(schedule="--backend kube"),
        lambda run: run["case"]["request"].update(function={"module": "os", "function": "system", "directory": "/"}),
        lambda run: run["case"]["request"].update(procedure="os:system"),
        lambda run: run["case"]["request"].update(procedure="unknown"),
        lambda run: run["case"]["request"].update(verb="unknown"),
        lambda run: run["case"].update(pace="fast"),
        lambda run: run["case"].update(mutation="unknown"),
        lambda run: run["case"].update(planned_faults=[{"step": 1, "position": "after", "fault_name": "unknown"}]),
        lambda run: run["case"]["spec"].update(members=10**9),
        lambda run: run["case"]["spec"].update(directory="/etc/../../tmp"),
        lambda run: run["case"]["spec"].update(nodes=[["../outside", "10.0.0.1"]]),
        lambda run: run["case"]["spec"].update(leaders=["unknown"]),
    ],
)
def test_damaged_record_gets_one_error(edit: Callable[[dict[str, Any]], object]) -> None:
    store_run()
    edit_record(edit)
    result = ovnswap("replay", "--report", "out")
    assert (result.exit_code, bool(error_message(result))) == (2, True), result.output


def test_missing_database_file_is_named() -> None:
    store_run()
    file = {"database": "nb", "path": "copies/nb.db", "digest": "0" * 64}
    edit_record(lambda run: run["case"]["spec"].update(files=[file]))
    message = error_message(ovnswap("replay", "--report", "out"))
    assert "copies/nb.db not found" in message
    assert "--from" not in message


def test_first_file_is_replayed_if_two_have_same_trace() -> None:
    run = single_run.run(Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(spares=1)))
    replay_records.save_records([(run, ReplayArguments(name)) for name in ("first.json", "second.json")], None)
    assert replay_records.find_record("", None).code == "first.json"


def test_lookup_rejects_missing_unknown_ambiguous_and_truncated_records() -> None:
    assert "no failed run is recorded" in error_message(ovnswap("replay"))
    assert "replays.json not found" in error_message(ovnswap("replay", "--report", "."))
    store_run()
    run = json.loads(Path("out/replays.json").read_text())["runs"][0]
    text = json.dumps({"format": 1, "runs": [run | {"id": "ab01"}, run | {"id": "ab02"}]})
    for content, run_id, message in (
        (text, "ab", "ambiguous"),
        (text, "cd", "not found"),
        (text[:99], "ab", "damaged"),
    ):
        Path("out/replays.json").write_text(content)
        result = ovnswap("replay", run_id, "--report", "out")
        assert (result.exit_code, message in error_message(result)) == (2, True)


@pytest.mark.parametrize(("limit", "value", "kept"), [("MAX_STORED_FILES", 2, 2), ("MAX_STORED_BYTES", 2500, 1)])
def test_state_directory_keeps_only_newest_runs(
    limit: str, value: int, kept: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replay_records, limit, value)
    oldest, _, newest = (store_run(seed=seed) for seed in (1, 2, 3))
    assert len(list((tmp_path / "state/ovnswap/replays").iterdir())) == kept
    assert replay_records.find_record("", None).id == newest
    assert "not found" in error_message(ovnswap("replay", oldest))

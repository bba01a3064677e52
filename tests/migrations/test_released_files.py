"""Every kind of file that a release has stored opens whole. ``write_stored_files.py`` describes how they were made."""

import json
import shlex
import shutil
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import DATABASES, health, run_record
from harness.errors import ExitCode
from harness.procedures.plan import load, to_json
from harness.rehearsal import corpus, receipt
from harness.runner import journal
from tests.support.cli import ovnswap
from tests.support.operations.operators import LEASE, Operators
from tests.support.released_files import RELEASED_DIR, read_archive
from tests.support.releases import RELEASES, SAVED
from tests.support.write_stored_files import (
    GATE,
    INTERRUPTED_RUNS,
    OLD_NODE,
    OWN_OPTIONS,
    interrupt_run,
    open_cluster,
    stop_own_procedure,
)

RELEASE_0_9 = "9cfdd15a"
COMPLETE_RELEASES = RELEASES[RELEASES.index(RELEASE_0_9) :]
"""The releases whose archive has every kind of file. The earlier ones have plans, exports, a journal and a corpus."""
SINCE_0_10 = pytest.mark.parametrize("files", COMPLETE_RELEASES[1:], indirect=True)


@pytest.fixture(params=COMPLETE_RELEASES)
def files(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Copy a release's files to the working directory, from which the paths in its records start."""
    directory = shutil.copytree(RELEASED_DIR / request.param, tmp_path / request.param)
    monkeypatch.chdir(directory)
    return directory


def read_json(path: Path) -> Any:
    return json.loads(path.read_text(encoding="utf-8"))


def find_lost(stored: Any, loaded: Any, path: str = "") -> list[str]:
    """Return the path of each value in ``stored`` that ``loaded`` lacks or has changed. New keys do not count."""
    if isinstance(stored, dict) and isinstance(loaded, dict):
        parts = [(f"{path}.{key}", value, loaded.get(key, ...)) for key, value in stored.items()]
    elif isinstance(stored, list) and isinstance(loaded, list | tuple) and len(stored) == len(loaded):
        parts = [(f"{path}[{index}]", value, loaded[index]) for index, value in enumerate(stored)]
    else:
        return [] if stored == loaded else [path]
    return [lost for place, old, new in parts for lost in find_lost(old, new, place)]


def test_find_lost_reports_missing_and_changed_values_but_not_new_keys() -> None:
    assert find_lost({"a": [{"b": 1}], "c": None}, {"a": ({"b": 1, "new": 2},), "c": None}) == []
    assert find_lost({"a": [{"b": 1}], "c": None, "d": [1]}, {"a": [{"b": 2}], "d": []}) == [".a[0].b", ".c", ".d"]


def find_lost_in_plan(text: str) -> list[str]:
    informational = ("source", "assumptions", "define", "forecast", "switchRestarts")
    stored = {key: value for key, value in json.loads(text).items() if key not in informational}
    return find_lost(stored, load(text).as_dict())


@pytest.mark.parametrize("commit", RELEASES)
def test_plans_open_whole(commit: str) -> None:
    paths = [RELEASED_DIR / commit / f"{name}.json" for release, name in SAVED if release == commit]
    assert paths
    assert {path.stem: lost for path in paths if (lost := find_lost_in_plan(path.read_text(encoding="utf-8")))} == {}


@pytest.mark.parametrize("commit", RELEASES)
def test_journal_opens_whole_and_names_its_operation(commit: str) -> None:
    path = RELEASED_DIR / commit / "journal.jsonl"
    events, invalid_lines = journal.read(path)
    stored = [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
    assert (find_lost(stored, events), invalid_lines) == ([], 0)
    assert [(event["verb"], event["node"]) for event in events if event["event"] == "run"] == [("remove", OLD_NODE)]


@pytest.mark.parametrize("commit", RELEASES)
def test_corpus_opens_whole(commit: str, tmp_path: Path) -> None:
    for name, content in read_archive(RELEASED_DIR / commit / "scenarios.tar.gz").items():
        if name.startswith("scenarios/corpus/") and name.endswith(".json"):
            (tmp_path / Path(name).name).write_bytes(content)
    entries = corpus.load(tmp_path)
    assert len(entries) > 10
    for entry in entries:
        stored = read_json(tmp_path / f"{entry.name}.json").get("replays", [])
        lost = find_lost(stored, [replay.fields for replay in entry.replays])
        # The migration extends the pattern in "says" to today's wording.
        assert [path for path in lost if not path.endswith(".says")] == [], entry.name


def test_yaml_plan_opens_whole(files: Path) -> None:
    assert find_lost_in_plan(to_json((files / "plan.yaml").read_text(encoding="utf-8"))) == []


def test_receipt_opens_whole_and_belongs_to_its_plan(files: Path) -> None:
    loaded = receipt.load((files / "receipt.json").read_text(encoding="utf-8"), "receipt.json")
    receipt.check_matches_plan(loaded, load((files / "remove.json").read_text(encoding="utf-8")))
    # The rehearsal had only one type of fault, which 0.9.0 still called "passed".
    assert set(find_lost(read_json(files / "receipt.json"), loaded.fields)) <= {".format", ".verdict"}
    assert loaded.verdict == "incomplete"


def test_schedule_replays_same_run_without_naming_its_releases(files: Path) -> None:
    stored = read_json(files / "replay.json")
    schedule = shlex.split(stored["replay"])[-1]
    result = ovnswap("rehearse", "remove", OLD_NODE, "--replay-schedule", schedule, "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    replayed = json.loads(result.stdout)
    assert (replayed["releases"], replayed["ends"]) == (stored["releases"], stored["ends"])


def test_cluster_file_gives_same_status(files: Path) -> None:
    result = ovnswap("status", "cluster.txt", "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    stored = read_json(files / "status.json")
    facts = {key: stored[key] for key in ("inOrder", "change", "databases", "nodes", "copies", "assumptions")}
    assert find_lost(facts, json.loads(result.stdout)) == []


def test_backup_directory_is_continued_and_its_backup_expires(files: Path, tmp_path: Path) -> None:
    (old,) = files.glob("backups/*/backup-*")
    with open_cluster(tmp_path) as operators:
        client = operators.lab.client()
        client.start()
        operators.lab.sleep(1)
        client.stop()
        result = operators.type("backup", "--backups", "backups", "--keep", "1")
    assert result.exit_code == ExitCode.OK, result.output  # An unreadable backup would be kept, with exit code 1.
    (new,) = files.glob("backups/*/backup-*")
    assert (new.parent, new.name[:13]) == (old.parent, "backup-000002")


@pytest.mark.parametrize("name", [*INTERRUPTED_RUNS, "finished"])
def test_run_record_survives_rewriting_of_lease(files: Path, name: str) -> None:
    text = read_json(files / "runs" / name / "lease.json")["metadata"]["annotations"][run_record.ANNOTATION]
    (record,) = run_record.load(text)
    assert (record.unknown_fields, record.reconcile) == ({}, name == "reconcile")
    (stored,) = json.loads(text)
    # A run of 0.9.0 must keep that release's order.
    migrated = {"fewest_restarts": True} if files.name == RELEASE_0_9 else {}
    assert json.loads(run_record.dump([record])) == [stored | migrated]


@pytest.mark.parametrize("name", [*INTERRUPTED_RUNS, "finished"])
def test_history_lists_run_directory(files: Path, name: str) -> None:
    (directory,) = (files / "runs" / name / "ovnswap").iterdir()
    result = ovnswap("history", "-o", "json", env={"XDG_STATE_HOME": str(files / "runs" / name)})
    (run,) = json.loads(result.stdout)["items"]
    assert (run["run_id"], run["node"]) == (directory.name, OLD_NODE)
    assert run["state"] == ("done" if name == "finished" else "running")


def restore_interrupted_run(operators: Operators, name: str) -> None:
    """Repeat the recorded run's own steps up to its interruption, and then put back the Lease that the release left."""
    (path,) = operators.state.glob("ovnswap/*/journal.jsonl")
    Path("run.json").write_text(json.dumps(journal.read(path)[0][0]["plan"]), encoding="utf-8")
    stored, state = read_json(operators.state / "lease.json"), operators.state
    operators.state = state / "repeated"
    interrupt_run(operators, name, ("run.json",))
    operators.state = state
    store = operators.lab.kube.store
    store.patch(*LEASE, {"metadata": {"annotations": None}})
    store.patch(*LEASE, {"metadata": {"annotations": stored["metadata"]["annotations"]}, "spec": stored["spec"]})
    operators.lab.sleep(2 * stored["spec"]["leaseDurationSeconds"])  # The lock of another machine has to expire.


@pytest.mark.slow
@pytest.mark.parametrize(("name", "members"), [("replace", [3, 5, 6]), ("reconcile", [3, 5])])
def test_interrupted_run_resumes(files: Path, name: str, members: list[int]) -> None:
    with open_cluster(files / "runs" / name) as operators:
        restore_interrupted_run(operators, name)
        change = json.loads(operators.type("status", "-o", "json").stdout)["change"]
        assert "by operator on operator-laptop" in change["seen"]
        result = operators.type("resume", "--yes")
        assert result.exit_code == ExitCode.OK, result.output
        view = operators.lab.view()
        assert health.all_problems(view) == []
        for database in DATABASES:
            assert sorted(health.member_hosts(view, database)) == [f"172.18.0.{octet}" for octet in members]
        annotations = operators.lab.kube.store.get(*LEASE)["metadata"]["annotations"]
    runs = run_record.load(annotations[run_record.ANNOTATION])
    assert [run.state for run in runs] == [run_record.CONTINUED, run_record.DONE]
    assert runs[0].host == "operator-laptop"


@SINCE_0_10
def test_records_of_resumed_procedure_open_whole(files: Path) -> None:
    state = files / "runs" / "resumed"
    text = read_json(state / "lease.json")["metadata"]["annotations"][run_record.ANNOTATION]
    records = run_record.load(text)
    assert [record.unknown_fields for record in records] == [{}, {}]
    assert json.loads(run_record.dump(records)) == json.loads(text)
    paths = list(state.glob("ovnswap/*/journal.jsonl"))
    assert len(paths) == 2
    for path in paths:
        stored = [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
        assert find_lost(stored, journal.read(path)[0]) == []
        assert find_lost_in_plan(json.dumps(next(event["plan"] for event in stored if event["event"] == "run"))) == []


@SINCE_0_10
@pytest.mark.slow
def test_stopped_procedure_resumes_as_itself(files: Path) -> None:
    stored = read_json(files / "runs" / "resumed" / "lease.json")["metadata"]["annotations"]
    with open_cluster(files / "repeated") as operators:
        stop_own_procedure(operators)
        operators.lab.kube.store.patch(*LEASE, {"metadata": {"annotations": stored}})
        result = operators.type("resume", *OWN_OPTIONS)
        assert result.exit_code == ExitCode.OK, result.output
        runs = run_record.load(operators.lab.kube.store.get(*LEASE)["metadata"]["annotations"][run_record.ANNOTATION])
    assert runs[0].host == "operator-laptop"
    assert (runs[-1].state, runs[-1].procedure) == (run_record.DONE, "stored_procedure:remove")


@SINCE_0_10
@pytest.mark.slow
def test_stored_failure_fails_again_in_replay(files: Path) -> None:
    (run, *_) = read_json(files / "replays.json")["runs"]
    result = ovnswap("replay", run["id"], "--report", str(files))
    assert result.exit_code == ExitCode.FAILED, result.output


@pytest.mark.parametrize(
    ("files", "name"),
    [*((release, "project/ovnswap.toml") for release in COMPLETE_RELEASES), (RELEASE_0_9, "without-applies-to.toml")],
    indirect=["files"],
)
def test_project_file_states_cluster(files: Path, name: str) -> None:
    shutil.copy(files / name, "ovnswap.toml")
    result = ovnswap("plan", "remove", OLD_NODE, "--backend", "sim", "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    assert json.loads(result.stdout)["lab"] == read_json(files / "project" / "base.json")["lab"]


@pytest.mark.slow
@pytest.mark.parametrize("line", [0, -1], ids=["comparison", "pull request"])  # Only 0.9.0 printed two digests.
def test_approval_still_approves(files: Path, line: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(files / "project")
    path = Path("gate-approvals.txt")
    approval = path.read_text(encoding="utf-8").splitlines()[line]
    path.write_text(approval, encoding="utf-8")
    result = ovnswap(*GATE)
    assert result.exit_code == ExitCode.OK, result.output
    against = json.loads(result.stdout)["subjects"][0]["against"]
    assert (against["approvalDigest"], against["approval"]) == (approval.split()[0], "gate-approvals.txt:1 (reviewed)")

"""Tests for rehearsing saved plans, and for labs that ``--from`` builds from kubectl output or database files."""

import json
import re
import shlex
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_13_OVS_3_1
from fake_raft.file import write
from fake_raft.file_data import Schema
from harness.cli.inputs.runbooks import SelectedRunbook, bind_to_lab
from harness.cli.options.values import ClusterOptions
from harness.cluster import DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import BadInput, ExitCode, PlanStale
from harness.executors.sim import database_files
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted import cluster_spec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import Verdict
from tests.support.cli import PAGE, STATUS, TEXT, error_message, error_of, ovnswap
from tests.support.messages import addresses_in, labeled, mentions, numbers_in

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

OLD_NODE = "kube-ovn-control-plane2"
PASTED = [str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt")]
CLUSTERS = PAGE.parent / "clusters"
FROM = tuple(word for path in PASTED for word in ("--from", path))
NODES = """NAME STATUS ROLES AGE VERSION INTERNAL-IP
kube-ovn-control-plane Ready control-plane 1d v1.27.3 172.18.0.3
kube-ovn-control-plane2 Ready control-plane 1d v1.27.3 172.18.0.5
kube-ovn-control-plane3 NotReady control-plane 1d v1.27.3 172.18.0.4
spare Ready <none> 1d v1.27.3 172.18.0.9
"""


@pytest.fixture(scope="module")
def plan(tmp_path_factory: pytest.TempPathFactory) -> str:
    path = tmp_path_factory.mktemp("plans") / "plan.json"
    result = ovnswap("plan", "remove", OLD_NODE, *TEXT, "-f", str(path))
    assert result.exit_code == 0, result.stderr
    return str(path)


def schema(database: Database) -> Schema:
    columns = {"name": {"type": "string"}}
    text = {
        "name": database.schema,
        "version": "1.0.0",
        "tables": {"Address_Set": {"columns": columns, "isRoot": True}},
    }
    return Schema(json.dumps(text))


@pytest.fixture(scope="module")
def copied(tmp_path_factory: pytest.TempPathFactory) -> dict[tuple[str, Database], Path]:
    """Return the database files of a cluster that has had elections and writes, by host and database."""
    directory = tmp_path_factory.mktemp("files")
    files = {}
    with closing(SimulatedExecutor(ClusterSpec(members=3, versions=V1_13_OVS_3_1))) as lab:
        first = lab.view().nodes[0].name
        assert lab.inject(Fault(FaultKind.CRASH, (first,)))
        client = lab.client()
        client.start()
        lab.wait(lambda: lab.now() > 60 and not health.all_problems(lab.view()), 300.0, "an election")
        client.stop()
        lab.sleep(10.0)
        for machine in lab.machines:
            for database in DATABASES:
                path = directory / machine.name / database.file
                path.parent.mkdir(exist_ok=True)
                path.write_bytes(write(machine.disks[database], schema(database)))
                files[machine.address, database] = path
    return files


# -- plans ------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_saved_plan_is_rehearsed_in_copy_of_its_cluster_and_result_is_saved(plan: str, tmp_path: Path) -> None:
    report = tmp_path / "report"
    some = ("--faults", "crash,operator-dies", "--runs", "3", "--jobs", "1", "-o", "json", "--report", str(report))
    result = ovnswap("rehearse", plan, *FROM, *some)
    assert result.exit_code == 0, result.stderr
    data = json.loads(result.stdout)
    assert (data["procedure"], data["subject"], data["runs"]) == ("guarded", f"remove {OLD_NODE}", 3)
    assert data["planDigest"] == json.loads(Path(plan).read_text())["digest"]
    assert any(
        mentions(line, "NODE_IPS", "172.18.0.3,172.18.0.5,172.18.0.4") for line in labeled(result.stderr, "assumed")
    )
    checked = ovnswap("rehearse", plan, "--check", str(report / "receipt.json"))
    assert checked.exit_code == ExitCode.FAILED, "three runs are only a partial rehearsal"
    assert numbers_in(checked.stdout)[:2] == [3, data["runsThereAre"]]
    assert mentions(checked.stdout, "crash", "operator-dies"), "only these faults were tried"
    assert mentions(error_message(checked), "--runs", "--faults", "--report DIR")


def test_lab_omits_node_object_that_cluster_lacks(tmp_path: Path) -> None:
    """With the Node object, the plan for that member would have different steps in the lab and would be rejected."""
    listed = tmp_path / "nodes.txt"
    listed.write_text("".join(line for line in NODES.splitlines(keepends=True) if "control-plane3" not in line))
    pods = tmp_path / "pods.txt"
    lines = Path(PASTED[0]).read_text().splitlines(keepends=True)
    pods.write_text("".join(line for line in lines if "control-plane3 " not in line))
    sources = ["--from", str(pods), "--from", str(listed)]
    for name in ("nb", "sb"):
        status = re.sub(r"(at tcp:\[172\.18\.0\.4\].*last msg) \d+", r"\1 900000", (PAGE / f"{name}.txt").read_text())
        (tmp_path / f"{name}.txt").write_text(status)
        sources += ["--from", str(tmp_path / f"{name}.txt")]
    saved = tmp_path / "plan.json"
    planned = ovnswap("plan", "replace", "172.18.0.4", "--with", "spare", *sources, "-f", str(saved))
    assert planned.exit_code == 0, planned.stderr
    result = ovnswap("rehearse", str(saved), *sources, "--no-faults")
    assert result.exit_code == 0, result.stderr


def test_rehearse_rejects_plan_for_other_cluster_as_stale(plan: str) -> None:
    for some in ((), ("--no-faults",)):
        result = ovnswap("rehearse", plan, *some)
        assert result.exit_code == ExitCode.STALE
        assert mentions(error_of(result, PlanStale).seen, OLD_NODE, "172.18.0.5")
        assert "last argument" in error_message(result)
    other = ovnswap("rehearse", plan, *FROM, "--node-ips", "172.18.0.4,172.18.0.5,172.18.0.3")
    assert other.exit_code == ExitCode.STALE
    assert mentions(error_of(other, PlanStale).seen, json.loads(Path(plan).read_text())["digest"])


def test_check_option_rejects_rehearsal_result_of_other_plan(plan: str, tmp_path: Path) -> None:
    path = tmp_path / "receipt.json"
    kept = {"kind": "RehearsalReceipt", "format": 2, "planDigest": "feed", "verdict": "passed", "faults": []}
    path.write_text(json.dumps(kept))
    result = ovnswap("rehearse", plan, "--check", str(path))
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_of(result, BadInput).seen, "feed", json.loads(Path(plan).read_text())["digest"])


@pytest.mark.slow
def test_rehearse_runs_runbook_unchanged(tmp_path: Path) -> None:
    page = tmp_path / "page.sh"
    page.write_text("kubectl ko nb kick 172.18.0.5\nkubectl ko sb kick 172.18.0.5\n")
    few = ("--faults", "pause", "--runs", "2", "--jobs", "1")
    result = ovnswap("rehearse", str(page), "--node", "kube-ovn-control-plane3", *few, "-v")
    assert result.exit_code == ExitCode.FAILED, result.stderr
    assert "rehearsed: remove kube-ovn-control-plane3, runbook procedure" in result.stdout
    # The runbook does not wait for the first kick to commit, so it violates P4 even without a fault.
    assert "P4 2" in labeled(result.stdout, "failures")[0]
    lines = [line for line in result.stdout.splitlines() if "replay: ovnswap" in line]
    replays = [ovnswap(*shlex.split(line.partition("replay: ovnswap ")[2])) for line in lines]
    assert {replay.exit_code for replay in replays} == {ExitCode.FAILED}
    assert any("outcome: unsafe: P4" in replay.stdout for replay in replays)
    assert all("rehearsed:" not in replay.stdout for replay in replays), "the replay should be a single run"


@pytest.mark.parametrize(
    ("command", "node", "text", "todo"),
    [
        ("kubectl label node <NODE> kube-ovn/role=master", "3", "3, which is already a member", "4"),
        ("kubectl ko nb kick <ID>", "4", "4, which is not a member", " or kube-ovn-control-plane3"),
    ],
)
def test_rehearse_rejects_node_that_does_not_match_runbook_verb(
    command: str, node: str, text: str, todo: str, tmp_path: Path
) -> None:
    page = tmp_path / "page.sh"
    page.write_text(command + "\n")
    result = ovnswap("rehearse", str(page), "--node", f"kube-ovn-control-plane{node}", "--no-faults")
    assert result.exit_code == ExitCode.USAGE
    assert text in error_message(result)
    assert error_message(result).endswith(todo)


def test_runbook_target_is_not_checked_for_membership_if_no_server_responds() -> None:
    spec = ClusterSpec(members=3, versions=V1_13_OVS_3_1)
    page = SelectedRunbook(b"kubectl ko nb kick <ID>\n", "page.sh", spec.node_names()[-1], "")
    assert bind_to_lab(page, replace(spec, down=spec.node_names())).verb == "remove"


@pytest.mark.parametrize("name", ["plan.md", "plan.sh"])
@pytest.mark.slow
def test_exported_plan_is_rehearsed_and_linted_as_plan(name: str, tmp_path: Path) -> None:
    """An interrupted plan is rebuilt instead of repeated, so running it again after it has finished changes nothing."""
    path = str(tmp_path / name)
    assert ovnswap("plan", "remove", OLD_NODE, "--backend", "sim", "-f", path).exit_code == 0
    result = ovnswap("rehearse", path, "--no-faults")
    assert result.exit_code == 0, result.stdout
    assert result.stdout.splitlines()[-1].split() == ["outcome:", "done"]
    assert ovnswap("lint", path).exit_code == 0


def test_script_exported_by_first_release_is_rejected(tmp_path: Path) -> None:
    """Scripts of the first release do not embed their steps."""
    script = tmp_path / "plan.sh"
    script.write_text("#!/bin/sh\n# digest:  21a15c889cbdcb10\n\nset -eu\nkubectl ko nb status\n")
    for command in ("rehearse", "lint", "gate"):
        refused = ovnswap(command, str(script))
        assert refused.exit_code == ExitCode.USAGE
        assert mentions(error_of(refused, BadInput).seen, "ovnswap plan")
        assert "-f plan.md" in error_message(refused)


OTHER_RELEASES = ("--kubernetes", "1.27", "--kube-ovn", "master")
"""Releases for which ``ovnswap plan`` builds a different plan than for the example releases."""


@pytest.mark.slow
def test_exported_plan_for_other_cluster_is_mapped_to_given_node(tmp_path: Path) -> None:
    """The replay command that ``ovnswap gate`` prints for such a plan depends on this."""
    page = str(tmp_path / "plan.md")
    assert ovnswap("plan", "remove", OLD_NODE, *TEXT, "-f", page).exit_code == 0
    unnamed = ovnswap("rehearse", page, "--no-faults")
    assert unnamed.exit_code == ExitCode.STALE
    assert mentions(error_of(unnamed, PlanStale).seen, OLD_NODE, "172.18.0.5")
    assert (
        fault_free_outcome(page, "--node", OLD_NODE)
        == fault_free_outcome(page, "--node", OLD_NODE, *OTHER_RELEASES)
        == ["outcome:", "done"]
    )
    assert ovnswap("lint", page).exit_code == 0
    assert "remove kube-ovn-control-plane3:" in ovnswap("lint", page, "--node", "kube-ovn-control-plane3").stdout
    larger = ovnswap("lint", page, "--members", "5")
    assert larger.exit_code == ExitCode.USAGE
    assert error_message(larger).endswith("--members 3")


@pytest.mark.slow
def test_lint_maps_unknown_node_to_lab_node_with_same_role(tmp_path: Path) -> None:
    texts = [tmp_path / name for name in ("pods.txt", "nb.txt", "sb.txt")]
    for text in texts:
        content = (PAGE / text.name).read_text(encoding="utf-8")
        text.write_text(content.replace("kube-ovn-control-plane", "master"), encoding="utf-8")
    page = str(tmp_path / "plan.md")
    assert ovnswap("plan", "remove", "master2", *map(str, texts), "-f", page).exit_code == 0
    linted = ovnswap("lint", page)
    assert linted.exit_code == 0
    assert "remove kube-ovn-control-plane3:" in linted.stdout


@pytest.mark.slow
def test_exported_plan_passes_rehearsal_on_other_releases(tmp_path: Path) -> None:
    """The plan controls the rollout itself. A second run may be refused, because the new node has files by then."""
    page = str(tmp_path / "plan.md")
    assert ovnswap("plan", "replace", OLD_NODE, "--with", "kube-ovn-control-plane4", "-f", page).exit_code == 0
    assert fault_free_outcome(page, *OTHER_RELEASES) == ["outcome:", "done"]


def fault_free_outcome(page: str, *options: str) -> list[str]:
    return ovnswap("rehearse", page, "--no-faults", *options).stdout.splitlines()[-1].split()


# -- labs from kubectl output -----------------------------------------------------------------------------------------


def test_lab_spec_has_nodes_election_timer_and_releases_of_input(tmp_path: Path) -> None:
    nodes = tmp_path / "nodes.txt"
    nodes.write_text(NODES.replace("NotReady", "Ready"))
    spec = cluster_spec.spec_from_files([*PASTED, str(nodes)], ClusterOptions(kube_ovn="v1.12.0")).spec
    assert spec.nodes == (
        ("kube-ovn-control-plane", "172.18.0.3"),
        ("kube-ovn-control-plane2", "172.18.0.5"),
        ("kube-ovn-control-plane3", "172.18.0.4"),
        ("spare", "172.18.0.9"),
    )
    assert (spec.members, spec.spares, spec.down) == (3, 1, ())
    assert (spec.election_timer_ms, spec.versions.kubernetes, spec.versions.kube_ovn) == (5000, (1, 27), "v1.12.0")
    with closing(SimulatedExecutor(spec)) as lab:
        view = lab.view()
        assert [(node.name, node.address) for node in view.nodes] == list(spec.nodes)
        central = view.workload("ovn-central")
        assert central is not None
        assert central.env["NODE_IPS"] == "172.18.0.3,172.18.0.5,172.18.0.4"


def test_lab_spec_names_nodes_by_address_without_pod_listing() -> None:
    spec = cluster_spec.spec_from_files(PASTED[1:], ClusterOptions()).spec
    assert [name for name, _ in spec.nodes] == ["172.18.0.3", "172.18.0.4", "172.18.0.5"]


def test_node_that_is_not_ready_is_down_in_lab(tmp_path: Path) -> None:
    nodes = tmp_path / "nodes.txt"
    nodes.write_text(NODES)
    spec = cluster_spec.spec_from_files([*PASTED, str(nodes)], ClusterOptions()).spec
    assert spec.down == ("kube-ovn-control-plane3",)
    with closing(open_lab(Case(PlanRequest("guarded", "remove", OLD_NODE), spec))) as lab:
        node = lab.view().node("kube-ovn-control-plane3")
        assert node is not None
        assert not node.ready
        assert all(lab.view().leader(database) is not None for database in DATABASES)


FIX_FOR_CLUSTER = {
    "kicked": ("repair", OLD_NODE, "--accept-finding", f"file-not-verified:{OLD_NODE}"),  # Its files were not read.
    "nb-damaged": ("repair", OLD_NODE),
    "majority-lost": ("recover", "--gone", OLD_NODE, "--gone", "kube-ovn-control-plane3"),
}
"""The names of cluster files that show a failure, each with the plan arguments that fix it."""


@pytest.mark.slow
@pytest.mark.parametrize("name", FIX_FOR_CLUSTER)
def test_lab_starts_with_failure_that_cluster_file_shows(name: str, tmp_path: Path) -> None:
    file, saved = str(CLUSTERS / f"{name}.txt"), str(tmp_path / "plan.json")
    planned = ovnswap("plan", *FIX_FOR_CLUSTER[name], file, "-f", saved)
    assert planned.exit_code == 0, planned.stderr
    rehearsed = ovnswap("rehearse", saved, file, "--faults", "operator-dies", "--runs", "1", "--jobs", "1")
    assert rehearsed.exit_code == 0, rehearsed.stderr
    applied = ovnswap("apply", *FIX_FOR_CLUSTER[name], file, "--backend", "sim")
    assert applied.exit_code == 0, applied.stderr
    assert "end:     healthy" in applied.stdout


@pytest.mark.parametrize("release", ["v1.13.15", "v1.16.2"])
def test_lab_reproduces_stale_member_of_one_database(release: str) -> None:
    spec = cluster_spec.spec_from_files([str(CLUSTERS / "nb-damaged.txt")], ClusterOptions(kube_ovn=release)).spec
    with closing(open_lab(Case(PlanRequest("guarded", "repair", OLD_NODE), spec))) as lab:
        view = lab.view()
    assert [health.member_hosts(view, database).count(spec.address(OLD_NODE)) for database in DATABASES] == [2, 1]


def test_error_suggests_initial_fault_if_lab_cannot_reproduce_cluster_state() -> None:
    """The node is a member of sb but not of nb."""
    statuses = (str(STATUS / f"page-{name}.txt") for name in ("nb-after-kick", "sb-before-kick"))
    assert mentions(spec_error(PASTED[0], *statuses), "ovnswap status", f"--initial-fault kicked@{OLD_NODE}")


def test_lab_is_built_from_ipv6_cluster(tmp_path: Path) -> None:
    paths = []
    for path in PASTED:
        paths.append(tmp_path / Path(path).name)
        paths[-1].write_text(Path(path).read_text().replace("172.18.0.", "fd00:10::"))
    spec = cluster_spec.spec_from_files([str(path) for path in paths], ClusterOptions()).spec
    assert spec.nodes == (
        ("kube-ovn-control-plane", "fd00:10::3"),
        ("kube-ovn-control-plane2", "fd00:10::5"),
        ("kube-ovn-control-plane3", "fd00:10::4"),
    )
    summary = single_run.run(Case(PlanRequest("guarded", "remove", OLD_NODE), spec))
    assert summary.verdict is Verdict.DONE, summary.reasons
    unnamed = cluster_spec.spec_from_files([str(path) for path in paths[1:]], ClusterOptions()).spec
    assert [name for name, _ in unnamed.nodes] == ["fd00-10--3", "fd00-10--4", "fd00-10--5"]


# -- labs from database files -----------------------------------------------------------------------------------------


def test_lab_starts_with_data_from_given_database_files(copied: dict[tuple[str, Database], Path]) -> None:
    spec = cluster_spec.spec_from_files([str(path) for path in copied.values()], ClusterOptions()).spec
    assert len(spec.files) == 6
    assert [address for _, address in spec.nodes] == ["172.18.0.3", "172.18.0.4", "172.18.0.5"]
    summaries = {(host, db): database_files.summarize_file(path, "3.1") for (host, db), path in copied.items()}
    with closing(SimulatedExecutor(spec)) as lab:
        for database in DATABASES:
            for node, status in lab.view().statuses(database):
                before = summaries[node, database]
                assert status.cluster_id == before.cluster
                assert status.term > before.term, "starting the servers should cause an election"
            kept = {
                row
                for (_, db), p in copied.items()
                if db is database
                for row in database_files.rows([load_disk(p, database)])
            }
            first = lab.view().nodes[0].name
            assert kept <= (lab.rows(database, first) or frozenset())
    summary = single_run.run(Case(PlanRequest("guarded", "remove", "172.18.0.5"), spec))
    assert summary.verdict is Verdict.DONE, summary.reasons


def load_disk(path: Path, database: Database) -> Any:
    spec = ClusterSpec(files=(database_files.summarize_file(path, "3.1").file,), versions=V1_13_OVS_3_1)
    host = database_files.summarize_file(path, "3.1").host
    return database_files.build_disks(spec)[host, database]


def test_lab_needs_only_one_file_per_database(copied: dict[tuple[str, Database], Path]) -> None:
    paths = [str(copied["172.18.0.4", database]) for database in DATABASES]
    spec = cluster_spec.spec_from_files([*paths, PASTED[0]], ClusterOptions()).spec
    assert [name for name, _ in spec.nodes] == [
        "kube-ovn-control-plane",
        "kube-ovn-control-plane2",
        "kube-ovn-control-plane3",
    ]
    with closing(SimulatedExecutor(spec)) as lab:
        assert not health.all_problems(lab.view())


@pytest.mark.slow
def test_same_database_files_give_same_digest(copied: dict[tuple[str, Database], Path]) -> None:
    spec = cluster_spec.spec_from_files([str(path) for path in copied.values()], ClusterOptions()).spec
    case = Case(PlanRequest("guarded", "remove", "172.18.0.3"), spec, seed=3)
    assert single_run.run(case).digest == single_run.run(case).digest


def test_build_disks_rejects_file_that_changed_after_reading(
    copied: dict[tuple[str, Database], Path], tmp_path: Path
) -> None:
    path = tmp_path / "ovnnb_db.db"
    content = copied["172.18.0.3", Database.NB].read_bytes()
    path.write_bytes(content)
    file = database_files.summarize_file(path, "3.1").file
    path.write_bytes(content + b"x")
    database_files._load_disk.cache_clear()
    with pytest.raises(BadInput) as caught:
        database_files.build_disks(ClusterSpec(files=(file,), versions=V1_13_OVS_3_1))
    assert mentions(caught.value.seen, path)
    assert caught.value.todo != database_files.COPY_ADVICE, "the file is reported as changed, not as invalid"


def test_summarize_file_accepts_ssl_address(copied: dict[tuple[str, Database], Path], tmp_path: Path) -> None:
    from fake_raft.file import read

    disk = read(copied["172.18.0.3", Database.NB].read_bytes())
    header = replace(disk.header, address=disk.header.address.replace("tcp:[172.18.0.3]", "ssl:172.18.0.3"))
    disk.header = header
    path = tmp_path / "ssl.db"
    path.write_bytes(write(disk, schema(Database.NB)))
    assert database_files.summarize_file(path, "3.1").host == "172.18.0.3"


# -- input from which no lab can be built -----------------------------------------------------------------------------


def spec_error(*paths: str, **options: Any) -> str:
    with pytest.raises(BadInput) as caught:
        cluster_spec.spec_from_files(paths, ClusterOptions(**options))
    assert "\n" not in str(caught.value)
    return str(caught.value)


@pytest.mark.parametrize(
    ("kind", "line"),
    [("pods", "ovn-central-x 1/1 Running 0 1d 172.18.0.9"), ("nodes", "kube-ovn-control-plane3 Ready")],
)
def test_parse_error_names_file_and_line(kind: str, line: str, tmp_path: Path) -> None:
    whole = {"pods": (PAGE / "pods.txt").read_text(encoding="utf-8"), "nodes": NODES}[kind]
    path = tmp_path / kind
    path.write_text(f"{line}\n{whole}", encoding="utf-8")
    others = (word for name in ("nb.txt", "sb.txt") for word in ("--from", str(PAGE / name)))
    result = ovnswap("rehearse", "remove", OLD_NODE, *others, "--from", str(path), "--no-faults")
    assert result.exit_code == ExitCode.USAGE
    assert f"ovnswap: {path}, line 1: " in error_message(result)


def test_input_without_cluster_state_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "shopping.txt"
    path.write_text("milk, bread\n")
    assert mentions(spec_error(str(path)), path, "milk, bread")
    assert "No such file" in spec_error(str(tmp_path / "gone"))
    assert "no Raft status or database file" in spec_error(PASTED[0])


def test_error_names_missing_database(copied: dict[tuple[str, Database], Path]) -> None:
    assert mentions(spec_error(str(copied["172.18.0.3", Database.NB])), Database.SB.file)
    assert mentions(spec_error(PASTED[0], PASTED[1]), "OVN_Southbound")


def test_error_names_damaged_database_file(copied: dict[tuple[str, Database], Path], tmp_path: Path) -> None:
    path = tmp_path / "damaged.db"
    path.write_bytes(b"OVSDB JSON 3 0000000000000000000000000000000000000000\n{}\n")
    assert mentions(spec_error(str(path)), path, database_files.COPY_ADVICE)


def test_duplicate_file_of_same_server_is_rejected(copied: dict[tuple[str, Database], Path]) -> None:
    path = str(copied["172.18.0.3", Database.NB])
    assert mentions(spec_error(path, path), "nb", "172.18.0.3")


def test_node_ips_that_differ_from_members_are_rejected(copied: dict[tuple[str, Database], Path]) -> None:
    error = spec_error(*PASTED, node_ips="172.18.0.3,172.18.0.4")
    assert mentions(error, "NODE_IPS")
    assert addresses_in(error) == ["172.18.0.3", "172.18.0.4", "172.18.0.3", "172.18.0.4", "172.18.0.5"]


@pytest.mark.parametrize("option", ["--members", "--spares"])
def test_size_options_conflict_with_from_option(option: str) -> None:
    result = ovnswap("rehearse", "remove", OLD_NODE, *FROM, option, "5")
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), option, "--from")


def test_lab_spec_reports_assumed_software_versions() -> None:
    derived = cluster_spec.spec_from_files(PASTED, ClusterOptions())
    assert derived.spec.versions == TODAY
    assert any(mentions(text, TODAY.kube_ovn) for text in derived.assumptions)
    assert any(mentions(text, "nb 4984", "nb d64b") for text in derived.assumptions)

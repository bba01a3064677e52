"""Tests for ``ovnswap status`` and ``ovnswap plan``, on the example from the Kube-OVN documentation and on a lab."""

import json
import re
import subprocess
from pathlib import Path

import pytest

import harness
from harness.errors import BadInput
from harness.procedures.plan import load
from tests.support.cli import OLD_NODE, PAGE, SIM, STATUS, TEXT, error_of, ovnswap, printed_commands, start_process
from tests.support.documented_runbooks import build_page
from tests.support.golden import commands
from tests.support.messages import labeled, mentions, numbers_in

NODE_LISTING = """\
NAME                      STATUS   ROLES    AGE   VERSION   INTERNAL-IP   OS-IMAGE   LABELS
kube-ovn-control-plane    Ready    master   9d    v1.20.15  172.18.0.3    Debian     kube-ovn/role=master
kube-ovn-control-plane2   Ready    master   9d    v1.20.15  172.18.0.5    Debian     kube-ovn/role=master
kube-ovn-control-plane3   Ready    master   9d    v1.20.15  172.18.0.4    Debian     kube-ovn/role=master
worker                    Ready    <none>   9d    v1.20.15  172.18.0.9    Debian     kubernetes.io/os=linux
"""


def without_last_contact(database: str, sid: str) -> str:
    """Return the example status, changed so that the leader last heard from ``sid`` a minute ago."""
    text = (PAGE / f"{database}.txt").read_text(encoding="utf-8")
    return re.sub(rf"(?m)({sid} at .*last msg )\d+ ms", r"\g<1>60000 ms", text)


@pytest.fixture
def unresponsive_member(tmp_path: Path) -> tuple[str, ...]:
    """Return the options for the example cluster in which control-plane3 (4984, 6e84) is unresponsive."""
    options = ["--pods", str(PAGE / "pods.txt")]
    for database, sid in (("nb", "4984"), ("sb", "6e84")):
        path = tmp_path / f"{database}.txt"
        path.write_text(without_last_contact(database, sid), encoding="utf-8")
        options += ["--status", str(path)]
    return tuple(options)


# -- the documented procedure -----------------------------------------------------------------------------------------


def test_documented_remove_plan_matches_documented_commands() -> None:
    result = ovnswap("plan", "remove", OLD_NODE, "--procedure", "documented", *TEXT)
    assert result.exit_code == 0
    assert printed_commands(result.stdout) == list(commands("page/remove.txt"))
    assert "kubectl ko nb kick d64b" in result.stdout
    assert "kubectl ko sb kick e9f7" in result.stdout


def test_plan_reads_both_statuses_from_stdin() -> None:
    everything = "".join((PAGE / f"{name}.txt").read_text(encoding="utf-8") for name in ("nb", "sb"))
    result = ovnswap(
        *("plan", "--pods", str(PAGE / "pods.txt"), "--status", "-", "remove", OLD_NODE, "--procedure", "documented"),
        stdin=everything,
    )
    assert result.exit_code == 0
    assert printed_commands(result.stdout) == list(commands("page/remove.txt"))


def test_plan_reads_blocks_copied_from_documented_page(tmp_path: Path) -> None:
    blocks = re.findall(r"```bash\n(.*?)```", build_page("english.md"), re.DOTALL)
    pods = next(block for block in blocks if "grep central" in block)
    first = [next(block for block in blocks if f"kubectl ko {database} status" in block) for database in ("nb", "sb")]
    (tmp_path / "pods").write_text(pods, encoding="utf-8")
    (tmp_path / "status").write_text("".join(first), encoding="utf-8")
    options = ("--pods", str(tmp_path / "pods"), "--status", str(tmp_path / "status"))
    result = ovnswap("plan", "remove", OLD_NODE, "--procedure", "documented", *options)
    assert printed_commands(result.stdout) == list(commands("page/remove.txt"))


def test_documented_add_plan_matches_documented_commands(tmp_path: Path) -> None:
    pods = "".join(
        line
        for line in (PAGE / "pods.txt").read_text(encoding="utf-8").splitlines(keepends=True)
        if "crmfp" not in line
    )
    (tmp_path / "pods").write_text(pods, encoding="utf-8")
    (tmp_path / "nodes").write_text(
        NODE_LISTING.replace(
            "9d    v1.20.15  172.18.0.5    Debian     kube-ovn/role=master",
            "9d    v1.20.15  172.18.0.5    Debian     a=b",
        ),
        encoding="utf-8",
    )
    result = ovnswap(
        *("plan", "add", OLD_NODE, "--procedure", "documented", "--pods", str(tmp_path / "pods")),
        *("--nodes", str(tmp_path / "nodes")),
        *("--status", str(STATUS / "page-nb-before-add.txt"), "--status", str(STATUS / "page-sb-before-add.txt")),
    )
    assert result.exit_code == 0, result.stderr
    assert printed_commands(result.stdout) == list(commands("page/add.txt"))


# -- plan -------------------------------------------------------------------------------------------------------------


def test_plan_shows_quorum_loss_only_for_documented_procedure() -> None:
    documented = ovnswap("plan", "remove", OLD_NODE, "--procedure", "documented", *TEXT).stdout
    assert re.search(r"(?m)^10 .*NO QUORUM.* NODE_IPS of ovn-central$", documented)
    assert "fault tolerance: nb NO QUORUM (step 10), sb NO QUORUM (step 10)" in " ".join(documented.split())
    guarded = ovnswap("plan", "remove", OLD_NODE, *TEXT, "-v").stdout
    assert "NO QUORUM" not in guarded
    assert "fault tolerance: nb 0 (step 6), sb 0 (step 6)" in " ".join(guarded.split())


def test_status_step_between_two_kicks_is_not_safe_point() -> None:
    output = ovnswap("plan", "remove", OLD_NODE, "--procedure", "documented", *TEXT).stdout
    safe = dict(re.findall(r"(?m)^(\d+) +\S+ *(yes|NO) ", output))
    assert [safe[str(number)] for number in range(1, 8)] == ["yes", "yes", "NO", "NO", "NO", "NO", "NO"]


def test_plan_prints_assumptions_after_result() -> None:
    result = ovnswap("plan", "remove", OLD_NODE, *TEXT)
    assert result.stdout.startswith("plan: ")
    assert mentions(labeled(result.stdout, "assumed")[-1], "nb 4984", "nb d64b")
    assert result.stderr == ""
    assert "\nassumed: NODE_IPS " in ovnswap("plan", "remove", OLD_NODE, *TEXT, "-o", "json").stderr


@pytest.mark.parametrize("form", ["table", "json", "sh", "md"])
def test_refused_plan_is_printed_and_exits_with_code_3(form: str, unresponsive_member: tuple[str, ...]) -> None:
    result = ovnswap("plan", "remove", OLD_NODE, *unresponsive_member, "-o", form)
    assert result.exit_code == 3
    text = " ".join((result.stdout if form == "table" else result.stderr).split())
    assert "Q-STRICT: nb: after removing 172.18.0.5: 2 members, 1 live, 2 needed" in text
    assert "Q-STRICT" in result.stdout


def test_refused_plan_suggests_repair_and_lists_refusals_first(unresponsive_member: tuple[str, ...]) -> None:
    assert "\n#  " not in ovnswap("plan", "remove", OLD_NODE, *unresponsive_member).stdout, (
        "a refused plan must list no steps"
    )
    result = ovnswap("plan", "remove", OLD_NODE, *unresponsive_member, "-v")
    assert "ovnswap plan repair kube-ovn-control-plane3 " in " ".join(result.stdout.split()), "the pod is still Ready"
    lines = result.stdout.splitlines()
    verdicts = [re.match(r"check: +(REFUSED|warn|ok)", line) for line in lines if line.startswith("check:")]
    order = [match[1] for match in verdicts if match]
    assert order == sorted(order, key=["REFUSED", "warn", "ok"].index)
    assert order.count("ok") == 1, "passed checks should share one line"


def test_json_plan_can_be_loaded() -> None:
    result = ovnswap("plan", "remove", OLD_NODE, *TEXT, "-o", "json")
    data = json.loads(result.stdout)
    assert (data["apiVersion"], data["kind"]) == ("ovnswap/v1", "Plan")
    plan = load(result.stdout, "stdout")
    assert plan.digest == data["digest"]
    assert [row["title"] for row in data["forecast"]] == [step.title for step in plan.steps]
    assert all(row["commands"] and row["doneWhen"] for row in data["forecast"])


@pytest.mark.parametrize(("name", "start"), [("plan.json", "{"), ("plan.sh", "#!/bin/sh"), ("plan.md", "# ")])
@pytest.mark.slow
def test_file_extension_selects_plan_format(name: str, start: str, tmp_path: Path) -> None:
    result = ovnswap("plan", "remove", OLD_NODE, *TEXT, "-f", str(tmp_path / name))
    assert result.exit_code == 0
    assert result.stdout == ""
    assert (tmp_path / name).read_text(encoding="utf-8").startswith(start)
    assert f"written to {tmp_path / name}" in result.stderr


def test_plan_needs_node_listing_for_node_without_pod(tmp_path: Path) -> None:
    missing = ovnswap("plan", "replace", OLD_NODE, "--with", "worker", *TEXT)
    assert missing.exit_code == 2
    assert "--nodes FILE" in missing.stderr
    (tmp_path / "nodes").write_text(NODE_LISTING, encoding="utf-8")
    result = ovnswap("plan", "replace", OLD_NODE, "--with", "worker", *TEXT, "--nodes", str(tmp_path / "nodes"))
    assert result.exit_code == 0, result.stderr
    assert "replace kube-ovn-control-plane2 (172.18.0.5) with worker (172.18.0.9)" in " ".join(result.stdout.split())


@pytest.mark.slow
def test_release_options_affect_plan_and_status() -> None:
    late = ovnswap("plan", "remove", OLD_NODE, *TEXT, "--kubernetes", "1.27", "--kube-ovn", "v1.12.0", "--commands")
    assert "pod-deletion-cost" in late.stdout
    assert "warn VERSION" in ovnswap("plan", "remove", OLD_NODE, *TEXT).stdout
    assert "warn VERSION" not in late.stdout
    hazard = ovnswap("status", *TEXT, "--kube-ovn", "v1.16.0").stdout
    assert re.search(r"warning +VERSION .*v1\.16\.0", hazard)
    assert hazard.startswith("safe to work"), "guarded plans update NODE_IPS before the kick"


def test_plan_from_lab_needs_no_assumptions() -> None:
    result = ovnswap("plan", "replace", OLD_NODE, "--with", "kube-ovn-control-plane4", *SIM, "-v")
    assert result.exit_code == 0
    assert "add first" in result.stdout
    assert "assumed" not in result.output


def test_documented_replace_removes_before_it_adds() -> None:
    arguments = ("plan", "replace", OLD_NODE, "--with", "kube-ovn-control-plane4", "--procedure", "documented", *SIM)
    result = ovnswap(*arguments, "-o", "json")
    assert result.exit_code == 0, result.stderr
    plan = json.loads(result.stdout)
    kinds = [step["step"] for step in plan["steps"]]
    assert kinds.index("Kick") < kinds.index("Label")
    result = ovnswap("plan", "replace", OLD_NODE, "--with", OLD_NODE, "--procedure", "documented", *SIM)
    error = error_of(result, BadInput)
    assert mentions(error.seen, OLD_NODE)
    assert mentions(error.todo, "--with")


# -- status -----------------------------------------------------------------------------------------------------------


def test_status_shows_databases_and_nodes_of_example_cluster() -> None:
    result = ovnswap("status", *TEXT, "-o", "wide")
    assert result.exit_code == 0
    lines = [line.split() for line in result.stdout.splitlines()]
    assert ["nb", "32ca", "1", "kube-ovn-control-plane", "1b9a", "3", "3", "2", "1", "0"] in lines
    assert [OLD_NODE, "172.18.0.5", "yes", "Ready", "yes", "yes/yes", "d64b", "e9f7", "?"] in lines
    short = ovnswap("status", *TEXT).stdout
    assert [OLD_NODE, "172.18.0.5", "d64b", "e9f7"] in [line.split() for line in short.splitlines()]


def test_status_shows_unresponsive_server(unresponsive_member: tuple[str, ...]) -> None:
    result = ovnswap("status", *unresponsive_member)
    assert result.exit_code == 0, "status exits with 0 unless --exit-code is given"
    assert re.search(r"(?m)^nb .* 3 +2 +2 +0$", result.stdout), "expected 3 voters, 2 alive and no failure tolerated"
    assert "4984 unresponsive" in result.stdout
    assert result.stdout.startswith("NOT safe to work")
    assert mentions(result.stdout.splitlines()[0], "nb", "4984", "172.18.0.4")
    assert mentions(result.stdout, "ovnswap explain ALIVE")


def test_status_shows_member_missing_from_node_ips() -> None:
    result = ovnswap("status", *TEXT, "--node-ips", "172.18.0.3,172.18.0.4")
    row = next(line for line in result.stdout.splitlines() if line.startswith(OLD_NODE))
    assert "NO " in row, "the NODE_IPS column should flag the member"
    assert result.stdout.startswith("NOT safe to work")
    assert mentions(result.stdout.splitlines()[0], OLD_NODE, "NODE_IPS")
    assert "warning  DRIFT" in result.stdout


def test_status_of_lab_lists_database_files() -> None:
    result = ovnswap("status", *SIM, "-o", "json")
    data = json.loads(result.stdout)
    assert (data["kind"], data["inOrder"]) == ("Status", True)
    files = {node["name"]: node["files"] for node in data["nodes"]}
    assert "ovnnb_db.db" in files["kube-ovn-control-plane"]
    assert files["kube-ovn-control-plane4"] == []
    assert [database["tolerates"] for database in data["databases"]] == [1, 1]


# -- options and terminal output --------------------------------------------------------------------------------------


def test_version_and_help_options_print_to_stdout() -> None:
    assert ovnswap("--version").stdout == f"ovnswap {harness.__version__}\n"
    for command in ((), ("plan",), ("plan", "remove"), ("apply",), ("apply", "replace"), ("status",)):
        result = ovnswap(*command, "-h")
        assert result.exit_code == 0
        assert result.stdout.startswith("Usage: ")


def test_command_line_takes_precedence_over_environment() -> None:
    assert ovnswap("status", env={"OVNSWAP_BACKEND": "sim", "OVNSWAP_MEMBERS": "5"}).stdout.count("172.18.0.") >= 5
    result = ovnswap("status", *TEXT, env={"OVNSWAP_BACKEND": "sim"})
    assert labeled(result.stdout, "input") == ["pasted output"]
    assert ovnswap("status", env={"OVNSWAP_STATUS_BACKEND": "sim"}).exit_code == 0, (
        "per-command variables should work too"
    )


def test_status_defaults_to_example_cluster_with_notice() -> None:
    result = ovnswap("status")
    assert result.exit_code == 0
    assert result.stdout.startswith("example: ")
    assert labeled(result.stdout, "input")[0].startswith("sim")
    assert not labeled(ovnswap("status", *SIM).stdout, "example")


@pytest.mark.slow
def test_color_is_off_for_pipes_unless_forced(tmp_path: Path) -> None:
    def run(**env: str) -> str:
        child = start_process("status", *TEXT, state=tmp_path, env=env)
        return child.communicate(timeout=60)[0]

    assert "\x1b[" not in run()
    assert "\x1b[" in run(FORCE_COLOR="1")
    assert "\x1b[3" not in run(FORCE_COLOR="1", NO_COLOR="1"), "NO_COLOR disables colors, but not bold"


@pytest.mark.slow
def test_closed_stdout_exits_with_code_141_and_no_error(tmp_path: Path) -> None:
    child = start_process("plan", "remove", OLD_NODE, *TEXT, state=tmp_path)
    assert child.stdout is not None
    child.stdout.close()
    assert child.stderr is not None
    stderr = child.stderr.read()
    assert child.wait(timeout=60) == 141
    child.stderr.close()
    assert "Error" not in stderr
    assert "Exception" not in stderr


@pytest.mark.slow
def test_narrow_terminal_shows_same_lines_as_pipe(tmp_path: Path) -> None:
    arguments = ("plan", "remove", OLD_NODE, *TEXT, "--commands")
    child = start_process(*arguments, state=tmp_path, env={"FORCE_COLOR": "1", "COLUMNS": "60"})
    output = re.sub(r"\x1b\[[0-9;]*m", "", child.communicate(timeout=60)[0])
    plain = ovnswap(*arguments).stdout
    assert output == plain
    assert len(printed_commands(plain)) > 20


def test_verbose_plan_shows_each_step_with_times_in_80_columns() -> None:
    result = ovnswap("plan", "remove", OLD_NODE, *TEXT, "-v")
    rows = re.findall(r"(?m)^(\d+) +(\S+(?: > \S+)?) +(yes|NO) +(\d+:\d\d) +(\d+:\d\d) +\S", result.stdout)
    assert [int(row[0]) for row in rows] == list(range(1, 27))
    ends = [int(minutes) * 60 + int(seconds) for minutes, seconds in (row[4].split(":") for row in rows)]
    assert ends == sorted(ends)
    assert ends[-1] > 60, "restarting three pods should take more than a minute"
    phases = re.findall(r"(?m)^([A-Z ]+): ", result.stdout.partition("\n#")[2])
    assert phases[:5] == ["CHECK", "PREPARE", "ROLL", "KICK", "CLEAN UP"]
    assert all(len(line) <= 80 or line.startswith("  ") for line in result.stdout.splitlines())
    assert printed_commands(result.stdout) == []
    assert f"\n  ovnswap rehearse remove {OLD_NODE} {' '.join(TEXT[1::2])}\n" in result.stdout
    assert f"\n  ovnswap apply remove {OLD_NODE} --backend kube --context NAME\n" in result.stdout


def test_plan_shows_lab_notice_only_for_lab() -> None:
    assert labeled(ovnswap("plan", "remove", OLD_NODE).stdout, "lab")
    assert "\nlab:" not in ovnswap("plan", "remove", OLD_NODE, *TEXT).stdout


def test_plan_names_step_at_which_simulation_gets_stuck() -> None:
    stuck = ovnswap("plan", "remove", "kube-ovn-control-plane3", "--procedure", "documented", *SIM).stdout
    assert numbers_in(labeled(stuck, "time")[0])[0] == 11


@pytest.mark.slow
def test_plan_runs_in_separate_process(tmp_path: Path) -> None:
    child = start_process(
        "plan", "remove", OLD_NODE, "--procedure", "documented", *TEXT, state=tmp_path, stderr=subprocess.DEVNULL
    )
    output = child.communicate(timeout=60)[0]
    assert child.returncode == 0
    assert printed_commands(output) == list(commands("page/remove.txt"))

"""Tests for the stages that ``ci/check.sh`` and ``.ci/run`` start for each target. All called programs are stubs."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import yaml

from ci.tiers import NIGHTLY_NEEDS
from harness.cluster.spec import TODAY
from tests.support.paths import ROOT

pytestmark = pytest.mark.skipif(
    not all(shutil.which(name) for name in ("bash", "flock")), reason="needs bash and util-linux"
)

PYTHON = """#!/bin/bash
echo "$*" >>arguments
[[ ! $* =~ --tier\\ ([a-z]+).*-m\\ (.*) ]] || echo "${BASH_REMATCH[1]}: ${BASH_REMATCH[2]%% --*}" >>log
[[ $* != *"${FAILING:-nothing fails}"* ]]
"""
MAKE = """#!/bin/bash
exec ci/check.sh "$1"
"""
FAST = ["fast: not real_ovsdb"]
REST = ["rest: not real_ovsdb", "rest: real_ovsdb"]
SELECTED = ["ci: not real_ovsdb", "ci: real_ovsdb", "nightly: needs_libraries and essential"]
REMOVAL = "kind --removal"
LAB = """#!/bin/bash
[ "$1" = ready ] && [ -e has-images ]
"""
KIND = """#!/bin/bash
trap 'echo "kind removed" >>log; kill $!; exit 143' INT TERM
[ "$1" != --removal ] || set -- "$2" "$1"
echo "kind${2:+ $2}${KIND_LEFT:+ within $KIND_LEFT s}" >>log
[ ! -e slow ] || { touch begun; sleep 600 & wait $!; }
"""


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    (tmp_path / "ci").mkdir()
    shutil.copy(ROOT / "ci" / "check.sh", tmp_path / "ci")
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    nothing = "#!/bin/bash\n"
    others = (
        "ci/ovs-roots.sh",
        "ci/kubernetes.sh",
        "bin/micromamba",
        "ci/one-file/build.sh",
        "ci/release/check-install.sh",
        "ci/release/compiled.sh",
        "ci/release/pure.sh",
        ".venv/bin/ovnswap",
        "bin/cc",
        "bin/go",
        "bin/apt-get",
        "ci/setup.sh",
    )
    scripts = {"ci/on-kind.sh": KIND, "ci/lab.sh": LAB, "bin/make": MAKE}
    scripts |= dict.fromkeys((".venv/bin/python", ".make/libraries/bin/python"), PYTHON)
    for name, text in {**dict.fromkeys(others, nothing), **scripts}.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o755)
    return tmp_path


def start(checkout: Path, command: str, **variables: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        # Background jobs inherit an ignored SIGINT, and a shell cannot trap a signal that was ignored at startup.
        ["env", "--default-signal=INT", "bash", *command.split()],
        cwd=checkout,
        env={"PATH": f"{checkout / 'bin'}:{os.environ['PATH']}", **variables},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )


def log(checkout: Path) -> list[str]:
    return (checkout / "log").read_text(encoding="utf-8").splitlines()


def run(checkout: Path, command: str, **variables: str) -> tuple[int, str]:
    with start(checkout, command, **variables) as process:
        output, _ = process.communicate(timeout=60)
    return process.returncode, output


def test_make_test_runs_only_fast_tier(checkout: Path) -> None:
    (checkout / "ci" / "setup.sh").unlink()
    assert run(checkout, "ci/check.sh test")[0] == 0
    assert log(checkout) == FAST


@pytest.mark.parametrize(
    ("command", "slow", "on_kind"), [("ci/check.sh test-all", REST, "kind"), (".ci/run", SELECTED, REMOVAL)]
)
def test_each_stage_runs_once_and_in_order(checkout: Path, command: str, slow: list[str], on_kind: str) -> None:
    assert run(checkout, command, OVN_KIND="1", OVN_WITHIN="900")[0] == 0
    *stages, kind = log(checkout)
    assert stages == [*FAST, *slow]
    assert re.fullmatch(rf"{on_kind} within (8\d\d|900) s", kind)


@pytest.mark.parametrize("failing", ["--tier fast", "mypy", "needs_libraries", "-m real_ovsdb"])
def test_ci_continues_and_fails_if_one_stage_fails(checkout: Path, failing: str) -> None:
    assert run(checkout, ".ci/run", FAILING=failing)[0] != 0
    *stages, kind = log(checkout)
    assert stages == [*FAST, *SELECTED]
    assert kind.startswith(REMOVAL)


def test_ci_prints_wall_time_of_every_stage(checkout: Path) -> None:
    (checkout / "ci" / "on-kind.sh").write_text('#!/bin/bash\necho 65 images >>"$KIND_NOTES/times"\n', encoding="utf-8")
    _, output = run(checkout, ".ci/run")
    *stages, _ = re.findall(r"(?m)^== (.+)$", output)
    *times, images, total = re.findall(r"(?m)^ *(\d+:\d\d) +(.+)$", output)
    assert [name for _, name in times] == stages
    assert (images, total[1]) == (("1:05", "of which: images"), "total")


@pytest.mark.parametrize(("code", "variables", "expected"), [(75, {}, 0), (75, {"OVN_KIND": "1"}, 1), (1, {}, 1)])
def test_last_line_of_ci_names_kind_stage_that_failed_or_could_not_start(
    checkout: Path, code: int, variables: dict[str, str], expected: int
) -> None:
    (checkout / "ci" / "on-kind.sh").write_text(
        f'#!/bin/bash\necho "no Docker" >>"$KIND_NOTES/skipped"\nexit {code}\n', encoding="utf-8"
    )
    status, output = run(checkout, ".ci/run", **variables)
    last_line = "failed: guarded removal on kind" if expected else "NOT RUN: guarded removal on kind (no Docker)"
    assert (status, output.splitlines()[-1]) == (expected, last_line)


def test_pull_requests_run_removal_on_kind_in_their_own_job() -> None:
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "pull-request.yaml").read_text(encoding="utf-8"))
    commands = [step["run"].split()[:2] for step in workflow["jobs"]["kind"]["steps"] if "run" in step]
    assert commands == [["ci/on-kind.sh", "--removal"]]


@pytest.mark.parametrize(("failing", "expected"), [("none", 0), ("guarded:remove", 1)])
def test_nightly_requires_first_round_of_each_change(checkout: Path, failing: str, expected: int) -> None:
    (checkout / ".venv" / "bin" / "ovnswap").write_text(
        f'#!/bin/bash\necho "$*" >>log\n[ "$2" != {failing} ] || exit 7\n', encoding="utf-8"
    )
    (checkout / ".venv" / "bin" / "python").write_text(
        f'#!/bin/bash\n[ "$1" != -c ] || exec "{sys.executable}" "$@"\n', encoding="utf-8"
    )
    assert run(checkout, "ci/check.sh nightly first-round")[0] == expected
    assert [line.split()[1] for line in log(checkout)] == ["guarded:remove", "guarded:add", "guarded:replace"]
    for line in log(checkout):
        assert "--depth standard" in line
        assert f"--kube-ovn {TODAY.kube_ovn} " in line


@pytest.mark.parametrize(
    ("failing", "expected", "checked"),
    [
        ("none", 0, ["replace", "remove", "add"]),
        ("rehearse-remove", 1, ["replace", "add"]),
        ("check-remove", 1, ["replace", "remove", "add"]),
    ],
)
def test_nightly_requires_complete_rehearsal_and_accepted_receipt_of_each_change(
    checkout: Path, failing: str, expected: int, checked: list[str]
) -> None:
    (checkout / ".venv" / "bin" / "ovnswap").write_text(
        f'#!/bin/bash\necho "$*" >>log\n[ "$1-$2" != {failing} ]\n', encoding="utf-8"
    )
    assert run(checkout, "ci/check.sh nightly rehearsals")[0] == expected
    assert all("--depth full" in line and "--faults" not in line for line in log(checkout))
    checks = [line for line in log(checkout) if line.startswith("check ")]
    assert [line.split()[1] for line in checks] == checked
    for verb, line in zip(checked, checks, strict=True):
        assert f"--require-rehearsal .make/reports/rehearsal-{verb}/receipt.json" in line


@pytest.mark.parametrize(
    "variable", ["OVN_REQUIRE=sim,ovsdb", "OVN_SAMPLE=all", "OVN_BROWSER=1", "OVN_KUBERNETES=1", "OVN_KIND=ready"]
)
def test_environment_variables_of_earlier_releases_add_slow_tests_to_make_test(checkout: Path, variable: str) -> None:
    name, _, value = variable.partition("=")
    assert run(checkout, "ci/check.sh test", **{name: value})[0] == 0
    assert log(checkout) == [*FAST, *REST]


@pytest.mark.parametrize("has_images", [True, False])
def test_ci_runs_kind_only_with_existing_images_if_requested(checkout: Path, has_images: bool) -> None:
    if has_images:
        (checkout / "has-images").touch()
    status, output = run(checkout, ".ci/run", OVN_KIND="ready")
    assert (status, log(checkout)[-1].startswith("kind"), "NOT RUN" in output) == (0, has_images, not has_images)


def test_nightly_run_has_one_job_for_each_nightly_marker(checkout: Path) -> None:
    assert run(checkout, "ci/check.sh nightly")[0] == 0
    assert {f"nightly: {marker}" for marker in NIGHTLY_NEEDS if marker != "needs_kind"} < set(log(checkout))
    general = [line for line in log(checkout) if line.startswith("nightly:") and "real_ovsdb" in line]
    assert [set(re.findall(r"needs_\w+", line)) for line in general] == [set(NIGHTLY_NEEDS)] * 2
    assert "kind" in log(checkout)


def test_nightly_run_includes_every_test_module_that_needs_kind(checkout: Path) -> None:
    run(checkout, "ci/check.sh nightly")
    selected = [ROOT / line.split()[-1] for line in log(checkout) if line.startswith("kind ")]
    marker = re.compile(r'(?m)^(@|pytestmark = [\w\s.,\[]*)pytest\.mark\.ovn\(backends=\["kind"')
    modules = [path for path in (ROOT / "tests").rglob("test_*.py") if marker.search(path.read_text(encoding="utf-8"))]
    assert modules
    assert [path for path in modules if not any(map(path.is_relative_to, selected))] == []


@pytest.mark.parametrize(("uid", "releases"), [(0, ["1.20", "1.34"]), (1000, ["default"])])
def test_nightly_kind_runs_scenarios_with_seed_for_any_user(checkout: Path, uid: int, releases: list[str]) -> None:
    (checkout / "bin" / "id").write_text(f"#!/bin/bash\necho {uid}\n", encoding="utf-8")
    (checkout / "bin" / "id").chmod(0o755)
    (checkout / "ci" / "on-kind.sh").write_text(
        '#!/bin/bash\necho "${LAB_KUBERNETES:-default} ${*:2}" >>log\n', encoding="utf-8"
    )
    (checkout / "scenarios").mkdir()
    files = "scenarios/test_add.py scenarios/test_faults.py"
    for name in files.split():
        (checkout / name).touch()
    assert run(checkout, "ci/check.sh nightly kind", SEED="7")[0] == 0
    assert log(checkout)[1:] == [f"{release} {files} --hypothesis-seed 7 --ovn-seed 7" for release in releases]


def test_nightly_coverage_traces_fixed_sample_and_does_not_affect_later_parts(checkout: Path) -> None:
    (checkout / ".venv" / "bin" / "python").write_text(
        '#!/bin/bash\n[ "$2" != pytest ] || echo "$COVERAGE_PROCESS_START;$OVN_SAMPLE;$OVN_PROFILE;$*" >>log\n',
        encoding="utf-8",
    )
    assert run(checkout, "ci/check.sh nightly coverage sim", SEED="7")[0] == 0
    runs = [line.split(";") for line in log(checkout)]
    traced = [str(checkout / "pyproject.toml"), "", "ovn-pr"]
    assert [variables for *variables, _ in runs] == [traced, traced, ["", "all", "ovn-random"]]
    assert ["--ovn-seed 7" in arguments for *_, arguments in runs] == [False, False, True]


@pytest.mark.parametrize("failing", ["-m real_ovsdb", "coverage combine", "coverage report", "coverage html"])
def test_nightly_coverage_fails_if_tests_or_reports_fail(checkout: Path, failing: str) -> None:
    assert run(checkout, "ci/check.sh nightly coverage", FAILING=failing)[0] == 1
    assert log(checkout) == ["all: not real_ovsdb", "all: real_ovsdb"]
    assert (checkout / ".make/reports/coverage/report.txt").exists() == (failing != "coverage combine")


def test_nightly_workflow_runs_each_part_once() -> None:
    (parts,) = re.findall(r"NIGHTLY_PARTS=\((.*)\)", (ROOT / "ci" / "check.sh").read_text(encoding="utf-8"))
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "nightly.yaml").read_text(encoding="utf-8"))
    jobs = [job for job in workflow["jobs"].values() if {"run": "make nightly-${{ matrix.part }}"} in job["steps"]]
    assert sorted(part for job in jobs for part in job["strategy"]["matrix"]["part"]) == sorted(parts.split())


@pytest.mark.parametrize("name", ["nightly", "pull-request", "release", "weekly"])
def test_container_jobs_trust_checkout_of_runner_user(name: str, tmp_path: Path) -> None:
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / f"{name}.yaml").read_text(encoding="utf-8"))
    jobs = [job for job in workflow["jobs"].values() if "container" in job]
    assert jobs
    git = tmp_path / "git"
    git.write_text('#!/bin/sh\necho "$@"\n', encoding="utf-8")
    git.chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "GITHUB_WORKSPACE": "/checkout"}
    for job in jobs:
        (command,) = [step["run"] for step in job["steps"] if "safe.directory" in step.get("run", "")]
        calls = subprocess.check_output(["sh", "-ec", command], env=environment, text=True).splitlines()
        assert calls == [f"config --system --add safe.directory {path}" for path in ("/checkout", "/checkout/.git")]


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, ["scripts bin", "charts bin"]),
        ({"REVISIONS": "v1.17.6 master"}, ["scripts bin v1.17.6 master", "charts bin v1.17.6 master"]),
        ({"RECORD": "1"}, ["scripts bin --record", "checksums bin", "charts bin --record"]),
    ],
)
def test_upstream_passes_options_to_each_comparison(
    checkout: Path, variables: dict[str, str], expected: list[str]
) -> None:
    assert run(checkout, "ci/check.sh upstream", KUBE_OVN="bin", **variables)[0] == 0
    calls = (checkout / "arguments").read_text(encoding="utf-8").splitlines()
    assert calls == [f"-m ci.upstream.{call}" for call in expected]


def test_upstream_requires_checkout(checkout: Path) -> None:
    assert run(checkout, "ci/check.sh upstream")[0] == 2


@pytest.mark.parametrize(("failing", "expected"), [("none", 0), ("newest", 1), ("scripts", 1), ("charts", 1)])
def test_weekly_workflow_compares_newest_revisions_of_its_clone(checkout: Path, failing: str, expected: int) -> None:
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "weekly.yaml").read_text(encoding="utf-8"))
    *_, clone, compare = (step["run"] for step in workflow["jobs"]["upstream"]["steps"] if "run" in step)
    (checkout / "steps.sh").write_text(f"set -e\n{clone}\n{compare}\n", encoding="utf-8")
    programs = {
        "bin/git": '[ "$1" = clone ] && mkdir "${!#}"',
        "bin/make": 'exec env "${@:2}" ci/check.sh "$1"',
        ".venv/bin/python": f'echo "$*" >>log; echo v1.17.6 master; [ "$2" != ci.upstream.{failing} ]',
    }
    for name, command in programs.items():
        (checkout / name).write_text(f"#!/bin/bash\n{command}\n", encoding="utf-8")
        (checkout / name).chmod(0o755)
    assert run(checkout, "steps.sh", RUNNER_TEMP=str(checkout))[0] == expected
    comparisons = [f"-m ci.upstream.{name} {checkout}/kube-ovn v1.17.6 master" for name in ("scripts", "charts")]
    assert log(checkout)[1:] == ([] if failing == "newest" else comparisons)


def test_single_nightly_job_can_be_rerun_with_printed_seed(checkout: Path) -> None:
    _, output = run(checkout, "ci/check.sh nightly libraries")
    (seed,) = re.findall(r"SEED=(\d+)", output)
    run(checkout, "ci/check.sh nightly libraries", SEED=seed)
    assert log(checkout) == ["nightly: needs_libraries"] * 2
    first, second = (checkout / "arguments").read_text(encoding="utf-8").splitlines()
    assert first == second
    assert f"--hypothesis-seed {seed} --ovn-seed {seed}" in first


def test_requested_nightly_job_fails_if_it_cannot_run(checkout: Path) -> None:
    assert run(checkout, "ci/check.sh nightly kind", OVN_KIND="ready")[0] == 1


@pytest.mark.parametrize(("target", "expected"), [("test-all", 0), ("nightly", 1)])
def test_unfinished_kind_stage_fails_only_nightly_run(checkout: Path, target: str, expected: int) -> None:
    (checkout / "ci" / "on-kind.sh").write_text(
        '#!/bin/bash\n[ "$KIND_STRICT" = 1 ] || exit 75\nexit 1\n', encoding="utf-8"
    )
    status, output = run(checkout, f"ci/check.sh {target}", OVN_KIND="auto")
    assert (status, "NOT RUN: scenarios on kind" in output) == (expected, not expected)


@pytest.mark.parametrize(("part", "seed"), [("unknown", "1"), ("sim", "x")])
def test_invalid_part_or_seed_is_usage_error(checkout: Path, part: str, seed: str) -> None:
    assert run(checkout, f"ci/check.sh nightly {part}", SEED=seed)[0] == 2
    assert not (checkout / "log").exists()


@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM])
def test_signal_deletes_kind_cluster(checkout: Path, sent: signal.Signals) -> None:
    """The signal goes to the whole process group, as it does from a terminal."""
    (checkout / "slow").touch()
    with start(checkout, "ci/check.sh test-all", OVN_KIND="1") as process:
        deadline = time.monotonic() + 60
        while not (checkout / "begun").exists():
            assert time.monotonic() < deadline, "timed out waiting for the kind stage to start"
            time.sleep(0.02)
        os.killpg(process.pid, sent)
        process.communicate(timeout=60)
    assert process.returncode
    assert log(checkout)[-1] == "kind removed"

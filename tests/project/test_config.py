"""Tests of ovnswap.toml: its validation, and the settings that each procedure gets from it."""

import codecs
import tomllib
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cli.commands import gate
from harness.errors import BadInput, ExitCode
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.project.config import Statement, load_config
from harness.project.find import find_config
from harness.util import limits
from tests.support.cli import error_of, ovnswap
from tests.support.messages import mentions
from tests.support.paths import TRANSCRIPTS_DIR

CONFIG = """\
[cluster]
kube-ovn = "v1.14.5"
kubernetes = "1.31"
members = 5
max-stall = 25

[procedures."ops/restart.sh"]
arguments = ["db-2", "two words"]
stubs = ["pager=ok", "inventory"]
members = 3

[procedures."guarded:add"]
members = 2
max-stall = 7.5
"""
SCRIPT = "#!/bin/bash\nkubectl -n kube-system rollout restart deploy/ovn-central\n"


@pytest.fixture
def project(tmp_path, monkeypatch):
    for directory in ("ops", ".git"):
        (tmp_path / directory).mkdir()
    (tmp_path / "ops" / "restart.sh").write_text(SCRIPT)
    (tmp_path / "ovnswap.toml").write_text(CONFIG)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def load_jobs(monkeypatch):
    """Provide a function that runs ``ovnswap gate`` up to its first run, and returns what it would test."""

    def load(*arguments):
        loaded = []
        monkeypatch.setattr(gate, "_run_gates", lambda jobs, *_: loaded.extend(jobs) or ExitCode.OK)
        result = ovnswap("gate", *arguments)
        assert result.exit_code == 0, result.output
        return loaded

    return load


def list_releases(profiles):
    return [(profile.kube_ovn, profile.kubernetes) for profile in profiles]


def test_each_procedure_gets_its_own_table_and_stated_cluster(project, load_jobs):
    script, add, remove = load_jobs("ops/restart.sh", "guarded:add", "guarded:remove")
    program = script.gated.program
    assert (program.arguments, program.stated_members, program.max_stall) == (("db-2", "two words"), 3, 25)
    assert list(map(str, program.stubs)) == ["inventory", "pager=ok"]
    sizes = [(job.gated.subjects[0].member_counts, job.gated.subjects[0].max_stall) for job in (add, remove)]
    assert sizes == [((2,), 7.5), ((5,), 25)]
    for job in (script, add, remove):
        assert (list_releases(job.options.profiles), job.options.other_profiles) == ([("v1.14.5", (1, 31))], ())


def test_options_override_configuration(project, load_jobs):
    options = ("--members", "4", "--kube-ovn", "v1.15.2", "--max-stall", "9", "--stub", "pager=busy")
    (job,) = load_jobs("ops/restart.sh", *options, "--", "db-3")
    program = job.gated.program
    assert (program.arguments, program.base.members, program.max_stall) == (("db-3",), 4, 9)
    assert list(map(str, program.stubs)) == ["inventory", "pager=busy"]
    assert list_releases(job.options.profiles) == [("v1.15.2", (1, 31))]


def test_configuration_applies_in_subdirectory_and_to_baseline(project, load_jobs, monkeypatch):
    (project / "old.sh").write_text(SCRIPT)
    monkeypatch.chdir(project / "ops")
    (job,) = load_jobs("./restart.sh", "--against", "../old.sh")
    assert job.gated.program.arguments == job.baseline.program.arguments == ("db-2", "two words")


def test_search_for_configuration_stays_in_repository(project):
    (project / "other" / ".git").mkdir(parents=True)
    assert (find_config(project / "ops"), find_config(project / "other")) == (project / "ovnswap.toml", None)


@pytest.mark.parametrize(("options", "deciding"), [((), 1), (("--strict",), len(VERSION_PROFILES))])
def test_without_statement_current_release_decides_whatever_file_mentions(project, load_jobs, options, deciding):
    (project / "ovnswap.toml").unlink()
    (project / "ops" / "restart.sh").write_text(f"{SCRIPT}# Written for Kube-OVN v1.12.28.\n")
    (job,) = load_jobs("ops/restart.sh", *options)
    assert (job.options.profiles, job.options.other_profiles) == (
        VERSION_PROFILES[:deciding],
        VERSION_PROFILES[deciding:],
    )


def test_cluster_file_supplies_nodes_unless_size_is_stated(project, load_jobs):
    texts = [(TRANSCRIPTS_DIR / "page" / name).read_text() for name in ("pods.txt", "nb.txt", "sb.txt")]
    (project / "ops" / "cluster.txt").write_text("\n".join(texts))
    text = '[cluster]\nfile = "ops/cluster.txt"\nkube-ovn = "v1.14.5"\n[procedures."guarded:add"]\nmembers = 2\n'
    (project / "ovnswap.toml").write_text(text)
    remove, add = load_jobs("guarded:remove", "guarded:add")
    assert remove.gated.subjects[0].base.addresses() == ("172.18.0.3", "172.18.0.5", "172.18.0.4")
    assert (add.gated.subjects[0].base.nodes, add.gated.subjects[0].member_counts) == ((), (2,))
    assert add.options.profiles == remove.options.profiles
    assert add.options.profiles[0].kube_ovn == "v1.14.5"


@pytest.mark.parametrize(("members", "code"), [("3", ExitCode.OK), ("5", ExitCode.USAGE)])
def test_plan_for_another_size_is_rejected(project, monkeypatch, members, code):
    assert ovnswap("plan", "remove", "kube-ovn-control-plane2", "--members", "3", "-f", "plan.json").exit_code == 0
    monkeypatch.setattr(gate, "_run_gates", lambda *_: ExitCode.OK)
    assert ovnswap("gate", "plan.json", "--members", members).exit_code == code


def test_table_of_missing_file_is_error(project, monkeypatch):
    monkeypatch.setattr(gate, "_run_gates", lambda *_: ExitCode.OK)
    assert ovnswap("gate", "guarded:add").exit_code == ExitCode.OK
    (project / "ops" / "restart.sh").unlink()
    assert "ops/restart.sh" in error_of(ovnswap("gate", "guarded:add"), BadInput).seen


@pytest.mark.parametrize("key", ["guarded:remvoe", "absent.module:remove"])
def test_table_of_missing_function_is_error(project, monkeypatch, key):
    monkeypatch.setattr(gate, "_run_gates", lambda *_: ExitCode.OK)
    (project / "ovnswap.toml").write_text(f'[procedures."{key}"]\nmembers = 3\n')
    assert key in error_of(ovnswap("gate", "guarded:remove"), BadInput).seen


def test_table_of_other_procedure_is_accepted(project, monkeypatch):
    monkeypatch.setattr(gate, "_run_gates", lambda *_: ExitCode.OK)
    (project / "ovnswap.toml").write_text('[procedures."guarded:replace"]\nmembers = 3\n')
    assert ovnswap("gate", "guarded:remove").exit_code == ExitCode.OK


def test_missing_cluster_file_is_reported_with_its_key(project):
    (project / "ovnswap.toml").write_text('[cluster]\nfile = "absent.txt"\n')
    error = error_of(ovnswap("gate", "guarded:remove"), BadInput)
    assert mentions(f"{error.seen} {error.todo}", "absent.txt", "ovnswap.toml")


@pytest.mark.parametrize(
    ("text", "subject"),
    [
        ("[cluster]\nkubernetes = 1.30", "kubernetes"),
        ('[cluster]\nkube_ovn = "v1.16.2"', "kube_ovn"),
        ('[cluster]\nkube-ovn = "latest"', "latest"),
        ("[cluster]\nmembers = true", "members"),
        ("[cluster]\nmembers = 10", "members"),
        ("[cluster]\nmax-stall = nan", "max-stall"),
        ('[cluster]\nmembers = 3\nfile = "cluster.txt"', "members"),
        ("members = 3", "members"),
        ("version = 2", "version"),
        ("[procedures.replace.sh]", "quotes"),
        ("[procedures]\nmembers = 3", "quotes"),
        ('[procedures."a.sh"]\narguments = "cp3"', "arguments"),
        ('[procedures."a.sh"]\nstubs = ["kubectl"]', "kubectl"),
        ('[procedures."a.sh"]\nnew-nodes = ["cp4=10.0.0"]', "cp4=10.0.0"),
        ('[procedures."a.sh"]\nnew-nodes = ["cp4", "cp4"]', "cp4"),
        ('[procedures."a.sh"]\nnew-nodes = ["cp4"]\ndown = "cp4"', "cp4"),
        ('[procedures."a.sh"]\ndown = ["cp3"]', "down"),
        ('[cluster]\ndown = "cp3"', "down"),
        ("[cluster", "TOML"),
        pytest.param("#" * (limits.SETTINGS.size + 1), "MiB", id="oversized"),
        pytest.param("a = " + "[" * 50_000, "nested", id="deeply-nested"),
    ],
)
def test_invalid_configuration_is_rejected_with_its_location(project, text, subject):
    (project / "ovnswap.toml").write_text(text)
    result = ovnswap("gate", "guarded:remove")
    assert result.exit_code == ExitCode.USAGE
    assert "ovnswap.toml" in error_of(result, BadInput).seen
    assert subject in result.stderr


def test_missing_explicit_configuration_is_rejected(project):
    assert mentions(error_of(ovnswap("gate", "guarded", "--config", "absent.toml"), BadInput).seen, "absent.toml")


@pytest.mark.parametrize(
    "content",
    [
        CONFIG.replace("\n", "\r\n").encode(),
        codecs.BOM_UTF8 + CONFIG.encode(),
        CONFIG.encode("utf-16"),
        CONFIG.strip().encode(),
    ],
    ids=["crlf", "bom", "utf-16", "no-final-newline"],
)
def test_configuration_is_read_as_editors_save_it(project, content):
    expected = load_config(project / "ovnswap.toml")
    (project / "ovnswap.toml").write_bytes(content)
    assert load_config(project / "ovnswap.toml") == expected


def to_statement(table):
    values = {key.replace("-", "_"): tuple(value) if isinstance(value, list) else value for key, value in table.items()}
    return Statement(**values)


@given(start=st.integers(0, len(CONFIG)), length=st.integers(0, 12), inserted=st.text('[]"=.,\n {}0a\\-', max_size=4))
def test_damaged_configuration_loads_completely_or_is_rejected(tmp_path_factory, start, length, inserted):
    path = tmp_path_factory.getbasetemp() / "damaged.toml"
    path.write_text(CONFIG[:start] + inserted + CONFIG[start + length :])
    try:
        config = load_config(path)
    except BadInput:
        return
    document = tomllib.loads(path.read_text())
    assert set(document) <= {"cluster", "procedures"}
    assert config.cluster == to_statement(document.get("cluster", {}))
    assert config.procedures == {name: to_statement(table) for name, table in document.get("procedures", {}).items()}


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ((), Statement()),
        (("--kube-ovn", "v1.14.5", "--kubernetes", "1.30", "--members", "5"), Statement("v1.14.5", "1.30", members=5)),
    ],
)
def test_init_states_only_what_user_passed(tmp_path, options, expected):
    assert ovnswap("init", str(tmp_path), *options).exit_code == 0
    assert load_config(tmp_path / "ovnswap.toml").cluster == expected


def test_init_writes_nothing_if_release_is_invalid(tmp_path):
    assert ovnswap("init", str(tmp_path), "--kube-ovn", 'v1.16.2"\nmembers = 1').exit_code == ExitCode.USAGE
    assert not list(Path(tmp_path).iterdir())


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_appended_text_with_byte_order_mark_is_read(tmp_path, encoding):
    path, parts = tmp_path / "ovnswap.toml", ("version = 1\r\n[cluster]\r\n", "members = 7\r\n")
    path.write_bytes("".join(parts).encode())
    expected = load_config(path)
    path.write_bytes(b"".join(part.encode(encoding) for part in parts))
    assert load_config(path) == expected

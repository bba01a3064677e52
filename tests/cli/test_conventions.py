"""Tests for conventions that users know from kubectl and Helm, such as shell completion, plugins and ``--watch``."""

import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml
from click.shell_completion import BashComplete

from harness.cli.app import COMMANDS, cli, complete_for_kubectl
from harness.cli.commands import completion
from harness.cli.commands.gate import _split_arguments
from harness.cli.options import verbs
from harness.errors import BadInput, ExitCode
from tests.support.cli import OLD_NODE, PAGE, SIM, TEXT, error_message, error_of, ovnswap, start_process
from tests.support.messages import labeled, mentions


@pytest.mark.parametrize("shell", completion.SHELLS)
def test_completion_prints_script_for_each_shell(shell: str, tmp_path: Path) -> None:
    result = ovnswap("completion", shell)
    assert result.exit_code == 0
    assert f"_OVNSWAP_COMPLETE={shell}_complete" in result.stdout
    if shell == "bash":
        subprocess.run(["bash", "-n"], input=result.stdout, text=True, check=True)


@pytest.mark.slow
def test_completion_offers_verbs_and_files(tmp_path: Path) -> None:
    variables = {"_OVNSWAP_COMPLETE": "bash_complete", "COMP_WORDS": "ovnswap plan re", "COMP_CWORD": "2"}
    child = start_process(state=tmp_path, env=variables)
    output = child.communicate(timeout=60)[0].split()
    assert {"plain,remove", "plain,replace"} <= set(output)
    assert "plain,add" not in output
    child = start_process(state=tmp_path, env={**variables, "COMP_WORDS": "ovnswap status clu"})
    assert child.communicate(timeout=60)[0].split() == ["file,clu"]


@pytest.mark.parametrize(
    ("line", "at", "names"),
    [
        ("plan remove", 3, ["", "2", "3"]),
        ("apply replace x --with", 5, ["4"]),
        ("check add k", 3, ["4"]),
        ("plan --from=FILE repair kube-ovn-control-plane2", 4, ["2"]),
        ("plan remove kube FILE", 3, ["", "2", "3"]),
        ("plan remove kube notes.txt", 3, []),
        ("plan --backend kube remove", 5, []),
    ],
)
def test_completion_offers_node_names(
    line: str, at: int, names: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / ("saved" if "FILE" in line else "cluster.txt")
    file.write_bytes((PAGE.parent / "clusters/version-1.txt").read_bytes())
    (tmp_path / "notes.txt").write_text("no cluster")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    monkeypatch.setenv("COMP_WORDS", f"ovnswap {line.replace('FILE', file.name)}")
    monkeypatch.setenv("COMP_CWORD", str(at))
    output = BashComplete(cli, {}, "ovnswap", completion.COMPLETION_VARIABLE).complete()
    assert output.split() == [f"plain,kube-ovn-control-plane{name}" for name in names]


@pytest.mark.parametrize("command", [*(name for name in COMMANDS if name != "completion"), "apply replace", "plan add"])
def test_help_starts_with_two_examples_and_lists_at_most_12_options(command: str) -> None:
    lines = ovnswap(*command.split(), "-h").stdout.splitlines()
    examples = [line.split(">")[0].split()[1:] for line in lines[:5] if line.startswith(f"  cli {command}")]
    assert len(examples) == 2
    assert sum(line.startswith("  -") for line in lines) <= 12
    for arguments in examples:
        verb = [word for word in arguments[:2] if word in (*COMMANDS, *verbs.VERBS, "show", "release")]
        known = ovnswap(*verb, "--help" if arguments[0] == "lock" else "--help-all").stdout
        assert all(word in known for word in arguments if word.startswith("-"))


def test_short_plan_covers_every_step_in_phases() -> None:
    arguments = ("plan", "remove", OLD_NODE, *TEXT)
    short, verbose = ovnswap(*arguments).stdout, ovnswap(*arguments, "-v").stdout
    steps = re.findall(r"(?m)^(\d+) .* (yes|NO) ", verbose)
    phases = re.findall(r"(?m)^(\d+)-(\d+) .* (check|prepare|roll|kick|clean up): ", short)
    assert [n for first, last, _ in phases for n in range(int(first), int(last) + 1)] == [int(n) for n, _ in steps]
    ranges = re.findall(r"(\d+)(?:-(\d+))?", labeled(short, "stop")[0])
    unsafe = [number for first, last in ranges for number in range(int(first), int(last or first) + 1)]
    assert unsafe == [int(number) for number, safe in steps if safe == "NO"]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "next_command"), [("p.json", "ovnswap apply {} --backend kube"), ("p.sh", "sh {}\n")])
def test_plan_prints_summary_when_writing_to_file(name: str, next_command: str, tmp_path: Path) -> None:
    arguments = ("plan", "remove", OLD_NODE, *TEXT)
    result = ovnswap(*arguments, "-f", str(tmp_path / name))
    assert result.stdout == ""
    # Compare the lines after the write pause, because a script states that of its own commands.
    summary = ovnswap(*arguments).stdout.partition("\npods: ")[2]
    assert summary
    assert summary in result.stderr
    assert "\nSTEPS " in result.stderr
    assert next_command.format(tmp_path / name) in result.stderr


def test_completion_works_for_kubectl_plugin(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def completed(*arguments: str) -> list[str]:
        monkeypatch.setattr("sys.argv", ["kubectl_complete-ovnswap", *arguments])
        with pytest.raises(SystemExit, match="0"):
            complete_for_kubectl()
        return [line.partition("\t")[0] for line in capsys.readouterr().out.splitlines()]

    assert completed("pl") == ["plan", ":4"]
    assert completed("plan", "remove", "--ba") == ["--backend", ":4"]
    assert completed("lint", "") == [":0"], ":0 makes kubectl complete file names"


def test_program_name_reflects_invocation_as_kubectl_plugin(monkeypatch: pytest.MonkeyPatch) -> None:
    from harness.cli.app import _program_name

    monkeypatch.setattr("sys.argv", ["/usr/local/bin/kubectl-ovnswap"])
    assert _program_name() == "kubectl ovnswap"
    monkeypatch.setattr("sys.argv", ["ovnswap"])
    assert _program_name() == "ovnswap"


@pytest.mark.parametrize("verb", verbs.VERBS)
def test_operation_given_without_subcommand_suggests_plan_and_apply(verb: str) -> None:
    result = ovnswap(verb, "node 3", "cluster.txt")
    assert result.exit_code == ExitCode.USAGE
    assert f"`ovnswap plan {verb} 'node 3' cluster.txt`" in error_message(result)
    assert f"`ovnswap apply {verb} 'node 3' cluster.txt --backend sim`" in error_message(result)


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--backend", "sim")])
def test_commands_suggested_for_bare_operation_work(options: tuple[str, ...]) -> None:
    message = error_message(ovnswap("remove", "kube-ovn-control-plane3", *options))
    commands = re.findall("`ovnswap (.*?)`", message)
    assert [ovnswap(*command.split()).exit_code for command in commands] == [ExitCode.OK] * 2


def test_watch_with_exit_code_stops_when_cluster_becomes_unsafe(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    nb = tmp_path / "nb.txt"
    text = (PAGE / "nb.txt").read_text(encoding="utf-8")
    nb.write_text(text, encoding="utf-8")
    sleeps = []

    def sleep(seconds: float) -> None:
        sleeps.append(seconds)
        if len(sleeps) == 3:
            nb.write_text(re.sub(r"(4984 at .*last msg )\d+ ms", r"\g<1>60000 ms", text), encoding="utf-8")
        assert len(sleeps) < 9, "the watch should have stopped"

    monkeypatch.setattr("harness.cli.commands.status.time.sleep", sleep)
    files = (str(PAGE / "pods.txt"), str(nb), str(PAGE / "sb.txt"))
    result = ovnswap("status", "--watch", "--exit-code", *files)
    assert result.exit_code == ExitCode.REFUSED
    assert len(sleeps) == 3
    assert result.stdout.count("safe to work") == 2, "an unchanged status must not be printed again"


def test_ctrl_c_stops_watch_with_exit_code_0(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(seconds: float) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("harness.cli.commands.status.time.sleep", interrupted)
    result = ovnswap("status", "-w", *TEXT)
    assert (result.exit_code, result.stdout.count("safe to work")) == (0, 1), "the status should be printed once"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [((), "--watch cannot watch a lab"), ((*TEXT, "-f", "x"), "--watch cannot write to a file")],
)
def test_watch_option_cannot_be_combined_with_lab_or_output_file(arguments: tuple[str, ...], expected: str) -> None:
    result = ovnswap("status", "--watch", *arguments)
    assert result.exit_code == ExitCode.USAGE
    assert expected in error_message(result)


@pytest.mark.parametrize(
    ("command_line", "suggestion"),
    [
        ("status -f FILE", "status FILE"),
        ("status --file=FILE -o json", "status -o json FILE"),
        (f"plan remove {OLD_NODE} -f FILE", f"plan remove {OLD_NODE} FILE"),
        (f"check -fFILE remove {OLD_NODE}", f"check remove {OLD_NODE} FILE"),
        ("explain LEADER -f FILE", "status FILE"),
    ],
)
@pytest.mark.parametrize("text", ["clusters/version-1.txt", "page/pods.txt", "page/sb.txt"])
def test_file_option_does_not_overwrite_cluster_file(
    command_line: str, suggestion: str, text: str, tmp_path: Path
) -> None:
    """In kubectl, ``-f`` names an input file, so users may pass their input by mistake."""
    file = tmp_path / "cluster 1.txt"
    content = (PAGE.parent / text).read_bytes()
    file.write_bytes(content)
    result = ovnswap(*(word.replace("FILE", str(file)) for word in command_line.split()))
    assert result.exit_code == ExitCode.USAGE
    command = suggestion.replace("FILE", f"'{file}'")
    assert f"ovnswap {command};" in error_of(result, BadInput).todo
    assert file.read_bytes() == content


@pytest.mark.slow
def test_file_option_overwrites_previous_output(tmp_path: Path) -> None:
    cluster = str(PAGE.parent / "clusters" / "version-1.txt")
    for form in ("table", "json", "sh", "md"):
        for _ in range(2):
            assert ovnswap("plan", "remove", OLD_NODE, cluster, "-o", form, "-f", str(tmp_path / form)).exit_code == 0
    for arguments in (("status", cluster), ("collect",), ("collect", "--redact", cluster)):
        for _ in range(2):
            assert ovnswap(*arguments, "-f", str(tmp_path / "result")).exit_code == 0


def test_help_and_version_work_as_subcommands() -> None:
    assert ovnswap("help").stdout == ovnswap("-h").stdout
    assert ovnswap("help", "plan", "remove").stdout == ovnswap("plan", "remove", "-h").stdout
    assert ovnswap("version").stdout == ovnswap("--version").stdout


def test_mistyped_command_suggests_correct_command(tmp_path: Path) -> None:
    assert mentions(error_message(ovnswap("statsu")), "'statsu'", "'status'")
    file = tmp_path / "cluster.txt"
    file.touch()
    assert mentions(error_message(ovnswap(str(file))), f"ovnswap status {file}")


@pytest.mark.parametrize(
    ("command_line", "answer"),
    [
        ("drain x", "'ovnswap plan remove NODE'"),
        ("rollback", "'ovnswap abort --rollback'"),
        ("completion", "bash, zsh, fish"),
        ("plan replace a with b", "-> add --with b;"),
        (f"plan replace a --with {PAGE}/nb.txt", f": --with NEW {PAGE}/nb.txt"),
    ],
)
def test_common_mistake_suggests_fix(command_line: str, answer: str) -> None:
    assert answer in error_message(ovnswap(*command_line.split()))


def test_gate_separates_runbooks_from_kubectl_output_files() -> None:
    page, texts = str(PAGE / "remove.txt"), tuple(str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt"))
    assert _split_arguments(("guarded", page, *texts, str(PAGE))) == (("guarded", page), (*texts, str(PAGE)))


def test_apply_and_history_mark_lab_runs(tmp_path: Path) -> None:
    env = {"XDG_STATE_HOME": str(tmp_path)}
    assert labeled(ovnswap("apply", "remove", OLD_NODE, *SIM, env=env).stdout, "lab")
    listed = ovnswap("history", env=env).stdout.splitlines()
    assert mentions(listed[-1], "lab")
    assert max(map(len, listed)) <= 80
    assert labeled(ovnswap("history", listed[1].split()[0], env=env).stdout, "lab")


def test_help_all_lists_lab_options_in_separate_section() -> None:
    for arguments in (("status",), ("plan", "remove"), ("apply", "remove"), ("lint",)):
        assert "--members" not in ovnswap(*arguments, "-h").stdout
        own, _, others = ovnswap(*arguments, "--help-all").stdout.partition("\nCluster selection:\n")
        lab = others.partition("\nLab (--backend sim or ovsdb):\n")[2]
        assert "--output" in own
        assert "--members" in lab
        assert "--context NAME" not in own + lab


@pytest.mark.parametrize("arguments", [("status", *TEXT), ("plan", "remove", OLD_NODE, *TEXT), ("explain", "LEADER")])
def test_yaml_output_matches_json_output(arguments: tuple[str, ...]) -> None:
    output = ovnswap(*arguments, "-o", "yaml").stdout
    assert output.startswith("apiVersion: ovnswap/v1\n")
    assert yaml.safe_load(output) == json.loads(ovnswap(*arguments, "-o", "json").stdout)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "head"), [("plan.yaml", ""), ("plan.YAML", "---\n"), ("a.yml", "# ours\n\n--- \n")])
def test_apply_runs_plan_saved_as_yaml(tmp_path: Path, name: str, head: str) -> None:
    path = tmp_path / name
    assert ovnswap("plan", "remove", OLD_NODE, *SIM, "-f", str(path)).exit_code == 0
    text = path.read_text(encoding="utf-8")
    assert text.startswith("apiVersion: ")
    path.write_text(head + text, encoding="utf-8")
    assert ovnswap("apply", str(path), *SIM).exit_code == 0


@pytest.mark.parametrize("command", ["apply", "rehearse"])
def test_invalid_yaml_plan_reports_line_number(tmp_path: Path, command: str) -> None:
    path = tmp_path / "plan.yaml"
    path.write_text("apiVersion: ovnswap/v1\nkind: Plan\nold: {node: a\n", encoding="utf-8")
    result = ovnswap(command, str(path))
    assert result.exit_code == ExitCode.USAGE
    assert mentions(str(error_of(result, BadInput)), "YAML", "line 4")


def test_wide_status_shows_all_columns() -> None:
    assert "NODE_IPS" in ovnswap("status", *TEXT, "-o", "wide").stdout
    assert ovnswap("status", *TEXT, "-v").stdout == ovnswap("status", *TEXT, "-o", "wide").stdout
    assert "NODE_IPS" not in ovnswap("status", *TEXT).stdout.partition("input: ")[0]


def test_dry_run_option_accepts_missing_value() -> None:
    for arguments in (("apply", "remove", OLD_NODE, "--dry-run"), ("apply", "--dry-run", "remove", OLD_NODE)):
        error = error_of(ovnswap(*arguments, *SIM), BadInput)
        assert mentions(error.seen, "--dry-run")
        assert mentions(error.todo, f"ovnswap plan remove {OLD_NODE}")
    assert "'client' is not 'server'" in error_message(ovnswap("apply", "remove", OLD_NODE, "--dry-run", "client"))


@pytest.mark.parametrize(
    ("command_line", "suggestion"),
    [
        ("apply -f plan.json --yes", "-> ovnswap apply plan.json --yes"),
        (f"plan remove {OLD_NODE} -o plan.md", "use -f plan.md"),
        (f"plan remove node/{OLD_NODE} PAGE", f"-> use {OLD_NODE}"),
        (f"plan remove {OLD_NODE.upper()} PAGE", f"-> use {OLD_NODE}"),
        (f"plan remove {OLD_NODE},kube-ovn-control-plane3 PAGE", "one node"),
        ("plan .", "the file must come last"),
        ("explain fault", "-> ovnswap explain faults"),
    ],
)
def test_wrong_argument_syntax_gets_suggestion_of_correct_form(command_line: str, suggestion: str) -> None:
    result = ovnswap(*(word for token in command_line.split() for word in (TEXT if token == "PAGE" else [token])))
    assert result.exit_code == ExitCode.USAGE
    assert suggestion in error_message(result)

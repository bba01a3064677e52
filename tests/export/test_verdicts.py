"""Every export gets a verdict: the built-in shell can run its text, for each verb and on each release of the gate."""

import json
import shlex
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest
from tree_sitter import Node

from harness import executors
from harness.cluster import Versions
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.export.script import _load_functions
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.runbooks.execution.exports import stalls
from harness.runbooks.execution.exports.shell import ExportShell
from harness.shell.cmdline import bash_grammar
from harness.shell.errors import Unknown
from harness.shell.interpreter import Ended, LoopControl, ProgramCall, Shell, ShellProgram
from tests.support.backups import insert, write_backup
from tests.support.cli import SIM, ovnswap

SECOND, THIRD, SPARE = (f"kube-ovn-control-plane{number}" for number in (2, 3, 4))
BACKUP = "saved.db"
REQUESTS = {
    "add": ([SPARE], []),
    "remove": ([THIRD], []),
    "replace": ([SECOND, "--with", SPARE], []),
    "readdress": ([THIRD], [f"new-address@{THIRD}"]),
    "repair": ([SECOND], [f"kicked@{SECOND}"]),
    "recover": (["--gone", SECOND, "--gone", THIRD], [f"node-loss@{SECOND}", f"node-loss@{THIRD}"]),
    "restore": ([BACKUP], []),
}
"""The arguments of each verb, and the initial faults that make it necessary."""
REFUSED = {("v1.15.9", "readdress"), ("v1.15.9", "repair")}
"""The requests that get no plan, because a leader of that release deletes its database after such a kick."""
STATEMENT_TYPES = ("command", "test_command", "variable_assignment", "case_statement", "redirected_statement")


class DryShell(ExportShell):
    """A shell in which the exported functions and the commands that act on the cluster succeed without running."""

    def missing(self, shell: Shell, name: str) -> str:
        return "1"  # This is valid as a number, a name and a pattern.

    async def call(self, call: ProgramCall, program: ShellProgram | None) -> int:
        if call.name in (*_load_functions(), "kubectl", "sleep", "1"):
            return 0
        return await super().call(call, program)


def list_statements(node: Node) -> Iterator[str]:
    if node.type in STATEMENT_TYPES:
        yield bash_grammar.node_source(node)
    for child in node.children:
        yield from list_statements(child)


def find_rejected_statements(text: str) -> dict[str, str]:
    """Run each statement of ``text`` by itself, whichever branch contains it. Return the errors by statement."""
    root = bash_grammar.parse(text).root_node
    assert not any(map(bash_grammar.has_syntax_error, root.children))
    rejected = {}
    with closing(executors.create("sim", ClusterSpec())) as lab:
        for statement in dict.fromkeys(list_statements(root)):
            try:
                with suppress(Ended, LoopControl):
                    DryShell(lab).run(statement)
            except Unknown as error:
                rejected[statement] = str(error)
    return rejected


@pytest.mark.slow
def test_built_in_shell_accepts_every_statement_of_exported_functions() -> None:
    assert find_rejected_statements("\n".join(_load_functions().values())) == {}


@pytest.mark.parametrize("statement", ["sed y/a/b/", "cut --zero-terminated -f 1", "case a in a) ;& b) ;; esac", "bc"])
def test_unsupported_statement_is_found_in_branch_that_never_runs(statement: str) -> None:
    assert [*find_rejected_statements(f"rare() {{\n  if false; then\n    {statement}\n  fi\n}}\n")] == [statement]


@pytest.mark.slow
@pytest.mark.sampled("exports", 3)
@pytest.mark.parametrize("form", ["sh", "md"])
@pytest.mark.parametrize("verb", REQUESTS)
@pytest.mark.parametrize(
    "versions",
    [
        pytest.param(versions, id=versions.kube_ovn, marks=pytest.mark.unsampled if versions == TODAY else ())
        for versions in VERSION_PROFILES
    ],
)
def test_export_passes_fault_free_rehearsal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, versions: Versions, verb: str, form: str
) -> None:
    monkeypatch.chdir(tmp_path)
    arguments, faults = REQUESTS[verb]
    write_backup(tmp_path / BACKUP, insert(1, "web"))
    # To predict the stall, `plan` would execute the text twice more.
    monkeypatch.setattr(stalls, "with_export_stalls", lambda durations, *_: durations)
    lab = ["--kubernetes", "{}.{}".format(*versions.kubernetes), "--kube-ovn", versions.kube_ovn, "--ovs", versions.ovs]
    lab += [f"--initial-fault={fault}" for fault in faults]
    planned = ovnswap("plan", verb, *arguments, *SIM, *lab, "-f", f"plan.{form}")
    if (versions.kube_ovn, verb) in REFUSED:
        assert planned.exit_code == ExitCode.REFUSED, planned.output
        return
    assert planned.exit_code == ExitCode.OK, planned.output
    command = next(line for line in planned.output.replace("\\\n", "").splitlines() if "  ovnswap rehearse " in line)
    result = ovnswap(*shlex.split(command)[1:], "--no-faults", "-o", "json")
    # The exit code is 7 if the lab cannot execute the text, and therefore runs only its steps.
    assert result.exit_code == ExitCode.OK, result.output
    assert json.loads(result.stdout)["runs"] == ["done"]
    assert f"tested: Kube-OVN {versions.kube_ovn};" in result.stderr

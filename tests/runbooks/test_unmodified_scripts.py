"""Tests for running unmodified scripts against a lab: their isolation, their inferred cluster and their verdict."""

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from ci.tiers import mark_cases
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.errors import BadInput
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution import program as execution_program
from harness.runbooks.execution import result as execution_result
from harness.runbooks.execution import sandbox_lab, script_run
from harness.runbooks.execution.program import runbook_to_script
from harness.runbooks.formats.source_file import interpreter_command
from tests.support.cli import error_message, ovnswap
from tests.support.lab.session import has_ansible_kubernetes_collection, needs_kubectl
from tests.support.messages import mentions
from tests.support.paths import RUNBOOKS_DIR, SCRIPTS_DIR

pytestmark = pytest.mark.slow

SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
needs_sandbox = pytest.mark.skipif(
    bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}"
)
sampled = pytest.mark.sampled("scripts as they are", 3)
SPEC = ClusterSpec(spares=1, versions=V1_17_6)
KUBECTL = "kubectl -n kube-system"
LITERAL = RUNBOOKS_DIR / "literal"
"""Scripts with hard-coded node names and addresses."""


def write_script(folder: Path, text: str, name: str = "script.sh") -> Path:
    path = folder / name
    path.write_text(text, encoding="utf-8")
    return path


@needs_sandbox
def test_sandboxed_script_cannot_affect_or_read_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The script tries to overwrite a file, kill a process and read a kubeconfig, all created by this test."""
    home = tmp_path / "home"
    (home / ".kube").mkdir(parents=True)
    (home / ".kube" / "config").write_text("token-of-this-test")
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("KUBECONFIG", str(home / ".kube" / "config"))
    monkeypatch.setenv("SOME_TOKEN", "word-of-this-test")
    (tmp_path / "kept").write_text("as it was")
    bystander = subprocess.Popen(["sleep", "60"])
    text = f"""
    mkdir -p {tmp_path} && echo other >{tmp_path}/kept && echo new >{tmp_path}/new
    kill -9 {bystander.pid}
    cat {home}/.kube/config
    env
    echo it ran
    """
    try:
        run = script_run.run_script(
            write_script(tmp_path, text),
            ClusterSpec(members=1, versions=V1_17_6),
            execution_method=execution_result.SANDBOX,
        )
        assert bystander.poll() is None
    finally:
        bystander.kill()
        bystander.wait()
    assert run.code == 0
    assert "it ran" in run.output
    assert "of-this-test" not in run.output
    assert sorted(os.listdir(tmp_path)) == ["home", "kept", "script.sh"]
    assert (tmp_path / "kept").read_text() == "as it was"


def test_script_is_not_run_without_sandbox(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bubblewrap, "unavailable_reason", lambda: "bubblewrap is not installed")
    marker = tmp_path / "ran"
    with pytest.raises(BadInput, match="bubblewrap is not installed"):
        script_run.run_script(write_script(tmp_path, f"mkfifo {marker}"), SPEC)
    result = ovnswap("rehearse", str(write_script(tmp_path, f"mkfifo {marker}")), "--as-is")
    assert (result.exit_code, "bubblewrap is not installed" in error_message(result)) == (2, True)
    assert not marker.exists()


@pytest.mark.parametrize(
    ("name", "text", "program"),
    [
        ("a.sh", "ls", "bash"),
        ("a.py", "1", "python3"),
        ("a", "#!/usr/bin/env python\n", "python3"),
        ("a", "#!/bin/sh -e\n", "sh"),
        ("a.yml", "- hosts: all", "ansible-playbook"),
    ],
)
def test_interpreter_is_chosen_by_shebang_or_extension(name: str, text: str, program: str) -> None:
    assert interpreter_command(Path(name), text) == [program, f"/script/{name}"]


DOCUMENT = """# Take kube-ovn-control-plane2 out

    172.18.0.5 is `d64b` in nb and `e9f7` in sb:

```bash
# kubectl ko nb kick d64b
started removal
# kubectl ko sb kick e9f7
started removal
# kubectl label node kube-ovn-control-plane2 kube-ovn/role-
```

Then on the node:

```bash
rm -rf /etc/origin/ovn
kubectl ko nb status | grep d64b
```
"""


def test_document_is_converted_to_script_for_inferred_cluster(tmp_path: Path) -> None:
    document = write_script(tmp_path, DOCUMENT, "page.md")
    text, numbers = runbook_to_script(DOCUMENT, document.name, "b", ["a", "b"])
    commands = [(number, line) for number, line in zip(numbers, text.splitlines(), strict=True) if number]
    assert [line.split()[0] for _, line in commands[1::2]] == ["kubectl", "kubectl", "kubectl", "rm", "kubectl"]
    assert all(line.startswith("export OVNSWAP_LAB_HERE=b;") for _, line in commands[::2])
    assert all(DOCUMENT.splitlines()[number - 1].endswith(line) for number, line in commands[1::2])
    spec = execution_program.infer_program_cluster(document, SPEC)
    assert {entry.begins for entry in spec.ids} == {"d64b", "e9f7"}
    assert execution_program.infer_program_cluster(document, spec) is spec
    assert execution_program.infer_program_cluster(write_script(tmp_path, "kubectl get node\n"), SPEC) is SPEC


@sampled
@needs_sandbox
@needs_kubectl
@pytest.mark.parametrize(
    ("name", "is_correct"), [("in-first", True), ("chart-after", False), ("out-one-too-many", False)]
)
def test_script_gets_same_verdict_in_sandbox_and_in_rehearsal(name: str, is_correct: bool) -> None:
    path = LITERAL / f"{name}.sh"
    run = script_run.run_script(path, execution_program.infer_program_cluster(path, SPEC))
    assert (not run.failures) == is_correct, run.output
    rehearsal = ovnswap("rehearse", str(path), "--no-faults")
    assert (rehearsal.exit_code == 0) == is_correct, rehearsal.output


@needs_sandbox
@needs_kubectl
def test_script_can_read_only_referenced_non_hidden_files(tmp_path: Path) -> None:
    """A change made in a sourced file is reported with that file's name and line."""
    (tmp_path / "lib").mkdir()
    write_script(tmp_path / "lib", ". lib/more.sh\nfew() {\n\n  more 2\n}\n", "ovn.sh")
    write_script(
        tmp_path / "lib",
        "more() { kubectl -n kube-system scale deploy kube-ovn-controller --replicas=$1; }\n",
        "more.sh",
    )
    write_script(tmp_path, "secret", ".env")
    write_script(tmp_path, "secret", "other")
    text = '#!/bin/bash\nset -e\nsource "$(dirname "$0")/lib/ovn.sh"\nls -A\nfew\ncat .env\n'
    run = script_run.run_script(write_script(tmp_path, text), SPEC)
    assert run.output.splitlines()[:2] == ["lib", "script.sh"]
    assert [(entry.file, entry.line) for entry in run.changes] == [(str(tmp_path / "lib" / "more.sh"), 1)]
    assert "secret" not in run.output
    assert run.code == 1


@needs_sandbox
@needs_kubectl
def test_carriage_returns_are_preserved_in_sandbox(tmp_path: Path) -> None:
    path = tmp_path / "script.sh"
    path.write_bytes(f"{KUBECTL} scale deploy kube-ovn-controller --replicas=1\r\n".encode())
    assert 'invalid argument "1\\r"' in script_run.run_script(path, SPEC).output


@needs_sandbox
@needs_kubectl
def test_kubectl_command_after_node_shell_prompt_runs_outside_that_node(tmp_path: Path) -> None:
    """Lab nodes have no kubectl, so only the other commands run on the node itself."""
    prompt = "root@kube-ovn-control-plane2:~# "
    text = f"{prompt}{KUBECTL} scale deploy kube-ovn-controller --replicas=1\n{prompt}rm /etc/origin/ovn/ovnsb_db.db\n"
    run = script_run.run_script(write_script(tmp_path, text, "session.txt"), SPEC)
    assert [(entry.client_name, entry.lines[0]) for entry in run.changes] == [("kubectl scale", 1), ("kubectl exec", 2)]
    assert "exec in kube-ovn-control-plane2: " in run.changes[1].what


def test_document_without_commands_is_rejected() -> None:
    with pytest.raises(BadInput, match=r"page\.md.*-> .*#!/bin/bash"):
        runbook_to_script("# Replace a node\n\nAsk somebody.\n", "page.md", "a", ["a"])


@sampled
@needs_sandbox
@needs_kubectl
def test_document_commands_run_in_sandbox(tmp_path: Path) -> None:
    """The document's server IDs and ``kubectl ko`` must work, and node commands must run on the node."""
    document = write_script(tmp_path, DOCUMENT, "page.md")
    run = script_run.run_script(document, execution_program.infer_program_cluster(document, SPEC))
    assert run.output.splitlines()[:2] == ["started removal"] * 2
    assert "exec in kube-ovn-control-plane2: sh -c rm -rf /etc/origin/ovn" in [entry.what for entry in run.changes]
    assert run.code == 0, "a final grep without a match must not fail the document"


EXPECTED_FAILURES = {
    "Makefile": "",
    "add_by_hand.sh": "",
    "drain_in_turn.sh": "",
    "helm_like_apply.sh": "",
    "kick_too_many.sh": "P8: nb server at 172.18.0.4 is not responding",
    "page_with_variables.sh": "quorum",
    "replace_with_functions.sh": "",
    "restart_all.sh": "quorum",
    "restart_all_tasks.yml": "quorum",
    "restart_in_turn.yml": "",
    "restart_one_by_one.sh": "",
    "scale_by_module.yml": "quorum",
    "scale_clients_by_module.yml": "",
    "scale_to_nothing.py": "quorum",
    "wait_for_ever.sh": "P9: deployment/ovn-central has 4 replicas, expected 3",
    "watch_and_restart.py": "",
    "wipe_a_member.sh": "nb on kube-ovn-control-plane is missing acknowledged writes",
}
"""A part of the first failure expected for each script, or "" if the script is correct."""


@pytest.mark.sampled("scripts as people write them", 12)
@needs_sandbox
@needs_kubectl
@pytest.mark.parametrize("name", mark_cases(EXPECTED_FAILURES, pytest.mark.needs_libraries, "*.yml"))
def test_sample_script_gets_expected_verdict(name: str) -> None:
    program = interpreter_command(SCRIPTS_DIR / name, (SCRIPTS_DIR / name).read_text())[0]
    if shutil.which(program) is None or (name.endswith("by_module.yml") and not has_ansible_kubernetes_collection()):
        fix = sandbox_lab.INSTALL_COMMANDS.get(program, "install it")
        pytest.skip(f"{program} or one of its modules is not installed: {fix}")
    run = script_run.run_script(SCRIPTS_DIR / name, SPEC)
    first = run.failures[0] if run.failures else ""
    assert (EXPECTED_FAILURES[name] in first, bool(first)) == (True, bool(EXPECTED_FAILURES[name])), run
    assert ("Wrong" in (SCRIPTS_DIR / name).read_text()) is bool(EXPECTED_FAILURES[name])


def test_every_sample_script_has_expected_verdict() -> None:
    assert sorted(EXPECTED_FAILURES) == sorted(path.name for path in SCRIPTS_DIR.iterdir())


@sampled
@needs_sandbox
@needs_kubectl
def test_script_run_is_deterministic(tmp_path: Path) -> None:
    """Simulated time only advances while the script waits, so host load has no effect."""
    ready = f"{KUBECTL} wait --for=condition=Ready pod -l app=ovn-central --timeout=5m"
    path = write_script(
        tmp_path,
        f"{KUBECTL} delete pod -l ovn-nb-leader=true\n{ready}\n{KUBECTL} scale deploy ovn-central --replicas=2",
    )
    first, second = (script_run.run_script(path, SPEC) for _ in range(2))
    assert len(first.changes) == 2
    assert [(entry.at, entry.what) for entry in first.changes] == [(entry.at, entry.what) for entry in second.changes]


@sampled
@needs_sandbox
@needs_kubectl
def test_fault_is_injected_when_script_makes_specified_change(tmp_path: Path) -> None:
    node = SPEC.node_names()[0]
    text = f"{KUBECTL} scale deploy kube-ovn-controller --replicas=1; sleep 60; kubectl get node; date -u +%M:%S\n"
    run = script_run.run_script(
        write_script(tmp_path, text), SPEC, [PlannedFault(1, Position.DURING, "node-loss", node)]
    )
    assert "NotReady" in run.output
    assert run.output.splitlines()[-1] == "01:00"
    assert run.failures == ()


@needs_sandbox
@needs_kubectl
def test_script_starts_with_initial_faults_applied(tmp_path: Path) -> None:
    """Quorum that was lost before the script started is not attributed to the script."""
    members = SPEC.node_names()[:3]
    lost = replace(SPEC, begin=tuple(("node-loss", node) for node in members[1:]))
    text = "kubectl get node; kubectl -n kube-system rollout restart ds/kube-ovn-cni"
    run = script_run.run_script(write_script(tmp_path, text), lost)
    assert run.output.count("NotReady") == 2
    assert run.leaderless_databases == ("nb", "sb")
    assert run.failures
    assert not run.has_lost_quorum


def test_initial_fault_is_validated_against_inferred_nodes(tmp_path: Path) -> None:
    document = write_script(tmp_path, "kubectl ko nb status\nkubectl label node cp2 kube-ovn/role-\n")
    result = ovnswap("rehearse", str(document), "--no-faults", "--initial-fault", "node-loss@nowhere")
    assert mentions(error_message(result), "--initial-fault node-loss@nowhere")
    assert mentions(error_message(result).partition(" -> ")[2], "cp2")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("shell.sh", "kubectl label node cp5 kube-ovn/role=master"),
        ("text.py", 'import os\nos.system("kubectl label node cp5 kube-ovn/role=master")'),
        ("words.py", 'run(["kubectl", "label", "node", "cp5", "kube-ovn/role=master", "-n", space], check=True)'),
        ("called", '#!/usr/bin/env python3\nLINE = """\n  kubectl label node cp5 kube-ovn/role=master\n"""'),
        ("play.yml", "- hosts: localhost\n  tasks:\n  - command: kubectl label node cp5 kube-ovn/role=master\n"),
    ],
)
def test_inferred_cluster_has_nodes_named_in_program(name: str, text: str, tmp_path: Path) -> None:
    assert "cp5" in execution_program.infer_program_cluster(write_script(tmp_path, text, name), SPEC).node_names()


def test_inferred_cluster_has_removed_node_as_member_and_added_node_as_spare(tmp_path: Path) -> None:
    text = (
        "kubectl label node new kube-ovn/role=master\nkubectl ko nb kick 1a2b\nkubectl label node old kube-ovn/role-\n"
    )
    spec = execution_program.infer_program_cluster(write_script(tmp_path, text), SPEC)
    assert "old" in spec.node_names()[: spec.members]
    assert "new" in spec.node_names()[spec.members :]


@pytest.mark.parametrize("text", ["import os\nos.listdir()", "def broken(:", "x = [1, 'kubectl']"])
def test_program_without_node_names_gets_default_cluster(text: str, tmp_path: Path) -> None:
    assert execution_program.infer_program_cluster(write_script(tmp_path, text, "x.py"), SPEC) is SPEC

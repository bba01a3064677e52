"""Run ``plan.sh`` and its printed rollback on real pods, with real kubectl and only the roles in ``ci/rbac.yaml``."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster import CENTRAL
from harness.cluster.spec import TODAY, ClusterSpec
from harness.executors.kind.executor import KindExecutor
from tests.support.kind.restricted_users import Users
from tests.support.paths import ROOT
from tests.support.pseudo_terminal import TerminalProgram
from tests.support.truth import rollbacks
from tests.support.truth.terminal import PROMPT

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(3600)]


class Shell:
    """The shell of an operator whose kubectl uses ``kubeconfig``."""

    def __init__(self, kubeconfig: Path, directory: Path) -> None:
        self.directory = directory
        (directory / "bin").mkdir()
        (directory / "bin/ovnswap").write_text(f'#!/bin/sh\nexec {sys.executable} -m harness "$@"\n')
        (directory / "bin/ovnswap").chmod(0o755)
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("OVNSWAP_")}
        self.env |= {"KUBECONFIG": str(kubeconfig), "PYTHONPATH": str(ROOT), "XDG_STATE_HOME": str(directory)}
        self.env["PATH"] = f"{directory / 'bin'}:{os.environ['PATH']}"

    def run(self, command: str) -> str:
        result = subprocess.run(
            ["sh", "-c", command], env=self.env, cwd=self.directory, capture_output=True, text=True, check=False
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def get(self, arguments: str):
        return json.loads(self.run(f"kubectl -n kube-system get {arguments} -o json"))

    def list_pods(self, app: str) -> set[str]:
        items = self.get(f"pod -l app={app}")["items"]
        return {item["metadata"]["name"] for item in items if "deletionTimestamp" not in item["metadata"]}

    def run_script(self, name: str, on_step: Callable[[str], None] = lambda _title: None) -> str:
        """Run the script, confirm each prompt, and run the commands that it names for a node. Return its output."""
        screen = unanswered = ""
        titles: list[str] = []
        with TerminalProgram(["sh", name], self.env, self.directory) as program:
            while (received := program.read()) is not None:
                screen += received.decode(errors="replace")
                unanswered += received.decode(errors="replace")
                for title in re.findall(r"(?m)^step \d+: (.*)\r\n", screen)[len(titles) :]:
                    titles.append(title)
                    on_step(title)
                if unanswered.endswith(PROMPT):
                    for node, command in re.findall(r"On ([a-z0-9.-]+), run: +([^\r\n]+)", unanswered):
                        # A new node lacks the directory, and an operator would ignore that error of cd.
                        script = f"mkdir -p {ClusterSpec().directory}; {command}"
                        subprocess.run(["docker", "exec", node, "sh", "-c", script], check=True)
                    os.write(program.master, b"go\n")
                    unanswered = ""
        assert program.exit_code == 0, screen
        assert not re.search(r"Forbidden|forbidden|warning:", screen), screen
        return screen


def run_until_join(shell: Shell, old: str, new: str, *, names_container: bool) -> rollbacks.Instruction:
    """Run a replacement until the new node has joined, and return the rollback that it prints there."""
    shell.run("ovnswap collect >collect.sh && sh collect.sh >cluster.txt")
    shell.run(f"ovnswap plan replace {old} --with {new} cluster.txt -f plan.sh")
    script = (shell.directory / "plan.sh").read_text()
    join = int(re.search(r"(?m)^# (\d+)\. roll pod 1 of", script)[1])
    start = script[: re.search(rf"(?m)^(?:phase {join + 1} |# {join + 1}\. )", script).start()]
    if not names_container:  # The exports of 0.7.0 did not.
        start, count = re.subn(r"(?s)(set env (?:(?!-c ).)*?)-c (?:\\\n *)?[\w-]+ ", r"\1", start)
        assert count
    (shell.directory / "start.sh").write_text(start)
    shell.run_script("start.sh")
    return rollbacks.read_from_script(script, join)


@pytest.mark.parametrize("fresh_lab", [ClusterSpec(members=3, spares=1, versions=TODAY)], indirect=True, ids=["today"])
@pytest.mark.parametrize("names_container", [True, False], ids=["current-export", "older-export"])
def test_printed_rollback_deletes_only_predicted_pods(
    fresh_lab: KindExecutor, users: Users, names_container: bool, tmp_path: Path, ovn_record
) -> None:
    shell, view = Shell(users.bound_to_the_shipped_roles(tmp_path / "kubeconfig"), tmp_path), fresh_lab.view()
    old = view.node_at(view.node_ips[1])
    new = next(node for node in view.nodes if node not in view.labelled())
    template = shell.get(f"deployment {CENTRAL}")["spec"]["template"]
    assert [container["name"] for container in template["spec"]["initContainers"]] == ["hostpath-init"]
    members, switches = shell.list_pods(CENTRAL), shell.list_pods("ovs")

    *planning, last = run_until_join(shell, old.name, new.name, names_container=names_container).reverse
    assert last == "sh rollback.sh"
    assert "replace" in shell.get("lease ovnswap")["metadata"]["annotations"]["ovnswap/runs"]
    shell.run(" && ".join(planning))
    calls = re.findall(r"\b(roll_next|make_room) \d", (tmp_path / "rollback.sh").read_text().partition("\nstep 1 ")[2])
    remaining_by_step = {}
    shell.run_script("rollback.sh", lambda title: remaining_by_step.update({title: members & shell.list_pods(CENTRAL)}))

    deleted = members - shell.list_pods(CENTRAL)
    ovn_record(predicted=len(calls), deleted=sorted(deleted))
    assert len(deleted) == len(calls) == (0 if names_container else 3)
    assert remaining_by_step[f"resume {CENTRAL}"] == members - deleted, "a member restarted after the last guard"
    assert shell.list_pods("ovs") == switches
    assert (shell.get(f"deployment {CENTRAL}")["spec"]["template"] == template) is names_container
    assert fresh_lab.view().node_ips == view.node_ips
    assert "ovnswap resume" not in shell.run("sh collect.sh >cluster.txt && ovnswap status cluster.txt")

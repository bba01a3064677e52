"""A repository from ``ovnswap init``, in which a test runs the gate's step of the workflow as a pull request would."""

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import yaml

from harness.cli.commands.init import WORKFLOW_PATH
from tests.support.cli import ovnswap
from tests.support.paths import ROOT

WRAPPER = """#!/bin/sh
exec {python} -m harness "$@" {options}
"""
"""The program ``ovnswap`` on the workflow's PATH. It can add options that shorten the gate."""


@dataclass
class Repository:
    """A clone whose branch ``origin/main`` has the project from ``ovnswap init`` and a test's files."""

    root: Path
    project: Path

    def git(self, *arguments: str) -> None:
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.org")
        subprocess.run(["git", *identity, *arguments], cwd=self.root, check=True, capture_output=True)

    def commit(self) -> None:
        self.git("add", "--all")
        self.git("commit", "--quiet", "--message", "change")

    def edit(self, name: str, old: str, new: str) -> None:
        text = (self.project / name).read_text()
        assert old in text
        (self.project / name).write_text(text.replace(old, new, 1))
        self.commit()

    def run_workflow(
        self, shard: int = 1, *, job_name: str = "gate", options: str = ""
    ) -> subprocess.CompletedProcess[str]:
        """Run the gate's step for one shard, in the directory and with the shell that GitHub Actions uses."""
        workflow = yaml.safe_load((self.root / WORKFLOW_PATH).read_text())
        job = workflow["jobs"][job_name]
        *_, gate, upload = job["steps"]
        (tools := self.root.parent / "tools").mkdir(exist_ok=True)
        (tools / "ovnswap").write_text(WRAPPER.format(python=shlex.quote(sys.executable), options=options))
        (tools / "ovnswap").chmod(0o755)
        env = {
            **os.environ,
            **workflow["env"],
            "PATH": f"{tools}:{os.environ['PATH']}",
            "PYTHONPATH": str(ROOT),
            "SHARD": f"{shard}/{len(job['strategy']['matrix']['shard'])}",
            "GITHUB_BASE_REF": "main",
            "GITHUB_WORKSPACE": str(self.root),
            "GITHUB_STEP_SUMMARY": str(self.root.parent / "summary.md"),
        }
        self.reports = self.root / upload["with"]["path"]
        directory = self.root / workflow["defaults"]["run"]["working-directory"]
        command = ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", gate["run"]]
        return subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, check=False)

    def run_gate(self, *options: str) -> subprocess.CompletedProcess[str]:
        """Run ``gate --base`` without shards, as another CI system would."""
        self.reports = self.project / "gate-report"
        (self.root.parent / "summary.md").write_text("")
        env = {
            **os.environ,
            "PYTHONPATH": str(ROOT),
            "GITHUB_STEP_SUMMARY": str(self.root.parent / "summary.md"),
        }
        command = [sys.executable, "-m", "harness", "gate", "--base", "origin/main", "runbooks"]
        command += ["--report", "gate-report", "--jobs", "1", "--replays", "0", *options]
        return subprocess.run(command, cwd=self.project, env=env, capture_output=True, text=True, check=False)

    def read_results(self) -> list[dict]:
        """Return the result of each procedure from the report that the workflow uploads."""
        return json.loads((self.reports / "gate.json").read_text())["subjects"]


def create_repository(tmp_path: Path, files: Mapping[str, str], *options: str, subdirectory: str = ".") -> Repository:
    """Run ``ovnswap init`` with ``options``, write ``files``, and commit everything as the base of a pull request."""
    repository = Repository(tmp_path / "clone", tmp_path / "clone" / subdirectory)
    repository.root.mkdir()
    repository.git("init", "--quiet")
    result = ovnswap("init", str(repository.project), *options)
    assert result.exit_code == 0
    for command in (line.strip() for line in result.stdout.splitlines() if line.strip().startswith("mkdir ")):
        subprocess.run(["sh", "-c", command], cwd=repository.project, check=True)
    for name, text in files.items():
        (repository.project / name).parent.mkdir(parents=True, exist_ok=True)
        (repository.project / name).write_text(text)
    repository.commit()
    repository.git("update-ref", "refs/remotes/origin/main", "HEAD")
    return repository


SHARDS = yaml.safe_load((ROOT / "ci/github/gate.yaml").read_text())["jobs"]["gate"]["strategy"]["matrix"]["shard"]

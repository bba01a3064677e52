"""``lint`` and ``gate`` give the same exit code for changes that are not simulated, and for harmless commands."""

import json
import shlex
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

K = "kubectl -n kube-system"
RESTART = (f"{K} rollout restart deploy/ovn-central", f"{K} rollout status deploy/ovn-central --timeout=600s")
HELM = "helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system --reuse-values --wait"
BAD_IMAGE = "registry.example/kube-ovn:v1.15.10"
IMAGE_PATCH = json.dumps([{"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": BAD_IMAGE}])
RELEASE = ("--kube-ovn", "v1.14.5")
FEW_RUNS = ("--runs", "2", "--jobs", "1", "--replays", "0")
OK, FAILED, INCONCLUSIVE = ExitCode.OK, ExitCode.FAILED, ExitCode.INCONCLUSIVE
SANDBOX = (in_a_sandbox, needs_kubectl)


def write_runbook(directory: Path, name: str, *lines: str) -> str:
    """Write a rolling restart followed by ``lines``, the first of which is on line 5."""
    commands = "\n".join([*RESTART, *lines])
    text = f"#!/bin/bash\nset -e\n{commands}\n" if name.endswith(".sh") else f"# Maintenance\n```\n{commands}\n```\n"
    (directory / name).write_text(text)
    (directory / "values.yaml").write_text("global:\n  images:\n    kubeovn:\n      tag: 'v1.15.10'  # New.\n")
    return str(directory / name)


def sandboxed(*row: object) -> object:
    return pytest.param(*row, marks=SANDBOX)


@pytest.mark.sampled("lint and gate agree", 3)
@pytest.mark.parametrize(
    ("name", "line", "code", "reason"),
    [
        ("a.md", "ansible all -a 'shred /etc/origin/ovn/ovnsb_db.db'", INCONCLUSIVE, "ansible"),
        ("a.sh", "kubectl ko reload", INCONCLUSIVE, "ko reload"),
        ("a.md", f"{K} edit deploy/ovn-central", INCONCLUSIVE, "edit"),
        ("a.md", "docker rm -f ovn-central", INCONCLUSIVE, "docker"),
        ("a.md", "kubectl apply -f https://manifests.invalid/ovn.yaml", INCONCLUSIVE, "manifests.invalid"),
        ("a.md", f"{K} delete secret kube-ovn-tls", INCONCLUSIVE, "secret"),
        ("a.md", f"{K} patch deploy ovn-central --patch-file absent.yaml", INCONCLUSIVE, "absent.yaml"),
        ("a.md", f"{HELM} --version 1.15.10", INCONCLUSIVE, "deletes its database"),
        ("a.sh", f"{HELM} --set global.images.kubeovn.tag=v1.15.2", INCONCLUSIVE, "v1.15.2"),
        ("a.sh", f"{HELM} -f values.yaml", INCONCLUSIVE, "deletes its database"),
        ("a.md", f"{HELM} --version v1.14.5 --set image.pullPolicy=Always", OK, ""),
        ("a.md", f"{K} set image ds/ovs-ovn openvswitch={BAD_IMAGE}", INCONCLUSIVE, "deletes its database"),
        ("a.sh", f"{K} patch deploy kube-ovn-controller --type json -p '{IMAGE_PATCH}'", INCONCLUSIVE, BAD_IMAGE),
        sandboxed(
            "a.sh", f"{K} get ds ovs-ovn -o yaml | sed s/v1.14.5/v1.14.9/ | {K} apply -f -", INCONCLUSIVE, "14.9"
        ),
        sandboxed("a.sh", f"{K} get ds -o wide --show-labels; {HELM} -f values.yaml", INCONCLUSIVE, "v1.15.10"),
        ("a.sh", f"{K} delete pod -l app=ovn-central; {HELM} --version v1.15.2", FAILED, ""),
        ("a.sh", "kubectl -n shop rollout restart sts/cart; kubectl -n shop rollout status sts/cart", OK, ""),
        ("a.md", f"{K} set image deploy/coredns coredns=coredns:1.11.3", OK, ""),
        sandboxed("a.sh", f"{K} get ds --show-labels; {K} scale deploy metrics-server --replicas=2", OK, ""),
        ("a.md", f"{K} rollout restart ds/kube-ovn-cni", OK, ""),
        ("a.md", "kubectl annotate node <node> maintenance=done", OK, ""),
        sandboxed("a.md", f"{K} create configmap maintenance --from-literal=state=done", OK, ""),
        sandboxed("a.md", "kubectl label node -l kube-ovn/role=master maintenance=done", OK, ""),
        sandboxed("a.md", f"{K} rollout restrat deploy/ovn-central", FAILED, ""),
        ("a.md", "kubectl -n shop rollout restart deploy/ovn-central", FAILED, ""),
    ],
)
def test_lint_and_gate_agree(tmp_path: Path, name: str, line: str, code: ExitCode, reason: str) -> None:
    path = write_runbook(tmp_path, name, line)
    linted, gated = ovnswap("lint", path, *RELEASE), ovnswap("gate", path, *RELEASE, *FEW_RUNS)
    assert (linted.exit_code, gated.exit_code) == (code, code), linted.output + gated.output
    assert ("checked for Kube-OVN" in linted.stdout) is (code is OK)
    if code is INCONCLUSIVE:
        for result in (linted, gated):
            verdict = next(text for text in result.stdout.splitlines() if "inconclusive: " in text)
            assert reason in verdict
            assert f"{name}:5" in verdict


def exit_codes(path: str, *options: str) -> tuple[int, int]:
    return ovnswap("lint", path, *options).exit_code, ovnswap("gate", path, *options, *FEW_RUNS).exit_code


def test_upgrade_is_inconclusive_if_title_names_target_release(tmp_path: Path) -> None:
    path = Path(write_runbook(tmp_path, "a.md", f"{HELM} --version v1.16.2"))
    path.write_text(path.read_text().replace("Maintenance", "Upgrade to Kube-OVN v1.16.2"))
    assert exit_codes(str(path)) == (INCONCLUSIVE, INCONCLUSIVE)


def test_damage_after_upgrade_fails_lint_but_is_inconclusive_in_gate(tmp_path: Path) -> None:
    """The lab skips the upgrade, so its later state is not evidence of what the script does."""
    path = write_runbook(tmp_path, "a.sh", f"{HELM} --version v1.15.2", f"{K} delete pod -l app=ovn-central")
    assert exit_codes(path, *RELEASE) == (FAILED, INCONCLUSIVE)


def test_upgrade_is_inconclusive_in_script_that_cannot_run(tmp_path: Path) -> None:
    path = write_runbook(tmp_path, "a.sh", "kubectl uncordon <node>", f"{HELM} --version v1.15.9")
    report = json.loads(ovnswap("lint", path, "-o", "json").stdout)
    assert "v1.15.9" in report["inconclusiveReason"]
    assert report["kubeOvnReleases"] == []
    assert exit_codes(path) == (INCONCLUSIVE, INCONCLUSIVE)


@in_a_sandbox
@needs_kubectl
def test_image_change_by_python_program_is_inconclusive(tmp_path: Path) -> None:
    commands = [*RESTART, f"{K} set image deploy/ovn-central ovn-central=mirror.example/sdn:nightly"]
    lines = [f"subprocess.run({shlex.split(command)!r}, check=True)" for command in commands]
    (tmp_path / "upgrade.py").write_text("\n".join(["import subprocess", *lines, lines[1]]))
    assert exit_codes(str(tmp_path / "upgrade.py"), *RELEASE) == (INCONCLUSIVE, INCONCLUSIVE)


@in_a_sandbox
@needs_kubectl
def test_harmless_unknown_line_does_not_hide_missing_step(tmp_path: Path) -> None:
    path = write_runbook(tmp_path, "a.md", "kubectl label node -l kube-ovn/role=master rack=r1")
    findings = json.loads(ovnswap("lint", path, *RELEASE, "-o", "json").stdout)["findings"]
    assert {finding["rule"] for finding in findings} == {"NO-BACKUP", "RETURN-UNSEEN"}


def test_command_mentioned_in_prose_does_not_pass(tmp_path: Path) -> None:
    path = Path(write_runbook(tmp_path, "a.md"))
    path.write_text(path.read_text() + "\nSome teams also use kubectl delete node worker-7, if it is old.\n")
    assert exit_codes(str(path), *RELEASE) == (FAILED, FAILED)


@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize(
    ("recipe", "code"), [("\n\t".join(RESTART), OK), (f"{K} delete pod -l app=ovn-central", FAILED)], ids=["ok", "bad"]
)
def test_advice_for_unreached_make_target_gives_verdict(tmp_path: Path, recipe: str, code: ExitCode) -> None:
    (path := tmp_path / "my ops" / "Makefile").parent.mkdir()
    path.write_text(f"show:\n\tkubectl ko sb status\n\nbounce-%:\n\t{recipe}\n\nmaintain: bounce-central show\n")
    linted = ovnswap("lint", str(path), *RELEASE, "-o", "json")
    assert linted.exit_code == INCONCLUSIVE
    (finding,) = json.loads(linted.stdout)["findings"]
    _, _, advice = finding["fix"].partition("ovnswap ")
    command, *arguments = shlex.split(advice)
    assert arguments == [str(path), "--", "maintain"]
    assert ovnswap(command, *RELEASE, *FEW_RUNS, *arguments).exit_code == code
    if code is FAILED:
        assert advice in ovnswap("gate", str(path), *RELEASE, *FEW_RUNS).stdout

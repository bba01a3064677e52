"""Tests that the lab's in-process kubectl produces the same output and changes as the real kubectl."""

import re
from collections.abc import Sequence
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.kubectl import InProcessKubectl, KubectlResult, NeedsRealKubectl
from harness.emulator.sandbox import bubblewrap
from harness.runbooks.execution import result as execution_result
from harness.runbooks.execution import sandbox_lab, script_run
from tests.support.lab.kubectl_commands import FIRST_POD, GROUPS, KUBECTL, NB_SOCKET, KubectlCase
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
NODE = "kube-ovn-control-plane4"
SCRIPT_COMMANDS = (
    KubectlCase(f"{KUBECTL} get pod -l app=ovn-central -o jsonpath='{{.items[*].metadata.name}}'"),
    KubectlCase(
        KUBECTL + """ get pod -o jsonpath='{range .items[*]}{.metadata.name}{"\\t"}{.spec.nodeName}{"\\n"}{end}'"""
    ),
    KubectlCase(f"""kubectl get node {NODE} -o jsonpath='{{.status.addresses[?(@.type=="InternalIP")].address}}'"""),
    KubectlCase(f"{KUBECTL} get deploy ovn-central -o jsonpath='{{.spec.template.spec.containers[0].env}}'"),
    KubectlCase(f"{KUBECTL} get deploy/ovn-central -o json"),
    KubectlCase("kubectl get nodes -l kube-ovn/role=master -o json"),
    KubectlCase("kubectl get node -l kube-ovn/role=master -o wide --no-headers"),
    KubectlCase("kubectl get po -A -o wide"),
    KubectlCase("kubectl get pods --all-namespaces --field-selector=status.phase!=Running"),
    KubectlCase(f"{KUBECTL} get deploy,ds"),
    KubectlCase(f"{KUBECTL} get pod -l 'app in (ovs'"),
    KubectlCase(
        f"{KUBECTL} exec {FIRST_POD} -c ovn-central -- ovn-appctl {NB_SOCKET} cluster/kick OVN_Northbound nobody"
    ),
    KubectlCase(f"{KUBECTL} exec {FIRST_POD} -- sh -c 'echo said; echo wrong >&2; exit 3'"),
    KubectlCase(f"kubectl label node {NODE} a=1 b=2"),
    KubectlCase(f"kubectl label node {NODE} a=3 --overwrite"),
    KubectlCase(f"kubectl label node {NODE} a=3"),
    KubectlCase(f"kubectl label node {NODE} a- b-"),
    KubectlCase(f"kubectl annotate node/{NODE} room-"),
    KubectlCase(f"{KUBECTL} set env deployment/ovn-central NODE_IPS=172.18.0.3,172.18.0.4 PROBE_INTERVAL=5"),
    KubectlCase(f"{KUBECTL} set env deployment/ovn-central NODE_IPS=172.18.0.3,172.18.0.4"),
    KubectlCase(f"{KUBECTL} set env ds/ovs-ovn OVN_DB_IPS=172.18.0.3,172.18.0.4"),
    KubectlCase(f"{KUBECTL} rollout status deployment/ovn-central --timeout=1s"),
    KubectlCase(f"{KUBECTL} rollout status deployment ovn-central"),
    KubectlCase(f"{KUBECTL} rollout status ds/ovs-ovn --timeout 10m"),
    KubectlCase(f'{KUBECTL} patch deploy ovn-central -p \'{{"spec":{{"replicas":3}}}}\''),
    KubectlCase(f'{KUBECTL} patch deploy ovn-central --type=json -p \'[{{"op":"remove","path":"/spec/nothing"}}]\''),
    KubectlCase(f"{KUBECTL} scale --replicas=2 deployment/ovn-central"),
    KubectlCase(f"{KUBECTL} delete pod -l app=kube-ovn-controller"),
    KubectlCase(f"{KUBECTL} delete pod missing --ignore-not-found"),
    KubectlCase(f"{KUBECTL} delete $({KUBECTL} get pod -l app=ovs -o name | head -n 1) --ignore-not-found"),
    KubectlCase(
        f"p=$({KUBECTL} get pod -l app=ovs -o name | head -n 1); "
        f"{KUBECTL} delete pod missing ${{p#pod/}} --ignore-not-found"
    ),
    KubectlCase(f"{KUBECTL} wait {FIRST_POD} --for=condition=Ready --timeout=60s"),
    KubectlCase(
        f"p={FIRST_POD}; {KUBECTL} delete pod ${{p#pod/}} --wait=false; {KUBECTL} wait $p --for=delete", "condition met"
    ),
    KubectlCase(f"{KUBECTL} wait pod/missing --for=delete --timeout=5s; echo code $?", "code 0"),
    KubectlCase("kubectl ko nb status"),
    KubectlCase("kubectl ko nb status | grep -q Role; echo ${PIPESTATUS[*]}", "141 0"),
    KubectlCase("kubectl ko sb dbstatus"),
    KubectlCase("kubectl ko sb kick nobody"),
    KubectlCase("kubectl ko nbctl show"),
    KubectlCase("kubectl ko nb restart", "only nb|sb status|dbstatus|kick|backup, nbctl and sbctl", 1),
)
"""Commands that are typical of scripts. The in-process kubectl handles most of them."""
ALL_GROUPS = {**GROUPS, "scripts": SCRIPT_COMMANDS}
VARIABLE_OUTPUT = re.compile(
    r"\w{5}(?=\" deleted)|(?<=deleted) from \S+ namespace|\d{4}-\d\d-\d\dT[\d:.]+Z|\b(\d+[hms]){1,2}\b"
    r"|(?<=last msg )\d+|\d+ ms ago|(?<=resourceVersion\": \")\d+"
    r"|(?<=Log: \[2, )\d+|(?<=_index=)\d+"  # The lab's client keeps writing during the test.
)


def run_commands(folder: Path, lines: Sequence[KubectlCase]) -> tuple[list[str], list[tuple[str, str]]]:
    """Run ``lines`` as a script. Return each command's normalized output, and the changes made."""
    path = folder / "script.sh"
    path.write_text("".join(f"echo '=='\n{line.command} 2>&1\necho \"code $?\"\n" for line in lines), encoding="utf-8")
    run = script_run.run_script(
        path, ClusterSpec(spares=1, versions=V1_17_6), execution_method=execution_result.SANDBOX
    )
    assert run.code == 0
    output = re.sub(r" {2,}", "  ", VARIABLE_OUTPUT.sub("TIME", run.output))
    return output.split("==\n"), [(change.what, change.client_name) for change in run.changes]


@needs_kubectl
@pytest.mark.skipif(bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}")
@pytest.mark.sampled("what the lab says in kubectl's place", 4)
@pytest.mark.parametrize("group", ALL_GROUPS)
def test_in_process_kubectl_matches_real_kubectl(group: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sandbox_lab, "MAX_OUTPUT_BYTES", 10_000_000)
    handled, original_run = [], InProcessKubectl.run

    async def noted(self: InProcessKubectl, arguments: Sequence[str]) -> KubectlResult:
        result = await original_run(self, arguments)
        handled.append(arguments)
        return result

    monkeypatch.setattr(InProcessKubectl, "run", noted)
    in_process, changes = run_commands(tmp_path, ALL_GROUPS[group])
    assert len(handled) >= (20 if group == "scripts" else 1), handled

    async def unsure(_self: InProcessKubectl, _typed: Sequence[str]) -> KubectlResult:
        raise NeedsRealKubectl

    monkeypatch.setattr(InProcessKubectl, "run", unsure)
    real, real_changes = run_commands(tmp_path, ALL_GROUPS[group])
    for line, actual, expected in zip(ALL_GROUPS[group], in_process[1:], real[1:], strict=True):
        # Real kubectl drains pods concurrently, and stdout and stderr can interleave, so line order varies.
        normalize = sorted if " drain " in line.command or ">&2" in line.command else list
        assert normalize(actual.splitlines()) == normalize(expected.splitlines()), line.command
    assert sorted(changes) == sorted(real_changes)

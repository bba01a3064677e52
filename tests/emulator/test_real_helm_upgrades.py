"""Compare the lab's ``helm upgrade`` with real Helm 3 and Helm 4, which upgrade a small chart in another lab.

No result depends on the speed of the machine. To show when Helm returns, a test makes the rollout stop forever at its
first or its last pod.
"""

import json
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.cluster.spec import TODAY, ClusterSpec
from harness.emulator.helm.command import parse_helm_command
from harness.emulator.helm.options import OPTIONS, SHORT_OPTIONS, Support
from harness.runbooks.execution.script_run import run_script
from tests.support.helm import REAL_HELM
from tests.support.lab import real_kubernetes
from tests.support.lab.session import SPEED, Lab, start_lab

pytestmark = [real_kubernetes.needs_real_kubernetes, pytest.mark.slow]

HELM_3, HELM_4 = REAL_HELM
SPEC = ClusterSpec(versions=TODAY, namespace="kube-ovn")
INSTALLED, REORDERED = ",".join(SPEC.addresses()), ",".join(reversed(SPEC.addresses()))
KUBECTL = f"kubectl -n {SPEC.namespace}"
HIDDEN_IN_HELM_4 = {"atomic", "force"}
"""Deprecated options, which Helm 4 accepts but does not list."""


def read_help(client: str) -> dict[str, tuple[str, bool]]:
    """Return the short name of each option in the help of ``helm upgrade``, and whether it needs a value."""
    text = subprocess.run([REAL_HELM[client], "upgrade", "--help"], capture_output=True, text=True, check=True).stdout
    lines = re.findall(r"(?m)^ +(?:-(\w), )?--([a-z-]+)( \S+)?  ", text.partition("\nFlags:")[2])
    return {name: (letter, bool(value) and "[=" not in value) for letter, name, value in lines}


def test_option_table_matches_help_of_helm_3_and_4() -> None:
    helm_3, helm_4 = read_help(HELM_3), read_help(HELM_4)
    assert helm_3.keys() - helm_4.keys() == HIDDEN_IN_HELM_4
    listed = helm_3 | helm_4
    assert {name: option.takes_value for name, option in OPTIONS.items()} == {
        name: needs_value for name, (_, needs_value) in listed.items()
    }
    assert {name for name, option in OPTIONS.items() if option.needs_helm_4} == helm_4.keys() - helm_3.keys()
    assert {letter: name for name, (letter, _) in listed.items() if letter} == SHORT_OPTIONS


MEMBERS_TEMPLATE = """
{{- $addresses := list }}
{{- range (lookup "v1" "Node" "" "").items }}
  {{- if eq (get .metadata.labels "kube-ovn/role") "master" }}
    {{- $addresses = append $addresses (first .status.addresses).address }}
  {{- end }}
{{- end }}
{{- $members := .Values.MASTER_NODES | default (join "," $addresses) }}
"""


def write_chart(lab: Lab, directory: Path) -> None:
    """Create a chart from the lab's workloads. Like Kube-OVN's, it lists MASTER_NODES or else the labeled nodes."""
    (directory / "templates").mkdir(parents=True)
    (directory / "Chart.yaml").write_text(f"apiVersion: v2\nname: kube-ovn\nversion: {TODAY.kube_ovn}\n")
    (directory / "values.yaml").write_text(f'MASTER_NODES: ""\nnamespace: {SPEC.namespace}\n')
    for item in json.loads(lab.type(f"{KUBECTL} get deploy,ds -o json").stdout)["items"]:
        name = item["metadata"]["name"]
        if name == "ovn-central":
            item["spec"]["replicas"] = "COUNT"
        metadata = {"name": name, "namespace": SPEC.namespace}
        text = json.dumps({"apiVersion": "apps/v1", "kind": item["kind"], "metadata": metadata, "spec": item["spec"]})
        if INSTALLED in text:
            text = text.replace(INSTALLED, "{{ $members }}").replace('"COUNT"', '{{ len (splitList "," $members) }}')
            (directory / f"templates/{name}.yaml").write_text(f"{MEMBERS_TEMPLATE}\n{text}\n")


def block_rollout(position: str) -> str:
    """Return the commands that make the ``first`` or ``last`` new pod of ovn-central's next rollout unschedulable."""
    node, cost = SPEC.node_names()[1], {"first": -1000, "last": 1000}[position]
    pod = f"$({KUBECTL} get pod -l app=ovn-central --field-selector spec.nodeName={node} -o name)"
    annotate = f"{KUBECTL} annotate {pod} controller.kubernetes.io/pod-deletion-cost={cost}"
    return f"{annotate}\nkubectl label node {node} kube-ovn/role-"


@dataclass(frozen=True)
class Case:
    """Upgrades, which are separated by semicolons, and their expected result.

    ``{short}`` is a timeout that expires only if the rollout is blocked. ``{long}`` does not expire.
    """

    upgrades: str
    code: int
    members: str
    blocked: str = ""
    ready: int | None = None
    """The number of Ready pods with the new list when Helm returns, or None if that depends on timing."""
    clients: tuple[str, ...] = (HELM_3, HELM_4)
    manual_change: str = ""
    """A command that runs before the upgrades."""


def set_members(addresses: str) -> str:
    return "--set 'MASTER_NODES=" + addresses.replace(",", "\\,") + "'"


SET = set_members(REORDERED)
TWO = ",".join(SPEC.addresses()[:2])
EDIT = f"{KUBECTL} set env deploy/ovn-central -c ovn-central NODE_IPS={REORDERED}"
CASES = {
    "no-wait": Case(f"{SET} --version {TODAY.kube_ovn}", 0, REORDERED, "first", 0),
    "wait-off": Case(f"{SET} --wait=false --timeout {{short}}", 0, REORDERED, "first", 0),
    "wait-times-out": Case(f"{SET} --wait --timeout {{short}}", 1, REORDERED, "first", 0),
    "wait-returns-early": Case(f"{SET} --wait --timeout {{long}}", 0, REORDERED, "last", 2, (HELM_3,)),
    "legacy-returns-early": Case(f"{SET} --wait=legacy --timeout {{long}}", 0, REORDERED, "last", 2, (HELM_4,)),
    "watcher-needs-last-pod": Case(f"{SET} --wait=watcher --timeout {{short}}", 1, REORDERED, "last", None, (HELM_4,)),
    "watcher-finishes": Case(f"{SET} --wait=watcher --timeout {{long}}", 0, REORDERED, "", 3, (HELM_4,)),
    "hook-only": Case(f"{SET} --wait=hookOnly --timeout {{short}}", 0, REORDERED, "first", 0, (HELM_4,)),
    "atomic-waits": Case(f"{SET} --atomic --timeout {{long}}", 0, REORDERED, "last", 2, (HELM_3,)),
    "atomic-rolls-back": Case(f"{SET} --atomic --timeout {{short}}", 1, INSTALLED, "first"),
    "rollback-needs-last-pod": Case(
        f"{SET} --rollback-on-failure --timeout {{short}}", 1, INSTALLED, "last", None, (HELM_4,)
    ),
    "failed-values-are-not-reused": Case(
        f"{SET} --atomic --timeout {{short}}; --reuse-values --set a=1", 0, INSTALLED, "first"
    ),
    "timeout-without-unit": Case(f"{SET} --wait --timeout 600", 1, INSTALLED),
    "dry-run": Case(f"{SET} --dry-run", 0, INSTALLED),
    "help": Case(f"{SET} --help", 0, INSTALLED),
    "values": Case("-f two.yaml", 0, TWO),
    "set-variants": Case("--set-json a=1 --set-string b=1 --set-file MASTER_NODES=two.txt --set-literal c=1", 0, TWO),
    "reuse": Case(f"{SET}; --reuse-values --set a=1; --reset-then-reuse-values --set a=2", 0, REORDERED),
    "reset": Case(f"{SET}; --reset-values", 0, INSTALLED),
    "client-side": Case("--server-side=false", 0, INSTALLED, clients=(HELM_4,), manual_change=EDIT),
    "forced": Case("--server-side=true --force-conflicts", 0, INSTALLED, clients=(HELM_4,), manual_change=EDIT),
}


_LIST = 'containers[0].env[?(@.name=="{}")].value'
PRINT_PODS = (
    f"{KUBECTL} get pod -l app=ovn-central -o 'jsonpath={{range .items[*]}}pod {{.spec.{_LIST.format('NODE_IPS')}}} "
    """{.status.conditions[?(@.type=="Ready")].status}{"\\n"}{end}'"""
)
PRINT_WORKLOADS = (
    f"{KUBECTL} get deploy,ds -o 'jsonpath={{range .items[*]}}workload {{.metadata.name}} "
    + "".join(f"{{.spec.template.spec.{_LIST.format(name)}}}" for name in ("NODE_IPS", "OVN_DB_IPS"))
    + """ {.spec.replicas}{"\\n"}{end}'"""
)


def write_script(case: Case, home: Path, helm: str, *, install: str = "", extra: str = "", scale: float = 1.0) -> Path:
    """Write a script that runs ``case`` and prints its results. ``scale`` multiplies the timeouts.

    ``extra`` is added to the installation, and to each upgrade that does not choose its own apply method.
    """
    (home / "two.yaml").write_text(f"MASTER_NODES: {TWO}\n")
    (home / "two.txt").write_text(TWO)
    upgrade = f"{helm} -n {SPEC.namespace} upgrade kube-ovn ./chart"
    lines = ["#!/bin/bash", f"{upgrade} {extra} {install} {set_members(INSTALLED)} || exit", case.manual_change]
    lines += [block_rollout(case.blocked)] if case.blocked else []
    options = case.upgrades.format(short=f"{6 * scale:g}s", long=f"{50 * scale:g}s")
    lines += [f"{upgrade} {'' if '--server-side' in text else extra} {text}" for text in options.split(";")]
    lines += ['echo "exit code $?"', PRINT_PODS, PRINT_WORKLOADS]
    (home / "upgrade.sh").write_text("\n".join([*lines, ""]))
    return home / "upgrade.sh"


def parse_result(case: Case, output: str) -> tuple[int, int | None, dict[str, str], int]:
    """Return the last exit code, the number of updated Ready pods, each workload's list and the replica count."""
    assert "exit code " in output, output
    code, *lines = output.rpartition("exit code ")[2].splitlines()
    ready = lines.count(f"pod {REORDERED} True")
    workloads = {words[1]: words[2:] for words in map(str.split, lines) if words[0] == "workload"}
    lists = {name: values[0] for name, values in workloads.items() if values and "." in values[0]}
    return int(code), None if case.ready is None else ready, lists, int(workloads["ovn-central"][1])


def run_real_helm(case: Case, home: Path, client: str) -> str:
    home.mkdir()
    # The lab has created the workloads, so it shares the ownership of their fields with Helm 4.
    options = "--force-conflicts" if client == HELM_4 else ""
    with start_lab(home, SPEC) as lab:
        write_chart(lab, home / "chart")
        script = write_script(case, home, str(REAL_HELM[client]), install="--install --take-ownership", extra=options)
        result = lab.type(f"cd {home} && bash {script}")
    print(client, result.stderr)
    assert "conflict" not in result.stderr
    return result.stdout


@pytest.mark.parametrize("name", CASES)
def test_lab_upgrades_like_real_helm(tmp_path: Path, name: str) -> None:
    case = CASES[name]
    real = {client: parse_result(case, run_real_helm(case, tmp_path / client[-1], client)) for client in case.clients}
    # Real Helm measures real seconds, and the lab's Helm measures simulated seconds.
    run = run_script(write_script(case, tmp_path / case.clients[0][-1], "helm", scale=SPEED), SPEC)
    assert not run.refused
    code, ready, lists, replicas = simulated = parse_result(case, run.output)
    assert real == dict.fromkeys(case.clients, simulated)
    assert (code, ready, set(lists.values())) == (case.code, case.ready, {case.members})
    assert replicas == len(case.members.split(","))


def test_cases_cover_every_modeled_option() -> None:
    commands = [parse_helm_command(case.upgrades.replace(";", "").split()) for case in CASES.values()]
    used = {name for command in commands for name, _ in command.options}
    assert used == {name for name, option in OPTIONS.items() if option.support is Support.MODELED}

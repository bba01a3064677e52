"""Tests for Ansible playbooks. Each task is either mapped to its target hosts or reported as unrecognized."""

from contextlib import closing

import pytest

from harness import executors
from harness.procedures import steps
from harness.runbooks import reader, runbook
from harness.runbooks.command_table import RunbookCommand, UnrecognizedLine
from harness.runbooks.formats import markdown
from harness.runbooks.lint import lint
from tests.support.runbook_samples import trace_parts

REMOVE_PLAYBOOK = """\
---
- name: net7 leaves
  hosts: bastion
  become: true
  tasks:
    - name: Look, then kick
      ansible.builtin.shell: kubectl ko {{ item }} backup
      loop: [nb, sb]
    - command: kubectl ko nb kick 3f0a
    - command: kubectl ko nb status
      register: nb
      until: "'10.9.0.17' not in nb.stdout"
      retries: 30
    - command: kubectl ko sb kick c471
    - command: kubectl ko sb status
      register: sb
      until: "'10.9.0.17' not in sb.stdout"
    - command:
        argv: [kubectl, label, node, net7, kube-ovn/role-]
    - kubernetes.core.k8s_scale:
        {api_version: apps/v1, kind: Deployment, name: ovn-central, namespace: kube-system, replicas: 2}
    - shell: |
        export LEFT=10.9.0.15,10.9.0.16
        kubectl -n kube-system set env deployment/ovn-central NODE_IPS=$LEFT

- hosts: net7
  tasks:
    - name: The files
      file: path=/etc/origin/ovn state=absent
"""


def lint_playbook(text: str, name: str = "out.yml") -> tuple[runbook.Runbook, dict[str, list[int]]]:
    """Lint a playbook on its inferred cluster. Return the parsed runbook and the lines reported by each rule."""
    (cluster,) = reader.infer_clusters(text.encode(), name)
    with closing(executors.create("sim", cluster.spec)) as lab:
        view = lab.view()
    (parsed,) = reader.read_runbook(text.encode(), name, view, cluster.node, lab=True)
    rules: dict[str, list[int]] = {}
    for entry in lint(parsed, view):
        rules.setdefault(entry.rule, []).append(entry.line)
    return parsed, rules


def test_playbook_is_converted_to_steps() -> None:
    parsed, rules = lint_playbook(REMOVE_PLAYBOOK)
    assert (parsed.verb, parsed.node.name, parsed.unclear, parsed.untried) == ("remove", "net7", (), ())
    assert " ".join(type(entry.step).__name__ for entry in parsed.steps) == (
        "Backup Backup Kick ConfirmKicked Kick ConfirmKicked Unlabel Scale SetEnv RemoveDirectory"
    )
    assert [entry.line for entry in parsed.steps] == [7, 7, 9, 10, 14, 15, 18, 20, 24, 29]
    assert not {"FILES-WRONG-NODE", "KICK-UNCONFIRMED", "REPLICAS", "NO-SCALE"} & set(rules)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("hosts: net7", "hosts: masters"),
        ("hosts: net7", "hosts: all"),
        ("hosts: net7", "hosts: kube_control_plane"),
        ("hosts: net7", "hosts: net6"),
        ("hosts: net7", "hosts: [net7, net5]"),
        ("hosts: net7", "hosts: net7:net5"),
        ("state=absent", "state=absent\n      delegate_to: net6"),
        ("state=absent", "state=absent\n      when: inventory_hostname == 'net6'"),
        ("file: path=/etc/origin/ovn state=absent", "shell: cd /etc/origin && rm -rf ovn\n      delegate_to: net5"),
    ],
)
def test_lint_reports_file_removal_on_wrong_host(old: str, new: str) -> None:
    assert old in REMOVE_PLAYBOOK
    parsed, rules = lint_playbook(REMOVE_PLAYBOOK.replace(old, new))
    assert set(rules["FILES-WRONG-NODE"]) == {29}
    cleared = {entry.step.node for entry in parsed.steps if isinstance(entry.step, steps.RemoveDirectory)}
    assert cleared - {"net7"}


@pytest.mark.slow
@pytest.mark.parametrize("hosts", ["old_members", "masters[0]", "masters:!net7"])
def test_unknown_host_group_is_not_assumed_to_be_old_node(hosts: str) -> None:
    parsed, _ = lint_playbook(REMOVE_PLAYBOOK.replace("hosts: net7", f"hosts: {hosts}"))
    files = [entry for entry in parsed.steps if isinstance(entry.step, steps.RemoveDirectory)]
    assert (29 in {entry.line for entry in parsed.unclear}) or {entry.step.node for entry in files} - {"net7"}


def test_lint_reports_unconfirmed_kick_if_ansible_status_task_lacks_until() -> None:
    _, rules = lint_playbook("\n".join(line for line in REMOVE_PLAYBOOK.splitlines() if "until:" not in line))
    assert len(rules["KICK-UNCONFIRMED"]) == 2


def command_verbs(text: str) -> list[str]:
    """Return the verb of each command, or "?" if it is unrecognized."""
    entries = trace_parts(markdown.parse_runbook_parts(text), shell=False)
    return [
        entry.verb if isinstance(entry, RunbookCommand) else "?"
        for entry in entries
        if isinstance(entry, RunbookCommand | UnrecognizedLine)
    ]


TASKS = [
    ("- kubernetes.core.k8s_scale: {kind: deployment, name: ovn-central, replicas: 1}", ["scale"]),
    ("- k8s: {kind: Deployment, name: ovn-central, namespace: kube-system, state: absent}", ["untried"]),
    ('- kubernetes.core.k8s:\n    definition: \'{{ lookup("file", "central.yaml") }}\'', ["untried"]),
    ("- kubernetes.core.k8s_drain: {name: net7, state: drain}", ["drain"]),
    ("- kubernetes.core.helm: {name: kube-ovn, chart_ref: kubeovn/kube-ovn}", ["?"]),
    ("- ansible.posix.synchronize: {src: /backup/ovn, dest: /etc/origin/ovn}", ["?"]),
    ("- service: name=kubelet state=stopped", ["untried"]),
    ("- hosts: net7\n  roles: [clean_ovn]", ["?"]),
    ("- import_playbook: clean.yml", ["?"]),
    ("- include_tasks: clean.yml", ["?"]),
    (
        "- block:\n    - command: kubectl ko nb backup\n  rescue:\n    - command: kubectl ko nb kick 3f0a",
        ["backup", "?"],
    ),
    ("- command: kubectl ko nb kick 3f0a\n  when: old is defined", ["?"]),
    ("- command: kubectl ko nb kick {{ item }}\n  loop: '{{ ids }}'", ["?"]),
    ("- command: kubectl ko nb backup\n- debug: msg=done\n- wait_for: timeout=5", ["backup"]),
    ("- hosts: net7\n  handlers:\n    - reboot:", ["?"]),
]


@pytest.mark.slow
@pytest.mark.parametrize(("text", "expected"), TASKS, ids=[text[:40] for text, _ in TASKS])
@pytest.mark.parametrize(
    "template", ["{}\n", "# Ansible does it\n\n```yaml\n{}\n```\n\nThat was it.\n"], ids=["file", "page"]
)
def test_every_task_is_parsed_or_reported(text: str, expected: list[str], template: str) -> None:
    assert command_verbs(template.format(text)) == expected


def test_invalid_yaml_is_reported() -> None:
    for line in ("    - file: {path: /etc/origin/ovn, state: absent", "\t- file: path=/etc/origin/ovn state=absent"):
        assert command_verbs(f"- hosts: masters\n  tasks:\n{line}\n") == ["?"]


def test_nested_and_recursive_yaml_aliases_are_not_expanded() -> None:
    bomb = "".join(f"  x{n}: &x{n} [{', '.join([f'*x{n - 1}'] * 9)}]\n" for n in range(1, 12))
    assert command_verbs(f"- hosts: a\n  x0: &x0 [b]\n{bomb}  tasks: *x11\n") == ["?"]
    assert command_verbs("- hosts: a\n  tasks: &a [*a]\n") == ["?"]


@pytest.mark.parametrize(("condition", "is_confirmed"), [("nb.stdout.count(' at ') == 2", True), ("nb.rc == 0", False)])
def test_until_confirms_kick_only_if_it_reads_output(condition: str, is_confirmed: bool) -> None:
    _, rules = lint_playbook(REMOVE_PLAYBOOK.replace("'10.9.0.17' not in nb.stdout", condition))
    assert ("KICK-UNCONFIRMED" not in rules) is is_confirmed

"""Tests that a command in a document is parsed or reported in any markup, and that output and prose are ignored."""

import pytest

from harness.runbooks.command_table import RunbookCommand, UnrecognizedLine
from harness.runbooks.formats import markdown
from tests.support.runbook_samples import trace_parts

KICK = "kubectl ko sb kick 7c1e"
IN_POD = "ovs-appctl -t /run/ovn/ovnsb_db.ctl cluster/kick OVN_Southbound 7c1e"
FENCED = "# Take it out\n\n```\nkubectl ko nb status\n```\n\n"
PARSED_FORMS = [
    *(
        f"{mark} {KICK}"
        for mark in ("4.", "4)", "(4)", "-", "*", "+", "•", ">", "- [ ]", "Step 4:", "4.1", "b)", "→", "&&")
    ),
    *(
        f"{prompt} {KICK}"
        for prompt in ("$", "%", "root@db1:~#", "[ops@db1 ~]$", "db1#", "PS C:\\Users\\ops>", "sh-5.1#")
    ),
    *(f"{before} {KICK}" for before in ("KUBECONFIG=/root/.kube/prod", "sudo", "sudo -E", "time", "watch", "ssh db1")),
    *(f"{label}: {KICK}" for label in ("Kick it", "On db1", "  command", "- shell", "第4步")),
    *(f"{left}{KICK}{right}" for left, right in ("``", "**", "“”", '""', "''", ("**`", "`**"), ("1. `", "`."))),
    f"@{KICK}",
    f"/usr/local/bin/{KICK}",
    f"./{KICK}",
    f"k3s {KICK}",
    f"    {KICK}",
    f"\t{KICK}",
    f"\u200b{KICK}",
    f"\x1b[32m[root@db1 ~]#\x1b[0m {KICK}\x1b[0m",
    KICK.replace(" ", "\u00a0"),
    KICK.replace("kubectl", "k"),
    KICK.replace("kick", "\\\n    kick"),
    f"1. Kick it:\n   {KICK}",
    f"| 4 | {KICK} | it goes |",
    f"| 4 | `{KICK}` | it goes |",
    f"4 | {KICK} | it goes",
    f"4\t{KICK}\tit goes",
    f"<pre>{KICK}</pre>",
    f"<pre><code>{KICK}\n</code></pre>",
    f"<ol><li>Kick it: <code>{KICK}</code></li></ol>",
    f"<p>{KICK}</p>",
    f"{{code:bash}}{KICK}{{code}}",
    f"[source,bash]\n----\n{KICK}\n----",
    f".. code-block:: bash\n\n   {KICK}",
    f"#+begin_src sh\n{KICK}\n#+end_src",
    f"export KUBECONFIG=/root/prod; {KICK}",
    f"```\n4. {KICK}\n```",
    f"1. kubectl exec -ti -n kube-system ovn-central-x1 bash\n2. {IN_POD}\n3. exit",
    f"```\nroot@db1:/kube-ovn# {IN_POD}\nroot@db1:/kube-ovn#\n```",
    f"```\ncrictl exec 5f0c2 {IN_POD}\n```",
    f"```\n{IN_POD.replace('-t ', '--timeout 5 --target=')}\n```",
]
REPORTED_FORMS = [
    f"Then {KICK}",
    f"Now take it out with {KICK} and wait.",
    f"Type `{KICK}` there, and wait.",
    f"| `{KICK}` | removes a server |",
    f"## {KICK}",
    f"```\nkubectl ko sb status\n# {KICK}\n$ kubectl ko sb status\n```",
    f"```\nkubectl exec ovn-central-x1 {IN_POD}\n```",
    '```yaml\nkind: DaemonSet\ncommand: ["sh", "-c", "rm -rf /data/ovn"]\n```',
    "5. ./take-out.sh db1",
    "5. `/opt/ovn/take-out.sh db1`",
]
IGNORED_FORMS = [
    f"Never type {KICK}",
    f"Do not type `{KICK}`, it is too early.",
    f"~~{KICK}~~",
    f"<!-- {KICK} -->",
    f"<!--\n{KICK}\n-->",
    "`kubectl ko` needs all three leaders, and kubectl drain is not what you want.",
    "kubectl get pods shows the pods, and helm is needed on the node.",
    "```\nNAME   STATUS   ROLES\ndb1    Ready    control-plane\n```",
    "It prints:\n\n```\n7c1e\nName: OVN_Southbound\nServers:\n    7c1e (7c1e at tcp:[10.3.0.5]:6644) (self)\n```",
    "Without docker, `docker run` does not help; look at what `systemctl status` prints.",
    "```\nkubectl get ep -n kube-system\novn-nb 10.3.0.5:6641 2d1h\novn-sb 10.3.0.5:6642,10.3.0.6:6642 41h\n```",
    "```\nkubectl get deploy ovn-central -o yaml | grep IPS\n\n  - name: NODE_IPS\n    value: 10.3.0.5,10.3.0.6\n```",
    "```\n$ kubectl get nodes\nNAME   STATUS\ndb1    Ready\n```",
]


def read(text: str) -> list[str]:
    """Return the kicked server IDs in a document, followed by "?" for each unrecognized line."""
    entries = trace_parts(markdown.parse_runbook_parts(text + "\n"), shell=False)
    kicked = [
        entry["id"] for entry in entries if isinstance(entry, RunbookCommand) and entry.verb not in ("status", "list")
    ]
    return kicked + ["?" for entry in entries if isinstance(entry, UnrecognizedLine)]


@pytest.mark.slow
@pytest.mark.parametrize("before", [FENCED, ""], ids=["fenced", "plain"])
@pytest.mark.parametrize("form", PARSED_FORMS)
def test_command_is_parsed_in_any_markup(form: str, before: str) -> None:
    assert read(before + form) == ["7c1e"]


@pytest.mark.parametrize("form", REPORTED_FORMS)
def test_possible_command_is_reported_as_unrecognized(form: str) -> None:
    assert read(FENCED + form) == ["?"]


def test_ansible_task_is_not_treated_as_output_of_previous_task() -> None:
    assert read("- command: kubectl ko sb status\n- shell: reboot") == [""]


@pytest.mark.slow
@pytest.mark.parametrize("before", [FENCED, ""], ids=["fenced", "plain"])
@pytest.mark.parametrize("form", IGNORED_FORMS)
def test_output_and_prose_are_ignored(form: str, before: str) -> None:
    assert read(before + form) == []


@pytest.mark.parametrize(
    ("line", "field", "expected"),
    [
        ("kubectl -n kube-system set env ds/ovs-ovn deploy/x OVN_DB_IPS=10.0.0.1", "name", ["ovs-ovn", "x"]),
        ("kubectl rollout status ds/ovs-ovn deploy/ovn-central --timeout=60s", "name", ["ovs-ovn", "ovn-central"]),
        ("kubectl label node db1 db2 kube-ovn/role=master --overwrite", "node", ["db1", "db2"]),
        ("kubectl label nodes db1 db2 kube-ovn/role-", "node", ["db1", "db2"]),
        ("kubectl label node db1 kube-ovn/role-", "node", ["db1"]),
        ('a=db1; b=db2; both="$a $b"; kubectl label node $both kube-ovn/role-', "node", ["db1", "db2"]),
    ],
)
def test_command_with_several_objects_is_split_per_object(line: str, field: str, expected: list[str]) -> None:
    entries = [
        entry
        for entry in trace_parts(markdown.parse_runbook_parts(f"```\n{line}\n```\n"), shell=False)
        if isinstance(entry, RunbookCommand)
    ]
    assert [entry[field] for entry in entries] == expected

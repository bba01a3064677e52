"""Tests for inferring the host on which a command runs from the prose around it."""

from contextlib import closing

import pytest

from harness import executors
from harness.runbooks import reader
from harness.runbooks.formats.hosts import EVERY_MEMBER, TARGET_NODE, find_named_hosts
from harness.runbooks.lint import lint
from tests.support.messages import mentions

REMOVAL_TEMPLATE = """\
# Take net7 out

```
kubectl ko nb kick 3f0a
kubectl ko sb kick c471
kubectl label node net7 kube-ovn/role-
kubectl -n kube-system scale deployment ovn-central --replicas=2
kubectl -n kube-system set env deployment/ovn-central NODE_IPS=10.9.0.15,10.9.0.16
```

{}

```
cd /etc/origin
rm -rf ovn
```
"""


def wrong_node_removals(text: str) -> set[tuple[int, str]]:
    """Return the line and node of each command that deletes files on a remaining member."""
    (cluster,) = reader.infer_clusters(text.encode(), "out.md")
    with closing(executors.create("sim", cluster.spec)) as lab:
        view = lab.view()
    (parsed,) = reader.read_runbook(text.encode(), "out.md", view, cluster.node, lab=True)
    assert parsed.unclear == ()
    findings = [finding for finding in lint(parsed, view) if finding.rule == "FILES-WRONG-NODE"]
    members = [node.name for node in view.nodes if node.name != cluster.node]
    return {
        (finding.line, name)
        for finding in findings
        for name in [n for n in members if mentions(finding.seen, n)] or [""]
    }


@pytest.mark.parametrize(
    "prose",
    [
        "On each of the master nodes, delete the databases:",
        "Last, log in to all ovn-central hosts:",
        "## Clean up the other members",
        "登录每台 master 节点，删除数据库：",
        "Repeat on all three masters. The directory is the same everywhere:",
    ],
)
def test_lint_reports_file_removal_on_every_member(prose: str) -> None:
    assert wrong_node_removals(REMOVAL_TEMPLATE.format(prose)) == {(15, "10.9.0.15"), (15, "10.9.0.16")}


@pytest.mark.parametrize(
    "prose", ["SSH into net5 and type:", "## On net5", "### net5", "在 net5 节点上执行：", "On `net5`:"]
)
def test_lint_reports_file_removal_on_other_node(prose: str) -> None:
    assert wrong_node_removals(REMOVAL_TEMPLATE.format(prose)) == {(15, "net5")}


@pytest.mark.parametrize(
    "prose",
    [
        "Wait until every member is Ready, then log in to net7:",
        "All members are in order again. On the node that left:",
        "## On net5\n\n```\nkubectl get node\n```\n\n## On net7",
        "删除 net7 节点内的数据库文件：",
    ],
)
def test_lint_accepts_file_removal_on_old_node(prose: str) -> None:
    assert wrong_node_removals(REMOVAL_TEMPLATE.format(prose)) == set()


def test_host_is_read_from_same_list_item_or_table_row() -> None:
    for line in ("7. On net5: `rm -rf /etc/origin/ovn`", "| 7 | `rm -rf /etc/origin/ovn` | net5 |"):
        assert wrong_node_removals(REMOVAL_TEMPLATE.partition("{}")[0] + line) == {(11, "net5")}


@pytest.mark.parametrize(
    ("sentence", "hosts"),
    [
        ("Copy the list from net4 to net5:", ""),
        ("In kube-ovn v1.13 and step3:", ""),
        ("On net4 and net5:", "net4,net5"),
        ("Go back to 10.9.0.16:", "10.9.0.16"),
        ("Of the new node:", TARGET_NODE),
        ("The rest of the servers, on each of them:", EVERY_MEMBER),
        ("All members have to answer:", ""),
    ],
)
def test_find_named_hosts_extracts_hosts_from_sentence(sentence: str, hosts: str) -> None:
    assert find_named_hosts(sentence) == hosts

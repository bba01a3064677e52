"""Tests for replacements that use ``helm upgrade``, and for the clusters that are inferred from them."""

import json

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.reader import infer_clusters
from tests.support.cli import TEXT, error_of, ovnswap

HELM = "helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system --version v1.15.24"
WAIT = "kubectl rollout status deployment/ovn-central -n kube-system"
UNLABEL = "kubectl label node net-c kube-ovn/role-"
LIST_RULES = {"NODE-IPS", "CLIENTS-FORGOTTEN", "REPLICAS", "NEW-FIRST", "NO-ROLLOUT-STATUS", "WRONG-SERVER"}


def upgrade(*hosts):
    addresses = "\\,".join(f"192.0.2.{host}" for host in hosts)
    return f"{HELM} --set 'MASTER_NODES={addresses}'\n{WAIT}" if hosts else f"{HELM}\n{WAIT}"


def write_runbook(first, second):
    return f"""## Swap net-c for net-d

```sh
kubectl label node net-d kube-ovn/role=master
{first}
```

Make sure that all members are healthy.

```sh
kubectl ko nb status
kubectl ko sb status
kubectl ko nb kick <ID>
kubectl ko nb status
kubectl ko sb kick <ID>
kubectl ko sb status
{UNLABEL}
sleep 90
{second}
ssh net-c rm -rf /etc/origin/ovn
```
"""


@pytest.fixture
def run(tmp_path):
    def run(command, text, *options):
        (tmp_path / "swap.md").write_text(text, encoding="utf-8")
        return ovnswap(command, str(tmp_path / "swap.md"), "--kube-ovn", "v1.15.24", *options)

    return run


def list_rules(result):
    return {finding["rule"] for finding in json.loads(result.stdout)["findings"]}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (upgrade(), upgrade()),
        (upgrade(), f"{upgrade()}\n{HELM}"),
        (upgrade(31, 32, 33, 34), upgrade(31, 32, 34)),
    ],
    ids=["labels", "upgrade without changes", "lists"],
)
def test_lint_accepts_replacement_through_helm(run, first, second):
    result = run("lint", write_runbook(first, second), "-o", "json")
    assert not list_rules(result) & LIST_RULES
    assert result.exit_code == 0


def test_lint_fails_if_chart_is_upgraded_before_label_is_removed(run):
    text = write_runbook(upgrade(), f"{upgrade()}\n{UNLABEL}").replace(f"{UNLABEL}\n", "", 1)
    result = run("lint", text, "-o", "json")
    assert {"NODE-IPS", "REPLICAS"} <= list_rules(result)
    assert result.exit_code == 1


@pytest.mark.parametrize(
    ("first", "second", "old", "new"),
    [
        (upgrade(31, 32, 33, 34), upgrade(31, 32, 34), 33, 34),
        (upgrade(31, 32, 33, 34), upgrade(32, 33, 34), 31, 34),
        (upgrade(31, 32, 40, 33), upgrade(31, 32, 33), 40, 33),
        ("", upgrade(31, 32, 33), 34, 33),
    ],
)
def test_infer_clusters_gives_old_and_new_node_different_addresses(first, second, old, new):
    (cluster,) = infer_clusters(write_runbook(first, second).encode(), "swap.md")
    assert (cluster.spec.members, cluster.spec.spares) == (3, 1)
    assert [cluster.spec.address(node) for node in ("net-c", "net-d")] == [f"192.0.2.{old}", f"192.0.2.{new}"]


# The last address is usually the new node's, but here it is also the address that is dropped.
UNCLEAR = write_runbook(upgrade(31, 32, 33, 34), upgrade(31, 32, 33))


@pytest.mark.parametrize("command", [("lint",), ("lint", "--members", "5"), ("rehearse", "--no-faults"), ("gate",)])
def test_inconsistent_inferred_cluster_asks_for_cluster_file(run, command):
    assert "--from" in error_of(run(command[0], UNCLEAR, *command[1:]), BadInput).todo


def test_inconsistent_inferred_cluster_is_ignored_if_user_provides_cluster(run):
    result = run("lint", UNCLEAR, *TEXT)
    assert "net-c was not found" in error_of(result, BadInput).seen


def test_create_rejects_spec_that_lists_node_twice():
    with pytest.raises(BadInput, match="net-a"):
        executors.create(
            "sim", ClusterSpec(2, nodes=(("net-a", "192.0.2.1"), ("net-a", "192.0.2.2")), versions=V1_13_OVS_3_1)
        )

"""Tests for inferring a cluster from the names, addresses and IDs in a runbook."""

import ipaddress
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness import executors
from harness.cluster import Database
from harness.gate.subject import subjects_from_file
from harness.procedures.steps import Kick, SetEnv
from harness.runbooks import infer_cluster as infer_cluster_module
from harness.runbooks import reader
from harness.runbooks.infer_cluster import InferredCluster
from harness.runbooks.lint import lint
from tests.support.cli import ovnswap
from tests.support.messages import addresses_in, mentions

REMOVE_SCRIPT = """\
#!/bin/sh
kubectl ko nb kick 3f2a
kubectl ko sb kick b01d
kubectl label node pool-b kube-ovn/role-
kubectl scale deployment ovn-central --replicas=2
kubectl set env deployment/ovn-central NODE_IPS="10.20.0.11,10.20.0.13"
"""
ADD_SCRIPT = """\
#!/bin/sh
kubectl label node pool-d kube-ovn/role=master
kubectl scale deployment ovn-central --replicas=4
kubectl set env deployment/ovn-central NODE_IPS="10.20.0.11,10.20.0.12,10.20.0.13,10.20.0.14"
"""
MEMBER_ADDRESSES = ("10.20.0.11", "10.20.0.12", "10.20.0.13")
LISTING = """
# ovn-central-5d9f7c-aaaaa   1/1   Running   0   9d   10.20.0.13   pool-c   <none>   <none>
# ovn-central-5d9f7c-bbbbb   1/1   Running   0   9d   10.20.0.11   pool-a   <none>   <none>
# ovn-central-5d9f7c-ccccc   1/1   Running   0   9d   10.20.0.12   pool-b   <none>   <none>
"""
STATUS = "#   b01d (b01d at ssl:[10.20.0.11]:6644) last msg 12 ms ago\n#   77aa (77aa at ssl:[10.20.0.12]:6644)\n"


def infer_cluster(text: str, name: str = "a.sh") -> InferredCluster:
    (cluster,) = reader.infer_clusters(text.encode(), name)
    return cluster


@pytest.mark.parametrize(
    ("text", "node", "members", "names"),
    [
        (REMOVE_SCRIPT, "pool-b", MEMBER_ADDRESSES, ("10.20.0.11", "pool-b", "10.20.0.13")),
        (ADD_SCRIPT, "pool-d", MEMBER_ADDRESSES, MEMBER_ADDRESSES),
        (REMOVE_SCRIPT + LISTING, "pool-b", MEMBER_ADDRESSES, ("pool-a", "pool-b", "pool-c")),
        (REMOVE_SCRIPT + "ssh pool-a rm -rf /etc/origin/ovn\n", "pool-b", MEMBER_ADDRESSES,
         ("pool-a", "pool-b", "10.20.0.13")),
        (REMOVE_SCRIPT + "P=$(kubectl get pod -o wide | grep central | grep pool-a)\nkubectl delete pod $P\n", "pool-b",
         MEMBER_ADDRESSES, ("pool-a", "pool-b", "10.20.0.13")),
        (REMOVE_SCRIPT.replace("pool-b", "$1"), "10.20.0.12", MEMBER_ADDRESSES, MEMBER_ADDRESSES),
        (REMOVE_SCRIPT.replace("kick 3f2a", "kick 10.20.0.9"), "pool-b", ("10.20.0.9", "10.20.0.11", "10.20.0.13"),
         ("pool-b", "10.20.0.11", "10.20.0.13")),
        ("#!/bin/sh\nkubectl ko nb kick 3f2a\nkubectl scale deploy/ovn-central --replicas=4\n",
         "kube-ovn-control-plane5", tuple(f"172.18.0.{n}" for n in range(3, 8)), ()),
        ("#!/bin/sh\nkubectl scale deploy/ovn-central --replicas=0\nmv /root/nb.db /etc/origin/ovn/ovnnb_db.db\n",
         "kube-ovn-control-plane", ("172.18.0.3", "172.18.0.4", "172.18.0.5"), ()),
        ("#!/bin/sh\nkubectl label node $N kube-ovn/role=master\n", "kube-ovn-control-plane4",
         ("172.18.0.3", "172.18.0.4", "172.18.0.5"), ()),
    ],
)  # fmt: skip
def test_infer_clusters_finds_target_and_members(
    text: str, node: str, members: tuple[str, ...], names: tuple[str, ...]
) -> None:
    cluster = infer_cluster(text)
    assert cluster.node == node
    assert cluster.spec.addresses()[: cluster.spec.members] == members
    assert names in ((), cluster.spec.node_names()[: cluster.spec.members])


def test_kicked_ids_belong_to_old_node_unless_status_shows_otherwise() -> None:
    ids = {(entry.database, entry.begins): entry.address for entry in infer_cluster(REMOVE_SCRIPT).spec.ids}
    assert ids == {(Database.NB, "3f2a"): "10.20.0.12", (Database.SB, "b01d"): "10.20.0.12"}
    shown = {(entry.database, entry.begins): entry.address for entry in infer_cluster(REMOVE_SCRIPT + STATUS).spec.ids}
    assert shown[Database.SB, "b01d"] == "10.20.0.11"


def test_namespace_label_and_directory_are_inferred_from_commands() -> None:
    text = REMOVE_SCRIPT.replace("kube-ovn/role-", "node-role.kubernetes.io/control-plane-").replace(
        "env ", "env -n cni "
    )
    spec = infer_cluster(text + "ssh pool-b mv /data/ovn/ovnnb_db.db /tmp\n").spec
    assert (spec.namespace, spec.directory) == ("cni", "/data/ovn")
    assert spec.label == ("node-role.kubernetes.io/control-plane", "")


def test_lint_checks_hardcoded_addresses_and_ids_against_inferred_cluster() -> None:
    """The script's addresses are correct for its own cluster. The added status shows that it kicks the wrong server."""
    rules = {}
    for text in (REMOVE_SCRIPT, REMOVE_SCRIPT + STATUS):
        cluster = infer_cluster(text)
        with closing(executors.create("sim", cluster.spec)) as lab:
            view = lab.view()
        (parsed,) = reader.read_runbook(text.encode(), "a.sh", view, cluster.node)
        assert parsed.unclear == ()
        rules[text] = {finding.rule: finding.seen for finding in lint(parsed, view)}
    assert not {"NODE-IPS", "REPLICAS", "NOT-UNDERSTOOD"} & set(rules[REMOVE_SCRIPT])
    assert addresses_in(rules[REMOVE_SCRIPT + STATUS]["WRONG-SERVER"]) == ["10.20.0.11", "10.20.0.12"]
    assert mentions(rules[REMOVE_SCRIPT + STATUS]["WRONG-SERVER"], "sb")


def test_hardcoded_addresses_are_mapped_to_equivalent_nodes_in_larger_lab() -> None:
    (subject,) = subjects_from_file(REMOVE_SCRIPT.encode(), "a.sh", sizes=(5,))
    plan, view = subject.plan(subject.select_clusters()[0])
    kicks = [step.address for step in plan.steps if isinstance(step, Kick)]
    assert kicks == [plan.target.address] * 2
    (env,) = (step for step in plan.steps if isinstance(step, SetEnv))
    assert set(env.addresses) == set(view.node_ips) - {plan.target.address}


def test_lint_and_rehearse_use_inferred_cluster(tmp_path: Path) -> None:
    path = tmp_path / "out.sh"
    path.write_text(REMOVE_SCRIPT)
    lint_result = ovnswap("lint", str(path))
    assert "members 10.20.0.11, pool-b 10.20.0.12, 10.20.0.13" in lint_result.stderr
    assert "NOT-UNDERSTOOD" not in lint_result.stdout
    run = ovnswap("rehearse", str(path), "--no-faults")
    assert "kick 10.20.0.12 from nb" in run.stdout
    assert run.exit_code == 1


def test_gate_uses_node_name_from_runbook_only_for_matching_cluster_size() -> None:
    (subject,) = subjects_from_file(
        (REMOVE_SCRIPT + LISTING.replace("# ", "")).replace("#!/bin/sh\n", "").encode(), "a.md"
    )
    targets = {
        (shape.members, shape.target_role): subject.case(shape).request.node for shape in subject.select_clusters()
    }
    assert targets[3, "follower"] == "pool-b"
    assert targets[5, "follower"] == "kube-ovn-control-plane5"


def test_address_assignment_takes_linear_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Finding a free address for a node must not parse all assigned addresses again."""
    parsed: list[str] = []
    counting_module = SimpleNamespace(
        ip_address=lambda address: (parsed.append(address), ipaddress.ip_address(address))[1]
    )
    monkeypatch.setattr(infer_cluster_module, "ipaddress", counting_module)
    script = tmp_path / "many.sh"
    script.write_text("#!/bin/sh\n" + "".join(f"kubectl label node worker-{n} kube-ovn/role-\n" for n in range(60)))
    assert ovnswap("lint", str(script)).stdout
    assert 0 < len(parsed) < 60 * 10


@pytest.mark.parametrize(
    ("node", "others"),
    [("kube-ovn-control-plane3", ()), ("rack7-db", ()), ("rack7-db", ("rack1-db", "rack2-db"))],
)
def test_node_that_script_reaches_through_computed_pod_is_member(node: str, others: tuple[str, ...]) -> None:
    checks = "".join(f"kubectl uncordon {name}\n" for name in others)
    script = f"""\
#!/bin/bash
{checks}current() {{
  kubectl get pod -n kube-system -l app=ovn-central --field-selector spec.nodeName={node} \\
    -o 'jsonpath={{.items[*].metadata.name}}'
}}
inside() {{ kubectl exec -n kube-system "$(current)" -- "$@"; }}
inside ovn-appctl -t /var/run/ovn/ovnsb_db.ctl cluster/leave OVN_Southbound
inside rm /etc/ovn/ovnsb_db.db
kubectl delete pod -n kube-system "$(current)"
kubectl rollout status -n kube-system deployment/ovn-central
"""
    cluster = infer_cluster(script)
    assert (cluster.node, cluster.spec.members, cluster.spec.spares) == (node, 3, 0)

"""Tests for building a view from the sample output in the Kube-OVN documentation, and from corrupted copies of it."""

import random
import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster import DATABASES, ClusterView, Database, Fact, PeerConnection, health
from harness.cluster.raft_status import parse, render
from harness.errors import BadInput
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import documented, guarded
from harness.procedures.steps import KeepPodForLast
from tests.support.golden import commands
from tests.support.messages import mentions, unresponsive
from tests.support.paths import TRANSCRIPTS_DIR

GOLDEN = TRANSCRIPTS_DIR / "status"
OLD_NODE = "kube-ovn-control-plane2"
PODS = """\
# kubectl -n kube-system get pod -o wide | grep central
ovn-central-6bf58cbc97-2cdhg                      1/1     Running   0             21m   172.18.0.3   kube-ovn-control-plane    <none>           <none>
ovn-central-6bf58cbc97-crmfp                      1/1     Running   0             21m   172.18.0.5   kube-ovn-control-plane2   <none>           <none>
ovn-central-6bf58cbc97-lxmpl                      1/1     Running   0             21m   172.18.0.4   kube-ovn-control-plane3   <none>           <none>
"""  # noqa: E501
FLAT_PODS = "\n".join(" ".join(line.split()) for line in PODS.split("\n"))
DOCUMENTED_COMMANDS = list(commands("page/remove.txt"))


def documented_status(name: str) -> str:
    return (GOLDEN / f"page-{name}.txt").read_text(encoding="utf-8")


NB, SB = documented_status("nb-before-kick"), documented_status("sb-before-kick")


def flatten(text: str) -> str:
    return "\n".join(line.strip() for line in text.split("\n") if line.strip()) + "\n"


def read_pasted(
    pods: str = PODS, *statuses: str, nodes: str | None = None, namespace: str = "kube-system", **options
) -> KnownCluster:
    texts = [Text("the pod listing", pods)]
    texts += [Text(f"status text {position}", text) for position, text in enumerate(statuses or (NB, SB), 1)]
    if nodes is not None:
        texts.append(Text("the node listing", nodes))
    return read_cluster(texts, namespace=namespace, **options)


def removal_commands(view: ClusterView) -> list[str]:
    return [line for step in documented.remove(view, OLD_NODE).steps for line in step.commands(view)]


def assert_rejected(pattern: str, *arguments, **options) -> BadInput:
    with pytest.raises(BadInput) as caught:
        read_pasted(*arguments, **options)
    assert re.search(pattern, caught.value.seen), caught.value.seen
    assert caught.value.todo
    return caught.value


def pod_line(name: str, node: str, ip: str, status: str = "Running", ready: str = "1/1", restarts: str = "0") -> str:
    return f"{name} {ready} {status} {restarts} 21m {ip} {node} <none> <none>\n"


# -- Output from the Kube-OVN documentation ---------------------------------------------------------------------------


@pytest.mark.parametrize("pods", [PODS, FLAT_PODS, PODS.replace("\n", "\r\n")], ids=["wide", "flat", "crlf"])
@pytest.mark.parametrize("change", [str, flatten], ids=["as printed", "flattened"])
def test_documented_output_produces_documented_commands(pods: str, change) -> None:
    assert removal_commands(read_pasted(pods, change(NB), change(SB)).view) == DOCUMENTED_COMMANDS


def test_guarded_removal_is_allowed_for_documented_output() -> None:
    view = read_pasted().view
    plan = guarded.remove(view, OLD_NODE)
    assert plan.refusals == ()
    assert [check.id for check in plan.checks if check.verdict == "warn"] == ["VERSION"]
    assert re.search(r"addresses first\b.*\bkick\b", plan.order)
    assert min(after for row in plan.forecast(view) for after in row.after.values()) >= 0


def test_all_members_are_inferred_to_be_voters_from_leader_status() -> None:
    view = read_pasted().view
    assert health.all_problems(view) == []
    for database in DATABASES:
        assert health.live_hosts(view, database) == {"172.18.0.3", "172.18.0.4", "172.18.0.5"}
        assert all(health.is_voter(view, database, node.address) for node in view.nodes)


def test_assumptions_list_node_ips_and_unqueried_servers() -> None:
    assumptions = read_pasted().assumptions
    assert len(assumptions) == 2, "the list must stay short enough to be read"
    assert mentions(assumptions[0], "NODE_IPS", "172.18.0.3,172.18.0.5,172.18.0.4", "OVN_DB_IPS")
    assert mentions(assumptions[1], "nb 4984", "nb d64b", "sb e9f7", "sb 6e84")


def test_status_inferred_from_leader_leaves_unknown_fields_empty() -> None:
    view = read_pasted().view
    report = view.report(Database.NB, OLD_NODE)
    assert report is not None
    status = report.status
    assert status is not None
    assert (status.server_id, status.role, status.leader, status.term, status.vote) == (
        "d64b",
        "follower",
        "1b9a",
        1,
        "unknown",
    )
    assert (status.log_end, status.cluster_id) == (135, parse(NB).cluster_id)
    assert [entry.sid4 for entry in status.servers if entry.is_self] == ["d64b"]
    assert all(entry.next_index is entry.match_index is entry.last_msg_ms is None for entry in status.servers)
    assert (status.election_started_ms, status.connections, status.storage) == (None, (), None)


def test_missing_objects_use_installer_defaults() -> None:
    view = read_pasted(namespace="ovn").view
    assert (view.namespace, view.directory, view.label) == ("ovn", "/etc/origin/ovn", ("kube-ovn/role", "master"))
    assert view.labelled() == view.nodes
    assert [w.ref for w in view.workloads] == [
        "deployment/ovn-central",
        "deployment/kube-ovn-controller",
        "daemonset/ovs-ovn",
    ]
    central, controller, daemonset = view.workloads
    assert (central.replicas, central.ready, central.updated, central.template) == (3, 3, 3, "6bf58cbc97")
    assert (daemonset.app, daemonset.strategy) == ("ovs", "OnDelete")
    assert central.env["NODE_IPS"] == daemonset.env["OVN_DB_IPS"] == controller.env["OVN_DB_IPS"]
    assert {pod.env["NODE_IPS"] for pod in view.pods} == {"172.18.0.3,172.18.0.5,172.18.0.4"}


def test_explicit_node_ips_is_not_listed_as_assumption() -> None:
    order = ["172.18.0.4", "172.18.0.3", "172.18.0.5"]
    result = read_pasted(node_ips=order)
    assert result.view.workloads[0].env == {"NODE_IPS": ",".join(order)}
    assert not any(assumption.startswith("NODE_IPS") for assumption in result.assumptions)
    assert 'NODE_IPS="172.18.0.4,172.18.0.3"' in " ".join(removal_commands(result.view))


# -- Server statuses --------------------------------------------------------------------------------------------------


def follower_status() -> str:
    """Return the status that the nb server at 172.18.0.5 would print."""
    report = read_pasted().view.report(Database.NB, OLD_NODE)
    assert report is not None
    assert report.status is not None
    others = tuple(PeerConnection(sid, outgoing=True) for sid in ("1b9a", "4984"))
    sid = "d64b0000-1111-4222-8333-444455556666"
    return render(replace(report.status, server_id=sid, vote="1b9a", connections=others))


def test_pasted_follower_status_replaces_status_inferred_from_leader() -> None:
    result = read_pasted(PODS, NB, SB, follower_status())
    report = result.view.report(Database.NB, OLD_NODE)
    assert report is not None
    assert report.status == parse(follower_status())
    assert not any("nb d64b" in assumption for assumption in result.assumptions)
    assert any("nb 4984" in assumption for assumption in result.assumptions)
    assert guarded.remove(result.view, OLD_NODE).refusals == ()


@pytest.mark.parametrize(
    "leader_status",
    [
        NB.replace("match_index=134 last msg 1084 ms ago\nstatus", "match_index=134 last msg 5000 ms ago\nstatus"),
        NB.replace("match_index=134 last msg 1084 ms ago\nstatus", "match_index=134 last msg 3584 ms ago\nstatus"),
        NB.replace("match_index=134 last msg 1084 ms ago\nstatus", "match_index=0\nstatus"),
        NB.replace("<-d64b ->d64b", "(->d64b)"),
    ],
    ids=["long ago", "two heartbeats after the others", "never", "not connected"],
)
def test_member_without_recent_leader_contact_is_unresponsive(leader_status: str) -> None:
    assert leader_status != NB
    result = read_pasted(PODS, leader_status, SB)
    assert result.view.report(Database.NB, OLD_NODE) is None
    assert health.problems(result.view, Database.NB) == [unresponsive(result.view, "172.18.0.5")]
    assert guarded.remove(result.view, OLD_NODE).order.startswith("kick first")
    assert guarded.remove(result.view, "kube-ovn-control-plane3").refusals
    within_limit = NB.replace(
        "match_index=134 last msg 1084 ms ago\nstatus", "match_index=134 last msg 3583 ms ago\nstatus"
    )
    assert read_pasted(PODS, within_limit, SB).view.report(Database.NB, OLD_NODE) is not None


def test_lagging_follower_is_reported_from_leader_status() -> None:
    lagging = NB.replace(
        "next_index=135 match_index=134 last msg 1084 ms ago\nstatus",
        "next_index=90 match_index=89 last msg 1 ms ago\nstatus",
    )
    (problem,) = health.problems(read_pasted(PODS, lagging, SB).view, Database.NB)
    assert mentions(problem, "nb", "d64b", "172.18.0.5", 45, "behind")


TWO_PODS = "".join(text for text in PODS.splitlines(keepends=True) if "crmfp" not in text)


def test_member_without_pod_is_assumed_to_be_in_node_ips() -> None:
    """Its node has probably failed. Removing its address restarts both remaining pods, so the plan must be refused."""
    statuses = [re.sub(r"(172\.18\.0\.5\].*last msg) \d+", r"\1 999999", text) for text in (NB, SB)]
    result = read_pasted(TWO_PODS, *statuses, nodes=NODES)
    assert {pod.env["NODE_IPS"] for pod in result.view.pods} == {"172.18.0.3,172.18.0.4,172.18.0.5"}
    assert "Q-ROLL" in {check.id for check in guarded.remove(result.view, OLD_NODE).refusals}


# -- listings -------------------------------------------------------------------------------------------------------


def test_pod_listing_with_header_other_pods_and_restart_times_is_parsed() -> None:
    text = (
        "NAME   READY   STATUS   RESTARTS   AGE   IP   NODE   NOMINATED NODE   READINESS GATES\n"
        + pod_line("coredns-abc-1", "m1", "10.16.0.2")
        + pod_line("ovn-central-abc-1", "m1", "172.18.0.3", restarts="1 (2d ago)")
        + pod_line("ovs-ovn-xyz", "m1", "172.18.0.3")
        + pod_line(
            "ovn-central-abc-2", "m2", "172.18.0.4", ready="0/1", restarts="7 (3m12s ago)", status="CrashLoopBackOff"
        )
        + pod_line("ovn-central-abc-3", "m3", "172.18.0.5", status="Terminating")
        + pod_line("ovn-central-abc-4", "<none>", "<none>", ready="0/1", status="Pending")
        + pod_line("ovn-central-abc-5", "m2", "172.18.0.4", ready="0/1", status="Evicted")
    )
    view = read_pasted(text).view
    assert [(p.name[-1], p.restarts, p.ready, p.phase, p.active, p.node) for p in view.pods] == [
        ("1", 1, True, "Running", True, "m1"),
        ("2", 7, False, "Running", True, "m2"),
        ("3", 0, True, "Running", False, "m3"),
        ("4", 0, False, "Pending", True, None),
        ("5", 0, False, "Failed", False, "m2"),
    ]
    assert [node.name for node in view.nodes] == ["m1", "m2", "m3"]
    assert (view.workloads[0].replicas, view.workloads[0].ready) == (3, 1)


def test_two_pod_template_hashes_indicate_rollout() -> None:
    result = read_pasted(PODS.replace("6bf58cbc97-lxmpl", "77aa77aa77-lxmpl"))
    assert any("rollout" in assumption for assumption in result.assumptions)
    assert (result.view.workloads[0].template, result.view.workloads[0].updated) == ("77aa77aa77", 1)


def test_ipv6_addresses_are_supported() -> None:
    text = PODS
    statuses = [NB, SB]
    for last in (3, 4, 5):
        text = text.replace(f"172.18.0.{last}", f"fd00:10::{last}")
        statuses = [status.replace(f"172.18.0.{last}", f"fd00:10::{last}") for status in statuses]
    view = read_pasted(text, *statuses).view
    assert 'NODE_IPS="fd00:10::3,fd00:10::4"' in " ".join(removal_commands(view))
    assert guarded.remove(view, OLD_NODE).refusals == ()


# -- ages -----------------------------------------------------------------------------------------------------------


def ready_since(age: str, restarts: str = "0", ready: str = "1/1") -> float | None:
    text = pod_line("ovn-central-a-b", "m1", "172.18.0.3", ready=ready, restarts=restarts).replace(" 21m ", f" {age} ")
    text += "".join(pod_line(f"ovn-central-a-{n}", f"m{n}", f"172.18.0.{n}") for n in (4, 5))
    return read_pasted(text).view.pods[0].ready_since


@pytest.mark.parametrize(
    ("age", "restarts", "seconds"),
    [
        ("21m", "0", -1260.0),
        ("45s", "0", -45.0),
        ("3m12s", "0", -192.0),
        ("2d3h", "0", -183600.0),
        ("3y20d", "0", -96336000.0),
        ("5d", "1 (2m ago)", -120.0),
        ("5d", "2 (3m12s ago)", -192.0),
        ("5d", "1", None),
        ("<invalid>", "0", None),
        ("5w", "0", None),
    ],
)
def test_ready_time_is_derived_from_age_or_last_restart(age: str, restarts: str, seconds: float | None) -> None:
    assert ready_since(age, restarts) == seconds


def test_pod_that_is_not_ready_has_no_ready_time() -> None:
    assert ready_since("21m", ready="0/1") is None


@pytest.mark.parametrize("age", ["21m", "22m"])
def test_keep_pod_for_last_step_restarts_other_pods_regardless_of_listed_age(
    age: str,
) -> None:
    """Kubernetes before 1.22 scales down by Ready time.

    A kubelet restart resets that time but not AGE, so a pod listing cannot show which pod would be deleted.
    """
    step = KeepPodForLast(OLD_NODE)
    view = read_pasted(PODS.replace("21m   172.18.0.5", f"{age}   172.18.0.5")).view
    assert [pod.node for pod in step.older(view)] == ["kube-ovn-control-plane", "kube-ovn-control-plane3"]
    clear, cost, *restarts = step.commands(view)
    assert clear.endswith("pod-deletion-cost-"), "an earlier run may have left deletion costs behind"
    assert "pod-deletion-cost=1000" in cost
    deleted = [line for line in restarts if "kubectl delete pod" in line]
    assert len(deleted) == 2
    assert all(line.startswith("if kubectl version | grep") for line in deleted), (
        "the restarts must be skipped on newer Kubernetes versions"
    )


def test_keep_pod_for_last_only_sets_deletion_cost_on_kubernetes_1_22_or_later() -> None:
    step_commands = KeepPodForLast(OLD_NODE).commands(read_pasted(nodes=NODES).view)
    assert [line.rpartition("pod-deletion-cost")[2] for line in step_commands] == ["-", "=1000 --overwrite"]


def test_old_kubelet_version_leaves_api_server_version_unknown() -> None:
    """The version skew policy allows a kubelet to be up to three minor versions older than the API server."""
    old = read_pasted(nodes=NODES.replace("v1.26.1", "v1.21.14")).view
    assert not old.knows(Fact.KUBERNETES)
    assert len(KeepPodForLast(OLD_NODE).commands(old)) > 2


# -- nodes ----------------------------------------------------------------------------------------------------------

NODES = """\
$ kubectl get node -o wide --show-labels
NAME STATUS ROLES AGE VERSION INTERNAL-IP EXTERNAL-IP OS-IMAGE KERNEL-VERSION CONTAINER-RUNTIME LABELS
kube-ovn-control-plane    Ready    control-plane,master   9d   v1.27.3   172.18.0.3   <none>   Ubuntu 20.04.1 LTS   5.4.0-42   containerd://1.4.0   kube-ovn/role=master,zone=
kube-ovn-control-plane2   Ready,SchedulingDisabled   control-plane   9d   v1.26.1   172.18.0.5   <none>   Ubuntu 20.04.1 LTS   5.4.0-42   containerd://1.4.0   kubernetes.io/os=linux
kube-ovn-control-plane3   Ready    <none>   9d   v1.27.3   172.18.0.4   <none>   Ubuntu 20.04.1 LTS   5.4.0-42   containerd://1.4.0   kube-ovn/role=master
spare                     NotReady   <none>   9d   v1.27.3+k3s1   172.18.0.6   <none>   Ubuntu 20.04.1 LTS   5.4.0-42   containerd://1.4.0   kube-ovn/role=spare
"""  # noqa: E501


def test_node_listing_provides_nodes_labels_and_version() -> None:
    result = read_pasted(nodes=NODES)
    view = result.view
    assert [(node.name, node.address) for node in view.nodes[1:]] == [
        (OLD_NODE, "172.18.0.5"),
        ("kube-ovn-control-plane3", "172.18.0.4"),
        ("spare", "172.18.0.6"),
    ]
    assert [(node.ready, node.unschedulable) for node in view.nodes] == [
        (True, False),
        (True, True),
        (True, False),
        (False, False),
    ]
    assert [node.name for node in view.labelled()] == ["kube-ovn-control-plane", "kube-ovn-control-plane3"]
    assert view.nodes[0].labels == {"kube-ovn/role": "master", "zone": ""}
    assert view.versions.kubernetes == (1, 26)
    assert [w.current for w in view.workloads] == [3, 3, 4]
    assert not any("label" in assumption or "Kubernetes" in assumption for assumption in result.assumptions)


def test_label_is_assumed_if_node_listing_has_no_labels() -> None:
    text = "\n".join(line.rpartition("   ")[0] for line in NODES.split("\n"))
    result = read_pasted(nodes=text)
    assert len(result.view.labelled()) == 3
    assert not result.view.knows(Fact.LABEL)


def test_node_missing_from_node_listing_is_assumed_to_be_healthy() -> None:
    text = "".join(line for line in NODES.splitlines(keepends=True) if "plane3" not in line)
    result = read_pasted(nodes=text)
    node = result.view.node("kube-ovn-control-plane3")
    assert node is not None
    assert (node.ready, node.unschedulable) == (True, False)


def test_documented_addition_requires_listing_with_new_node() -> None:
    statuses = documented_status("nb-before-add"), documented_status("sb-before-add")
    with pytest.raises(BadInput):
        documented.add(read_pasted(TWO_PODS, *statuses).view, OLD_NODE)
    view = read_pasted(TWO_PODS, *statuses, nodes=NODES).view
    steps = documented.add(view, OLD_NODE).steps
    assert tuple(line for step in steps for line in step.commands(view)) == commands("page/add.txt")


@pytest.mark.parametrize(
    ("text", "pattern"),
    [
        (NODES.replace("172.18.0.6", "x"), "node listing, line 6"),
        (NODES + NODES.splitlines()[2].replace("Ready", "NotReady") + "\n", "line 7: "),
        (NODES.replace("172.18.0.6", "172.18.0.3"), r"kube-ovn-control-plane\b.*spare.*172\.18\.0\.3"),
        (NODES.replace(OLD_NODE, "m2"), rf"line 4: 172\.18\.0\.5.* m2 .*{OLD_NODE}"),
    ],
)
def test_invalid_node_listing_is_rejected(text: str, pattern: str) -> None:
    error = assert_rejected("", nodes=text)
    assert re.search(pattern, f"{error.seen} ({error.why})")


@pytest.mark.parametrize(("text", "excerpt"), [("", "empty"), ("No resources found\n", "No resources")])
def test_node_listing_without_nodes_is_reported_as_unread(text: str, excerpt: str) -> None:
    (unread,) = read_pasted(nodes=text).unread
    assert unread.name == "the node listing"
    assert excerpt in unread.text


@given(st.randoms(use_true_random=False))
def test_corrupted_node_listing_gives_view_or_bad_input(rng: random.Random) -> None:
    text = NODES
    for _ in range(rng.randint(1, 5)):
        index = rng.randrange(len(text))
        text = (
            text[:index] + rng.choice(["", "\n", " ", "=", "٣", text[index:][:9]]) + text[index + rng.randint(0, 9) :]
        )
    try:
        names = [node.name for node in read_pasted(nodes=text).view.nodes]
    except BadInput:
        return
    assert {"kube-ovn-control-plane", OLD_NODE, "kube-ovn-control-plane3"} <= set(names), (
        "these nodes also appear in the pod listing"
    )
    assert len(names) == len(set(names))


# -- Invalid input ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "text", ["", "\n", "# kubectl get pod | grep central\n", pod_line("coredns-1", "m1", "10.0.0.1")]
)
def test_pod_listing_without_central_pod_is_rejected(text: str) -> None:
    error = assert_rejected("no cluster information .* the pod listing", text)
    assert re.search("get pod -o wide|ovnswap collect", error.todo)


@pytest.mark.parametrize(
    "short",
    ["ovn-central-6bf58cbc97-zzzzz 1/1 Running 0 21m", "ovn-central-6bf58cbc97-zzzzz", "ovn-central-a-b 1/1 Running x"],
)
def test_incomplete_pod_row_is_rejected_with_line_number(short: str) -> None:
    error = assert_rejected("the pod listing, line 5", f"{PODS}{short}\n")
    assert short.split(maxsplit=1)[0] in error.seen
    assert "-o wide" in error.todo


def test_invalid_pod_address_is_rejected() -> None:
    assert_rejected("the pod listing, line 1: invalid IP address 'm1'", pod_line("ovn-central-a-b", "x", "m1"))


def test_listing_is_rejected_if_no_pod_has_address() -> None:
    assert_rejected(
        "no ovn-central pod has an IP address", pod_line("ovn-central-a-b", "<none>", "<none>", "Pending", "0/1")
    )


def test_two_central_pods_on_one_node_are_rejected() -> None:
    twice = PODS + pod_line("ovn-central-6bf58cbc97-zzzzz", OLD_NODE, "172.18.0.5")
    error = assert_rejected(f"node {OLD_NODE} .*ovn-central-6bf58cbc97-crmfp", twice)
    assert "zzzzz" in error.seen
    assert read_pasted(PODS + PODS).view == read_pasted().view, "repeating the whole listing is not a conflict"


def test_conflicting_node_names_and_addresses_are_rejected() -> None:
    assert_rejected(
        f"node {OLD_NODE} .*172.18.0.5 .*172.18.0.9", PODS + pod_line("ovn-central-a-b", OLD_NODE, "172.18.0.9")
    )
    assert_rejected(
        f"ovn-central-a-b on m4 .*ovn-central-6bf58cbc97-crmfp on {OLD_NODE} .*172.18.0.5",
        PODS + pod_line("ovn-central-a-b", "m4", "172.18.0.5"),
    )


def test_invalid_status_is_rejected_with_input_name_and_line() -> None:
    assert_rejected(
        "status text 2, line 8: .*'Term: x'",
        PODS,
        NB,
        SB.replace("Term: 1", "Term: x"),
    )
    half = NB[: NB.index("Entries")]
    assert_rejected("status text 1, line 15", PODS, half, SB)
    below = f"\n\n{SB}# kubectl ko nb status\n{half}"
    assert_rejected(f"status text 1, line {below.count(chr(10))}", PODS, below)
    headless = NB.split("\n", 2)[2]
    assert_rejected("status text 1, line 1: 'Cluster ID: 32ca", PODS, headless, SB)
    nameless = NB.split("\n", 1)[1]
    assert read_pasted(PODS, nameless, SB).view == read_pasted().view, "the nickname can be derived from the server ID"


def test_facts_missing_from_input_are_marked_unknown() -> None:
    assert read_pasted().view.unknown == frozenset(Fact)
    known_facts = {Fact.KUBERNETES, Fact.NODES}
    assert read_pasted(nodes=NODES).view.unknown == frozenset(Fact) - known_facts - {Fact.LABEL, Fact.LABELLED}
    assert read_pasted(nodes=NODES.replace("kube-ovn/role=master", "a=b")).view.unknown == frozenset(Fact) - known_facts
    assert read_pasted(node_ips=["172.18.0.4", "172.18.0.3", "172.18.0.5"]).view.knows(Fact.NODE_IPS)


def test_status_of_both_databases_is_required() -> None:
    assert "cluster/status OVN_Southbound" in assert_rejected("sb", PODS, NB).todo
    assert "cluster/status OVN_Northbound" in assert_rejected("nb", PODS, SB).todo
    with pytest.raises(BadInput, match="cluster/status OVN_Northbound"):
        read_cluster([Text("the pod listing", PODS)])


def test_status_of_unrelated_database_is_rejected() -> None:
    assert_rejected("OVN_IC_Northbound is not a database", PODS, NB.replace("OVN_Northbound", "OVN_IC_Northbound"), SB)


@pytest.mark.parametrize("node_ips", [[], ["172.18.0.3", "172.18.0.3"], ["172.18.0.3", "m1"]])
def test_invalid_explicit_node_ips_is_rejected(node_ips: list[str]) -> None:
    assert_rejected("NODE_IPS", node_ips=node_ips)


@given(st.randoms(use_true_random=False))
def test_corrupted_input_gives_view_or_bad_input(rng: random.Random) -> None:
    texts = [PODS, NB, SB]
    for _ in range(rng.randint(1, 5)):
        text_index = rng.randrange(3)
        lines = texts[text_index].split("\n")
        index = rng.randrange(len(lines))
        cut = rng.randint(0, len(lines[index]))
        other = rng.choice(texts[rng.randrange(3)].split("\n"))
        damaged = [
            lines[index][:cut],
            lines[index][cut:],
            f"{lines[index]}{other}",
            other,
            lines[index][:cut] + "٣(" + other,
        ]
        lines[index : index + rng.randint(0, 2)] = [rng.choice(damaged)]
        texts[text_index] = "\n".join(lines)
    try:
        view = read_pasted(*texts).view
    except BadInput as error:
        details = (error.seen, error.todo)
    else:
        details = tuple(sorted({report.database.value for report in view.reports}))
        assert details == ("nb", "sb")
    assert all(details)


# -- Values that end up in shell commands -----------------------------------------------------------------------------

SHELL_INJECTION = "172.18.0.4$(touch x)"


def test_shell_metacharacters_in_names_and_addresses_are_rejected() -> None:
    assert_rejected("status text 1, line 21: ", PODS, NB.replace("172.18.0.4", SHELL_INJECTION))
    assert_rejected("the pod listing, line 4", PODS.replace("172.18.0.4", "172.18.0.4$(id)"))
    assert_rejected(
        "the pod listing, line 3: invalid node name 'kube-ovn-control-plane2;ls'",
        PODS.replace(OLD_NODE, f"{OLD_NODE};ls"),
    )
    assert_rejected("invalid pod name", PODS.replace("crmfp", "crmfp$(id)"))
    assert_rejected("invalid namespace", namespace="kube-system;ls")
    assert_rejected("NODE_IPS", node_ips=["fe80::1%$(id)"])
    assert_rejected("invalid label", nodes=NODES.replace("=master", "=master;ls"))


def test_ansi_colors_are_stripped_from_values() -> None:
    coloured = [text.replace("172.18.0.5", "\x1b[01;31m\x1b[K172.18.0.5\x1b[m\x1b[K") for text in (PODS, NB, SB)]
    assert read_pasted(*coloured).view == read_pasted().view

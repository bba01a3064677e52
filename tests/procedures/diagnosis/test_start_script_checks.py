"""Preflight checks for the start scripts and health checks of older Kube-OVN releases."""

import pytest

from fake_kube.profile import kube_ovn_profile
from harness.cluster import ClusterView, kube_ovn_releases
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.recover import recover
from harness.procedures.repair import repair
from tests.support.diagnosis_cases import A, C, D, give_up_files, kicked, with_tls
from tests.support.views import Cluster, healthy


def tls_view(cluster: Cluster, release: str) -> ClusterView:
    return cluster.set_env("ovn-central", "ENABLE_SSL", "true").kube_ovn(release).view()


def refusal_ids(plan: Plan) -> list[str]:
    return [check.id for check in plan.refusals]


@pytest.mark.parametrize(
    ("release", "node", "expected"),
    [
        ("v1.12.5", A, ["VERSION"]),
        ("v1.12.19", A, ["VERSION"]),
        ("v1.12.19", C, []),
        ("v1.12.4", A, []),
        ("v1.12.20", A, []),
    ],
)
def test_repair_of_first_node_is_refused_if_start_script_omits_tls_keys(
    release: str, node: str, expected: list[str]
) -> None:
    view = give_up_files(tls_view(with_tls(kicked(healthy(3), node)), release), node)
    assert refusal_ids(repair(view, node)) == expected


@pytest.mark.parametrize(("node", "expected"), [(A, ["VERSION"]), (C, [])])
def test_recovery_that_adds_first_address_is_refused_if_script_omits_tls_keys(node: str, expected: list[str]) -> None:
    view = tls_view(with_tls(kicked(healthy(3), node)), "v1.12.19")
    assert refusal_ids(recover(view, (), "", lambda _node: None)) == expected


def test_repair_of_first_node_is_allowed_without_tls() -> None:
    view = give_up_files(kicked(healthy(3), A).kube_ovn("v1.12.19").view(), A)
    assert refusal_ids(repair(view, A)) == []


def test_replacement_of_first_node_is_allowed_although_start_script_omits_tls_keys() -> None:
    assert refusal_ids(guarded.replace(tls_view(with_tls(healthy(3, 1)), "v1.12.19"), A, D)) == []


def test_adding_node_as_first_in_node_ips_is_refused_if_start_script_omits_tls_keys() -> None:
    cluster = with_tls(healthy(3, 1))
    addresses = [node.address for node in cluster.view().nodes]
    cluster.set_env("ovn-central", "NODE_IPS", ",".join([addresses[3], *addresses[:3]]))
    assert "VERSION" in refusal_ids(guarded.add(tls_view(cluster, "v1.12.19"), D))


@pytest.mark.parametrize(("release", "expected"), [("v1.11.24", []), ("v1.12.0", ["tls-switched"])])
def test_tls_setting_with_tcp_members_blocks_addition_only_since_v1_12(release: str, expected: list[str]) -> None:
    assert refusal_ids(guarded.add(tls_view(healthy(3, 1), release), D)) == expected


@pytest.mark.parametrize(("release", "expected"), [("v1.10.6", ["VERSION"]), ("v1.10.7", [])])
def test_replacement_is_refused_if_kicked_pod_would_stay_ready(release: str, expected: list[str]) -> None:
    assert refusal_ids(guarded.replace(healthy(3, 1).kubernetes(1, 36).kube_ovn(release).view(), A, D)) == expected


def test_addition_is_allowed_if_kicked_pod_would_stay_ready() -> None:
    assert refusal_ids(guarded.add(healthy(3, 1).kube_ovn("v1.10.6").view(), D)) == []


def test_release_predicates_agree_with_model() -> None:
    for release in (f"v1.{minor}.{patch}" for minor in range(10, 18) for patch in range(30)):
        profile = kube_ovn_profile(release)
        assert kube_ovn_releases.omits_tls_keys(release) is not profile.passes_tls_keys, release
        assert kube_ovn_releases.keeps_raft_on_tcp(release) is not profile.raft_uses_tls, release
        assert kube_ovn_releases.keeps_kicked_pod_ready(release) is not profile.health_checks_status, release
        assert kube_ovn_releases.always_compacts(release) is profile.always_compacts, release

"""Tests for Kube-OVN's profiles, workloads, health check and leader checker (see fake_kube/README.md)."""

from collections.abc import Callable

import pytest

from fake_kube.kube_ovn import install
from fake_kube.leader_checker import LeaderChecker, LeaderCheckerHooks, LeaderFlags, PeerObservation
from fake_kube.objects import KubeError, Pod, ProbeSpec, Template, container_env, resolve_int_or_percent
from fake_kube.profile import DuplicateLeader, ScriptGeneration, kube_ovn_profile, kubernetes_profile
from tests.support.fake_kube.cluster import LABEL, Lab
from tests.support.fake_kube.commands import daemonset, deployment

# -- profiles --------------------------------------------------------------------------------------------------------

N, H, L = ScriptGeneration.NO_HEADER, ScriptGeneration.HEADER, ScriptGeneration.LIVE_CID


@pytest.mark.parametrize(
    ("release", "generation"),
    [
        *[("v1.10.10", N), ("v1.13.15", N), ("v1.14.24", N), ("v1.14.25", H), ("v1.14.41", H), ("v1.15.0", H)],
        *[("v1.15.20", H), ("v1.15.21", L), ("v1.15.24", L), ("v1.16.0", H), ("v1.16.2", H), ("v1.16.3", L)],
        *[("1.16.6", L), ("master", L)],
    ],
)
def test_start_script_generation_depends_on_release(release: str, generation: ScriptGeneration) -> None:
    assert kube_ovn_profile(release).generation is generation


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        *[("v1.14.20", DuplicateLeader.IGNORED), ("v1.14.21", DuplicateLeader.AT_ONCE)],
        *[("v1.15.0", DuplicateLeader.AT_ONCE), ("v1.15.21", DuplicateLeader.AT_ONCE)],
        *[("v1.15.22", DuplicateLeader.THREE_STRIKES), ("v1.16.2", DuplicateLeader.AT_ONCE)],
        *[("v1.16.3", DuplicateLeader.THREE_STRIKES), ("master", DuplicateLeader.THREE_STRIKES)],
    ],
)
def test_duplicate_leader_handling_depends_on_release(release: str, expected: DuplicateLeader) -> None:
    assert kube_ovn_profile(release).duplicate_leader is expected


def test_integrity_check_exists_in_only_four_releases() -> None:
    tags = [f"v1.15.{n}" for n in range(25)] + [f"v1.16.{n}" for n in range(4)] + ["v1.14.41", "master"]
    assert [tag for tag in tags if kube_ovn_profile(tag).integrity_check] == [
        *["v1.15.9", "v1.15.10", "v1.16.0", "v1.16.1"]
    ]


@pytest.mark.parametrize(("release", "failures"), [("v1.16.3", 5), ("v1.17.0", 10), ("master", 10)])
def test_newest_releases_treat_joining_as_unhealthy_and_raise_liveness_threshold(release: str, failures: int) -> None:
    profile = kube_ovn_profile(release)
    assert (profile.joining_is_healthy, profile.liveness_failures) == (failures == 5, failures)


@pytest.mark.parametrize(
    ("release", "surge", "affinity"),
    [
        *[("v1.11.17", False, False), ("v1.12.28", True, False), ("v1.15.10", True, False)],
        *[("v1.15.17", True, False), ("v1.15.18", True, True), ("v1.16.0", True, True)],
    ],
)
def test_ovs_surge_and_node_affinity_depend_on_release(release: str, surge: bool, affinity: bool) -> None:
    profile = kube_ovn_profile(release)
    assert (profile.ovs_surge, profile.affinity) == (surge, affinity)


@pytest.mark.parametrize("release", ["", "latest", "v1.13", "v1.9.9", "v2.0.0", "v1.99.0", "v1.13.15-rc1", "v1.21.0"])
def test_kube_ovn_profile_rejects_unknown_release(release: str) -> None:
    with pytest.raises(ValueError, match="Kube-OVN"):
        kube_ovn_profile(release)


def test_kubernetes_profile_features_depend_on_version() -> None:
    old, middle, new = (kubernetes_profile((1, minor)) for minor in (20, 21, 30))
    assert (old.random_first_probe, middle.random_first_probe, new.random_first_probe) == (True, False, False)
    assert (old.pod_deletion_cost, middle.pod_deletion_cost, new.pod_deletion_cost) == (False, False, True)
    assert (old.daemonset_surge, new.daemonset_surge) == (False, True)
    for version in ((1, 19), (2, 1)):
        with pytest.raises(ValueError, match=r"\b1\.20\b"):
            kubernetes_profile(version)


# -- default workloads ------------------------------------------------------------------------------------------------


def create_installed_lab(release: str = "v1.16.2", version: tuple[int, int] = (1, 22), **fields: object) -> Lab:
    lab = Lab(version, nodes="ABCD")
    for node in "ABCD":
        lab.cluster.label_node(node, LABEL[0], None)
    install(lab.cluster, kube_ovn_profile(release), ["A", "10.0.0.4", "C"], **fields)  # type: ignore[arg-type]
    lab.wait_rolled()
    lab.wait_rolled("deploy", "kube-ovn-controller")
    lab.clock.run(60)
    return lab


def test_install_creates_ovn_central_with_upstream_defaults() -> None:
    lab = create_installed_lab()
    central = lab.cluster.deployments["ovn-central"]
    assert (central.replicas, central.max_surge, central.max_unavailable) == (3, 0, 1)
    assert central.env["NODE_IPS"] == "10.0.0.3,10.0.0.4,10.0.0.5"
    assert central.template.readiness is not None
    assert central.template.liveness is not None
    assert (central.template.readiness.period, central.template.readiness.failures) == (15, 3)
    assert (central.template.liveness.initial_delay, central.template.liveness.failures) == (30, 5)
    assert sorted(pod.node or "" for pod in lab.pods()) == ["A", "B", "C"]
    assert [name for name, node in lab.cluster.nodes.items() if node.labels.get(LABEL[0]) == LABEL[1]] == list("ABC")
    assert central.template.selector.affinity


def test_install_creates_client_workloads_with_upstream_defaults() -> None:
    lab = create_installed_lab()
    ovs = lab.cluster.daemonsets["ovs-ovn"]
    controller = lab.cluster.deployments["kube-ovn-controller"]
    assert (ovs.app, ovs.strategy, ovs.max_surge, ovs.max_unavailable) == ("ovs", "RollingUpdate", 1, 0)
    assert len(lab.pods("ovs")) == 4
    assert (controller.max_surge, controller.max_unavailable) == (0, 3)
    assert ovs.env["OVN_DB_IPS"] == controller.env["OVN_DB_IPS"] == "10.0.0.3,10.0.0.4,10.0.0.5"
    assert set(lab.cluster.deployments) == {"ovn-central", "kube-ovn-controller"}


def test_install_supports_older_release_and_extra_workloads() -> None:
    lab = create_installed_lab("v1.11.17", (1, 20), extra_workloads=True, placement="affinity", node_ips="x")
    assert lab.cluster.daemonsets["ovs-ovn"].strategy == "OnDelete"
    assert lab.cluster.daemonsets["ovs-ovn-dpdk"].env["OVN_DB_IPS"] == "x"
    assert lab.cluster.daemonsets["ovs-ovn-dpdk"].app == "ovs-dpdk"  # Restarting the ovs-ovn pods must skip these.
    assert lab.cluster.deployments["ovn-ic-controller"].env["OVN_DB_IPS"] == "x"
    assert lab.cluster.deployments["ovn-central"].template.selector.affinity
    with pytest.raises(ValueError, match="placement"):
        install(lab.cluster, kube_ovn_profile("v1.11.17"), ["A"], placement="label")
    with pytest.raises(KubeError, match='nodes "Z" not found'):
        install(lab.cluster, kube_ovn_profile("v1.11.17"), ["Z"])


@pytest.mark.parametrize(("placement", "fits"), [("affinity", True), ("selector", False)])
def test_empty_label_value_matches_any_value_only_with_affinity(placement: str, fits: bool) -> None:
    lab = Lab((1, 22))
    install(lab.cluster, kube_ovn_profile("v1.16.2"), ["A"], label=("central", ""), placement=placement)
    lab.cluster.label_node("A", "central", "yes")
    assert lab.cluster.deployments["ovn-central"].template.selector.matches(lab.cluster.nodes["A"].labels) is fits


def test_container_env_includes_pod_ip() -> None:
    lab = create_installed_lab()
    env = container_env(lab.pod_on("B"))
    assert env["POD_IP"] == "10.0.0.4"
    assert env["NODE_IPS"].split(",")[1] == env["POD_IP"]


def test_resolve_int_or_percent_rounds_like_kubernetes() -> None:
    assert resolve_int_or_percent("25%", 3, up=True) == 1
    assert resolve_int_or_percent("25%", 3, up=False) == 0
    assert resolve_int_or_percent(2, 3, up=False) == 2
    for invalid in ("25", "x%", -1):
        with pytest.raises(ValueError, match="invalid value"):
            resolve_int_or_percent(invalid, 3, up=True)


def test_api_rejects_invalid_strategy_and_duplicate_name() -> None:
    lab = create_installed_lab()
    with pytest.raises(KubeError, match="may not be 0"):
        lab.cluster.patch_deployment("ovn-central", max_unavailable=0)
    assert lab.cluster.deployments["ovn-central"].max_unavailable == 1
    with pytest.raises(KubeError, match="AlreadyExists"):
        lab.cluster.create(deployment("ovn-central", "x", 1))
    with pytest.raises(KubeError, match="may not be 0"):
        lab.cluster.create(daemonset("y", "y", max_unavailable=0))


# -- leader checker --------------------------------------------------------------------------------------------------


class ScriptedChecker:
    """A leader checker with scripted query results. ``leader`` is the node of all leaders."""

    def __init__(self, lab: Lab, release: str) -> None:
        self.leader = "A"
        self.unreachable: set[str] = set()
        self.other_leaders: tuple[str, ...] = ()
        self.servers: int | None = 3
        self.fatal: list[tuple[str | None, str]] = []
        self.destroyed: list[tuple[str | None, str]] = []
        self.headers: list[str | None] = []
        hooks = LeaderCheckerHooks(
            ask_peers=lambda pod, db, done: done(PeerObservation(db, self.other_leaders, self.servers)),
            destroy=lambda pod, db: self.destroyed.append((pod.node, db)),
            fatal=lambda pod, reason: self.fatal.append((pod.node, reason)),
            write_header=lambda pod: self.headers.append(pod.node),
        )
        self.checker = LeaderChecker(lab.cluster, self.query_leader, kube_ovn_profile(release), hooks)

    def query_leader(self, pod: Pod, done: Callable[[LeaderFlags | None], None]) -> None:
        is_leader = pod.node == self.leader
        done(None if pod.node in self.unreachable else LeaderFlags(is_leader, is_leader, is_leader))


def labelled_nodes(lab: Lab, key: str = "ovn-nb-leader") -> str:
    return "".join(pod.node or "-" for pod in lab.pods() if pod.labels.get(key) == "true")


def test_leader_labels_update_within_five_seconds_and_go_stale_if_query_fails() -> None:
    lab = create_installed_lab()
    scripted = ScriptedChecker(lab, "v1.13.15")
    lab.clock.run(5.1)
    assert (
        labelled_nodes(lab) == labelled_nodes(lab, "ovn-sb-leader") == labelled_nodes(lab, "ovn-northd-leader") == "A"
    )
    scripted.leader = "B"
    lab.clock.run(5)
    assert labelled_nodes(lab) == "B"
    scripted.unreachable.add("B")
    scripted.leader = "C"
    lab.clock.run(60)
    assert labelled_nodes(lab) == "BC"
    scripted.checker.stop()
    scripted.leader = "A"
    lab.clock.run(60)
    assert labelled_nodes(lab) == "BC"
    assert scripted.headers == []


@pytest.mark.parametrize(("release", "polls"), [("v1.13.15", None), ("v1.14.41", 1), ("v1.15.24", 3)])
def test_pod_exits_after_release_specific_number_of_polls_with_duplicate_leader(
    release: str, polls: int | None
) -> None:
    lab = create_installed_lab()
    scripted = ScriptedChecker(lab, release)
    scripted.other_leaders = ("10.0.0.5",)
    lab.clock.run(5 * (polls or 20) - 0.1)
    assert scripted.fatal == []
    lab.clock.run(0.2)
    assert bool(scripted.fatal) is (polls is not None)
    if polls:
        assert scripted.fatal[0][0] == "A"
        assert "10.0.0.5" in scripted.fatal[0][1]


def test_duplicate_leader_count_resets_after_healthy_poll() -> None:
    lab = create_installed_lab()
    scripted = ScriptedChecker(lab, "v1.15.24")
    for _ in range(4):
        scripted.other_leaders = ("10.0.0.5",)
        lab.clock.run(10)
        scripted.other_leaders = ()
        lab.clock.run(5)
    assert scripted.fatal == []


@pytest.mark.parametrize(("release", "is_affected"), [("v1.15.9", True), ("v1.16.1", True), ("v1.16.2", False)])
def test_integrity_check_deletes_leader_database_after_kick(release: str, is_affected: bool) -> None:
    lab = create_installed_lab()
    scripted = ScriptedChecker(lab, release)
    lab.clock.run(30)
    assert scripted.destroyed == []
    scripted.servers = 2
    lab.clock.run(5)
    assert scripted.destroyed == ([("A", "nb"), ("A", "sb")] if is_affected else [])
    assert bool(scripted.fatal) is is_affected


def test_leader_checker_saves_raft_header_on_every_node() -> None:
    lab = create_installed_lab()
    scripted = ScriptedChecker(lab, "v1.15.0")
    lab.clock.run(5.1)
    assert sorted(str(node) for node in scripted.headers) == ["A", "B", "C"]


def test_equal_templates_have_equal_digests() -> None:
    """Otherwise an unchanged template would create a new ReplicaSet, and compiled builds would use other pod names."""
    with_ints, with_floats = (
        Template("a", readiness=ProbeSpec(5, 3, 30)),
        Template("a", readiness=ProbeSpec(5.0, 3, 30.0)),
    )
    assert with_ints == with_floats
    assert with_ints.digest == with_floats.digest
    assert with_ints.digest != Template("a", readiness=ProbeSpec(6, 3, 30)).digest

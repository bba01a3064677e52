"""Report an unfinished upgrade of ovn-central, and advise how to leave a release that deletes its database."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod, health
from harness.cluster.kube_ovn_releases import newest_examined
from harness.cluster.logs.evidence import START_SECONDS
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, Check
from harness.cluster.running_releases import find_running_pods, find_template_releases
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.util.phrases import join_names
from harness.util.quoting import word


@condition("unfinished-upgrade", blocks_plans=False)
def detect_unfinished_upgrade(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if a pod of ovn-central runs another release than the Deployment's template."""
    central = view.workload(CENTRAL)
    if central is None or not central.release:
        return
    outdated = [pod for pod in find_running_pods(view) if pod.node and pod.release not in ("", central.release)]
    if not outdated:
        return
    at = f"deployment/{CENTRAL} -n {word(view.namespace)}"
    if central.paused:
        todo = "find out who paused the rollout, then finish or revert the upgrade"
    elif _count_unavailable_pods(view):
        todo = "if a member is down, fix or replace it first, because the rollout replaces no running pod until then"
    else:
        todo = f"wait for it to finish: kubectl rollout status {at}"
    running = join_names(dict.fromkeys(pod.release for pod in outdated))
    nodes = join_names(str(pod.node) for pod in outdated)
    yield Observation(
        f"the upgrade of {CENTRAL} to {central.release} is unfinished: {running} still runs on {nodes}",
        "a plan that restarts the pods also upgrades them, and the first new pod may convert the database schemas",
        todo,
        evidence=tuple(f"pod {pod.name}: Kube-OVN {pod.release}" for pod in outdated),
    )


def advise_upgrade(view: ClusterView, release: str) -> tuple[str, tuple[str, ...]]:
    """Return the advice and the commands that replace every ovn-central pod that runs the affected ``release``.

    Each pod that is not Ready uses up one of the rollout's ``maxUnavailable``. With a dead member, an ordinary upgrade
    therefore changes the template but replaces no running pod.
    """
    if any(_is_starting(view, pod) for pod in view.pods_of(CENTRAL)):
        # Once that pod is Ready, a higher limit would let the rollout stop two healthy members.
        return "wait until the pods that are starting are Ready, then check the status again", ()
    unavailable = _count_unavailable_pods(view)
    stall = ", and writes stop during each restart" if _loses_quorum(view, unavailable + 1) else ""
    at = f"deployment/{CENTRAL} -n {word(view.namespace)}"
    central = view.workload(CENTRAL)
    resume = (f"kubectl rollout resume {at}",) if central is not None and central.paused else ()
    if not unavailable:
        return (
            f"upgrade Kube-OVN to {newest_examined(release)} or later first; all pods must be replaced{stall}",
            resume,
        )
    commands = (
        *build_image_commands(view),
        *resume,
        _build_limit_command(at, unavailable + 1),
        f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -w  # until every running pod is new and Ready",
        _build_limit_command(at, 1),
    )
    todo = f"upgrade the running pods of {CENTRAL} first; with a member down, this needs a higher maxUnavailable"
    return f"{todo}{stall}. Run ovnswap backup, and make sure that the nodes can pull the new image", commands


def build_image_commands(view: ClusterView) -> tuple[str, ...]:
    """Return the command that moves ovn-central's template off a release that deletes its database, if it has one."""
    affected = [release for release in find_template_releases(view) if release in INTEGRITY_CHECK_RELEASES]
    at = f"deployment/{CENTRAL} -n {word(view.namespace)}"
    return tuple(
        f"kubectl set image {at} {CENTRAL}=REPOSITORY:{newest_examined(release)}  # keep the current REPOSITORY"
        for release in affected[:1]
    )


def _build_limit_command(at: str, count: int) -> str:
    patch = f'{{"spec":{{"strategy":{{"rollingUpdate":{{"maxUnavailable":{count}}}}}}}}}'
    return f"kubectl patch {at} -p {word(patch)}"


def _count_unavailable_pods(view: ClusterView) -> int:
    central = view.workload(CENTRAL)
    ready = sum(pod.active and pod.ready for pod in view.pods_of(CENTRAL))
    return max(central.replicas - ready, 0) if central is not None else 0


def _is_starting(view: ClusterView, pod: Pod) -> bool:
    """Return whether ``pod`` is being replaced on a Ready node, or has not failed yet in its first start there."""
    node = view.node(pod.node or "")
    is_young = pod.created is None or view.at - pod.created < START_SECONDS
    is_first_start = pod.active and not pod.ready and not pod.restarts and pod.reason in ("", "ContainerCreating")
    return node is not None and node.ready and (pod.terminating or (is_first_start and is_young))


def _loses_quorum(view: ClusterView, unavailable: int) -> bool:
    """Return whether a database loses quorum while this number of pods is unavailable. Stale members have no pod."""
    central = view.workload(CENTRAL)
    members = max(len(health.members(view, database)) for database in DATABASES)
    return central is None or not members or health.margin(central.replicas - unavailable, members) < 0

"""Findings and preflight checks that depend on the Kube-OVN release.

They cover an unfinished upgrade of ovn-central, releases and scripts that ovnswap was not checked against, and
releases with a known bug, such as deleting the database. They also cover plans that rely on behavior that the scripts
of some releases lack.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod, health
from harness.cluster.evidence import START_SECONDS
from harness.cluster.kube_ovn_releases import keeps_kicked_pod_ready, newest_examined, omits_tls_keys
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, REFUSED, UNKNOWN_SCRIPTS, WARN, Check
from harness.cluster.running_releases import (
    describe_unexamined,
    find_central_releases,
    find_failing_controller_release,
    find_running_pods,
    find_template_releases,
    find_unexamined,
    resolve_tag,
)
from harness.cluster.script_caveats import UNKNOWN_SCRIPTS_PROBLEM, describe_uncompared_checker
from harness.cluster.tls import is_tls_enabled
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.steps.base import Step
from harness.procedures.steps.raft import AwaitNotReady
from harness.procedures.steps.repair import find_allowed_leaders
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


@condition(UNKNOWN_SCRIPTS, blocks_plans=False, has_plan_check=True)
def detect_unknown_scripts(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if the checksums of ovn-central's scripts were read, and no examined release has them."""
    scripts = view.versions.scripts
    if scripts is not None and not scripts.releases:
        yield Observation(
            UNKNOWN_SCRIPTS_PROBLEM,
            "a pod may start, join or recover differently from the simulator, so a rehearsal does not pass",
            "upgrade ovnswap, or try the change on a test cluster with the same image and then rehearse with "
            f"{scripts.acceptance.option}",
            evidence=("the SHA-256 checksums of the start script and the probes in /kube-ovn",),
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


def find_release_warnings(view: ClusterView) -> Iterator[Check]:
    """Yield the VERSION warnings that apply to every plan on the cluster in ``view``."""
    if release := find_failing_controller_release(view):
        restart = f"kubectl rollout restart deployment/{CONTROLLER} -n {word(view.namespace)}"
        yield Check(
            "VERSION",
            WARN,
            f"in Kube-OVN {release}, {CONTROLLER} stops working when the leader of nb changes",
            "it stays Ready, but new pods get no address until it restarts",
            "upgrade Kube-OVN. New plans restart the controller near their end. "
            f"After any other leader change, restart it yourself: {restart}",
        )
    versions = [view.versions, *(replace(view.versions, kube_ovn=release) for release in find_central_releases(view))]
    if unexamined := find_unexamined(versions):
        yield Check(
            "VERSION",
            WARN,
            describe_unexamined(versions),
            f"its plans and its simulator are based on {join_names(dict.fromkeys(unexamined.values()))}",
            "upgrade ovnswap, or try the change on a test cluster with the same releases first",
        )
    if caveat := describe_uncompared_checker(view.versions):
        yield Check("VERSION", WARN, caveat, *_explain_assumed_release(view))


def _explain_assumed_release(view: ClusterView) -> tuple[str, str]:
    """Return the consequence and the fix for an image that was recognized only by its scripts."""
    scripts = view.versions.scripts
    assert scripts is not None
    if scripts.is_newer_patch:
        return "the leader checker can restart servers and kick members", "upgrade ovnswap when convenient"
    why = f"ovnswap applies the rules of {resolve_tag(view, scripts.tag)}, including any known bug of that release"
    return why, "if the image is based on another release with these scripts, put that release in its tag"


def check_readiness_after_kick(view: ClusterView, steps: Iterable[Step]) -> list[Check]:
    """Refuse a plan that waits for a kicked member's pod to become NotReady if that never happens (VERSION)."""
    release = next(filter(keeps_kicked_pod_ready, find_central_releases(view)), "")
    if not release:
        return []
    return [
        Check(
            "VERSION",
            REFUSED,
            f"the pod on {step.node} would stay Ready after its servers are kicked, so the plan could not remove it",
            f"the health check of Kube-OVN {release} only tests that the processes are running",
            "upgrade Kube-OVN to v1.10.7 or later first",
        )
        for step in steps
        if isinstance(step, AwaitNotReady) and not step.satisfied(view)
    ]


def check_leader_lookup(view: ClusterView, joining: Iterable[str]) -> list[Check]:
    """Refuse to let the first address in NODE_IPS join if the start script cannot find the leader (VERSION).

    ``joining`` lists the addresses that start without a database file while the other members keep running.
    """
    checks = []
    for host in dict.fromkeys(joining) if is_tls_enabled(view) else ():
        # Only the script of the joining server matters. It comes from the template, or from the pod that is there.
        own = (resolve_tag(view, pod.release) for pod in find_running_pods(view) if pod.node == view.name_at(host))
        release = next(filter(omits_tls_keys, (*find_template_releases(view), *own)), "")
        if release and find_allowed_leaders(view, host) is not None:
            seen = f"{view.name_at(host)} is first in NODE_IPS, and would bootstrap a second cluster instead of joining"
            why = f"with TLS enabled, the start script of Kube-OVN {release} cannot query the other members"
            todo = "upgrade Kube-OVN to v1.12.20 or later first, or replace this node with another one"
            checks.append(Check("VERSION", REFUSED, seen, why, todo))
    return checks

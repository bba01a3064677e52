"""Procedures that damage a cluster without an injected fault, each with a harmless variant.

Each kind of damage is written in three forms: the steps of a plan, a shell script, and the calls of an ``observe``
block. Every form starts from three healthy members. The keyword ``is_harmful`` selects the variant.
"""

import dataclasses
from collections.abc import Callable, Sequence
from functools import partial

from harness import ClusterView, Plan, procedures
from harness.executor import LabExecutor
from harness.procedures import steps
from harness.procedures.steps import CONTROLLER, Step

MEMBERS = FIRST, SECOND, THIRD = "kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3"
"""The members at the start of a script or an ``observe`` block. The first one leads both databases."""
FOURTH = "kube-ovn-control-plane4"
"""The spare node of those clusters. A plan starts with this node as a member, and removes one of the four."""
OVS = "ovs-ovn"
NON_MEMBERS = ("192.0.2.9", "192.0.2.10")
"""Addresses that no node has, for the settings of simulated pods. A single one could be the address of a Service."""

SHORT_STALL, LONG_STALL = 12, 40
"""The approximate seconds of a harmless and a harmful stall, on either side of the default limit of 18 s."""
RESTART_PAUSE = 30
"""The seconds after which a restarted member has certainly caught up."""


@dataclasses.dataclass(frozen=True)
class Damage:
    """One kind of damage in each of its forms. A form is None if it cannot express the damage."""

    script: Callable[..., str]
    steps: Callable[..., Sequence[Step]] | None = None
    calls: Callable[..., None] | None = None


@dataclasses.dataclass(frozen=True)
class Removal:
    """The nodes of a plan: the one that it removes, and the three members that remain."""

    view: ClusterView
    old_node: str
    members: tuple[str, ...]

    @property
    def addresses(self) -> tuple[str, ...]:
        return _addresses(self.view, self.members)

    def delete_pod(self, name: str) -> Step:
        return steps.DeletePod(name, self.view.node(name).address)


# -- Helpers --

SCRIPT_HEADER = """\
#!/bin/bash
set -euo pipefail
k() { kubectl -n kube-system "$@"; }
pod_on() { k get pod -l app=ovn-central --field-selector "spec.nodeName=$1" -o name; }
"""
SET_LISTS = """\
members=$(k get pod -l app=ovn-central -o jsonpath='{.items[*].status.podIP}' | tr ' ' ,)
network=192.0.2
non_members=$network.9,$network.10"""
"""The commands that set both lists. They contain no whole address, because the lab would give it to a member."""


def _addresses(view: ClusterView, names: Sequence[str] = MEMBERS) -> tuple[str, ...]:
    return tuple(view.node(name).address for name in names)


def _controller_steps(addresses: Sequence[str]) -> list[Step]:
    return [steps.SetEnv("Deployment", CONTROLLER, "OVN_DB_IPS", addresses), steps.AwaitClients(CONTROLLER)]


def _ovs_steps(addresses: Sequence[str]) -> list[Step]:
    """Return steps that restart all ovs-ovn pods together, because a rollout alone takes longer than the limit."""
    return [steps.SetEnv("DaemonSet", OVS, "OVN_DB_IPS", addresses), steps.DeletePods("ovs")]


def _set_addresses_script(workload: str, addresses: str) -> str:
    return f'k set env {workload} "OVN_DB_IPS={addresses}"\nk rollout status {workload} --timeout=5m'


def _delete_pod(cluster: LabExecutor, name: str) -> None:
    cluster.delete_pod(cluster.view().central_pod(name).name)


def _set_controller_addresses(cluster: LabExecutor, addresses: Sequence[str]) -> None:
    cluster.set_env("Deployment", CONTROLLER, "OVN_DB_IPS", ",".join(addresses))


def _set_ovs_addresses(cluster: LabExecutor, addresses: Sequence[str]) -> None:
    cluster.set_env("DaemonSet", OVS, "OVN_DB_IPS", ",".join(addresses))
    cluster.delete_pods("ovs")


def _stall_seconds(*, is_harmful: bool) -> int:
    return LONG_STALL if is_harmful else SHORT_STALL


# -- A row is lost: the members restart without their files. The harmless variant restarts them with their files. --


def _lost_row_steps(removal: Removal, *, is_harmful: bool) -> list[Step]:
    wiped = removal.members if is_harmful else (removal.old_node,)
    result = [steps.RemoveDirectory(name, removal.view.directory) for name in wiped]
    for name in removal.members:
        result += [removal.delete_pod(name), steps.Sleep(RESTART_PAUSE)]
    return result


def _lost_row_script(*, is_harmful: bool) -> str:
    files = "/etc/ovn/ovn*" if is_harmful else "/etc/ovn/*.bak"
    return f"""
sleep 10
for node in {" ".join(MEMBERS)}; do k exec "$(pod_on $node)" -- sh -c 'rm -f {files}'; done
for node in {" ".join(MEMBERS)}; do k delete "$(pod_on $node)"; sleep {RESTART_PAUSE}; done
"""


def _lost_row_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    cluster.sleep(10)
    for name in MEMBERS if is_harmful else (FOURTH,):
        cluster.remove_directory(name)
    for name in MEMBERS:
        _delete_pod(cluster, name)
        cluster.sleep(RESTART_PAUSE)


# -- Quorum is lost: a member restarts while another one has no pod. The harmless variant lets that one return first. --


def _lost_quorum_steps(removal: Removal, *, is_harmful: bool) -> list[Step]:
    _, second, third = removal.members
    key, value = removal.view.label
    stop_second = [steps.Unlabel(second, key), removal.delete_pod(second)]
    start_second = [steps.Label(second, key, value), steps.Sleep(RESTART_PAUSE)]
    restart_third = [removal.delete_pod(third)]
    if is_harmful:
        return [*stop_second, *restart_third, *start_second]
    return [*stop_second, *start_second, *restart_third, steps.Sleep(RESTART_PAUSE)]


def _lost_quorum_script(*, is_harmful: bool) -> str:
    stop_second = f'k label node {SECOND} kube-ovn/role-\nk delete "$(pod_on {SECOND})"'
    start_second = f"k label node {SECOND} kube-ovn/role=master\nsleep {RESTART_PAUSE}"
    restart_third = f'k delete "$(pod_on {THIRD})"'
    if is_harmful:
        return f"{stop_second}\n{restart_third}\n{start_second}"
    return f"{stop_second}\n{start_second}\n{restart_third}\nsleep {RESTART_PAUSE}"


def _lost_quorum_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    key, value = cluster.view().label
    cluster.label_node(SECOND, key, None)
    _delete_pod(cluster, SECOND)
    cluster.sleep(5)
    if is_harmful:
        _delete_pod(cluster, THIRD)
    cluster.label_node(SECOND, key, value)
    cluster.sleep(RESTART_PAUSE)
    if not is_harmful:
        _delete_pod(cluster, THIRD)
    cluster.sleep(RESTART_PAUSE)


# -- nb stalls: kube-ovn-controller lists no member for a while. The harmless variant corrects the list sooner. --


def _nb_stall_steps(removal: Removal, *, is_harmful: bool) -> list[Step]:
    return [
        steps.SetEnv("Deployment", CONTROLLER, "OVN_DB_IPS", NON_MEMBERS),
        steps.Sleep(_stall_seconds(is_harmful=is_harmful)),
        *_controller_steps(removal.addresses),
    ]


def _nb_stall_script(*, is_harmful: bool) -> str:
    return f"""
{SET_LISTS}
k set env deployment/{CONTROLLER} "OVN_DB_IPS=$non_members"
sleep {_stall_seconds(is_harmful=is_harmful)}
{_set_addresses_script(f"deployment/{CONTROLLER}", "$members")}
"""


def _nb_stall_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    _set_controller_addresses(cluster, NON_MEMBERS)
    cluster.sleep(_stall_seconds(is_harmful=is_harmful))
    _set_controller_addresses(cluster, _addresses(cluster.view()))
    cluster.sleep(RESTART_PAUSE)


# -- Only sb stalls. The harmless variant ends the stall sooner. --
# A script pauses every ovn-northd. No step or documented call does that, so in the other forms ovs-ovn lists no member.


def _northd_script(command: str, nodes: Sequence[str] = MEMBERS) -> str:
    return f'for node in {" ".join(nodes)}; do k exec "$(pod_on $node)" -- ovn-appctl -t ovn-northd {command}; done'


def _sb_stall_steps(removal: Removal, *, is_harmful: bool) -> list[Step]:
    pause = steps.Sleep(_stall_seconds(is_harmful=is_harmful))
    return [*_ovs_steps(NON_MEMBERS), pause, *_ovs_steps(removal.addresses), steps.Sleep(RESTART_PAUSE)]


def _sb_stall_script(*, is_harmful: bool) -> str:
    return f"{_northd_script('pause')}\nsleep {_stall_seconds(is_harmful=is_harmful)}\n{_northd_script('resume')}"


def _sb_stall_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    _set_ovs_addresses(cluster, NON_MEMBERS)
    cluster.sleep(_stall_seconds(is_harmful=is_harmful))
    _set_ovs_addresses(cluster, _addresses(cluster.view()))
    cluster.sleep(RESTART_PAUSE)


# -- The final write does not arrive, although every workload reaches a member. --
# A script ends by pausing every ovn-northd, and its harmless variant leaves one running. The other forms leave only a
# follower in the list of kube-ovn-controller, which writes through the leader.
# Their harmless variant lists every member.


def _choose_writer_addresses(addresses: Sequence[str], *, is_harmful: bool) -> Sequence[str]:
    return addresses[-1:] if is_harmful else addresses[::-1]


def _final_write_steps(removal: Removal, *, is_harmful: bool) -> list[Step]:
    # The removal can leave any member as the leader. A member that has just restarted is a follower.
    restart_last = [removal.delete_pod(removal.members[-1]), steps.Sleep(RESTART_PAUSE)]
    return [*restart_last, *_controller_steps(_choose_writer_addresses(removal.addresses, is_harmful=is_harmful))]


def _final_write_script(*, is_harmful: bool) -> str:
    return _northd_script("pause", MEMBERS if is_harmful else (FIRST, SECOND))


def _final_write_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    cluster.sleep(15)
    _set_controller_addresses(cluster, _choose_writer_addresses(_addresses(cluster.view()), is_harmful=is_harmful))
    cluster.sleep(10)


# -- kube-ovn-controller is scaled to zero. The harmless variant keeps one replica. --


def _scaled_down_steps(_removal: Removal, *, is_harmful: bool) -> list[Step]:
    return [steps.Scale(CONTROLLER, 0 if is_harmful else 1)]


def _scaled_down_script(*, is_harmful: bool) -> str:
    return f"k scale deployment/{CONTROLLER} --replicas={0 if is_harmful else 1}"


def _scaled_down_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    cluster.sleep(15)
    cluster.scale(CONTROLLER, 0 if is_harmful else 1)


# -- A workload is deleted. The harmless variant only restarts it. --


def _deleted_workload_script(workload: str, *, is_harmful: bool) -> str:
    if is_harmful:
        return f"k delete {workload}"
    return f"k rollout restart {workload}\nk rollout status {workload} --timeout=5m"


# -- ovs-ovn runs, but lists no member. The harmless variant lists the members in another order. --


def _choose_ovs_addresses(addresses: Sequence[str], *, is_harmful: bool) -> Sequence[str]:
    return NON_MEMBERS if is_harmful else addresses[::-1]


def _no_member_steps(removal: Removal, *, is_harmful: bool) -> list[Step]:
    addresses = _choose_ovs_addresses(removal.addresses, is_harmful=is_harmful)
    return [steps.SetEnv("DaemonSet", OVS, "OVN_DB_IPS", addresses), steps.RestartOutdated(OVS)]


def _no_member_script(*, is_harmful: bool) -> str:
    addresses = "$non_members" if is_harmful else "${members#*,},${members%%,*}"
    return f"{SET_LISTS}\n{_set_addresses_script(f'daemonset/{OVS}', addresses)}"


def _no_member_calls(cluster: LabExecutor, *, is_harmful: bool) -> None:
    cluster.sleep(15)
    _set_ovs_addresses(cluster, _choose_ovs_addresses(_addresses(cluster.view()), is_harmful=is_harmful))
    cluster.sleep(10)


DAMAGES = {
    "lost-row": Damage(_lost_row_script, _lost_row_steps, _lost_row_calls),
    "lost-quorum": Damage(_lost_quorum_script, _lost_quorum_steps, _lost_quorum_calls),
    "nb-stall": Damage(_nb_stall_script, _nb_stall_steps, _nb_stall_calls),
    "sb-stall": Damage(_sb_stall_script, _sb_stall_steps, _sb_stall_calls),
    "final-write": Damage(_final_write_script, _final_write_steps, _final_write_calls),
    "controller-at-zero": Damage(_scaled_down_script, _scaled_down_steps, _scaled_down_calls),
    "controller-deleted": Damage(partial(_deleted_workload_script, f"deployment/{CONTROLLER}")),
    "ovs-deleted": Damage(partial(_deleted_workload_script, f"daemonset/{OVS}")),
    "no-member": Damage(_no_member_script, _no_member_steps, _no_member_calls),
}


def build_script(damage: str, *, is_harmful: bool) -> str:
    return f"{SCRIPT_HEADER}{DAMAGES[damage].script(is_harmful=is_harmful).strip()}\n"


def build_plan(view: ClusterView, old_node: str, damage: str, *, is_harmful: bool) -> Plan:
    """Return the guarded removal of ``old_node`` from four members, followed by the steps of ``damage``."""
    plan = procedures.guarded.remove(view, old_node)
    members = tuple(name for name in (*MEMBERS, FOURTH) if name != old_node)
    added_steps = DAMAGES[damage].steps(Removal(view, old_node, members), is_harmful=is_harmful)
    return dataclasses.replace(plan, steps=(*plan.steps, *added_steps))

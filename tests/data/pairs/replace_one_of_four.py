"""Replace one of four members, with at least three voters throughout."""

from harness import Plan, resumable
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL


@resumable
def replace(view, old_name, new_name):
    old = lookup.to_target(lookup.find_old_node(view, old_name))
    new = lookup.to_target(lookup.find_node(view, new_name))
    addresses = [ip for ip in view.node_ips if ip != old.address]
    addresses.append(new.address)
    total = len(addresses)
    plan_steps = (
        steps.AwaitInOrder(),
        steps.Backup("nb"),
        steps.Backup("sb"),
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.PauseRollout(CENTRAL),
        steps.Remove("nb", old.address),
        steps.Remove("sb", old.address),
        steps.AwaitNotReady(old.node),
        steps.Unlabel(old.node, view.label[0]),
        steps.ScaleIn(CENTRAL, total - 1),
        steps.AwaitInOrder(),
        steps.ClearFiles(new.node, new.address, view.directory),
        steps.Label(new.node, *view.label),
        steps.Scale(CENTRAL, total),
        steps.AwaitPodOn(new.node),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses),
        steps.SetEnv("Deployment", "kube-ovn-controller", "OVN_DB_IPS", addresses),
        steps.AwaitClients("kube-ovn-controller"),
        *(steps.RollNextPod(number, total) for number in range(1, total + 1)),
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
        steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", addresses),
        steps.RestartOutdated("ovs-ovn"),
        steps.MoveMonitor(old.node),
        steps.ClearFiles(old.node, old.address, view.directory),
        steps.ConfirmEnd(addresses),
    )
    return Plan("", "replace", old, new, plan_steps)

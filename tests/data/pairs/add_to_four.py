"""Add a fifth member."""

from harness import Plan, resumable
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL


@resumable
def add(view, new_name):
    new = lookup.to_target(lookup.find_node(view, new_name))
    addresses = list(view.node_ips)
    addresses.append(new.address)
    total = len(addresses)
    plan_steps = (
        steps.AwaitInOrder(),
        steps.Backup("nb"),
        steps.Backup("sb"),
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.PauseRollout(CENTRAL),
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
        steps.ConfirmEnd(addresses),
    )
    return Plan("", "add", None, new, plan_steps)

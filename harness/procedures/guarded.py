"""ovnswap's own procedures. They are called guarded because they keep quorum by checking before and after each change.

These functions are the entry points for library users. Each one builds a plan and, unless ``PlanOptions.advised`` is
false, adds a suggested fix to every check that blocks the plan.

:func:`remove`, :func:`add` and :func:`replace` each list their steps for three healthy members on the current release,
with the reason for each step. A test compares these lists with the plans. The steps are classes in
:mod:`harness.procedures.steps`, and act on ovn-central unless they name another workload. ``SetEnv`` sets a client's
OVN_DB_IPS. Leadership transfers are not steps: the runner makes them when a step needs them.

Other sizes, releases and states can need other steps. :mod:`harness.procedures.membership` chooses them, and
``docs/explanation/design.md`` explains how.
"""

import dataclasses
from functools import partial

from harness.cluster import ClusterView, Database
from harness.cluster.preflight import Check
from harness.procedures.advice.search import RemedyFinder
from harness.procedures.diagnosis.conditions.non_members import is_possible_second_cluster
from harness.procedures.diagnosis.stray_servers import find_possible_holders
from harness.procedures.membership import (
    PlanOptions,
    plan_addition,
    plan_readdress,
    plan_removal,
    plan_replacement,
    plan_retirement,
)
from harness.procedures.notes import add_installer_notes
from harness.procedures.plan import Plan

__all__ = ["PlanOptions", "add", "readdress", "remove", "replace", "retire"]

_DEFAULT_OPTIONS = PlanOptions()


def remove(view: ClusterView, name: str, options: PlanOptions = _DEFAULT_OPTIONS) -> Plan:
    """Return a plan that removes the node ``name`` from ovn-central.

    Raise :class:`NothingToDo` if it is already fully removed, and :class:`BadInput` if the node does not exist.

    These steps remove C from the members A, B and C. Two voters lose quorum if one restarts, so the restarts come
    before the kicks. ``MoveMonitor`` follows if kube-ovn-monitor runs on C.

    Check and back up:
       1  AwaitInOrder                        Start only if every member is a caught-up voter.
       2  Backup nb                           A copy is the last resort if the change goes wrong.
       3  Backup sb                           sb is a separate Raft cluster, with its own data.

    Take control of the rollout:
       4  SetMinReadySeconds 30               Leave time to pause again before Kubernetes replaces a second pod.
       5  PauseRollout                        Otherwise, the new NODE_IPS would restart pods without a Raft check.

    Restart A and B while there are three voters:
       6  KeepPodForLast C                    C must vote while A and B restart.
       7  SetEnv NODE_IPS A,B                 This changes only the pod template, because the rollout is paused.
       8  RollNextPod 1 of 3                  Restart A or B. The other member and C keep quorum.
       9  RollNextPod 2 of 3                  Restart the other member, once the first has caught up.

    Remove C:
      10  Unlabel C                           Not earlier, because C would lose its pod if it rebooted unlabeled.
      11  RollNextPod 3 of 3                  Stop C's pod. Its replacement stays Pending, because no node is free.
      12  ConfirmAddresses A,B                If NODE_IPS was reverted, a later restart could add C again.
      13  Remove C from nb                    Kick C. No restart is left, so two voters are enough.
      14  Remove C from sb                    sb has its own list of members.
      15  ScaleIn 2                           Delete the Pending pod, after checking that Kubernetes will choose it.

    End the rollout:
      16  ResumeRollout                       Every pod is updated, so this restarts nothing.
      17  SetMinReadySeconds 0                Restore the value from before the run.
      18  RolloutStatus                       Confirm that Kubernetes has no pod left to replace.
      19  AwaitInOrder                        Ready pods do not prove that Raft is healthy.

    Clean up and update the clients:
      20  ClearFiles C                        With its old files, C could not join again later.
      21  SetEnv kube-ovn-controller A,B      Stop it from trying C's address.
      22  AwaitClients kube-ovn-controller    Only its new pods have the new list.
      23  SetEnv ovs-ovn A,B                  This restarts a pod on every node, so it comes last.
      24  RestartOutdated ovs-ovn             Only new pods have the new list, and a rollout may not reach them all.
      25  ConfirmEnd A,B                      Another tool may have reverted a list, a label or the replica count.
    """
    return _add_advice(plan_removal(view, name, options), view, options)


def add(view: ClusterView, name: str, options: PlanOptions = _DEFAULT_OPTIONS) -> Plan:
    """Return a plan that adds the node ``name`` to ovn-central.

    Raise :class:`NothingToDo` if it is already fully added, and :class:`BadInput` if the node does not exist.

    These steps add D to the members A, B and C.

    Check and back up:
       1  AwaitInOrder                        Start only if every member is a caught-up voter.
       2  Backup nb                           A copy is the last resort if the change goes wrong.
       3  Backup sb                           sb is a separate Raft cluster, with its own data.
       4  ClearFiles D                        Files from an earlier membership would keep D from joining.

    Take control of the rollout:
       5  SetMinReadySeconds 30               Leave time to pause again before Kubernetes replaces a second pod.
       6  PauseRollout                        Otherwise, the new NODE_IPS would restart pods without a Raft check.

    Make every member list D before it can become the leader:
       7  SetEnv NODE_IPS A,B,C,D             D is last, because the first address may bootstrap a new cluster.
       8  SetEnv kube-ovn-controller A,B,C,D  It writes only through the leader.
       9  AwaitClients kube-ovn-controller    Only its new pods have the new list.
      10  RollNextPod 1 of 3                  Its ovn-northd needs D's address too. The other two keep quorum.
      11  RollNextPod 2 of 3                  Restart the next member, once the previous one has caught up.
      12  RollNextPod 3 of 3                  Restart the last member.

    Let D join:
      13  Label D                             Not earlier, because a member's new pod could be scheduled there.
      14  AwaitInOrder                        A join raises the quorum before the new member can vote.
      15  Scale 4                             Create a pod for D, which joins nb and sb.
      16  AwaitVoter D                        A Ready pod does not prove that its servers have caught up.

    End the rollout:
      17  ResumeRollout                       Every pod is updated, so this restarts nothing.
      18  SetMinReadySeconds 0                Restore the value from before the run.
      19  RolloutStatus                       Confirm that Kubernetes has no pod left to replace.
      20  AwaitInOrder                        Ready pods do not prove that Raft is healthy.

    Update the clients:
      21  SetEnv kube-ovn-controller A,B,C,D  Every plan sets the final list. Here, step 8 has already done so.
      22  AwaitClients kube-ovn-controller    This waits only if step 21 changed the list.
      23  SetEnv ovs-ovn A,B,C,D              This restarts a pod on every node, so it comes last.
      24  RestartOutdated ovs-ovn             Only new pods have the new list, and a rollout may not reach them all.
      25  ConfirmEnd A,B,C,D                  Another tool may have reverted a list, a label or the replica count.
    """
    return _add_advice(plan_addition(view, name, options), view, options)


def replace(view: ClusterView, old: str, new: str, options: PlanOptions = _DEFAULT_OPTIONS) -> Plan:
    """Return a plan that replaces the member ``old`` with the node ``new``.

    Raise :class:`NothingToDo` if the replacement is already complete. Raise :class:`BadInput` if a node does not exist,
    both names refer to the same node, or neither node belongs to ovn-central.

    These steps replace C with D in the members A, B and C. D joins before C is kicked, so there are never fewer than
    three voters. ``MoveMonitor`` follows if kube-ovn-monitor runs on C.

    Check and back up:
       1  AwaitInOrder                        Start only if every member is a caught-up voter.
       2  Backup nb                           A copy is the last resort if the change goes wrong.
       3  Backup sb                           sb is a separate Raft cluster, with its own data.
       4  ClearFiles D                        Files from an earlier membership would keep D from joining.

    Take control of the rollout:
       5  SetMinReadySeconds 30               Leave time to pause again before Kubernetes replaces a second pod.
       6  PauseRollout                        Otherwise, the new NODE_IPS would restart pods without a Raft check.

    Make every member list D before it can become the leader:
       7  SetEnv NODE_IPS A,B,D,C             A member that stays is first, because that address may bootstrap.
       8  SetEnv kube-ovn-controller A,B,C,D  It writes only through the leader.
       9  AwaitClients kube-ovn-controller    Only its new pods have the new list.
      10  RollNextPod 1 of 3                  Its ovn-northd needs D's address too. The other two keep quorum.
      11  RollNextPod 2 of 3                  Restart the next member, once the previous one has caught up.
      12  RollNextPod 3 of 3                  C restarts too, because its ovn-northd can be the active one.

    Let D join:
      13  Label D                             Not earlier, because a member's new pod could be scheduled there.
      14  AwaitInOrder                        A join raises the quorum before the new member can vote.
      15  Scale 4                             Create a pod for D, which joins nb and sb.
      16  AwaitVoter D                        A Ready pod does not prove that its servers have caught up.

    Remove C:
      17  SetEnv NODE_IPS A,B,D               This changes only the pod template, because the rollout is paused.
      18  ConfirmAddresses A,B,D              If NODE_IPS was reverted, a restart could add C again or exclude D.
      19  Remove C from nb                    Kick C while every pod still lists it.
      20  Remove C from sb                    sb has its own list of members.
      21  Unlabel C                           Keep Kubernetes from scheduling another pod on C.
      22  AwaitNotReady C                     The kicks make C's pod NotReady. Only then does a scale-down choose it.
      23  ScaleIn 3                           Delete C's pod, after checking that Kubernetes will choose it.

    Drop C's address:
      24  RollNextPod 1 of 3                  The other two keep quorum.
      25  RollNextPod 2 of 3                  Restart the next member, once the previous one has caught up.
      26  RollNextPod 3 of 3                  Restart the last member.

    End the rollout:
      27  ResumeRollout                       Every pod is updated, so this restarts nothing.
      28  SetMinReadySeconds 0                Restore the value from before the run.
      29  RolloutStatus                       Confirm that Kubernetes has no pod left to replace.
      30  AwaitInOrder                        Ready pods do not prove that Raft is healthy.

    Clean up and update the clients:
      31  ClearFiles C                        With its old files, C could not join again later.
      32  SetEnv kube-ovn-controller A,B,D    Stop it from trying C's address.
      33  AwaitClients kube-ovn-controller    Only its new pods have the new list.
      34  SetEnv ovs-ovn A,B,D                This restarts a pod on every node, so it comes last.
      35  RestartOutdated ovs-ovn             Only new pods have the new list, and a rollout may not reach them all.
      36  ConfirmEnd A,B,D                    Another tool may have reverted a list, a label or the replica count.
    """
    return _add_advice(plan_replacement(view, old, new, options), view, options)


def readdress(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return a plan that replaces the previous address of the member ``name`` with its current address."""
    return _add_advice(plan_readdress(view, name, options), view, options)


def retire(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return a plan that removes the node ``name`` from ovn-central and then from Kubernetes."""
    return _add_advice(plan_retirement(view, name, options), view, options)


def _add_advice(plan: Plan, view: ClusterView, options: PlanOptions) -> Plan:
    plan = add_installer_notes(view, plan)
    if not (plan.refusals and options.advised):
        return plan
    finder = RemedyFinder(view, (options.directories or {}).get)
    checks = map(finder.add_remedy, plan.checks)
    if options.directories is None:
        checks = map(partial(_ask_for_files, view), checks)
    return dataclasses.replace(plan, checks=tuple(checks))


def _ask_for_files(view: ClusterView, check: Check) -> Check:
    """Return ``check`` with advice to pass the files, if it is about unread files on a running node."""
    if not is_possible_second_cluster(check):
        return check
    holders = [node for name in check.databases for node in find_possible_holders(view, Database(name), {})]
    readable = [node.name for node in holders if node.ready]
    if not readable:
        return check
    if view.from_input:
        directories = "read_cluster(...).files"
    else:
        directories = "{" + ", ".join(f"{name!r}: cluster.files({name!r})" for name in readable) + "}"
    advice = f"in Python, pass the files with options=guarded.PlanOptions(directories={directories}); otherwise, "
    return dataclasses.replace(check, todo=advice + check.todo)

"""Adapt the ``kube`` backend, which uses the real clock, to real servers in scaled time."""

from dataclasses import replace

from harness.cluster.rollout_order import BRAKE
from harness.procedures.steps.rollout import RollNextPod


def scale_min_ready_wait(monkeypatch, time_scale):
    """Let a rollout step wait only as long as ``minReadySeconds`` lasts in the lab. No timeout gets shorter."""
    act, excess = RollNextPod.act, BRAKE * (1 - time_scale)

    def act_on_older_pods(step, executor, view):
        if executor.name == "kube":  # apply also runs the plan in the simulator.
            pods = (replace(pod, ready_since=pod.ready_since and pod.ready_since - excess) for pod in view.pods)
            view = replace(view, pods=tuple(pods))
        act(step, executor, view)

    monkeypatch.setattr(RollNextPod, "act", act_on_older_pods)

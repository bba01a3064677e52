"""Let a test act between the steps of a run on the ``kube`` backend."""

from harness.runner.runner import Runner


def call_before_steps(monkeypatch, callback):
    """Call ``callback(number, total, title)`` before each step of every plan."""
    run_step = Runner._run_step

    def run_after_callback(runner, number, step):
        # apply also runs the plan in the simulator, to estimate its duration.
        if runner._executor.name == "kube":
            callback(number, len(runner._plan.steps), step.title)
        run_step(runner, number, step)

    monkeypatch.setattr(Runner, "_run_step", run_after_callback)

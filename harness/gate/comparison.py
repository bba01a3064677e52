"""Compare the gate's results for a new procedure with those for the procedure that it replaces (the baseline)."""

from __future__ import annotations

from harness.gate.result import GateMetrics, GateResult

MAX_PASS_RATE_DROP = 1.0
"""The allowed drop in the pass rate, in percentage points."""
MAX_STALL_INCREASE = 12.0
"""The allowed increase of the longest write stall over the baseline's, in simulated seconds.

It equals one worst-case election, which takes twice the election timer of 5 s, plus 2 s.
"""
MAX_ZERO_TOLERANCE_INCREASE = 60.0
"""The allowed extra time without fault tolerance, in simulated seconds: about one pod restart, including its probes."""
MAX_QUORUM_LOSS_INCREASE = 0.0
"""The allowed extra time without quorum, in simulated seconds."""


def compare_with_baseline(new: GateResult, old: GateResult) -> GateResult:
    """Return the result ``new`` with a list of the metrics in which it is worse than the baseline result ``old``.

    Durations and restarts are compared only for clusters on which both procedures ran.
    """
    new.baseline_name, new.baseline_metrics = old.subject.label, old.metrics
    new.compared_runs = min(new.runs, old.runs)
    current, baseline, regressions = new.metrics, old.metrics, list[str]()
    if current.pass_percent < baseline.pass_percent - MAX_PASS_RATE_DROP:
        rates = f"from {baseline.pass_percent:.1f} % to {current.pass_percent:.1f} %"
        regressions.append(f"the pass rate fell {rates} in the compared cases")
    descriptions = {str(variant): variant.description for variant in new.variants}
    for label, now, before, allowed in (
        ("the longest write stall", current.stall_seconds, baseline.stall_seconds, MAX_STALL_INCREASE),
        (
            "the time without fault tolerance",
            _zero_tolerance_seconds(current),
            _zero_tolerance_seconds(baseline),
            MAX_ZERO_TOLERANCE_INCREASE,
        ),
        (
            "the time without quorum",
            current.quorum_loss_seconds,
            baseline.quorum_loss_seconds,
            MAX_QUORUM_LOSS_INCREASE,
        ),
    ):
        worst = max(
            (shape for shape in now if shape in before),
            key=lambda variant: now[variant] - before[variant],
            default=None,
        )
        if worst is not None and now[worst] > before[worst] + allowed:
            cluster = descriptions.get(worst, worst)
            regressions.append(f"{label} rose from {before[worst]:.0f} s to {now[worst]:.0f} s on {cluster}")
    for variant, restarts in current.switch_restarts.items():
        previous = baseline.switch_restarts.get(variant)
        if restarts is not None and previous is not None and restarts.without_handover > previous.without_handover:
            counts = f"from {previous.without_handover} to {restarts.without_handover}"
            cluster = descriptions.get(variant, variant)
            regressions.append(f"the ovs-ovn restarts without flow handover rose {counts} on {cluster}")
            break
    new.regressions = tuple(regressions)
    return new


def _zero_tolerance_seconds(metrics: GateMetrics) -> dict[str, float]:
    """Return, for each tested cluster, the seconds during which it had no quorum or could not tolerate a failure.

    Both are counted together. Otherwise, a procedure that barely keeps quorum would look worse than one that loses it.
    """
    return {
        shape: seconds + metrics.quorum_loss_seconds[shape] for shape, seconds in metrics.zero_tolerance_seconds.items()
    }

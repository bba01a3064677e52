"""Raise ovn-northd's probe interval during a change of a large cluster, and restore it afterwards.

The ovn-northd of each new pod downloads both databases. It disconnects after two intervals without a reply, and starts
again, so a download that takes longer never finishes. The option in NB_Global takes effect without a restart.

The original value is saved in an annotation of the Deployment, so that another run can restore it after a kill.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Database, northd, saved_fields
from harness.cluster.costs import suggested_probe_ms
from harness.errors import Inconclusive, OvnswapError, WaitTimeout
from harness.runner.executor_wrapper import ExecutorWrapper

CHANGE_TIMEOUT = 60.0
"""The timeout for changing one timer, in seconds on the executor's clock. It allows for an election."""

_NOT_SET = 0
"""The saved value for an option that was not set. An interval of 0 disables the probe, so it is never raised."""
_SUBJECT = "ovn-northd's probe interval"


class ProbeOverride:
    """The probe interval that a run has to restore. ``notify`` receives a description of each change."""

    def __init__(self, executor: ExecutorWrapper, notify: Callable[[str], None]) -> None:
        self._executor = executor
        self._notify = notify
        self._original: int | None = None
        self._is_long_enough = False

    def adopt(self, view: ClusterView) -> None:
        """Take responsibility for an interval that an interrupted run has left raised."""
        if self._original is None and (central := view.workload(CENTRAL)) is not None:
            self._original = central.saved.get(saved_fields.NORTHD_PROBE)

    def raise_if_needed(self, view: ClusterView) -> ClusterView:
        """Raise the interval if it is too short, and return the current view. The next step retries a failure."""
        if self._is_long_enough or suggested_probe_ms(view) is None or (leader := view.leader(Database.NB)) is None:
            return view
        # The view's value is unknown if its query has failed, and a guess must not be restored later.
        if not (reply := self._executor.read_northd_probe(leader[0])).ok:
            self._notify(f"warning: failed to read {_SUBJECT}, which may be too short ({reply.text})")
            return self._executor.view()
        current = northd.parse_probe_interval(reply.text)
        if (target := suggested_probe_ms(replace(view, northd_probe_ms=current))) is None:
            self._is_long_enough = True
            return self._executor.view()
        if self._original is None:
            self._original = current or _NOT_SET
        self._executor.save_northd_probe(self._original)
        try:
            self._set_interval(target)
        except WaitTimeout as error:
            self._notify(f"warning: failed to raise {_SUBJECT} ({error})")
        else:
            self._is_long_enough = True
            self._notify(f"raised {_SUBJECT} to {target / 1000:g} s until this run ends")
        return self._executor.view()

    def restore(self) -> None:
        """Restore the interval. If that fails, the annotation remains, so that the next run restores it."""
        if self._original is None:
            return
        original, self._original = self._original or None, None
        interval = f"{_SUBJECT} to {'its default' if original is None else f'{original / 1000:g} s'}"
        try:
            self._set_interval(original)
            self._executor.save_northd_probe(None)
        except (WaitTimeout, OvnswapError) as error:
            self._notify(f"warning: failed to restore {interval} ({error}) -> the next change restores it")
        else:
            self._notify(f"restored {interval}")

    def _set_interval(self, milliseconds: int | None) -> None:
        def is_set() -> bool:
            if (leader := self._executor.view().leader(Database.NB)) is not None:
                with suppress(Inconclusive):  # The command can be repeated.
                    return self._executor.set_northd_probe(leader[0], milliseconds).ok
            return False

        self._executor.wait(is_set, CHANGE_TIMEOUT, f"{_SUBJECT} to change")

"""Remove ovnswap's own frames from the traceback of an error that the explanation already describes."""

from __future__ import annotations

from types import TracebackType

from harness.errors import OvnswapError, WaitTimeout


def hide_own_frames(error: Exception) -> None:
    """Keep only the frames of the user's code in the traceback of ``error``.

    An unexpected error from ovnswap's own code keeps all frames, because they are needed to report the bug.
    """
    entries: list[TracebackType] = []
    entry = error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    is_expected = isinstance(error, OvnswapError | WaitTimeout)
    if not is_expected and entries and _is_own(entries[-1]):
        return
    kept = None
    for entry in reversed(entries):
        if not _is_own(entry):
            kept = TracebackType(kept, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    error.__traceback__ = kept
    if is_expected and isinstance(error.__cause__, WaitTimeout):  # The message of the error includes the timeout.
        error.__cause__ = None


def _is_own(entry: TracebackType) -> bool:
    package = str(entry.tb_frame.f_globals.get("__name__")).partition(".")[0]
    return package in ("harness", "fake_kube", "fake_raft", "contextlib")

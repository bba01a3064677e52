"""Continue a simulation in a child process, so that the parent keeps its state."""

import gc
import os
import pickle
import signal
import warnings
from collections.abc import Callable


def fork() -> int:
    """Fork without Python's warning that the child could deadlock on a lock that another thread holds.

    Every worker has a second thread, and so has the progress bar. The child uses none of their locks, because it only
    simulates and writes to its own pipe. With ``-W error``, the warning would fail the rehearsal.
    """
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", r".*use of fork\(\) may lead to deadlocks", DeprecationWarning)
        return os.fork()


def call_in_child[T](function: Callable[[], T]) -> T | None:
    """Return the result of ``function`` in a forked process, or None if it raised an exception or was killed."""
    read_fd, write_fd = os.pipe()
    if not (child_pid := fork()):
        try:
            os.close(read_fd)
            gc.disable()  # The child is too short-lived to need garbage collection, which would copy every page.
            with open(write_fd, "wb") as pipe:
                pickle.dump(function(), pipe)
        finally:
            os._exit(0)
    os.close(write_fd)
    try:
        with open(read_fd, "rb") as pipe:
            result: T = pickle.load(pipe)
    except EOFError, pickle.UnpicklingError:
        return None
    finally:
        os.kill(child_pid, signal.SIGKILL)
        os.waitpid(child_pid, 0)
    return result

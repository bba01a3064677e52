"""Provide one kind cluster for a whole pytest session. The backend is only imported when a test needs it."""

import functools
import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from _ovnswap_pytest.kind_options import set_variable
from harness.cluster import CENTRAL
from harness.cluster.faults import Fault
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError
from harness.executor import LabExecutor
from harness.lab import Lab
from harness.tape import Tape
from harness.util.durations import format_clock

if TYPE_CHECKING:
    from harness.executors.kind.installation import KindInstallation

INSTALLATION_KEY = pytest.StashKey["KindInstallation"]()
_REPORTER_KEY = pytest.StashKey[Callable[[str], None]]()

_PROTECT_VARIABLE = "_LAB_PROTECT_CONTROL_PLANE"
"""This variable is set while the cluster has only one control plane, unless the user asked for that."""


def extend_timeout(item: pytest.Item) -> None:
    """Extend the test's default pytest-timeout by the time that installing ovn-central may take.

    A timeout from a marker or from ``--timeout`` is not changed.
    """
    from harness.executors.kind.lab_script import SETUP_TIMEOUT

    config = item.config
    if config.getoption("timeout", default=False) is not None or item.get_closest_marker("timeout"):
        return  # Also return if pytest-timeout is not installed, in which case getoption returns the default False.
    if seconds := float(os.environ.get("PYTEST_TIMEOUT") or config.getini("timeout") or 0):
        item.add_marker(pytest.mark.timeout(seconds + SETUP_TIMEOUT))


def _choose_installation(config: pytest.Config) -> KindInstallation:
    """Choose between the Kube-OVN chart and the offline image for this pytest session.

    Raises :class:`BadInput` if the user requested one that is unavailable.
    """
    from harness.executors.kind import installation

    config.stash[INSTALLATION_KEY] = chosen = installation.choose_installation()
    set_variable(config, "LAB_INSTALL", chosen.install)
    return chosen


def record_installation(item: pytest.Item) -> None:
    """Record in the test's properties how ovn-central was installed, for the reports and the terminal summary."""
    chosen = item.config.stash.get(INSTALLATION_KEY, None)
    if chosen is not None and "ovn.installation" not in dict(item.user_properties):
        item.user_properties.append(("ovn.installation", chosen.to_data()))


def format_installation(data: Mapping[str, str]) -> str:
    """Format the summary line for the ``ovn.installation`` property of a test."""
    from harness.executors.kind.installation import KindInstallation

    return f"kind: {KindInstallation(**data)}"


@contextmanager
def provide_cluster(config: pytest.Config) -> Iterator[Any]:
    """Create the cluster with pytest-kind, and delete it afterwards unless it existed before or is to be kept.

    pytest-kind's own fixture is not used, because it accepts no cluster configuration and downloads an old kind. Its
    options still apply, except that LAB_NAME replaces ``--cluster-name``. If the cluster cannot be created, the whole
    session ends.
    """
    from harness.executors.kind import lab_script, lifecycle

    option = functools.partial(config.getoption, default=None)
    report = get_progress_reporter(config)
    settings = lifecycle.ClusterSettings(
        keep=bool(option("keep_cluster") or option("ovn_keep")),
        kubeconfig=option("kubeconfig"),
        kubectl=option("kind_kubectl_bin"),
        show_output=functools.partial(_suspend_capture, config),
    )
    if image := option("kind_image"):
        set_variable(config, "LAB_NODE_IMAGE", image)
    with ExitStack() as stack:
        try:
            lab_script.lab_directory()  # Validate LAB_NAME and LAB_DIR first.
            control_planes = lifecycle.choose_control_planes(report)
            chosen = _choose_installation(config)
            report(f"using {chosen}")
            settings = replace(settings, chart_version=chosen.version)
            is_requested = bool(os.environ.get(lifecycle.CONTROL_PLANES_VARIABLE))
            if control_planes == 1 and not is_requested:
                stack.enter_context(lifecycle.set_variables({_PROTECT_VARIABLE: "1"}))
            cluster = stack.enter_context(lifecycle.provide(settings, control_planes, report))
        except OvnswapError as error:
            raise _build_stop_exception(config, f"cannot run on kind: {error}") from None
        yield cluster


def _build_stop_exception(config: pytest.Config, message: str) -> BaseException:
    """Return the exception that ends the session, so that ``message`` is printed once and not for each scenario."""
    if hasattr(config, "workerinput"):  # xdist would report a worker that exits as a crash.
        return pytest.fail.Exception(message, pytrace=False)
    return pytest.exit.Exception(message, returncode=pytest.ExitCode.TESTS_FAILED)


def get_progress_reporter(config: pytest.Config) -> Callable[[str], None]:
    """Return the session's function that prints a message with the elapsed time, even while pytest captures output."""
    return config.stash.setdefault(_REPORTER_KEY, _create_progress_reporter(config))


def _create_progress_reporter(config: pytest.Config) -> Callable[[str], None]:
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    started = time.monotonic()

    def report(message: str) -> None:
        if terminal is not None:
            elapsed = format_clock(int(time.monotonic() - started))
            with _suspend_capture(config):
                terminal.ensure_newline()
                # End the line on which pytest has printed a test's result character, such as ".".
                if config.get_terminal_writer().width_of_current_line:
                    terminal.write_line("")
                terminal.write_line(f"kind [{elapsed}] {message}")
                terminal.flush()

    return report


def _suspend_capture(config: pytest.Config) -> AbstractContextManager[None]:
    capture = config.pluginmanager.get_plugin("capturemanager")
    return nullcontext() if capture is None else capture.global_and_fixture_disabled()


class KindLab(Lab):
    """A factory for kind labs. It skips the test if the kind cluster cannot provide the requested cluster spec."""

    @contextmanager
    def closing(self, spec: ClusterSpec | None = None, tape: Tape | None = None) -> Iterator[LabExecutor]:
        from harness.executors.kind.executor import KindExecutor, unsupported_reason

        if reason := unsupported_reason(spec or self.spec()):
            pytest.skip(reason)
        with super().closing(spec, tape) as executor:
            if spec is not None and spec.version_compatibility:
                central = executor.view().workload(CENTRAL)
                if central is None or not central.sets_version_compatibility:
                    pytest.skip("this chart does not set OVN_VERSION_COMPATIBILITY: use --ovn-chart=v2")
            if isinstance(executor, KindExecutor) and os.environ.get(_PROTECT_VARIABLE):
                executor._check_fault = _skip_if_fault_stops_control_plane
            yield executor


def _skip_if_fault_stops_control_plane(fault: Fault) -> None:
    from harness.executors.kind import host, lab_script, lifecycle

    if fault.kind in lifecycle.NODE_STOPPING_FAULTS and f"{lab_script.cluster_name()}-control-plane" in fault.nodes:
        pytest.skip(f"this fault would stop the only control plane -> for three, run: {host.RAISE_LIMITS_COMMAND}")

"""Record the commands that a script runs and the requests that change the cluster."""

import re
import shlex
from collections import Counter
from collections.abc import Callable, Sequence

from fake_kube.api_errors import Refusal
from harness.emulator.clock import LabClock
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes import helm
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE, CallSite
from harness.emulator.nodes.power import NodePower
from harness.emulator.protocols import LabCluster
from harness.executor import LabExecutor
from harness.procedures.request import PlanRequest
from harness.shell.errors import MissingProgram

_READ_ONLY_EXEC = re.compile(
    r"^exec in \S+ (?!.*cluster/(kick|leave|change))"
    r"(.*cluster/(status|cid|sid)|.*get-db-storage-status|.* list-dbs |ovsdb-client (-\S+ )*wait "
    r"|(ls|cat|test|\[|ovsdb-server) )",
    re.DOTALL,
)


class ChangeLog:
    """A log of a script's commands and requests, with hooks that run before and after each change.

    ``call`` is the most recent command and its source location. ``calls`` holds all distinct calls, in order.
    """

    def __init__(self, cluster: LabCluster, times: LabClock) -> None:
        self.cluster, self.clock = cluster, times
        self.requests: list[RecordedRequest] = []
        self.call: CallSite = "", (), ()
        self.calls: dict[CallSite, None] = {}
        self.before_change: Callable[[RecordedRequest], None] = lambda _asked: None
        self.after_change: Callable[[RecordedRequest], None] = lambda _asked: None
        self._call_counts, self._change_count = Counter[str](), 0
        self.fails_next_call = False
        self.failed_calls = 0
        self.missing_programs: list[MissingProgram] = []
        """The script's calls of programs that the lab could not run."""
        self.notes: dict[str, None] = {}
        """Remarks about the run that do not affect its verdict, such as a skipped Ansible play."""
        self.unmatched_hosts: dict[str, None] = {}
        """The host patterns of the Ansible plays that were skipped because they match no host."""
        self.plan_executor: LabExecutor | None = None
        """The executor for the script's ``ovnswap apply`` commands, or None if this lab cannot run plans."""
        self.stopped_request: PlanRequest | None = None
        """The change that ``ovnswap apply`` started but could not finish, if any."""
        self.power = NodePower(cluster)
        self.reserved_until: dict[str, float] = {}
        """The simulated time until which ``ovnswap apply stop`` has reserved the lock, by node."""
        self.history: list[RecordedRequest] | None = None
        """All commands, sleeps and requests in order, or None if they are not recorded. Only requests have ``what``."""
        self.stub_calls: list[RecordedRequest] = []
        """The calls of stubs, if ``history`` is recorded. ``what`` is the name of the stub."""

    def check_connection(self) -> None:
        """Raise :class:`Refusal` if an injected fault makes the current call fail."""
        if self.fails_next_call:
            self.fails_next_call = False
            self.failed_calls += 1
            raise Refusal(503, "ServiceUnavailable", "the server is currently unable to handle the request")

    def record_command(self, arguments: Sequence[str], logged_arguments: Sequence[str]) -> None:
        """Record the command line ``arguments``, and count how often it has run.

        ``logged_arguments`` is the script's call stack: all line numbers, followed by their file names. If it is empty,
        the location of the previous command is used.
        """
        text = shlex.join(arguments)
        # The lab's ssh wrapper runs as kubectl exec in this namespace, so record the command as ssh.
        if NODE_SHELL_NAMESPACE in arguments:
            node, *args = [
                arg
                for arg in arguments[arguments.index(NODE_SHELL_NAMESPACE) + 1 :]
                if arg not in ("-i", "--", helm.START)
            ] or [""]
            if args[:1] == ["helm"] and args[-1] in (helm.WAIT, helm.ROLL_BACK, helm.WAIT_FOR_ROLLBACK):
                return  # This request belongs to the upgrade that is already recorded.
            node = node.rpartition("@")[2]
            text = " ".join(args if args[:1] == ["helm"] else ["ssh", node, *args[2 * (args[:2] == ["sh", "-c"]) :]])
        self.call = self._locate(text, logged_arguments)
        self.calls[self.call] = None
        self._add_to_history("", self.call)
        self.clock.repeat_count = self._call_counts[text]
        self._call_counts[text] += 1

    def record_sleep(self, seconds: float, call_stack: Sequence[str]) -> None:
        """Record a sleep of the script. ``call_stack`` has the same format as for :meth:`record_command`."""
        if seconds:  # Ansible appends `sleep 0` to each command.
            self._add_to_history("", self._locate(f"sleep {seconds:g}", call_stack))

    def record_stub_call(self, argv: Sequence[str], call_stack: Sequence[str], *, is_remote: bool = False) -> None:
        """Record a call of the stub ``argv[0]``. A remote call is recorded as its ssh or exec command."""
        if self.history is not None:
            call = self.call if is_remote else self._locate(shlex.join(argv), call_stack)
            self.stub_calls.append(RecordedRequest(self.cluster.now(), argv[0], "", 0, *call))

    def record_query(self, description: str) -> None:
        """Record a read request to the API server. It is only added to ``history``."""
        self._add_to_history(description, self.call)

    def _locate(self, text: str, call_stack: Sequence[str]) -> CallSite:
        if not call_stack:
            return text, *self.call[1:]
        lines = tuple(int(frame) for frame in call_stack if frame.isdecimal())
        return text, lines, tuple(call_stack[len(lines) :])

    def _add_to_history(self, description: str, call: CallSite) -> None:
        if self.history is not None:
            self.history.append(RecordedRequest(self.cluster.now(), description, "", 0, *call))

    def record_request(self, description: str, by: str, *, is_retried: bool = False) -> RecordedRequest:
        """Record a request. If it is a change, call ``before_change``, which may inject a fault.

        Raise :class:`Refusal` if a fault makes the request fail, unless the client retries it (``is_retried``).
        """
        is_change = _READ_ONLY_EXEC.search(description) is None and not helm.is_read_only_request(description)
        self._change_count += is_change
        self.requests.append(
            request := RecordedRequest(self.cluster.now(), description, by, self._change_count * is_change, *self.call)
        )
        if self.history is not None:
            self.history.append(request)
        if is_change:
            self.before_change(request)
        if is_retried:
            self.fails_next_call = False
        self.check_connection()
        return request

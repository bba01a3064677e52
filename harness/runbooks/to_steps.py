"""Convert recognized commands to steps for the target cluster."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import host_of, is_ip, split_list
from harness.cluster.installation import CONTAINER_DIRECTORY
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.tls import find_real_tls
from harness.emulator.helm.upgrade import ChartUpgrade
from harness.procedures import steps
from harness.procedures.steps import Step
from harness.procedures.steps.command_lines import find_main_container
from harness.runbooks.command_table import (
    UNKNOWN_HOST,
    UNSIMULATED_VERB,
    UNVERIFIED_FILE,
    RunbookCommand,
    UnrecognizedLine,
    UnsimulatedCommand,
)
from harness.runbooks.formats.hosts import EVERY_MEMBER
from harness.runbooks.name_mapping import SERVER_LINE_PATTERN, NameMapping, Unbound, is_placeholder
from harness.runbooks.operator_checks import CHECK_ALL_MEMBERS
from harness.runbooks.sections import ProcedureSection
from harness.shell.errors import KnownHarm
from harness.util.durations import SECONDS_PER_UNIT


def convert_to_steps(
    section: ProcedureSection, binding: NameMapping
) -> tuple[list[tuple[Step, RunbookCommand]], list[UnrecognizedLine], list[UnsimulatedCommand]]:
    """Return the (step, command) pairs, the untranslatable commands and the commands that cannot be simulated.

    An operator is assumed to poll the status after a kick until the server is gone. A script that only prints a status
    does not count as checking it.
    """
    converted: list[tuple[Step, RunbookCommand]] = []
    unclear: list[UnrecognizedLine] = []
    untried: list[UnsimulatedCommand] = []
    converter = _StepConverter(section, binding)
    for call in section.calls:
        if call.verb == UNSIMULATED_VERB:
            untried.append(_to_unsimulated(call, binding))
            continue
        if call.namespace not in (None, "", binding.view.namespace) and not is_placeholder(call.namespace or ""):
            if call.may_target_other_pods:
                continue
            namespace = binding.view.namespace
            why = f"Kube-OVN is not installed in the namespace {call.namespace}"
            unclear.append(UnrecognizedLine(call.line, call.text, f"namespace {namespace}, not {call.namespace}", why))
            continue
        change = converter.record_upgrade(call)
        if isinstance(change, KnownHarm):
            expected = f"the cluster's {change.setting}; {change.fix}"
            unclear.append(UnrecognizedLine(call.line, call.text, expected, change.why))
        elif change:
            untried.append(UnsimulatedCommand(call.line, call.text, change))
        try:
            nodes = [node.name for node in binding.view.labelled()] if call["node"] == EVERY_MEMBER else [call["node"]]
            converted += [
                (converter.convert(replace(call, parts={**call.parts, "node": node})), call) for node in nodes
            ]
        except Unplaced:
            untried.append(UnsimulatedCommand(call.line, call.text, UNKNOWN_HOST))
        except Unbound as error:
            unclear.append(UnrecognizedLine(call.line, call.text, str(error), error.fails))
    return converted, unclear, untried


def _to_unsimulated(call: RunbookCommand, binding: NameMapping) -> UnsimulatedCommand:
    """Convert a command that has no step, and record the database file that it overwrites, if any."""
    command = UnsimulatedCommand(call.line, call.text, call["why"])
    if not call["installs"] or call["into"] not in ("", binding.view.directory, CONTAINER_DIRECTORY):
        return command
    try:
        return replace(command, node=call["node"] and binding.map_node_name(call["node"]), file=call["installs"])
    except Unbound:
        return command


class Unplaced(Exception):
    """A command removes files, but the runbook does not say on which machine."""


class _StepConverter:
    """Converts one procedure's commands to steps, and tracks the servers that were kicked or have left."""

    def __init__(self, section: ProcedureSection, binding: NameMapping) -> None:
        self._section, self._binding = section, binding
        self._kicked: dict[Database, str] = {}
        self._prose = ""
        self._healthy: set[Database] = set()
        """The databases in whose status the runbook has checked that every member is healthy."""
        self._kicks = any(call.verb in ("kick", "leave") for call in section.calls)
        self._upgrade: ChartUpgrade | None = None
        """The latest Helm upgrade, whose values the next one may reuse."""

    def record_upgrade(self, call: RunbookCommand) -> str | KnownHarm:
        """Store the values of a Helm upgrade, and describe any change that is not simulated. Ignore other commands."""
        if call.upgrade is None:
            return ""
        self._upgrade = call.upgrade.after(self._upgrade)
        if self._upgrade.wait.rolls_back:
            return "only a run can show whether Helm's automatic rollback would change the members"
        return self._upgrade.describe_unsimulated(self._binding.view, has_tls=find_real_tls(self._binding.view))

    def convert(self, call: RunbookCommand) -> Step:
        """Convert a command to a step. Raise :class:`Unbound` if it cannot be mapped to the cluster."""
        binding = self._binding
        match call.verb:
            case "status" | "answers" | "healthy" | "gone" | "joined":
                return self._convert_status_query(call)
            case "kick":
                database = Database(call["db"])
                self._kicked[database] = binding.map_server(database, call["id"])
                return steps.Kick(database, self._kicked[database])
            case "unlabel" | "label":
                key, value = binding.view.label
                if call["key"] != key or call["value"] not in ("", value):
                    raise Unbound(f"the label {key}={value}")
                node = binding.map_node_name(call["node"])
                return steps.Unlabel(node, key) if call.verb == "unlabel" else steps.Label(node, key, value)
            case "drain" | "forget":
                return (steps.Drain if call.verb == "drain" else steps.DeleteNode)(
                    *self._name_and_address(binding.map_node_name(call["node"]))
                )
            case "cordon" | "uncordon":
                return steps.Cordon(binding.map_node_name(call["node"]), call.verb == "cordon")
            case "pod" | "unready" | "leave":
                node, address = self._name_and_address(binding.pod_node(call["pod"]))
                if call.verb == "leave":
                    self._kicked[Database(call["db"])] = address
                    return steps.Leave(Database(call["db"]), node, address)
                return steps.DeletePod(node, address) if call.verb == "pod" else steps.AwaitNotReady(node)
            case "removed":
                return self._convert_wait_for_removal(call)
            case "rm" | "rmfile":
                return self._convert_file_removal(call)
            case "list" | "backup":
                return steps.ListPods() if call.verb == "list" else steps.Backup(Database(call["db"]))
            case "sleep":
                return steps.Sleep(float(call["seconds"]) * SECONDS_PER_UNIT[call["unit"]])
        return self._convert_workload_command(call)

    def _convert_status_query(self, call: RunbookCommand) -> Step:
        verb, database, server_id = call.verb, Database(call["db"]), call["id"]
        self._prose = call.prose or self._prose
        below = next((later.prose for later in self._section.calls if later.line > call.line), "")
        servers = SERVER_LINE_PATTERN.finditer(" ".join([*call.output, below])) if self._kicks else ()
        # If the example output lists several servers, assume that the operator checks all of them.
        shows_several_servers = len({match[1] for match in servers if int(match[3]) == database.raft_port}) > 1
        if verb == "healthy" or (
            call.seen and not self._kicked and (shows_several_servers or CHECK_ALL_MEMBERS.search(self._prose))
        ):
            self._healthy.add(database)
            if len(self._healthy) == len(Database):
                return steps.AwaitInOrder((self._binding.node.address,) if self._section.verb != PlanVerb.ADD else ())
        if verb in ("healthy", "answers"):
            return steps.CheckStatus(database)
        if verb in ("gone", "joined"):
            kind = steps.ConfirmKicked if verb == "gone" else steps.ConfirmJoined
            return kind(database, self._binding.map_server(database, server_id))
        if call.seen and database in self._kicked:
            return steps.ConfirmKicked(database, self._kicked[database])
        return steps.ShowStatus(database) if self._kicks or not call.seen else steps.CheckStatus(database)

    def _convert_wait_for_removal(self, call: RunbookCommand) -> Step:
        """Convert ``ovsdb-client wait ... removed``, which confirms a removal only if it runs on the departing server.

        Without ``kubectl exec``, the command is assumed to run on the procedure's target node.
        """
        database = Database(call["db"])
        node = self._binding.pod_node(call["pod"]) if call["pod"] else self._binding.node.name
        address = self._name_and_address(node)[1]
        return steps.ConfirmKicked(database, address) if self._kicked.get(database) == address else steps.ListPods()

    def _convert_file_removal(self, call: RunbookCommand) -> Step:
        """Convert a file or directory removal to a step. Raise :class:`Unplaced` if its machine is unknown."""
        directory, file = self._binding.view.directory, call["file"]
        allowed = ("", CONTAINER_DIRECTORY if call["pod"] else directory) if file else (directory, f"{directory}/")
        if call["dir"] not in allowed and not is_placeholder(call["dir"]):
            raise Unbound(f"{'a file in ' * bool(file)}the database directory, {directory}")
        if not (call["pod"] or call["node"]):
            raise Unplaced
        node = self._binding.pod_node(call["pod"]) if call["pod"] else self._binding.map_node_name(call["node"])
        if file:
            return steps.RemoveFile(node, directory, file)
        mentions_files = any(database.file in call.prose for database in Database)
        return (steps.CheckDirectory if call.seen and mentions_files else steps.RemoveDirectory)(node, directory)

    def _name_and_address(self, name: str) -> tuple[str, str]:
        """Return a node's name and address."""
        node = self._binding.view.node(name)
        assert node is not None, "a mapped name must be a node of the cluster"
        return node.name, node.address

    def _convert_workload_command(self, call: RunbookCommand) -> Step:
        if call.verb == "delete":
            if call["app"] not in {workload.app for workload in self._binding.view.workloads}:
                raise Unbound(f"the app label of a Kube-OVN workload instead of {call['app']}")
            return steps.DeletePods(call["app"])
        joins = self._section.verb == PlanVerb.ADD
        if call.verb == "chart":
            if call.upgrade is None or self._upgrade is None:
                raise Unbound(f"a command that Helm accepts; {call['fix']}", f"Helm fails with: {call['error']}")
            members = ",".join(self._upgrade.addresses)
            return steps.UpgradeChart(self._binding.map_address_list(members, joins) if members else ())
        kind = "DaemonSet" if call["kind"].startswith(("daemon", "ds")) else "Deployment"
        name = call["name"]
        workload = self._binding.view.workload(name)
        if workload is None or workload.kind != kind:
            known = ", ".join(w.ref for w in self._binding.view.workloads)
            raise Unbound(f"one of {known} instead of {kind.lower()}/{name}")
        restarts = name == CENTRAL
        match call.verb:
            case "scale":
                return steps.Scale(name, self._map_replica_count(call["count"]))
            case "env":
                addresses = self._binding.map_address_list(call["value"], joins)
                if call["variable"] not in workload.env:
                    raise Unbound(f"a variable that {workload.ref} has instead of {call['variable']}")
                if call["container"] not in ("", "*", main := find_main_container(self._binding.view, name)):
                    fails = "kubectl only prints a warning, or changes a container that does not use the addresses"
                    raise Unbound(f"the container {main} instead of {call['container']}", fails)
                step = steps.SetEnv(kind, name, call["variable"], addresses, restarts_members=restarts)
                return replace(step, all_containers=call["container"] != main)
            case "rollout":
                return steps.RolloutStatus(kind, name, restarts_members=restarts)
            case "restart":
                return steps.RestartRollout(kind, name, restarts_members=restarts)
            case "pause":
                return steps.PauseRollout(name)
        return steps.ResumeRollout(name)

    def _map_replica_count(self, text: str) -> int:
        """Translate the runbook's replica count ``text`` to the target cluster.

        If the count equals the length of a NODE_IPS list in the runbook, return the length of that list after it is
        mapped to the target cluster. Otherwise, keep the count.
        """
        lists = [call["value"] for call in self._section.calls if call.verb == "env" and call["name"] == CENTRAL]
        joins = self._section.verb == PlanVerb.ADD
        mapped_count = len(self._binding.map_address_list(lists[0], joins)) if lists else None
        if is_placeholder(text):
            if mapped_count is None:
                raise Unbound("a number of replicas")
            return mapped_count
        if not text.isdigit():
            raise Unbound(f"a number of replicas instead of {text}")
        matching_counts = (
            len(self._binding.map_address_list(address_list, joins))
            for address_list in lists
            if len(split_list(address_list)) == int(text)
        )
        return next(matching_counts, int(text))


def find_target(section: ProcedureSection, ids: dict[tuple[Database, str], str]) -> tuple[str, str]:
    """Return the target node's name and address as written in the file. Each is "" if the file does not give it."""
    labelled = [call["node"] for call in section.calls if call.verb in ("label", "unlabel")]
    # The target of a recovery is the node on which the database file is installed.
    if section.verb == PlanVerb.RECOVER:
        labelled = [call["node"] for call in section.calls if call["why"] == UNVERIFIED_FILE]
    names = labelled or [call["node"] for call in section.calls if call.verb in ("drain", "forget", "rmfile", "rm")]
    name = next((name for name in names if name not in ("", section.newcomer) and not is_placeholder(name)), "")
    lists = [split_list(call.address_list) for call in section.calls if call.address_list]
    remaining = {
        address
        for address_list in (lists[-1:] if section.verb == PlanVerb.REPLACE else lists)
        for address in address_list
    }
    kicked = (
        address
        for address in _kicked_addresses(section.calls, ids)
        if section.verb == PlanVerb.ADD or address not in remaining
    )
    return name, next(kicked, "")


def _kicked_addresses(calls: Sequence[RunbookCommand], ids: dict[tuple[Database, str], str]) -> Iterator[str]:
    for call in calls:
        if call.verb in ("gone", "answers") and is_ip(host_of(call["id"])):
            yield host_of(call["id"])
        elif call.verb == "kick":
            address = ids.get((Database(call["db"]), call["id"][:4]))
            if address is not None:
                yield address
            elif is_ip(host_of(call["id"])):
                yield host_of(call["id"])

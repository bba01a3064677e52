"""Errors that explain why a recovery found no copy of a database, and which command to run next.

Kube-OVN's start script renames a standalone file to ``*.backup-*``. If its recovery procedure was run on the wrong
node, that file can be the only one with the rows. It has no Raft log, so a recovery cannot compare it with others. This
module finds such copies, and advises how to restore one.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node, NodeFiles
from harness.cluster.database_copy import LAST_COPY, FileInspector, candidate_nodes
from harness.cluster.file_checks import is_standalone
from harness.cluster.file_states import FileSource, FileState
from harness.cluster.preflight import OutputRequest
from harness.errors import BadInput, NeedsAccess, NeedsOutput
from harness.procedures.diagnosis.standalone_mode import format_conversion, keeps_standalone_files
from harness.procedures.planning import lookup
from harness.procedures.steps import Label, Scale, SetEnv, command_lines
from harness.util.phrases import join_names
from harness.util.quoting import clean, restrict_to_node, word

APPLY_EXPLANATION = "inspects the files and asks for confirmation before it changes anything"
"""The text that follows a suggested ``apply`` command when reading the files requires a helper pod."""

MAX_FILES_READ = 5
"""The number of a node's newest backups of one database that are examined. A crash loop can leave hundreds."""


class CopyProblem(Enum):
    """The kinds of errors about the copy from which a recovery would rebuild a database."""

    CHOICE_NEEDED = auto()
    """The operator must select the authoritative copy with ``--copy``."""
    NONE_LEFT = auto()
    """No readable copy is left, and starting a node would not provide one."""


def recommend_apply(command: str) -> str:
    """Return the advice to run ``ovnswap apply COMMAND``, which can read the database files in the cluster."""
    return f"ovnswap apply {command} {APPLY_EXPLANATION}"


def needs_access_error(seen: str, *, recommendation: str, why: str = "", alternative: str = "") -> BadInput:
    """Return an error that has the ``recommendation`` of ``ovnswap apply``, followed by any ``alternative``."""
    return BadInput(seen, why=why, todo=recommendation + alternative, needs=NeedsAccess(recommendation))


def needs_output_error(seen: str, *, why: str, request: NeedsOutput) -> BadInput:
    """Return an error that asks the operator to add the output of a command to the input."""
    return BadInput(seen, why=why, todo=format_output_request(request), needs=request)


def format_output_request(request: NeedsOutput) -> str:
    return f"{OutputRequest(request.suffix).format()}: {request.command}"


def format_node_script(view: ClusterView, nodes: Iterable[str]) -> str:
    """Return a command that runs the read-only script ``node-files.sh`` on each of ``nodes``."""
    script = f"ovnswap collect --node-files | ssh $n sudo sh -s {word(view.directory)}"
    return f"for n in {' '.join(map(word, nodes))}; do {script}; done"


def format_file_collection(view: ClusterView, nodes: Iterable[str]) -> tuple[str, ...]:
    """Return the commands that run ``status`` on a new cluster file, which includes the files on ``nodes``."""
    return (
        "ovnswap collect | sh >cluster.txt",
        f"{format_node_script(view, nodes)} >>cluster.txt",
        "ovnswap status cluster.txt",
    )


def request_node_files(view: ClusterView, nodes: Iterable[str], command_line: str) -> NeedsOutput:
    """Return the request to run ``node-files.sh`` on ``nodes`` and add its output to the input.

    ``command_line`` is the recovery's subcommand with its options, which the advice quotes.
    """
    suffix = (
        ". It reads the database files on the nodes and changes nothing. Its output is enough to plan a recovery, "
        "which rebuilds only a database that has lost quorum (with a kubeconfig, "
        f"ovnswap apply {command_line} reads the "
        "files itself)"
    )
    return NeedsOutput(format_node_script(view, nodes), suffix)


def explain_missing_copy(
    view: ClusterView,
    missing: Sequence[Database],
    lost_nodes: tuple[str, ...],
    inspect_files: FileInspector,
    command_line: str = "recover",
) -> BadInput:
    """Return the error for databases that have no known copy, with the most specific advice available.

    Args:
        missing: The databases without a copy.
        lost_nodes: The nodes or addresses that the operator declares permanently lost.
        command_line: The subcommand and its options, for use in advice.
    """
    names = _join_with_and(missing)
    if restore_advice := _advise_restoring_copies(view, missing, inspect_files):
        return BadInput(f"only a saved copy of {names} is known", todo=restore_advice, kind=CopyProblem.NONE_LEFT)
    if not (candidate_nodes(view) or lookup.read_node_ips(view)):
        return _explain_unknown_members(view, names)
    ready = [node for node in candidate_nodes(view) if node.ready]
    uninspected = [node for node in ready if not _is_known(inspect_files, node, missing)]
    if waiting := [node.name for node in uninspected if not {node.name, node.address}.intersection(lost_nodes)]:
        return explain_uninspected_files(view, missing, waiting, command_line)
    if uninspected:
        return _explain_reachable_lost_nodes(names, uninspected, lost_nodes)
    if unreachable := _find_unreachable_members(view, lost_nodes):
        lost = " ".join(f"--gone {name}" for name in unreachable)
        todo = (
            f"start {_join_with_and(unreachable)}, then rerun this command; "
            f"if the data there is permanently lost: ovnswap apply {command_line} {lost}"
        )
        return BadInput(
            _describe_missing_copy(missing), why=f"{_join_with_and(unreachable)} may have a copy", todo=todo
        )
    if ready and not view.knows(Fact.DIRECTORY) and not any(_list_file_names(inspect_files, node) for node in ready):
        return needs_output_error(
            f"no files of {names} found, but the wrong directory may have been searched",
            why=f"the input does not show which directory {CENTRAL} uses",
            request=_request_deployment(view, "the directory and the members' addresses"),
        )
    return _explain_lost_data(view, missing, ready, inspect_files)


def _request_deployment(view: ClusterView, content: str) -> NeedsOutput:
    """Return the request to add ovn-central's Deployment to the input, because it shows ``content``."""
    command = f"kubectl get deployment {CENTRAL} -n {word(view.namespace)} -o yaml"
    return NeedsOutput(command, f". It shows {content}")


def _describe_missing_copy(missing: Sequence[Database]) -> str:
    return f"no copy of {_join_with_and(missing)} found on any reachable member"


def _explain_reachable_lost_nodes(databases: str, nodes: Sequence[Node], lost_nodes: tuple[str, ...]) -> BadInput:
    """Return the error for Ready ``nodes`` that the operator declares lost, although they may have the last copy."""
    identifiers = {identifier for node in nodes for identifier in (node.name, node.address)}
    options = " ".join(f"--gone {name}" for name in lost_nodes if name in identifiers)
    return BadInput(
        f"{options}: {_join_with_and(node.name for node in nodes)} can still be reached, "
        f"and no other node has a copy of {databases}",
        why="--gone is only for nodes whose disks are permanently lost",
        todo=f"rerun this command without {options}",
    )


def _find_unreachable_members(view: ClusterView, lost_nodes: tuple[str, ...]) -> list[str]:
    """Return the names of the unreachable members that are not declared lost. Use the address if no node has it."""
    names = []
    for host in dict.fromkeys([*lookup.read_node_ips(view), *(node.address for node in candidate_nodes(view))]):
        node = view.node_at(host)
        name = node.name if node is not None else host
        if not (node and node.ready) and {host, name}.isdisjoint(lost_nodes):
            names.append(name)
    return names


def _explain_lost_data(
    view: ClusterView, missing: Sequence[Database], ready: Sequence[Node], inspect_files: FileInspector
) -> BadInput:
    """Return the error for databases of which no ``ready`` node has a readable copy, so that a backup is needed."""
    if not candidate_nodes(view):  # NODE_IPS is not empty, but no node has one of its addresses.
        address = lookup.read_node_ips(view)[0]
        label = Label(command_lines.placeholder("NODE"), *view.label).commands(view)[0]
        return BadInput(
            f"no node was searched for the files of {_join_with_and(missing)}",
            why="no node has the label, and a member may have a new address",
            todo=f"label the node that had the address {address} or replaces it, then rerun this command: {label}",
        )
    from_backup = _advise_restoring_backup(view, missing, [node for node in ready if node in view.labelled()])
    if copies := find_standalone_copies([node.name for node in ready], inspect_files, missing):
        from_backup += f"; {describe_standalone_copies(copies)}. To download a FILE: {format_download(view, copies[0])}"
    from_former_member = "if a former member still has database files: ovnswap plan recover --copy NODE"
    todo = f"{from_former_member}; otherwise, {from_backup}"
    unread = [
        (node, database) for node in ready for database in missing if _is_unread(view, node, database, inspect_files)
    ]
    if not unread:
        why = "only the members' nodes were searched"
        return BadInput(_describe_missing_copy(missing), why=why, todo=todo, kind=CopyProblem.NONE_LEFT)
    commands = "; ".join(
        format_container_command(view, node.name, f"ovsdb-tool db-cid /etc/ovn/{db.file}")
        for node, db in unread
        if not view.from_input and db.file not in _list_damaged_files(inspect_files, node)
    )
    if commands:
        todo = f"check the files: {commands}; {from_former_member}; if no file is usable, {from_backup}"
    files = _join_with_and(f"{db.file} on {node.name}" for node, db in unread)
    return BadInput(
        f"no copy of {_join_with_and(missing)} could be read from {files}",
        why="the files exist, but they are damaged or their servers never joined the cluster",
        todo=todo,
        kind=CopyProblem.NONE_LEFT,
    )


def _advise_restoring_backup(view: ClusterView, missing: Sequence[Database], nodes: Sequence[Node]) -> str:
    """Return the advice to bootstrap the ``missing`` databases empty on ``nodes``, and then restore a backup."""
    empty = "bootstrap empty databases" if len(missing) > 1 else f"bootstrap an empty {_join_with_and(missing)}"
    advice = (
        f"{empty}: {_advise_empty_bootstrap(view, missing, nodes)}; then restore a backup: ovnswap plan restore FILE"
    )
    for database in missing:
        if newest := next((copy for copy in view.backups if copy.database is database), None):
            advice += f"; the latest backup of {database} is {clean(newest.name)}, written {newest.written}"
    return advice


def _explain_unknown_members(view: ClusterView, databases: str) -> BadInput:
    """Return the error for a view that does not show which nodes were members, so that no files could be read."""
    return needs_output_error(
        f"it is unknown which nodes have the files of {databases}",
        why="no node has the label or an ovn-central pod, and no NODE_IPS was found, so no files were read",
        request=_request_deployment(view, "the members' addresses, and the label that their nodes need"),
    )


def format_container_command(view: ClusterView, node: str, command: str) -> str:
    """Return a command or an instruction that runs ``command`` with ovn-central's tools and files on ``node``.

    The result is an instruction to use a separate container if the node has no ovn-central pod.
    """
    pod = view.central_pod(node)
    if pod is not None:
        return command_lines.in_pod(view, pod.name, command)
    return f"on {clean(node)}, in a container of the {CENTRAL} image with the database directory mounted: {command}"


def _join_with_and(items: Iterable[object]) -> str:
    return join_names(map(str, items))


def number_steps(instructions: Iterable[str]) -> str:
    """Format ``instructions`` as an inline numbered list, which ``format_remediation`` splits into lines."""
    return "; ".join(f"({number}) {text}" for number, text in enumerate(instructions, 1))


def _list_file_names(read_files: FileInspector, node: Node) -> tuple[str, ...] | None:
    """Return the file names in the node's database directory, or None if it could not be inspected."""
    files = read_files(node.name)
    return files.names if files is not None else None


def _list_damaged_files(read_files: FileInspector, node: Node) -> set[str]:
    files = read_files(node.name)
    problems = files.problems if files else ()
    return {problem.name for problem in problems if problem.state is FileState.DAMAGED and not problem.is_zero_tail}


def _is_known(read_files: FileInspector, node: Node, databases: Sequence[Database]) -> bool:
    files = read_files(node.name)
    return files is not None and all(is_searched_completely(files, database) for database in databases)


def is_searched_completely(files: NodeFiles, database: Database) -> bool:
    """Check that ``files`` cannot hide a copy of ``database``. Starting an empty database requires this of each node.

    Output without a checksum can show that a file is damaged, but not that it is absent.
    """
    return files.is_known(database) and (files.source is FileSource.VERIFIED or database.file in (files.names or ()))


def explain_uninspected_files(
    view: ClusterView, missing: Sequence[Database], nodes: Sequence[str], command_line: str
) -> BadInput:
    """Return an error that requests information about nodes with uninspected files and unresponsive servers."""
    pods = [pod for name in nodes if (pod := view.central_pod(name)) and pod.phase == "Running" and not pod.reason]
    was_queried = all(view.report(database, str(pod.node)) is not None for database in missing for pod in pods)
    if view.from_input and (was_queried or any(any(view.statuses(database)) for database in missing)):
        seen = f"the input does not show the content of the database files on {_join_with_and(nodes)}"
        why = "no running server reports it, and only output with a checksum proves that a file is absent"
        return needs_output_error(seen, why=why, request=request_node_files(view, nodes, command_line))
    if not (pods and missing and view.unknown):  # More command output can only be added to pasted input.
        return needs_access_error(
            f"the database files on {_join_with_and(nodes)} have not been inspected",
            why="reading them requires a helper pod, and planning does not create pods",
            recommendation=recommend_apply(command_line),
        )
    commands = [
        f"until {command_lines.query_status(view, pod.name, database)}; do sleep 2; done"
        for database in missing
        for pod in pods
    ]
    request = NeedsOutput("; ".join(commands), " (it waits until the servers respond)")
    seen = f"the input has no {_join_with_and(missing)} status from {' or '.join(str(pod.node) for pod in pods)}"
    why = "the status shows how recent that copy is; without quorum, the servers restart repeatedly"
    if not was_queried:
        return needs_output_error(seen, why=why, request=request)
    alternative = f"; without cluster access, {format_output_request(request)}"
    return needs_access_error(seen, why=why, recommendation=recommend_apply(command_line), alternative=alternative)


def _is_unread(view: ClusterView, node: Node, database: Database, read_files: FileInspector) -> bool:
    """Return whether the database file exists but could not be read, and no server on the node reports its status."""
    files = read_files(node.name)
    if files is None or database.file not in (files.names or ()) or node.name in dict(view.statuses(database)):
        return False
    return all(copy.name != database.file for copy in files.copies)


def quote_directory(view: ClusterView) -> str:
    return word(view.directory) if view.knows(Fact.DIRECTORY) else command_lines.placeholder("DIRECTORY")


def _advise_restoring_copies(view: ClusterView, missing: Sequence[Database], read_files: FileInspector) -> str:
    """Return instructions to restore the database files that an earlier recovery or Kube-OVN's start script has saved.

    Return "" if there are no such files.
    """
    directory, commands = quote_directory(view), []
    for node in candidate_nodes(view):
        names = sorted({*(_list_file_names(read_files, node) or ())} - _list_damaged_files(read_files, node))
        for database in missing:
            prefixes = f"{database.file}{LAST_COPY}", f"{database.file}.backup-"
            saved = [name for name in names if name.startswith(prefixes)]
            # The command renames the file that is in use, so that file must have been read.
            if saved and view.leader(database) is None and _is_known(read_files, node, [database]):
                command = (
                    f"{command_lines.set_aside(directory, database)} && cp "
                    f"{directory}/{word(saved[-1])} {directory}/{database.file}"
                )
                commands.append(f"on {clean(node.name)}: {restrict_to_node(node.address, command)}")
    stop = Scale(CENTRAL, 0).commands(view)
    return f"restore the saved copy: {number_steps([*stop, *commands, 'rerun this command'])}" if commands else ""


def _advise_empty_bootstrap(view: ClusterView, missing: Sequence[Database], nodes: Sequence[Node]) -> str:
    """Return instructions that make Kube-OVN bootstrap empty databases, into which a backup can be restored.

    The instructions rename the old files, because Kube-OVN bootstraps on the first node in NODE_IPS only if it has no
    file.
    """
    if not nodes:
        label = Label(command_lines.placeholder("NODE"), *view.label).commands(view)[0]
        return f"run {label} for each node that should run {CENTRAL}, and rerun this command"
    rename = command_lines.set_aside(quote_directory(view), *missing)
    hosts = tuple(node.address for node in nodes)
    commands = [
        *Scale(CENTRAL, 0).commands(view),
        *(f"on {clean(target.name)}: {restrict_to_node(target.address, rename)}" for target in nodes),
    ]
    if len(hosts) == 1 and len(missing) == len(DATABASES) and keeps_standalone_files(view):
        # With one address and no Raft file, the new databases would be standalone, and a restore needs a cluster.
        return number_steps([*commands, *format_conversion(view, hosts[0], start=Scale(CENTRAL, 1).commands(view))])
    commands += SetEnv("Deployment", CENTRAL, "NODE_IPS", hosts).commands(view)
    commands += Scale(CENTRAL, len(hosts)).commands(view)
    # A restore is refused until the new databases have a leader, and that refusal would suggest another recovery.
    return number_steps([*commands, command_lines.rollout_command(view, "status", CENTRAL)])


class StandaloneCopy(NamedTuple):
    """A file that has the name of a standalone copy. Its records have not been verified, which a restore does first.

    ``was_read`` means that ovsdb-tool has confirmed the format.
    """

    database: Database
    node: str
    name: str
    was_read: bool

    @property
    def local_path(self) -> str:
        """The quoted path to which the advice copies the file."""
        return word(f"./{self.node}-{self.name}")


def find_standalone_copies(
    nodes: Iterable[str], inspect_files: FileInspector, databases: Sequence[Database] = DATABASES
) -> list[StandaloneCopy]:
    """Return the files on ``nodes`` that are or may be standalone copies.

    They are ordered by ``databases``. Within a database, the files that were read come first.
    """
    inspected = {node: files for node in nodes if (files := inspect_files(node)) is not None}
    copies = []
    for database in databases:
        found = [
            copy for node, files in inspected.items() for copy in _find_on_node(database, node, files, inspect_files)
        ]
        copies += sorted(found, key=lambda copy: not copy.was_read)
    return copies


def _find_on_node(
    database: Database, node: str, files: NodeFiles, inspect_files: FileInspector
) -> Iterator[StandaloneCopy]:
    """Yield the copies of ``database`` among ``files``, newest first. Skip the files that have another format."""
    names = files.names or ()
    # The start script puts the time in the name, and uses the same name for damaged clustered files.
    backups = sorted((name for name in names if name.startswith(f"{database.file}.backup-")), reverse=True)
    for name in backups[:MAX_FILES_READ]:
        has_result = name in {copy.name for copy in files.copies} | {problem.name for problem in files.problems}
        readings = files if has_result else inspect_files(f"{node}/{name}")
        problems = [problem for problem in readings.problems if problem.name == name] if readings is not None else []
        if any(map(is_standalone, problems)):
            yield StandaloneCopy(database, node, name, was_read=True)
        elif readings is None or any(problem.state is not FileState.DAMAGED for problem in problems):
            yield StandaloneCopy(database, node, name, was_read=False)
    if database.standalone in names:
        yield StandaloneCopy(database, node, database.standalone, was_read=False)


def describe_standalone_copies(copies: Sequence[StandaloneCopy]) -> str:
    """Return a clause that names ``copies``, and warns that they may be old."""
    names = (f"{copy.name} on {copy.node}" + ("" if copy.was_read else " (format not checked)") for copy in copies)
    noun = "a standalone copy" if len(copies) == 1 else "standalone copies"
    return f"found {noun}, which may be old: {clean(join_names(names))}"


def format_download(view: ClusterView, copy: StandaloneCopy) -> str:
    """Return a command that copies the file to the operator's machine."""
    pod = view.central_pod(copy.node)
    if pod is not None and pod.ready:
        command = command_lines.in_pod(view, pod.name, f"cat {word(f'/etc/ovn/{copy.name}')}")
    else:
        directory = word(view.directory) if view.knows(Fact.DIRECTORY) else command_lines.placeholder("DIRECTORY")
        command = f"ssh {word(copy.node)} sudo cat {directory}/{word(copy.name)}"
    return command_lines.with_private_files(f"{command} >{copy.local_path}")


def advise_restore(view: ClusterView, copy: StandaloneCopy) -> str:
    """Return the steps that restore ``copy`` into the running database."""
    return (
        f"if {copy.database} lacks rows, download the copy and plan its restore. The plan verifies the file, and shows "
        f"its age and the rows that would change: (1) {format_download(view, copy)}; "
        f"(2) ovnswap plan restore {copy.local_path}"
    )

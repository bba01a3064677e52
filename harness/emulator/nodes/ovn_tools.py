"""Emulate the OVN and OVS tools in Kube-OVN's pods on top of the simulated servers."""

import json
import posixpath
import re
from collections.abc import Callable, Container
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Any

from fake_kube.cluster import Cluster
from fake_kube.objects import uid
from fake_kube.ovn_remote import read_ovn_remote
from fake_raft import Disk, Network, Process, StartRefused
from fake_raft.status import CommandReply
from harness.cluster import DATABASES, Database, northd, raft_status
from harness.cluster.addresses import host_of
from harness.cluster.backups.row_difference import TRANSACTION_COMMENT
from harness.cluster.backups.scripts import SMALL_COPY_TIMEOUT
from harness.cluster.client_port_probes import TIMED_OUT
from harness.cluster.nb_ports import SELECT_ROUTER_PORTS, SELECT_SWITCHES, SELECT_USED_SWITCHES
from harness.emulator.nodes.database_files import (
    build_backup,
    create_file,
    find_invalid_record,
    find_restore_error,
    find_tail_error,
    load_to_end_record,
    read_content,
    show_log,
)
from harness.executors.sim.executor import SimulatedExecutor
from harness.executors.sim.machine import SimulatedMachine
from harness.executors.sim.restored_rows import apply_restores, describe_replacement, describe_restore
from harness.runner.write_probe import PROBE_KEY
from harness.shell.errors import Unknown
from harness.shell.filesystem import ControlSocket, NoFile, as_bytes, as_disk, parse_standalone, to_standalone
from harness.shell.interpreter import ProgramCall, ShellProgram, Sleep
from harness.shell.options import parse_options

RESPONSE_POLL_INTERVAL = 0.1
"""The polling interval while waiting for a response, in simulated seconds."""
_MAX_WAIT = 10_000.0
"""The limit of a wait without a timeout, in simulated seconds. It exceeds the time limit of every script."""

EXTERNAL_IDS = "external_ids "
"""The prefix of the simulated rows that hold the external_ids column of NB_Global or SB_Global."""

CLUSTER_STATE_RESET_ARGUMENTS = ["-t", "ovn-controller", "sb-cluster-state-reset"]
"""The ovn-appctl arguments that reset ovn-controller after a recovery.

The lab runs no ovn-controller and ignores them.
"""

TIMEOUT_EXIT_CODE = 142
"""The exit code of a tool whose timeout (``-T``) expired: 128 + SIGALRM."""

_LOG_OPTIONS = "v|verbose=? log-file=? no-syslog"
_CLIENT_OPTIONS = f"{_LOG_OPTIONS} leader-only p|private-key= c|certificate= C|ca-cert="
"""Options that make no difference, because the lab's tools write no logs and do not simulate TLS."""


_PROBE_CHANGE = re.compile(
    rf"set {re.escape(northd.PROBE_INTERVAL_OPTION)}=([0-9]{{1,9}})|remove NB_Global \. options northd_probe_interval"
)


def _parse_ctl_arguments(call: ProgramCall, known: str, *, ignored: str) -> tuple[dict[str, str], list[str]]:
    """Return the options and the only command of ``ovn-nbctl``, ``ovn-sbctl`` or ``ovs-vsctl``.

    These tools separate commands with ``--``, and each command can have its own options.
    """
    options: dict[str, str] = {}
    commands = []
    for is_separator, words in groupby(call.words, key=lambda word: word == "--"):
        if is_separator:
            continue
        try:
            own_options, command = parse_options(call.name, [*words], known, ignored=f"t|timeout= no-wait {ignored}")
        except Unknown as unknown:
            # Start with the whole command, because its verb shows whether the skipped call would have changed anything.
            raise Unknown(f"{call.name} {' '.join(call.words)} ({unknown})") from None
        options |= own_options
        if command:
            commands.append(command)
    if len(commands) != 1:
        raise Unknown(f"{call.name} {' '.join(call.words)}: the lab supports exactly one command in each call")
    return options, commands[0]


def _find_local_database(remote: str) -> Database | None:
    """Return the database whose local server listens on ``remote``, or None for any other address."""
    name = posixpath.basename(remote) if remote.startswith("unix:") else ""
    return next((db for db in DATABASES if name == f"ovn{db}_db.sock"), None)


def _find_probe_column(database: Database, operation: dict[str, Any]) -> str:
    """Return the map column of NB_Global or SB_Global that ``operation`` uses, or "" if the lab cannot simulate it."""
    if operation["table"] != f"{database.value.upper()}_Global" or operation["op"] not in ("select", "mutate", "wait"):
        return ""
    columns = (EXTERNAL_IDS.strip(), "options")
    for column, _, (_, entries) in operation.get("mutations", ()):
        keys = {entry[0] if isinstance(entry, list) else entry for entry in entries}
        # Any other option changes the behavior of ovn-northd.
        if column not in columns or (column == "options" and keys != {PROBE_KEY}):
            return ""
    return next((column for column in columns if f'"{column}"' in json.dumps(operation)), "")


def _is_restore(transaction: str) -> bool:
    """Check whether ``transaction`` is the one with which ovnswap restores the rows of a backup."""
    return {"op": "comment", "comment": TRANSACTION_COMMENT} in json.loads(transaction)


def _is_switch_query(args: list[str]) -> bool:
    """Check whether these ovsdb-client arguments list switches or router ports, which a simulated nb does not have."""
    with suppress(ValueError, IndexError):
        queries = SELECT_SWITCHES, SELECT_USED_SWITCHES, SELECT_ROUTER_PORTS
        return args[0] == "transact" and json.loads(args[2]) in ([Database.NB.schema, query] for query in queries)
    return False


class OvnTools:
    """The OVN and OVS tools on one node. ``sleep`` waits for a number of simulated seconds."""

    def __init__(
        self,
        cluster: SimulatedExecutor,
        machine: SimulatedMachine,
        sleep: Sleep,
        without: set[str],
        inconsistent: Container[str] = (),
    ) -> None:
        self._cluster = cluster
        self._machine = machine
        self._inconsistent = inconsistent
        """The IDs of the servers whose storage status reports inconsistent data."""
        self._sleep = sleep
        self._deleted_chassis = without
        """The names of deleted chassis."""

    def programs(self) -> dict[str, ShellProgram]:
        return {
            **dict.fromkeys(("ovn-appctl", "ovs-appctl"), self._run_appctl),
            **dict.fromkeys(("ovn-nbctl", "ovn-sbctl"), self._run_nbctl_or_sbctl),
            "ovs-vsctl": partial(vsctl, self._cluster.kube, self._machine.name),
            "ovsdb-client": self._run_ovsdb_client,
            "ovsdb-server": self._run_ovsdb_server,
            "ovsdb-tool": self._run_ovsdb_tool,
        }

    def _format_ovs_release(self) -> str:
        """Return the OVS release that the servers run, with its patch number."""
        release = self._cluster.versions.ovs
        return f"{release}.0" if release.count(".") == 1 else release

    async def _run_ovsdb_server(self, call: ProgramCall) -> int:
        if call.words in (["--version"], ["-V"]):
            return call.write_lines([f"ovsdb-server (Open vSwitch) {self._format_ovs_release()}"])
        options, paths = parse_options(
            call.name, call.words, "detach pidfile=? unixctl=", ignored=f"no-chdir {_LOG_OPTIONS}"
        )
        if not {"detach", "pidfile", "unixctl"} <= options.keys() or len(paths) != 1:
            raise Unknown(
                "ovsdb-server: the lab supports only --version, or --detach with --pidfile=, --unixctl= and a file"
            )
        disk = self._load_disk(call, paths[0])
        if len(disk.configuration()) != 1:
            raise Unknown(
                f"ovsdb-server {paths[0]}: the lab can start a server manually only for a single-member cluster"
            )
        world = self._machine.world
        # Use an isolated network. The server has no peers, and it must not affect the cluster if it is left running.
        network = Network(world.clock, world.tape)
        server = Process(world.clock, network, world.tape, world.profile, disk, disk.header.address, name=paths[0])
        try:
            server.start()
        except StartRefused as refused:
            return call.fail(str(refused))
        pid = call.shell.files.absolute(options["pidfile"])
        call.shell.files.write(pid, b"4711\n")
        call.shell.files.write(options["unixctl"], ControlSocket(server, pid))
        return 0

    async def _run_ovsdb_client(self, call: ProgramCall) -> int:
        """Run ``backup`` or ``restore`` on a local socket, ``list-dbs ADDRESS``, or ovnswap's own ``transact``."""
        options, args = parse_options(
            call.name, call.words, "timeout|t=", ignored=f"no-leader-only force {_CLIENT_OPTIONS}"
        )
        if args[:1] == ["wait"] and args[3:] == ["removed"]:
            return await self._wait_until_removed(call, args[1], args[2], float(options.get("timeout") or _MAX_WAIT))
        if args[:1] == ["list-dbs"] and len(args) == 2:
            return await self._list_databases(call, args[1], float(options.get("timeout") or _MAX_WAIT))
        if _is_switch_query(args) and self._machine.server(Database.NB) is not None:
            return call.write_lines(['[{"rows":[]}]'])
        verb, remote, *operands = [*args, "", ""][: max(len(args), 2)]
        database, timeout = _find_local_database(remote), float(options.get("timeout") or 10)
        if database is not None and verb == "backup" and operands in ([], [database.schema]):
            return await self._print_backup(call, database, remote, timeout)
        if database is not None and verb == "restore" and operands in ([], [database.schema]):
            return await self._restore(call, database, remote, timeout)
        row, column, operation = "", "", dict[str, Any]()
        with suppress(ValueError, LookupError, TypeError):
            schema, *operations = json.loads(operands[0])
            if database is not None and verb == "transact" and schema == database.schema:
                if _is_restore(operands[0]):
                    row = describe_restore(operands[0])
                else:
                    (operation,) = operations
                    column = _find_probe_column(database, operation)
        if database is None or not (row or column):
            raise Unknown(
                f"ovsdb-client {' '.join(call.words)}: the lab supports only backup, restore and transactions on the "
                "external_ids of NB_Global or SB_Global, through the local server's socket"
            )
        server = self._machine.server(database)
        if server is None:
            return call.fail(f'failed to connect to "{remote}" (No such file or directory)')
        if row:
            return await self._commit(call, server, row, timeout) or call.write_lines(["[{}]"])
        return await self._run_probe_operation(call, server, operation, column=column, timeout=timeout)

    async def _run_probe_operation(
        self, call: ProgramCall, server: Process, operation: dict[str, Any], *, column: str, timeout: float
    ) -> int:
        """Read or write a map column. The simulated databases have no tables, so a write appends a row for it."""
        if operation["op"] == "wait":
            return await self._wait_for_entry(call, server, operation, timeout)
        if operation["op"] == "select":
            rows = apply_restores(server.rows() or ())
            values = [row.partition(" ")[2] for row in rows if row.startswith(f"{column} ")]
            selected = {"rows": [{column: ["map", json.loads((values or ["[]"])[-1])]}]}
            return call.write_lines([json.dumps([selected])])
        inserted = [pair for _, verb, (_, pairs) in operation["mutations"] if verb == "insert" for pair in pairs]
        if inserted and (code := await self._commit(call, server, f"{column} {json.dumps(inserted)}", timeout)):
            return code
        return call.write_lines([json.dumps([{"count": 1}])])

    async def _restore(self, call: ProgramCall, database: Database, remote: str, timeout: float) -> int:
        """Replace all rows with those of the backup on standard input."""
        content = await call.streams.read()
        server = self._machine.server(database)
        if server is None:
            return call.fail(f'failed to connect to "{remote}" (No such file or directory)')
        if content and not call.is_input_seekable:
            return call.fail("I/O error: /dev/stdin: seek failed (Illegal seek)")
        if error := find_restore_error(content, database):
            return call.fail(error)
        backup = parse_standalone(content)
        assert backup is not None, "the file has just been validated"
        return await self._commit(call, server, describe_replacement(backup.header.data, self._cluster.now()), timeout)

    async def _commit(self, call: ProgramCall, server: Process, row: str, timeout: float) -> int:
        """Append ``row``, wait until it is committed, and return the exit code."""
        results: list[bool | None] = []
        server.execute(row, done := results.append)
        while not results and timeout > 0:
            await self._sleep(RESPONSE_POLL_INTERVAL)
            timeout -= RESPONSE_POLL_INTERVAL
        if not results:
            server.disconnect_client(done)
            return TIMEOUT_EXIT_CODE
        return 0 if results[0] else call.fail("the server has exited")

    async def _list_databases(self, call: ProgramCall, remote: str, timeout: float) -> int:
        """Connect to a member's client port. The lab does not simulate TLS, so ``ssl:`` is the same as ``tcp:``."""
        database = next((db for db in DATABASES if remote.endswith(f":{db.client_port}")), None)
        if database is None or not remote.startswith(("tcp:", "ssl:")):
            raise Unknown(f"ovsdb-client list-dbs {remote}: the lab supports only the client ports of nb and sb")
        error = self._cluster.connect_as_client(database, self._machine.name, host_of(remote))
        if error == TIMED_OUT:
            await self._sleep(timeout)
            return TIMEOUT_EXIT_CODE
        if error:
            return call.fail(f'failed to connect to "{remote}" ({error})')
        return call.write_lines([database.schema, "_Server"])

    async def _wait_for_entry(
        self, call: ProgramCall, server: Process, operation: dict[str, Any], timeout: float
    ) -> int:
        """Run a ``wait`` operation that ends when a map column includes an entry."""
        match operation:
            case {"where": [[column, "includes", ["map", pairs]]], "until": "!=", "rows": []}:
                row = f"{column} {json.dumps(pairs)}"
            case _:
                raise Unknown("ovsdb-client transact: the lab can wait only until a map column includes an entry")
        while row not in (server.rows() or ()):
            if timeout <= 0:
                return TIMEOUT_EXIT_CODE
            await self._sleep(RESPONSE_POLL_INTERVAL)
            timeout -= RESPONSE_POLL_INTERVAL
        return call.write_lines(["[{}]"])

    async def _wait_until_removed(self, call: ProgramCall, remote: str, schema: str, timeout: float) -> int:
        """Wait until the local server has left the cluster, at which point it stops serving the database."""
        database = next((db for db in DATABASES if schema == db.schema), None)
        if database is None or not remote.startswith("unix:"):
            raise Unknown(f"ovsdb-client wait {remote} {schema}: the lab supports only the local nb and sb sockets")
        server = self._machine.server(database)
        if server is None:
            return call.fail(f'failed to connect to "{remote}" (No such file or directory)')
        while not server.disk.left:
            if timeout <= 0:
                return TIMEOUT_EXIT_CODE
            await self._sleep(1.0)
            timeout -= 1.0
        return 0

    async def _print_backup(self, call: ProgramCall, database: Database, remote: str, timeout: float) -> int:
        """Print the rows that the server has committed, as a standalone database."""
        server = self._machine.server(database)
        if server is not None and server.paused:
            await self._sleep(timeout)
            return TIMEOUT_EXIT_CODE
        if server is None or (rows := server.rows()) is None:
            return call.fail(f'failed to connect to "{remote}" (No such file or directory)')
        if (size_model := self._machine.world.size_model) is not None:
            # A simulated file is always small, so our script picks the short timeout even for a large database. It
            # cannot fall back to the file, which has no Raft log in the format of ovsdb-server.
            timeout = 120.0 if timeout == SMALL_COPY_TIMEOUT else timeout
            seconds = size_model.dump(server, database)
            await self._sleep(min(seconds, timeout))
            if seconds > timeout:
                return TIMEOUT_EXIT_CODE
        call.streams.out(build_backup(database, apply_restores(rows)))
        return 0

    # -- ovn-appctl -----------------------------------------------------------------------------------------------

    async def _run_appctl(self, call: ProgramCall) -> int:
        words = sorted(call.words, key=lambda word: not word.startswith("--timeout="))
        options, args = parse_options(
            call.name, words, "target|t= timeout|T=", ignored=_LOG_OPTIONS, stop_at_operand=True
        )
        # The last value of a repeated option takes precedence.
        target, timeout = options.get("target", "").split("\n")[-1], float(options.get("timeout", "0").split("\n")[-1])
        other = self._handle_other_target(call, target, args)
        if other is not None:
            return other
        database = next((db for db in DATABASES if posixpath.basename(target) == posixpath.basename(db.control)), None)
        server = self._machine.server(database) if database is not None else None
        if database is None or server is None or not call.shell.files.is_file(database.control):
            return call.fail(f'cannot connect to "{target or "ovs-vswitchd"}" (No such file or directory)')
        waited = 0.0
        while server.paused:
            await self._sleep(1.0)
            if not server.alive:  # The kernel closes the socket of a frozen process that is killed.
                return call.fail(f"{target}: transaction error (Connection reset by peer)")
            waited += 1.0
            if timeout and waited >= timeout:
                return TIMEOUT_EXIT_CODE
        code, text = self._run_control_command(database, server, args)
        if code:
            call.streams.err(f"{text.rstrip()}\n".encode() if text else b"")
            return call.fail(f"{target}: server returned an error", code)
        call.write(f"{text.rstrip()}\n" if text else "")
        return 0

    def _handle_other_target(self, call: ProgramCall, target: str, args: list[str]) -> int | None:
        """Handle an appctl command for a target other than the nb or sb server, and return its exit code.

        Such targets are ovn-northd, ovn-controller and manually started servers. Return None for any other target.
        """
        if posixpath.basename(target).startswith("ovn-northd"):
            if len(args) != 1 or args[0] not in (*northd.STATUS_COMMANDS, *northd.REQUEUE):
                raise Unknown(f"ovn-appctl -t ovn-northd {' '.join(args)}: not supported by the lab")
            reply = self._cluster.control_northd(self._machine.name, *args)
            return call.write_lines(reply.text.splitlines()) if reply.ok else call.fail(reply.text)
        if call.words == CLUSTER_STATE_RESET_ARGUMENTS:
            self._cluster.reset_agents()
            return 0
        if not target and args == ["version"]:
            return call.write_lines([f"ovs-vswitchd (Open vSwitch) {self._format_ovs_release()}"])
        files = call.shell.files
        control = files.read(target) if files.is_file(target) else None
        if re.match(r"(ovs-|ovn-|ovsdb-|$)", posixpath.basename(target)):
            raise Unknown(f"{call.name} {' '.join(args)}: the lab does not run {target or 'ovs-vswitchd'}")
        if not isinstance(control, ControlSocket):
            return None
        if args != ["exit"]:
            raise Unknown(f"{call.name} {' '.join(args)}: the lab supports only exit for a manually started server")
        control.server.exit()
        files.remove(control.pid_file)
        files.remove(target)
        return 0

    def _run_control_command(self, database: Database, server: Process, args: list[str]) -> tuple[int, str]:
        """Run a control command on a responsive server, and return the exit code and output."""
        verb, rest = (args or [""])[0], args[1:]
        if verb in ("ovsdb-server/list-dbs", "version", "list-commands"):
            commands = "\n".join(sorted(_CONTROL_COMMAND_ARGUMENT_COUNTS))
            return 0, {"version": "ovsdb-server (Open vSwitch) 3", "list-commands": commands}.get(verb, database.schema)
        if args == ["exit"]:
            server.exit()
            return 0, ""
        if verb.startswith("vlog/") or verb in _NO_OP_COMMANDS:
            return 0, ""
        if args == ["ovsdb-server/reconnect"] and database is Database.SB:
            sent = self._cluster.reconnect_sb_clients(self._machine.name)
            return sent.code, sent.text
        if verb == "exit" or _REAL_SERVER_ONLY.fullmatch(verb):
            raise Unknown(f"ovn-appctl {' '.join(args)}: not supported by the lab")
        if verb not in _CONTROL_COMMAND_ARGUMENT_COUNTS:
            return 2, f'"{verb}" is not a valid command (use "list-commands" to see a list of valid commands)'
        minimum, maximum = _CONTROL_COMMAND_ARGUMENT_COUNTS[verb]
        if len(rest) < minimum:
            return 2, f'"{verb}" command requires at least {minimum} arguments'
        if len(rest) > maximum:
            return 2, f'"{verb}" command takes at most {maximum} arguments'
        if rest and rest[0] != database.schema and verb != "cluster/failure-test":
            return 2, "unknown cluster" if verb.startswith("cluster/") else "no database by that name"
        ids = {"cluster/cid": server.disk.cid or "", "cluster/sid": server.disk.sid}
        if verb == "ovsdb-server/get-db-storage-status" and server.disk.sid in self._inconsistent:
            return 0, "status: ovsdb error: inconsistent data"
        if verb in ids or verb == "ovsdb-server/get-db-storage-status":
            return 0, ids.get(verb, "status: ok")
        if verb == "cluster/status":
            report = self._cluster.query_server(database, self._machine.name)
            return (2, report.error) if report.status is None else (0, raft_status.render(report.status))
        if verb == "cluster/failure-test" and rest != ["transfer-leadership"]:
            raise Unknown(f"cluster/failure-test {' '.join(rest)}: not supported by the lab")
        changes: dict[str, Callable[[], CommandReply]] = {
            "cluster/change-election-timer": lambda: server.change_election_timer(
                int(rest[1]) if rest[1].isdecimal() else 0
            ),
            "cluster/failure-test": server.transfer_leadership,
            "cluster/kick": lambda: server.kick(rest[1]),
            "cluster/leave": server.leave,
            "ovsdb-server/compact": lambda: self._machine.compact(database),
        }
        reply = changes[verb]()
        return reply.code, reply.text

    # -- ovn-nbctl and ovn-sbctl ------------------------------------------------------------------------------------

    async def _run_nbctl_or_sbctl(self, call: ProgramCall) -> int:
        database = Database.NB if call.name == "ovn-nbctl" else Database.SB
        options, args = _parse_ctl_arguments(
            call, "db= no-leader-only bare columns= if-exists", ignored=f"wait= no-shuffle-remotes {_CLIENT_OPTIONS}"
        )
        where = options.get("db") or f"unix:/var/run/ovn/ovn{database}_db.sock"
        machines, runtime = [self._machine], self._cluster.machines
        if not where.startswith("unix:"):
            remotes = (
                runtime.find_by_address(re.sub(r"^\w+:|:\d+$", "", remote).strip("[]")) for remote in where.split(",")
            )
            machines = [
                machine for machine in remotes if machine is not None and runtime.is_reachable(self._machine, machine)
            ]
        servers = filter(None, (machine.server(database) for machine in machines))
        if not any(not server.paused and (server.is_leader or "no-leader-only" in options) for server in servers):
            return call.fail(f"{where}: database connection failed ()")
        if args[:1] in (["get-connection"], ["get-ssl"]):
            call.write(f'read-write role="" ptcp:{database.client_port}:[::]\n' if args[0][4] == "c" else "")
        elif database is Database.NB and args == ["get", *northd.PROBE_INTERVAL_OPTION.split()]:
            if not (reply := self._cluster.read_northd_probe(self._machine.name)).ok:
                return call.fail(reply.text)
            call.write(f"{reply.text}\n")
        elif database is Database.NB and (change := _PROBE_CHANGE.fullmatch(" ".join(args))):
            return self._cluster.set_northd_probe(self._machine.name, int(change[1]) if change[1] else None).code
        elif args == ["show"] and database is Database.NB:
            call.write("".join(f"switch {uid('switch', name)} ({name})\n" for name in ("join", "ovn-default")))
            call.write(f"router {uid('router')} (ovn-cluster)\n")
        elif args == ["show"]:
            for name, host, address in self._known_chassis():
                call.write(f'Chassis "{name}"\n    hostname: {host}\n')
                call.write(f'    Encap geneve\n        ip: "{address}"\n        options: {{csum="true"}}\n')
        elif database is Database.SB and args[:1] == ["find"] and {"bare", "columns"} & {*options}:
            query = [word.replace('"', "") for word in args[1:]]
            template = "{}\n" if "bare" in options else 'name                : "{}"\n'
            call.write(
                "".join(
                    template.format(name)
                    for name, *fields in self._known_chassis()
                    if query == _chassis_query(query, *fields)
                )
            )
        elif database is Database.SB and args[:1] == ["chassis-del"] and len(args) == 2:
            if args[1] not in [name for name, *_ in self._known_chassis()] and "if-exists" not in options:
                return call.fail(f'no row "{args[1]}" in table Chassis')
            self._deleted_chassis.add(args[1])
        else:
            raise Unknown(
                f"{call.name} {' '.join(args)}: not supported by the lab (try show, get-connection or chassis-del)"
            )
        return 0

    def _known_chassis(self) -> list[tuple[str, str, str]]:
        """Return the name, hostname and address of each chassis."""
        chassis = [(uid("chassis", node.name), node.name, node.address) for node in self._cluster.kube.nodes.values()]
        return [entry for entry in chassis if entry[0] not in self._deleted_chassis]

    # -- ovsdb-tool -------------------------------------------------------------------------------------------------

    async def _run_ovsdb_tool(self, call: ProgramCall) -> int:
        if call.words == ["--help"]:
            commands = ("[--election-timer=ms] create-cluster", "cluster-to-standalone", "check-cluster")
            return call.write_lines(["The lab supports these commands:", *commands, *_READ_ONLY_TOOL_COMMANDS])
        options, args = parse_options(call.name, call.words, "election-timer=", ignored=_LOG_OPTIONS)
        verb, rest = (args or [""])[0], args[1:]
        try:
            if verb == "cluster-to-standalone" and len(rest) == 2:
                create_file(call, rest[0], to_standalone(self._load_disk(call, rest[1])))
                return 0
            if verb == "create-cluster" and len(rest) == 3:
                return self._create_database(call, rest, options.get("election-timer"))
            if verb == "query" and rest[1:] == ["[]"]:
                return load_to_end_record(call, rest[0])
            if verb == "check-cluster" and rest:
                return self._check_cluster(call, rest)
            if verb in _READ_ONLY_TOOL_COMMANDS and len(rest) == 1:
                return self._inspect_database_file(call, verb, rest[0])
        except NoFile as problem:
            return call.fail(str(problem), cause=problem)
        raise Unknown(f"ovsdb-tool {' '.join(args)}: not supported by the lab")

    def _check_cluster(self, call: ProgramCall, paths: list[str]) -> int:
        """Check the order of each file's records. Unlike ovsdb-tool, do not compare the logs with each other."""
        disks = []
        for path in paths:
            disk = as_disk(read_content(call, path))
            if disk is None:
                return call.fail(f"ovsdb error: {path}: unexpected file format")
            if error := find_invalid_record(disk, self._machine.world.profile):
                return call.fail(f"{path}: {error}")
            if error := find_tail_error(disk, path):
                return call.fail(error)
            disks.append(disk)
        if all(disk.empty for disk in disks):
            return call.fail("all logs are empty")
        one_cluster = len({disk.cid for disk in disks}) == 1
        return 0 if one_cluster else call.fail("the files belong to different clusters", 2)

    def _create_database(self, call: ProgramCall, operands: list[str], timer_option: str | None) -> int:
        path, contents, address = operands
        content = read_content(call, contents)
        if as_disk(content) is not None:
            return call.fail(f"ovsdb error: {contents}: cannot apply this operation to clustered database file")
        source = parse_standalone(content)
        if source is None:
            raise Unknown("ovsdb-tool create-cluster: the lab supports only a standalone database as the source")
        if not re.fullmatch(r"(tcp|ssl):.+:\d+", address):
            return call.fail(f'ovsdb error: {address}: expected "tcp" or "ssl" address')
        if timer_option is not None and not (timer_option.isdecimal() and 100 <= int(timer_option) <= 600_000):
            return call.fail("ovsdb error: election timer must be between 100 and 600000, in msec.")
        timer = int(timer_option) if timer_option else None
        name, data = source.header.name, source.header.data
        sid, cid = self._machine.new_id(f"{path} server"), self._machine.new_id(f"{path} cluster")
        now = self._machine.world.clock.now
        create_file(
            call, path, Disk.create_cluster(name, address, sid, cid, election_timer_ms=timer, data=data, birth_us=now)
        )
        return 0

    def _load_disk(self, call: ProgramCall, path: str) -> Disk:
        content = read_content(call, path)
        disk = as_disk(content)
        if disk is None and parse_standalone(content) is None:
            raise NoFile(f"ovsdb error: {path}: unexpected file format")
        if disk is None:
            raise NoFile(f"{path}: not a clustered database")
        return disk

    def _inspect_database_file(self, call: ProgramCall, verb: str, path: str) -> int:
        if verb.startswith("db-is-"):
            return 2 * ((as_disk(read_content(call, path)) is not None) is not (verb == "db-is-clustered"))
        disk = self._load_disk(call, path)
        if verb == "db-cid" and disk.cid is None:
            return call.fail(f"{path}: cluster ID not yet known", 2)
        if verb == "show-log":
            call.write(show_log(as_bytes(disk)))
            error = find_tail_error(disk, path)
            return call.fail(error) if error else 0
        values = {
            "db-name": disk.header.name,
            "db-sid": disk.sid,
            "db-cid": disk.cid,
            "db-local-address": disk.header.address,
        }
        return call.write_lines([values[verb]])


_READ_ONLY_TOOL_COMMANDS = (
    "db-name",
    "db-sid",
    "db-cid",
    "db-local-address",
    "db-is-clustered",
    "db-is-standalone",
    "show-log",
)
_CONTROL_COMMAND_ARGUMENT_COUNTS = {
    "cluster/change-election-timer": (2, 2),
    "cluster/cid": (1, 1),
    "cluster/failure-test": (1, 1),
    "cluster/kick": (2, 2),
    "cluster/leave": (1, 1),
    "cluster/sid": (1, 1),
    "cluster/status": (1, 1),
    "ovsdb-server/compact": (0, 1),
    "ovsdb-server/get-db-storage-status": (1, 1),
}
"""The supported commands of ovsdb-server(1), with their minimum and maximum number of arguments."""

_NO_OP_COMMANDS = ("cluster/set-backlog-threshold", "ovsdb-server/memory-trim-on-compaction")
_REAL_SERVER_ONLY = re.compile(
    r"(coverage|memory)/.*|ovsdb-server/(add|remove)-(db|remote)|ovsdb-server/(dis)?connect-active-ovsdb-server"
    r"|ovsdb-server/([gs]et-(active|sync)-.*|disable-monitor-cond|list-remotes|perf-counters-.*|reconnect|sync-status"
    r"|tlog-.*)"
)
"""Commands that only real servers support (``ovs-appctl list-commands``, OVS 3.1.0)."""


async def vsctl(kube: Cluster, node: str, call: ProgramCall) -> int:
    """Emulate ``ovs-vsctl`` so that users can check and set ovn-controller's sb addresses. No lab runs a vSwitch."""
    _, args = _parse_ctl_arguments(call, "", ignored=f"if-exists {_LOG_OPTIONS}")
    # During a surge, both pods of a node use the same database, and the newer one has set ovn-remote last.
    pods = [pod for pod in kube.pods.values() if (pod.app, pod.node) == ("ovs", node) and pod.running]
    pod = max(pods, key=lambda pod: pod.serial, default=None)
    command = " ".join(args).replace("external-ids", "external_ids").replace("open_vswitch", "Open_vSwitch")
    remote = read_ovn_remote(pod) if pod is not None else ""
    if command == "get Open_vSwitch . external_ids:ovn-remote":
        return call.write_lines([f'"{remote}"'])
    if pod is not None and (change := re.fullmatch(r"set Open_vSwitch \. external_ids:ovn-remote=(\S+)", command)):
        pod.ovn_remote = change[1].strip('"')
        return 0
    if args == ["show"]:
        return call.write_lines([uid("ovs", node), "    Bridge br-int", "        fail_mode: secure"])
    raise Unknown(f"ovs-vsctl {' '.join(args)}: not supported by the lab")


def _chassis_query(args: list[str], host: str, address: str) -> list[str]:
    """Return the ``ovn-sbctl find`` arguments that would select the chassis of ``host`` in the table ``args[0]``."""
    return [args[0], f"ip={address}" if args[:1] == ["Encap"] else f"hostname={host}"] if args else []

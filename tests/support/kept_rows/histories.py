"""Write to three real servers while leaders change, disks fill up, files are compacted and the schema changes."""

import itertools
import json
import random
import signal
from contextlib import ExitStack, closing, contextmanager, suppress

from tests.support.kept_rows.servers import DATABASE, call, create_cluster, send, wait_until

WRITES = ("add_port", "delete_port", "add_set", "delete_set", "add_address", "delete_address", "set_key", "count")
EVENTS = ("partition", "partition", "partition", "freeze", "elect", "restart", "fill_disk", "compact", "convert_schema")

MISLEADING_TEXT = '"index":1,"data":[{},{}] "commit_index":999 "prev_index":7 \u00e9'
"""A value that looks like Raft metadata to a careless parser."""


def named(name):
    return [["name", "==", name]]


def mutate(table, name, *mutation):
    return {"op": "mutate", "table": table, "where": named(name) if name else [], "mutations": [mutation]}


class History:
    """A cluster with a client that retries each write until a leader acknowledges it."""

    def __init__(self, servers, picks):
        self.servers = servers
        self._picks = itertools.cycle(picks)
        self.numbers = itertools.count(1)

    def pick(self, options):
        """Return the next target. The options depend on the elections, so a history stores only fractions."""
        return options[int(next(self._picks) * len(options))]

    def find_leader(self, *excluded):
        candidates = [server for server in self.servers if server not in excluded]
        return wait_until(lambda: next((s for s in candidates if s.is_leader() and s.is_connected()), None), "a leader")

    def pick_follower(self):
        leader = self.find_leader()
        return self.pick([server for server in self.servers if server is not leader])

    def commit(self, operations, *excluded):
        """Retry until a leader commits the write. A constraint violation means that an earlier attempt succeeded."""

        def attempt():
            results = self.find_leader(*excluded).transact(*operations)
            errors = {result["error"] for result in results if result and "error" in result}
            return errors <= {"constraint violation"}

        wait_until(attempt, f"the commit of {operations}")

    def settle(self):
        """Wait until every member has applied every committed write."""
        self.commit(self.build("count"))
        wait_until(lambda: all(server.is_connected() for server in self.servers), "all members")
        wait_until(lambda: self.servers[0].rows() == self.servers[1].rows() == self.servers[2].rows(), "equal rows")

    # -- writes -------------------------------------------------------------------------------------------------

    def populate(self):
        mirror = {"name": "mirror", "index": 1, "filter": "to-lport", "type": "gre", "sink": MISLEADING_TEXT}
        rows = {
            "NB_Global": {"options": ["map", [["mac_prefix", "0a:00:01"]]]},
            "Mirror": mirror,
            "Logical_Switch": {"name": "subnet"},
            "Port_Group": {"name": "group"},
            "Address_Set": {"name": "addresses"},
        }
        self.commit([{"op": "insert", "table": table, "row": row} for table, row in rows.items()])
        for kind in ("add_port", "add_set", "add_address") * 3:
            self.commit(self.build(kind))

    def build(self, kind):
        """Return the operations of a write of this kind, based on the committed rows."""
        name = f"{kind}-{next(self.numbers)}"
        if kind.startswith("delete"):
            operation = self.build_deletion(kind)
            return [operation, {"op": "comment", "comment": name}] if operation else self.build("count")
        port = ["named-uuid", "port"]
        operations = {
            "add_port": [
                {"op": "insert", "table": "Logical_Switch_Port", "uuid-name": "port", "row": {"name": name}},
                mutate("Logical_Switch", "subnet", "ports", "insert", port),
                mutate("Port_Group", "group", "ports", "insert", port),
            ],
            "add_set": [{"op": "insert", "table": "Address_Set", "row": {"name": name, "addresses": MISLEADING_TEXT}}],
            "add_address": [mutate("Address_Set", "addresses", "addresses", "insert", name)],
            "set_key": [mutate("Logical_Switch", "subnet", "external_ids", "insert", ["map", [[name, "value"]]])],
            "count": [mutate("NB_Global", "", "nb_cfg", "+=", 1), mutate("Mirror", "mirror", "index", "+=", 1)],
        }[kind]
        return [*operations, {"op": "comment", "comment": name}]

    def build_deletion(self, kind):
        rows = wait_until(lambda: self.find_leader().rows(), "the rows")
        sets = {row["name"]: row["addresses"] for row in rows["Address_Set"].values()}
        addresses = sets.pop("addresses")
        if kind == "delete_set" and sets:
            return {"op": "delete", "table": "Address_Set", "where": named(self.pick(sorted(sets)))}
        if kind == "delete_address" and isinstance(addresses, list) and addresses[1]:
            return mutate("Address_Set", "addresses", "addresses", "delete", self.pick(addresses[1]))
        ports = {row["name"]: uuid for uuid, row in rows["Logical_Switch_Port"].items()}
        if kind == "delete_port" and ports:
            port = ["uuid", ports[self.pick(sorted(ports))]]
            return mutate("Logical_Switch", "subnet", "ports", "delete", port)
        return None

    # -- events -------------------------------------------------------------------------------------------------

    def make_leader(self, member):
        """Isolate each other leader until ``member`` wins an election, and return it."""
        while (leader := self.find_leader()) is not member:
            leader.control("cluster/failure-test", "stop-raft-rpc")
            self.find_leader(leader)
            leader.control("cluster/failure-test", "clear")
            self.settle()
        return member

    def partition(self, kind, *, retry=True, leader=None):
        """Isolate the leader, or ``leader``, with a write in its log. Then retry the write on the next leader."""
        operations = self.build(kind)
        entry = json.dumps(operations[-1]["comment"]).encode()
        while True:  # Repeat this if the leader stepped down before the write reached it.
            old = self.make_leader(leader) if leader else self.find_leader()
            old.control("cluster/failure-test", "stop-raft-rpc")
            with closing(send(old.socket, "transact", DATABASE, *operations)):
                wait_until(lambda old=old: entry in old.file.read_bytes() or not old.is_leader(), "the log entry")
            if entry in old.file.read_bytes():
                break
            old.control("cluster/failure-test", "clear")
        self.commit(operations if retry else self.build("count"), old)
        old.control("cluster/failure-test", "clear")
        self.settle()

    def freeze(self, kind):
        """Stop the leader's process for one election, while a write waits in its socket."""
        operations, old = self.build(kind), self.find_leader()
        old.process.send_signal(signal.SIGSTOP)
        with closing(send(old.socket, "transact", DATABASE, *operations)):
            self.commit(operations, old)
            old.process.send_signal(signal.SIGCONT)
            self.settle()

    def elect(self):
        self.find_leader().control("cluster/failure-test", "transfer-leadership")

    def restart(self):
        """Kill and restart a member, unless its file has a gap and it could not start again."""
        server = self.pick(self.servers)
        if not find_gap(server.file):
            server.close()
            server.start()
            wait_until(server.is_connected, "the restarted member")

    def fill_disk(self):
        """Reject a follower's writes for a while, which leaves a gap in its file. Return that follower."""
        server = self.pick_follower()
        server.set_disk_full(is_full=True)
        for _ in range(3):
            self.commit(self.build("add_set"))
        server.set_disk_full(is_full=False)
        self.settle()
        return server

    def compact(self):
        with suppress(OSError):  # A server refuses if it has nothing to compact, or has just become the leader.
            self.pick_follower().control("ovsdb-server/compact", DATABASE)

    def convert_schema(self):
        """Add a column, as an upgrade of OVN does, and write to it."""
        column = f"added_{next(self.numbers)}"
        schema = wait_until(lambda: self.find_leader().schema(), "the schema")
        schema["tables"]["Logical_Switch"]["columns"][column] = {"type": "string"}
        schema["version"] = f"99.0.{next(self.numbers)}"
        wait_until(lambda: call(self.find_leader().socket, "convert", DATABASE, schema) is not None, "the conversion")
        self.commit([{"op": "update", "table": "Logical_Switch", "where": [], "row": {column: "value"}}])

    def run_events(self, events):
        for event in events:
            getattr(self, event["name"])(**event["arguments"])
            for kind in event["writes"]:
                self.commit(self.build(kind))
            self.settle()


def generate_events(seed):
    """Return the input of :meth:`History.run_events`: calls of its methods, each followed by some writes."""
    rng, events = random.Random(seed), []
    for _ in range(rng.randint(2, 5)):
        name, arguments = rng.choice(EVENTS), {}
        if name in ("partition", "freeze"):
            arguments["kind"] = rng.choice(WRITES)
        if name == "partition":
            arguments["retry"] = rng.random() < 0.8
        events.append({"name": name, "arguments": arguments, "writes": rng.choices(WRITES, k=rng.randint(1, 6))})
    return events


def generate_picks(seed):
    """Return the fractions with which :meth:`History.pick` selects servers and rows."""
    rng = random.Random(f"picks {seed}")
    return [rng.randrange(100) / 100 for _ in range(20)]


def find_gap(file):
    """Return the index of the first log entry that a clustered file lacks, or None if it has no gap."""
    header, *records = map(json.loads, file.read_bytes().splitlines()[1::2])
    last = header["prev_index"]
    for record in records:
        if record.get("index", 0) > last + 1 or record.get("commit_index", 0) > last:
            return last + 1
        last = record.get("index", last)
    return None


@contextmanager
def start_history(directory, picks=None):
    """Start three servers with a few rows, and yield their :class:`History`."""
    with ExitStack() as stack:
        servers = [stack.enter_context(closing(server)).start() for server in create_cluster(directory)]
        wait_until(lambda: all(server.is_connected() for server in servers), "the cluster to form")
        history = History(servers, picks or generate_picks(0))
        history.populate()
        history.settle()
        yield history

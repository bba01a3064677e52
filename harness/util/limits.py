"""The size limits of the files that ovnswap reads, and of the output that it keeps.

docs/reference/limits.md lists them. With a limit, a wrong path or an endless program cannot exhaust the memory.
"""

from typing import NamedTuple

from harness.errors import BadInput

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30


def format_size(size: int) -> str:
    """Format a number of bytes in the largest unit that divides it."""
    for name, unit in (("GiB", GIB), ("MiB", MIB), ("KiB", KIB)):
        if size % unit == 0:
            return f"{size // unit} {name}"
    return f"{size:,} bytes"


class SizeLimit(NamedTuple):
    """The maximum ``size`` in bytes of one ``kind`` of input, and the ``advice`` for an input that exceeds it."""

    kind: str
    size: int
    advice: str

    def check(self, name: object, size: int) -> None:
        """Raise :class:`BadInput` if the input ``name`` of ``size`` bytes exceeds the limit."""
        if size > self.size:
            seen = f"{name} is larger than {format_size(self.size)}"
            raise BadInput(seen, why=f"the limit for {self.kind}", todo=self.advice)


CLUSTER_FILE = SizeLimit(
    "a cluster file or pasted output", 256 * MIB, "use ovnswap collect, or limit the kubectl output to one namespace"
)
"""About the JSON of 30,000 pods."""
PLAN = SizeLimit("a saved plan", 256 * MIB, "pass the file that ovnswap plan wrote")
RECEIPT = SizeLimit("a rehearsal receipt", 256 * MIB, "pass the receipt.json that ovnswap rehearse wrote")
JOURNAL = SizeLimit("a journal", 256 * MIB, "pass the journal.jsonl of a run that ovnswap history lists")
RECORDED_RUNS = SizeLimit("a file of recorded runs", 64 * MIB, "pass the report directory of a gate or rehearsal")
CORPUS_ENTRY = SizeLimit("a corpus entry", 16 * MIB, "move other JSON files out of the corpus directory")
RUNBOOK = SizeLimit("a runbook or interpreted script", MIB, "move the procedure to a file of its own")
"""The Kube-OVN runbook has about 10,000 bytes."""
PROGRAM = SizeLimit("a program", 256 * MIB, "pass the executable itself, instead of an archive or image")
PYTHON_MODULE = SizeLimit("a Python module", 16 * MIB, "move its data to a separate file")
SETTINGS = SizeLimit("a settings file", MIB, "pass a file like the ovnswap.toml that ovnswap init creates")
APPROVALS = SizeLimit("an approvals file", MIB, "delete the approvals of merged pull requests")
MANIFEST = SizeLimit("a manifest", 64 * MIB, "pass only the manifests that install the controller")
MACHINE_EVENTS = SizeLimit("a file of machine events", 16 * MIB, "pass a YAML file that lists only the events")
KUBECONFIG = SizeLimit("a kubeconfig or a file that it names", 32 * MIB, "use --kubeconfig FILE with only your context")
SIMULATED_DATABASE = SizeLimit("a database file in the simulator", GIB, "use a backup, which has no Raft log")

PROGRAM_OUTPUT_BYTES = 16 * MIB
"""The number of bytes that are kept from the end of a sandboxed program's output."""

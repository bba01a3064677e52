"""The write probe of ``apply`` without its threads, which cannot run in virtual time."""

from harness.cluster import DATABASES
from harness.cluster.client_history import Write
from harness.operations import apply
from harness.runner import evaluation
from harness.runner.write_probe import WriteProbe


class SynchronousProbe(WriteProbe):
    """Sends the probe's own transactions, but only while the run waits for its final write."""

    is_writing = False

    def start(self, *, skips_idle_writes=False):
        self._started = self.now()

    def history(self):
        for database in DATABASES if self.is_writing else ():
            writes, started = self._writes[database], self.now()
            row = str(len(writes) + 1)
            has_arrived = any(self._attempt(database, pod, row) is not None for pod in self._pods(database).values())
            writes.append(Write(database, row, started, self.now() if has_arrived else None))
        return super().history()


def use_synchronous_probe(operators, monkeypatch):
    """Make ``apply`` send its probe's transactions to the simulated servers of ``operators``."""
    await_write = evaluation.await_write

    def write_while_waiting(executor, client, **options):
        client.is_writing = True
        await_write(executor, client, **options)
        client.is_writing = False

    operators.emulates_probe = False
    monkeypatch.setattr(apply, "WriteProbe", SynchronousProbe)
    monkeypatch.setattr(evaluation, "await_write", write_while_waiting)

"""A case in which overlapping membership changes lose acknowledged writes (see fake_raft/README.md)."""

from __future__ import annotations

from tests.support.conformance import language as do
from tests.support.conformance.catalogue.case import Case, Step, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps

OVERLAP: tuple[Step, ...] = (
    *formation_steps(4, 2000),
    do.Write(1, "base"),
    expect(do.Until("serves", (1, 2, 3, 4), "base"), "yes"),
    expect(do.FailureTest(3, "delay-election"), "test engaged"),
    expect(do.FailureTest(4, "delay-election"), "test engaged"),
    # Server 4 must vote for server 2 but receive no entries from it.
    do.CutAt(2, 4, "append_request"),
    do.Partition(((1,), (2, 3, 4))),
    do.Join(5, (1,)),
    expect(do.Until("stalled", (1,)), "yes"),
    expect(do.Look(1, ("members",)), "members s1 s2 s3 s4 s5 (adding: committing)"),
    expect(do.Until("leads", (2,)), "yes"),
    expect(do.Kick(2, 1), "started removal"),
    expect(do.Until("committed", (2,)), "yes"),
    expect(do.Look(2, ("members",)), "members s2 s3 s4"),
    expect(do.Write(2, "ACKED_BY_S2"), "acknowledged"),
    do.Partition(((2, 3), (1, 4, 5))),
    do.Heal((1, 4, 5)),
    do.Call("old", "leader", (1, 5), seconds=60),
    expect(do.Write("old", "ACKED_BY_OLD"), "acknowledged"),
    expect(do.Look("old", ("role",)), "role leader"),
    expect(do.Look(2, ("role",)), "role leader"),
    expect(do.Write(2, "ACKED_BY_S2_AGAIN"), "acknowledged"),
)

CASES = (
    Case(
        "O1",
        "O1, point 28",
        (
            *OVERLAP,
            expect(do.CheckCluster((1, 2, 3, 4, 5)), "inconsistent"),
            expect(do.FailureTest(3, "clear"), "test dismissed"),
            expect(do.FailureTest(4, "clear"), "test dismissed"),
            do.Heal(),
            # One side loses its writes. Its servers either abort or keep serving rows that the others lack.
            expect(do.Until("dead", (2,), seconds=10), "yes", "no"),
            ignore_reply(do.Wait()),
            # A server refuses to open a file that was truncated below its commit index.
            expect(
                do.Start(2),
                "running",
                "refused: attempts to truncate log from 12 to 8 entries, but commit index is already 11",
            ),
            expect(do.CheckCluster((1, 2, 3, 4, 5)), "inconsistent"),
        ),
        max_runs=500,
    ),
)

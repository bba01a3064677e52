"""A case in which overlapping membership changes lose acknowledged writes (see fake_raft/README.md)."""

from tests.support.conformance import language
from tests.support.conformance.catalogue.case import Case, Step, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps

OVERLAP: tuple[Step, ...] = (
    *formation_steps(4, 2000),
    language.Write(1, "base"),
    expect(language.Until("serves", (1, 2, 3, 4), "base"), "yes"),
    expect(language.FailureTest(3, "delay-election"), "test engaged"),
    expect(language.FailureTest(4, "delay-election"), "test engaged"),
    # Server 4 must vote for server 2 but receive no entries from it.
    language.CutAt(2, 4, "append_request"),
    language.Partition(((1,), (2, 3, 4))),
    language.Join(5, (1,)),
    expect(language.Until("stalled", (1,)), "yes"),
    expect(language.Look(1, ("members",)), "members s1 s2 s3 s4 s5 (adding: committing)"),
    expect(language.Until("leads", (2,)), "yes"),
    expect(language.Kick(2, 1), "started removal"),
    expect(language.Until("committed", (2,)), "yes"),
    expect(language.Look(2, ("members",)), "members s2 s3 s4"),
    expect(language.Write(2, "ACKED_BY_S2"), "acknowledged"),
    language.Partition(((2, 3), (1, 4, 5))),
    language.Heal((1, 4, 5)),
    language.Call("old", "leader", (1, 5), seconds=60),
    expect(language.Write("old", "ACKED_BY_OLD"), "acknowledged"),
    expect(language.Look("old", ("role",)), "role leader"),
    expect(language.Look(2, ("role",)), "role leader"),
    expect(language.Write(2, "ACKED_BY_S2_AGAIN"), "acknowledged"),
)

CASES = (
    Case(
        "O1",
        "O1, point 28",
        (
            *OVERLAP,
            expect(language.CheckCluster((1, 2, 3, 4, 5)), "inconsistent"),
            expect(language.FailureTest(3, "clear"), "test dismissed"),
            expect(language.FailureTest(4, "clear"), "test dismissed"),
            language.Heal(),
            # One side loses its writes. Its servers either abort or keep serving rows that the others lack.
            expect(language.Until("dead", (2,), seconds=10), "yes", "no"),
            ignore_reply(language.Wait()),
            # A server refuses to open a file that was truncated below its commit index.
            expect(
                language.Start(2),
                "running",
                "refused: attempts to truncate log from 12 to 8 entries, but commit index is already 11",
            ),
            expect(language.CheckCluster((1, 2, 3, 4, 5)), "inconsistent"),
        ),
        max_runs=500,
    ),
)

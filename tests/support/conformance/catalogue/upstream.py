"""Conformance cases based on OVS's own cluster tests, as far as external operations can reproduce them.

Each case's source gives line numbers in OVS's tests/ovsdb-cluster.at.
"""

from tests.support.conformance import language
from tests.support.conformance.catalogue.case import LASTING, Case, Step, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps

ALL = (1, 2, 3)
ENGAGED = "test engaged"


def concurrent_join_steps(size: int) -> tuple[Step, ...]:
    """Return steps that join all servers concurrently and write through each of them."""
    all_servers = tuple(range(1, size + 1))
    rows = " ".join(f"x{n}" for n in all_servers)
    return (
        *formation_steps(1),
        *(language.Join(n, (1,)) for n in all_servers[1:]),
        expect(language.Until("formed", all_servers, seconds=40), "yes"),
        *(expect(language.Write(n, f"x{n}"), "acknowledged") for n in all_servers),
        *(expect(language.Until("serves", all_servers, f"x{n}"), "yes") for n in all_servers),
        *(expect(language.Read(n), rows) for n in all_servers),
        *(language.Stop(n) for n in reversed(all_servers)),
        expect(language.CheckCluster(all_servers), "consistent"),
    )


def restart_steps(size: int, victim: int) -> tuple[Step, ...]:
    """Return steps that restart one server, with writes before, during and after. Server 1 is the first leader."""
    all_servers = tuple(range(1, size + 1))
    others = tuple(n for n in all_servers if n != victim)
    rows = [f"before{n}" for n in all_servers] + [f"while{n}" for n in others] + [f"after{n}" for n in all_servers]
    return (
        *formation_steps(size),
        *(expect(language.Write(n, f"before{n}"), "acknowledged") for n in all_servers),
        language.Stop(victim),
        *(expect(language.Write(n, f"while{n}", 20), "acknowledged") for n in others),
        language.Start(victim),
        expect(language.Until("formed", all_servers, seconds=60), "yes"),
        *(expect(language.Write(n, f"after{n}", 20), "acknowledged") for n in all_servers),
        *(expect(language.Until("serves", all_servers, row), "yes") for row in rows),
        *(expect(language.Read(n), " ".join(sorted(rows))) for n in all_servers),
        expect(language.CheckCluster(all_servers), "consistent"),
    )


def replacement_steps(size: int, victim: int) -> tuple[Step, ...]:
    """Return steps in which a server leaves during writes and rejoins at the same address with an empty disk."""
    all_servers = tuple(range(1, size + 1))
    others = tuple(n for n in all_servers if n != victim)
    return (
        *formation_steps(size),
        expect(language.Write(victim, "x"), "acknowledged"),
        expect(language.Until("serves", all_servers, "x"), "yes"),
        expect(language.Leave(victim), ""),
        expect(language.Write(others[0], "y", 20), "acknowledged"),
        expect(language.Until("gone", (victim,)), "yes"),
        language.Stop(victim),
        expect(language.Until("formed", others), "yes"),
        expect(language.Write(others[-1], "z", 20), "acknowledged"),
        language.Wipe(victim),
        language.Join(victim, others),
        expect(language.Until("formed", all_servers, seconds=40), "yes"),
        *(expect(language.Until("serves", all_servers, row), "yes") for row in "xyz"),
        expect(language.Read(victim), "x y z"),
        expect(language.CheckCluster(all_servers), "consistent"),
    )


CASES = (
    *(Case(f"execution-{size}", "upstream 35-95", concurrent_join_steps(size)) for size in (1, 3, 5)),
    Case(
        "follower-disconnects",
        "upstream 203",
        (
            *formation_steps(3),
            language.Stop(2),
            language.Stop(1),
            expect(language.Until("disconnected", (3,)), "yes"),
            expect(language.Until("member", (3,), seconds=5), "no"),
            expect(language.Look(3, ("connected", "role")), "connected False; role candidate"),
        ),
    ),
    Case(
        "leader-disconnects",
        "upstream 208, point 13",
        (
            *formation_steps(3),
            language.Stop(2),
            language.Stop(3),
            expect(language.Until("disconnected", (1,)), "yes"),
            expect(language.Until("member", (1,), seconds=5), "no"),
            expect(language.Look(1, ("connected", "role")), "connected False; role candidate"),
        ),
    ),
    Case(
        "leader-does-not-flap",
        "upstream 213",
        (
            *formation_steps(5),
            language.Stop(3),
            language.Stop(4),
            language.Stop(5),
            expect(language.Until("disconnected", (1,)), "yes"),
            expect(language.Until("member", (1,), seconds=8), "no"),
            expect(language.Look(1, ("connected",)), "connected False"),
        ),
    ),
    Case(
        "initially-disconnected",
        "upstream 218, point 11",
        (
            *formation_steps(3),
            *(language.Stop(n) for n in ALL),
            language.Start(1),
            expect(language.Look(1, ("status", "connected")), "status cluster member; connected False"),
            expect(language.Until("campaigns", (1,)), "yes"),
            expect(language.Look(1, ("status",)), "status disconnected from the cluster (election timeout)"),
            expect(language.Look(1, ("connected",)), "connected False"),
        ),
    ),
    Case(
        "timer-change",
        "upstream 255",
        (
            *formation_steps(3),
            expect(language.ChangeTimer(2, 2000), "error: election timer must be changed through leader."),
            expect(
                language.ChangeTimer(1, 4000), "error: election timer increase should not exceed the current value x 2."
            ),
            expect(language.ChangeTimer(1, 2000), "change of election timer initiated."),
            expect(language.Until("timer", ALL, 2000), "yes"),
            expect(language.ChangeTimer(1, 4000), "change of election timer initiated."),
            expect(language.Until("timer", ALL, 4000), "yes"),
            expect(language.ChangeTimer(1, 500), "change of election timer initiated."),
            expect(language.Until("timer", ALL, 500), "yes"),
            *(language.Kill(n) for n in ALL),
            *(language.Start(n) for n in ALL),
            expect(language.Until("follows", ALL), "yes"),
            expect(language.Until("timer", ALL, 500), "yes"),
            *(ignore_reply(language.Compact(n)) for n in ALL),
            expect(language.Until("follows", ALL), "yes"),
            *(language.Kill(n) for n in ALL),
            *(language.Start(n) for n in ALL),
            expect(language.Until("follows", ALL), "yes"),
            expect(language.Until("timer", ALL, 500), "yes"),
            language.Join(4, ALL),
            expect(language.Until("formed", (1, 2, 3, 4), seconds=40), "yes"),
            expect(language.Until("timer", (4,), 500), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "install-snapshot",
        "upstream 346, point 24",
        (
            *formation_steps(3),
            language.Stop(2),
            *(expect(language.Write(1, row), "acknowledged") for row in "abc"),
            expect(language.Until("committed", (1, 3)), "yes"),
            ignore_reply(language.Compact(1)),
            expect(language.Look(1, ("role", "log")), "role leader; log [8, 8]"),
            language.Start(2),
            expect(language.Until("formed", ALL, seconds=40), "yes"),
            expect(language.Write(2, "d"), "acknowledged"),
            expect(language.Until("serves", ALL, "d"), "yes"),
            expect(language.Read(2), "a b c d"),
            expect(language.CheckCluster(ALL), "consistent"),
        ),
    ),
    Case(
        "joiners-crash",
        "upstream 424",
        (
            *formation_steps(1),
            language.CutAt(1, 2, "install_snapshot_request"),
            language.CutAt(1, 3, "install_snapshot_request"),
            language.Join(2, (1,)),
            language.Join(3, (1,)),
            expect(language.Until("adding", (1,)), "yes"),
            expect(language.Look(2, ("status", "log")), "status joining cluster; log [1, 1]"),
            language.Kill(2),
            language.Kill(3),
            language.Heal(),
            expect(language.Start(2), ""),
            expect(language.Start(3), ""),
            expect(language.Until("formed", ALL, seconds=40), "yes"),
        ),
    ),
    Case(
        "leaving-with-some-down",
        "upstream 584, point 18",
        (
            *formation_steps(5),
            expect(language.Write(1, "1"), "acknowledged"),
            expect(language.Until("serves", (1, 2, 3, 4, 5), "1"), "yes"),
            language.Stop(1),
            language.Stop(2),
            expect(language.Until("term", (3, 4, 5), 2), "yes"),
            expect(language.Until("follows", (3, 4, 5), seconds=40), "yes"),
            expect(language.Until("committed", (3, 4, 5)), "yes"),
            expect(language.Write(3, "2"), "acknowledged"),
            expect(language.Leave(3), ""),
            expect(language.Until("gone", (3,), seconds=4), p31=("yes", "no"), p35=("yes", "no"), newest="no"),
            expect(language.Write(4, "3", 3), "no answer"),
            language.Start(2),
            expect(language.Until("gone", (3,), seconds=60), "yes"),
            expect(language.Until("follows", (2, 4, 5), seconds=60), "yes"),
            expect(language.Until("size", (2, 4, 5), 4), "yes"),
            expect(language.Write(2, "4", 20), "acknowledged"),
            expect(language.Until("serves", (2, 4, 5), "4"), "yes"),
            expect(language.Leave(2), ""),
            expect(language.Until("gone", (2,), seconds=60), "yes"),
            expect(language.Until("follows", (4, 5), seconds=60), "yes"),
            language.Start(1),
            expect(language.Until("formed", (1, 4, 5), seconds=60), "yes"),
            expect(language.Write(1, "5", 20), "acknowledged"),
            expect(language.Until("serves", (1, 4, 5), "5"), "yes"),
            expect(language.Leave(4), ""),
            expect(language.Until("gone", (4,), seconds=60), "yes"),
            expect(language.Leave(5), ""),
            expect(language.Until("gone", (5,), seconds=60), "yes"),
            expect(language.Until("formed", (1,), seconds=60), "yes"),
            expect(language.Write(1, "7", 20), "acknowledged"),
        ),
        end=LASTING,
    ),
    Case(
        "commit-survives-transfer",
        "upstream 913",
        (
            *formation_steps(3),
            language.OneWay(2, 1),
            language.OneWay(3, 1),
            expect(language.Write(1, "x", 0.5), "no answer"),
            expect(language.FailureTest(1, "transfer-leadership"), ENGAGED),
            expect(language.Until("serves", (2, 3), "x"), "yes"),
            language.Heal(),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
            expect(language.Read(1), "x"),
            expect(language.CheckCluster(ALL), "consistent"),
        ),
        end=LASTING,
    ),
    *(
        Case(
            f"leader-crashes-before-sending-{successor}",
            "upstream 825-860",
            (
                *formation_steps(3),
                language.FailureTest(5 - successor, "delay-election"),
                language.CutAt(1, 2, "append_request"),
                language.CutAt(1, 3, "append_request"),
                ignore_reply(language.Write(1, "x", 0.3)),
                language.Kill(1),
                expect(language.Until("leads", (successor,)), "yes"),
                language.Heal(),
                expect(language.Until("committed", (successor,)), "yes"),
                expect(language.Write(successor, "y"), "acknowledged"),
                expect(language.Until("serves", (2, 3), "y"), "yes"),
                expect(language.Read(2), "y"),
                expect(language.Start(1), ""),
                expect(language.Until("formed", ALL, seconds=40), "yes"),
                expect(language.Read(1), "y"),
                expect(language.CheckCluster(ALL), "consistent"),
            ),
        )
        for successor in (2, 3)
    ),
    *(
        Case(
            f"leader-crashes-after-committing-{successor}",
            "upstream 845-850",
            (
                *formation_steps(3),
                language.FailureTest(5 - successor, "delay-election"),
                expect(language.Write(2, "x"), "acknowledged"),
                language.Kill(1),
                expect(language.Until("leads", (successor,)), "yes"),
                expect(language.Until("serves", (2, 3), "x"), "yes"),
                expect(language.Read(successor), "x"),
                expect(language.Start(1), ""),
                expect(language.Until("formed", ALL, seconds=40), "yes"),
                expect(language.Read(1), "x"),
                expect(language.CheckCluster(ALL), "consistent"),
            ),
        )
        for successor in (2, 3)
    ),
    Case(
        "follower-crashes",
        "upstream 879-908",
        (
            *formation_steps(3),
            language.CutAt(1, 3, "append_request"),
            expect(language.Write(2, "x"), "acknowledged"),
            language.Kill(3),
            expect(language.Read(1), "x"),
            expect(language.Write(1, "y"), "acknowledged"),
            language.Heal(),
            expect(language.Start(3), ""),
            expect(language.Until("formed", ALL, seconds=40), "yes"),
            expect(language.Read(3), "x y"),
        ),
    ),
    Case(
        "competing-candidates",
        "upstream 919",
        (
            *formation_steps(3),
            language.CutAt(2, 1, "vote_request"),
            language.CutAt(2, 3, "vote_request"),
            language.FailureTest(3, "delay-election"),
            language.Kill(1),
            language.Start(1),
            language.FailureTest(1, "delay-election"),
            expect(language.Until("no leader", (2,)), "yes"),
            language.Heal(),
            expect(language.FailureTest(1, "clear"), "test dismissed"),
            expect(language.FailureTest(3, "clear"), "test dismissed"),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "old-term-and-outdated-log",
        "upstream 1026, point 12",
        (
            *formation_steps(3),
            language.Stop(3),
            expect(language.Write(1, "x"), "acknowledged"),
            expect(language.Write(1, "y"), "acknowledged"),
            expect(language.Until("serves", (1, 2), "y"), "yes"),
            language.Stop(1),
            expect(language.Until("disconnected", (2,)), "yes"),
            language.Stop(2),
            *(language.Start(n) for n in ALL),
            *(expect(language.FailureTest(n, "delay-election"), ENGAGED) for n in (1, 2)),
            language.Call("lead", "leader", ALL),
            expect(language.Read("lead"), "x y"),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
            expect(language.Read(3), "x y"),
            expect(language.CheckCluster(ALL), "consistent"),
        ),
        end=LASTING,
    ),
    *(
        Case(f"restart-{n}-of-{size}", "upstream 1276-1304", restart_steps(size, n), end=LASTING)
        for size in (3, 5)
        for n in range(1, size + 1)
    ),
    *(
        Case(f"replace-{n}-of-{size}", "upstream 1309-1337", replacement_steps(size, n), end=LASTING)
        for size in (3, 5)
        for n in range(1, size + 1)
    ),
)

"""Conformance cases based on OVS's own cluster tests, as far as external operations can reproduce them.

Each case's source gives line numbers in OVS's tests/ovsdb-cluster.at.
"""

from __future__ import annotations

from tests.support.conformance import language as do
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
        *(do.Join(n, (1,)) for n in all_servers[1:]),
        expect(do.Until("formed", all_servers, seconds=40), "yes"),
        *(expect(do.Write(n, f"x{n}"), "acknowledged") for n in all_servers),
        *(expect(do.Until("serves", all_servers, f"x{n}"), "yes") for n in all_servers),
        *(expect(do.Read(n), rows) for n in all_servers),
        *(do.Stop(n) for n in reversed(all_servers)),
        expect(do.CheckCluster(all_servers), "consistent"),
    )


def restart_steps(size: int, victim: int) -> tuple[Step, ...]:
    """Return steps that restart one server, with writes before, during and after. Server 1 is the first leader."""
    all_servers = tuple(range(1, size + 1))
    others = tuple(n for n in all_servers if n != victim)
    rows = [f"before{n}" for n in all_servers] + [f"while{n}" for n in others] + [f"after{n}" for n in all_servers]
    return (
        *formation_steps(size),
        *(expect(do.Write(n, f"before{n}"), "acknowledged") for n in all_servers),
        do.Stop(victim),
        *(expect(do.Write(n, f"while{n}", 20), "acknowledged") for n in others),
        do.Start(victim),
        expect(do.Until("formed", all_servers, seconds=60), "yes"),
        *(expect(do.Write(n, f"after{n}", 20), "acknowledged") for n in all_servers),
        *(expect(do.Until("serves", all_servers, row), "yes") for row in rows),
        *(expect(do.Read(n), " ".join(sorted(rows))) for n in all_servers),
        expect(do.CheckCluster(all_servers), "consistent"),
    )


def replacement_steps(size: int, victim: int) -> tuple[Step, ...]:
    """Return steps in which a server leaves during writes and rejoins at the same address with an empty disk."""
    all_servers = tuple(range(1, size + 1))
    others = tuple(n for n in all_servers if n != victim)
    return (
        *formation_steps(size),
        expect(do.Write(victim, "x"), "acknowledged"),
        expect(do.Until("serves", all_servers, "x"), "yes"),
        expect(do.Leave(victim), ""),
        expect(do.Write(others[0], "y", 20), "acknowledged"),
        expect(do.Until("gone", (victim,)), "yes"),
        do.Stop(victim),
        expect(do.Until("formed", others), "yes"),
        expect(do.Write(others[-1], "z", 20), "acknowledged"),
        do.Wipe(victim),
        do.Join(victim, others),
        expect(do.Until("formed", all_servers, seconds=40), "yes"),
        *(expect(do.Until("serves", all_servers, row), "yes") for row in "xyz"),
        expect(do.Read(victim), "x y z"),
        expect(do.CheckCluster(all_servers), "consistent"),
    )


CASES = (
    *(Case(f"execution-{size}", "upstream 35-95", concurrent_join_steps(size)) for size in (1, 3, 5)),
    Case(
        "follower-disconnects",
        "upstream 203",
        (
            *formation_steps(3),
            do.Stop(2),
            do.Stop(1),
            expect(do.Until("disconnected", (3,)), "yes"),
            expect(do.Until("member", (3,), seconds=5), "no"),
            expect(do.Look(3, ("connected", "role")), "connected False; role candidate"),
        ),
    ),
    Case(
        "leader-disconnects",
        "upstream 208, point 13",
        (
            *formation_steps(3),
            do.Stop(2),
            do.Stop(3),
            expect(do.Until("disconnected", (1,)), "yes"),
            expect(do.Until("member", (1,), seconds=5), "no"),
            expect(do.Look(1, ("connected", "role")), "connected False; role candidate"),
        ),
    ),
    Case(
        "leader-does-not-flap",
        "upstream 213",
        (
            *formation_steps(5),
            do.Stop(3),
            do.Stop(4),
            do.Stop(5),
            expect(do.Until("disconnected", (1,)), "yes"),
            expect(do.Until("member", (1,), seconds=8), "no"),
            expect(do.Look(1, ("connected",)), "connected False"),
        ),
    ),
    Case(
        "initially-disconnected",
        "upstream 218, point 11",
        (
            *formation_steps(3),
            *(do.Stop(n) for n in ALL),
            do.Start(1),
            expect(do.Look(1, ("status", "connected")), "status cluster member; connected False"),
            expect(do.Until("campaigns", (1,)), "yes"),
            expect(do.Look(1, ("status",)), "status disconnected from the cluster (election timeout)"),
            expect(do.Look(1, ("connected",)), "connected False"),
        ),
    ),
    Case(
        "timer-change",
        "upstream 255",
        (
            *formation_steps(3),
            expect(do.ChangeTimer(2, 2000), "error: election timer must be changed through leader."),
            expect(do.ChangeTimer(1, 4000), "error: election timer increase should not exceed the current value x 2."),
            expect(do.ChangeTimer(1, 2000), "change of election timer initiated."),
            expect(do.Until("timer", ALL, 2000), "yes"),
            expect(do.ChangeTimer(1, 4000), "change of election timer initiated."),
            expect(do.Until("timer", ALL, 4000), "yes"),
            expect(do.ChangeTimer(1, 500), "change of election timer initiated."),
            expect(do.Until("timer", ALL, 500), "yes"),
            *(do.Kill(n) for n in ALL),
            *(do.Start(n) for n in ALL),
            expect(do.Until("follows", ALL), "yes"),
            expect(do.Until("timer", ALL, 500), "yes"),
            *(ignore_reply(do.Compact(n)) for n in ALL),
            expect(do.Until("follows", ALL), "yes"),
            *(do.Kill(n) for n in ALL),
            *(do.Start(n) for n in ALL),
            expect(do.Until("follows", ALL), "yes"),
            expect(do.Until("timer", ALL, 500), "yes"),
            do.Join(4, ALL),
            expect(do.Until("formed", (1, 2, 3, 4), seconds=40), "yes"),
            expect(do.Until("timer", (4,), 500), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "install-snapshot",
        "upstream 346, point 24",
        (
            *formation_steps(3),
            do.Stop(2),
            *(expect(do.Write(1, row), "acknowledged") for row in "abc"),
            expect(do.Until("committed", (1, 3)), "yes"),
            ignore_reply(do.Compact(1)),
            expect(do.Look(1, ("role", "log")), "role leader; log [8, 8]"),
            do.Start(2),
            expect(do.Until("formed", ALL, seconds=40), "yes"),
            expect(do.Write(2, "d"), "acknowledged"),
            expect(do.Until("serves", ALL, "d"), "yes"),
            expect(do.Read(2), "a b c d"),
            expect(do.CheckCluster(ALL), "consistent"),
        ),
    ),
    Case(
        "joiners-crash",
        "upstream 424",
        (
            *formation_steps(1),
            do.CutAt(1, 2, "install_snapshot_request"),
            do.CutAt(1, 3, "install_snapshot_request"),
            do.Join(2, (1,)),
            do.Join(3, (1,)),
            expect(do.Until("adding", (1,)), "yes"),
            expect(do.Look(2, ("status", "log")), "status joining cluster; log [1, 1]"),
            do.Kill(2),
            do.Kill(3),
            do.Heal(),
            expect(do.Start(2), ""),
            expect(do.Start(3), ""),
            expect(do.Until("formed", ALL, seconds=40), "yes"),
        ),
    ),
    Case(
        "leaving-with-some-down",
        "upstream 584, point 18",
        (
            *formation_steps(5),
            expect(do.Write(1, "1"), "acknowledged"),
            expect(do.Until("serves", (1, 2, 3, 4, 5), "1"), "yes"),
            do.Stop(1),
            do.Stop(2),
            expect(do.Until("term", (3, 4, 5), 2), "yes"),
            expect(do.Until("follows", (3, 4, 5), seconds=40), "yes"),
            expect(do.Until("committed", (3, 4, 5)), "yes"),
            expect(do.Write(3, "2"), "acknowledged"),
            expect(do.Leave(3), ""),
            expect(do.Until("gone", (3,), seconds=4), p31=("yes", "no"), p35=("yes", "no"), newest="no"),
            expect(do.Write(4, "3", 3), "no answer"),
            do.Start(2),
            expect(do.Until("gone", (3,), seconds=60), "yes"),
            expect(do.Until("follows", (2, 4, 5), seconds=60), "yes"),
            expect(do.Until("size", (2, 4, 5), 4), "yes"),
            expect(do.Write(2, "4", 20), "acknowledged"),
            expect(do.Until("serves", (2, 4, 5), "4"), "yes"),
            expect(do.Leave(2), ""),
            expect(do.Until("gone", (2,), seconds=60), "yes"),
            expect(do.Until("follows", (4, 5), seconds=60), "yes"),
            do.Start(1),
            expect(do.Until("formed", (1, 4, 5), seconds=60), "yes"),
            expect(do.Write(1, "5", 20), "acknowledged"),
            expect(do.Until("serves", (1, 4, 5), "5"), "yes"),
            expect(do.Leave(4), ""),
            expect(do.Until("gone", (4,), seconds=60), "yes"),
            expect(do.Leave(5), ""),
            expect(do.Until("gone", (5,), seconds=60), "yes"),
            expect(do.Until("formed", (1,), seconds=60), "yes"),
            expect(do.Write(1, "7", 20), "acknowledged"),
        ),
        end=LASTING,
    ),
    Case(
        "commit-survives-transfer",
        "upstream 913",
        (
            *formation_steps(3),
            do.OneWay(2, 1),
            do.OneWay(3, 1),
            expect(do.Write(1, "x", 0.5), "no answer"),
            expect(do.FailureTest(1, "transfer-leadership"), ENGAGED),
            expect(do.Until("serves", (2, 3), "x"), "yes"),
            do.Heal(),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
            expect(do.Read(1), "x"),
            expect(do.CheckCluster(ALL), "consistent"),
        ),
        end=LASTING,
    ),
    *(
        Case(
            f"leader-crashes-before-sending-{successor}",
            "upstream 825-860",
            (
                *formation_steps(3),
                do.FailureTest(5 - successor, "delay-election"),
                do.CutAt(1, 2, "append_request"),
                do.CutAt(1, 3, "append_request"),
                ignore_reply(do.Write(1, "x", 0.3)),
                do.Kill(1),
                expect(do.Until("leads", (successor,)), "yes"),
                do.Heal(),
                expect(do.Until("committed", (successor,)), "yes"),
                expect(do.Write(successor, "y"), "acknowledged"),
                expect(do.Until("serves", (2, 3), "y"), "yes"),
                expect(do.Read(2), "y"),
                expect(do.Start(1), ""),
                expect(do.Until("formed", ALL, seconds=40), "yes"),
                expect(do.Read(1), "y"),
                expect(do.CheckCluster(ALL), "consistent"),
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
                do.FailureTest(5 - successor, "delay-election"),
                expect(do.Write(2, "x"), "acknowledged"),
                do.Kill(1),
                expect(do.Until("leads", (successor,)), "yes"),
                expect(do.Until("serves", (2, 3), "x"), "yes"),
                expect(do.Read(successor), "x"),
                expect(do.Start(1), ""),
                expect(do.Until("formed", ALL, seconds=40), "yes"),
                expect(do.Read(1), "x"),
                expect(do.CheckCluster(ALL), "consistent"),
            ),
        )
        for successor in (2, 3)
    ),
    Case(
        "follower-crashes",
        "upstream 879-908",
        (
            *formation_steps(3),
            do.CutAt(1, 3, "append_request"),
            expect(do.Write(2, "x"), "acknowledged"),
            do.Kill(3),
            expect(do.Read(1), "x"),
            expect(do.Write(1, "y"), "acknowledged"),
            do.Heal(),
            expect(do.Start(3), ""),
            expect(do.Until("formed", ALL, seconds=40), "yes"),
            expect(do.Read(3), "x y"),
        ),
    ),
    Case(
        "competing-candidates",
        "upstream 919",
        (
            *formation_steps(3),
            do.CutAt(2, 1, "vote_request"),
            do.CutAt(2, 3, "vote_request"),
            do.FailureTest(3, "delay-election"),
            do.Kill(1),
            do.Start(1),
            do.FailureTest(1, "delay-election"),
            expect(do.Until("no leader", (2,)), "yes"),
            do.Heal(),
            expect(do.FailureTest(1, "clear"), "test dismissed"),
            expect(do.FailureTest(3, "clear"), "test dismissed"),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "old-term-and-outdated-log",
        "upstream 1026, point 12",
        (
            *formation_steps(3),
            do.Stop(3),
            expect(do.Write(1, "x"), "acknowledged"),
            expect(do.Write(1, "y"), "acknowledged"),
            expect(do.Until("serves", (1, 2), "y"), "yes"),
            do.Stop(1),
            expect(do.Until("disconnected", (2,)), "yes"),
            do.Stop(2),
            *(do.Start(n) for n in ALL),
            *(expect(do.FailureTest(n, "delay-election"), ENGAGED) for n in (1, 2)),
            do.Call("lead", "leader", ALL),
            expect(do.Read("lead"), "x y"),
            expect(do.Until("formed", ALL, seconds=60), "yes"),
            expect(do.Read(3), "x y"),
            expect(do.CheckCluster(ALL), "consistent"),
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

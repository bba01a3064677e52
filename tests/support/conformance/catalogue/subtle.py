"""Cases for the subtle behaviors in ``labels.py`` that no other case covers (see fake_raft/README.md)."""

from __future__ import annotations

from tests.support.conformance import language
from tests.support.conformance.catalogue.case import LASTING, Case, expect
from tests.support.conformance.interpreter import formation_steps

ALL = (1, 2, 3)

CASES = (
    Case(
        "timeouts-spread-over-a-second",
        "point 8",
        (
            *formation_steps(2),
            expect(language.ChangeTimer(1, 100), "change of election timer initiated."),
            expect(language.Until("timer", (1, 2), 100), "yes"),
            language.Run(0.5),
            language.Kill(1),
            # The timeout is 100 ms plus up to 1000 ms. If the random part scaled with the timer, the reply would always
            # be "yes".
            expect(language.Until("no leader", (2,), seconds=0.5), "yes", "no"),
            expect(language.Until("no leader", (2,), seconds=3), "yes"),
        ),
    ),
    Case(
        "what-a-server-once-had-counts",
        "point 20",
        (
            *formation_steps(3),
            language.Copy(3),
            expect(language.Write(1, "once"), "acknowledged"),
            expect(language.Until("serves", ALL, "once"), "yes"),
            expect(language.Until("committed", ALL), "yes"),
            language.Run(0.5),
            expect(language.Look(1, ("indexes",)), "indexes s1:2/5 s2:6/5 s3:6/5"),
            language.CutAt(1, 3, "once"),
            language.Restore(3),
            expect(language.Start(3), ""),
            expect(language.Until("member", (3,)), "yes"),
            language.Run(0.5),
            expect(language.Look(3, ("log",)), "log [2, 5]"),
            expect(language.Look(1, ("indexes", "role")), "indexes s1:2/5 s2:6/5 s3:5/5; role leader"),
            language.Heal(),
            expect(language.Until("serves", (3,), "once"), "yes"),
            expect(language.Until("formed", ALL), "yes"),
        ),
    ),
    Case(
        "no-answer-to-who-is-behind",
        "point 12",
        (
            *formation_steps(3),
            language.Kill(3),
            expect(language.Write(1, "x"), "acknowledged"),
            expect(language.Until("serves", (2,), "x"), "yes"),
            expect(language.Until("committed", (1, 2)), "yes"),
            language.Kill(1),
            expect(language.FailureTest(2, "delay-election"), "test engaged"),
            language.Start(3),
            expect(language.Until("leads", (2,), seconds=40), "yes"),
            expect(language.Until("serves", (2, 3), "x"), "yes"),
            expect(language.Look(2, ("members",)), "members s1 s2 s3"),
        ),
        end=LASTING,
    ),
    Case(
        "two-clusters-to-join",
        "point 26",
        (
            language.Create(1),
            language.Create(2),
            expect(language.Until("formed", (1,)), "yes"),
            expect(language.Until("formed", (2,)), "yes"),
            expect(language.Write(1, "one"), "acknowledged"),
            expect(language.Write(2, "two"), "acknowledged"),
            language.Join(3, (1, 2)),
            expect(language.Until("member", (3,)), "yes"),
            language.Run(1),
            expect(language.Read(3), "one", "two"),
            expect(language.Look(3, ("configuration",)), "configuration s1 s3", "configuration s2 s3"),
        ),
    ),
    Case(
        "leaves-while-joining-is-stuck",
        "point 17",
        (
            *formation_steps(2),
            language.Kill(2),
            expect(language.Until("no leader", (1,)), "yes"),
            language.Join(3, (1,)),
            expect(language.Until("joining", (3,)), "yes"),
            expect(language.Leave(3), "error: can't leave while join in progress"),
            expect(language.Kick(3, 3), "error: unknown server"),
        ),
    ),
    Case(
        "replies-keep-a-leader",
        "point 13",
        (
            *formation_steps(3),
            # The leader receives no replies. Any reply would have counted toward its quorum check.
            language.OneWay(2, 1),
            language.OneWay(3, 1),
            expect(language.Until("no leader", (1,)), "yes"),
            language.Heal(),
            expect(language.Until("formed", ALL, seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "an-uninformed-server-votes",
        "point 5, point 7",
        (
            *formation_steps(4),
            language.Kill(4),
            expect(language.Kick(1, 4), "started removal"),
            expect(language.Until("formed", ALL), "yes"),
            language.Start(4),
            expect(language.Until("no leader", (4,)), "yes"),
            language.Partition(((1,), (2, 3, 4))),
            expect(language.Until("term", (2, 3), 2), "yes"),
            expect(language.Until("follows", (2, 3), seconds=40), "yes"),
            expect(language.Look(4, ("configuration", "leader")), "configuration s1 s2 s3 s4; leader unknown"),
            expect(language.Until("leads", (4,), seconds=3), "no"),
        ),
        end=LASTING,
    ),
    Case(
        "voters-do-not-ask-who-is-a-member",
        "point 7",
        (
            *formation_steps(3, 3000),
            expect(language.Compact(1), ""),
            language.CutAt(1, 2, "servers"),
            language.CutAt(1, 3, "servers"),
            language.Join(4, (1,)),
            # The join is confirmed while it is uncommitted, so only servers 1 and 4 know about it.
            expect(language.Until("member", (4,), seconds=3), "yes"),
            expect(language.Look(2, ("configuration",)), "configuration s1 s2 s3"),
            expect(language.FailureTest(2, "delay-election"), "test engaged"),
            expect(language.FailureTest(3, "delay-election"), "test engaged"),
            language.Kill(1),
            expect(language.Until("leads", (4,), seconds=40), "yes"),
            language.Heal(),
            expect(language.Until("follows", (2, 3, 4), seconds=40), "yes"),
            expect(language.Until("committed", (2, 3, 4)), "yes"),
            expect(language.Look(2, ("configuration",)), "configuration s1 s2 s3 s4"),
        ),
        end=LASTING,
    ),
    Case(
        "two-servers-stand-or-fall-together",
        "point 23",
        (
            *formation_steps(2),
            language.Kill(2),
            expect(language.Write(1, "x", 1), "no answer"),
            expect(language.Until("disconnected", (1,)), "yes"),
            expect(language.Read(1, 1), "no answer"),
            language.Start(2),
            expect(language.Until("formed", (1, 2), seconds=60), "yes"),
        ),
        end=LASTING,
    ),
    Case(
        "a-sleeper-loses-what-was-sent",
        "point 27; measured on 3.1, 3.5 and 4.0",
        (
            *formation_steps(3),
            language.Pause(3),
            # Let heartbeats queue up first. When the server replies to them, it finds the connection closed and stops
            # reading.
            language.Run(1.5),
            expect(language.Write(1, "lost"), "acknowledged"),
            expect(language.Until("serves", (2,), "lost"), "yes"),
            language.Kill(1),
            language.Kill(2),
            language.Run(0.2),
            language.Resume(3),
            language.Run(0.3),
            expect(language.Look(3, ("log", "leader")), "log [2, 5]; leader s1"),
        ),
    ),
    Case(
        "a-sleeper-reads-on",
        "point 27; measured on 3.1, 3.5 and 4.0",
        (
            *formation_steps(3),
            language.Pause(3),
            language.Run(1.2),
            expect(language.Write(1, "kept"), "acknowledged"),
            expect(language.Until("serves", (2,), "kept"), "yes"),
            language.Resume(3),
            expect(language.Until("serves", (3,), "kept"), "yes"),
            expect(language.Until("formed", (1, 2, 3)), "yes"),
            expect(language.Look(1, ("role", "term")), "role leader; term 1"),
        ),
    ),
)

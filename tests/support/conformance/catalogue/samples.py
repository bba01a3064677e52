"""Conformance cases that reproduce statuses captured from real servers (see fake_raft/README.md)."""

from tests.support.conformance import language
from tests.support.conformance.catalogue.case import LASTING, Case, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps

CASES = (
    Case(
        "one-server",
        "status: single leader",
        (
            *formation_steps(1),
            expect(
                language.Look(
                    1, ("status", "role", "term", "leader", "vote", "election_timer", "log", "uncommitted", "indexes")
                ),
                "status cluster member; role leader; term 1; leader self; vote self; election_timer 1000; log [2, 3]; "
                "uncommitted 0; indexes s1:2/2",
            ),
            expect(
                language.Look(1, ("connections", "disconnections", "members")),
                "connections; disconnections 0; members s1",
            ),
            expect(language.Look(1, ("connected",)), "connected True"),
        ),
    ),
    Case(
        "three-servers",
        "status: three servers, follower that joined in this term",
        (
            *formation_steps(3),
            language.Run(1),
            expect(
                language.Look(1, ("role", "term", "leader", "vote", "log", "uncommitted", "unapplied", "indexes")),
                "role leader; term 1; leader self; vote self; log [2, 5]; uncommitted 0; unapplied 0; "
                "indexes s1:2/4 s2:5/4 s3:5/4",
            ),
            expect(
                language.Look(1, ("connections", "disconnections")), "connections ->s2 ->s3 <-s2 <-s3; disconnections 0"
            ),
            expect(
                language.Look(3, ("status", "role", "term", "leader", "vote", "election_reason", "log")),
                "status cluster member; role follower; term 1; leader s1; vote unknown; election_reason None; "
                "log [2, 5]",
            ),
            expect(
                language.Look(3, ("connections", "disconnections")),
                "connections ->0000 ->s2 <-s1 <-s2; disconnections 0",
            ),
            expect(
                language.Look(2, ("connections", "disconnections")),
                "connections ->0000 ->s3 <-s1 <-s3; disconnections 0",
            ),
        ),
    ),
    Case(
        "candidate",
        "status: candidate without quorum, point 10",
        (
            *formation_steps(3),
            language.Kill(2),
            language.Kill(3),
            expect(language.Until("disconnected", (1,)), "yes"),
            expect(
                language.Look(
                    1, ("role", "leader", "vote", "log", "connections", "members", "voted", "election_reason")
                ),
                "role candidate; leader unknown; vote self; log [2, 5]; connections (->s2) (->s3); members s1 s2 s3; "
                "voted s1>s1; election_reason timeout",
            ),
            expect(language.Look(1, ("connected",)), "connected False"),
        ),
    ),
    Case(
        "a-vote-short",
        "status: candidate with 2 of 4 votes",
        (
            *formation_steps(4),
            language.Kill(1),
            language.Kill(4),
            expect(language.Until("no leader", (2, 3)), "yes"),
            language.FailureTest(3, "delay-election"),
            expect(language.Until("term", (2,), 4, seconds=10), p31="yes", p35="no", newest="no"),
            expect(language.Until("leads", (2, 3), seconds=2), "no"),
            expect(language.Look(2, ("members", "leader")), "members s1 s2 s3 s4; leader unknown"),
        ),
        end=LASTING,
    ),
    Case(
        "joining-alone",
        "status: joining, remotes down",
        (
            *formation_steps(1),
            language.Kill(1),
            language.Join(2, (1,)),
            expect(
                language.Look(
                    2, ("status", "cluster_id", "remotes", "role", "term", "leader", "vote", "log", "connections")
                ),
                "status joining cluster; cluster_id unknown; remotes @s1; role follower; term 0; leader unknown; "
                "vote unknown; log [1, 1]; connections (->0000)",
            ),
            expect(
                language.Look(2, ("election_timer", "members", "connected")),
                "election_timer 1000; members; connected False",
            ),
        ),
    ),
    Case(
        "exit-hands-over",
        "graceful exit",
        (
            *formation_steps(3),
            language.Exit(1),
            language.Call("new", "leader", (2, 3)),
            expect(language.Look("new", ("term", "election_reason")), "term 2; election_reason leadership_transfer"),
        ),
        end=LASTING,
    ),
    Case(
        "terminated",
        "SIGTERM is not a graceful exit; measured on 3.1, 3.5 and 4.0",
        (
            *formation_steps(3),
            language.Stop(1),
            language.Call("new", "leader", (2, 3)),
            expect(language.Look("new", ("election_reason",)), "election_reason timeout"),
        ),
        end=LASTING,
    ),
    Case(
        "stalled-queue",
        "status: stalled addition with a queue",
        (
            *formation_steps(3, 4000),
            language.Partition(((1,), (2, 3))),
            language.Join(4, (1,)),
            expect(language.Until("stalled", (1,)), "yes"),
            language.Join(5, (1,)),
            expect(language.Until("caught up", (1,)), "yes"),
            expect(language.Kick(1, 2), "started removal"),
            expect(
                language.Look(1, ("status", "adding", "removing", "role", "uncommitted", "members")),
                "status cluster member; adding s5 (adding: caught up); removing; role leader; uncommitted 1; "
                "members s1 s2 (removing) s3 s4 (adding: committing)",
            ),
        ),
        end=LASTING,
    ),
    Case(
        "stalled-removal",
        "status: stalled removal, point 14",
        (
            *formation_steps(3),
            language.Kill(3),
            expect(language.Kick(1, 2), "started removal"),
            expect(
                language.Look(1, ("status", "removing", "role", "members", "uncommitted")),
                "status cluster member; removing s2 (removing); role leader; members s1 s3; uncommitted 1",
            ),
            expect(language.Look(2, ("status", "members")), "status cluster member; members s1 s2 s3"),
        ),
        end=LASTING,
    ),
    Case(
        "leaving",
        "status: leaving",
        (
            *formation_steps(2),
            language.Kill(2),
            expect(language.Leave(1), ""),
            expect(
                language.Look(1, ("status", "role", "leader")), "status leaving cluster; role follower; leader unknown"
            ),
            expect(language.Look(1, ("connected",)), "connected False"),
        ),
        end=LASTING,
    ),
    Case(
        "phases-stay",
        "point 14",
        (
            *formation_steps(3, 2000),
            language.Partition(((1,), (2, 3))),
            language.Join(4, (1,)),
            expect(language.Until("stalled", (1,)), "yes"),
            expect(language.Until("no leader", (1,)), "yes"),
            expect(language.Look(1, ("members",)), "members s1 s2 s3 s4 (adding: committing)"),
        ),
        max_runs=200,
        end=LASTING,
    ),
    Case(
        "timer-rules",
        "measured",
        (
            *formation_steps(2),
            expect(language.ChangeTimer(1, 50), "error: election timer must be between 100 and 600000, in msec."),
            expect(
                language.ChangeTimer(1, 2001), "error: election timer increase should not exceed the current value x 2."
            ),
            expect(language.ChangeTimer(1, 1000), "change election timer to current value."),
            expect(language.ChangeTimer(2, 1500), "error: election timer must be changed through leader."),
            expect(language.ChangeTimer(1, 300), "change of election timer initiated."),
            expect(language.Until("timer", (1, 2), 300), "yes"),
            language.Kill(2),
            expect(language.Until("disconnected", (1,)), "yes"),
            expect(language.ChangeTimer(1, 500), "error: election timer must be changed through leader."),
        ),
        end=LASTING,
    ),
    Case(
        "timer-pending",
        "measured",
        (
            *formation_steps(2),
            language.Kill(2),
            expect(language.ChangeTimer(1, 2000), "change of election timer initiated."),
            expect(
                language.Look(1, ("election_timer", "election_timer_new")),
                "election_timer 1000; election_timer_new 2000",
            ),
            expect(language.ChangeTimer(1, 500), "error: election timer change pending."),
        ),
        end=LASTING,
    ),
    Case(
        "restarted-with-timer",
        "upstream 255",
        (
            *formation_steps(1, 3000),
            expect(language.Look(1, ("election_timer", "term", "log")), "election_timer 3000; term 2; log [2, 4]"),
            language.Join(2, (1,)),
            expect(language.Until("formed", (1, 2)), "yes"),
            expect(language.Look(2, ("election_timer",)), "election_timer 3000"),
            language.Write(1, "x"),
            expect(language.Until("serves", (2,), "x"), "yes"),
            expect(language.Until("committed", (1, 2)), "yes"),
            expect(language.Compact(2), ""),
            # In two of several hundred runs on a busy 3.1.0, there was one more entry to compact. Its origin is
            # unknown.
            ignore_reply(language.Compact(2)),
            expect(language.Compact(2), "error: ovsdb error: not storing a duplicate snapshot"),
            language.Kill(2),
            language.Start(2),
            expect(language.Look(2, ("election_timer",)), "election_timer 3000"),
        ),
    ),
)

"""Conformance cases for ``cluster/kick`` and ``cluster/leave`` (see fake_raft/README.md)."""

from tests.support.conformance.catalogue.case import LASTING, Case, expect, ignore_reply
from tests.support.conformance.interpreter import formation_steps
from tests.support.conformance.language import Join, Kick, Kill, Leave, Look, Read, Run, Start, Until, Wait, Write

STARTED, SENT = "started removal", "sent removal request to leader"
UNKNOWN, DROPPED, NOT_SENT = "error: unknown server", "error: unknown cluster", "error: failed to send removal request"
LEFT = (
    "refused: indicates server has left the cluster; it cannot be added back "
    '(use "ovsdb-tool join-cluster" to add a new server)'
)

CASES = (
    Case(
        "K1",
        "K1, point 6",
        (
            *formation_steps(3),
            expect(Kick(1, 3), STARTED),
            expect(Until("gone", (3,)), "yes"),
            expect(Kick(1, 3), UNKNOWN),
            expect(Kick(3, 1), DROPPED),
            expect(Leave(3), DROPPED),
            expect(Look(1, ("role", "term", "members")), "role leader; term 1; members s1 s2"),
            Kill(3),
            expect(Start(3), LEFT),
            Join(3, (1, 2)),
            expect(Until("formed", (1, 2, 3)), "yes"),
            expect(Kick(2, 3, by="address"), SENT),
            expect(Until("gone", (3,)), "yes"),
            expect(Until("formed", (1, 2)), "yes"),
        ),
    ),
    Case(
        "names",
        "point 16",
        (
            *formation_steps(3),
            expect(Kick(1, 3, by="ID"), UNKNOWN),
            expect(Kick(1, 3, by="garbage"), UNKNOWN),
            expect(Kick(1, 3, by="text", text=""), UNKNOWN),
            expect(Kick(1, 3, by="text", text="zzzz"), UNKNOWN),
            expect(Kick(2, 3, by="text", text="zzzz"), UNKNOWN),
            expect(Kick(2, 3, by="prefix"), SENT),
            expect(Until("gone", (3,)), "yes"),
            expect(Kick(1, 2, by="prefix"), STARTED),
            expect(Until("gone", (2,)), "yes"),
        ),
    ),
    Case(
        "K2",
        "K2, point 4, point 21",
        (
            *formation_steps(2),
            expect(Kick(2, 1), SENT),
            expect(Until("gone", (1,), seconds=3), "yes"),
            expect(Look(2, ("role",)), "role follower"),
            expect(Until("leads", (2,)), "yes"),
            expect(Until("committed", (2,)), "yes"),
            expect(Look(2, ("term", "members", "log")), "term 2; members s2; log [2, 6]"),
        ),
    ),
    Case(
        "kick-self",
        "point 4",
        (
            *formation_steps(3),
            expect(Kick(1, 1), ""),
            expect(Look(1, ("status", "role")), "status leaving cluster; role follower"),
            expect(Until("gone", (1,)), "yes"),
            expect(Until("formed", (2, 3)), "yes"),
            expect(Kick(2, 2), ""),
            expect(Until("gone", (2,)), "yes"),
            expect(Until("leads", (3,)), "yes"),
        ),
    ),
    Case(
        "leave",
        "measured",
        (
            *formation_steps(3),
            expect(Leave(2), ""),
            expect(Until("gone", (2,)), "yes"),
            expect(Leave(1), ""),
            expect(Leave(1), "error: already in progress leaving cluster"),
            expect(Until("gone", (1,)), "yes"),
            expect(Until("leads", (3,)), "yes"),
            expect(Until("committed", (3,)), "yes"),
            expect(
                Look(3, ("members", "term", "election_reason")),
                "members s3; term 2; election_reason leadership_transfer",
            ),
        ),
    ),
    Case(
        "K3",
        "K3, point 5, point 10, point 25",
        (
            *formation_steps(3),
            Write(1, "x"),
            expect(Until("serves", (1, 2, 3), "x"), "yes"),
            Kill(3),
            expect(Kick(1, 3, by="prefix"), STARTED),
            expect(Until("formed", (1, 2)), "yes"),
            Start(3),
            expect(Until("disconnected", (3,)), "yes"),
            expect(Until("term", (3,), 2, seconds=6), p31="yes", p35="yes", newest="no"),
            expect(Until("term", (3,), 4, seconds=7), p31="yes", p35="no", newest="no"),
            expect(Kick(3, 1), NOT_SENT),
            expect(Look(3, ("members", "leader")), "members s1 s2 s3; leader unknown"),
            expect(Read(3), "x"),
            expect(Look(1, ("role", "term")), "role leader; term 1"),
            expect(Leave(3), ""),
            expect(Until("gone", (3,)), "yes"),
        ),
    ),
    Case(
        "K4",
        "K4, point 2, point 3, point 14",
        (
            *formation_steps(3),
            Kill(3),
            Run(0.2),
            expect(Kick(1, 2), STARTED),
            expect(
                Look(1, ("removing", "uncommitted", "members", "role")),
                "removing s2 (removing); uncommitted 1; members s1 s3; role leader",
            ),
            expect(Kick(1, 2), UNKNOWN),
            expect(Kick(1, 3), STARTED),
            expect(Look(1, ("members",)), "members s1 s3 (removing)"),
            expect(Kick(1, 3), "error: request via unixctl to remove s3 from cluster CID failed (in progress)"),
            expect(Until("disconnected", (1, 2)), "yes"),
            expect(Look(1, ("members", "removing")), "members s1 s3 (removing); removing"),
            expect(Look(2, ("members",)), "members s1 s2 s3"),
            expect(Kick(1, 3), NOT_SENT),
            Start(3),
            expect(Until("follows", (1, 3), seconds=40), "yes"),
            ignore_reply(Wait()),
            expect(Look(1, ("configuration",)), "configuration s1 s3", "configuration s1 s2 s3"),
        ),
        end=LASTING,
    ),
    Case(
        "K5",
        "K5, point 16, point 19",
        (
            *formation_steps(1),
            expect(Kick(1, 1, by="text", text="zzzz"), ""),
            expect(Leave(1), "error: already in progress leaving cluster"),
            expect(Write(1, "x", 8), p31="no answer", p35="no answer", newest="acknowledged"),
            expect(Look(1, ("status",)), "status leaving cluster"),
            expect(Read(1), p31="", p35="", newest="x"),
            Kill(1),
            Start(1),
            expect(Until("leads", (1,)), "yes"),
            expect(Write(1, "y"), "acknowledged"),
            expect(Look(1, ("status",)), "status cluster member"),
        ),
    ),
    Case(
        "K6",
        "K6, point 9, point 23",
        (
            *formation_steps(2),
            Kill(2),
            expect(Kick(1, 2), STARTED),
            expect(Until("formed", (1,)), "yes"),
            expect(Write(1, "x"), "acknowledged"),
            expect(Until("disconnected", (1,), seconds=4), "no"),
            expect(Look(1, ("role", "term", "members")), "role leader; term 1; members s1"),
        ),
    ),
    Case(
        "K6-late",
        "K6, point 9",
        (
            *formation_steps(2),
            Kill(2),
            expect(Until("disconnected", (1,)), "yes"),
            expect(Kick(1, 2), NOT_SENT),
            expect(Leave(1), ""),
            expect(Look(1, ("status",)), "status leaving cluster"),
        ),
    ),
    Case(
        "K7",
        "K7",
        (
            *formation_steps(5),
            expect(Kick(1, 4), STARTED),
            expect(Kick(1, 5), STARTED),
            expect(Until("gone", (4, 5)), "yes"),
            expect(Until("formed", (1, 2, 3)), "yes"),
            expect(Look(1, ("log", "term")), "log [2, 9]; term 1"),
        ),
    ),
    Case(
        "K8",
        "K8, point 18",
        (
            *formation_steps(3),
            Kill(3),
            expect(Leave(2), ""),
            expect(Look(2, ("status",)), "status leaving cluster"),
            expect(Until("removing", (1,)), "yes"),
            expect(
                Look(1, ("removing", "members", "uncommitted")), "removing s2 (removing); members s1 s3; uncommitted 1"
            ),
            expect(Until("gone", (2,), seconds=4), p31="yes", p35="yes", newest="no"),
            expect(Until("disconnected", (1,)), "yes"),
            Start(3),
            expect(Until("formed", (1, 3), seconds=60), "yes"),
            expect(Until("gone", (2,), seconds=60), "yes"),
        ),
    ),
)

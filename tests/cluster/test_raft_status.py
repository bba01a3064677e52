"""Tests for parsing and rendering ``cluster/status``, using output of ovsdb-server 3.1.0 and the Kube-OVN docs."""

import random
import re
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster import MemberStatus, PeerConnection, ServerEntry
from harness.cluster.raft_status import (
    Empty,
    ErrorKind,
    Malformed,
    ServerError,
    StatusError,
    Truncated,
    classify_error,
    is_prompt,
    parse,
    render,
)
from harness.util.terminal_text import plain_lines
from tests.support.documented_runbooks import PAGES, build_page
from tests.support.paths import TRANSCRIPTS_DIR
from tests.support.status_strategies import members

GOLDEN = TRANSCRIPTS_DIR / "status"
ERRORS = sorted(GOLDEN.glob("error-*.txt"))
STATUSES = sorted(set(GOLDEN.glob("*.txt")) - set(ERRORS))


def golden(name: str) -> str:
    return (GOLDEN / f"{name}.txt").read_text(encoding="utf-8")


def parse_or_error(text: str) -> MemberStatus | StatusError:
    try:
        return parse(text)
    except StatusError as error:
        return error


# -- valid output ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", STATUSES, ids=lambda path: path.stem)
def test_render_reproduces_captured_status(path: Path) -> None:
    text = path.read_text(encoding="utf-8")
    assert render(parse(text)) == text


def test_captured_statuses_cover_all_roles() -> None:
    assert len(STATUSES) >= 25
    assert len(ERRORS) >= 7
    assert {parse(path.read_text(encoding="utf-8")).role for path in STATUSES} == {"leader", "follower", "candidate"}


def test_parse_reads_every_field_of_documented_status() -> None:
    address = "tcp:[172.18.0.{}]:6643"
    assert parse(golden("page-nb-before-kick")) == MemberStatus(
        nickname="1b9a",
        database="OVN_Northbound",
        cluster_id="32ca07fb-739b-4257-b510-12fa18e7cce8",
        server_id="1b9a5d76-e69b-410c-8085-39943d0cd38c",
        address=address.format(3),
        status="cluster member",
        role="leader",
        term=1,
        leader="self",
        vote="self",
        election_timer=5000,
        log_start=135,
        log_end=135,
        election_started_ms=2135194,
        election_reason="timeout",
        election_won_ms=2135188,
        connections=(
            PeerConnection("d64b", outgoing=False),
            PeerConnection("d64b", outgoing=True),
            PeerConnection("4984", outgoing=False),
            PeerConnection("4984", outgoing=True),
        ),
        servers=(
            ServerEntry("4984", "4984", address.format(4), next_index=135, match_index=134, last_msg_ms=1084),
            ServerEntry("1b9a", "1b9a", address.format(3), is_self=True, next_index=2, match_index=134),
            ServerEntry("d64b", "d64b", address.format(5), next_index=135, match_index=134, last_msg_ms=1084),
        ),
        storage="ok",
    )


def test_parse_reads_all_six_documented_statuses() -> None:
    names = ["nb-before-kick", "nb-after-kick", "sb-before-kick", "sb-after-kick", "nb-before-add", "sb-before-add"]
    statuses = [parse(golden(f"page-{name}")) for name in names]
    assert [(s.nickname, s.term, s.log_end, len(s.servers), s.disconnections) for s in statuses] == [
        ("1b9a", 1, 135, 3, 0),
        ("1b9a", 1, 136, 2, 2),
        ("3722", 1, 130, 3, 0),
        ("3722", 1, 131, 2, 2),
        ("1b9a", 44, 147, 2, 0),
        ("3722", 33, 142, 2, 0),
    ]


def test_parse_reads_remotes_and_optional_cluster_id_of_joining_server() -> None:
    without_cluster = parse(golden("joining-remotes-down"))
    assert (without_cluster.cluster_id, without_cluster.remotes, without_cluster.term) == (
        None,
        ("tcp:127.0.0.39:6643",),
        0,
    )
    assert without_cluster.connections == (PeerConnection("0000", outgoing=True, connected=False),)
    assert (without_cluster.servers, without_cluster.is_member) == ((), False)
    with_cluster = parse(golden("joining-without-quorum"))
    assert with_cluster.cluster_id == parse(golden("candidate-no-quorum")).cluster_id
    assert with_cluster.remotes == ("tcp:[::1]:6645", "tcp:[::1]:6646")


def test_follower_status_has_no_election_times_or_indexes() -> None:
    status = parse(golden("three-follower-joined"))
    assert (status.role, status.vote, status.election_started_ms, status.election_won_ms) == (
        "follower",
        "unknown",
        None,
        None,
    )
    assert [entry.last_msg_ms is None for entry in status.servers].count(False) == 1
    assert all(entry.next_index is None and entry.match_index is None for entry in status.servers)


def test_parse_reads_pending_changes_of_leader() -> None:
    adding = parse(golden("leader-adding-queue"))
    assert [(s.sid4, s.phase) for s in adding.adding] == [("2232", "adding: caught up")]
    assert [(s.sid4, s.phase) for s in adding.servers if s.phase] == [("9581", "adding: committing")]
    removing = parse(golden("leader-removing-two"))
    (removed,) = removing.removing
    assert removed.phase == "removing"
    assert removed.sid4 not in [s.sid4 for s in removing.servers]
    assert [s.phase for s in removing.servers if s.phase] == ["removing"]
    assert all(status.change_pending for status in (adding, removing))
    timer = parse(golden("leader-timer-changing"))
    assert (timer.election_timer, timer.election_timer_new, timer.uncommitted, timer.unapplied) == (1500, 2500, 1, 1)


def test_parse_reads_votes_and_phase_of_candidate() -> None:
    status = parse(golden("candidate-adding"))
    own = next(entry for entry in status.servers if entry.is_self)
    assert own.voted_for == status.nickname
    assert [entry.phase for entry in status.servers if entry.phase] == ["adding: committing"]
    other = parse(golden("completed-candidate-vote-for-another")).servers[1]
    assert (other.voted_for, other.last_msg_ms) == ("fe90", 384)


def test_parse_reads_tcp_ssl_and_unix_addresses() -> None:
    assert parse(golden("ipv6-leader")).address == "tcp:[::1]:6645"
    assert parse(golden("completed-follower-ssl-ipv6")).address == "ssl:[fd00:10::2]:6644"
    unix = parse(golden("unix-leader"))
    assert [(s.nickname, s.address.rpartition("/")[2]) for s in unix.servers] == [("u1", "u1.raft"), ("u2", "u2.raft")]
    assert unix.nickname != unix.server_id[:4]


def test_parse_accepts_won_election_without_start_line() -> None:
    status = parse(golden("completed-alone-won-only"))
    assert (status.election_started_ms, status.election_reason, status.election_won_ms) == (None, None, 15)
    assert parse(golden("completed-leader-after-transfer")).election_reason == "leadership_transfer"


# -- output that was altered by copying --------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("path", STATUSES, ids=lambda path: path.stem)
@pytest.mark.parametrize(
    "damage",
    [
        lambda text: text.replace("\n", "\r\n"),
        lambda text: text.replace("\n", "  \t\n"),
        lambda text: "\n".join(line.strip() for line in text.split("\n") if line.strip()),
        lambda text: text.replace("    ", "\u00a0\u00a0\t"),
        lambda text: f"# kubectl ko nb status\n{text}",
        lambda text: f"\n$ kubectl exec ovn-central-x -- ovn-appctl cluster/status OVN_Northbound\n\n{text}\n# ",
        lambda text: f"root@master-1:~# kubectl ko sb status\n{text}root@master-1:~#",
        lambda text: f"```bash\n{text}```\n",
        lambda text: f'Defaulted container "ovn-central" out of: ovn-central, init\n{text}',
        lambda text: f"2026-01-01T00:00:00Z|00001|unixctl|WARN|slow\n{text}",
        lambda text: text.rstrip(),
    ],
    ids=["crlf", "trailing", "flat", "nbsp", "prompt", "prompts", "root", "fence", "defaulted", "log", "no-newline"],
)
def test_parse_ignores_prompts_fences_and_whitespace_changes(path: Path, damage) -> None:
    text = path.read_text(encoding="utf-8")
    assert parse(damage(text)) == parse(text)


@pytest.mark.parametrize("page", PAGES)
def test_parse_reads_every_status_of_documented_page(page: str) -> None:
    text = build_page(page)
    parts = re.split(r"(?m)^(?=.*kubectl ko [ns]b status)", text)[1:]
    result = [parse(part[: part.index("status: ok") + len("status: ok\n")]) for part in parts]
    order = ["nb-before-kick", "nb-after-kick", "sb-before-kick", "sb-after-kick", "nb-before-add", "sb-before-add"]
    assert result == [parse(golden(f"page-{name}")) for name in order]


# -- lines that future OVS releases may add ----------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("path", STATUSES, ids=lambda path: path.stem)
@pytest.mark.parametrize("line", ["Snapshot size: 12 kB", "Pre-vote: self", "Bytes sent to all: 0"])
def test_parse_skips_unknown_field_between_known_fields(path: Path, line: str) -> None:
    text = path.read_text(encoding="utf-8")
    lines = text.split("\n")
    for at in range(1, lines.index("Servers:") + 1):
        assert parse("\n".join([*lines[:at], line, *lines[at:]])) == parse(text)


@pytest.mark.parametrize(
    "line",
    [
        "a new line",
        "snapshot size: 12 kB",
        "Demoting server 54fa (54fa at tcp:10.77.0.2:6643) (demoting)",
        "Role: leader",
    ],
)
def test_parse_rejects_unexpected_line_that_is_not_new_field(line: str) -> None:
    text = golden("three-leader").replace("Election timer", f"{line}\nElection timer")
    with pytest.raises(Malformed) as caught:
        parse(text)
    assert caught.value.line == line
    assert caught.value.line_number == text.split("\n").index(line, 8) + 1


def test_parse_rejects_unknown_field_in_server_list() -> None:
    for before in ("    4984", "status: ok"):
        with pytest.raises(Malformed):
            parse(golden("page-nb-before-kick").replace(before, f"Snapshot size: 12 kB\n{before}"))


def test_parse_does_not_skip_error_line_as_unknown_field() -> None:
    text = golden("three-leader").replace("Election timer", "Error from server: etcdserver timed out\nElection timer")
    with pytest.raises(ServerError) as caught:
        parse(text)
    assert (caught.value.kind, caught.value.line_number) == (ErrorKind.UNREACHABLE, 14)


def test_parse_rejects_misspelled_required_field() -> None:
    with pytest.raises(Malformed, match="line 8: expected 'Term:', found 'Tarm: 1'"):
        parse(golden("three-leader").replace("Term: 1", "Tarm: 1"))


@pytest.mark.parametrize("name", ["leader-adding-catchup", "leader-adding-queue", "leader-removing"])
def test_parse_never_drops_pending_change_from_corrupted_line(name: str) -> None:
    text = golden(name)
    original = parse(text)
    at = text.index("Adding server" if original.adding else "Removing server")
    for position in range(at, text.index("Role:") - 1):
        for letter in ":A9 ()":
            result = parse_or_error(text[:position] + letter + text[position + 1 :])
            if isinstance(result, MemberStatus):
                assert (len(result.adding), len(result.removing)) == (len(original.adding), len(original.removing))


# -- errors and invalid input ------------------------------------------------------------------------------------------

KINDS = {
    "error-unknown-cluster": ErrorKind.UNKNOWN_CLUSTER,
    "error-unknown-server": ErrorKind.UNKNOWN_SERVER,
    "error-kick-without-leader": ErrorKind.NOT_SENT,
    "error-left-twice": ErrorKind.REFUSED,
    "error-cannot-connect": ErrorKind.UNREACHABLE,
    "error-no-socket": ErrorKind.UNREACHABLE,
    "error-standalone": ErrorKind.UNKNOWN_CLUSTER,
}


@pytest.mark.parametrize("path", ERRORS, ids=lambda path: path.stem)
def test_parse_classifies_captured_server_error(path: Path) -> None:
    text = path.read_text(encoding="utf-8")
    with pytest.raises(ServerError) as caught:
        parse(text)
    assert caught.value.kind is KINDS[path.stem]
    assert caught.value.text == text.strip()
    assert caught.value.line in text.split("\n")[caught.value.line_number - 1]


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("request via unixctl to remove d64b from cluster 32ca failed (in progress)", ErrorKind.REFUSED),
        ("can't leave while join in progress\novs-appctl: x.ctl: server returned an error", ErrorKind.REFUSED),
        ("unknown clusterovs-appctl: /run/x.ctl: server returned an error", ErrorKind.UNKNOWN_CLUSTER),
        ("unknown serverovn-appctl: /run/x.ctl: server returned an error", ErrorKind.UNKNOWN_SERVER),
        ("failed to send removal requestovs-appctl: /run/x.ctl: server returned an error", ErrorKind.NOT_SENT),
        ("nb leader not exists", ErrorKind.UNREACHABLE),
        ("nb has no leader", ErrorKind.UNREACHABLE),
        ('Error from server (NotFound): pods "ovn-central-x" not found', ErrorKind.UNREACHABLE),
        (
            "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host?",
            ErrorKind.UNREACHABLE,
        ),
        ("some new trouble\novs-appctl: x.ctl: server returned an error", ErrorKind.OTHER),
    ],
)
def test_classify_error_recognizes_appctl_and_kubectl_errors(text: str, kind: ErrorKind) -> None:
    error = classify_error(text)
    assert error is not None
    assert (error.kind, error.text) == (kind, text)


@pytest.mark.parametrize("text", ["started removal\n", "sent removal request to leader\n", ""])
def test_classify_error_returns_none_for_successful_kick(text: str) -> None:
    assert classify_error(text) is None


@pytest.mark.parametrize("text", ["", "\n \r\n", "# kubectl ko nb status\n"])
def test_parse_raises_empty_error_if_input_has_no_status(text: str) -> None:
    with pytest.raises(Empty) as caught:
        parse(text)
    assert caught.value.line_number == 0


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("Term: 1", "Term: one", 8),
        ("Term: 1", "Term: 123456789012345678901", 8),
        ("Term: 1\n", "", 8),
        ("Role: leader", "Role: boss", 7),
        ("1b9a (1b9a5d76", "1b9b (1b9a5d76", 4),
        ("Log: [135, 135]", "Log: [135 135]", 15),
        ("<-4984 ->4984", "<-4984 =>4984", 18),
        (" next_index=2 match_index=134", "", 22),
        ("Servers:", "Servers: three", 20),
        ("status: ok", "status: ok\nand more", 25),
        ("Vote: self", "Vote: self\nVote: self", 11),
    ],
)
def test_parse_reports_number_of_malformed_line(old: str, new: str, line: int) -> None:
    text = golden("page-nb-before-kick").replace(old, new)
    with pytest.raises(Malformed) as caught:
        parse(text)
    assert caught.value.line_number == line
    assert caught.value.line == text.split("\n")[line - 1].strip()
    assert str(line) in str(caught.value)


def test_parse_rejects_malformed_connection() -> None:
    for item in ("(->d64b", "->d64b)", "d64b"):
        with pytest.raises(Malformed, match=re.escape(item)):
            parse(golden("page-nb-before-kick").replace("->d64b", item))


def test_parse_rejects_next_index_in_follower_status() -> None:
    with pytest.raises(Malformed, match=r"follower.*next_index"):
        parse(golden("page-nb-before-kick").replace("Role: leader", "Role: follower"))


def test_parse_raises_server_error_if_error_follows_partial_status() -> None:
    text = "".join(golden("page-nb-before-kick").splitlines(keepends=True)[:9])
    with pytest.raises(ServerError) as caught:
        parse(f"{text}ovs-appctl: /run/x.ctl: server returned an error\n")
    assert caught.value.line_number == 10


@pytest.mark.slow
@pytest.mark.parametrize("path", STATUSES, ids=lambda path: path.stem)
def test_truncated_status_is_parsed_or_error_shows_where_it_ends(path: Path) -> None:
    text = path.read_text(encoding="utf-8")
    original = parse(text)
    end = text.index("Servers:") + len("Servers:")
    for length in range(len(text)):
        prefix = text[:length]
        result = parse_or_error(prefix)
        if isinstance(result, MemberStatus):
            assert length >= end, "a status must include the Servers line"
            assert replace(result, servers=(), storage=None) == replace(original, servers=(), storage=None)
        elif prefix.strip():
            assert isinstance(result, Truncated)
            assert result.line == prefix.rstrip().split("\n")[-1].strip()
            assert result.line_number == prefix.rstrip().count("\n") + 1
        else:
            assert isinstance(result, Empty)


@given(st.sampled_from(STATUSES), st.randoms(use_true_random=False))
def test_corrupted_status_parses_or_raises_error_with_line_number(path: Path, rng: random.Random) -> None:
    lines = path.read_text(encoding="utf-8").split("\n")
    for _ in range(rng.randint(1, 4)):
        at = rng.randrange(len(lines))
        match rng.randrange(4):
            case 0 if len(lines) > 1:
                del lines[at]
            case 1:
                cut = rng.randint(0, len(lines[at]))
                lines[at] = lines[at][:cut] + lines[at][cut + rng.randint(1, 5) :]
            case 2:
                lines.insert(rng.randrange(len(lines)), lines[at])
            case _:
                cut = rng.randint(0, len(lines[at]))
                lines[at] = lines[at][:cut] + rng.choice("[]():-> \x00\x0b٣é0f") + lines[at][cut:]
    text = "\n".join(lines)
    result = parse_or_error(text)
    if isinstance(result, MemberStatus):
        assert parse(render(result)) == result
        return
    assert result.line_number <= len(lines)
    assert result.line_number == 0 or result.line in plain_lines(text)[result.line_number - 1]
    assert result.reason


@given(st.text(alphabet=st.characters(), max_size=200))
def test_parse_raises_status_error_for_arbitrary_text(text: str) -> None:
    with pytest.raises(StatusError):
        parse(text)


# -- round trips -------------------------------------------------------------------------------------------------------


@given(members())
def test_parse_reverses_render(status: MemberStatus) -> None:
    text = render(status)
    assert parse(text) == status
    assert parse("\n".join(line.strip() for line in text.split("\n") if line.strip())) == status


def test_is_prompt_matches_shell_prompts_but_no_status_line() -> None:
    for line in (
        "# kubectl ko nb status",
        "$ ",
        "kubectl ko sb status",
        "[root@m1 ~]# kubectl ko nb status",
        "```bash",
    ):
        assert is_prompt(line), line
    for path in STATUSES:
        assert not [line for line in path.read_text(encoding="utf-8").split("\n") if is_prompt(line)]

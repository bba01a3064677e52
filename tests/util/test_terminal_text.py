"""Tests for converting saved terminal output back to the text that was displayed."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.util.terminal_text import plain, plain_lines


@pytest.mark.parametrize(
    ("saved", "shown"),
    [
        ("tcp:[\x1b[01;31m\x1b[K10.0.0.5\x1b[m\x1b[K]:6643", "tcp:[10.0.0.5]:6643"),
        ("tcp:[^[[01;31m^[[K10.0.0.5^[[m^[[K]:6643", "tcp:[10.0.0.5]:6643"),
        ("tcp:[[01;31m[K10.0.0.5[m[K]:6643", "tcp:[10.0.0.5]:6643"),
        ("\x1b[?2004l\rovn-central-1 1/1", "ovn-central-1 1/1"),
        ("\x1b]0;me@host: ~\x07me@host:~$ ls", "me@host:~$ ls"),
        ("kubectl get pds\b\x1b[K\b\x1b[Kods", "kubectl get pods"),
        ("10%\r50%\rdone", "done"),
        ("waiting...\r\x1b[Kok", "ok"),
        ("Connections: &lt;-4984 -&gt;4984", "Connections: <-4984 ->4984"),
        ("Connections: \u21904984 \u21924984", "Connections: <-4984 ->4984"),
        ("Log:\u00a0[2,\u00a03]", "Log: [2, 3]"),
        ("master\u200b1", "master1"),
        ("[root@m1 ~]# ls [0-9]m", "[root@m1 ~]# ls [0-9]m"),
    ],
)
def test_terminal_cleanup_returns_line_as_displayed(saved: str, shown: str) -> None:
    assert plain(f"{saved}\r\n") == f"{shown}\n"


def test_terminal_cleanup_joins_command_wrapped_by_bash() -> None:
    command = "$ kubectl -n kube-system exec ovn-central-abc -- ovn-appctl -t /var/run/ovn/ovnnb"
    assert plain(f"{command} \r_db.ctl cluster/status\n") == f"{command}_db.ctl cluster/status\n"


def test_terminal_cleanup_preserves_line_numbers() -> None:
    assert plain_lines("a\r\n\x1b[1mb\r\n\r\nc") == ["a", "b", "", "c"]
    assert plain_lines("a\rb\rc") == ["a", "b", "c"], "a lone carriage return ends a line in files without line feeds"


@given(st.text(alphabet="a1 \t\r\n\b\x1b[]K;mCPGD@?\x07\x9b&lt;\u00a0\u200b", max_size=200))
def test_terminal_cleanup_leaves_no_control_characters(text: str) -> None:
    shown = plain(text)
    assert all(character in "\n\t" or character.isprintable() for character in shown)
    if "\n" in text:
        assert shown.count("\n") == text.count("\n")

"""Tests for the numbering of remediation steps."""

from harness.report.wording import format_remediation


def test_comment_between_commands_gets_no_number() -> None:
    _, lines = format_remediation("run:", ["first", "# on the node:", "second"])
    assert lines == ["1. first", "# on the node:", "2. second"]


def test_single_command_with_comment_is_not_numbered() -> None:
    _, lines = format_remediation("run:", ["# on the node:", "only"])
    assert lines == ["# on the node:", "only"]

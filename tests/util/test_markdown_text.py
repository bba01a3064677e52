"""Users' text stays text in Markdown and in the log of a GitHub job."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from harness.gate.report.github import TRUNCATION_NOTE, format_job_summary
from harness.util.markdown_text import escape_markdown, format_code_block, format_inline_code
from harness.util.quoting import clean, escape_log_line

PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
TOKENS = [*"\\`*_[]()!<>&#|~-+=.:a1 \n\udce4", "&amp;", "```", "<b>", "1. ", "[a](b)", "---"]
markup = st.lists(st.sampled_from(TOKENS), min_size=1, max_size=12).map("".join).filter(clean)


@pytest.mark.parametrize("context", ["{}", "## {}", "- {}", "> {}", "| {} |\n|---|"])
@given(text=markup)
def test_escaped_text_renders_as_itself(context: str, text: str) -> None:
    tokens = PARSER.parse(context.format(escape_markdown(text)))

    assert [token.type for token in tokens] == [token.type for token in PARSER.parse(context.format("plain"))]
    (inline,) = (token for token in tokens if token.children)
    assert [(child.type, child.content) for child in inline.children or ()] == [("text", clean(text))]


def test_ordinary_prose_is_not_escaped() -> None:
    text = "set NODE_IPS on node-1 (10.0.0.1) -> step #2, R&D"
    assert escape_markdown(text) == text


@given(text=markup)
def test_code_cannot_end_its_fence(text: str) -> None:
    assert [token.type for token in PARSER.parse("\n".join(format_code_block([text])))] == ["fence"]
    inline = PARSER.parseInline(format_inline_code(text))[0]
    assert [child.type for child in inline.children or ()] == ["code_inline"]


@pytest.mark.parametrize("size", range(150, 190, 7))
def test_truncated_summary_closes_long_fence(size: int) -> None:
    summary = format_job_summary([], size, programs=["````", "```", *["[x](y)"] * 40])

    assert len(summary.encode()) <= size
    assert PARSER.parse(summary)[-2].content == TRUNCATION_NOTE.strip()


@pytest.mark.parametrize("line", ["::notice::a", "  ::add-mask::a", "a\n::error::c", "a\r::debug::", "a ##[group]"])
def test_log_line_is_not_workflow_command(line: str) -> None:
    (escaped,) = escape_log_line(line).splitlines()
    assert not escaped.lstrip().startswith("::")
    assert "##[" not in escaped


@pytest.mark.parametrize("line", ["::1 is the loopback address", "  fd00::1,fd00::2", "echo ${name##[a-z]}"])
def test_ordinary_log_line_is_unchanged(line: str) -> None:
    assert escape_log_line(line) == line

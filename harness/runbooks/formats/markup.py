"""Convert a runbook to plain lines, without HTML, quote markers, comments and struck-out text.

HTML inline code is converted to backticks.
"""

from __future__ import annotations

import html
import re
from functools import reduce

from harness.util import terminal_text

_HTML_COMMENT_PATTERN = re.compile(r"<!--.*?-->", re.DOTALL)
_STRIKETHROUGH_PATTERN = re.compile(r"~~[^~\n]+~~|<(del|s|strike)>[^\n]*?</\1>")
_BLOCKQUOTE_PATTERN = re.compile(r"\s*(?:>\s?)+")
_INVISIBLE_CHARACTERS = re.compile("[\u200b\u200c\u200d\u2060\ufeff\u00ad]")
_HTML_ENTITY_PATTERN = re.compile(r"&(?:lt|gt|amp|quot|nbsp|apos|#\d+|#x[0-9a-fA-F]+);")
_CODE_BLOCK_TAG_PATTERN = re.compile(r"(<pre(?: [^<>]*)?>|</pre>|\{code(?::[^{}]*)?\}|\{noformat\})")
_CODE_BLOCK = re.compile(r"(<pre(?: [^<>]*)?>)[ \t]*(?:<span></span>)?<code(?: [^<>]*)?>|</code>[ \t]*(</pre>)")
_ELEMENT_BOUNDARY_PATTERN = re.compile(r"(?=<(?:h[1-6]|p|li|div)[ >])|(?<=</h[1-6]>)")
"""The positions at which a line of minified HTML is split."""
_TAG_REPLACEMENTS = (
    (re.compile(r"</?(?:code|kbd|samp|tt)(?: [^<>]*)?>"), "`"),
    (re.compile(r"</?(?:td|th)(?: [^<>]*)?>"), " | "),
    (re.compile(r"<li(?: [^<>]*)?>"), "- "),
    (re.compile(r"<h[1-6](?: [^<>]*)?>"), "## "),
    (
        re.compile(
            r"</?(?:a|b|blockquote|body|br|div|em|head|html|i|li|ol|p|section|span|strong|table|tbody|thead|tr|u|ul|"
            r"h[1-6])(?: [^<>]*)?/?>"
        ),
        "",
    ),
)
_HTML_DOCUMENT_PATTERN = re.compile(r"</(?:a|code|div|kbd|li|p|pre|samp|span|strong|td|tt)>")


def strip_markup(text: str) -> list[tuple[int, str]]:
    """Return (line number, plain text) pairs.

    If a code block tag is in the middle of a line, the line is split there.
    """
    if "\x1b" in text:  # The text was copied from a terminal with its color codes.
        text = terminal_text.plain(text)
    text = _HTML_COMMENT_PATTERN.sub(lambda match: "\n" * match[0].count("\n"), text)
    text = _INVISIBLE_CHARACTERS.sub("", text).replace("\u00a0", " ")
    text = _CODE_BLOCK.sub(lambda match: match[1] or match[2], text)
    lines = [
        (number, part)
        for number, line in enumerate(_STRIKETHROUGH_PATTERN.sub("", text).splitlines(), 1)
        for part in (_CODE_BLOCK_TAG_PATTERN.split(line) if _CODE_BLOCK_TAG_PATTERN.search(line) else [line])
        if part or not line
    ]
    if _HTML_DOCUMENT_PATTERN.search(text):
        lines = [
            (
                number,
                line
                if _CODE_BLOCK_TAG_PATTERN.match(line)
                else reduce(lambda result, tag: tag[0].sub(tag[1], result), _TAG_REPLACEMENTS, piece),
            )
            for number, line in lines
            for piece in (_ELEMENT_BOUNDARY_PATTERN.split(line) if "><" in line or "> <" in line else [line])
        ]
    if _HTML_ENTITY_PATTERN.search(text):
        lines = [(number, html.unescape(line).replace("\u00a0", " ")) for number, line in lines]
    return [
        (number, _BLOCKQUOTE_PATTERN.sub("", line, count=1) if line.lstrip().startswith(">") else line)
        for number, line in lines
    ]

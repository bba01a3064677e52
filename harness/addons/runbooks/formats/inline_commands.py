"""Finds commands outside of code blocks: in a numbered step, a table, a sentence, after a prompt.

A command is typed if only a number, a bullet or a prompt stands before it, or words that end with a colon. One in the
middle of a sentence may only be mentioned.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from harness.addons.cmdline import detect as tools
from harness.addons.cmdline.prompts import prompted
from harness.addons.runbooks import command_table as commands

ASIDE = "a block or a numbered step with this command, if it is to be typed here"

_NUMBER = (
    r"\(?(?:\d{1,3}(?:\.\d{1,3})*|[a-zA-Z]|[ivx]{1,5})[.):、]|\d{1,3}(?:\.\d{1,3})*(?=\s)|"
    r"[Ss]tep\s*\d+(?:\.\d+)*[.:)]?|第\S{1,3}步[:：]?"
)
_MARK = re.compile(rf"(?:\s*(?:\[[ xX]?\]|[-*+•◦▪‣→⇒➜▶»@☐☑✅✔✓]+|=>|->|&&|{_NUMBER}|['\"“”‘’`*_(]+))*\s*")
"""Numbers, bullets, boxes, and what opens a quotation or bold type."""
_ITEM = re.compile(rf"\s*(?:[-*+•]|\[[ xX]\]|{_NUMBER})\s*(?!\*)")
_CODE = re.compile(r"(`+)(.+?)\1")
_NOT = re.compile(
    r"(?:\b(?:not|never|don't|no need to|instead of|without|avoid)\b|不要|不能|切勿|禁止|请勿)[\w\s*]{0,24}$",
    re.IGNORECASE,
)
"""What stands before a command that nobody is to type."""
_NAME = re.compile(
    r"(?:kubectl|helm|ov[sn]-appctl|ovsdb-tool|docker|podman|nerdctl|crictl|ctr|systemctl)(?: ko)? [a-z][\w/-]*"
)
"""A command's name, which does nothing without more words."""
_CLOSING = " \t'\"“”‘’`*_;,.:。；：、，"
_SAYS = re.compile(
    r"(?<!\S)(?:the|an|is|are|was|and|or|to|of|with|it|this|that|will|must|should|can|may|not|needs?|shows?|which|when|"
    r"then|so|because|before|after|you|by|as)(?![^\s,.;:])|[\u4e00-\u9fff]",
    re.IGNORECASE,
)
"""Words of a sentence, which no command has outside quotes."""
_QUOTED = re.compile(r"'[^']*'|\"[^\"]*\"|<[^<>]*>|\s#\s.*$|\$\([^()]*\)")


@dataclass(frozen=True, slots=True)
class Piece:
    """A command that is typed, on ``host`` if the prompt names one. ``aside``: for one that may only be mentioned, what
    would be expected if it were typed."""

    text: str
    host: str = ""
    aside: str = ""


def unmarked(line: str) -> str:
    """``line`` without the number or bullet before a command; "" if there is no command behind it."""
    found = _MARK.match(line)
    rest = line[found.end() :] if found else line
    return rest if tools.begins(rest) else ""


def pieces(line: str, below: str = "") -> list[Piece]:
    """The commands of a line. ``below``: the block that follows, which may say the same in full."""
    row, cells = line.strip(), list[str]()
    if re.fullmatch(r"\|.*\|", row) or re.match(r"\d+[.)]?\s*\|", row):  # of a table
        cells = [cell.replace("\\|", "|").strip() for cell in re.split(r"(?<!\\)\|", row.strip("|"))]
    elif re.match(r"\d+[.)]?\t", row):
        cells = [cell.strip() for cell in row.split("\t")]
    if cells:
        numbered = re.fullmatch(r"(?:step\s*)?\d+(?:\.\d+)*[.):]?", cells[0], re.IGNORECASE) is not None
        found = [piece for cell in cells for piece in pieces(cell, below)]
        return [piece if numbered or piece.aside else Piece(piece.text, piece.host, ASIDE) for piece in found]
    coded = [(one[2].strip(), line[: one.start()]) for one in _CODE.finditer(line) if tools.begins(one[2].strip())]
    if not coded:
        return _bare(line, below)
    # Between backticks: a step's commands are typed, unless a block follows that says the same.
    alone = _CODE.sub("", line).strip(_CLOSING) == "" or _ITEM.match(line) is not None
    typed = (text for text, before in coded if " " in text and not _told(text, before, below))
    return [Piece(text, aside="" if alone else ASIDE) for text in typed if alone or not _NAME.fullmatch(text)]


def _told(text: str, before: str, below: str) -> bool:
    """Whether the command need not be typed here: the block below has it in full, or the sentence says so."""
    begins = " ".join(text.split()[: 4 if text.startswith("kubectl") else 1])
    return begins in below or _NOT.search(before.rstrip(_CLOSING)) is not None


def _bare(line: str, below: str) -> list[Piece]:
    stripped = line.strip()
    if found := prompted(stripped):
        text, host = found
        if tools.begins(text) or tools.is_compound(text) or tools.sets(text) or host or not stripped.startswith("#"):
            return [Piece(text, host)]
    if (tools.is_compound(stripped) and ";" in stripped) or tools.sets(stripped):
        return [Piece(stripped)]
    places = tools.every(stripped)
    if not places:
        script = unmarked(stripped)
        return [Piece(script)] if script and not _is_sentence(script) else []
    before, text = stripped[: places[0]], stripped[places[0] :]
    if re.fullmatch(r"(?:export\s+)?\w+=[\"']?\$?[(`]", before):
        return [Piece(stripped)]
    typed = _MARK.fullmatch(before) or re.search(r"[:：→]\s*['\"“`*]*$", before) or _ITEM.match(stripped)
    if before and _told(text, before, below):
        return []
    for opening, closing in ("''", '""', "“”", "‘’", "()", "**", "__"):  # without what closes a quotation or a sentence
        if before.rstrip()[-1:] == opening:
            text = text.rstrip(" .,;:").rstrip(closing)
    text = re.sub(r"(?<=[^\s./])[.;:,。；：，]+$", "", text)
    if typed and not _is_sentence(text):
        return [Piece(text)]
    spoken = (commands.spoken(stripped[at:]) for at in places if not _told(stripped[at:], stripped[:at], below))
    return [Piece(words, aside=ASIDE) for words in spoken if words]


def _is_sentence(text: str) -> bool:
    return _SAYS.search(_QUOTED.sub(" ", text)) is not None

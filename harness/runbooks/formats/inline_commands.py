"""Find commands outside code blocks: in numbered steps, tables and sentences, and after prompts.

A command is meant to be run if it follows only a number, a bullet, a prompt or text that ends with a colon. A command
in the middle of a sentence may be just a mention.
"""

import re
from dataclasses import dataclass

from harness.runbooks import command_table
from harness.shell.cmdline import detect
from harness.shell.cmdline.detect import parse_prompted_command

EXPECTED_EXPLICIT_STEP = "this command in a code block or a numbered step, if the operator should run it here"

_LIST_NUMBER_PATTERN = (
    r"\(?(?:\d{1,3}(?:\.\d{1,3})*|[a-zA-Z]|[ivx]{1,5})[.):、]|\d{1,3}(?:\.\d{1,3})*(?=\s)|"
    r"[Ss]tep\s*\d+(?:\.\d+)*[.:)]?|第\S{1,3}步[:：]?"
)
_LEADING_MARKUP_PATTERN = re.compile(
    rf"(?:\s*(?:\[[ xX]?\]|[-*+•◦▪‣→⇒➜▶»@☐☑✅✔✓]+|=>|->|&&|{_LIST_NUMBER_PATTERN}|['\"“”‘’`*_(]+))*\s*"
)
"""Leading list numbers, bullets, checkboxes, opening quotes and emphasis markers."""
_LIST_ITEM_PATTERN = re.compile(rf"\s*(?:[-*+•]|\[[ xX]\]|{_LIST_NUMBER_PATTERN})\s*(?!\*)")
_INLINE_CODE_PATTERN = re.compile(r"(`+)(.+?)\1")
_NEGATION = re.compile(
    r"(?:\b(?:not|never|don't|no need to|instead of|without|avoid)\b|不要|不能|切勿|禁止|请勿)[\w\s*]{0,24}$",
    re.IGNORECASE,
)
"""A negation that tells the reader not to run the command that follows."""
_BARE_COMMAND_PATTERN = re.compile(
    r"(?:kubectl|helm|ov[sn]-appctl|ovsdb-tool|docker|podman|nerdctl|crictl|ctr|systemctl)(?: ko)? [a-z][\w/-]*"
)
"""A command without arguments, such as "kubectl drain". In a sentence, this only names the command."""
_TRAILING_PUNCTUATION = " \t'\"“”‘’`*_;,.:。；：、，"
_PROSE_WORD = re.compile(
    r"(?<!\S)(?:the|an|is|are|was|and|or|to|of|with|it|this|that|will|must|should|can|may|not|needs?|shows?|which|when|"
    r"then|so|because|before|after|you|by|as)(?![^\s,.;:])|[\u4e00-\u9fff]",
    re.IGNORECASE,
)
"""Common English words and Chinese characters. Outside quotes, they show that a text is a sentence, not a command."""
_QUOTED_TEXT_PATTERN = re.compile(r"'[^']*'|\"[^\"]*\"|<[^<>]*>|\s#\s.*$|\$\([^()]*\)")


@dataclass(frozen=True, slots=True)
class InlineCommand:
    """A command found in a line, with the ``host`` from its prompt, if any.

    ``aside`` is "" for a command that is meant to be run. If the text may only mention the command, ``aside`` holds
    advice on how the author can make clear that it should be run.
    """

    text: str
    host: str = ""
    aside: str = ""


def strip_list_marker(line: str) -> str:
    """Strip the number or bullet from ``line``. Return "" if the rest is not a command."""
    match = _LEADING_MARKUP_PATTERN.match(line)
    rest = line[match.end() :] if match else line
    return rest if detect.starts_with_command(rest) else ""


def find_inline_commands(line: str, below: str = "") -> list[InlineCommand]:
    """Return the commands in ``line``.

    ``below`` is the code block that follows the line. A command that the block repeats is skipped, so that it does not
    run twice.
    """
    row, cells = line.strip(), list[str]()
    if re.fullmatch(r"\|.*\|", row) or re.match(r"\d+[.)]?\s*\|", row):  # A table row.
        cells = [cell.replace("\\|", "|").strip() for cell in re.split(r"(?<!\\)\|", row.strip("|"))]
    elif re.match(r"\d+[.)]?\t", row):
        cells = [cell.strip() for cell in row.split("\t")]
    if cells:
        numbered = re.fullmatch(r"(?:step\s*)?\d+(?:\.\d+)*[.):]?", cells[0], re.IGNORECASE) is not None
        cell_commands = [piece for cell in cells for piece in find_inline_commands(cell, below)]
        return [
            piece if numbered or piece.aside else InlineCommand(piece.text, piece.host, EXPECTED_EXPLICIT_STEP)
            for piece in cell_commands
        ]
    code_spans = [
        (match[2].strip(), line[: match.start()])
        for match in _INLINE_CODE_PATTERN.finditer(line)
        if detect.starts_with_command(match[2].strip())
    ]
    if not code_spans:
        return _find_unquoted_commands(line, below)
    # Inline code is meant to be run if it is alone on its line or is part of a list item.
    is_instruction = (
        _INLINE_CODE_PATTERN.sub("", line).strip(_TRAILING_PUNCTUATION) == ""
        or _LIST_ITEM_PATTERN.match(line) is not None
    )
    candidates = (
        text for text, before in code_spans if " " in text and not _is_repeated_or_negated(text, before, below)
    )
    return [
        InlineCommand(text, aside="" if is_instruction else EXPECTED_EXPLICIT_STEP)
        for text in candidates
        if is_instruction or not _BARE_COMMAND_PATTERN.fullmatch(text)
    ]


def _is_repeated_or_negated(text: str, before: str, below: str) -> bool:
    """Return whether to skip a command because the following block repeats it or the sentence negates it."""
    prefix = " ".join(text.split()[: 4 if text.startswith("kubectl") else 1])
    return prefix in below or _NEGATION.search(before.rstrip(_TRAILING_PUNCTUATION)) is not None


def _find_unquoted_commands(line: str, below: str) -> list[InlineCommand]:
    stripped = line.strip()
    if parsed := parse_prompted_command(stripped):
        text, host = parsed
        if (
            detect.starts_with_command(text)
            or detect.is_compound(text)
            or detect.is_assignment(text)
            or host
            or not stripped.startswith("#")
        ):
            return [InlineCommand(text, host)]
    if (detect.is_compound(stripped) and ";" in stripped) or detect.is_assignment(stripped):
        return [InlineCommand(stripped)]
    offsets = detect.find_command_offsets(stripped)
    if not offsets:
        script = strip_list_marker(stripped)
        return [InlineCommand(script)] if script and not _is_sentence(script) else []
    before, text = stripped[: offsets[0]], stripped[offsets[0] :]
    if re.fullmatch(r"(?:export\s+)?\w+=[\"']?\$?[(`]", before):
        return [InlineCommand(stripped)]
    is_instruction = (
        _LEADING_MARKUP_PATTERN.fullmatch(before)
        or re.search(r"[:：→]\s*['\"“`*]*$", before)
        or _LIST_ITEM_PATTERN.match(stripped)
    )
    if before and _is_repeated_or_negated(text, before, below):
        return []
    # Strip closing quotes, brackets and punctuation.
    for opening, closing in ("''", '""', "“”", "‘’", "()", "**", "__"):
        if before.rstrip()[-1:] == opening:
            text = text.rstrip(" .,;:").rstrip(closing)
    text = re.sub(r"(?<=[^\s./])[.;:,。；：，]+$", "", text)
    if is_instruction and not _is_sentence(text):
        return [InlineCommand(text)]
    mentions = (
        command_table.extract_mentioned_command(stripped[at:])
        for at in offsets
        if not _is_repeated_or_negated(stripped[at:], stripped[:at], below)
    )
    return [InlineCommand(mention, aside=EXPECTED_EXPLICIT_STEP) for mention in mentions if mention]


def _is_sentence(text: str) -> bool:
    return _PROSE_WORD.search(_QUOTED_TEXT_PATTERN.sub(" ", text)) is not None

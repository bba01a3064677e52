"""Find the shell commands in the output of ``ovnswap explain``."""

import json
import re

from tests.support.cli import ovnswap

PROGRAM = r"(?:kubectl|helm|ov[ns]-\w+ctl|ovsdb-(?:tool|client|server)|systemctl|crictl|docker|ssh|rm|mv|cp|ln)"
CODE_SPAN = re.compile(r"`([^`]+)`")
CODE_BLOCK = re.compile(r"(?ms)^```\w*\n(.*?)^```")
COMMAND_IN_PROSE = re.compile(
    rf"(?<![\w-]){PROGRAM} .*?(?=, |\. |$| \(| (?:and|after|before|for|on|or|to|until|right) )"
)
"""Matches a command without backticks, as in the fixes of lint rules, up to the prose that follows it."""


def find_commands(remediation: str, details: str) -> list[str]:
    """Return the commands in a remediation and in the code blocks of the details, except those of ovnswap."""
    lines = [line.strip() for block in CODE_BLOCK.findall(details) for line in block.splitlines()]
    code = [text for text in (*CODE_SPAN.findall(remediation), *lines) if re.match(f"{PROGRAM} ", text)]
    return [*code, *COMMAND_IN_PROSE.findall(CODE_SPAN.sub("", remediation))]


def read_explained_command(name: str, start: str) -> str:
    """Return the only command that starts with ``start`` in the output of ``ovnswap explain NAME``."""
    (item,) = json.loads(ovnswap("explain", name, "-o", "json").stdout)["items"]
    (command,) = (command for command in find_commands(item["mend"], item["details"]) if command.startswith(start))
    return command

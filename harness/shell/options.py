"""Parse the options of an emulated program, and decline every option that the program does not declare.

An ignored option could turn a dry run into a change, so the lab reports an unknown option as unsupported. A
declaration lists the options, separated by spaces:

``r|R|recursive``
    An option without a value. A single character is a short option, and a longer name is a long option. The first
    name is the key in the result.
``t|target-directory=``
    An option with a value, as in ``-tDIR``, ``-t DIR``, ``--target-directory=DIR`` or ``--target-directory DIR``.
``color=?``
    An option with an optional value, which must be in the same argument, as in ``--color=never``.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from harness.shell.errors import Unknown


class _Option(NamedTuple):
    """A declared option."""

    key: str
    accepts_value: bool
    requires_value: bool
    is_ignored: bool


@cache
def _read_declarations(known: str, ignored: str) -> Mapping[str, _Option]:
    """Return the declared options by their spelling on the command line, such as ``-f`` and ``--force``."""
    table: dict[str, _Option] = {}
    for declarations, is_ignored in ((known, False), (ignored, True)):
        for declaration in declarations.split():
            spellings, equals, optional = declaration.partition("=")
            names = spellings.split("|")
            option = _Option(
                names[0],
                accepts_value=bool(equals),
                requires_value=bool(equals) and not optional,
                is_ignored=is_ignored,
            )
            table |= {f"-{name}" if len(name) == 1 else f"--{name}": option for name in names}
    return table


def parse_options(
    program: str, words: Sequence[str], known: str = "", *, ignored: str = "", stop_at_operand: bool = False
) -> tuple[dict[str, str], list[str]]:
    """Split the arguments of ``program`` into options and operands.

    ``known`` declares the options that the caller implements. ``ignored`` declares those that make no difference in
    the lab, which are left out of the result. An option without a value maps to "". The values of a repeated option
    are joined with newlines.

    Options may follow operands, as with GNU getopt. A program that runs another command sets ``stop_at_operand``,
    because the options after the first operand belong to that command.

    Raise :class:`Unknown` for an undeclared option, an abbreviated long option, and a missing or unexpected value.
    """
    table = _read_declarations(known, ignored)
    options: dict[str, str] = {}
    operands: list[str] = []
    remaining = iter(words)
    for word in remaining:
        if word == "--":
            operands += remaining
        elif word == "-" or not word.startswith("-"):
            operands.append(word)
            if stop_at_operand:
                operands += remaining
        else:
            for option, value in _read_word(program, word, remaining, table):
                if option.is_ignored:
                    continue
                is_repeated = option.requires_value and option.key in options
                options[option.key] = f"{options[option.key]}\n{value}" if is_repeated else value
    return options, operands


def _read_word(
    program: str, word: str, remaining: Iterator[str], table: Mapping[str, _Option]
) -> Iterator[tuple[_Option, str]]:
    """Yield the options in ``word`` with their values. Take a separate value from ``remaining``."""
    for spelling, value in _split_word(word, table):
        option = table.get(spelling)
        if option is None or (value is not None and not option.accepts_value):
            raise Unknown(f"{program} {word if word.startswith('--') else spelling}: option not supported by the lab")
        if value is not None or not option.requires_value:
            yield option, value or ""
        elif (following := next(remaining, None)) is not None:
            yield option, following
        else:
            raise Unknown(f"{program} {spelling}: the option requires a value")


def _split_word(word: str, table: Mapping[str, _Option]) -> Iterator[tuple[str, str | None]]:
    """Yield each option in ``word``, such as ``-r`` and ``-f`` for ``-rf``, with its attached value or None."""
    if word.startswith("--"):
        spelling, equals, value = word.partition("=")
        yield spelling, value if equals else None
        return
    for end, letter in enumerate(word[1:], start=2):
        spelling = f"-{letter}"
        if spelling in table and table[spelling].accepts_value:
            yield spelling, word[end:] or None
            return
        yield spelling, None

"""The option parser of the lab's emulated programs."""

import pytest

from harness.shell.errors import Unknown
from harness.shell.options import parse_options

KNOWN, IGNORED = "r|R|recursive f t|target= color=?", "v|verbose m|mode="


@pytest.mark.parametrize(
    ("line", "options", "operands"),
    [
        ("-Rf a", {"r": "", "f": ""}, ["a"]),
        ("a --recursive - b", {"r": ""}, ["a", "-", "b"]),
        ("-ftdir a", {"f": "", "t": "dir"}, ["a"]),
        ("-t -f --target=b --target c", {"t": "-f\nb\nc"}, []),
        ("--target= a", {"t": ""}, ["a"]),
        ("--color a", {"color": ""}, ["a"]),
        ("--color=never", {"color": "never"}, []),
        ("-vm 600 --verbose --mode 600 a", {}, ["a"]),
        ("-f -- -x --help", {"f": ""}, ["-x", "--help"]),
    ],
)
def test_parse_options_accepts_declared_options(line, options, operands):
    assert parse_options("tool", line.split(), KNOWN, ignored=IGNORED) == (options, operands)


@pytest.mark.parametrize("line", ["-x", "-rx a", "a --help", "--recur", "--f", "--recursive=no", "a -t", "--mode"])
def test_parse_options_declines_undeclared_or_malformed_option(line):
    with pytest.raises(Unknown, match=r"^tool -"):
        parse_options("tool", line.split(), KNOWN, ignored=IGNORED)


def test_parse_options_declines_every_option_by_default():
    with pytest.raises(Unknown, match="tool -n: option not supported"):
        parse_options("tool", ["-n", "a"])


def test_parse_options_leaves_options_of_wrapped_command_when_stopping_at_operand():
    parsed = parse_options("tool", ["-f", "rm", "-x", "--", "a"], KNOWN, stop_at_operand=True)
    assert parsed == ({"f": ""}, ["rm", "-x", "--", "a"])

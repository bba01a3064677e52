"""Parse and format Kubernetes resource quantities, such as ``500m`` or ``4Gi``."""

import math
import re
from fractions import Fraction

_QUANTITY_PATTERN = re.compile(r"([+-]?(?:\d+\.?\d*|\.\d+))(?:([KMGTPE]i)|([numkMGTPE]?)|[eE]([+-]?\d{1,2}))")
_DECIMAL, _BINARY = ["n", "u", "m", "", *"kMGTPE"], ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]


def parse_quantity(quantity: object) -> Fraction:
    """Parse a Kubernetes quantity. Raise ValueError if it is invalid."""
    match = _QUANTITY_PATTERN.fullmatch(str(quantity))
    if match is None:
        raise ValueError("quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'")
    if match[2]:
        return Fraction(match[1]) * Fraction(1024) ** _BINARY.index(match[2])
    return Fraction(match[1]) * Fraction(10) ** (int(match[4]) if match[4] else 3 * _DECIMAL.index(match[3]) - 9)


def canonical_quantity(quantity: object) -> str:
    """Format a quantity with the largest suffix that gives an integer, for example 0.5 as ``500m``.

    Raise ValueError if the quantity is invalid.
    """
    value = parse_quantity(quantity)
    is_binary = str(quantity).endswith("i") and value.denominator == 1
    number, base, suffixes = (int(value), 1024, _BINARY) if is_binary else (math.ceil(value * 10**9), 1000, _DECIMAL)
    power = max(power for power in range(len(suffixes)) if number % base**power == 0)
    return f"{number // base**power}{suffixes[power]}" if number else "0"

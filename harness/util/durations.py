"""Parse the durations that command-line options take, and format durations for reports."""

import re

SECONDS_PER_UNIT = {"": 1, "s": 1, "m": 60, "h": 3600}


def parse_seconds(text: str) -> float | None:
    """Convert ``90``, ``90s``, ``5m`` or ``1h`` to seconds. Return None if ``text`` has another form."""
    match = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]+)?)([smh]?)", text.strip())
    return float(match[1]) * SECONDS_PER_UNIT[match[2]] if match else None


# -- clock formats ----------------------------------------------------------------------------------------------------


def format_signed_clock(seconds: float) -> str:
    """Format seconds as minutes and seconds, for example 75 as ``1:15`` and -5 as ``-0:05``."""
    sign = "-" if seconds < 0 else ""
    minutes, rest = divmod(abs(round(seconds)), 60)
    return f"{sign}{minutes}:{rest:02d}"


def format_clock(seconds: float) -> str:
    """Format seconds like :func:`format_signed_clock`, but show a negative time as ``0:00``."""
    return format_signed_clock(max(0.0, seconds))


def format_clock_with_hours(seconds: float) -> str:
    """Format a duration as ``4:05``, or as ``1:04:05`` if it is at least an hour."""
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02d}:{rest:02d}" if hours else f"{minutes}:{rest:02d}"


# -- measured durations -----------------------------------------------------------------------------------------------


def format_seconds(seconds: float) -> str:
    """Format a duration in whole seconds. A short interruption is not rounded to zero."""
    return "less than 1 s" if 0 < seconds <= 0.5 else f"{seconds:,.0f} s"


def format_positive_seconds(seconds: float) -> str:
    """Format a duration in whole seconds. Any value below one second, including zero, is ``less than 1 s``."""
    return f"{seconds:.0f} s" if seconds >= 1 else "less than 1 s"


def format_milliseconds(milliseconds: int) -> str:
    """Format a duration in the largest unit that fits twice, rounded down: ``266 ms``, ``41 s``, ``113 days``."""
    for unit, size in (("days", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000)):
        if milliseconds >= 2 * size:
            return f"{milliseconds // size} {unit}"
    return f"{milliseconds} ms"


# -- estimated durations ----------------------------------------------------------------------------------------------


def format_minutes(seconds: float) -> str:
    """Format a duration such as ``4 minutes``. Round up, so that a run does not take longer than announced."""
    minutes = max(1, -(-round(seconds) // 60))
    if minutes < 120:
        return "1 minute" if minutes == 1 else f"{minutes} minutes"
    return f"{-(-minutes // 60)} hours"


def format_minutes_or_hours(seconds: float) -> str:
    """Format a long duration to the nearest minute, or to the nearest hour if it exceeds two hours."""
    return f"{seconds / 3600:.0f} hours" if seconds > 2 * 3600 else f"{seconds / 60:.0f} minutes"


def format_rough_duration(seconds: float) -> str:
    """Format a duration in the largest unit that fits twice, rounded: ``40 s``, ``12 min``, ``3 hours``, ``9 days``."""
    for size, unit in ((86400, "days"), (3600, "hours"), (60, "min")):
        if seconds >= 2 * size:
            return f"{seconds / size:.0f} {unit}"
    return f"{seconds:.0f} s"

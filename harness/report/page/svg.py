"""Helpers that generate escaped SVG elements and map times to chart coordinates."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from markupsafe import Markup, escape

TICK_INTERVALS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14400)
"""The candidate intervals between axis ticks, in seconds. They are the usual divisions of minutes and hours."""
MAX_TICKS = 10
"""The maximum number of tick intervals on an axis."""


def element(name: str, *children: object, **attributes: object) -> Markup:
    """Build ``<name a="b">children</name>``, escaping every value that is not Markup.

    The keyword ``class_`` becomes the attribute ``class``, and ``a_b`` becomes ``a-b``.
    """
    attribute_text = "".join(
        f' {escape(key.rstrip("_").replace("_", "-"))}="{escape(format_number(value))}"'
        for key, value in attributes.items()
        if value is not None
    )
    inner = Markup("").join(escape(child) for child in children)
    return Markup(f"<{name}{attribute_text}>{inner}</{name}>")


def format_number(value: object) -> object:
    """Round a float to one decimal place to keep the HTML small. Return other values unchanged."""
    return f"{value:.1f}".removesuffix(".0") if isinstance(value, float) else value


def svg_root(
    class_: str, description: str, width: float, height: float, *children: Markup, style: str | None = None
) -> Markup:
    """Build an ``svg`` element with ``description`` as its accessible description."""
    title, area = element("title", description), f"0 0 {width:.0f} {height:.0f}"
    return element(
        "svg", title, *children, viewBox=area, style=style, class_=class_, role="img", aria_label=description
    )


def group(*children: object, **attributes: object) -> Markup:
    return element("g", *children, **attributes)


def text(x: float, y: float, description: str, class_: str = "", **attributes: object) -> Markup:
    return element("text", description, x=x, y=y, class_=class_ or None, **attributes)


def box(x: float, y: float, width: float, height: float, class_: str, description: str = "") -> Markup:
    """Build a rectangle with ``description`` as its tooltip."""
    title = [element("title", description)] if description else []
    return element("rect", *title, x=x, y=y, width=max(width, 0.0), height=height, class_=class_)


def line(x1: float, y1: float, x2: float, y2: float, class_: str, **attributes: object) -> Markup:
    return element("line", x1=x1, y1=y1, x2=x2, y2=y2, class_=class_, **attributes)


@dataclass(frozen=True, slots=True)
class TimeScale:
    """A linear mapping from the time range ``began`` to ``ended`` onto the pixel range ``left`` to ``right``."""

    began: float
    ended: float
    left: float
    right: float

    def __call__(self, at: float) -> float:
        span = max(self.ended - self.began, 1e-9)
        inside = min(max(at, self.began), self.ended)
        return self.left + (inside - self.began) / span * (self.right - self.left)

    def ticks(self) -> Iterator[float]:
        """Yield evenly spaced round times within the scale's range."""
        span = self.ended - self.began
        step = next((s for s in TICK_INTERVALS if span / s <= MAX_TICKS), TICK_INTERVALS[-1])
        at = -(-self.began // step) * step
        while at <= self.ended:
            yield at
            at += step

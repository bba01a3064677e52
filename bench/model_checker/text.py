"""Format certificates and violations as text."""

from dataclasses import fields

from bench.model_checker.checker import Certificate, Violation
from bench.model_checker.model import Bounds, Property, Rules
from harness.util.phrases import count_noun

PROPERTY_DESCRIPTIONS = {
    Property.ONE_LEADER: "each term has at most one leader",
    Property.COMPLETENESS: "every later leader has all committed entries",
    Property.STATE_MACHINE: "no two different entries are committed at one index",
    Property.QUORUM_KEPT: "no configuration change causes quorum loss",
}


def rendered(found: Certificate | Violation) -> str:
    """Format the rules, bounds and verdict. For a violation, add one line per action."""
    head = f"{describe_rules(found.rules)}; {describe_bounds(found.bounds)}"
    spent = f"{found.states:,} distinct states, {found.cpu_seconds:.1f} s of CPU"
    if isinstance(found, Violation):
        actions = [f"  {number}. {action.text}" for number, action in enumerate(found.actions, 1)]
        broken = (
            f"violated in {count_noun(len(actions), 'action')}: {found.broken}, which requires that "
            f"{PROPERTY_DESCRIPTIONS[found.broken]} ({spent})"
        )
        return "\n".join([head, broken, *actions])
    properties = ", ".join(found.checked_properties)
    if not found.is_complete:
        return (
            f"{head}\nnot proved: no violation of {properties} so far, but {found.unexplored_states:,} states remain "
            f"unexplored ({spent})"
        )
    size = f"{found.transitions:,} transitions, depth {found.depth}"
    return (
        f"{head}\nproved: no violation of {properties} in any state within the bounds ({spent}, {size}, digest "
        f"{found.digest})"
    )


def describe_rules(rules: Rules) -> str:
    """Describe how ``rules`` differ from those of ovsdb-server."""
    defaults = Rules()
    differences = [
        f"{field.name.replace('_', ' ')}: {getattr(rules, field.name)}"
        for field in fields(rules)
        if getattr(rules, field.name) != getattr(defaults, field.name)
    ]
    return f"OVSDB's rules, except for {', '.join(differences)}" if differences else "OVSDB's rules"


def describe_bounds(bounds: Bounds) -> str:
    spares = f" and {count_noun(bounds.spares, 'spare')}" if bounds.spares else ""
    crashes = f", {count_noun(bounds.crashes, 'crashed server')}" if bounds.crashes else ""
    return (
        f"{count_noun(bounds.members, 'member')}{spares}, at most {count_noun(bounds.terms, 'term')}, "
        f"{count_noun(bounds.changes, 'change')}, {count_noun(bounds.writes, 'write')}, "
        f"log length {bounds.entries}{crashes}"
    )

"""The recovery planner, which works in four stages.

1. ``facts`` inspects the nodes once and lists the copies.
2. ``decide`` chooses one of the ``decisions``, each of which names the copies that it keeps and discards.
3. ``copy_check`` verifies that the decision discards no newer copy, unless the operator has chosen a copy.
4. ``plans`` turns the decision into steps, checks and notes.
"""

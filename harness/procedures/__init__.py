"""Procedures, which turn a cluster view into a plan: an immutable tuple of steps with its preflight checks.

``guarded`` is ovnswap's own procedure for removing, adding and replacing a node, with safety checks around every
change. ``documented`` follows the Kube-OVN documentation, for comparison. Each kind of recovery has its own module,
such as ``repair.py``. ``steps`` defines the actions, ``planning`` orders and validates them, and ``diagnosis`` finds
the problems that block a plan. ``advice`` suggests how to fix them, and ``rules`` has the safety rules.

Start with ``plan.py``, then read ``request.py``, which selects the procedure for a request, and ``membership.py``,
which builds the guarded plans. ``docs/explanation/design.md`` explains the order of the steps. ``blocks.py``
splits those plans into the phases from which users build their own procedures.
"""

from harness.procedures import documented, guarded

__all__ = ["documented", "guarded"]

"""The safety rules, with one module for each precondition.

A rule's module has its reason (the docstring), its statement (``RULE``), its Python checks and its printed check. The
functions for ``plan.sh`` are in the ``.sh`` file of the same name. Read ``kick_quorum.py`` first.

Steps import the rules that guard them, so a rule must not import a step class. ``catalogue.py``
lists all rules, including those about the order of actions.
"""

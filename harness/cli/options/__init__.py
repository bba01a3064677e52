"""Options and arguments that several commands share.

Start with ``common.py``, which declares the options, and ``values.py``, which holds their parsed values. ``verbs.py``
defines the requested change, such as ``remove NODE``, and ``run.py`` the options for running a plan.
"""

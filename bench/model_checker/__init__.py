"""A bounded model checker for Raft membership changes.

It explores every state of a small model, and either finds the shortest violation or shows that there is none within the
bounds. Start with ``checker.py``, then read ``model.py``. ``docs/development.md`` describes the limits of
the model.
"""

"""The properties P1 to P15, by subject. Start with ``quorum.py``. :mod:`harness.invariants.procedure` lists them."""

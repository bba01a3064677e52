"""A bubblewrap sandbox in which a user's program can reach only the lab.

Start with ``bubblewrap.py``. ``clock.py`` advances simulated time while the program waits. The ``inside`` directory
holds files that run in the sandbox, such as the replacements for ``ssh`` and ``sleep``.
"""

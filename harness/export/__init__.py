"""Plans as commands that an operator runs without ovnswap: ``plan.sh``, ``plan.md`` and ``plan --commands``.

Start with ``commands.py``, which lists the commands of each step. ``script.py`` and ``markdown.py`` write the two
files, and ``functions/`` has the shell functions of ``plan.sh``. This code changes production clusters.
"""

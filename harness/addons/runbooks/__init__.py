"""Reading, linting and running of runbooks and scripts.

``formats`` extracts the commands from a file, and ``player.py`` interprets them against a simulated cluster.
``tracer.py`` records the commands that ran, and ``to_steps.py`` converts them to steps for ``lint``. ``execution`` runs
a whole file against a lab, with faults.

Start with ``reader.py``. ``README.md`` lists the supported formats and commands.
"""

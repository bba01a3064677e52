"""Reading, linting and running of runbooks and scripts.

Start with ``reader.py``. ``formats`` extracts the commands from a file, and ``player.py`` interprets them against a
simulated cluster. ``tracer.py`` records the commands that ran, and ``to_steps.py`` converts them to steps for the rules
in ``lint``. ``infer_cluster.py`` infers the cluster that a file is written for. ``execution`` runs a whole file against
a lab, with faults. ``docs/reference/runbook-formats.md`` lists the supported formats and commands.
"""

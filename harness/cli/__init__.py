"""The ``ovnswap`` command line. It parses arguments, calls the lower layers and prints their results.

Decisions about a cluster belong in the lower layers: :mod:`harness.procedures` builds plans, and
:mod:`harness.operations` applies them. :mod:`harness.report` formats the results.

Start with ``app.py``, which lists the commands and maps errors to exit codes. Then read a short command, such as
``commands/explain.py``. ``options`` declares shared options, ``inputs`` opens the files and clusters that they name,
and ``output.py`` writes to stdout and stderr.
The main tests are ``tests/cli/test_status_and_plan.py`` and ``tests/operations``.
"""

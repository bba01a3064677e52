"""Rehearsals: many runs of a plan in a test cluster (lab), with injected faults and a verdict for each run.

A case describes one run: its procedure, cluster and faults. Shrinking simplifies a failing case as long as it still
fails.

``faults`` defines and injects the faults. ``search`` chooses the cases to run and shrinks the failing ones.
:mod:`harness.scenario` is the equivalent for pytest.

Start with ``single_run.py``, which runs one case, and ``verdict.py``, which evaluates it. ``campaign.py`` runs a whole
rehearsal. ``worker_pool.py`` starts the worker processes, and stops them however the rehearsal ends. The main tests are
``tests/rehearsal/test_search.py`` and ``tests/rehearsal/test_api.py``.
"""

"""The CI verdict on a procedure, runbook or script (``ovnswap gate``).

The procedure, runbook or script under test is called the subject. The gate lints it, then runs it on simulated clusters
with a fixed list of cases. The runs are grouped into stages, such as the runs with one fault.
:mod:`harness.runbooks` does the reading and linting, and ``mutation`` measures whether the gate detects injected
bugs.

Start with ``subject.py``, which defines what is tested, and ``stages.py``, which defines the test cases. ``engine.py``
runs every subject through its stages, and has the driver for plans. ``script_driver.py`` has those for runbooks and
scripts. The main tests are in ``tests/gate/test_gate.py``.
"""

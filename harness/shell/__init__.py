"""A Bash interpreter for simulated containers, nodes and runbooks.

It runs in this process and in simulated time, so it needs neither a server nor a sandbox. Start with
``interpreter.py``, then read ``coreutils.py``, which lists the common Unix tools. The OVS and OVN tools are in
:mod:`harness.emulator.nodes`. ``tests/shell/test_against_bash.py`` compares the interpreter with Bash.
"""

"""A practice cluster that serves the Kubernetes API on 127.0.0.1 to kubectl, Helm and other clients (``ovnswap lab``).

- ``server`` implements the network protocols, and ``kube`` handles the requests for objects.
- ``nodes`` runs commands in pods and on nodes, and ``helm`` reads Helm upgrades.
- ``sandbox`` isolates real programs that run against the lab.

Start with ``server/app.py``. ``operator_shell.py`` and ``kubectl.py`` run an operator's commands in this process and in
simulated time, without a server or a sandbox. The server needs the ``lab`` extra, so it is imported only on demand.
:mod:`fake_kube` stores the objects and runs the controllers. The tests are in ``tests/emulator``.

:mod:`harness.lab` is a different module, which creates clusters for the ``ovn`` pytest fixture.
"""

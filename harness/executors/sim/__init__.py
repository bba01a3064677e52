"""The ``sim`` backend: :mod:`fake_raft` servers, run as the pods of :mod:`fake_kube` in virtual time.

The whole cluster is in memory. All random choices come from a schedule (:class:`harness.tape.Tape`), so the same
schedule always produces the same run. Start with ``executor.py``. ``machine.py`` models one node's disk and servers,
and ``ovn_central.py`` starts the servers of one container.
"""

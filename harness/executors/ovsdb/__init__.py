"""The ``ovsdb`` backend: real ovsdb-server and ovn-northd processes as the pods of :mod:`fake_kube`, in scaled time.

It needs the OVS and OVN packages, and root for network faults. Start with ``executor.py``. ``machine.py`` manages one
node's directories and processes, ``ovn_central.py`` starts the servers of one container, and ``network.py`` connects
the nodes.
"""

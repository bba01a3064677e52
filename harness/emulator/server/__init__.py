"""The network side of the lab's API server: HTTPS, discovery, authentication, RBAC and exec streams.

Start with ``app.py``. It passes requests for objects to :mod:`harness.emulator.kube`. The server needs the ``lab``
extra.
"""

"""The ``kind`` backend: real ovn-central pods in a disposable kind cluster. It needs Docker.

It extends the ``kube`` backend with cluster creation and fault injection. Start with ``executor.py``, then read
``faults.py``. The images and manifests are in ``ci/kind``.
"""

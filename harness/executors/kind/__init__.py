"""The ``kind`` backend: real ovn-central pods in a disposable kind cluster. It needs Docker.

It extends the ``kube`` backend with cluster creation and fault injection. Start with ``executor.py``, then read
``faults.py``. ``lifecycle.py`` creates and deletes the cluster. ``installation.py`` chooses between the Kube-OVN chart
and the offline image. ``lab_script.py`` runs ``ci/lab.sh``, whose images, manifests and chart values are in
``ci/kind``.
"""

"""A model of the parts of Kubernetes and Kube-OVN that take part in a membership change of ovn-central.

It has an API server's store, controllers, a scheduler and kubelets, and ovn-central's start script and health checks.
The caller supplies the clock, the outcomes of nondeterministic decisions and the container runtime, so the same model
can run simulated or real servers. The package needs only the standard library.

Start with ``cluster.py`` and ``kubelet.py``. ``README.md`` has measured timings and explains how to extend the model.
"""

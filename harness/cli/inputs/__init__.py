"""Loading of the files, standard input and clusters that a command's arguments refer to.

Start with ``cluster_source.py``, which decides whether the cluster comes from files, a kubeconfig or a lab.
``snapshot.py`` reads that cluster, and ``new_cluster.py`` creates labs.
"""

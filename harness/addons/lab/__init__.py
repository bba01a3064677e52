"""A simulated Kube-OVN cluster that speaks Kubernetes' own API on 127.0.0.1, to practise on with kubectl.

Imported when a lab is asked for: it needs the packages of the extra ``lab``.
"""

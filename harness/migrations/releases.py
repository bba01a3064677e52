"""The Kubernetes, Kube-OVN and OVS releases of stored data that records none."""

from __future__ import annotations

UNRECORDED_RELEASES = {"kubernetes": "1.20", "kubeOvn": "v1.13.15", "ovs": "3.1"}
"""The releases on which ovnswap 0.9.0 and earlier ran such data. On others, it would reproduce a different run."""

"""Inputs and markers for the tests that run programs in the gate's sandbox."""

import pytest

from harness.emulator.sandbox import bubblewrap

SANDBOX_PROBLEM = bubblewrap.unavailable_reason()
in_a_sandbox = pytest.mark.skipif(bool(SANDBOX_PROBLEM), reason=f"the sandbox is unavailable: {SANDBOX_PROBLEM}")
RECOVERY = """# nb and sb have no majority any more

```
kubectl -n kube-system scale deploy ovn-central --replicas=0
```

In a container of Kube-OVN's image on the first node:

```
docker run -it -v /etc/origin/ovn:/etc/ovn kube-ovn bash
cd /etc/ovn
ovsdb-tool cluster-to-standalone nb.copy ovnnb_db.db
ovsdb-tool cluster-to-standalone sb.copy ovnsb_db.db
exit
```

## 清理每个 ovn-central 节点

```
mv /etc/origin/ovn/ovnnb_db.db /etc/origin/ovn/ovnsb_db.db /tmp
```

## The copies

```
mv /etc/origin/ovn/nb.copy /etc/origin/ovn/ovnnb_db.db
mv /etc/origin/ovn/sb.copy /etc/origin/ovn/ovnsb_db.db
kubectl -n kube-system scale deploy ovn-central --replicas=3
kubectl -n kube-system rollout status deploy ovn-central
```
"""

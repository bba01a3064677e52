"""A sample runbook for the tests of lint and the gate."""

ADD_RUNBOOK = """\
```
kubectl ko nb backup
kubectl ko sb backup
kubectl ko nb status
kubectl ko sb status
ssh <node> rm -rf /etc/origin/ovn
kubectl label node <node> kube-ovn/role=master
kubectl scale deployment ovn-central --replicas=4
kubectl set env deployment/ovn-central NODE_IPS=172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6
kubectl rollout status deployment/ovn-central
kubectl set env daemonset/ovs-ovn OVN_DB_IPS=172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6
kubectl set env deployment/kube-ovn-controller OVN_DB_IPS=172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6
kubectl rollout status deployment/kube-ovn-controller
```
"""

NODE ?= ams-n4
IPS  := 172.30.0.1,172.30.0.2,172.30.0.3,172.30.0.4
K    := kubectl -n kube-system

.PHONY: add check backup join clients
add: check backup clients join

check:
	@for db in nb sb; do \
	  test "$$(kubectl ko $$db status | grep -cE 'last msg [0-9]{1,4} ms')" -eq 2 || exit 1; \
	done

backup:
	kubectl ko nb backup
	kubectl ko sb backup

join:
	ssh $(NODE) rm -rf /etc/origin/ovn
	kubectl label node $(NODE) kube-ovn/role=master
	$(K) scale deploy/ovn-central --replicas=4
	$(K) set env deploy/ovn-central NODE_IPS=$(IPS)
	for i in $$(seq 120); do \
	  $(K) rollout status deploy/ovn-central --timeout=3s && exit 0; \
	  pod=$$($(K) get pod -l app=ovn-central --field-selector spec.nodeName=$(NODE) -o name | head -n 1); \
	  ctl="$(K) exec $$pod -c ovn-central -- ovn-appctl -t /var/run/ovn/ovnnb_db.ctl"; \
	  if $$ctl cluster/status OVN_Northbound | grep -qx 'Role: leader'; then $$ctl cluster/failure-test transfer-leadership; fi; \
	done; exit 1

clients:
	$(K) set env ds/ovs-ovn OVN_DB_IPS=$(IPS)
	$(K) set env deploy/kube-ovn-controller OVN_DB_IPS=$(IPS)
	$(K) rollout status ds/ovs-ovn --timeout=10m
	$(K) rollout status deploy/kube-ovn-controller --timeout=10m

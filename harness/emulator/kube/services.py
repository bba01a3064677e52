"""Allocate cluster IPs and node ports for Services, and compute their endpoints."""

from collections.abc import Iterator
from ipaddress import ip_network

from fake_kube import api_errors, resources, selectors
from fake_kube.cluster import Cluster
from fake_kube.objects import Object, Phase, uid
from harness.cluster import CENTRAL

SERVICE_PORTS = {"ovn-nb": 6641, "ovn-sb": 6642, "ovn-northd": 6643}
"""Kube-OVN's Services and their ports. Each selects the pod with its leader label, such as ``ovn-nb-leader``."""
SERVICE_CIDR = ip_network("10.96.0.0/16")


def _default_spec(kube: Cluster) -> Object:
    traffic_policy = {"internalTrafficPolicy": "Cluster"} if kube.kubernetes.version >= (1, 22) else {}
    return {**traffic_policy, "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"}


def initial_services(kube: Cluster) -> Iterator[Object]:
    """Yield the ``kubernetes`` Service and Kube-OVN's Services (charts/kube-ovn/templates/nb-svc.yaml and others)."""
    yield _build_service(
        "default", "kubernetes", 1, {"name": "https", "port": 443, "targetPort": 6443}, _default_spec(kube)
    )
    for number, (name, port) in enumerate(SERVICE_PORTS.items(), start=11):
        extra = _default_spec(kube) | {"selector": {"app": CENTRAL, f"{name}-leader": "true"}}
        yield _build_service(kube.namespace, name, number, {"name": name, "port": port, "targetPort": port}, extra)


def _build_service(namespace: str, name: str, number: int, port: Object, extra: Object) -> Object:
    spec: Object = {
        "clusterIP": str(SERVICE_CIDR[number]),
        "clusterIPs": [str(SERVICE_CIDR[number])],
        "ports": [port | {"protocol": "TCP"}],
    }
    spec |= {"sessionAffinity": "None", "type": "ClusterIP", **extra}
    meta = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": spec, "status": {"loadBalancer": {}}}


def allocate_addresses(kube: Cluster, item: Object, old: Object) -> Object:
    """Return a Service with its cluster IP and node ports allocated.

    ``old`` is {} for a new Service. Raise Refusal if the requested IP is already allocated or out of range.
    """
    spec, before = item["spec"], old.get("spec", {})
    if spec.get("type") == "ExternalName" or spec == before:
        return item
    others = [service["spec"] for service in kube.store.list("Service")]
    taken = [other.get("clusterIP") for other in others]
    address = spec.get("clusterIP") or before.get("clusterIP")
    if not address:
        address = next(
            candidate
            for candidate in map(str, map(SERVICE_CIDR.__getitem__, range(40_001, 2**16)))
            if candidate not in taken
        )
    elif address not in ("None", before.get("clusterIP")):
        why = "provided IP is already allocated" if address in taken else ""
        why = why if address.startswith("10.96.") else "the provided network does not match the current range"
        if why:
            message = f'spec.clusterIPs: Invalid value: ["{address}"]: failed to allocate IP {address}: {why}'
            raise api_errors.invalid(resources.SERVICES, item["metadata"].get("name", ""), message)
    spec = _default_spec(kube) | spec | {"clusterIP": address, "clusterIPs": [address]}
    if spec["type"] in ("NodePort", "LoadBalancer"):
        used = {port.get("nodePort") for other in (spec, *others) for port in other.get("ports", ())}
        free = (number for number in range(30086, 32768) if number not in used)
        old_ports = {port["port"]: port.get("nodePort") for port in before.get("ports", ())}
        ports = [{"nodePort": old_ports.get(port["port"]) or next(free), **port} for port in spec["ports"]]
        spec = {"externalTrafficPolicy": "Cluster", **spec, "ports": ports}
    return {**item, "spec": spec}


def endpoint_slices(kube: Cluster) -> Iterator[Object]:
    """Yield an EndpointSlice for each Service that has a selector."""
    for service in kube.store.list("Service"):
        meta, spec = service["metadata"], service["spec"]
        if not spec.get("selector"):
            continue
        matches = selectors.compile_label_selector(selectors.format_selector({"matchLabels": spec["selector"]}))
        pods = [pod for pod in kube.pods.values() if pod.phase is Phase.RUNNING and pod.address and matches(pod.item)]
        pods = [pod for pod in pods if pod.item["metadata"]["namespace"] == meta["namespace"]]
        endpoint_list = [
            {
                "addresses": [pod.address],
                "conditions": {"ready": pod.ready and not pod.terminating},
                "nodeName": pod.node,
                "targetRef": {"kind": "Pod", "name": pod.item["metadata"]["name"], "namespace": meta["namespace"]},
            }
            for pod in pods
        ]
        metadata = {key: meta[key] for key in ("name", "namespace", "creationTimestamp")}
        metadata |= {"uid": uid("EndpointSlice", meta["uid"]), "labels": {"kubernetes.io/service-name": meta["name"]}}
        container_ports = (
            entry
            for pod in pods[:1]
            for container in pod.item["spec"]["containers"]
            for entry in container.get("ports", ())
        )
        by_name, ports = {entry.get("name"): entry["containerPort"] for entry in container_ports}, list[Object]()
        for port in spec.get("ports", ()):  # The target port may be the name of a container port.
            number = port["targetPort"] if isinstance(port["targetPort"], int) else by_name.get(port["targetPort"])
            ports.append(
                {key: port[key] for key in ("name", "protocol") if key in port} | {"port": number or port["port"]}
            )
        fields = {"metadata": metadata, "addressType": "IPv4", "endpoints": endpoint_list, "ports": ports}
        yield {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", **fields}


def endpoints(kube: Cluster) -> Iterator[Object]:
    """Yield the legacy Endpoints objects that correspond to :func:`endpoint_slices`."""
    for endpoint_slice in endpoint_slices(kube):
        ready = [endpoint for endpoint in endpoint_slice["endpoints"] if endpoint["conditions"]["ready"]]
        addresses = [
            {"ip": endpoint["addresses"][0], "nodeName": endpoint["nodeName"], "targetRef": endpoint["targetRef"]}
            for endpoint in ready
        ]
        meta = {key: part for key, part in endpoint_slice["metadata"].items() if key != "labels"}
        subsets = {"subsets": [{"addresses": addresses, "ports": endpoint_slice["ports"]}]} if addresses else {}
        yield {"apiVersion": "v1", "kind": "Endpoints", "metadata": meta | {"uid": uid(meta["uid"])}, **subsets}

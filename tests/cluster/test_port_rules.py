"""Tests for the classification of ports, with the rows and objects that Kube-OVN creates."""

import pytest

from harness.cluster.nb_ports import (
    OwnerResource,
    PortOwners,
    Switch,
    classify_port,
    find_orphans,
    find_shared_addresses,
    find_wrong_pin,
    match_ports,
    parse_port,
    parse_router_ports,
)

MAC, IP, OTHER_IP = "0a:00:00:00:00:01", "10.16.0.2", "10.16.0.9"


def port(name="web.team", owner="team/web", ips=IP, vendor="kube-ovn", kind="", switch="net", options=None):
    ids = [[key, value] for key, value in (("pod", owner), ("vendor", vendor)) if value]
    row = {"name": name, "type": kind, "addresses": ["set", [f"{MAC} {ips}", "unknown"]], "external_ids": ["map", ids]}
    row["options"] = ["map", list((options or {}).items())]
    return parse_port(name, Switch(switch, switch), row)


def interface(ip=IP, mac=MAC, switch="net", provider="ovn", allocated="true"):
    values = {"ip_address": ip, "mac_address": mac, "logical_switch": switch, "allocated": allocated}
    return {f"{provider}.kubernetes.io/{key}": value for key, value in values.items() if value}


def pod(annotations, name="web", parent="", phase="Running", **metadata):
    metadata = {"name": name, "namespace": "team", "annotations": annotations, **metadata}
    metadata["ownerReferences"] = [{"kind": parent, "name": "web"}] if parent else []
    return OwnerResource.PODS, {"metadata": metadata, "spec": {"restartPolicy": "Never"}, "status": {"phase": phase}}


def launcher(annotations):
    return pod(annotations, "virt-launcher-web", "VirtualMachineInstance")


def ip_object(pod_type="", ip=IP, name="web.team", **metadata):
    spec = {"podType": pod_type, "ipAddress": ip, "macAddress": MAC, "subnet": "net"}
    return OwnerResource.IPS, {"metadata": {"name": name, **metadata}, "spec": spec}


def vip(ip):
    spec = {"namespace": "team", "subnet": "net"}
    return OwnerResource.VIPS, {"metadata": {"name": "web"}, "spec": spec, "status": {"v4ip": ip}}


def node(name, ip):
    return OwnerResource.NODES, {"metadata": {"name": name, "annotations": interface(ip)}}


MACHINE = OwnerResource.MACHINES, {"metadata": {"name": "web", "namespace": "team"}}
SECONDARY = port("web.team.fast.team.ovn")
QUERIER = port("mcast-querier.net", "default/mcast-querier.net")

KEPT = {
    "running pod": (port(), pod(interface())),
    "terminating pod": (port(), pod(interface(), deletionTimestamp="2026-01-01T00:00:00Z")),
    "pod under inspection": (port(), pod(interface(allocated=""))),
    "dots in pod name": (port("a.b.team", "team/a.b"), pod(interface(), "a.b")),
    "other notation": (port(ips=f"{IP} fd00::a"), pod(interface(f"FD00:0::A,{IP}", MAC.upper()))),
    "MAC only": (port(ips=""), pod(interface(ip=""))),
    "secondary interface": (SECONDARY, pod(interface(OTHER_IP) | interface(provider="fast.team.ovn"))),
    "running machine": (port(), launcher(interface())),
    "machine without keep-vm-ip": (port("virt-launcher-web.team", "team/virt-launcher-web"), launcher(interface())),
    "migrating machine": (port(), launcher({}), launcher(interface())),
    "stopped machine": (port(), MACHINE, ip_object("VirtualMachine")),
    "starting machine": (port(), MACHINE, ip_object("VirtualMachine"), launcher({})),
    "secondary interface of stopped machine": (SECONDARY, MACHINE, ip_object("VirtualMachine", name=SECONDARY.name)),
    "StatefulSet without pod": (port(), ip_object("StatefulSet")),
    "failed StatefulSet pod": (port(), pod(interface(), parent="StatefulSet", phase="Failed")),
    "reserved IP": (port(), ip_object(labels={"ovn.kubernetes.io/ip_reserved": "true"})),
    "VIP": (port(), vip(IP)),
    "VIP without namespace": (port("web.", ""),),
    "node": (port("node-a", ""), node("a", IP)),
    "external gateway": (port("node-1", ""), node("node-1", OTHER_IP)),
    "multicast querier": (QUERIER,),
    "Neutron": (port("5f1c", "", vendor=""), pod(interface())),
    "other vendor": (port(vendor="other"),),
    **{kind: (port(kind=kind),) for kind in ("router", "localnet", "virtual", "remote")},
}
IN_DOUBT = {
    "pod being created": (port(), pod({})),
    "pod being created with stale IP object": (port(), pod({}), ip_object("StatefulSet", OTHER_IP)),
    "address only requested": (port(), pod(interface(OTHER_IP, allocated=""))),
    "interface being added": (SECONDARY, pod(interface(OTHER_IP))),
    "migration target being created": (port(), launcher(interface(OTHER_IP)), launcher({})),
    "additional address": (port(ips=f"{IP} {OTHER_IP}"), pod(interface())),
    "machine without IP object": (port(), MACHINE),
    "leftover IP object": (port(), ip_object()),
    "VIP being created": (port(), vip("")),
    "changed VIP": (port(), vip(OTHER_IP)),
    "deleted node": (port("node-a", ""),),
    "changed node": (port("node-a", ""), node("a", OTHER_IP)),
    "querier with address of pod": (QUERIER, pod(interface())),
}
OUTDATED = {
    "deleted pod": (port(),),
    "same name in other namespace": (port(), pod(interface(), namespace="other")),
    "completed pod": (port(), pod(interface(), phase="Succeeded")),
    "failed pod": (port(), pod(interface(), phase="Failed")),
    "new IP": (port(), pod(interface(OTHER_IP))),
    "new IP despite reservation": (port(), pod(interface(OTHER_IP)), ip_object("StatefulSet")),
    "new IPv6": (port(ips=f"{IP} fd00::a"), pod(interface(f"{IP},fd00::b"))),
    "new MAC": (port(), pod(interface(mac="0a:00:00:00:00:02"))),
    "new switch": (port(), pod(interface(switch="other"))),
    "new secondary IP": (SECONDARY, pod(interface() | interface(OTHER_IP, provider="fast.team.ovn"))),
    "re-created machine": (port(), MACHINE, ip_object("VirtualMachine", OTHER_IP)),
    "released reservation": (port(), ip_object("StatefulSet", deletionTimestamp="2026-01-01T00:00:00Z")),
    "reassigned address": (port(), ip_object(), pod(interface(), "other")),
}


def index(*objects, denied=None):
    owners = PortOwners(denied=[denied] if denied else [])
    for resource, item in objects:
        if resource is not denied:
            owners.add(resource, item)
    return owners


def classify(row, *objects, denied=None):
    return classify_port(row, index(*objects, denied=denied))


@pytest.mark.parametrize("case", KEPT)
def test_classify_port_keeps_port(case):
    assert classify(*KEPT[case]) is None


@pytest.mark.parametrize("case", IN_DOUBT)
def test_classify_port_reports_doubt(case):
    assert not classify(*IN_DOUBT[case]).is_outdated


@pytest.mark.parametrize("case", OUTDATED)
def test_classify_port_finds_outdated_port(case):
    assert classify(*OUTDATED[case]).is_outdated


@pytest.mark.parametrize("denied", OwnerResource)
def test_missing_permission_never_causes_deletion(denied):
    for name, case in (KEPT | IN_DOUBT).items():
        suspect = classify(*case, denied=denied)
        assert suspect is None or not suspect.is_outdated, name


def test_shared_addresses_are_found_only_within_one_switch():
    harmless = [port("a"), port("b", switch="other"), port("c", kind="virtual"), port("d", ips="fd00::1 fd00::1")]
    assert not find_shared_addresses(harmless)
    (sharing,) = find_shared_addresses([*harmless, port("e", ips="fd00:0::1/64", vendor="")]).values()
    assert [row.name for row in sharing] == ["d", "e"]


OTHER_MAC = "0a:00:00:00:00:02"
NODE_PORT = port("node-a", "")


@pytest.mark.parametrize(
    ("ports", "objects", "serves_cluster"),
    [
        pytest.param([NODE_PORT], [node("a", IP)], True, id="node"),
        pytest.param([NODE_PORT, port("node-b", "")], [node("a", IP), node("c", IP)], True, id="replaced nodes"),
        pytest.param([port()], [pod(interface())], True, id="pod"),
        pytest.param([port()], [], False, id="no objects"),
        pytest.param([], [node("a", IP)], False, id="no ports"),
        pytest.param([port()], [pod(interface(mac=OTHER_MAC))], False, id="same name and IP in other cluster"),
        pytest.param([port()], [pod(interface(mac=""))], False, id="unknown MAC"),
        pytest.param([port(), NODE_PORT], [pod(interface()), node("b", IP)], False, id="fixed MAC in other cluster"),
    ],
)
def test_match_ports_needs_port_of_this_cluster(ports, objects, serves_cluster):
    assert match_ports(ports, index(*objects)).serves_cluster is serves_cluster


@pytest.mark.parametrize(
    ("owner", "is_missing"),
    [
        pytest.param(pod(interface()), True, id="running pod"),
        pytest.param(pod(interface(provider="fast.team.ovn")), True, id="secondary interface"),
        pytest.param(node("a", IP), True, id="node"),
        pytest.param(pod(interface(allocated="")), False, id="starting pod"),
        pytest.param(pod(interface(), deletionTimestamp="2026-01-01T00:00:00Z"), False, id="terminating pod"),
        pytest.param(pod(interface(), phase="Succeeded"), False, id="completed pod"),
        pytest.param(pod(interface(), parent="StatefulSet", phase="Failed"), False, id="failed StatefulSet pod"),
        pytest.param(pod(interface(provider="macvlan.team")), False, id="address without OVN"),
    ],
)
def test_match_ports_expects_port_only_for_allocated_interface(owner, is_missing):
    assert bool(match_ports([], index(owner)).missing) is is_missing


@pytest.mark.parametrize("name", ["web.team", "virt-launcher-web.team"])
def test_match_ports_accepts_either_port_name_of_machine(name):
    assert not match_ports([port(name)], index(launcher(interface()))).missing


def on_node(name, owner):
    resource, item = owner
    return resource, {**item, "spec": {**item["spec"], "nodeName": name}}


@pytest.mark.parametrize(
    ("pin", "nodes", "is_wrong"),
    [
        ("a", "b", True),
        ("a,b", "b", True),
        ("a", "", True),
        ("a", "a", False),
        ("a", "ab", False),
        ("a,b", "ab", False),
        ("", "b", False),
    ],
)
def test_find_wrong_pin_compares_pin_with_nodes_of_machine(pin, nodes, is_wrong):
    row, pods = port(options={"requested-chassis": pin}), [on_node(name, launcher(interface())) for name in nodes]
    assert (find_wrong_pin(row, index(MACHINE, *pods)) is not None) is is_wrong
    assert find_wrong_pin(row, index(MACHINE, *pods, denied=OwnerResource.PODS)) is None


def test_find_wrong_pin_ignores_ordinary_pod():
    assert find_wrong_pin(port(options={"requested-chassis": "a"}), index(on_node("b", pod(interface())))) is None


def router_port(vendor="kube-ovn", **columns):
    return {"_uuid": ["uuid", "1"], "name": "vpc-net", "external_ids": ["map", [["vendor", vendor]]], **columns}


PATCH = port("net-vpc", "", kind="router", options={"router-port": "vpc-net"})


@pytest.mark.parametrize(
    ("row", "ports", "subnets", "is_orphan"),
    [
        pytest.param(router_port(), [], None, True, id="no switch"),
        pytest.param(router_port(), [PATCH], {"other"}, True, id="switch without Subnet"),
        pytest.param(router_port(), [PATCH], {"net"}, False, id="Subnet"),
        pytest.param(router_port(), [PATCH], None, False, id="Subnets unknown"),
        pytest.param(router_port(gateway_chassis=["uuid", "2"]), [PATCH], {"other"}, False, id="gateway"),
        pytest.param(router_port(peer="other-vpc"), [], None, False, id="peering"),
        pytest.param(router_port(options=["map", [["bfd-only", "true"]]]), [], None, False, id="BFD"),
        pytest.param(router_port(vendor="other"), [], None, False, id="other vendor"),
    ],
)
def test_find_orphans_reports_only_router_port_of_deleted_subnet(row, ports, subnets, is_orphan):
    assert bool(find_orphans(parse_router_ports([row]), ports, subnets)) is is_orphan

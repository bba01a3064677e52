"""A fake API server backed by a simulated cluster, for testing the kube backend."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from harness.cluster import DATABASES
from harness.cluster.kube_ovn_scripts import CHECKSUM_COMMAND, find_checksums
from harness.executor import LabExecutor
from tests.support.api_server import ApiServer, Socket, api_server
from tests.support.collect.script_checksums import format_checksums

PATHS = {"Node": "/api/v1/nodes", "Pod": "/api/v1/namespaces/{}/pods"}
APPS = "/apis/apps/v1/namespaces/{}/"


@contextmanager
def cluster_server(lab: LabExecutor, objects: list[dict[str, Any]]) -> Iterator[ApiServer]:
    """Yield an API server that serves ``objects`` and takes the output of exec requests from ``lab``."""
    view = lab.view()
    nodes = {pod.name: pod.node for pod in view.pods if pod.node is not None}

    def handle_exec(socket: Socket, command: list[str]) -> None:
        pod = re.search(r"/pods/([^/]+)/exec", socket.path)
        assert pod is not None
        socket.send(1, _exec_output(lab, nodes[pod[1]], command).encode())
        socket.end()

    with api_server() as server:
        major, minor = view.versions.kubernetes
        server.put("/version", {"major": str(major), "minor": str(minor)})
        for item in objects:
            collection_path = PATHS.get(item["kind"], APPS + item["kind"].lower() + "s").format(
                item["metadata"].get("namespace")
            )
            server.put(f"{collection_path}/{item['metadata']['name']}", item)
        server.exec = handle_exec
        yield server


def _exec_output(lab: LabExecutor, node: str, command: list[str]) -> str:
    if command == ["true"]:  # The preflight check that exec works.
        return ""
    if tuple(command) == CHECKSUM_COMMAND:
        return format_checksums(find_checksums(lab.view().central_pod(node).release))
    if any("ovn-northd" in word and "appctl" in word for word in command):
        return lab.control_northd(node, "status").text
    if "--version" in command:
        return f"ovsdb-server (Open vSwitch) {lab.view().versions.ovs}.0\n"
    if "get-db-storage-status" in command[2]:
        return lab.status_text(next(db for db in DATABASES if db.schema in command), node).text + "status: ok\n"
    if command[3:4] == ["client-ports"]:
        source = lab.view().node(node).address
        targets = (address for address in command[4:] if address != source)
        return "".join(f"from {source} to {target} port {port}: open\n" for target in targets for port in (6641, 6642))
    if "tail -n" in command[2]:  # Each server log follows a heading, and has no warnings.
        return "".join(f"{heading}\n" for heading in re.findall(r"echo '(== \S+)'", command[2]))
    if "check-cluster" in command[2]:
        return ""
    if command[3:4] == ["ports"]:  # nb has a switch with ports.
        return '[{"rows":[{}]}]'
    assert "ls -1A" in command[2], command
    return "\n".join(lab.files(node).names or ())

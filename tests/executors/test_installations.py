"""Tests for creating a lab with custom installation settings."""

from contextlib import closing

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, Database
from harness.cluster.spec import ClusterSpec, ServerId
from harness.procedures.steps import Kick, RemoveDirectory, Unlabel


def test_lab_uses_namespace_label_directory_and_server_ids_from_spec() -> None:
    nodes = (("rack1", "10.7.0.11"), ("rack2", "10.7.0.12"), ("rack3", "10.7.0.13"))
    ids = (ServerId(Database.NB, "10.7.0.12", "beef"), ServerId(Database.SB, "10.7.0.11", "0a0b0c0d-1111"))
    spec = ClusterSpec(
        nodes=nodes, ids=ids, namespace="net", label=("role/db", ""), directory="/srv/ovn", versions=V1_17_6
    )
    with closing(executors.create("sim", spec)) as lab:
        view = lab.view()
        assert (view.namespace, view.label, view.directory) == ("net", ("role/db", ""), "/srv/ovn")
        assert [node.name for node in view.labelled()] == ["rack1", "rack2", "rack3"]
        server_ids = {(db, status.address.split("[")[1].split("]")[0]): status.server_id for db in DATABASES
                 for _, status in view.statuses(db)}  # fmt: skip
        assert [sid for sid in server_ids.values() if sid.startswith("beef")] == [server_ids[Database.NB, "10.7.0.12"]]
        assert server_ids[Database.SB, "10.7.0.11"].startswith("0a0b0c0d-1111-")
        assert all(len(sid) == 36 for sid in server_ids.values())
        assert Kick(Database.NB, "10.7.0.12").commands(view)[0].endswith("cluster/kick OVN_Northbound beef")
        assert Unlabel("rack2", view.label[0]).commands(view) == ("kubectl label node rack2 role/db-",)
        assert RemoveDirectory("rack2", view.directory).commands(view) == ("rm -rf /srv/ovn",)

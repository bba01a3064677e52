"""Tests that run the commands of the manifests in ``examples/in-cluster`` with the permissions that they grant."""

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest
import trustme
from click.testing import Result

from fake_kube.api_errors import Refusal
from harness.emulator.server.rbac import RequestAttributes
from harness.errors import ExitCode
from harness.executors.backend import ApiRequestError
from harness.executors.kube import kubeconfig, list_cache, ovsdb_commands, pod_exec
from tests.support import in_cluster
from tests.support.cli import ovnswap
from tests.support.in_cluster import FILES, FINAL_EXIT_CODES, NAMESPACE, VARIABLES, Grant
from tests.support.operations.backend_adapter import METHOD, LabApi
from tests.support.operations.operators import Operators
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

VERBS = {"read": "get", "replace": "update"}
"""The RBAC verbs that differ from the method names of the package ``kubernetes``."""
GROUPS = {"core": "", "apps": "apps", "leases": "coordination.k8s.io"}


class ExamplePod:
    """Runs a workload's command as its service account. ``used`` collects the permissions that the command needed."""

    def __init__(self, workload: str, operators: Operators, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.used: set[Grant] = set()
        self._workload, self._uid, self._root = workload, operators.uid, root
        for item in in_cluster.load(workload):
            if "Role" in item["kind"]:
                operators.lab.kube.store.create(item["kind"], item["metadata"].get("namespace", ""), item)
        pod = in_cluster.pod_spec(workload)
        for mount in pod["containers"][0]["volumeMounts"]:
            (root / mount["mountPath"].lstrip("/")).mkdir(parents=True)
        access = self._access = operators._api._access
        access.token = access.token_for(NAMESPACE, pod["serviceAccountName"])
        (root / "token").write_text(access.token)
        monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", root)
        trustme.CA().cert_pem.write_to_path(root / "ca.crt")
        send, start_exec = LabApi.request, pod_exec.ExecJob

        def request(client: LabApi, api: str, method: str, *args: Any, **options: Any) -> Any:
            if api in GROUPS:
                verb, noun = METHOD.fullmatch(method).groups()
                name = args[0] if verb not in ("list", "create") else ""
                namespace = NAMESPACE if "_namespaced_" in method else ""
                self._authorize(VERBS.get(verb, verb), f"{noun.replace('_', '')}s", GROUPS[api], namespace, name)
            elif api == "access":  # apply refuses to start without the permissions that it reviews.
                asked = args[0]["spec"]["resourceAttributes"]
                resource = "/".join(filter(None, (asked["resource"], asked.get("subresource"))))
                self.used.add((asked["verb"], resource, asked.get("group", "")))
            return send(client, api, method, *args, **options)

        def exec_job(api: LabApi, place: pod_exec.ContainerRef, *rest: Any) -> Any:
            for verb in ("get", "create"):  # The verb depends on the Kubernetes release.
                self._authorize(verb, "pods/exec", "", place.namespace, place.pod)
            return start_exec(api, place, *rest)

        monkeypatch.setattr(LabApi, "request", request)
        for module in (pod_exec, ovsdb_commands):
            monkeypatch.setattr(module, "ExecJob", exec_job)

    def _authorize(self, verb: str, resource: str, group: str, namespace: str, name: str) -> None:
        user = self._access.authenticate(f"Bearer {self._access.token}")
        try:
            self._access.check(user, RequestAttributes(verb, resource, group, namespace, name))
        except Refusal as refusal:
            raise ApiRequestError(refusal.code, refusal.status["message"], sent=False) from None
        self.used.add((verb, resource, group))

    @property
    def denied(self) -> set[Grant]:
        return {act[:3] for _, act in self._access.refused}

    def run(self, node: str = "kube-ovn-control-plane") -> Result:
        config = in_cluster.settings(self._uid, "127.0.0.1", 1)
        arguments, environment = in_cluster.command(self._workload, config, node, str(self._root))
        return ovnswap(*arguments, env=environment)


@pytest.mark.parametrize(
    ("workload", "files"),
    [
        ("backup", ["backups/*/backup-*/ovnnb_db.db", "backups/*/backup-*/ovnsb_db.db"]),
        ("status", ["textfile/ovnswap.prom"]),
        pytest.param(
            "replace",
            ["state/ovnswap/*/journal.jsonl", *(f"state/ovnswap/*/backups/*ovn{db}_db.db.*" for db in ("nb", "sb"))],
            marks=pytest.mark.slow,
        ),
    ],
    ids=list(FILES),
)
def test_command_needs_exactly_granted_permissions_and_writes_to_volume(
    workload: str, files: list[str], operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    client = operators.lab.client()
    client.start()  # An empty database is not backed up.
    operators.lab.sleep(5.0)
    client.stop()
    pod = ExamplePod(workload, operators, tmp_path / "pod", monkeypatch)
    result = pod.run()
    assert result.exit_code == ExitCode.OK, result.output
    assert [len(list((tmp_path / "pod").glob(pattern))) for pattern in files] == [1] * len(files)

    monkeypatch.setattr(list_cache, "MAX_UNCACHED_NODES", 0)  # A large cluster is read with other requests.
    result = pod.run()
    assert result.exit_code == ExitCode.OK, result.output
    assert pod.used == in_cluster.grants(workload)
    # This request only improves the error for an unsupported installation.
    assert pod.denied == {("list", "statefulsets", "apps")}


def test_job_excludes_old_node_and_its_command_refuses_to_run_there(
    operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = VARIABLES["OLD_NODE"]
    required = in_cluster.pod_spec("replace")["affinity"]["nodeAffinity"][
        "requiredDuringSchedulingIgnoredDuringExecution"
    ]
    exclusion = {"key": "metadata.name", "operator": "NotIn", "values": [old]}
    assert required["nodeSelectorTerms"] == [{"matchFields": [exclusion]}]
    assert ExamplePod("replace", operators, tmp_path / "pod", monkeypatch).run(old).exit_code == ExitCode.REFUSED


def test_job_fails_without_retry_on_exactly_final_exit_codes() -> None:
    """The first matching rule applies, so an eviction must not turn a final exit code into a retry."""
    first = in_cluster.job_spec("replace")["podFailurePolicy"]["rules"][0]
    assert (first["action"], first["onExitCodes"]["operator"]) == ("FailJob", "In")
    assert first["onExitCodes"]["values"] == list(FINAL_EXIT_CODES)


@pytest.mark.parametrize("workload", FILES)
def test_pod_is_independent_of_pod_network_and_runs_as_image_user(workload: str) -> None:
    pod = in_cluster.pod_spec(workload)
    assert (pod["hostNetwork"], pod["dnsPolicy"]) == (True, "Default")
    _, environment = in_cluster.command(workload, in_cluster.settings("uid", "127.0.0.1", 6443), "node", "")
    assert (environment["KUBERNETES_SERVICE_HOST"], environment["KUBERNETES_SERVICE_PORT"]) == ("127.0.0.1", "6443")
    user, group = pod["securityContext"]["runAsUser"], pod["securityContext"]["runAsGroup"]
    assert user != 0
    assert re.findall(r"(?m)^USER (.*)", (ROOT / "Dockerfile").read_text()) == [f"{user}:{group}"]


def test_docker_context_includes_every_file_of_wheel() -> None:
    wheel = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    included = re.findall(r"(?m)^!(.*)", (ROOT / ".dockerignore").read_text())
    needed = [*wheel["packages"], *wheel["force-include"]]
    assert [path for path in needed if not any(map(Path(path).is_relative_to, included))] == []

"""Tests that problems with a kubeconfig or its cluster cause a one-line error and the right exit code."""

import socket
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")


from harness.errors import BadInput, ExitCode, Refused
from tests.support.api_server import DEPLOYMENT, UID, ApiServer, api_server, deployment, fill, kubeconfig, status
from tests.support.cli import error_message, error_of, ovnswap
from tests.support.messages import labeled, mentions

NAMESPACE = "/api/v1/namespaces/kube-system"
EVERYWHERE = "/apis/apps/v1/deployments"


def report_stopped_server(socket, words: list[str]) -> None:
    if "cluster/status" in " ".join(words):
        socket.fail("container not running")
    else:
        socket.end()


@pytest.fixture
def server() -> Iterator[ApiServer]:
    with api_server() as running:
        fill(running)
        running.exec = report_stopped_server
        yield running


@pytest.fixture
def cluster_options(server: ApiServer, tmp_path: Path) -> tuple[str, ...]:
    config = kubeconfig(tmp_path / "config", server.url)
    return ("--backend", "kube", "--kubeconfig", str(config), "--context", "lab", "--allow-cluster", UID)


@pytest.mark.parametrize(
    "command",
    [("status",), ("plan", "remove", "n2"), ("apply", "remove", "n2", "--yes")],
    ids=lambda words: words[0],
)
def test_command_refuses_separate_database_containers(
    server: ApiServer, cluster_options: tuple[str, ...], command: tuple[str, ...]
) -> None:
    central = deployment()
    central["spec"]["template"]["spec"]["containers"] += [{"name": name} for name in ("ovn-nb", "ovn-sb", "ovn-northd")]
    server.put(DEPLOYMENT, central)
    result = ovnswap(*command, *cluster_options)
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_of(result, Refused).seen, "ovn-nb", "ovn-sb")


def test_status_rejects_missing_kubeconfig(tmp_path: Path) -> None:
    missing = ("--kubeconfig", str(tmp_path / "nowhere"), "--context", "lab", "--allow-cluster", UID)
    result = ovnswap("status", "--backend", "kube", *missing)
    assert result.exit_code == ExitCode.USAGE
    error = error_of(result, BadInput)
    assert mentions(error.seen, tmp_path / "nowhere")
    assert mentions(error.todo, "--kubeconfig FILE", "KUBECONFIG")


@pytest.mark.parametrize("content", ["", "just words", "a: [", '{"contexts": 3}'])
def test_status_rejects_invalid_kubeconfig(tmp_path: Path, content: str) -> None:
    path = tmp_path / "config"
    path.write_text(content, encoding="utf-8")
    result = ovnswap("status", "--backend", "kube", "--kubeconfig", str(path), "--context", "lab")
    assert result.exit_code == ExitCode.USAGE
    assert "kubeconfig" in error_message(result)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda options: options[:4], ("current-context", "--context NAME", "lab")),
        (lambda options: (*options[:4], "--context", "prod"), ("'prod'", "--context NAME", "lab")),
        (lambda options: options[:6], (f"--allow-cluster {UID}",)),
        (lambda options: (*options[:7], "another"), (UID, "another")),
    ],
)
def test_status_requires_matching_context_and_cluster_uid(
    server: ApiServer,
    cluster_options: tuple[str, ...],
    change: Callable[[tuple[str, ...]], tuple[str, ...]],
    expected: tuple[str, ...],
) -> None:
    result = ovnswap("status", *change(cluster_options))
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), *expected)
    assert [path for _, path in server.requests if path != NAMESPACE] == []


def test_status_is_refused_if_credentials_expired(server: ApiServer, cluster_options: tuple[str, ...]) -> None:
    server.answers["GET", NAMESPACE] = status(401, "Unauthorized")
    result = ovnswap("status", *cluster_options)
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_of(result, Refused).seen, "Unauthorized")


def test_status_fails_if_api_server_is_unreachable(tmp_path: Path) -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        config = kubeconfig(tmp_path / "config", f"http://127.0.0.1:{unused.getsockname()[1]}")
        arguments = ("--kubeconfig", str(config), "--context", "lab", "--allow-cluster", UID)
        result = ovnswap("status", "--backend", "kube", *arguments)
    assert result.exit_code == ExitCode.FAILED
    error = error_of(result)
    assert mentions(error.seen, "context lab")
    assert mentions(error.todo, "kubectl --context lab get namespace kube-system")


def test_status_is_refused_if_ovn_central_is_not_installed(server: ApiServer, cluster_options: tuple[str, ...]) -> None:
    del server.objects[DEPLOYMENT]
    result = ovnswap("status", *cluster_options)
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_of(result, Refused).seen, "deployment/ovn-central")


def test_discovery_finds_ovn_central_in_other_namespace(server: ApiServer, cluster_options: tuple[str, ...]) -> None:
    item = deployment()
    item["metadata"]["namespace"] = "cozy-kubeovn"
    server.objects[DEPLOYMENT.replace("kube-system", "cozy-kubeovn")] = item
    del server.objects[DEPLOYMENT]
    server.answers["GET", EVERYWHERE] = (200, {"items": [item]})
    result = ovnswap("lock", "show", *cluster_options[2:])
    assert result.exit_code == ExitCode.OK
    assert any("/namespaces/cozy-kubeovn/leases/" in path for _, path in server.requests)


def test_discovery_works_with_role_limited_to_one_namespace(
    server: ApiServer, cluster_options: tuple[str, ...]
) -> None:
    server.answers["GET", EVERYWHERE] = status(403, "deployments.apps is forbidden")
    server.answers["GET", "/apis/apps/v1/statefulsets"] = status(403, "statefulsets.apps is forbidden")
    result = ovnswap("lock", "show", *cluster_options[2:])
    assert result.exit_code == ExitCode.OK
    assert any("/namespaces/kube-system/leases/" in path for _, path in server.requests)


def test_status_reports_unsafe_if_no_server_responds(cluster_options: tuple[str, ...]) -> None:
    result = ovnswap("status", *cluster_options)
    assert result.exit_code == ExitCode.OK
    assert result.stdout.startswith("NOT safe to work")
    assert mentions(result.stdout.splitlines()[0], "nb", "sb")


def test_plan_is_refused_if_pod_is_not_ready(server: ApiServer, cluster_options: tuple[str, ...]) -> None:
    item = server.objects[f"{NAMESPACE}/pods/ovn-central-2"]
    item["status"]["conditions"][0]["status"] = "False"
    result = ovnswap("plan", "remove", "n3", *cluster_options)
    assert result.exit_code == ExitCode.REFUSED
    assert any(mentions(check, "REFUSED", "ovn-central-2", "n2", "Ready") for check in labeled(result.stdout, "check"))
    assert server.changes() == []


def test_apply_lists_valid_nodes_if_node_is_unknown(server: ApiServer, cluster_options: tuple[str, ...]) -> None:
    result = ovnswap("apply", "remove", "n9", *cluster_options, "--yes")
    assert result.exit_code == ExitCode.USAGE
    error = error_of(result, BadInput)
    assert mentions(error.seen, "n9")
    assert mentions(error.todo, "n1", "n2", "n3")


def test_apply_is_refused_before_any_change_if_permission_is_missing(
    server: ApiServer, cluster_options: tuple[str, ...], tmp_path: Path
) -> None:
    server.lacking = {("patch", "deployments")}
    result = ovnswap("apply", "remove", "n3", *cluster_options, "--yes", "--journal", str(tmp_path / "journal"))
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_of(result, Refused).seen, "patch deployments.apps -n kube-system")
    assert server.changes() == []


def test_documented_plan_is_refused_on_release_that_deletes_database_after_kick(
    server: ApiServer, cluster_options: tuple[str, ...]
) -> None:
    container = server.objects[DEPLOYMENT]["spec"]["template"]["spec"]["containers"][0]
    container["image"] = "docker.io/kubeovn/kube-ovn:v1.16.1"
    result = ovnswap("plan", "remove", "n3", "--procedure", "documented", *cluster_options)
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_of(result, Refused).seen, "VERSION", "v1.16.1")

"""Tests that ``apply`` is refused before any change if a required permission of ``ci/rbac.yaml`` is missing."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from tests.support.export_requests import EXPORT_ONLY_PERMISSIONS
from tests.support.kind.objects import objects
from tests.support.kind.operators import CommandResult, Operator, cli_environment
from tests.support.kind.restricted_users import Permission, Users, is_allowed, shipped_permissions

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(1800)]


def test_apply_is_refused_for_each_missing_permission(
    shared_lab: KindExecutor, users: Users, tmp_path: Path, ovn_record
) -> None:
    # The roles ovnswap-logs and ovnswap-ports are optional.
    permissions = tuple(
        granted
        for granted in shipped_permissions()
        if granted.resource != "pods/log"
        and granted.group not in ("kubeovn.io", "kubevirt.io")
        and (granted.verb, granted.resource, granted.group) not in EXPORT_ONLY_PERMISSIONS
    )
    assert len(permissions) > 15
    before = objects(shared_lab)
    node = shared_lab.view().labelled()[-1].name
    context = shared_lab.api.connection.context

    def lacking(number: int) -> Path:
        rest = tuple(p for p in permissions if not is_same_permission(p, permissions[number]))
        return users.with_permissions(f"ovnswap-lacks-{number}", rest, tmp_path / f"kubeconfig-{number}")

    configs = [lacking(number) for number in range(len(permissions))]
    wait_for_roles(shared_lab, configs, permissions, context)

    def refused(number: int) -> CommandResult:
        operator = Operator(shared_lab, cli_environment(shared_lab, configs[number]), tmp_path / f"state-{number}")
        try:
            return operator.type("apply", "remove", node)
        finally:
            operator.close()

    with ThreadPoolExecutor(2) as pool:
        answers = list(pool.map(refused, range(len(permissions))))
    errors = {}
    for permission, result in zip(permissions, answers, strict=True):
        assert result.code == ExitCode.REFUSED, f"without {permission}: {result.code} {result.err}"
        assert permission.resource.split("/")[0].rstrip("s") in result.complaint, f"without {permission}"
        assert "ci/rbac.yaml" in result.complaint
        errors[str(permission)] = result.complaint
    assert objects(shared_lab) == before
    ovn_record(refusals=errors)


def is_same_permission(first: Permission, other: Permission) -> bool:
    """Return whether both permissions allow the same action, even if different roles grant them."""
    return (first.group, first.resource, first.verb) == (other.group, other.resource, other.verb)


def wait_for_roles(lab: KindExecutor, configs: list[Path], permissions: tuple[Permission, ...], context: str) -> None:
    """Wait until the last role has reached all API servers. Each connection may go to a different server."""
    last = next(p for p in reversed(permissions) if not p.cluster and not is_same_permission(p, permissions[-1]))

    def known() -> bool:
        resource = last.resource.split("/")[0]
        return all(is_allowed(configs[-1], context, last.verb, resource, last.group) for _ in range(6))

    lab.wait(known, 60.0, "the API servers to apply the roles")

"""Check the pod network of a kind lab that runs Kube-OVN's chart."""

from harness.executor import LabExecutor


def assert_pod_network_works(executor: LabExecutor) -> None:
    """Assert that a new pod on each node gets an address, and that its node reaches it.

    Only Kube-OVN's chart on kind has a data plane. The other labs and the offline image have nothing to check.
    """
    if executor.name != "kind":
        return
    from harness.executors.kind import data_plane, lab_script

    if lab_script.uses_chart():
        problems = data_plane.find_network_problems(executor.view())
        assert not problems, "\n".join(problems)

"""Build the printed commands that update and inspect the pods of a DaemonSet.

The loops look up the nodes when they run, and query one node at a time.
"""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.util.quoting import word

_ADDRESSES = '.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value'
_READY = '.status.conditions[?(@.type=="Ready")].status'


class DaemonSetCommands:
    """The commands for the DaemonSet ``name``. The loops need the variables from :meth:`set_variables`."""

    def __init__(self, view: ClusterView, name: str) -> None:
        workload = view.workload(name)
        self._namespace = f"-n {word(view.namespace)}"
        self._get_daemonset = f"kubectl get daemonset {word(name)} {self._namespace}"
        self._pods_on_node = f'{self._namespace} -l "app=$app" --field-selector "spec.nodeName=$node"'
        self._nodes = "$nodes" if workload is not None and not workload.current else "${nodes:?has no pod}"

    def set_variables(self) -> tuple[str, ...]:
        """Return the commands that read the app label, the new addresses and the nodes."""
        return (
            f"app=$({self._get_daemonset} -o 'jsonpath={{.spec.template.metadata.labels.app}}')",
            f"new=$({self._get_daemonset} -o 'jsonpath={{.spec.template{_ADDRESSES}}}')",
            f"""nodes=$(kubectl get pod {self._namespace} -l "app=$app" -o 'jsonpath={{.items[*].spec.nodeName}}')""",
        )

    def print_lists(self) -> tuple[str, ...]:
        """Return the commands that print the distinct values of OVN_DB_IPS in the template and in the pods."""
        rows = f'{{range .items[*]}}{{{_ADDRESSES}}}{{"\\n"}}{{end}}'
        query = f"""kubectl get pod {self._namespace} -l "app=$app" -o 'jsonpath={rows}'"""
        return (*self.set_variables()[:2], f'{{ echo "$new"; {query}; }} | sort -u')

    def wait_for_pods(self) -> str:
        """Return a loop that waits until each Ready node has only an updated, Ready pod."""
        query = f"kubectl get pod {self._pods_on_node} -o 'jsonpath={{.items[*]{_ADDRESSES}}} {{.items[*]{_READY}}}'"
        is_updated = f'[ "$({query})" = "$new True" ]'
        is_down = """{ kubectl get node "$node" --no-headers 2>&1 | grep -E 'NotReady|Unknown |NotFound'; }"""
        return f"for node in {self._nodes}; do until {is_updated} || {is_down}; do sleep 3; done; done"

    def delete_pods(self, batch_size: int) -> str:
        """Return a loop that deletes the outdated pods on Ready nodes, and waits for their replacements."""
        pods = self._pods_on_node
        is_outdated = f"""[ "$(kubectl get pod {pods} -o 'jsonpath={{.items[*]{_ADDRESSES}}}')" != "$new" ]"""
        is_up = 'kubectl get node "$node" --no-headers | grep -v NotReady'
        wait = f"until kubectl wait pod {pods} --for=condition=Ready --timeout=60s; do sleep 3; done"
        restart = f"if {is_outdated} && {is_up}; then kubectl delete pod {pods}; {wait}; fi"
        if batch_size == 1:
            return f"for node in {self._nodes}; do {restart}; done"
        limit = f"n=$((n + 1)); [ $((n % {batch_size})) != 0 ] || wait"
        return f"for node in {self._nodes}; do {{ {restart}; }} & {limit}; done; wait"

    def wait_or_delete(self, batch_size: int) -> str:
        """Return a command that reads the update strategy, and deletes pods only if the DaemonSet does not surge."""
        fields = "{.spec.updateStrategy.type}/{.spec.updateStrategy.rollingUpdate.maxSurge}"
        return (
            f"strategy=$({self._get_daemonset} -o 'jsonpath={fields}') && case $strategy in "
            f"RollingUpdate/[1-9]*) {self.wait_for_pods()} ;; *) {self.delete_pods(batch_size)} ;; esac"
        )

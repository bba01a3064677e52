"""Check whether a script's run could have been different with the workers that its lab has omitted."""

import shlex

from harness.cluster.switches import OVS_APP
from harness.cluster.view import OmittedWorkers
from harness.emulator.kubectl import KubectlArguments, NeedsRealKubectl, parse_arguments, parse_resource
from harness.rehearsal.workers import list_words
from harness.runbooks.execution.result import INTERPRETED, ScriptRun

_UNRELATED_VERBS = frozenset(("cordon", "drain", "exec", "patch", "scale", "set", "uncordon", "version"))
"""The kubectl commands that act on named objects, and do not wait for ovs-ovn."""
_SELECTING_VERBS = frozenset(("annotate", "delete", "get", "label", "wait"))
_CHASSIS_READERS = frozenset(("sbctl", "ovn-sbctl", "ovsdb-client"))
"""The programs that can list the Chassis rows of sb, of which each node has one."""


def may_depend_on_workers(run: ScriptRun, omitted: OmittedWorkers) -> bool:
    """Return False only if every command of ``run`` is known to have the same result with the ``omitted`` workers."""
    if run.execution_method != INTERPRETED or run.refused:
        return True  # In the sandbox, a program can query the API server without kubectl.
    words = {word for call in run.calls for word in list_words(call.typed)}
    if any(not words.isdisjoint(node) for node in omitted.nodes):
        return True
    return not all(is_independent(call.typed, run.first.label[0]) for call in run.calls)


def is_independent(command: str, label_key: str) -> bool:
    """Return whether ``command`` reads no worker that it does not name. ``label_key`` selects the members."""
    if not _CHASSIS_READERS.isdisjoint(list_words(command)):
        return False
    program, _, rest = command.partition(" ")
    if program != "kubectl":
        return program == "ssh" and list_words(rest).isdisjoint(("kubectl", "helm", "ovnswap"))
    try:
        arguments = parse_arguments(shlex.split(rest))
        verb = "".join(arguments.names[:1])
        if verb == "ko":
            return "".join(arguments.names[1:2]) in ("nb", "sb", "nbctl")
        if verb == "rollout":
            resource, _, _ = parse_resource(arguments.names[2:])
            return resource.kind != "DaemonSet" or "timeout" not in arguments.options
        if verb in _SELECTING_VERBS:
            return _selects_no_workers(arguments, label_key)
    except NeedsRealKubectl:
        return False
    return verb in _UNRELATED_VERBS and "selector" not in arguments.options


def _selects_no_workers(arguments: KubectlArguments, label_key: str) -> bool:
    resource, name, _ = parse_resource(arguments.names[1:])
    requirements = [part.partition("=") for part in arguments.options.get("selector", "").split(",")]
    # A selector with another operator, such as != or notin, has no key that is equal to these.
    labels = {key: value.removeprefix("=") for key, _, value in requirements}
    if resource.kind == "Node":
        return bool(name) or label_key in labels
    if resource.kind == "Pod":
        has_leader_label = any(labels.get(f"ovn-{role}-leader") == "true" for role in ("nb", "sb", "northd"))
        return bool(name) or has_leader_label or labels.get("app", OVS_APP) != OVS_APP
    return resource.kind == "Deployment"

"""An in-process implementation of the most common kubectl commands.

The real kubectl needs about 0.1 CPU seconds to start. This implementation handles only unambiguous commands that are
expected to succeed, and prints the same output as kubectl. For any other command it raises :class:`NeedsRealKubectl`
before making a change, so that the caller can fall back to the real kubectl.
"""

import json
import math
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from http import HTTPStatus
from typing import Any, NamedTuple

from fake_kube import resources
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object
from fake_kube.patches import MERGE_PATCH_TYPE, STRATEGIC_MERGE_PATCH_TYPE
from fake_kube.resources import Resource
from fake_kube.store import key_of
from harness.cluster import DATABASES
from harness.cluster.kube_objects import rollout_status
from harness.emulator.change_log import ChangeLog
from harness.emulator.kube import jsonpath
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import JSON_PATCH, TABLE, RequestHandlers, RequestTarget, ResponseOptions
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE, Containers, NotRunning
from harness.shell.interpreter import Shell, Streams, read_nothing
from harness.util.kubectl_arguments import parse_kubectl_arguments

_VALUE_OPTIONS = (
    *("container", "field-selector", "for", "namespace", "output", "patch", "replicas", "selector", "timeout"),
    *("type", "wait", "grace-period", "current-replicas", "force", "ignore-daemonsets", "pod-selector"),
    "containers",
)
_FLAG_OPTIONS = (
    *("all-namespaces", "no-headers", "overwrite", "force", "ignore-daemonsets", "delete-emptydir-data"),
    "ignore-not-found",
)
PATCH_CONTENT_TYPES = {"json": JSON_PATCH, "merge": MERGE_PATCH_TYPE, "strategic": STRATEGIC_MERGE_PATCH_TYPE}
_LABEL_VALUE_PATTERN = re.compile(r"([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?")
_DURATION_PATTERN = re.compile(r"(\d+)(s|m|h)")
_WAIT_CONDITION_PATTERN = re.compile(r"delete|condition=(?P<name>\w+)(=(?P<value>\w+))?")
_NO_RESOURCES = "No resources found\n"
DEFAULT_TIMEOUT = 86400.0
"""The timeout in simulated seconds for commands that do not specify one."""


class NeedsRealKubectl(Exception):
    """The command is not supported in process and needs the real kubectl."""


@dataclass(frozen=True, slots=True)
class KubectlArguments:
    """A parsed kubectl command line.

    ``names`` holds the positional arguments, and ``trailing_arguments`` holds the arguments after ``--``.
    """

    names: Sequence[str]
    options: Mapping[str, str]
    trailing_arguments: Sequence[str] = ()

    @property
    def namespace(self) -> str:
        return self.options.get("namespace", "default")

    @property
    def selectors(self) -> dict[str, str]:
        """The label and field selectors, as query parameters."""
        labels, fields = self.options.get("selector", ""), self.options.get("field-selector", "")
        return {"labelSelector": labels, "fieldSelector": fields}

    def allow_only(self, *known: str) -> None:
        """Raise :class:`NeedsRealKubectl` if any option other than ``--namespace`` is not in ``known``."""
        if not {*self.options} <= {*known, "namespace"}:
            raise NeedsRealKubectl


def parse_arguments(arguments: Sequence[str]) -> KubectlArguments:
    """Parse kubectl arguments. Raise :class:`NeedsRealKubectl` for an unsupported or repeated option."""
    names: list[str] = []
    options: dict[str, str] = {}
    remaining = iter(parse_kubectl_arguments(arguments))
    for part in remaining:
        if part == "--":
            return KubectlArguments(names, options, [str(word) for word in remaining])
        if isinstance(part, str):
            names.append(part)
        elif part.name in (_VALUE_OPTIONS if part.value else _FLAG_OPTIONS) and part.name not in options:
            options[part.name] = part.value
        else:
            raise NeedsRealKubectl
    return KubectlArguments(names, options)


def parse_resource(names: Sequence[str]) -> tuple[Resource, str, Sequence[str]]:
    """Parse ``pod NAME MORE...`` or ``pod/NAME MORE...`` into the resource, the name and the remaining arguments.

    The name is "" if none is given. Raise :class:`NeedsRealKubectl` if the resource type is missing or unknown.
    """
    if not names:
        raise NeedsRealKubectl
    kind, slash, name = names[0].partition("/")
    matches = (
        candidate
        for candidate in resources.RESOURCES
        if kind in (candidate.name, candidate.kind.lower(), candidate.full_name, *candidate.short)
    )
    if (resource := next(matches, None)) is None:
        raise NeedsRealKubectl
    return (resource, name, names[1:]) if slash else (resource, "".join(names[1:2]), names[2:])


class KubectlResult(NamedTuple):
    """The exit code and output of a command.

    ``later`` is further output that follows ``out`` after a pause, as when ``kubectl ko nb status`` runs its second
    ``kubectl exec``. It is kept separate to simulate SIGPIPE: a reader such as ``grep -q`` may exit before ``later`` is
    written.
    """

    code: int
    out: bytes = b""
    err: bytes = b""
    later: bytes = b""


class InProcessKubectl:
    """An in-process kubectl, which must be called from the thread that serves the API.

    Set ``alone`` if there is no real kubectl to fall back to. This class then also runs commands for which it can
    reproduce the effect, but not kubectl's exact output. It also lets the API server's Refusal propagate to the caller.
    """

    def __init__(self, changes: ChangeLog, objects: LabObjects, containers: Containers, *, alone: bool = False) -> None:
        self._has_no_fallback = alone
        self._cluster = changes.cluster
        self._objects = objects
        self._requests = RequestHandlers(objects)
        self._containers = containers
        self._change_log = changes
        self._verbs: Mapping[str, Callable[[KubectlArguments], Awaitable[KubectlResult]]] = {
            "annotate": self._label,
            "cordon": self._cordon,
            "delete": self._delete,
            "drain": self._drain,
            "exec": self._exec,
            "get": self._get,
            "ko": self._run_ko_plugin,
            "label": self._label,
            "patch": self._patch,
            "rollout": self._rollout,
            "scale": self._scale,
            "set": self._set_env,
            "uncordon": self._cordon,
            "version": self._version,
            "wait": self._wait,
        }

    async def run(self, arguments: Sequence[str]) -> KubectlResult:
        """Run a kubectl command. If this raises :class:`NeedsRealKubectl`, nothing was changed."""
        args = parse_arguments(arguments)
        verb = self._verbs.get(args.names[0]) if args.names else None
        if verb is None or (args.trailing_arguments and args.names[0] != "exec"):
            raise NeedsRealKubectl
        return await verb(args)

    def _fall_back_if(self, condition: object = True) -> None:
        """Raise :class:`NeedsRealKubectl` if ``condition`` is true and a real kubectl is available."""
        if condition and not self._has_no_fallback:
            raise NeedsRealKubectl

    # -- reads --------------------------------------------------------------------------------------------------------

    async def _version(self, args: KubectlArguments) -> KubectlResult:
        self._fall_back_if()  # Only the real kubectl knows its own version.
        args.allow_only()
        if args.names[1:]:
            raise NeedsRealKubectl
        self._objects.clock.begin_request()
        version = "v{}.{}.0".format(*self._objects.release)
        return _success_result(f"Client Version: {version}\nServer Version: {version}\n")

    async def _get(self, args: KubectlArguments) -> KubectlResult:
        args.allow_only("selector", "field-selector", "output", "all-namespaces", "no-headers")
        resource, name, extra = parse_resource(args.names[1:])
        everywhere, output, selectors = "all-namespaces" in args.options, args.options.get("output", ""), args.selectors
        if (
            extra
            or (name and (everywhere or any(selectors.values())))
            or self._requests.unknown_field(resource, selectors)
        ):
            raise NeedsRealKubectl
        self._start_request(resource)
        namespace = "" if everywhere or not resource.namespaced else args.namespace
        target = RequestTarget(resource, namespace, name)
        if output in ("", "wide"):
            options, requests = _response_options(selectors, TABLE), self._requests
            table = (
                requests.format_object(resource, self._get_object(target), options)
                if name
                else requests.list_objects(target, options)
            )
            if not table["rows"]:
                where = f" in {namespace} namespace." if namespace else ""
                return KubectlResult(0, err=f"No resources found{where}\n".encode())
            has_headers, has_namespaces = "no-headers" not in args.options, everywhere and resource.namespaced
            return _success_result(
                format_table(table, wide=output == "wide", with_headers=has_headers, with_namespaces=has_namespaces)
            )
        items = [self._get_object(target)] if name else self._list_objects(target, selectors)
        if output == "name":
            return _success_result("".join(f"{full_name(resource, item['metadata']['name'])}\n" for item in items))
        if self._has_no_fallback and not items and re.match(r"jsonpath=\{\.items\[0", output):
            return KubectlResult(1, err=b"error: array index out of bounds: index 0, length 0\n")
        return _success_result(format_objects(output, items, single=bool(name)))

    def _start_request(self, resource: Resource, requests: int = 1) -> None:
        """Advance the clock by the duration of ``requests`` requests, then refresh the objects of ``resource``."""
        for _ in range(requests):
            self._objects.clock.begin_request()
        self._objects.refresh([resource])

    def _get_object(self, target: RequestTarget) -> Object:
        try:
            return self._objects.get(target.resource, target.namespace, target.name)
        except Refusal:
            self._fall_back_if()
            raise

    def pod(self, namespace: str, name: str) -> Object:
        """Return the pod that ``kubectl exec NAME`` selects. For a workload, prefer a ready pod.

        Raise Refusal if the pod is not found.
        """
        self._start_request(resources.PODS, 2)
        resource, name, _ = parse_resource([name if "/" in name else f"pod/{name}"])
        item = self._get_object(RequestTarget(resource, namespace, name))
        if resource is resources.PODS:
            return item
        labels = ",".join(map("=".join, item["spec"]["selector"]["matchLabels"].items()))
        pods = self._list_objects(RequestTarget(resources.PODS, namespace), {"labelSelector": labels})
        pods.sort(key=lambda pod: not all(status["ready"] for status in pod["status"].get("containerStatuses") or ()))
        return pods[0] if pods else self._get_object(RequestTarget(resources.PODS, namespace, name))

    def _list_objects(self, target: RequestTarget, selectors: Mapping[str, str]) -> list[Object]:
        return [
            *filter(
                _response_options(selectors).matches_selectors,
                self._objects.list_objects(target.resource, target.namespace),
            )
        ]

    # -- commands in containers ---------------------------------------------------------------------------------------

    async def _exec(self, args: KubectlArguments) -> KubectlResult:
        args.allow_only("container")
        name = args.names[1].removeprefix("pod/") if len(args.names) == 2 else ""
        if not name or "/" in name or not args.trailing_arguments:
            raise NeedsRealKubectl
        self._start_request(resources.PODS, 2)
        try:
            if args.namespace == NODE_SHELL_NAMESPACE:
                name = self._containers.log_in(name)
                shell = self._containers.node_shell(name)
            else:
                pod = self._get_object(RequestTarget(resources.PODS, args.namespace, name))
                shell = self._containers.container_shell(pod, args.options.get("container", ""))
        except (NotRunning, Refusal) as problem:
            self._fall_back_if()
            return KubectlResult(1, err=f"{problem}\n".encode())
        if args.trailing_arguments[0].rpartition("/")[2] not in shell.programs:
            raise NeedsRealKubectl
        out, err = bytearray(), bytearray()
        if args.namespace != NODE_SHELL_NAMESPACE and "container" not in args.options:
            err += _describe_default_container(pod["spec"]).encode()
        code = (
            await self.run_in(name, shell, [*args.trailing_arguments], Streams(out.extend, err.extend, read_nothing))
            or 0
        )
        if code:
            err += f"command terminated with exit code {code}\n".encode()
        return KubectlResult(code, bytes(out), bytes(err))

    async def run_in(self, name: str, shell: Shell, argv: list[str], streams: Streams) -> int | None:
        """Log a command and run it in the ``shell`` of the pod or node ``name``.

        Return the exit code, or None if the program is not found.
        """
        request = self._change_log.record_request(f"exec in {name}: {' '.join(argv)}", "kubectl exec")
        try:
            return await self._containers.run(shell, argv, streams)
        finally:  # Run the after-change hook even if the command was cancelled because the client disconnected.
            if request.number:
                self._change_log.after_change(request)

    async def _run_ko_plugin(self, args: KubectlArguments) -> KubectlResult:
        """Run ``status``, ``dbstatus`` or ``kick`` in the leader's pod, like the lab's ``kubectl-ko`` plugin."""
        args.allow_only()
        short, verb, *operands = [*args.names[1:], "", ""][: max(2, len(args.names) - 1)]
        database = next((db for db in DATABASES if db.value == short), None)
        if database is None or len(operands) != (verb == "kick"):
            raise NeedsRealKubectl
        commands = [["cluster/status"]] * (verb == "status") + [["cluster/kick", *operands]] * (verb == "kick")
        commands += [["ovsdb-server/get-db-storage-status"]] * verb.endswith("status")
        self._start_request(resources.PODS)
        selectors = {"labelSelector": f"ovn-{short}-leader=true"}
        pods = self._list_objects(RequestTarget(resources.PODS, self._cluster.spec.namespace), selectors)
        self._fall_back_if(not pods or not commands)
        if not pods:
            return KubectlResult(1, f"{short} leader not exists\n".encode())
        options = {"namespace": self._cluster.spec.namespace, "container": "ovn-central"}
        results = list[KubectlResult]()
        for command, *extra in commands:
            argv = ["ovn-appctl", "-t", f"/var/run/ovn/ovn{short}_db.ctl", command, database.schema, *extra]
            results.append(await self._exec(KubectlArguments(["exec", pods[0]["metadata"]["name"]], options, argv)))
            if results[-1].code:
                return KubectlResult(1, b"".join(result.out for result in results), results[-1].err)
        return KubectlResult(0, results[0].out, later=b"".join(result.out for result in results[1:]))

    # -- writes -------------------------------------------------------------------------------------------------------

    def _send_patch(self, target: RequestTarget, verb: str, patch: Any, kind: str, result_word: str) -> KubectlResult:
        request = self._change_log.record_request(f"PATCH {target.path}", f"kubectl {verb}")
        options, text = (
            _response_options({"fieldManager": f"kubectl-{verb.split(maxsplit=1)[0]}"}),
            json.dumps(patch).encode(),
        )
        try:
            self._requests.patch(target, kind, text, options)
        except Refusal as refusal:
            if refusal.code == 405:
                self._containers.record_unsupported(f"kubectl {verb}: PATCH {target.path}")
            return KubectlResult(1, err=f"{refusal}\n".encode())
        self._change_log.after_change(request)
        return _success_result(f"{full_name(target.resource, target.name)} {result_word}\n")

    def _resolve_target(
        self, args: Sequence[str], namespace: str, part: str = ""
    ) -> tuple[RequestTarget, Sequence[str]]:
        """Return the single object to change and the remaining arguments."""
        resource, name, extra = parse_resource(args)
        if not name:
            raise NeedsRealKubectl
        self._start_request(resource, 2)
        target = RequestTarget(resource, namespace if resource.namespaced else "", name, part)
        self._get_object(target)
        return target, extra

    async def _label(self, args: KubectlArguments) -> KubectlResult:
        """Run ``label`` or ``annotate`` with ``KEY=VALUE`` and ``KEY-`` arguments.

        If an argument would change nothing, fall back to the real kubectl when one is available.
        """
        args.allow_only("overwrite")
        verb, field = args.names[0], "labels" if args.names[0] == "label" else "annotations"
        target, changes = self._resolve_target(args.names[1:], args.namespace)
        before, patch = self._get_object(target)["metadata"].get(field) or {}, dict[str, str | None]()
        for change in changes or [""]:
            pair = re.fullmatch(r"(?s)((?:[a-z0-9.-]+/)?[A-Za-z0-9][A-Za-z0-9_.-]*?)(?:=(.*)|-)", change)
            if pair is None:
                raise NeedsRealKubectl
            key, value = pair.groups()
            self._fall_back_if(before.get(key) == value)
            is_kept = before.get(key, value) != value and "overwrite" not in args.options
            if value is not None and (is_kept or (verb == "label" and not _LABEL_VALUE_PATTERN.fullmatch(value))):
                raise NeedsRealKubectl
            patch[key] = value
        removes = [value is None for value in patch.values()]
        self._fall_back_if(verb == "label" and any(removes) and (not all(removes) or args.options))
        done = "annotated" if verb != "label" else "unlabeled" if any(removes) else "labeled"
        return self._send_patch(target, verb, {"metadata": {field: patch}}, MERGE_PATCH_TYPE, done)

    async def _cordon(self, args: KubectlArguments) -> KubectlResult:
        args.allow_only()
        verb, *names = args.names
        if len(names) != 1 or "/" in names[0]:
            raise NeedsRealKubectl
        target, _ = self._resolve_target(["node", *names], "")
        if bool(self._get_object(target)["spec"].get("unschedulable")) is (verb == "cordon"):
            self._fall_back_if()
            return _success_result(f"node/{target.name} already {verb}ed\n")
        patch = {"spec": {"unschedulable": True if verb == "cordon" else None}}
        return self._send_patch(target, verb, patch, STRATEGIC_MERGE_PATCH_TYPE, f"{verb}ed")

    async def _drain(self, args: KubectlArguments) -> KubectlResult:
        """Cordon a node and delete its pods, except for DaemonSet pods (kubectl, pkg/drain)."""
        self._fall_back_if()
        args.allow_only("ignore-daemonsets", "delete-emptydir-data", "force", "timeout", "grace-period", "pod-selector")
        if "ignore-daemonsets" not in args.options:
            raise NeedsRealKubectl
        await self._cordon(KubectlArguments(["cordon", *args.names[1:]], {}))
        selectors = {"fieldSelector": f"spec.nodeName={args.names[1]}"}
        selectors["labelSelector"] = args.options.get("pod-selector", "")
        pods = self._list_objects(RequestTarget(resources.PODS, ""), selectors)
        evictable = (pod["metadata"] for pod in pods if "DaemonSet" not in str(pod["metadata"].get("ownerReferences")))
        return await self._delete_targets(
            [RequestTarget(resources.PODS, meta["namespace"], meta["name"]) for meta in evictable], args
        )

    async def _scale(self, args: KubectlArguments) -> KubectlResult:
        args.allow_only("replicas")
        target, extra = self._resolve_target(args.names[1:], args.namespace, "scale")
        replicas = args.options.get("replicas", "")
        if target.resource is not resources.DEPLOYMENTS or extra or not replicas.isdecimal():
            raise NeedsRealKubectl
        return self._send_patch(target, "scale", {"spec": {"replicas": int(replicas)}}, MERGE_PATCH_TYPE, "scaled")

    async def _set_env(self, args: KubectlArguments) -> KubectlResult:
        """Run ``set env`` to change existing variables. Like kubectl 1.22 and later, include the init containers."""
        args.allow_only("containers")
        if args.names[1:2] != ["env"]:
            raise NeedsRealKubectl
        target, changes = self._resolve_target(args.names[2:], args.namespace)
        if target.resource not in (resources.DEPLOYMENTS, resources.DAEMONSETS) or not changes:
            raise NeedsRealKubectl
        if any("=" not in change for change in changes):
            raise NeedsRealKubectl
        env = [{"name": name, "value": value} for name, _, value in (change.partition("=") for change in changes)]
        pod, selector = self._get_object(target)["spec"]["template"]["spec"], args.options.get("containers", "*")
        selected = [
            (key, container)
            for key in ("containers", "initContainers")
            for container in pod.get(key) or ()
            if fnmatchcase(container["name"], selector)
        ]
        changed = [(key, item) for key, item in selected if any(entry not in item.get("env", ()) for entry in env)]
        literal = [entry["name"] for entry in pod["containers"][0].get("env", ()) if "value" in entry]
        self._fall_back_if(not changed or any(entry["name"] not in literal for entry in env))
        if not selected:
            warning = (
                f'Warning: {target.resource.kind}/{target.name} does not have any containers matching "{selector}"'
            )
            return KubectlResult(0, err=f"{warning}\n".encode())
        if not changed:
            return _success_result("")
        spec: Object = {}
        for key, container in changed:
            spec.setdefault(key, []).append({"name": container["name"], "env": env})
        patch = {"spec": {"template": {"spec": spec}}}
        return self._send_patch(target, "set env", patch, STRATEGIC_MERGE_PATCH_TYPE, "env updated")

    async def _patch(self, args: KubectlArguments) -> KubectlResult:
        args.allow_only("patch", "type")
        kind = PATCH_CONTENT_TYPES.get(args.options.get("type", "strategic"))
        try:
            patch = json.loads(args.options.get("patch", ""))
        except ValueError:
            raise NeedsRealKubectl from None
        target, extra = self._resolve_target(args.names[1:], args.namespace)
        if kind is None or extra:
            raise NeedsRealKubectl
        before = self._get_object(target)["metadata"]["resourceVersion"]
        result = self._send_patch(target, "patch", patch, kind, "patched")
        same = not result.code and self._get_object(target)["metadata"]["resourceVersion"] == before
        return result._replace(out=result.out.replace(b" patched", b" patched (no change)")) if same else result

    async def _delete(self, args: KubectlArguments) -> KubectlResult:
        """Delete pods or nodes, by name or selector."""
        args.allow_only("selector", "wait", "field-selector", "timeout", "ignore-not-found")
        targets = self._resolve_targets(args)
        self._fall_back_if(
            args.options.keys() & {"field-selector", "timeout"}
            or not targets
            or targets[0].resource is not resources.PODS
        )
        if any(target.resource not in (resources.PODS, resources.NODES) for target in targets):
            raise NeedsRealKubectl
        return await self._delete_targets(targets, args)

    async def _delete_targets(self, targets: Sequence[RequestTarget], args: KubectlArguments) -> KubectlResult:
        waits, seconds = args.options.get("wait", "true"), _parse_duration(args.options.get("timeout", "0s"))
        if waits not in ("true", "false") or seconds is None:
            raise NeedsRealKubectl
        if not targets:
            return _success_result(_NO_RESOURCES)
        deleted = [target for target in targets if self._send_delete(target, args)]
        for target in deleted if waits == "true" else ():
            if not await self._wait_for_state(target, seconds or DEFAULT_TIMEOUT, lambda item: item is None):
                return KubectlResult(1, err=b"error: timed out waiting for the condition\n")
        lines = [f'{target.resource.kind.lower()} "{target.name}" deleted\n' for target in deleted]
        return _success_result("".join(lines))

    def _send_delete(self, target: RequestTarget, args: KubectlArguments) -> bool:
        """Delete an object. Return False if it does not exist and ``--ignore-not-found`` is set."""
        request = self._change_log.record_request(f"DELETE {target.path}", f"kubectl {args.names[0]}")
        try:
            self._requests.delete(target, None, _response_options({}))
        except Refusal as refusal:
            if refusal.code != HTTPStatus.NOT_FOUND or "ignore-not-found" not in args.options:
                raise
            self._change_log.after_change(request)
            return False
        self._change_log.after_change(request)
        return True

    # -- waits --------------------------------------------------------------------------------------------------------

    def _resolve_targets(self, args: KubectlArguments, *, may_be_absent: bool = False) -> list[RequestTarget]:
        """Resolve ``KIND NAME...``, ``KIND/NAME`` or ``KIND`` with a selector, and check that each object exists.

        With ``may_be_absent`` or ``--ignore-not-found``, skip that check, because kubectl does not fail then.
        """
        resource, name, extra = parse_resource(args.names[1:])
        names = [entry.removeprefix(args.names[1].removesuffix(name)) for entry in (name, *extra)] if name else []
        names = names if "/" in args.names[1] else [name, *extra][: len(names)]
        if bool(names) is any(args.selectors.values()) or any("/" in entry for entry in names):
            raise NeedsRealKubectl
        self._start_request(resource, 2)
        namespace = args.namespace if resource.namespaced else ""
        names = names or [
            item["metadata"]["name"] for item in self._list_objects(RequestTarget(resource, namespace), args.selectors)
        ]
        targets = [RequestTarget(resource, namespace, entry) for entry in names]
        self._fall_back_if(not targets or (extra and "/" in args.names[1]))
        if not may_be_absent and "ignore-not-found" not in args.options:
            for target in targets:
                self._get_object(target)
        return targets

    async def _wait(self, args: KubectlArguments) -> KubectlResult:
        """Wait for objects to meet a condition or to be deleted (kubectl, pkg/cmd/wait)."""
        args.allow_only("for", "selector", "field-selector", "timeout")
        condition = _WAIT_CONDITION_PATTERN.fullmatch(args.options.get("for", ""))
        deadline = self._objects.clock.now() + (_parse_duration(args.options.get("timeout", "30s")) or math.nan)
        if condition is None or math.isnan(deadline):
            raise NeedsRealKubectl

        def is_met(item: Object | None) -> bool:
            if item is None or condition["name"] is None:
                return item is None and condition["name"] is None
            conditions = item["status"].get("conditions") or []
            value = next(
                (entry["status"] for entry in conditions if entry["type"].lower() == condition["name"].lower()), ""
            )
            generation = item["metadata"].get("generation")
            is_seen = item["status"].get("observedGeneration", generation) == generation
            return bool(is_seen and value.lower() == (condition["value"] or "true").lower())

        is_deletion = condition["name"] is None
        targets = self._resolve_targets(args, may_be_absent=is_deletion)
        if is_deletion and targets:  # kubectl succeeds without output for an object that is already gone.
            listed = self._objects.list_objects(targets[0].resource, targets[0].namespace)
            existing = {item["metadata"]["name"] for item in listed}
            targets = [target for target in targets if target.name in existing]
            if not targets:
                return _success_result("")
        lines = list[str]()
        for target in targets:
            if not await self._wait_for_state(target, deadline - self._objects.clock.now(), is_met):
                name = f"{target.resource.name}/{target.name}"
                error = f"error: timed out waiting for the condition on {name}\n"
                return KubectlResult(1, "".join(lines).encode(), error.encode())
            lines.append(f"{full_name(target.resource, target.name)} condition met\n")
        return (
            _success_result("".join(lines))
            if lines
            else KubectlResult(int(bool(condition["name"])), err=_NO_RESOURCES.encode())
        )

    async def _rollout(self, args: KubectlArguments) -> KubectlResult:
        """Run ``rollout status``, ``restart``, ``pause`` or ``resume``.

        ``status`` prints a line for each change of the workload.
        """
        args.allow_only("timeout")
        seconds = _parse_duration(args.options.get("timeout", "0s"))
        verb = "".join(args.names[1:2])
        self._fall_back_if(verb != "status")
        if verb not in ("status", "restart", "pause", "resume") or seconds is None:
            raise NeedsRealKubectl
        target, extra = self._resolve_target(args.names[2:], args.namespace)
        if target.resource not in (resources.DEPLOYMENTS, resources.DAEMONSETS) or extra:
            raise NeedsRealKubectl
        if verb != "status":  # restart, pause and resume are patches (see pkg/polymorphichelpers in kubectl).
            if bool(self._get_object(target)["spec"].get("paused")) is not (verb == "resume"):
                return KubectlResult(
                    1, err=f"error: can't {verb} {target.name}: it is {'not ' * (verb == 'resume')}paused\n".encode()
                )
            annotations = {"kubectl.kubernetes.io/restartedAt": self._objects.clock.stamp(self._cluster.kube.now())}
            spec = (
                {"template": {"metadata": {"annotations": annotations}}}
                if verb == "restart"
                else {"paused": verb == "pause"}
            )
            return self._send_patch(
                target, "rollout", {"spec": spec}, STRATEGIC_MERGE_PATCH_TYPE, f"{verb.removesuffix('e')}ed"
            )
        lines, problem = list[str](), ""

        def is_finished(item: Object | None) -> bool:
            nonlocal problem
            if item is None:
                problem = "error: object has been deleted\n"
                return True
            try:
                status = rollout_status(target.resource.kind, item)
            except ValueError as error:
                problem = f"error: {error}\n"
                return True
            lines.append(f"{status.message}\n")
            return status.done

        if not await self._wait_for_state(target, seconds or DEFAULT_TIMEOUT, is_finished):
            problem = "error: timed out waiting for the condition\n"
        return KubectlResult(int(bool(problem)), "".join(lines).encode(), problem.encode())

    async def _wait_for_state(
        self, target: RequestTarget, seconds: float, accepts: Callable[[Object | None], bool]
    ) -> bool:
        """Wait until the predicate ``accepts`` is true for the object ``target``. Return False on timeout.

        The predicate is called with the current state and with each later state, or with None if the object does not
        exist.
        """
        objects, clock = self._objects, self._objects.clock
        version, key = objects.version, (target.resource.kind, target.namespace, target.name)

        def is_finished() -> bool:
            nonlocal version
            objects.refresh([target.resource])
            changes = [change for change in objects.changes_since(version) if key_of(change.item) == key]
            version = objects.version
            return any(
                accepts(None if entry.kind == "DELETED" else objects.to_client_view(entry.item)) for entry in changes
            )

        existing = [item for item in objects.list_objects(target.resource, target.namespace) if key_of(item) == key]
        if accepts(existing[0] if existing else None):
            return True
        return await clock.within(seconds, is_finished)


def _success_result(text: str) -> KubectlResult:
    return KubectlResult(0, text.encode())


def _parse_duration(text: str) -> int | None:
    """Parse a duration such as ``5m`` into seconds. Return None if the format is not supported."""
    match = _DURATION_PATTERN.fullmatch(text)
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]] if match else None


def _response_options(query: Mapping[str, str], accept: str = "") -> ResponseOptions:
    try:
        return ResponseOptions.parse(query, accept, "kubectl")
    except Refusal:
        raise NeedsRealKubectl from None


# -- output formats of ``kubectl get`` (kubernetes/cli-runtime, pkg/printers) -----------------------------------------

WIDTH, GAP = 6, 3
"""The minimum width of a column, and the padding after its longest cell."""


def format_table(table: Object, *, wide: bool, with_headers: bool, with_namespaces: bool) -> str:
    """Format an API Table as aligned columns. ``with_namespaces`` adds a namespace column."""
    columns = [
        number for number, definition in enumerate(table["columnDefinitions"]) if wide or not definition["priority"]
    ]
    rows = [[str(row["cells"][number]) for number in columns] for row in table["rows"]]
    if not all(cell.isprintable() for row in rows for cell in row):
        raise NeedsRealKubectl
    if with_headers:
        rows.insert(0, [table["columnDefinitions"][number]["name"].upper() for number in columns])
    if with_namespaces:
        names = [row["object"]["metadata"].get("namespace", "") for row in table["rows"]]
        rows = [[name, *row] for name, row in zip((["NAMESPACE"] if with_headers else []) + names, rows, strict=True)]
    widths = [max(WIDTH, GAP + max(map(len, column))) for column in zip(*rows, strict=True)]
    padded = ([*map(str.ljust, row[:-1], widths, strict=False), row[-1]] for row in rows)
    return "".join(f"{''.join(row)}\n" for row in padded)


def full_name(resource: Resource, name: str) -> str:
    """Return a name qualified with its kind and group, such as ``deployment.apps/NAME``."""
    return f"{resource.kind.lower()}{'.' * bool(resource.group)}{resource.group}/{name}"


_ESCAPED_BY_GO = re.compile("[<>&\u2028\u2029]")
"""The characters that Go's JSON encoder escapes, although JSON allows them in a string."""


def format_objects(output_format: str, items: Sequence[Object], *, single: bool) -> str:
    """Format objects as JSON or with a JSONPath template. Raise :class:`NeedsRealKubectl` for other output formats."""
    plain = [
        {**item, "metadata": {k: v for k, v in item["metadata"].items() if k != "managedFields"}} for item in items
    ]
    item_list = {"apiVersion": "v1", "items": plain, "kind": "List", "metadata": {"resourceVersion": ""}}
    data = plain[0] if single else item_list
    if output_format == "json":
        text = json.dumps(data, indent=4, sort_keys=True, ensure_ascii=False)
        return _ESCAPED_BY_GO.sub(lambda match: f"\\u{ord(match[0]):04x}", text) + "\n"
    if output_format.startswith("jsonpath={"):
        try:
            return jsonpath.find(output_format.removeprefix("jsonpath="), data)
        except LookupError, TypeError, ValueError, AttributeError:
            raise NeedsRealKubectl from None
    raise NeedsRealKubectl


def _describe_default_container(pod_spec: Object) -> str:
    """Return the notice that kubectl prints if it has to choose one of several containers, or ""."""
    names = [container["name"] for container in pod_spec["containers"]]
    names += [f"{container['name']} (init)" for container in pod_spec.get("initContainers") or ()]
    return f'Defaulted container "{names[0]}" out of: {", ".join(names)}\n' if len(names) > 1 else ""

"""Load a controller's manifests: the objects to apply, and its pod's ServiceAccount, variables and files."""

from __future__ import annotations

import base64
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

import yaml

from fake_kube.objects import Object
from harness.errors import BadInput
from harness.util.bounded_read import MIB, read_bounded
from harness.util.yaml_loader import Loader

WORKLOAD_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
ROLE_BINDING_KINDS = ("RoleBinding", "ClusterRoleBinding")
CRD_KIND = "CustomResourceDefinition"


@dataclass(frozen=True, slots=True)
class ControllerPod:
    """The settings of the controller's pod.

    If the manifests bind no role to a ServiceAccount, ``service_account`` is "" and the controller has full access.
    """

    namespace: str
    service_account: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    files: Mapping[str, bytes] = field(default_factory=dict)
    workload: str = ""
    """The name of the workload that runs the controller, or "" if the manifests have none."""


def load_manifests(path: Path) -> list[Object]:
    """Load the objects from a file or a directory tree. Raise :class:`BadInput` if there are none."""
    if (path / "Chart.yaml").is_file():
        raise BadInput(
            f"{path} is a Helm chart, which must be rendered first",
            todo="render it to a file with your values and its CRDs, then pass that file to --manifests",
        )
    manifest_files = (
        candidate
        for candidate in sorted(path.rglob("*"))
        if candidate.suffix in (".yaml", ".yml", ".json") and candidate.is_file()
    )
    files = manifest_files if path.is_dir() else [path]
    texts = ((file, read_bounded(file, 64 * MIB, "a manifest").decode(errors="replace")) for file in files)
    objects = [item for file, text in texts for item in parse_manifests(text, file)]
    if not objects:
        raise BadInput(
            f"no Kubernetes objects found in {path}",
            todo="pass the file or directory that you would use with kubectl apply",
        )
    return objects


def parse_manifests(text: str, source: Path) -> list[Object]:
    """Parse the Kubernetes objects in YAML or JSON, skipping other documents such as a chart's values."""
    try:
        documents = [document for document in yaml.load_all(text, Loader) if isinstance(document, dict)]
    except yaml.YAMLError as error:
        raise BadInput(f"invalid YAML in {source}", why=" ".join(str(error).split()), todo="fix the file") from None
    objects = [
        item
        for document in documents
        for item in (document.get("items") or () if document.get("kind") == "List" else [document])
    ]
    return [document for document in objects if "kind" in document and "name" in (document.get("metadata") or ())]


def select_lab_objects(
    objects: Sequence[Object], kinds: set[str], namespace: str
) -> tuple[list[list[Object]], list[str]]:
    """Return the objects to apply in two batches, and the names of the unsupported objects.

    The first batch has the CustomResourceDefinitions and namespaces, including namespaces that a chart expects Helm to
    create. The second has all other objects. An object is unsupported if its kind is neither in ``kinds`` nor defined
    by the manifests.

    A lab runs workloads only in ``namespace``, so workloads in other namespaces are silently skipped. The controller
    does not need its own Deployment, because ovnswap starts it as a local process.
    """
    supported: Collection[str] = kinds | {item["spec"]["names"]["kind"] for item in objects if item["kind"] == CRD_KIND}
    names = sorted({item["metadata"].get("namespace") or namespace for item in objects} - {namespace})
    first: list[Object] = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in names]
    second, unsupported = list[Object](), list[str]()
    for item in objects:
        if item["kind"] not in supported:
            unsupported.append(f"{item['kind']} {item['metadata']['name']}")
        elif item["kind"] not in WORKLOAD_KINDS or item["metadata"].get("namespace") == namespace:
            (first if item["kind"] in (CRD_KIND, "Namespace") else second).append(item)
    return [first, second], unsupported


def derive_controller_pod(objects: Sequence[Object], program: str, namespace: str) -> ControllerPod:
    """Derive the settings of the pod that runs the executable ``program`` from the manifests ``objects``.

    Use the container whose name or command matches ``program``. Otherwise, prefer a container whose ServiceAccount has
    a role binding. If the manifests have no workloads, use the first ServiceAccount with a role binding. If there is
    none either, only ``namespace`` is set.
    """
    subjects = (
        subject for item in objects if item["kind"] in ROLE_BINDING_KINDS for subject in item.get("subjects") or ()
    )
    bound = [(item.get("namespace", ""), item["name"]) for item in subjects if item["kind"] == "ServiceAccount"]
    pods = [
        ({"namespace": "default", **item["metadata"]}, spec, container)
        for item in objects
        if item["kind"] in WORKLOAD_KINDS
        for spec in (item["spec"]["template"]["spec"],)
        for container in spec["containers"]
    ]
    if not pods:
        return ControllerPod(*bound[0]) if bound else ControllerPod(namespace)

    def rank(pod: tuple[Object, Object, Object]) -> tuple[bool, bool]:
        meta, spec, container = pod
        names = (container["name"], *(PurePosixPath(word).name for word in container.get("command") or ()))
        return program in names, (meta["namespace"], spec.get("serviceAccountName")) in bound

    meta, spec, container = max(pods, key=rank)
    account = spec.get("serviceAccountName") or "default"
    data = dict[tuple[str, str], dict[str, bytes]]()
    for item in (item for item in objects if item["kind"] in ("Secret", "ConfigMap")):
        encoded, plain = ("data", "stringData") if item["kind"] == "Secret" else ("binaryData", "data")
        content = {key: base64.b64decode(text) for key, text in (item.get(encoded) or {}).items()}
        content |= {key: text.encode() for key, text in (item.get(plain) or {}).items()}
        data[item["kind"], item["metadata"]["name"]] = content
    field_values = {
        "metadata.namespace": meta["namespace"],
        "metadata.name": meta["name"],
        "spec.serviceAccountName": account,
    }
    variables = dict[str, str]()
    for source in container.get("envFrom") or ():
        for _, entries in _find_references(source, "Ref", data):
            variables |= {
                source.get("prefix", "") + key: item.decode(errors="replace") for key, item in entries.items()
            }
    for item in container.get("env") or ():
        source = item.get("valueFrom") or {}
        variables[item["name"]] = item.get("value") or field_values.get(
            (source.get("fieldRef") or {}).get("fieldPath", ""), ""
        )
        for reference, entries in _find_references(source, "KeyRef", data):
            variables[item["name"]] = entries.get(reference["key"], b"").decode(errors="replace")
    files = dict(_mounted_files(spec, container, data))
    return ControllerPod(meta["namespace"], account if bound else "", variables, files, workload=meta["name"])


ConfigData = Mapping[tuple[str, str], Mapping[str, bytes]]
"""The contents of Secrets and ConfigMaps, by kind and name."""


def _find_references(source: Object, suffix: str, data: ConfigData) -> Iterator[tuple[Object, Mapping[str, bytes]]]:
    """Yield each Secret or ConfigMap reference in ``source``, such as ``secretKeyRef``, with the object's data."""
    for name, kind in (("secret", "Secret"), ("configMap", "ConfigMap")):
        if reference := source.get(name + suffix):
            yield reference, data.get((kind, reference.get("secretName") or reference.get("name", "")), {})


def _mounted_files(spec: Object, container: Object, data: ConfigData) -> Iterator[tuple[str, bytes]]:
    volumes = {
        volume["name"]: (volume.get("projected") or {}).get("sources") or [volume]
        for volume in spec.get("volumes") or ()
    }
    for mount in container.get("volumeMounts") or ():
        for reference, content in (
            pair for source in volumes.get(mount["name"], ()) for pair in _find_references(source, "", data)
        ):
            paths = {item["path"]: item["key"] for item in reference.get("items") or ()} or {
                key: key for key in content
            }
            for path, key in paths.items():
                if key in content and mount.get("subPath", path) == path:
                    yield mount["mountPath"] + ("" if "subPath" in mount else f"/{path}"), content[key]

"""The controller under test: its command, its manifests and its environment.

The manifests provide the objects to apply, and the ServiceAccount, variables and files of the controller's pod.
"""

import base64
import os
import shlex
import shutil
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

import yaml

from fake_kube.objects import Object
from harness.emulator.running_labs import HOST, KUBECONFIG
from harness.emulator.sandbox import bubblewrap
from harness.emulator.sandbox.clock import SandboxClock
from harness.errors import BadInput
from harness.runbooks.execution.sandbox_lab import SandboxLab
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded
from harness.util.yaml_loader import Loader

WORKLOAD_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
ROLE_BINDING_KINDS = ("RoleBinding", "ClusterRoleBinding")
CRD_KIND = "CustomResourceDefinition"

SERVICE_ACCOUNT_DIR = "/var/run/secrets/kubernetes.io/serviceaccount"

PROTECTED_VARIABLES = ("HOME", "KUBECONFIG", "PATH")
"""The sandbox's environment variables that manifests cannot override."""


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
    texts = ((file, decode_text(read_bounded(file, limits.MANIFEST), str(file))) for file in files)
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
            variables |= {source.get("prefix", "") + key: os.fsdecode(item) for key, item in entries.items()}
    for item in container.get("env") or ():
        source = item.get("valueFrom") or {}
        variables[item["name"]] = item.get("value") or field_values.get(
            (source.get("fieldRef") or {}).get("fieldPath", ""), ""
        )
        for reference, entries in _find_references(source, "KeyRef", data):
            variables[item["name"]] = os.fsdecode(entries.get(reference["key"], b""))
    files = dict(_mounted_files(spec, container, data))
    return ControllerPod(meta["namespace"], account if bound else "", variables, files, workload=meta["name"])


type ConfigData = Mapping[tuple[str, str], Mapping[str, bytes]]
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


@dataclass(frozen=True, slots=True)
class Controller:
    """The controller under test. ``command`` is a shell command that runs in ``directory``."""

    command: str
    directory: Path
    manifests: Path | None = None
    max_stall: float | None = None
    """The longest write stall that the user accepts, in seconds, or None for the default limit."""

    @property
    def program(self) -> Path:
        """The absolute path of the executable. Raises :class:`BadInput` if it is not found."""
        words = [word for word in shlex.split(self.command) if "=" not in word]
        name = words[0] if words else ""
        executable = shutil.which(self.directory / name if "/" in name else name)
        if executable is None:
            raise BadInput(
                f"controller executable {name!r} not found",
                todo="pass the command that starts it, such as --controller './manager OPTIONS'",
            )
        return Path(executable).absolute()

    @property
    def is_python(self) -> bool:
        """Whether the controller is a Python program. Only those can run in simulated time instead of real time."""
        if self.program.name.startswith("python"):
            return True
        with self.program.open("rb") as file:
            return b"python" in file.readline(200) and file.seek(0) == 0 and file.read(2) == b"#!"

    def prepare_sandbox(self, lab: SandboxLab, pod: ControllerPod) -> list[str]:
        """Write the controller's credentials and mounted files, and return the bubblewrap options for its sandbox.

        The sandbox has the controller's directory without hidden entries, its virtual environment, and the files and
        variables of ``pod``.
        """
        program, options = self.program, list[str]()
        if self.directory in (Path.home(), Path("/")):
            raise BadInput(
                f"cannot run a controller from {self.directory}",
                why="the sandbox would expose the files in this directory to it",
                todo="run this command from the controller's own directory",
            )
        for path in sorted(self.directory.iterdir()):
            if path.is_symlink():
                options += ["--symlink", str(path.readlink()), str(path)]
            elif not path.name.startswith("."):
                options += ["--ro-bind", str(path), str(path)]
        needed = bubblewrap.virtualenv_paths(program) or [str(program)]
        for name in [*needed, *([str(self.manifests)] if self.manifests else [])]:
            options += ["--ro-bind", name, name]
        token = lab.server.token_for(pod.namespace, pod.service_account) if pod.service_account else lab.server.token
        lab.server.write_kubeconfig(lab.folder / KUBECONFIG, bubblewrap.API_PORT, token)
        authority = (lab.folder / KUBECONFIG).with_suffix(".crt").read_text()
        credentials = {"token": token, "ca.crt": authority, "namespace": pod.namespace}
        files = {**pod.files, **{f"{SERVICE_ACCOUNT_DIR}/{name}": text.encode() for name, text in credentials.items()}}
        for number, (name, content) in enumerate(files.items()):
            (lab.folder / f"mounted-{number}").write_bytes(content)
            options += ["--ro-bind", str(lab.folder / f"mounted-{number}"), name]
        options += ["--dir", str(self.directory), "--chdir", str(self.directory)]
        variables = {name: value for name, value in pod.variables.items() if name not in PROTECTED_VARIABLES}
        variables |= {"KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(bubblewrap.API_PORT)}
        variables |= {"PYTHONHASHSEED": "0", "PYTHONPATH": "/lab/inside", "PYTHONUNBUFFERED": "1"}
        if isinstance(lab.clock, SandboxClock):
            options += ["--ro-bind", str(lab.folder / "clock"), "/lab/clock"]
        return options + [word for name, value in variables.items() for word in ("--setenv", name, value)]

"""``kubectl``, ``kubectl ko`` and a shell in a pod or on a node, as a person has them, on a simulated cluster.

What is asked for in a way that this does not know raises :class:`Unknown`: a command that ovnswap prints and that can't
be typed here is a gap in the tests, not a success.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

import yaml
from support_kube_commands import Kubectl as Commands

from harness.cluster import Database
from harness.console.files import Files, MachineTree, Mount
from harness.console.quick.jsonpath import find
from harness.errors import StepFailed
from harness.report.typed import PLACING
from harness.steps import kubectl_ko

from . import manifests, tables
from .lab import Lab


class Unknown(Exception):
    """A command that this kubectl does not have."""


class Answer(NamedTuple):
    code: int
    out: str


OK = Answer(0, "")
KINDS = {
    **dict.fromkeys(("pod", "pods", "po"), "pod"),
    **dict.fromkeys(("node", "nodes", "no"), "node"),
    **dict.fromkeys(("deployment", "deployments", "deploy", "deployment.apps", "deployments.apps"), "deployment"),
    **dict.fromkeys(("daemonset", "daemonsets", "ds", "daemonset.apps", "daemonsets.apps"), "daemonset"),
    **dict.fromkeys(("statefulset", "statefulsets", "sts", "statefulset.apps", "statefulsets.apps"), "statefulset"),
    **dict.fromkeys(("replicaset", "replicasets", "rs"), "replicaset"),
}
_VALUED = ("-n", "--namespace", "-l", "--selector", "-o", "--output", "-c", "--container", "--field-selector", "-p")
_VALUED += ("--patch", "--type", "--timeout", "--for", "--replicas", "--request-timeout", "--sort-by", "--grace-period")
_LONG = {"-n": "--namespace", "-l": "--selector", "-o": "--output", "-c": "--container", "-p": "--patch"}
_ROLLOUT = 600.0
"""Seconds after which ``rollout status`` gives up here; in truth it would wait on."""


class Arguments:
    """Words behind ``kubectl``: options by their long name, and the others in their order."""

    def __init__(self, words: list[str]) -> None:
        self.behind = words[words.index("--") + 1 :] if "--" in words else []
        rest = iter(words[: words.index("--")] if "--" in words else words)
        self.words: list[str] = []
        self.options: dict[str, str] = {}
        for word in rest:
            if not word.startswith("-") or len(word) == 1:
                self.words.append(word)
                continue
            name, equals, value = word.partition("=")
            if not equals and re.fullmatch(r"-[nlocp][^-].*", word):
                name, value, equals = word[:2], word[2:], "="
            if not equals and name in _VALUED:
                value = next(rest, "")
            self.options[_LONG.get(name, name)] = value

    def __getitem__(self, name: str) -> str:
        return self.options.get(name, "")


class Kubectl:
    """``asks``: what is typed changes nothing, as when somebody only looks."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.typed: list[str] = []

    def __call__(self, words: list[str]) -> Answer:
        arguments = Arguments(words)
        verb = arguments.words[0] if arguments.words else ""
        if verb == "create" or arguments.words[1:2] == ["lease"]:
            return self._lease(verb, arguments)
        method: Callable[[Arguments], Answer] | None = getattr(self, f"_{verb.replace('-', '_')}", None)
        if method is None:
            raise Unknown(f"kubectl {' '.join(words)}")
        namespace = arguments["--namespace"]
        if (namespace or "default") != self.lab.spec.namespace and not _everywhere(verb, arguments):
            if verb == "get" and len(arguments.words) == 2 and "/" not in arguments.words[1]:
                return Answer(0, "" if arguments["--output"] else f"No resources found in {namespace} namespace.\n")
            return Answer(1, f"Error from server (NotFound): not found in namespace {namespace or 'default'}\n")
        try:
            return method(arguments)
        except StepFailed as refusal:
            return Answer(1, f"{refusal}\n")

    def _lease(self, verb: str, arguments: Arguments) -> Answer:
        """The one on which runs are remembered. It is there as soon as somebody has made it."""
        if verb == "create":
            self.lab.notes.append("")
        elif not self.lab.notes:
            return Answer(1, 'Error from server (NotFound): leases "ovnswap" not found\n')
        elif verb == "annotate":
            self.lab.notes.append(arguments.words[3].partition("=")[2])
        return Answer(0, self.lab.notes[-1])

    # -- looking ------------------------------------------------------------------------------------------------

    def _get(self, arguments: Arguments) -> Answer:
        asked = arguments.words[1:]
        form, many = arguments["--output"], len(asked) == 1
        found: list[tuple[str, Any]] = []
        for place, word in enumerate(asked):
            kinds, _, name = word.partition("/")
            names = [name] if name else asked[1:]
            for kind in kinds.split(","):
                if KINDS.get(kind) is None:
                    if place == 0:
                        raise Unknown(f"kubectl get {word}")
                    continue
                objects = self._chosen(KINDS[kind], arguments)
                if names:
                    missing = [one for one in names if one not in {thing.name for thing in objects}]
                    if missing:
                        plural = KINDS[kind] + "s" + ".apps" * (kind not in ("pod", "node"))
                        return Answer(1, f'Error from server (NotFound): {plural} "{missing[0]}" not found\n')
                    many = many and not name
                found += [(KINDS[kind], one) for one in objects if not names or one.name in names]
            if not name:
                break
        return self._printed(found, form, arguments, single=not many and len(found) == 1)

    def _chosen(self, kind: str, arguments: Arguments) -> list[Any]:
        found = manifests.listed_as(self.lab, kind)
        if apps := re.fullmatch(r"app in \((.*)\)", arguments["--selector"]):
            return [one for one in found if one.app in apps[1].split(",")]
        for term in filter(None, arguments["--selector"].split(",")):
            key, equals, value = term.replace("==", "=").partition("=")
            found = [one for one in found if _has(one, key, value if equals else None)]
        for term in filter(None, arguments["--field-selector"].split(",")):
            field, unequal, value = re.fullmatch(r"([\w.]+)(!?)=+(.*)", term).groups()  # type: ignore[union-attr]
            found = [one for one in found if (_field(one, field) == value) != bool(unequal)]
        return found

    def _printed(self, found: list[tuple[str, Any]], form: str, arguments: Arguments, *, single: bool) -> Answer:
        if form in ("", "wide"):
            return Answer(0, self._tables(found, arguments, wide=form == "wide") or "No resources found\n")
        if form == "name":
            suffix = {"deployment": ".apps", "daemonset": ".apps"}
            return Answer(0, "".join(f"{kind}{suffix.get(kind, '')}/{one.name}\n" for kind, one in found))
        items = [manifests.made(self.lab, one) for _, one in found]
        data = items[0] if single else {"apiVersion": "v1", "items": items, "kind": "List", "metadata": {}}
        if form == "json":
            return Answer(0, json.dumps(data, indent=4) + "\n")
        if form == "yaml":
            text = yaml.dump(data, Dumper=yaml.CSafeDumper, width=1000, sort_keys=True)
            return Answer(0, re.sub(r"'([^'\"\\]*)'$", r'"\1"', text, flags=re.MULTILINE))  # Go quotes with "
        if form.startswith("jsonpath="):
            try:
                return Answer(0, find(form.removeprefix("jsonpath="), data))
            except LookupError as error:
                return Answer(1, f"error: error executing jsonpath: {error}\n")
        if form == f"go-template={PLACING}":
            return Answer(0, "{}={} ".format(*self.lab.label))
        raise Unknown(f"kubectl get -o {form}")

    def _tables(self, found: list[tuple[str, Any]], arguments: Arguments, *, wide: bool) -> str:
        out = []
        kinds = list(dict.fromkeys(kind for kind, _ in found))
        for kind in kinds:
            options = {"labels": "--show-labels" in arguments.options, "everywhere": "-A" in arguments.options}
            lines = tables.rows(self.lab, kind, [one for of, one in found if of == kind], wide=wide, **options)
            if len(kinds) > 1:
                column = 1 if options["everywhere"] else 0
                for row in lines[1:]:
                    row[column] = f"{kind}{'.apps' * (kind not in ('pod', 'node'))}/{row[column]}"
            out.append(tables.table(lines[1:] if "--no-headers" in arguments.options else lines))
        return "\n".join(out)

    def _version(self, arguments: Arguments) -> Answer:
        return Answer(0, f"Client Version: v1.32.3\nServer Version: {manifests.release(self.lab)}\n")

    def _ko(self, arguments: Arguments) -> Answer:
        _, name, verb, *rest = arguments.words
        if self.lab.spec.namespace != "kube-system":
            return Answer(1, "")  # the plugin looks into kube-system alone
        database = Database(name)
        if verb == "status":
            reply = kubectl_ko.status(self.lab, database)
            pod = kubectl_ko.labelled_pod(self.lab.view(), database)
            if reply.ok and pod is not None and pod.node is not None:
                told = reply.text.rpartition("status: ")[0]
                return Answer(0, told + self.lab.storage_text(database, pod.node))
        elif verb == "kick":
            reply = kubectl_ko.kick(self.lab, database, rest[0])
        elif verb == "backup":
            return Answer(0, f"backup ovn-{database}_db.db\n")
        else:
            raise Unknown(f"kubectl ko {name} {verb}")
        return Answer(reply.code, reply.text.rstrip("\n") + "\n")

    def _exec(self, arguments: Arguments) -> Answer:
        from .shell import Shell

        if len(arguments.words) < 2:  # what should have named it printed nothing
            return Answer(1, "error: pod, type/name or --filename must be specified\n")
        name = arguments.words[1].removeprefix("pod/")
        pod = self.lab.kube.pods.get(name)
        if pod is None:
            return Answer(1, f'Error from server (NotFound): pods "{name}" not found\n')
        machine = self.lab.machines.named(pod.node) if pod.node is not None else None
        if machine is None or not machine.powered or not pod.running:
            return Answer(1, f'error: unable to upgrade connection: container not found ("{pod.app}")\n')
        return Shell(Inside(self.lab, machine.name).commands()).words(arguments.behind)

    # -- changing -----------------------------------------------------------------------------------------------

    def _label(self, arguments: Arguments) -> Answer:
        name, changes = _name(arguments.words[1:], "node")
        for change in changes:
            key, equals, value = change.partition("=")
            if self.lab.kube.nodes.get(name) is None:
                return Answer(1, f'Error from server (NotFound): nodes "{name}" not found\n')
            old = self.lab.kube.nodes[name].labels.get(key)
            if equals and old not in (None, value) and "--overwrite" not in arguments.options:
                return Answer(1, f"error: '{key}' already has a value ({old}), and --overwrite is false\n")
            self.lab.label_node(name, key if equals else key.removesuffix("-"), value if equals else None)
        return Answer(0, f"node/{name} labeled\n")

    def _annotate(self, arguments: Arguments) -> Answer:
        if arguments["--selector"]:
            names, changes = [one.name for one in self._chosen("pod", arguments)], arguments.words[2:]
        else:
            name, changes = _name(arguments.words[1:], "pod")
            names = [name]
        if missing := [name for name in names if name not in self.lab.kube.pods]:
            return Answer(1, f'Error from server (NotFound): pods "{missing[0]}" not found\n')
        for name, change in ((name, change) for name in names for change in changes):
            key, equals, value = change.partition("=")
            self.lab.annotate_pod(name, key if equals else key.removesuffix("-"), value if equals else None)
        return Answer(0, "".join(f"pod/{name} annotated\n" for name in names))

    def _scale(self, arguments: Arguments) -> Answer:
        name, _ = _name(arguments.words[1:], "deployment")
        self.lab.scale(name, int(arguments["--replicas"]))
        return Answer(0, f"deployment.apps/{name} scaled\n")

    def _set(self, arguments: Arguments) -> Answer:
        kind, _, name = arguments.words[2].partition("/")
        for change in arguments.words[3:]:
            variable, _, value = change.partition("=")
            self.lab.set_env(KINDS[kind], name, variable, value)
        return Answer(0, f"{KINDS[kind]}.apps/{name} env updated\n")

    def _patch(self, arguments: Arguments) -> Answer:
        patch = json.loads(arguments["--patch"])
        if KINDS.get(arguments.words[1].partition("/")[0]) == "daemonset":
            name, _ = _name(arguments.words[1:], "daemonset")
            self.lab.kube.store.patch("DaemonSet", self.lab.spec.namespace, name, patch)
            return Answer(0, f"daemonset.apps/{name} patched\n")
        name, _ = _name(arguments.words[1:], "deployment")
        if list(patch) != ["spec"] or list(patch["spec"]) != ["minReadySeconds"]:
            raise Unknown(f"kubectl patch {name} {patch}")
        self.lab.patch_rollout(name, min_ready_seconds=patch["spec"]["minReadySeconds"])
        return Answer(0, f"deployment.apps/{name} patched\n")

    def _rollout(self, arguments: Arguments) -> Answer:
        verb, word = arguments.words[1], arguments.words[2]
        kind, _, name = word.partition("/")
        if verb in ("pause", "resume"):
            (self.lab.pause if verb == "pause" else self.lab.resume)(name)
            return Answer(0, f"deployment.apps/{name} {verb}d\n")
        if verb == "undo":
            Commands(self.lab.kube).undo(name)
            return Answer(0, f"deployment.apps/{name} rolled back\n")
        if verb != "status":
            raise Unknown(f"kubectl rollout {verb}")
        if "--watch" in arguments.options:
            return Answer(0, self.lab.rollout_status(KINDS[kind], name).message + "\n")
        began, said = self.lab.now(), []
        while self.lab.now() - began < _ROLLOUT:
            status = self.lab.rollout_status(KINDS[kind], name)
            said += [status.message] if said[-1:] != [status.message] else []
            if status.done:
                return Answer(0, "\n".join(said) + "\n")
            self.lab.sleep(2.0)
        return Answer(1, "\n".join([*said, "error: timed out waiting for the condition"]) + "\n")

    def _delete(self, arguments: Arguments) -> Answer:
        name, _ = _name(arguments.words[1:], "pod")
        if not name:
            chosen = [one.name for one in self._chosen("pod", arguments)]
        elif name in self.lab.kube.pods:
            chosen = [name]
        else:
            return Answer(1, f'Error from server (NotFound): pods "{name}" not found\n')
        for one in chosen:
            self.lab.delete_pod(one)
        for _ in range(60):  # kubectl waits until they are gone
            if not any(one in self.lab.kube.pods for one in chosen):
                break
            self.lab.sleep(2.0)
        return Answer(0, "".join(f'pod "{one}" deleted\n' for one in chosen))

    def _wait(self, arguments: Arguments) -> Answer:
        until = self.lab.now() + float(arguments["--timeout"].removesuffix("s") or 30)
        if arguments["--selector"]:
            chosen = [one.name for one in self._chosen("pod", arguments)]
            answers = [self._awaited(one, arguments, until) for one in chosen]
            return next((one for one in answers if one.code), Answer(int(not chosen), ""))
        return self._awaited(_name(arguments.words[1:], "pod")[0], arguments, until)

    def _awaited(self, name: str, arguments: Arguments, until: float) -> Answer:
        if arguments["--for"] == "delete":
            while name in self.lab.kube.pods and self.lab.now() < until:
                self.lab.sleep(2.0)
            return Answer(int(not name or name in self.lab.kube.pods), "")
        wanted = re.fullmatch(r"condition=Ready(?:=(true|false))?", arguments["--for"], re.IGNORECASE)
        if wanted is None:
            raise Unknown(f"kubectl wait --for={arguments['--for']}")
        ready = (wanted[1] or "true").lower() == "true"
        while (pod := self.lab.kube.pods.get(name)) is not None and pod.ready is not ready:
            if self.lab.now() >= until:
                return Answer(1, f"error: timed out waiting for the condition on pods/{name}\n")
            self.lab.sleep(2.0)
        if pod is None:
            return Answer(1, f'Error from server (NotFound): pods "{name}" not found\n')
        return Answer(0, f"pod/{name} condition met\n")

    def _cordon(self, arguments: Arguments) -> Answer:
        Commands(self.lab.kube).cordon(arguments.words[1])
        return Answer(0, f"node/{arguments.words[1]} cordoned\n")

    def _uncordon(self, arguments: Arguments) -> Answer:
        Commands(self.lab.kube).uncordon(arguments.words[1])
        return Answer(0, f"node/{arguments.words[1]} uncordoned\n")


class Inside:
    """The programs of an ovn-central container, and of a node's own shell."""

    def __init__(self, lab: Lab, node: str) -> None:
        self.lab = lab
        self.node = node
        machine = lab.machines.named(node)
        assert machine is not None, "whoever types there has looked"
        self._address = machine.address
        tree = MachineTree(machine, lab.spec.directory)
        self._files = Files(tree, [Mount("/etc/ovn", tree, lab.spec.directory)])

    def commands(self) -> dict[str, Callable[[list[str]], Answer]]:
        programs = {"mktemp": lambda words: Answer(0, "/tmp/x\n"), "ovsdb-tool": lambda words: OK}
        room = {
            "df": "Avail\n9000000\n",
            "tail": "9000000\n",
            "du": "90\tdb\n",
            "cut": "90\n",
            "mkdir": "",
            "chmod": "",
        }
        programs |= {name: lambda words, said=said: Answer(0, said) for name, said in room.items()}
        programs["cat"] = lambda words: Answer(0, "OVSDB JSON 2 0f\n{}\n")  # what ovsdb-tool has made
        programs |= {"cd": self.cd, "test": self.test, "mv": self.mv, "date": lambda words: Answer(0, "1700000000\n")}
        programs["ip"] = self.ip
        return programs | {"ovn-appctl": self.appctl, "ovs-appctl": self.appctl, "ls": self.ls, "rm": self.rm}

    def ip(self, words: list[str]) -> Answer:
        """``ip addr show to ADDRESS``."""
        if words[:-1] != ["addr", "show", "to"]:
            raise Unknown(f"ip {' '.join(words)}")
        return Answer(0, f"    inet {self._address}/16 scope global eth0\n" if words[-1] == self._address else "")

    def cd(self, words: list[str]) -> Answer:
        self._files.here = words[0]
        return OK

    def test(self, words: list[str]) -> Answer:
        """``-e FILE``, ``! -e FILE``, ``TEXT`` and ``NUMBER -lt NUMBER``."""
        if len(words) == 1:
            return Answer(int(not words[0]), "")
        if words[1] == "-lt":
            return Answer(int(int(words[0]) >= int(words[2])), "")
        if words[-2:-1] != ["-e"]:
            raise Unknown(f"test {' '.join(words)}")
        return Answer(int(self._files.is_file(words[-1]) is (words[0] == "!")), "")

    def mv(self, words: list[str]) -> Answer:
        self._files.move(*words)
        return OK

    def appctl(self, words: list[str]) -> Answer:
        words = [word for word in words if word != "--timeout=10"]
        if words[0] == "-T":
            words = words[2:]
        control, verb, rest = words[1], words[2], words[3:]
        database = next(one for one in Database if one.control == control or one.control.endswith(f"/{control}"))
        if verb == "cluster/status":
            reply = self.lab.status_text(database, self.node)
            return Answer(reply.code, reply.text.rstrip("\n") + "\n")
        if verb == "ovsdb-server/get-db-storage-status":
            return Answer(0, self.lab.storage_text(database, self.node))
        if verb == "cluster/kick":
            reply = self.lab.kick(database, self.node, rest[1])
        elif verb == "cluster/failure-test" and rest[0] == "transfer-leadership":
            reply = self.lab.move_leadership(database, self.node)
        else:
            raise Unknown(f"ovn-appctl {verb} {' '.join(rest)}")
        return Answer(reply.code, reply.text + "\n" * bool(reply.text))

    def ls(self, words: list[str]) -> Answer:
        where = next((word for word in words if not word.startswith("-")), "")
        if where.rstrip("/") not in (self.lab.spec.directory, "/etc/ovn"):
            return Answer(2, f"ls: cannot access '{where}': No such file or directory\n")
        return Answer(0, "".join(f"{name}\n" for name in manifests.files(self.lab, self.node)))

    def rm(self, words: list[str]) -> Answer:
        paths = [word for word in words if not word.startswith("-")]
        if any(path.rstrip("/*") == self.lab.spec.directory for path in paths):
            reply = self.lab.remove_directory(self.node)
            return Answer(reply.code, reply.text)
        return OK


def _everywhere(verb: str, arguments: Arguments) -> bool:
    """Whether a command does not depend on the namespace."""
    if verb in ("label", "cordon", "uncordon", "ko", "version", "drain"):
        return True
    asked = verb == "get" and KINDS.get(arguments.words[1].partition("/")[0]) == "node"
    return asked or not {"-A", "--all-namespaces"}.isdisjoint(arguments.options)


def _name(words: list[str], kind: str) -> tuple[str, list[str]]:
    """(name, what comes behind it) of ``KIND NAME ...`` and ``KIND/NAME ...``."""
    first, slash, name = words[0].partition("/")
    if KINDS.get(first) != kind:
        raise Unknown(f"{' '.join(words)}: not a {kind}")
    return (name, words[1:]) if slash else (words[1] if len(words) > 1 else "", words[2:])


def _has(one: Any, key: str, value: str | None) -> bool:
    labels = getattr(one, "labels", None)
    if labels is None:
        labels = {"app": one.app}
    return key in labels and value in (None, labels[key])


def _field(one: Any, field: str) -> str:
    known = {
        "metadata.name": lambda: one.name,
        "spec.nodeName": lambda: one.node or "",
        "status.phase": lambda: one.phase.value,
    }
    if field not in known:
        raise Unknown(f"--field-selector {field}")
    return str(known[field]())

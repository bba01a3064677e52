"""Where a command gets its cluster from: pasted text, a kubeconfig, or a lab that exists as long as the command
runs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from harness import executors
from harness.cluster import ClusterView, Fact, NodeFiles, Remark, Versions
from harness.cluster.addresses import is_ip
from harness.cluster.spec import EXAMPLE_VERSIONS, ClusterSpec
from harness.collect import made_at
from harness.commands import cluster, same_cluster, standard_input
from harness.commands.interrupts import undisturbed
from harness.commands.output import say
from harness.commands.past_runs import change_on
from harness.commands.textfiles import TextFiles, name_of
from harness.commands.verbs import check_source
from harness.errors import BadInput, OvnswapError, reading
from harness.evidence import Text, Unread, read_cluster
from harness.evidence.gathered import gather
from harness.executor import LabExecutor, WaitTimeout
from harness.report.overview import Change
from harness.util.signals import held

DEFAULT_BACKEND = "sim"
"""Backend if no cluster is named. It touches nothing real, and every command prints which one it uses."""

TEXT_OPTIONS = ("froms", "pods", "status_files", "nodes", "node_ips", "namespace")
LAB_OPTIONS = ("members", "spares", "seed", "ovs", "time_scale", "begin")
_CHOSEN = (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT)
SIM_OPTIONS = ("seed", "ovs")
OVSDB_OPTIONS = ("time_scale",)
OLD = 2
"""Age of a cluster's file in hours from which on answers begin with it."""

CALM = "no seed: nothing bad happens"

FLAGS = {"froms": "--from", "status_files": "--status", "kube_context": "--context"}

_TOLD_BY = {"kubernetes": Fact.KUBERNETES, "kube_ovn": Fact.KUBE_OVN}
"""Facts that pasted text may lack, by the option that gives them."""

_KUBERNETES_NAME = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """A cluster as read-only commands see it, with the description of its source, and notes about what was assumed or
    could not be read."""

    view: ClusterView
    words: str
    files: Mapping[str, NodeFiles] | None = None
    assumptions: tuple[str, ...] = ()
    unread: tuple[Unread, ...] = ()
    notes: tuple[str, ...] = ()
    change: Change | None = None
    """What is known of a run there."""
    read_at: datetime | None = field(default_factory=lambda: datetime.now(UTC))
    """When somebody looked at it, by the newest cluster's file; None where no text tells."""
    example: bool = False
    """Whether it is a lab that nobody asked for (:attr:`ClusterSource.unnamed`)."""

    @property
    def age(self) -> str:
        """How long ago somebody looked at it; "" if that is less than :data:`OLD`, or not known."""
        hours = (datetime.now(UTC) - self.read_at).total_seconds() / 3600 if self.read_at else 0
        return "" if hours < OLD else f"{hours:.0f} hours" if hours < 48 else f"{hours / 24:.0f} days"


@dataclass(frozen=True, slots=True)
class ClusterSource:
    """The options that name a cluster, after a check that they fit together."""

    values: Mapping[str, Any]
    backend: str | None
    files: tuple[str, ...] = ()
    """Files of ``--from``: the cluster itself, or the model for a lab."""
    unnamed: bool = False
    """Whether neither a cluster nor a lab was named, so that :data:`DEFAULT_BACKEND` gives an example."""

    @classmethod
    def of(
        cls, context: click.Context, values: Mapping[str, Any], *, changes: bool = False, pipes: bool = False
    ) -> ClusterSource:
        """The source that ``values`` name. Raises :class:`BadInput` if they do not fit together.

        ``changes``: the command changes the cluster, so that text alone will not do; files can still be the model for a
        lab. ``pipes``: if nothing is named, the cluster may come through standard input.
        """
        origins = {name: context.get_parameter_source(name) for name in values}
        typed = {name for name, origin in origins.items() if origin is ParameterSource.COMMANDLINE}
        is_lab = any(origins.get(name) in _CHOSEN for name in LAB_OPTIONS)
        values = dict(values)
        if "files" in typed:
            typed = typed - {"files"} | {"froms"}
        given = (*values.pop("froms", ()), *values.pop("files", ()))
        values["froms"] = tuple(path for one in given for path in _files_in(one))
        text = [name for name in TEXT_OPTIONS if values.get(name) and name != "namespace"]
        if changes and values["froms"]:
            text = [name for name in text if name not in ("froms", "node_ips")]
        backend = values["backend"]
        named = [name for name in cluster.OPTIONS if name in typed]
        if (
            named
            and not typed.intersection(("backend", *LAB_OPTIONS, *text))
            and backend not in executors.CLUSTER_BACKENDS
        ):
            more = [] if values["kube_context"] else ["--context", "NAME"]
            seen = f"{_flag(named[0])} alone does not reach a cluster"
            raise BadInput(seen, todo=same_cluster.typed_with("--backend", "kube", *more))
        is_open = backend is None and not is_lab and not {*text} - {"node_ips"} and not values["froms"]
        if pipes and is_open and standard_input.is_given():
            text, values["froms"] = ["froms", *text], ("-",)
        if backend and text:
            if "backend" not in typed and typed.intersection(text):
                backend = None  # it is only in the environment: what was typed counts
            elif "backend" in typed and not typed.intersection(text):
                text, values["froms"] = [], ()
            else:
                seen = f"{_flag(text[0])} and --backend {backend} exclude each other"
                raise BadInput(seen, todo="the cluster comes from text, or from a lab: give one of them")
        if changes and text == ["node_ips"]:
            raise BadInput("--node-ips has no effect without --from", todo="leave it out, or add --from FILE")
        if changes and text:
            todo = "ovnswap plan works from text; apply needs --backend sim, ovsdb or kube"
            raise BadInput("pasted text can't be changed", todo=todo)
        unnamed = backend is None and not is_lab and not text and not values["froms"]
        if backend is None and not text:
            backend = DEFAULT_BACKEND
        _check_backend(backend, text)
        _check_strays(typed - {"froms", "node_ips", "namespace"} if changes and values["froms"] else typed, backend)
        found = cls(values, backend, values["froms"], unnamed)
        same_cluster.remember(found._named(typed))
        return found

    def _named(self, typed: set[str]) -> same_cluster.Cluster:
        """What other commands need to be about the same cluster: the options that were ``typed``, and the files.
        An operator who has text of a cluster knows the context in which it can be changed."""
        if self.is_cluster:
            return same_cluster.real(self.values)

        def given(*names: str) -> list[str]:
            told = ((name, self.values[name]) for name in names if name in typed and name in self.values)
            each = ((name, one) for name, value in told for one in (value if isinstance(value, tuple) else (value,)))
            return [word for name, one in each for word in (_flag(name), str(one))]

        single = (self.values.get("pods"), *self.values.get("status_files", ()), self.values.get("nodes"))
        files = ["FILE" if path == "-" else path for path in (*self.files, *filter(None, single))]
        text = [*given("node_ips", "namespace", "kubernetes", "kube_ovn"), *files]
        if self.backend is None:
            return replace(same_cluster.real({"kube_context": "NAME"}), looks=text)
        backend = [] if self.backend == DEFAULT_BACKEND else ["--backend", self.backend]
        lab = [*backend, *given(*LAB_OPTIONS), *text]
        return same_cluster.Cluster(text if files else lab, lab)

    def check_named(self) -> None:
        """Raises :class:`BadInput` if neither a cluster nor a lab was named: nobody needs a verdict on an example."""
        if self.unnamed:
            raise self.no_cluster("no cluster is named")

    def no_cluster(self, seen: str) -> BadInput:
        """An error that says how to name one."""
        by_file, by_context = self._own()
        todo = f"{by_file} (how to make it: ovnswap collect -h), or {by_context}; --backend sim takes a made-up cluster"
        return BadInput(seen, todo=todo)

    def _own(self) -> tuple[str, str]:
        """The command that was typed, for a cluster of the user's: by a file, and by a kubeconfig."""
        context = self.values.get("kube_context") or "NAME"
        typed = same_cluster.typed_with
        return typed("cluster.txt"), typed("--backend", "kube", "--context", context)

    def example_lines(self) -> list[str]:
        """What stands above a result that is about an example; nothing above others."""
        if not self.unnamed:
            return []
        by_file, by_context = self._own()
        return [
            "example: a made-up cluster, and not yours. To read yours:",
            "         ovnswap collect >collect.sh; sh collect.sh >cluster.txt",
            f"         {by_file}",
            f"or:      {by_context}",
        ]

    def check_node(self, node: str) -> None:
        """Raises :class:`BadInput` if ``node`` is a file: the node's name was forgotten, or stands behind it. Files of
        a node's name have neither a directory nor the ending of a text."""
        missing = [one for one in self.files if one != "-" and not Path(one).exists()]
        is_text = "/" in node or Path(node).suffix in (".txt", ".log", ".json", ".yaml", ".yml", ".out")
        if not (missing and node and Path(node).is_dir()) and not (
            (self.unnamed or missing or is_text) and Path(node).is_file()
        ):
            return
        if missing:
            raise BadInput(
                f"{node} is no node, and {missing[0]} no file", todo=f"the node comes first: {missing[0]} {node}"
            )
        raise BadInput(f"{node} is a file, and no node is named", todo=f"name the node before it: NODE {node}")

    @contextmanager
    def lab(self, spec: ClusterSpec | None = None) -> Iterator[LabExecutor]:
        """A new cluster, removed at the end: the one of the options, or ``spec``.

        Raises :class:`BadInput` if it can't be made here, or does not form.
        """
        assert self.backend is not None, "of() saw to it"
        spec = spec or self.spec()
        with held():
            executors.load(self.backend)
            from harness.rehearsal.lab_setup import go_wrong
            from harness.tape import Tape
        try:
            executor = executors.create(self.backend, spec, tape=Tape(seed=self.values["seed"]))
        except WaitTimeout as timeout:
            todo = "raise --time-scale if this machine is busy, then try again"
            raise OvnswapError(f"the lab did not form: {timeout}", why="no plan was made yet", todo=todo) from None
        try:
            go_wrong(executor, spec)
            yield executor
        finally:
            with undisturbed():
                executor.close()
            _complain(executor)

    def look(self, *, partly: bool = False, whole: bool = True) -> ClusterSnapshot:
        """Read the cluster once; a lab is created for that and removed. ``partly`` and ``whole`` as in :meth:`read`."""
        if self.backend is None:
            return self.read(partly=partly, whole=whole)
        if self.is_cluster:
            with cluster.opened(self.values) as found:
                view = found.view()
                check_names(view)
                change = change_on(found, view)
                return ClusterSnapshot(view, cluster.words(found), cluster.files(found, view), change=change)
        with self.lab() as executor:
            view = executor.view()
            files = {node.name: executor.files(node.name) for node in view.nodes}
            return ClusterSnapshot(view, self.words(), files, example=self.unnamed)

    @property
    def is_cluster(self) -> bool:
        """Whether it is a real cluster."""
        return self.backend in executors.CLUSTER_BACKENDS

    def spec(self) -> ClusterSpec:
        """The lab that is asked for."""
        values = self.values
        return ClusterSpec(
            members=values["members"],
            spares=values["spares"],
            versions=versions_of(values),
            time_scale=values["time_scale"],
            begin=self.begin(),
        )

    def begin(self) -> tuple[tuple[str, str], ...]:
        """What ``--begin`` names. Raises :class:`BadInput` for what can't go wrong."""
        from harness.rehearsal.beginnings import parse  # only labs need it

        return tuple(parse(text) for text in self.values["begin"])

    def words(self) -> str:
        """Where the cluster comes from, for people."""
        if self.backend is None:
            return self._names() or "pasted text"
        if self.is_cluster:
            return f"kube, a real cluster: context {self.values.get('kube_context') or '(none named)'}"
        if self.files:
            return f"{self.backend}, a lab like the cluster of {self._names()}"
        spec = self.spec()
        kubernetes = ".".join(map(str, spec.versions.kubernetes))
        parts = [f"members {spec.members}, spares {spec.spares}"]
        parts += [f"Kubernetes {kubernetes}", f"Kube-OVN {spec.versions.kube_ovn}"]
        parts += [f"begins with {fault} on {node}" for fault, node in spec.begin]
        if self.backend == "sim":
            seed = self.values["seed"]
            parts += [f"OVS {spec.versions.ovs}", CALM if seed is None else f"seed {seed}"]
            return f"sim, a simulated lab: {', '.join(parts)}"
        parts.append(f"time scale {spec.time_scale:g}")
        return f"{self.backend}, a lab of real ovsdb-server processes: {', '.join(parts)}"

    @property
    def lab_words(self) -> str:
        """A description of the lab; "" for a real cluster."""
        if self.backend is None or self.is_cluster:
            return ""
        return "a simulated lab" if self.backend == "sim" else f"a lab of {self.backend}"

    def _names(self) -> str:
        return ", ".join(map(name_of, self.files))

    def read(self, *, partly: bool = False, whole: bool = True) -> ClusterSnapshot:
        """The cluster from the files of ``--from`` and of the single options. Each file is recognised by its
        content. ``partly``: one server's status is enough. Unless all have to be ``whole``, damaged ones are left
        out."""
        values, files = self.values, TextFiles()
        given = [("", path) for path in self.files]
        given += [("--pods", path) for path in (values["pods"],) if path]
        given += [("--status", path) for path in values["status_files"]]
        given += [("--nodes", path) for path in (values["nodes"],) if path]
        texts: list[Text] = []
        unreadable: list[tuple[str, BadInput]] = []
        for option, path in given:
            try:
                texts.append(Text(f"{option} {name_of(path)}".strip(), files.read(path, option)))
            except BadInput as error:
                if option or not Path(path).exists():
                    if option or "." in path or not _KUBERNETES_NAME.fullmatch(path):
                        raise
                    todo = f"If {path} is a node: a plan has one, right behind its verb, and status shows all"
                    raise BadInput(f"there is no file {path}", todo=f"name a file. {todo}") from None
                unreadable.append((name_of(path), error))
        for text in texts:
            check_source(text.content, text.name)
        listed = _addresses(values["node_ips"]) if values["node_ips"] else None
        read = partial(read_cluster, namespace=values["namespace"], node_ips=listed, partly=partly)
        with reading(self._names() or "the pasted text"):
            try:
                known = read(texts)
            except BadInput as error:
                damage = {} if whole else {text: wrong for text in texts if (wrong := _damage(text))}
                if len(damage) in (0, len(texts)):  # most likely what can't be read was to have what is missing
                    raise (unreadable[0][1] if unreadable else error) from None
                known = read([text for text in texts if text not in damage])
                unreadable += [(text.name, wrong) for text, wrong in damage.items()]
        for _, wrong in unreadable:
            say(f"not read: {wrong.seen}")
        remarks = (Remark(name, wrong.seen.removeprefix(name).lstrip(",: ")) for name, wrong in unreadable)
        view = replace(_with_releases(known.view, values), remarks=(*known.view.remarks, *remarks))
        check_names(view)
        made, name = max(((at, one.name) for one in texts if (at := made_at(one.content))), default=(None, ""))
        words = self._names() or "pasted text"
        found = ClusterSnapshot(view, words, known.files, known.assumptions, known.unread, read_at=made)
        note = f"{name} is {found.age} old: run collect.sh again right before you change anything"
        return replace(found, notes=(note,)) if found.age else found


def _files_in(path: str) -> list[str]:
    """``path`` itself, or the files in that directory."""
    directory = Path(path)
    try:
        inside = sorted(one for one in directory.iterdir() if one.is_file() and not one.name.startswith("."))
    except OSError:  # it is none, or may not be read
        return [path]
    return [*map(str, inside)] or [path]


def _damage(text: Text) -> BadInput | None:
    """Why nothing can be read from it, whatever else there is."""
    try:
        gather([text])
    except BadInput as error:
        return error
    return None


def told(found: ClusterSnapshot) -> list[str]:
    """What the cluster was read from, what could not be read, and what was assumed in its place."""
    unread = [f"not read: {one.name}, line {one.line}: {one.cause}: {one.text}" for one in found.unread]
    assumed = [f"assumed: {'; '.join(found.assumptions)}"] if found.assumptions else []
    return [f"from: {found.words}", *(f"note: {words}" for words in found.notes), *unread, *assumed]


def say_assumptions(found: ClusterSnapshot) -> None:
    """:func:`told` on stderr, for results that have no place for it."""
    for line in told(found):
        say(line)


def check_names(view: ClusterView) -> None:
    """Raises :class:`BadInput` for names that Kubernetes does not allow, because names become part of commands."""
    for kind, names in (("node", [n.name for n in view.nodes]), ("pod", [p.name for p in view.pods])):
        for name in names:
            if not _KUBERNETES_NAME.fullmatch(name):
                raise BadInput(
                    f"{name!r} is no {kind} name",
                    why="lower-case letters, digits, - and .",
                    todo="paste the lines as kubectl prints them",
                )


def _flag(name: str) -> str:
    return FLAGS.get(name, "--" + name.replace("_", "-"))


def _check_backend(backend: str | None, text: Sequence[str]) -> None:
    if backend is not None:
        return
    for name in ("pods", "status_files") if "froms" not in text else ():
        if name not in text:
            prints = "kubectl -n kube-system get pod -o wide" if name == "pods" else "kubectl ko nb status (and sb)"
            raise BadInput(f"{_flag(text[0])} without {_flag(name)}", todo=f"add {_flag(name)} FILE: {prints}")


def _check_strays(typed: set[str], backend: str | None) -> None:
    """Raises :class:`BadInput` for options that have no effect with this source."""
    if backend is None:
        strays = [*LAB_OPTIONS, *cluster.OPTIONS]
    elif backend in executors.CLUSTER_BACKENDS:
        strays = [name for name in TEXT_OPTIONS if name != "namespace"]
        strays += [*LAB_OPTIONS, "kubernetes", "kube_ovn"]
    else:
        strays = [*TEXT_OPTIONS, *(OVSDB_OPTIONS if backend == "sim" else SIM_OPTIONS), *cluster.OPTIONS]
    where = "pasted text" if backend is None else f"--backend {backend}"
    for name in strays:
        if name in typed:
            raise BadInput(f"{_flag(name)} has no effect with {where}", todo="leave it out")


def _with_releases(view: ClusterView, values: Mapping[str, Any]) -> ClusterView:
    """``view`` with the releases of the command line, which count as known."""
    given = {fact for name, fact in _TOLD_BY.items() if values[name] is not None}
    return replace(view, versions=versions_of(values, view.versions), unknown=view.unknown - given)


def versions_of(values: Mapping[str, Any], known: Versions = EXAMPLE_VERSIONS) -> Versions:
    """``known``, replaced by the releases of the command line. Raises :class:`BadInput` for invalid ones."""
    kubernetes = values["kubernetes"]
    if kubernetes is not None:
        match = re.fullmatch(r"v?([0-9]{1,2})\.([0-9]{1,3})(?:\..*)?", kubernetes)
        if match is None:
            raise BadInput(f"{kubernetes!r} is no Kubernetes release", todo="--kubernetes 1.20")
        known = replace(known, kubernetes=(int(match[1]), int(match[2])))
    if values["kube_ovn"] is not None:
        known = replace(known, kube_ovn=values["kube_ovn"])
    return replace(known, ovs=values["ovs"]) if values["ovs"] is not None else known


def _addresses(text: str) -> list[str]:
    found = [part.strip() for part in text.split(",")]
    wrong = [part for part in found if not is_ip(part)]
    if wrong:
        raise BadInput(f"--node-ips: {wrong[0]!r} is no IP address", todo="--node-ips 172.18.0.3,172.18.0.4")
    return found


def _complain(executor: LabExecutor) -> None:
    """Print what could not be removed of a lab."""
    leftovers = getattr(executor, "leftovers", None)
    for thing in leftovers() if leftovers is not None else ():
        say(f"left behind: {thing}")

"""The lab's API server, which listens on 127.0.0.1 in a separate thread, with its own port, certificate and token."""

import asyncio
import base64
import json
import os
import re
import shlex
import socket
import ssl
import threading
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from email.utils import formatdate
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import trustme
from aiohttp import web

from fake_kube import api_errors, resources
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import TICK_SECONDS, LabClock
from harness.emulator.helm.upgrade import Assumption
from harness.emulator.kube import schemas
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import (
    APPLY,
    RecordedRequest,
    RequestHandlers,
    RequestTarget,
    ResponseOptions,
    decode_body,
    parse_target,
)
from harness.emulator.kubectl import InProcessKubectl, KubectlResult, NeedsRealKubectl
from harness.emulator.nodes.backends import create_clock
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE, CallSite, Containers, NotRunning
from harness.emulator.ovnswap_program import run_ovnswap
from harness.emulator.protocols import LabCluster
from harness.emulator.running_labs import HOST
from harness.emulator.server import discovery, protobuf
from harness.emulator.server.event_loop import guarded_loop
from harness.emulator.server.exec_streams import PROTOCOLS, ExecChannels, SpdySocket, run_interactive_shell
from harness.emulator.server.rbac import AccessControl, RequestAttributes, User
from harness.emulator.stubs import Stub
from harness.emulator.workloads import targets_absent_application
from harness.errors import OvnswapError
from harness.shell.cmdline.normalize import strip_wrappers
from harness.shell.errors import MissingProgram, Unknown, UnsupportedRequest
from harness.shell.interpreter import ProgramCall

KUBECONFIG_NAME = "ovnswap-lab"
"""The name of the cluster and of its only user in the kubeconfig."""

VERBS_BY_HTTP_METHOD = {"GET": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
KINDS_CREATED_BY_PUT = (resources.ENDPOINTS, resources.EVENTS, resources.LEASES, resources.SERVICES)
"""Resources for which a PUT creates the object if it does not exist."""
WATCH_DELIVERY_ITERATIONS = 5
"""The number of event loop iterations that watches get to deliver a change before the response is sent.

kube-ovn-controller reads its own write from its cache a few milliseconds later, and fails to start if the write is
missing (pkg/controller/init.go).
"""
SHELL_COMMANDS = (["sh"], ["bash"], ["/bin/sh"], ["/bin/bash"])

_REPORTS = ("call", "lacking", "stub", "unsupported", "unmatched")
"""The requests of a sandboxed program that only report their arguments."""


class ApiServer(ChangeLog):
    """An API server for ``cluster``.

    Until it is closed, other code may access the cluster only through :meth:`call_between_requests`.
    """

    def __init__(self, cluster: LabCluster, speed: float = 1.0, times: LabClock | None = None) -> None:
        """Start the server. ``times`` replaces the default clock, which runs at ``speed`` times wall-clock time."""
        super().__init__(cluster, times or create_clock(cluster, speed))
        self.access = AccessControl(cluster.kube.store, KUBECONFIG_NAME)
        self.token = self.access.token
        """A token with full permissions."""
        self._restricted = False
        self.port = 0
        self.lab_endpoints: dict[str, Callable[[Any], Any]] = {}
        """The handlers of the lab's own endpoints under /lab, by name."""
        self._authority = trustme.CA()
        with cluster.guard():
            self.objects = LabObjects(cluster, self.clock, self._authority.cert_pem.bytes().decode())
            """The object store. Access it only between two requests."""
        self.objects.report_unsupported = self.record_unsupported
        self._requests = RequestHandlers(self.objects)
        self._ssl_context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self._authority.issue_cert(HOST, "localhost").configure_cert(self._ssl_context)
        self._runner: web.AppRunner | None = None
        self._programs: asyncio.Server | None = None
        self._loop = guarded_loop(cluster.guard)
        self._stopping = asyncio.Event()
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._run, name="lab", daemon=True)
        self._thread.start()
        self._ready.wait()

    @cached_property
    def _containers(self) -> Containers:
        return Containers(self.cluster, self.clock, lambda: self.call, power=self.power)

    @cached_property
    def _kubectl(self) -> InProcessKubectl:
        return InProcessKubectl(self, self.objects, self._containers)

    @property
    def unsupported_calls(self) -> dict[UnsupportedRequest, dict[CallSite, float]]:
        """The requests that the lab received but does not support, with the time of the first call from each site."""
        return self._containers.unknown

    @property
    def unsupported_requests(self) -> list[str]:
        """The descriptions of the requests in :attr:`unsupported_calls`."""
        return [str(request) for request in self.unsupported_calls]

    @property
    def helm_assumptions(self) -> tuple[Assumption, ...]:
        """The assumptions under which the lab simulated the program's Helm upgrades."""
        return self._containers.helm_release.assumptions

    def record_unsupported(self, request: UnsupportedRequest) -> None:
        """Record that the current command has an effect that the lab does not simulate."""
        self._containers.record_unsupported(request)

    def report_inconsistent_data(self, node: str) -> None:
        """Make the servers on ``node`` report inconsistent data in their storage status."""
        self._containers.report_inconsistent_data(node)

    @property
    def url(self) -> str:
        return f"https://{HOST}:{self.port}"

    @property
    def connection_count(self) -> int:
        """The number of open client connections."""
        return len(self._runner.server.connections) if self._runner is not None and self._runner.server else 0

    def cluster_uid(self) -> str:
        """Return the UID of the kube-system namespace, which identifies the cluster."""
        uid: str = self.call_between_requests(
            lambda: self.objects.get(resources.NAMESPACES, "", "kube-system")["metadata"]["uid"]
        )
        return uid

    def close(self) -> None:
        """Stop the server. It is safe to call this more than once."""
        if self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._stopping.set)
            self._thread.join()

    def call_between_requests[T](self, action: Callable[[], T]) -> T:
        """Advance the cluster to the current time, call ``action`` between two requests, and return its result."""

        async def call() -> T:
            self.clock.advance()
            result = action()
            self.objects.refresh()
            return result

        return asyncio.run_coroutine_threadsafe(call(), self._loop).result()

    def cluster_time(self, when: float) -> float:
        """Convert ``when``, in seconds since the epoch, to the time scale of :meth:`LabCluster.now`."""
        return self.clock.to_cluster_time(when) - (self.cluster.kube.now() - self.cluster.now())

    def serve_sandbox(self, api: socket.socket, clock: socket.socket) -> None:
        """Also listen on two sockets that were opened in a sandbox's network namespace.

        ``api`` serves the Kubernetes API. ``clock`` lets the sandboxed programs read the time, wait in simulated time,
        and run the in-process kubectl.
        """
        api.setblocking(False)
        clock.setblocking(False)

        async def listen() -> None:
            assert self._runner is not None, "the server must be running"
            await web.SockSite(self._runner, api, ssl_context=self._ssl_context).start()
            self._programs = await asyncio.start_server(self._handle_sandbox_request, sock=clock)

        asyncio.run_coroutine_threadsafe(listen(), self._loop).result()

    async def _handle_sandbox_request(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle one request from a sandboxed program.

        - ``sleep SECONDS`` and ``limit SECONDS`` get a reply after that many simulated seconds.
        - ``pause SECONDS LINE...`` is like ``sleep``, but is recorded as a command of the script.
        - ``kubectl COUNT LINE...`` is followed by COUNT NUL-terminated arguments, and gets kubectl's result.
        - ``call COUNT LINE...``, ``lacking COUNT LINE...`` and ``now 0`` immediately get the current time.
        - ``unsupported COUNT LINE...`` is like ``lacking``, but for an operation that a stub cannot replace.
        - ``stub COUNT LINE...`` is like ``call``, but for a stub.
        - ``unmatched 1`` is followed by the host pattern of a skipped Ansible play, and also gets the current time.
        """
        disconnect_errors = ConnectionError, ValueError, EOFError, asyncio.LimitOverrunError, asyncio.CancelledError
        with closing(writer), suppress(*disconnect_errors):
            verb, number, *lines = (await reader.readline()).decode().split()
            if verb in ("kubectl", *_REPORTS):
                args = [(await reader.readuntil(b"\0"))[:-1].decode() for _ in range(int(number))]
                self._record_report(verb, args, lines)
            if verb == "pause":
                self.record_sleep(float(number), lines)
            if verb in ("now", *_REPORTS):
                writer.write(f"{self.clock.now():.3f}\n".encode())
                await writer.drain()
                return
            work = (
                self._run_kubectl(args)
                if verb == "kubectl"
                else self.clock.sleep(max(0.0, float(number)), limit=verb == "limit")
            )
            done = asyncio.create_task(work)
            disconnected = asyncio.create_task(reader.read(1))
            await asyncio.wait({done, disconnected}, return_when=asyncio.FIRST_COMPLETED)
            disconnected.cancel()
            if done.done():
                writer.write(done.result() or b"!")
                await writer.drain()
            done.cancel()

    def _record_report(self, verb: str, args: list[str], lines: list[str]) -> None:
        """Record the arguments of a request to :meth:`_handle_sandbox_request`."""
        if verb == "unmatched":
            self.unmatched_hosts |= dict.fromkeys(args)
            self.notes[f"skipped the play for '{args[0]}', which matches no host"] = None
        elif verb == "stub":
            self.record_stub_call(args, lines)
        elif lines != ["ko"]:  # Do not record the kubectl calls that the kubectl-ko plugin makes internally.
            self.record_command(["kubectl", *args] if verb == "kubectl" else args, lines)
        if verb == "lacking" and (argv := strip_wrappers(args)):
            self.missing_programs.append(MissingProgram(argv[0], tuple(argv[1:])))
        if verb in ("lacking", "unsupported"):
            self._containers.record_unsupported(f"{shlex.join(args)}: not supported by the lab")

    async def _run_kubectl(self, args: list[str]) -> bytes:
        """Run the in-process kubectl and encode its result, or return "real" if the real kubectl is needed.

        The first line holds the exit code and the lengths of stdout, stderr and the delayed output. The three outputs
        follow.
        """
        if args[:1] == ["ovnswap"]:
            return await self._run_ovnswap(args[1:])
        if self._restricted:  # The in-process kubectl does not enforce RBAC.
            return b"real\n"
        if targets_absent_application(self.cluster.kube, args):
            self.clock.begin_request()
            return b"0 0 0 0\n"
        try:
            self.check_connection()
            result = await self._kubectl.run(args)
        except Refusal as refusal:
            result = KubectlResult(1, err=f"{refusal}\n".encode())
        except NeedsRealKubectl:
            from harness.emulator.sandbox.unsupported import unsupported_reason

            if why := unsupported_reason(args, self.objects.resources):
                self._containers.record_unsupported(why)
            return b"real\n"
        outputs = result.out, result.err, result.later
        return f"{result.code} {' '.join(str(len(output)) for output in outputs)}\n".encode() + b"".join(outputs)

    async def _run_ovnswap(self, args: list[str]) -> bytes:
        """Run the lab's ovnswap program, and encode its result like :meth:`_run_kubectl`."""
        try:
            code, text = await run_ovnswap(self, args)
        except Unknown as unknown:
            self._containers.record_unsupported(str(unknown))
            code, text = 127, f"{unknown}\n"
        return f"{int(code)} {len(text.encode())} 0 0\n{text}".encode()

    def install_stubs(self, stubs: Sequence[Stub]) -> None:
        """Add ``stubs`` to the programs of the nodes and containers."""
        self._containers.stubs = {stub.name: partial(self._run_remote_stub, stub) for stub in stubs}

    async def _run_remote_stub(self, stub: Stub, call: ProgramCall) -> int:
        self.record_stub_call([stub.name], (), is_remote=True)
        return await stub.run(call)

    def token_for(self, namespace: str, name: str) -> str:
        """Return a token that has only the permissions of the ServiceAccount ``name``.

        The lab's Roles, ClusterRoles and bindings are evaluated for each request. The ServiceAccount does not need to
        exist yet.

        Pass the token to a controller as its pod's ``token`` file, or with ``write_kubeconfig(path, port, token)``. A
        denied request gets Kubernetes' 403 response and is recorded in ``access.refused``. After this call, a sandbox
        always uses the real kubectl, which authenticates with its kubeconfig.
        """
        self._restricted = True
        return self.access.token_for(namespace, name)

    def write_kubeconfig(self, path: Path, port: int = 0, token: str = "") -> None:
        """Write a kubeconfig for this server that only its owner can read.

        ``port`` overrides the server's port. The file grants full permissions unless ``token`` is from
        :meth:`token_for`.
        """
        url = f"https://{HOST}:{port or self.port}"
        self._authority.cert_pem.write_to_path(str(path.with_suffix(".crt")))
        authority = base64.b64encode(self._authority.cert_pem.bytes()).decode()
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": KUBECONFIG_NAME,
            "clusters": [
                {"name": KUBECONFIG_NAME, "cluster": {"server": url, "certificate-authority-data": authority}}
            ],
            "users": [{"name": KUBECONFIG_NAME, "user": {"token": token or self.token}}],
            "contexts": [{"name": KUBECONFIG_NAME, "context": {"cluster": KUBECONFIG_NAME, "user": KUBECONFIG_NAME}}],
        }
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            json.dump(config, file, indent=1)

    # -- lifecycle ----------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            self._loop.run_until_complete(self._serve())
        finally:
            self._ready.set()
            self._loop.close()

    async def _serve(self) -> None:
        app = web.Application(middlewares=[self._middleware], client_max_size=64 * 1024**2)
        app.router.add_route("*", "/{path:.*}", self._route)
        clock = asyncio.create_task(self.clock.run_forever())
        self._runner = runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1, handler_cancellation=True)
        await runner.setup()
        site = web.TCPSite(runner, HOST, 0, ssl_context=self._ssl_context)
        await site.start()
        self.port = runner.addresses[0][1]
        self._ready.set()
        await self._stopping.wait()
        await runner.cleanup()
        clock.cancel()
        tasks = asyncio.all_tasks() - {asyncio.current_task()}  # Interrupted programs may have left tasks behind.
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    # -- requests ---------------------------------------------------------------------------------------------------

    @web.middleware
    async def _middleware(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        """Authenticate and handle a request, and convert errors to Kubernetes Status responses."""
        try:
            headers = request.headers
            impersonation = headers.get("Impersonate-User", ""), headers.getall("Impersonate-Group", [])
            request[_USER_KEY] = self.access.authenticate(headers.get("Authorization", ""), *impersonation)
            # Clients request the discovery data of all API groups concurrently, so these requests take no simulated
            # time.
            is_group = re.fullmatch("/apis/[^/]+/[^/]+", request.path)
            await self.clock.wait_for_turn(f"{request.method} {request.path_qs}", takes_time=not is_group)
            if request.method == "GET" and "Upgrade" not in headers:
                self.record_query(f"GET {request.path_qs}")
            response = await handler(request)
            self._notify_change(request)
            if self.clock.is_sequential and not response.prepared:
                response.headers["Date"] = formatdate(
                    self.clock.now(), usegmt=True
                )  # Some clients set their clocks from this header.
            return response
        except ConnectionResetError:  # Drop the connection to simulate a lost response.
            if request.transport is not None:
                request.transport.abort()
            return web.Response()
        except Refusal as refusal:
            if refusal.code == 405 or refusal.status["message"].startswith("the server could not find the requested"):
                self._record_unsupported(request)
            return web.json_response(refusal.status, status=refusal.code)
        except OvnswapError as error:
            return web.json_response(api_errors.bad_request(str(error)).status, status=400)

    def _notify_change(self, request: web.Request) -> None:
        """Call ``after_change`` if the request was a change, at most once per request."""
        recorded = request.get(_RECORDED_REQUEST_KEY)
        if recorded is not None:
            request[_RECORDED_REQUEST_KEY] = None
            self.after_change(recorded)

    def _record_unsupported(self, request: web.Request) -> None:
        command, description = request.headers.get("Kubectl-Command", ""), f"{request.method} {request.path}"
        self._containers.record_unsupported(f"{command}: {description}" if command else description)

    async def _route(self, request: web.Request) -> web.StreamResponse:
        segments = [segment for segment in request.path.split("/") if segment]
        is_object = segments[:1] in (["api"], ["apis"]) and len(segments) >= (3 if segments[0] == "api" else 4)
        if not is_object:
            self.access.check(request[_USER_KEY], RequestAttributes(request.method.lower(), request.path))
        if segments[:1] in (["healthz"], ["livez"], ["readyz"]):
            return web.Response(text="ok")
        if segments[:1] == ["lab"] and len(segments) == 2 and segments[1] in self.lab_endpoints:
            query = partial(self.lab_endpoints[segments[1]], await _decode_request_body(request))
            return web.json_response(await self.clock.run_query(query))
        accept = request.headers.get("Accept", "")
        if segments == ["openapi", "v2"] and "protobuf" in accept:
            return web.Response(body=discovery.openapi_v2_protobuf(self.objects))
        document = discovery.discovery_response(self.objects, segments)
        if document is not None:
            return web.json_response(document)
        if not is_object:
            self._record_unsupported(request)
            return web.Response(status=404, text="404 page not found\n")
        if accept and not re.search(r"json|protobuf|\*/\*|application/\*", accept):
            raise Refusal(406, "NotAcceptable", "the lab supports only application/json responses")
        path, watches = re.subn(r"^(/api/[^/]+|/apis/[^/]+/[^/]+)/watch/", r"\1/", request.path)
        request_target = parse_target(path, self.objects.resources)
        self.objects.refresh([request_target.resource])
        agent = request.headers.get("User-Agent", "").partition("/")[0]
        options = ResponseOptions.parse({**request.query, **({"watch": "1"} if watches else {})}, accept, agent)
        if unknown := self._requests.unknown_field(request_target.resource, request.query):
            raise api_errors.bad_request(f"field label not supported: {unknown}")
        options = replace(
            options,
            admit=partial(
                self.access.check_grant, request[_USER_KEY], request_target.resource, request_target.namespace
            ),
        )
        attributes = _request_attributes(request, request_target, options)
        self.access.check(request[_USER_KEY], attributes)
        if request_target.part == "exec" and self.cluster.spec.versions.kubernetes >= (
            1,
            35,
        ):  # From 1.35, an exec over a WebSocket (a GET request) also needs the create permission (KEP-4006).
            self.access.check(request[_USER_KEY], attributes._replace(verb="create"))
        if (
            request_target.namespace == NODE_SHELL_NAMESPACE and request_target.name and not request_target.part
        ):  # kubectl gets the pod before an exec, so return a fake pod that represents the node.
            pod = {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": request_target.name, "namespace": NODE_SHELL_NAMESPACE},
            }
            return web.json_response(pod | {"spec": {"containers": [{"name": "node"}]}, "status": {"phase": "Running"}})
        if request_target.part == "exec":
            return await self._handle_exec(request, request_target, options)
        if request_target.part == "log":
            return await self._handle_log(request, request_target, options)
        if attributes.verb == "watch":
            return await self._handle_watch(request, request_target, options)
        return await self._handle_object_request(request, request_target, options)

    async def _handle_object_request(
        self, request: web.Request, request_target: RequestTarget, options: ResponseOptions
    ) -> web.Response:
        resource, method = request_target.resource, request.method
        if method == "POST" and (resource.kind.endswith("Review") and resource.verbs == resources.CREATE_VERBS):
            body = await _decode_request_body(request)
            spec = schemas.validate_object(self.objects.release, resource, body, unknown=options.warnings.append).get(
                "spec", {}
            )
            status = self.access.review_status(request[_USER_KEY], resource, spec)
            review = {
                "apiVersion": resource.api_version,
                "kind": resource.kind,
                "metadata": {},
                "spec": spec,
                "status": status,
            }
            return web.json_response(review, status=201)
        if method == "GET":
            if request_target.part == "scale":
                return web.json_response(self._requests.scale(request_target, None, options))
            if not request_target.name:
                return web.json_response(self._requests.list_objects(request_target, options))
            item = self.objects.get(resource, request_target.namespace, request_target.name)
            return web.json_response(self._requests.format_object(resource, item, options))
        verb = VERBS_BY_HTTP_METHOD.get(method) if request_target.name or method != "DELETE" else "deletecollection"
        is_placed = bool(request_target.namespace) is resource.namespaced
        is_placed &= method == "DELETE" or (method == "POST" and not request_target.part) is not bool(
            request_target.name
        )
        if not is_placed or verb not in (
            resource.parts[request_target.part][1] if request_target.part else resource.verbs
        ):
            if (
                is_placed
                and not request_target.part
                and verb in schemas.real_discovery_entry(resource).get("verbs", ())
            ):
                raise api_errors.not_allowed(f"to {verb} {resource.name}")
            raise Refusal(405, "MethodNotAllowed", "the server does not allow this method on the requested resource")
        self._record(request, f"{method} {request.path}")
        code, result = await self._handle_write(request, request_target, options)
        for _ in range(
            WATCH_DELIVERY_ITERATIONS
            if request_target.resource in self.objects.watched and not self.clock.is_sequential
            else 0
        ):
            await asyncio.sleep(0)
        warnings = [("Warning", f"299 - {json.dumps(text)}") for text in options.warnings]
        return web.json_response(result, status=code, headers=warnings)

    async def _handle_write(
        self, request: web.Request, request_target: RequestTarget, options: ResponseOptions
    ) -> tuple[int, Object]:
        """Handle a write request, and return the HTTP status code and the response object."""
        text = await request.read()
        may_create = request.content_type == APPLY or (
            request.method == "PUT" and request_target.resource in KINDS_CREATED_BY_PUT
        )
        creates = may_create and not request_target.part and not self._requests.exists(request_target)
        if creates:
            self.access.check(
                request[_USER_KEY], _request_attributes(request, request_target, options)._replace(verb="create")
            )
        if request.method == "PATCH":
            return 200 + creates, self._requests.patch(request_target, request.content_type, text, options)
        body = await _decode_request_body(request)
        if not isinstance(body, dict):
            raise api_errors.bad_request(
                f"the object provided is unrecognized (must be of type {request_target.resource.kind})"
            )
        if request_target.part == "eviction":
            return 201, self._requests.delete(request_target, body, options)
        if request_target.part == "token":
            meta = self.objects.get(request_target.resource, request_target.namespace, request_target.name)["metadata"]
            status = {"token": self.access.token_for(request_target.namespace, request_target.name, meta["uid"])}
            status["expirationTimestamp"] = self.clock.stamp(self.cluster.kube.now() + 86400.0)
            return 201, {"kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1", **body, "status": status}
        if request_target.part == "scale":
            return 200, self._requests.scale(request_target, lambda _old: body, options)
        if request.method == "POST" or creates:
            return 201, self._requests.create(request_target, body, options)
        if request.method == "PUT":
            return 200, self._requests.replace(request_target, body, options)
        return 200, self._requests.delete(request_target, body if text else None, options)

    def _record(self, request: web.Request, description: str) -> None:
        by = request.headers.get("Kubectl-Command") or request.headers.get("User-Agent", "").partition("/")[0]
        recorded = self.record_request(description, by)
        if recorded.number:
            request[_RECORDED_REQUEST_KEY] = recorded

    # -- streaming responses ------------------------------------------------------------------------------------------

    async def _handle_watch(
        self, request: web.Request, request_target: RequestTarget, options: ResponseOptions
    ) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        self.objects.watched.append(request_target.resource)
        try:
            async for event in self._requests.watch(request_target, options):
                await response.write(json.dumps(event).encode() + b"\n")
        except ConnectionError, asyncio.CancelledError:
            return response
        finally:
            self.objects.watched.remove(request_target.resource)
        await response.write_eof()
        return response

    async def _handle_exec(
        self, request: web.Request, request_target: RequestTarget, options: ResponseOptions
    ) -> web.StreamResponse:
        argv = request.query.getall("command", [])
        try:
            if request_target.namespace == NODE_SHELL_NAMESPACE:
                request_target = request_target._replace(name=self._containers.log_in(request_target.name))
                shell = self._containers.node_shell(request_target.name)
            else:
                pod = self.objects.get(request_target.resource, request_target.namespace, request_target.name)
                shell = self._containers.container_shell(pod, request.query.get("container", ""))
        except NotRunning as problem:
            raise Refusal(500, "InternalError", str(problem)) from None
        if not argv:
            raise api_errors.bad_request("you must specify at least one command for the container")
        protocol = request.headers.get("Upgrade", "").lower()
        if protocol not in ("websocket", "spdy/3.1"):
            raise api_errors.bad_request("Upgrade request required")
        self._record(request, f"exec in {request_target.name}: {' '.join(argv)}")
        socket: web.WebSocketResponse | SpdySocket
        if protocol == "websocket":
            socket = web.WebSocketResponse(protocols=PROTOCOLS)
            await socket.prepare(request)
        else:
            streams = [name for name in ("stdin", "stdout", "stderr") if options.is_true(name)]
            socket = SpdySocket(request, ["error", *streams, *(["resize"] if options.is_true("tty") else [])])
            await socket.prepare()
        channels = ExecChannels(socket, reads=options.is_true("stdin"))
        disconnected = asyncio.create_task(channels.disconnected.wait())
        work: Coroutine[Any, Any, int | None]
        if options.is_true("tty") and argv in SHELL_COMMANDS:
            work = run_interactive_shell(channels, shell, request_target.name)
        else:
            work = self._containers.run(shell, argv, channels.streams())
        running = asyncio.create_task(work)
        try:
            await asyncio.wait({running, disconnected}, return_when=asyncio.FIRST_COMPLETED)
            if running.done():
                code = running.result()
                self._notify_change(request)
                missing = f'exec: "{argv[0]}": executable file not found in $PATH: unknown'
                await channels.end(code, missing if code is None else "")
        finally:
            channels.drop()
            disconnected.cancel()
            running.cancel()
        return socket if isinstance(socket, web.WebSocketResponse) else web.Response()

    async def _handle_log(
        self, request: web.Request, request_target: RequestTarget, options: ResponseOptions
    ) -> web.StreamResponse:
        pod = self.objects.get(request_target.resource, request_target.namespace, request_target.name)
        if error := self.cluster.kube.find_kubelet_error(pod["spec"].get("nodeName") or ""):
            raise Refusal(500, "InternalError", error)
        tail = request.query.get("tailLines", "")
        if options.is_true("previous"):
            if (log := self.cluster.machines.previous_log(request_target.name)) is None:
                raise api_errors.bad_request(f'previous terminated container in pod "{request_target.name}" not found')
            first = max(0, len(log) - int(tail)) if tail.isdigit() else 0
            return web.Response(text="".join(f"{line}\n" for line in log[first:]))
        response = web.StreamResponse(headers={"Content-Type": "text/plain"})
        await response.prepare(request)
        lines = self._containers.log_lines(request_target.name)
        sent = max(0, len(lines) - int(tail)) if tail.isdigit() else 0
        try:
            while True:
                lines = self._containers.log_lines(request_target.name)
                if lines[sent:]:
                    await response.write("".join(f"{line}\n" for line in lines[sent:]).encode())
                sent = len(lines)
                if not options.is_true("follow") or request_target.name not in self.cluster.kube.pods:
                    break
                await asyncio.sleep(TICK_SECONDS)
        except ConnectionError, asyncio.CancelledError:
            return response
        await response.write_eof()
        return response


_RECORDED_REQUEST_KEY = web.RequestKey[RecordedRequest | None]("asked", RecordedRequest)
_USER_KEY = web.RequestKey[User]("user", User)


async def _decode_request_body(request: web.Request) -> Any:
    """Decode a request body from JSON, YAML or the protobuf format that Go clients send."""
    text = await request.read()
    if text.startswith(protobuf.PROTOBUF_MAGIC):
        try:
            return protobuf.read(text)
        except (ValueError, TypeError, AttributeError, OverflowError) as error:
            raise Refusal(
                415, "UnsupportedMediaType", f"the lab cannot decode the protobuf body ({error}); send JSON instead"
            ) from None
    # aiohttp reports octet-stream if the request has no Content-Type.
    if text and not re.search("json|yaml|octet-stream", request.content_type):
        raise Refusal(
            415, "UnsupportedMediaType", "the body of the request was in an unknown format: send JSON or YAML"
        )
    try:
        return {} if text in (b"", b"null") else decode_body(text)
    except ValueError as error:
        raise api_errors.bad_request(f"invalid request body: {error}") from None


def _request_attributes(
    request: web.Request, request_target: RequestTarget, options: ResponseOptions
) -> RequestAttributes:
    """Return the RBAC attributes of a request (k8s.io/apiserver, pkg/endpoints/request/requestinfo.go)."""
    verb, name = VERBS_BY_HTTP_METHOD.get(request.method, request.method.lower()), request_target.name
    if verb == "get" and options.is_true("watch"):
        verb = "watch"
    elif not name:
        verb = {"get": "list", "delete": "deletecollection"}.get(verb, verb)
    match = re.search(r"(?:^|,)metadata\.name==?([^,]+)", request.query.get("fieldSelector", ""))
    name = name or (match[1] if match and verb in ("list", "watch") else "")
    namespace = name if request_target.resource is resources.NAMESPACES else request_target.namespace
    return RequestAttributes(
        verb,
        "/".join(filter(None, (request_target.resource.name, request_target.part))),
        request_target.resource.group,
        namespace,
        name,
    )

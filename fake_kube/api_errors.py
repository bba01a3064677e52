"""Error responses of the API server (Kubernetes' meta/v1 Status)."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from fake_kube.objects import KubeError, Object
from fake_kube.resources import Resource

_CAUSE_TYPES = {
    "Required value": "FieldValueRequired",
    "Unsupported value": "FieldValueNotSupported",
    "Duplicate value": "FieldValueDuplicate",
    "Forbidden": "FieldValueForbidden",
    "Not found": "FieldValueNotFound",
    "Too long": "FieldValueTooLong",
}


class Refusal(KubeError):
    """A rejected request. ``status`` is the full response, and the exception message is what kubectl prints."""

    def __init__(self, code: int, reason: str, message: str, **details: Any) -> None:
        super().__init__(_format_like_kubectl(reason, message, details))
        self.code = code
        fields = {"status": "Failure", "message": message, "reason": reason, "details": details, "code": code}
        fields = {
            key: part for key, part in fields.items() if part or (key == "details" and code in (404, 405, 406, 415))
        }
        self.status: Object = {"kind": "Status", "apiVersion": "v1", "metadata": {}, **fields}


def object_details(resource: Resource, name: str) -> Object:
    """Return the fields that identify an object in the details of a Status."""
    return {key: value for key, value in (("name", name), ("group", resource.group), ("kind", resource.name)) if value}


def not_found(resource: Resource, name: str) -> Refusal:
    message = f'{resource.full_name} "{name}" not found'
    return Refusal(404, "NotFound", message, **object_details(resource, name))


def already_exists(resource: Resource, name: str) -> Refusal:
    return Refusal(
        409, "AlreadyExists", f'{resource.full_name} "{name}" already exists', **object_details(resource, name)
    )


def conflict(resource: Resource, name: str, why: str = "") -> Refusal:
    why = why or "the object has been modified; please apply your changes to the latest version and try again"
    message = f'Operation cannot be fulfilled on {resource.full_name} "{name}": {why}'
    return Refusal(409, "Conflict", message, **object_details(resource, name))


def invalid(resource: Resource, name: str, *whys: str) -> Refusal:
    """Return a 422 Invalid error. Each item of ``whys`` has the form ``FIELD: problem``."""
    causes = [
        {"reason": _CAUSE_TYPES.get(rest.partition(":")[0], "FieldValueInvalid"), "message": rest, "field": field}
        for field, _, rest in (why.partition(": ") for why in whys)
    ]
    kind, why = f"{resource.kind}.{resource.group}".rstrip("."), whys[0] if len(whys) == 1 else f"[{', '.join(whys)}]"
    details = object_details(replace(resource, name=resource.kind), name) | {"causes": causes}
    return Refusal(422, "Invalid", f'{kind} "{name}" is invalid: {why}', **details)


def patch_not_applicable(resource: Resource, name: str, why: object) -> Refusal:
    """Return the error for a patch that cannot be applied to the object."""
    return Refusal(422, "Invalid", f"cannot apply the patch to {resource.name}/{name}: {why}")


def forbidden(resource: Resource, name: str, why: str, **details: Any) -> Refusal:
    subject = f'{resource.full_name} "{name}"' if name else resource.full_name
    return Refusal(403, "Forbidden", f"{subject} is forbidden: {why}", **object_details(resource, name), **details)


def bad_request(why: str) -> Refusal:
    return Refusal(400, "BadRequest", why)


def not_allowed(what: str) -> Refusal:
    """Return a 405 error for an operation that real clusters support but the lab does not."""
    return Refusal(405, "MethodNotAllowed", f"{what}: not supported by this lab")


def _format_like_kubectl(reason: str, message: str, details: Mapping[str, Any]) -> str:
    """Format an error as kubectl prints it (kubectl, pkg/cmd/util)."""
    if reason != "Invalid":
        return f"Error from server ({reason}): {message}"
    if not details.get("causes"):
        return f"The request is invalid: {message}"
    causes = [f"{cause['field']}: {cause['message']}" for cause in details["causes"]]
    listed = causes[0] if len(causes) == 1 else "".join(f"\n* {cause}" for cause in causes)
    return f'The {details.get("kind", "request")} "{details.get("name", "")}" is invalid: {listed}'

"""Authenticate and authorize requests with tokens, impersonation, roles and bindings.

The behavior follows "Using RBAC Authorization" in the Kubernetes documentation. The messages are those of Kubernetes
1.34.
"""

import json
import os
from collections.abc import Iterator, Sequence
from itertools import product
from typing import NamedTuple

from fake_kube import api_errors, selectors
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object
from fake_kube.resources import Resource
from fake_kube.store import Store

RBAC_API_GROUP = "rbac.authorization.k8s.io"
MASTERS, AUTHENTICATED = "system:masters", "system:authenticated"
SERVICE_ACCOUNT_PREFIX = "system:serviceaccount:"


class User(NamedTuple):
    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""

    @staticmethod
    def with_default_groups(name: str, groups: Sequence[str] = (), uid: str = "") -> User:
        """Create a user with the groups that an API server adds automatically."""
        if name.startswith(SERVICE_ACCOUNT_PREFIX) and not groups:
            groups = ["system:serviceaccounts", f"system:serviceaccounts:{name.split(':')[2]}"]
        return User(name, tuple(dict.fromkeys([*groups, AUTHENTICATED])), uid)

    @property
    def info(self) -> Object:
        return {"username": self.name, "groups": [*self.groups], **({"uid": self.uid} if self.uid else {})}


class RequestAttributes(NamedTuple):
    """The RBAC attributes of a request. ``resource`` is like ``pods`` or ``pods/exec``, or a path starting with "/"."""

    verb: str
    resource: str
    group: str = ""
    namespace: str = ""
    name: str = ""

    def matches(self, rule: Object) -> bool:
        def allows(field: str, *values: str) -> bool:
            return any(value in (rule.get(field) or ()) for value in (*values, "*"))

        if self.resource.startswith("/"):
            paths = rule.get("nonResourceURLs") or ()
            matches_prefix = any(path.endswith("*") and self.resource.startswith(path.rstrip("*")) for path in paths)
            return allows("verbs", self.verb) and (matches_prefix or self.resource in paths)
        return (
            allows("verbs", self.verb)
            and allows("apiGroups", self.group)
            and allows("resources", self.resource, f"*/{self.resource.partition('/')[2]}")
            and self.name in (rule.get("resourceNames") or [self.name])
        )

    def forbidden_error(self, reason: str) -> Refusal:
        if self.resource.startswith("/"):
            return Refusal(403, "Forbidden", f"forbidden: {reason}")
        return api_errors.forbidden(Resource(self.resource.partition("/")[0], "", self.group), self.name, reason)

    def __str__(self) -> str:
        if self.resource.startswith("/"):
            return f'{self.verb} path "{self.resource}"'
        where = f'in the namespace "{self.namespace}"' if self.namespace else "at the cluster scope"
        return f'{self.verb} resource "{self.resource}" in API group "{self.group}" {where}'


class AccessControl:
    """The authenticator and RBAC authorizer of a lab.

    ``token`` belongs to ``owner``, who has full permissions. ``refused`` records each distinct denied user and action,
    in request order.
    """

    def __init__(self, store: Store, owner: str) -> None:
        self._store = store
        self._users: dict[str, User] = {}
        self.token = self._issue_token(User.with_default_groups(owner, [MASTERS]))
        self.refused: dict[tuple[str, RequestAttributes], None] = {}

    def _issue_token(self, user: User) -> str:
        token = os.urandom(16).hex()
        self._users[token] = user
        return token

    def token_for(self, namespace: str, name: str, uid: str = "") -> str:
        """Issue a ServiceAccount token. If ``uid`` is given, the token is valid only while that object exists."""
        return self._issue_token(User.with_default_groups(f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}", uid=uid))

    def _find_token_user(self, token: str) -> User | None:
        user = self._users.get(token)
        if user is None or not user.uid:
            return user
        account = self._store.find("ServiceAccount", *user.name.split(":")[2:])
        return user if account is not None and account["metadata"]["uid"] == user.uid else None

    def authenticate(self, authorization: str, name: str = "", groups: Sequence[str] = ()) -> User:
        """Authenticate an Authorization header and return its user, or the impersonated user ``name``.

        Raise :class:`Refusal` if the token is invalid or the impersonation is not allowed.
        """
        scheme, _, token = authorization.partition(" ")
        user = self._find_token_user(token) if scheme.lower() == "bearer" else None
        if user is None:
            raise Refusal(401, "Unauthorized", "Unauthorized")
        if not name:
            return user
        if name.startswith(SERVICE_ACCOUNT_PREFIX) and name.count(":") == 3:
            self.check(user, RequestAttributes("impersonate", "serviceaccounts", "", *name.split(":")[2:]))
        else:
            self.check(user, RequestAttributes("impersonate", "users", name=name))
        for group in groups:
            self.check(user, RequestAttributes("impersonate", "groups", name=group))
        return User.with_default_groups(name, groups)

    # -- authorization ------------------------------------------------------------------------------------------------

    def _role_rules(self, reference: Object, namespace: str) -> list[Object] | None:
        """Return the rules of the referenced role, including aggregated rules, or None if the role is not found."""
        kind = "Role" if reference.get("kind") == "Role" else "ClusterRole"
        role = self._store.find(kind, namespace if kind == "Role" else "", reference.get("name", ""))
        if role is None:
            return None
        roles = [role]
        for current in roles:  # Aggregation is transitive: selected roles are appended to the list during the loop.
            for selector in (current.get("aggregationRule") or {}).get("clusterRoleSelectors") or ():
                selected = (other for other in self._store.list(kind) if selectors.selector_matches(selector, other))
                roles += [other for other in selected if other not in roles]
        return [rule for current in roles for rule in current.get("rules") or ()]

    def _bindings(self, user: User, namespace: str) -> Iterator[tuple[Object, Object]]:
        """Yield each binding that applies to ``user`` in ``namespace``, with the matching subject."""
        local = self._store.list("RoleBinding", namespace) if namespace else []
        for binding in (*self._store.list("ClusterRoleBinding"), *local):
            for subject in binding.get("subjects") or ():
                subject_namespace = subject.get("namespace") or binding["metadata"].get("namespace")
                name = (
                    f"{SERVICE_ACCOUNT_PREFIX}{subject_namespace}:{subject['name']}"
                    if subject["kind"] == "ServiceAccount"
                    else subject["name"]
                )
                if name in (user.groups if subject["kind"] == "Group" else [user.name]):
                    yield binding, subject
                    break

    def _rules(self, user: User, namespace: str) -> list[Object]:
        bound = (self._role_rules(binding["roleRef"], namespace) for binding, _ in self._bindings(user, namespace))
        return [rule for rules in bound for rule in rules or ()]

    def authorize(self, user: User, attributes: RequestAttributes) -> Object:
        """Authorize an action, and return the result as the status of a SubjectAccessReview."""
        if MASTERS in user.groups:
            return {"allowed": True}
        missing = ""
        for binding, subject in self._bindings(user, attributes.namespace):
            role = binding["roleRef"]
            rules = self._role_rules(role, attributes.namespace)
            if rules is None:
                missing = f'RBAC: {role["kind"].lower()}.{RBAC_API_GROUP} "{role["name"]}" not found'
            elif any(map(attributes.matches, rules)):
                names = [
                    "/".join(filter(None, (entry["name"], entry.get("namespace"))))
                    for entry in (binding["metadata"], subject)
                ]
                by = f'{binding["kind"]} "{names[0]}" of {role["kind"]} "{role["name"]}"'
                return {"allowed": True, "reason": f'RBAC: allowed by {by} to {subject["kind"]} "{names[1]}"'}
        return {"allowed": False, **({"reason": missing} if missing else {})}

    def check(self, user: User, attributes: RequestAttributes) -> None:
        """Record the denial and raise :class:`Refusal` (403) if ``user`` is not allowed to perform ``attributes``."""
        result = self.authorize(user, attributes)
        if not result["allowed"]:
            self.refused[user.name, attributes] = None
            raise attributes.forbidden_error(
                ": ".join(filter(None, (f'User "{user.name}" cannot {attributes}', result.get("reason"))))
            )

    def check_grant(self, user: User, resource: Resource, namespace: str, item: Object) -> None:
        """Reject a role or binding that grants permissions the user lacks, unless they may ``escalate`` or ``bind``."""
        if resource.group != RBAC_API_GROUP:
            return
        name, role = item["metadata"].get("name", ""), item.get("roleRef")
        if role is None:
            rules, override = (
                item.get("rules"),
                RequestAttributes("escalate", resource.name, RBAC_API_GROUP, namespace, name),
            )
        else:
            rules = self._role_rules(role, namespace)
            override = RequestAttributes("bind", f"{role['kind'].lower()}s", RBAC_API_GROUP, namespace, role["name"])
        if self.authorize(user, override)["allowed"]:
            return
        held, missing = self._rules(user, namespace), dict[str, list[str]]()
        for rule in rules or ():
            targets = [*product(rule.get("resources") or (), rule.get("apiGroups") or ())]
            targets += [(path, "") for path in rule.get("nonResourceURLs") or ()]
            for (target, group), verb, object_name in product(
                targets, rule["verbs"], rule.get("resourceNames") or [""]
            ):
                if not any(map(RequestAttributes(verb, target, group, namespace, object_name).matches, held)):
                    missing.setdefault(f'APIGroups:["{group}"], Resources:["{target}"]', []).append(f'"{verb}"')
        if missing:
            subject = f'user "{user.name}" (groups={json.dumps(user.groups, separators=(" ", ""))})'
            lines = "".join(f"\n{{{target}, Verbs:[{' '.join(verbs)}]}}" for target, verbs in missing.items())
            why = f"{subject} is attempting to grant RBAC permissions not currently held:{lines}"
            raise api_errors.forbidden(resource, name, why)

    # -- reviews ----------------------------------------------------------------------------------------------------

    def review_status(self, user: User, resource: Resource, spec: Object) -> Object:
        """Return the status for an authentication.k8s.io or authorization.k8s.io review that ``user`` submits."""
        if resource.kind == "SelfSubjectReview":
            return {"userInfo": user.info}
        if resource.kind == "TokenReview":
            if not spec.get("token"):
                raise api_errors.bad_request("token is required for TokenReview in authentication")
            holder = self._find_token_user(spec["token"])
            return (
                {"authenticated": True, "user": holder.info}
                if holder
                else {"user": {}, "error": "invalid bearer token"}
            )
        if resource.kind == "SelfSubjectRulesReview":
            rules = self._rules(user, spec.get("namespace", ""))
            paths = [rule for rule in rules if "nonResourceURLs" in rule]
            others = [rule for rule in rules if rule not in paths]
            return {"resourceRules": others, "nonResourceRules": paths, "incomplete": False}
        resource_attributes, path = spec.get("resourceAttributes"), spec.get("nonResourceAttributes")
        if (resource_attributes is None) is (path is None):
            why = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
            raise api_errors.invalid(resource, "", f"spec.resourceAttributes: Invalid value: null: {why}")
        if resource.kind != "SelfSubjectAccessReview":
            user = User(spec.get("user", ""), tuple(spec.get("groups") or ()))
        attributes = resource_attributes or path or {}
        target = attributes.get("path") or "/".join(
            filter(None, (attributes.get("resource"), attributes.get("subresource")))
        )
        return self.authorize(
            user,
            RequestAttributes(
                attributes.get("verb", ""), target, *(attributes.get(key, "") for key in RequestAttributes._fields[2:])
            ),
        )

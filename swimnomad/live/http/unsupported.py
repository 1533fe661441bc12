"""Explicitly rejected endpoints and request fields, mostly from Nomad versions after 1.0.4.

A field that changes the meaning of a request is never ignored. Its zero value is accepted, because
current clients send every field.

Source: nomad v1.11.3, command/agent/http.go, registerHandlers; the request types in api/.
"""

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

from swimnomad.live.http.endpoint import ANY, WRITE, HttpEndpoint
from swimnomad.nomad.interfaces.failures import UnsupportedFeature
lazy from swimnomad.live.http.calls import Call
lazy from swimnomad.nomad.agent import Agent

PATHS: Final[Mapping[str, tuple[str, ...]]] = {
    "custom namespaces": ("namespace", "namespace/{name}"),
    "variables": ("vars", "var/*"),
    "service discovery": (
        *("services", "service/*", "job/{name}/services"),
        *("allocation/{name}/services", "allocation/{name}/checks"),
    ),
    "ACL roles": ("acl/roles", "acl/role", "acl/role/*"),
    "ACL auth methods": ("acl/auth-methods", "acl/auth-method", "acl/auth-method/*"),
    "login with ACL auth methods": ("acl/login", "acl/oidc/*"),
    "ACL binding rules": ("acl/binding-rules", "acl/binding-rule", "acl/binding-rule/*"),
    "dynamic node metadata": ("client/metadata",),
    "node identities": ("client/identity", "client/identity/renew", "acl/identity/*"),
    "workload identities": ("/.well-known/jwks.json", "/.well-known/openid-configuration"),
    "job version tags": ("job/{name}/tag",),
    "job actions": ("job/{name}/actions", "job/{name}/action"),
    "stored job sources": ("job/{name}/submission",),
    "dispatch with a raw payload": ("job/{name}/dispatch/payload",),
    "the job status list": ("jobs/statuses",),
    "counting evaluations": ("evaluations/count",),
    "fuzzy search": ("search/fuzzy",),
    "dynamic host volumes": ("volume/host/*", "volumes/claims", "volumes/claim/*"),
    "CSI snapshots and external volumes": ("volumes/snapshot", "volumes/external"),
    "the root keyring": ("operator/keyring/*",),
    "upgrade checks": ("operator/upgrade-check/*",),
    "utilization reports": ("operator/utilization",),
    "scheduler workers": ("agent/schedulers", "agent/schedulers/config"),
    "log export": ("agent/monitor/export",),
}
"""The paths of each feature, relative to `/v1/`; `*` matches the rest of a path."""

_METHODS: Final = (
    ("deleting evaluations", "/v1/evaluations", ("DELETE",)),
    ("custom node pools", "/v1/node/pools", WRITE),
    ("custom node pools", "/v1/node/pool/{name}", (*WRITE, "DELETE")),
)
"""Features that add methods to a path that is otherwise served."""


async def _reject(feature: str, agent: Agent, call: Call) -> object:
    raise UnsupportedFeature(feature)


def unsupported_endpoints() -> Iterator[HttpEndpoint]:
    """Yield an endpoint that returns status 501 for each path of an unsupported feature."""
    for feature, paths in PATHS.items():
        for path in paths:
            full = path if path.startswith("/") else f"/v1/{path}"
            yield HttpEndpoint(full.replace("*", "{name:path}"), ANY, partial(_reject, feature))
    for feature, path, methods in _METHODS:
        yield HttpEndpoint(path, methods, partial(_reject, feature))


def reject_fields(given: Mapping[str, object], features: Mapping[str, str]) -> None:
    """Reject a JSON object that sets an unsupported field.

    Args:
        given: The object. As in Go, its keys are case-insensitive.
        features: The feature that each unsupported field belongs to.

    Raises:
        UnsupportedFeature: Naming the field and its feature.
    """
    names = {name.lower(): name for name in features}
    for key, value in given.items():
        if (name := names.get(key.lower())) and _is_set(value):
            raise UnsupportedFeature(f'{features[name]} (field "{name}")')


def _is_set(value: object) -> bool:
    # Go clients send a struct of zero values for a block that the user left out.
    return any(value.values()) if isinstance(value, dict) else bool(value)

"""The JSON forms of ACL policies, ACL tokens and the autopilot configuration."""

from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.durations import parse_duration
from swimnomad.errors import UsageError
from swimnomad.live.http.dialect import decode_json
from swimnomad.nomad.acl.capabilities import blocks_of, named_rules
from swimnomad.nomad.acl.policies import sections_of
from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.fields import parse_time
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.api.reading import body_type
from swimnomad.nomad.interfaces.failures import RequestFailed

_ALL_OFF = AutopilotConfig(
    cleanup_dead_servers=False, max_trailing_logs=0, server_stabilization_time=0.0
)

_TokenBody = msgspec.defstruct(
    "TokenBody",
    [("expiration_ttl", str | int, msgspec.field(name="ExpirationTTL", default=0))],
    bases=(body_type(Token),),
)
"""The body of a token request. Go clients send the TTL in nanoseconds, others as text."""

Json = dict[str, object]


def read_policy(body: bytes) -> Policy:
    """Parse an ACL policy from a request body.

    Raises:
        RequestFailed: If the body is not a valid policy.
    """
    return msgspec.convert(_given(body, body_type(Policy), 500), Policy)


def read_token(body: bytes) -> Token:
    """Parse an ACL token from a request body. Callers cannot set the secret.

    Raises:
        RequestFailed: If the body is not a valid token.
    """
    given = _given(body, _TokenBody, 500)
    time, ttl = given.pop("expiration_time_ns", ""), given.pop("expiration_ttl", 0)
    try:
        given["expiration_time_ns"] = (parse_time(time) if time else 0) or None
    except ValueError as error:
        raise RequestFailed(f"ExpirationTime: {error}", status=400) from None
    try:
        text = (ttl or "0s") if isinstance(ttl, str) else f"{ttl}ns"
        given["expiration_ttl"] = parse_duration(text) or None
    except UsageError as error:
        raise RequestFailed(f"ExpirationTTL: {error}", status=400) from None
    return msgspec.convert(given, Token)


def read_autopilot(body: bytes) -> AutopilotConfig:
    """Parse an autopilot configuration from a request body; omitted fields are false or 0.

    Raises:
        RequestFailed: With status 400, if the body is invalid.
    """
    try:
        given = _given(body, body_type(AutopilotConfig), 400)
        for name in ("last_contact_threshold", "server_stabilization_time"):
            given[name] = parse_duration(given.get(name, "0s"))
    except (RequestFailed, UsageError) as error:
        raise RequestFailed(f"Error parsing autopilot config: {error}", status=400) from None
    config = msgspec.structs.replace(_ALL_OFF, **given)
    if min(config.max_trailing_logs, config.min_quorum) < 0:
        raise RequestFailed(
            "Error parsing autopilot config: counts must not be negative", status=400
        )
    stable_after = max(0.0, config.server_stabilization_time)
    return msgspec.structs.replace(config, server_stabilization_time=stable_after)


def _given(body: bytes, kind: type[msgspec.Struct], status: int) -> dict[str, Any]:
    """Return the fields that are set in a request body, by attribute name.

    Raises:
        RequestFailed: With the given status, if the body is invalid.
    """
    if not body:
        raise RequestFailed("Request body is empty", status=status)
    try:
        found = decode_json(body, kind)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        text = str(error)
        # Use Go's text for the most common mistake.
        is_cut = text == "Input data was truncated"
        raise RequestFailed("unexpected EOF" if is_cut else text, status=status) from None
    said = msgspec.structs.asdict(found).items()
    return {name: value for name, value in said if value is not msgspec.UNSET}


def rules_json(rules: str) -> Json:
    """Return a policy's rules by section, with null for missing sections.

    Shorthand policy levels for namespaces and volumes are shown with the capabilities they expand
    to.

    Source: nomad v1.0.4, acl/policy.go.
    """
    sections = sections_of(rules)
    shown: Json = {"Raw": rules}
    for key in ("agent", "node", "operator", "plugin", "quota"):
        levels = list(blocks_of(sections.get(key)))
        level = levels[-1].get("policy", "") if levels else None
        shown[key.capitalize()] = None if level is None else {"Policy": level}
    for key, name in (("namespace", "Namespaces"), ("host_volume", "HostVolumes")):
        shown[name] = _blocks(sections, key) or None
    if pools := _blocks(sections, "node_pool"):  # Nomad 1.0.4 has no such field.
        shown["NodePools"] = pools
    return shown


def _blocks(sections: Mapping[str, object], section: str) -> list[Json]:
    return [
        {"Name": rule.name, "Policy": rule.level, "Capabilities": [*rule.capabilities] or None}
        for rule in named_rules(sections, section)
    ]

"""`/v1/agent/keyring/`: manages the gossip encryption keys of the whole pool.

Source: nomad v1.0.4, command/agent/agent_endpoint.go, KeyringOperationRequest.
"""

import msgspec

from swimnomad.errors import KeyringError
from swimnomad.live.http.calls import Call
from swimnomad.nomad.api.answers import Keys
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.protocol.gossip_keys import decode_base64
from swimnomad.protocol.serf.inputs import KeyAction
lazy from swimnomad.nomad.agent import Agent

_ACTIONS = {
    "list": KeyAction.LIST,
    "install": KeyAction.INSTALL,
    "use": KeyAction.USE,
    "remove": KeyAction.REMOVE,
}
_GO_NAMES: dict[type, str] = {
    list: "array",
    str: "string",
    int: "number",
    float: "number",
    bool: "bool",
    dict: "object",
}
_VALUES_BEGIN_WITH = b'{["-0123456789tfn'


async def keyring(agent: Agent, call: Call) -> object:
    """List, install, use or remove a key; any HTTP method is accepted."""
    if call.is_remote and not _is_open_to_other_hosts(agent):
        raise RequestFailed(
            "without ACLs or client certificates, gossip keys are served only to the agent's own"
            " host; run the command there, or set allow_remote_keyring in the http block",
            status=403,
        )
    action = _ACTIONS.get(call.name)
    if action is None:
        raise RequestFailed("resource not found", status=404)
    key = b"" if action is KeyAction.LIST else _read_key(call.body)
    found = await agent.change_keys(action, key)
    return Keys(dict(found.keys), dict(found.messages), found.nodes)


def _is_open_to_other_hosts(agent: Agent) -> bool:
    """Return whether callers have proved who they are, or the operator has waived that."""
    config = agent.config
    has_certificate = config.tls.http and config.tls.verify_https_client
    return agent.access.is_on or has_certificate or config.http.allow_remote_keyring


def _read_key(body: bytes) -> bytes:
    """Extract the key from a request body.

    Raises:
        RequestFailed: With Go's error text, if the body has no valid key.
    """
    if not body:
        raise RequestFailed("Request body is empty")
    try:
        found = msgspec.json.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RequestFailed(_why_unreadable(body, error)) from None
    text = ""
    if isinstance(found, dict):
        # Go matches field names case-insensitively, and the last match wins.
        text = next((found[name] for name in reversed(found) if name.lower() == "key"), "") or ""
    elif found is not None:
        kind = _GO_NAMES[type(found)]
        raise RequestFailed(
            f"json: cannot unmarshal {kind} into Go value of type structs.KeyringRequest"
        )
    if not isinstance(text, str):
        kind = _GO_NAMES[type(text)]
        raise RequestFailed(
            f"json: cannot unmarshal {kind} into Go struct field KeyringRequest.Key of type string"
        )
    try:
        return decode_base64(text)
    except KeyringError as error:
        raise RequestFailed(str(error)) from None


def _why_unreadable(body: bytes, error: Exception) -> str:
    """Return Go's error text if the first character is invalid, else our decoder's."""
    first = body.lstrip(b" \t\r\n")[:1]
    if not first:
        return "EOF"
    if first not in _VALUES_BEGIN_WITH:
        return f"invalid character {chr(first[0])!r} looking for beginning of value"
    return str(error)

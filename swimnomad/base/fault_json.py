"""Encodes link faults as JSON, and parses hand-written ones with helpful error messages."""

from collections.abc import Mapping

import msgspec

from swimnomad.base.faults import ApiFault, Bandwidth, Burst, LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import decode_text
from swimnomad.base.values import Value
from swimnomad.errors import UsageError

EXAMPLE = '{"hosts": ["127.0.0.2"], "loss": 0.2, "latency": {"a": 0.05}}'
"""The example shown in error messages: 20% packet loss and 50 ms of latency."""

_PARTS: Mapping[str, type[Value]] = {
    "latency": Latency,
    "burst": Burst,
    "bandwidth": Bandwidth,
    "api": ApiFault,
}


def fault_to_json(fault: LinkFault) -> bytes:
    """Encode a fault as JSON with all fields, in the format that `fault_from_json` reads."""
    return msgspec.json.encode(fault)


def fault_from_json(data: bytes) -> LinkFault:
    """Read a fault from a JSON object; absent fields take their defaults.

    Raises:
        UsageError: If the JSON is not a valid fault. The message names the field.
    """
    allowed = f"expected JSON such as {EXAMPLE}"
    try:
        text = decode_text(data, "body")
    except UsageError as error:
        raise UsageError(f"invalid link fault: {error}") from None
    if not text.strip():
        raise UsageError(f"invalid link fault: the input is empty; {allowed}")
    try:
        value = msgspec.json.decode(text)
        _check_keys(value, LinkFault)
        if isinstance(value, dict):
            for field, kind in _PARTS.items():
                _check_keys(value.get(field), kind, f"{field}.")
        fault = msgspec.convert(value, LinkFault)
    except (msgspec.DecodeError, RecursionError) as error:
        raise UsageError(f"invalid link fault: {error}; {allowed}") from None
    fault.validate()
    return fault


def _check_keys(value: object, kind: type[Value], prefix: str = "") -> None:
    """Reject unknown fields with a list of the valid ones, which the decoder's error lacks."""
    if isinstance(value, dict):
        fields = kind.__struct_fields__
        for key in value:
            if key not in fields:
                allowed = choices(str(key), fields)
                raise UsageError(f"unknown field {prefix}{key}: expected one of {allowed}")

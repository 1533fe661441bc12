"""Link faults that people write as JSON: read them, or say what is wrong and what is allowed."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from swimnomad.base.faults import Bandwidth, Burst, Latency, LinkFault
from swimnomad.base.names import Value
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import decode_text
from swimnomad.errors import UsageError

EXAMPLE = '{"hosts": ["127.0.0.2"], "loss": 0.2, "latency": {"a": 0.05}}'
"""A fault as somebody would write it: a fifth is lost, the rest comes 50 ms late."""

_PARTS: Mapping[str, type[Value]] = {"latency": Latency, "burst": Burst, "bandwidth": Bandwidth}


def fault_from_json(data: bytes) -> LinkFault:
    """Read a fault from a JSON object; absent fields take their defaults.

    Raises:
        UsageError: If it is not such an object; names the field and what is allowed.
    """
    allowed = f"allowed is JSON such as {EXAMPLE}"
    try:
        text = decode_text(data, "body")
    except UsageError as error:
        raise UsageError(f"not a link fault: {error}") from None
    if not text.strip():
        raise UsageError(f"not a link fault: it is empty; {allowed}")
    try:
        value = msgspec.json.decode(text)
        _check_keys(value, LinkFault)
        if isinstance(value, dict):
            for field, kind in _PARTS.items():
                _check_keys(value.get(field), kind, f"{field}.")
        fault = msgspec.convert(value, LinkFault)
    except (msgspec.DecodeError, RecursionError) as error:
        raise UsageError(f"not a link fault: {error}; {allowed}") from None
    fault.validate()
    return fault


def _check_keys(value: object, kind: type[Value], prefix: str = "") -> None:
    """Name the allowed fields, which the decoder's own message does not."""
    if isinstance(value, dict):
        fields = kind.__struct_fields__
        for key in value:
            if key not in fields:
                allowed = choices(str(key), fields)
                raise UsageError(f"unknown field {prefix}{key}: allowed are {allowed}")

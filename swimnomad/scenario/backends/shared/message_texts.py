"""The labels of gossip messages in the diagrams of the report and the lab."""

from swimnomad.protocol.wire.describe import UNDECODABLE, Description

NAMES_SHOWN_MAX = 3


def label_of(message: Description) -> str:
    """Return a short text, such as `suspect node-1 by node-3 (incarnation 2)`."""
    kind, fields = message.kind, message.fields
    text = " ".join(filter(None, (kind, message.serf, message.subject)))
    if kind == UNDECODABLE:
        return f"{fields['bytes']} undecodable bytes"
    if kind == "push-pull":
        return _state_label(message)
    if kind == "user":
        return text if message.serf else f"user message of {fields['bytes']} bytes"
    if "seq" in fields:
        return f"{text} #{fields['seq']}"
    if kind == "dead" and fields["from"] == message.subject:
        return f"{text} (graceful leave, incarnation {fields['incarnation']})"
    if "from" in fields:
        text += f" by {fields['from']}"
    return f"{text} (incarnation {fields['incarnation']})" if "incarnation" in fields else text


def _state_label(message: Description) -> str:
    """Label a push/pull with its member count and its suspect, dead or left members."""
    unhealthy = [
        f"{name} {state}"
        for state, names in message.fields.items()
        if isinstance(names, tuple)
        for name in names
    ]
    text = f"push-pull of {message.fields['members']} members"
    if unhealthy:
        text += f": {', '.join(unhealthy[:NAMES_SHOWN_MAX])}"
    more = len(unhealthy) - NAMES_SHOWN_MAX
    return f"{text} and {more} more" if more > 0 else text

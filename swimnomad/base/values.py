"""The base classes of immutable values."""

import msgspec

REDACTED = "<redacted>"
"""The text that is shown in place of a secret."""


class Value(msgspec.Struct, frozen=True):
    """Base class of messages, inputs, effects and events: immutable and compared by value.

    This is a msgspec struct because it is several times cheaper to construct than a frozen
    dataclass, and a node creates several per packet. Hot types set `gc=False`, which is safe for
    values that cannot be part of a reference cycle.
    """


class Redacted(Value, frozen=True):
    """A value whose `repr` hides secrets, to keep them out of logs and tracebacks."""

    def __repr__(self) -> str:
        fields = (f"{name}={_shown(name, getattr(self, name))}" for name in self.__struct_fields__)
        return f"{type(self).__name__}({', '.join(fields)})"


def _shown(name: str, value: object) -> str:
    if isinstance(value, str) and value and name.endswith(SECRET_NAMES):
        return REDACTED
    if isinstance(value, dict):  # For example, settings keyed by path.
        return "{" + ", ".join(f"{key!r}: {_shown(str(key), value[key])}" for key in value) + "}"
    return repr(value)


SECRET_NAMES = ("token", "secret_id", "encrypt")
"""Suffixes of the field names that hold secrets."""

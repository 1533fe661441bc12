"""Fast JSON serialization of journal values.

A run renders about a dozen lines per ping, which can cost more than the protocol itself. Each class
therefore gets a cached template, and rendered names, addresses and timers are cached too.
"""

import enum
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, Final

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import MEMBERS_CACHED, Address, Stream
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.base.user_code import Module
from swimnomad.journal.hex_text import to_text
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    PreVote,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.protocol.serf.events import MessageDropped
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.effects import SendDatagram
from swimnomad.protocol.swim.events import InputDropped
from swimnomad.protocol.swim.inputs import DatagramReceived

LINE_KEYS: Final = ("time", "node", "clock")
"""Reserved keys of a line; a field with the same name gets a trailing underscore."""
UNRECORDED_FIELDS: Final = frozenset(((InputDropped, "category"), (MessageDropped, "category")))
"""Fields that follow from the others. They are left out, so that earlier journals still replay."""
_KEPT_CHARS_MAX: Final = 128

_astuple: Final = msgspec.structs.astuple
_encode: Final = msgspec.json.Encoder().encode
_object_templates: Final[dict[type, str]] = {}
_line_templates: Final[dict[type, str]] = {}


def render(value: object) -> str:
    """Render a value as ASCII JSON; a struct becomes an object with `type` as its first key."""
    return _RENDERERS.get(type(value), _render_new)(value)


def rest_of_line(value: Any) -> str:  # noqa: ANN401 - dispatched on its class
    """Render the tail of a struct's journal line: class name, fields and newline."""
    kind = type(value)
    # Fast paths for 90% of all lines; the output is identical to the template's.
    if kind is SetTimer:
        timer, at = _render_timer(value.timer), render_number(value.at)
        return f'"SetTimer","timer":{timer},"at":{at}}}\n'
    if kind is SendDatagram:
        to = _render_address(value.to)
        return f'"SendDatagram","to":{to},"data":"{to_text(value.data)}"}}\n'
    if kind is DatagramReceived:
        source = _render_address(value.source)
        return f'"DatagramReceived","data":"{to_text(value.data)}","source":{source}}}\n'
    if kind is CancelTimer:
        return f'"CancelTimer","timer":{_render_timer(value.timer)}}}\n'
    if kind is TimerFired:
        return f'"TimerFired","timer":{_render_timer(value.timer)}}}\n'
    template = _line_templates.get(kind)
    if template is None:
        assert isinstance(value, msgspec.Struct), f"{kind.__name__} is not a value"
        template = _line_templates[kind] = _template(value, LINE_KEYS) + "\n"
    return _filled(template, value)


def _template(value: msgspec.Struct, taken: tuple[str, ...] = ()) -> str:
    fields = ""
    for field in value.__struct_fields__:
        key = f"{field}_" if field in taken else field
        # A precision of 0 consumes the value and writes nothing.
        fields += "%.0s" if (type(value), field) in UNRECORDED_FIELDS else f',"{key}":%s'
    return f'"{type(value).__name__}"{fields}}}'


def _filled(template: str, value: Any) -> str:  # noqa: ANN401 - any struct
    fields = _astuple(value)
    return template % tuple([_RENDERERS.get(type(one), _render_new)(one) for one in fields])


def _render_new(value: object) -> str:
    """Register a renderer for a class seen for the first time, and render the value."""
    kind = type(value)
    if isinstance(value, msgspec.Struct):
        _object_templates[kind] = '{"type":' + _template(value)
        _RENDERERS[kind] = _render_struct
    elif isinstance(value, Mapping):
        _RENDERERS[kind] = _render_mapping
    elif issubclass(kind, int):  # enumerations
        _RENDERERS[kind] = int.__repr__
    elif isinstance(value, enum.Enum):
        _RENDERERS[kind] = lambda member: render(member.value)
    else:
        raise AssertionError(f"cannot write {kind.__name__} to a journal")
    return render(value)


def _render_struct(value: object) -> str:
    return _filled(_object_templates[type(value)], value)


def _render_sparse(value: msgspec.Struct) -> str:
    """Render a struct, omitting unset fields so that adding one does not change journals."""
    fields = ""
    for field, found in zip(value.__struct_fields__, _astuple(value), strict=True):
        if found is not msgspec.UNSET:
            fields += f',"{field}":{render(found)}'
    return f'{{"type":"{type(value).__name__}"{fields}}}'


def render_number(value: float) -> str:
    """Render a number as `repr` does."""
    if 1e-4 <= value < 1e16:  # Here msgspec gives the same digits, four times as fast.
        return _encode(value).decode()
    # JSON has no infinity; a deadline that never comes is written as text.
    return repr(value) if value - value == 0 else f'"{value!r}"'


def _render_text(value: str) -> str:
    return _quoted_name(value) if len(value) <= _KEPT_CHARS_MAX else _quoted(value)


def _quoted(value: str) -> str:
    return msgspec.json.encode(value).decode() if value.isascii() else _escaped(value)


def _escaped(value: str) -> str:
    """Escape a non-ASCII string, including lone surrogates from malicious names."""
    out = [
        character
        if 0x20 <= ord(character) < 0x7F and character not in '"\\'
        else "".join(
            f"\\u{unit:04x}"
            for unit in memoryview(character.encode("utf-16-le", "surrogatepass")).cast("H")
        )
        for character in value
    ]
    return f'"{"".join(out)}"'


def _render_sequence(value: Any) -> str:  # noqa: ANN401 - tuples and lists of anything
    return f"[{','.join(map(render, value))}]"


def _render_mapping(value: Mapping[Any, Any]) -> str:
    fields = ",".join(f"{_render_text(str(key))}:{render(item)}" for key, item in value.items())
    return f"{{{fields}}}"


_quoted_name: Final = lru_cache(maxsize=2 * MEMBERS_CACHED)(_quoted)
_render_address: Final = lru_cache(maxsize=MEMBERS_CACHED)(lambda address: f'"{address}"')
_render_timer: Final = lru_cache(maxsize=1024)(render)
_RENDERERS: Final[dict[type, Callable[[Any], str]]] = {
    int: repr,
    float: render_number,
    str: _render_text,
    bytes: lambda value: f'"{to_text(value)}"',
    bool: lambda value: "true" if value else "false",
    type(None): lambda _: "null",
    Address: _render_address,
    Latency: _render_sparse,
    LinkFault: _render_sparse,
    RaftConfig: _render_sparse,
    SwimConfig: _render_sparse,
    # A journal only names a user's code. A path would also make it depend on the machine.
    Module: lambda value: _render_mapping(
        {"type": "Module", "name": value.name, "digest": value.digest}
    ),
    **dict.fromkeys((AppendEntries, AppendEntriesReply, InstallSnapshot), _render_sparse),
    **dict.fromkeys((PreVote, RequestVote, RequestVoteReply), _render_sparse),
    Stream: lambda value: f'"{"in" if value.inbound else "out"}-{value.number}"',
    tuple: _render_sequence,
    list: _render_sequence,
    frozenset: lambda value: _render_sequence(sorted(value)),
}

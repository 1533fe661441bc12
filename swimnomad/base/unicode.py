"""Converts the strings in nested data, for names that are not valid Unicode."""

from collections.abc import Callable
from functools import partial
from typing import cast

import msgspec


def encodable[Data](data: Data) -> Data:
    r"""Return the data in a form that can be encoded as JSON.

    A peer's name can be any bytes, and those that are not UTF-8 are kept as lone surrogates. If the
    data has any, the result is a copy with escapes such as `\udcae`, as `printable` writes them.
    """
    try:
        msgspec.json.encode(data)
    except UnicodeEncodeError:
        return cast("Data", map_strings(_escape_surrogates, data))
    return data


def _escape_surrogates(text: str) -> str:
    return text.encode(errors="backslashreplace").decode()


def map_strings(convert: Callable[[str], str], data: object) -> object:
    """Return a copy of nested data in which each non-ASCII string or key is converted."""
    inner = partial(map_strings, convert)
    match data:
        case str() if not data.isascii():
            return convert(data)
        case dict():
            return {inner(key): inner(value) for key, value in data.items()}
        case list():
            return list(map(inner, data))
        case tuple():
            return tuple(map(inner, data))
        case msgspec.Struct():
            fields = {name: inner(value) for name, value in msgspec.structs.asdict(data).items()}
            return msgspec.structs.replace(data, **fields)
        case _:
            return data
